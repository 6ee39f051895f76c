//! Records what `--strike` and `--swarm` have injected, and which waits and checks they have skipped for it.

use std::collections::BTreeSet;

use zipnet_reports_format::{Item, RunResult};
use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::scenario::Step;

/// Completes the items of a run in which `flag` has turned the `written` scenario into the `executed` one.
pub(super) fn note(flag: &str, written: &Scenario, executed: &Scenario, result: &mut RunResult) {
    // An injected fault can leave a correct step with nothing to do.
    let is_expected = |item: &Item| written.expects.iter().any(|expect| expect.id == item.id);
    let relaxed =
        |item: &Item| Item { precautionary: item.precautionary || !is_expected(item), ..item.clone() };
    result.items = result.items.all().map(relaxed).collect();

    let why_not = if result.strike.is_none() {
        Some("no step after the first one can have a fault")
    } else {
        result.faults.values().all(|times| *times == 0).then_some("no fault fired")
    };
    result.items.note(Item::new("flags", flag, 1, why_not.map(str::to_owned)));

    let kept = BTreeSet::from_iter(executed.steps.iter().flat_map(assertions));
    for step in &written.steps {
        for assertion in assertions(step) {
            let why_not = (!kept.contains(&assertion)).then(|| format!("skipped by {flag}"));
            let (what, line) = assertion;
            result.items.note(Item { precautionary: true, ..Item::new(&step.id, &what, line, why_not) });
        }
    }
}

/// The waits and checks of a step, with their lines.
fn assertions(step: &Step) -> impl Iterator<Item = (String, u32)> {
    let waits =
        step.untils.iter().map(|until| (format!("until.{}", until.condition.verb()), until.place.line));
    waits.chain(step.checks.iter().map(|check| (format!("check.{}", check.verb.verb()), check.place.line)))
}
