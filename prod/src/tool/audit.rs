//! `zipnet audit`: checks offline that the audit logs of an instance are intact and show no violated property.

mod inputs;
mod text;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::Write as _;
use std::path::{Path, PathBuf};

use clap::{Arg, ArgAction, ArgMatches, Command, value_parser};
use serde_json::json;
use zipnet_facts::ExitCode;
use zipnet_link::config::descriptor::Descriptor;
use zipnet_link::config::is_test;
use zipnet_process::{flags, terminal};
use zipnet_reports::audit::{Audit, Expected, Input, extract, need_simulation};
use zipnet_reports_format::Exit;

use self::inputs::Inputs;
use super::descriptor;
use crate::error::{CliError, Context as _, Outcome};

pub(super) fn command() -> Command {
    let file = |name: &'static str| flags::option(name, "FILE").value_parser(value_parser!(PathBuf));
    Command::new("audit")
        .about(
            "Check that the audit logs of an instance are intact and complete, and show no violation of the \
             protocol; works offline",
        )
        .after_help(
            "Exit codes: 0 all logs are present and nothing is violated, 1 a property is violated, 2 \
             invalid arguments, 3 a log or part of one is missing or unreadable, 78 invalid or missing value.",
        )
        .arg(
            Arg::new("log")
                .required(true)
                .action(ArgAction::Append)
                .value_name("PATH")
                .value_parser(value_parser!(PathBuf))
                .help("ZIPNET_AUDIT_LOG files or folders of all nodes; files may be compressed with gzip"),
        )
        .arg(file("descriptor").help("A trusted descriptor, whose servers and floor every round must have"))
        .arg(flags::peer_list("servers").help("Servers that must be in every roster, separated by commas"))
        .arg(
            flags::peer_list("aggregator")
                .help("Expected aggregator of every round; after a replacement, name both"),
        )
        .arg(
            flags::option("min-participants", "N")
                .default_value("2")
                .value_parser(value_parser!(u32))
                .help("Minimum number of participants in a round"),
        )
        .arg(
            Arg::new("no-relay-logs")
                .long("no-relay-logs")
                .action(ArgAction::SetTrue)
                .help("Do not require the logs of the relays; missing ones are listed as not audited"),
        )
        .arg(
            file("broadcasts")
                .help("Output of zipnet tail --format json, to check against its signatures and the logs"),
        )
        .arg(file("extract").help(
            "Write a zipnet-sim scenario that repeats the starts, stops and crashes in the logs; the file \
             must not exist yet",
        ))
        .arg(
            flags::option("format", "FORMAT")
                .value_parser(["human", "json"])
                .default_value("human")
                .help("Output format"),
        )
}

/// Audits the logs, and prints the report. Only a violation gives the exit code 1.
pub(super) fn run(matches: &ArgMatches, environment: &BTreeMap<String, String>) -> Outcome {
    let expected = expected(matches, environment)?;
    let Inputs { logs, skipped, unreadable } = Inputs::find(matches.get_many("log").expect("it is required"));
    let broadcasts = matches.get_one::<PathBuf>("broadcasts").map(PathBuf::as_path);
    let audit = Audit::of(&logs, unreadable, &expected, broadcasts).exit_code(Exit::Inconclusive.code())?;
    if flags::is_json(matches) {
        let mut object = json!(audit);
        object["exit"] = json!(audit.exit().code());
        object["skipped"] = json!(skipped);
        object["need_simulation"] = json!(need_simulation());
        terminal::raw_to_stdout(&format!("{object}\n"));
    } else {
        terminal::to_stdout(&text::of(&audit, &skipped));
    }
    let written = matches.get_one::<PathBuf>("extract").map_or(Ok(()), |path| write_scenario(&logs, path));
    // A violation takes precedence over a failure to write the scenario.
    let exit = if audit.exit() == Exit::Violated { Exit::Violated } else { Exit::Configuration };
    written.map(|()| audit.exit().code()).exit_code(exit.code())
}

/// What the logs are compared with. Without trusted servers, anybody could have written them with fresh keys.
fn expected(matches: &ArgMatches, environment: &BTreeMap<String, String>) -> Result<Expected, CliError> {
    let peers = |name| flags::listed(matches, name).map(|node| node.peer).collect();
    let mut expected = Expected {
        servers: peers("servers"),
        aggregators: peers("aggregator"),
        min_participants: *matches.get_one("min-participants").expect("it has a default"),
        relay_logs: !matches.get_flag("no-relay-logs"),
    };
    if let Some(path) = matches.get_one::<PathBuf>("descriptor") {
        let descriptor = descriptor::read(path, Descriptor::parse).exit_code(Exit::Configuration.code())?;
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
