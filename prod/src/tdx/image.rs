//! `zipnet-tdx image`: builds guest images from source, and boots them in a virtual machine.

use clap::{ArgMatches, Command};

use crate::error::Outcome;

mod boot;
mod build;

pub(super) fn command() -> Command {
    Command::new("image")
        .about("Build and boot TDX guest images, which contain a node and firmware that boots only that node")
        .subcommand_required(true)
        .arg_required_else_help(true)
        .subcommand(build::command())
        .subcommand(boot::command())
}

pub(super) fn run(matches: &ArgMatches) -> Outcome {
    match matches.subcommand() {
        Some(("build", matches)) => build::run(matches),
        Some(("boot", matches)) => boot::run(matches),
        _ => unreachable!("clap requires one of the commands"),
    }
}
