//! The connections whose peer has not identified itself, and the rule by which a new one takes the place of another.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::types::time::Time;

use super::Full;
use crate::connection::transport::Origin;

/// How long a peer that has begun its handshake keeps its place. Without it, a crowd of honest peers would evict each other.
pub const PATIENCE: Duration = Duration::from_secs(1);

/// Connections keyed by an increasing number, with a limit on all of them and one on those of each origin.
///
/// At either limit, a new connection evicts one of those that the limit counts: the oldest that is still
/// [silent](Progress::Silent), or else the oldest of all, once that has had its [`PATIENCE`].
#[derive(Clone, Debug)]
pub struct PendingHandshakes {
    waiting: BTreeMap<u64, Pending>,
    all: EvictionOrder,
    origins: BTreeMap<Origin, EvictionOrder>,
    most: usize,
    origin_max: usize,
}

/// How far a peer has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Progress {
    /// It has opened a TCP connection, and has not sent a whole first message.
    Silent,
    /// It has begun its handshake.
    Begun,
}

/// How many connections a node's limits have cost.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TurnedAway {
    /// The new ones for which there was no room.
    pub refused: u64,
    /// Those that were closed to make room.
    pub evicted: u64,
}

/// The first is evicted first.
type EvictionOrder = BTreeSet<(Progress, u64)>;

#[derive(Clone, Copy, Debug)]
struct Pending {
    since: Time,
    origin: Option<Origin>,
    progress: Progress,
}

impl PendingHandshakes {
    /// Sets the total limit and the limit per origin.
    #[must_use]
    pub const fn new(most: usize, origin_max: usize) -> Self {
        Self { waiting: BTreeMap::new(), all: BTreeSet::new(), origins: BTreeMap::new(), most, origin_max }
    }

    /// Adds a handshake. Returns the number of the one that was evicted for it, if any.
    ///
    /// # Errors
    /// If there is no room.
    pub fn enter(
        &mut self,
        now: Time,
        number: u64,
        origin: Option<Origin>,
        progress: Progress,
    ) -> Result<Option<u64>, Full> {
        let neighbors = origin.and_then(|origin| self.origins.get(&origin));
        let evicted = match neighbors {
            Some(neighbors) if neighbors.len() >= self.origin_max => {
                Some(self.evictable(now, neighbors).ok_or(Full::Address)?)
            }
            _ if self.all.len() >= self.most => {
                Some(self.evictable(now, &self.all).ok_or(Full::PendingHandshakes)?)
            }
            _ => None,
        };

        if let Some(evicted) = evicted {
            self.leave(evicted);
        }
        self.insert(number, Pending { since: now, origin, progress });
        Ok(evicted)
    }

    /// Notes that a silent peer has begun its handshake.
    pub fn begin(&mut self, number: u64) {
        if let Some(pending) = self.remove(number) {
            self.insert(number, Pending { progress: Progress::Begun, ..pending });
        }
    }

    /// Removes a handshake, if it is pending.
    pub fn leave(&mut self, number: u64) {
        self.remove(number);
    }

    /// The number of pending handshakes.
    #[must_use]
    pub fn len(&self) -> usize {
        self.waiting.len()
    }

    /// Whether no handshake is pending.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Asserts that exactly these handshakes are pending, in ascending order.
    pub(super) fn check_state(&self, expected: &[(u64, Option<Origin>)]) {
        let waiting = self.waiting.iter().map(|(number, pending)| (*number, pending.origin));
        assert!(waiting.eq(expected.iter().copied()), "the pending handshakes are miscounted");

        let mut rebuilt = Self::new(self.most, self.origin_max);
        for (number, pending) in &self.waiting {
            rebuilt.insert(*number, *pending);
        }
        assert_eq!(
            (&self.all, &self.origins),
            (&rebuilt.all, &rebuilt.origins),
            "the order of eviction is outdated"
        );
    }

    fn evictable(&self, now: Time, competitors: &EvictionOrder) -> Option<u64> {
        let (progress, number) = *competitors.first()?;
        let is_slow = self.waiting[&number].since.after(PATIENCE) <= now;
        (progress == Progress::Silent || is_slow).then_some(number)
    }

    fn insert(&mut self, number: u64, pending: Pending) {
        self.waiting.insert(number, pending);
        self.all.insert((pending.progress, number));
        if let Some(origin) = pending.origin {
            self.origins.entry(origin).or_default().insert((pending.progress, number));
        }
    }

    fn remove(&mut self, number: u64) -> Option<Pending> {
        let pending = self.waiting.remove(&number)?;
        self.all.remove(&(pending.progress, number));
        if let Some(origin) = pending.origin
            && let Some(neighbors) = self.origins.get_mut(&origin)
        {
            neighbors.remove(&(pending.progress, number));
            if neighbors.is_empty() {
                self.origins.remove(&origin);
            }
        }
        Some(pending)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample::at;

    type OriginOf = fn(u8) -> Option<Origin>;

    fn origin(number: u8) -> Option<Origin> {
        Some(Origin::of([10, 0, 0, number].into()))
    }

    /// Each limit, with the origin that makes a connection count against it.
    const LIMITS: [(usize, usize, OriginOf, Full); 2] =
        [(3, 9, origin, Full::PendingHandshakes), (9, 3, |_| origin(1), Full::Address)];

    #[test]
    fn at_either_limit_the_oldest_is_evicted_once_it_is_slow() {
        for (most, origin_max, origin, full) in LIMITS {
            let mut pending = PendingHandshakes::new(most, origin_max);
            let mut enter =
                |now, number: u8| pending.enter(at(now), number.into(), origin(number), Progress::Begun);
            for number in 1..=3 {
                assert_eq!(enter(0, number), Ok(None));
            }
            assert_eq!(enter(999, 4), Err(full));
            assert_eq!(enter(1_000, 5), Ok(Some(1)));
        }
    }

    #[test]
    fn no_number_of_silent_connections_evicts_a_handshake() {
        for (most, origin_max, origin, _) in LIMITS {
            let mut pending = PendingHandshakes::new(most, origin_max);
            for number in 1..=3 {
                pending.enter(at(0), number.into(), origin(number), Progress::Silent).unwrap();
            }
            pending.begin(1);
            assert_eq!(pending.enter(at(0), 4, origin(4), Progress::Begun), Ok(Some(2)));

            for number in 5..=200 {
                let evicted = pending.enter(
                    at(u64::from(number) * 50),
                    number.into(),
                    origin(number),
                    Progress::Silent,
                );
                assert!(matches!(evicted, Ok(Some(3 | 5..))), "{evicted:?}");
            }
            pending.check_state(&[(1, origin(1)), (4, origin(4)), (200, origin(200))]);
        }
    }

    #[test]
    fn a_full_origin_evicts_only_its_own() {
        let mut pending = PendingHandshakes::new(2, 1);
        pending.enter(at(0), 1, origin(1), Progress::Silent).unwrap();
        pending.enter(at(0), 2, origin(2), Progress::Silent).unwrap();
        assert_eq!(pending.enter(at(0), 3, origin(2), Progress::Silent), Ok(Some(2)));
    }
}
