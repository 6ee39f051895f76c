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

use clap::builder::RangedU64ValueParser;
use serde::Serialize;
use zipnet_core::layout::params::RoundParams;
use zipnet_core::wire::SERVERS_MAX;
use zipnet_flags::table::Values;
use zipnet_operator::error::{CliError, Outcome, bail};
use zipnet_operator::parameters;
use zipnet_operator::parameters::NodeDefaults;
use zipnet_process::flags::Output;
use zipnet_process::{lines, terminal};

use self::ledger::MESSAGE;
use super::processes::Binaries;
use crate::tool::signals;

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
const COUNT_MAX: u64 = 10_000;

/// Completes when a signal asks this process to end.
type Interrupt<'a> = Pin<&'a mut dyn Future<Output = ()>>;

/// Start a temporary instance on this machine, and measure its performance.
#[derive(clap::Subcommand)]
pub(crate) enum Command {
    Live(live::Arguments),
    Load(load::Arguments),
    Sweep(sweep::Arguments),
    #[command(name = reference::COMMAND)]
    Reference(reference::Arguments),
}

/// The flags of every measurement.
#[derive(clap::Args)]
struct Common {
    #[command(flatten)]
    parameters: Values<NodeDefaults>,
    #[command(flatten)]
    binaries: Binaries,
    #[command(flatten)]
    output: Output,
}

impl Common {
    /// The shape of an instance without synthetic clients.
    fn shape(
        &self,
        servers: usize,
        clients: usize,
        period: Duration,
        environment: &BTreeMap<String, String>,
    ) -> Result<Shape, CliError> {
        let params = parameters::read(&self.parameters, environment)?;
        if params.payload_bytes() < MESSAGE {
            bail!("the benchmark sends {MESSAGE} bytes, but {}", lines::too_long(&params));
        }
        if servers > SERVERS_MAX {
            bail!("a committee has at most {SERVERS_MAX} servers");
        }
        if period < Duration::from_millis(1) {
            bail!("--period must be at least 1ms");
        }
        Ok(Shape { servers, clients, synthetic: 0, period, params })
    }
}

/// Runs a benchmark and prints its results. The exit code is 1 if one of its checks failed.
///
/// # Errors
/// If a node cannot be started, exits by itself, or makes no progress.
pub(crate) async fn run(command: &Command, environment: &BTreeMap<String, String>) -> Outcome {
    let interrupt = signals::termination;
    match command {
        Command::Reference(arguments) => reference::serve(arguments).await,
        Command::Live(arguments) => live::run(arguments, environment, pin!(interrupt()?)).await,
        _ if !cfg!(target_os = "linux") => {
            bail!("this benchmark needs Linux, to measure the CPU time and memory of its nodes")
        }
        Command::Load(arguments) => load::run(arguments, environment, pin!(interrupt()?)).await,
        Command::Sweep(arguments) => sweep::run(arguments, environment, pin!(interrupt()?)).await,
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

/// Parses the value of a counting option.
fn count(least: u64) -> RangedU64ValueParser<usize> {
    (least..=COUNT_MAX).into()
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
fn print(output: Output, result: &(impl Serialize + ToString)) {
    if output.is_json() {
        terminal::raw_to_stdout(&(serde_json::to_string(result).expect("it is plain data") + "\n"));
    } else {
        terminal::to_stdout(&result.to_string());
    }
}

/// Prints a result and its failed checks, and returns the exit code.
fn report(output: Output, result: &(impl Serialize + ToString), failures: &[String]) -> u8 {
    print(output, result);
    failures.iter().for_each(|failure| terminal::to_stderr(&format!("error: {failure}")));
    u8::from(!failures.is_empty())
}
