//! The failures of earlier sweeps: which seeds to run first, and how the clusters have changed since.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use zipnet_reports::cluster::Alike;
use zipnet_reports::{ClusterResult, FailedRun, Line, LineError, Mode, RunResult, Trend, Verdict, input};

use super::names;
use super::selection::Selected;
use super::task::Task;
use super::variant::Variant;
use crate::embedded;
use crate::ui::streams::to_stderr;

/// How many failed runs are remembered of each cluster, scenario and mode.
const RUNS_MAX: usize = 50;

/// The failed runs of each cluster, and the files that they were read from.
#[derive(Debug, Default)]
pub(crate) struct Memory {
    failed: BTreeMap<Alike, BTreeSet<FailedRun>>,
    files: Vec<PathBuf>,
}

impl Memory {
    /// Reads the result lines of earlier sweeps, for a sweep of these scenarios. `None` without a file. Runs with a defect
    /// are usually meant to fail, so they count only if this sweep `plants` the same one in all runs.
    pub(crate) fn read(
        files: &[PathBuf],
        scenarios: &[Selected],
        plants: impl Fn(&str) -> bool,
    ) -> Result<Option<Self>, String> {
        let mut memory = Self { files: files.to_vec(), ..Self::default() };
        for file in files {
            let unreadable = |reason| format!("failed to read {}: {reason}", file.display());
            let mut lines = input::lines(file).map_err(unreadable)?.peekable();
            while let Some(line) = lines.next() {
                let (number, line) = line.map_err(unreadable)?;
                match Line::read(&line) {
                    Ok(Line::Run(run)) if run.defect.as_deref().is_none_or(&plants) => {
                        memory.add(&run, &mode_of(&run));
                    }
                    Ok(Line::Sweep(sweep)) => sweep.clusters.into_iter().for_each(|it| memory.recall(it)),
                    Ok(Line::Run(_) | Line::Scenario(_)) => {}
                    // The sweep that wrote it was killed.
                    Err(LineError::Invalid { reason }) if reason.is_eof() && lines.peek().is_none() => {
                        to_stderr(&format!("warning: the last line of {} is cut short", file.display()));
                    }
                    Err(LineError::Invalid { reason }) => {
                        let (file, mistake) = (file.display(), input::json_mistake(&reason));
                        return Err(format!("line {number} of {file} is not a result line: {mistake}"));
                    }
                    Err(reason) => return Err(format!("{}:{number}: {reason}", file.display())),
                }
            }
        }
        let paths: BTreeSet<_> = memory.failed.values().flatten().map(|run| run.scenario.clone()).collect();
        let located: BTreeMap<_, _> = paths.iter().map(|path| (path, locate(path, scenarios))).collect();
        for runs in memory.failed.values_mut() {
            let moved = |run: &FailedRun| {
                Some(FailedRun { scenario: located[&run.scenario].clone()?, ..run.clone() })
            };
            *runs = capped(runs).iter().filter_map(moved).collect();
        }
        memory.failed.retain(|_, runs| !runs.is_empty());
        Ok((!files.is_empty()).then_some(memory))
    }

    pub(super) fn files(&self) -> impl Iterator<Item = &Path> {
        self.files.iter().map(PathBuf::as_path)
    }

    fn add(&mut self, run: &RunResult, mode: &Mode) {
        if let Some(alike) = Alike::of(run) {
            let failed = FailedRun { scenario: run.scenario.clone(), mode: mode.of_runs(), seed: run.seed };
            self.failed.entry(alike).or_default().insert(failed);
        }
    }

    fn recall(&mut self, cluster: ClusterResult) {
        self.failed.entry(Alike::from(&cluster)).or_default().extend(cluster.runs);
    }

    /// The seeds with which a scenario failed in this mode.
    pub(super) fn seeds(&self, scenario: &Selected, mode: &Mode) -> impl Iterator<Item = u64> {
        let mode = mode.of_runs();
        let runs = self
            .failed
            .values()
            .flatten()
            .filter(move |run| run.scenario == scenario.path && run.mode == mode);
        runs.map(|run| run.seed)
    }
}

/// The clusters of these tasks and of the `previous` results.
pub(super) fn clusters(tasks: &[Task], previous: Option<&Memory>) -> Vec<ClusterResult> {
    let mut now = Memory::default();
    for task in tasks {
        task.sweep.results().for_each(|run| now.add(run, &task.mode));
    }
    let holds_now = |run: &&FailedRun| {
        let same =
            tasks.iter().filter(|it| it.scenario.path == run.scenario && it.mode.of_runs() == run.mode);
        same.filter_map(|task| task.sweep.done.get(&run.seed)?.as_ref().ok())
            .any(|it| it.verdict == Verdict::Held)
    };
    let all: BTreeSet<_> =
        now.failed.keys().chain(previous.into_iter().flat_map(|it| it.failed.keys())).collect();
    let cluster = |alike: &Alike| {
        let (failing, earlier) = (now.failed.get(alike), previous.and_then(|it| it.failed.get(alike)));
        let open = earlier.into_iter().flatten().filter(|run| !holds_now(run));
        let runs = capped(&failing.into_iter().flatten().chain(open).cloned().collect());
        let trend = match (failing, earlier) {
            (Some(_), None) => Trend::New,
            (Some(_), Some(_)) => Trend::Ongoing,
            (None, _) if runs.is_empty() => Trend::Resolved,
            (None, _) => Trend::Untested,
        };
        let Alike { verdict, property, role, defect } = alike.clone();
        ClusterResult { verdict, property, role, defect, trend: previous.map(|_| trend), runs }
    };
    all.into_iter().map(cluster).collect()
}

fn capped(runs: &BTreeSet<FailedRun>) -> BTreeSet<FailedRun> {
    let runs = Vec::from_iter(runs);
    let groups = runs.chunk_by(|one, next| (&one.scenario, &one.mode) == (&next.scenario, &next.mode));
    groups.flat_map(|group| group.iter().take(RUNS_MAX)).map(|run| (*run).clone()).collect()
}

/// The flags that changed a failed run. Only its command tells `--swarm` from `--strike`.
fn mode_of(run: &RunResult) -> Mode {
    let swarm =
        run.strike.is_some() && run.failure.as_ref().is_some_and(|it| it.reproduce.contains(" --swarm"));
    Mode {
        strike: run.strike.is_some() && !swarm,
        swarm,
        live: run.live,
        defect: run.defect.clone(),
        ..Mode::default()
    }
}

/// The path by which this sweep knows the scenario of an earlier one. `None` if it was removed from its folder.
fn locate(path: &str, scenarios: &[Selected]) -> Option<String> {
    let real = |path: &str| {
        let (variant, plain) = Variant::split(Path::new(path));
        let builtin = embedded::scenario_at(plain).map(|_| plain.to_owned());
        Some((variant, builtin.or_else(|| plain.canonicalize().ok())?))
    };
    let Some(file) = real(path) else {
        // The earlier sweep may have run in another folder.
        let name = names::short(Path::new(path));
        let mut named = scenarios.iter().filter(|it| it.stored_names.contains(&name));
        let only = named.next().filter(|_| named.next().is_none()).map(|it| it.path.clone());
        if only.is_none()
            && Path::new(".").join(Variant::split(Path::new(path)).1).parent().is_some_and(Path::exists)
        {
            to_stderr(&format!("warning: {path} does not exist, so its earlier failures are forgotten"));
            return None;
        }
        return only.or_else(|| Some(path.to_owned()));
    };
    let selected = scenarios.iter().find(|it| it.path == path || real(&it.path).as_ref() == Some(&file));
    Some(selected.map_or(path, |it| &it.path).to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sweep::Options;
    use crate::sweep::choice::{Choice, Seeds, Shard};
    use crate::sweep::tests::{failed, options, plain, result, run_all};

    fn memory(failures: &[(u64, &str)]) -> Memory {
        let mut memory = Memory::default();
        failures.iter().for_each(|(seed, property)| memory.add(&failed(*seed, property), &Mode::default()));
        memory
    }

    #[test]
    fn earlier_failures_run_first_and_in_one_shard_each() {
        let seeds = |index| {
            let previous = Some(memory(&[(3, "a"), (4, "a"), (99, "b")]));
            let seeds = Choice::Sweep(Seeds::count(6));
            let mut task = Task::new(
                plain(),
                &Options { seeds, shard: Shard { index, count: 2 }, previous, ..options() },
            );
            let planned = task.planned();
            let made = run_all(&mut task, |job| result(job.seed, Verdict::Held));
            assert_eq!(planned, made.len() as u64);
            made.into_iter().map(|(_, seed)| seed).collect::<Vec<_>>()
        };
        assert_eq!([0, 1].map(seeds), [vec![4, 99, 0, 2], vec![3, 1, 5]]);
    }

    #[test]
    fn a_cluster_is_resolved_only_if_all_its_runs_hold() {
        let mut previous = memory(&[(30, "fixed"), (31, "stays"), (32, "hidden"), (33, "struck")]);
        previous.add(&failed(34, "struck"), &Mode { strike: true, ..Mode::default() });
        let options = Options { previous: Some(previous), ..options() };
        let mut task = Task::new(plain(), &options);
        run_all(&mut task, |job| match job.seed {
            2 => failed(2, "stays"),
            32 => failed(32, "fresh"),
            seed => result(seed, Verdict::Held),
        });
        let clusters = clusters(&[task], options.previous.as_ref());
        let seeds = |it: &ClusterResult| Vec::from_iter(it.runs.iter().map(|run| run.seed));
        let found: Vec<_> =
            clusters.iter().map(|it| (it.property.as_str(), it.trend.unwrap(), seeds(it))).collect();
        let expected = [
            ("fixed", Trend::Resolved, vec![]),
            ("fresh", Trend::New, vec![32]),
            ("hidden", Trend::Untested, vec![32]),
            ("stays", Trend::Ongoing, vec![2]),
            ("struck", Trend::Untested, vec![34]),
        ];
        assert_eq!(found, expected);
    }
}
