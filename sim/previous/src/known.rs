//! What the previous release lacks, and its known faults. Empty all three after each release.

use zipnet_core::types::id::Role;
use zipnet_facts::variable::HISTORY_DAYS;
use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::verbs::Do;
use zipnet_sim_simulated::previous::Waiver;

/// Add an entry only for a failure that also occurs with `--releases previous`, and that this release has fixed.
pub(crate) const WAIVERS: &[Waiver] = &[Waiver {
    property: "blame",
    ends_with: "{node} blames another node for aggregator-away, but was itself frozen until a moment ago",
    reason: "after a freeze, an old server may briefly blame the aggregator",
}];

pub(crate) const UNKNOWN_VARIABLES: &[&str] = &[HISTORY_DAYS];

pub(crate) fn lacks(scenario: &Scenario, role: Role) -> Option<&'static str> {
    let mut acts = scenario.steps.iter().flat_map(|step| &step.acts);
    let has_pending = acts.any(|act| matches!(act.verb, Do::AllowClients { pending: Some(_), .. }));
    (has_pending && role != Role::Client).then_some("needs pending clients")
}
