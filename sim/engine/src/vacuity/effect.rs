//! The effect of an action or a check, and the changes that have none yet.

use zipnet_reports_format::Item;

use crate::site::cast::{Cast, NodeId};

/// Whether an action has changed anything, or a check could have failed.
#[must_use]
#[derive(Debug)]
pub(crate) enum Effect {
    Had,
    /// It has an effect once one of these changes is used.
    Pending(Vec<PendingChange>),
    /// It has none, for this reason.
    Missing(String),
    /// It is a precautionary clean-up that found nothing to do, for this reason.
    Needless(String),
}

/// A change to a node that has no effect until it is used.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PendingChange {
    pub(super) node: NodeId,
    /// What is changed. A later change to the same part of the node replaces this one.
    pub(super) part: &'static str,
    pub(super) trigger: Trigger,
}

/// What makes a change take effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Trigger {
    /// The node starts.
    Start,
    /// Time passes while the node runs.
    Running,
    /// Time passes while both the node and this one run.
    Link(NodeId),
    /// The node holds back a signature.
    Withholding,
    /// Any node fetches collateral.
    Collateral,
}

/// The changes that have not taken effect yet, each with the action that made it.
#[derive(Default)]
pub(super) struct Unused(Vec<(PendingChange, Item)>);

impl Effect {
    pub(crate) fn had_if(is_effective: bool, why_not: impl Into<String>) -> Self {
        if is_effective { Self::Had } else { Self::Missing(why_not.into()) }
    }

    pub(crate) fn awaiting(trigger: Trigger, node: NodeId, part: &'static str) -> Self {
        Self::Pending(vec![PendingChange { node, part, trigger }])
    }

    /// The same for a clean-up.
    pub(crate) fn precautionary(self) -> Self {
        if let Self::Missing(reason) = self { Self::Needless(reason) } else { self }
    }

    /// The effect of an action with several nodes or parts. One that has an effect is enough.
    pub(crate) fn any(parts: impl IntoIterator<Item = Self>) -> Self {
        let combined = parts.into_iter().reduce(Self::or);
        combined.unwrap_or_else(|| Self::Missing("it names nothing to change".to_owned()))
    }

    fn or(self, other: Self) -> Self {
        match (self, other) {
            (Self::Had, _) | (_, Self::Had) => Self::Had,
            (Self::Pending(mut changes), Self::Pending(more)) => {
                changes.extend(more);
                Self::Pending(changes)
            }
            (pending @ Self::Pending(_), _) | (_, pending @ Self::Pending(_)) => pending,
            (Self::Missing(_), needless @ Self::Needless(_)) => needless,
            (first, _) => first,
        }
    }
}

impl PendingChange {
    pub(super) fn why_unused(&self, cast: &Cast) -> String {
        let name = cast.name(self.node);
        match self.trigger {
            Trigger::Start => format!("{name} was never started afterwards"),
            Trigger::Running => format!("{name} never ran afterwards"),
            Trigger::Link(other) => format!("{name} and {} never ran while it lasted", cast.name(other)),
            Trigger::Withholding => {
                format!("{name} had no signature to hold back; only a follower sends one, after each round")
            }
            Trigger::Collateral => "no node learned of it, because no `fetch-collateral` followed".to_owned(),
        }
    }
}

impl Unused {
    pub(super) fn add(&mut self, changes: &[PendingChange], item: &Item) {
        self.0.extend(changes.iter().map(|change| (*change, item.clone())));
    }

    pub(super) fn concerns(&self, node: NodeId) -> bool {
        self.0.iter().any(|(change, _)| change.node == node)
    }

    pub(super) fn remove(&mut self, matches: impl Fn(&PendingChange) -> bool) -> Vec<(PendingChange, Item)> {
        self.0.extract_if(.., |(change, _)| matches(change)).collect()
    }
}
