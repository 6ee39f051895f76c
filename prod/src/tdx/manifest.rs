//! `zipnet-tdx manifest`: release manifests, which list the admitted images. Each subcommand has its own module.

use clap::{Arg, ArgMatches, Command};
use zipnet_tdx::date::Date;
use zipnet_tdx::manifest::Release;

use super::arguments::file_argument;
use super::text::span;
use crate::error::Outcome;

mod check;
mod key;
mod new;
mod show;
mod sign;

pub(super) fn command() -> Command {
    Command::new("manifest")
        .about("Create, sign and check release manifests, which list the admitted images")
        .subcommand_required(true)
        .arg_required_else_help(true)
        .subcommand(key::command())
        .subcommand(new::command())
        .subcommand(sign::command())
        .subcommand(show::command())
        .subcommand(check::command())
}

pub(super) fn run(matches: &ArgMatches) -> Outcome {
    match matches.subcommand() {
        Some(("key", matches)) => key::run(matches),
        Some(("new", matches)) => new::run(matches),
        Some(("sign", matches)) => sign::run(matches),
        Some(("show", matches)) => show::run(matches),
        Some(("check", matches)) => check::run(matches),
        _ => unreachable!("clap requires one of the commands"),
    }
}

/// Whether a release is admitted at a time, as a word and as a phrase with the relevant date.
fn standing(release: &Release, now: Date) -> (&'static str, String) {
    if now < release.not_before {
        return ("not yet", format!("from {}", release.not_before));
    }
    if now > release.not_after {
        return ("retired", format!("since {}", release.not_after));
    }
    ("admitted", format!("until {}, {}", release.not_after, span(now.until(release.not_after))))
}

fn manifest_argument() -> Arg {
    file_argument("manifest", "FILE", "Manifest file").required(true)
}
