//! The rounds of all deployments. Each counts once, however many nodes report it.

use std::collections::{BTreeMap, BTreeSet};

use litemap::LiteMap;
use zipnet_core::types::id::{Digest, GroupId, LogId, PeerId, Round};
use zipnet_core::types::time::Time;
use zipnet_facts::{Fact, RoundEnd};

use super::node::ObservedNode;

#[derive(Debug, Default)]
pub(crate) struct Rounds {
    opened: Vec<OpenedRound>,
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
    /// By deployment: how each of those rounds had opened.
    openings: LiteMap<usize, Vec<Opening>>,
    /// The logs that have finalized rounds, oldest first.
    logs: Vec<UsedLog>,
    last: Option<LastRound>,
    abandoned: BTreeSet<Digest>,
    /// The sequence number of the last abandonment, or zero.
    last_abandonment: u64,
}

/// A round as it was first seen to open.
#[derive(Clone, Debug)]
pub(crate) struct OpenedRound {
    pub(crate) sequence: u64,
    pub(crate) at: Time,
    pub(crate) home: usize,
    pub(crate) log: LogId,
    pub(crate) round: Round,
    pub(crate) header: Digest,
    roster: Vec<PeerId>,
    floor: u32,
}

/// How a finalized round had opened.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Opening {
    pub(crate) at: Time,
    /// The fewest participants that its header guarantees.
    pub(crate) floor: u32,
}

/// A log in which a round was finalized.
#[derive(Clone, Copy, Debug)]
pub(crate) struct UsedLog {
    pub(crate) group: GroupId,
    log: LogId,
    pub(crate) first_round_at: Time,
    /// Its state was migrated, so the next log of its group inherits from it.
    pub(crate) is_migrated: bool,
    /// Its newest record.
    last: Option<(Round, Digest)>,
}

impl UsedLog {
    /// The position of its newest record, as `zipnet archive --list` prints it.
    pub(crate) fn position(&self) -> Option<String> {
        self.last.map(|(round, record)| format!("{}:{round}:{record}", self.log))
    }
}

/// The round that was finalized last.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LastRound {
    pub(crate) round: Round,
    pub(crate) at: Time,
    pub(crate) participants: u32,
    pub(crate) abandoned_since: u64,
}

impl Rounds {
    /// In the order in which they were first seen to open.
    pub(crate) fn opened(&self) -> &[OpenedRound] {
        &self.opened
    }

    /// The roster of the last live header of a deployment.
    pub(crate) fn roster(&self, home: usize) -> &[PeerId] {
        self.rosters.get(&home).map_or(&[], Vec::as_slice)
    }

    /// When the rounds of a deployment were finalized.
    pub(crate) fn finalized_at(&self, home: usize) -> &[Time] {
        self.finalized_at.get(&home).map_or(&[], Vec::as_slice)
    }

    /// One for each of the rounds of [`Self::finalized_at`].
    pub(crate) fn openings(&self, home: usize) -> &[Opening] {
        self.openings.get(&home).map_or(&[], Vec::as_slice)
    }

    /// Whether a round that opened at this time or later has been finalized. Only such a round shows that rounds go on.
    pub(crate) fn has_whole_round_since(&self, home: usize, time: Time) -> bool {
        self.openings(home).last().is_some_and(|opening| opening.at >= time)
    }

    pub(crate) fn logs(&self) -> &[UsedLog] {
        &self.logs
    }

    /// The most recently finalized round of any deployment.
    pub(crate) const fn last(&self) -> Option<LastRound> {
        self.last
    }

    pub(crate) fn last_finalized_at(&self) -> Option<Time> {
        self.last.map(|last| last.at)
    }

    /// The sequence number of the last abandonment of a round, or zero.
    pub(crate) const fn last_abandonment(&self) -> u64 {
        self.last_abandonment
    }

    /// Identifies the current pause between rounds by the number of rounds before it. The first round must have opened.
    pub(crate) fn pause(&self) -> Option<usize> {
        (self.open.is_empty() && !self.opened.is_empty()).then_some(self.opened.len())
    }

    pub(super) fn finalized_count(&self) -> usize {
        self.finalized.len()
    }

    /// The same by deployment.
    pub(super) fn finalized_counts(&self) -> LiteMap<usize, usize> {
        self.finalized_at.iter().map(|(home, times)| (*home, times.len())).collect()
    }

    pub(super) fn abandoned_count(&self) -> usize {
        self.abandoned.len()
    }

    pub(super) fn apply(&mut self, reporter: &ObservedNode, sequence: u64, now: Time, fact: &Fact) {
        let home = reporter.home();
        match fact {
            Fact::RoundOpened { log, round, header, servers, min_participants, .. }
                if !self.headers.contains_key(header) =>
            {
                self.headers.insert(*header, self.opened.len());
                self.open.insert(home, *header);
                self.opened.push(OpenedRound {
                    sequence,
                    at: now,
                    home,
                    log: *log,
                    round: *round,
                    header: *header,
                    roster: servers.clone(),
                    floor: *min_participants,
                });
            }
            Fact::RoundLive { header, .. } => {
                let Some(index) = self.headers.get(header) else { return };
                if self.live.insert(*header) {
                    let opened = &self.opened[*index];
                    self.rosters.insert(opened.home, opened.roster.clone());
                }
            }
            Fact::RoundFinalized { end } | Fact::RoundApplied { end } => {
                self.open.retain(|_, open| *open != end.header);
                if !reporter.is_byzantine() {
                    self.finalize(home, now, end);
                    self.note_log(reporter, now, end.log);
                }
            }
            Fact::RoundAbandoned { header, .. } => {
                self.open.retain(|_, open| open != header);
                if self.abandoned.insert(*header) {
                    self.last_abandonment = sequence;
                    if let Some(last) = &mut self.last {
                        last.abandoned_since += 1;
                    }
                }
            }
            _ => {}
        }
    }

    /// Marks the latest log of each group.
    pub(super) fn record_migration(&mut self) {
        let mut groups = BTreeSet::new();
        for log in self.logs.iter_mut().rev() {
            log.is_migrated |= groups.insert(log.group);
        }
    }

    fn note_log(&mut self, reporter: &ObservedNode, now: Time, log: LogId) {
        let Some(group) = reporter.group() else { return };
        if self.logs.iter().all(|known| known.log != log) {
            self.logs.push(UsedLog { group, log, first_round_at: now, is_migrated: false, last: None });
        }
    }

    fn finalize(&mut self, home: usize, now: Time, end: &RoundEnd) {
        if !self.finalized.insert((end.log, end.round)) {
            return;
        }
        if let Some(log) = self.logs.iter_mut().find(|known| known.log == end.log) {
            log.last = log.last.max(Some((end.round, end.record)));
        }
        self.finalized_at.entry(home).or_default().push(now);
        let opened = self.headers.get(&end.header).map(|index| &self.opened[*index]);
        let unseen = Opening { at: now, floor: end.participants };
        let opening = opened.map_or(unseen, |opened| Opening { at: opened.at, floor: opened.floor });
        self.openings.entry(home).or_default().push(opening);

        // The logs of real processes can arrive out of order.
        if self.last.is_none_or(|last| last.at <= now) {
            let participants = end.participants;
            self.last = Some(LastRound { round: end.round, at: now, participants, abandoned_since: 0 });
        }
    }
}

pub(super) const fn is_about_a_round(fact: &Fact) -> bool {
    matches!(
        fact,
        Fact::RoundOpened { .. }
            | Fact::RoundLive { .. }
            | Fact::RoundFinalized { .. }
            | Fact::RoundApplied { .. }
            | Fact::RoundAbandoned { .. }
    )
}
