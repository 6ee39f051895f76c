//! Peer addresses that are kept beyond the expiry of their entries, and across restarts.

use std::collections::BTreeMap;

use zipnet_core::types::id::PeerId;
use zipnet_core::types::time::Time;

use super::written::Written;
use crate::connection::transport::Address;

/// How many addresses are kept after their entries have expired.
const SEEN_MAX: usize = 16;

#[derive(Debug, Default)]
pub(super) struct Remembered {
    /// Addresses saved by an earlier process. They are dialled, but imply no trust.
    pub(super) known: BTreeMap<PeerId, Address>,
    /// The last addresses seen in the address book. Entries expire during a long outage, and the bootstrap peers may be
    /// gone by then.
    pub(super) seen: Vec<Sighting>,
    /// The addresses saved for the next process.
    pub(super) file: Written<BTreeMap<PeerId, Address>>,
    /// When to check whether the file needs an update.
    pub(super) check_at: Time,
    /// The last update has failed.
    pub(super) is_unsaved: bool,
}

impl Remembered {
    pub(super) fn new(known: BTreeMap<PeerId, Address>) -> Self {
        let mut remembered = Self::default();
        remembered.see(&known, |_| false);
        Self { known, ..remembered }
    }

    /// Records the address book's current entries. A peer known only from gossip never evicts one that has been linked.
    pub(super) fn see(&mut self, listed: &BTreeMap<PeerId, Address>, is_linked: impl Fn(&PeerId) -> bool) {
        for (peer, address) in listed {
            let was_linked =
                is_linked(peer) || self.seen.iter().any(|seen| seen.peer == *peer && seen.was_linked);
            self.seen.retain(|seen| seen.peer != *peer && (seen.address != *address || !is_linked(peer)));
            let place = self.seen.partition_point(|seen| seen.was_linked && !was_linked);
            self.seen.insert(place, Sighting { peer: *peer, address: address.clone(), was_linked });
            self.seen.truncate(SEEN_MAX);
        }
    }

    /// Compares the sightings with those `before` [`Self::see`], if they are known.
    pub(super) fn check_state(
        &self,
        before: Option<&[Sighting]>,
        listed: &BTreeMap<PeerId, Address>,
        is_linked: impl Fn(&PeerId) -> bool,
    ) {
        let Some(before) = before else { return };
        assert!(
            self.known.is_empty() || !before.is_empty(),
            "the saved addresses are missing from the last seen addresses"
        );
        assert!(
            self.seen.len() <= SEEN_MAX,
            "{} addresses are remembered, above the limit of {SEEN_MAX}",
            self.seen.len()
        );
        assert!(
            self.seen.is_sorted_by_key(|seen| !seen.was_linked),
            "a linked peer's address would be evicted before an unlinked peer's"
        );
        let was_linked = |peer: PeerId| before.iter().any(|old| old.peer == peer && old.was_linked);
        let is_taken = |peer: PeerId, address: &Address| {
            listed.iter().any(|(other, place)| *other != peer && place == address && is_linked(other))
        };
        for (place, seen) in self.seen.iter().enumerate() {
            assert!(
                self.seen[..place].iter().all(|it| it.peer != seen.peer),
                "the address of {} is remembered twice",
                seen.peer
            );
            assert!(
                !seen.was_linked || is_linked(&seen.peer) || was_linked(seen.peer),
                "{} is remembered as linked although it never was",
                seen.peer
            );
            match listed.get(&seen.peer) {
                Some(address) => {
                    assert_eq!(seen.address, *address, "an outdated address of {} is remembered", seen.peer);
                    assert!(
                        seen.was_linked || !is_linked(&seen.peer),
                        "the link with {} is not remembered",
                        seen.peer
                    );
                }
                None => assert!(
                    !is_taken(seen.peer, &seen.address),
                    "the address remembered for {} belongs to another peer",
                    seen.peer
                ),
            }
        }
        if before.iter().filter(|old| !listed.contains_key(&old.peer)).count() + listed.len() > SEEN_MAX {
            return;
        }
        let find = |peer: PeerId| self.seen.iter().find(|seen| seen.peer == peer);
        for (peer, _) in listed.iter().filter(|(peer, address)| !is_taken(**peer, address)) {
            assert!(find(*peer).is_some(), "the listed address of {peer} is not remembered");
        }
        for old in before.iter().filter(|old| !is_taken(old.peer, &old.address)) {
            let has_moved = listed.get(&old.peer).is_some_and(|address| *address != old.address);
            let is_kept = find(old.peer).is_some_and(|seen| seen.was_linked || !old.was_linked);
            assert!(is_kept || has_moved, "{} or its link was forgotten although there was room", old.peer);
        }
    }

    pub(super) fn last_addresses(&self) -> impl Iterator<Item = (PeerId, &Address)> {
        self.seen.iter().map(|seen| (seen.peer, &seen.address))
    }
}

/// The last known address of a peer.
#[derive(Clone, Debug)]
pub(super) struct Sighting {
    peer: PeerId,
    address: Address,
    /// Whether this node has been linked with the peer.
    was_linked: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gossip_does_not_evict_a_peer_that_was_linked() {
        let at = |number: u8| (PeerId([number; 32]), Address("here:1".to_owned()));
        let peers =
            |remembered: &Remembered| Vec::from_iter(remembered.last_addresses().map(|(peer, _)| peer.0[0]));
        let mut remembered = Remembered::default();
        remembered.see(&[at(200)].into(), |_| true);
        remembered.see(&(0..100).map(at).collect(), |_| false);
        assert_eq!((peers(&remembered)[0], peers(&remembered).len()), (200, SEEN_MAX));
        remembered.see(&[at(201)].into(), |_| true);
        assert_eq!(peers(&remembered), [201], "a linked peer has taken over the address");
    }
}
