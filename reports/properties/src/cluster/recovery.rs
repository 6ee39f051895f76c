//! Decides when a node has recovered from a fault: once it has done its part in a round that began afterwards.

use std::collections::BTreeMap;
use std::time::Duration;

use litemap::LiteMap;
use zipnet_core::types::id::{Digest, PeerId};
use zipnet_core::types::refused::Refused;
use zipnet_core::types::time::Time;
use zipnet_facts::Fact;

use super::grace;
use crate::observation::{Fault, Seen, Subject};

#[derive(Debug, Default)]
pub(super) struct Recovery {
    nodes: LiteMap<PeerId, Identity>,
    /// By header: when its opening was first reported, and its aggregator.
    opened: BTreeMap<Digest, (Time, PeerId)>,
}

#[derive(Debug)]
struct Identity {
    /// Its last start or fault. `Time::NEVER` while no process runs.
    since: Time,
    has_had_outage: bool,
    /// Whether it has not done its part in a whole round since a fault. It may lack its disk, a quorum or an approval.
    is_recovering: bool,
}

impl Recovery {
    pub(super) fn see(&mut self, now: Time, subject: &Subject, seen: Seen<'_>) {
        match seen {
            Seen::Started(_) => {
                let node = Identity { since: now, has_had_outage: false, is_recovering: false };
                self.nodes.entry(subject.peer).or_insert(node).since = now;
            }
            Seen::Exited { .. } | Seen::Killed => self.fail(subject.peer, Time::NEVER),
            _ if seen.is_fault_change() => self.fail(subject.peer, now),
            // A node that declines an aggregator waits for a decision of its operator.
            Seen::Fault(Fault::DiskLost)
            | Seen::Fact(Fact::HeaderDeclined { reason: Refused::AggregatorNotConfigured, .. }) => {
                self.fail(subject.peer, now);
            }
            Seen::Fact(Fact::RoundOpened { header, aggregator, .. }) => {
                self.opened.entry(*header).or_insert((now, *aggregator));
            }
            Seen::Fact(Fact::RoundFinalized { end }) => {
                if let Some((at, aggregator)) = self.opened.get(&end.header).copied() {
                    end.servers.iter().chain([&aggregator]).for_each(|peer| self.took_part(peer, at));
                }
            }
            Seen::Fact(Fact::Sealed { .. }) => self.took_part(&subject.peer, now),
            _ => {}
        }
    }

    pub(super) fn has_had_outage(&self, peer: &PeerId) -> bool {
        self.nodes.get(peer).is_some_and(|node| node.has_had_outage)
    }

    /// For how long a node has run without a new fault, unless an earlier one or its start may still have effects.
    pub(super) fn recovered_for(&self, peer: &PeerId, now: Time) -> Option<Duration> {
        let node = self.nodes.get(peer).filter(|node| !node.is_recovering)?;
        Some(now.since(node.since)).filter(|time| *time >= grace::BLAME)
    }

    fn fail(&mut self, peer: PeerId, since: Time) {
        let since = self.nodes.get(&peer).map_or(since, |node| node.since.max(since));
        self.nodes.insert(peer, Identity { since, has_had_outage: true, is_recovering: true });
    }

    fn took_part(&mut self, peer: &PeerId, opened_at: Time) {
        if let Some(node) = self.nodes.get_mut(peer) {
            node.is_recovering &= opened_at <= node.since;
        }
    }
}
