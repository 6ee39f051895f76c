//! The description of a deployment, which its operators share. It has no secret, and no member's name.

mod edit;
pub(crate) mod file;
mod merge;
mod revision;

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::server::MaxAbsent;
use zipnet_core::signatures::descriptor::{Operators, Statement};
use zipnet_core::types::id::PeerId;
use zipnet_core::wire::SERVERS_MAX;
use zipnet_core::wire::registry::CLIENTS_MAX;
use zipnet_facts::variable::{GroupSize, MAX_ABSENT, ROUND_PERIOD};
use zipnet_link::config::PeerAddress;
use zipnet_link::config::descriptor::Descriptor;

pub(crate) use self::edit::{PENDING, PRIVATE};
use super::error::Error;
use super::node::{self, Kind, Node};
use super::settings::SHARED;
use crate::descriptor::adoption::adopt_all;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Description {
    /// It has only published statements, because a node passes on those of its descriptor as soon as it starts.
    pub(crate) descriptor: Descriptor,
    /// The newest statements, including those that are not published yet.
    pub(crate) planned: Operators,
    /// The values of the [shared settings](super::settings::SHARED), by variable.
    pub(crate) settings: BTreeMap<&'static str, String>,
    /// How often each setting and each address has changed. A merge keeps the value with the higher number.
    pub(crate) revisions: BTreeMap<String, u32>,
    /// The aggregator comes before its standbys.
    pub(crate) nodes: Vec<Node>,
    pub(crate) members: BTreeSet<PeerId>,
    /// The members that may take part, but do not count for the floor of the servers in this folder.
    pub(crate) pending: BTreeSet<PeerId>,
    /// Every identity that was ever removed, so that no outdated copy brings it back.
    pub(crate) removals: BTreeMap<PeerId, Removal>,
}

/// Of two records of one identity, the greater one is the later one.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Removal {
    /// How often it was removed or admitted again. It is out while this is odd.
    pub(crate) changes: u32,
    /// The name that it had, which no other node gets.
    pub(crate) name: Option<String>,
}

impl Description {
    /// A description without nodes, members or settings.
    pub(crate) fn new(descriptor: Descriptor) -> Self {
        let (planned, (settings, revisions, nodes, members, pending, removals)) =
            (descriptor.operators.clone(), Default::default());
        Self { descriptor, planned, settings, revisions, nodes, members, pending, removals }
    }

    pub(crate) fn instance(&self) -> &str {
        self.planned.instance().name()
    }

    pub(crate) fn of_kind(&self, kind: Kind) -> impl Iterator<Item = &Node> {
        self.nodes.iter().filter(move |node| node.kind == kind)
    }

    pub(crate) fn node(&self, peer: PeerId) -> Option<&Node> {
        self.nodes.iter().find(|node| node.peer == peer)
    }

    pub(crate) fn kind_of(&self, peer: PeerId) -> Option<Kind> {
        if self.members.contains(&peer) { Some(Kind::Client) } else { self.node(peer).map(|node| node.kind) }
    }

    /// A node's name, or else the beginning of its peer id.
    pub(crate) fn name(&self, peer: PeerId) -> String {
        self.node(peer).map_or_else(|| peer.short(), |node| node.name.clone())
    }

    /// The nodes or members of a kind.
    pub(crate) fn entries(&self, kind: Kind) -> Vec<PeerAddress> {
        if kind == Kind::Client {
            self.members.iter().map(|peer| PeerAddress { peer: *peer, address: None }).collect()
        } else {
            self.of_kind(kind).map(Node::entry).collect()
        }
    }

    /// The nodes or members of a kind that `other` lacks.
    pub(crate) fn beyond(&self, other: &Self, kind: Kind) -> Vec<PeerId> {
        let peers = self.entries(kind).into_iter().map(|entry| entry.peer);
        peers.filter(|peer| other.kind_of(*peer) != Some(kind)).collect()
    }

    /// A node's address in `earlier` and its address here, if it has both and they differ.
    pub(crate) fn move_since<'a>(&'a self, earlier: &'a Self, peer: PeerId) -> Option<(&'a str, &'a str)> {
        let [old, new] = [earlier, self].map(|it| it.node(peer)?.address.as_deref());
        old.zip(new).filter(|(old, new)| old != new)
    }

    /// Its nodes and members that `earlier` records as removed.
    pub(crate) fn readmitted_since(&self, earlier: &Self) -> Vec<PeerId> {
        let recorded = earlier.removals.keys().copied();
        recorded.filter(|peer| earlier.is_removed(*peer) && self.kind_of(*peer).is_some()).collect()
    }

    /// The servers that clients pin once every statement is published.
    pub(crate) fn pins(&self) -> BTreeSet<PeerId> {
        self.planned.statements().flat_map(|it| &it.declares.servers).copied().collect()
    }

    /// Whether a published statement names this server.
    pub(crate) fn is_published(&self, server: PeerId) -> bool {
        self.descriptor.operators.statements().any(|it| it.declares.servers.contains(&server))
    }

    pub(crate) fn unpublished(&self) -> impl Iterator<Item = &Statement> {
        self.planned.statements().filter(|it| self.descriptor.operators.get(&it.operator) != Some(it))
    }

    /// The servers that have a successor, and that no planned statement names.
    pub(crate) fn replaced_servers(&self) -> Vec<PeerId> {
        let pins = self.pins();
        let successors = self.of_kind(Kind::Server).filter(|server| pins.contains(&server.peer));
        let replaced = successors.filter_map(|server| server.replaces);
        replaced.filter(|old| self.kind_of(*old) == Some(Kind::Server) && !pins.contains(old)).collect()
    }

    pub(crate) fn listed(&self) -> u32 {
        u32::try_from(self.members.len()).unwrap_or(u32::MAX)
    }

    pub(crate) fn size(&self) -> GroupSize {
        GroupSize::new(self.members.len(), self.pending.len())
    }

    pub(crate) fn counted(&self) -> BTreeSet<PeerId> {
        &self.members - &self.pending
    }

    /// How many counted members every round needs.
    pub(crate) fn floor(&self) -> u32 {
        let max_absent = self.settings.get(MAX_ABSENT).and_then(|it| it.parse::<MaxAbsent>().ok());
        max_absent.map_or(0, |most| most.floor(self.size().counted)).max(self.descriptor.min_participants)
    }

    pub(crate) fn is_removed(&self, peer: PeerId) -> bool {
        self.removals.get(&peer).is_some_and(|removal| removal.changes % 2 == 1)
    }

    /// Adds a node or a member, even if it was removed before.
    pub(crate) fn admit(&mut self, node: Node) -> Result<(), Error> {
        if self.is_removed(node.peer) {
            self.count_change(node.peer);
        }
        self.include(node)
    }

    /// Adds a node or a member, unless it is known or was removed.
    pub(crate) fn include(&mut self, node: Node) -> Result<(), Error> {
        match self.kind_of(node.peer) {
            Some(kind) if kind != node.kind => {
                return Err(Error::TwoKinds(node.peer, kind, node.kind));
            }
            Some(_) => {}
            None if self.is_removed(node.peer) => {}
            None if node.kind == Kind::Client => _ = self.members.insert(node.peer),
            None => self.nodes.push(node),
        }
        Ok(())
    }

    /// Removes a node or a member. Its name is recorded only if it is a numbered one, which reveals nothing.
    pub(crate) fn remove(&mut self, peer: PeerId, name: &str) {
        if !self.is_removed(peer) {
            let is_numbered = Kind::named(name).and_then(|kind| node::number(kind, name)).is_some();
            self.count_change(peer).name = is_numbered.then(|| name.to_owned());
        }
        self.forget(peer);
    }

    /// Records what an edit of `earlier` has removed or admitted again, and restores the records that it has lost.
    pub(crate) fn continue_removals(&mut self, earlier: &Self) {
        for (peer, removal) in &earlier.removals {
            let known = self.removals.entry(*peer).or_default();
            *known = removal.clone().max(known.clone());
            if self.is_removed(*peer) && self.kind_of(*peer).is_some() {
                self.count_change(*peer);
            }
        }
        for peer in Kind::ALL.map(|kind| earlier.beyond(self, kind)).concat() {
            self.remove(peer, &earlier.name(peer));
        }
    }

    fn count_change(&mut self, peer: PeerId) -> &mut Removal {
        let removal = self.removals.entry(peer).or_default();
        removal.changes = removal.changes.saturating_add(1);
        removal
    }

    fn forget(&mut self, peer: PeerId) {
        self.members.remove(&peer);
        self.pending.remove(&peer);
        self.nodes.retain(|node| node.peer != peer);
        self.nodes.iter_mut().for_each(|node| _ = node.replaces.take_if(|old| *old == peer));
    }

    fn merge_removal(&mut self, peer: PeerId, removal: Removal) {
        let known = self.removals.entry(peer).or_default();
        *known = removal.max(known.clone());
        if self.is_removed(peer) {
            self.forget(peer);
        }
    }

    /// Takes the settings and operators of a descriptor, and keeps the newest statement of each operator.
    pub(crate) fn set_descriptor(&mut self, descriptor: Descriptor) -> Result<(), Error> {
        self.check_instance(descriptor.operators.instance().name())?;
        let planned = std::mem::replace(&mut self.planned, descriptor.operators.clone());
        let published = std::mem::replace(&mut self.descriptor, descriptor).operators;
        self.merge_statements(&published, &planned)
    }

    /// Copies the client settings of a descriptor that was edited or imported. Otherwise, they follow [`Self::settings`].
    pub(crate) fn take_client_settings(&mut self) {
        let carried = &self.descriptor.client_settings;
        for variable in SHARED.map(|shared| shared.variable) {
            if self.settings.get(variable).is_none_or(|own| carried.contradiction(variable, own).is_some()) {
                self.settings.extend(carried.get(variable).map(|value| (variable, value.to_owned())));
            }
        }
    }

    /// Puts the round period into the descriptor. It is missing there only while it is unchanged since release 0.1.4.
    pub(crate) fn publish_period(&mut self) -> Result<(), Error> {
        Ok(self.descriptor.client_settings.add_round_period(&self.settings)?)
    }

    /// Whether it is private or lists a reader, which only the newest format can say.
    fn restricts_reading(&self) -> bool {
        self.descriptor.is_private || self.of_kind(Kind::Reader).next().is_some()
    }

    /// Completes an edit or a merge of `applied`.
    pub(crate) fn settle(&mut self, applied: &Self) -> Result<(), Error> {
        // The file then has the newest format, in which the descriptor has the period.
        if self.restricts_reading() || self.settings.get(ROUND_PERIOD) != applied.settings.get(ROUND_PERIOD) {
            self.publish_period()?;
        }
        self.follow_statements()?;
        self.descriptor.check_audience()?;
        self.count_changes(applied);
        Ok(())
    }

    pub(crate) fn check_instance(&self, other: &str) -> Result<(), Error> {
        if other != self.instance() {
            return Err(Error::OtherInstance {
                found: other.to_owned(),
                expected: self.instance().to_owned(),
            });
        }
        Ok(())
    }

    pub(crate) fn merge_statements(
        &mut self,
        published: &Operators,
        planned: &Operators,
    ) -> Result<(), Error> {
        adopt_all(&mut self.descriptor.operators, published)?;
        Ok(adopt_all(&mut self.planned, planned)?)
    }

    /// Adds the servers that the statements name, and updates the descriptor's client settings.
    /// Only a statement proves whose a server is.
    pub(crate) fn follow_statements(&mut self) -> Result<(), Error> {
        for statement in self.planned.clone().statements() {
            let stated = |peer| node::address(statement.declares.addresses.get(&peer)?).ok();
            for server in &statement.declares.servers {
                self.include(Node::new(Kind::Server, *server, None))?;
            }
            for node in &mut self.nodes {
                node.address = node.address.take().or_else(|| stated(node.peer));
                let is_owned =
                    node.operator.is_some_and(|it| self.planned.servers_of(&it).contains(&node.peer));
                if !is_owned && statement.declares.servers.contains(&node.peer) {
                    node.operator = Some(statement.operator);
                }
            }
        }
        self.separate_names();
        self.descriptor.client_settings.follow(&self.settings)?;
        let (servers, members) = (self.of_kind(Kind::Server).count(), self.listed());
        if servers > SERVERS_MAX {
            return Err(Error::TooManyServers(servers));
        } else if members > CLIENTS_MAX {
            return Err(Error::TooManyClients(members));
        }
        Ok(())
    }
}
