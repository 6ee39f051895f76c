//! Finds the notes in the nodes' statuses that keep asking an operator for action.

use std::collections::BTreeMap;

use zipnet_link::status::Diagnostic;
use zipnet_scenarios_format::scenario::{End, Omission};
use zipnet_scenarios_format::words::Word as _;

use super::declarations::undeclared;
use super::lasting_causes::{INTERVAL, LASTING};
use crate::cluster::Cluster;
use crate::failure::StepResult;
use crate::leftovers::Note;
use crate::run::Run;
use crate::site::Site;
use crate::site::cast::{Cast, NodeId};

/// For each kind of note, the text of each node that has it.
type Reports = BTreeMap<Omission, BTreeMap<NodeId, String>>;

/// The notes that last. It does not wait for declared ones to clear.
pub(super) async fn find<S: Site>(run: &mut Run<'_, S>, declared: &End) -> StepResult<Vec<Note>> {
    let deadline = run.now().after(LASTING.duration(run.cluster.cast()));
    let mut lasting = ask_nodes(&run.cluster).await;

    loop {
        let cast = run.cluster.cast();
        if run.now() >= deadline || undeclared(cast, declared, notes(cast, &lasting)).is_empty() {
            return Ok(notes(cast, &lasting));
        }

        run.wait(INTERVAL).await?;
        let current = ask_nodes(&run.cluster).await;
        for (kind, nodes) in &mut lasting {
            nodes.retain(|node, _| current.get(kind).is_some_and(|reporters| reporters.contains_key(node)));
        }
    }
}

async fn ask_nodes<S: Site>(cluster: &Cluster<S>) -> Reports {
    let cast = cluster.cast();
    let mut reports = Reports::new();
    for node in (0..cast.len()).filter(|node| cluster.is_up(*node) && !cluster.node(*node).is_byzantine()) {
        let Some(status) = cluster.site().status(node).await else { continue };
        for note in status.notes {
            if let Some(kind) = omission_of(cast, node, &note) {
                reports.entry(kind).or_default().entry(node).or_insert(note.text);
            }
        }
    }
    reports
}

fn omission_of(cast: &Cast, node: NodeId, note: &Diagnostic) -> Option<Omission> {
    let kind = Omission::parse(&note.name)?;
    let was_so_at_first = kind == Omission::FewVoters && cast.deployment(node).first_voters < 3;

    // That is reported as `stopped-node`, so that one declaration is enough.
    let is_about_stopped_node = cast
        .all()
        .any(|(other, member)| cast.is_kept_down(other) && note.peers.contains(&member.peer.to_string()));
    (!was_so_at_first && !is_about_stopped_node).then_some(kind)
}

fn notes(cast: &Cast, reports: &Reports) -> Vec<Note> {
    let note = |(kind, texts): (&Omission, &BTreeMap<NodeId, String>)| {
        let nodes = Vec::from_iter(texts.keys().copied());
        let text = format!("{}: {}", cast.names(&nodes), cast.with_names(texts.values().next()?));
        Some(Note::on(*kind, nodes, text))
    };
    reports.iter().filter_map(note).collect()
}
