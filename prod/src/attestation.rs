//! The command `zipnet-tdx`: images, quotes, and what they are judged by. It asks no node.
//!
//! - `measuring`: what MR_TD a firmware image will have
//! - `verifying`: is this quote acceptable
//! - `quoting`: what a quote contains
//! - `releasing`: release manifests
//! - `standing`: how collateral and platforms stand; `fetching`: collateral from Intel or a cache
//! - `imaging`: images, built and started
//! - `doctor`: what a guest or a host lacks; [`platform`]: a quote from the platform
//!
//! What is acceptable is decided in `zipnet_tdx`.

use std::path::{Path, PathBuf};
use std::process;

use clap::{Arg, ArgMatches, Command};
use zipnet_facts::ExitCode;
use zipnet_tdx::collateral::{COLLATERAL_BYTES_MAX, Collateral, Selection};
use zipnet_tdx::date::Date;
use zipnet_tdx::manifest::{MANIFEST_BYTES_MAX, ReleaseKey, SignedManifest};
use zipnet_tdx::verifier::Verifier;
pub use zipnet_transport::platform;
use zipnet_world::attestation::{self, now};

use self::quoting::read_quote;
use crate::flags;

mod doctor;
mod fetching;
mod imaging;
mod measuring;
mod quote_service;
mod quoting;
mod releasing;
mod standing;
mod verifying;

const EXIT_CODES: &str = "Only `collateral fetch` downloads anything. The tool uses the system clock \
     unless --at is given.\n\nExit codes: 0 good; 1 refused, not fetched, or action is needed soon; 2 expired or \
     refused today (collateral and tcb-status); 64 invalid arguments; 65 unreadable or malformed \
     file; 78 invalid or missing value.";

/// A flag is mistyped. The tool for nodes says 2, which means something else here.
const EXIT_USAGE: u8 = 64;

/// How a command ends: with a code, or with a sentence about a file.
type Outcome = Result<u8, String>;

/// What `main` of the tool is.
#[must_use]
pub fn main() -> process::ExitCode {
    let matches = match flags::parse(command()) {
        Ok(matches) => matches,
        Err(ExitCode::Usage) => return process::ExitCode::from(flags::finish(EXIT_USAGE)),
        Err(code) => return process::ExitCode::from(flags::finish(code.number())),
    };
    if flags::print_generated(command(), &matches) {
        return process::ExitCode::from(flags::finish(0));
    }
    let outcome = match matches.subcommand() {
        Some(("measure", matches)) => measuring::measure(matches),
        Some(("verify", matches)) => verifying::verify(matches),
        Some(("quote", matches)) => quoting::act(matches),
        Some(("manifest", matches)) => releasing::act(matches),
        Some(("collateral", matches)) => standing::collateral(matches),
        Some(("tcb-status", matches)) => standing::tcb_status(matches),
        Some(("image", matches)) => imaging::act(matches),
        Some(("doctor", matches)) => doctor::act(matches),
        _ => unreachable!("clap requires one of the commands"),
    };
    process::ExitCode::from(flags::finish(outcome.unwrap_or_else(|sentence| {
        flags::say(&format!("error: {sentence}"));
        ExitCode::Data.number()
    })))
}

fn command() -> Command {
    Command::new("zipnet-tdx")
        .about("Measures images, verifies Intel TDX quotes, and manages release manifests and collateral")
        .version(env!("CARGO_PKG_VERSION"))
        .after_help(EXIT_CODES)
        .max_term_width(110)
        .subcommand_required(true)
        .arg_required_else_help(true)
        .subcommand(measuring::command())
        .subcommand(verifying::command())
        .subcommand(quoting::command())
        .subcommand(releasing::command())
        .subcommand(standing::collateral_command())
        .subcommand(standing::tcb_status_command())
        .subcommand(imaging::command())
        .subcommand(doctor::command())
        .subcommand(flags::completions_command())
        .subcommand(flags::man_command())
}

/// `--at TIME`.
fn at_argument() -> Arg {
    flags::option("at", "TIME")
        .value_parser(clap::value_parser!(Date))
        .help("Check as of this time, such as 2026-01-12T00:00:00Z [default: now]")
}

/// The time of `--at`, or else of this machine.
fn time(matches: &ArgMatches) -> Date {
    matches.get_one("at").copied().unwrap_or_else(now)
}

/// An argument that is a file.
fn file_argument(name: &'static str, value: &'static str, help: &'static str) -> Arg {
    Arg::new(name).value_name(value).value_parser(clap::value_parser!(PathBuf)).help(help)
}

/// `--key HEX`.
fn key_argument() -> Arg {
    flags::option("key", "HEX")
        .value_parser(clap::value_parser!(ReleaseKey))
        .help("Public release key that must have signed the manifest")
}

fn path<'a>(matches: &'a ArgMatches, name: &str) -> &'a Path {
    matches.get_one::<PathBuf>(name).expect("it is required")
}

fn read(path: &Path, bytes_max: usize) -> Result<Vec<u8>, String> {
    attestation::read(path, bytes_max)
        .map_err(|reason| format!("failed to read {}: {reason}", path.display()))
}

fn read_text(path: &Path, bytes_max: usize) -> Result<String, String> {
    String::from_utf8(read(path, bytes_max)?)
        .map_err(|_| format!("failed to read {}: it is not a text file", path.display()))
}

fn read_collateral(path: &Path) -> Result<Collateral, String> {
    let text = read_text(path, COLLATERAL_BYTES_MAX)?;
    Collateral::from_json(&text).map_err(|reason| format!("{}: failed to {reason}", path.display()))
}

/// The newest valid collateral of a flag for each platform. Warns about forged files and ignored expired ones.
fn read_all_collateral(matches: &ArgMatches, name: &str) -> Result<Vec<Collateral>, String> {
    let paths = matches.get_many::<PathBuf>(name).into_iter().flatten();
    let files = paths.map(|path| Ok((path.display().to_string(), read_collateral(path)?)));
    let Selection { selected, forged, warnings, .. } =
        Selection::new(&Verifier::intel(), files.collect::<Result<_, String>>()?, time(matches));
    warnings.iter().for_each(|text| flags::say(&format!("warning: {text}")));
    // A forged file stays if its platform has no other, so that the verdict names what is wrong with it.
    let is_alone = |one: &Collateral| selected.iter().all(|other| other.fmspc() != one.fmspc());
    let alone: Vec<_> = forged.into_iter().map(|(_, collateral, _)| collateral).filter(is_alone).collect();
    Ok(selected.into_iter().map(Collateral::from).chain(alone).collect())
}

fn read_manifest(path: &Path) -> Result<SignedManifest, String> {
    let text = read_text(path, MANIFEST_BYTES_MAX)?;
    text.parse().map_err(|reason| format!("{}: failed to {reason}", path.display()))
}

/// Another line of a text.
fn line(text: &mut String, line: impl core::fmt::Display) {
    text.push_str(&format!("{line}\n"));
}

/// A number of seconds as people say it.
fn span(seconds: u64) -> String {
    const HOUR: u64 = 60 * 60;
    match seconds {
        0..HOUR => format!("{} min", seconds / 60),
        HOUR..172_800 => format!("{} h", seconds / HOUR),
        _ => format!("{} days", seconds / (24 * HOUR)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_flags_do_not_contradict_each_other() {
        command().debug_assert();
    }

    #[test]
    fn spans_are_said_in_the_unit_that_fits() {
        let spans = [59, 3_599, 3_600, 172_799, 172_800, 40 * 86_400].map(span);
        assert_eq!(spans, ["0 min", "59 min", "1 h", "47 h", "2 days", "40 days"]);
    }
}
