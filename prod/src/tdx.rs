//! The program `zipnet-tdx`: guest images, TDX quotes, release manifests and collateral. It contacts no node.
//!
//! Each subcommand has a module of its name, with its arguments in `Arguments` and its action in `run`. They share
//! `arguments`, `input` (reading files), `text` and `quote_service`.
//! `zipnet_transport::platform` requests a quote from the platform.
//!
//! The verification rules are in [`zipnet_tdx`].

use std::process;

use clap::CommandFactory as _;
use zipnet_facts::ExitCode;
use zipnet_process::{flags, terminal};

use crate::report;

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
    let matches = match flags::parse(Command::command()) {
        Ok(matches) => matches,
        Err(ExitCode::Usage) => return process::ExitCode::from(terminal::finish(EXIT_USAGE)),
        Err(code) => return process::ExitCode::from(terminal::finish(code.number())),
    };
    let outcome = match flags::typed(&matches) {
        Command::Measure(arguments) => measure::run(&arguments),
        Command::Verify(arguments) => verify::run(&arguments),
        Command::Quote(command) => quote::run(&command),
        Command::Manifest(command) => manifest::run(&command),
        Command::Collateral(arguments) => collateral::run(&arguments),
        Command::TcbStatus(arguments) => tcb_status::run(&arguments),
        Command::Image(command) => image::run(&command),
        Command::Doctor(command) => doctor::run(&command),
        Command::Generated(generated) => Ok(generated.print(Command::command()).number()),
    };
    process::ExitCode::from(terminal::finish(
        outcome.unwrap_or_else(|error| report(&error, ExitCode::Data.number())),
    ))
}

/// Measures images, verifies Intel TDX quotes, and manages release manifests and collateral.
#[derive(clap::Parser)]
#[command(name = "zipnet-tdx", version, after_help = EXIT_CODES, max_term_width = 110)]
enum Command {
    Measure(measure::Arguments),
    Verify(verify::Arguments),
    #[command(subcommand)]
    Quote(quote::Command),
    #[command(subcommand)]
    Manifest(manifest::Command),
    Collateral(collateral::Arguments),
    TcbStatus(tcb_status::Arguments),
    #[command(subcommand)]
    Image(image::Command),
    #[command(subcommand)]
    Doctor(doctor::Command),
    #[command(flatten)]
    Generated(flags::Generated),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_flags_do_not_contradict_each_other() {
        Command::command().debug_assert();
    }
}
