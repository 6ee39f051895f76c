//! The planner. It compares two descriptions, and is the only source of a `risk`.
//!
//! - `protections` compares two configurations of one node, by the policies of its settings
//! - `order` puts the steps in an order that keeps rounds running, and `pauses` says where none does
//! - `progress` finds the steps that are still unfinished
//! - `operators`, `nodes` and `installation` find the risks to the descriptor, to the local nodes and to a machine
//! - `receive` takes a description that another operator may have edited, and `review` has the checks for it
//! - `agreement` finds the changes that a receiver must confirm although they weaken no setting
//! - `ownership` checks that an operator's own key names its servers

pub(crate) mod agreement;
pub(crate) mod installation;
pub(crate) mod nodes;
pub(crate) mod operators;
pub(crate) mod order;
pub(crate) mod ownership;
pub(crate) mod particulars;
pub(crate) mod pauses;
pub(crate) mod progress;
pub(crate) mod protections;
pub(crate) mod receive;
pub(crate) mod review;
pub(crate) mod risk;

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::types::id::PeerId;
use zipnet_link::config::descriptor::Descriptor;

pub(crate) use self::order::Step;
pub(crate) use self::protections::{Difference, Effect};
use self::risk::Risk;
use super::derive;
use super::description::Description;
use super::node::Kind;
use super::settings::SHARED;
use crate::descriptor::changes;
use crate::words::short_ids;

#[derive(Default)]
pub(crate) struct Plan {
    pub(crate) descriptor_changes: Vec<String>,
    /// The other changes.
    pub(crate) changes: Vec<String>,
    /// How the change weakens or stops the instance.
    pub(crate) risks: Vec<Risk>,
    /// Consequences that need the operator's attention, but no `--force`.
    pub(crate) notes: Vec<String>,
    pub(crate) steps: Vec<Step>,
}

impl Plan {
    /// `effects` is what the nodes of each kind need for other reasons, such as a replaced edit.
    pub(crate) fn new(
        before: &Description,
        after: &Description,
        mut effects: BTreeMap<Kind, Effect>,
    ) -> Self {
        for kind in Kind::ALL {
            let needed =
                Difference::new(kind, &derive::common(before, kind), &derive::common(after, kind)).effect;
            let effect = effects.entry(kind).or_default();
            *effect = needed.max(*effect);
        }
        // The bootstrap lists have the servers' addresses.
        if after.of_kind(Kind::Server).any(|server| after.move_since(before, server.peer).is_some()) {
            effects
                .range_mut(..=Kind::Aggregator)
                .for_each(|(_, effect)| *effect = Effect::Reload.max(*effect));
        }
        let steps = order::steps(before, after, effects);
        let mut plan = Self { steps, ..Self::default() };
        plan.compare_settings(before, after);
        plan.compare_nodes(before, after);
        plan.compare_floors(before, after);
        let ends_a_node = |step: &Step| {
            matches!(step, Step::Retire(_) | Step::Stop(Kind::Aggregator, _) | Step::StopArchive(_))
        };
        if plan.steps.contains(&Step::StopAll) && plan.steps.iter().any(ends_a_node) {
            plan.risks.push(Risk::RemovalWithNewLog);
        }
        // A change is not refused for a flaw that it did not cause.
        let known = flaws(before);
        plan.risks.extend(flaws(after).into_iter().filter(|flaw| !known.contains(flaw)));
        plan
    }

    fn compare_settings(&mut self, before: &Description, after: &Description) {
        self.descriptor_changes
            .extend(changes::between(&before.descriptor, &after.descriptor).into_iter().map(|it| it.text));
        self.risks.extend(operators::descriptor_risks(&before.descriptor, &after.descriptor));
        let planned = |it: &Description| {
            changes::stall(&Descriptor { operators: it.planned.clone(), ..it.descriptor.clone() })
        };
        if let Some(stall) = planned(after)
            .filter(|it| planned(before).is_none() && !self.risks.contains(&Risk::Descriptor(it.clone())))
        {
            self.risks.push(Risk::PlannedStall(stall));
        }
        for shared in SHARED {
            let [old, new] = [before, after].map(|it| it.settings.get(shared.variable).map(String::as_str));
            let change =
                format!("{}: {} -> {}", shared.key(), old.unwrap_or("unset"), new.unwrap_or("unset"));
            if shared.weakens(old, new, after.size()) {
                let [old, new] = [old, new].map(|value| value.unwrap_or("unset").to_owned());
                self.risks.push(Risk::WeakerSetting { key: shared.key(), old, new });
            }
            self.changes.extend((old != new).then_some(change));
        }
    }

    fn compare_nodes(&mut self, before: &Description, after: &Description) {
        for (sign, one, other) in [('+', after, before), ('-', before, after)] {
            for node in one.nodes.iter().filter(|it| other.kind_of(it.peer) != Some(it.kind)) {
                self.changes.push(format!("{sign} {}, peer id {}", node.name, node.peer.short()));
            }
            let members = one.beyond(other, Kind::Client);
            self.changes
                .extend((!members.is_empty()).then(|| format!("{sign} client {}", short_ids(&members))));
        }
        let pending = &after.pending - &before.pending;
        self.changes.extend((!pending.is_empty()).then(|| format!("pending: {}", short_ids(&pending))));
        for node in &after.nodes {
            if let Some((old, new)) = after.move_since(before, node.peer) {
                self.changes.push(format!("address of {}: {old} -> {new}", node.name));
            }
        }
        let [old, new] =
            [before, after].map(|copy| Vec::from_iter(copy.of_kind(Kind::Aggregator).map(|node| node.peer)));
        if old != new && new.len() > 1 {
            let order = Vec::from_iter(new.iter().map(|peer| after.name(*peer)));
            self.changes.push(format!("order of the aggregators: {}", order.join(", ")));
        }
        self.risks.extend(unsigned_servers(before, after));
        for statement in after.planned.statements().filter(|it| it.resigns()) {
            if before.planned.get(&statement.operator).is_some_and(|it| !it.resigns()) {
                self.notes.push(format!(
                    "operator {} resigns with this statement: clients will require none of its servers",
                    statement.operator.short()
                ));
            }
        }
    }

    fn compare_floors(&mut self, before: &Description, after: &Description) {
        // Neither of two servers can leave, because the other is no majority.
        let counts = |it: &Description| {
            [
                (it.pins().len(), 2),
                (it.of_kind(Kind::Aggregator).count(), 1),
                (it.members.len(), it.floor() as usize),
            ]
        };
        let kinds = [Kind::Server, Kind::Aggregator, Kind::Client];
        for ((kind, (had, needed)), (count, floor)) in
            kinds.into_iter().zip(counts(before)).zip(counts(after))
        {
            if count < floor && count < had {
                self.risks.push(Risk::TooFew { kind, count, floor });
            } else if count < floor && floor > needed {
                self.risks.push(Risk::FloorTooHigh { kind, count, floor });
            }
        }
        let (counted, floor) = (after.counted(), after.floor());
        let (listed, needed) = (counted.len(), floor as usize);
        if listed < needed
            && needed <= after.members.len()
            && before.counted().len() >= before.floor() as usize
        {
            self.risks.push(Risk::TooFewCounted { count: listed, floor: needed });
        }
        if floor < before.floor() && listed < before.counted().len() {
            self.notes.push(format!(
                "a message then hides among {floor} clients instead of {}, so ask a member who only looks absent first",
                before.floor()
            ));
        }
        if before.counted() != counted || floor != before.floor() {
            let stall = match listed.saturating_sub(needed) {
                0 => format!("unless all {listed} listed clients take part"),
                most => format!("if more than {most} of the {listed} listed clients are absent"),
            };
            self.notes.push(format!(
                "rounds stall {stall}{}",
                if after.pending.is_empty() { "" } else { ", not counting pending ones" }
            ));
        }
    }
}

fn unsigned_servers(before: &Description, after: &Description) -> Vec<Risk> {
    let pins = after.pins();
    // The published statement may still name a server that its operator has removed since.
    let is_signed =
        |peer: &PeerId| pins.contains(peer) || after.is_published(*peer) && !before.is_removed(*peer);
    let unsigned = after.beyond(before, Kind::Server).into_iter().filter(|it| !is_signed(it));
    unsigned.map(|it| Risk::UnsignedServer(after.name(it))).collect()
}

/// Contradictions that only an edit or a merge can cause.
pub(crate) fn flaws(description: &Description) -> Vec<Risk> {
    let unlisted = description.pins().into_iter().filter(|server| description.node(*server).is_none());
    let mut flaws = Vec::from_iter(unlisted.map(Risk::RemovedButPinned));
    let addresses = BTreeSet::from_iter(
        description.nodes.iter().filter_map(|node| Some(node.address.as_ref()?.to_lowercase())),
    );
    for address in addresses {
        let there = description
            .nodes
            .iter()
            .filter(|it| it.address.as_ref().is_some_and(|it| it.eq_ignore_ascii_case(&address)));
        let there = Vec::from_iter(there.map(|node| node.name.clone()));
        flaws.extend((there.len() > 1).then_some(Risk::SharedAddress { nodes: there, address }));
    }
    flaws
}

#[cfg(test)]
mod tests {
    use zipnet_facts::variable::MAX_ABSENT;

    use super::*;

    #[test]
    fn pending_members_do_not_hide_a_lower_floor() {
        let before = group("20%");
        for (max_absent, is_weaker) in [("6", true), ("3", true), ("2", false)] {
            let after = group(max_absent);
            assert_eq!(after.floor() < before.floor(), is_weaker);

            let risks = Plan::new(&before, &after, BTreeMap::new()).risks;
            assert_eq!(risks.iter().any(|risk| matches!(risk, Risk::WeakerSetting { .. })), is_weaker);

            let [old, new] = [&before, &after].map(|it| derive::common(it, Kind::Server));
            assert_eq!(Difference::new(Kind::Server, &old, &new).settings[0].weakens, is_weaker);
        }
    }

    #[test]
    fn pending_members_do_not_permit_more_removals() {
        let before = group("20%");
        for (removed, is_refused) in [(0..2, false), (0..3, true), (12..18, false)] {
            let mut after = before.clone();
            for byte in removed {
                after.remove(PeerId([byte; 32]), "");
            }
            let risks = review::risks(&before, &after, &BTreeSet::new());
            assert_eq!(matches!(risks[..], [Risk::ManyMembers { .. }]), is_refused, "{risks:?}");
        }
    }

    #[test]
    fn removing_accepted_members_is_like_removing_counted_ones() {
        let before = group("20%");
        let accepted = (12..18).map(|byte| PeerId([byte; 32])).collect();
        let mut after = before.clone();
        (12..16).for_each(|byte| after.remove(PeerId([byte; 32]), ""));

        assert_eq!(review::large_turnover_with(&BTreeSet::new(), &before, &after), []);
        assert!(matches!(
            review::large_turnover_with(&accepted, &before, &after)[..],
            [Risk::ManyMembers { .. }]
        ));
    }

    /// It has 12 counted members, and 19 pending ones.
    fn group(max_absent: &str) -> Description {
        let stored =
            include_str!("../../../../../prod/tests/fixtures/9ac9bf62/independent/bob/deployment.toml");
        let mut group = Description::parse(stored).unwrap();
        group.members = (0..31).map(|byte| PeerId([byte; 32])).collect();
        group.pending = (12..31).map(|byte| PeerId([byte; 32])).collect();
        group.settings.insert(MAX_ABSENT, max_absent.to_owned());
        group
    }
}
