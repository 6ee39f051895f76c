//! Several sweeps that were shards of one, judged together.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use clap::Args;
use zipnet_reports::{Exit, RunResult};
use zipnet_scenarios_format::builtin_path;

use super::Options;
use super::choice::{Choice, Seeds};
use super::judge::BASELINE;
use super::report::Reporter;
use super::selection::{self, Selected};
use super::task::Task;
use crate::about;
use crate::sweep::one::Extra;
use crate::ui::say::{Format, fail, warn};
use crate::ui::terminal;

mod shards;

/// What to merge.
#[derive(Debug, Args)]
pub(crate) struct Flags {
    /// The output of `run --format json` for each shard.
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
    /// Write a report as one self-contained HTML file.
    #[arg(long, value_name = "FILE")]
    report: Option<PathBuf>,
    /// Write the verdict as an in-toto statement with the predicate test-result.
    #[arg(long, value_name = "FILE")]
    statement: Option<PathBuf>,
    /// The folder with the traces of the shards, so that the results can refer to them.
    #[arg(long, value_name = "DIR")]
    traces: Option<PathBuf>,
}

/// Judges the runs of all files as one sweep. Scenarios are read again; they must not have changed.
pub(crate) fn run(flags: &Flags) -> Exit {
    merge(flags).unwrap_or_else(|(exit, reason)| fail(exit, reason))
}

/// The runs of all shards, by scenario file.
type Runs = BTreeMap<String, Vec<RunResult>>;

fn merge(flags: &Flags) -> Result<Exit, (Exit, String)> {
    let mut shards = Vec::new();
    for file in &flags.files {
        shards.append(&mut shards::read(file)?);
    }
    let mut runs = runs(&shards)?;
    let scenarios = scenarios(&runs)?;
    let (expected, missing) = shards::account(&shards, &scenarios);
    let sweeps: Vec<_> = shards.iter().map(|shard| shard.sweep.clone()).collect();
    let has_control = |scenario: &Selected, runs: &[RunResult]| {
        scenario
            .control
            .as_ref()
            .is_some_and(|control| runs.iter().any(|run| run.defect.as_ref() == Some(&control.defect)))
    };
    let options = Options {
        seeds: Choice::Sweep(Seeds::None),
        live: sweeps.iter().find_map(|sweep| sweep.live.as_ref()).map(PathBuf::from),
        control: scenarios.iter().any(|scenario| has_control(scenario, &runs[&scenario.path])),
        // Either way, the faults of the files have not struck.
        extra: Extra { strike: runs.values().flatten().any(|run| run.strike.is_some()), swarm: false },
        junit: flags.junit.clone(),
        report: flags.report.clone(),
        statement: flags.statement.clone(),
        format: flags.format,
        verbose: flags.verbose,
        traces: flags.traces.clone(),
        ..Options::default()
    };
    if options.live.is_some() && options.statement.is_some() {
        let reason = "cannot write a statement about runs on real processes: their results do not identify the binaries";
        return Err((Exit::Configuration, reason.to_owned()));
    }
    if let Err(exit) = options.prepare_files() {
        return Ok(exit);
    }
    let mut tasks: Vec<Task> = scenarios
        .into_iter()
        .map(|scenario| {
            let runs = runs.remove(&scenario.path).unwrap_or_default();
            Task::of_runs(scenario, &options, runs)
        })
        .collect();
    // A run that crashed has no line; what its shard ended with tells of it.
    let broken = sweeps.iter().any(|sweep| sweep.exit == Exit::Internal.code());
    let exit = if broken { Exit::Internal } else { Exit::Held };
    let mut exit = if missing.is_some() { exit.and(Exit::Inconclusive) } else { exit };
    // Only the shard had the baseline, so its finding cannot be judged anew.
    for scenario in shards.iter().flat_map(|shard| &shard.scenarios) {
        for finding in scenario.findings.iter().filter(|finding| finding.property == BASELINE) {
            warn(&terminal::wrap("error: ", &format!("{}: {finding}", scenario.name)));
            exit = exit.and(finding.exit());
        }
    }
    let mut reporter = Reporter::new(&options, &tasks);
    reporter.recall(&tasks, &sweeps, expected, exit);
    Ok(reporter.conclude(&mut tasks, missing.as_deref(), None))
}

fn runs(shards: &[shards::Shard]) -> Result<Runs, (Exit, String)> {
    let (mut runs, mut seen) = (Runs::new(), BTreeSet::new());
    for shard in shards {
        for run in shard.runs.values().flatten() {
            if !seen.insert((&run.scenario, run.seed, &run.defect)) {
                let reason =
                    format!("{}: {} with seed {} appears twice", shard.place, run.scenario, run.seed);
                return Err((Exit::Configuration, reason));
            }
            runs.entry(run.scenario.clone()).or_default().push(run.clone());
        }
    }
    if runs.is_empty() {
        Err((Exit::NothingSelected, "there is no run in these files".to_owned()))
    } else {
        Ok(runs)
    }
}

/// The scenarios of the runs, as they were when these were made.
fn scenarios(runs: &Runs) -> Result<Vec<Selected>, (Exit, String)> {
    let paths: Vec<PathBuf> = runs.keys().map(PathBuf::from).collect();
    let scenarios = selection::read_files(&paths).map_err(|refusals| {
        let reasons: Vec<String> = refusals.iter().map(ToString::to_string).collect();
        (refusals.iter().fold(Exit::Held, |exit, refusal| exit.and(refusal.exit())), reasons.join("\n"))
    })?;
    for scenario in &scenarios {
        let text = about::digest(scenario.text.as_bytes());
        if runs.get(&scenario.path).is_none_or(|runs| runs.iter().any(|run| run.text != text)) {
            let hint =
                builtin_path::name_in(scenario.path.as_ref()).map(|_| "; merge with the build that ran it");
            let reason = format!(
                "{} differs from the scenario that was run{}",
                scenario.path,
                hint.unwrap_or_default()
            );
            return Err((Exit::Configuration, reason));
        }
    }
    Ok(scenarios)
}
