//! Keeps the rehearsals of earlier releases of `zipnet deployment` passing.

use crate::leaves::DeclaredLeftover;
use crate::scenario::Scenario;
use crate::words::Leftover;

/// How `leaves` begins in such a file. Current rehearsals mark these entries as optional.
const OLD_LEAVES: [Leftover; 2] = [Leftover::UnusualDuration, Leftover::DifferingSettings];

/// Gives an old rehearsal the exemptions that a current one declares.
pub(super) fn upgrade(scenario: &mut Scenario) {
    if scenario.tags.iter().any(|tag| tag == "rehearsal")
        && let Some(strict) = &mut scenario.strict
        && strict.leaves.starts_with(&OLD_LEAVES)
    {
        let kinds = strict.leaves.drain(..).chain([Leftover::OutdatedList]);
        strict.qualified_leaves.extend(kinds.map(DeclaredLeftover::optional));
        scenario.steps.iter_mut().for_each(|step| step.may_do_nothing |= !step.acts.is_empty());
    }
}
