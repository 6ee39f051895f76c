//! A server's status: its consensus, the registries in its log, and the round that it is working on.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::server::Shortfall;
use zipnet_core::types::id::{GroupId, LogId, PeerId, Round};

use super::cause::Cause;
use super::common::CommonView;
use super::damage::RecentDamage;
use super::round::{OpenRound, RecordView, RoundView};
use crate::committee::founding::{Step, is_majority_lost};
use crate::committee::members::{Removal, ServerState};

/// What a server knows about itself and its committee.
#[derive(Clone, Debug, Default)]
pub struct ServerView {
    /// The part that all roles have.
    pub common: CommonView,
    /// The linked servers and aggregators.
    pub linked: BTreeSet<PeerId>,
    /// The committee's id.
    pub group: Option<GroupId>,
    /// The committee's log.
    pub log: Option<LogId>,
    /// What this server waits for, once it has been without a log for some time.
    pub unjoined: Option<Step>,
    /// Whether `ZIPNET_NEW_LOG` is set.
    pub new_log: bool,
    /// The leader and the voters.
    pub consensus: ConsensusView,
    /// The round whose opening first showed that this server's state differs from the leader's.
    pub diverged_at: Option<Round>,
    /// The state of every server that the log knows.
    pub servers: BTreeMap<PeerId, ServerState>,
    /// The fewest servers that a roster may have, according to those in `servers`.
    pub roster_floor: usize,
    /// The same floor, if a registered server sets `ZIPNET_MIN_SERVERS`.
    pub min_servers: Option<u32>,
    /// The `ZIPNET_MIN_SERVERS` of each active server that sets it.
    pub server_floors: BTreeMap<PeerId, u32>,
    /// The aggregators that the operator has chosen.
    pub aggregators: AggregatorChoice,
    /// The participant floor that this server enforces, whatever the others do.
    pub own_floor: u32,
    /// The number of counted clients in `ZIPNET_ALLOWED_CLIENTS`, if that is set.
    pub listed_clients: Option<u32>,
    /// How many listed clients `ZIPNET_MAX_ABSENT` allows to be absent, if that is set.
    pub max_absent: Option<u32>,
    /// The pending clients, and how the other servers' lists differ.
    pub admission: Admission,
    /// The clients that are kept out of rounds.
    pub exclusions: Exclusions,
    /// The current round.
    pub round: RoundView,
    /// The last round, if it was abandoned.
    pub abandoned: Option<OpenRound>,
    /// How long rounds have stalled with no known cause.
    pub unexplained_for: Duration,
    /// The number of registered clients that missed a round: the lower count of the last two records.
    pub missed_clients: u32,
    /// Which of the latest rounds were spoiled or saturated.
    pub damage: RecentDamage,
    /// The newest finalized rounds, oldest first.
    pub records: Vec<RecordView>,
    /// The known peers that have a server allow-list, if this server has none.
    pub with_server_list: BTreeSet<PeerId>,
    /// The known peers that have a client allow-list, if this server has none.
    pub with_client_list: BTreeSet<PeerId>,
}

/// Raft's leader and membership, as one server sees them.
#[derive(Clone, Debug, Default)]
pub struct ConsensusView {
    /// The leader, if this server knows one.
    pub leader: Option<PeerId>,
    /// Whether this server has just heard from that leader or, if it leads, from a majority.
    pub is_leader_active: bool,
    /// Whether this server is a follower that has missed several of the leader's heartbeats.
    pub leader_is_silent: bool,
    /// Whether the leader has named other voters, from an entry that this server has not received yet.
    pub voters_are_outdated: bool,
    /// The servers whose vote counts.
    pub voters: BTreeSet<PeerId>,
    /// The servers that receive the log without a vote.
    pub learners: BTreeSet<PeerId>,
    /// The voters that run on another disk than the one that holds their vote, and so cannot cast it.
    pub old_disks: BTreeSet<PeerId>,
    /// Whether no membership change is in progress.
    pub is_settled: bool,
    /// Whether the committed membership gives a vote to this server's disk, and to no other disk of this server.
    pub has_vote: bool,
    /// How many voters the first round waits for.
    pub first_voters: u32,
    /// The voters whose latency to this server is too high for either of the two to lead.
    pub slow_voters: BTreeSet<PeerId>,
    /// On the leader: the linked servers that lack log entries which they have acknowledged.
    pub restored: BTreeSet<PeerId>,
    /// The voters that got their vote a moment ago, and have had no time to register.
    pub new_voters: BTreeSet<PeerId>,
    /// The pairs of voters that have been unable to reach each other for some time, the lower id first.
    pub cut_links: BTreeSet<(PeerId, PeerId)>,
}

/// The aggregators that a server's operator has chosen.
#[derive(Clone, Debug, Default)]
pub struct AggregatorChoice {
    /// The first entry of `ZIPNET_AGGREGATOR`.
    pub configured: Option<PeerId>,
    /// All its entries, if there are several.
    pub listed: Vec<PeerId>,
    /// The entries that may take over. Empty while the operator has approved an aggregator outside the list.
    pub standbys: Vec<PeerId>,
    /// The choice in force: that of `zipnet approve`, or else that of `ZIPNET_AGGREGATOR`.
    pub appointed: Option<PeerId>,
    /// Whether the server signs no header that names the log's aggregator.
    pub rejects_current: bool,
}

/// What a server knows about changes to the client lists that are under way.
#[derive(Clone, Debug, Default)]
pub struct Admission {
    /// Each pending client, and whether it was in the newest aggregate.
    pub pending: BTreeMap<PeerId, bool>,
    /// Each client that the list marks as accepted, and whether it counts by now.
    pub accepted: BTreeMap<PeerId, bool>,
    /// What the newest aggregate lacked, if it had too few counted clients.
    pub shortfall: Option<Shortfall>,
    /// The other servers that exclude from the open round a client that this server counts.
    pub excluding: Vec<PeerId>,
    /// The other active servers whose participant floor differs from this server's, with that floor.
    pub other_floors: Vec<(PeerId, u32)>,
}

/// The clients that servers keep out of rounds, or should.
#[derive(Clone, Debug, Default)]
pub struct Exclusions {
    /// How many clients one server may exclude.
    pub quota: usize,
    /// How much of its quota this server uses. A withdrawn refusal counts until its client may register again.
    pub quota_used: usize,
    /// The clients that each server refuses. Servers that refuse none are left out.
    pub refusals: BTreeMap<PeerId, BTreeSet<PeerId>>,
    /// The clients that this server's operator refuses and that are still registered.
    pub pending: BTreeSet<PeerId>,
    /// The number of registered clients without valid evidence, if this server cannot exclude them all.
    pub unattested: Option<u32>,
    /// The number of registered clients that are not on the allow-list, if this server cannot exclude them all.
    pub unlisted: Option<u32>,
}

impl ServerView {
    /// The servers that are not retired, possibly with duplicates.
    pub(super) fn members(&self) -> impl Iterator<Item = PeerId> {
        let listed = self.servers.keys().filter(|server| self.is_listed(server));
        self.consensus.voters.iter().chain(&self.consensus.learners).chain(listed).copied()
    }

    fn is_listed(&self, server: &PeerId) -> bool {
        self.servers.get(server).is_some_and(|state| *state != ServerState::Retired)
    }

    /// This server's own state in the log.
    #[must_use]
    pub fn own_state(&self) -> Option<ServerState> {
        self.servers.get(&self.common.me).copied()
    }

    /// Whether this voter's vote can be cast, as far as this server knows.
    #[must_use]
    pub fn can_vote(&self, voter: &PeerId) -> bool {
        self.reaches(voter) && !self.consensus.old_disks.contains(voter)
    }

    /// The input for [`crate::committee::members::may_retire`].
    #[must_use]
    pub fn removal(&self, target: PeerId, dead: bool) -> Removal {
        let voters = self.consensus.voters.clone();
        let is_alive = |peer: &&PeerId| self.can_vote(peer) || (**peer == target && self.reaches(peer));
        let alive = voters.iter().chain([&target]).filter(is_alive).copied().collect();
        Removal { voters, alive, asked: self.common.me, target, listed: self.is_listed(&target), dead }
    }

    /// Whether a peer is this server or is linked with it.
    pub(super) fn reaches(&self, peer: &PeerId) -> bool {
        *peer == self.common.me || self.linked.contains(peer)
    }

    /// The diagnosis of restored servers, if there are any. It is a cause while rounds stall, and otherwise a note.
    pub(super) fn restored_server(&self) -> Option<Cause> {
        let restored = &self.consensus.restored;
        (!restored.is_empty()).then(|| Cause::RestoredServer(restored.iter().copied().collect()))
    }

    /// Whether the voters that still have their disks can never be a majority again.
    pub(super) fn is_majority_lost(&self) -> bool {
        let ConsensusView { leader, voters, old_disks, .. } = &self.consensus;
        // A server without a vote has no election timeout, so it keeps naming a leader that has stepped down.
        (leader.is_none() || self.common.progress.is_stalled())
            && is_majority_lost(voters.len(), old_disks.len())
            && !self.is_catching_up()
    }

    /// Whether this server has no vote, and still receives the entries that name today's voters. Heartbeats alone do not
    /// show that, because a leader that has lost its majority keeps sending them.
    pub(super) fn is_catching_up(&self) -> bool {
        let ConsensusView { voters_are_outdated, leader_is_silent, voters, old_disks, .. } = &self.consensus;
        let me = &self.common.me;
        *voters_are_outdated && !leader_is_silent && (old_disks.contains(me) || !voters.contains(me))
    }
}
