//! What a procedure has not done. It fails only a scenario that is declared complete.

use zipnet_scenarios_format::node::Role;
use zipnet_scenarios_format::words::Leftover;

use super::missing_edits::missing_edits;
use super::note::Note;
use super::survey::Survey;
use super::unfinished::is_needed;
use super::usage::is_accepted;
use super::weakening::weaker_settings;

pub(crate) fn omissions(survey: &Survey<'_>) -> Vec<Note> {
    let mut notes = missing_edits(survey);
    notes.extend(weaker_settings(survey));
    notes.extend(stopped_standbys(survey));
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
