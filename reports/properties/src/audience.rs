//! Whom the operators have told each node to serve.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::crypto::key::Identity;
use zipnet_core::signatures::descriptor::Statement;
use zipnet_core::types::id::PeerId;
use zipnet_link::config::{Config, Part};

use crate::access::Access;
use crate::observation::{Request, Seen, Setting, Subject};

/// While a change is on its way to a node, the node may serve more peers than it must.
#[derive(Debug, Default)]
pub(crate) struct Audiences {
    /// By the index of the node.
    processes: BTreeMap<usize, Audience>,
    /// The servers, aggregators and relays that another node's operator has named, at any time.
    ever_named: BTreeSet<PeerId>,
    /// Whether servers admit each other by lists, so that one operator's statement names nobody for the others.
    has_server_lists: bool,
    /// The servers that each operator's statements have named.
    stated: BTreeMap<PeerId, BTreeSet<PeerId>>,
    /// The servers that another statement of their operator leaves out.
    left_out: BTreeSet<PeerId>,
    /// The key that each reader was given.
    keys: BTreeMap<PeerId, PeerId>,
}

#[derive(Debug, Default)]
struct Audience {
    is_private: bool,
    /// The client list that it has read, and then those that it has not read yet.
    lists: Vec<BTreeSet<PeerId>>,
    /// The nodes that its settings name.
    nodes: BTreeSet<PeerId>,
}

impl Audiences {
    pub(crate) fn see(&mut self, subject: &Subject, seen: Seen<'_>) {
        match seen {
            Seen::Setting(Setting::Config(config)) => self.configured(subject, config),
            Seen::Setting(Setting::AllowedServers(servers)) => self.name(subject, servers.iter().copied()),
            Seen::Request(Request::Approve(aggregator)) => {
                self.name(subject, [aggregator]);
                self.of(subject).nodes.retain(|node| *node == aggregator);
            }
            Seen::Request(Request::Statement(statement)) => {
                if !self.has_server_lists {
                    self.ever_named.extend(&statement.declares.servers);
                }
                self.declared(statement);
            }
            Seen::Access(Access::Lists(list)) => self.of(subject).lists.push(list.clone()),
            Seen::Access(Access::Reads { reader, key }) => _ = self.keys.insert(reader, key),
            Seen::Access(Access::HasReloaded) if self.of(subject).lists.len() > 1 => {
                self.of(subject).lists.remove(0);
            }
            _ => {}
        }
    }

    /// Whether a private node may serve this peer.
    pub(crate) fn may_serve(&self, sender: &Subject, receiver: PeerId) -> bool {
        let id = self.keys.get(&receiver).unwrap_or(&receiver);
        let mut lists = self.processes.get(&sender.node).into_iter().flat_map(|audience| &audience.lists);
        lists.any(|list| list.contains(id) || list.contains(&receiver)) || self.ever_named.contains(id)
    }

    /// Whether a node must serve this peer. A reader's key counts only once the node is known to have seen it.
    pub(crate) fn must_serve(&self, sender: &Subject, receiver: PeerId, has_seen_key: bool) -> bool {
        let Some(audience) = self.processes.get(&sender.node).filter(|it| it.is_private) else { return true };
        let id = match self.keys.get(&receiver) {
            Some(key) if has_seen_key => key,
            _ => &receiver,
        };
        audience.lists.iter().all(|list| list.contains(id))
            || audience.nodes.contains(id) && !self.left_out.contains(id)
    }

    fn configured(&mut self, subject: &Subject, config: &Config) {
        if let Some(secret) = &config.reader_key {
            self.keys.insert(subject.peer, Identity::from_secret(secret).peer());
        }

        let mut nodes = BTreeSet::new();
        match &config.part {
            Part::Server(part) => {
                self.has_server_lists |= part.allowed.is_some();
                self.name(subject, part.allowed.iter().flatten().copied());
                nodes.extend(part.aggregator.iter().chain(&part.standbys));
            }
            Part::Aggregator(part) => {
                nodes.extend(part.pins.iter().chain(&part.relays));
                nodes.extend(part.relay_of.iter().map(|aggregator| aggregator.peer));
            }
            Part::Client(_) | Part::Reader(_) => {}
        }
        for statement in config.descriptor.iter().flat_map(|descriptor| descriptor.operators.held()) {
            nodes.extend(&statement.declares.servers);
            self.declared(statement);
        }
        self.name(subject, nodes.iter().copied());

        let list = config.client_list().unwrap_or_default();
        let is_private = config.is_private() && matches!(config.part, Part::Server(_) | Part::Aggregator(_));
        *self.of(subject) = Audience { is_private, lists: vec![&list.admitted() | &list.readers], nodes };
    }

    fn declared(&mut self, statement: &Statement) {
        let servers = &statement.declares.servers;
        let stated = self.stated.entry(statement.operator).or_default();
        self.left_out.extend(stated.iter().filter(|server| !servers.contains(server)));
        stated.extend(servers);
    }

    fn name(&mut self, subject: &Subject, nodes: impl IntoIterator<Item = PeerId>) {
        self.ever_named.extend(nodes.into_iter().filter(|node| *node != subject.peer));
    }

    fn of(&mut self, subject: &Subject) -> &mut Audience {
        self.processes.entry(subject.node).or_default()
    }
}
