//! The program `zipnet-tdx`: guest images, TDX quotes, release manifests and collateral. It contacts no node.
//!
//! Each subcommand has a module of its name, with its definition in `command` and its action in `run`. They share
//! `arguments`, `input` (reading files), `text` and `quote_service`. [`platform`] requests a quote from the platform.
//!
//! The verification rules are in [`zipnet_tdx`].

use std::process;

use clap::Command;
use zipnet_facts::ExitCode;
use zipnet_process::{flags, terminal};
pub use zipnet_transport::platform;

mod arguments;
mod collateral;
mod doctor;
mod image;
mod input;
mod manifest;
mod measure;
mod quote;
mod quote_service;
mod tcb_status;
mod text;
mod verify;

const EXIT_CODES: &str = "Only `collateral fetch` downloads anything. The tool uses the system clock \
     unless --at is given.\n\nExit codes: 0 good; 1 refused, not fetched, or action is needed soon; 2 expired or \
     refused today (collateral and tcb-status); 64 invalid arguments; 65 unreadable or malformed \
     file; 78 invalid or missing value.";

/// The exit code for invalid arguments. `zipnet` uses 2, which here means expired or refused.
const EXIT_USAGE: u8 = 64;

/// The entry point of `zipnet-tdx`.
pub fn main() -> process::ExitCode {
    let matches = match flags::parse(command()) {
        Ok(matches) => matches,
        Err(ExitCode::Usage) => return process::ExitCode::from(terminal::finish(EXIT_USAGE)),
        Err(code) => return process::ExitCode::from(terminal::finish(code.number())),
    };
    if flags::print_generated(command(), &matches) {
        return process::ExitCode::from(terminal::finish(0));
    }
    let outcome = match matches.subcommand() {
        Some(("measure", matches)) => measure::run(matches),
        Some(("verify", matches)) => verify::run(matches),
        Some(("quote", matches)) => quote::run(matches),
        Some(("manifest", matches)) => manifest::run(matches),
        Some(("collateral", matches)) => collateral::run(matches),
        Some(("tcb-status", matches)) => tcb_status::run(matches),
        Some(("image", matches)) => image::run(matches),
        Some(("doctor", matches)) => doctor::run(matches),
        _ => unreachable!("clap requires one of the commands"),
    };
    process::ExitCode::from(terminal::finish(
        outcome.unwrap_or_else(|error| error.report(ExitCode::Data.number())),
    ))
}

fn command() -> Command {
    Command::new("zipnet-tdx")
        .about("Measures images, verifies Intel TDX quotes, and manages release manifests and collateral")
        .version(env!("CARGO_PKG_VERSION"))
        .after_help(EXIT_CODES)
        .max_term_width(110)
        .subcommand_required(true)
        .arg_required_else_help(true)
        .subcommand(measure::command())
        .subcommand(verify::command())
        .subcommand(quote::command())
        .subcommand(manifest::command())
        .subcommand(collateral::command())
        .subcommand(tcb_status::command())
        .subcommand(image::command())
        .subcommand(doctor::command())
        .subcommand(flags::completions_command())
        .subcommand(flags::man_command())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_flags_do_not_contradict_each_other() {
        command().debug_assert();
    }
}
