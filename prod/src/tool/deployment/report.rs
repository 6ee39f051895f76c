//! What a command has changed, and the steps that remain.

use std::collections::BTreeSet;
use std::path::Path;

use textwrap::{Options, WordSplitter};
use zipnet_node::descriptor::Descriptor;

use super::node::{Kind, Node};
use crate::tool::descriptor::FILE as DESCRIPTOR;
use crate::tool::descriptor::show::announcement;
use crate::tool::shell::quoted;

const COLUMNS: usize = 80;
/// Longer lists of nodes are abbreviated.
const NAMES_MAX: usize = 8;

#[derive(Default)]
pub(super) struct Report {
    /// Each change, with the nodes or files that it concerns.
    changes: Grouped,
    /// What the command could not do, or what looks wrong.
    notes: Grouped,
    changed_nodes: BTreeSet<(Kind, usize, String)>,
    steps: Vec<String>,
    /// Whether a step has explained how to update a node.
    has_update: bool,
}

#[derive(Default)]
struct Grouped(Vec<(String, Vec<String>)>);

impl Grouped {
    fn add(&mut self, name: &str, text: String) {
        match self.0.iter_mut().find(|(known, _)| *known == text) {
            Some((_, names)) => names.push(name.to_owned()),
            None => self.0.push((text, vec![name.to_owned()])),
        }
    }
}

impl Report {
    pub(super) fn changed(&mut self, name: &str, change: String) {
        self.changes.add(name, change);
    }

    pub(super) fn node_changed(&mut self, node: &Node, change: String) {
        self.changed_nodes.insert(key(node));
        self.changed(&node.name, change);
    }

    pub(super) fn has_changed(&self, node: &Node) -> bool {
        self.changed_nodes.contains(&key(node))
    }

    /// Tells the operator something about a node that needs their attention.
    pub(super) fn note(&mut self, name: &str, note: &str) {
        self.notes.add(name, note.to_owned());
    }

    /// Adds a step with its commands, which are never wrapped.
    pub(super) fn step(&mut self, text: &str, commands: &[&str]) {
        let text = fill(text, &format!("{}. ", self.steps.len() + 1), "   ");
        let commands =
            commands.iter().flat_map(|command| command.lines()).map(|line| format!("\n     {line}"));
        self.steps.push(text + &String::from_iter(commands));
    }

    /// The step that takes the changes to the nodes of these kinds, if any of them has changed. `then` says what
    /// follows.
    pub(super) fn update_step(&mut self, kinds: &[Kind], then: &str) {
        let changed = self.changed_nodes.iter().filter(|(kind, ..)| kinds.contains(kind));
        let changed = Vec::from_iter(changed.map(|(.., name)| name.clone()));
        if !changed.is_empty() {
            let how = if std::mem::replace(&mut self.has_update, true) {
                " in the same way."
            } else {
                ": copy the folder to its machine, and run ./install in it. A node that runs from its folder here has the \
                 files already."
            };
            let text = format!("Update {}{how} {then}", names(&changed));
            self.step(text.trim_end(), &[]);
        }
    }

    /// The step that follows a change of the fingerprint.
    pub(super) fn announce_step(&mut self, descriptor: &Descriptor) {
        let text = format!("Give users the new {DESCRIPTOR}, and these values over another channel:");
        self.step(&text, &[&announcement(descriptor).replace(": ", ":\n  ")]);
    }

    /// The step that keeps the archived rounds from before a new server confirmed.
    pub(super) fn history_step(&mut self) {
        let text = "Once the server takes part in rounds, sign your history, or readers get the rounds before it as \
                    provisional. ARCHIVE is an archive's folder, and KEY is the key that signed the statement. Copy \
                    ARCHIVE/history to any other archive. If the list has earlier logs, readers also need their ends, \
                    which every operator signs with zipnet descriptor sign --ended-log:";
        let sign = format!(
            "zipnet descriptor history --key KEY --to ARCHIVE \\\n  --previous {DESCRIPTOR} --until rounds.txt"
        );
        self.step(text, &["zipnet archive ARCHIVE --list > rounds.txt", &sign]);
    }

    /// The step that publishes a statement.
    pub(super) fn publish_step(&mut self, text: &str, statement: &str) {
        let command =
            format!("zipnet descriptor publish {statement} \\\n  --descriptor {DESCRIPTOR} --refresh");
        self.step(text, &[&command]);
    }

    pub(super) fn text(&self, root: &Path, is_dry: bool) -> String {
        if self.changes.0.is_empty() && self.notes.0.is_empty() {
            return "Nothing needs to change.\n".to_owned();
        }
        let mut lines =
            vec![format!("{} in {}:", if is_dry { "Would change" } else { "Changed" }, quoted(root))];
        let entry = |(text, concerned): &(String, Vec<String>)| {
            fill(&format!("{}: {text}", names(concerned)), "  ", "    ")
        };
        lines.extend(self.changes.0.iter().map(entry));
        if !self.notes.0.is_empty() {
            lines.push("\nCheck by hand:".to_owned());
            lines.extend(self.notes.0.iter().map(entry));
        }
        lines.join("\n") + "\n" + &self.steps()
    }

    pub(super) fn steps(&self) -> String {
        if self.steps.is_empty() {
            String::new()
        } else {
            format!("\nNext, in that folder:\n{}\n", self.steps.join("\n"))
        }
    }
}

/// Sorts `server-9` before `server-10`.
fn key(node: &Node) -> (Kind, usize, String) {
    (node.kind, node.name.len(), node.name.clone())
}

pub(super) fn names(all: &[String]) -> String {
    match all.split_at_checked(NAMES_MAX) {
        Some((first, rest)) if !rest.is_empty() => format!("{} and {} more", first.join(", "), rest.len()),
        _ => all.join(", "),
    }
}

pub(super) fn fill(text: &str, first: &str, others: &str) -> String {
    let options = Options::new(COLUMNS).initial_indent(first).subsequent_indent(others).break_words(false);
    textwrap::fill(text, options.word_splitter(WordSplitter::NoHyphenation))
}
