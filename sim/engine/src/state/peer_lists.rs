//! Which identities and addresses an operator has written into each node's lists of peers.
//!
//! A scenario names nodes, and the simulator looks up their identities and addresses at every start. A real node's file
//! keeps the values that were written into it. The difference is an edit that the operator has to make.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::types::id::PeerId;
use zipnet_facts::variable::{BOOTSTRAP, Holds};
use zipnet_facts::{VARIABLES, Variable};

use crate::site::cast::{Cast, Hint, NodeId};

#[derive(Debug, Default)]
pub(crate) struct PeerLists {
    /// By node.
    nodes: Vec<NodeState>,
    /// The entries that were outdated when a step started their node.
    used: BTreeSet<OutdatedEntry>,
}

#[derive(Clone, Debug, Default)]
struct NodeState {
    /// By variable.
    lists: BTreeMap<&'static str, Vec<Entry>>,
    /// The bootstrap peers that a `start` gave it in place of its variable.
    given_bootstrap: Option<Vec<Entry>>,
    /// How often its address has changed.
    moves: u32,
    /// The value of `moves` when a statement last gave its address.
    stated_moves: u32,
    /// That of its latest process.
    endpoint: Option<Endpoint>,
}

#[derive(Clone, Copy, Debug)]
struct Endpoint {
    peer: PeerId,
    moves: u32,
}

#[derive(Clone, Copy, Debug)]
struct Entry {
    named: NodeId,
    value: Written,
}

#[derive(Clone, Copy, Debug)]
enum Written {
    Known(Endpoint),
    /// An operator prepares a node's identity and address before starting it.
    OfNextStart,
    /// The simulator has listed a node that joins later.
    Never,
}

/// An entry of a variable that differs from what a real node would have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct OutdatedEntry {
    pub(crate) variable: &'static str,
    pub(crate) named: NodeId,
    pub(crate) change: PeerChange,
    /// The node that has the variable.
    pub(crate) owner: NodeId,
}

/// What has happened to a node since it was listed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum PeerChange {
    Joined,
    NewIdentity,
    NewAddress,
}

impl PeerLists {
    pub(crate) fn new(cast: &Cast) -> Self {
        Self { nodes: vec![NodeState::default(); cast.len()], used: BTreeSet::new() }
    }

    /// Called after a step has set a variable.
    pub(crate) fn write(
        &mut self,
        cast: &Cast,
        owner: NodeId,
        variable: &'static str,
        is_up: impl Fn(NodeId) -> bool,
    ) {
        if !Variable::named(variable).is_some_and(names_peers) {
            return;
        }
        if variable == BOOTSTRAP {
            self.nodes[owner].given_bootstrap = None;
        }

        // A step that repeats a correct list can only mean the values that are about to change.
        let named = listed(cast, owner, variable);
        let is_repeated = self.nodes[owner].lists.get(variable).is_some_and(|entries| {
            entries.iter().map(|entry| &entry.named).eq(&named)
                && entries
                    .iter()
                    .all(|entry| self.change_of(entry, cast.lists_addresses(owner, variable)).is_none())
        });
        let entries = self.entries(&named, |node| is_up(node) && !is_repeated);
        self.nodes[owner].lists.insert(variable, entries);
    }

    /// Called when a node is started with these bootstrap peers, and not with those of its last start.
    pub(crate) fn give_bootstrap(&mut self, owner: NodeId, hint: &Hint, is_up: impl Fn(NodeId) -> bool) {
        self.nodes[owner].given_bootstrap = match hint {
            Hint::Default => None,
            Hint::Nobody => Some(Vec::new()),
            Hint::Nodes(named) => Some(self.entries(named, is_up)),
        };
    }

    pub(crate) fn record_move(&mut self, node: NodeId) {
        self.nodes[node].moves += 1;
    }

    /// Called when an operator signs a statement that gives the addresses of these servers.
    pub(crate) fn record_statement(&mut self, servers: &[NodeId]) {
        for &server in servers {
            self.nodes[server].stated_moves = self.nodes[server].moves;
        }
    }

    pub(crate) fn has_moved_since_statement(&self, server: NodeId) -> bool {
        self.nodes[server].stated_moves != self.nodes[server].moves
    }

    /// Called before a node starts. Its files are written when it does so for the first time.
    pub(crate) fn prepare_start(&mut self, cast: &Cast, owner: NodeId, is_up: impl Fn(NodeId) -> bool) {
        if self.has_started(owner) {
            // A fault may restart a node just before its turn in a correct procedure.
            if cast.is_kept_down(owner) {
                self.used.extend(self.outdated_of(cast, owner));
            }
            return;
        }

        let topology = cast.deployment(owner).env_of(cast.get(owner).role);
        for variable in VARIABLES.iter().filter(|variable| names_peers(variable)) {
            let mut entries = self.entries(&listed(cast, owner, variable.name), &is_up);
            if variable.name != BOOTSTRAP && topology.get(variable.name).is_none() {
                let is_unknown = |node| node != owner && cast.is_newcomer(node) && !self.has_started(node);
                let unknown = entries.iter_mut().filter(|entry| is_unknown(entry.named));
                unknown.for_each(|entry| entry.value = Written::Never);
            }
            if !entries.is_empty() {
                self.nodes[owner].lists.entry(variable.name).or_insert(entries);
            }
        }
    }

    pub(crate) fn record_start(&mut self, node: NodeId, peer: PeerId) {
        let endpoint = Endpoint { peer, moves: self.nodes[node].moves };
        self.nodes[node].endpoint = Some(endpoint);

        for state in &mut self.nodes {
            let entries = state.lists.values_mut().chain(&mut state.given_bootstrap).flatten();
            for entry in entries.filter(|entry| entry.named == node) {
                if matches!(entry.value, Written::OfNextStart) {
                    entry.value = Written::Known(endpoint);
                }
            }
        }
    }

    pub(crate) fn has_started(&self, node: NodeId) -> bool {
        self.nodes[node].endpoint.is_some()
    }

    /// The outdated entries that these nodes have now, and those with which a step has started any node.
    pub(crate) fn outdated(&self, cast: &Cast, owners: &[NodeId]) -> BTreeSet<OutdatedEntry> {
        let current = owners.iter().flat_map(|owner| self.outdated_of(cast, *owner));
        current.chain(self.used.iter().copied()).collect()
    }

    fn outdated_of(&self, cast: &Cast, owner: NodeId) -> Vec<OutdatedEntry> {
        let state = &self.nodes[owner];
        let outdated = |variable: &'static str, entries: &[Entry]| {
            let in_service =
                entries.iter().filter(|entry| entry.named != owner && !cast.is_kept_down(entry.named));
            Vec::from_iter(in_service.filter_map(|entry| {
                let change = self.change_of(entry, cast.lists_addresses(owner, variable))?;
                Some(OutdatedEntry { variable, named: entry.named, change, owner })
            }))
        };

        let mut found = Vec::new();
        for (&variable, entries) in &state.lists {
            if variable != BOOTSTRAP && cast.settings(owner).contains_key(variable) {
                found.extend(outdated(variable, entries));
            }
        }

        // One bootstrap peer is enough to find the others.
        if let Some(entries) = state.given_bootstrap.as_ref().or_else(|| state.lists.get(BOOTSTRAP)) {
            let mut others = entries.iter().filter(|entry| entry.named != owner);
            if others.all(|entry| self.change_of(entry, true).is_some()) {
                found.extend(outdated(BOOTSTRAP, entries));
            }
        }
        found
    }

    fn change_of(&self, entry: &Entry, has_address: bool) -> Option<PeerChange> {
        let current = self.nodes[entry.named].endpoint?;
        match entry.value {
            Written::Never => Some(PeerChange::Joined),
            Written::Known(written) if written.peer != current.peer => Some(PeerChange::NewIdentity),
            Written::Known(written) if written.moves != current.moves && has_address => {
                Some(PeerChange::NewAddress)
            }
            Written::Known(_) | Written::OfNextStart => None,
        }
    }

    /// Entries with the present values of the nodes that are `current`, and the next values of the others.
    fn entries(&self, nodes: &[NodeId], is_current: impl Fn(NodeId) -> bool) -> Vec<Entry> {
        let entry = |&named: &NodeId| match self.nodes[named].endpoint {
            Some(endpoint) if is_current(named) => Entry { named, value: Written::Known(endpoint) },
            _ => Entry { named, value: Written::OfNextStart },
        };
        nodes.iter().map(entry).collect()
    }
}

const fn names_peers(variable: &Variable) -> bool {
    matches!(variable.holds, Holds::Peer | Holds::Peers)
}

/// The nodes in a variable that the node's role reads.
fn listed(cast: &Cast, owner: NodeId, variable: &str) -> Vec<NodeId> {
    if !Variable::named(variable).is_some_and(|variable| variable.roles.contains(&cast.get(owner).role)) {
        return Vec::new();
    }

    let written = cast.given_list(owner, variable);
    // A descriptor has the addresses of its servers.
    let has_default = variable == BOOTSTRAP && written.is_empty() && !cast.is_hardened();
    if has_default { cast.default_bootstrap(owner) } else { written }
}
