//! The command `zipnet`: what operators ask of running nodes.
//!
//! - `node`: which node is meant
//! - `standing`: status, nodes, members, rounds, plan, waiting; `health`: readiness as an exit code
//! - `publish`: messages for a running client; `message`: how published ones are printed
//! - `leadership`: hand it to another server
//! - `legacy`: rounds of state format 1
//! - `keeping`: backup, restore
//! - `leaving`: stop, retire, leave, wipe
//! - `approving`: approve another aggregator; `refusing`: refuse clients
//! - `compat`: may two binaries serve one instance
//! - `bench`: a committee under load
//! - `tail`: what an instance broadcasts; `evidence`: files that it writes about servers that lie
//! - `archive`: stores records for readers; `reading`: the flags that it shares with `tail`
//! - `receipt`: files that show that a message was broadcast
//! - `audit`: what the audit logs of an instance show
//! - `deployment`: creating and changing a deployment folder; `descriptor`: descriptors and operator statements
//! - `local`: a network of processes on this machine; `processes`: how they are run

use std::collections::BTreeMap;
use std::path::Path;
use std::process;

use clap::builder::PossibleValuesParser;
use clap::{Arg, ArgAction, ArgMatches, Command};
use tokio::signal::unix::{SignalKind, signal};
use zipnet_facts::ExitCode;
use zipnet_world::environment;

use crate::flags;
use crate::process::print_about;

mod approving;
mod archive;
mod audit;
mod bench;
mod compat;
mod deployment;
mod descriptor;
mod evidence;
mod health;
mod keeping;
mod leadership;
mod leaving;
mod legacy;
mod local;
mod message;
mod node;
mod parameters;
mod processes;
mod publish;
mod reading;
mod receipt;
mod refusing;
mod standing;
mod tail;

const EXIT_CODES: &str = "Select the node with --state-dir, or with --instance if only one node of that \
     instance runs on this machine. zipnet connects to the socket in the state folder, so run it as \
     the node's user or as root. Read-only commands also accept the node's ZIPNET_METRICS address \
     (--endpoint).\n\nExit codes: 0 success, 1 failure (refused, timed out, no answer; for health: \
     not ready), 2 invalid arguments, 78 invalid value.";

/// How a command of the tool ends.
type Outcome = Result<u8, String>;

/// What is wrong with a JSON file, and where.
fn misplaced(reason: &serde_json::Error) -> String {
    format!("line {}: {}", reason.line(), zipnet_reports::input::json_mistake(reason))
}

/// What `main` of the tool is.
#[must_use]
pub fn main() -> process::ExitCode {
    let matches = match flags::parse(command()) {
        Ok(matches) => matches,
        Err(code) => return process::ExitCode::from(flags::finish(code.number())),
    };
    if flags::print_generated(command(), &matches) {
        return process::ExitCode::from(flags::finish(0));
    }
    let runtime = match tokio::runtime::Runtime::new() {
        Ok(runtime) => runtime,
        Err(reason) => {
            flags::say(&format!("error: failed to start threads: {reason}"));
            return process::ExitCode::FAILURE;
        }
    };
    let environment = match environment::of_process() {
        Ok(environment) => environment,
        Err(mistakes) => {
            mistakes.iter().for_each(|mistake| flags::say(&format!("error: {mistake}")));
            return process::ExitCode::from(ExitCode::Config.number());
        }
    };
    let outcome = runtime.block_on(act(&matches, &environment));
    runtime.shutdown_background();
    process::ExitCode::from(flags::finish(outcome.unwrap_or_else(|sentence| {
        flags::say(&format!("error: {sentence}"));
        1
    })))
}

async fn act(matches: &ArgMatches, environment: &BTreeMap<String, String>) -> Outcome {
    match matches.subcommand() {
        Some(("rounds", matches)) if matches.get_flag("legacy") => {
            legacy::rounds(&node::folder(matches, environment)?, flags::is_json(matches))
        }
        Some((what @ ("status" | "nodes" | "members" | "rounds"), matches)) => {
            standing::show(what, matches, environment).await
        }
        Some(("health", matches)) => health::run(matches, environment).await,
        Some(("publish", matches)) => publish::run(matches, environment).await,
        Some(("leave", matches)) => leaving::leave(&node::find(matches, environment).await?, matches).await,
        Some(("transfer-leadership", matches)) => {
            leadership::transfer(&node::find(matches, environment).await?, matches).await
        }
        Some(("wait", matches)) => standing::wait(matches, environment).await,
        Some(("plan", matches)) => standing::plan(&node::target(matches, environment).await?, matches).await,
        Some(("retire", matches)) => leaving::retire(&node::find(matches, environment).await?, matches).await,
        Some(("approve", matches)) => {
            approving::approve(&node::find(matches, environment).await?, matches).await
        }
        Some(("refuse", matches)) => {
            refusing::refuse(&node::find(matches, environment).await?, matches).await
        }
        Some(("stop", matches)) => {
            leaving::stop(&node::find(matches, environment).await?, matches.get_flag("wait")).await
        }
        Some(("wipe", matches)) => leaving::wipe(matches),
        Some(("backup", matches)) => keeping::backup(&node::folder(matches, environment)?, matches),
        Some(("restore", matches)) => keeping::restore(matches),
        Some(("compat", matches)) => compat::compare(matches).await,
        Some(("tail", matches)) => tail::run(matches, environment).await,
        Some(("archive", matches)) => archive::run(matches, environment).await,
        Some(("evidence", matches)) => evidence::run(matches),
        Some(("receipt", matches)) => receipt::run(matches),
        Some(("audit", matches)) => Ok(audit::run(matches)),
        Some(("parts", matches)) => standing::parts(&node::find(matches, environment).await?, matches).await,
        Some(("local", matches)) => local::run(matches, environment).await,
        Some(("bench", matches)) => bench::run(matches, environment).await,
        Some(("init", matches)) => deployment::init::run(matches, environment),
        Some(("deployment", matches)) => deployment::run(matches),
        Some(("descriptor", matches)) => descriptor::run(matches, environment).await,
        Some(("keys", _)) => {
            flags::print(&fresh_secret());
            Ok(0)
        }
        Some(("build-info", matches)) => {
            print_about(matches);
            Ok(0)
        }
        _ => unreachable!("clap requires one of the commands"),
    }
}

/// A secret that nobody can guess, as the documents ask for it.
fn fresh_secret() -> String {
    format!("{}\n", hex::encode(zipnet_world::world::random()))
}

/// A path as one word of a shell command.
fn quoted(path: &Path) -> String {
    format!("'{}'", path.display().to_string().replace('\'', "'\\''"))
}

fn command() -> Command {
    let node = |command: Command| {
        command
            .arg(
                flags::option("state-dir", "FOLDER")
                    .help("State folder of the node; the variable is ZIPNET_STATE_DIR"),
            )
            .arg(flags::option("instance", "NAME").help(
                "Select the only node of this instance that uses the default state folder; the variable is \
                         ZIPNET_INSTANCE",
            ))
    };
    let asks = |command: Command| node(command).arg(flags::format_argument());
    let endpoint = || {
        flags::option("endpoint", "HOST:PORT")
            .value_parser(node::endpoint)
            .conflicts_with_all(["state-dir", "instance"])
            .help("Query a node at its ZIPNET_METRICS address")
    };
    let reads = |command: Command| asks(command).arg(endpoint());
    let shows = |command: Command| {
        let watch = flags::duration_option("watch").num_args(0..=1).default_missing_value("2s");
        reads(command).arg(watch.help("Refresh the output until Ctrl-C [default: every 2s]"))
    };
    let peer = |help: &'static str| Arg::new("peer").value_name("PEER").help(help);
    Command::new("zipnet")
        .about("Inspects and controls running zipnet nodes")
        .version(env!("CARGO_PKG_VERSION"))
        .after_help(EXIT_CODES)
        .max_term_width(110)
        .subcommand_required(true)
        .arg_required_else_help(true)
        .subcommand(shows(
            Command::new("status").about("Show the status of a node and, if rounds have stalled, the cause"),
        ))
        .subcommand(
            asks(Command::new("health").about(
                "Exit with 0 if the nodes are ready, and with 1 otherwise",
            ))
            .arg(
                endpoint()
                    .action(ArgAction::Append)
                    .value_delimiter(',')
                    .help("Query nodes at their ZIPNET_METRICS addresses, separated by commas"),
            ),
        )
        .subcommand(shows(
            Command::new("nodes")
                .about("List the servers and the aggregator with address, build, log index, lag and uptime"),
        ))
        .subcommand(shows(
            Command::new("members").about("List the servers of the committee as this node sees them"),
        ))
        .subcommand(
            shows(Command::new("rounds").about("List the most recent rounds that this node holds")).arg(
                flags::switch("legacy").conflicts_with_all(["endpoint", "watch"]).help(
                    "Print the rounds and messages stored by release d345382, unverified; works while the \
                 server is stopped",
                ),
            ),
        )
        .subcommand(
            node(Command::new("parts").about("Export the inputs of a round's record, for auditors")).arg(
                Arg::new("round").required(true).value_name("ROUND").value_parser(reading::round).help(
                    "Round, such as r7; must be one of the 8 most recent that this server saw from their \
                     start",
                ),
            ),
        )
        .subcommand(
            reads(
                Command::new("wait").about(
                    "Wait until a node is ready, has a leader, has a vote, or has finalized more rounds",
                ),
            )
            .arg(
                Arg::new("for")
                    .required(true)
                    .value_name("WHAT")
                    .value_parser(PossibleValuesParser::new(["ready", "leader", "vote", "rounds"]))
                    .help(
                        "ready: /readyz succeeds; leader: a leader is elected; vote: the server votes with \
                         its current disk, and none of its old disks has a vote; rounds: --count more \
                         rounds are finalized",
                    ),
            )
            .arg(
                flags::option("count", "N")
                    .default_value("1")
                    .value_parser(clap::value_parser!(u64).range(1..))
                    .help("Number of rounds to wait for"),
            )
            .arg(
                flags::duration_option("within")
                    .default_value("60s")
                    .help("Timeout, such as 500ms, 60s or 2m"),
            ),
        )
        .subcommand(
            reads(Command::new("plan").about(
                "Predict the effect of stopping, removing or adding a server, or of replacing its disk",
            ))
            .arg(
                Arg::new("step")
                    .required(true)
                    .value_name("STEP")
                    .help("The change to predict")
                    .value_parser(PossibleValuesParser::new(["stop", "replace-disk", "remove", "add"])),
            )
            .arg(peer(
                "Peer id or id prefix of a server; stop also accepts the aggregator [default: the queried node]",
            )),
        )
        .subcommand(
            node(
                Command::new("retire").about(
                    "Announce that this server is leaving permanently, or that another server is dead",
                ),
            )
            .arg(peer("With --dead: peer id or id prefix of the dead server"))
            .arg(
                flags::switch("dead")
                    .requires("peer")
                    .help("Retire a server that is permanently down and cannot announce this itself"),
            ),
        )
        .subcommand(
            node(Command::new("leave").about(
                "Remove this server permanently: announce its retirement, then stop it",
            ))
            .arg(flags::switch("wait").help("Show progress until the server has stopped"))
            .arg(flags::option("confirm-at", "HOST:PORT").value_parser(node::endpoint).requires("wait").help(
                "Also wait until the server at this ZIPNET_METRICS address reports that the vote is removed",
            ))
            .arg(flags::duration_option("within").default_value("2m").help("Timeout for each step")),
        )
        .subcommand(
            node(Command::new("transfer-leadership").about(
                "Transfer leadership to another server; run this on the leader",
            ))
            .arg(peer("Peer id or id prefix of the new leader [default: the most up-to-date server]")),
        )
        .subcommand(
            node(Command::new("approve").about("Approve a replacement aggregator on this server")).arg(
                Arg::new("aggregator")
                    .required(true)
                    .value_name("PEER")
                    .help("Full peer id of the aggregator"),
            ),
        )
        .subcommand(
            asks(
                Command::new("refuse")
                    .about("Refuse a client on this server, withdraw a refusal, or list refused clients"),
            )
            .arg(
                Arg::new("client")
                    .value_name("CLIENT")
                    .help("Peer id or id prefix of the client; omit it to list the refused clients"),
            )
            .arg(flags::switch("withdraw").requires("client").help("Withdraw the refusal")),
        )
        .subcommand(node(Command::new("stop").about("Stop a node gracefully, as SIGTERM does")).arg(flags::switch("wait").help("Wait until it has exited, so that it can be started again")))
        .subcommand(
            Command::new("wipe")
                .about("Delete the state folder of a node that is not running")
                .arg(
                    flags::option("state-dir", "FOLDER")
                        .required(true)
                        .help("The state folder; ZIPNET_STATE_DIR is ignored"),
                )
                .arg(flags::switch("yes").help(
                    "Delete the folder; without this flag, only show what would be deleted and the \
                     consequences",
                )),
        )
        .subcommand(
            node(
                Command::new("backup")
                    .about("Back up the state that is safe to restore: a node's port and address book"),
            )
            .arg(flags::option("to", "FILE").help("Output file [default: standard output]")),
        )
        .subcommand(
            Command::new("restore")
                .about("Create a state folder from a backup, for a node that restarts on a new disk")
                .arg(flags::option("from", "FILE").required(true).help("Backup file"))
                .arg(
                    flags::option("state-dir", "FOLDER")
                        .required(true)
                        .help("State folder to create; it must not contain state yet"),
                ),
        )
        .subcommand(
            Command::new("compat")
                .about(
                    "Check whether two builds can run in the same instance, given their binaries or saved \
                     build-info",
                )
                .after_help(compat::EXIT_CODES)
                .arg(
                    Arg::new("old")
                        .required(true)
                        .value_name("OLD")
                        .help("Binary of the old version, or a file with its build-info as JSON"),
                )
                .arg(Arg::new("new").required(true).value_name("NEW").help(
                    "Binary of the new version, or a file with its build-info as JSON",
                )),
        )
        .subcommand(asks(publish::command()))
        .subcommand(tail::command())
        .subcommand(archive::command())
        .subcommand(evidence::command())
        .subcommand(receipt::command())
        .subcommand(audit::command())
        .subcommand(local::command())
        .subcommand(bench::command())
        .subcommand(deployment::init::command())
        .subcommand(deployment::command())
        .subcommand(descriptor::command())
        .subcommand(Command::new("keys").about("Generate a random secret: 64 hexadecimal digits"))
        .subcommand(flags::about_command())
        .subcommand(flags::completions_command())
        .subcommand(flags::man_command())
}

/// Waits until this command is asked to end: by Ctrl-C, by SIGTERM, or because its terminal is gone. Take it before
/// anything is started that must not be left behind.
fn asked_to_end() -> Result<impl Future<Output = ()>, String> {
    let listen = |kind| signal(kind).map_err(|reason| format!("failed to listen for signals: {reason}"));
    let mut kinds =
        (listen(SignalKind::interrupt())?, listen(SignalKind::terminate())?, listen(SignalKind::hangup())?);
    Ok(async move {
        tokio::select! {
            _ = kinds.0.recv() => {}
            _ = kinds.1.recv() => {}
            _ = kinds.2.recv() => {}
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_flags_do_not_contradict_each_other() {
        command().debug_assert();
    }

    #[test]
    fn fresh_secrets_are_long_and_differ() {
        let (one, other) = (fresh_secret(), fresh_secret());
        assert_ne!(one, other);
        assert_eq!(one.len(), 65);
        assert!(!zipnet_core::crypto::key::NodeSecret::is_short(one.trim()));
    }
}
