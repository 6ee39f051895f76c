//! `zipnet-tdx manifest sign`: signs a manifest with the release key.

use std::path::PathBuf;

use zipnet_core::crypto::key::NodeSecret;
use zipnet_link::config::parse_peer;
use zipnet_operator::error::{Context as _, Outcome};
use zipnet_process::terminal;
use zipnet_tdx::manifest::ReleaseSecret;

use crate::tdx::input::{read_manifest, read_text};

/// Sign a manifest and print it.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Manifest file.
    #[arg(value_name = "FILE")]
    manifest: PathBuf,
    /// File with the private release key.
    #[arg(long, value_name = "FILE")]
    secret_file: PathBuf,
}

pub(super) fn run(arguments: &Arguments) -> Outcome {
    let manifest = read_manifest(&arguments.manifest)?.unproven().clone();
    let path = &arguments.secret_file;
    let text = read_text(path, 1_024)?;
    // The error must not quote the file, which holds a secret.
    let seed = parse_peer(text.trim()).filter(|_| !NodeSecret::is_short(text.trim()));
    let seed =
        seed.ok_or_else(|| format!("failed to read {}: expected 64 hexadecimal digits", path.display()))?;
    let signed = manifest.sign(&ReleaseSecret::from_seed(&seed.0)).failed_to()?;
    terminal::raw_to_stdout(&signed.to_json());
    Ok(0)
}
