//! The result lines of shards: reading them, and accounting for every run that they were to make.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use zipnet_reports::{
    Counts, Exit, Line, Plan, RunResult, ScenarioResult, StepOutcome, SweepResult, Verdict, input,
};
use zipnet_sim_world::util::count;

use crate::sweep::selection::Selected;

/// What one sweep has printed.
pub(super) struct Shard {
    /// Where its last line is.
    pub(super) place: String,
    /// By scenario file.
    pub(super) runs: BTreeMap<String, Vec<RunResult>>,
    pub(super) scenarios: Vec<ScenarioResult>,
    pub(super) sweep: SweepResult,
}

/// The sweeps of a file, which may hold several.
pub(super) fn read(file: &Path) -> Result<Vec<Shard>, (Exit, String)> {
    let unreadable = |reason| (Exit::Configuration, format!("failed to read {}: {reason}", file.display()));
    let (mut shards, mut runs, mut scenarios) = (Vec::new(), BTreeMap::<_, Vec<_>>::new(), Vec::new());
    let unfinished = || {
        (
            Exit::Inconclusive,
            format!("{} has no summary line: the sweep that wrote it did not finish", file.display()),
        )
    };
    for line in input::lines(file).map_err(unreadable)? {
        let (number, line) = line.map_err(unreadable)?;
        let place = format!("{}:{number}", file.display());
        match Line::read(&line) {
            Ok(Line::Run(run)) => runs.entry(run.scenario.clone()).or_default().push(*run),
            Ok(Line::Scenario(scenario)) => scenarios.push(*scenario),
            Ok(Line::Sweep(sweep)) => {
                let (runs, scenarios) = (core::mem::take(&mut runs), core::mem::take(&mut scenarios));
                shards.push(Shard { place, runs, scenarios, sweep: *sweep });
            }
            // A line that ends within a number is a syntax error at its last column.
            Err(zipnet_reports::LineError::Invalid { reason })
                if reason.is_eof()
                    || reason.is_syntax() && line.ends_with('.') && reason.column() == line.len() =>
            {
                return Err(unfinished());
            }
            Err(reason) => return Err((Exit::Configuration, format!("{place}: {reason}"))),
        }
    }
    if shards.is_empty() || !runs.is_empty() || !scenarios.is_empty() {
        Err(unfinished())
    } else {
        Ok(shards)
    }
}

impl Shard {
    /// Whether its lines add up to its totals.
    fn is_whole(&self) -> bool {
        let Self { runs, scenarios, sweep, .. } = self;
        let sum = |of: fn(&ScenarioResult) -> u64| scenarios.iter().map(of).fold(0, u64::saturating_add);
        let is_sound = |run: &RunResult| {
            let has_failed_step = run.steps.iter().any(|step| step.outcome == StepOutcome::Failed);
            run.build == sweep.build.short()
                && (run.verdict == Verdict::Held) == run.failure.is_none()
                && (run.failure.is_some() || !has_failed_step)
        };
        let explains_failure = sweep.stopped.is_some()
            || scenarios.iter().any(|it| !it.findings.is_empty() || it.held < it.runs);
        let listed: BTreeSet<_> = scenarios.iter().map(|scenario| &scenario.scenario).collect();
        (count(scenarios.len()), sum(|it| it.runs)) == (sweep.scenarios, sweep.runs)
            && (scenarios.iter().any(|it| it.hunt.is_some()) || sum(|it| it.held) == sweep.passed)
            && ((sweep.exit, sweep.failed) == (0, 0) || explains_failure)
            && runs.iter().all(|(scenario, runs)| listed.contains(scenario) && runs.iter().all(is_sound))
            && scenarios.iter().all(|it| adds_up(it, runs.get(&it.scenario).map_or(&[], Vec::as_slice)))
    }

    /// `(1, 4)` for the shard `1/4`.
    fn share(&self) -> (u64, u64) {
        let numbers = |name: &str| {
            name.split_once('/').and_then(|(one, all)| Some((one.parse().ok()?, all.parse().ok()?)))
        };
        self.sweep.shard.as_deref().and_then(numbers).unwrap_or((1, 1))
    }
}

fn adds_up(scenario: &ScenarioResult, runs: &[RunResult]) -> bool {
    if scenario.hunt.is_some() {
        // A search may have made more runs than it counts.
        return count(runs.len()) >= scenario.runs;
    }
    let mut counts = Counts::default();
    runs.iter().for_each(|run| counts.add(&run.counts));
    let held = runs.iter().filter(|run| run.verdict == Verdict::Held).count();
    (count(runs.len()), count(held), counts) == (scenario.runs, scenario.held, scenario.counts)
}

/// How many shards there should be, and the first reason why these are not the whole.
pub(super) fn account(shards: &[Shard], scenarios: &[Selected]) -> (u64, Option<String>) {
    let mut sweeps: BTreeMap<(Option<&Plan>, u64), Vec<&Shard>> = BTreeMap::new();
    for shard in shards {
        sweeps.entry((shard.sweep.plan.as_ref(), shard.share().1)).or_default().push(shard);
    }
    let stopped =
        shards.iter().find_map(|shard| Some(format!("in a shard: {}", shard.sweep.stopped.as_ref()?)));
    let edited = shards.iter().find(|shard| !shard.is_whole());
    let mut missing =
        stopped.or(edited.map(|it| format!("lines are missing or were changed before {}", it.place)));
    let mut expected = 0_u64;
    for ((plan, parts), shards) in sweeps {
        // Older results have no plan. Several such sweeps need each share equally often.
        let mut times: BTreeMap<u64, u64> = BTreeMap::new();
        shards.iter().for_each(|shard| *times.entry(shard.share().0).or_default() += 1);
        let most = times.values().copied().max().unwrap_or(0);
        expected = expected.saturating_add(most.saturating_mul(parts));
        let absent = (1..=parts).find(|index| times.get(index) != Some(&most));
        let of =
            plan.and_then(|plan| plan.scenarios.first()).map(|first| format!(" from the sweep of {first}"));
        missing = missing
            .or(absent.map(|index| format!("shard {index}/{parts} is missing{}", of.unwrap_or_default())))
            .or_else(|| unmade(plan?, &shards, scenarios));
    }
    (expected, missing)
}

/// A run of the plan that none of its shards has.
fn unmade(plan: &Plan, shards: &[&Shard], scenarios: &[Selected]) -> Option<String> {
    plan.scenarios.iter().find_map(|path| {
        let runs = shards.iter().filter_map(|shard| shard.runs.get(path)).flatten();
        let seeds: BTreeSet<_> = runs.map(|run| run.seed).collect();
        let is_canary = scenarios.iter().any(|scenario| scenario.path == *path && scenario.canary.is_some());
        let planned = plan.seeds.filter(|_| !is_canary);
        let seed = planned.and_then(|[first, last]| (first..=last).find(|seed| !seeds.contains(seed)));
        let none = seeds.is_empty().then(|| format!("no shard has a run of {path}"));
        none.or(seed.map(|seed| format!("no shard has seed {seed} of {path}")))
    })
}
