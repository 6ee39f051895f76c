//! Applies the table `[mutant]`, which replaces a scenario with one of its mutants.

use crate::body::Body;
use crate::diagnostic::Kind;
use crate::mutation::mutants;
use crate::scenario::Scenario;

/// The mutant with this number, counted from one. `root` is the file's root table.
pub(super) fn select(scenario: &Scenario, number: u64, root: &mut Body<'_, '_, '_>) -> Option<Scenario> {
    let span = root.value_span("mutant");
    let all = mutants(scenario);
    let index = usize::try_from(number.wrapping_sub(1)).unwrap_or(usize::MAX);
    let Some(mutant) = all.get(index) else {
        let expected = format!("one of the {} mutants of this scenario, counted from 1", all.len());
        root.reader.error(Kind::OutOfRange, span, expected, format!("the number {number}"));
        return None;
    };

    let mutated = mutant.applied_to(scenario);
    let errors = super::read_recorded("", &mutated.to_toml()).err().unwrap_or_default();
    if let Some(error) = errors.into_iter().next() {
        root.reader.error(error.kind, span, error.expected, error.found);
        return None;
    }
    Some(mutated)
}
