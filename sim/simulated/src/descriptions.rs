//! The descriptions that the operators have applied, and whether the nodes' offers agree with them.
//!
//! A simulated description is a number. Each new list of clients that a step writes is the next one, and a node has the one
//! whose list it got last. No node offers anything before the first such step.

use std::collections::{BTreeMap, BTreeSet};

use openraft_rt::AsyncRuntime as _;
use zipnet_core::types::id::{Digest, PeerId, Role};
use zipnet_link::config::{Config, Part};
use zipnet_link::connection::offer::{Offer, PeerOffer, Revision};
use zipnet_link::status::ServerStatus;
use zipnet_link::status::Status;
use zipnet_sim_engine::site::cast::NodeId;
use zipnet_sim_world::runtime::SimRuntime;
use zipnet_sim_world::util::count;

use crate::machines::{Machines, VIEW_WAIT};

#[derive(Debug, Default)]
pub(crate) struct Descriptions {
    /// The clients of each description but the first.
    lists: Vec<BTreeSet<PeerId>>,
    operators: BTreeMap<NodeId, Operator>,
}

/// What the operator of one node has done.
#[derive(Clone, Debug, Default)]
struct Operator {
    /// The descriptions that it has applied after the first, in that order.
    applied: Vec<usize>,
    /// On a server: the servers and aggregators that its process lists.
    servers: BTreeSet<PeerId>,
    aggregators: BTreeSet<PeerId>,
    ever_listed: BTreeSet<PeerId>,
}

/// What an honest node says at one moment.
struct Answers {
    peers: BTreeMap<PeerId, PeerOffer>,
    status: Status,
    linked: BTreeSet<PeerId>,
    /// The peers with which it should exchange offers.
    listed: BTreeSet<PeerId>,
}

impl Descriptions {
    fn apply(&mut self, node: NodeId, clients: BTreeSet<PeerId>) {
        // A list that the node has had before, and left, is a further change.
        let current = self.applied_on(node);
        let position = self.lists.iter().rposition(|list| *list == clients);
        let known = position.map(|index| index + 1).filter(|number| *number >= current);
        let number = known.unwrap_or_else(|| {
            self.lists.push(clients);
            self.lists.len()
        });
        self.operators.entry(node).or_default().applied.push(number);
    }

    fn applied_on(&self, node: NodeId) -> usize {
        self.operators.get(&node).and_then(|operator| operator.applied.last().copied()).unwrap_or(0)
    }

    fn has_applied(&self, node: NodeId, offer: &Offer) -> bool {
        let applied = self.operators.get(&node).into_iter().flat_map(|operator| &operator.applied);
        [&0].into_iter().chain(applied).any(|number| offer_of(*number).revision == offer.revision)
    }

    pub(crate) fn record_start(&mut self, node: NodeId, config: &Config) {
        if let Part::Server(part) = &config.part {
            self.operators.entry(node).or_default().aggregators = part.aggregators().collect();
            self.record_servers(node, part.allowed.clone().unwrap_or_default());
        }
    }

    pub(crate) fn record_servers(&mut self, node: NodeId, servers: BTreeSet<PeerId>) {
        let operator = self.operators.entry(node).or_default();
        operator.ever_listed.extend(servers.iter().chain(&operator.aggregators));
        operator.servers = servers;
    }
}

fn offer_of(number: usize) -> Offer {
    let text = format!("description {number}");
    Offer::new(
        Revision { changes: count(number), digest: Digest(*blake3::hash(text.as_bytes()).as_bytes()) },
        &text,
    )
}

impl Machines {
    /// The operator of a node applies a description with these clients.
    pub(crate) fn apply_description(&mut self, node: NodeId, clients: BTreeSet<PeerId>) {
        self.descriptions.apply(node, clients);
        (0..self.cast.len()).for_each(|node| self.give_offer(node));
    }

    /// Does what a real process does when it reads its offer.
    pub(crate) fn give_offer(&self, node: NodeId) {
        let Some(handle) = &self.get(node).handle else { return };
        if let Some(offer) = self.installed_offer(node) {
            handle.offer(Some(offer));
        } else if self.makes_offers(node) {
            handle.offer(Some(offer_of(self.descriptions.applied_on(node))));
        }
    }

    fn makes_offers(&self, node: NodeId) -> bool {
        let takes_part = self.cast.get(node).role != Role::Client && !self.cast.runs_as_relay(node);
        takes_part && !self.descriptions.lists.is_empty()
    }

    /// The first description that one of these running nodes holds, but should never have got.
    pub(crate) async fn forbidden_offer(&self, honest: &[NodeId]) -> Option<String> {
        for (node, answers) in self.all_answers(honest).await {
            let wrong = answers.peers.iter().find_map(|(peer, held)| {
                self.wrong_holding(node, self.cast.node_of(peer)?, held.offer.as_ref()?, honest)
            });
            if let Some(wrong) = wrong {
                return Some(format!("{} {wrong}", self.cast.name(node)));
            }
        }
        None
    }

    /// The first difference between the notes of these running nodes, and what their operators have applied.
    pub(crate) async fn wrong_offer_note(&self, honest: &[NodeId]) -> Option<String> {
        let all = self.all_answers(honest).await;
        for (&node, own) in &all {
            let wrong = all.iter().find_map(|(&other, theirs)| self.wrong_note((node, own), (other, theirs)));
            if let Some(wrong) = wrong {
                return Some(format!("{} {wrong}", self.cast.name(node)));
            }
        }
        None
    }

    async fn all_answers(&self, nodes: &[NodeId]) -> BTreeMap<NodeId, Answers> {
        let mut all = BTreeMap::new();
        for &node in nodes.iter().filter(|node| self.makes_offers(**node)) {
            all.extend(self.answers(node).await.map(|answers| (node, answers)));
        }
        all
    }

    async fn answers(&self, node: NodeId) -> Option<Answers> {
        let handle = self.get(node).handle.clone()?;
        let view = self.view(node, VIEW_WAIT).await?;
        let peers = SimRuntime::timeout(VIEW_WAIT, handle.offers()).await.ok()??.peers;

        let listed = if view.role() == Role::Server {
            let operator = self.descriptions.operators.get(&node)?;
            &operator.servers | &operator.aggregators
        } else {
            let known = SimRuntime::timeout(VIEW_WAIT, handle.statements()).await.ok()??;
            known.operators.statements().flat_map(|statement| statement.declares.servers.clone()).collect()
        };
        Some(Answers { peers, status: Status::of(&view), linked: view.linked().clone(), listed })
    }

    /// A node holds a description only from a server that has listed it, and whose operator has applied that one.
    fn wrong_holding(
        &self,
        node: NodeId,
        sender: NodeId,
        offer: &Offer,
        honest: &[NodeId],
    ) -> Option<String> {
        let name = self.cast.name(sender);
        if self.cast.get(sender).role != Role::Server {
            return offer
                .description
                .as_ref()
                .map(|_| format!("holds a description from {name}, which is no server"));
        }
        if !honest.contains(&sender) {
            return None;
        }

        let operator = self.descriptions.operators.get(&sender);
        if operator.is_none_or(|operator| !operator.ever_listed.contains(&self.cast.peer(node))) {
            Some(format!("holds the description of {name}, which has never listed it"))
        } else if !self.descriptions.has_applied(sender, offer) {
            Some(format!("holds a description of {name}, which its operator has never applied"))
        } else {
            None
        }
    }

    /// Two nodes that list each other know which of them lacks a change, and say that they do not while they have no link.
    fn wrong_note(
        &self,
        (node, own): (NodeId, &Answers),
        (other, theirs): (NodeId, &Answers),
    ) -> Option<String> {
        let peer = self.cast.peer(other);
        let is_mutual = theirs.listed.contains(&self.cast.peer(node));
        if node == other || !own.listed.contains(&peer) || !is_mutual {
            return None;
        }

        let applied = self.descriptions.applied_on(node);
        let their_applied = self.descriptions.applied_on(other);
        let expected = if own.linked.contains(&peer) {
            vec![
                ("change-offered", their_applied > applied && self.cast.get(other).role == Role::Server),
                ("change-awaited", their_applied < applied),
                ("description-unknown", false),
            ]
        } else {
            let is_retired = |row: &ServerStatus| row.peer == peer.to_string() && row.standing == "retired";
            vec![("description-unknown", !own.status.servers.iter().any(is_retired))]
        };

        let has_note = |name: &str| {
            own.status.notes.iter().any(|note| note.name == name && note.peers.contains(&peer.to_string()))
        };
        let (name, is_due) = expected.into_iter().find(|(name, is_due)| has_note(name) != *is_due)?;
        Some(format!(
            "{} the note {name} about {}, but has description {applied}, while that node has {their_applied}",
            if is_due { "lacks" } else { "has" },
            self.cast.name(other)
        ))
    }
}
