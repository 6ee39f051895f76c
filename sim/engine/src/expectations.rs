//! The `[[expect]]` tables of a scenario, which are checked beside its steps.

use zipnet_scenarios_format::Scenario;

use self::eventually::Eventually;
use self::sometimes::Situations;

pub(crate) mod always;
mod eventually;
mod sometimes;

/// The two kinds that are checked at each poll.
pub(crate) struct Expectations<'a> {
    pub(crate) eventually: Eventually<'a>,
    pub(crate) sometimes: Situations<'a>,
}

impl<'a> Expectations<'a> {
    pub(crate) fn new(scenario: &'a Scenario) -> Self {
        Self { eventually: Eventually::default(), sometimes: Situations::new(scenario) }
    }
}
