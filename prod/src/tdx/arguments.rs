//! The arguments that several `zipnet-tdx` commands share.

use std::path::{Path, PathBuf};

use clap::{Arg, ArgMatches};
use zipnet_process::flags;
use zipnet_tdx::date::Date;
use zipnet_tdx::manifest::ReleaseKey;
use zipnet_transport::attestation::now;

use crate::digits;

/// `--at TIME`.
pub(super) fn at_argument() -> Arg {
    flags::option("at", "TIME")
        .value_parser(clap::value_parser!(Date))
        .help("Check as of this time, such as 2026-01-12T00:00:00Z [default: now]")
}

/// The time of `--at`, or else the current time.
pub(super) fn time(matches: &ArgMatches) -> Date {
    matches.get_one("at").copied().unwrap_or_else(now)
}

/// An argument whose value is a path.
pub(super) fn file_argument(name: &'static str, value: &'static str, help: &'static str) -> Arg {
    Arg::new(name).value_name(value).value_parser(clap::value_parser!(PathBuf)).help(help)
}

/// `--key HEX`.
pub(super) fn key_argument() -> Arg {
    flags::option("key", "HEX")
        .value_parser(digits::parse::<ReleaseKey>)
        .help("Public release key that must have signed the manifest")
}

pub(super) fn path<'a>(matches: &'a ArgMatches, name: &str) -> &'a Path {
    matches.get_one::<PathBuf>(name).expect("it is required")
}
