//! `zipnet keys`: prints a random secret.

use clap::Command;
use zipnet_process::terminal;

use super::secret::fresh_secret;
use crate::error::Outcome;

pub(super) fn command() -> Command {
    Command::new("keys").about("Print a new random secret of 64 hexadecimal digits")
}

pub(super) fn run() -> Outcome {
    terminal::to_stdout(&fresh_secret());
    Ok(0)
}
