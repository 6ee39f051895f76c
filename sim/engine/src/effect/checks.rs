//! Finds the checks that have passed because they could not fail.

use std::collections::BTreeSet;

use zipnet_scenarios_format::node::Role;
use zipnet_scenarios_format::scenario::StepId;
use zipnet_scenarios_format::verbs::Check;
use zipnet_scenarios_format::words::{LogEvent, Since, Word as _};

use super::{Effect, Use};
use crate::Run;
use crate::site::Site;
use crate::site::cast::NodeId;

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

impl<S: Site> Run<'_, S> {
    /// Whether a check that has just passed on these nodes could have failed.
    pub(crate) fn effect_of_check(&self, check: &Check, nodes: &BTreeSet<NodeId>) -> Effect {
        let has_lasted = self.now() > self.mark.at;
        match check {
            Check::NoRoundFinalized {} => Effect::had_if(has_lasted, NO_TIME),
            Check::NoLogEvent { since: Since::Step, .. } if !has_lasted => {
                Effect::Missing(NO_TIME.to_owned())
            }
            Check::NoLogEvent { event, since, .. } => {
                Effect::any(nodes.iter().map(|node| self.could_log(*node, *event, *since)))
            }
            Check::RoundsWentOn { since: StepId(since), .. } => Effect::had_if(
                self.begun.get(since) != Some(&self.now()),
                format!("no time had passed since the step {since} began"),
            ),
            Check::GroupId { since: StepId(since), .. } | Check::LogId { since: StepId(since), .. } => {
                let follows = self.steps.iter().nth_back(1).is_some_and(|previous| previous.id == *since);
                Effect::had_if(
                    has_lasted || !follows,
                    format!("no time had passed since the step {since} ended"),
                )
            }
            Check::SameLog { .. } => Effect::had_if(nodes.len() > 1, "it had only one server to compare"),
            Check::Metric { equals: None, at_least: Some(least), .. } if least.get() == 0 => {
                Effect::Missing("every value is at least 0".to_owned())
            }
            // An operator may check a new machine before its first start.
            Check::Wiped { .. } => Effect::any(
                nodes
                    .iter()
                    .flat_map(|node| [self.has_run(*node), Effect::awaiting(Use::Start, *node, "state")]),
            ),
            Check::Metric { .. } => Effect::any(nodes.iter().map(|node| self.has_run(*node))),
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
            Check::Roster { .. } => Effect::had_if(!self.witness.roster(0).is_empty(), "no round had begun"),
        }
    }

    fn could_log(&self, node: NodeId, event: LogEvent, since: Since) -> Effect {
        let cast = self.site.cast();
        match only_logger(event) {
            Some(role) if role != cast.get(node).role => Effect::Missing(format!("only {role}s log {event}")),
            _ if since == Since::Step && cast.is_kept_down(node) && !self.acted.contains(&node) => {
                Effect::Missing(format!("{} was down for the whole step", self.name(node)))
            }
            _ => self.has_run(node),
        }
    }

    fn has_run(&self, node: NodeId) -> Effect {
        Effect::had_if(
            self.witness.of(node).process() > 0,
            format!("{} had never been started", self.name(node)),
        )
    }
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
