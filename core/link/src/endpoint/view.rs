//! What a node shows of itself to status pages and operators.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::checks::{Check, Checks};
use zipnet_core::committee;
use zipnet_core::id::{PeerId, RaftId, Role, StoreId};
use zipnet_core::machine::Abandonment;
use zipnet_core::message::{Standing, Turnout};
use zipnet_core::time::Time;

use super::connections::unlisted_voter;
use super::evidence::NOTHING_SHOWN;
use super::{Machine, Node, lock};
use crate::attestation::Shows;
use crate::config::Part;
use crate::event::{Event, Observer};
use crate::frame::Refusal;
use crate::members::ServerState;
use crate::status::{
    Awaits, Cause, Declined, Finalized, OpenRound, RecordView, View, causes, unsafe_settings,
};

/// What operators were told of rounds that stall.
#[derive(Debug)]
pub(super) struct Stalls {
    /// Why, by name. Empty while rounds go on.
    told: Vec<&'static str>,
    /// When rounds last did not stall, or something that this node knows of stood in the way.
    pub(super) explained_at: Time,
    /// When nothing could be agreed on last. Until then, nobody was late for a round.
    unagreed_at: Time,
}

impl Stalls {
    pub(super) const fn new(now: Time) -> Self {
        Self { told: Vec::new(), explained_at: now, unagreed_at: now }
    }
}

impl<W: Observer, C: Checks> Node<W, C> {
    /// Tells operators why rounds stall, whenever that changes, and that they go on.
    pub(super) fn look_after_causes(&mut self) {
        let now = self.world.now();
        self.look_for_cut_links(now);
        let pace = self.pace();
        // For its messages, rounds stall as well.
        let stalled = pace.is_stalled() || pace.client_floors.is_some_and(|(own, of_round)| own > of_round);
        let causes = if stalled { causes(&self.view()) } else { Vec::new() };
        // These two say nothing of what stands in the way.
        let explains = |cause: &Cause| !matches!(cause, Cause::NoRounds | Cause::NoAnonymity);
        if !stalled || causes.iter().any(explains) {
            self.stalls.explained_at = now;
        }
        if causes.iter().any(|cause| matches!(cause, Cause::NoQuorum { .. } | Cause::Election { .. })) {
            self.stalls.unagreed_at = now;
        }
        if causes.is_empty() && stalled {
            // A round was opened just now, or is about to be.
            return;
        }
        let names: Vec<_> = causes.iter().map(Cause::name).collect();
        if names != self.stalls.told {
            self.world.observe(if causes.is_empty() { Event::GoesOn } else { Event::Stalled { causes } });
            self.stalls.told = names;
        }
    }

    /// Logs what the settings of a client or a reader put at risk, each kind once.
    pub(super) fn warn_about_settings(&mut self) {
        let view = self.pace();
        for (name, text) in unsafe_settings(&view) {
            if self.warned.insert(name) {
                self.world.observe(Event::Warned(text));
            }
        }
    }

    /// How rounds go at present, without anything that takes longer to find out.
    fn pace(&self) -> View {
        let now = self.world.now();
        let mut view = View::lonely(self.config.instance.name(), self.own.peer, self.own.role);
        view.uptime = now.since(self.started);
        view.announce_interval = self.config.announce_interval;
        if let Machine::Server { member, .. } = &self.machine {
            let server = &lock(member).server;
            let newest = server.newest();
            view.finalized =
                newest.map(|(round, participants, at)| Finalized { round, participants, age: now.since(at) });
            view.finalized_count = server.rounds();
        } else {
            view.finalized = self.own_rounds.last(now);
            view.finalized_count = self.own_rounds.finalized;
            view.patience = self.own_rounds.patience(view.patience);
        }
        match (&self.config.part, &self.machine) {
            (Part::Server(part), _) => view.patience = part.round_period.saturating_add(part.round_deadline),
            (Part::Client(part), Machine::Client(client)) => {
                view.client_floors = client.round_floor().map(|floor| (part.min_participants, floor));
                view.unpinned = part.pins.is_empty();
            }
            (Part::Reader(part), Machine::Reader(reader)) => {
                let behind = part.from.zip(reader.behind_start());
                view.behind_start = behind.map(|(from, (log, newest))| (from, log, newest));
            }
            _ => {}
        }
        view
    }

    pub(super) fn view(&self) -> View {
        let now = self.world.now();
        let mut view = self.pace();
        let known = self.links.linked().filter(|(_, hello)| hello.role != Role::Client);
        view.linked = known.map(|(peer, _)| *peer).collect();
        let aggregator = self.links.linked().find(|(_, hello)| hello.role == Role::Aggregator);
        view.aggregator = aggregator.map(|(peer, _)| *peer);
        view.warnings.extend(self.seat.unlisted.iter().map(unlisted_voter));
        if let Some((peer, log, _)) = self.seat.other_log {
            view.warnings.push(format!(
                "server {} has a different log={} for this committee, with records: two servers were each \
                 started as the first server; choose the log to keep, and restart the other servers with \
                 ZIPNET_BOOTSTRAP",
                peer.short(),
                log.short()
            ));
        }
        if matches!(self.config.attestation.shows, Shows::Nothing) {
            view.warnings.push(NOTHING_SHOWN.to_owned());
        }
        view.warnings.extend(self.attesting.matters().cloned());
        view.evidence = self.evidence_seen();
        let refuse_for = |why: Refusal| {
            self.turned_away
                .iter()
                .filter(move |(_, (reason, _))| *reason == why)
                .map(|(peer, _)| *peer)
                .collect()
        };
        view.unfit_for = refuse_for(Refusal::Attestation);
        view.unlisted_by = refuse_for(Refusal::NotListed);
        view.warnings.extend(
            self.turned_away.iter().map(|(peer, (reason, _))| {
                format!("{} refuses this node; its reason: {reason}", peer.short())
            }),
        );
        match &self.machine {
            Machine::Server { member, group } => {
                let member = lock(member);
                view.leader = member.server.leader();
                let state = group.state();
                let is_agreed = state.members_committed && !state.members.joint;
                view.members_settled = is_agreed && !self.seat.changing;
                view.voters = state.members.voters.iter().map(|voter| voter.peer).collect();
                view.learners = state.members.learners.iter().map(|learner| learner.peer).collect();
                let linked = self
                    .links
                    .linked()
                    .filter_map(|(peer, hello)| Some(RaftId { peer: *peer, store: hello.store? }));
                let own = self.seat.store.map(|store| RaftId { peer: self.own.peer, store });
                view.far = state.far.iter().map(|voter| voter.peer).collect();
                view.old_disks = old_disks(&state.members.voters, linked.chain(own));
                view.votes = is_agreed
                    && own.is_some_and(|own| state.members.voters.contains(&own))
                    && !view.old_disks.contains(&self.own.peer);
                let committee = member.server.committee();
                view.group = self.config.group();
                view.log = committee.log();
                let records = committee.records().iter();
                let records = records.map(|kept| RecordView::of(&kept.record, kept.digest, kept.confirmed()));
                view.records = records.collect();
                view.servers = server_states(committee);
                // What stands in the registry of this server is of an earlier process as long as its own is not there.
                if !member.server.is_registered()
                    && view.servers.get(&self.own.peer) == Some(&ServerState::Registered)
                {
                    view.servers.remove(&self.own.peer);
                }
                view.aggregator = committee.aggregator().map(|bundle| bundle.peer);
                view.appointed = member.server.appointed();
                view.declines_aggregator =
                    view.aggregator.is_some_and(|it| !member.server.accepts_aggregator(it));
                let newest = committee.records().iter().rev().take(2).map(|kept| &kept.record.participants);
                let missed =
                    newest.map(|participants| participants.len().saturating_sub(participants.count_ones()));
                view.missed_clients = missed.min().filter(|_| committee.records().len() > 1).unwrap_or(0);
                view.roster = match (committee.open(), committee.records().back()) {
                    (Some(open), _) => open.header.servers.iter().map(|server| server.peer).collect(),
                    (None, Some(kept)) => kept.record.servers.clone(),
                    (None, None) => Vec::new(),
                };
                view.open = committee.open().map(|open| {
                    let (lacks, mut missing) = open.awaited();
                    if lacks == Abandonment::NoAggregate && member.server.holds_aggregate() {
                        missing.extend(view.leader);
                    }
                    OpenRound {
                        round: open.header.round,
                        age: now.since(member.server.waits_since().max(self.stalls.unagreed_at)),
                        awaits: awaits(lacks, missing),
                    }
                });
                view.abandoned = member.server.abandoned().map(|abandoned| OpenRound {
                    round: abandoned.round,
                    age: now.since(abandoned.at),
                    awaits: awaits(abandoned.reason, abandoned.missing.clone()),
                });
                // Enough have come after all where there is an aggregate.
                let folded =
                    view.open.as_ref().filter(|_| member.server.holds_aggregate()).map(|open| open.round);
                let told = |turnout: &&Turnout| {
                    Some(turnout.round) != folded && self.checks.enforce(Check::TurnoutTold)
                };
                view.turnout = member.server.turnout().filter(told).cloned();
                view.roster_floor = committee.roster_floor();
                view.cut = self.seat.reach.cut(now);
                view.unexplained = now.since(self.stalls.explained_at);
                view.clients = committee.clients().len();
                let mut refusals: BTreeMap<PeerId, BTreeSet<PeerId>> = BTreeMap::new();
                for (client, servers) in committee.refusals() {
                    for server in servers {
                        refusals.entry(*server).or_default().insert(*client);
                    }
                }
                view.refusals = refusals;
                let registered = |client: &&PeerId| committee.clients().get(client).is_some();
                view.unrefused = member.server.unwanted().iter().filter(registered).copied().collect();
                view.unfit_clients = member.server.unfit_clients();
                view.refused_max = committee::refused_max(committee.clients().len());
                view.min_participants = committee.participant_floor(committee.servers().keys());
                let floors = committee.servers().values().filter_map(|entry| entry.bundle.floors);
                let set = floors.into_iter().any(|floors| floors.servers.is_some());
                view.min_servers = u32::try_from(committee.roster_floor()).ok().filter(|_| set);
            }
            Machine::Aggregator(aggregator) => {
                view.aggregator = aggregator.registry().map(|_| self.own.peer);
                view.disapproved = aggregator.disapproved().collect();
                view.clients = aggregator.registry().map_or(0, |registry| registry.len());
                view.log = aggregator.log();
                view.turnout = aggregator.turnout();
                view.declines = aggregator.declines();
                if let Some(header) = aggregator.header() {
                    view.min_participants = header.min_participants;
                    view.roster = header.servers.iter().map(|server| server.peer).collect();
                }
                if let Some(waiting) = aggregator.waiting() {
                    let lacks = |turnout: &Turnout| turnout.round == waiting.header.round;
                    let awaits = match waiting.missing {
                        Some(missing) => Some(Awaits::Servers(missing)),
                        None => view.turnout.as_ref().is_some_and(lacks).then_some(Awaits::Aggregate),
                    };
                    view.open = awaits.map(|awaits| OpenRound {
                        round: waiting.header.round,
                        age: now.since(waiting.since),
                        awaits,
                    });
                }
                let records = aggregator.records();
                let records =
                    records.map(|(record, digest, confirmed)| RecordView::of(record, digest, confirmed));
                view.records = records.collect();
                // Another aggregator is of no use to this one.
                let servers = self.links.linked().filter(|(_, hello)| hello.role == Role::Server);
                view.linked = servers.map(|(peer, _)| *peer).collect();
                view.strangers_only = !view.linked.is_empty() && !aggregator.knows_server();
            }
            Machine::Client(client) => {
                view.enrolled = client.is_enrolled();
                view.aggregator = client.named_aggregator().or(view.aggregator);
                view.barred = client.is_barred();
                view.roster = client.last_roster().to_vec();
                view.min_participants = client.round_floor().unwrap_or(view.min_participants);
                view.records = self.own_rounds.records().cloned().collect();
                view.declined = client.untrusted().map(|untrusted| Declined {
                    reason: untrusted.reason,
                    servers: untrusted.roster.len(),
                    floor: client.roster_floor(),
                    missing: client.missed_in(&untrusted.roster),
                });
                view.unbonded = now.since(self.bond.at);
            }
            Machine::Reader(reader) => {
                view.reads = true;
                view.unbonded = now.since(self.bond.at);
                view.log = reader.tip().map(|(log, ..)| log);
            }
        }
        if let Part::Server(part) = &self.config.part {
            view.configured = part.aggregator;
            view.new_log = part.new_log;
            view.first_voters =
                u32::try_from(self.seat.first_voters).unwrap_or(u32::MAX).min(part.first_voters);
            view.astray = self.seat.founding.awaits(now);
            view.min_participants = view.min_participants.max(part.floors.participants);
        }
        view
    }
}

/// What a round waits for that has come as far as this.
fn awaits(lacks: Abandonment, missing: Vec<PeerId>) -> Awaits {
    match lacks {
        Abandonment::Unsigned => Awaits::HeaderSignatures(missing),
        // The aggregator has done its part.
        Abandonment::NoAggregate if !missing.is_empty() => Awaits::Servers(missing),
        Abandonment::NoAggregate | Abandonment::TooFewEnvelopes => Awaits::Aggregate,
        Abandonment::MissingPartial => Awaits::Partials(missing),
    }
}

/// Servers whose vote is that of another disk than the one with which they are here.
fn old_disks(voters: &BTreeSet<RaftId>, present: impl Iterator<Item = RaftId>) -> BTreeSet<PeerId> {
    let present: BTreeMap<PeerId, StoreId> = present.map(|id| (id.peer, id.store)).collect();
    let is_old = |voter: &&RaftId| present.get(&voter.peer).is_some_and(|store| *store != voter.store);
    voters.iter().filter(is_old).map(|voter| voter.peer).collect()
}

/// What the committee machine says about each server it has heard of.
pub(super) fn server_states<C: Checks>(committee: &committee::Committee<C>) -> BTreeMap<PeerId, ServerState> {
    let standing = |entry: &committee::Server| match entry.standing {
        Standing::Registered => ServerState::Registered,
        Standing::Departed => ServerState::Departed,
        Standing::Leaving => ServerState::Leaving,
    };
    let known = committee.servers().iter().map(|(peer, entry)| (*peer, standing(entry)));
    let retired = committee.retired().iter().map(|peer| (*peer, ServerState::Retired));
    known.chain(retired).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_vote_is_that_of_a_disk() {
        let id = |peer, store| RaftId { peer: PeerId([peer; 32]), store: StoreId(store) };
        let voters: BTreeSet<_> = [id(1, 10), id(2, 20), id(3, 30)].into();
        let old = |voters, present: &[RaftId]| old_disks(voters, present.iter().copied());
        assert!(old(&voters, &[id(1, 10), id(2, 20)]).is_empty(), "who is not here has the disk that it had");
        assert_eq!(old(&voters, &[id(1, 10), id(2, 21)]), [PeerId([2; 32])].into());
        // While the vote moves, both disks have it.
        let both: BTreeSet<_> = voters.iter().copied().chain([id(2, 21)]).collect();
        assert_eq!(old(&both, &[id(2, 21)]), [PeerId([2; 32])].into());
        let moved: BTreeSet<_> = [id(1, 10), id(2, 21), id(3, 30)].into();
        assert!(old(&moved, &[id(2, 21)]).is_empty());
    }
}
