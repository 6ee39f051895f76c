//! Builds a server's status from its state machine, its consensus and its links.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use zipnet_core::checks::{Check, Checks};
use zipnet_core::committee;
use zipnet_core::committee::Abandonment;
use zipnet_core::layout::params::RoundParams;
use zipnet_core::server::{LATE, Server};
use zipnet_core::types::id::{PeerId, RaftId, StoreId};
use zipnet_core::types::time::Time;
use zipnet_core::wire::message::{AnnouncedState, Turnout};
use zipnet_link::endpoint::driver::Status;
use zipnet_link::host::lock;
use zipnet_link::status::own_rounds::series_status;
use zipnet_link::status::{
    Admission, AggregatorChoice, Awaits, ConsensusView, Exclusions, Finalized, OpenRound, Progress,
    RecordView, RoundView, ServerView, View, announced_repeat,
};

use super::ServerDriver;
use super::leader_contact::SILENCE;
use crate::event::Observer;
use crate::host::{Node, NodeHost};
use crate::server::members::ServerState;

/// Healthy nodes may miss a round deadline that is shorter than this.
const FAIR_DEADLINE: Duration = Duration::from_secs(1);

impl<W: Observer, C: Checks> Status<NodeHost<W, C>> for ServerDriver<W, C> {
    fn is_stalled(&self, node: &Node<W, C>, now: Time) -> bool {
        let server = &lock(&self.member).server;
        // Progress also counts the rounds that other servers finish without this one.
        self.round_progress(node, server, now).is_stalled()
            || unlisted_clients(server).is_some()
            || server.diverged_at().is_some()
    }

    fn view(&self, node: &Node<W, C>, now: Time) -> View {
        let member = lock(&self.member);
        let server = &member.server;
        let (committee, params) = (server.committee(), &node.own.params);
        let aggregator = committee.aggregator().map(|bundle| bundle.peer);
        let mut common = node.common_view(self.round_progress(node, server, now), aggregator);
        common.hidden_round_age = common.hidden_round_age.max(self.time_without_news(server));
        common.warnings.splice(..0, self.warnings());
        let (consensus, round) =
            (self.consensus_view(server.leader(), now), self.round_view(node, server, now));
        let is_member = |peer: &PeerId| consensus.voters.contains(peer) || round.roster.contains(peer);
        let mut servers = server_states(committee);
        // Until this process has registered, the registry's entry for this server is that of an earlier process.
        let predecessor = Some(node.own.peer)
            .filter(|me| !server.is_registered() && servers.get(me) == Some(&ServerState::Registered));
        servers.retain(|peer, _| Some(*peer) != predecessor);
        let mut floors = committee.servers().values().filter_map(|entry| entry.bundle.floors);
        let is_floor_set = floors.any(|floors| floors.servers.is_some());
        let counted = node.config.allowed_clients.is_some().then(|| self.newcomers.counted());
        let listed = counted.map(|list| u32::try_from(list.len()).unwrap_or(u32::MAX));
        let accepted = self.newcomers.accepted(&node.config);
        // A retired server stays on the list until the operator's next command.
        common.offers.unknown.retain(|peer| servers.get(peer) != Some(&ServerState::Retired));
        let records = committee.records().iter();
        let records =
            records.map(|kept| RecordView::with_params(params, &kept.record, kept.digest, kept.confirmed()));
        View::Server(Box::new(ServerView {
            common,
            linked: node.linked_listeners(),
            group: node.config.group(),
            log: committee.log(),
            unjoined: self.founding.awaits(now),
            new_log: self.part.new_log,
            diverged_at: server.diverged_at(),
            servers,
            roster_floor: committee.roster_floor_without(predecessor),
            min_servers: u32::try_from(committee.roster_floor()).ok().filter(|_| is_floor_set),
            server_floors: server_floors(committee),
            aggregators: AggregatorChoice {
                configured: self.part.aggregator,
                listed: self.part.aggregators().filter(|_| !self.part.standbys.is_empty()).collect(),
                standbys: server.listed_aggregators().filter(|peer| aggregator != Some(*peer)).collect(),
                appointed: server.appointed(),
                rejects_current: aggregator.is_some_and(|it| !server.accepts_aggregator(it)),
            },
            own_floor: server.participant_floor(),
            listed_clients: listed,
            max_absent: self.part.max_absent.zip(listed).map(|(most, listed)| most.of(listed)),
            admission: counted
                .map(|counted| Admission { accepted, ..admission(server, node.own.peer, counted) })
                .unwrap_or_default(),
            exclusions: exclusions(server, node.own.peer),
            abandoned: self.abandoned(node, server, now),
            unexplained_for: now.since(node.stalls.explained_at),
            missed_clients: missed_clients(committee, params),
            damage: member.damage,
            records: records.collect(),
            with_server_list: node.peers_with_list(|lists| lists.servers, is_member),
            with_client_list: node.peers_with_list(|lists| lists.clients, is_member),
            consensus,
            round,
        }))
    }
}

impl<W: Observer, C: Checks> ServerDriver<W, C> {
    fn round_progress(&self, node: &Node<W, C>, server: &Server<C>, now: Time) -> Progress {
        let finalized = |(round, participants, at)| Finalized { round, participants, age: now.since(at) };
        Progress {
            uptime: now.since(node.started),
            finalized: server.newest().map(finalized),
            finalized_count: server.rounds(),
            stall_after: self.part.round_period.saturating_add(self.part.round_deadline),
        }
    }

    /// A round that this server applies as it regains a leader may have finished at any time since it lost the last one.
    fn time_without_news(&self, server: &Server<C>) -> Duration {
        match server.newest() {
            Some((.., at)) if self.leader.is_none() || at <= self.led_since.after(LATE) => {
                at.since(self.leader_lost_at)
            }
            Some(_) | None => Duration::ZERO,
        }
    }

    /// The last round, if it was abandoned. Under a very short deadline, it names no node that is linked.
    fn abandoned(&self, node: &Node<W, C>, server: &Server<C>, now: Time) -> Option<OpenRound> {
        let abandoned = server.abandoned()?;
        let mut missing = abandoned.missing.clone();
        let is_fair = self.part.round_deadline >= FAIR_DEADLINE;
        if !is_fair {
            let linked = node.linked_listeners();
            missing.retain(|peer| *peer != self.me.peer && !linked.contains(peer));
        }
        let blames_deadline =
            !is_fair && missing.is_empty() && abandoned.reason != Abandonment::TooFewEnvelopes;
        let awaits = if blames_deadline { Awaits::LongerDeadline } else { awaits(abandoned.reason, missing) };
        Some(OpenRound { round: abandoned.round, age: now.since(abandoned.at), awaits })
    }

    fn warnings(&self) -> impl Iterator<Item = String> {
        let other_log = self.other_log.map(|(peer, log, _)| {
            format!(
                "server {} has a different log={} for this committee, with records: two servers were each \
                 started as the first server; choose the log to keep, and restart the other servers with \
                 ZIPNET_BOOTSTRAP",
                peer.short(),
                log.short()
            )
        });
        self.unlisted.iter().map(unlisted_voter).chain(other_log)
    }

    fn consensus_view(&self, leader: Option<PeerId>, now: Time) -> ConsensusView {
        let state = self.raft.state();
        let is_agreed = state.members_committed && !state.members.joint;
        let linked = self.servers.values().map(|it| it.id);
        let old_disks = old_disks(&state.members.voters, linked.clone().chain([self.me]));
        let is_new =
            |voter: &&RaftId| self.told_voters.get(*voter).is_none_or(|since| now.since(*since) < LATE);
        let of_leader = leader.and_then(|leader| self.servers.get(&leader)?.voters.as_ref());
        let is_leader_active = match leader {
            Some(leader) if leader == self.me.peer => state.quorum_acked.is_some_and(|ago| ago < SILENCE),
            Some(_) => self.leader_contact.is_recent(now),
            None => false,
        };

        ConsensusView {
            leader,
            is_leader_active,
            leader_is_silent: leader.is_some_and(|leader| leader != self.me.peer)
                && self.leader_contact.is_lost(now),
            voters_are_outdated: of_leader.is_some_and(|(named_at, named)| {
                let (index, voters) = self.raft.voters();
                Some(*named_at) > index && *named != voters
            }),
            voters: state.members.voters.iter().map(|voter| voter.peer).collect(),
            learners: state.members.learners.iter().map(|learner| learner.peer).collect(),
            is_settled: is_agreed && !self.changing,
            has_vote: is_agreed
                && state.members.voters.contains(&self.me)
                && !old_disks.contains(&self.me.peer),
            old_disks,
            first_voters: u32::try_from(self.first_voters).unwrap_or(u32::MAX).min(self.part.first_voters),
            slow_voters: state.far.iter().map(|voter| voter.peer).collect(),
            restored: linked.filter(|id| state.restored.contains(id)).map(|id| id.peer).collect(),
            new_voters: state.members.voters.iter().filter(is_new).map(|voter| voter.peer).collect(),
            cut_links: self.shown_cut_links(now),
        }
    }

    fn round_view(&self, node: &Node<W, C>, server: &Server<C>, now: Time) -> RoundView {
        let committee = server.committee();
        let newest = committee.records().back();
        // No peer is blamed for the time during which consensus was unavailable.
        let agreed_since = node.stalls.unagreed_at.max(self.leader_contact.since);
        let open = committee.open().map(|open| {
            let (lacks, mut missing) = open.awaited();
            if lacks == Abandonment::NoAggregate && server.holds_aggregate() {
                missing.extend(server.leader());
            }
            let mut age = now.since(server.waits_since().max(agreed_since));
            let awaits = awaits(lacks, missing);
            if awaits == Awaits::Aggregate {
                age = age.saturating_sub(server.longer_fold());
            }
            OpenRound { round: open.header.round, age, awaits }
        });
        // An aggregate for the round shows that the turnout was sufficient after all.
        let folded = open.as_ref().filter(|_| server.holds_aggregate()).map(|open| open.round);
        let is_shown = |turnout: &&Turnout| {
            Some(turnout.round) != folded && node.host.checks.enforce(Check::TurnoutTold)
        };
        RoundView {
            open,
            roster: match (committee.open(), newest) {
                (Some(open), _) => open.header.servers.iter().map(|server| server.peer).collect(),
                (None, Some(kept)) => kept.record.servers.clone(),
                (None, None) => Vec::new(),
            },
            clients: committee.clients().len(),
            min_participants: server.round_floor().max(server.participant_floor()),
            turnout: server.turnout().filter(is_shown).cloned(),
            repeat: newest.and_then(|kept| announced_repeat(&node.own.params, &kept.record)),
        }
    }
}

fn server_floors<C: Checks>(committee: &committee::Committee<C>) -> BTreeMap<PeerId, u32> {
    let active = committee.servers().iter().filter(|(_, entry)| entry.takes_part());
    active.filter_map(|(peer, entry)| Some((*peer, entry.bundle.floors?.servers?))).collect()
}

fn admission<C: Checks>(server: &Server<C>, me: PeerId, counted: &BTreeSet<PeerId>) -> Admission {
    let committee = server.committee();
    let mut excluding = Vec::new();
    if let Some(open) = committee.open() {
        let counts = |place| open.clients.at(place).is_some_and(|(client, _)| counted.contains(client));
        for (peer, signature) in open.signatures.iter().filter(|(peer, _)| **peer != me) {
            excluding.extend(signature.refused.iter_ones().any(counts).then_some(*peer));
        }
    }
    let others = committee.servers().iter().filter(|(peer, entry)| **peer != me && entry.takes_part());
    let floors = others.map(|(peer, _)| (*peer, committee.participant_floor([peer])));
    let other_floors = floors.filter(|(_, floor)| *floor != server.participant_floor()).collect();
    Admission {
        pending: server.pending_clients(),
        shortfall: server.shortfall(),
        excluding,
        other_floors,
        ..Admission::default()
    }
}

fn exclusions<C: Checks>(server: &Server<C>, me: PeerId) -> Exclusions {
    let committee = server.committee();
    let mut refusals: BTreeMap<PeerId, BTreeSet<PeerId>> = BTreeMap::new();
    for (client, servers) in committee.refusals() {
        for server in servers {
            refusals.entry(*server).or_default().insert(*client);
        }
    }
    let registered = |client: &&PeerId| committee.clients().get(client).is_some();
    Exclusions {
        quota: committee::refused_max(committee.clients().len()),
        quota_used: committee.kept_out_by(&me).len(),
        refusals,
        pending: server.unwanted().iter().filter(registered).copied().collect(),
        unattested: server.unfit_clients(),
        unlisted: unlisted_clients(server),
    }
}

fn unlisted_clients<C: Checks>(server: &Server<C>) -> Option<u32> {
    // Until this process has registered, its client registry may be long outdated.
    server.unlisted_clients().filter(|_| server.is_registered())
}

/// See [`ServerView::missed_clients`]. Repeats are skipped, because they have the participants of their first round.
fn missed_clients<C: Checks>(committee: &committee::Committee<C>, params: &RoundParams) -> u32 {
    let records = committee.records().iter().rev().map(|kept| &*kept.record);
    let mut missed = records
        .filter(|record| series_status(params, record).is_none_or(|status| !status.is_repeat))
        .map(|record| record.participants.len().saturating_sub(record.participants.count_ones()));
    missed.next().min(missed.next()).unwrap_or(0)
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
