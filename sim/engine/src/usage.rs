//! Compares everything that the nodes were given. The final check and the explanation of a failure both read the result.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::types::id::PeerId;
use zipnet_scenarios_format::node::Role;
use zipnet_scenarios_format::words::Leftover;

use self::table::{Row, Table};
use super::Run;
use crate::leftover::{Note, grouped};
use crate::site::Site;
use crate::site::cast::NodeId;

mod lists;
mod settings;
mod table;

/// One thing that a node was given.
struct Given {
    topic: Topic,
    /// Values that mean the same have the same text.
    value: String,
    flaws: Vec<Flaw>,
}

/// Nodes of one instance should have the same value for a topic.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Topic {
    what: &'static str,
    among: Among,
    /// What a difference counts as. With `None`, it only helps to explain a failure.
    differing: Option<Leftover>,
    /// A failure shows it in the table, and not in a sentence.
    is_tabulated: bool,
}

/// The nodes with which one is compared.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Among {
    /// Each node has its own value.
    Nobody,
    /// Relays and readers have other settings than the rest of their role.
    Role {
        role: Role,
        is_relay_or_reader: bool,
    },
    /// Those to which the topology gave this value.
    BeganWith(String),
    All,
}

/// What is wrong with a value, even if all nodes have it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Flaw {
    /// A predicate, such as `lacks client-3`.
    text: String,
    /// What it counts as. With `None`, it only helps to explain a failure.
    kind: Option<Leftover>,
}

/// A topic, and what each node has for it.
struct Compared {
    topic: Topic,
    values: Vec<(NodeId, Given)>,
}

impl Given {
    /// A value without flaws, for the table.
    const fn new(what: &'static str, among: Among, differing: Option<Leftover>, value: String) -> Self {
        Self { topic: Topic { what, among, differing, is_tabulated: true }, value, flaws: Vec::new() }
    }

    fn flawed(mut self, kind: Option<Leftover>, text: Option<String>) -> Self {
        self.flaws.extend(text.map(|text| Flaw { text, kind }));
        self
    }

    const fn in_a_sentence(mut self) -> Self {
        self.topic.is_tabulated = false;
        self
    }
}

impl Compared {
    fn differs(&self) -> bool {
        self.topic.among != Among::Nobody
            && self.values.iter().any(|(_, given)| given.value != self.values[0].1.value)
    }

    fn has_flaws(&self) -> bool {
        self.values.iter().any(|(_, given)| !given.flaws.is_empty())
    }
}

impl<S: Site> Run<'_, S> {
    /// The changes that are half done, a sentence each.
    pub(super) fn half_done(&self) -> Vec<Note> {
        self.compare(&BTreeMap::new()).iter().flat_map(|compared| self.sentences(compared)).collect()
    }

    /// The same as lines of a failure's detail. `aggregators` has the peer id of the aggregator that each node reports.
    pub(super) fn usage(&self, aggregators: &BTreeMap<NodeId, String>) -> String {
        let (mut tabulated, others): (Vec<_>, Vec<_>) =
            self.compare(aggregators).into_iter().partition(|compared| compared.topic.is_tabulated);
        tabulated.sort_by_key(|compared| !compared.has_flaws());
        Note::lines(others.iter().flat_map(|compared| self.sentences(compared)))
            + &Table(tabulated.iter().flat_map(|compared| self.rows(compared)).collect()).lines()
    }

    /// The topics with a difference or a flaw.
    fn compare(&self, aggregators: &BTreeMap<NodeId, String>) -> Vec<Compared> {
        let (mut topics, removed) = (BTreeMap::<_, Vec<_>>::new(), self.removed());
        for node in self.in_service() {
            let in_use = aggregators.get(&node).and_then(|peer| self.aggregator_in_use(node, peer));
            for given in self.settings_of(node).chain(self.lists_of(node, &removed)).chain(in_use) {
                let home = self.site.cast().get(node).home;
                topics.entry((home, given.topic.clone())).or_default().push((node, given));
            }
        }
        let all = topics.into_iter().map(|((_, topic), values)| Compared { topic, values });
        all.filter(|compared| compared.differs() || compared.has_flaws()).collect()
    }

    fn sentences(&self, compared: &Compared) -> Vec<Note> {
        let Compared { topic: Topic { what, differing, .. }, values } = compared;
        let difference = differing.filter(|_| compared.differs()).map(|kind| {
            let mut groups =
                Vec::from_iter(grouped(values.iter().map(|(node, given)| (&given.value, *node))));
            groups.sort_by_key(|(_, nodes)| nodes.len());
            let described = groups.iter().map(|(value, nodes)| format!("{value} on {}", self.names(nodes)));
            let text = format!("{what} differs: {}", Vec::from_iter(described).join("; "));
            Note::between(kind, groups.into_iter().map(|(_, nodes)| nodes), self.named(&text))
        });
        let flaws = values.iter().flat_map(|(node, given)| given.flaws.iter().map(|flaw| (flaw, *node)));
        let flaws = grouped(flaws).into_iter().filter_map(|(Flaw { text, kind }, nodes)| {
            let text = format!("{what} on {} {text}", self.names(&nodes));
            Some(Note::on((*kind)?, nodes, self.named(&text)))
        });
        difference.into_iter().chain(flaws).collect()
    }

    /// The groups with a flaw are marked, or else all but the largest.
    fn rows(&self, compared: &Compared) -> Vec<Row> {
        let groups =
            grouped(compared.values.iter().map(|(node, given)| ((&given.value, &given.flaws), *node)));
        let sizes: Vec<_> = groups.values().map(Vec::len).collect();
        let row = |((value, flaws), nodes): ((&String, &Vec<Flaw>), Vec<NodeId>)| {
            let is_largest = sizes.iter().filter(|size| **size >= nodes.len()).count() == 1;
            let is_marked = if compared.has_flaws() { !flaws.is_empty() } else { !is_largest };
            let value = flaws.iter().fold(value.clone(), |value, flaw| format!("{value} ({})", flaw.text));
            // The names must be in place before the columns are measured.
            Row { is_marked, what: compared.topic.what, value: self.named(&value), nodes: self.ranges(nodes) }
        };
        let mut rows: Vec<_> = groups.into_iter().map(row).collect();
        rows.sort_by_key(|row| !row.is_marked);
        rows
    }

    fn same_role(&self, node: NodeId) -> Among {
        let cast = self.site.cast();
        Among::Role {
            role: cast.get(node).role,
            is_relay_or_reader: cast.runs_as_relay(node) || cast.reads(node),
        }
    }

    /// A peer that matches no current node keeps its short ID, which the report later renders as `server-3 (old
    /// identity)`.
    fn peer_ranges(&self, peers: &BTreeSet<PeerId>) -> String {
        let node = |peer| self.site.cast().node_of(peer);
        let others = peers.iter().filter(|peer| node(peer).is_none()).map(PeerId::short);
        let nodes =
            Some(self.ranges(peers.iter().filter_map(node).collect())).filter(|names| !names.is_empty());
        let all: Vec<_> = nodes.into_iter().chain(others).collect();
        if all.is_empty() { "none".to_owned() } else { all.join(", ") }
    }

    /// `server-1..3, client-2`.
    fn ranges(&self, mut nodes: Vec<NodeId>) -> String {
        let cast = self.site.cast();
        nodes.sort_unstable();
        let kind = |node: &NodeId| (cast.get(*node).home, cast.get(*node).role);
        let ranges = nodes.chunk_by(|one, next| one + 1 == *next && kind(one) == kind(next));
        let words = ranges.map(|range| match range {
            [first, .., last] => format!("{}..{}", cast.name(*first), cast.get(*last).number),
            _ => cast.name(range[0]).to_owned(),
        });
        Vec::from_iter(words).join(", ")
    }
}
