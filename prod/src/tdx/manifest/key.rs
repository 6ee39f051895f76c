//! `zipnet-tdx manifest key`: creates a release key.

use std::path::PathBuf;

use zipnet_operator::error::{Context as _, Outcome};
use zipnet_process::terminal;
use zipnet_tdx::manifest::ReleaseSecret;

use crate::tool::system::host;

/// Create a release key: write the private key to a file and print the public key.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// File for the private key; it must not exist yet.
    #[arg(long, value_name = "FILE")]
    to: PathBuf,
}

pub(super) fn run(arguments: &Arguments) -> Outcome {
    let path = &arguments.to;
    let seed = zipnet_transport::system::random();
    host()
        .create_secret(path, format!("{}\n", hex::encode(seed)).as_bytes())
        .path_context("failed to write", path)?;
    terminal::to_stdout(&format!("{}\n", ReleaseSecret::from_seed(&seed).public()));
    Ok(0)
}
