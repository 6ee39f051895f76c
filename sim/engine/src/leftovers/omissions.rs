//! What a procedure has not done. A file that tests one mechanism is not checked for it.

use zipnet_scenarios_format::node::Role;
use zipnet_scenarios_format::words::Leftover;

use super::missing_clean_up::missing_clean_up;
use super::missing_edits::missing_edits;
use super::note::{Note, grouped};
use super::survey::Survey;
use super::unfinished::is_needed;
use super::usage::{DESCRIPTOR_TERMS, descriptor_values, is_accepted};
use super::weakening::weaker_settings;
use crate::site::cast::NodeId;

pub(crate) fn omissions(survey: &Survey<'_>) -> Vec<Note> {
    let mut notes = missing_edits(survey);
    notes.extend(weaker_settings(survey));
    notes.extend(missing_clean_up(survey));
    notes.extend(stopped_standbys(survey));
    notes.extend((0..survey.cast.deployments().len()).flat_map(|home| differing_descriptors(survey, home)));
    notes
}

/// The stopped aggregators and relays that rounds can do without, but that other nodes would still use.
fn stopped_standbys(survey: &Survey<'_>) -> Option<Note> {
    let cast = survey.cast;
    let nodes = survey.nodes_where(|node| {
        let is_stopped = cast.is_kept_down(node) && !survey.is_up(node);
        is_stopped
            && cast.get(node).role == Role::Aggregator
            && !is_needed(survey, node)
            && is_accepted(survey, node)
    });
    if nodes.is_empty() {
        return None;
    }

    let text = format!("stopped, and neither started again nor taken off the lists: {}", cast.names(&nodes));
    Some(Note::on(Leftover::StoppedNode, nodes, text))
}

/// An instance has one descriptor for all its roles. A difference within a role is a leftover of its own.
fn differing_descriptors(survey: &Survey<'_>, home: usize) -> Vec<Note> {
    let cast = survey.cast;
    let mut nodes = survey.in_service.clone();
    nodes.retain(|node| cast.get(*node).home == home && cast.joined_deployment(*node) == home);

    let mut notes = Vec::new();
    for (index, term) in DESCRIPTOR_TERMS.into_iter().enumerate() {
        let value_of = |node: &NodeId| Some((descriptor_values(cast, *node).into_iter().nth(index)?, *node));
        let by_value = grouped(nodes.iter().filter_map(value_of));

        let is_split = |role: Role| {
            let has_role = |nodes: &&Vec<NodeId>| nodes.iter().any(|node| cast.get(*node).role == role);
            by_value.values().filter(has_role).count() > 1
        };
        if by_value.len() > 1 && !Role::ALL.into_iter().any(is_split) {
            let sides = by_value.iter().map(|(value, nodes)| format!("{value} on {}", cast.names(nodes)));
            let text = format!("{term} differs: {}", Vec::from_iter(sides).join("; "));
            notes.push(Note::between(Leftover::DifferingSettings, by_value.into_values(), text));
        }
    }
    notes
}
