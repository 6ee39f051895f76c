//! Schedules the injections of a fault, and tracks which nodes it currently affects.

use core::time::Duration;

use zipnet_core::types::time::Time;
use zipnet_scenarios_format::scenario::Fault;
use zipnet_scenarios_format::words::Concern;
use zipnet_sim_world::chance::{Chance, Next, Stream};
use zipnet_sim_world::random::{self, Random};

use super::injection::Injection;
use crate::site::cast::NodeId;

const NANOS_PER_MILLI: u64 = 1_000_000;

#[derive(Debug)]
pub(super) struct Schedule {
    fault: Fault,
    /// The random decisions of its injections.
    decisions: Stream,
    /// The generator of the gaps between injections, and the branch in which it was last used.
    gaps: Random,
    branch: u64,
    /// How often it was injected.
    count: u64,
    /// Whether the fault is enabled in the current step.
    is_enabled: bool,
    /// When it is injected next, unless it already affects the maximum number of nodes.
    next: Time,
    /// How often it may still be injected in this step, if that is limited.
    remaining: Option<u64>,
    injections: Vec<Injection>,
}

impl Schedule {
    pub(super) fn new(fault: &Fault, chance: &Chance) -> Self {
        Self {
            fault: fault.clone(),
            decisions: chance.stream(Concern::Fault, &fault.id),
            gaps: Random::new(chance.seed()).fork("gaps").fork(&fault.id),
            branch: 0,
            count: 0,
            is_enabled: false,
            next: Time::NEVER,
            remaining: None,
            injections: Vec::new(),
        }
    }

    pub(super) const fn fault(&self) -> &Fault {
        &self.fault
    }

    /// The random decisions of its injections.
    pub(super) fn decisions(&self) -> Stream {
        self.decisions.clone()
    }

    pub(super) const fn count(&self) -> u64 {
        self.count
    }

    /// The injections that currently affect nodes.
    pub(super) fn injections(&self) -> &[Injection] {
        &self.injections
    }

    pub(super) fn next_injection(&self) -> Time {
        if self.is_enabled && !self.is_full() && !self.is_used_up() { self.next } else { Time::NEVER }
    }

    /// Moves to the next step, or past the last one. Returns the injections to lift if that disables the fault.
    pub(super) fn enter_step(&mut self, now: Time, step: Option<&str>) -> Vec<Injection> {
        let was_enabled = self.is_enabled;
        let was_used_up = self.is_used_up();

        let during = &self.fault.during;
        self.is_enabled = step.is_some_and(|step| during.is_empty() || during.iter().any(|id| id.0 == step));
        self.remaining = self.fault.times;

        if self.is_enabled && (!was_enabled || was_used_up) {
            self.plan(now);
        }
        if was_enabled && !self.is_enabled { core::mem::take(&mut self.injections) } else { Vec::new() }
    }

    /// If an injection is due, returns the millisecond of the run for which it was planned.
    pub(super) fn due(&mut self, now: Time) -> Option<u64> {
        // Gaps are memoryless, so each branch may draw the time of the pending injection again.
        if self.branch != random::branch() {
            self.plan(now);
        }
        (self.next_injection() <= now).then_some(self.next.0 / NANOS_PER_MILLI)
    }

    /// Decides when it is injected next.
    pub(super) fn plan(&mut self, now: Time) {
        self.branch = random::branch();
        let millis = match self.decisions.skip_to_next() {
            Next::Drawn => {
                let (_, mean_gap) = self.fault.act.aim();
                now.after(exponential(&mut self.gaps, mean_gap.duration())).0.div_ceil(NANOS_PER_MILLI)
            }
            Next::At(millis) => millis,
            Next::Never => u64::MAX,
        };
        self.next = Time(millis.saturating_mul(NANOS_PER_MILLI));
    }

    pub(super) fn count_injection(&mut self) {
        self.count += 1;
        self.remaining = self.remaining.map(|remaining| remaining.saturating_sub(1));
    }

    pub(super) fn add(&mut self, injection: Injection) {
        self.injections.push(injection);
    }

    pub(super) fn replace(&mut self, index: usize, injection: Injection) {
        self.injections[index] = injection;
    }

    pub(super) fn take_expired(&mut self, now: Time) -> Vec<Injection> {
        let was_full = self.is_full();
        let expired = self.injections.extract_if(.., |injection| injection.ends <= now).collect();
        if was_full && !self.is_full() {
            self.plan(now);
        }
        expired
    }

    /// Removes and returns the injections that stop this node.
    pub(super) fn take_stopping(&mut self, node: NodeId) -> Vec<Injection> {
        self.injections
            .extract_if(.., |injection| injection.node == node && injection.impairment.stops())
            .collect()
    }

    fn is_full(&self) -> bool {
        u64::try_from(self.injections.len()).unwrap_or(u64::MAX) >= self.fault.at_once
    }

    /// Whether it was injected as often as it may be in this step.
    fn is_used_up(&self) -> bool {
        self.remaining == Some(0)
    }
}

/// (quantile in permille, thousandths of the mean) of the exponential distribution; linear in between. The longest gap
/// is seven times the mean.
const EXPONENTIAL: [(u64, u64); 15] = [
    (0, 0),
    (100, 105),
    (200, 223),
    (300, 357),
    (400, 511),
    (500, 693),
    (600, 916),
    (700, 1_204),
    (800, 1_609),
    (850, 1_897),
    (900, 2_303),
    (950, 2_996),
    (980, 3_912),
    (990, 4_605),
    (1_000, 7_000),
];

/// Draws a gap with this mean.
fn exponential(random: &mut Random, mean: Duration) -> Duration {
    let drawn = random.below(1_000_000);
    for pair in EXPONENTIAL.windows(2) {
        let [(from, low), (to, high)] = *pair else { continue };
        let (from, to) = (from * 1_000, to * 1_000);
        if drawn < to {
            // Millionths of the mean.
            let share = low * 1_000 + (high - low) * 1_000 * (drawn - from) / (to - from);
            let nanos = mean.as_nanos() * u128::from(share) / 1_000_000;
            return Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX));
        }
    }
    mean
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gaps_have_their_mean() {
        let mut random = Random::new(1);
        let mean = Duration::from_secs(10);
        let total: Duration = (0..10_000).map(|_| exponential(&mut random, mean)).sum();
        let measured = total / 10_000;
        assert!((9_800..10_500).contains(&measured.as_millis()), "{measured:?}");
    }
}
