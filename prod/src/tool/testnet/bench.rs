//! `zipnet bench`: an instance under load on this machine. Servers and the aggregator are processes on loopback.
//!
//! - `live`: stability over time; `growth`: whether memory and open files stay flat
//! - `load`: cost per client and round; `cost`: its report; `reference`: the same traffic on bare quinn
//! - `sweep`: `load` at several sizes, as a chart
//! - `instance`: the node processes; `rounds`: what they log about rounds
//! - `generator`: the clients, which run in this process; `workers`: their threads and addresses; `ledger`: their
//!   messages; `host`: their environment
//! - `synthetic`: relays that stand in for further clients
//! - `usage`: what the operating system reports about a process; `activity`: its rates per round and idle second

use std::collections::BTreeMap;
use std::pin::{Pin, pin};
use std::time::Duration;

use clap::{Arg, ArgMatches, Command};
use serde::Serialize;
use zipnet_core::layout::params::RoundParams;
use zipnet_core::wire::SERVERS_MAX;
use zipnet_process::{flags, lines, terminal};

use self::ledger::MESSAGE;
use super::processes::bin_dir;
use crate::error::{CliError, Outcome, bail};
use crate::tool::{parameters, signals};

mod activity;
mod cost;
mod generator;
mod growth;
mod host;
mod instance;
mod ledger;
mod live;
mod load;
mod reference;
mod rounds;
mod sweep;
mod synthetic;
mod usage;
mod workers;

/// The largest value of a counting option.
const COUNT_MAX: i64 = 10_000;

/// Completes when a signal asks this process to end.
type Interrupt<'a> = Pin<&'a mut dyn Future<Output = ()>>;

pub(crate) fn command() -> Command {
    let measuring = [live::command(), load::command(), sweep::command()]
        .map(|command| command.args(parameters::arguments()).arg(bin_dir()).arg(flags::format_argument()));
    Command::new("bench")
        .about("Start a temporary instance on this machine, and measure its performance")
        .subcommand_required(true)
        .arg_required_else_help(true)
        .subcommands(measuring)
        .subcommand(reference::command())
}

/// Runs a benchmark and prints its results. The exit code is 1 if one of its checks failed.
///
/// # Errors
/// If a node cannot be started, exits by itself, or makes no progress.
pub(crate) async fn run(matches: &ArgMatches, environment: &BTreeMap<String, String>) -> Outcome {
    let (name, matches) = matches.subcommand().expect("clap requires it");
    if name == reference::COMMAND {
        return reference::serve(matches).await;
    }
    if name != "live" && !cfg!(target_os = "linux") {
        bail!("zipnet bench {name} needs Linux, to measure the CPU time and memory of its nodes");
    }
    let params = parameters::read(matches, environment)?;
    if params.payload_bytes() < MESSAGE {
        bail!("the benchmark sends {MESSAGE} bytes, but {}", lines::too_long(&params));
    }
    let shape = Shape {
        servers: count(matches, "servers"),
        clients: count(matches, "clients"),
        synthetic: matches
            .try_get_one::<u32>("synthetic-clients")
            .ok()
            .flatten()
            .map_or(0, |it| *it as usize),
        period: time(matches, "period"),
        params,
    };
    if shape.servers > SERVERS_MAX {
        bail!("a committee has at most {SERVERS_MAX} servers");
    }
    if shape.period < Duration::from_millis(1) {
        bail!("--period must be at least 1ms");
    }
    let interrupt = pin!(signals::termination()?);
    match name {
        "live" => live::run(matches, shape, interrupt).await,
        "load" => load::run(matches, shape, interrupt).await,
        "sweep" => sweep::run(matches, shape, interrupt).await,
        _ => unreachable!("clap requires one of the commands"),
    }
}

/// The size and pace of an instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Shape {
    servers: usize,
    /// The clients that have a connection.
    clients: usize,
    /// The clients of synthetic relays.
    synthetic: usize,
    period: Duration,
    params: RoundParams,
}

impl Shape {
    const fn all_clients(&self) -> usize {
        self.clients + self.synthetic
    }
}

fn count_option(name: &'static str, least: i64, default: &'static str, help: &'static str) -> Arg {
    let parser = clap::value_parser!(u16).range(least..=COUNT_MAX);
    flags::option(name, "N").default_value(default).value_parser(parser).help(help)
}

fn time_option(name: &'static str, default: &'static str, help: &'static str) -> Arg {
    flags::duration_option(name).default_value(default).help(help)
}

fn count(matches: &ArgMatches, name: &str) -> usize {
    usize::from(*matches.get_one::<u16>(name).expect("it has a default"))
}

fn time(matches: &ArgMatches, name: &str) -> Duration {
    *matches.get_one(name).expect("it has a default")
}

async fn unless_interrupted<T>(
    interrupt: Interrupt<'_>,
    work: impl Future<Output = Result<T, CliError>>,
) -> Result<T, CliError> {
    tokio::select! {
        done = work => done,
        () = interrupt => Err("interrupted".into()),
    }
}

/// Prints a result as text or as one line of JSON.
fn print(matches: &ArgMatches, result: &(impl Serialize + ToString)) {
    if flags::is_json(matches) {
        terminal::raw_to_stdout(&(serde_json::to_string(result).expect("it is plain data") + "\n"));
    } else {
        terminal::to_stdout(&result.to_string());
    }
}

/// Prints a result and its failed checks, and returns the exit code.
fn report(matches: &ArgMatches, result: &(impl Serialize + ToString), failures: &[String]) -> u8 {
    print(matches, result);
    failures.iter().for_each(|failure| terminal::to_stderr(&format!("error: {failure}")));
    u8::from(!failures.is_empty())
}
