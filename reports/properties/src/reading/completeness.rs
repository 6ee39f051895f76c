//! Compares, at the end of a run, what histories and members have with the records that they could have got.
//!
//! A record is *owed* to a history once its aggregator has had the time to get it, from the servers or from another
//! aggregator. It stays owed through every later fault, except the loss of that disk. It is owed to a member that goes past
//! it while every running aggregator should have it.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use litemap::LiteMap;
use zipnet_core::types::id::{Digest, LogId, PeerId, Role, Round};
use zipnet_core::types::time::Time;
use zipnet_facts::Fact;
use zipnet_link::config::Part;

use self::gaps::Gaps;
use super::nodes::SERVER_KEEPS;
use super::{Held, Read};
use crate::cluster::{Cluster, grace};
use crate::observation::{Fault, Seen, Setting, Subject};

mod gaps;

type Place = (LogId, Round);

#[derive(Debug, Default)]
pub(super) struct Completeness {
    records: BTreeMap<Place, TrueRecord>,
    newest: Place,
    /// The aggregator of the newest round, and since when it has been that.
    in_use: (PeerId, Time),
    nodes: LiteMap<usize, NodeState>,
}

#[derive(Debug)]
struct TrueRecord {
    digest: Digest,
    servers: Vec<PeerId>,
    finalized_at: Time,
    /// When a server first had all its signatures, or `Time::NEVER`.
    confirmed_at: Time,
}

#[derive(Debug, Default)]
struct NodeState {
    /// The index by which the cluster knows it.
    index: usize,
    peer: PeerId,
    duty: Duty,
    /// On an aggregator, the records that its history must hold. On a member, those that it has gone past without an excuse.
    owed: BTreeSet<Place>,
    /// When the first round was finalized that its present disk has seen, or `Time::NEVER`. An empty disk names no log.
    first_round_at: Time,
    /// How many rounds a history keeps, if records expire within the run.
    kept_rounds: Option<u64>,
    /// The records that any of a member's processes has delivered.
    delivered: BTreeSet<Place>,
    /// Those of them that none has delivered as confirmed.
    provisional: BTreeSet<Place>,
    /// The records that a member has fetched after it had reported them as a gap. That does not excuse the gap.
    recovered: BTreeSet<Place>,
    /// The log that a member reads, and the first round that it has not reached.
    cursor: Option<Place>,
    gaps: Gaps,
}

#[derive(Debug, Default, PartialEq, Eq)]
enum Duty {
    #[default]
    Client,
    /// With the aggregators that it lists.
    Server(Vec<PeerId>),
    Relay,
    /// An aggregator that keeps no history, or whose settings are hidden.
    Aggregator,
    History,
}

/// What the rest of the property knows about a member.
pub(super) struct Member<'a> {
    pub(super) node: usize,
    pub(super) pins: &'a [PeerId],
    /// How long it retries a history, and whether it has made no progress for that long.
    pub(super) wait: Duration,
    pub(super) has_waited: bool,
    pub(super) cluster: &'a Cluster,
}

impl TrueRecord {
    fn is_signed_by(&self, pins: &[PeerId]) -> bool {
        pins.iter().all(|pin| self.servers.contains(pin))
    }
}

impl NodeState {
    fn has_lost_disk(&self) -> bool {
        self.first_round_at != Time::default()
    }

    const fn is_aggregator(&self) -> bool {
        matches!(self.duty, Duty::Aggregator | Duty::History)
    }
}

impl Completeness {
    pub(super) fn see(&mut self, now: Time, subject: &Subject, seen: Seen<'_>, cluster: &Cluster) {
        self.follow_node(subject, seen);

        match seen.fact() {
            Some(Fact::RoundOpened { log, round, aggregator, .. }) => {
                let is_new = self.of_log(*log).next_back().is_none_or(|(last, _)| last.1 < *round);
                if is_new && self.in_use.0 != *aggregator {
                    self.in_use = (*aggregator, now);
                }
            }
            Some(Fact::RoundFinalized { end } | Fact::RoundApplied { end })
                if !self.records.contains_key(&(end.log, end.round)) =>
            {
                // The servers are about to drop their oldest record.
                if self.newest.0 == end.log {
                    self.owe_from_servers(now, cluster);
                    self.owe_from_peers(now, cluster);
                }
                for (_, node) in &mut self.nodes {
                    if cluster.is_running(node.index) {
                        node.first_round_at = node.first_round_at.min(now);
                    }
                }
                self.newest = (end.log, end.round);
                let record = TrueRecord {
                    digest: end.record,
                    servers: end.servers.clone(),
                    finalized_at: now,
                    confirmed_at: Time::NEVER,
                };
                self.records.insert(self.newest, record);
            }
            Some(Fact::RecordConfirmed { record, .. }) => {
                if let Some(known) = self.records.values_mut().rfind(|known| known.digest == *record) {
                    known.confirmed_at = known.confirmed_at.min(now);
                }
            }
            _ => {}
        }
    }

    fn follow_node(&mut self, subject: &Subject, seen: Seen<'_>) {
        let node = self.node_mut(subject.node);
        match seen {
            Seen::Started(_) => {
                node.peer = subject.peer;
                node.duty = match subject.role {
                    Role::Server => Duty::Server(Vec::new()),
                    Role::Aggregator => Duty::Aggregator,
                    Role::Client => Duty::Client,
                };
            }
            Seen::Setting(Setting::Config(config)) => match &config.part {
                Part::Server(part) => node.duty = Duty::Server(part.aggregators().collect()),
                Part::Aggregator(part) if !part.relay_of.is_empty() => node.duty = Duty::Relay,
                Part::Aggregator(part) if part.history.is_some() => node.duty = Duty::History,
                _ => {}
            },
            Seen::Fault(Fault::DiskLost) => {
                node.first_round_at = Time::NEVER;
                node.owed.clear();
                node.delivered.clear();
                node.provisional.clear();
                node.recovered.clear();
                node.gaps = Gaps::default();
            }
            Seen::Read(Read::KeepsRounds(rounds)) => node.kept_rounds = Some(*rounds),
            _ => {}
        }
    }

    fn node_mut(&mut self, index: usize) -> &mut NodeState {
        self.nodes.entry(index).or_insert_with(|| NodeState { index, ..NodeState::default() })
    }

    /// The aggregator in use must have the confirmed records that healthy servers have offered it.
    fn owe_from_servers(&mut self, now: Time, cluster: &Cluster) {
        let (in_use, since) = self.in_use;
        let mut servers = self
            .nodes
            .values()
            .filter(|node| matches!(node.duty, Duty::Server(_)) && cluster.is_running(node.index));
        if now.since(since) < grace::AGGREGATOR_RECOVERY
            || !servers.all(|server| cluster.is_healthy_for(server.index, grace::RECORD_FETCH, now))
        {
            return;
        }

        let kept = self.of_log(self.newest.0).rev().take(SERVER_KEEPS);
        let offered = kept.filter(|(place, record)| {
            now.since(record.confirmed_at) >= grace::RECORD_FETCH && self.has_current_roster(place)
        });
        let offered = Vec::from_iter(offered.map(|(place, _)| *place));
        for (_, node) in &mut self.nodes {
            if node.peer == in_use
                && node.duty == Duty::History
                && now.since(node.first_round_at) >= grace::RECORD_FETCH
                && cluster.is_healthy_for(node.index, grace::AGGREGATOR_RECOVERY, now)
            {
                node.owed.extend(&offered);
            }
        }
    }

    /// Aggregators that a server lists together must have each other's records, as far as they can verify them.
    fn owe_from_peers(&mut self, now: Time, cluster: &Cluster) {
        let lists = self
            .nodes
            .values()
            .filter(|node| cluster.is_healthy_for(node.index, grace::HISTORY_EXCHANGE, now))
            .filter_map(|node| match &node.duty {
                Duty::Server(listed) if listed.contains(&self.in_use.0) => Some(listed.clone()),
                _ => None,
            });
        let listed = lists.min_by_key(Vec::len).unwrap_or_default();
        let exchanges = |node: &NodeState| {
            node.duty == Duty::History
                && listed.contains(&node.peer)
                && cluster.is_healthy_for(node.index, grace::HISTORY_EXCHANGE, now)
        };
        let peers = Vec::from_iter(self.nodes.values().filter(|node| exchanges(node)));
        if peers.len() < 2 {
            return;
        }

        let mut shared = Vec::new();
        let mut verified_log = None;
        for (place, record) in self.records.iter().rev() {
            let is_held = peers.iter().any(|peer| self.must_hold(peer, place));
            let is_verifiable = verified_log == Some(place.0) || self.has_current_roster(place);
            verified_log = (is_held && is_verifiable).then_some(place.0);
            if verified_log.is_some() && now.since(record.confirmed_at) >= grace::HISTORY_EXCHANGE {
                shared.push(*place);
            }
        }
        for (_, node) in &mut self.nodes {
            if exchanges(node) {
                node.owed.extend(&shared);
            }
        }
    }

    /// Follows a member's stream.
    pub(super) fn follow_member(&mut self, now: Time, member: &Member<'_>, read: &Read<'_>) {
        let was_history_lost = self.nodes.values().any(|node| node.is_aggregator() && node.has_lost_disk());
        let state = self.node_mut(member.node);
        let may_miss_older = was_history_lost && state.cursor.is_none() && state.delivered.is_empty();
        let (log, skipped) = match *read {
            Read::Begins { positions, .. } => {
                state.cursor = positions.last().map(|(log, round, _)| (*log, round.next()));
                return;
            }
            Read::Record { record, confirmed, .. } => {
                let place = (record.log, record.round);
                let is_new = state.delivered.insert(place);
                if confirmed {
                    state.provisional.remove(&place);
                } else if is_new {
                    state.provisional.insert(place);
                }
                // A newcomer begins with the oldest record.
                let next =
                    state.cursor.filter(|(log, _)| *log == record.log).map_or(Round(1), |(_, next)| next);
                state.cursor = Some((record.log, next.max(record.round.next())));
                (record.log, next.min(record.round)..record.round)
            }
            Read::Recovered { record, .. } => {
                state.recovered.insert((record.log, record.round));
                return;
            }
            Read::Enters(_) => match state.cursor.take() {
                Some((log, next)) => (log, next..Round(u64::MAX)),
                None => return,
            },
            _ => return,
        };
        let skipped = self.records.range((log, skipped.start)..(log, skipped.end)).map(|(place, _)| *place);
        // A newcomer sees no hole before the oldest record of a history, so it cannot wait until a lost one is filled.
        let wanted =
            skipped.filter(|place| !may_miss_older || self.is_in_every_history(place, member.cluster));
        let owed = Vec::from_iter(wanted.filter(|place| self.excuse(now, member, place).is_none()));
        self.node_mut(member.node).owed.extend(owed);
    }

    /// Follows a member's gaps. The error follows its name.
    pub(super) fn check_gaps(
        &mut self,
        now: Time,
        member: &Member<'_>,
        read: &Read<'_>,
    ) -> Result<(), String> {
        let mut gaps = core::mem::take(&mut self.node_mut(member.node).gaps);
        let mut overdue = None;
        match *read {
            Read::Begins { positions: [], .. } => gaps = Gaps::default(),
            Read::Begins { .. } | Read::Pauses => gaps.interrupt(),
            // A Byzantine node can make a record look invalid, which is final.
            Read::Gap { log, rounds: (from, oldest), .. }
                if !self.sources().any(|node| member.cluster.is_byzantine(node.index)) =>
            {
                let missing = self.records.range((log, from)..(log, oldest.max(from)));
                missing.for_each(|(place, _)| gaps.add(now, *place));
            }
            Read::Recovered { record, .. } => gaps.remove(&(record.log, record.round)),
            Read::Record { record, confirmed: true, .. } => {
                gaps.remove(&(record.log, record.round));
                overdue = gaps.find_overdue(now, |place| self.is_recoverable(now, member, place));
            }
            _ => {}
        }
        self.node_mut(member.node).gaps = gaps;

        match overdue {
            Some((_, round)) => {
                Err(format!("keeps {round} in a gap, although the histories have got it since"))
            }
            None => Ok(()),
        }
    }

    /// Whether the histories have a record that the member's pins confirm, and the member has a later one of that log.
    fn is_recoverable(&self, now: Time, member: &Member<'_>, place: &Place) -> bool {
        let Some(state) = self.nodes.get(&member.node) else { return false };
        let mut path = self.sources().filter(|node| member.cluster.is_running(node.index)).chain([state]);
        if !path.all(|node| member.cluster.is_healthy_for(node.index, grace::AGGREGATOR_RECOVERY, now))
            || !self.is_in_every_history(place, member.cluster)
        {
            return false;
        }

        let has_later = self
            .later(place)
            .any(|(later, _)| state.delivered.contains(later) || state.recovered.contains(later));
        has_later && self.records[place].is_signed_by(self.pins(member))
    }

    /// The nodes from which, or through which, a member downloads.
    fn sources(&self) -> impl Iterator<Item = &NodeState> {
        self.nodes.values().filter(|node| node.is_aggregator() || node.duty == Duty::Relay)
    }

    /// A member without pins trusts the current roster.
    fn pins<'a>(&'a self, member: &Member<'a>) -> &'a [PeerId] {
        if member.pins.is_empty() { &self.records[&self.newest].servers } else { member.pins }
    }

    /// Why a member may go past this record now, if it may.
    fn excuse(&self, now: Time, member: &Member<'_>, place: &Place) -> Option<&'static str> {
        if self.sources().any(|node| member.cluster.is_byzantine(node.index)) {
            return Some("a Byzantine node may have withheld it");
        }
        let mut path = self.sources().chain(self.nodes.get(&member.node));
        if member.has_waited
            && path.any(|node| member.cluster.was_impaired_within(node.index, member.wait, now))
        {
            return Some("a fault has used up its waiting time");
        }

        let is_served = self.is_in_every_history(place, member.cluster);
        let may_arrive = place.0 == self.newest.0 && self.later(place).count() < SERVER_KEEPS;
        if !is_served && (member.has_waited || !may_arrive) {
            return Some("an aggregator has had no chance to get it");
        }

        let is_verifiable = self
            .is_verifiable(place, self.pins(member), |later| self.is_in_every_history(later, member.cluster));
        (!is_verifiable).then_some("no record of its pinned servers leads to it")
    }

    /// Whether the pinned servers have signed a record, or a later one from which an available chain leads to it. An
    /// unknown record is no excuse.
    pub(super) fn is_verifiable(
        &self,
        place: &Place,
        pins: &[PeerId],
        is_available: impl Fn(&Place) -> bool,
    ) -> bool {
        let mut chain = self.later(place).take_while(|(later, _)| is_available(later));
        self.records.get(place).is_none_or(|record| record.is_signed_by(pins))
            || chain.any(|(_, record)| record.is_signed_by(pins))
    }

    /// Checks the files of a history. The error follows the aggregator's name.
    pub(super) fn check_history(&self, node: usize, held: &Held) -> Result<(), String> {
        let Some(history) = self.nodes.get(&node) else { return Ok(()) };
        for (place, record) in self.records.iter().filter(|(place, _)| self.must_hold(history, place)) {
            if held.get(place) != Some(&(true, record.digest)) {
                return Err(format!(
                    "lacks the confirmed record of {} in its history, but could have got it",
                    place.1
                ));
            }
        }
        Ok(())
    }

    /// Checks what a member has delivered. The error follows its name.
    pub(super) fn check_member(&self, now: Time, member: &Member<'_>) -> Result<(), String> {
        let Some(state) = self.nodes.get(&member.node) else { return Ok(()) };
        let mut missed = state.owed.difference(&state.delivered);
        if let Some((_, round)) = missed.find(|place| self.nodes.values().any(|it| self.must_hold(it, place)))
        {
            return Err(format!(
                "has gone past {round}, although the aggregators' histories could supply it"
            ));
        }

        let is_owed = |place: &&Place| {
            let is_old = |record: &TrueRecord| now.since(record.confirmed_at) >= grace::HISTORY_EXCHANGE;
            self.records.get(place).is_some_and(is_old) && self.is_recoverable(now, member, place)
        };
        if let Some((_, round)) = state.provisional.difference(&state.recovered).find(is_owed) {
            return Err(format!(
                "has {round} only as provisional, although the histories have all its signatures"
            ));
        }

        // One hole can hold it up for its waiting time.
        let patience = member.wait + grace::HISTORY_EXCHANGE;
        let is_calm = self.nodes.values().all(|node| {
            !member.cluster.is_running(node.index) || member.cluster.is_healthy_for(node.index, patience, now)
        });
        let is_overdue = |(place, record): &(&Place, &TrueRecord)| {
            state.cursor.is_some_and(|(log, next)| log == place.0 && next <= place.1)
                && now.since(record.confirmed_at) >= patience
                && self.excuse(now, member, place).is_none()
        };
        match self.of_log(self.newest.0).find(is_overdue) {
            Some(((_, round), _)) if member.cluster.is_running(state.index) && is_calm => {
                Err(format!("has still not delivered {round}"))
            }
            _ => Ok(()),
        }
    }

    pub(super) fn finalized_at(&self, place: &Place) -> Option<Time> {
        self.records.get(place).map(|record| record.finalized_at)
    }

    /// Frees the memory of all records so far, which are then not checked.
    pub(super) fn forget(&mut self) {
        self.records.clear();
        for (_, node) in &mut self.nodes {
            node.owed.clear();
            node.delivered.clear();
            node.provisional.clear();
            node.recovered.clear();
            node.gaps = Gaps::default();
        }
    }

    fn is_in_every_history(&self, place: &Place, cluster: &Cluster) -> bool {
        let mut running = self
            .nodes
            .values()
            .filter(|node| node.is_aggregator() && cluster.is_running(node.index))
            .peekable();
        running.peek().is_some() && running.all(|node| self.must_hold(node, place))
    }

    fn must_hold(&self, node: &NodeState, place: &Place) -> bool {
        let (log, newest) = self.newest;
        let has_expired = node.kept_rounds.is_some_and(|kept| log != place.0 || place.1.0 + kept <= newest.0);
        node.duty == Duty::History && node.owed.contains(place) && !has_expired
    }

    fn has_current_roster(&self, place: &Place) -> bool {
        self.records.get(&self.newest).is_some_and(|newest| newest.servers == self.records[place].servers)
    }

    fn of_log(&self, log: LogId) -> impl DoubleEndedIterator<Item = (&Place, &TrueRecord)> {
        self.records.range((log, Round(0))..=(log, Round(u64::MAX)))
    }

    fn later(&self, place: &Place) -> impl Iterator<Item = (&Place, &TrueRecord)> {
        self.records.range(*place..=(place.0, Round(u64::MAX))).skip(1)
    }
}

#[cfg(test)]
mod tests;
