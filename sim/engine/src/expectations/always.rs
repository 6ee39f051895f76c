//! Records which properties were off, and whether those that the scenario names had a case.

use std::collections::BTreeSet;

use zipnet_reports_format::Item;
use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::scenario::Expectation;
use zipnet_scenarios_format::words::{Property, Word as _};

use crate::site::{Outcome, Site};
use crate::state::Caveats;
use crate::vacuity::Effects;

/// Turns off the properties that a scenario's `judged_by` leaves out.
pub(crate) fn waive_unlisted(scenario: &Scenario, site: &mut impl Site) {
    let Some(listed) = &scenario.judged_by else { return };
    for (property, name, _) in Property::ALL {
        if !listed.contains(property) {
            site.waive(name);
        }
    }
}

/// The properties that are normally checked, but were turned off.
pub(crate) fn waived(outcome: &Outcome) -> BTreeSet<String> {
    let usual =
        Property::ALL.iter().filter(|(property, ..)| counts_cases(*property) && !property.is_optional());
    usual.map(|(_, name, _)| (*name).to_owned()).filter(|name| !outcome.checked.contains_key(name)).collect()
}

/// Makes the run inconclusive if the site hides a property that an `always` names. More seeds would not help.
pub(crate) fn note_hidden<S: Site>(scenario: &Scenario, site: &S, caveats: &mut Caveats) {
    if !S::HIDES_CASES {
        return;
    }
    for expect in &scenario.expects {
        if let Expectation::Always(always) = &expect.what
            && let Some(reason) = site.cannot_tell(always)
        {
            caveats.add_unchecked(
                &expect.id,
                &expect.say,
                expect.place.line,
                format!("{}: {reason}", always.verb()),
            );
        }
    }
}

/// Notes an item for each `always` and for each entry of `judged_by`.
pub(crate) fn note_items(scenario: &Scenario, site: &impl Site, outcome: &Outcome, effects: &mut Effects) {
    for expect in &scenario.expects {
        let Expectation::Always(always) = &expect.what else { continue };
        let name = always.verb();
        let why_not = site.cannot_tell(always).or_else(|| why_no_case(outcome, name));
        effects.note(Item::new(
            &expect.id,
            &format!("always.{name}"),
            expect.place.line,
            why_not.map(str::to_owned),
        ));
    }

    for property in scenario.judged_by.iter().flatten().filter(|property| counts_cases(**property)) {
        let name = property.name();
        effects.note(Item::new("judged_by", name, 1, why_no_case(outcome, name).map(str::to_owned)));
    }
}

fn why_no_case(outcome: &Outcome, property: &str) -> Option<&'static str> {
    match outcome.checked.get(property) {
        None if Property::parse(property).is_some_and(Property::is_optional) => {
            Some("no `always` turns the property on")
        }
        None => Some("the property was off"),
        Some(0) => Some("the property had nothing to check"),
        Some(_) => None,
    }
}

/// The runtime itself looks for busy loops, in every poll of a task.
fn counts_cases(property: Property) -> bool {
    property != Property::NoBusyLoop
}
