//! The arguments that several commands have.

use std::path::{Path, PathBuf};

use clap::{Arg, ArgMatches, Command};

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
