//! What a command prints: its changes, what needs attention, and the steps that remain.

use std::collections::BTreeMap;
use std::path::Path;

use crate::shell::quoted;
use crate::words::{fill, names};

/// What a command prints once the operator has agreed to the change that it has shown.
pub const APPLIED: &str = "Applied.";
/// What a command prints if the folder and its nodes are up to date.
pub const NOTHING_TO_CHANGE: &str = "Nothing needs to change.";

#[derive(Default)]
pub(crate) struct Report {
    /// Each change, with the nodes or files that it concerns.
    changes: Grouped,
    /// The edits that were kept.
    differences: Grouped,
    notes: Grouped,
    /// How the other operators' descriptions compare with this one.
    peers: Grouped,
    /// The nodes of this folder that do not answer.
    silent: Grouped,
    /// The worst finding about any of these nodes.
    verdict: Verdict,
    steps: Vec<String>,
}

/// What is known about a node or a folder, from the best to the worst.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Verdict {
    #[default]
    Agrees,
    Unknown,
    Differs,
}

/// Texts in the order of their arrival, each with the names that it concerns.
#[derive(Default)]
struct Grouped {
    entries: Vec<(String, Vec<String>)>,
    /// The first entry with each text. Every member can have a text of its own.
    positions: BTreeMap<String, usize>,
}

impl Grouped {
    fn add(&mut self, name: &str, text: String) {
        match self.positions.get(&text) {
            Some(&position) => self.entries[position].1.push(name.to_owned()),
            None => self.push(text, vec![name.to_owned()]),
        }
    }

    /// The other's entries stay separate, even if their texts are here already.
    fn append(&mut self, other: Self) {
        for (text, names) in other.entries {
            self.push(text, names);
        }
    }

    fn push(&mut self, text: String, names: Vec<String>) {
        self.positions.entry(text.clone()).or_insert(self.entries.len());
        self.entries.push((text, names));
    }

    const fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }
}

impl Report {
    pub(crate) fn changed(&mut self, name: &str, change: String) {
        self.changes.add(name, change);
    }

    pub(crate) fn differs(&mut self, name: &str, difference: &str) {
        self.differences.add(name, difference.to_owned());
    }

    /// Tells the operator something about a node that needs their attention.
    pub(crate) fn note(&mut self, name: &str, note: &str) {
        self.notes.add(name, note.to_owned());
    }

    pub(crate) fn peer(&mut self, name: &str, state: String, verdict: Verdict) {
        self.peers.add(name, state);
        self.verdict = self.verdict.max(verdict);
    }

    pub(crate) fn silent(&mut self, name: &str) {
        self.silent
            .add(name, "does not answer. It must run here, and only root can ask a service".to_owned());
        self.verdict = self.verdict.max(Verdict::Unknown);
    }

    pub(crate) const fn verdict(&self) -> Verdict {
        if self.is_settled() { self.verdict } else { Verdict::Differs }
    }

    /// Adds a step with its commands, which are never wrapped.
    pub(crate) fn step(&mut self, text: &str, commands: &[&str]) {
        let text = fill(text, &format!("{}. ", self.steps.len() + 1), "   ");
        let commands =
            commands.iter().flat_map(|command| command.lines()).map(|line| format!("\n     {line}"));
        self.steps.push(text + &String::from_iter(commands));
    }

    pub(crate) fn append(&mut self, other: Self) {
        self.changes.append(other.changes);
        self.differences.append(other.differences);
        self.notes.append(other.notes);
    }

    pub(crate) const fn has_changes(&self) -> bool {
        !self.changes.is_empty()
    }

    /// Whether it has at most notes.
    const fn is_settled(&self) -> bool {
        !self.has_changes() && self.differences.is_empty() && !self.has_steps()
    }

    /// Everything but the steps.
    pub(crate) fn text(&self, root: &Path, is_dry: bool) -> String {
        let is_done = self.verdict() == Verdict::Agrees && self.notes.is_empty();
        let unchanged = if is_done { NOTHING_TO_CHANGE } else { "No file changes." };
        let mut lines = Vec::from_iter((!self.has_changes()).then(|| unchanged.to_owned()));
        for (heading, Grouped { entries, .. }) in [
            (
                &*format!("{} in {}:", if is_dry { "Would change" } else { "Changed" }, quoted(root)),
                &self.changes,
            ),
            ("\nDiffers from the description (apply --overwrite replaces such edits):", &self.differences),
            ("\nCheck by hand:", &self.notes),
            ("\nCannot tell:", &self.silent),
            ("\nOther nodes:", &self.peers),
        ] {
            lines.extend((!entries.is_empty()).then(|| heading.to_owned()));
            lines.extend(
                entries
                    .iter()
                    .map(|(text, concerned)| fill(&format!("{}: {text}", names(concerned)), "  ", "    ")),
            );
        }
        lines.join("\n") + "\n"
    }

    pub(crate) const fn has_steps(&self) -> bool {
        !self.steps.is_empty()
    }

    pub(crate) fn steps(&self, root: &Path) -> String {
        if self.has_steps() {
            format!("\nNext, in {}:\n{}\n", quoted(root), self.steps.join("\n"))
        } else {
            String::new()
        }
    }
}
