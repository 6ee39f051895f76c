//! Parses the command line and dispatches to the commands.
//!
//! - `help`: the groups of commands in the top-level help. Every command must be listed there.
//! - `select`: scenario selection, `check` and `list`.
//! - `run`: the flags of a sweep.
//! - `delivery`: delivery against load.

use std::path::PathBuf;

use clap::error::ErrorKind;
use clap::{Args, ColorChoice, CommandFactory as _, FromArgMatches as _, Parser, Subcommand};
use zipnet_reports_format::Exit;

use crate::about;
use crate::embedded::{self, Embedded};
use crate::inspect::{conform, explore, export, query, trace};
use crate::live::process::{self, Guard};
use crate::search::{branch, crash, explain, shrink};
use crate::sweep::{merge, one};
use crate::ui::streams::{Format, finish, note, to_stdout};
use crate::ui::terminal;

mod delivery;
mod doctor;
mod help;
pub(crate) mod init;
mod run;
mod select;

use run::RunFlags;
use select::SelectFlags;

/// Run zipnet scenarios in a deterministic simulation or on real processes.
#[derive(Debug, Parser)]
#[command(name = "zipnet-sim", version = about::version())]
struct Cli {
    #[command(subcommand)]
    command: Command,
    /// Use color: auto (unless NO_COLOR is set), always or never.
    #[arg(long, global = true, value_name = "WHEN", default_value = "auto", display_order = 900)]
    #[arg(hide_default_value = true, hide_possible_values = true)]
    color: ColorChoice,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run each selected scenario with a range of seeds, and report the runs that fail.
    ///
    /// Example: zipnet-sim run --builtin --seeds 5
    ///
    /// Example: zipnet-sim run scenarios --seeds 100 --traces out/traces
    ///
    /// With --live, the same procedures run on real processes on this machine, in real time. What only a simulation can
    /// control (disks, clocks, other builds, Byzantine nodes) is skipped, and the summary lists it. A scenario that
    /// depends on it, or on something that cannot be observed from outside, is inconclusive.
    Run(Box<RunFlags>),
    /// Simulate the slot and coded layouts at several loads, and plot the share of messages that land.
    ///
    /// Simulates 240-byte messages at each load, with all properties checked. Load is the payload offered in a round, in percent
    /// of the 16 KiB vector. Each point is also measured with churn: on average every 1,000 seconds, each client crashes for 5 to
    /// 20 seconds, and is restarted for 5.
    ///
    /// Example: zipnet-sim delivery --messages 1000 --out delivery.svg
    #[command(hide = true)]
    Delivery(delivery::Flags),
    /// Create a starter scenario and a GitHub Actions workflow.
    ///
    /// Writes DIR/scenarios/restart-a-server.toml and DIR/.github/workflows/zipnet-scenarios.yml. If either exists, nothing is
    /// written.
    ///
    /// Example: zipnet-sim init demo
    Init(init::Flags),
    /// Rerun one seed of a scenario many times, each time cutting one node's power at one of its disk syncs.
    ///
    /// This covers servers, aggregators, archives and resuming readers. Each point is tested in three runs: unsynced
    /// data is lost, torn and reordered, or kept.
    ///
    /// Example: zipnet-sim crash --builtin add-server --wall-budget 10m
    Crash(crash::Flags),
    /// Find a run that reaches each `sometimes` event of a scenario, and try many random continuations from there.
    ///
    /// Example: zipnet-sim branch --builtin soak --branches 100
    Branch(branch::Flags),
    /// Print the result of a recorded run (a trace) and the events that led to it.
    ///
    /// `run --traces DIR` writes a trace for each run that fails.
    ///
    /// Example: zipnet-sim show run.trace
    Show(trace::ShowFlags),
    /// Run a trace's scenario again, and check that the events and the result are the same.
    ///
    /// Exit codes: 0 equal, 3 truncated or damaged, 5 different, 78 unreadable.
    ///
    /// Example: zipnet-sim replay run.trace
    Replay(trace::ReplayFlags),
    /// Find the first difference between two traces.
    ///
    /// For example, compare one seed before and after a change to the code. The exit codes are those of replay.
    Diff(trace::DiffFlags),
    /// Reduce a failing run, and write the smallest scenario found that still fails in the same way.
    ///
    /// Takes a trace, or a scenario with --seed.
    Shrink(shrink::Flags),
    /// Shrink a failing run, and use reruns to estimate at which event, if any, its failure became inevitable.
    ///
    /// Repeats the run many times, identical up to some point and with new random choices after it, and looks for the point
    /// from which the failure always returns. Takes a trace, or a scenario with --seed.
    ///
    /// Example: zipnet-sim explain run.trace --out smaller.toml
    Explain(explain::Flags),
    /// Browse a trace interactively in the terminal.
    ///
    /// Step through events, search, jump to causes, and see messages in flight and the state of nodes.
    Explore(explore::Flags),
    /// List traces, or with --event only those with a matching event, and group the failed ones by how they failed.
    ///
    /// Example: zipnet-sim query out/traces --event round-abandoned
    Query(query::Flags),
    /// Convert a trace to Perfetto, ShiViz, JSON lines or HTML.
    ///
    /// Example: zipnet-sim export run.trace --to perfetto --out run.pftrace
    Export(export::Flags),
    /// Combine the JSON results of a sweep that was split with `run --shard` into one verdict.
    ///
    /// Takes the output of `run --shard I/N --format json` for each shard.
    ///
    /// Example: zipnet-sim merge 1.jsonl 2.jsonl
    Merge(merge::Flags),
    /// Check scenario files for mistakes without running them.
    ///
    /// Example: zipnet-sim check scenarios
    Check(SelectFlags),
    /// List the scenarios that you select by path or with --builtin, with their titles.
    List(SelectFlags),
    /// Print the JSON Schema of the scenario format.
    Schema,
    /// Recompute records from a stopped server's Raft log, and compare them with saved JSON output of `zipnet tail`.
    ///
    /// The log is replayed through the protocol core. The server must not be running; its state folder is only read. The
    /// records are JSON lines, as `zipnet tail --format json` prints them.
    Conform(conform::Flags),
    /// Check that this machine and this build can run simulations.
    Doctor(DoctorFlags),
    /// Print the commit, the compiler and every format version.
    BuildInfo {
        /// The output format.
        #[arg(long, value_enum, default_value_t = Format::Human)]
        format: Format,
    },
    /// Run one scenario with one seed in this process. How `run` starts its runs.
    #[command(hide = true)]
    One(one::Flags),
    /// Execute a command that is killed when the parent exits. How `run --live` starts nodes.
    #[command(hide = true)]
    Guard(Guard),
}

#[derive(Debug, Args)]
struct DoctorFlags {
    /// The folder for results. It is created if it is missing.
    #[arg(long, value_name = "DIR", default_value = ".")]
    out: PathBuf,
}

/// Parses the command line and runs the command.
#[must_use]
pub fn main(embedded: &'static Embedded) -> Exit {
    embedded::install(embedded);
    let arguments: Vec<_> = std::env::args_os().collect();
    let matches = help::complete(Cli::command(), &arguments).try_get_matches_from(arguments);
    let cli = match matches.and_then(|matches| Cli::from_arg_matches(&matches)) {
        Ok(cli) => cli,
        Err(refusal) => {
            let asked_for_help = !refusal.use_stderr();
            note(refusal.print());
            return finish(match refusal.kind() {
                _ if asked_for_help => Exit::Held,
                ErrorKind::InvalidValue
                | ErrorKind::ValueValidation
                | ErrorKind::NoEquals
                | ErrorKind::TooManyValues
                | ErrorKind::TooFewValues
                | ErrorKind::WrongNumberOfValues
                | ErrorKind::MissingRequiredArgument => Exit::Configuration,
                _ => Exit::Usage,
            });
        }
    };
    terminal::set_color(cli.color);
    finish(execute(cli.command).unwrap_or_else(|exit| exit))
}

/// Runs a command. `Err` is the exit code of one that ended early and has printed why.
fn execute(command: Command) -> Result<Exit, Exit> {
    match command {
        Command::Run(flags) => run::run(*flags),
        Command::Delivery(flags) => delivery::run(&flags),
        Command::Init(flags) => Ok(init::run(&flags)),
        Command::Branch(flags) => flags.run(),
        Command::Crash(flags) => crash::run(&flags),
        Command::Show(flags) => trace::show(&flags),
        Command::Replay(flags) => trace::replay(&flags),
        Command::Diff(flags) => trace::diff(&flags),
        Command::Shrink(flags) => Ok(shrink::run(&flags)),
        Command::Explain(flags) => explain::run(&flags),
        Command::Explore(flags) => explore::run(&flags),
        Command::Query(flags) => query::run(&flags),
        Command::Export(flags) => export::run(&flags),
        Command::Merge(flags) => Ok(merge::run(&flags)),
        Command::Check(flags) => select::check(&flags),
        Command::List(flags) => select::list(&flags),
        Command::Schema => Ok(print(zipnet_scenarios_format::schema::text().trim_end())),
        Command::Conform(flags) => conform::run(&flags),
        Command::Doctor(flags) => Ok(doctor::examine(&flags.out)),
        Command::BuildInfo { format } => Ok(print(&about::build_info(format))),
        Command::One(flags) => Ok(one::run(&flags)),
        Command::Guard(flags) => Ok(process::guard(&flags)),
    }
}

fn print(text: &str) -> Exit {
    to_stdout(text);
    Exit::Held
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_flags_do_not_contradict_each_other() {
        help::complete(Cli::command(), &[]).debug_assert();
    }
}
