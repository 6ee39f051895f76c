//! The invariants of the address book. Only the simulator checks them.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::types::id::{PeerId, Role};
use zipnet_core::types::time::Time;

use super::{BOOK_LEN_MAX, DIGEST_LEN_MAX, INTERVALS_MAX, Kept, PeerBook, PeerEntry, STRANGERS_MAX, Source};

/// The entries that a received one may change, and the size of the book.
pub(crate) struct Before {
    kept: BTreeMap<PeerId, Kept>,
    len: usize,
}

impl PeerBook {
    pub(crate) fn check_state(&self, now: Time, members: &BTreeSet<PeerId>, accepts_hearsay: bool) {
        assert_eq!(self.precious, *members, "the book protects other peers than the members");
        let interval = self.lifetime / INTERVALS_MAX;
        let mut oldest = None;
        for (peer, Kept { entry, since, vouched, from }) in &self.kept {
            assert_eq!(
                (entry.peer, entry.instance),
                (*peer, self.instance),
                "an entry is in the wrong place"
            );
            assert!(entry.role != Role::Client && entry.within_limits(), "an invalid entry is kept");
            assert!(!self.is_news(entry), "a known entry would be verified again");
            assert!(*vouched || !members.contains(peer), "a member's entry is not vouched for");
            assert!(*vouched || accepts_hearsay || from == peer, "hearsay is kept");
            assert_eq!(self.is_renewal(entry), *vouched, "exactly the vouched entries have been forwarded");
            if *peer == self.own {
                assert!(now.since(*since) <= interval, "the own entry was not renewed");
            } else if *vouched {
                oldest = oldest.max(Some(now.since(*since)));
            }
        }
        let unvouched = self.kept.values().filter(|kept| !kept.vouched).count();
        assert!(unvouched <= STRANGERS_MAX, "too many unvouched entries are kept");
        if self.is_current(now) {
            assert!(oldest.is_some_and(|age| age <= interval * 2), "a missed renewal goes unnoticed");
        } else {
            assert!(oldest.is_none_or(|age| age >= interval), "a renewal is missed before it is due");
        }
    }

    pub(crate) fn check_state_after_expiry(&self, now: Time) {
        assert!(
            self.kept.values().all(|kept| now.since(kept.since) < self.lifetime),
            "an expired entry is kept"
        );
        assert!(
            self.newer_than(&self.digest()).len() <= self.kept.len().saturating_sub(DIGEST_LEN_MAX),
            "a peer with the same book would get entries"
        );
        let vouched = self.kept.values().filter(|kept| kept.vouched).count();
        assert_eq!(
            self.newer_than(&[]).len(),
            vouched,
            "a new peer would not get exactly the vouched entries"
        );
    }

    /// Only the entry of an unknown peer may evict another, so only then is the whole book copied.
    pub(crate) fn before(&self, entry: &PeerEntry) -> Before {
        let known = self.kept.get(&entry.peer).map(|kept| [(entry.peer, kept.clone())].into());
        Before { kept: known.unwrap_or_else(|| self.kept.clone()), len: self.kept.len() }
    }

    /// Compares the book with its state `before` an entry arrived, if that is known.
    pub(crate) fn check_state_after_entry(&self, before: Option<&Before>, entry: &PeerEntry, source: Source) {
        let Some(before) = before else { return };
        let (old, new) = (before.kept.get(&entry.peer), self.kept.get(&entry.peer));
        assert!(old.is_none() || self.kept.len() == before.len, "a known peer's entry has evicted another");
        let is_vouched = |kept: Option<&Kept>| kept.is_some_and(|kept| kept.vouched);
        let is_held = new.is_some_and(|kept| kept.entry == *entry);
        if is_held && source.vouches || is_vouched(old) {
            assert!(is_vouched(new), "a peer that a trusted one has introduced is not vouched for");
        } else if !self.precious.contains(&entry.peer) {
            assert!(!is_vouched(new), "a peer that no trusted one has introduced is vouched for");
        }
        if let Some(old) = old.filter(|old| old.entry.sequence >= entry.sequence || entry.peer == self.own) {
            let is_same = |new: &Kept| (&new.entry, new.since) == (&old.entry, old.since);
            assert!(new.is_some_and(is_same), "a replayed entry has replaced or renewed the known one");
        }
        for (peer, evicted) in before.kept.iter().filter(|(peer, _)| !self.kept.contains_key(peer)) {
            assert!(old.is_none() && is_held, "an entry was evicted without a successor");
            assert!(*peer != self.own && !self.precious.contains(peer), "a member's entry was evicted");
            assert!(is_vouched(new) || !evicted.vouched, "an unvouched entry has evicted a vouched one");
            let unvouched = before.kept.values().filter(|kept| !kept.vouched).count();
            let is_full = before.kept.len() == BOOK_LEN_MAX || !is_vouched(new) && unvouched == STRANGERS_MAX;
            assert!(is_full, "an entry was evicted although there was room");
        }
    }
}
