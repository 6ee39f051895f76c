//! Which records the nodes could have given to a reader, judged by what the manual promises and by the injected faults.

use core::time::Duration;
use std::collections::VecDeque;

use litemap::LiteMap;
use zipnet_core::types::id::{Digest, LogId, PeerId, Role, Round};
use zipnet_core::types::time::Time;
use zipnet_facts::Fact;

use crate::cluster::{Cluster, grace};
use crate::observation::{Internal, Request, Seen, Subject};

/// How many of the newest records a server keeps.
pub(super) const SERVER_KEEPS: usize = 8;
/// How many the aggregator keeps, and how many bytes of them at most.
const AGGREGATOR_KEEPS: (usize, usize) = (64, 64 << 20);

/// A reader's links, with the time at which each began.
pub(super) type Links = LiteMap<PeerId, Time>;

/// The newest records of each log.
#[derive(Debug, Default)]
pub(super) struct Nodes {
    logs: LiteMap<LogId, Log>,
    vector_bytes: usize,
    /// When a server or an aggregator last started or ended, or the statements or the aggregator in use changed.
    disturbed: Time,
}

#[derive(Debug, Default)]
struct Log {
    /// Newest first.
    records: VecDeque<Kept>,
    aggregator: PeerId,
}

#[derive(Debug)]
struct Kept {
    round: Round,
    digest: Digest,
    servers: Vec<PeerId>,
    finalized: Time,
    confirmed: Time,
}

impl Nodes {
    pub(super) fn see(&mut self, now: Time, subject: &Subject, seen: Seen<'_>) {
        match seen {
            Seen::Started(_) | Seen::Killed | Seen::Exited { .. } if subject.role != Role::Client => {
                self.disturbed = now;
            }
            Seen::Request(Request::Statement(_)) | Seen::Fact(Fact::StatementAccepted { .. }) => {
                self.disturbed = now
            }
            Seen::Internal(Internal::Record(record)) => {
                self.vector_bytes = self.vector_bytes.max(record.broadcast.len())
            }
            Seen::Fact(Fact::RoundOpened { log, aggregator, .. }) => {
                let known = &mut self.logs.entry(*log).or_default().aggregator;
                if core::mem::replace(known, *aggregator) != *aggregator {
                    self.disturbed = now;
                }
            }
            _ => {}
        }
        match seen.fact() {
            Some(Fact::RoundFinalized { end } | Fact::RoundApplied { end }) => {
                let records = &mut self.logs.entry(end.log).or_default().records;
                if records.front().is_none_or(|newest| newest.round < end.round) {
                    let (round, digest, servers) = (end.round, end.record, end.servers.clone());
                    records.push_front(Kept {
                        round,
                        digest,
                        servers,
                        finalized: now,
                        confirmed: Time::NEVER,
                    });
                    records.truncate(AGGREGATOR_KEEPS.0);
                }
            }
            Some(Fact::RecordConfirmed { record, .. }) => {
                let mut all = self.logs.iter_mut().flat_map(|(_, log)| &mut log.records);
                if let Some(kept) = all.find(|kept| kept.digest == *record) {
                    kept.confirmed = kept.confirmed.min(now);
                }
            }
            _ => {}
        }
    }

    /// The rounds whose confirmed records a reader with these links could have fetched by now.
    pub(super) fn offered(&self, now: Time, log: LogId, links: &Links, cluster: &Cluster) -> Vec<Round> {
        let calm = if cluster.has_had_byzantine_node() {
            Time::NEVER
        } else {
            self.disturbed.max(cluster.records_flow_since()).after(grace::READER_LINKS)
        };
        let is_settled = |since: Time| since.max(calm).after(grace::RECORD_FETCH) <= now;
        let is_linked = |peer: &PeerId| links.get(peer).is_some_and(|since| is_settled(*since));
        let Some(Log { records, aggregator }) = self.logs.get(&log) else { return Vec::new() };
        // The nodes may have left a log without a recent record, and a reader may rightly refuse an earlier roster.
        let Some(newest) = records.front().filter(|newest| newest.finalized >= calm) else {
            return Vec::new();
        };
        let fit = AGGREGATOR_KEEPS.1 / self.vector_bytes.max(1);
        let is_offered = |(age, kept): &(usize, &Kept)| {
            let by_server = *age < SERVER_KEEPS && newest.servers.iter().any(is_linked);
            // The aggregator only gets the signatures that arrive before the next record.
            let is_prompt = kept.confirmed < kept.finalized.after(Duration::from_secs(1));
            let by_aggregator = *age < fit && kept.finalized >= calm && is_prompt && is_linked(aggregator);
            kept.servers == newest.servers && is_settled(kept.confirmed) && (by_server || by_aggregator)
        };
        records.iter().enumerate().filter(is_offered).map(|(_, kept)| kept.round).collect()
    }
}
