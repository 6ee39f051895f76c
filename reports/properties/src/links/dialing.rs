//! The dialing rule of the `links` property: a node gets the links that it needs, unless one end refuses the other.
//!
//! A server needs every voter. An aggregator needs its servers back, a relay its aggregators, and a reader or a client
//! without relays needs one aggregator.
//!
//! The waits between dials double from half a second, so none is longer than the outage so far plus that half second.
//! A link must therefore return as much sooner as its outage was shorter.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use litemap::LiteMap;
use zipnet_core::types::id::{PeerId, Role};
use zipnet_core::types::time::Time;
use zipnet_facts::Fact;

use super::nodes::{Nodes, Process};
use crate::cluster::grace;
use crate::observation::{Seen, Setting, Subject};

/// The first and the longest wait between two dials.
const BACKOFF_MIN: Duration = Duration::from_millis(500);
const BACKOFF_MAX: Duration = Duration::from_secs(5);

/// What may come on top of a wait: 100 ms of jitter, and the interval at which a node looks for dials that are due.
const LATE_MAX: Duration = Duration::from_millis(600);

/// The messages that follow each other until both ends have a link: three to learn the address, and five to connect.
const TRIPS: u32 = 8;

/// How long after losing a link a node still has the peer's address. An entry lasts 60 s. A client renews it within
/// 38 s, and may take 10 s to notice the loss.
const ADDRESS_KEPT: Duration = Duration::from_secs(12);

#[derive(Debug, Default)]
pub(super) struct Dialing {
    /// By node.
    dialers: LiteMap<usize, Dialer>,
    /// When each pair last lost or refused a link.
    parted: BTreeMap<[PeerId; 2], Time>,
    /// Each node with the peer of a refusal that it has reported, until it reports their link. The dialer then waits
    /// longer, even if it has taken the refused connection for a link.
    refused: BTreeSet<[PeerId; 2]>,
    /// The aggregator of the newest round. Servers pass on its address.
    aggregator: Option<PeerId>,
    /// Where each node listens, and since when.
    addresses: BTreeMap<PeerId, (String, Time)>,
    /// The time that the network may take for [`TRIPS`] messages.
    handshake: Duration,
}

/// The links of one process.
#[derive(Debug, Default)]
struct Dialer {
    /// The role of each linked peer, and since when it is linked.
    linked: BTreeMap<PeerId, (Role, Time)>,
    lacking: BTreeMap<PeerId, Outage>,
    /// Since when it has known each voter.
    voters: BTreeMap<PeerId, Time>,
    retired: BTreeSet<PeerId>,
    uses_relays: bool,
}

#[derive(Clone, Copy, Debug, Default)]
struct Outage {
    since: Time,
    /// Until when the node has the peer's address without asking others.
    address_until: Time,
    /// When the lost link was made, and so when that address was right.
    linked_at: Time,
}

fn pair(one: PeerId, other: PeerId) -> [PeerId; 2] {
    [one.min(other), one.max(other)]
}

impl Dialing {
    pub(super) fn see(&mut self, now: Time, subject: &Subject, seen: Seen<'_>, nodes: &Nodes<'_>) {
        if seen.begins() {
            self.dialers.remove(&subject.node);
        }
        if let Seen::Setting(Setting::Network { latency, delay_max }) = seen {
            self.handshake = latency * TRIPS + delay_max;
        }
        let Some(fact) = seen.fact() else { return };
        let is_new = matches!(seen, Seen::Fact(Fact::RoundOpened { .. }));
        let dialer = self.dialers.entry(subject.node).or_default();
        let mut refuses = |peer: &PeerId| {
            self.parted.insert(pair(subject.peer, *peer), now);
            self.refused.insert([subject.peer, *peer]);
        };
        match fact {
            Fact::Up { peer, address: Some(address), .. }
                if self.addresses.get(peer).is_none_or(|(known, _)| known != address) =>
            {
                self.addresses.insert(*peer, (address.clone(), now));
            }
            Fact::MembersChanged { voters, .. } => {
                let since = |voter| dialer.voters.get(voter).copied().unwrap_or(now);
                dialer.voters = voters.iter().map(|voter| (*voter, since(voter))).collect();
                dialer.lacking.retain(|peer, _| voters.contains(peer));
                // Its dials may have failed since its start.
                let outage = Outage::default();
                for voter in
                    voters.iter().filter(|it| **it != subject.peer && !dialer.linked.contains_key(*it))
                {
                    dialer.lacking.entry(*voter).or_insert(outage);
                }
            }
            Fact::ServerRetired { server, .. } => _ = dialer.retired.insert(*server),
            Fact::RoundOpened { aggregator, .. } if is_new => self.aggregator = Some(*aggregator),
            Fact::Linked { peer, role } => {
                dialer.linked.insert(*peer, (*role, now));
                dialer.uses_relays |= subject.role == Role::Client && nodes.tracked.relays.contains(peer);
                let is_enough = (subject.role, *role) == (Role::Client, Role::Aggregator);
                dialer.lacking.retain(|other, _| other != peer && !is_enough);
                self.refused.remove(&[subject.peer, *peer]);
            }
            Fact::Unlinked { peer, role, reason } => {
                let linked_at = dialer.linked.remove(peer).map_or(now, |(_, since)| since);
                self.parted.insert(pair(subject.peer, *peer), now);
                let is_relay = nodes.tracked.relays.contains(&subject.peer);
                // A node that says goodbye may have withdrawn its address. A relay has it in its settings.
                let address_until = match reason {
                    _ if is_relay => Time::NEVER,
                    Some(_) => Time::default(),
                    None => now.after(ADDRESS_KEPT),
                };
                if dialer.needs((subject.role, is_relay), peer, *role) {
                    dialer.lacking.insert(*peer, Outage { since: now, address_until, linked_at });
                }
            }
            Fact::PeerRefused { peer, .. }
            | Fact::RefusedByPeer { peer, .. }
            | Fact::EvidenceRejected { peer, .. } => refuses(peer),
            Fact::Rejected { kind, reason, from } if kind == "link" && reason.ends_with("-full") => {
                refuses(from)
            }
            _ => {}
        }
    }

    pub(super) fn check(&self, now: Time, nodes: &Nodes<'_>) -> Result<(), String> {
        for (node, dialer) in &self.dialers {
            let Some(own) = nodes.tracked.processes.get(node) else { continue };
            for (peer, outage) in dialer.lacking.iter().filter(|(peer, _)| !dialer.retired.contains(peer)) {
                let Some(other) = nodes.of(peer) else { continue };
                let parted = self.parted.get(&pair(own.peer, *peer)).copied().unwrap_or_default();
                let known = dialer.voters.get(peer).copied();
                let since = parted.max(nodes.healthy_since(own)).max(nodes.healthy_since(other));
                if known.is_some_and(|known| now.since(since.max(known)) >= grace::LINK_OR_DELIVERY) {
                    return Err(format!(
                        "{} has had no link with the voter {} for {} s, without a fault or a refusal",
                        own.name,
                        other.name,
                        grace::LINK_OR_DELIVERY.as_secs()
                    ));
                }
                let Some(possible) = self.possible_since(now, nodes, [own, other], *outage) else { continue };
                let possible = possible.max(parted).max(known.unwrap_or_default());
                let backoff = (possible.since(outage.since) + BACKOFF_MIN).min(BACKOFF_MAX);
                let allowed = backoff + LATE_MAX + self.handshake;
                if now.since(possible) > allowed {
                    return Err(format!(
                        "{} has no link with {}, although one has been possible for {} ms; after this outage it may \
                         take {} ms",
                        own.name,
                        other.name,
                        now.since(possible).as_millis(),
                        allowed.as_millis()
                    ));
                }
            }
        }
        Ok(())
    }

    /// Since when the first process can link with the second: both are ready, the second has no earlier link left, and
    /// the first has the address or is linked with a server that has it.
    fn possible_since(
        &self,
        now: Time,
        nodes: &Nodes<'_>,
        ends: [&Process; 2],
        outage: Outage,
    ) -> Option<Time> {
        let [own, other] = ends;
        let linked_at =
            |one: &Process, with: &Process| Some(self.dialers.get(&one.node)?.linked.get(&with.peer)?.1);
        if self.refused.contains(&[own.peer, other.peer])
            || self.refused.contains(&[other.peer, own.peer])
            || linked_at(other, own).is_some()
            || nodes.of(&own.peer).is_none()
        {
            return None;
        }
        let ready = nodes.ready_since(own).max(nodes.ready_since(other));
        let has_moved = self.addresses.get(&other.peer).is_some_and(|(_, since)| *since > outage.linked_at);
        if now < outage.address_until && !has_moved {
            return Some(ready);
        }
        let is_passed_on = other.role == Role::Server || self.aggregator == Some(other.peer);
        let servers = nodes.tracked.processes.values().filter(|it| is_passed_on && it.role == Role::Server);
        let introduced = servers.filter_map(|server| {
            let links = [(own, server), (server, own), (other, server), (server, other)];
            links.iter().try_fold(nodes.ready_since(server), |since, (one, with)| {
                Some(since.max(linked_at(one, with)?))
            })
        });
        Some(introduced.min()?.max(ready))
    }
}

impl Dialer {
    /// Whether a node must dial a peer again with which it has lost its link.
    fn needs(&self, (own, is_relay): (Role, bool), peer: &PeerId, role: Role) -> bool {
        match (own, role) {
            (Role::Server, Role::Server) => self.voters.contains_key(peer),
            (Role::Aggregator, Role::Server) => !is_relay,
            (Role::Aggregator, Role::Aggregator) => is_relay,
            (Role::Client, Role::Aggregator) => {
                !self.uses_relays && self.linked.values().all(|(role, _)| *role != Role::Aggregator)
            }
            (Role::Server, Role::Aggregator) | (Role::Client, Role::Server) | (_, Role::Client) => false,
        }
    }
}
