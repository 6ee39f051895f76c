//! The program `zipnet`, with which members take part in an instance, and operators set up, inspect and control it.
//!
//! Each subcommand has a module of its name, with its arguments in `Arguments` and its action in `run`:
//!
//! - `join`: a member's client and page
//! - `inspect`: the rounds of a running node
//! - `control`: a message for a running client
//! - `state`: backing up, restoring and wiping a state folder
//! - `records`: reading, archiving and verifying what an instance broadcasts
//! - `testnet`: a whole instance on this machine
//! - `audit` and `compat` stand alone
//! - `operator`: `zipnet deployment`, `zipnet descriptor` and most commands for a running node, which are in [`zipnet_operator`]
//!
//! No two of them import each other in a circle. They share `system`, which is this machine, `node`, which finds a running
//! node, `memberships`, which finds a user's member folders, and the small modules that are left. `help` lists them by
//! task, and `examples` shows how to use the common ones.

use std::collections::BTreeMap;
use std::process;

use clap::CommandFactory as _;
use zipnet_facts::ExitCode;
use zipnet_operator::error::{CliError, Outcome};
use zipnet_process::flags::{self, Output};
use zipnet_process::process::print_about;
use zipnet_process::terminal;
use zipnet_transport::environment;

use crate::report;

mod audit;
mod compat;
mod control;
mod examples;
mod help;
mod inspect;
mod invisible;
mod join;
mod memberships;
mod node;
mod operator;
mod proxy;
mod records;
mod signals;
mod state;
pub(crate) mod system;
mod testnet;

const HELP_WIDTH_MAX: usize = 110;

const EXIT_CODES: &str = "zipnet help COMMAND explains a command.\n\nSelect a running node with --state-dir, or with --instance if only one node of that \
     instance runs on this machine. zipnet connects to the socket in the state folder, so run it as \
     the node's user or as root. Read-only commands also accept the node's ZIPNET_METRICS address \
     (--endpoint).\n\nExit codes: 0 success, 1 failure (refused, timed out, no answer; for health: \
     not ready), 2 invalid arguments, 78 invalid or missing value.";

/// Anonymous broadcast: take part in an instance, or set one up and operate it.
#[derive(clap::Parser)]
#[command(
    name = "zipnet",
    version,
    after_help = "`zipnet --help` lists all commands, and `zipnet help COMMAND` explains one.",
    after_long_help = EXIT_CODES,
    max_term_width = HELP_WIDTH_MAX
)]
enum Command {
    Join(zipnet_operator::member::Arguments),
    Publish(control::publish::Arguments),
    Tail(records::tail::Arguments),
    Local(testnet::local::Arguments),
    #[command(subcommand)]
    Bench(testnet::bench::Command),
    #[command(flatten)]
    Operator(zipnet_operator::Command),
    Compat(compat::Arguments),
    Rounds(inspect::rounds::Arguments),
    Parts(inspect::parts::Arguments),
    Backup(state::backup::Arguments),
    Restore(state::restore::Arguments),
    Wipe(state::wipe::Arguments),
    Archive(records::archive::Arguments),
    #[command(subcommand)]
    Receipt(records::receipt::Command),
    #[command(subcommand)]
    Evidence(records::evidence::Command),
    Audit(audit::Arguments),
    #[command(about = flags::ABOUT_BUILD)]
    BuildInfo(Output),
    #[command(flatten)]
    Generated(flags::Generated),
}

/// The entry point of `zipnet`.
pub fn main() -> process::ExitCode {
    let chosen = match flags::parse(command()) {
        Ok(matches) => flags::typed(&matches),
        Err(code) => return process::ExitCode::from(terminal::finish(code.number())),
    };

    if let Command::Generated(generated) = &chosen {
        return process::ExitCode::from(terminal::finish(generated.print(command()).number()));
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
        Err(mistakes) => return report(&CliError::config(mistakes), ExitCode::Failed.number()).into(),
    };
    let outcome = runtime.block_on(run(&chosen, &environment));
    runtime.shutdown_background();
    process::ExitCode::from(terminal::finish(
        outcome.unwrap_or_else(|error| report(&error, ExitCode::Failed.number())),
    ))
}

async fn run(chosen: &Command, environment: &BTreeMap<String, String>) -> Outcome {
    match chosen {
        Command::Join(arguments) => join::run(arguments, environment).await,
        Command::Publish(arguments) => control::publish::run(arguments, environment).await,
        Command::Tail(arguments) => records::tail::run(arguments, environment).await,
        Command::Local(arguments) => testnet::local::run(arguments, environment).await,
        Command::Bench(command) => testnet::bench::run(command, environment).await,
        Command::Operator(command) => operator::run(command, environment).await,
        Command::Compat(arguments) => compat::run(arguments).await,
        Command::Rounds(arguments) => inspect::rounds::run(arguments, environment).await,
        Command::Parts(arguments) => inspect::parts::run(arguments, environment).await,
        Command::Backup(arguments) => state::backup::run(arguments, environment),
        Command::Restore(arguments) => state::restore::run(arguments),
        Command::Wipe(arguments) => state::wipe::run(arguments),
        Command::Archive(arguments) => records::archive::run(arguments, environment).await,
        Command::Receipt(command) => records::receipt::run(command),
        Command::Evidence(command) => records::evidence::run(command),
        Command::Audit(arguments) => audit::run(arguments, environment),
        Command::BuildInfo(output) => {
            print_about(output.is_json());
            Ok(0)
        }
        Command::Generated(_) => {
            unreachable!("it needs no runtime and no variable, so `main` has printed it")
        }
    }
}

fn command() -> clap::Command {
    examples::add(help::grouped(Command::command()), "zipnet")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_flags_do_not_contradict_each_other() {
        command().debug_assert();
    }
}
