//! `zipnet-tdx manifest`: release manifests, which list the admitted images. Each subcommand has its own module.

use zipnet_operator::error::Outcome;
use zipnet_tdx::date::Date;
use zipnet_tdx::manifest::Release;

use super::text::span;

mod check;
mod key;
mod new;
mod show;
mod sign;

/// Create, sign and check release manifests, which list the admitted images.
#[derive(clap::Subcommand)]
pub(super) enum Command {
    Key(key::Arguments),
    New(new::Arguments),
    Sign(sign::Arguments),
    Show(show::Arguments),
    Check(check::Arguments),
}

pub(super) fn run(command: &Command) -> Outcome {
    match command {
        Command::Key(arguments) => key::run(arguments),
        Command::New(arguments) => new::run(arguments),
        Command::Sign(arguments) => sign::run(arguments),
        Command::Show(arguments) => show::run(arguments),
        Command::Check(arguments) => check::run(arguments),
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
