//! Compares leftovers with those that the `leaves` of `[strict]` declare.

use std::collections::BTreeSet;

use zipnet_reports_format::Item;
use zipnet_scenarios_format::scenario::Strict;
use zipnet_scenarios_format::words::{Leftover, Word as _};

use crate::leftovers::Note;
use crate::site::cast::Cast;
use crate::vacuity::Effects;

/// The notes that no declaration covers.
pub(super) fn undeclared(cast: &Cast, declared: &Strict, notes: Vec<Note>) -> Vec<Note> {
    let mut notes =
        Vec::from_iter(notes.into_iter().filter_map(|note| unless_declared(cast, declared, note)));
    // One path is enough to show a partition.
    notes.dedup_by(|one, other| one.kind == other.kind && one.kind == Leftover::Partition.into());
    notes
}

/// Records which declarations have occurred, so that a sweep can warn of those that never do.
pub(super) fn note_items(cast: &Cast, declared: &Strict, notes: &[&Note], effects: &mut Effects) {
    let Some(place) = declared.place else { return };
    let mut record = |name: &str, has_occurred: bool| {
        let why_not = (!has_occurred).then(|| "it is declared, but was not left behind".to_owned());
        effects.note(Item { precautionary: true, ..Item::new("leaves", name, place.line, why_not) });
    };

    for entry in declared.declarations().into_iter().filter(|entry| !entry.optional) {
        let of_kind = Vec::from_iter(notes.iter().filter(|note| note.kind == entry.kind));
        let Some(references) = &entry.node else {
            record(entry.kind.name(), !of_kind.is_empty());
            continue;
        };
        for reference in &references.0 {
            let nodes = cast.matching(reference);
            let has_occurred = of_kind.iter().any(|note| nodes.iter().any(|node| note.concerns(*node)));
            record(&format!("{} on {reference}", entry.kind.name()), has_occurred);
        }
    }
}

fn unless_declared(cast: &Cast, declared: &Strict, mut note: Note) -> Option<Note> {
    let mut named = BTreeSet::new();
    for entry in declared.declarations().into_iter().filter(|entry| entry.kind == note.kind) {
        // An entry without nodes covers all.
        let references = entry.node?;
        named.extend(references.0.iter().flat_map(|reference| cast.matching(reference)));
    }
    if named.is_empty() {
        return Some(note);
    }

    let others = note.undeclared(&named);
    if others.is_empty() {
        return None;
    }
    note.text.push_str(&format!(" (not declared for {})", cast.names(&others)));
    Some(note)
}
