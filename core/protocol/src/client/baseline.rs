//! The baseline roster of a client without pins. Later rosters must be as large, so that a leader cannot shrink the
//! roster until it has no honest server.

use alloc::collections::BTreeSet;

use super::FAREWELLS_MAX;
use crate::checks::Checks;
use crate::signatures::signed::Attributed;
use crate::types::id::{LogId, PeerId};
use crate::types::refused::Refused;
use crate::wire::message::{AnnouncedState, Announcement, Header};

/// The largest accepted roster. It shrinks only by retirement notices that the servers have signed.
#[derive(Default)]
pub(super) struct Baseline {
    roster: BTreeSet<PeerId>,
    retired: BTreeSet<(LogId, PeerId)>,
}

impl Baseline {
    /// Its servers that have not retired from the log.
    pub(super) fn servers(&self, log: LogId) -> impl Iterator<Item = &PeerId> {
        self.roster.iter().filter(move |server| !self.retired.contains(&(log, **server)))
    }

    /// Adopts the roster of a header, unless it is smaller.
    pub(super) fn accept(&mut self, header: &Header) {
        let roster: BTreeSet<PeerId> = header.roster().collect();
        let staying = roster.iter().filter(|server| !self.retired.contains(&(header.log, **server)));
        if staying.count() >= self.servers(header.log).count() {
            self.roster = roster;
        }
    }

    /// Verifies and stores a retirement notice. `current` is the client's log.
    pub(super) fn retire(
        &mut self,
        notice: &Announcement,
        current: Option<LogId>,
        checks: &impl Checks,
    ) -> Result<(), Refused> {
        let key = (notice.log, notice.server);
        if self.retired.contains(&key) {
            return Ok(());
        }
        if notice.standing != AnnouncedState::Leaving {
            return Err(Refused::Malformed);
        }
        notice.verified(checks)?;
        if self.retired.len() >= FAREWELLS_MAX {
            // A server can sign notices for any number of invented logs.
            let is_unused =
                |(log, server): &&(LogId, PeerId)| !self.roster.contains(server) || Some(*log) != current;
            let unused = *self.retired.iter().find(is_unused).ok_or(Refused::TooMany)?;
            self.retired.remove(&unused);
        }
        self.retired.insert(key);
        Ok(())
    }

    pub(super) fn check(&self) {
        assert!(
            self.retired.len() <= FAREWELLS_MAX,
            "{} retirement notices are kept, above the limit of {FAREWELLS_MAX}",
            self.retired.len()
        );
    }

    #[cfg(test)]
    pub(super) fn retired_mut(&mut self) -> &mut BTreeSet<(LogId, PeerId)> {
        &mut self.retired
    }
}
