//! `zipnet-tdx manifest check`: checks a manifest's signature and number, and that it admits a release.

use std::path::PathBuf;

use clap::{ArgMatches, Command};
use zipnet_process::terminal;
use zipnet_tdx::manifest::ReleaseKey;
use zipnet_transport::attestation;

use super::{manifest_argument, standing};
use crate::error::Outcome;
use crate::tdx::arguments::{at_argument, file_argument, key_argument, path, time};
use crate::tdx::input::read_manifest;

pub(super) fn command() -> Command {
    Command::new("check")
        .about(
            "Check that a manifest is signed by the given release key, and admits at least one image now or \
             at a given time",
        )
        .arg(manifest_argument())
        .arg(key_argument().required(true))
        .arg(
            file_argument("after", "FILE", "The previous manifest, which must have a lower number")
                .long("after"),
        )
        .arg(at_argument())
}

pub(super) fn run(matches: &ArgMatches) -> Outcome {
    let signed = read_manifest(path(matches, "manifest"))?;
    let key: ReleaseKey = *matches.get_one("key").expect("it is required");
    let now = time(matches);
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
    if let Some(path) = matches.get_one::<PathBuf>("after") {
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
