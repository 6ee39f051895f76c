//! Names nodes and peers in the texts of failures.

use std::collections::BTreeMap;

use zipnet_core::types::id::PeerId;
use zipnet_reports_format::words::with_names;

use super::{Cast, NodeId};

/// How many nodes a list names.
const NAMED_MAX: usize = 3;

impl Cast {
    /// The first few names, and how many more there are.
    pub(crate) fn names(&self, nodes: &[NodeId]) -> String {
        let (first, others) = nodes.split_at(nodes.len().min(NAMED_MAX));
        let names = Vec::from_iter(first.iter().map(|node| self.name(*node))).join(", ");
        if others.is_empty() { names } else { format!("{names} and {} more", others.len()) }
    }

    /// All names, with consecutive ones as a range: `server-1..3, client-2`.
    pub(crate) fn ranges(&self, mut nodes: Vec<NodeId>) -> String {
        nodes.sort_unstable();
        let kind = |node: &NodeId| (self.get(*node).home, self.get(*node).role);
        let ranges = nodes.chunk_by(|one, next| one + 1 == *next && kind(one) == kind(next));
        let words = ranges.map(|range| match range {
            [first, .., last] => format!("{}..{}", self.name(*first), self.get(*last).number),
            _ => self.name(range[0]).to_owned(),
        });
        Vec::from_iter(words).join(", ")
    }

    /// The name of the node that has this identity, or else the short peer ID.
    pub(crate) fn name_of_peer(&self, peer: &PeerId) -> String {
        self.node_of(peer).map_or_else(|| peer.short(), |node| self.name(node).to_owned())
    }

    /// A text with the scenario's names in place of short peer IDs.
    pub(crate) fn with_names(&self, text: &str) -> String {
        let mut names = BTreeMap::new();
        for (_, member) in self.all() {
            names.entry(member.peer.short()).or_insert_with(|| member.name.clone());
        }
        for (_, member) in self.all() {
            for peer in &member.former_peers {
                names.entry(peer.short()).or_insert_with(|| format!("{} (old identity)", member.name));
            }
        }
        with_names(text, |word| names.get(word).map(String::as_str))
    }
}
