//! What the operators' commands have installed on the machines. In an [operated](Scenario::is_operated) scenario, a
//! [`Cast`] answers from these files.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::signatures::descriptor::Statement;
use zipnet_core::types::id::PeerId;
use zipnet_facts::VARIABLES;
use zipnet_facts::variable::{
    ALLOWED_CLIENTS, ALLOWED_SERVERS, DESCRIPTOR, Holds, INSTANCE, MIN_PARTICIPANTS, SECRET,
};
use zipnet_link::config::descriptor::{ClientSettings, Descriptor};
use zipnet_link::config::{
    ClientList, content_key, parse_allowed_servers, parse_client_list, parse_peer_addresses,
};
#[cfg(doc)]
use zipnet_scenarios_format::Scenario;

use super::{Cast, NodeId, peer_of};

/// The files of a machine's service, as its node would read them now.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ServiceFiles {
    /// Its variables, with its secrets and with the content of the files that they name.
    pub variables: BTreeMap<String, String>,
    /// The text of what it offers to the other operators.
    pub offer: Option<String>,
    /// Whether `zipnet join` has installed it.
    pub is_member: bool,
}

/// Those files, and what they say. A file that is invalid says nothing, and the node reports it.
#[derive(Clone, Debug)]
pub struct Installation {
    /// The files.
    pub files: ServiceFiles,
    /// The node's descriptor.
    pub descriptor: Option<Descriptor>,
    pub(crate) clients: Option<ClientList>,
    pub(crate) servers: Option<BTreeSet<PeerId>>,
}

/// The operators that the installed descriptors name.
#[derive(Debug, Default)]
pub(super) struct Operators {
    /// By its key: the first server that an operator was seen with, and its newest statement.
    known: BTreeMap<PeerId, (NodeId, Statement)>,
    /// Those of the descriptor that was installed last.
    current: Vec<PeerId>,
}

impl Installation {
    fn of(files: ServiceFiles) -> Self {
        let content = |variable| files.variables.get(&content_key(variable));
        let listed = files.variables.get(ALLOWED_SERVERS).and_then(|value| parse_peer_addresses(value).ok());
        let servers = match content(ALLOWED_SERVERS) {
            Some(text) => parse_allowed_servers(text).ok(),
            None => listed.map(|servers| servers.iter().map(|server| server.peer).collect()),
        };
        Self {
            descriptor: content(DESCRIPTOR).and_then(|text| Descriptor::parse(text).ok()),
            clients: content(ALLOWED_CLIENTS).and_then(|text| parse_client_list(text).ok()),
            servers,
            files,
        }
    }
}

impl Cast {
    /// Whether the nodes start from the files that commands have written.
    #[must_use]
    pub const fn is_operated(&self) -> bool {
        self.operated.is_some()
    }

    /// What commands have installed on a machine.
    #[must_use]
    pub fn installed(&self, node: NodeId) -> Option<&Installation> {
        self.get(node).installed.as_ref()
    }

    /// Whether a machine has a node that can be started.
    pub(crate) fn has_service(&self, node: NodeId) -> bool {
        !self.is_operated() || self.installed(node).is_some()
    }

    /// Records the identity that a machine has asked to be admitted with. A running node keeps its own.
    pub(crate) fn expect_identity(&mut self, node: NodeId, peer: PeerId) {
        if self.installed(node).is_none() {
            self.get_mut(node).peer = peer;
        }
    }

    /// Records a machine's files. `None` means that it has no service.
    pub(crate) fn install(&mut self, node: NodeId, files: Option<ServiceFiles>) {
        let installation = files.map(Installation::of);
        if let Some(installation) = &installation {
            if let Some(secret) = installation.files.variables.get(SECRET) {
                self.expect_identity(node, peer_of(secret));
            }
            self.get_mut(node).env = self.with_node_names(node, installation);
            installation.descriptor.iter().for_each(|descriptor| self.learn_operators(descriptor));
        }
        self.get_mut(node).installed = installation;
    }

    /// The variables as a scenario would write them, so that nodes can be compared.
    fn with_node_names(&self, node: NodeId, installation: &Installation) -> BTreeMap<&'static str, String> {
        let mut env = BTreeMap::new();
        // A node takes these from its descriptor.
        if let Some(descriptor) = &installation.descriptor {
            if installation.files.is_member {
                env.insert(MIN_PARTICIPANTS, descriptor.min_participants.to_string());
            }
            let role = self.get(node).role;
            let read = ClientSettings::carried().filter(|it| it.roles.contains(&role));
            let carried = read.filter_map(|it| Some((it.name, descriptor.client_settings.get(it.name)?)));
            env.extend(carried.map(|(name, value)| (name, value.to_owned())));
        }
        for variable in VARIABLES.iter().filter(|it| ![SECRET, INSTANCE, ALLOWED_SERVERS].contains(&it.name))
        {
            let Some(value) = installation.files.variables.get(variable.name) else { continue };
            let written = match variable.holds {
                Holds::File | Holds::Folder => continue,
                Holds::Secret => format!("secret:{}", &blake3::hash(value.as_bytes()).to_hex()[..8]),
                Holds::Peer | Holds::Peers => {
                    let peers = parse_peer_addresses(value).unwrap_or_default();
                    Vec::from_iter(peers.iter().map(|named| self.name_of_peer(&named.peer))).join(",")
                }
                _ => value.clone(),
            };
            env.insert(variable.name, written);
        }
        env
    }

    fn learn_operators(&mut self, descriptor: &Descriptor) {
        self.learn_statements(descriptor);
        let current = descriptor.operators.statements().map(|statement| statement.operator);
        self.operated.get_or_insert_default().current = current.collect();
    }

    /// Records the statements in a descriptor, which are all published.
    pub(crate) fn learn_statements(&mut self, descriptor: &Descriptor) {
        for statement in descriptor.operators.statements() {
            let first = self.nodes_of(&statement.declares.servers).next().unwrap_or_default();
            let known = &mut self.operated.get_or_insert_default().known;
            let (_, newest) = known.entry(statement.operator).or_insert_with(|| (first, statement.clone()));
            if statement.declares.sequence > newest.declares.sequence {
                newest.clone_from(statement);
            }
        }
    }

    pub(super) fn nodes_of(&self, peers: &BTreeSet<PeerId>) -> impl Iterator<Item = NodeId> {
        peers.iter().filter_map(|peer| self.node_of(peer))
    }

    /// Each current operator by its first server, with its newest statement.
    pub(super) fn installed_statements(&self) -> Option<Vec<(NodeId, &Statement)>> {
        let Operators { known, current } = self.operated.as_ref()?;
        Some(current.iter().map(|key| (known[key].0, &known[key].1)).collect())
    }

    /// See [`Self::descriptor_terms`].
    pub(super) fn installed_terms(&self, node: NodeId) -> Option<([u32; 3], Vec<NodeId>)> {
        let descriptor = self.installed(node)?.descriptor.as_ref()?;
        let known = &self.operated.as_ref()?.known;
        let floors = [
            descriptor.operators.min_operators(),
            descriptor.min_servers.unwrap_or(0),
            descriptor.min_participants,
        ];
        let operators = descriptor.operators.statements().map(|statement| known[&statement.operator].0);
        Some((floors, Vec::from_iter(BTreeSet::from_iter(operators))))
    }
}
