//! The table of all nodes: asks linked servers and the aggregator for their build, uptime and log index.
//!
//! Nothing is sent unless an operator asks. The request is a ping with a reserved nonce, because earlier releases close a
//! link on a frame that they do not know: they answer with a pong alone, and newer ones send their vitals before it.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::checks::Checks;
use zipnet_core::id::{PeerId, Role};
use zipnet_core::time::Time;

use super::{Machine, Node};
use crate::admit::ConnectionId;
use crate::event::Observer;
use crate::frame::{Frame, VITALS_WANTED, Vitals};
use crate::status::{NodeStatus, Nodes};

/// Answers are used for this long, so that a busy status page does not exhaust the allowance for pings.
const FRESH: Duration = Duration::from_secs(1);

/// The last time that the others were asked.
#[derive(Debug, Default)]
pub(super) struct Survey {
    asked_at: Option<Time>,
    pending: BTreeSet<PeerId>,
    answers: BTreeMap<PeerId, Vitals>,
}

impl Survey {
    /// Takes the vitals of a peer that was asked.
    pub(super) fn answer(&mut self, peer: PeerId, vitals: Vitals) {
        if self.pending.remove(&peer) {
            self.answers.insert(peer, vitals);
        }
    }

    /// A peer has sent all that it will send.
    pub(super) fn finish(&mut self, peer: &PeerId) {
        self.pending.remove(peer);
    }
}

impl<W: Observer, C: Checks> Node<W, C> {
    fn vitals(&self) -> Vitals {
        let applied = match &self.machine {
            Machine::Server { group, .. } => group.state().applied,
            Machine::Aggregator(_) | Machine::Client(_) | Machine::Reader(_) => None,
        };
        Vitals::new(self.world.build_name(), self.world.now().since(self.started).as_secs(), applied)
    }

    /// Answers a request for vitals. Clients neither get nor give them.
    pub(super) fn show_vitals(&self, id: ConnectionId, peer: PeerId) {
        let is_trusted = self.links.hello(&peer).is_some_and(|hello| self.vouches(&peer, hello.role));
        if is_trusted && self.own.role != Role::Client {
            self.links.send(id, &Frame::Vitals(self.vitals()));
        }
    }

    /// The table as far as answers have come. Asks again if the last ones are old.
    pub(super) fn nodes(&mut self) -> Nodes {
        // A client is linked with no server, and is told nothing.
        if self.own.role == Role::Client {
            return Nodes { nodes: Vec::new(), complete: true };
        }
        let (now, view) = (self.world.now(), self.view());
        let own = (view.role == Role::Server).then_some(view.me);
        let servers: BTreeSet<_> = view.known_servers().chain(own).collect();
        let mut all: Vec<_> = servers.iter().map(|server| (*server, Role::Server)).collect();
        let aggregator = if view.role == Role::Aggregator { Some(view.me) } else { view.aggregator };
        all.extend(aggregator.map(|aggregator| (aggregator, Role::Aggregator)));
        if self.survey.asked_at.is_none_or(|at| now.since(at) >= FRESH) {
            let answers = [(view.me, self.vitals())].into();
            self.survey = Survey { asked_at: Some(now), pending: BTreeSet::new(), answers };
            let is_wanted = |peer: &PeerId| all.iter().any(|(it, _)| it == peer);
            for link in self.links.linked_entries().filter(|link| is_wanted(&link.entry.peer)) {
                self.links.send(link.id, &Frame::Ping { nonce: VITALS_WANTED });
                self.survey.pending.insert(link.entry.peer);
            }
        }
        let address = |peer: &PeerId| {
            let said = self.links.hello(peer).and_then(|hello| hello.address.clone());
            let known = said.or_else(|| self.book.get(peer)?.address.clone());
            if *peer == view.me { Some(self.address()) } else { known }
        };
        let newest = self.survey.answers.values().filter_map(|vitals| vitals.applied).max();
        let row = |(peer, role): (PeerId, Role)| {
            NodeStatus::of(&view, peer, role, address(&peer), self.survey.answers.get(&peer), newest)
        };
        Nodes { nodes: all.into_iter().map(row).collect(), complete: self.survey.pending.is_empty() }
    }
}
