//! Pings the aggregators of a server that lists standbys. The link of a dead peer stays open for ten seconds or more,
//! which is too long to wait for a failover.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::checks::Checks;
use zipnet_core::server::Input;
use zipnet_core::types::id::PeerId;
use zipnet_link::connection::admit::ConnectionId;
use zipnet_link::connection::frame::Frame;
use zipnet_link::host::lock;

use super::ServerDriver;
use crate::event::Observer;
use crate::host::Node;

/// The nonce of these pings.
pub(super) const HEARTBEAT: u64 = u64::from_be_bytes(*b"standby?");

/// How many housekeeping intervals have passed on each link since its last answer.
#[derive(Debug, Default)]
pub(super) struct Heartbeats(BTreeMap<ConnectionId, u64>);

/// Unanswered pings back off exponentially. A paused peer reads them all at once, and must stay within its rate limit.
const fn is_due(intervals: u64) -> bool {
    intervals < 4 || intervals.is_power_of_two()
}

impl<W: Observer, C: Checks> ServerDriver<W, C> {
    pub(super) fn send_heartbeats(&mut self, node: &Node<W, C>) {
        let listed: Vec<PeerId> = lock(&self.member).server.listed_aggregators().collect();
        let before = std::mem::take(&mut self.heartbeats.0);
        for link in node.links.linked_entries().filter(|link| listed.contains(&link.entry.peer)) {
            let intervals = before.get(&link.id).copied().unwrap_or_default();
            if is_due(intervals) {
                node.links.send(link.id, &Frame::Ping { nonce: HEARTBEAT });
            }
            self.heartbeats.0.insert(link.id, intervals.saturating_add(1));
        }
    }

    pub(super) fn check_state_of_heartbeats(&self, node: &Node<W, C>) {
        let pinged = self.heartbeats.0.keys().map(|id| node.links.get(*id).map(|entry| entry.peer));
        let server = &lock(&self.member).server;
        let listed = server.listed_aggregators().filter(|peer| node.links.is_linked(peer)).map(Some);
        assert_eq!(
            BTreeSet::from_iter(pinged),
            listed.collect(),
            "the pinged peers differ from the linked, listed aggregators"
        );
    }

    pub(super) fn heartbeat_answered(&mut self, id: ConnectionId, peer: PeerId) {
        if let Some(intervals) = self.heartbeats.0.get_mut(&id) {
            *intervals = 0;
            lock(&self.member).handle(Input::Answered { peer });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_hour_of_unanswered_heartbeats_fits_the_burst_of_the_rate_limit() {
        assert!((0..5).all(is_due), "a slow link gets every ping");
        assert_eq!((0..2 * 3600).filter(|intervals| is_due(*intervals)).count(), 15);
    }
}
