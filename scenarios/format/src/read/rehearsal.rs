//! Keeps the rehearsals of earlier releases of `zipnet deployment` passing.

use crate::end::DeclaredLeftover;
use crate::scenario::Scenario;
use crate::words::Leftover;

/// How `leaves` begins in such a file. Current rehearsals mark these entries as optional.
const OLD_LEAVES: [Leftover; 2] = [Leftover::UnusualDuration, Leftover::DifferingSettings];

/// Gives an old rehearsal the exemptions that a current one declares.
pub(super) fn upgrade(scenario: &mut Scenario) {
    let leaves = &mut scenario.end.leaves;
    let plain = leaves.iter().filter(|entry| entry.is_plain()).map(|entry| entry.kind);
    let is_old = plain.take(OLD_LEAVES.len()).eq(OLD_LEAVES.map(Into::into));
    if is_old && scenario.tags.iter().any(|tag| tag == "rehearsal") {
        leaves.iter_mut().for_each(|entry| entry.optional = true);
        leaves.push(DeclaredLeftover::optional(Leftover::OutdatedList));
        scenario.steps.iter_mut().for_each(|step| step.may_do_nothing |= !step.acts.is_empty());
    }
}
