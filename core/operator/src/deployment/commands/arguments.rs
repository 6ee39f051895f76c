//! The arguments that several commands have.

use std::collections::BTreeMap;
use std::path::PathBuf;

use clap::Arg;
use clap::builder::{PossibleValuesParser, TypedValueParser};

use crate::deployment::rules::node::Kind;
use crate::deployment::rules::settings::{SHARED, Shared};
use crate::descriptor::changes::Force;

/// The flags of every command that changes the description.
#[derive(clap::Args)]
pub(super) struct ChangeFlags {
    /// Print the changes and the remaining steps, and write nothing.
    #[arg(long)]
    pub(super) dry_run: bool,
    #[command(flatten)]
    pub(super) force: Force,
    /// Write the steps as a scenario for zipnet-sim, even with --dry-run.
    #[arg(long, value_name = "FILE")]
    pub(super) scenario: Option<PathBuf>,
    /// Install this folder's node as a service, and start it. Later changes update it without this flag.
    #[arg(long, conflicts_with = "dry_run")]
    pub(super) start: bool,
}

impl ChangeFlags {
    pub(super) const fn is_forced(&self) -> bool {
        self.force.force
    }
}

/// Parses the kind of a node, by one of these names.
pub(super) fn kind(names: &'static [&'static str]) -> impl TypedValueParser<Value = Kind> {
    PossibleValuesParser::new(names).map(|name| Kind::named(&name).expect("every name is that of a kind"))
}

impl Shared {
    pub(super) fn argument(&self) -> Arg {
        zipnet_flags::argument(self.entry()).value_parser(self.parse).help(self.help)
    }
}

/// The shared settings that the flags name, by variable.
pub(super) fn given_settings(flags: &BTreeMap<String, String>) -> BTreeMap<&'static str, String> {
    SHARED.iter().filter_map(|shared| Some((shared.variable, flags.get(shared.variable)?.clone()))).collect()
}
