//! Tracks the active faults, for the properties that apply only in their absence.

use core::time::Duration;
use std::collections::BTreeSet;

use litemap::LiteMap;
use zipnet_core::types::id::{Digest, PeerId, Role};
use zipnet_core::types::time::Time;
use zipnet_facts::Fact;

use crate::observation::{Seen, Subject};

/// The faults that have been injected into nodes.
#[derive(Debug, Default)]
pub(super) struct Faults {
    /// Whether this is a simulation, which alone shows every fault and has one clock for all nodes.
    pub(super) simulated: bool,
    /// Some node is or was Byzantine.
    pub(super) byzantine: bool,
    /// Some server is or was Byzantine.
    pub(super) byzantine_server: bool,
    /// The nodes that a fault affects now.
    active: LiteMap<usize, (PeerId, Role)>,
    /// When a fault last began or ended at each node.
    changed: LiteMap<usize, Time>,
    /// The nodes whose clocks have drifted, and until when. A restart does not end a drift.
    drifted: LiteMap<usize, (PeerId, Time)>,
}

impl Faults {
    /// Returns whether the node's first fault begins, or its last one ends.
    pub(super) fn see(&mut self, now: Time, subject: &Subject, seen: Seen<'_>) -> bool {
        self.simulated |= matches!(seen, Seen::Drawn(_) | Seen::Paces { .. });
        self.byzantine |= subject.liar;
        self.byzantine_server |= subject.liar && subject.role == Role::Server;
        let who = (subject.peer, subject.role);
        match seen {
            Seen::Hindered { over } => {
                self.changed.insert(subject.node, now);
                if over {
                    self.active.remove(&subject.node).is_some()
                } else {
                    self.active.insert(subject.node, who).is_none()
                }
            }
            Seen::Drifts { over } => {
                self.drifted.insert(subject.node, (subject.peer, if over { now } else { Time::NEVER }));
                false
            }
            Seen::ClocksStood { .. } => {
                let until = self.drifted_until(subject.node).unwrap_or_default().max(now);
                self.drifted.insert(subject.node, (subject.peer, until));
                false
            }
            // A restarted node may have another identity.
            Seen::Started(_) => {
                self.drifted.entry(subject.node).and_modify(|known| known.0 = subject.peer);
                self.active.entry(subject.node).and_modify(|known| *known = who);
                false
            }
            _ => false,
        }
    }

    /// Whether every fault is known, and every node is honest.
    pub(super) const fn are_benign(&self) -> bool {
        self.simulated && !self.byzantine
    }

    /// Why a property that depends on faults cannot be checked, unless this is a simulation.
    pub(super) fn cannot_tell(&self) -> Option<&'static str> {
        (!self.simulated).then_some("only a simulation sees every fault of a node")
    }

    pub(super) fn any(&self) -> bool {
        !self.active.is_empty()
    }

    pub(super) fn affect_a_server(&self) -> bool {
        self.active.values().any(|(_, role)| *role == Role::Server)
    }

    /// Whether a fault affects a server or an aggregator.
    pub(super) fn affect_more_than_clients(&self) -> bool {
        self.active.values().any(|(_, role)| *role != Role::Client)
    }

    pub(super) fn affect(&self, peer: &PeerId) -> bool {
        self.active.values().any(|(affected, _)| affected == peer)
    }

    /// Until when a node's clock has run at another speed, if ever. It is `Time::NEVER` while that lasts.
    pub(super) fn drifted_until(&self, node: usize) -> Option<Time> {
        self.drifted.get(&node).map(|(_, until)| *until)
    }

    /// The same for any node with this identity, which is all that another node's report names.
    pub(super) fn peer_drifted_until(&self, peer: &PeerId) -> Option<Time> {
        self.drifted.values().filter(|(drifted, _)| drifted == peer).map(|(_, until)| *until).max()
    }

    /// Whether a fault affects a node, or did less than `recovery` ago.
    pub(super) fn affected_within(&self, node: usize, recovery: Duration, now: Time) -> bool {
        self.active.contains_key(&node) || self.changed.get(&node).is_some_and(|at| now < at.after(recovery))
    }
}

/// Whether Byzantine nodes have had the keys of a majority of a roster. Only then can they forge a provisional record.
#[derive(Debug, Default)]
pub(super) struct Majority {
    byzantine: BTreeSet<PeerId>,
    roster: Vec<PeerId>,
    is_byzantine: bool,
    /// The records that the adversary has sent since then.
    forged: BTreeSet<Digest>,
}

impl Majority {
    /// Returns whether this is the report of a provisional record that such a majority has forged.
    pub(super) fn has_forged(&mut self, subject: &Subject, seen: Seen<'_>) -> bool {
        match seen {
            Seen::Deviates | Seen::LeaksKey => _ = self.byzantine.insert(subject.peer),
            Seen::Fact(Fact::RoundFinalized { end }) => self.roster.clone_from(&end.servers),
            Seen::ForgesRecord(record) if self.is_byzantine => _ = self.forged.insert(record),
            Seen::Fact(Fact::RecordSeen { record, confirmed: false, .. }) => {
                return self.forged.contains(record);
            }
            _ => return false,
        }
        self.is_byzantine |=
            2 * self.roster.iter().filter(|it| self.byzantine.contains(it)).count() > self.roster.len();
        false
    }
}

#[cfg(test)]
mod tests {
    use super::super::sample::{peer, started, subject};
    use super::*;

    const RECOVERY: Duration = Duration::from_secs(5);

    #[test]
    fn a_fault_is_active_until_it_ends_and_has_effects_for_a_while() {
        let (mut faults, server, now) = (Faults::default(), subject("server-1"), Time::default());
        let later = now.after(RECOVERY);
        assert!(!faults.affected_within(server.node, RECOVERY, now));
        assert!(faults.see(now, &server, Seen::Hindered { over: false }));
        assert!(!faults.see(now, &server, Seen::Hindered { over: false }), "it is not the first one");
        assert!(faults.any() && faults.affect_a_server() && faults.affect(&server.peer));
        assert!(faults.affected_within(server.node, RECOVERY, later));
        assert!(faults.see(later, &server, Seen::Hindered { over: true }));
        assert!(!faults.any() && faults.affected_within(server.node, RECOVERY, later));
        assert!(!faults.affected_within(server.node, RECOVERY, later.after(RECOVERY)));
    }

    #[test]
    fn a_fault_stays_with_a_node_that_gets_a_new_identity() {
        let (mut faults, client, now) = (Faults::default(), subject("client-1"), Time::default());
        faults.see(now, &client, Seen::Hindered { over: false });
        faults.see(now, &Subject { peer: peer("new"), ..subject("client-1") }, started());
        assert!(faults.affect(&peer("new")) && !faults.affect(&client.peer) && !faults.affect_a_server());
    }

    #[test]
    fn faults_are_benign_only_in_a_simulation_without_a_byzantine_node() {
        let (mut faults, server, now) = (Faults::default(), subject("server-1"), Time::default());
        assert!(!faults.are_benign());
        faults.see(now, &server, Seen::Paces { period: RECOVERY, deadline: RECOVERY });
        assert!(faults.are_benign());
        faults.see(now, &Subject { liar: true, ..server }, started());
        assert!(!faults.are_benign());
    }
}
