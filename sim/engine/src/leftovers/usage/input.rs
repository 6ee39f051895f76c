//! One thing that a node was given, in a form that can be compared with what other nodes have.

use zipnet_scenarios_format::node::Role;
use zipnet_scenarios_format::words::Leftover;

use crate::site::cast::{Cast, NodeId};

pub(super) struct Input {
    pub(super) topic: Topic,
    /// Values that mean the same have the same text.
    pub(super) value: String,
    pub(super) flaws: Vec<Flaw>,
}

/// Nodes of one instance should have the same value for a topic.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Topic {
    pub(super) name: &'static str,
    pub(super) peers: Peers,
    /// What a difference counts as. With `None`, it only helps to explain a failure.
    pub(super) difference: Option<Leftover>,
    /// A failure shows it in the table, and not in a sentence.
    pub(super) is_tabulated: bool,
}

/// The nodes with which one is compared.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Peers {
    /// Each node has its own value.
    None,
    /// Relays and readers have other settings than the rest of their role.
    Role {
        role: Role,
        is_relay_or_reader: bool,
    },
    /// Those to which the topology gave this value.
    WithInitialValue(String),
    All,
}

/// What is wrong with a value, even if all nodes have it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Flaw {
    /// A predicate, such as `lacks client-3`.
    pub(super) text: String,
    /// What it counts as. With `None`, it only helps to explain a failure.
    pub(super) kind: Option<Leftover>,
}

impl Input {
    /// A value without flaws, for the table.
    pub(super) const fn new(
        name: &'static str,
        peers: Peers,
        difference: Option<Leftover>,
        value: String,
    ) -> Self {
        Self { topic: Topic { name, peers, difference, is_tabulated: true }, value, flaws: Vec::new() }
    }

    /// Adds a flaw, if there is a text.
    pub(super) fn with_flaw(mut self, kind: Option<Leftover>, text: Option<String>) -> Self {
        self.flaws.extend(text.map(|text| Flaw { text, kind }));
        self
    }

    pub(super) const fn in_a_sentence(mut self) -> Self {
        self.topic.is_tabulated = false;
        self
    }
}

impl Peers {
    pub(super) fn with_role_of(cast: &Cast, node: NodeId) -> Self {
        let is_relay_or_reader = cast.runs_as_relay(node) || cast.reads(node);
        Self::Role { role: cast.get(node).role, is_relay_or_reader }
    }
}
