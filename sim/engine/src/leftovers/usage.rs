//! Compares everything that the nodes were given.

use std::collections::BTreeMap;

use self::input::{Flaw, Input, Peers, Topic};
pub(super) use self::lists::is_accepted;
pub(super) use self::settings::{DESCRIPTOR_TERMS, descriptor_values, image};
use self::table::{Row, Table};
use super::note::{Note, grouped};
use super::survey::Survey;
use crate::site::cast::{Cast, NodeId};

mod input;
mod lists;
mod settings;
mod table;

/// The changes that are half done, a sentence each.
pub(crate) fn half_done_changes(survey: &Survey<'_>) -> Vec<Note> {
    let comparisons = compare(survey, &BTreeMap::new());
    comparisons.iter().flat_map(|comparison| comparison.sentences(survey.cast)).collect()
}

/// The same as lines of a failure's detail. `aggregators` has the peer id of the aggregator that each node reports.
pub(crate) fn explain_usage(survey: &Survey<'_>, aggregators: &BTreeMap<NodeId, String>) -> String {
    let (mut tabulated, others): (Vec<_>, Vec<_>) =
        compare(survey, aggregators).into_iter().partition(|comparison| comparison.topic.is_tabulated);
    tabulated.sort_by_key(|comparison| !comparison.has_flaws());

    let sentences = others.iter().flat_map(|comparison| comparison.sentences(survey.cast));
    let rows = tabulated.iter().flat_map(|comparison| comparison.rows(survey.cast));
    Note::lines(sentences) + &Table(rows.collect()).lines()
}

/// The topics with a difference or a flaw.
fn compare(survey: &Survey<'_>, aggregators: &BTreeMap<NodeId, String>) -> Vec<Comparison> {
    let lists = lists::Lists::new(survey);
    let mut topics = BTreeMap::<_, Vec<_>>::new();
    for &node in &survey.in_service {
        let mut inputs = settings::of(survey, node);
        inputs.extend(lists.of(node));
        inputs.extend(aggregators.get(&node).and_then(|peer| lists.aggregator_in_use(node, peer)));

        let home = survey.cast.get(node).home;
        for input in inputs {
            topics.entry((home, input.topic.clone())).or_default().push((node, input));
        }
    }

    let all = topics.into_iter().map(|((_, topic), inputs)| Comparison { topic, inputs });
    all.filter(|comparison| comparison.differs() || comparison.has_flaws()).collect()
}

/// A topic, and what each node has for it.
struct Comparison {
    topic: Topic,
    inputs: Vec<(NodeId, Input)>,
}

impl Comparison {
    fn differs(&self) -> bool {
        let (_, first) = &self.inputs[0];
        self.topic.peers != Peers::None && self.inputs.iter().any(|(_, input)| input.value != first.value)
    }

    fn has_flaws(&self) -> bool {
        self.inputs.iter().any(|(_, input)| !input.flaws.is_empty())
    }

    fn sentences(&self, cast: &Cast) -> Vec<Note> {
        let mut notes = Vec::from_iter(self.difference(cast));

        let flaws = self.inputs.iter().flat_map(|(node, input)| input.flaws.iter().map(|flaw| (flaw, *node)));
        for (Flaw { text, kind }, nodes) in grouped(flaws) {
            let Some(kind) = kind else { continue };
            let text = format!("{} on {} {text}", self.topic.name, cast.names(&nodes));
            notes.push(Note::on(*kind, nodes, cast.with_names(&text)));
        }
        notes
    }

    fn difference(&self, cast: &Cast) -> Option<Note> {
        let kind = self.topic.difference?;
        if !self.differs() {
            return None;
        }

        let values = self.inputs.iter().map(|(node, input)| (&input.value, *node));
        let mut groups = Vec::from_iter(grouped(values));
        groups.sort_by_key(|(_, nodes)| nodes.len());

        let described = groups.iter().map(|(value, nodes)| format!("{value} on {}", cast.names(nodes)));
        let text = format!("{} differs: {}", self.topic.name, Vec::from_iter(described).join("; "));
        Some(Note::between(kind, groups.into_iter().map(|(_, nodes)| nodes), cast.with_names(&text)))
    }

    /// The groups with a flaw are marked, or else all but the largest.
    fn rows(&self, cast: &Cast) -> Vec<Row> {
        let groups = grouped(self.inputs.iter().map(|(node, input)| ((&input.value, &input.flaws), *node)));
        let sizes = Vec::from_iter(groups.values().map(Vec::len));

        let mut rows = Vec::new();
        for ((value, flaws), nodes) in groups {
            let is_largest = sizes.iter().filter(|size| **size >= nodes.len()).count() == 1;
            let is_marked = if self.has_flaws() { !flaws.is_empty() } else { !is_largest };
            let value = flaws.iter().fold(value.clone(), |value, flaw| format!("{value} ({})", flaw.text));
            // The names must be in place before the columns are measured.
            let value = cast.with_names(&value);
            rows.push(Row { is_marked, what: self.topic.name, value, nodes: cast.ranges(nodes) });
        }
        rows.sort_by_key(|row| !row.is_marked);
        rows
    }
}
