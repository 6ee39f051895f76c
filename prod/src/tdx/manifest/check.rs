//! `zipnet-tdx manifest check`: checks a manifest's signature and number, and that it admits a release.

use std::path::PathBuf;

use zipnet_flags::digits;
use zipnet_operator::error::Outcome;
use zipnet_process::terminal;
use zipnet_tdx::manifest::ReleaseKey;
use zipnet_transport::attestation;

use super::standing;
use crate::tdx::arguments::At;
use crate::tdx::input::read_manifest;

/// Check that a manifest is signed by the given release key, and admits at least one image now or at a given time.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Manifest file.
    #[arg(value_name = "FILE")]
    manifest: PathBuf,
    /// Public release key that must have signed the manifest.
    #[arg(long, value_name = "HEX", value_parser = digits::parse::<ReleaseKey>)]
    key: ReleaseKey,
    /// The previous manifest, which must have a lower number.
    #[arg(long, value_name = "FILE")]
    after: Option<PathBuf>,
    #[command(flatten)]
    at: At,
}

pub(super) fn run(arguments: &Arguments) -> Outcome {
    let signed = read_manifest(&arguments.manifest)?;
    let key = arguments.key;
    let now = arguments.at.time();
    let manifest = match signed.open(&key) {
        Ok(manifest) => manifest,
        Err(refused) => {
            terminal::to_stdout(&format!("refused: {refused}\n"));
            return Ok(1);
        }
    };
    // `--at` may name a time before a valid manifest was issued.
    if now.max(attestation::now()) < manifest.issued {
        terminal::to_stdout(&format!(
            "refused: nodes accept nothing before its issue time, {}\n",
            manifest.issued
        ));
        return Ok(1);
    }
    if let Some(path) = &arguments.after {
        let older = read_manifest(path)?.unproven().number;
        if manifest.number <= older {
            terminal::to_stdout(&format!(
                "refused: number {} is not greater than {older}\n",
                manifest.number
            ));
            return Ok(1);
        }
    }
    let admitted: Vec<_> = manifest
        .releases
        .iter()
        .filter(|release| standing(release, now).0 == "admitted")
        .map(|release| release.label.as_str())
        .collect();
    if admitted.is_empty() {
        terminal::to_stdout(&format!(
            "manifest {} is signed by {key}, and admits no release on {now}\n",
            manifest.number
        ));
        return Ok(1);
    }
    terminal::to_stdout(&format!(
        "manifest {} is signed by {key}, and admits {}\n",
        manifest.number,
        admitted.join(", ")
    ));
    Ok(0)
}
