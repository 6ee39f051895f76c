//! Detects a suspension of the machine from its two monotonic clocks. An attacker could fake the other signs of one:
//! silence, and a jump of the wall clock.

use zipnet_core::types::time::Time;

use crate::host::{Host, SUSPENSION_MIN};

/// A reading of [`Host::now`] between two of [`Host::awake`], so that a process that is stopped while it reads the
/// clocks does not seem to have been suspended.
#[derive(Clone, Copy)]
pub(super) struct Clocks {
    awake_before: Time,
    now: Time,
    awake_after: Time,
}

impl Clocks {
    pub(super) fn read(host: &impl Host) -> Self {
        Self { awake_before: host.awake(), now: host.now(), awake_after: host.awake() }
    }

    pub(super) fn show_suspension_since(self, earlier: Self) -> bool {
        let awake_max = self.awake_after.since(earlier.awake_before);
        self.now.since(earlier.now).saturating_sub(awake_max) >= SUSPENSION_MIN
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample::at;

    #[test]
    fn a_stopped_process_is_not_suspended() {
        let clocks = |[before, now, after]: [u64; 3]| Clocks {
            awake_before: at(before),
            now: at(now),
            awake_after: at(after),
        };
        for (earlier, later, is_suspension) in [
            ([0, 5000, 0], [10, 6010, 10], true),
            ([0, 5000, 0], [10, 6009, 10], false),
            ([0, 0, 0], [9000, 9000, 9000], false),
            ([0, 0, 0], [0, 9000, 9000], false),
            ([0, 0, 9000], [9000, 9000, 9000], false),
        ] {
            assert_eq!(clocks(later).show_suspension_since(clocks(earlier)), is_suspension, "{later:?}");
        }
    }
}
