//! `zipnet-tdx verify`: verifies a quote against Intel's root certificate, collateral and a release manifest.

use std::path::PathBuf;

use clap::ArgGroup;
use serde_json::{Value, json};
use zipnet_core::types::id::PeerId;
use zipnet_core::types::instance::Instance;
use zipnet_facts::pasted;
use zipnet_flags::digits;
use zipnet_link::config::parse_peer;
use zipnet_operator::error::Outcome;
use zipnet_process::flags::Output;
use zipnet_process::terminal;
use zipnet_tdx::date::Date;
use zipnet_tdx::manifest::ReleaseKey;
use zipnet_tdx::measurement::ReportData;
use zipnet_tdx::policy::Policy;
use zipnet_tdx::refused::Refused;
use zipnet_tdx::verifier::{Genuine, Verifier};

use super::input::{read_all_collateral, read_manifest, read_quote};
use crate::tdx::arguments::At;

/// Verify that a quote is genuine, that a signed manifest admits its image and platform, and, without
/// --any-process, that it belongs to the process that you name.
#[derive(clap::Args)]
#[command(group = ArgGroup::new("whom").args(["report_data", "instance", "any_process"]).required(true))]
pub(super) struct Arguments {
    /// Quote file: binary, hex, base64 or JSON.
    quote: PathBuf,
    /// Collateral for the quote's platform type (FMSPC); may be repeated.
    #[arg(long, value_name = "FILE", required = true)]
    collateral: Vec<PathBuf>,
    /// The release manifest.
    #[arg(long, value_name = "FILE")]
    manifest: PathBuf,
    /// Public release key that must have signed the manifest.
    #[arg(long, value_name = "HEX", value_parser = digits::parse::<ReleaseKey>)]
    key: ReleaseKey,
    #[command(flatten)]
    at: At,
    /// Latest signed date seen so far; an earlier current time is refused.
    #[arg(long, value_name = "TIME")]
    floor: Option<Date>,
    /// Expected report data, which binds the quote to a process: 128 hexadecimal digits.
    #[arg(long, value_name = "HEX", value_parser = digits::parse::<ReportData>)]
    report_data: Option<ReportData>,
    /// Compute the expected report data from this instance name, --peer and --boot-key.
    #[arg(long, value_name = "NAME", value_parser = instance, requires_all = ["peer", "boot_key"])]
    instance: Option<Instance>,
    /// Peer id of the process.
    #[arg(
        long,
        value_parser = peer,
        requires = "instance",
        conflicts_with_all = ["report_data", "any_process"]
    )]
    peer: Option<PeerId>,
    /// Boot key of the process: 64 hexadecimal digits.
    #[arg(
        long,
        value_name = "HEX",
        value_parser = boot_key,
        requires = "instance",
        conflicts_with_all = ["report_data", "any_process"]
    )]
    boot_key: Option<[u8; 32]>,
    /// Skip the report data check; the quote then proves nothing about any particular peer.
    #[arg(long)]
    any_process: bool,
    #[command(flatten)]
    output: Output,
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
pub(super) fn run(arguments: &Arguments) -> Outcome {
    let quote = read_quote(&arguments.quote)?;
    let now = arguments.at.time();
    let collateral = read_all_collateral(&arguments.collateral, now)?;
    let manifest = read_manifest(&arguments.manifest)?;
    let floor = arguments.floor.unwrap_or_default();
    let verdict = Policy::new(manifest, &arguments.key, floor).and_then(|policy| {
        let verifier = Verifier::intel();
        match expected(arguments) {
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
            print_accepted(arguments, &fields, is_bound);
            Ok(0)
        }
        Err(refused) => {
            print_refused(arguments, &refused);
            Ok(1)
        }
    }
}

/// The report data that binds the quote to a process, or `None` with `--any-process`.
fn expected(arguments: &Arguments) -> Option<ReportData> {
    let of_process =
        || Some(ReportData::of(&arguments.instance.as_ref()?.id(), &arguments.peer?, &arguments.boot_key?));
    arguments.report_data.or_else(of_process)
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

fn print_accepted(arguments: &Arguments, fields: &Value, is_bound: bool) {
    let verdict = if is_bound { "attested" } else { "released" };
    if arguments.output.is_json() {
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

fn print_refused(arguments: &Arguments, refused: &Refused) {
    if arguments.output.is_json() {
        terminal::raw_to_stdout(&format!("{}\n", json!({ "verdict": "refused", "refused": refused })));
    } else {
        let (reason, have, need) = (refused.reason(), refused.have(), refused.need());
        let remedy = refused.remedy();
        terminal::to_stdout(&format!(
            "refused: {reason}\n  have    {have}\n  need    {need}\n  remedy  {remedy}\n"
        ));
    }
}
