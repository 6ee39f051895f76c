//! Which faults are active, for the properties that judge only what happens without them.

use core::time::Duration;
use std::collections::BTreeMap;

use zipnet_core::id::{PeerId, Role};
use zipnet_core::time::Time;

use super::{Seen, Subject};

/// Follows what is done to nodes.
#[derive(Debug, Default)]
pub(super) struct Faults {
    /// Only a simulation shows every fault, and has one clock for all nodes.
    pub(super) simulated: bool,
    /// Some node is or was Byzantine.
    pub(super) byzantine: bool,
    /// The nodes that a fault affects now.
    active: BTreeMap<usize, (PeerId, Role)>,
    /// When a fault last began or ended at each node.
    changed: BTreeMap<usize, Time>,
}

impl Faults {
    /// Returns whether the node's first fault begins, or its last one ends.
    pub(super) fn see(&mut self, now: Time, subject: &Subject, seen: Seen<'_>) -> bool {
        self.simulated |= matches!(seen, Seen::Drawn(_) | Seen::Paces { .. });
        self.byzantine |= subject.liar;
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
            // It may have a new identity.
            Seen::Started(_) => {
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

    pub(super) fn any(&self) -> bool {
        !self.active.is_empty()
    }

    pub(super) fn affect_a_server(&self) -> bool {
        self.active.values().any(|(_, role)| *role == Role::Server)
    }

    pub(super) fn affect(&self, peer: &PeerId) -> bool {
        self.active.values().any(|(affected, _)| affected == peer)
    }

    /// Whether a fault affects a node, or did less than `recovery` ago.
    pub(super) fn affected_within(&self, node: usize, recovery: Duration, now: Time) -> bool {
        self.active.contains_key(&node) || self.changed.get(&node).is_some_and(|at| now < at.after(recovery))
    }
}
