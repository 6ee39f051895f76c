//! Builds the table of `zipnet nodes`, by asking linked servers, the aggregator and its relays for their build, uptime
//! and log index.
//!
//! Nothing is sent unless an operator asks. The request is a ping with a reserved nonce, because earlier releases close
//! a link on a frame that they do not know: they answer with a pong alone, and newer ones send their vitals before it.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::checks::Checks;
use zipnet_core::types::id::{PeerId, Role};
use zipnet_core::types::time::Time;
use zipnet_link::connection::admit::ConnectionId;
use zipnet_link::connection::frame::{Frame, Stage, VITALS_WANTED, Vitals};
use zipnet_link::endpoint::driver::Peers;
use zipnet_link::host::Host;
use zipnet_link::status::{NodeStatus, Nodes, View};

use crate::event::Observer;
use crate::host::{Node, NodeHost};

/// Answers are cached for this long, so that a busy status page does not exceed the rate limit for pings.
const CACHED_FOR: Duration = Duration::from_secs(1);

/// The most recent survey.
#[derive(Debug, Default)]
pub(crate) struct Survey {
    asked_at: Option<Time>,
    pending: BTreeSet<PeerId>,
    answers: BTreeMap<PeerId, Vitals>,
}

/// This node's build and uptime. `applied` is a server's last applied index.
pub(crate) fn vitals<W: Observer, C: Checks>(node: &Node<W, C>, applied: Option<u64>) -> Vitals {
    Vitals::new(node.host.world.build_name(), node.host.now().since(node.started).as_secs(), applied)
}

/// Whether a frame is a request for vitals from a linked peer that is entitled to them. Clients are not.
pub(crate) fn is_asked<W: Observer, C: Checks>(
    node: &Node<W, C>,
    driver: &dyn Peers<NodeHost<W, C>>,
    id: ConnectionId,
    frame: &Frame,
) -> bool {
    matches!(frame, Frame::Ping { nonce: VITALS_WANTED })
        && node.links.get(id).is_some_and(|entry| {
            entry.stage() == Stage::Linked
                && entry.role().is_some_and(|role| driver.vouches(node, &entry.peer, role))
        })
}

impl Survey {
    /// Records a peer's answer: its vitals, or the pong that follows them.
    pub(crate) fn note(&mut self, peer: PeerId, frame: &Frame) {
        match frame {
            Frame::Vitals(vitals) if self.pending.remove(&peer) => {
                _ = self.answers.insert(peer, vitals.clone())
            }
            Frame::Pong { nonce: VITALS_WANTED } => _ = self.pending.remove(&peer),
            _ => {}
        }
    }

    /// The table with the answers received so far. Starts a new survey if the last one has expired.
    pub(crate) fn nodes<W: Observer, C: Checks>(
        &mut self,
        node: &Node<W, C>,
        view: &View,
        applied: Option<u64>,
    ) -> Nodes {
        let now = node.host.now();
        let own = (view.role() == Role::Server).then_some(view.common().me);
        let mut servers = view.known_servers();
        servers.extend(own);
        let mut all: Vec<_> = servers.iter().map(|server| (*server, Role::Server)).collect();
        let aggregator =
            if view.role() == Role::Aggregator { Some(view.common().me) } else { view.common().aggregator };
        all.extend(aggregator.map(|aggregator| (aggregator, Role::Aggregator)));
        all.extend(view.standbys().iter().map(|standby| (*standby, Role::Aggregator)));
        all.extend(view.relays().iter().map(|(relay, _)| (*relay, Role::Aggregator)));
        if self.asked_at.is_none_or(|at| now.since(at) >= CACHED_FOR) {
            let answers = [(view.common().me, vitals(node, applied))].into();
            *self = Self { asked_at: Some(now), pending: BTreeSet::new(), answers };
            let is_wanted = |peer: &PeerId| all.iter().any(|(it, _)| it == peer);
            for link in node.links.linked_entries().filter(|link| is_wanted(&link.entry.peer)) {
                node.links.send(link.id, &Frame::Ping { nonce: VITALS_WANTED });
                self.pending.insert(link.entry.peer);
            }
        }
        let address = |peer: &PeerId| {
            let said = node.links.hello(peer).and_then(|hello| hello.address.clone());
            let known = said.or_else(|| node.book.get(peer)?.address.clone());
            if *peer == view.common().me { node.address().cloned() } else { known }
        };
        let newest = self.answers.values().filter_map(|vitals| vitals.applied).max();
        let row = |(peer, role): (PeerId, Role)| {
            NodeStatus::of(view, peer, role, address(&peer), self.answers.get(&peer), newest)
        };
        let claimed = aggregator.and_then(|aggregator| self.answers.get(&aggregator));
        let absent_clients = claimed.map(|vitals| vitals.absent.clone()).unwrap_or_default();
        Nodes { nodes: all.into_iter().map(row).collect(), complete: self.pending.is_empty(), absent_clients }
    }
}
