//! The invariants of a relay that only the simulator checks, because they visit the whole state.

use alloc::collections::BTreeMap;

use super::Relay;
use crate::checks::Checks;
use crate::types::id::{PeerId, Role};

impl<C: Checks> Relay<C> {
    /// Asserts that the state is consistent in itself and with the driver's links. No effect may be pending.
    ///
    /// # Panics
    /// If an invariant is broken.
    pub fn check_state(&self, linked: &BTreeMap<PeerId, Role>) {
        if self.stopped {
            return;
        }
        let with = |role: Role| linked.iter().filter(move |(_, it)| **it == role).map(|(peer, _)| peer);
        assert!(
            self.clients.keys().eq(with(Role::Client)),
            "the tracked clients differ from the linked clients"
        );
        assert!(
            self.uplinks.keys().eq(with(Role::Aggregator)),
            "the tracked aggregators differ from the linked aggregators"
        );
        assert_ne!(
            self.orphaned_at.is_some(),
            self.aggregator().is_some(),
            "the relay times an outage although it has an aggregator, or the reverse"
        );
        assert_eq!(
            self.delegation.is_some(),
            self.current.is_some(),
            "the relay has a delegation without a live round, or the reverse"
        );
        assert!(
            self.header().is_none_or(|it| Some(it.log) == self.log()),
            "the relay's records and its header are from different logs"
        );
        self.check_state_of_clients();
        self.current.iter().for_each(|current| current.check_state(self.config.params, self.now));
        self.outcomes.records.check_state(self.log(), self.now, self.config.resend);
        self.countersignatures.check_state(linked);
    }
}
