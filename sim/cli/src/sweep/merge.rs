//! Judges the results of several sweeps and their shards together.
//!
//! The runs of a scenario are pooled if they have the same mode. Each sweep is also judged alone, so that merging never
//! improves its result.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use clap::Args;
use zipnet_reports_format::{Exit, Finding, Mode, RunResult};
use zipnet_scenarios_format::builtin_path;

use self::shards::Shard;
use super::Options;
use super::judge::{BASELINE, COMPLETENESS, judge};
use super::memory::Memory;
use super::report::{Reporter, describe};
use super::selection::{self, Selected};
use super::task::Task;
use crate::about;
use crate::ui::streams::{Format, fail, to_stderr};

mod shards;
mod sweeps;

/// What to merge.
#[derive(Debug, Args)]
pub(crate) struct Flags {
    /// The output of `run --format json` for each shard.
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// How to print the results.
    #[arg(long, value_enum, default_value_t = Format::Human)]
    format: Format,
    /// Print the counters of each scenario, and all that a pass does not cover.
    #[arg(long, short)]
    verbose: bool,
    /// Write a JUnit file.
    #[arg(long, value_name = "FILE")]
    junit: Option<PathBuf>,
    /// Write a report as one self-contained HTML file.
    #[arg(long, value_name = "FILE")]
    report: Option<PathBuf>,
    /// Write the verdict as an in-toto result, with the predicate test-result.
    #[arg(long, value_name = "FILE")]
    statement: Option<PathBuf>,
    /// The folder with the traces of the shards, so that the results can refer to them.
    #[arg(long, value_name = "DIR")]
    traces: Option<PathBuf>,
    /// Write the result lines, as --format json prints them.
    #[arg(long, value_name = "FILE")]
    results: Option<PathBuf>,
    /// Earlier results. Each failure cluster is marked as new, ongoing or resolved; repeat for several files.
    #[arg(long, value_name = "FILE")]
    previous: Vec<PathBuf>,
}

/// Judges the runs of all files as one sweep. Scenarios are read again; they must not have changed.
pub(crate) fn run(flags: &Flags) -> Exit {
    merge(flags).unwrap_or_else(|(exit, reason)| fail(exit, reason))
}

fn merge(flags: &Flags) -> Result<Exit, (Exit, String)> {
    let (mut shards, mut unfinished) = (Vec::new(), Vec::new());
    for file in &flags.files {
        let (whole, rest) = shards::read(file)?;
        shards.extend(whole);
        unfinished.extend(rest);
    }
    let mut ended = shards.iter().map(Shard::least_exit).fold(Exit::Held, Exit::and);
    for run in unfinished.iter().flat_map(|it| &it.failed) {
        to_stderr(&format!(
            "error: in a sweep that did not finish, {} failed with seed {}",
            run.scenario, run.seed
        ));
        to_stderr(&describe(run));
        ended = ended.and(run.exit());
    }
    let unfinished = unfinished.into_iter().next().map(|it| it.reason);
    if let Some(reason) = unfinished.as_ref().filter(|_| shards.iter().all(|shard| shard.runs.is_empty())) {
        return Err((ended.and(Exit::Inconclusive), reason.clone()));
    }
    refuse_duplicates(&shards)?;
    let scenarios = scenarios(&shards)?;
    let plants = |defect: &str| shards.iter().any(|shard| shard.mode.defect.as_deref() == Some(defect));
    let options = Options {
        live: shards.iter().find_map(|shard| shard.sweep.live.as_ref()).map(Into::into),
        junit: flags.junit.clone(),
        report: flags.report.clone(),
        statement: flags.statement.clone(),
        results: flags.results.clone(),
        inputs: flags.files.clone(),
        format: flags.format,
        verbose: flags.verbose,
        traces: flags.traces.clone(),
        previous: Memory::read(&flags.previous, &scenarios, plants)
            .map_err(|it| (Exit::Configuration, it))?,
        ..Options::default()
    };
    if options.live.is_some() && options.statement.is_some() {
        let reason = "cannot write a statement about runs on real processes: their results do not identify the binaries";
        return Err((Exit::Configuration, reason.to_owned()));
    }
    let sweeps = sweeps::of(&shards);
    let (expected, missing) = sweeps::account(&sweeps, &scenarios);
    let mut tasks: Vec<Task> = scenarios.iter().flat_map(|scenario| tasks(scenario, &sweeps)).collect();
    if let Err(exit) = options.prepare_files(&tasks) {
        return Ok(exit);
    }
    let judged = tasks.iter().fold(Exit::Held, |exit, task| exit.and(judge(task, None).exit));
    let missing = unfinished.or(missing);
    let exit = if ended.outranks(judged) { ended } else { Exit::Held };
    let exit = if missing.is_some() { exit.and(Exit::Inconclusive) } else { exit };
    let mut reporter = Reporter::new(&options, &tasks);
    reporter.recall(&tasks, &Vec::from_iter(shards.iter().map(|shard| shard.sweep.clone())), expected, exit);
    Ok(reporter.conclude(&mut tasks, missing.as_deref(), None))
}

/// A task for each mode in which a scenario was run.
fn tasks(scenario: &Selected, sweeps: &[Vec<&Shard>]) -> Vec<Task> {
    let mut by_mode: BTreeMap<&Mode, (Vec<&Shard>, Vec<Finding>)> = BTreeMap::new();
    for sweep in sweeps.iter().filter(|sweep| sweep.iter().any(|it| it.runs.contains_key(&scenario.path))) {
        let (shards, findings) = by_mode.entry(&sweep[0].mode).or_default();
        shards.extend(sweep);
        findings.extend(findings_alone(scenario, sweep));
    }
    let has_several = by_mode.len() > 1;
    let task = |(mode, (shards, reported)): (&Mode, (Vec<&Shard>, Vec<Finding>))| {
        let mut task = shards::task(scenario, &shards);
        task.reported = reported;
        if has_several && !mode.is_plain() {
            task.scenario.name = format!("{} {mode}", scenario.name);
        }
        task
    };
    by_mode.into_iter().map(task).collect()
}

/// What the shards of one sweep find wrong with a scenario, without those of any other sweep.
fn findings_alone(scenario: &Selected, sweep: &[&Shard]) -> Vec<Finding> {
    let lines = sweep.iter().flat_map(|shard| &shard.scenarios).filter(|it| it.scenario == scenario.path);
    let reported = lines.flat_map(|line| &line.findings).filter(|it| it.property != COMPLETENESS).cloned();
    if sweep[0].is_unsharded() {
        return reported.collect();
    }
    // Only the shards had the baseline, so that finding cannot be judged anew.
    let judged = judge(&shards::task(scenario, sweep), None).findings;
    judged.into_iter().chain(reported.filter(|finding| finding.property == BASELINE)).collect()
}

fn refuse_duplicates(shards: &[Shard]) -> Result<(), (Exit, String)> {
    let mut seen = BTreeSet::new();
    for shard in shards {
        for run in shard.runs.values().flatten() {
            if !seen.insert((&run.scenario, run.seed, &run.defect, &shard.mode)) {
                let reason =
                    format!("{}: {} with seed {} appears twice", shard.place, run.scenario, run.seed);
                return Err((Exit::Configuration, reason));
            }
        }
    }
    if seen.is_empty() {
        return Err((Exit::NothingSelected, "there is no run in these files".to_owned()));
    }
    Ok(())
}

/// The scenarios of the runs, as they were when these were made.
fn scenarios(shards: &[Shard]) -> Result<Vec<Selected>, (Exit, String)> {
    let mut runs: BTreeMap<&String, Vec<&RunResult>> = BTreeMap::new();
    for (path, own) in shards.iter().flat_map(|shard| &shard.runs) {
        runs.entry(path).or_default().extend(own);
    }
    let paths: Vec<PathBuf> = runs.keys().map(PathBuf::from).collect();
    let was_run = |path: &Path, text: &str| {
        let digest = about::digest(text.as_bytes());
        runs.get(&path.display().to_string()).is_some_and(|runs| runs.iter().all(|run| run.text == digest))
    };
    let scenarios = selection::read_stored(&paths, was_run).map_err(|refusals| {
        let reasons = Vec::from_iter(refusals.iter().map(ToString::to_string)).join("\n");
        let hint = "\nhint: merge reads the scenarios again, so run it in the folder in which the shards ran";
        (
            refusals.iter().fold(Exit::Held, |exit, refusal| exit.and(refusal.exit())),
            reasons.replacen("error: ", "", 1) + hint,
        )
    })?;
    for scenario in &scenarios {
        if !was_run(scenario.path.as_ref(), &scenario.text) {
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
