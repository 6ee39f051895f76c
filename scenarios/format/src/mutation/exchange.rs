//! Exchanges an operation with the next one. Steps between them that only wait or assert keep their places.

use core::mem;
use core::ops::Range;

use super::StepKind;
use crate::Scenario;
use crate::scenario::{Step, StepId};

/// The steps with which the one at `index` is exchanged: the next operation of its loop and, if it is the first
/// operation of a loop or belongs to none, the next operation after that.
pub(super) fn partners(scenario: &Scenario, index: usize) -> Vec<usize> {
    if StepKind::of(scenario, index) != StepKind::Operation {
        return Vec::new();
    }

    // No operation moves past an incident.
    let next_operation = |mut steps: Range<usize>| {
        let changes = |other: &usize| {
            let kind = StepKind::of(scenario, *other);
            scenario.executes(&scenario.steps[*other])
                && matches!(kind, StepKind::Operation | StepKind::Incident)
        };
        steps.find(changes).filter(|other| StepKind::of(scenario, *other) == StepKind::Operation)
    };

    let block = block_of(&scenario.steps, index);
    let mut partners = Vec::from_iter(next_operation(index + 1..block.end));
    if next_operation(block.clone()) == Some(index) {
        partners.extend(next_operation(block.end..scenario.steps.len()));
    }
    partners
}

pub(super) fn exchange(steps: &mut Vec<Step>, earlier: usize, later: usize) {
    let first = block_of(steps, earlier);
    let second = block_of(steps, later);
    if first == second {
        exchange_in_loop(&mut steps[first.clone()], earlier - first.start, later - first.start);
        return;
    }

    let between = first.end..second.start;
    let after = second.end..steps.len();
    let parts = [0..first.start, second, between, first, after];
    *steps = parts.into_iter().flat_map(|part| steps[part].to_vec()).collect();
}

/// The first step of a loop has its `for_each`, and the others name that step.
fn exchange_in_loop(body: &mut [Step], earlier: usize, later: usize) {
    let for_each = mem::take(&mut body[0].for_each);
    body.swap(earlier, later);

    let head = StepId(body[0].id.clone());
    for step in &mut *body {
        step.with = Some(head.clone());
    }
    body[0].with = None;
    body[0].for_each = for_each;
}

/// The steps of the loop that the step at `index` belongs to, or only that step.
pub(super) fn block_of(steps: &[Step], index: usize) -> Range<usize> {
    let start = steps[..=index].iter().rposition(|step| step.with.is_none()).unwrap_or(0);
    let followers = steps[start + 1..].iter().take_while(|step| step.with.is_some()).count();
    start..start + 1 + followers
}
