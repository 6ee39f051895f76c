//! The program `zipnet`, with which members take part in an instance, and operators set up, inspect and control it.
//!
//! Each subcommand has a module of its name, with its definition in `command` and its action in `run`:
//!
//! - `join`: a member's client and page
//! - `inspect`: read-only queries of a running node
//! - `control`: requests that change a running node
//! - `state`: backing up, restoring and wiping a state folder
//! - `records`: reading, archiving and verifying what an instance broadcasts
//! - `deployment` and `descriptor`: the files that set up an instance
//! - `testnet`: a whole instance on this machine
//! - `audit`, `compat` and `keys` stand alone
//!
//! The commands share `node`, which finds and queries a running node, and `invisible`, `parameters`, `secret`,
//! `shell` and `signals`. `help` lists them by task, and `examples` shows how to use the common ones.

use std::collections::BTreeMap;
use std::process;

use clap::{ArgMatches, Command};
use zipnet_facts::ExitCode;
use zipnet_process::process::print_about;
use zipnet_process::{flags, terminal};
use zipnet_transport::environment;

use crate::error::{CliError, Outcome};

mod audit;
mod compat;
mod control;
mod deployment;
mod descriptor;
mod examples;
mod folder_version;
mod help;
mod inspect;
mod invisible;
mod join;
mod keys;
mod node;
mod parameters;
mod proxy;
mod records;
mod secret;
mod shell;
mod signals;
mod state;
mod testnet;

const HELP_WIDTH_MAX: usize = 110;

const EXIT_CODES: &str = "zipnet help COMMAND explains a command.\n\nSelect a running node with --state-dir, or with --instance if only one node of that \
     instance runs on this machine. zipnet connects to the socket in the state folder, so run it as \
     the node's user or as root. Read-only commands also accept the node's ZIPNET_METRICS address \
     (--endpoint).\n\nExit codes: 0 success, 1 failure (refused, timed out, no answer; for health: \
     not ready), 2 invalid arguments, 78 invalid or missing value.";

/// The entry point of `zipnet`.
pub fn main() -> process::ExitCode {
    let matches = match flags::parse(command()) {
        Ok(matches) => matches,
        Err(code) => return process::ExitCode::from(terminal::finish(code.number())),
    };
    if flags::print_generated(command(), &matches) {
        return process::ExitCode::from(terminal::finish(0));
    }
    let runtime = match tokio::runtime::Runtime::new() {
        Ok(runtime) => runtime,
        Err(reason) => {
            terminal::to_stderr(&format!("error: failed to start threads: {reason}"));
            return process::ExitCode::FAILURE;
        }
    };
    let environment = match environment::of_process() {
        Ok(environment) => environment,
        Err(mistakes) => return CliError::config(mistakes).report(ExitCode::Failed.number()).into(),
    };
    let outcome = runtime.block_on(run(&matches, &environment));
    runtime.shutdown_background();
    process::ExitCode::from(terminal::finish(
        outcome.unwrap_or_else(|error| error.report(ExitCode::Failed.number())),
    ))
}

async fn run(matches: &ArgMatches, environment: &BTreeMap<String, String>) -> Outcome {
    let (name, matches) = matches.subcommand().expect("clap requires one of the commands");
    match name {
        "status" => inspect::status::run(matches, environment).await,
        "health" => inspect::health::run(matches, environment).await,
        "nodes" => inspect::nodes::run(matches, environment).await,
        "members" => inspect::members::run(matches, environment).await,
        "rounds" => inspect::rounds::run(matches, environment).await,
        "parts" => inspect::parts::run(matches, environment).await,
        "wait" => inspect::wait::run(matches, environment).await,
        "plan" => inspect::plan::run(matches, environment).await,
        "retire" => control::retire::run(matches, environment).await,
        "leave" => control::leave::run(matches, environment).await,
        "transfer-leadership" => control::transfer_leadership::run(matches, environment).await,
        "approve" => control::approve::run(matches, environment).await,
        "refuse" => control::refuse::run(matches, environment).await,
        "stop" => control::stop::run(matches, environment).await,
        "publish" => control::publish::run(matches, environment).await,
        "join" => join::run(matches, environment).await,
        "wipe" => state::wipe::run(matches),
        "backup" => state::backup::run(matches, environment),
        "restore" => state::restore::run(matches),
        "tail" => records::tail::run(matches, environment).await,
        "archive" => records::archive::run(matches, environment).await,
        "evidence" => records::evidence::run(matches),
        "receipt" => records::receipt::run(matches),
        "local" => testnet::local::run(matches, environment).await,
        "bench" => testnet::bench::run(matches, environment).await,
        "init" => deployment::init::run(matches, environment),
        "deployment" => deployment::run(matches, environment).await,
        "descriptor" => descriptor::run(matches, environment).await,
        "audit" => audit::run(matches, environment),
        "compat" => compat::run(matches).await,
        "keys" => keys::run(),
        "build-info" => {
            print_about(matches);
            Ok(0)
        }
        _ => unreachable!("clap requires one of the commands"),
    }
}

fn command() -> Command {
    let command = Command::new("zipnet")
        .about("Anonymous broadcast: take part in an instance, or set one up and operate it")
        .version(env!("CARGO_PKG_VERSION"))
        .after_help("`zipnet --help` lists all commands, and `zipnet help COMMAND` explains one.")
        .after_long_help(EXIT_CODES)
        .max_term_width(HELP_WIDTH_MAX)
        .subcommand_required(true)
        .arg_required_else_help(true);
    let groups = vec![
        ("Take part", vec![join::command(), control::publish::command(), records::tail::command()]),
        ("Try it on this machine", vec![testnet::local::command(), testnet::bench::command()]),
        (
            "Set up and change an instance",
            vec![
                deployment::init::command(),
                deployment::command(),
                descriptor::command(),
                keys::command(),
                compat::command(),
            ],
        ),
        (
            "Inspect a running node",
            vec![
                inspect::status::command(),
                inspect::health::command(),
                inspect::wait::command(),
                inspect::nodes::command(),
                inspect::members::command(),
                inspect::rounds::command(),
                inspect::parts::command(),
                inspect::plan::command(),
            ],
        ),
        (
            "Control a running node",
            vec![
                control::stop::command(),
                control::leave::command(),
                control::retire::command(),
                control::transfer_leadership::command(),
                control::approve::command(),
                control::refuse::command(),
            ],
        ),
        (
            "Manage a state folder",
            vec![state::backup::command(), state::restore::command(), state::wipe::command()],
        ),
        (
            "Archive and verify",
            vec![
                records::archive::command(),
                records::receipt::command(),
                records::evidence::command(),
                audit::command(),
            ],
        ),
        (
            "About this program",
            vec![flags::about_command(), flags::completions_command(), flags::man_command()],
        ),
    ];
    examples::add(help::grouped(command, groups), "zipnet")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_flags_do_not_contradict_each_other() {
        command().debug_assert();
    }
}
