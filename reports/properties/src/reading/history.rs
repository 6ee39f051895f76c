//! Whether the instance's history has every record, so that a member has no excuse for a gap.

use std::collections::BTreeMap;
use std::time::Duration;

use zipnet_core::types::id::{LogId, PeerId, Role};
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
    /// When each server's delay of its signatures has ended, or `Time::NEVER`.
    late_until: BTreeMap<usize, Time>,
    /// Whether the next [`Seen::Hindered`] is about such a delay.
    signs_late: bool,
}

impl History {
    pub(super) fn see(&mut self, now: Time, subject: &Subject, seen: Seen<'_>) {
        if let (true, Seen::Hindered { over }) = (self.signs_late, seen) {
            self.late_until.insert(subject.node, if over { now } else { Time::NEVER });
        }
        self.signs_late = matches!(seen, Seen::SignsLate);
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

    /// No node has a record that most servers have not signed yet.
    pub(super) fn is_complete(&self, now: Time) -> bool {
        !self.is_broken && self.late_until.values().all(|until| now.since(*until) >= FETCHED)
    }
}
