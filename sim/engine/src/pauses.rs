//! Measures the gaps between rounds, finds the step behind each, and bounds them in schema 2.
//!
//! A round that was open during an action may still be finalized. So the steps behind a gap are those that have acted
//! since the round before the gap *opened*. A round in which no member may write ends no gap.

use core::time::Duration;

use zipnet_core::types::time::Time;
use zipnet_facts::variable::{CADENCE, MIN_PARTICIPANTS, ROUND_DEADLINE, ROUND_PERIOD};
use zipnet_reports_format::{Class, Verdict};
use zipnet_scenarios_format::node::Role;
use zipnet_scenarios_format::scenario::{Schema, Step};
use zipnet_scenarios_format::value::Span;

use crate::cluster::Cluster;
use crate::failure::{EarlyEnd, Failures, Finding, Past};
use crate::site::Site;
use crate::site::cast::Cast;
use crate::site::effective::Effective;
use crate::state::{Machines, Progress};

const NAME: &str = "short-pauses";
const SENTENCE: &str = "Rounds pause for long only where a step declares it.";

pub(crate) struct Pauses<'a> {
    /// One for each of the run's step records.
    steps: Vec<StepTimes<'a>>,
    /// By deployment: how many of its rounds have been looked at.
    rounds_seen: Vec<usize>,
    /// By deployment: the gap since its last round, as far as it is known.
    open_gaps: Vec<Option<Gap>>,
    /// When a mild fault was last active.
    excused_until: Time,
    /// Whether a mild fault may still delay the current step.
    is_disturbed: bool,
}

/// One execution of a step.
struct StepTimes<'a> {
    step: &'a Step,
    began: Time,
    /// When its last change to the deployment ended. It is [`Time::NEVER`] during a change.
    last_change: Option<Time>,
}

/// The time between two finalized rounds of a deployment.
#[derive(Clone, Copy)]
struct Gap {
    /// When the round before it opened.
    last_opened: Time,
    from: Time,
    to: Time,
    /// Whether rounds went on in which members could send only cover traffic.
    has_idle_rounds: bool,
}

/// A gap that is longer than its steps allow.
pub(crate) struct LongPause<'a> {
    step: &'a Step,
    gap: Gap,
    length: Duration,
    limit: Duration,
}

/// The longest gap that needs no declaration. It allows for two rounds that take until their deadlines.
pub(crate) fn bound(cast: &Cast) -> Duration {
    let values = |name| cast.all().map(move |(node, _)| Effective::of(cast.settings(node), name));
    let longest = |name| values(name).filter_map(Effective::time).max().unwrap_or_default();
    let cadence = values(CADENCE).filter_map(Effective::number).max().unwrap_or(1);

    let attempt = longest(ROUND_DEADLINE).saturating_add(longest(ROUND_PERIOD));
    attempt.saturating_mul(cadence.saturating_add(1))
}

/// The advice that ends a failure for a pause of this length. It leaves room for the pauses of other seeds.
pub(crate) fn advice(step: &Step, length: Duration) -> String {
    let minutes = length.as_secs() / 30 + 1;
    format!(
        "\nnote: if rounds are meant to pause, declare it in the step {}:\n  max_pause = \"{minutes}m\"",
        step.id
    )
}

impl<'a> Pauses<'a> {
    pub(crate) fn new(cast: &Cast) -> Self {
        Self {
            steps: Vec::new(),
            rounds_seen: vec![0; cast.deployments().len()],
            open_gaps: vec![None; cast.deployments().len()],
            excused_until: Time::default(),
            is_disturbed: false,
        }
    }

    // What the steps do.

    pub(crate) fn begin_step(&mut self, step: &'a Step, now: Time) {
        self.steps.push(StepTimes { step, began: now, last_change: None });
    }

    pub(crate) fn begin_change(&mut self) {
        self.end_change(Time::NEVER);
    }

    pub(crate) fn end_change(&mut self, now: Time) {
        if let Some(current) = self.steps.last_mut() {
            current.last_change = Some(now);
        }
    }

    /// The steps whose changes no whole round of this deployment has followed yet.
    pub(crate) fn unconfirmed_steps(&self, home: usize) -> Vec<&'a Step> {
        let last_opened = self.open_gaps[home].map(|gap| gap.last_opened).unwrap_or_default();
        self.changers(last_opened, Time::NEVER).map(|index| self.steps[index].step).collect()
    }

    /// Whether one of those steps declares a pause above the bound.
    pub(crate) fn is_declared(&self, cast: &Cast, home: usize) -> bool {
        longest_declared(self.unconfirmed_steps(home).into_iter()) > bound(cast)
    }

    // Mild faults.

    /// Leaves the time until now out of the current gap.
    pub(crate) const fn excuse_until(&mut self, now: Time) {
        self.excused_until = now;
    }

    /// When a mild fault was last active.
    pub(crate) const fn excused_until(&self) -> Time {
        self.excused_until
    }

    pub(crate) const fn set_disturbed(&mut self, is_disturbed: bool) {
        self.is_disturbed = is_disturbed;
    }

    /// How much longer a wait may take, because of a mild fault.
    pub(crate) fn allowance(&self, cast: &Cast) -> Duration {
        if self.is_disturbed { bound(cast) } else { Duration::ZERO }
    }

    // Gaps.

    /// Called at each poll. A gap is checked when it ends, because a wait or a final check explains a lasting stall.
    pub(crate) fn measure_closed_gaps<S: Site>(
        &mut self,
        cluster: &Cluster<S>,
        machines: &Machines,
        progress: &mut Progress<'_>,
    ) -> Option<LongPause<'a>> {
        let rounds = cluster.observed().rounds();
        for home in 0..self.rounds_seen.len() {
            let finalized = rounds.finalized_at(home);
            let seen = core::mem::replace(&mut self.rounds_seen[home], finalized.len());
            for (opening, &at) in rounds.openings(home).iter().zip(finalized).skip(seen) {
                let open_gap = &mut self.open_gaps[home];
                if lowest_floor_of_writers(cluster, machines, home).is_some_and(|floor| floor > opening.floor)
                {
                    open_gap.iter_mut().for_each(|gap| gap.has_idle_rounds = true);
                    continue;
                }

                let next = Gap { last_opened: opening.at, from: at, to: at, has_idle_rounds: false };
                let Some(gap) = open_gap.replace(next).map(|gap| Gap { to: at, ..gap }) else { continue };
                let Some(cause) = self.cause_of(gap) else { continue };
                progress.record_pause(cause, self.length(gap));

                if progress.scenario().schema == Schema::Two
                    && let Some(pause) = self.exceeded(gap, cause, cluster.cast())
                {
                    return Some(pause);
                }
            }
        }
        None
    }

    /// Called when the run ends. An instance whose servers have made way for another's is not pausing.
    pub(crate) fn measure_open_gaps<S: Site>(&self, cluster: &Cluster<S>, progress: &mut Progress<'_>) {
        let homes = 0..self.rounds_seen.len();
        let has_servers = |home: &usize| !cluster.running_servers(*home).is_empty();
        let is_any_running = homes.clone().any(|home| has_servers(&home));

        for home in homes.filter(|home| has_servers(home) || !is_any_running) {
            let Some(gap) = self.open_gaps[home].map(|gap| Gap { to: cluster.now(), ..gap }) else {
                continue;
            };
            if let Some(cause) = self.cause_of(gap) {
                progress.record_pause(cause, self.length(gap));
            }
        }
    }

    fn length(&self, gap: Gap) -> Duration {
        gap.to.since(gap.from.max(self.excused_until).min(gap.to))
    }

    /// The first step that has acted before the gap ended, or else the one in the middle of the gap.
    fn cause_of(&self, gap: Gap) -> Option<usize> {
        self.changers(gap.last_opened, gap.to).next().or_else(|| self.step_at(middle(gap)))
    }

    fn exceeded(&self, gap: Gap, cause: usize, cast: &Cast) -> Option<LongPause<'a>> {
        let step = self.steps[cause].step;
        let bound = bound(cast);
        let own = step.max_pause.map_or(bound, Span::duration);

        // A step that only waits can declare the pause that it waits out.
        let first_waiting = self.step_at(middle(gap)).unwrap_or(0);
        let waiting = first_waiting..self.step_at(gap.to).map_or(0, |last| last + 1);
        let involved = self.changers(gap.last_opened, gap.to).chain(waiting);
        let declared = longest_declared(involved.map(|index| self.steps[index].step));

        let limit = if declared > bound { declared } else { own };
        let length = self.length(gap);
        (length > limit).then_some(LongPause { step, gap, length, limit })
    }

    /// The indices of the steps that began before `to`, and have changed something after `from`.
    fn changers(&self, from: Time, to: Time) -> impl Iterator<Item = usize> {
        let first = self.step_at(from).unwrap_or(0);
        let end = self.steps.partition_point(|times| times.began < to);
        (first..end).filter(move |index| self.steps[*index].last_change.is_some_and(|at| at > from))
    }

    /// A step lasts until the next one begins.
    fn step_at(&self, time: Time) -> Option<usize> {
        self.steps.partition_point(|times| times.began <= time).checked_sub(1)
    }
}

impl LongPause<'_> {
    pub(crate) fn failure<S: Site>(&self, failures: &Failures<'_, S>) -> EarlyEnd {
        let what = if self.gap.has_idle_rounds {
            "every member's floor of participants was above that of the rounds, so nobody could write"
        } else {
            "no round was finalized"
        };
        let summary = format!(
            "{what} for {} s after the step {}, and {} s are allowed{}",
            self.length.as_millis().div_ceil(1_000),
            self.step.id,
            self.limit.as_secs(),
            advice(self.step, self.length),
        );
        let finding = Finding::new(Verdict::Violated, NAME, SENTENCE, summary)
            .at_line(self.step.place.line)
            .of_class(Class::of(NAME));
        failures.looking_back(finding, Past::Pause { from: self.gap.from, to: Some(self.gap.to) }).into()
    }
}

/// A member writes only in rounds that guarantee as many participants as it requires.
fn lowest_floor_of_writers<S: Site>(cluster: &Cluster<S>, machines: &Machines, home: usize) -> Option<u32> {
    let cast = cluster.cast();
    let writers = cluster.running(home, Role::Client).into_iter().filter(|client| !cast.reads(*client));
    let floor = |client| {
        let described = machines.of(client).descriptor_terms.as_ref().map(|([.., floor], _)| *floor);
        cast.value_in_use(client, MIN_PARTICIPANTS).number().max(described).unwrap_or(1)
    };
    writers.map(floor).min()
}

fn longest_declared<'a>(steps: impl Iterator<Item = &'a Step>) -> Duration {
    steps.filter_map(|step| step.max_pause).max().map_or(Duration::ZERO, Span::duration)
}

fn middle(gap: Gap) -> Time {
    gap.from.after(gap.to.since(gap.from) / 2)
}
