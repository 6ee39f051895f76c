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
        assert_eq!(
            self.precious, *members,
            "the peers that the address book protects from eviction differ from the members"
        );
        let interval = self.lifetime / INTERVALS_MAX;
        let mut oldest = None;
        for (peer, Kept { entry, since, vouched, from }) in &self.kept {
            assert_eq!(
                (entry.peer, entry.instance),
                (*peer, self.instance),
                "an address entry is stored under the wrong peer or instance"
            );
            assert!(
                entry.role != Role::Client && entry.within_limits(),
                "the stored address entry of {peer} is invalid"
            );
            assert!(!self.is_news(entry), "the stored address entry of {peer} would be verified again");
            assert!(
                *vouched || !members.contains(peer),
                "the address entry of member {peer} is not vouched for"
            );
            assert!(
                *vouched || accepts_hearsay || from == peer,
                "the unvouched address entry of {peer} was accepted from another peer, {from}"
            );
            assert_eq!(
                self.is_renewal(entry),
                *vouched,
                "the address entry of {peer} counts as forwarded but is not vouched for, or the reverse"
            );
            if *peer == self.own {
                assert!(
                    now.since(*since) <= interval,
                    "the own address entry was not renewed within {interval:?}"
                );
            } else if *vouched {
                oldest = oldest.max(Some(now.since(*since)));
            }
        }
        let unvouched = self.kept.values().filter(|kept| !kept.vouched).count();
        assert!(
            unvouched <= STRANGERS_MAX,
            "the address book has {unvouched} unvouched entries, above the limit of {STRANGERS_MAX}"
        );
        if self.is_current(now) {
            assert!(
                oldest.is_some_and(|age| age <= interval * 2),
                "the address book counts as current, but its oldest vouched entry has age {oldest:?}"
            );
        } else {
            assert!(
                oldest.is_none_or(|age| age >= interval),
                "the address book counts as outdated, but its oldest vouched entry has age {oldest:?}"
            );
        }
    }

    pub(crate) fn check_state_after_expiry(&self, now: Time) {
        assert!(
            self.kept.values().all(|kept| now.since(kept.since) < self.lifetime),
            "the address book holds an entry older than {:?}",
            self.lifetime
        );
        assert!(
            self.newer_than(&self.digest()).len() <= self.kept.len().saturating_sub(DIGEST_LEN_MAX),
            "a peer with an identical address book would be sent entries"
        );
        let vouched = self.kept.values().filter(|kept| kept.vouched).count();
        assert_eq!(
            self.newer_than(&[]).len(),
            vouched,
            "a peer with an empty address book would not be sent exactly the vouched entries"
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
        assert!(
            old.is_none() || self.kept.len() == before.len,
            "updating the address entry of {} evicted another entry",
            entry.peer
        );
        let is_vouched = |kept: Option<&Kept>| kept.is_some_and(|kept| kept.vouched);
        let is_held = new.is_some_and(|kept| kept.entry == *entry);
        if is_held && source.vouches || is_vouched(old) {
            assert!(
                is_vouched(new),
                "{} is not vouched for although a trusted peer introduced it",
                entry.peer
            );
        } else if !self.precious.contains(&entry.peer) {
            assert!(!is_vouched(new), "{} is vouched for although no trusted peer introduced it", entry.peer);
        }
        if let Some(old) = old.filter(|old| old.entry.sequence >= entry.sequence || entry.peer == self.own) {
            let is_same = |new: &Kept| (&new.entry, new.since) == (&old.entry, old.since);
            assert!(
                new.is_some_and(is_same),
                "a replayed address entry of {} replaced or renewed the stored one",
                entry.peer
            );
        }
        for (peer, evicted) in before.kept.iter().filter(|(peer, _)| !self.kept.contains_key(peer)) {
            assert!(
                old.is_none() && is_held,
                "the address entry of {peer} was evicted although no entry was added"
            );
            assert!(
                *peer != self.own && !self.precious.contains(peer),
                "the protected address entry of {peer} was evicted"
            );
            assert!(
                is_vouched(new) || !evicted.vouched,
                "an unvouched address entry evicted the vouched entry of {peer}"
            );
            let unvouched = before.kept.values().filter(|kept| !kept.vouched).count();
            let is_full = before.kept.len() == BOOK_LEN_MAX || !is_vouched(new) && unvouched == STRANGERS_MAX;
            assert!(is_full, "the address entry of {peer} was evicted although there was room");
        }
    }
}
