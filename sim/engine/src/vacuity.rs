//! Records whether each action, loop and check of a scenario has had an effect. The sweep evaluates that over all seeds.
//!
//! Every action returns an [`Effect`], and so does every check. `actions` and `checks` have their rules.

use zipnet_reports_format::{Item, Items};
use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::scenario::{Placed, Step};

use self::actions::EarlierActions;
pub(crate) use self::actions::{ActionEffects, StopKind};
pub(crate) use self::checks::effect_of_check;
pub(crate) use self::effect::{Effect, Trigger};
use self::effect::{PendingChange, Unused};
use crate::site::Site;
use crate::site::cast::{Cast, NodeId};

mod actions;
mod checks;
mod effect;

/// The items of a scenario, and whether each has had an effect so far.
pub(crate) struct Effects {
    items: Items,
    unused: Unused,
    earlier: EarlierActions,
}

impl Effects {
    pub(crate) fn new(scenario: &Scenario) -> Self {
        Self { items: Items::default(), unused: Unused::default(), earlier: EarlierActions::new(scenario) }
    }

    /// Records an item that says itself whether it had an effect.
    pub(crate) fn note(&mut self, item: Item) {
        self.items.note(item);
    }

    /// Records the effect of one of a step's items.
    pub(crate) fn record(&mut self, cast: &Cast, step: &Step, item: Item, effect: Effect) {
        if step.may_do_nothing {
            return;
        }
        let precautionary = matches!(effect, Effect::Needless(_));
        let why_not = match effect {
            Effect::Had => None,
            Effect::Missing(reason) | Effect::Needless(reason) => Some(reason),
            Effect::Pending(changes) => {
                self.unused.add(&changes, &item);
                changes.first().map(|change| change.why_unused(cast))
            }
        };
        self.items.note(Item { why_not, precautionary, ..item });
    }

    pub(crate) fn node_started(&mut self, node: NodeId) {
        self.use_changes(|change| change.node == node && change.trigger == Trigger::Start);
    }

    /// Called whenever the nodes have run: after some time, or to meet a condition.
    pub(crate) fn nodes_ran(&mut self, site: &impl Site) {
        self.use_changes(|change| match change.trigger {
            Trigger::Running => site.is_up(change.node),
            Trigger::Link(other) => site.is_up(change.node) && site.is_up(other),
            Trigger::Withholding => site.has_withheld(change.node),
            Trigger::Start | Trigger::Collateral => false,
        });
    }

    /// A running node that still needs a restart is left to the final checks, which report it.
    pub(crate) fn procedure_ended(&mut self, site: &impl Site) {
        self.use_changes(|change| {
            matches!(change.trigger, Trigger::Start | Trigger::Running) && site.is_up(change.node)
        });
    }

    pub(crate) fn take_items(&mut self) -> Items {
        core::mem::take(&mut self.items)
    }

    /// Gives their effect to the items whose changes are used.
    fn use_changes(&mut self, is_used: impl Fn(&PendingChange) -> bool) {
        for (_, item) in self.unused.remove(is_used) {
            self.items.note(item);
        }
    }
}

/// The item for the verb at `index` in one of a step's lists, where `name_of` names each verb.
pub(crate) fn item_of<V>(
    step: &Step,
    verbs: &[Placed<V>],
    index: usize,
    name_of: impl Fn(&V) -> String,
) -> Item {
    let name = name_of(&verbs[index].verb);
    let line = verbs[index].place.line;
    let twins =
        verbs[..index].iter().filter(|other| other.place.line == line && name_of(&other.verb) == name);
    match twins.count() {
        0 => Item::new(&step.id, &name, line, None),
        earlier => Item::new(&step.id, &format!("{name} #{}", earlier + 1), line, None),
    }
}

/// A loop needs a node. If its actions name one of its nodes and no selector, it does nothing to the others.
pub(crate) fn effect_of_loop(cast: &Cast, body: &[Step], nodes: &[NodeId]) -> Effect {
    let Some(first) = nodes.first() else {
        return Effect::Missing("no node of that role was running, so its steps never ran".to_owned());
    };
    let role = cast.get(*first).role;

    let actions = body.iter().flat_map(|step| &step.acts).map(|action| action.verb.to_string());
    let text = Vec::from_iter(actions).join(" ");
    let words = Vec::from_iter(text.split([' ', ',', '=', '"', '[', ']']));
    let named = Vec::from_iter(nodes.iter().copied().filter(|node| words.contains(&cast.name(*node))));

    let has_selector = text.contains(&format!("{role}:"));
    let reaches_only_one = named.len() == 1 && nodes.len() > 1 && !has_selector;
    Effect::had_if(
        !reaches_only_one,
        format!("every iteration acts on {}; write `{role}:each`", cast.names(&named)),
    )
}
