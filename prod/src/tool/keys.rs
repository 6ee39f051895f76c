//! `zipnet keys`: prints a random secret.

use clap::Command;

use super::secret::fresh_secret;
use crate::error::Outcome;
use crate::terminal;

pub(super) fn command() -> Command {
    Command::new("keys").about("Print a new random secret of 64 hexadecimal digits")
}

pub(super) fn run() -> Outcome {
    terminal::to_stdout(&fresh_secret());
    Ok(0)
}
