//! Something that a procedure has left behind, and whether a declaration covers it.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_scenarios_format::scenario::{DeclaredLeftover, LeavesKind};

use crate::site::cast::NodeId;

/// A leftover, and a sentence about it.
pub(crate) struct Note {
    pub(crate) kind: LeavesKind,
    pub(crate) text: String,
    /// The variable or floor that it is about, as a declaration names it.
    pub(crate) setting: Option<&'static str>,
    /// The nodes that it is about, in several groups if it is a conflict.
    sides: Vec<Vec<NodeId>>,
}

impl Note {
    /// Something is wrong on each of these nodes.
    pub(crate) fn on(kind: impl Into<LeavesKind>, nodes: Vec<NodeId>, text: String) -> Self {
        Self { kind: kind.into(), text, setting: None, sides: vec![nodes] }
    }

    /// Groups of nodes are in conflict, and any one of them may be right.
    pub(crate) fn between(
        kind: impl Into<LeavesKind>,
        sides: impl IntoIterator<Item = Vec<NodeId>>,
        text: String,
    ) -> Self {
        Self { kind: kind.into(), text, setting: None, sides: sides.into_iter().collect() }
    }

    /// Whether an entry has its kind and setting, whichever nodes it names.
    pub(crate) fn matches(&self, entry: &DeclaredLeftover) -> bool {
        entry.kind == self.kind && (entry.setting.is_none() || entry.setting.as_deref() == self.setting)
    }

    pub(crate) fn concerns(&self, node: NodeId) -> bool {
        self.sides.iter().any(|side| side.contains(&node))
    }

    /// The fewest nodes that a declaration must name besides these.
    pub(crate) fn undeclared(&self, declared: &BTreeSet<NodeId>) -> Vec<NodeId> {
        let mut sides = self.sides.clone();
        sides.iter_mut().for_each(|side| side.retain(|node| !declared.contains(node)));
        sides.sort_by_key(Vec::len);
        if sides.len() > 1 {
            sides.pop();
        }
        sides.concat()
    }

    /// Lines for the detail of a failure, each with a line end before it.
    pub(crate) fn lines(notes: impl IntoIterator<Item = Self>) -> String {
        notes.into_iter().flat_map(|note| ["\nnote: ".to_owned(), note.text]).collect()
    }
}

/// The nodes with each key.
pub(super) fn grouped<K: Ord>(nodes: impl Iterator<Item = (K, NodeId)>) -> BTreeMap<K, Vec<NodeId>> {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for (key, node) in nodes {
        groups.entry(key).or_default().push(node);
    }
    groups
}

#[cfg(test)]
mod tests {
    use zipnet_scenarios_format::words::Leftover;

    use super::*;

    #[test]
    fn a_declaration_names_every_node_or_all_sides_but_one() {
        let stopped = Note::on(Leftover::StoppedNode, vec![1, 2], String::new());
        assert_eq!(stopped.undeclared(&[1].into()), [2]);
        let differing = Note::between(Leftover::DifferingLists, [vec![1], vec![2, 3, 4]], String::new());
        assert_eq!(differing.undeclared(&[2].into()), [1]);
        assert!(differing.undeclared(&[1].into()).is_empty());
        assert!(differing.undeclared(&[2, 3, 4].into()).is_empty());
    }
}
