//! Compares leftovers with those that a file declares, and writes the entries that would declare the others.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_reports_format::Item;
use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::scenario::End;
use zipnet_scenarios_format::words::Word as _;

use crate::leftovers::Note;
use crate::site::cast::{Cast, NodeId};
use crate::vacuity::Effects;

/// The notes that no declaration covers.
pub(super) fn undeclared(cast: &Cast, declared: &End, notes: Vec<Note>) -> Vec<Note> {
    Vec::from_iter(notes.into_iter().filter_map(|note| unless_declared(cast, declared, note)))
}

/// Records which declarations have occurred, so that a sweep can warn of those that never do.
pub(super) fn note_items(cast: &Cast, declared: &End, notes: &[Note], effects: &mut Effects) {
    let Some(place) = declared.place else { return };
    let mut record = |name: &str, has_occurred: bool| {
        let why_not = (!has_occurred).then(|| "it is declared, but was not left behind".to_owned());
        effects.note(Item { precautionary: true, ..Item::new("leaves", name, place.line, why_not) });
    };

    for entry in declared.leaves.iter().filter(|entry| !entry.optional) {
        let of_kind = Vec::from_iter(notes.iter().filter(|note| note.matches(entry)));
        let name = entry.subject();
        let Some(references) = &entry.node else {
            record(&name, !of_kind.is_empty());
            continue;
        };
        for reference in &references.0 {
            let nodes = cast.matching(reference);
            let has_occurred = of_kind.iter().any(|note| nodes.iter().any(|node| note.concerns(*node)));
            record(&format!("{name} on {reference}"), has_occurred);
        }
    }
}

/// The lines of TOML that would declare these notes and stall causes.
pub(super) fn entries<'a>(cast: &Cast, notes: &[Note], causes: impl Iterator<Item = &'a str>) -> Vec<String> {
    let mut by_kind = BTreeMap::<_, BTreeSet<NodeId>>::new();
    for note in notes {
        by_kind.entry((note.kind, note.setting)).or_default().extend(note.undeclared(&BTreeSet::new()));
    }
    let leaves = by_kind.iter().map(|((kind, setting), nodes)| entry(cast, kind.name(), *setting, nodes));

    let mut lines = list("leaves", leaves.collect());
    lines.extend(list("causes", causes.map(|name| format!("\"{name}\"")).collect()));
    lines
}

/// Tells where these lines go. Each line of the text has a line end before it.
pub(super) fn advice(scenario: &Scenario, lines: &[String]) -> String {
    let table = scenario.schema.end_table();
    let lines = String::from_iter(lines.iter().map(|line| format!("\n  {line}")));
    format!("\nnote: if this is intended, declare it:\n  [{table}]{lines}")
}

fn list(key: &str, entries: Vec<String>) -> Vec<String> {
    match entries.as_slice() {
        [] => Vec::new(),
        [plain] if !plain.starts_with('{') => vec![format!("{key} = [{plain}]")],
        _ => {
            let entries = entries.iter().map(|entry| format!("  {entry},"));
            [format!("{key} = [")].into_iter().chain(entries).chain(["]".to_owned()]).collect()
        }
    }
}

/// An entry with several nodes, or with a node and a setting, would not fit on a line.
fn entry(cast: &Cast, kind: &str, setting: Option<&str>, nodes: &BTreeSet<NodeId>) -> String {
    let names = Vec::from_iter(nodes.iter().map(|node| format!("\"{}\"", cast.name(*node))));
    match (setting, names.as_slice()) {
        (Some(setting), _) => format!("{{ kind = \"{kind}\", setting = \"{setting}\" }}"),
        (None, [name]) => format!("{{ kind = \"{kind}\", node = {name} }}"),
        _ => format!("\"{kind}\""),
    }
}

fn unless_declared(cast: &Cast, declared: &End, mut note: Note) -> Option<Note> {
    let mut named = BTreeSet::new();
    for entry in declared.leaves.iter().filter(|entry| note.matches(entry)) {
        // An entry without nodes covers all.
        let references = entry.node.as_ref()?;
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
