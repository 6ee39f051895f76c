//! Writes the steps of a procedure as they appear on its page.

use crate::node::{NodeRef, Nodes, Which};
use crate::scenario::{Scenario, Step};
use crate::verbs::Do;

impl Scenario {
    /// The operator's steps as a numbered list in Markdown.
    #[must_use]
    pub fn to_markdown(&self) -> String {
        let shown = self.steps.iter().filter(|step| step.is_on_page());
        let items = shown.zip(1..).map(|(step, number): (_, u32)| {
            let marker = format!("{number}. ");
            let indent = " ".repeat(marker.len());
            let text = Vec::from_iter(paragraphs(step)).join("\n\n");
            let lines = text.lines().map(|line| format!("{indent}{line}").trim_end().to_owned());
            marker + Vec::from_iter(lines).join("\n").trim_start()
        });
        Vec::from_iter(items).join("\n\n")
    }
}

impl Step {
    fn is_on_page(&self) -> bool {
        let runs = self.acts.iter().any(|action| matches!(action.verb, Do::Run { .. }));
        self.page.unwrap_or(runs || self.by_hand.is_some())
    }
}

fn paragraphs(step: &Step) -> impl Iterator<Item = String> {
    let by_hand = step.by_hand.as_ref().map(|text| format!("```sh\n# not simulated\n{}\n```", text.trim()));
    let console =
        Some(console(step)).filter(|text| !text.is_empty()).map(|text| format!("```console\n{text}```"));
    [step.say.trim().to_owned()].into_iter().chain(by_hand).chain(console)
}

/// A command that continues on the same single machine has a bare prompt.
fn console(step: &Step) -> String {
    let mut text = String::new();
    let mut previous = None;
    for action in &step.acts {
        let Do::Run { node, commands } = &action.verb else { continue };
        let is_single = matches!(node.0[..], [NodeRef { which: Which::Number(_) | Which::Each, .. }]);
        if !is_single || previous != Some(node) {
            text += &prompt(node);
        }
        text += &commands.to_string();
        previous = Some(node);
    }
    text
}

/// The names of machines, with three or more in a row as a range.
pub(crate) fn prompt(machines: &Nodes) -> String {
    let follows = |one: &NodeRef, next: &NodeRef| match one.which {
        Which::Number(number) => *next == NodeRef { which: Which::Number(number + 1), ..one.clone() },
        _ => false,
    };
    let ranges = machines.0.chunk_by(follows).flat_map(|range| match range {
        [first, _, .., NodeRef { which: Which::Number(last), .. }] => vec![format!("{first}..{last}")],
        few => few.iter().map(ToString::to_string).collect(),
    });
    Vec::from_iter(ranges).join(",")
}
