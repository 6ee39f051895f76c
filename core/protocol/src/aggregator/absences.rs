//! Registered clients that are not linked, and since when. They expire in that order.

use alloc::collections::{BTreeMap, BTreeSet};

use crate::types::id::PeerId;
use crate::types::time::Time;

#[derive(Debug, Default)]
pub(super) struct Absences {
    by_client: BTreeMap<PeerId, Time>,
    by_time: BTreeSet<(Time, PeerId)>,
}

impl Absences {
    /// A client that is already absent keeps its time.
    pub(super) fn insert(&mut self, client: PeerId, now: Time) {
        self.by_time.insert((*self.by_client.entry(client).or_insert(now), client));
    }

    pub(super) fn remove(&mut self, client: &PeerId) {
        if let Some(since) = self.by_client.remove(client) {
            self.by_time.remove(&(since, *client));
        }
    }

    pub(super) fn retain(&mut self, keep: impl Fn(&PeerId) -> bool) {
        self.by_client.retain(|client, _| keep(client));
        self.by_time.retain(|(_, client)| keep(client));
    }

    pub(super) fn oldest_first(&self) -> impl Iterator<Item = &(Time, PeerId)> {
        self.by_time.iter()
    }

    pub(super) fn check(&self) {
        assert_eq!(
            self.by_client.len(),
            self.by_time.len(),
            "the two indexes of absent clients differ in length"
        );
    }

    pub(super) fn check_state(&self) {
        let agree = self.by_time.iter().all(|(since, client)| self.by_client.get(client) == Some(since));
        assert!(agree, "the two indexes of absent clients differ");
    }

    #[cfg(test)]
    pub(super) fn corrupt_index(&mut self) {
        self.by_time.clear();
    }
}
