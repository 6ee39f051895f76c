//! Release manifests: made, signed, shown and checked.

use std::path::PathBuf;

use clap::{ArgMatches, Command};
use serde_json::json;
use zipnet_core::crypto::key::NodeSecret;
use zipnet_node::config::parse_peer;
use zipnet_tdx::date::Date;
use zipnet_tdx::manifest::{Release, ReleaseKey, ReleaseSecret};

use super::{
    Outcome, at_argument, file_argument, key_argument, line, path, read_manifest, read_text, span, time,
};
use crate::{files, flags};

mod drafting;

pub(super) fn command() -> Command {
    let file = || file_argument("manifest", "FILE", "Manifest file").required(true);
    Command::new("manifest")
        .about("Create, sign and check release manifests, which list the admitted images")
        .subcommand_required(true)
        .arg_required_else_help(true)
        .subcommand(
            Command::new("key")
                .about("Create a release key: write the private key to a file and print the public key")
                .arg(
                    file_argument("to", "FILE", "File for the private key; it must not exist yet")
                        .long("to")
                        .required(true),
                ),
        )
        .subcommand(drafting::command())
        .subcommand(
            Command::new("sign").about("Sign a manifest and print it").arg(file()).arg(
                file_argument("secret-file", "FILE", "File with the private release key")
                    .long("secret-file")
                    .required(true),
            ),
        )
        .subcommand(
            Command::new("show")
                .about("Show what a manifest admits at a given time, without requiring a particular signer")
                .arg(file())
                .arg(at_argument())
                .arg(flags::format_argument()),
        )
        .subcommand(
            Command::new("check")
                .about(
                    "Check that the release key signed a manifest, and that it admits a release at a given \
                     time",
                )
                .arg(file())
                .arg(key_argument().required(true))
                .arg(
                    file_argument("after", "FILE", "The previous manifest, which must have a lower number")
                        .long("after"),
                )
                .arg(at_argument()),
        )
}

pub(super) fn act(matches: &ArgMatches) -> Outcome {
    match matches.subcommand() {
        Some(("key", matches)) => key(matches),
        Some(("new", matches)) => drafting::new(matches),
        Some(("sign", matches)) => sign(matches),
        Some(("show", matches)) => show(matches),
        Some(("check", matches)) => check(matches),
        _ => unreachable!("clap requires one of the commands"),
    }
}

fn key(matches: &ArgMatches) -> Outcome {
    let path = path(matches, "to");
    let seed = zipnet_world::world::random();
    files::create_secret(path, format!("{}\n", hex::encode(seed)).as_bytes())
        .map_err(|reason| format!("failed to write {}: {reason}", path.display()))?;
    flags::print(&format!("{}\n", ReleaseSecret::from_seed(&seed).public()));
    Ok(0)
}

fn sign(matches: &ArgMatches) -> Outcome {
    let manifest = read_manifest(path(matches, "manifest"))?.unproven().clone();
    let path = path(matches, "secret-file");
    let text = read_text(path, 1_024)?;
    // Never repeated: it is a secret.
    let seed = parse_peer(text.trim()).filter(|_| !NodeSecret::is_short(text.trim()));
    let seed =
        seed.ok_or_else(|| format!("failed to read {}: expected 64 hexadecimal digits", path.display()))?;
    let signed =
        manifest.sign(&ReleaseSecret::from_seed(&seed.0)).map_err(|reason| format!("failed to {reason}"))?;
    flags::print(&signed.to_json());
    Ok(0)
}

/// How a release stands at a time.
fn standing(release: &Release, now: Date) -> (&'static str, String) {
    if now < release.not_before {
        return ("not yet", format!("from {}", release.not_before));
    }
    if now > release.not_after {
        return ("retired", format!("since {}", release.not_after));
    }
    ("admitted", format!("until {}, {}", release.not_after, span(now.until(release.not_after))))
}

fn show(matches: &ArgMatches) -> Outcome {
    let signed = read_manifest(path(matches, "manifest"))?;
    let (manifest, now) = (signed.unproven(), time(matches));
    let signer = signed.signed_by();
    // Whether it has signed is another question than whose name stands there.
    let holds = signer.is_some_and(|key| signed.clone().open(&key).is_ok());
    if flags::is_json(matches) {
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
        flags::print(&format!("{value}\n"));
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
    flags::print(&text);
    Ok(0)
}

fn check(matches: &ArgMatches) -> Outcome {
    let signed = read_manifest(path(matches, "manifest"))?;
    let key: ReleaseKey = *matches.get_one("key").expect("it is required");
    let now = time(matches);
    let manifest = match signed.open(&key) {
        Ok(manifest) => manifest,
        Err(refused) => {
            flags::print(&format!("refused: {refused}\n"));
            return Ok(1);
        }
    };
    // `--at` may ask about the past of a manifest that is in order.
    if now.max(super::now()) < manifest.issued {
        flags::print(&format!("refused: nodes accept nothing before its issue time, {}\n", manifest.issued));
        return Ok(1);
    }
    if let Some(path) = matches.get_one::<PathBuf>("after") {
        let older = read_manifest(path)?.unproven().number;
        if manifest.number <= older {
            flags::print(&format!("refused: number {} is not greater than {older}\n", manifest.number));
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
        flags::print(&format!(
            "manifest {} is signed by {key}, and admits no release on {now}\n",
            manifest.number
        ));
        return Ok(1);
    }
    flags::print(&format!(
        "manifest {} is signed by {key}, and admits {}\n",
        manifest.number,
        admitted.join(", ")
    ));
    Ok(0)
}
