//! A server's part of the status page.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::checks::{Check, Checks};
use zipnet_core::committee;
use zipnet_core::id::{PeerId, RaftId, StoreId};
use zipnet_core::machine::Abandonment;
use zipnet_core::message::{Standing, Turnout};
use zipnet_core::time::Time;
use zipnet_link::driver::Status;
use zipnet_link::host::lock;

use super::ServerDriver;
use crate::event::Observer;
use crate::host::{Node, NodeHost};
use crate::members::ServerState;
use crate::status::{Awaits, Finalized, OpenRound, RecordView, View};

impl<W: Observer, C: Checks> Status<NodeHost<W, C>> for ServerDriver<W, C> {
    fn progress(&self, now: Time, view: &mut View) {
        let server = &lock(&self.member).server;
        view.finalized = server.newest().map(|(round, participants, at)| Finalized {
            round,
            participants,
            age: now.since(at),
        });
        view.finalized_count = server.rounds();
        view.patience = self.part.round_period.saturating_add(self.part.round_deadline);
    }

    fn describe(&self, node: &Node<W, C>, now: Time, view: &mut View) {
        view.warnings.extend(self.unlisted.iter().map(unlisted_voter));
        if let Some((peer, log, _)) = self.other_log {
            view.warnings.push(format!(
                "server {} has a different log={} for this committee, with records: two servers were each \
                 started as the first server; choose the log to keep, and restart the other servers with \
                 ZIPNET_BOOTSTRAP",
                peer.short(),
                log.short()
            ));
        }
        let member = lock(&self.member);
        view.leader = member.server.leader();
        let state = self.raft.state();
        let is_agreed = state.members_committed && !state.members.joint;
        view.members_settled = is_agreed && !self.changing;
        view.voters = state.members.voters.iter().map(|voter| voter.peer).collect();
        view.learners = state.members.learners.iter().map(|learner| learner.peer).collect();
        let linked = self.servers.values().map(|it| it.id);
        view.far = state.far.iter().map(|voter| voter.peer).collect();
        view.old_disks = old_disks(&state.members.voters, linked.chain([self.me]));
        view.votes =
            is_agreed && state.members.voters.contains(&self.me) && !view.old_disks.contains(&node.own.peer);
        let committee = member.server.committee();
        view.group = node.config.group();
        view.log = committee.log();
        let records = committee.records().iter();
        let records = records.map(|kept| RecordView::of(&kept.record, kept.digest, kept.confirmed()));
        view.records = records.collect();
        view.servers = server_states(committee);
        // What stands in the registry of this server is of an earlier process as long as its own is not there.
        if !member.server.is_registered()
            && view.servers.get(&node.own.peer) == Some(&ServerState::Registered)
        {
            view.servers.remove(&node.own.peer);
        }
        view.aggregator = committee.aggregator().map(|bundle| bundle.peer);
        view.appointed = member.server.appointed();
        view.declines_aggregator = view.aggregator.is_some_and(|it| !member.server.accepts_aggregator(it));
        let newest = committee.records().iter().rev().take(2).map(|kept| &kept.record.participants);
        let missed = newest.map(|participants| participants.len().saturating_sub(participants.count_ones()));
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
                age: now.since(member.server.waits_since().max(node.stalls.unagreed_at)),
                awaits: awaits(lacks, missing),
            }
        });
        view.abandoned = member.server.abandoned().map(|abandoned| OpenRound {
            round: abandoned.round,
            age: now.since(abandoned.at),
            awaits: awaits(abandoned.reason, abandoned.missing.clone()),
        });
        // Enough have come after all where there is an aggregate.
        let folded = view.open.as_ref().filter(|_| member.server.holds_aggregate()).map(|open| open.round);
        let told = |turnout: &&Turnout| {
            Some(turnout.round) != folded && node.host.checks.enforce(Check::TurnoutTold)
        };
        view.turnout = member.server.turnout().filter(told).cloned();
        view.roster_floor = committee.roster_floor();
        view.cut = self.reach.cut(now);
        view.unexplained = now.since(node.stalls.explained_at);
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
        view.configured = self.part.aggregator;
        view.new_log = self.part.new_log;
        view.first_voters = u32::try_from(self.first_voters).unwrap_or(u32::MAX).min(self.part.first_voters);
        view.astray = self.founding.awaits(now);
        view.min_participants = view.min_participants.max(self.part.floors.participants);
    }
}

/// The warning about a voter that is not on the operator's list.
pub(super) fn unlisted_voter(peer: &PeerId) -> String {
    format!(
        "server {} has a vote but is not in ZIPNET_ALLOWED_SERVERS: another server admitted it; make the \
         lists match, or retire it",
        peer.short()
    )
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
