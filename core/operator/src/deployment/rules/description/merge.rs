//! Merges two operators' copies of the description.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::checks::Strict;
use zipnet_core::signatures::descriptor::Operators;
use zipnet_core::types::id::PeerId;

use super::Description;
use super::edit::{PENDING, PRIVATE};
use crate::deployment::rules::error::Error;
use crate::deployment::rules::node::{Kind, Node};
use crate::deployment::rules::settings::SHARED;

pub(super) fn address_key(node: &Node) -> String {
    address_key_of(node.peer)
}

fn address_key_of(peer: PeerId) -> String {
    format!("address of {}", peer.short())
}

impl Description {
    /// The keys in [`Self::revisions`] of the settings and addresses that differ.
    pub(crate) fn other_settings(&self, other: &Self) -> BTreeSet<String> {
        let fields = self.compare_descriptors(other);
        let has_moved = |node: &&Node| self.move_since(other, node.peer).is_some();
        let shared =
            SHARED.iter().filter(|it| self.settings.get(it.variable) != other.settings.get(it.variable));
        let fields = fields.into_iter().filter(|(_, differs)| *differs).map(|(key, _)| key.to_owned());
        fields
            .chain(shared.map(|it| it.key()))
            .chain(self.nodes.iter().filter(has_moved).map(address_key))
            .collect()
    }

    /// The keys of the descriptor's fields, each with whether the other copy has another value.
    fn compare_descriptors(&self, other: &Self) -> [(&'static str, bool); 10] {
        let (own, theirs) = (&self.descriptor, &other.descriptor);
        let has_period = [own, theirs].map(|it| it.client_settings.round_period().is_some());
        let is_alike = has_period[0] == has_period[1]
            && self.further_client_settings().eq(other.further_client_settings());
        [
            ("archives", own.archives != theirs.archives),
            ("attestation", own.attestation != theirs.attestation),
            ("client_settings", !is_alike),
            ("min_operators", own.operators.min_operators() != theirs.operators.min_operators()),
            ("min_participants", own.min_participants != theirs.min_participants),
            ("min_servers", own.min_servers != theirs.min_servers),
            ("operators", own.operators.sequences().keys().ne(theirs.operators.sequences().keys())),
            ("parameters", own.params != theirs.params),
            (PRIVATE, own.is_private != theirs.is_private),
            ("universe", own.universe != theirs.universe),
        ]
    }

    /// Whether a key of [`Self::revisions`] belongs to no setting, and to no present or removed node.
    pub(crate) fn has_unknown_revision(&self) -> bool {
        let peers = self.nodes.iter().map(|node| node.peer).chain(self.removals.keys().copied());
        let mut known = BTreeSet::from_iter(peers.map(address_key_of));
        known.extend(self.compare_descriptors(self).map(|(key, _)| key.to_owned()));
        known.extend(SHARED.map(|shared| shared.key()));
        known.insert(PENDING.to_owned());
        self.revisions.keys().any(|key| !known.contains(key))
    }

    /// The descriptor's client settings that do not follow [`Self::settings`].
    pub(super) fn further_client_settings(&self) -> impl Iterator<Item = (&'static str, &str)> {
        self.descriptor
            .client_settings
            .iter()
            .filter(|(variable, _)| SHARED.iter().all(|shared| shared.variable != *variable))
    }

    /// Those of [`Self::other_settings`] that this copy has in an earlier revision.
    pub(crate) fn older_settings(&self, other: &Self) -> BTreeSet<String> {
        let differing = self.other_settings(other).into_iter();
        differing.filter(|key| self.revisions.get(key) < other.revisions.get(key)).collect()
    }

    /// Gives each setting that has changed since `earlier` a higher revision.
    pub(crate) fn count_changes(&mut self, earlier: &Self) {
        let mut least = earlier.revisions.clone();
        for key in self.other_settings(earlier) {
            let revision = least.entry(key).or_default();
            *revision = revision.saturating_add(1);
        }
        self.raise_revisions(least);
    }

    pub(super) fn raise_revisions(&mut self, least: impl IntoIterator<Item = (String, u32)>) {
        for (key, least) in least {
            let revision = self.revisions.entry(key).or_default();
            *revision = least.max(*revision);
        }
    }

    /// Keeps the admissions, removals and statements of both copies, in any order of merges. It takes the other's settings,
    /// except those in `kept`.
    pub(crate) fn merge(&mut self, other: &Self, kept: &BTreeSet<String>) -> Result<(), Error> {
        self.check_instance(other.instance())?;
        self.take_settings(other, &(&self.other_settings(other) - kept))?;
        self.raise_revisions(other.revisions.clone().into_iter().filter(|(key, _)| !kept.contains(key)));
        self.merge_statements(&other.descriptor.operators, &other.planned)?;
        other.removals.iter().for_each(|(peer, removal)| self.merge_removal(*peer, removal.clone()));
        let own = self.nodes.clone();
        let members =
            other.beyond(self, Kind::Client).into_iter().map(|peer| Node::new(Kind::Client, peer, None));
        other.nodes.iter().cloned().chain(members).try_for_each(|node| self.include(node))?;

        self.pending = &other.pending & &self.members;

        // All servers need the standbys in one order. If both copies have added nodes, their ids decide.
        let places = |nodes: &[Node]| BTreeMap::from_iter(nodes.iter().map(|it| it.peer).zip(0_usize..));
        let (own, theirs) = (places(&own), places(&other.nodes));
        if theirs.keys().filter(|it| self.node(**it).is_some()).count() == self.nodes.len() {
            self.nodes.sort_by_key(|node| theirs[&node.peer]);
        } else if own.len() < self.nodes.len() {
            let common = |node: &Node| own.get(&node.peer).and(theirs.get(&node.peer)).copied();
            self.nodes.sort_by_key(|node| (common(node).unwrap_or(usize::MAX), node.peer));
        }
        Ok(())
    }

    fn take_settings(&mut self, other: &Self, keys: &BTreeSet<String>) -> Result<(), Error> {
        for shared in SHARED.iter().filter(|it| keys.contains(&it.key())) {
            self.settings.remove(shared.variable);
            self.settings
                .extend(other.settings.get(shared.variable).map(|value| (shared.variable, value.clone())));
        }
        for node in self.nodes.iter_mut().filter(|it| it.address.is_none() || keys.contains(&address_key(it)))
        {
            node.address = other.node(node.peer).and_then(|it| it.address.clone());
        }
        let of = |key| if keys.contains(key) { &other.descriptor } else { &self.descriptor };
        let (statements, floor) = (
            of("operators").operators.statements().cloned().collect(),
            of("min_operators").operators.min_operators(),
        );
        self.set_descriptor(zipnet_link::config::descriptor::Descriptor {
            operators: Operators::new(self.planned.instance().clone(), statements, Some(floor), &Strict)?,
            universe: of("universe").universe.clone(),
            params: of("parameters").params,
            min_participants: of("min_participants").min_participants,
            min_servers: of("min_servers").min_servers,
            attestation: of("attestation").attestation,
            client_settings: of("client_settings").client_settings.clone(),
            is_private: of(PRIVATE).is_private,
            archives: of("archives").archives.clone(),
        })
    }

    /// Two operators may choose one name at the same time. The node with the lowest id keeps it.
    pub(super) fn separate_names(&mut self) {
        let (mut nodes, mut taken) = (Vec::from_iter(&mut self.nodes), BTreeSet::new());
        nodes.sort_by_key(|node| node.peer);
        for node in nodes.into_iter().filter(|node| !taken.insert(node.name.clone())) {
            node.name = Node::new(node.kind, node.peer, None).name;
        }
    }
}
