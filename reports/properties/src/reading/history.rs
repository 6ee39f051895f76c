//! Whether the instance's history has every record, so that a member has no excuse for a gap.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use zipnet_core::committee::RECORDS_KEPT;
use zipnet_core::types::id::{LogId, PeerId, Role, Round};
use zipnet_core::types::time::Time;
use zipnet_facts::Fact;
use zipnet_link::config::Part;

use crate::{Seen, Subject};

/// How long the aggregator may take to fetch and store a record whose signatures were late.
const FETCHED: Duration = Duration::from_secs(10);

/// The history is complete while one honest aggregator has served one log, and has kept it on a working disk. Restarts and
/// crashes of any node, and faults at members, excuse nothing.
#[derive(Debug, Default)]
pub(super) struct History {
    served: Option<(LogId, PeerId)>,
    is_broken: bool,
    newest: Round,
    late: BTreeMap<Round, Late>,
}

/// A record that most of its servers did not sign at once. Until they do, only servers have it.
#[derive(Debug)]
struct Late {
    servers: Vec<PeerId>,
    /// When a majority could sign it, or `Time::NEVER`.
    signed: Time,
    /// How many later records there are, and when the servers dropped this one.
    age: usize,
    dropped: Time,
}

impl History {
    /// `late` are the servers that delay their signatures now.
    pub(super) fn see(&mut self, now: Time, subject: &Subject, seen: Seen<'_>, late: &BTreeSet<PeerId>) {
        self.follow_signatures(now, seen, late);
        let is_aggregator = subject.role == Role::Aggregator;
        self.is_broken |= subject.liar
            || match seen {
                Seen::Configured(config) => {
                    matches!(&config.part, Part::Aggregator(part) if part.history.is_none())
                }
                Seen::Fact(Fact::RoundOpened { log, aggregator, .. }) => {
                    *self.served.get_or_insert((*log, *aggregator)) != (*log, *aggregator)
                }
                Seen::DiskLost | Seen::FileFailed | Seen::Hindered { .. } => is_aggregator,
                Seen::Read(super::Read::Expires) | Seen::Tampers { .. } => true,
                _ => false,
            };
    }

    fn follow_signatures(&mut self, now: Time, seen: Seen<'_>, late: &BTreeSet<PeerId>) {
        let most_sign =
            |servers: &[PeerId]| 2 * servers.iter().filter(|it| late.contains(it)).count() < servers.len();
        match seen {
            Seen::Hindered { .. } => {
                for record in self.late.values_mut().filter(|record| most_sign(&record.servers)) {
                    record.signed = record.signed.min(now);
                }
            }
            Seen::Fact(Fact::RoundFinalized { end } | Fact::RoundApplied { end })
                if end.round >= self.newest =>
            {
                if core::mem::replace(&mut self.newest, end.round) < end.round {
                    for record in self.late.values_mut().filter(|record| record.age < RECORDS_KEPT) {
                        record.age += 1;
                        record.dropped = if record.age == RECORDS_KEPT { now } else { Time::NEVER };
                    }
                }
                if !most_sign(&end.servers) {
                    let servers = end.servers.clone();
                    self.late.insert(
                        end.round,
                        Late { servers, signed: Time::NEVER, age: 0, dropped: Time::NEVER },
                    );
                }
            }
            _ => {}
        }
    }

    /// Whether a member may lack one of these rounds. It must wait for a late record while the servers keep it, unless its
    /// waiting time has ended at `timed_out`.
    pub(super) fn excuses(&self, rounds: Range<Round>, timed_out: Option<Time>) -> bool {
        let is_lost = |record: &Late| {
            record.dropped.min(timed_out.unwrap_or(Time::NEVER)) < record.signed.after(FETCHED)
        };
        self.is_broken || self.late.iter().any(|(round, record)| rounds.contains(round) && is_lost(record))
    }
}
