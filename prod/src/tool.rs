//! The program `zipnet`, with which operators set up, inspect and control an instance.
//!
//! Each subcommand has a module of its name, with its definition in `command` and its action in `run`:
//!
//! - `inspect`: read-only queries of a running node
//! - `control`: requests that change a running node
//! - `state`: backing up, restoring and wiping a state folder
//! - `records`: reading, archiving and verifying what an instance broadcasts
//! - `deployment` and `descriptor`: the files that set up an instance
//! - `testnet`: a whole instance on this machine
//! - `audit`, `compat` and `keys` stand alone
//!
//! The commands share `node`, which finds and queries a running node, and `parameters`, `secret`, `shell` and
//! `signals`.

use std::collections::BTreeMap;
use std::process;

use clap::{ArgMatches, Command};
use zipnet_facts::ExitCode;
use zipnet_world::environment;

use crate::error::{CliError, Outcome};
use crate::process::print_about;
use crate::{flags, terminal};

mod audit;
mod compat;
mod control;
mod deployment;
mod descriptor;
mod inspect;
mod keys;
mod node;
mod parameters;
mod records;
mod secret;
mod shell;
mod signals;
mod state;
mod testnet;

const EXIT_CODES: &str = "Select the node with --state-dir, or with --instance if only one node of that \
     instance runs on this machine. zipnet connects to the socket in the state folder, so run it as \
     the node's user or as root. Read-only commands also accept the node's ZIPNET_METRICS address \
     (--endpoint).\n\nExit codes: 0 success, 1 failure (refused, timed out, no answer; for health: \
     not ready), 2 invalid arguments, 78 invalid value.";

/// The entry point of `zipnet`.
#[must_use]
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
        "deployment" => deployment::run(matches, environment),
        "descriptor" => descriptor::run(matches, environment).await,
        "audit" => audit::run(matches),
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
    Command::new("zipnet")
        .about("Inspects and controls running zipnet nodes")
        .version(env!("CARGO_PKG_VERSION"))
        .after_help(EXIT_CODES)
        .max_term_width(110)
        .subcommand_required(true)
        .arg_required_else_help(true)
        .subcommand(inspect::status::command())
        .subcommand(inspect::health::command())
        .subcommand(inspect::nodes::command())
        .subcommand(inspect::members::command())
        .subcommand(inspect::rounds::command())
        .subcommand(inspect::parts::command())
        .subcommand(inspect::wait::command())
        .subcommand(inspect::plan::command())
        .subcommand(control::retire::command())
        .subcommand(control::leave::command())
        .subcommand(control::transfer_leadership::command())
        .subcommand(control::approve::command())
        .subcommand(control::refuse::command())
        .subcommand(control::stop::command())
        .subcommand(state::wipe::command())
        .subcommand(state::backup::command())
        .subcommand(state::restore::command())
        .subcommand(compat::command())
        .subcommand(control::publish::command())
        .subcommand(records::tail::command())
        .subcommand(records::archive::command())
        .subcommand(records::evidence::command())
        .subcommand(records::receipt::command())
        .subcommand(audit::command())
        .subcommand(testnet::local::command())
        .subcommand(testnet::bench::command())
        .subcommand(deployment::init::command())
        .subcommand(deployment::command())
        .subcommand(descriptor::command())
        .subcommand(keys::command())
        .subcommand(flags::about_command())
        .subcommand(flags::completions_command())
        .subcommand(flags::man_command())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_flags_do_not_contradict_each_other() {
        command().debug_assert();
    }
}
