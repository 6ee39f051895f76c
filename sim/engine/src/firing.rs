//! Schedules the injections of a fault, and tracks which nodes it currently affects.

use core::time::Duration;

use zipnet_core::types::time::Time;
use zipnet_scenarios_format::scenario::Fault;
use zipnet_scenarios_format::words::Concern;
use zipnet_sim_world::chance::{Chance, Next, Stream};
use zipnet_sim_world::random::{self, Random};

use crate::site::cast::NodeId;

const NANOS_PER_MILLI: u64 = 1_000_000;

/// The scheduling state of one fault. `T` describes its effect on a node, which the engine applies.
#[derive(Debug)]
pub(crate) struct Firing<T> {
    pub(crate) fault: Fault,
    /// The random decisions of its injections.
    pub(crate) strikes: Stream,
    /// The generator of the gaps between injections, and the branch in which it was last used.
    gaps: Random,
    branch: u64,
    /// How often it has fired.
    pub(crate) fired: u64,
    /// Whether the fault is enabled in the current step.
    on: bool,
    /// When it fires next, unless it already affects the maximum number of nodes.
    next: Time,
    /// How often it may still fire in this step, if that is limited.
    left: Option<u64>,
    pub(crate) holds: Vec<Hold<T>>,
}

/// A node that a fault currently affects.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Hold<T> {
    pub(crate) node: NodeId,
    pub(crate) ends: Time,
    /// The effect on the node.
    pub(crate) trouble: T,
}

impl<T> Firing<T> {
    pub(crate) fn new(fault: &Fault, chance: &Chance) -> Self {
        Self {
            fault: fault.clone(),
            strikes: chance.stream(Concern::Fault, &fault.id),
            gaps: Random::new(chance.seed()).fork("gaps").fork(&fault.id),
            branch: 0,
            fired: 0,
            on: false,
            next: Time::NEVER,
            left: None,
            holds: Vec::new(),
        }
    }

    /// Moves to the next step, or past the last one. Returns the effects to lift if that disables the fault.
    pub(crate) fn turn(&mut self, now: Time, step: Option<&str>) -> Vec<Hold<T>> {
        let during = &self.fault.during;
        let on = step.is_some_and(|step| during.is_empty() || during.iter().any(|id| id.0 == step));
        let (was_on, was_spent) = (self.on, self.is_spent());
        (self.on, self.left) = (on, self.fault.times);
        if on && (!was_on || was_spent) {
            self.plan(now);
        }
        if was_on && !on { std::mem::take(&mut self.holds) } else { Vec::new() }
    }

    /// Removes and returns the effects that have expired.
    pub(crate) fn over(&mut self, now: Time) -> Vec<Hold<T>> {
        let was_full = self.is_full();
        let (over, kept): (Vec<_>, Vec<_>) = self.holds.drain(..).partition(|hold| hold.ends <= now);
        self.holds = kept;
        if was_full && !self.is_full() {
            self.plan(now);
        }
        over
    }

    /// If an injection is due, returns the millisecond of the run for which it was planned.
    pub(crate) fn fires(&mut self, now: Time) -> Option<u64> {
        // Gaps are memoryless, so each branch may draw the time of the pending injection again.
        if self.branch != random::branch() {
            self.plan(now);
        }
        (self.due() <= now).then_some(self.next.0 / NANOS_PER_MILLI)
    }

    /// When it fires next.
    pub(crate) fn due(&self) -> Time {
        if self.on && !self.is_full() && !self.is_spent() { self.next } else { Time::NEVER }
    }

    /// Records an injection.
    pub(crate) fn count(&mut self) {
        self.fired += 1;
        self.left = self.left.map(|left| left.saturating_sub(1));
    }

    /// Decides when it fires next.
    pub(crate) fn plan(&mut self, now: Time) {
        self.branch = random::branch();
        let millis = match self.strikes.skip_to_next() {
            Next::Drawn => {
                let (_, mean_gap) = self.fault.act.aim();
                now.after(exponential(&mut self.gaps, mean_gap.duration())).0.div_ceil(NANOS_PER_MILLI)
            }
            Next::At(millis) => millis,
            Next::Never => u64::MAX,
        };
        self.next = Time(millis.saturating_mul(NANOS_PER_MILLI));
    }

    fn is_full(&self) -> bool {
        u64::try_from(self.holds.len()).unwrap_or(u64::MAX) >= self.fault.at_once
    }

    /// Whether it has fired as often as it may in this step.
    fn is_spent(&self) -> bool {
        self.left == Some(0)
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
