//! Records whether each action, loop and check of a scenario has had an effect. The sweep evaluates that over all seeds.
//!
//! Every action returns an [`Effect`], and so does every check. `actions` and `checks` have their rules.

use zipnet_reports_format::Item;
use zipnet_scenarios_format::scenario::{Placed, Step};

use super::Run;
use crate::site::Site;
use crate::site::cast::NodeId;

mod actions;
mod checks;

pub(super) use actions::{Down, History};

/// Whether an action has changed anything, or a check could have failed.
#[must_use]
#[derive(Debug)]
pub(super) enum Effect {
    Had,
    /// It has an effect once one of these changes is used.
    Pending(Vec<Change>),
    /// It has none, for this reason.
    Missing(String),
    /// It is a precautionary clean-up that found nothing to do, for this reason.
    Needless(String),
}

/// A change to a node that has no effect until it is used.
#[derive(Clone, Copy, Debug)]
pub(super) struct Change {
    node: NodeId,
    /// What is changed. A later change to the same part of the node replaces this one.
    part: &'static str,
    awaits: Use,
}

/// What makes a change take effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Use {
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

impl Effect {
    pub(super) fn had_if(is_effective: bool, why_not: impl Into<String>) -> Self {
        if is_effective { Self::Had } else { Self::Missing(why_not.into()) }
    }

    pub(super) fn awaiting(awaits: Use, node: NodeId, part: &'static str) -> Self {
        Self::Pending(vec![Change { node, part, awaits }])
    }

    /// The same for a clean-up.
    pub(super) fn precautionary(self) -> Self {
        if let Self::Missing(why) = self { Self::Needless(why) } else { self }
    }

    /// The effect of an action with several nodes or parts. One that has an effect is enough.
    pub(super) fn any(parts: impl IntoIterator<Item = Self>) -> Self {
        let combined = parts.into_iter().reduce(|first, second| match (first, second) {
            (Self::Had, _) | (_, Self::Had) => Self::Had,
            (Self::Pending(mut changes), Self::Pending(more)) => {
                changes.extend(more);
                Self::Pending(changes)
            }
            (pending @ Self::Pending(_), _) | (_, pending @ Self::Pending(_)) => pending,
            (Self::Missing(_), needless @ Self::Needless(_)) => needless,
            (first, _) => first,
        });
        combined.unwrap_or_else(|| Self::Missing("it names nothing to change".to_owned()))
    }
}

/// The item for the verb at `index` in one of a step's lists, where `what` names each verb.
pub(super) fn item_of<V>(
    step: &Step,
    verbs: &[Placed<V>],
    index: usize,
    what: impl Fn(&V) -> String,
) -> Item {
    let (name, line) = (what(&verbs[index].verb), verbs[index].place.line);
    match verbs[..index].iter().filter(|other| other.place.line == line && what(&other.verb) == name).count()
    {
        0 => Item::new(&step.id, &name, line, None),
        earlier => Item::new(&step.id, &format!("{name} #{}", earlier + 1), line, None),
    }
}

impl<S: Site> Run<'_, S> {
    /// Records the effect of one of a step's items.
    pub(super) fn note_effect(&mut self, step: &Step, item: Item, effect: Effect) {
        if step.may_do_nothing {
            return;
        }
        let (why_not, precautionary) = match effect {
            Effect::Had => (None, false),
            Effect::Missing(why) => (Some(why), false),
            Effect::Needless(why) => (Some(why), true),
            Effect::Pending(changes) => {
                self.unused.extend(changes.iter().map(|change| (*change, item.clone())));
                (changes.first().map(|change| self.why_unused(change)), false)
            }
        };
        self.items.note(Item { why_not, precautionary, ..item });
    }

    /// A loop needs a node. If its actions name one of its nodes and no selector, it does nothing to the others.
    pub(super) fn effect_of_loop(&self, body: &[Step], turns: &[NodeId]) -> Effect {
        let Some(first) = turns.first() else {
            return Effect::Missing("no node of that role was running, so its steps never ran".to_owned());
        };
        let role = self.site.cast().get(*first).role;
        let acts =
            Vec::from_iter(body.iter().flat_map(|step| &step.acts).map(|act| act.verb.to_string())).join(" ");
        let words = Vec::from_iter(acts.split([' ', ',', '=', '"', '[', ']']));
        let (named, others): (Vec<_>, Vec<_>) =
            turns.iter().partition(|node| words.contains(&self.name(**node)));
        Effect::had_if(
            named.len() != 1 || others.is_empty() || acts.contains(&format!("{role}:")),
            format!("every iteration acts on {}; write `{role}:each`", self.names(&named)),
        )
    }

    fn why_unused(&self, change: &Change) -> String {
        let name = self.name(change.node);
        match change.awaits {
            Use::Start => format!("{name} was never started afterwards"),
            Use::Running => format!("{name} never ran afterwards"),
            Use::Link(other) => format!("{name} and {} never ran while it lasted", self.name(other)),
            Use::Withholding => {
                format!("{name} had no signature to hold back; only a follower sends one, after each round")
            }
            Use::Collateral => "no node learned of it, because no `fetch-collateral` followed".to_owned(),
        }
    }

    /// Drops the unused changes to a part of a node, which the current action replaces.
    pub(super) fn replace(&mut self, node: NodeId, part: &str) {
        let is_replaced = |(change, _): &mut (Change, Item)| (change.node, change.part) == (node, part);
        for (change, item) in Vec::from_iter(self.unused.extract_if(.., is_replaced)) {
            let used = match change.awaits {
                Use::Start => "was started with it",
                Use::Running => "had run with it",
                Use::Link(_) | Use::Withholding | Use::Collateral => continue,
            };
            let (step, name) = (self.step_id().unwrap_or_default(), self.name(node));
            let why = format!("`{}` in {step} replaced it before {name} {used}", self.verb);
            self.items.note(Item { why_not: Some(why), ..item });
        }
    }

    /// Gives their effect to the changes for which `is_used` holds, given the node and the awaited use.
    pub(super) fn use_changes(&mut self, is_used: impl Fn(&S, NodeId, Use) -> bool) {
        let used = self.unused.extract_if(.., |(change, _)| is_used(&self.site, change.node, change.awaits));
        used.for_each(|(_, item)| self.items.note(item));
    }

    /// Called whenever the nodes have run: after some time, or to meet a condition.
    pub(super) fn use_running_changes(&mut self) {
        self.use_changes(|site, node, awaits| match awaits {
            Use::Running => site.is_up(node),
            Use::Link(other) => site.is_up(node) && site.is_up(other),
            Use::Withholding => site.has_withheld(node),
            Use::Start | Use::Collateral => false,
        });
    }
}
