//! Whether the instance's history has every record, so that a member has no excuse for a gap.

use zipnet_core::types::id::{LogId, PeerId, Role};
use zipnet_facts::Fact;
use zipnet_link::config::Part;

use crate::{Seen, Subject};

/// The history is complete while one honest aggregator has served one log, and has kept it on a working disk. Restarts and
/// crashes of any node, and faults at members, excuse nothing.
#[derive(Debug, Default)]
pub(super) struct History {
    served: Option<(LogId, PeerId)>,
    is_broken: bool,
}

impl History {
    pub(super) fn see(&mut self, subject: &Subject, seen: Seen<'_>) {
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

    pub(super) const fn is_complete(&self) -> bool {
        !self.is_broken
    }
}
