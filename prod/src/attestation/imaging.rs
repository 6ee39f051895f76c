//! Images: built from the sources, and started in a virtual machine.

use clap::{ArgMatches, Command};

use super::Outcome;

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

pub(super) fn act(matches: &ArgMatches) -> Outcome {
    match matches.subcommand() {
        Some(("build", matches)) => build::build(matches),
        Some(("boot", matches)) => boot::boot(matches),
        _ => unreachable!("clap requires one of the commands"),
    }
}
