//! The state of a run, reconstructed from the nodes' reports. It only observes, and never influences a node.

use std::collections::BTreeSet;

use litemap::LiteMap;
use zipnet_core::machine::Outcome;
use zipnet_core::types::id::{GroupId, PeerId};
use zipnet_core::types::refused::Refused;
use zipnet_core::types::time::Time;
use zipnet_facts::{Fact, Farewell, Level, Stall};
use zipnet_scenarios_format::node::Role;
use zipnet_scenarios_format::words::Since;
use zipnet_sim_world::util::count;

use self::log::LineCounts;
pub(crate) use self::node::{Members, ObservedNode};
use self::refusals::Refusals;
pub(crate) use self::rounds::LastRound;
use self::rounds::Rounds;
use self::series::CodedSeries;
use crate::site::cast::{Cast, NodeId};
use crate::site::{NodeReport, Started};

mod log;
mod node;
mod refusals;
mod rounds;
mod series;

/// Accumulates the reports of all nodes.
#[derive(Debug, Default)]
pub(crate) struct ObservedState {
    nodes: Vec<ObservedNode>,
    /// The sequence number of the latest event.
    sequence: u64,
    rounds: Rounds,
    series: CodedSeries,
    refusals: Refusals,
    /// The stall causes that nodes have logged, oldest first.
    stall_causes: Vec<LoggedCause>,
    /// The deployment, group and term of each election that a server has won.
    elections: BTreeSet<(usize, Option<GroupId>, u64)>,
    /// The latest leader of each deployment.
    leaders: LiteMap<usize, PeerId>,
    /// The sequence number of the last change of a leader, or zero.
    last_leader_change: u64,
    /// The sequence number at which each peer's departure was last reported.
    departures: LiteMap<PeerId, u64>,
    /// The servers that have announced their retirement or were retired.
    retirements: LiteMap<PeerId, Retirement>,
}

/// A point in the run from which events can be counted.
#[derive(Clone, Debug, Default)]
pub(crate) struct Mark {
    sequence: u64,
    at: Time,
    /// By node: its log lines so far.
    lines: Vec<LineCounts>,
    /// By deployment: how many rounds had been finalized.
    rounds: LiteMap<usize, usize>,
}

/// A cause in a node's `stalled` line.
#[derive(Debug)]
pub(crate) struct LoggedCause {
    pub(crate) at: Time,
    pub(crate) node: NodeId,
    pub(crate) stall: Stall,
}

/// The retirement of a server, as the log records it.
#[derive(Clone, Copy, Debug, Default)]
struct Retirement {
    /// The sequence number of its last report.
    sequence: u64,
    /// The server announced it itself.
    is_announced: bool,
}

/// What is counted over all nodes of a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Totals {
    pub(crate) elections: u64,
    pub(crate) opened: u64,
    pub(crate) finalized: u64,
    pub(crate) abandoned: u64,
    /// Messages that a client reported as landed.
    pub(crate) landed: u64,
    /// Messages with any other outcome.
    pub(crate) lost: u64,
    /// Those of them that ended in a client's queue.
    pub(crate) unsent: u64,
    /// Those of them that a coded series delivered, but that expired before its end.
    pub(crate) delivered_unreported: u64,
}

impl Mark {
    pub(crate) const fn at(&self) -> Time {
        self.at
    }

    /// Whether some event lies between this mark and a later one.
    pub(crate) const fn precedes(&self, other: &Self) -> bool {
        self.sequence < other.sequence
    }

    /// Whether the event with this sequence number came after the mark.
    pub(crate) const fn is_before(&self, sequence: u64) -> bool {
        self.sequence < sequence
    }
}

impl ObservedState {
    pub(crate) fn new(cast: &Cast) -> Self {
        let nodes = cast.all().map(|(_, member)| ObservedNode::new(member)).collect();
        Self { nodes, ..Self::default() }
    }

    pub(crate) fn node(&self, node: NodeId) -> &ObservedNode {
        self.nodes.get(node).expect("every node is known from the beginning")
    }

    pub(crate) const fn rounds(&self) -> &Rounds {
        &self.rounds
    }

    pub(crate) const fn refusals(&self) -> &Refusals {
        &self.refusals
    }

    pub(crate) fn stall_causes(&self) -> &[LoggedCause] {
        &self.stall_causes
    }

    /// Marks the current point in the run.
    pub(crate) fn mark(&self, now: Time) -> Mark {
        let lines = self.nodes.iter().map(|node| node.log().counts().clone()).collect();
        Mark { sequence: self.sequence, at: now, lines, rounds: self.rounds.finalized_counts() }
    }

    /// Counts a node's log lines with this event. `mark` stands for the beginning of the step.
    pub(crate) fn count_lines(&self, node: NodeId, event: &str, since: Since, mark: &Mark) -> u64 {
        let log = self.node(node).log();
        match since {
            Since::Step => {
                let before = mark.lines.get(node).map_or(0, |lines| lines.get(event));
                log.count(event).saturating_sub(before)
            }
            Since::Start => log.count_since_start(event),
            Since::Run => log.count(event),
        }
    }

    /// How many rounds of a node's deployment were finalized for the first time since a mark.
    pub(crate) fn rounds_since(&self, node: NodeId, mark: &Mark) -> u64 {
        let home = self.node(node).home();
        let before = mark.rounds.get(&home).copied().unwrap_or(0);
        count(self.rounds.finalized_at(home).len() - before)
    }

    /// Whether any node, including the peer itself, has refused this peer for a matching reason since a mark.
    pub(crate) fn is_refused_since(
        &self,
        peer: PeerId,
        mark: &Mark,
        is_reason: impl Fn(&str) -> bool,
    ) -> bool {
        self.refusals.reasons_after(peer, mark.sequence).any(is_reason)
    }

    /// Whether a node has reported this peer's departure since a mark.
    pub(crate) fn has_departed_since(&self, peer: PeerId, mark: &Mark) -> bool {
        self.departures.get(&peer).is_some_and(|sequence| mark.is_before(*sequence))
    }

    /// Whether the log has recorded this server's retirement since a mark.
    pub(crate) fn is_retired_since(&self, peer: PeerId, mark: &Mark) -> bool {
        self.retirements.get(&peer).is_some_and(|retirement| mark.is_before(retirement.sequence))
    }

    pub(crate) fn has_announced_retirement(&self, node: NodeId) -> bool {
        self.is_announced(&self.node(node).peer())
    }

    /// Whether a server has announced its retirement, or was declared dead.
    pub(crate) fn is_retired(&self, node: NodeId) -> bool {
        self.retirements.contains_key(&self.node(node).peer())
    }

    /// The identities of all retired servers.
    pub(crate) fn retired(&self) -> impl Iterator<Item = PeerId> {
        self.retirements.keys().copied()
    }

    /// The sequence number of the last change of a leader, or zero.
    pub(crate) const fn last_leader_change(&self) -> u64 {
        self.last_leader_change
    }

    pub(crate) fn totals(&self) -> Totals {
        let outcomes: usize = self.nodes.iter().map(ObservedNode::outcome_count).sum();
        let landed = self.nodes.iter().map(|node| node.count_of(Outcome::Landed)).sum();
        Totals {
            elections: count(self.elections.len()),
            opened: count(self.rounds.opened().len()),
            finalized: count(self.rounds.finalized_count()),
            abandoned: count(self.rounds.abandoned_count()),
            landed: count(landed),
            lost: count(outcomes - landed),
            unsent: self.nodes.iter().map(ObservedNode::unsent).sum(),
            delivered_unreported: self.series.delivered_unreported(),
        }
    }

    pub(crate) fn record_start(&mut self, node: NodeId, peer: PeerId, started: Started) {
        self.sequence += 1;
        let had_retired = self.is_announced(&peer);
        self.nodes[node].start(peer, started, had_retired);
    }

    pub(crate) fn record_end(&mut self, node: NodeId) {
        self.sequence += 1;
        self.nodes[node].end();
    }

    pub(crate) fn record_disk_loss(&mut self, node: NodeId) {
        self.sequence += 1;
        self.nodes[node].lose_disk();
    }

    pub(crate) fn record_migration(&mut self) {
        self.rounds.record_migration();
    }

    pub(crate) fn set_byzantine(&mut self, node: NodeId, is_byzantine: bool) {
        self.nodes[node].set_byzantine(is_byzantine);
    }

    pub(crate) fn record_report(&mut self, node: NodeId, now: Time, report: NodeReport) {
        self.sequence += 1;
        self.nodes[node].log_mut().count_line(&report, self.sequence, now);

        if let Some(fact) = report.fact() {
            // Reports of writes and applied entries matter only to the properties.
            if fact.level() == Level::Trace {
                return;
            }
            self.apply(node, now, fact);
        }
        self.nodes[node].log_mut().keep_line(now, report);
    }

    fn is_announced(&self, peer: &PeerId) -> bool {
        self.retirements.get(peer).is_some_and(|retirement| retirement.is_announced)
    }

    fn apply(&mut self, node: NodeId, now: Time, fact: &Fact) {
        if let Fact::ReadAgain { again } = fact {
            // Most replayed facts were already reported, and replaying takes no measurable time.
            if rounds::is_about_a_round(again) {
                self.apply(node, now, again);
            }
            self.nodes[node].forget_open_rounds();
            return;
        }

        self.nodes[node].apply(now, fact);
        self.rounds.apply(&self.nodes[node], self.sequence, now, fact);
        if !self.nodes[node].is_byzantine() {
            self.series.apply(self.nodes[node].home(), fact);
        }
        self.apply_to_committee(node, fact);
        self.apply_to_refusals(node, fact);
        if let Fact::Stalled { causes } = fact {
            let logged = causes.iter().map(|stall| LoggedCause { at: now, node, stall: stall.clone() });
            self.stall_causes.extend(logged);
        }
    }

    fn apply_to_committee(&mut self, node: NodeId, fact: &Fact) {
        let sequence = self.sequence;
        match fact {
            Fact::Leader { term, local: true, .. } => {
                let winner = &self.nodes[node];
                self.elections.insert((winner.home(), winner.group(), *term));
                let previous = self.leaders.insert(winner.home(), winner.peer());
                if previous.is_some_and(|previous| previous != winner.peer()) {
                    self.last_leader_change = sequence;
                }
            }
            Fact::Unlinked { peer, reason: Some(Farewell::Departing), .. }
            | Fact::ServerDeparted { server: peer } => {
                self.departures.insert(*peer, sequence);
            }
            Fact::ServerLeaving { server } => {
                self.departures.insert(*server, sequence);
                self.retirements.insert(*server, Retirement { sequence, is_announced: true });
            }
            Fact::ServerRetired { server, .. } => {
                self.retirements.entry(*server).or_default().sequence = sequence;
            }
            _ => {}
        }
    }

    fn apply_to_refusals(&mut self, node: NodeId, fact: &Fact) {
        let reporter = &self.nodes[node];
        self.refusals.follow_links(node, fact);

        let mut refuse =
            |peer: PeerId, reason: &'static str| self.refusals.add(self.sequence, peer, reason.into());
        match fact {
            Fact::PeerRefused { peer, reason } => refuse(*peer, reason.name()),
            Fact::RefusedByPeer { reason, .. } => refuse(reporter.peer(), reason.name()),
            Fact::HeaderUntrusted { reason, .. } => refuse(reporter.peer(), reason.name()),
            Fact::HeaderDeclined { reason, .. } => {
                refuse(reporter.peer(), reason.name());
                if let Some(leader) = reporter.known_leader() {
                    refuse(leader, reason.name());
                }
            }
            // The refusal concerns the aggregator that signed the aggregate, not the server that proposed it.
            Fact::Refused { kind, reason, from: None } if kind == "submit-aggregate" => {
                for other in &self.nodes {
                    if other.home() == reporter.home() && other.role() == Role::Aggregator {
                        refuse(other.peer(), reason.name());
                    }
                }
            }
            Fact::Refused { reason, from: Some(from), .. } => refuse(*from, reason.name()),
            Fact::ClientBarred { from } => refuse(*from, Refused::Barred.name()),
            Fact::EvidenceRejected { peer, reason, .. } => {
                self.refusals.add(self.sequence, *peer, reason.clone())
            }
            _ => {}
        }
    }
}

/// A moment of the run, such as `12.345s`.
pub(crate) fn in_seconds(at: Time) -> String {
    let millis = at.0 / 1_000_000;
    format!("{}.{:03}s", millis / 1_000, millis % 1_000)
}

#[cfg(test)]
mod tests;
