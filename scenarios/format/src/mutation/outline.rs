//! How each step of a procedure relates to the others. It is derived once, so that listing mutants takes linear time.

use core::ops::Range;

use super::kind::StepKind;
use crate::Scenario;
use crate::scenario::Step;

/// The kinds and the loops of a scenario's steps. Steps are named by their indices.
pub(super) struct Outline {
    /// For each step: the steps of its loop, or only itself.
    blocks: Vec<Range<usize>>,
    kinds: Vec<StepKind>,
    /// For each step: whether a change can follow it, in a later step or in the next iteration of its loop.
    precedes_a_change: Vec<bool>,
    /// The operations and incidents that are executed, in order.
    changes: Vec<usize>,
}

impl Outline {
    pub(super) fn of(scenario: &Scenario) -> Self {
        let steps = &scenario.steps;
        let has_change = |step: &Step| step.acts.iter().any(|action| action.verb.is_change());
        let is_executed_change =
            |index: &usize| scenario.executes(&steps[*index]) && has_change(&steps[*index]);
        let changes = Vec::from_iter((0..steps.len()).filter(is_executed_change));

        let mut outline =
            Self { blocks: Vec::new(), kinds: Vec::new(), precedes_a_change: Vec::new(), changes };
        for body in steps.chunk_by(|_, next| next.with.is_some()) {
            let start = outline.blocks.len();
            for step in body {
                outline.push(step, start..start + body.len());
            }
        }
        outline
    }

    fn push(&mut self, step: &Step, block: Range<usize>) {
        let is_looped = step.for_each.is_some() || step.with.is_some();
        let first_later = if is_looped { block.start } else { self.blocks.len() + 1 };
        let precedes_a_change = self.changes.last().is_some_and(|last| *last >= first_later);
        // A wait before the first change only lets the simulated instance start, which a real one has long done.
        let follows_a_change = self.changes.first().is_some_and(|first| *first < block.end);

        self.kinds.push(StepKind::of(step, follows_a_change && precedes_a_change));
        self.precedes_a_change.push(precedes_a_change);
        self.blocks.push(block);
    }

    /// The steps of the loop that a step belongs to, or only that step.
    pub(super) fn block(&self, step: usize) -> Range<usize> {
        self.blocks[step].clone()
    }

    pub(super) fn kind(&self, step: usize) -> StepKind {
        self.kinds[step]
    }

    pub(super) fn into_kinds(self) -> Vec<StepKind> {
        self.kinds
    }

    /// Whether a change can follow a step, in a later step or in the next iteration of its loop.
    pub(super) fn precedes_a_change(&self, step: usize) -> bool {
        self.precedes_a_change[step]
    }

    /// The first operation from this step on, unless an incident comes before it.
    pub(super) fn next_operation(&self, from: usize) -> Option<usize> {
        let position = self.changes.partition_point(|change| *change < from);
        let change = *self.changes.get(position)?;
        (self.kind(change) == StepKind::Operation).then_some(change)
    }
}
