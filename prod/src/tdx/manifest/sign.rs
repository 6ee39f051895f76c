//! `zipnet-tdx manifest sign`: signs a manifest with the release key.

use clap::{ArgMatches, Command};
use zipnet_core::crypto::key::NodeSecret;
use zipnet_link::config::parse_peer;
use zipnet_process::terminal;
use zipnet_tdx::manifest::ReleaseSecret;

use super::manifest_argument;
use crate::error::{Context as _, Outcome};
use crate::tdx::arguments::{file_argument, path};
use crate::tdx::input::{read_manifest, read_text};

pub(super) fn command() -> Command {
    Command::new("sign").about("Sign a manifest and print it").arg(manifest_argument()).arg(
        file_argument("secret-file", "FILE", "File with the private release key")
            .long("secret-file")
            .required(true),
    )
}

pub(super) fn run(matches: &ArgMatches) -> Outcome {
    let manifest = read_manifest(path(matches, "manifest"))?.unproven().clone();
    let path = path(matches, "secret-file");
    let text = read_text(path, 1_024)?;
    // The error must not quote the file, which holds a secret.
    let seed = parse_peer(text.trim()).filter(|_| !NodeSecret::is_short(text.trim()));
    let seed =
        seed.ok_or_else(|| format!("failed to read {}: expected 64 hexadecimal digits", path.display()))?;
    let signed = manifest.sign(&ReleaseSecret::from_seed(&seed.0)).failed_to()?;
    terminal::raw_to_stdout(&signed.to_json());
    Ok(0)
}
