//! The result lines of one shard: reading them, and checking that they agree with each other.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use zipnet_reports_format::{
    Counts, Exit, Line, Measured, Mode, RunResult, ScenarioResult, Seen, StepOutcome, SweepResult, Verdict,
    input,
};
use zipnet_sim_world::util::count;

use crate::sweep::Options;
use crate::sweep::choice::{Choice, Seeds};
use crate::sweep::judge::judge;
use crate::sweep::one::Extra;
use crate::sweep::selection::Selected;
use crate::sweep::task::Task;
use crate::ui::streams::shown;

/// Runs by scenario file.
type Runs = BTreeMap<String, Vec<RunResult>>;

/// The parsed output of one sweep or shard.
pub(super) struct Shard {
    /// Where its last line is.
    pub(super) place: String,
    pub(super) mode: Mode,
    pub(super) runs: Runs,
    pub(super) scenarios: Vec<ScenarioResult>,
    pub(super) sweep: SweepResult,
}

/// The lines of a sweep that was killed.
pub(super) struct Unfinished {
    pub(super) reason: String,
    /// Without the runs with a planted defect, which may have been meant to fail.
    pub(super) failed: Vec<RunResult>,
}

/// The sweeps of a file, which may hold several, and what follows the last complete one.
pub(super) fn read(file: &Path) -> Result<(Vec<Shard>, Option<Unfinished>), (Exit, String)> {
    let unreadable = |reason| (Exit::Configuration, format!("failed to read {}: {reason}", shown(file)));
    let (mut shards, mut runs, mut scenarios) = (Vec::new(), Runs::new(), Vec::new());
    let mut is_cut = false;
    for line in input::lines(file).map_err(unreadable)? {
        let (number, line) = line.map_err(unreadable)?;
        let place = format!("{}:{number}", shown(file));
        match Line::read(&line) {
            Ok(Line::Run(run)) => runs.entry(run.scenario.clone()).or_default().push(*run),
            Ok(Line::Scenario(scenario)) => scenarios.push(*scenario),
            Ok(Line::Sweep(sweep)) => {
                let (runs, scenarios) = (core::mem::take(&mut runs), core::mem::take(&mut scenarios));
                let planned = sweep.plan.as_ref().and_then(|plan| plan.mode.clone());
                let mode = planned.unwrap_or_else(|| inferred_mode(&sweep, &scenarios, &runs));
                shards.push(Shard { place, mode, runs, scenarios, sweep: *sweep });
            }
            // A line that ends within a number is a syntax error at its last column.
            Err(zipnet_reports_format::LineError::Invalid { reason })
                if reason.is_eof()
                    || reason.is_syntax() && line.ends_with('.') && reason.column() == line.len() =>
            {
                is_cut = true;
            }
            Err(reason) => return Err((Exit::Configuration, format!("{place}: {reason}"))),
        }
    }
    let is_unfinished = is_cut || shards.is_empty() || !runs.is_empty() || !scenarios.is_empty();
    let unfinished = is_unfinished.then(|| Unfinished {
        reason: format!("{} has no summary line: the sweep that wrote it did not finish", shown(file)),
        failed: runs
            .into_values()
            .flatten()
            .filter(|run| run.failure.is_some() && run.defect.is_none())
            .collect(),
    });
    Ok((shards, unfinished))
}

impl Shard {
    /// Whether its lines add up to its totals.
    pub(super) fn is_whole(&self, selected: &[Selected]) -> bool {
        let Self { mode, runs, scenarios, sweep, .. } = self;
        let sum = |of: fn(&ScenarioResult) -> u64| scenarios.iter().map(of).fold(0, u64::saturating_add);
        let is_sound = |run: &RunResult| {
            let has_failed_step = run.steps.iter().any(|step| step.outcome == StepOutcome::Failed);
            run.build == sweep.build.short()
                && (run.strike.is_none() || mode.draws_faults())
                && (mode.defect.is_none() || run.defect == mode.defect)
                && (run.verdict == Verdict::Held) == run.failure.is_none()
                && (run.failure.is_some() || !has_failed_step)
        };
        let explains_failure = sweep.stopped.is_some()
            || !sweep.findings.is_empty()
            || mode.unlink && runs.values().flatten().all(|run| !run.unlinked)
            || scenarios.iter().any(|it| !it.findings.is_empty() || it.held < it.runs);
        let listed: BTreeSet<_> = scenarios.iter().map(|scenario| &scenario.scenario).collect();
        (count(scenarios.len()), sum(|it| it.runs)) == (sweep.scenarios, sweep.runs)
            && (scenarios.iter().any(|it| it.hunt.is_some()) || sum(|it| it.held) == sweep.passed)
            && ((sweep.exit, sweep.failed) == (0, 0) || explains_failure)
            && runs.iter().all(|(scenario, runs)| listed.contains(scenario) && runs.iter().all(is_sound))
            && scenarios.iter().all(|it| adds_up(it, runs.get(&it.scenario).map_or(&[], Vec::as_slice)))
            && selected.iter().all(|scenario| self.has_its_statistics(scenario))
            && sweep
                .plan
                .as_ref()
                .and_then(|plan| plan.build.as_ref())
                .is_none_or(|it| it == sweep.build.short())
    }

    /// Whether the runs of a scenario give the statistics in its line.
    fn has_its_statistics(&self, scenario: &Selected) -> bool {
        let Some(line) = self.scenarios.iter().find(|line| line.scenario == scenario.path) else {
            return true;
        };
        let judged = judge(&task(scenario, &[self]), None);
        let values = |all: &[Measured]| Vec::from_iter(all.iter().map(|it| (it.value, it.samples)));
        let times = |all: &[Seen]| Vec::from_iter(all.iter().map(|it| it.times));
        values(&judged.thresholds) == values(&line.thresholds)
            && times(&judged.sometimes) == times(&line.sometimes)
            && times(&judged.faults) == times(&line.faults)
    }

    /// The best exit code that a merge with this shard can have. Other shards may complete a part of a sweep, unless one of
    /// its runs crashed, which leaves no line.
    pub(super) fn least_exit(&self) -> Exit {
        let exit = Exit::ALL.into_iter().find(|exit| exit.code() == self.sweep.exit);
        let exit = exit.unwrap_or(Exit::Inconclusive);
        if self.is_unsharded() || exit == Exit::Internal { exit } else { Exit::Held }
    }

    pub(super) fn is_unsharded(&self) -> bool {
        self.share().1 == 1
    }

    /// `(1, 4)` for the shard `1/4`.
    pub(super) fn share(&self) -> (u64, u64) {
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

/// A task with the runs that shards of one mode have of a scenario.
pub(super) fn task(scenario: &Selected, shards: &[&Shard]) -> Task {
    let Shard { mode, sweep, .. } = shards[0];
    let options = Options {
        seeds: Choice::Sweep(Seeds::None),
        live: sweep.live.as_ref().map(Into::into),
        control: mode.control,
        mutant_seeds: mode.mutate.then_some(0),
        defect: mode.defect.clone(),
        extra: Extra { strike: mode.strike, swarm: mode.swarm },
        ..Options::default()
    };
    let runs = shards.iter().filter_map(|shard| shard.runs.get(&scenario.path)).flatten();
    let mut task = Task::of_runs(scenario.clone(), &options, runs.cloned().collect());
    task.mode = mode.clone();

    let lines = shards.iter().flat_map(|shard| &shard.scenarios);
    for line in lines.filter(|line| line.scenario == scenario.path) {
        task.left_out = task.left_out.saturating_add(line.runs_left_out.unwrap_or(0));
        if let Some(mutation) = &mut task.mutation {
            mutation.recall(&line.mutation);
        }
    }
    task
}

/// The mode of a sweep of 07d5a64b or an earlier release, whose plan has none.
fn inferred_mode(sweep: &SweepResult, scenarios: &[ScenarioResult], runs: &Runs) -> Mode {
    let words = || sweep.command.iter().flat_map(|command| command.split([' ', '=']));
    let has = |flag| words().any(|word| word == flag);
    let hunts = || scenarios.iter().filter_map(|scenario| scenario.hunt.as_ref());
    let mut runs = runs.values().flatten();
    Mode {
        strike: has("--strike") || !has("--swarm") && runs.clone().any(|run| run.strike.is_some()),
        swarm: has("--swarm"),
        unlink: has("--unlink"),
        control: has("--control") || hunts().any(|hunt| hunt.expected.is_none()),
        live: sweep.live.is_some(),
        baseline: has("--baseline"),
        mutate: false,
        defect: runs.next().and_then(|run| run.defect.clone()).filter(|_| hunts().next().is_none()),
    }
}
