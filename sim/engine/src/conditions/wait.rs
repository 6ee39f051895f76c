//! A condition that is being waited for.

use zipnet_core::types::time::Time;
use zipnet_reports_format::words::counted;
use zipnet_scenarios_format::verbs::Condition;
use zipnet_scenarios_format::words::{Since, Word as _};

use crate::observed::Mark;
use crate::site::cast::NodeId;

/// The log events that every round causes. They say nothing about an action that came after them.
const OF_EVERY_ROUND: [&str; 8] = [
    "opening-round",
    "sealed",
    "sum-forwarded",
    "aggregate-forwarded",
    "partial-submitted",
    "round-finalized",
    "round-decoded",
    "record-seen",
];

#[derive(Clone, Debug)]
pub(crate) struct Wait {
    condition: Condition,
    nodes: WaitNodes,
    /// The point from which events count.
    mark: Mark,
    began: Time,
}

/// The nodes that the arguments of a condition have selected.
#[derive(Clone, Debug, Default)]
pub(crate) struct WaitNodes {
    /// The nodes that it is about, apart from `server:all` of [`Condition::RoundsFinalized`].
    pub(crate) subjects: Vec<NodeId>,
    /// The deployments whose running servers must all meet the condition.
    pub(crate) all_servers_of: Vec<usize>,
    /// The node that a stall cause must name.
    pub(crate) named: Option<NodeId>,
    pub(crate) includes: Vec<NodeId>,
    pub(crate) excludes: Vec<NodeId>,
}

impl Wait {
    pub(crate) const fn new(condition: Condition, nodes: WaitNodes, mark: Mark, began: Time) -> Self {
        Self { condition, nodes, mark, began }
    }

    pub(crate) const fn condition(&self) -> &Condition {
        &self.condition
    }

    /// The node whose log is most likely to tell more.
    pub(crate) fn main_node(&self) -> Option<NodeId> {
        self.nodes.subjects.first().copied()
    }

    /// The clients whose outcomes are awaited, if that is the condition.
    pub(crate) fn publishers(&self) -> Option<&[NodeId]> {
        matches!(self.condition, Condition::Outcome { .. }).then_some(&self.nodes.subjects)
    }

    /// This wait counted from an earlier mark, if it is for something that an earlier action may cause just once.
    pub(crate) fn counted_from(&self, mark: &Mark) -> Option<Self> {
        let is_single = match &self.condition {
            Condition::LogEvent { event, since: Since::Step, .. } => !OF_EVERY_ROUND.contains(&event.name()),
            Condition::Refused { .. } => true,
            _ => false,
        };
        (is_single && mark.precedes(&self.mark)).then(|| Self { mark: mark.clone(), ..self.clone() })
    }

    /// Describes the awaited condition, for a failure message.
    pub(crate) fn goal(&self) -> String {
        match &self.condition {
            Condition::RoundsFinalized { count, .. } => counted(count.get().get(), "round"),
            Condition::LogEvent { event, .. } => format!("the log event {event}"),
            Condition::Leader {} => "a leader".to_owned(),
            Condition::Voters { count, .. } => counted(count.get(), "voter"),
            Condition::Registered { .. } => "nodes to register".to_owned(),
            Condition::Exited { code, .. } => format!("the exit code {}", code.get()),
            Condition::Stalled { r#for } => format!("a stall of {for}"),
            Condition::Status { cause, .. } => format!("the status {cause}"),
            Condition::Refused { reason, .. } => format!("the refusal {reason}"),
            Condition::Outcome { equals, .. } => format!("the outcome {equals}"),
            Condition::Metric { name, .. } => format!("a value of {name}"),
            Condition::CaughtUp { gaps: None, .. } => "readers to catch up".to_owned(),
            Condition::CaughtUp { gaps: Some(gaps), .. } => {
                format!("readers to catch up (gaps: {})", gaps.get())
            }
            Condition::Readiness { ready, .. } => {
                if *ready { "readiness" } else { "the end of readiness" }.to_owned()
            }
        }
    }

    pub(super) const fn nodes(&self) -> &WaitNodes {
        &self.nodes
    }

    pub(super) const fn mark(&self) -> &Mark {
        &self.mark
    }

    pub(super) const fn began(&self) -> Time {
        self.began
    }
}

#[cfg(test)]
mod tests {
    use zipnet_scenarios_format::words::LogEvent;

    use super::*;

    #[test]
    fn the_events_of_every_round_exist() {
        for name in OF_EVERY_ROUND {
            assert!(LogEvent::parse(name).is_some(), "{name}");
        }
    }
}
