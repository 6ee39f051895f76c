//! Caches the pair keys of one round key, so that each costs one key agreement.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use super::SHARE_MIN;
use crate::crypto::key::RoundSecret;
use crate::crypto::pad::{PadParty, PairKey};
use crate::types::id::GroupId;
use crate::wire::registry::ClientRegistry;

/// The capacity of the pair key cache: twice the largest client registry.
const PAIRS_MAX: usize = 2 << 18;

/// A pair key is wiped after this many partials or envelopes were made without it, unless its client is registered.
const KEEP_ROUNDS: u64 = 16;

/// A cache of one group's pair keys by the other party, each with the number of the last job that used it.
#[derive(Debug, Default)]
pub(super) struct Pairs {
    group: GroupId,
    keys: BTreeMap<PadParty, (PairKey, u64)>,
    job: u64,
    /// No key was last used before this job, so most jobs need not search for stale keys.
    oldest_use: u64,
}

/// The cached pair keys of some parties. They are used in place, because moving them out would leave copies in freed
/// memory.
#[derive(Debug, Default)]
pub(super) struct Lookup {
    /// Each party's pair key, if it is cached.
    pub(super) keys: Vec<Option<PairKey>>,
    /// The parties without one, in the same order.
    pub(super) missing: Vec<PadParty>,
}

impl Lookup {
    fn of(parties: &[PadParty], mut find: impl FnMut(&PadParty) -> Option<PairKey>) -> Self {
        let mut keys = Vec::with_capacity(parties.len());
        let mut missing = Vec::new();
        for party in parties {
            let key = find(party);
            if key.is_none() {
                missing.push(*party);
            }
            keys.push(key);
        }
        Self { keys, missing }
    }
}

impl Pairs {
    /// Starts a job. A different group empties the cache, and a job that `uses` keys for pads ages the entries.
    fn turn(&mut self, group: GroupId, uses: bool) {
        if self.group != group {
            *self = Self { group, ..Self::default() };
        }
        if uses {
            self.job = self.job.saturating_add(1);
        }
    }

    /// Wipes the stale entries. One that `is_needed` starts to age again.
    fn wipe(&mut self, is_needed: impl Fn(&PadParty) -> bool) {
        let job = self.job;
        if job.saturating_sub(self.oldest_use) < KEEP_ROUNDS {
            return;
        }

        let mut oldest_use = job;
        self.keys.retain(|end, (_, used)| {
            if job.saturating_sub(*used) >= KEEP_ROUNDS {
                if !is_needed(end) {
                    return false;
                }
                *used = job.saturating_sub(1);
            }
            oldest_use = oldest_use.min(*used);
            true
        });
        self.oldest_use = oldest_use;
    }

    pub(super) fn has(&self, end: &PadParty) -> bool {
        self.keys.contains_key(end)
    }

    /// The parties without a cached pair key, in at most `threads` lookups.
    pub(super) fn unknown(&mut self, group: GroupId, ends: &[PadParty], threads: usize) -> Vec<Lookup> {
        self.turn(group, false);
        let unknown: Vec<_> = ends.iter().copied().filter(|end| !self.has(end)).collect();
        split(&unknown, threads).map(|ends| Lookup::of(ends, |_| None)).collect()
    }

    /// Looks up each party's cached pair key for a partial over this registry, in at most `threads` lookups, then wipes
    /// the stale entries. Sorted input takes a single pass.
    pub(super) fn known(
        &mut self,
        group: GroupId,
        ends: &[PadParty],
        threads: usize,
        registry: &ClientRegistry,
    ) -> Vec<Lookup> {
        self.turn(group, true);
        let job = self.job;
        let take = |(pair, used): &mut (PairKey, u64)| {
            *used = job;
            pair.clone()
        };

        let parts = split(ends, threads);
        let lookups = if ends.is_sorted() {
            let mut keys = self.keys.iter_mut().peekable();
            let mut find = |end: &PadParty| {
                loop {
                    // Equality is tested first, because it is cheaper and the usual case.
                    if let Some((_, kept)) = keys.next_if(|(key, _)| *key == end) {
                        return Some(take(kept));
                    }
                    keys.next_if(|(key, _)| *key < end)?;
                }
            };
            parts.map(|ends| Lookup::of(ends, &mut find)).collect()
        } else {
            parts.map(|ends| Lookup::of(ends, |end| self.keys.get_mut(end).map(take))).collect()
        };

        self.wipe(|end| registry.get(&end.peer).is_some_and(|it| it.round_key == end.round_key));
        lookups
    }

    /// Asserts that a job has found every cached key that it needs, and that only those count as used.
    pub(super) fn check_state_of_lookup(&self, ends: &[PadParty], lookups: &[Lookup]) {
        let mut missed = lookups.iter().flat_map(|lookup| &lookup.missing);
        assert!(missed.all(|end| !self.keys.contains_key(end)), "a cached pair key is derived again");
        let keys = lookups.iter().flat_map(|lookup| &lookup.keys);
        self.check_state(ends.iter().zip(keys).filter(|(_, key)| key.is_some()).map(|(end, _)| *end));
    }

    /// Asserts that the last job has used the keys of exactly these parties, and that no stale key is left.
    pub(super) fn check_state(&self, parties: impl Iterator<Item = PadParty>) {
        let age = |used: &u64| self.job.saturating_sub(*used);
        assert!(self.keys.values().all(|(_, used)| age(used) < KEEP_ROUNDS), "a stale pair key is not wiped");
        let used = self.keys.iter().filter(|(_, (_, used))| age(used) == 0).map(|(end, _)| *end);
        assert!(
            used.eq(parties.collect::<BTreeSet<_>>()),
            "the pair keys marked as used differ from the job's parties"
        );
    }

    /// Caches pair keys that a share derived.
    pub(super) fn add(&mut self, group: GroupId, fresh: Vec<(PadParty, PairKey)>) {
        if self.group == group {
            let job = self.job;
            self.keys.extend(fresh.into_iter().map(|(end, pair)| (end, (pair, job))));
            // Entries age only when a partial is made, so clients that keep changing keys could otherwise exhaust the
            // memory. An evicted key is derived again when it is needed.
            while self.keys.len() > PAIRS_MAX {
                self.keys.pop_first();
            }
        }
    }

    /// Returns each party's pair key in order, deriving the missing ones, then wipes the stale entries. `None` if a
    /// party's round key has small order.
    pub(super) fn with(
        &mut self,
        secret: &RoundSecret,
        group: GroupId,
        ends: impl Iterator<Item = PadParty>,
        derive: impl Fn(&[u8; 32], &PadParty) -> PairKey,
    ) -> Option<Vec<PairKey>> {
        self.turn(group, true);
        let job = self.job;
        let mut pairs = Vec::with_capacity(ends.size_hint().0);
        for end in ends {
            if let Some((pair, used)) = self.keys.get_mut(&end) {
                *used = job;
                pairs.push(pair.clone());
            } else {
                let pair = derive(&*secret.agree(&end.round_key)?, &end);
                self.keys.insert(end, (pair.clone(), job));
                pairs.push(pair);
            }
        }
        self.wipe(|_| false);
        Some(pairs)
    }
}

/// Splits the parties of a job among at most `threads` shares.
fn split(ends: &[PadParty], threads: usize) -> impl Iterator<Item = &[PadParty]> {
    ends.chunks(ends.len().div_ceil(threads.max(1)).max(SHARE_MIN))
}

#[cfg(test)]
mod tests {
    use core::cell::Cell;

    use super::*;
    use crate::committee::tests::cast::Cast;
    use crate::crypto::key::PublicKey;
    use crate::crypto::pad::pair_key;
    use crate::types::id::{Counter, PeerId};

    #[test]
    fn clients_that_come_with_new_keys_without_end_fill_no_memory() {
        let end = |number: u64| {
            let mut peer = PeerId::default();
            peer.0[..8].copy_from_slice(&number.to_be_bytes());
            PadParty { peer, round_key: PublicKey([9; 32]) }
        };
        let me = PadParty { peer: PeerId([1; 32]), round_key: PublicKey([8; 32]) };
        let pair = pair_key(&[7; 32], &end(0), &me, &GroupId::default());
        let mut pairs = Pairs::default();
        let batch = 131_072;
        for turn in 0..5 {
            let fresh = (0..batch).map(|number| (end(turn * batch + number), pair.clone()));
            pairs.add(GroupId::default(), fresh.collect());
            assert!(pairs.keys.len() <= 524_288, "in turn {turn}");
        }
        assert!(pairs.keys.contains_key(&end(5 * batch - 1)), "the newest are there");
    }

    #[test]
    fn a_server_wipes_the_pair_key_of_a_replaced_or_removed_client_key_after_16_partials() {
        let (cast, group, mut registry) = (Cast::new(), GroupId::default(), ClientRegistry::new());
        registry.apply(core::slice::from_ref(&cast.clients[0].bundle), &[], Counter(1));
        let [absent, removed] = [0, 1].map(|client| PadParty::from(&cast.clients[client].bundle));
        let parties = [absent, removed, PadParty { round_key: PublicKey([9; 32]), ..absent }];
        let mut pairs = Pairs::default();
        pairs.add(group, parties.map(|it| (it, pair_key(&[7; 32], &it, &it, &group))).into());
        for partials in 1..=40 {
            assert!(pairs.unknown(group, &[absent], 1).is_empty());
            pairs.known(group, &[], 1, &registry);
            assert_eq!(parties.map(|it| pairs.has(&it)), [true, partials < 16, partials < 16], "{partials}");
        }
    }

    #[test]
    fn a_client_derives_a_pair_key_once_and_wipes_it_after_16_envelopes_without_it() {
        let (secret, group, derived) = (RoundSecret::from_seed(&[1; 32]), GroupId::default(), Cell::new(0));
        let [stays, leaves] =
            [1, 2].map(|it| PadParty { peer: PeerId([it; 32]), round_key: secret.public() });
        let derive = |shared: &[u8; 32], server: &PadParty| {
            derived.set(derived.get() + 1);
            pair_key(shared, server, server, &group)
        };
        let mut pairs = Pairs::default();
        pairs.with(&secret, group, [stays, leaves].into_iter(), derive);
        for envelopes in 1..=20 {
            pairs.with(&secret, group, [stays].into_iter(), derive);
            assert_eq!((derived.get(), pairs.has(&leaves)), (2, envelopes < 16), "{envelopes}");
        }
    }
}
