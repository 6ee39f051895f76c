//! The scenario of a command that takes exactly one: a file, or a built-in scenario.

use std::path::PathBuf;

use clap::{ArgGroup, Args};
use zipnet_scenarios_format::builtin_path;

use crate::embedded;

/// Which scenario is meant.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("scenario").args(["file", "builtin"]).required(true))]
pub(crate) struct Input {
    /// The scenario file.
    #[arg(value_name = "FILE")]
    file: Option<PathBuf>,
    /// Use this built-in scenario instead of a file.
    #[arg(long, value_name = "NAME", value_parser = one_builtin)]
    builtin: Option<PathBuf>,
}

impl Input {
    /// The file, or the [path](builtin_path) of the built-in scenario.
    pub(crate) fn path(&self) -> &PathBuf {
        self.file.as_ref().or(self.builtin.as_ref()).expect("clap requires one of them")
    }
}

fn one_builtin(name: &str) -> Result<PathBuf, String> {
    match embedded::find_scenarios(name)?[..] {
        [one] => Ok(builtin_path::of(one)),
        _ => Err(format!("expected one scenario, found a suite; see `zipnet-sim list --builtin {name}`")),
    }
}
