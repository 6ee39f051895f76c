//! Tracks the signs that another server is dead: failed probes, the operator's declaration, and other servers' reports.

use alloc::collections::{BTreeMap, BTreeSet};

use super::{PROBES_MIN, REPORTED_DEAD_MIN};
use crate::types::id::{PeerId, Role};
use crate::types::time::Time;

#[derive(Debug, Default)]
pub(super) struct FailureDetector {
    /// Consecutive failed probes.
    failures: BTreeMap<PeerId, u32>,
    /// Declared dead by this server's operator.
    declared: BTreeSet<PeerId>,
    /// Reported dead by another server, with the time from which the report counts unless a link comes up before.
    reported: BTreeMap<PeerId, Time>,
}

impl FailureDetector {
    pub(super) fn probes_failed(&mut self, server: PeerId, failures: u32) {
        self.failures.insert(server, failures);
    }

    pub(super) fn declare_dead(&mut self, server: PeerId) {
        self.declared.insert(server);
    }

    pub(super) fn report_dead(&mut self, server: PeerId, now: Time) {
        self.reported.entry(server).or_insert(now.after(REPORTED_DEAD_MIN));
    }

    /// Clears all suspicion of a server that has linked, so that a later outage does not count as its death.
    pub(super) fn linked(&mut self, server: &PeerId) {
        self.failures.remove(server);
        self.clear_suspicion(server);
    }

    pub(super) fn clear_suspicion(&mut self, server: &PeerId) {
        self.declared.remove(server);
        self.reported.remove(server);
    }

    pub(super) fn is_unreachable(&self, server: &PeerId) -> bool {
        self.failures.get(server).is_some_and(|failures| *failures >= PROBES_MIN)
    }

    pub(super) fn is_declared_dead(&self, server: &PeerId) -> bool {
        self.declared.contains(server)
    }

    /// Whether it is declared dead, or was reported dead long enough ago.
    pub(super) fn is_suspected(&self, server: &PeerId, now: Time) -> bool {
        self.is_declared_dead(server) || self.reported.get(server).is_some_and(|due| *due <= now)
    }

    pub(super) fn check_state(&self, links: &BTreeMap<PeerId, Role>) {
        assert!(
            !self.reported.keys().any(|server| links.contains_key(server)),
            "a linked server counts as reported dead"
        );
    }

    pub(super) fn reports_due(&self) -> impl Iterator<Item = Time> {
        self.reported.values().copied()
    }
}
