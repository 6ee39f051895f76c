//! Records which properties were off, and whether those that the scenario names had a case.

use std::collections::BTreeSet;

use zipnet_reports_format::Item;
use zipnet_scenarios_format::scenario::Expectation;
use zipnet_scenarios_format::words::{Property, Word as _};

use crate::Run;
use crate::site::{Outcome, Site};

/// The properties that are normally checked, but were switched off.
pub(super) fn waived(outcome: &Outcome) -> BTreeSet<String> {
    let usual =
        Property::ALL.iter().filter(|(property, ..)| counts_cases(*property) && !property.is_optional());
    usual.map(|(_, name, _)| (*name).to_owned()).filter(|name| !outcome.checked.contains_key(name)).collect()
}

/// The runtime itself looks for busy loops, in every poll of a task.
fn counts_cases(property: Property) -> bool {
    property != Property::NoBusyLoop
}

impl<S: Site> Run<'_, S> {
    /// Makes the run inconclusive if the site hides a property that an `always` names. More seeds would not help.
    pub(super) fn note_hidden_properties(&mut self) {
        for expect in self.scenario.expects.iter().filter(|_| S::HIDES_CASES) {
            if let Expectation::Always(always) = &expect.what
                && let Some(why) = self.site.cannot_tell(always)
            {
                self.not_judged(
                    &expect.id,
                    &expect.say,
                    expect.place.line,
                    format!("{}: {why}", always.verb()),
                );
            }
        }
    }

    /// Notes an item for each `always` and for each entry of `judged_by`.
    pub(super) fn note_properties(&mut self, outcome: &Outcome) {
        let no_case = |name: &str| match outcome.checked.get(name) {
            None if Property::parse(name).is_some_and(Property::is_optional) => {
                Some("no `always` turns the property on")
            }
            None => Some("the property was off"),
            Some(0) => Some("the property had nothing to check"),
            Some(_) => None,
        };
        for expect in &self.scenario.expects {
            let Expectation::Always(always) = &expect.what else { continue };
            let (name, line) = (always.verb(), expect.place.line);
            let why_not = self.site.cannot_tell(always).or_else(|| no_case(name)).map(str::to_owned);
            self.items.note(Item::new(&expect.id, &format!("always.{name}"), line, why_not));
        }
        for property in self.scenario.judged_by.iter().flatten().filter(|property| counts_cases(**property)) {
            let name = property.name();
            self.items.note(Item::new("judged_by", name, 1, no_case(name).map(str::to_owned)));
        }
    }
}
