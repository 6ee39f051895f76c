//! Which clients a round still waits for, and which ones its last attempt lacked.

use alloc::vec::Vec;

use super::LiveRound;
use crate::types::bitmap::{Bitmap, index};
use crate::types::id::PeerId;
use crate::wire::registry::ClientRegistry;

impl LiveRound {
    /// Whether the fold is open and would take this client's envelope, under the bundle that the header lists.
    pub(crate) fn awaits(&self, client: &PeerId) -> bool {
        let is_missing = |place: u32| self.admits(place) && !self.participants.bitmap().get(place);
        self.is_folding() && self.place_of(client).is_some_and(is_missing)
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
