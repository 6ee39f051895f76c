//! `zipnet-tdx manifest key`: creates a release key.

use clap::{ArgMatches, Command};
use zipnet_process::terminal;
use zipnet_tdx::manifest::ReleaseSecret;

use crate::error::{Context as _, Outcome};
use crate::files;
use crate::tdx::arguments::{file_argument, path};

pub(super) fn command() -> Command {
    Command::new("key")
        .about("Create a release key: write the private key to a file and print the public key")
        .arg(
            file_argument("to", "FILE", "File for the private key; it must not exist yet")
                .long("to")
                .required(true),
        )
}

pub(super) fn run(matches: &ArgMatches) -> Outcome {
    let path = path(matches, "to");
    let seed = zipnet_world::world::random();
    files::create_secret(path, format!("{}\n", hex::encode(seed)).as_bytes())
        .path_context("failed to write", path)?;
    terminal::to_stdout(&format!("{}\n", ReleaseSecret::from_seed(&seed).public()));
    Ok(0)
}
