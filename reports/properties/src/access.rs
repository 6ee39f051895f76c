//! The `access` property: no honest node of a private instance sends rounds or history to an unlisted id.
//!
//! A violation reveals that a stranger or a removed member can read.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::crypto::key::Identity;
use zipnet_core::types::id::PeerId;
use zipnet_core::types::time::Time;
use zipnet_link::config::{Config, Part};

use crate::checker::Checker;
use crate::cluster::Cluster;
use crate::observation::{Seen, Subject};

/// What concerns the readers of a private instance.
#[derive(Clone, Copy, Debug)]
pub enum Access<'a> {
    /// The node's operator gives it a client list with these members and readers.
    Lists(&'a BTreeSet<PeerId>),
    /// The node has read the oldest list that it was given and had not read.
    HasReloaded,
    /// The node sends this peer something of a round, of who takes part, or of the history.
    Serves(PeerId),
}

/// Compares each receiver with what the operators have written.
///
/// A member or reader must be on the sender's own list. A server, aggregator or relay must have been named by another
/// node's operator, at any time.
#[derive(Debug, Default)]
pub(crate) struct AccessChecker {
    /// The lists of each running process: the one that it has read, and then those that it has not read yet.
    lists: BTreeMap<usize, Vec<BTreeSet<PeerId>>>,
    named_nodes: BTreeSet<PeerId>,
    /// The key that each reader was given.
    keys: BTreeMap<PeerId, PeerId>,
    cases: u64,
}

impl AccessChecker {
    fn configured(&mut self, subject: &Subject, config: &Config) {
        let list = config.client_list().unwrap_or_default();
        self.lists.insert(subject.node, vec![&list.admitted() | &list.readers]);
        if let Some(secret) = &config.reader_key {
            self.keys.insert(subject.peer, Identity::from_secret(secret).peer());
        }

        let mut named = BTreeSet::new();
        match &config.part {
            Part::Server(part) => {
                named.extend(part.allowed.iter().flatten().chain(&part.aggregator).chain(&part.standbys));
            }
            Part::Aggregator(part) => {
                named.extend(part.pins.iter().chain(&part.relays));
                named.extend(part.relay_of.iter().map(|aggregator| aggregator.peer));
            }
            Part::Client(_) | Part::Reader(_) => {}
        }
        let stated = config.descriptor.iter().flat_map(|descriptor| descriptor.operators.held());
        named.extend(stated.flat_map(|statement| &statement.declares.servers));
        self.add_named(subject, named);
    }

    fn add_named(&mut self, subject: &Subject, nodes: impl IntoIterator<Item = PeerId>) {
        self.named_nodes.extend(nodes.into_iter().filter(|node| *node != subject.peer));
    }

    fn is_listed(&self, sender: &Subject, receiver: PeerId) -> bool {
        let id = self.keys.get(&receiver).unwrap_or(&receiver);
        let mut lists = self.lists.get(&sender.node).into_iter().flatten();
        lists.any(|list| list.contains(id) || list.contains(&receiver)) || self.named_nodes.contains(id)
    }
}

impl Checker for AccessChecker {
    fn name(&self) -> &'static str {
        "access"
    }

    fn see(&mut self, _: Time, subject: &Subject, seen: Seen<'_>, _: &Cluster) -> Result<(), String> {
        match seen {
            Seen::Configured(config) => self.configured(subject, config),
            Seen::AllowsServers(servers) => self.add_named(subject, servers.iter().copied()),
            Seen::Approves(aggregator) => self.add_named(subject, [aggregator]),
            Seen::Declared(statement) => self.named_nodes.extend(&statement.declares.servers),
            Seen::Access(Access::Lists(list)) => {
                self.lists.entry(subject.node).or_default().push(list.clone())
            }
            Seen::Access(Access::HasReloaded) => {
                if let Some(lists) = self.lists.get_mut(&subject.node).filter(|lists| lists.len() > 1) {
                    lists.remove(0);
                }
            }
            Seen::Access(Access::Serves(receiver)) if !subject.liar => {
                self.cases += 1;
                if !self.is_listed(subject, receiver) {
                    return Err(format!(
                        "{} sends rounds to {}, which it does not list",
                        subject.name,
                        receiver.short()
                    ));
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn needs_internals(&self) -> bool {
        true
    }

    fn cannot_tell(&self, cluster: &Cluster) -> Option<&'static str> {
        cluster.cannot_tell()
    }

    fn cases(&self) -> u64 {
        self.cases
    }
}
