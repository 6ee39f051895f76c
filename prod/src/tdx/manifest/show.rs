//! `zipnet-tdx manifest show`: prints what a manifest admits at a given time.

use std::path::PathBuf;

use serde_json::json;
use zipnet_operator::error::Outcome;
use zipnet_process::flags::Output;
use zipnet_process::terminal;

use super::standing;
use crate::tdx::arguments::At;
use crate::tdx::input::read_manifest;
use crate::tdx::text::line;

/// Show what a manifest admits now or at a given time, and which key, if any, has signed it.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Manifest file.
    #[arg(value_name = "FILE")]
    manifest: PathBuf,
    #[command(flatten)]
    at: At,
    #[command(flatten)]
    output: Output,
}

pub(super) fn run(arguments: &Arguments) -> Outcome {
    let signed = read_manifest(&arguments.manifest)?;
    let manifest = signed.unproven();
    let now = arguments.at.time();
    let signer = signed.signed_by();
    // A manifest can name a key that has not signed it.
    let holds = signer.is_some_and(|key| signed.clone().open(&key).is_ok());
    if arguments.output.is_json() {
        let releases: Vec<_> = manifest
            .releases
            .iter()
            .map(|release| json!({ "release": release, "standing": standing(release, now).0 }))
            .collect();
        let value = json!({
            "number": manifest.number,
            "issued": manifest.issued,
            "signed_by": signer,
            "signature_holds": holds,
            "at": now,
            "releases": releases,
            "platforms": manifest.platforms,
            "evaluation_number_min": manifest.evaluation_number_min,
            "accepted_statuses": manifest.accepted_statuses,
            "accepted_advisories": manifest.accepted_advisories,
            "grace_days": manifest.grace_days,
            "grace_until": manifest.grace_until,
            "format": manifest.format(),
        });
        terminal::raw_to_stdout(&format!("{value}\n"));
        return Ok(0);
    }
    let signature = match signer {
        None => "not signed".to_owned(),
        Some(key) if holds => format!("signed by {key}"),
        Some(key) => format!("NOT signed by {key}, although it names that key"),
    };
    let mut text = format!("manifest {} of {}, {signature}\n", manifest.number, manifest.issued);
    if manifest.releases.is_empty() {
        text.push_str("  no release: it admits no node\n");
    }
    for release in &manifest.releases {
        let (word, when) = standing(release, now);
        line(&mut text, format_args!("  {word:<8}  {}, {when}", release.label));
        line(&mut text, format_args!("            MR_TD {}", release.mr_td));
        for value in release.rtmr0.iter().flatten() {
            line(&mut text, format_args!("            RTMR0 {value}"));
        }
        for (name, register) in [("RTMR1", release.rtmr1), ("RTMR2", release.rtmr2)] {
            if let Some(register) = register {
                line(&mut text, format_args!("            {name} {register}"));
            }
        }
    }
    let list = |names: Vec<String>| if names.is_empty() { "none".to_owned() } else { names.join(", ") };
    let statuses = list(manifest.accepted_statuses.iter().map(ToString::to_string).collect());
    let platforms =
        manifest.platforms.as_ref().map_or("all".to_owned(), |platforms| platforms.len().to_string());
    let grace = match manifest.grace_until {
        Some(end) => format!("until {end}"),
        None => format!("for {} days", manifest.grace_days),
    };
    text.push_str(&format!(
        "  statuses    {statuses}; out of date {grace}\n  advisories  {}\n  collateral  of evaluation number {} or more\n  \
         platforms   {platforms}\n",
        list(manifest.accepted_advisories.clone()),
        manifest.evaluation_number_min,
    ));
    terminal::to_stdout(&text);
    Ok(0)
}
