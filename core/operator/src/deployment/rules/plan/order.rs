//! The steps that take a running instance from one description to another.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::signatures::descriptor::Statement;
use zipnet_core::types::id::PeerId;

use super::Effect;
use crate::deployment::rules::description::Description;
use crate::deployment::rules::node::Kind;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// Give the description to the other operators.
    Share,
    /// Stop every node, because the servers must start a new log.
    StopAll,
    StartAll,
    /// Install the new description on the nodes of a kind that both descriptions have. Servers restart one at a time, and
    /// standbys before the aggregator.
    Update {
        kind: Kind,
        effect: Effect,
    },
    Start(Kind, Vec<PeerId>),
    Stop(Kind, Vec<PeerId>),
    StartArchive(String),
    StopArchive(String),
    /// Sign up to which round the former servers confirm archived records.
    SignHistory,
    /// Install a node's new address, and start it there.
    Move(PeerId),
    /// Sign and publish this operator's statement with the present addresses.
    Sign(PeerId),
    /// Report on every server that this one is dead, because its operator is gone.
    DeclareDead(PeerId),
    /// Decide whether these pending members count once they take part.
    Count(Vec<PeerId>),
    /// Publish this operator's newest statement.
    Publish(PeerId),
    /// Make a server leave the committee, and wipe it.
    Retire(PeerId),
    /// Make every server approve this aggregator, if a removed one is in use.
    Approve(PeerId),
    /// Remove a replaced node from the description, which has steps of its own.
    Remove(PeerId),
    /// Give users the descriptor and its new fingerprint.
    Announce,
}

struct Order<'a> {
    before: &'a Description,
    after: &'a Description,
    /// What the kinds that have not been updated yet need.
    effects: BTreeMap<Kind, Effect>,
    steps: Vec<Step>,
}

pub(super) fn steps(before: &Description, after: &Description, effects: BTreeMap<Kind, Effect>) -> Vec<Step> {
    let mut order =
        Order { before, after, effects, steps: Vec::from_iter((before != after).then_some(Step::Share)) };
    let (old, new) = (&before.descriptor, &after.descriptor);
    let is_new_log = old.params != new.params || old.universe != new.universe;
    if is_new_log {
        order.steps.push(Step::StopAll);
        // These get no update, so they could not start again.
        order.stop(Kind::Relay);
        order.stop(Kind::Client);
        order.effects = Kind::ALL.map(|kind| (kind, Effect::Reload)).into();
        order.update(&Kind::ALL);
        order.steps.push(Step::StartAll);
    }
    // A node can be found at its new address only once it runs there.
    let moved = Vec::from_iter(
        after.nodes.iter().map(|node| node.peer).filter(|peer| after.move_since(before, *peer).is_some()),
    );
    order.steps.extend(moved.iter().copied().map(Step::Move));
    order.steps.extend(unsigned_moves(after).filter(|_| !moved.is_empty()));
    // These wait until others name them, and others would wait for them.
    order.start(Kind::Aggregator);
    order.start(Kind::Relay);
    order
        .steps
        .extend(new.archives.iter().filter(|it| !old.archives.contains(it)).cloned().map(Step::StartArchive));
    // A relay's clients move only once it has stopped.
    order.stop(Kind::Relay);
    if !before.beyond(after, Kind::Aggregator).is_empty() {
        order.steps.extend(after.of_kind(Kind::Aggregator).next().map(|it| Step::Approve(it.peer)));
    }
    // A client publishes only in rounds that guarantee its own floor.
    if new.min_participants < old.min_participants {
        order.update(&[Kind::Client]);
    }
    // A server signs no round with many clients that it does not list. So the aggregators drop clients first, and admit
    // them last.
    if before.beyond(after, Kind::Client).len() > after.beyond(before, Kind::Client).len() {
        order.update(&[Kind::Aggregator, Kind::Relay]);
    }
    let addresses = order.change_servers();
    order.update(&[Kind::Server, Kind::Aggregator, Kind::Relay]);
    order.start(Kind::Client);
    order.update(&[Kind::Client, Kind::Archive]);
    order.stop(Kind::Client);
    order.stop(Kind::Aggregator);
    order.steps.extend(addresses);
    order.steps.extend((old.fingerprint() != new.fingerprint()).then_some(Step::Announce));
    order
        .steps
        .extend(old.archives.iter().filter(|it| !new.archives.contains(it)).cloned().map(Step::StopArchive));
    // A successor cannot join unless it admits the old server, which may be the leader. So the lists shrink last.
    let known = replaced(before);
    order.steps.extend(replaced(after).into_iter().filter(|it| !known.contains(it)).map(Step::Remove));
    order.steps.extend(count(&after.pending - &before.pending));
    order.steps
}

/// The steps of earlier changes that the description shows to be unfinished.
pub(crate) fn remaining(description: &Description) -> Vec<Step> {
    let unpublished = description.unpublished().map(|statement| Step::Publish(statement.operator));
    let removals = replaced(description).into_iter().map(Step::Remove);
    unsigned_moves(description)
        .chain(unpublished)
        .chain(removals)
        .chain(count(description.pending.clone()))
        .collect()
}

/// Whether the command that installs a node of this kind also restarts it. Otherwise, the operators choose a time.
pub(crate) fn restarts_at_once(steps: &[Step], description: &Description, kind: Kind) -> bool {
    // Of two servers, neither is a majority.
    let is_too_small = kind == Kind::Server && description.of_kind(Kind::Server).count() < 3;
    !is_too_small && !precede_restarts(steps)
}

/// Whether any of these steps comes before all restarts.
pub(crate) fn precede_restarts(steps: &[Step]) -> bool {
    steps.iter().any(|step| matches!(step, Step::StopAll | Step::DeclareDead(_) | Step::Approve(_)))
}

fn unsigned_moves(description: &Description) -> impl Iterator<Item = Step> {
    let outdated = description
        .planned
        .active()
        .filter(|statement| !description.moved_from(&statement.declares).is_empty());
    outdated.map(|statement| Step::Sign(statement.operator))
}

fn count(pending: BTreeSet<PeerId>) -> Option<Step> {
    (!pending.is_empty()).then(|| Step::Count(pending.into_iter().collect()))
}

fn replaced(description: &Description) -> Vec<PeerId> {
    let (pins, nodes) = (description.pins(), &description.nodes);
    let replaced = nodes.iter().filter(|node| match node.kind {
        Kind::Server => !pins.contains(&node.peer),
        _ => nodes.iter().any(|other| other.replaces == Some(node.peer)),
    });
    replaced.map(|node| node.peer).collect()
}

impl Order<'_> {
    /// Clients wait for every pinned server, so a statement comes after a start and before a retirement. Returns the steps
    /// for the statements that change no pins.
    fn change_servers(&mut self) -> Vec<Step> {
        let (before, after) = (self.before, self.after);
        let is_orphaned = |server: &PeerId| {
            before
                .node(*server)
                .and_then(|node| node.operator)
                .is_some_and(|key| after.planned.get(&key).is_none())
        };
        let (dead, retired): (Vec<_>, Vec<_>) =
            before.beyond(after, Kind::Server).into_iter().partition(is_orphaned);
        // A server forgets such a report when it restarts.
        if !dead.is_empty() {
            self.update(&[Kind::Server]);
            self.steps.extend(dead.into_iter().map(Step::DeclareDead));
        }
        let is_growing = after.beyond(before, Kind::Server).iter().any(|it| !before.is_published(*it));
        if is_growing {
            self.update(&[Kind::Server]);
            self.start(Kind::Server);
        }
        let published = |it: &Statement| after.descriptor.operators.servers_of(&it.operator);
        let is_due = |it: &&Statement| {
            before.planned.get(&it.operator) != Some(it)
                || retired.iter().any(|server| published(it).contains(server))
        };
        let changes_pins = |it: &&Statement| {
            [published(it), before.planned.servers_of(&it.operator)]
                .iter()
                .any(|old| *old != it.declares.servers)
        };
        let (pins, addresses): (Vec<_>, Vec<_>) = after.unpublished().filter(is_due).partition(changes_pins);
        if is_growing && !pins.is_empty() && !after.descriptor.archives.is_empty() {
            self.steps.push(Step::SignHistory);
        }
        self.steps.extend(pins.iter().map(|it| Step::Publish(it.operator)));
        self.steps.extend(retired.iter().copied().map(Step::Retire));
        addresses.iter().map(|it| Step::Publish(it.operator)).collect()
    }

    fn update(&mut self, kinds: &[Kind]) {
        let (before, after) = (self.before, self.after);
        for &kind in kinds {
            let has_nodes = match kind {
                Kind::Archive => {
                    after.descriptor.archives.iter().any(|it| before.descriptor.archives.contains(it))
                }
                _ => after.entries(kind).iter().any(|it| before.kind_of(it.peer) == Some(kind)),
            };
            let effect = self.effects.remove(&kind).filter(|effect| has_nodes && *effect != Effect::None);
            self.steps.extend(effect.map(|effect| Step::Update { kind, effect }));
        }
    }

    fn start(&mut self, kind: Kind) {
        let peers = self.after.beyond(self.before, kind);
        self.steps.extend((!peers.is_empty()).then_some(Step::Start(kind, peers)));
    }

    fn stop(&mut self, kind: Kind) {
        let peers = self.before.beyond(self.after, kind);
        let step = (!peers.is_empty()).then_some(Step::Stop(kind, peers));
        self.steps.extend(step.filter(|it| !self.steps.contains(it)));
    }
}
