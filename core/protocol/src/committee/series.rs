//! The committee's side of a series: a round of the coded layout and its repeats.
//!
//! The state machine decodes each finalized vector and derives from the verdict which repeat, if any, may follow. A
//! repeat must keep the first round's roster, aggregator and participants, so it cannot narrow down a message's sender.

use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::{Applied, Committee, OpenRound, State};
use crate::checks::{Check, Checks};
use crate::layout::coded::Code;
use crate::layout::params::RoundParams;
use crate::types::bitmap::Bitmap;
use crate::types::id::Digest;
use crate::types::refused::Refused;
use crate::wire::broadcast;
use crate::wire::message::{Header, Repeat, RosterServer};
use crate::wire::registry::ClientRegistry;
use crate::wire::series::Schedule;

/// A series that still has undelivered lots.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Series {
    /// The header of its first round.
    pub first: Arc<Header>,
    /// The digest of that header.
    pub digest: Digest,
    /// The client registry that the first header pins.
    pub clients: ClientRegistry,
    /// The participants of the first round, and so of every repeat.
    pub participants: Bitmap,
    schedule: Schedule,
}

impl Series {
    /// The `repeat` field that the header of the open or next repeat must have.
    #[must_use]
    pub const fn repeat(&self) -> Repeat {
        Repeat { first: self.digest, lots: self.schedule.lots() }
    }

    /// What the state digest covers. The first header's digest covers that header and its registry.
    pub(super) const fn covered(&self) -> impl Serialize {
        (&self.digest, &self.participants, &self.schedule)
    }

    /// Whether the fields are consistent with each other and with `params`.
    pub(super) fn fits(&self, params: &RoundParams) -> bool {
        params.code().is_some()
            && self.first.params == *params
            && self.first.repeat.is_none()
            && self.clients.set() == self.first.clients
            && self.participants.len() == self.first.clients.count
            && self.schedule.is_sound()
    }
}

impl State {
    /// Whether the servers and the aggregator of a first header can still serve a repeat.
    fn can_repeat(&self, first: &Header) -> bool {
        let is_active = |listed: &RosterServer| {
            let server = self.servers.get(&listed.peer);
            server.is_some_and(|server| server.takes_part() && RosterServer::from(&server.bundle) == *listed)
        };
        self.aggregator.as_ref().is_some_and(|bundle| bundle.peer == first.aggregator)
            && first.servers.iter().all(is_active)
    }
}

impl<C: Checks> Committee<C> {
    /// The series whose repeat is open, or can be opened.
    #[must_use]
    pub fn series(&self) -> Option<&Series> {
        let state = &self.state;
        state.series.as_ref().filter(|series| state.open.is_some() || state.can_repeat(&series.first))
    }

    /// Validates the header of a repeat, and returns the registry that it pins.
    pub(super) fn check_repeat(&self, header: &Header) -> Result<ClientRegistry, Refused> {
        let series = self.series().filter(|_| self.state.open.is_none()).ok_or(Refused::NoRound)?;
        if header.repeat != Some(series.repeat()) {
            return Err(Refused::WrongHeader);
        }
        if header.clients != series.first.clients {
            return Err(Refused::WrongRegistry);
        }
        if !self.checks.enforce(Check::RepeatRoster) {
            self.check_roster(&header.servers)?;
        } else if !header.has_parties_of(&series.first) {
            return Err(Refused::WrongRoster);
        }
        Ok(series.clients.clone())
    }

    /// Decodes the vector of a finished round, starts, advances or ends its series, and returns the record's broadcast.
    pub(super) fn decode(&mut self, code: &Code, open: &OpenRound, applied: &Applied) -> Vec<u8> {
        let header = &open.header;
        let decoded = self.checks.decode(code, &open.digest, header.lots(), &applied.body);
        let series = self.state.series.take().unwrap_or_else(|| Series {
            first: Arc::clone(header),
            digest: open.digest,
            clients: open.clients.clone(),
            participants: applied.participants.clone(),
            schedule: Schedule::FIRST,
        });
        let schedule = series.schedule.after(code, &decoded).filter(|_| self.state.can_repeat(&series.first));
        self.state.series = schedule.map(|schedule| Series { schedule, ..series });
        broadcast::encode(&decoded, header.repeat.is_some(), self.state.series.is_some())
    }
}
