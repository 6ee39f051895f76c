//! The arguments that several commands have.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use clap::{Arg, ArgMatches, Command};
use zipnet_process::flags;

use crate::tool::deployment::rules::settings::{SHARED, Shared};

pub(super) fn root(matches: &ArgMatches) -> &Path {
    matches.get_one::<PathBuf>("folder").expect("clap requires it")
}

pub(super) fn subcommand(name: &'static str, about: &'static str) -> Command {
    Command::new(name).about(about).arg(folder_argument("The deployment folder"))
}

pub(super) fn folder_argument(help: &'static str) -> Arg {
    Arg::new("folder")
        .required(true)
        .value_name("FOLDER")
        .value_parser(clap::value_parser!(PathBuf))
        .help(help)
}

pub(super) fn node_argument() -> Arg {
    Arg::new("node").required(true).value_name("NODE").help(
        "Name of the node, its folder or its member, such as server-3, or at least six digits of its peer id",
    )
}

pub(super) fn key_flag() -> Arg {
    flags::option("key", "FILE")
        .value_parser(clap::value_parser!(PathBuf))
        .help("The operator's offline key [default: one in FOLDER/offline]")
}

impl Shared {
    pub(super) fn argument(&self) -> Arg {
        flags::option(self.flag, self.entry().holds.placeholder()).value_parser(self.parse).help(self.help)
    }
}

/// The shared settings that the flags name, by variable.
pub(super) fn given_settings(matches: &ArgMatches) -> BTreeMap<&'static str, String> {
    SHARED
        .iter()
        .filter_map(|shared| Some((shared.variable, matches.get_one::<String>(shared.flag)?.clone())))
        .collect()
}
