//! Schedules the runs of one scenario in a sweep: which are needed, in which order, and when it is done.

use core::ops::RangeInclusive;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use zipnet_reports_format::baseline::Baseline;
use zipnet_reports_format::coverage::{self, Coverage};
use zipnet_reports_format::{Finding, Mode, RunResult, Verdict};
use zipnet_scenarios_format::words::Stat;
use zipnet_sim_world::util::count;

use super::Options;
use super::choice::{Choice, DEFAULT_SEEDS, HUNT_SEEDS, Permille, SEARCH_SEEDS, Seeds, Shard};
use super::mutation::Mutation;
use super::process::{Broken, Job, Outcome, Part};
use super::selection::{Planted, Selected};
use crate::sweep::one::Extra;
use crate::sweep::{determinism, judge};

/// A scenario and its runs.
#[derive(Debug)]
pub(crate) struct Task {
    /// The scenario.
    pub(crate) scenario: Selected,
    /// The flags with which it is run and judged.
    pub(crate) mode: Mode,
    /// What the sweeps that are merged have found, which the merged runs may no longer show.
    pub(crate) reported: Vec<Finding>,
    /// The runs that must hold.
    pub(crate) sweep: Sweep,
    /// The runs that must fail, if there are such.
    pub(crate) hunt: Option<Hunt>,
    /// The runs with an operator's mistake, which follow once the others have held.
    pub(crate) mutation: Option<Mutation>,
    /// Whether what must happen in some seed is judged.
    pub(crate) judged_over_seeds: bool,
    /// Whether an item without effect makes the sweep inconclusive. A shard leaves that to `merge`.
    pub(crate) requires_effect: bool,
    /// Whether other shards have further runs of it.
    pub(crate) is_shard: bool,
    /// Whether it has to be saturated in the end.
    pub(crate) until_saturated: bool,
    /// Whether a statistic is judged that further seeds could move either way. Ending as soon as it passes would let the
    /// result choose the sample.
    needs_all_seeds: bool,
    event_budget: Option<u64>,
    /// How many runs that budget has left out.
    pub(crate) left_out: u64,
    check_determinism: Permille,
    live: Option<crate::live::Folders>,
    unlink: bool,
    out: Option<PathBuf>,
    traces: Option<PathBuf>,
    trace_all: bool,
    /// The baseline to compare the runs with.
    pub(crate) before: Before,
}

/// A scenario's baseline from an earlier sweep.
#[derive(Clone, Debug)]
pub(crate) enum Before {
    /// No comparison was requested.
    Unasked,
    /// The scenario was not part of that sweep.
    Missing,
    /// The scenario's baseline.
    Known(Baseline),
}

/// Runs that must hold.
#[derive(Debug, Default)]
pub(crate) struct Sweep {
    /// The seeds that failed in an earlier sweep, and have not begun.
    remembered: BTreeSet<u64>,
    waiting: Schedule,
    running: BTreeSet<u64>,
    /// A run was ended before it had a result.
    is_cut: bool,
    /// The outcome of each finished run, by seed.
    pub(crate) done: BTreeMap<u64, Result<RunResult, Broken>>,
}

/// Runs with a planted defect, until it is found.
#[derive(Debug)]
pub(crate) struct Hunt {
    /// What is planted and what must be seen.
    pub(crate) planted: Planted,
    /// The median that it is held to. None if the seeds were chosen by hand.
    pub(crate) median_seeds: Option<u64>,
    /// Whether the same seeds are run without the defect once it is found.
    then_without: bool,
    waiting: Schedule,
    running: BTreeSet<u64>,
    /// A run was ended before it had a result.
    is_cut: bool,
    /// The outcome of each finished run, by seed.
    pub(crate) done: BTreeMap<u64, Result<RunResult, Broken>>,
    is_over: bool,
}

/// Seeds that wait to be run, smallest first.
#[derive(Clone, Debug, Default)]
struct Schedule {
    seeds: Option<RangeInclusive<u64>>,
    /// The distance between this shard's seeds; zero means one.
    stride: u64,
    /// Additional seeds.
    pinned: BTreeSet<u64>,
}

impl Task {
    /// The task that runs a scenario as the options say.
    pub(crate) fn new(scenario: Selected, options: &Options) -> Self {
        let schedule = |default| {
            let seeds = match options.seeds {
                Choice::One(seed) => return Schedule::from_seeds([seed]),
                Choice::Default => Seeds::count(default),
                Choice::Sweep(seeds) => seeds,
            };
            Schedule { pinned: pinned(&scenario, seeds, options), ..Schedule::new(seeds, options.shard) }
        };
        let hunt_for = |planted: &Planted, then_without| {
            let waiting = schedule(HUNT_SEEDS);
            Hunt {
                planted: planted.clone(),
                median_seeds: scenario.median_seeds.filter(|_| options.seeds == Choice::Default),
                then_without,
                is_over: waiting.is_empty(),
                waiting,
                running: BTreeSet::new(),
                is_cut: false,
                done: BTreeMap::new(),
            }
        };
        let planted_by_hand = options.defect.is_some();
        // Defects cannot be planted in real binaries, and an injected fault may mask one.
        let hunts = !planted_by_hand && options.live.is_none() && options.extra == Extra::default();
        let canary = scenario.canary.as_ref().filter(|_| hunts);
        let control = scenario.control.as_ref().filter(|_| options.control);
        let hunt = canary
            .map(|planted| hunt_for(planted, true))
            .or_else(|| control.map(|planted| hunt_for(planted, false)));
        // A canary's runs without the defect start once the search has determined the seeds.
        let usual = if options.until_saturated { SEARCH_SEEDS } else { DEFAULT_SEEDS };
        let waiting = if canary.is_some() { Schedule::default() } else { schedule(usual) };
        let until_saturated = options.until_saturated && canary.is_none();
        let judged_over_seeds = canary.is_none() && hunts && !matches!(options.seeds, Choice::One(_));
        let requires_effect = scenario.canary.is_none()
            && options.live.is_none()
            && options.shard.count == 1
            && !matches!(options.seeds, Choice::One(_));
        let before = options.baselines.as_ref().map_or(Before::Unasked, |baselines| {
            baselines
                .find(&scenario.stored_names, &scenario.title)
                .cloned()
                .map_or(Before::Missing, Before::Known)
        });
        let has_percentile = scenario.thresholds.iter().any(|it| !matches!(it.stat, Stat::Min | Stat::Max));
        let needs_all_seeds = judged_over_seeds && (has_percentile || matches!(before, Before::Known(_)));
        let unlink =
            options.unlink || options.live.is_none() && scenario.tags.iter().any(|tag| tag == "unlink");
        let mode = options.mode();
        let failed = options.previous.iter().flat_map(|previous| previous.seeds(&scenario, &mode));
        let remembered = failed.filter(|seed| falls_to_shard(*seed, options)).collect();
        let mutation = options
            .mutant_seeds
            .filter(|_| scenario.canary.is_none())
            .and_then(|seeds| Mutation::new(&scenario, options.seeds.first(seeds.into()), options.shard));
        Self {
            scenario,
            mutation,
            mode,
            reported: Vec::new(),
            before,
            sweep: Sweep { remembered, waiting, ..Sweep::default() },
            hunt,
            judged_over_seeds,
            requires_effect,
            is_shard: options.shard.count > 1,
            until_saturated,
            needs_all_seeds,
            event_budget: if needs_all_seeds { None } else { options.event_budget },
            left_out: 0,
            check_determinism: options.check_determinism,
            live: options.live.clone(),
            unlink,
            out: options.out.clone(),
            traces: options.traces.clone(),
            trace_all: options.trace_all,
        }
    }

    /// A task for runs that have already been executed.
    pub(crate) fn of_runs(scenario: Selected, options: &Options, runs: Vec<RunResult>) -> Self {
        let mut task = Self::new(scenario, options);
        for run in runs {
            let hunt = task.hunt.as_mut().filter(|hunt| run.defect.as_ref() == Some(&hunt.planted.defect));
            let done = hunt.map_or(&mut task.sweep.done, |hunt| &mut hunt.done);
            done.insert(run.seed, Ok(run));
        }
        task
    }

    /// Whether there is nothing to run from the start.
    pub(crate) fn is_idle(&self) -> bool {
        self.is_finished()
            && self.sweep.done.is_empty()
            && self.hunt.as_ref().is_none_or(|hunt| hunt.done.is_empty())
    }

    /// Whether every run that is needed was made.
    pub(crate) fn is_finished(&self) -> bool {
        self.sweep.is_finished()
            && self.hunt.as_ref().is_none_or(Hunt::is_finished)
            && self.mutation.as_ref().is_none_or(Mutation::is_finished)
    }

    /// How many runs were made.
    pub(crate) fn runs(&self) -> usize {
        self.sweep.done.len() + self.hunt.as_ref().map_or(0, |hunt| hunt.done.len())
    }

    /// How many runs there will be in the end. With a search among them, it is an estimate.
    pub(crate) fn planned(&self) -> u64 {
        let hunted = self.hunt.as_ref().map_or(0, |hunt| {
            let begun = count(hunt.done.len() + hunt.running.len());
            let runs = if hunt.is_over { begun } else { begun.max(hunt.median_seeds.unwrap_or(1)) };
            if hunt.then_without { runs.saturating_mul(2) } else { runs }
        });
        self.sweep.len().saturating_add(hunted)
    }

    /// The results of all runs that have one, with and without a planted defect.
    pub(crate) fn results(&self) -> impl Iterator<Item = &RunResult> {
        let hunted = self.hunt.iter().flat_map(|hunt| hunt.done.values());
        self.sweep.results().chain(hunted.filter_map(|done| done.as_ref().ok()))
    }

    /// The events of all runs so far. The check of determinism repeats a run once, and that of unlinkability twice.
    pub(crate) fn events(&self) -> u64 {
        let executions = |run: &RunResult| 1 + u64::from(run.repeated) + 2 * u64::from(run.unlinked);
        self.results().map(|run| run.events.saturating_mul(executions(run))).fold(0, u64::saturating_add)
    }

    /// The seeds of the runs that crashed, or had to hold and did not.
    pub(crate) fn failed_seeds(&self) -> impl Iterator<Item = u64> {
        let swept = self
            .sweep
            .done
            .iter()
            .filter(|(_, done)| !matches!(done, Ok(run) if run.verdict == Verdict::Held));
        let hunted = self.hunt.iter().flat_map(|hunt| &hunt.done).filter(|(_, done)| done.is_err());
        swept.chain(hunted).map(|(seed, _)| *seed)
    }

    /// The next run to make, if one can be made right now.
    pub(crate) fn next(&mut self, index: usize) -> Option<Job> {
        if let Some(job) = self.next_remembered(index) {
            return Some(job);
        }
        // One run at a time, so that a budget ends at the same seed with any number of jobs.
        if self.event_budget.is_some() && self.is_running() {
            return None;
        }
        if let Some((seed, defect)) =
            self.hunt.as_mut().and_then(|hunt| Some((hunt.next()?, hunt.planted.defect.clone())))
        {
            return Some(self.job(index, Part::Hunt, seed, Some(defect), false));
        }
        // A batch is judged whole, so that a search ends at the same seed with any number of jobs.
        if self.is_between_batches() && !self.sweep.running.is_empty() {
            return None;
        }
        if self.sweep.is_finished() {
            return self.mutation.as_mut()?.next(index);
        }
        let seed = self.sweep.next()?;
        let repeat = determinism::is_selected(&self.scenario.path, seed, self.check_determinism);
        Some(self.job(index, Part::Sweep, seed, self.mode.defect.clone(), repeat))
    }

    /// Like [`Self::next`], but nothing while a run is under way that may end the search for a defect.
    pub(crate) fn next_needed(&mut self, index: usize) -> Option<Job> {
        if self.is_hunting() { None } else { self.next(index) }
    }

    /// The next run that failed in an earlier sweep. It is repeated, since it may have failed only in that comparison.
    pub(crate) fn next_remembered(&mut self, index: usize) -> Option<Job> {
        let seed = self.sweep.remembered.pop_first()?;
        self.sweep.running.insert(seed);
        Some(self.job(index, Part::Sweep, seed, self.mode.defect.clone(), !self.mode.live))
    }

    /// The faults that replace those of the scenario.
    pub(crate) const fn extra(&self) -> Extra {
        Extra { strike: self.mode.strike, swarm: self.mode.swarm }
    }

    fn is_running(&self) -> bool {
        !self.sweep.running.is_empty() || self.is_hunting()
    }

    fn is_hunting(&self) -> bool {
        self.hunt.as_ref().is_some_and(|hunt| !hunt.running.is_empty())
    }

    /// Whether the event budget is used up, and no check over all seeds needs another one.
    fn may_end_for_budget(&self) -> bool {
        let has_named_seeds = !self.sweep.waiting.pinned.is_empty() || !self.sweep.remembered.is_empty();
        self.event_budget.is_some_and(|budget| self.events() >= budget)
            && !has_named_seeds
            && !self.is_running()
            && judge::passes_over_seeds(self)
    }

    fn is_between_batches(&self) -> bool {
        self.until_saturated && self.sweep.begun().is_multiple_of(coverage::RUNS_MIN)
    }

    /// Whether further seeds are unlikely to change the scenario's result.
    fn has_seen_enough(&self) -> bool {
        let held = self.sweep.results().filter(|result| result.verdict == Verdict::Held).count();
        let coverage = Coverage::of(self.sweep.results());
        let has_failed = held < self.sweep.done.len();
        let is_covered = coverage.saturated || coverage.seen == 0;
        has_failed || is_covered && !self.needs_all_seeds && judge::passes_over_seeds(self)
    }

    fn job(&self, task: usize, part: Part, seed: u64, defect: Option<String>, repeat: bool) -> Job {
        let folder = match (part, &defect) {
            (Part::Hunt, Some(name)) => format!("{seed}-with-{name}"),
            (Part::Hunt, None) | (Part::Sweep | Part::Mutant(_), _) => seed.to_string(),
        };
        let out = self.out.as_ref().map(|out| out.join(&self.scenario.name).join(folder));
        // Runs that are meant to fail need no trace.
        let traces = self.traces.as_ref().filter(|_| part == Part::Sweep);
        let trace = traces.map(|folder| super::traces::usual_path(folder, &self.scenario, seed));
        let (scenario, live) = (PathBuf::from(&self.scenario.path), self.live.clone());
        let text = Arc::clone(&self.scenario.text);
        let is_comparable = self.scenario.has_messages && !self.scenario.has_two_releases();
        let (extra, unlink) = (self.extra(), (self.unlink || repeat) && is_comparable);
        let trace_all = self.trace_all;
        let alone = Job::alone(scenario, text, seed, defect);
        Job { task, part, live, extra, repeat, unlink, out, trace, trace_all, ..alone }
    }

    /// Records the outcome of a run. Returns whether it went wrong.
    pub(crate) fn take(&mut self, job: &Job, outcome: Outcome) -> bool {
        if let (Part::Mutant(index), Some(mutation)) = (job.part, &mut self.mutation) {
            mutation.take(index, outcome, &Vec::from_iter(self.sweep.results()));
            return mutation.has_crashed();
        }
        let result = match outcome {
            Outcome::Finished(result) => Ok(RunResult { steps: Vec::new(), ..result.without_checkpoints() }),
            Outcome::Broken(broken) => Err(broken),
            Outcome::Cut => {
                // The run was cancelled, because the sweep is ending.
                let (running, is_cut) = match job.part {
                    Part::Sweep | Part::Mutant(_) => (&mut self.sweep.running, &mut self.sweep.is_cut),
                    Part::Hunt => {
                        let hunt = self.hunt.as_mut().expect("the job came from it");
                        (&mut hunt.running, &mut hunt.is_cut)
                    }
                };
                running.remove(&job.seed);
                *is_cut = true;
                return false;
            }
        };
        match job.part {
            Part::Sweep | Part::Mutant(_) => {
                let went_wrong = result.as_ref().map_or(true, |result| result.verdict != Verdict::Held);
                self.sweep.running.remove(&job.seed);
                self.sweep.done.insert(job.seed, result);
                if self.is_between_batches() && self.sweep.running.is_empty() && self.has_seen_enough() {
                    self.sweep.waiting.seeds = None;
                }
                if self.may_end_for_budget() {
                    self.left_out = self.sweep.len() - self.sweep.begun();
                    self.sweep.waiting.seeds = None;
                }
                if went_wrong && let Some(mutation) = &mut self.mutation {
                    mutation.cancel();
                }
                went_wrong
            }
            Part::Hunt => {
                let broken = result.is_err();
                let hunt = self.hunt.as_mut().expect("the job came from it");
                hunt.take(job.seed, result);
                if hunt.is_finished() && hunt.then_without {
                    hunt.then_without = false;
                    self.sweep.waiting = Schedule::from_seeds(hunt.done.keys().copied());
                }
                broken
            }
        }
    }
}

/// The scenario's own seeds that the sweep might not reach otherwise. The first shard runs them.
fn pinned(scenario: &Selected, swept: Seeds, options: &Options) -> BTreeSet<u64> {
    let Some(swept) = swept.range().filter(|_| options.shard.index == 0) else { return BTreeSet::new() };
    scenario
        .seeds
        .iter()
        .copied()
        .filter(|seed| options.may_leave_out_seeds() || !swept.contains(seed))
        .collect()
}

/// Whether this shard runs an additional seed. It belongs to the shard whose range has it, or else to the first.
fn falls_to_shard(seed: u64, options: &Options) -> bool {
    let swept = match options.seeds {
        Choice::One(_) => None,
        Choice::Default => Seeds::count(DEFAULT_SEEDS).range(),
        Choice::Sweep(seeds) => seeds.range(),
    };
    let place = swept.filter(|swept| swept.contains(&seed)).map_or(0, |swept| seed - swept.start());
    place % options.shard.count == options.shard.index
}

impl Sweep {
    fn next(&mut self) -> Option<u64> {
        // Those that the scenario names come first, and a search may get to them again.
        let is_new = |seed: &u64| !self.done.contains_key(seed) && !self.running.contains(seed);
        let seed = core::iter::from_fn(|| self.waiting.pinned.pop_first().or_else(|| self.waiting.next()))
            .find(is_new)?;
        self.running.insert(seed);
        Some(seed)
    }

    fn is_finished(&self) -> bool {
        self.remembered.is_empty() && self.waiting.is_empty() && self.running.is_empty() && !self.is_cut
    }

    /// How many runs there will be in the end, those that were made included.
    pub(crate) fn len(&self) -> u64 {
        let early = self.remembered.iter().chain(&self.running).chain(self.done.keys());
        count(early.filter(|seed| !self.waiting.contains(**seed)).count()).saturating_add(self.waiting.len())
    }

    fn begun(&self) -> u64 {
        count(self.done.len().saturating_add(self.running.len()))
    }

    /// The results of the runs that have one, by seed.
    pub(crate) fn results(&self) -> impl Iterator<Item = &RunResult> {
        self.done.values().filter_map(|done| done.as_ref().ok())
    }
}

impl Hunt {
    fn next(&mut self) -> Option<u64> {
        if self.is_over {
            return None;
        }
        let seed = self.waiting.next()?;
        self.running.insert(seed);
        Some(seed)
    }

    fn take(&mut self, seed: u64, result: Result<RunResult, Broken>) {
        self.running.remove(&seed);
        self.done.insert(seed, result);
        // Seeds that were started before are waited for, so that the smallest one is reported with any number of jobs.
        self.is_over = self.end().is_some() || self.waiting.is_empty();
        if let Some(end) = self.end()
            && self.running.range(..end).next().is_none()
        {
            self.done.retain(|seed, _| *seed <= end);
        }
    }

    /// The smallest seed whose run settles the hunt, among those that finished.
    pub(crate) fn end(&self) -> Option<u64> {
        self.done.iter().find(|(_, done)| self.settles(done)).map(|(seed, _)| *seed)
    }

    /// Whether a run ends the hunt: the defect was found, mistaken for another one, or nothing was learnt.
    fn settles(&self, done: &Result<RunResult, Broken>) -> bool {
        match done {
            Err(_) => true,
            Ok(result) => match result.verdict {
                Verdict::Violated | Verdict::Diverged => true,
                Verdict::NotConverged => self.is_find(result),
                Verdict::Held | Verdict::Inconclusive => false,
            },
        }
    }

    /// Whether the hunt ended with what it had to find.
    pub(crate) fn is_found(&self) -> bool {
        self.end().is_some_and(|seed| self.done[&seed].as_ref().is_ok_and(|result| self.is_find(result)))
    }

    /// Whether a run found what it had to find.
    pub(crate) fn is_find(&self, result: &RunResult) -> bool {
        let failed = match result.verdict {
            Verdict::Violated | Verdict::Diverged | Verdict::NotConverged => true,
            Verdict::Held | Verdict::Inconclusive => false,
        };
        let seen = result.failure.as_ref().map(|failure| failure.property.as_str());
        failed && self.planted.property.as_deref().is_none_or(|expected| seen == Some(expected))
    }

    fn is_finished(&self) -> bool {
        self.is_over && self.running.is_empty() && !self.is_cut
    }
}

impl Schedule {
    fn new(seeds: Seeds, shard: Shard) -> Self {
        let seeds = seeds.range().and_then(|range| {
            let first = range.start().checked_add(shard.index)?;
            (first <= *range.end()).then(|| first..=*range.end())
        });
        Self { seeds, stride: shard.count, ..Self::default() }
    }

    /// Exactly these seeds.
    fn from_seeds(seeds: impl IntoIterator<Item = u64>) -> Self {
        Self { pinned: seeds.into_iter().collect(), ..Self::default() }
    }

    fn is_empty(&self) -> bool {
        self.seeds.is_none() && self.pinned.is_empty()
    }

    fn contains(&self, seed: u64) -> bool {
        let is_swept = |seeds: &RangeInclusive<u64>| {
            seeds.contains(&seed) && (seed - seeds.start()).is_multiple_of(self.stride.max(1))
        };
        self.pinned.contains(&seed) || self.seeds.as_ref().is_some_and(is_swept)
    }

    fn len(&self) -> u64 {
        let span = self.seeds.as_ref().map(|seeds| seeds.end().saturating_sub(*seeds.start()));
        let pinned = count(self.pinned.len());
        span.map_or(0, |span| (span / self.stride.max(1)).saturating_add(1)).saturating_add(pinned)
    }

    fn next(&mut self) -> Option<u64> {
        if self
            .pinned
            .first()
            .is_some_and(|first| self.seeds.as_ref().is_none_or(|seeds| first < seeds.start()))
        {
            return self.pinned.pop_first();
        }
        let seeds = self.seeds.take()?;
        let (seed, last) = (*seeds.start(), *seeds.end());
        self.pinned.remove(&seed);
        self.seeds =
            seed.checked_add(self.stride.max(1)).filter(|next| *next <= last).map(|next| next..=last);
        Some(seed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sweep::selection::Demand;
    use crate::sweep::tests::{canary, failed, options, plain, result, run_all};

    fn all(mut schedule: Schedule) -> Vec<u64> {
        let len = schedule.len();
        let seeds: Vec<u64> = core::iter::from_fn(|| schedule.next()).collect();
        assert_eq!(u64::try_from(seeds.len()).unwrap(), len);
        seeds
    }

    #[test]
    fn the_seeds_of_a_scenario_are_run_once_in_every_sweep() {
        let seeds = |seeds, index| {
            let options = Options { seeds, shard: Shard { index, count: 2 }, ..options() };
            let mut task = Task::new(Selected { seeds: vec![1, 77], ..plain() }, &options);
            let made = run_all(&mut task, |job| result(job.seed, Verdict::Held));
            made.into_iter().map(|(_, seed)| seed).collect::<Vec<_>>()
        };
        assert_eq!(seeds(Choice::Sweep(Seeds::count(4)), 0), [77, 0, 2]);
        assert_eq!(seeds(Choice::Sweep(Seeds::count(4)), 1), [1, 3]);
        assert_eq!(seeds(Choice::One(5), 0), [5]);
        let options = Options { seeds: Choice::Sweep(Seeds::count(1)), ..options() };
        let mut hunt = Task::new(Selected { seeds: vec![77], ..canary() }, &options);
        assert_eq!(
            run_all(&mut hunt, |job| result(job.seed, Verdict::Held))[..2],
            [(Part::Hunt, 0), (Part::Hunt, 77)]
        );
    }

    #[test]
    fn a_search_ends_when_seeds_show_little_that_is_new() {
        let search = |situation: fn(u64) -> Option<u64>| {
            let options =
                Options { until_saturated: true, seeds: Choice::Sweep(Seeds::count(400)), ..options() };
            let mut task = Task::new(Selected { seeds: vec![7], ..plain() }, &options);
            let situations = |seed| situation(seed).iter().map(u64::to_string).collect();
            let run =
                |job: &Job| RunResult { situations: situations(job.seed), ..result(job.seed, Verdict::Held) };
            (run_all(&mut task, run).len(), judge::judge(&task, None).exit.code())
        };
        assert_eq!(search(|seed| Some(seed % 3)), (50, 0));
        assert_eq!(search(|seed| Some(seed.min(3))), (150, 0));
        assert_eq!(search(Some), (400, 3), "every seed shows something new");
        assert_eq!(search(|_| None), (50, 3), "nothing is struck");
    }

    #[test]
    fn an_event_budget_leaves_out_only_the_seeds_that_nothing_needs() {
        let options = Options { event_budget: Some(250), seeds: Choice::Sweep(Seeds::count(8)), ..options() };
        let sweep = |scenario, is_repeated| {
            let mut task = Task::new(scenario, &options);
            let made = run_all(&mut task, |job| RunResult {
                events: 100,
                repeated: is_repeated,
                unlinked: is_repeated,
                sometimes: [("late".to_owned(), job.seed == 4)].into(),
                ..result(job.seed, Verdict::Held)
            });
            let seeds = Vec::from_iter(made.into_iter().map(|(_, seed)| seed));
            (seeds, task.events(), judge::judge(&task, None).exit.code())
        };
        let needing = |id: &str| Selected {
            sometimes: vec![Demand { id: id.into(), say: "It must happen.".into(), line: 1 }],
            ..plain()
        };
        assert_eq!(sweep(plain(), false), (vec![0, 1, 2], 300, 0));
        assert_eq!(sweep(plain(), true), (vec![0], 400, 0));
        assert_eq!(sweep(Selected { seeds: vec![6, 77], ..plain() }, true), (vec![6, 77], 800, 0));
        assert_eq!(sweep(needing("late"), false), (vec![0, 1, 2, 3, 4], 500, 0));
        assert_eq!(sweep(needing("never"), false), (Vec::from_iter(0..8), 800, 3));
    }

    #[test]
    fn no_sweep_ends_early_because_a_percentile_or_a_baseline_is_met() {
        let seeds = Choice::Sweep(Seeds::count(100));
        let budget = || Options { event_budget: Some(1), seeds, ..options() };
        let search = || Options { until_saturated: true, seeds, ..options() };
        let run = |seed| RunResult {
            thresholds: [("stalls".to_owned(), vec![if seed < 60 { 1 } else { 9_000 }])].into(),
            situations: ["the same".to_owned()].into(),
            ..result(seed, Verdict::Held)
        };
        let sweep = |scenario, options: Options| {
            let mut task = Task::new(scenario, &options);
            (run_all(&mut task, |job| run(job.seed)).len(), judge::judge(&task, None).exit.code())
        };

        let with_threshold = |stat: &str| {
            let text = format!(
                "schema = 1\ntitle = 't'\nprose = 'p'\ntopology = {{ servers = 3, aggregators = 1, clients = 2 }}\n\
                 step = [{{ id = 'a', say = 's', until.leader = {{}} }}]\n[[threshold]]\nid = 'stalls'\nsay = 's'\n\
                 metric = 'zipnet_round_stalled_seconds'\nstat = '{stat}'\nmax = '5s'"
            );
            Selected { thresholds: zipnet_scenarios_format::read("", &text).unwrap().thresholds, ..plain() }
        };
        assert_eq!(sweep(with_threshold("p90"), budget()), (100, 1));
        assert_eq!(sweep(with_threshold("p90"), search()), (100, 1));
        assert_eq!(sweep(with_threshold("min"), budget()), (1, 0));
        assert_eq!(sweep(with_threshold("min"), search()), (50, 0));

        let earlier = Vec::from_iter((0..20).map(run));
        let mut known = zipnet_reports_format::baseline::Baselines::default();
        known.put(&plain().stored_names, Baseline::of(&plain().name, &Vec::from_iter(&earlier)).unwrap());
        assert_eq!(sweep(plain(), Options { baselines: Some(known), ..budget() }), (100, 0));
    }

    #[test]
    fn with_an_event_budget_a_scenario_has_one_run_at_a_time() {
        for scenario in [plain(), canary()] {
            let mut task = Task::new(scenario, &Options { event_budget: Some(u64::MAX), ..options() });
            assert!(task.next(0).is_some());
            assert!(task.next(0).is_none());
        }
    }

    #[test]
    fn a_search_gets_a_second_job_only_if_no_other_scenario_needs_it() {
        let mut tasks = [canary(), canary()].map(|scenario| Task::new(scenario, &options()));
        let jobs = [(); 3].map(|()| crate::sweep::next_job(&mut tasks).unwrap());
        assert_eq!(jobs.map(|job| (job.task, job.seed)), [(0, 0), (1, 0), (0, 1)]);
    }

    #[test]
    fn shards_share_out_every_seed_exactly_once() {
        let seeds = Seeds::Through { first: 10, last: 20 };
        let mut shared: Vec<u64> =
            (0..3).flat_map(|index| all(Schedule::new(seeds, Shard { index, count: 3 }))).collect();
        shared.sort_unstable();
        assert_eq!(shared, (10..=20).collect::<Vec<_>>());
        assert!(all(Schedule::new(Seeds::count(2), Shard { index: 2, count: 3 })).is_empty());
    }

    #[test]
    fn the_last_seed_of_all_is_run() {
        let seeds = Seeds::Through { first: u64::MAX - 1, last: u64::MAX };
        assert_eq!(all(Schedule::new(seeds, Shard { index: 0, count: 1 })), [u64::MAX - 1, u64::MAX]);
    }

    #[test]
    fn a_scenario_is_run_with_twenty_seeds_unless_told_otherwise() {
        let mut task = Task::new(plain(), &options());
        assert_eq!(run_all(&mut task, |job| result(job.seed, Verdict::Held)).len(), 20);
        assert!(task.judged_over_seeds);
    }

    #[test]
    fn a_single_seed_is_not_judged_as_a_sweep() {
        let mut task = Task::new(plain(), &Options { seeds: Choice::One(7), ..options() });
        assert_eq!(run_all(&mut task, |job| result(job.seed, Verdict::Held)), [(Part::Sweep, 7)]);
        assert!(!task.judged_over_seeds);
    }

    #[test]
    fn runs_on_real_processes_are_no_sweep() {
        let live = Some("target/debug".into());
        let mut task =
            Task::new(canary(), &Options { live, seeds: Choice::Sweep(Seeds::count(2)), ..options() });
        assert_eq!(
            run_all(&mut task, |job| result(job.seed, Verdict::Held)),
            [(Part::Sweep, 0), (Part::Sweep, 1)]
        );
        assert!(!task.judged_over_seeds);
    }

    #[test]
    fn no_seed_makes_an_idle_task() {
        assert!(Task::new(plain(), &Options { seeds: Choice::Sweep(Seeds::None), ..options() }).is_idle());
        assert!(Task::new(canary(), &Options { seeds: Choice::Sweep(Seeds::None), ..options() }).is_idle());
    }

    #[test]
    fn a_found_canary_is_run_again_without_its_defect() {
        let mut task = Task::new(canary(), &options());
        let made = run_all(&mut task, |job| match (&job.defect, job.seed) {
            (Some(_), 2) => failed(2, "agreement"),
            (Some(_) | None, seed) => result(seed, Verdict::Held),
        });
        let hunt = [0, 1, 2].map(|seed| (Part::Hunt, seed));
        let control = [0, 1, 2].map(|seed| (Part::Sweep, seed));
        assert_eq!(made, [hunt, control].concat());
        assert_eq!(task.hunt.unwrap().end(), Some(2));
    }

    #[test]
    fn a_canary_that_is_not_found_is_looked_for_in_fifty_seeds() {
        let mut task = Task::new(canary(), &options());
        let made = run_all(&mut task, |job| result(job.seed, Verdict::Held));
        assert_eq!(made.iter().filter(|(part, _)| *part == Part::Hunt).count(), 50);
        assert_eq!(task.hunt.unwrap().end(), None);
    }

    #[test]
    fn the_smallest_seed_is_reported_however_runs_overtake_each_other() {
        let mut task = Task::new(canary(), &options());
        let jobs: Vec<Job> = (0..4).map(|_| task.next(0).unwrap()).collect();
        for index in [3, 2] {
            task.take(&jobs[index], Outcome::Finished(Box::new(failed(jobs[index].seed, "agreement"))));
        }
        assert!(task.next(0).is_none(), "no seed behind a find is started");
        assert!(!task.is_finished(), "seeds before the find are still running");
        task.take(&jobs[0], Outcome::Finished(Box::new(result(0, Verdict::Held))));
        task.take(&jobs[1], Outcome::Finished(Box::new(failed(1, "agreement"))));
        assert_eq!(task.hunt.as_ref().unwrap().end(), Some(1));
        let control = core::iter::from_fn(|| task.next(0)).map(|job| (job.part, job.seed));
        assert_eq!(control.collect::<Vec<_>>(), [(Part::Sweep, 0), (Part::Sweep, 1)]);
    }

    #[test]
    fn a_canary_that_is_no_other_failure_is_not_found_by_it() {
        let mut task = Task::new(canary(), &options());
        let hunt_before = run_all(&mut task, |job| match (&job.defect, job.seed) {
            // A run that does not converge is skipped, but a violation of another property is not.
            (Some(_), 0) => RunResult { verdict: Verdict::NotConverged, ..failed(0, "rounds") },
            (Some(_), 1) => failed(1, "durability"),
            (Some(_) | None, seed) => result(seed, Verdict::Held),
        });
        assert_eq!(hunt_before.iter().filter(|(part, _)| *part == Part::Hunt).count(), 2);
        let hunt = task.hunt.unwrap();
        let settled = hunt.done[&hunt.end().unwrap()].as_ref().unwrap();
        assert!(!hunt.is_find(settled));
    }

    #[test]
    fn a_control_runs_beside_the_sweep_only_when_asked_for() {
        let planted = Planted { defect: "floor-ignored".into(), property: None };
        let misuse = || Selected { control: Some(planted.clone()), ..plain() };
        assert!(Task::new(misuse(), &options()).hunt.is_none());
        let mut task = Task::new(misuse(), &Options { control: true, ..options() });
        let made = run_all(&mut task, |job| match &job.defect {
            Some(_) => RunResult { verdict: Verdict::NotConverged, ..failed(job.seed, "rounds") },
            None => result(job.seed, Verdict::Held),
        });
        assert_eq!(made.iter().filter(|(part, _)| *part == Part::Hunt).count(), 1);
        assert_eq!(made.iter().filter(|(part, _)| *part == Part::Sweep).count(), 20);
        assert!(task.judged_over_seeds);
    }
}
