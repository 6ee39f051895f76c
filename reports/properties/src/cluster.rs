//! The one record of the cluster that all properties share: who runs, who is faulty or Byzantine, and who has recovered.
//!
//! [`grace`] says for how long each of these excuses a node, `recovery` decides when a node has rejoined the rounds,
//! and `overlap` whether disturbances overlap.

pub(crate) mod grace;
mod overlap;
mod recovery;

use core::time::Duration;
use std::collections::BTreeSet;

use litemap::LiteMap;
use zipnet_core::types::id::{PeerId, Role};
use zipnet_core::types::time::Time;
use zipnet_facts::Fact;

use self::overlap::Overlap;
use self::recovery::Recovery;
use crate::lite_set::LiteSet;
use crate::observation::{Fault, Internal, Seen, Setting, Subject};

/// A freeze of this length breaks all links of a node.
const LONG_FREEZE: Duration = Duration::from_secs(15);

/// The state of all nodes, including the effect of the observation that is being checked.
///
/// A node is named by its [index](Subject::node), or by its identity where another node's report has only that.
#[derive(Debug, Default)]
pub struct Cluster {
    is_simulated: bool,
    nodes: LiteMap<usize, NodeRecord>,
    recovery: Recovery,
    overlap: Overlap,

    /// The nodes that a fault affects now.
    faulty: LiteMap<usize, (PeerId, Role)>,
    /// Whether the last observation began its node's first fault, or ended its last one.
    has_health_changed: bool,
    /// The faulty nodes whose faults do more than delay signatures, and when such a fault last began or ended.
    blocking: LiteSet<usize>,
    blocking_changed_at: Time,
    has_had_tampering: bool,

    /// The identities that are or were Byzantine, and the servers among them.
    once_byzantine: BTreeSet<PeerId>,
    once_byzantine_servers: BTreeSet<PeerId>,
    /// The identities whose keys the adversary has got, and those that have lost a disk.
    exposed_keys: BTreeSet<PeerId>,
    lost_disks: BTreeSet<PeerId>,
}

/// What is known of one node, across its processes.
#[derive(Clone, Copy, Debug, Default)]
struct NodeRecord {
    /// Its identity when it last started, or when its clock last misbehaved.
    peer: PeerId,
    /// Whether a process has started, and has neither ended nor begun to stop.
    is_running: bool,
    started_at: Time,
    /// When a fault last began or ended.
    fault_changed_at: Option<Time>,
    /// When the last connection that a fault or a crash has broken is gone.
    connections_recovered_at: Time,
    is_byzantine: bool,
    /// When it last turned Byzantine or honest.
    honesty_changed_at: Option<Time>,
    /// Until when its clock has run at another speed: `Time::NEVER` while that lasts. A restart does not end a drift.
    drifted_until: Option<Time>,
    /// When its monotonic clocks last resumed after they had stood still.
    clocks_resumed_at: Option<Time>,
    /// Since when its process is frozen.
    frozen_since: Option<Time>,
    /// When its process last resumed after a freeze that breaks all links.
    resumed_at: Option<Time>,
    /// How many faults tamper with its messages.
    tampering: u32,
}

/// What a fault can keep a node from doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FaultScope {
    Anything,
    SigningRecords,
}

impl Cluster {
    /// The record of a simulation, which alone shows every fault and has one clock for all nodes.
    pub(crate) fn simulated() -> Self {
        Self { is_simulated: true, ..Self::default() }
    }

    /// Takes an observation, before any property checks it.
    pub fn see(&mut self, now: Time, subject: &Subject, seen: Seen<'_>) {
        self.has_health_changed = false;
        if subject.is_byzantine {
            self.once_byzantine.insert(subject.peer);
            if subject.role == Role::Server {
                self.once_byzantine_servers.insert(subject.peer);
            }
        }

        // Most observations are steps, which change nothing else.
        if let Seen::Step(_) = seen {
            return;
        }

        // A caller that has not declared a simulation shows it by what only a simulation can observe.
        self.is_simulated |=
            matches!(seen, Seen::Internal(Internal::Drawn(_)) | Seen::Setting(Setting::RoundTiming { .. }));

        self.overlap.see(now, seen, self.has_faulty_node());
        self.update_node(now, subject, seen);
        self.update_faults(now, subject, seen);

        // An audit would fill its memory with the rounds.
        if self.is_simulated || seen.fact().is_none() {
            self.recovery.see(now, subject, seen);
        }
    }

    fn update_node(&mut self, now: Time, subject: &Subject, seen: Seen<'_>) {
        let node = self.nodes.entry(subject.node).or_default();
        if node.is_byzantine != subject.is_byzantine {
            node.is_byzantine = subject.is_byzantine;
            node.honesty_changed_at = Some(now);
        }

        match seen {
            Seen::Started(_) => {
                node.peer = subject.peer;
                node.is_running = true;
                node.started_at = now;
                node.frozen_since = None;
                node.resumed_at = None;
            }
            Seen::Fault(Fault::Paused { over: false }) => node.frozen_since = Some(now),
            Seen::Fault(Fault::Paused { over: true }) => {
                if node.frozen_since.take().is_some_and(|since| now.since(since) >= LONG_FREEZE) {
                    node.resumed_at = Some(now);
                }
            }
            Seen::Fault(Fault::Deviates | Fault::LeaksKey) => _ = self.exposed_keys.insert(subject.peer),
            Seen::Fault(Fault::DiskLost) => _ = self.lost_disks.insert(subject.peer),
            Seen::Killed => {
                node.is_running = false;
                node.connections_recovered_at = now.after(grace::BROKEN_CONNECTION);
            }
            Seen::Exited { .. } | Seen::Fact(Fact::Departing) => node.is_running = false,
            Seen::Fault(Fault::Drifts { over }) => {
                node.peer = subject.peer;
                node.drifted_until = Some(if over { now } else { Time::NEVER });
            }
            Seen::Fault(Fault::ClocksStood { .. }) => {
                node.peer = subject.peer;
                node.clocks_resumed_at = Some(now);
            }
            Seen::Fault(Fault::Tampers { over }) => {
                node.tampering = node.tampering.saturating_add_signed(if over { -1 } else { 1 });
                self.has_had_tampering = true;
            }
            _ => {}
        }
    }

    fn update_faults(&mut self, now: Time, subject: &Subject, seen: Seen<'_>) {
        match seen {
            Seen::Fault(Fault::SignaturesDelayed { over }) => {
                self.change_fault(now, subject, FaultScope::SigningRecords, over)
            }
            Seen::Fault(Fault::Changed { over }) => {
                self.change_fault(now, subject, FaultScope::Anything, over)
            }
            // A restarted node may have another identity.
            Seen::Started(_) => {
                if let Some(known) = self.faulty.get_mut(&subject.node) {
                    *known = (subject.peer, subject.role);
                }
            }
            _ => {}
        }
    }

    /// A fault begins or ends. `is_over` says whether the node has none left.
    fn change_fault(&mut self, now: Time, subject: &Subject, scope: FaultScope, is_over: bool) {
        let was_faulty = self.is_faulty(subject.node);
        if scope == FaultScope::Anything {
            self.blocking.insert(subject.node);
            self.blocking_changed_at = now;
        }
        if is_over {
            self.faulty.remove(&subject.node);
            self.blocking.remove(&subject.node);
        } else {
            self.faulty.insert(subject.node, (subject.peer, subject.role));
        }
        self.has_health_changed = was_faulty != self.is_faulty(subject.node);

        let node = self.nodes.entry(subject.node).or_default();
        node.fault_changed_at = Some(now);
        if self.has_health_changed {
            node.connections_recovered_at = now.after(grace::BROKEN_CONNECTION);
        }
    }

    fn node(&self, node: usize) -> NodeRecord {
        self.nodes.get(&node).copied().unwrap_or_default()
    }
}

/// What kind of run this is.
impl Cluster {
    pub(crate) const fn is_simulated(&self) -> bool {
        self.is_simulated
    }

    /// Whether every fault is known, and every node has been honest.
    pub(crate) fn is_benign(&self) -> bool {
        self.is_simulated && !self.has_had_byzantine_node()
    }

    /// Why a property that depends on faults cannot be checked, unless this is a simulation.
    pub(crate) fn cannot_tell(&self) -> Option<&'static str> {
        (!self.is_simulated).then_some("only a simulation sees every fault of a node")
    }
}

/// Who is Byzantine.
impl Cluster {
    pub(crate) fn is_byzantine(&self, node: usize) -> bool {
        self.node(node).is_byzantine
    }

    pub(crate) fn was_ever_byzantine(&self, node: usize) -> bool {
        self.node(node).honesty_changed_at.is_some()
    }

    /// Whether the adversary has this identity key, although the node itself may be honest.
    pub(crate) fn is_key_exposed(&self, peer: &PeerId) -> bool {
        self.exposed_keys.contains(peer)
    }

    /// Whether a server may have signed two records of one round, because it was Byzantine or has lost its state.
    pub(crate) fn may_have_equivocated(&self, server: &PeerId) -> bool {
        self.once_byzantine.contains(server) || self.lost_disks.contains(server)
    }

    pub(crate) fn has_had_byzantine_node(&self) -> bool {
        !self.once_byzantine.is_empty()
    }

    pub(crate) fn has_had_byzantine_server(&self) -> bool {
        !self.once_byzantine_servers.is_empty()
    }

    /// The identities that are or were Byzantine.
    pub(crate) const fn once_byzantine(&self) -> &BTreeSet<PeerId> {
        &self.once_byzantine
    }
}

/// Who has a fault.
impl Cluster {
    pub(crate) fn is_faulty(&self, node: usize) -> bool {
        self.faulty.contains_key(&node)
    }

    /// When a node's process last resumed after a freeze that has broken all its links.
    pub(crate) fn resumed_at(&self, node: usize) -> Option<Time> {
        self.node(node).resumed_at
    }

    pub(crate) fn is_peer_faulty(&self, peer: &PeerId) -> bool {
        self.faulty.values().any(|(faulty, _)| faulty == peer)
    }

    pub(crate) fn has_faulty_node(&self) -> bool {
        !self.faulty.is_empty()
    }

    pub(crate) fn has_faulty_server(&self) -> bool {
        self.faulty.values().any(|(_, role)| *role == Role::Server)
    }

    pub(crate) fn has_faulty_server_or_aggregator(&self) -> bool {
        self.faulty.values().any(|(_, role)| *role != Role::Client)
    }

    /// Whether the current observation begins its node's first fault, or ends its last one.
    pub(crate) const fn has_health_changed(&self) -> bool {
        self.has_health_changed
    }

    pub(crate) fn was_ever_faulty(&self, node: usize) -> bool {
        self.node(node).fault_changed_at.is_some()
    }

    /// Whether a fault affects a node, or did less than `grace` ago.
    pub(crate) fn was_faulty_within(&self, node: usize, grace: Duration, now: Time) -> bool {
        self.is_faulty(node) || self.node(node).fault_changed_at.is_some_and(|at| now < at.after(grace))
    }

    /// Whether a node is faulty or Byzantine, or was less than `grace` ago. What ended at time zero does not count.
    pub(crate) fn was_impaired_within(&self, node: usize, grace: Duration, now: Time) -> bool {
        let record = self.node(node);
        let changed_at = record.fault_changed_at.max(record.honesty_changed_at);
        let is_recent = changed_at.is_some_and(|at| at > Time::default() && now.since(at) < grace);
        self.is_faulty(node) || record.is_byzantine || is_recent
    }

    /// Since when no fault can have kept a record from a reader: `Time::NEVER` while one can. Late signatures cannot.
    pub(crate) fn records_flow_since(&self) -> Time {
        if self.blocking.is_empty() { self.blocking_changed_at } else { Time::NEVER }
    }

    /// Whether any fault has dropped, changed or added messages.
    pub(crate) const fn has_had_tampering(&self) -> bool {
        self.has_had_tampering
    }

    /// Whether no fault drops, changes or adds messages of a node.
    pub(crate) fn is_untampered(&self, node: usize) -> bool {
        self.node(node).tampering == 0
    }

    /// Whether several disturbances may have effects at once. What a node can know of their causes is then not judged.
    pub(crate) fn has_overlap(&self, now: Time) -> bool {
        self.overlap.is_active(now, self.has_faulty_node())
    }

    /// Until when a node's clock has run at another speed, if ever: `Time::NEVER` while that lasts.
    pub(crate) fn drifted_until(&self, node: usize) -> Option<Time> {
        self.node(node).drifted_until
    }

    /// Like [`Self::drifted_until`], but a clock that has stood still counts too.
    pub(crate) fn clock_wrong_until(&self, node: usize) -> Option<Time> {
        let record = self.node(node);
        record.drifted_until.max(record.clocks_resumed_at)
    }

    /// The same for any node with this identity.
    pub(crate) fn peer_clock_wrong_until(&self, peer: &PeerId) -> Option<Time> {
        let machines = self.nodes.iter().filter(|(_, record)| record.peer == *peer);
        machines.filter_map(|(node, _)| self.clock_wrong_until(*node)).max()
    }
}

/// Who runs, and who has recovered.
impl Cluster {
    /// Whether a process has started, and has neither ended nor begun to stop.
    pub(crate) fn is_running(&self, node: usize) -> bool {
        self.node(node).is_running
    }

    /// Since when a node's latest process has had no fault: `Time::NEVER` while it has one.
    pub(crate) fn healthy_since(&self, node: usize) -> Time {
        if self.is_faulty(node) {
            return Time::NEVER;
        }
        let record = self.node(node);
        record.started_at.max(record.fault_changed_at.unwrap_or_default())
    }

    /// Whether a node has been running, honest and free of faults for this long.
    pub(crate) fn is_healthy_for(&self, node: usize, grace: Duration, now: Time) -> bool {
        let record = self.node(node);
        let has_run = record.is_running && now.since(record.started_at) >= grace;
        has_run && !self.was_impaired_within(node, grace, now)
    }

    /// When the last connection of a node that a fault or a crash has broken is gone.
    pub(crate) fn connections_recovered_at(&self, node: usize) -> Time {
        self.node(node).connections_recovered_at
    }

    /// Whether an identity has ever had a fault, stopped, lost its disk or declined an aggregator.
    pub(crate) fn has_had_outage(&self, peer: &PeerId) -> bool {
        self.recovery.has_had_outage(peer)
    }

    /// For how long an identity has run since its start or its last outage, unless that may still explain a stall.
    pub(crate) fn recovered_for(&self, peer: &PeerId, now: Time) -> Option<Duration> {
        self.recovery.recovered_for(peer, now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample::{peer, started, subject};

    const RECOVERY: Duration = Duration::from_secs(5);

    #[test]
    fn a_fault_is_active_until_it_ends_and_has_effects_for_a_while() {
        let mut cluster = Cluster::default();
        let server = subject("server-1");
        let now = Time::default();
        let later = now.after(RECOVERY);
        assert!(!cluster.was_faulty_within(server.node, RECOVERY, now));
        cluster.see(now, &server, Seen::Fault(Fault::Changed { over: false }));
        assert!(cluster.has_health_changed());
        cluster.see(now, &server, Seen::Fault(Fault::Changed { over: false }));
        assert!(!cluster.has_health_changed(), "it is not the first one");
        assert!(
            cluster.has_faulty_node() && cluster.has_faulty_server() && cluster.is_peer_faulty(&server.peer)
        );
        assert!(cluster.was_faulty_within(server.node, RECOVERY, later));
        cluster.see(later, &server, Seen::Fault(Fault::Changed { over: true }));
        assert!(cluster.has_health_changed());
        assert!(!cluster.has_faulty_node() && cluster.was_faulty_within(server.node, RECOVERY, later));
        assert!(!cluster.was_faulty_within(server.node, RECOVERY, later.after(RECOVERY)));
    }

    #[test]
    fn a_fault_stays_with_a_node_that_gets_a_new_identity() {
        let mut cluster = Cluster::default();
        let client = subject("client-1");
        let now = Time::default();
        cluster.see(now, &client, Seen::Fault(Fault::Changed { over: false }));
        cluster.see(now, &Subject { peer: peer("new"), ..subject("client-1") }, started());
        assert!(
            cluster.is_peer_faulty(&peer("new"))
                && !cluster.is_peer_faulty(&client.peer)
                && !cluster.has_faulty_server()
        );
    }

    #[test]
    fn faults_are_benign_only_in_a_simulation_without_a_byzantine_node() {
        let mut cluster = Cluster::default();
        let server = subject("server-1");
        let now = Time::default();
        assert!(!cluster.is_benign());
        cluster.see(
            now,
            &server,
            Seen::Setting(Setting::RoundTiming { period: RECOVERY, deadline: RECOVERY }),
        );
        assert!(cluster.is_benign());
        cluster.see(now, &Subject { is_byzantine: true, ..server }, started());
        assert!(!cluster.is_benign());
    }

    #[test]
    fn late_signatures_are_a_fault_that_blocks_no_records() {
        let (mut cluster, server) = (Cluster::simulated(), subject("server-1"));
        cluster.see(Time(1), &server, Seen::Fault(Fault::SignaturesDelayed { over: false }));
        assert!(cluster.is_faulty(server.node));
        assert_eq!(cluster.records_flow_since(), Time::default());

        cluster.see(Time(2), &server, Seen::Fault(Fault::Changed { over: false }));
        assert_eq!(cluster.records_flow_since(), Time::NEVER);
    }
}
