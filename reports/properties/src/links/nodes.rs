//! What the rules of the `links` property know of each node: its process and its faults.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use litemap::LiteMap;
use zipnet_core::step::Step;
use zipnet_core::types::id::{PeerId, Role};
use zipnet_core::types::time::Time;
use zipnet_facts::Fact;

use crate::cluster::Cluster;
use crate::observation::{Fault, Seen, Setting, Subject};

/// How long a starting process waits for its first quote before it takes connections.
const FIRST_QUOTE: Duration = Duration::from_secs(3);

/// The processes together with their faults.
#[derive(Debug)]
pub(super) struct Nodes<'a> {
    pub(super) tracked: &'a Processes,
    pub(super) cluster: &'a Cluster,
}

#[derive(Debug, Default)]
pub(super) struct Processes {
    /// The running processes that are not opaque and have never been Byzantine, by node.
    pub(super) processes: LiteMap<usize, Process>,
    /// By identity: its node, or `None` once it has run on two.
    homes: BTreeMap<PeerId, Option<usize>>,
    pub(super) relays: BTreeSet<PeerId>,
}

#[derive(Debug)]
pub(super) struct Process {
    pub(super) node: usize,
    pub(super) name: String,
    pub(super) peer: PeerId,
    pub(super) role: Role,
    /// Since when it dials and takes connections.
    up_since: Time,
    attests: bool,
}

impl Processes {
    pub(super) fn see(&mut self, now: Time, subject: &Subject, seen: Seen<'_>) {
        let Subject { node, peer, role, .. } = *subject;
        match seen {
            Seen::Started(start) => {
                self.homes.entry(peer).or_insert(Some(node)).take_if(|home| *home != node);
                self.processes.remove(&node);
                let process = Process {
                    node,
                    name: subject.name.clone(),
                    peer,
                    role,
                    up_since: Time::NEVER,
                    attests: false,
                };
                if !subject.is_byzantine && !start.is_opaque {
                    self.processes.insert(node, process);
                }
            }
            Seen::Exited { .. } | Seen::Killed | Seen::Fault(Fault::Deviates) => {
                _ = self.processes.remove(&node)
            }
            Seen::Setting(Setting::Image { image: Some(_) }) => {
                self.change(node, |process| process.attests = true)
            }
            Seen::Fact(Fact::Up { .. }) => self.change(node, |process| {
                process.up_since = if process.attests { now.after(FIRST_QUOTE) } else { now };
            }),
            Seen::Fact(Fact::Spawning { .. } | Fact::Departing | Fact::LogYielded { .. }) => {
                self.change(node, |process| process.up_since = Time::NEVER);
            }
            Seen::Step(Step::Relay(_)) => _ = self.relays.insert(peer),
            _ => {}
        }
    }

    fn change(&mut self, node: usize, change: impl FnOnce(&mut Process)) {
        self.processes.entry(node).and_modify(change);
    }
}

impl Nodes<'_> {
    /// The process with this identity, unless the identity has run on several nodes.
    pub(super) fn of(&self, peer: &PeerId) -> Option<&Process> {
        self.tracked
            .processes
            .get(self.tracked.homes.get(peer)?.as_ref()?)
            .filter(|process| process.peer == *peer)
    }

    /// Whether this identity has run on several nodes.
    pub(super) fn is_shared(&self, peer: &PeerId) -> bool {
        self.tracked.homes.get(peer) == Some(&None)
    }

    /// Since when nothing keeps a process from making a link, not even the remains of an earlier fault.
    pub(super) fn ready_since(&self, process: &Process) -> Time {
        let recovered_at = self.cluster.connections_recovered_at(process.node);
        let ready = self.healthy_since(process).max(process.up_since).max(recovered_at);
        if self.cluster.is_untampered(process.node) { ready } else { Time::NEVER }
    }

    /// Since when a process has run without a fault.
    pub(super) fn healthy_since(&self, process: &Process) -> Time {
        self.cluster.healthy_since(process.node)
    }
}
