//! Which clients a round still waits for, and which ones its last attempt lacked.

use alloc::vec::Vec;

use super::LiveRound;
use crate::machine::{Outbox, Report};
use crate::types::bitmap::{Bitmap, index};
use crate::types::id::PeerId;
use crate::wire::registry::ClientRegistry;

impl LiveRound {
    /// Whether the fold is open and would take this client's envelope, under the bundle that the header lists.
    pub(crate) fn awaits(&self, client: &PeerId) -> bool {
        let is_missing = |place: u32| self.admits(place) && !self.participants.bitmap().get(place);
        self.is_folding() && self.place_of(client).is_some_and(is_missing)
    }

    /// Names the clients that have not answered a repeat by the fold deadline, and so have ended its series. One that
    /// declines is not among them, because a server can give it a reason to.
    pub(crate) fn report_missed_repeat(&self, out: &mut Outbox) {
        if self.header.repeat.is_none() || !self.is_folding() || self.told.is_none() {
            return;
        }
        for (place, (client, _)) in (0..).zip(self.clients.iter().flat_map(ClientRegistry::iter)) {
            if !self.refused.get(place) && !self.participants.has_answered(place) {
                out.report(Report::RepeatMissed { client: *client, round: self.header.round });
            }
        }
    }

    /// The clients of the last attempt that have no envelope in it.
    pub(crate) fn absent_clients(&self) -> Vec<PeerId> {
        let Some((clients, folded)) = self.last_attempt() else { return Vec::new() };
        let absent = (0..).zip(clients.iter()).filter(|(place, _)| !folded.get(*place));
        absent.map(|(_, (client, _))| *client).collect()
    }

    /// The registry and the participants of the newest fold that was completed, or was below the floor at its deadline.
    pub(super) fn last_attempt(&self) -> Option<(&ClientRegistry, &Bitmap)> {
        let has_floor = self.participants.count() >= index(self.floor);
        let is_decided = !self.is_orphan() && if self.is_folding() { self.told.is_some() } else { has_floor };
        let own = self.clients.as_ref().filter(|_| is_decided).zip(Some(self.participants.bitmap()));
        own.or(self.earlier_attempt.as_ref().map(|(clients, folded)| (clients, folded)))
    }
}
