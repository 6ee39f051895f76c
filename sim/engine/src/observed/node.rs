//! What one node has reported about itself.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use litemap::LiteMap;
use zipnet_core::machine::{Outcome, RequestId};
use zipnet_core::types::id::{Digest, GroupId, PeerId, StoreId};
use zipnet_core::types::time::Time;
use zipnet_facts::Fact;
use zipnet_scenarios_format::node::Role;

use super::log::NodeLog;
use crate::site::Started;
use crate::site::cast::Member;

#[derive(Debug)]
pub(crate) struct ObservedNode {
    home: usize,
    role: Role,
    is_up: bool,
    /// Which of its processes this is, counted from one.
    process: u64,
    /// The identity of the latest process.
    peer: PeerId,
    /// The group of the latest process, as far as it is known beforehand; servers only.
    group: Option<GroupId>,
    /// Its reports about rounds then prove nothing.
    is_byzantine: bool,
    /// The latest process started after the node's retirement notice.
    had_retired: bool,
    /// Its disk, as consensus knows it; `None` while that is lost, or before it was first used.
    store: Option<StoreId>,
    leadership: Option<Leadership>,
    /// The last membership that was applied.
    members: Option<Members>,
    /// The voters of all its memberships, also before a restart.
    voters_seen: BTreeSet<PeerId>,
    /// By operator: the servers in the last statement that the node has accepted and stored.
    statements: LiteMap<PeerId, Vec<PeerId>>,
    log: NodeLog,
    /// The outcomes of messages, by process and request ID.
    outcomes: BTreeMap<(u64, RequestId), Outcome>,
    /// How many of these messages ended in the queue.
    unsent: u64,
    /// The rounds that this node has seen open but not end, with their opening times.
    open_rounds: BTreeMap<Digest, Time>,
    shortest_round: Option<Duration>,
    longest_round: Option<Duration>,
}

/// Who leads, as the latest process of a server reports it. A later term compares as greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Leadership {
    pub(crate) term: u64,
    pub(crate) leader: Option<PeerId>,
    is_local: bool,
}

/// A Raft membership.
#[derive(Clone, Debug)]
pub(crate) struct Members {
    /// Each voter with the ID of its disk.
    pub(crate) voters: Vec<(PeerId, StoreId)>,
    /// Whether a membership change is in progress.
    pub(crate) is_joint: bool,
}

impl Members {
    pub(crate) fn has_voter(&self, peer: PeerId) -> bool {
        self.voters.iter().any(|(voter, _)| *voter == peer)
    }
}

impl ObservedNode {
    pub(super) fn new(member: &Member) -> Self {
        Self {
            home: member.home,
            role: member.role,
            is_up: false,
            process: 0,
            peer: member.peer,
            group: None,
            is_byzantine: false,
            had_retired: false,
            store: None,
            leadership: None,
            members: None,
            voters_seen: BTreeSet::new(),
            statements: LiteMap::new(),
            log: NodeLog::default(),
            outcomes: BTreeMap::new(),
            unsent: 0,
            open_rounds: BTreeMap::new(),
            shortest_round: None,
            longest_round: None,
        }
    }

    /// Which of its processes this is, counted from one.
    pub(crate) const fn process(&self) -> u64 {
        self.process
    }

    pub(crate) const fn has_ever_started(&self) -> bool {
        self.process > 0
    }

    pub(crate) const fn is_byzantine(&self) -> bool {
        self.is_byzantine
    }

    pub(crate) const fn has_finished_a_round(&self) -> bool {
        self.longest_round.is_some()
    }

    /// Whether the committee may refuse the node, because it announced its retirement or is Byzantine.
    pub(crate) const fn may_be_retired(&self) -> bool {
        self.had_retired || self.is_byzantine
    }

    pub(crate) const fn log(&self) -> &NodeLog {
        &self.log
    }

    pub(crate) const fn store(&self) -> Option<StoreId> {
        self.store
    }

    pub(crate) fn has_ever_seen_voter(&self, server: PeerId) -> bool {
        self.voters_seen.contains(&server)
    }

    pub(crate) const fn members(&self) -> Option<&Members> {
        self.members.as_ref()
    }

    pub(crate) const fn leadership(&self) -> Option<Leadership> {
        self.leadership
    }

    pub(crate) fn known_leader(&self) -> Option<PeerId> {
        self.leadership?.leader
    }

    /// Whether this node says that it leads.
    pub(crate) fn leads(&self) -> bool {
        self.is_up && self.leadership.is_some_and(|leadership| leadership.is_local)
    }

    /// The servers in the last statement of an operator that the node has stored.
    pub(crate) fn statement_of(&self, operator: &PeerId) -> Option<&Vec<PeerId>> {
        self.statements.get(operator)
    }

    /// The headers of the rounds that the node has seen open but not end.
    pub(crate) fn open_rounds(&self) -> impl Iterator<Item = &Digest> {
        self.open_rounds.keys()
    }

    pub(crate) const fn shortest_round(&self) -> Option<Duration> {
        self.shortest_round
    }

    pub(crate) const fn longest_round(&self) -> Option<Duration> {
        self.longest_round
    }

    /// The node's role and latest fact, such as `leader after round-opened`.
    pub(crate) fn situation(&self) -> String {
        let role = if self.leads() { "leader".to_owned() } else { self.role.to_string() };
        format!("{role} after {}", self.log.last_event())
    }

    /// The outcome of a message that was submitted to this process.
    pub(crate) fn outcome(&self, process: u64, request: RequestId) -> Option<Outcome> {
        self.outcomes.get(&(process, request)).copied()
    }

    /// How many of its messages have had this outcome.
    pub(crate) fn count_of(&self, outcome: Outcome) -> usize {
        self.outcomes.values().filter(|reported| **reported == outcome).count()
    }

    pub(super) fn outcome_count(&self) -> usize {
        self.outcomes.len()
    }

    pub(super) const fn unsent(&self) -> u64 {
        self.unsent
    }

    pub(crate) const fn home(&self) -> usize {
        self.home
    }

    pub(super) const fn role(&self) -> Role {
        self.role
    }

    pub(super) const fn peer(&self) -> PeerId {
        self.peer
    }

    pub(super) const fn group(&self) -> Option<GroupId> {
        self.group
    }

    pub(super) const fn log_mut(&mut self) -> &mut NodeLog {
        &mut self.log
    }

    pub(super) fn start(&mut self, peer: PeerId, started: Started, had_retired: bool) {
        if self.peer != peer || self.group != started.group {
            self.members = None;
        }
        self.peer = peer;
        self.group = started.group;
        self.is_byzantine = started.liar;
        self.had_retired = had_retired;

        self.is_up = true;
        self.process += 1;
        self.leadership = None;
        self.open_rounds.clear();
        self.log.begin_process();
    }

    pub(super) const fn end(&mut self) {
        self.is_up = false;
        self.leadership = None;
    }

    pub(super) fn lose_disk(&mut self) {
        self.store = None;
        self.members = None;
        self.statements.clear();
    }

    pub(super) const fn set_byzantine(&mut self, is_byzantine: bool) {
        self.is_byzantine = is_byzantine;
    }

    pub(super) fn forget_open_rounds(&mut self) {
        self.open_rounds.clear();
    }

    pub(super) fn apply(&mut self, now: Time, fact: &Fact) {
        match fact {
            Fact::StatementAccepted { operator, servers, .. } => {
                self.statements.insert(*operator, servers.clone());
            }
            Fact::Opened { store, .. } => self.store = Some(*store),
            Fact::LogYielded { .. } => self.members = None,
            Fact::Leader { leader, term, local, .. } => {
                self.leadership = Some(Leadership { term: *term, leader: *leader, is_local: *local });
            }
            Fact::MembersChanged { voters, stores, joint, .. } => {
                self.voters_seen.extend(voters);
                let voters = voters.iter().copied().zip(stores.iter().copied()).collect();
                self.members = Some(Members { voters, is_joint: *joint });
            }
            Fact::RoundOpened { header, .. } => {
                self.open_rounds.insert(*header, now);
            }
            Fact::RoundFinalized { end } | Fact::RoundApplied { end } => {
                let Some(opened_at) = self.open_rounds.remove(&end.header) else { return };
                let duration = now.since(opened_at);
                self.shortest_round =
                    Some(self.shortest_round.map_or(duration, |shortest| shortest.min(duration)));
                self.longest_round = self.longest_round.max(Some(duration));
            }
            Fact::RoundAbandoned { header, .. } => {
                self.open_rounds.remove(header);
            }
            Fact::Published { request, outcome, round } => {
                let earlier = self.outcomes.insert((self.process, *request), *outcome);
                let was_never_sent = *outcome == Outcome::Dropped && round.0 == 0;
                if earlier.is_none() && was_never_sent {
                    self.unsent += 1;
                }
            }
            _ => {}
        }
    }
}
