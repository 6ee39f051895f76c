//! The dialing rule of the `links` property: a server links with every reachable voter, unless one refuses the other.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::types::id::PeerId;
use zipnet_core::types::time::Time;
use zipnet_facts::Fact;

use super::{Processes, WITHIN};
use crate::{Seen, Subject};

#[derive(Debug, Default)]
pub(super) struct Dialing {
    /// By node.
    servers: BTreeMap<usize, Server>,
    /// When each pair last lost or refused a link.
    parted: BTreeMap<[PeerId; 2], Time>,
}

#[derive(Debug, Default)]
struct Server {
    /// Since when it has known each voter.
    voters: BTreeMap<PeerId, Time>,
    linked: BTreeSet<PeerId>,
    retired: BTreeSet<PeerId>,
}

fn pair(one: PeerId, other: PeerId) -> [PeerId; 2] {
    [one.min(other), one.max(other)]
}

impl Dialing {
    pub(super) fn see(&mut self, now: Time, subject: &Subject, seen: Seen<'_>) {
        if seen.begins() {
            self.servers.remove(&subject.node);
        }
        let Some(fact) = seen.fact() else { return };
        let server = self.servers.entry(subject.node).or_default();
        match fact {
            Fact::MembersChanged { voters, .. } => {
                let since = |voter| server.voters.get(voter).copied().unwrap_or(now);
                server.voters = voters.iter().map(|voter| (*voter, since(voter))).collect();
            }
            Fact::ServerRetired { server: retired, .. } => _ = server.retired.insert(*retired),
            Fact::Linked { peer, .. } => _ = server.linked.insert(*peer),
            Fact::Unlinked { peer, .. } => {
                server.linked.remove(peer);
                self.parted.insert(pair(subject.peer, *peer), now);
            }
            Fact::PeerRefused { peer, .. }
            | Fact::RefusedByPeer { peer, .. }
            | Fact::EvidenceRejected { peer, .. } => _ = self.parted.insert(pair(subject.peer, *peer), now),
            _ => {}
        }
    }

    pub(super) fn check(&self, now: Time, processes: &Processes) -> Result<(), String> {
        for (node, own) in processes {
            let Some(server) = self.servers.get(node) else { continue };
            for other in processes.values().filter(|other| other.peer != own.peer) {
                let Some(known) = server.voters.get(&other.peer) else { continue };
                let parted = self.parted.get(&pair(own.peer, other.peer)).copied().unwrap_or_default();
                let since = parted.max(*known).max(own.healthy_since).max(other.healthy_since);
                if now.since(since) >= WITHIN
                    && !server.linked.contains(&other.peer)
                    && !server.retired.contains(&other.peer)
                {
                    return Err(format!(
                        "{} has had no link with the voter {} for {} s, without a fault or a refusal",
                        own.name,
                        other.name,
                        WITHIN.as_secs()
                    ));
                }
            }
        }
        Ok(())
    }
}
