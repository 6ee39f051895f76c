//! A server's seat in its committee: with which disk, in which log, and what it has told the others of it.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::id::{LogId, PeerId, RaftId, StoreId};
use zipnet_core::time::Time;

use super::astray::Founding;
use super::membership::Strangers;
use super::reach::Reach;
use crate::admit::YIELDS_MAX;

/// Of no use on other roles, which leave it as it begins.
#[derive(Debug, Default)]
pub(super) struct Seat {
    /// Its disk.
    pub(super) store: Option<StoreId>,
    /// It was told to start a log, and yields to no other.
    pub(super) steadfast: bool,
    /// How many logs without records this process has given up.
    pub(super) yields: u32,
    /// How many voters the first round of a log waits for.
    pub(super) first_voters: usize,
    /// The log that it may found with others, as long as it has none.
    pub(super) founding: Founding,
    /// When those with whom it was founded were linked last.
    pub(super) founders_seen: BTreeMap<RaftId, Time>,
    /// Who leads, as the machine was told last.
    pub(super) leader: Option<PeerId>,
    /// Since when.
    pub(super) led_since: Time,
    /// A change of membership is under way.
    pub(super) changing: bool,
    /// The voters that linked servers were told last, and the entry that made them so.
    pub(super) told_voters: (Option<u64>, BTreeSet<RaftId>),
    pub(super) reach: Reach,
    pub(super) strangers: Strangers,
    /// What was read back from the disk was reported.
    pub(super) restored: bool,
    /// Voters that the operator does not allow.
    pub(super) unlisted: BTreeSet<PeerId>,
    /// The last server with records of another log that was met: who, which log, when.
    pub(super) other_log: Option<(PeerId, LogId, Time)>,
}

impl Seat {
    /// What holds between any two happenings.
    pub(super) fn check(&self, now: Time, me: PeerId) {
        assert!(self.yields <= YIELDS_MAX, "more logs were given up than may be");
        assert!(!self.steadfast || self.yields == 0, "a server that yields to no other log has yielded");
        assert!(self.led_since <= now, "the present leader leads from a later moment on");
        assert!(!self.unlisted.contains(&me), "a server misses itself on its own list");
        assert!(
            self.other_log.is_none_or(|(peer, ..)| peer != me),
            "a server has met its own log as another one"
        );
        self.founding.check(now, self.store.map(|store| RaftId { peer: me, store }));
        self.reach.check(now, me);
    }
}
