//! A server's part of the status page.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::checks::{Check, Checks};
use zipnet_core::committee;
use zipnet_core::machine::Abandonment;
use zipnet_core::server::Server;
use zipnet_core::types::id::{PeerId, RaftId, StoreId};
use zipnet_core::types::time::Time;
use zipnet_core::wire::message::{AnnouncedState, Turnout};
use zipnet_link::endpoint::driver::Status;
use zipnet_link::host::lock;
use zipnet_link::status::own_rounds::series_status;

use super::ServerDriver;
use crate::event::Observer;
use crate::host::{Node, NodeHost};
use crate::server::members::ServerState;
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
        view.diverged_at = server.diverged_at();
        // Until this process has registered, its client registry may be long outdated.
        view.unlisted_clients = server.unlisted_clients().filter(|_| server.is_registered());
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
        let server = &lock(&self.member).server;
        view.leader = server.leader();
        self.describe_voters(node, view);
        describe_registry(node, server, view);
        view.leader_is_silent =
            view.leader.is_some_and(|leader| leader != view.me) && self.leader_contact.is_lost(now);
        describe_rounds(node, server, now, node.stalls.unagreed_at.max(self.leader_contact.since), view);
        describe_clients(server, view);
        self.describe_floors(server.committee(), view);
        view.cut = self.reach.cut(now);
        view.unexplained = now.since(node.stalls.explained_at);
        view.configured = self.part.aggregator;
        view.listed = self.part.aggregators().filter(|_| !self.part.standbys.is_empty()).collect();
        view.new_log = self.part.new_log;
        view.first_voters = u32::try_from(self.first_voters).unwrap_or(u32::MAX).min(self.part.first_voters);
        view.astray = self.founding.awaits(now);
    }
}

impl<W: Observer, C: Checks> ServerDriver<W, C> {
    fn describe_voters(&self, node: &Node<W, C>, view: &mut View) {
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
    }

    fn describe_floors(&self, committee: &committee::Committee<C>, view: &mut View) {
        view.roster_floor = committee.roster_floor();
        view.min_participants = committee.participant_floor(committee.servers().keys());
        let floors = committee.servers().values().filter_map(|entry| entry.bundle.floors);
        let set = floors.into_iter().any(|floors| floors.servers.is_some());
        view.min_servers = u32::try_from(committee.roster_floor()).ok().filter(|_| set);
        view.min_participants = view.min_participants.max(self.part.floors.participants);
    }
}

/// The log with its records, and the registered servers and aggregator.
fn describe_registry<W: Observer, C: Checks>(node: &Node<W, C>, server: &Server<C>, view: &mut View) {
    let committee = server.committee();
    view.group = node.config.group();
    view.log = committee.log();
    let records = committee.records().iter();
    let records = records
        .map(|kept| RecordView::with_params(&view.params, &kept.record, kept.digest, kept.confirmed()));
    view.records = records.collect();
    view.servers = server_states(committee);
    // Until this process has registered, the registry's entry for this server is that of an earlier process.
    if !server.is_registered() && view.servers.get(&node.own.peer) == Some(&ServerState::Registered) {
        view.servers.remove(&node.own.peer);
    }
    view.aggregator = committee.aggregator().map(|bundle| bundle.peer);
    view.appointed = server.appointed();
    view.standbys = server.listed_aggregators().filter(|peer| view.aggregator != Some(*peer)).collect();
    view.declines_aggregator = view.aggregator.is_some_and(|it| !server.accepts_aggregator(it));
}

/// The open round and the last ones. `view.leader` must be set. A round has not waited for any peer before `agreed_since`.
fn describe_rounds<W: Observer, C: Checks>(
    node: &Node<W, C>,
    server: &Server<C>,
    now: Time,
    agreed_since: Time,
    view: &mut View,
) {
    let committee = server.committee();
    let params = &node.own.params;
    let records = || committee.records().iter().rev().map(|kept| &*kept.record);
    view.expect_repeat(params, records().next());
    // A repeat has the participants of its first round.
    let mut missed = records()
        .filter(|record| series_status(params, record).is_none_or(|status| !status.is_repeat))
        .map(|record| record.participants.len().saturating_sub(record.participants.count_ones()));
    view.missed_clients = missed.next().min(missed.next()).unwrap_or(0);
    view.roster = match (committee.open(), committee.records().back()) {
        (Some(open), _) => open.header.servers.iter().map(|server| server.peer).collect(),
        (None, Some(kept)) => kept.record.servers.clone(),
        (None, None) => Vec::new(),
    };
    view.open = committee.open().map(|open| {
        let (lacks, mut missing) = open.awaited();
        if lacks == Abandonment::NoAggregate && server.holds_aggregate() {
            missing.extend(view.leader);
        }
        OpenRound {
            round: open.header.round,
            age: now.since(server.waits_since().max(agreed_since)),
            awaits: awaits(lacks, missing),
        }
    });
    view.abandoned = server.abandoned().map(|abandoned| OpenRound {
        round: abandoned.round,
        age: now.since(abandoned.at),
        awaits: awaits(abandoned.reason, abandoned.missing.clone()),
    });
    // An aggregate for the round shows that the turnout was sufficient after all.
    let folded = view.open.as_ref().filter(|_| server.holds_aggregate()).map(|open| open.round);
    let is_shown =
        |turnout: &&Turnout| Some(turnout.round) != folded && node.host.checks.enforce(Check::TurnoutTold);
    view.turnout = server.turnout().filter(is_shown).cloned();
}

fn describe_clients<C: Checks>(server: &Server<C>, view: &mut View) {
    let committee = server.committee();
    view.clients = committee.clients().len();
    let mut refusals: BTreeMap<PeerId, BTreeSet<PeerId>> = BTreeMap::new();
    for (client, servers) in committee.refusals() {
        for server in servers {
            refusals.entry(*server).or_default().insert(*client);
        }
    }
    view.refusals = refusals;
    let registered = |client: &&PeerId| committee.clients().get(client).is_some();
    view.unrefused = server.unwanted().iter().filter(registered).copied().collect();
    view.unfit_clients = server.unfit_clients();
    view.refused_max = committee::refused_max(committee.clients().len());
}

/// The warning about a voter that is not on the operator's list.
pub(super) fn unlisted_voter(peer: &PeerId) -> String {
    format!(
        "server {} has a vote but is not in ZIPNET_ALLOWED_SERVERS: another server admitted it; make the \
         lists match, or retire it",
        peer.short()
    )
}

/// What a round is waiting for, given the reason for which it would be abandoned now.
fn awaits(lacks: Abandonment, missing: Vec<PeerId>) -> Awaits {
    match lacks {
        Abandonment::Unsigned => Awaits::HeaderSignatures(missing),
        // The aggregate was delivered, so the round waits for these servers.
        Abandonment::NoAggregate if !missing.is_empty() => Awaits::Servers(missing),
        Abandonment::NoAggregate | Abandonment::TooFewEnvelopes => Awaits::Aggregate,
        Abandonment::MissingPartial => Awaits::Partials(missing),
    }
}

/// The servers that are present with a different store than the one that holds their vote.
fn old_disks(voters: &BTreeSet<RaftId>, present: impl Iterator<Item = RaftId>) -> BTreeSet<PeerId> {
    let present: BTreeMap<PeerId, StoreId> = present.map(|id| (id.peer, id.store)).collect();
    let is_old = |voter: &&RaftId| present.get(&voter.peer).is_some_and(|store| *store != voter.store);
    voters.iter().filter(is_old).map(|voter| voter.peer).collect()
}

/// The state of every server that the committee knows.
pub(super) fn server_states<C: Checks>(committee: &committee::Committee<C>) -> BTreeMap<PeerId, ServerState> {
    let standing = |entry: &committee::Server| match entry.standing {
        AnnouncedState::Registered => ServerState::Registered,
        AnnouncedState::Departed => ServerState::Departed,
        AnnouncedState::Leaving => ServerState::Leaving,
    };
    let known = committee.servers().iter().map(|(peer, entry)| (*peer, standing(entry)));
    let retired = committee.retired().iter().map(|peer| (*peer, ServerState::Retired));
    known.chain(retired).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample::{peer, raft};

    #[test]
    fn a_vote_is_that_of_a_disk() {
        let voters: BTreeSet<_> = [raft(1, 10), raft(2, 20), raft(3, 30)].into();
        let old = |voters, present: &[RaftId]| old_disks(voters, present.iter().copied());
        assert!(old(&voters, &[raft(1, 10), raft(2, 20)]).is_empty(), "an absent server keeps its store");
        assert_eq!(old(&voters, &[raft(1, 10), raft(2, 21)]), [peer(2)].into());
        // During the change, both stores are voters.
        let both: BTreeSet<_> = voters.iter().copied().chain([raft(2, 21)]).collect();
        assert_eq!(old(&both, &[raft(2, 21)]), [peer(2)].into());
        let moved: BTreeSet<_> = [raft(1, 10), raft(2, 21), raft(3, 30)].into();
        assert!(old(&moved, &[raft(2, 21)]).is_empty());
    }
}
