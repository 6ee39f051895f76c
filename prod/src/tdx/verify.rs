//! `zipnet-tdx verify`: verifies a quote against Intel's root certificate, collateral and a release manifest.

use clap::{ArgAction, ArgGroup, ArgMatches, Command};
use serde_json::{Value, json};
use zipnet_core::types::id::PeerId;
use zipnet_core::types::instance::Instance;
use zipnet_facts::pasted;
use zipnet_link::config::parse_peer;
use zipnet_process::{flags, terminal};
use zipnet_tdx::date::Date;
use zipnet_tdx::manifest::ReleaseKey;
use zipnet_tdx::measurement::ReportData;
use zipnet_tdx::policy::Policy;
use zipnet_tdx::refused::Refused;
use zipnet_tdx::verifier::{Genuine, Verifier};

use super::arguments::{at_argument, file_argument, key_argument, path, time};
use super::input::{read_all_collateral, read_manifest, read_quote};
use crate::digits;
use crate::error::Outcome;

pub(super) fn command() -> Command {
    Command::new("verify")
        .about("Verify that a quote is genuine, that a signed manifest admits its image and platform, and, without \
             --any-process, that it belongs to the process that you name")
        .arg(file_argument("quote", "QUOTE", "Quote file: binary, hex, base64 or JSON").required(true))
        .arg(
            file_argument(
                "collateral",
                "FILE",
                "Collateral for the quote's platform type (FMSPC); may be repeated",
            )
            .long("collateral")
            .action(ArgAction::Append)
            .required(true),
        )
        .arg(file_argument("manifest", "FILE", "The release manifest").long("manifest").required(true))
        .arg(key_argument().required(true))
        .arg(at_argument())
        .arg(
            flags::option("floor", "TIME")
                .value_parser(clap::value_parser!(Date))
                .help("Latest signed date seen so far; an earlier current time is refused"),
        )
        .arg(
            flags::option("report-data", "HEX")
                .value_parser(digits::parse::<ReportData>)
                .help("Expected report data, which binds the quote to a process: 128 hexadecimal digits"),
        )
        .arg(
            flags::option("instance", "NAME")
                .requires_all(["peer", "boot-key"])
                .value_parser(instance)
                .help("Compute the expected report data from this instance name, --peer and --boot-key"),
        )
        .arg(
            flags::option("peer", "PEER")
                .requires("instance")
                .conflicts_with_all(["report-data", "any-process"])
                .value_parser(peer)
                .help("Peer id of the process"),
        )
        .arg(
            flags::option("boot-key", "HEX")
                .requires("instance")
                .conflicts_with_all(["report-data", "any-process"])
                .value_parser(boot_key)
                .help("Boot key of the process: 64 hexadecimal digits"),
        )
        .arg(
            flags::switch("any-process")
                .help("Skip the report data check; the quote then proves nothing about any particular peer"),
        )
        .group(ArgGroup::new("whom").args(["report-data", "instance", "any-process"]).required(true))
        .arg(flags::format_argument())
}

fn instance(text: &str) -> Result<Instance, String> {
    Instance::new(text).map_err(|reason| format!("failed to {reason}"))
}

fn peer(text: &str) -> Result<PeerId, &'static str> {
    parse_peer(&pasted::digits(text)).ok_or("a peer id has 64 hexadecimal digits")
}

fn boot_key(text: &str) -> Result<[u8; 32], &'static str> {
    parse_peer(&pasted::digits(text)).map(|digits| digits.0).ok_or("a boot key has 64 hexadecimal digits")
}

/// # Errors
/// If a file cannot be read. A refused quote is not an error, and gives the exit code 1.
pub(super) fn run(matches: &ArgMatches) -> Outcome {
    let quote = read_quote(path(matches, "quote"))?;
    let collateral = read_all_collateral(matches, "collateral")?;
    let manifest = read_manifest(path(matches, "manifest"))?;
    let key: ReleaseKey = *matches.get_one("key").expect("it is required");
    let floor = matches.get_one("floor").copied().unwrap_or_default();
    let now = time(matches);
    let verdict = Policy::new(manifest, &key, floor).and_then(|policy| {
        let verifier = Verifier::intel();
        match expected(matches) {
            Some(expected) => {
                let attested = verifier.judge(&quote, &collateral, &policy, &expected, now)?;
                let shown = shown(attested.genuine(), attested.release(), attested.until(), now);
                Ok((shown, true))
            }
            None => {
                policy.check_time(now)?;
                let genuine = verifier.examine(&quote, &collateral, now)?;
                let (release, until) = policy.check(&genuine, now)?;
                Ok((shown(&genuine, &release.label, until, now), false))
            }
        }
    });
    match verdict {
        Ok((fields, is_bound)) => {
            print_accepted(matches, &fields, is_bound);
            Ok(0)
        }
        Err(refused) => {
            print_refused(matches, &refused);
            Ok(1)
        }
    }
}

/// The report data that binds the quote to a process, or `None` with `--any-process`.
fn expected(matches: &ArgMatches) -> Option<ReportData> {
    if let Some(digits) = matches.get_one("report-data") {
        return Some(*digits);
    }
    let instance: &Instance = matches.get_one("instance")?;
    let peer: &PeerId = matches.get_one("peer")?;
    let boot_key: &[u8; 32] = matches.get_one("boot-key")?;
    Some(ReportData::of(&instance.id(), peer, boot_key))
}

fn shown(genuine: &Genuine, release: &str, until: Date, now: Date) -> Value {
    json!({
        "release": release,
        "at": now,
        "until": until,
        "status": genuine.status(),
        "advisories": genuine.advisories(),
        "evaluation_number": genuine.evaluation_number(),
        "platform": genuine.platform(),
        "fmspc": genuine.fmspc(),
        "mr_td": genuine.mr_td(),
        "rtmr": genuine.rtmr(),
        "report_data": genuine.report_data(),
        "newest": genuine.newest(),
    })
}

fn print_accepted(matches: &ArgMatches, fields: &Value, is_bound: bool) {
    let verdict = if is_bound { "attested" } else { "released" };
    if flags::is_json(matches) {
        terminal::raw_to_stdout(&format!("{}\n", json!({ "verdict": verdict, "quote": fields })));
        return;
    }
    let field = |name: &str| match &fields[name] {
        Value::String(text) => text.clone(),
        other => other.to_string(),
    };
    let mut text = format!("{verdict}: {} on {}, until {}\n", field("release"), field("at"), field("until"));
    for name in ["status", "evaluation_number", "platform", "fmspc", "mr_td", "report_data"] {
        text.push_str(&format!("  {name:<18} {}\n", field(name)));
    }
    terminal::to_stdout(&text);
    if !is_bound {
        terminal::to_stderr("the report data was not checked: any node could present this quote");
    }
}

fn print_refused(matches: &ArgMatches, refused: &Refused) {
    if flags::is_json(matches) {
        terminal::raw_to_stdout(&format!("{}\n", json!({ "verdict": "refused", "refused": refused })));
    } else {
        let (reason, have, need) = (refused.reason(), refused.have(), refused.need());
        let remedy = refused.remedy();
        terminal::to_stdout(&format!(
            "refused: {reason}\n  have    {have}\n  need    {need}\n  remedy  {remedy}\n"
        ));
    }
}
