//! The failures of earlier sweeps: which seeds to run first, and how the clusters have changed since.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use zipnet_reports::cluster::Alike;
use zipnet_reports_format::{
    ClusterResult, FailedCheck, FailedRun, Finding, Line, LineError, Mode, RunResult, Trend, Verdict, input,
};

use super::judge::{self, COMPLETENESS};
use super::names;
use super::selection::Selected;
use super::task::Task;
use super::variant::Variant;
use crate::embedded;
use crate::ui::streams::to_stderr;
use crate::ui::terminal;

/// How many failed runs are remembered of each cluster, scenario and mode.
const RUNS_MAX: usize = 50;

/// The failures in each file of earlier results.
#[derive(Clone, Debug, Default)]
pub(crate) struct Memory(Vec<(PathBuf, Failures)>);

/// Where each cluster has failed.
#[derive(Clone, Debug, Default)]
struct Failures(BTreeMap<Alike, BTreeSet<Place>>);

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Place {
    scenario: String,
    mode: Mode,
    /// `None` for a check over all seeds.
    seed: Option<u64>,
}

impl Memory {
    /// Reads the result lines of earlier sweeps, for a sweep of these scenarios. `None` without a file. Runs with a defect
    /// are usually meant to fail, so they count only if this sweep `plants` the same one in all runs.
    pub(crate) fn read(
        files: &[PathBuf],
        scenarios: &[Selected],
        plants: impl Fn(&str) -> bool,
    ) -> Result<Option<Self>, String> {
        let mut memory = Self::default();
        for file in files {
            let (failures, warnings) = Failures::read(file, scenarios, &plants)?;
            warnings.iter().for_each(|warning| to_stderr(&terminal::wrap("warning: ", warning)));
            memory.0.push((file.clone(), failures));
        }
        Ok((!files.is_empty()).then_some(memory))
    }

    /// This memory with what `results` holds now, if it is one of the files. Another sweep may have saved it meanwhile.
    pub(super) fn refreshed(&self, results: &Path, tasks: &[Task]) -> Self {
        let scenarios = Vec::from_iter(tasks.iter().map(|task| task.scenario.clone()));
        let plants = |defect: &str| tasks.iter().any(|task| task.mode.defect.as_deref() == Some(defect));
        let (mut memory, results) = (self.clone(), results.canonicalize().ok());
        for (file, failures) in &mut memory.0 {
            if file.is_file()
                && file.canonicalize().ok() == results
                && let Ok((now, _)) = Failures::read(file, &scenarios, &plants)
            {
                *failures = now;
            }
        }
        memory
    }

    pub(super) fn files(&self) -> impl Iterator<Item = &Path> {
        self.0.iter().map(|(file, _)| file.as_path())
    }

    /// The seeds with which a scenario failed in this mode.
    pub(super) fn seeds(&self, scenario: &Selected, mode: &Mode) -> impl Iterator<Item = u64> {
        let mode = mode.of_runs();
        let places = self.0.iter().flat_map(|(_, failures)| failures.0.values().flatten());
        places.filter(move |it| it.scenario == scenario.path && it.mode == mode).filter_map(|it| it.seed)
    }
}

impl Failures {
    /// The failures in a file, and warnings about it.
    fn read(
        file: &Path,
        scenarios: &[Selected],
        plants: &dyn Fn(&str) -> bool,
    ) -> Result<(Self, Vec<String>), String> {
        let (mut failures, mut titles, mut warnings) = (Self::default(), BTreeMap::new(), Vec::new());
        let unreadable = |reason| format!("failed to read {}: {reason}", file.display());
        let mut lines = input::lines(file).map_err(unreadable)?.peekable();
        while let Some(line) = lines.next() {
            let (number, line) = line.map_err(unreadable)?;
            match Line::read(&line) {
                Ok(Line::Run(run)) => {
                    if run.defect.as_deref().is_none_or(plants) {
                        failures.add_run(&run, &mode_of(&run));
                    }
                    titles.insert(run.scenario, run.title);
                }
                Ok(Line::Scenario(it)) => {
                    failures.add_findings(&it.scenario, &it.mode, &it.findings);
                    titles.insert(it.scenario, it.title);
                }
                Ok(Line::Sweep(sweep)) => sweep.clusters.into_iter().for_each(|it| failures.recall(it)),
                // The sweep that wrote it was killed.
                Err(LineError::Invalid { reason }) if reason.is_eof() && lines.peek().is_none() => {
                    warnings.push(format!("the last line of {} is cut short", file.display()));
                }
                Err(LineError::Invalid { reason }) => {
                    let (file, mistake) = (file.display(), input::json_mistake(&reason));
                    return Err(format!("line {number} of {file} is not a result line: {mistake}"));
                }
                Err(reason) => return Err(format!("{}:{number}: {reason}", file.display())),
            }
        }
        let paths: BTreeSet<_> = failures.0.values().flatten().map(|it| it.scenario.clone()).collect();
        let located: BTreeMap<_, _> = paths
            .iter()
            .map(|path| (path, locate(path, titles.get(path), scenarios, &mut warnings)))
            .collect();
        for places in failures.0.values_mut() {
            let moved = |it: &Place| Some(Place { scenario: located[&it.scenario].clone()?, ..it.clone() });
            *places = capped(places).filter_map(moved).collect();
        }
        failures.0.retain(|_, places| !places.is_empty());
        Ok((failures, warnings))
    }

    fn add_run(&mut self, run: &RunResult, mode: &Mode) {
        if let Some(alike) = Alike::of(run) {
            let place = Place { scenario: run.scenario.clone(), mode: mode.of_runs(), seed: Some(run.seed) };
            self.0.entry(alike).or_default().insert(place);
        }
    }

    fn add_findings(&mut self, scenario: &str, mode: &Mode, findings: &[Finding]) {
        for finding in findings.iter().filter(|finding| finding.property != COMPLETENESS) {
            let place = Place { scenario: scenario.to_owned(), mode: mode.of_runs(), seed: None };
            self.0.entry(Alike::from(finding)).or_default().insert(place);
        }
    }

    fn recall(&mut self, cluster: ClusterResult) {
        let places = self.0.entry(Alike::from(&cluster)).or_default();
        for FailedRun { scenario, mode, seed } in cluster.runs {
            places.insert(Place { scenario, mode, seed: Some(seed) });
        }
        for FailedCheck { scenario, mode } in cluster.checks {
            places.insert(Place { scenario, mode, seed: None });
        }
    }
}

/// The clusters of these tasks and of the `previous` results.
pub(super) fn clusters(tasks: &[Task], previous: Option<&Memory>) -> Vec<ClusterResult> {
    let (mut now, mut before) = (Failures::default(), Failures::default());
    for task in tasks {
        task.sweep.results().for_each(|run| now.add_run(run, &task.mode));
        now.add_findings(&task.scenario.path, &task.mode, &judge::judge(task, None).findings);
    }
    for (alike, places) in previous.iter().flat_map(|memory| &memory.0).flat_map(|(_, it)| &it.0) {
        before.0.entry(alike.clone()).or_default().extend(places.iter().cloned());
    }
    let none = BTreeSet::new();
    let cluster = |alike: &Alike| {
        let [failing, earlier] = [&now, &before].map(|failures| failures.0.get(alike).unwrap_or(&none));
        let open = earlier.iter().filter(|place| !holds(tasks, alike, place));
        let open: BTreeSet<_> = failing.iter().chain(open).cloned().collect();
        let trends = previous.map(|_| trends(failing, earlier, &open)).unwrap_or_default();
        // A cluster is resolved only if it is resolved in every scenario.
        let trend = trends.values().copied().min_by_key(|trend| (*trend == Trend::Resolved, *trend));
        let (mut runs, mut checks) = (BTreeSet::new(), BTreeSet::new());
        for Place { scenario, mode, seed } in capped(&open).cloned() {
            match seed {
                Some(seed) => runs.insert(FailedRun { scenario, mode, seed }),
                None => checks.insert(FailedCheck { scenario, mode }),
            };
        }
        let Alike { verdict, property, role, defect } = alike.clone();
        ClusterResult { verdict, property, role, defect, trend, runs, checks, trends }
    };
    now.0.keys().chain(before.0.keys()).collect::<BTreeSet<_>>().into_iter().map(cluster).collect()
}

/// The trend in each scenario. The id of a step or an expectation is local to its file, so a failure in one scenario says
/// nothing about another.
fn trends(
    failing: &BTreeSet<Place>,
    earlier: &BTreeSet<Place>,
    open: &BTreeSet<Place>,
) -> BTreeMap<String, Trend> {
    let trend = |scenario: &String| {
        let [failing, earlier, open] = [failing, earlier, open].map(|places| {
            BTreeSet::from_iter(places.iter().filter(|it| it.scenario == *scenario).map(|it| it.mode.clone()))
        });
        if !failing.is_subset(&earlier) {
            Trend::New
        } else if !failing.is_empty() {
            Trend::Ongoing
        } else if open.is_empty() {
            Trend::Resolved
        } else {
            Trend::Untested
        }
    };
    let scenarios: BTreeSet<_> = failing.union(earlier).map(|place| &place.scenario).collect();
    scenarios.into_iter().map(|scenario| (scenario.clone(), trend(scenario))).collect()
}

/// Whether a run or a check that failed earlier was repeated, and held.
fn holds(tasks: &[Task], alike: &Alike, place: &Place) -> bool {
    let mut same =
        tasks.iter().filter(|it| it.scenario.path == place.scenario && it.mode.of_runs() == place.mode);
    same.any(|task| match place.seed {
        Some(seed) => matches!(task.sweep.done.get(&seed), Some(Ok(run)) if run.verdict == Verdict::Held),
        None => judge::has_passed(task, &alike.property),
    })
}

fn capped(places: &BTreeSet<Place>) -> impl Iterator<Item = &Place> {
    let mut counts = BTreeMap::<_, usize>::new();
    places.iter().filter(move |&place| {
        let count = counts.entry((&place.scenario, &place.mode, place.seed.is_some())).or_default();
        *count += 1;
        *count <= RUNS_MAX
    })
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
fn locate(
    path: &str,
    title: Option<&String>,
    scenarios: &[Selected],
    warnings: &mut Vec<String>,
) -> Option<String> {
    let real = |path: &str| {
        let (variant, plain) = Variant::split(Path::new(path));
        let builtin = embedded::scenario_at(plain).map(|_| plain.to_owned());
        Some((variant, builtin.or_else(|| plain.canonicalize().ok())?))
    };
    if let Some(file) = real(path) {
        let selected = scenarios.iter().find(|it| it.path == path || real(&it.path).as_ref() == Some(&file));
        return Some(selected.map_or(path, |it| &it.path).to_owned());
    }
    let only = |is_it: &dyn Fn(&Selected) -> bool| {
        let mut such = scenarios.iter().filter(|it| is_it(it));
        such.next().filter(|_| such.next().is_none()).map(|it| it.path.clone())
    };
    // The earlier sweep may have run in another folder, or the file may have been moved.
    let (name, stem) = (names::short(Path::new(path)), names::stem(Path::new(path)));
    let found = only(&|it| it.stored_names.contains(&name))
        .or_else(|| only(&|it| it.stored_names.contains(&stem) && title == Some(&it.title)));
    if found.is_some() {
        return found;
    }
    let has_folder =
        Path::new(".").join(Variant::split(Path::new(path)).1).parent().is_some_and(Path::exists);
    let fate = if has_folder { "forgotten" } else { "kept, but not run" };
    warnings.push(format!("{path} does not exist, so its earlier failures are {fate}"));
    (!has_folder).then(|| path.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sweep::Options;
    use crate::sweep::choice::{Choice, Seeds, Shard};
    use crate::sweep::tests::{failed, options, plain, result, run_all};

    fn memory(runs: &[(u64, &str)]) -> Memory {
        let mut failures = Failures::default();
        runs.iter().for_each(|(seed, property)| failures.add_run(&failed(*seed, property), &Mode::default()));
        Memory(vec![(PathBuf::new(), failures)])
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
        previous.0[0].1.add_run(&failed(34, "struck"), &Mode { strike: true, ..Mode::default() });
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

    #[test]
    fn each_scenario_has_its_own_trend() {
        let sweep = |previous: Option<&Memory>, verdicts: &[(&str, bool)]| {
            let task = |(path, fails): &(&str, bool)| {
                let run = if *fails { failed(0, "step") } else { result(0, Verdict::Held) };
                let options = Options { seeds: Choice::Sweep(Seeds::None), ..options() };
                let scenario = Selected { path: (*path).to_owned(), ..plain() };
                Task::of_runs(scenario, &options, vec![RunResult { scenario: (*path).to_owned(), ..run }])
            };
            clusters(&Vec::from_iter(verdicts.iter().map(task)), previous).remove(0)
        };
        let mut earlier = Failures::default();
        earlier.recall(sweep(None, &[("a", true), ("b", false), ("c", true)]));
        let previous = Memory(vec![(PathBuf::new(), earlier)]);
        let (new, ongoing, resolved, untested) =
            (Trend::New, Trend::Ongoing, Trend::Resolved, Trend::Untested);
        for (verdicts, whole, each) in [
            (&[("a", false), ("b", true), ("c", true)][..], new, &[resolved, new, ongoing][..]),
            (&[("a", true), ("b", false)], ongoing, &[ongoing, untested]),
            (&[("a", false)], untested, &[resolved, untested]),
            (&[("a", false), ("c", false)], resolved, &[resolved, resolved]),
        ] {
            let cluster = sweep(Some(&previous), verdicts);
            assert_eq!(cluster.trend, Some(whole));
            assert_eq!(Vec::from_iter(cluster.trends.into_values()), each);
        }
    }
}
