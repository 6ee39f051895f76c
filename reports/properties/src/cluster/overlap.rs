//! Decides whether disturbances overlap: faults, ends of processes, Byzantine nodes and operators' changes.
//!
//! A node learns of each disturbance late and in its own order, so any of several causes is a fair diagnosis until all have
//! healed. A false "ready" is never fair, and no rule about one asks this module.

use core::time::Duration;

use zipnet_core::types::time::Time;

use super::grace;
use crate::observation::{Fault, Request, Seen, Setting};

/// One action on several nodes, or one cut between them, is observed several times within this time.
const SAME_DISTURBANCE: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) struct Overlap {
    /// When the first disturbance since the last healing began.
    first_at: Option<Time>,
    has_second: bool,
    /// When a disturbance last began or ended.
    changed_at: Time,
}

impl Overlap {
    /// `has_fault` says whether a fault was active before this observation.
    pub(super) fn see(&mut self, now: Time, seen: Seen<'_>, has_fault: bool) {
        match seen {
            Seen::Fault(Fault::Changed { over: false })
            | Seen::Fault(Fault::SignaturesDelayed { over: false })
            | Seen::Killed
            | Seen::Exited { .. }
            | Seen::Fault(Fault::Deviates)
            | Seen::Setting(Setting::AllowedClients(_) | Setting::MaxAbsent(_))
            | Seen::Request(Request::Approve(_))
            | Seen::Request(Request::Statement(_)) => self.begin(now, has_fault),
            Seen::Fault(Fault::Changed { over: true })
            | Seen::Fault(Fault::SignaturesDelayed { over: true })
            | Seen::Started(_) => {
                self.forget_if_healed(now, has_fault);
                self.changed_at = now;
            }
            _ => {}
        }
    }

    pub(super) fn is_active(&self, now: Time, has_fault: bool) -> bool {
        self.has_second && !self.is_healed(now, has_fault)
    }

    fn begin(&mut self, now: Time, has_fault: bool) {
        self.forget_if_healed(now, has_fault);
        let first_at = *self.first_at.get_or_insert(now);
        self.has_second |= now.since(first_at) > SAME_DISTURBANCE;
        self.changed_at = now;
    }

    fn forget_if_healed(&mut self, now: Time, has_fault: bool) {
        if self.is_healed(now, has_fault) {
            *self = Self::default();
        }
    }

    fn is_healed(&self, now: Time, has_fault: bool) -> bool {
        !has_fault && now.since(self.changed_at) >= grace::HEALING
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_second_disturbance_before_healing_is_an_overlap() {
        let at = |millis| Time::default().after(Duration::from_millis(millis));
        for (second_ms, overlaps) in [(1_500, false), (5_000, true), (60_000, false)] {
            let mut overlap = Overlap::default();
            overlap.see(at(1_000), Seen::Killed, false);
            overlap.see(at(second_ms), Seen::Killed, false);

            let healed = at(second_ms).after(grace::HEALING);
            assert_eq!(overlap.is_active(at(second_ms), false), overlaps, "{second_ms}");
            assert_eq!(overlap.is_active(healed, true), overlaps, "a fault goes on");
            assert!(!overlap.is_active(healed, false));
        }
    }
}
