//! Several sweeps that were shards of one, judged together.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;

use clap::Args;
use zipnet_reports::{Exit, Line, RunResult, SweepResult};
use zipnet_scenarios::builtin;

use super::Options;
use super::choice::{Choice, Permille, Seeds, Shard};
use super::report::Reporter;
use super::selection::{self, Selected};
use super::task::Task;
use crate::about;
use crate::one::Extra;
use crate::say::{Format, warn};

/// What to merge.
#[derive(Debug, Args)]
pub(crate) struct Flags {
    /// What `run --format json` printed for each shard.
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// How to print the results.
    #[arg(long, value_enum, default_value_t = Format::Human)]
    format: Format,
    /// Print the counters of each scenario.
    #[arg(long, short)]
    verbose: bool,
    /// Write a JUnit file.
    #[arg(long, value_name = "FILE")]
    junit: Option<PathBuf>,
    /// Write a page about the sweep: one HTML file that needs no network.
    #[arg(long, value_name = "FILE")]
    report: Option<PathBuf>,
    /// Write the verdict as an in-toto statement with the predicate test-result.
    #[arg(long, value_name = "FILE")]
    statement: Option<PathBuf>,
    /// The folder with the traces that the shards kept, so that the results can refer to them.
    #[arg(long, value_name = "DIR")]
    traces: Option<PathBuf>,
}

/// What stands in the files.
#[derive(Default)]
struct Found {
    /// By scenario file, and each run once.
    runs: BTreeMap<String, Vec<RunResult>>,
    sweeps: Vec<SweepResult>,
}

/// Judges the runs of all files as one sweep. Scenarios are read again; they must not have changed.
pub(crate) fn run(flags: &Flags) -> Exit {
    let (found, scenarios) = match read(&flags.files).and_then(|found| {
        let scenarios = scenarios(&found)?;
        Ok((found, scenarios))
    }) {
        Ok(read) => read,
        Err((exit, reason)) => {
            warn(&format!("error: {reason}"));
            return exit;
        }
    };
    let has_control = |scenario: &Selected, runs: &[RunResult]| {
        scenario
            .control
            .as_ref()
            .is_some_and(|control| runs.iter().any(|run| run.defect.as_ref() == Some(&control.defect)))
    };
    let options = Options {
        seeds: Choice::Sweep(Seeds::None),
        until_saturated: false,
        live: found.sweeps.iter().find_map(|sweep| sweep.live.as_ref()).map(PathBuf::from),
        jobs: 0,
        shard: Shard { index: 0, count: 1 },
        wall_budget: None,
        fail_fast: false,
        check_determinism: Permille(0),
        control: scenarios.iter().any(|scenario| has_control(scenario, &found.runs[&scenario.path])),
        defect: None,
        // Either way, the faults of the files have not struck.
        extra: Extra { strike: found.runs.values().flatten().any(|run| run.strike.is_some()), swarm: false },
        unlink: false,
        junit: flags.junit.clone(),
        report: flags.report.clone(),
        statement: flags.statement.clone(),
        format: flags.format,
        verbose: flags.verbose,
        out: None,
        traces: flags.traces.clone(),
        trace_all: false,
        baselines: None,
        save_baseline: None,
    };
    if options.live.is_some() && options.statement.is_some() {
        warn(
            "error: there is no statement about runs on real processes: their results do not name the binaries",
        );
        return Exit::Configuration;
    }
    if let Err(exit) = options.prepare_files() {
        return exit;
    }
    let mut runs = found.runs;
    let mut tasks: Vec<Task> = scenarios
        .into_iter()
        .map(|scenario| {
            let runs = runs.remove(&scenario.path).unwrap_or_default();
            Task::of_runs(scenario, &options, runs)
        })
        .collect();
    let missing = missing(&found.sweeps);
    // A run that crashed has no line; what its shard ended with tells of it.
    let broken = found.sweeps.iter().any(|sweep| sweep.exit == Exit::Internal.code());
    let exit = if broken { Exit::Internal } else { Exit::Held };
    let exit = if missing.is_some() { exit.and(Exit::Inconclusive) } else { exit };
    let mut reporter = Reporter::new(&options, &tasks);
    reporter.recall(&tasks, &found.sweeps, exit);
    reporter.conclude(&mut tasks, missing.as_deref(), None)
}

fn read(files: &[PathBuf]) -> Result<Found, (Exit, String)> {
    let mut found = Found::default();
    let mut seen = BTreeSet::new();
    for file in files {
        let text = fs::read_to_string(file).map_err(|reason| {
            (Exit::Configuration, format!("failed to read {}: {reason}", file.display()))
        })?;
        let mut has_ended = false;
        for (number, line) in (1..).zip(text.lines()) {
            let place = || format!("{}:{number}", file.display());
            match Line::read(line)
                .map_err(|reason| (Exit::Configuration, format!("{}: {reason}", place())))?
            {
                Line::Run(run) => {
                    if !seen.insert((run.scenario.clone(), run.seed, run.defect.clone())) {
                        let reason =
                            format!("{}: {} with seed {} is there twice", place(), run.scenario, run.seed);
                        return Err((Exit::Configuration, reason));
                    }
                    found.runs.entry(run.scenario.clone()).or_default().push(*run);
                }
                // Judged anew over all runs.
                Line::Scenario(_) => {}
                Line::Sweep(sweep) => {
                    has_ended = true;
                    found.sweeps.push(*sweep);
                }
            }
        }
        if !has_ended {
            let reason = format!("{} has no last line: the sweep that wrote it did not end", file.display());
            return Err((Exit::Inconclusive, reason));
        }
    }
    if found.runs.is_empty() {
        return Err((Exit::NothingSelected, "there is no run in these files".to_owned()));
    }
    Ok(found)
}

/// The scenarios of the runs, as they were when these were made.
fn scenarios(found: &Found) -> Result<Vec<Selected>, (Exit, String)> {
    let paths: Vec<PathBuf> = found.runs.keys().map(PathBuf::from).collect();
    let scenarios = selection::read_files(&paths).map_err(|refusals| {
        let reasons: Vec<String> = refusals.iter().map(ToString::to_string).collect();
        (refusals.iter().fold(Exit::Held, |exit, refusal| exit.and(refusal.exit())), reasons.join("\n"))
    })?;
    for scenario in &scenarios {
        let text = about::digest(scenario.text.as_bytes());
        if found.runs.get(&scenario.path).is_none_or(|runs| runs.iter().any(|run| run.text != text)) {
            let hint = builtin::name_in(scenario.path.as_ref()).map(|_| "; merge with the build that ran it");
            let reason = format!(
                "{} is another text than the one that was run{}",
                scenario.path,
                hint.unwrap_or_default()
            );
            return Err((Exit::Configuration, reason));
        }
    }
    Ok(scenarios)
}

/// Why these shards are not the whole.
fn missing(sweeps: &[SweepResult]) -> Option<String> {
    if let Some(stopped) = sweeps.iter().find_map(|sweep| sweep.stopped.as_ref()) {
        return Some(format!("in a shard: {stopped}"));
    }
    let shards: BTreeSet<&str> = sweeps.iter().filter_map(|sweep| sweep.shard.as_deref()).collect();
    let count = shards.first()?.split_once('/')?.1;
    let absent = (1..=count.parse::<u64>().ok()?)
        .map(|index| format!("{index}/{count}"))
        .find(|shard| !shards.contains(shard.as_str()))?;
    Some(format!("shard {absent} is missing"))
}
