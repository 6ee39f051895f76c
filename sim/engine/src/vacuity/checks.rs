//! Finds the checks that have passed because they could not fail.

use std::collections::BTreeSet;

use zipnet_scenarios_format::node::Role;
use zipnet_scenarios_format::scenario::StepId;
use zipnet_scenarios_format::verbs::Check;
use zipnet_scenarios_format::words::{LogEvent, Since, Word as _};

use super::effect::{Effect, Trigger};
use crate::cluster::{Cluster, MAIN};
use crate::site::Site;
use crate::site::cast::NodeId;
use crate::state::Progress;

/// How the description of a log event begins if only one role logs it.
const SUBJECTS: [(&str, Role); 7] = [
    ("Applied:", Role::Server),
    ("This server", Role::Server),
    ("This leader", Role::Server),
    ("This aggregator", Role::Aggregator),
    ("This relay", Role::Aggregator),
    ("This client", Role::Client),
    ("This reader", Role::Client),
];

const NO_TIME: &str = "it covers only its own step, in which no time passed";

/// Whether a check that has just passed on these nodes could have failed.
pub(crate) fn effect_of_check<S: Site>(
    cluster: &Cluster<S>,
    progress: &Progress<'_>,
    check: &Check,
    nodes: &BTreeSet<NodeId>,
) -> Effect {
    let has_lasted = cluster.now() > progress.step_start().at();
    match check {
        Check::NoRoundFinalized {} => Effect::had_if(has_lasted, NO_TIME),
        Check::NoLogEvent { since: Since::Step, .. } if !has_lasted => Effect::Missing(NO_TIME.to_owned()),
        Check::NoLogEvent { event, since, .. } => {
            Effect::any(nodes.iter().map(|node| could_log(cluster, progress, *node, *event, *since)))
        }
        Check::RoundsWentOn { since: StepId(since), .. } => Effect::had_if(
            progress.first_start_of(since) != Some(cluster.now()),
            format!("no time had passed since the step {since} began"),
        ),
        Check::GroupId { since: StepId(since), .. } | Check::LogId { since: StepId(since), .. } => {
            let previous = progress.records().iter().nth_back(1);
            let follows = previous.is_some_and(|previous| previous.id == *since);
            Effect::had_if(has_lasted || !follows, format!("no time had passed since the step {since} ended"))
        }
        Check::RunsWith { .. } => Effect::Had,
        Check::SameLog { .. } => Effect::had_if(nodes.len() > 1, "it had only one server to compare"),
        Check::Metric { equals: None, at_least: Some(least), .. } if least.get() == 0 => {
            Effect::Missing("every value is at least 0".to_owned())
        }
        Check::Metric { .. } => Effect::any(nodes.iter().map(|node| has_run(cluster, *node))),
        // An operator may check a new machine before its first start.
        Check::Wiped { .. } => Effect::any(
            nodes
                .iter()
                .flat_map(|node| [has_run(cluster, *node), Effect::awaiting(Trigger::Start, *node, "state")]),
        ),
        Check::Roster { .. } => {
            Effect::had_if(!cluster.observed().rounds().roster(MAIN).is_empty(), "no round had begun")
        }
        // These fail unless they observe something.
        Check::ExitCode { .. }
        | Check::AnnouncedDeparture { .. }
        | Check::Leaders { .. }
        | Check::Voters { .. }
        | Check::LogEvent { .. }
        | Check::LogOrder { .. }
        | Check::Status { .. }
        | Check::Readiness { .. }
        | Check::Plan { .. }
        | Check::ArchiveIntact { .. }
        | Check::Refused { .. }
        | Check::Registry { .. }
        | Check::OpensNoPastRound { .. }
        | Check::RoundNumbersContinue {} => Effect::Had,
    }
}

fn could_log<S: Site>(
    cluster: &Cluster<S>,
    progress: &Progress<'_>,
    node: NodeId,
    event: LogEvent,
    since: Since,
) -> Effect {
    let cast = cluster.cast();
    if let Some(role) = only_logger(event)
        && role != cast.get(node).role
    {
        return Effect::Missing(format!("only {role}s log {event}"));
    }
    if since == Since::Step && cast.is_kept_down(node) && !progress.acted_on().contains(&node) {
        return Effect::Missing(format!("{} was down for the whole step", cast.name(node)));
    }
    has_run(cluster, node)
}

fn has_run<S: Site>(cluster: &Cluster<S>, node: NodeId) -> Effect {
    Effect::had_if(
        cluster.node(node).has_ever_started(),
        format!("{} had never been started", cluster.name(node)),
    )
}

fn only_logger(event: LogEvent) -> Option<Role> {
    // An aggregator logs this for its own copy of the registry.
    if event.name() == "clients-changed" {
        return None;
    }
    let (.., description) = LogEvent::ALL.iter().find(|(known, ..)| *known == event)?;
    SUBJECTS
        .into_iter()
        .find(|(subject, _)| description.trim_start().starts_with(subject))
        .map(|(_, role)| role)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn descriptions_name_the_role() {
        for (event, role) in [
            ("round-finalized", Some(Role::Server)),
            ("aggregate-forwarded", Some(Role::Aggregator)),
            ("sealed", Some(Role::Client)),
            ("stalled", None),
        ] {
            assert_eq!(only_logger(LogEvent::parse(event).unwrap()), role, "{event}");
        }
    }
}
