//! The timeouts of the final checks.

use core::time::Duration;

use zipnet_facts::variable;

use crate::site::cast::Cast;
use crate::site::effective::Effective;

/// A timeout that grows with the round period.
#[derive(Clone, Copy)]
pub(super) struct Timeout {
    least: Duration,
    periods: u32,
}

impl Timeout {
    pub(super) const fn new(least_seconds: u64, periods: u32) -> Self {
        Self { least: Duration::from_secs(least_seconds), periods }
    }

    /// Its length with the longest round period and the slowest cadence of any node.
    pub(super) fn duration(self, cast: &Cast) -> Duration {
        let values = |name| cast.all().map(move |(node, _)| Effective::of(cast.settings(node), name));
        let period = values(variable::ROUND_PERIOD).filter_map(Effective::time).max().unwrap_or_default();
        let cadence = values(variable::CADENCE).filter_map(Effective::number).max().unwrap_or(1);

        let skipped_rounds = cadence.saturating_sub(1).saturating_mul(3);
        self.least.max(period.saturating_mul(self.periods.saturating_add(skipped_rounds)))
    }
}
