//! Determines which rounds the audit logs cover, and checks them against the auditor's expectations.

use core::fmt;
use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use zipnet_core::types::id::{LogId, PeerId, Round};
use zipnet_facts::{Fact, RoundEnd};
use zipnet_reports_format::audit_log::{Entry, Header};

use super::check::{Check, Judgement};
use super::witnesses::UNSEEN_MICROS_MAX;

/// The audit keeps a round for at least this many further rounds, to compare the servers' reports of it.
pub(super) const WINDOW: u64 = 1_024;

/// The most changes of roster and aggregator that are listed.
const CHANGES_MAX: usize = 100;

/// What the auditor expects of every round.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Expected {
    /// The servers that must be in every roster, and whose logs must be present.
    pub servers: BTreeSet<PeerId>,
    /// If there are any, every round has one of these aggregators.
    pub aggregators: BTreeSet<PeerId>,
    /// The fewest participants that a round may have.
    pub min_participants: u32,
    /// Whether the logs of the relays must be present.
    pub relay_logs: bool,
}

impl Default for Expected {
    /// Expects only that every round has at least two participants, and that no log is missing.
    fn default() -> Self {
        Self { servers: BTreeSet::new(), aggregators: BTreeSet::new(), min_participants: 2, relay_logs: true }
    }
}

/// What an audit has covered.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Coverage {
    /// Servers that were in a roster, were expected, or have a log here.
    pub servers: usize,
    /// Those of them whose logs are here.
    pub servers_audited: usize,
    /// Relays that forwarded a sum, or whose sum an aggregator folded.
    pub relays: usize,
    /// Those of them whose logs are here.
    pub relays_audited: usize,
    /// The versions of the binaries that wrote the logs.
    pub versions: BTreeSet<String>,
    /// The rounds of each log in a reader's records, if these were checked.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub records: Option<Vec<Range>>,
    /// The finalized rounds of each log, from when every server's log has begun.
    pub rounds: Vec<Range>,
    /// The fewest participants of a finalized round. Dishonest clients count too, so the true anonymity set may be
    /// smaller.
    pub smallest_anonymity_set: Option<u32>,
    /// When the roster or the aggregator changed.
    pub changes: Vec<String>,
}

/// An inclusive range of rounds in one log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Range {
    /// The id of the log.
    pub log: LogId,
    /// The first round.
    pub first: Round,
    /// The last round.
    pub last: Round,
}

impl fmt::Display for Coverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {} servers, ", self.servers_audited, self.servers)?;
        if self.relays > 0 {
            write!(f, "{} of {} relays, ", self.relays_audited, self.relays)?;
        }
        let listed = |ranges: &[Range]| {
            Vec::from_iter(ranges.iter().map(|it| format!("{} to {}", it.first, it.last))).join(" and ")
        };
        if self.rounds.is_empty() {
            f.write_str("no finalized round")?;
        } else {
            write!(f, "rounds {}", listed(&self.rounds))?;
        }
        if let Some(size) = self.smallest_anonymity_set {
            write!(f, ", smallest anonymity set {size}")?;
        }
        match self.records.as_deref() {
            None => Ok(()),
            Some([]) => f.write_str("; the reader has no record"),
            Some(records) => write!(f, "; the reader's records cover {}", listed(records)),
        }
    }
}

/// Follows the rounds, whichever server logs them.
pub(super) struct Rounds<'e> {
    expected: &'e Expected,
    /// The servers whose logs are here, and the time of the last fact of each.
    present: BTreeMap<PeerId, Option<i64>>,
    /// The last finalized round that each server took part in, and its time.
    rostered: BTreeMap<PeerId, (Round, i64)>,
    /// The newest round that each server has seen open.
    claimed: BTreeMap<LogId, BTreeMap<PeerId, Round>>,
    /// The newest round that two servers have seen open, so that one alone cannot make the audit forget rounds.
    newest: BTreeMap<LogId, Round>,
    roster: Vec<PeerId>,
    aggregator: Option<PeerId>,
    coverage: Coverage,
    /// How many different rounds were opened, and finalized.
    pub(super) opened: u64,
    finalized: u64,
    /// A server whose account of a round came after the others' were forgotten.
    late: Option<String>,
    /// The first violation of each expectation, by the name of its check.
    violations: BTreeMap<&'static str, Judgement>,
}

impl<'e> Rounds<'e> {
    pub(super) fn new(expected: &'e Expected, servers: impl Iterator<Item = PeerId>) -> Self {
        Self {
            expected,
            present: servers.map(|server| (server, None)).collect(),
            rostered: BTreeMap::new(),
            claimed: BTreeMap::new(),
            newest: BTreeMap::new(),
            roster: Vec::new(),
            aggregator: None,
            coverage: Coverage::default(),
            opened: 0,
            finalized: 0,
            late: None,
            violations: BTreeMap::new(),
        }
    }

    pub(super) fn see(&mut self, time: i64, header: &Header, entry: &Entry) {
        self.present.entry(header.node).and_modify(|last| *last = Some(time));
        let fact = &entry.account.fact;
        match if let Fact::ReadAgain { again } = fact { again } else { fact } {
            Fact::RoundOpened { log, round, aggregator, .. } => {
                self.open(header.node, *log, *round, *aggregator, entry.at)
            }
            Fact::RoundFinalized { end } | Fact::RoundApplied { end } => {
                for server in &end.servers {
                    let last = self.rostered.entry(*server).or_insert((end.round, time));
                    if last.0 < end.round {
                        *last = (end.round, time);
                    }
                }
                self.finalize(end, entry.at);
            }
            _ => {}
        }
        if let Fact::RoundFinalized { end } = fact
            && self.newest.get(&end.log).is_some_and(|newest| newest.0.saturating_sub(end.round.0) >= WINDOW)
        {
            let (name, round) = (header.name(), end.round);
            self.late.get_or_insert_with(|| {
                format!("{name} logged {round} too long after the others to be compared; its clock may have jumped")
            });
        }
    }

    fn open(&mut self, node: PeerId, log: LogId, round: Round, aggregator: PeerId, at: u64) {
        if !self.expected.aggregators.is_empty() && !self.expected.aggregators.contains(&aggregator) {
            self.violate("aggregator", format!("{round} has the aggregator {aggregator}"), at);
        }
        let claimed = self.claimed.entry(log).or_default();
        claimed.insert(node, round);
        let is_seconded =
            self.present.len() < 2 || claimed.iter().any(|(other, seen)| *other != node && *seen >= round);
        let newest = self.newest.entry(log).or_default();
        if is_seconded && *newest < round {
            (*newest, self.opened) = (round, self.opened + 1);
            if self.aggregator.replace(aggregator).is_some_and(|before| before != aggregator) {
                self.change(format!("{round}: the aggregator is now {}", aggregator.short()));
            }
        }
    }

    fn finalize(&mut self, end: &RoundEnd, at: u64) {
        let RoundEnd { log, round, participants, ref servers, .. } = *end;
        let smallest = self.coverage.smallest_anonymity_set.get_or_insert(participants);
        *smallest = participants.min(*smallest);
        let least = self.expected.min_participants;
        if participants < least {
            let detail =
                format!("{round} has an anonymity set of {participants}, below --min-participants {least}");
            self.violate("anonymity-set", detail, at);
        }
        if let Some(server) = self.expected.servers.iter().find(|server| !servers.contains(server)) {
            self.violate("servers", format!("the roster of {round} lacks {server}"), at);
        }
        let ranges = &mut self.coverage.rounds;
        match ranges.iter_mut().find(|range| range.log == log) {
            Some(range) if round <= range.last => return,
            _ if servers.iter().any(|server| self.present.get(server) == Some(&None)) => {
                ranges.retain(|range| range.log != log);
            }
            Some(range) => range.last = round,
            None => ranges.push(Range { log, first: round, last: round }),
        }
        self.finalized += 1;
        let before = core::mem::replace(&mut self.roster, servers.clone());
        if !before.is_empty() && before != *servers {
            let names: Vec<_> = servers.iter().map(PeerId::short).collect();
            self.change(format!("{round}: the roster is now {}", names.join(", ")));
        }
    }

    fn change(&mut self, text: String) {
        match self.coverage.changes.len() {
            ..CHANGES_MAX => self.coverage.changes.push(text),
            CHANGES_MAX => self.coverage.changes.push("further changes are not listed".to_owned()),
            _ => {}
        }
    }

    fn violate(&mut self, check: &'static str, detail: String, at: u64) {
        self.violations.entry(check).or_insert(Judgement::Violated { detail, at: Some(at) });
    }

    /// What was covered, the checks of the expectations, the servers without a log, and what else is missing.
    pub(super) fn conclude(mut self) -> (Coverage, Vec<Check>, BTreeSet<PeerId>, Vec<String>) {
        let Expected { servers, aggregators, .. } = self.expected;
        let checks = [
            (true, "anonymity-set", "every round has enough participants", self.finalized),
            (!servers.is_empty(), "servers", "every roster has the named servers", self.finalized),
            (!aggregators.is_empty(), "aggregator", "every round has a named aggregator", self.opened),
        ];
        let checks = checks.into_iter().filter(|(is_asked, ..)| *is_asked).map(|(_, name, claim, cases)| {
            Check::new(name, claim, cases, self.violations.remove(name).unwrap_or(Judgement::Verified))
        });
        let checks = checks.collect();
        let absent: BTreeSet<_> = self
            .rostered
            .keys()
            .chain(servers)
            .filter(|server| !self.present.contains_key(server))
            .copied()
            .collect();
        let servers_audited = self.present.len();
        let short = self.rostered.iter().filter_map(|(server, (round, time))| {
            let last = self.present.get(server)?.unwrap_or(i64::MIN);
            (last.saturating_add_unsigned(UNSEEN_MICROS_MAX) < *time)
                .then(|| format!("the log of {} ends before {round}, in which it took part", server.short()))
        });
        // Logs that were all cut before their first round contradict nothing, and show nothing either.
        let none = self.coverage.rounds.is_empty().then(|| "no finalized round is covered".to_owned());
        let missing = short.chain(none).chain(self.late).collect();
        (
            Coverage { servers: servers_audited + absent.len(), servers_audited, ..self.coverage },
            checks,
            absent,
            missing,
        )
    }
}
