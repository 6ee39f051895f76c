//! `zipnet audit`: checks offline that the audit logs of an instance are intact and show no violated property.

mod inputs;
mod text;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::Write as _;
use std::path::{Path, PathBuf};

use serde_json::json;
use zipnet_facts::ExitCode;
use zipnet_link::config::descriptor::Descriptor;
use zipnet_link::config::is_test;
use zipnet_operator::error::{CliError, Context as _, Outcome};
use zipnet_process::flags::{self, Output, Peers};
use zipnet_process::terminal;
use zipnet_reports::audit::{Audit, Expected, Input, extract, need_simulation};
use zipnet_reports_format::Exit;

use self::inputs::Inputs;
use super::system::host;
use zipnet_operator::descriptor;

/// Check that the audit logs of an instance are intact and complete, and show no violation of the protocol; works
/// offline.
#[derive(clap::Args)]
#[command(
    after_help = "Exit codes: 0 all logs are present and nothing is violated, 1 a property is violated, 2 invalid \
        arguments, 3 a log or part of one is missing or unreadable, 78 invalid or missing value."
)]
pub(super) struct Arguments {
    /// ZIPNET_AUDIT_LOG files or folders of all nodes; files may be compressed with gzip.
    #[arg(value_name = "PATH", required = true)]
    log: Vec<PathBuf>,
    /// A trusted descriptor, whose servers and floor every round must have.
    #[arg(long, value_name = "FILE")]
    descriptor: Option<PathBuf>,
    /// Servers that must be in every roster, separated by commas.
    #[arg(long, value_name = "PEERS", value_parser = flags::peers)]
    servers: Vec<Peers>,
    /// Expected aggregator of every round; after a replacement, name both.
    #[arg(long, value_name = "PEERS", value_parser = flags::peers)]
    aggregator: Vec<Peers>,
    /// Minimum number of participants in a round.
    #[arg(long, value_name = "N", default_value = "2")]
    min_participants: u32,
    /// Do not require the logs of the relays; missing ones are listed as not audited.
    #[arg(long)]
    no_relay_logs: bool,
    /// Output of zipnet tail --format json, to check against its signatures and the logs.
    #[arg(long, value_name = "FILE")]
    broadcasts: Option<PathBuf>,
    /// Write a zipnet-sim scenario that repeats the starts, stops and crashes in the logs; the file must not exist
    /// yet.
    #[arg(long, value_name = "FILE")]
    extract: Option<PathBuf>,
    #[command(flatten)]
    output: Output,
}

/// Audits the logs, and prints the report. Only a violation gives the exit code 1.
pub(super) fn run(arguments: &Arguments, environment: &BTreeMap<String, String>) -> Outcome {
    let expected = expected(arguments, environment)?;
    let Inputs { logs, skipped, unreadable } = Inputs::find(arguments.log.iter());
    let broadcasts = arguments.broadcasts.as_deref();
    let audit = Audit::of(&logs, unreadable, &expected, broadcasts).exit_code(Exit::Inconclusive.code())?;
    if arguments.output.is_json() {
        let mut object = json!(audit);
        object["exit"] = json!(audit.exit().code());
        object["skipped"] = json!(skipped);
        object["need_simulation"] = json!(need_simulation());
        terminal::raw_to_stdout(&format!("{object}\n"));
    } else {
        terminal::to_stdout(&text::of(&audit, &skipped));
    }
    let written = arguments.extract.as_ref().map_or(Ok(()), |path| write_scenario(&logs, path));
    // A violation takes precedence over a failure to write the scenario.
    let exit = if audit.exit() == Exit::Violated { Exit::Violated } else { Exit::Configuration };
    written.map(|()| audit.exit().code()).exit_code(exit.code())
}

/// What the logs are compared with. Without trusted servers, anybody could have written them with fresh keys.
fn expected(arguments: &Arguments, environment: &BTreeMap<String, String>) -> Result<Expected, CliError> {
    let peers = |lists: &[Peers]| lists.iter().flatten().map(|node| node.peer).collect();
    let mut expected = Expected {
        servers: peers(&arguments.servers),
        aggregators: peers(&arguments.aggregator),
        min_participants: arguments.min_participants,
        relay_logs: !arguments.no_relay_logs,
    };
    if let Some(path) = &arguments.descriptor {
        let descriptor =
            descriptor::read(&host(), path, Descriptor::parse).exit_code(Exit::Configuration.code())?;
        expected.servers.extend(descriptor.operators.pins(&BTreeSet::new()).servers);
        expected.min_participants = expected.min_participants.max(descriptor.min_participants);
    }

    if expected.servers.is_empty() && !is_test(environment) {
        let text = "anyone can make logs that pass, with fresh keys. Pass the instance's\n\
                    --descriptor, or name at least one server that you trust with --servers.";
        return Err(CliError::from(text).with_code(ExitCode::Usage.number()));
    }
    Ok(expected)
}

fn write_scenario(logs: &[Input], path: &Path) -> Result<(), CliError> {
    let text = extract(logs).context("failed to extract a scenario")?;
    // The file must be new: if the operator omits its name, the first log takes its place and must not be overwritten.
    let written = File::create_new(path).and_then(|mut file| file.write_all(text.as_bytes()));
    written.path_context("failed to write", path)
}
