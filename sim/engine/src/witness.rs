//! The state of a run, reconstructed from the nodes' reports. It only observes, and never influences a node.

use core::time::Duration;
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use litemap::LiteMap;
use zipnet_core::machine::{Outcome, RequestId};
use zipnet_core::types::id::{Digest, GroupId, LogId, PeerId, Round, StoreId};
use zipnet_core::types::refused::Refused;
use zipnet_core::types::time::Time;
use zipnet_facts::{Fact, Farewell, Level, Refusal, RoundEnd};
use zipnet_scenarios_format::node::Role;
use zipnet_sim_world::util::count;

use crate::site::cast::{Cast, NodeId};
use crate::site::{Started, Told};

/// How many lines of each node's log are kept for failure reports.
const LINES_KEPT: usize = 64;

/// What is known of one node.
#[derive(Debug)]
pub(super) struct Known {
    home: usize,
    role: Role,
    /// Whether a process is running.
    up: bool,
    /// Which of its processes this is, counted from one.
    process: u64,
    /// The identity of the latest process.
    peer: PeerId,
    /// The group of the latest process, as far as it is known beforehand; servers only.
    group: Option<GroupId>,
    /// The node is Byzantine, so its reports about rounds prove nothing.
    liar: bool,
    /// The latest process started after the node's retirement notice.
    had_left: bool,
    /// Its disk, as consensus knows it; `None` while that is lost, or before it was first used.
    pub(super) store: Option<StoreId>,
    /// The leadership as the latest process reports it: the term, the leader, and whether that is this node.
    pub(super) leader: Option<(u64, Option<PeerId>, bool)>,
    /// The last membership that was applied.
    pub(super) members: Option<Members>,
    /// By operator: the servers in the last statement that the node has accepted and stored.
    pub(super) statements: LiteMap<PeerId, Vec<PeerId>>,
    /// By the `event` field: how many lines were printed.
    lines: BTreeMap<Cow<'static, str>, u64>,
    /// The values of `lines` at the latest start.
    lines_at_start: BTreeMap<Cow<'static, str>, u64>,
    /// The sequence number of the first line of each kind since the latest start.
    first: BTreeMap<Cow<'static, str>, u64>,
    /// The kind of the newest fact of the latest process.
    last: &'static str,
    /// The newest lines.
    kept: VecDeque<(Time, Told)>,
    /// The outcomes of messages, by process and request ID.
    published: BTreeMap<(u64, RequestId), Outcome>,
    /// How many of these messages ended in the queue.
    unsent: u64,
    /// The rounds that this node has seen open but not end, with their opening times.
    open: BTreeMap<Digest, Time>,
    /// The shortest and the longest round of this node.
    pub(super) shortest_round: Option<Duration>,
    pub(super) longest_round: Option<Duration>,
}

/// A Raft membership.
#[derive(Clone, Debug)]
pub(super) struct Members {
    /// Each voter with the ID of its disk.
    pub(super) voters: Vec<(PeerId, StoreId)>,
    /// Whether a membership change is in progress.
    pub(super) joint: bool,
}

/// A point in the run from which events can be counted.
#[derive(Clone, Debug, Default)]
pub(super) struct Mark {
    pub(super) seq: u64,
    pub(super) at: Time,
    lines: Vec<BTreeMap<Cow<'static, str>, u64>>,
    /// By deployment: how many rounds had been finalized.
    rounds: LiteMap<usize, usize>,
}

/// A round as it was first seen to open.
#[derive(Clone, Debug)]
pub(super) struct Opened {
    pub(super) seq: u64,
    pub(super) home: usize,
    pub(super) log: LogId,
    pub(super) round: Round,
    pub(super) header: Digest,
    roster: Vec<PeerId>,
}

/// A peer was refused.
#[derive(Clone, Debug)]
struct Rejection {
    seq: u64,
    peer: PeerId,
    reason: Cow<'static, str>,
}

/// The retirement of a server, as the log records it.
#[derive(Clone, Copy, Debug, Default)]
struct Retirement {
    /// When it was last reported.
    seq: u64,
    /// The server announced it itself.
    announced: bool,
}

/// What is counted over all nodes of a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Totals {
    pub(super) elections: u64,
    pub(super) opened: u64,
    pub(super) finalized: u64,
    pub(super) abandoned: u64,
    /// Messages that a client reported as landed.
    pub(super) landed: u64,
    /// Messages with any other outcome.
    pub(super) lost: u64,
    /// Those of them that ended in a client's queue.
    pub(super) unsent: u64,
}

/// Accumulates the reports of all nodes.
#[derive(Debug, Default)]
pub(super) struct Witness {
    nodes: Vec<Known>,
    /// The sequence number of the latest event.
    seq: u64,
    opened: Vec<Opened>,
    /// The index into `opened` of each header.
    headers: BTreeMap<Digest, usize>,
    /// By deployment: the newest header, until a node reports the end of its round.
    open: LiteMap<usize, Digest>,
    live: BTreeSet<Digest>,
    /// By deployment: the roster of the last header that became live.
    rosters: LiteMap<usize, Vec<PeerId>>,
    finalized: BTreeSet<(LogId, Round)>,
    /// By deployment: when rounds were finalized, oldest first.
    finalized_at: LiteMap<usize, Vec<Time>>,
    /// The most recently finalized round.
    last_round: Option<LastRound>,
    abandoned: BTreeSet<Digest>,
    abandoned_last: u64,
    elections: BTreeSet<(usize, Option<GroupId>, u64)>,
    /// The latest leader of each deployment.
    leaders: LiteMap<usize, PeerId>,
    leader_changed: u64,
    refused: Vec<Rejection>,
    /// Why a node has last refused a peer, or was refused by it, unless the two have linked since.
    unlinked: LiteMap<(NodeId, PeerId), Refusal>,
    /// Why a peer's attestation evidence was last rejected.
    pub(super) rejected_evidence: LiteMap<PeerId, String>,
    /// When each peer was last heard to depart, as a value of `seq`.
    goodbyes: LiteMap<PeerId, u64>,
    /// The servers that have announced their retirement or were retired.
    left: LiteMap<PeerId, Retirement>,
}

impl Witness {
    pub(super) fn new(cast: &Cast) -> Self {
        let known = |(_, member): (NodeId, &crate::site::cast::Member)| Known {
            home: member.home,
            role: member.role,
            up: false,
            process: 0,
            peer: member.peer,
            group: None,
            liar: false,
            had_left: false,
            store: None,
            leader: None,
            members: None,
            statements: LiteMap::new(),
            lines: BTreeMap::new(),
            lines_at_start: BTreeMap::new(),
            first: BTreeMap::new(),
            last: "start",
            kept: VecDeque::new(),
            published: BTreeMap::new(),
            unsent: 0,
            open: BTreeMap::new(),
            shortest_round: None,
            longest_round: None,
        };
        Self { nodes: cast.all().map(known).collect(), ..Self::default() }
    }

    /// Records that a process has started.
    pub(super) fn started(&mut self, node: NodeId, peer: PeerId, start: Started) {
        self.seq += 1;
        let known = &mut self.nodes[node];
        if known.peer != peer || known.group != start.group {
            known.members = None;
        }
        known.peer = peer;
        known.group = start.group;
        known.liar = start.liar;
        known.had_left = self.left.get(&peer).is_some_and(|left| left.announced);
        known.up = true;
        known.process += 1;
        known.leader = None;
        known.open.clear();
        known.first.clear();
        known.last = "start";
        known.lines_at_start.clone_from(&known.lines);
    }

    /// Records that a process has ended.
    pub(super) fn ended(&mut self, node: NodeId) {
        self.seq += 1;
        let known = &mut self.nodes[node];
        known.up = false;
        known.leader = None;
    }

    /// Whether a server has announced its retirement.
    pub(super) fn has_left(&self, node: NodeId) -> bool {
        self.left.get(&self.of(node).peer).is_some_and(|left| left.announced)
    }

    /// Whether a server has announced its retirement, or was declared dead.
    pub(super) fn is_retired(&self, node: NodeId) -> bool {
        self.left.contains_key(&self.of(node).peer)
    }

    /// The identities of all retired servers.
    pub(super) fn retired(&self) -> impl Iterator<Item = PeerId> {
        self.left.keys().copied()
    }

    /// Records that a disk was wiped.
    pub(super) fn disk_lost(&mut self, node: NodeId) {
        self.seq += 1;
        let known = &mut self.nodes[node];
        known.store = None;
        known.members = None;
        known.statements.clear();
    }

    /// Records whether the node is Byzantine from this point on.
    pub(super) fn lies(&mut self, node: NodeId, liar: bool) {
        self.nodes[node].liar = liar;
    }

    /// Marks the current point in the run.
    pub(super) fn mark(&self, now: Time) -> Mark {
        let lines = self.nodes.iter().map(|known| known.lines.clone()).collect();
        let rounds = self.finalized_at.iter().map(|(home, times)| (*home, times.len())).collect();
        Mark { seq: self.seq, at: now, lines, rounds }
    }

    pub(super) fn of(&self, node: NodeId) -> &Known {
        self.nodes.get(node).expect("every node is known from the beginning")
    }

    /// Lines with this `event` that a node printed since a moment.
    pub(super) fn lines_since(&self, node: NodeId, name: &str, mark: &Mark) -> u64 {
        let before = mark.lines.get(node).and_then(|lines| lines.get(name)).copied().unwrap_or(0);
        self.of(node).lines_in_all(name).saturating_sub(before)
    }

    /// How many rounds of a node's deployment were finalized for the first time since a moment.
    pub(super) fn rounds_since(&self, node: NodeId, mark: &Mark) -> u64 {
        let home = self.of(node).home;
        count(self.finalized_at(home).len() - mark.rounds.get(&home).copied().unwrap_or(0))
    }

    /// Whether any node, including the peer itself, has refused this peer for a matching reason since `mark`.
    pub(super) fn refused_since(&self, peer: PeerId, mark: &Mark, is_reason: impl Fn(&str) -> bool) -> bool {
        let mut newer = self.refused.iter().rev().take_while(|one| one.seq > mark.seq);
        newer.any(|one| one.peer == peer && is_reason(&one.reason))
    }

    /// Whether a node has heard this peer say goodbye since a moment.
    pub(super) fn said_goodbye_since(&self, peer: PeerId, mark: &Mark) -> bool {
        self.goodbyes.get(&peer).is_some_and(|seq| *seq > mark.seq)
    }

    /// Whether the log has recorded this server's retirement since `mark`.
    pub(super) fn left_since(&self, peer: PeerId, mark: &Mark) -> bool {
        self.left.get(&peer).is_some_and(|left| left.seq > mark.seq)
    }

    /// The roster of the last live header of a deployment.
    pub(super) fn roster(&self, home: usize) -> &[PeerId] {
        self.rosters.get(&home).map_or(&[], Vec::as_slice)
    }

    /// When rounds of a deployment were finalized.
    pub(super) fn finalized_at(&self, home: usize) -> &[Time] {
        self.finalized_at.get(&home).map_or(&[], Vec::as_slice)
    }

    /// When a round was finalized anywhere for the last time.
    pub(super) fn last_finalized(&self) -> Option<Time> {
        self.last_round.map(|last| last.at)
    }

    /// Why a node has no link with some of its peers.
    pub(super) fn refusals(&self, node: NodeId) -> impl Iterator<Item = (PeerId, Refusal)> {
        self.unlinked.iter().filter(move |(pair, _)| pair.0 == node).map(|(pair, reason)| (pair.1, *reason))
    }

    /// The most recently finalized round.
    pub(super) const fn last_round(&self) -> Option<LastRound> {
        self.last_round
    }

    /// Rounds in the order in which they were first seen to open, from the given one on.
    pub(super) fn opened_from(&self, first: usize) -> &[Opened] {
        self.opened.get(first..).unwrap_or_default()
    }

    /// The sequence number of the last abandonment of a round, or zero.
    pub(super) const fn abandoned_last(&self) -> u64 {
        self.abandoned_last
    }

    /// The sequence number of the last leader change, or zero.
    pub(super) const fn leader_changed(&self) -> u64 {
        self.leader_changed
    }

    /// The number of rounds so far, if there was one and none is open.
    pub(super) fn pause(&self) -> Option<usize> {
        (self.open.is_empty() && !self.opened.is_empty()).then_some(self.opened.len())
    }

    /// Counts over all nodes.
    pub(super) fn totals(&self) -> Totals {
        let outcomes: usize = self.nodes.iter().map(|known| known.published.len()).sum();
        let landed = self.nodes.iter().map(|known| known.count_of(Outcome::Landed)).sum();
        Totals {
            landed: count(landed),
            lost: count(outcomes - landed),
            unsent: self.nodes.iter().map(|known| known.unsent).sum(),
            elections: count(self.elections.len()),
            opened: count(self.opened.len()),
            finalized: count(self.finalized.len()),
            abandoned: count(self.abandoned.len()),
        }
    }

    /// Records a node's report.
    pub(super) fn told(&mut self, node: NodeId, now: Time, told: Told) {
        self.seq += 1;
        let seq = self.seq;
        let known = &mut self.nodes[node];
        if let Some(name) = told.name() {
            *known.lines.entry(name.clone()).or_default() += 1;
            known.first.entry(name).or_insert(seq);
        }
        if told.fact().is_some_and(|fact| fact.level() == Level::Trace) {
            // Reports of writes and applied entries matter only to the property checkers.
            return;
        }
        if let Some(fact) = told.fact() {
            known.last = fact.name();
            self.fold(node, now, fact);
        }
        let known = &mut self.nodes[node];
        if known.kept.len() == LINES_KEPT {
            known.kept.pop_front();
        }
        known.kept.push_back((now, told));
    }

    fn fold(&mut self, node: NodeId, now: Time, fact: &Fact) {
        let seq = self.seq;
        let known = &mut self.nodes[node];
        let (home, own, group, process) = (known.home, known.peer, known.group, known.process);
        let about = |peer: PeerId, reason: &'static str| Rejection { seq, peer, reason: reason.into() };
        match fact {
            Fact::StatementAccepted { operator, servers, .. } => {
                known.statements.insert(*operator, servers.clone());
            }
            // Most replayed facts were already reported, and replaying takes no measurable time.
            Fact::ReadAgain { again } => {
                if matches!(
                    **again,
                    Fact::RoundOpened { .. }
                        | Fact::RoundLive { .. }
                        | Fact::RoundFinalized { .. }
                        | Fact::RoundApplied { .. }
                        | Fact::RoundAbandoned { .. }
                ) {
                    self.fold(node, now, again);
                }
                self.nodes[node].open.clear();
            }
            Fact::Opened { store, .. } => known.store = Some(*store),
            Fact::LogYielded { .. } => known.members = None,
            Fact::Leader { leader, term, local, .. } => {
                known.leader = Some((*term, *leader, *local));
                if *local {
                    self.elections.insert((home, group, *term));
                    let before = self.leaders.insert(home, own);
                    if before.is_some_and(|before| before != own) {
                        self.leader_changed = seq;
                    }
                }
            }
            Fact::MembersChanged { voters, stores, joint, .. } => {
                let voters = voters.iter().copied().zip(stores.iter().copied()).collect();
                known.members = Some(Members { voters, joint: *joint });
            }
            Fact::RoundOpened { log, round, header, servers, .. } => {
                known.open.insert(*header, now);
                if !self.headers.contains_key(header) {
                    self.headers.insert(*header, self.opened.len());
                    self.open.insert(home, *header);
                    let (log, round, roster) = (*log, *round, servers.clone());
                    self.opened.push(Opened { seq, home, log, round, header: *header, roster });
                }
            }
            Fact::RoundLive { header, .. } => {
                let opened = self.headers.get(header).and_then(|place| self.opened.get(*place));
                if let Some(opened) = opened
                    && self.live.insert(*header)
                {
                    self.rosters.insert(opened.home, opened.roster.clone());
                }
            }
            Fact::RoundFinalized { end: RoundEnd { log, round, header, participants, .. } }
            | Fact::RoundApplied { end: RoundEnd { log, round, header, participants, .. } } => {
                self.open.retain(|_, open| open != header);
                if let Some(opened) = known.open.remove(header) {
                    known.shortest_round = known.shortest_round.into_iter().chain([now.since(opened)]).min();
                    known.longest_round = known.longest_round.max(Some(now.since(opened)));
                }
                if !known.liar && self.finalized.insert((*log, *round)) {
                    self.finalized_at.entry(home).or_default().push(now);
                    let this =
                        LastRound { round: *round, at: now, participants: *participants, abandoned_since: 0 };
                    self.last_round = self.last_round.filter(|last| last.at > now).or(Some(this));
                }
            }
            Fact::RoundAbandoned { header, .. } => {
                known.open.remove(header);
                self.open.retain(|_, open| open != header);
                if self.abandoned.insert(*header) {
                    self.abandoned_last = seq;
                    self.last_round.iter_mut().for_each(|last| last.abandoned_since += 1);
                }
            }
            Fact::Published { request, outcome, round } => {
                let is_new = known.published.insert((process, *request), *outcome).is_none();
                known.unsent += u64::from(is_new && *outcome == Outcome::Dropped && round.0 == 0);
            }
            Fact::Linked { peer, .. } => drop(self.unlinked.remove(&(node, *peer))),
            Fact::PeerRefused { peer, reason } => {
                self.unlinked.insert((node, *peer), *reason);
                self.refused.push(about(*peer, reason.name()));
            }
            Fact::EvidenceRejected { peer, reason, .. } => {
                self.rejected_evidence.insert(*peer, reason.to_string());
                self.refused.push(Rejection { seq, peer: *peer, reason: reason.clone() });
            }
            Fact::RefusedByPeer { peer, reason } => {
                self.unlinked.insert((node, *peer), *reason);
                self.refused.push(about(own, reason.name()));
            }
            Fact::HeaderUntrusted { reason, .. } => self.refused.push(about(own, reason.name())),
            Fact::HeaderDeclined { reason, .. } => {
                let leader = known.leader.and_then(|(_, leader, _)| leader);
                self.refused
                    .extend([Some(own), leader].into_iter().flatten().map(|peer| about(peer, reason.name())));
            }
            // The refusal concerns the aggregator that signed the aggregate, not the server that proposed it.
            Fact::Refused { kind, reason, from: None } if kind == "submit-aggregate" => {
                let aggregators =
                    self.nodes.iter().filter(|known| known.home == home && known.role == Role::Aggregator);
                self.refused.extend(aggregators.map(|known| about(known.peer, reason.name())));
            }
            Fact::Refused { reason, from: Some(from), .. } => self.refused.push(about(*from, reason.name())),
            Fact::ClientBarred { from } => self.refused.push(about(*from, Refused::Barred.name())),
            Fact::Unlinked { peer, reason: Some(Farewell::Departing), .. }
            | Fact::ServerDeparted { server: peer } => {
                self.goodbyes.insert(*peer, seq);
            }
            Fact::ServerLeaving { server } => {
                self.goodbyes.insert(*server, seq);
                self.left.insert(*server, Retirement { seq, announced: true });
            }
            Fact::ServerRetired { server, .. } => self.left.entry(*server).or_default().seq = seq,
            _ => {}
        }
    }
}

/// The round that was finalized last.
#[derive(Clone, Copy, Debug)]
pub(super) struct LastRound {
    pub(super) round: Round,
    pub(super) at: Time,
    pub(super) participants: u32,
    pub(super) abandoned_since: u64,
}

impl Known {
    /// Whether the committee may refuse the node, because it announced its retirement or is Byzantine.
    pub(super) const fn may_be_retired(&self) -> bool {
        self.had_left || self.liar
    }

    /// Whether the node's reports prove nothing.
    pub(super) const fn is_byzantine(&self) -> bool {
        self.liar
    }

    /// The headers of the rounds that the node has seen open but not end.
    pub(super) fn open_rounds(&self) -> impl Iterator<Item = &Digest> {
        self.open.keys()
    }

    /// The node's role and latest fact, such as `leader after round-opened`.
    pub(super) fn situation(&self) -> String {
        let role = if self.leads() { "leader".to_owned() } else { self.role.to_string() };
        format!("{role} after {}", self.last)
    }

    /// Lines with this `event` in the whole run.
    pub(super) fn lines_in_all(&self, name: &str) -> u64 {
        self.lines.get(name).copied().unwrap_or(0)
    }

    /// Lines with this `event` since the latest start.
    pub(super) fn lines_since_start(&self, name: &str) -> u64 {
        let before = self.lines_at_start.get(name).copied().unwrap_or(0);
        self.lines_in_all(name).saturating_sub(before)
    }

    /// The sequence number of the first line with this `event` since the latest start.
    pub(super) fn first(&self, name: &str) -> Option<u64> {
        self.first.get(name).copied()
    }

    /// The newest lines, oldest first.
    pub(super) fn newest_lines(&self, count: usize) -> impl Iterator<Item = String> {
        self.kept.iter().skip(self.kept.len().saturating_sub(count)).map(|(at, told)| {
            let millis = at.0 / 1_000_000;
            format!("{}.{:03} {}", millis / 1_000, millis % 1_000, told.text())
        })
    }

    /// Whether this node says that it leads.
    pub(super) fn leads(&self) -> bool {
        self.up && self.leader.is_some_and(|(_, _, me)| me)
    }

    /// Which of its processes this is.
    pub(super) const fn process(&self) -> u64 {
        self.process
    }

    /// How many of its messages have had this outcome.
    pub(super) fn count_of(&self, outcome: Outcome) -> usize {
        self.published.values().filter(|it| **it == outcome).count()
    }

    /// The outcome of a message that was submitted to this process.
    pub(super) fn outcome(&self, process: u64, request: RequestId) -> Option<Outcome> {
        self.published.get(&(process, request)).copied()
    }
}

#[cfg(test)]
mod tests {

    use zipnet_sim_world::random::Random;

    use super::*;

    const SECOND: u64 = 1_000_000_000;

    /// Two servers, an aggregator and a client, all up.
    fn witness() -> Witness {
        let text = "schema = 1\ntitle = \"A cast\"\nprose = \"Four nodes.\"\n[topology]\nservers = 2\nfirst_voters = 2\naggregators = 1\n\
                    clients = 1\n[[step]]\nid = \"wait\"\nsay = \"Time passes.\"\n[[step.do]]\nwait = { for = \"1s\" }\n";
        let scenario = zipnet_scenarios_format::read("t.toml", text).expect("a scenario");
        let cast = Cast::new(&scenario, Random::new(1));
        let mut witness = Witness::new(&cast);
        for node in 0..cast.len() {
            start(&mut witness, node);
        }
        witness
    }

    fn start(witness: &mut Witness, node: NodeId) {
        let group = Some(GroupId([1; 32])).filter(|_| node < 2);
        witness.started(node, peer(node), Started { group, liar: false });
    }

    fn peer(node: NodeId) -> PeerId {
        PeerId([u8::try_from(node).expect("a few nodes"); 32])
    }

    fn tell(witness: &mut Witness, node: NodeId, second: u64, fact: Fact) {
        witness.told(node, Time(second * SECOND), Told::Fact(fact));
    }

    fn opened(round: u64) -> Fact {
        Fact::RoundOpened {
            log: LogId([9; 32]),
            round: Round(round),
            index: round,
            header: Digest([u8::try_from(round).expect("a few rounds"); 32]),
            servers: vec![peer(0), peer(1)],
            clients: 3,
            min_participants: 2,
            aggregator: peer(2),
        }
    }

    fn finalized(round: u64) -> Fact {
        Fact::RoundFinalized {
            end: RoundEnd {
                log: LogId([9; 32]),
                round: Round(round),
                index: round,
                term: Some(1),
                header: Digest([u8::try_from(round).expect("a few rounds"); 32]),
                record: Digest::default(),
                previous: Digest::default(),
                participants: 3,
                servers: vec![peer(0), peer(1)],
                signed: vec![peer(0), peer(1)],
                partials: vec![peer(0), peer(1)],
            },
        }
    }

    fn booting() -> Fact {
        Fact::Booting { role: Role::Server }
    }

    #[test]
    fn lines_are_counted_since_a_mark_a_start_and_ever() {
        let mut witness = witness();
        tell(&mut witness, 0, 1, booting());
        let mark = witness.mark(Time(SECOND));
        tell(&mut witness, 0, 2, booting());
        // A line of another build has a name that this one may not know, and a panic has none.
        let text = "what it says".to_owned();
        let line = |event: Option<&str>| Told::Line {
            event: event.map(str::to_owned),
            text: text.clone(),
            fact: None,
        };
        witness.told(0, Time(2 * SECOND), line(Some("booting")));
        witness.told(0, Time(2 * SECOND), line(None));
        assert_eq!(witness.of(0).newest_lines(1).collect::<Vec<_>>(), ["2.000 what it says"]);
        start(&mut witness, 0);
        assert_eq!(witness.lines_since(0, "booting", &mark), 2);
        assert_eq!(witness.of(0).lines_in_all("booting"), 3);
        assert_eq!(witness.of(0).lines_since_start("booting"), 0);
        assert_eq!(witness.of(0).first("booting"), None);
    }

    #[test]
    fn a_round_counts_once_however_many_servers_finish_it() {
        let mut witness = witness();
        for (node, second) in [(0, 0), (1, 1)] {
            tell(&mut witness, node, second, opened(1));
            tell(&mut witness, node, second + 2, finalized(1));
        }
        let expected = Totals { opened: 1, finalized: 1, ..Totals::default() };
        assert_eq!(witness.totals(), expected);
        assert_eq!(witness.finalized_at(0), [Time(2 * SECOND)]);
        assert_eq!(witness.of(0).longest_round, Some(Duration::from_secs(2)));
    }

    #[test]
    fn what_is_read_again_counts_if_nobody_told_it_and_takes_no_time() {
        let mut witness = witness();
        for fact in [opened(1), finalized(1)] {
            tell(&mut witness, 0, 1, Fact::ReadAgain { again: Box::new(fact) });
        }
        tell(&mut witness, 1, 9, Fact::ReadAgain { again: Box::new(finalized(1)) });
        assert_eq!(witness.totals().finalized, 1);
        assert_eq!(witness.finalized_at(0), [Time(SECOND)]);
        assert_eq!(witness.of(0).longest_round, None);
    }

    #[test]
    fn a_pause_lasts_from_the_first_report_of_an_end_to_the_next_round() {
        let mut witness = witness();
        for (node, fact, pause) in [
            (0, booting(), None),
            (0, opened(1), None),
            (0, finalized(1), Some(1)),
            // This server lags behind.
            (1, opened(1), Some(1)),
            (0, opened(2), None),
            (1, finalized(1), None),
            (0, finalized(2), Some(2)),
        ] {
            tell(&mut witness, node, 1, fact);
            assert_eq!(witness.pause(), pause);
        }
    }

    #[test]
    fn a_round_of_a_liar_does_not_count() {
        let mut witness = witness();
        witness.lies(0, true);
        tell(&mut witness, 0, 1, finalized(1));
        assert_eq!(witness.last_finalized(), None);
        tell(&mut witness, 1, 2, finalized(1));
        assert_eq!(witness.last_finalized(), Some(Time(2 * SECOND)));
    }

    #[test]
    fn the_roster_is_that_of_the_last_live_header() {
        let mut witness = witness();
        tell(&mut witness, 0, 1, opened(1));
        assert_eq!(witness.roster(0), []);
        let header = Digest([1; 32]);
        tell(&mut witness, 0, 1, Fact::RoundLive { round: Round(1), header, refused: 0 });
        assert_eq!(witness.roster(0), [peer(0), peer(1)]);
    }

    #[test]
    fn the_refused_are_known_by_whoever_tells_it() {
        let mut witness = witness();
        let mark = witness.mark(Time(0));
        let refused = |witness: &Witness, node, reason: &str| {
            witness.refused_since(peer(node), &mark, |found| found == reason)
        };
        tell(&mut witness, 0, 1, Fact::PeerRefused { peer: peer(1), reason: Refusal::GroupProof });
        assert!(refused(&witness, 1, "group-proof") && !refused(&witness, 0, "group-proof"));
        tell(&mut witness, 0, 2, Fact::RefusedByPeer { peer: peer(1), reason: Refusal::Parameters });
        assert!(refused(&witness, 0, "parameters"));
        let fact = Fact::Refused { kind: "submit-aggregate".into(), reason: Refused::BelowFloor, from: None };
        tell(&mut witness, 0, 3, fact);
        assert!(refused(&witness, 2, "below-floor") && !refused(&witness, 1, "below-floor"));
    }

    #[test]
    fn a_leader_is_who_says_so_while_it_is_up() {
        let mut witness = witness();
        for node in [0, 1] {
            let store = Some(StoreId(1));
            tell(
                &mut witness,
                node,
                1,
                Fact::Leader { leader: Some(peer(0)), store, term: 3, local: node == 0 },
            );
        }
        assert!(witness.of(0).leads() && !witness.of(1).leads());
        witness.ended(0);
        assert!(!witness.of(0).leads());
    }

    #[test]
    fn a_goodbye_is_heard_by_others() {
        let mut witness = witness();
        let mark = witness.mark(Time(0));
        let role = Role::Server;
        tell(&mut witness, 0, 1, Fact::Unlinked { peer: peer(1), role, reason: None });
        assert!(!witness.said_goodbye_since(peer(1), &mark));
        let reason = Some(Farewell::Departing);
        tell(&mut witness, 0, 1, Fact::Unlinked { peer: peer(1), role, reason });
        assert!(witness.said_goodbye_since(peer(1), &mark) && !witness.left_since(peer(1), &mark));
        tell(&mut witness, 0, 1, Fact::ServerRetired { server: peer(1), forced: true });
        assert!(witness.left_since(peer(1), &mark));
    }

    #[test]
    fn the_fate_of_a_message_is_told_by_the_process_that_took_it() {
        let mut witness = witness();
        let published = |outcome| Fact::Published { request: RequestId(1), outcome, round: Round(7) };
        let first = witness.of(3).process();
        tell(&mut witness, 3, 1, published(Outcome::Landed));
        start(&mut witness, 3);
        assert_eq!(witness.of(3).outcome(witness.of(3).process(), RequestId(1)), None);
        tell(&mut witness, 3, 2, published(Outcome::Collided));
        assert_eq!(witness.of(3).outcome(first, RequestId(1)), Some(Outcome::Landed));
    }

    #[test]
    fn votes_are_those_of_disks() {
        let mut witness = witness();
        let voters = vec![peer(0), peer(1)];
        let stores = vec![StoreId(4), StoreId(5)];
        tell(
            &mut witness,
            0,
            1,
            Fact::MembersChanged { index: 3, voters, stores, learners: Vec::new(), joint: false },
        );
        let members = witness.of(0).members.as_ref().expect("they were told");
        assert_eq!(members.voters, [(peer(0), StoreId(4)), (peer(1), StoreId(5))]);
        witness.disk_lost(0);
        assert!(witness.of(0).members.is_none());
    }
}
