//! Exchanges an operation with the next one. Steps between them that only wait or assert keep their places.

use core::mem;

use super::StepKind;
use super::outline::Outline;
use crate::scenario::{Step, StepId};

/// The steps with which the one at `index` is exchanged: the next operation of its loop and, if it is the first
/// operation of a loop or belongs to none, the next operation after that. None moves past an incident.
pub(super) fn partners(outline: &Outline, index: usize) -> Vec<usize> {
    if outline.kind(index) != StepKind::Operation {
        return Vec::new();
    }

    let block = outline.block(index);
    let in_loop = outline.next_operation(index + 1).filter(|next| block.contains(next));
    let mut partners = Vec::from_iter(in_loop);
    if outline.next_operation(block.start) == Some(index) {
        partners.extend(outline.next_operation(block.end));
    }
    partners
}

pub(super) fn exchange(steps: &mut Vec<Step>, outline: &Outline, earlier: usize, later: usize) {
    let first = outline.block(earlier);
    let second = outline.block(later);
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
