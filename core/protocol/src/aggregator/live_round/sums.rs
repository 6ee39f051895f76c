//! What relays add to a fold: a relay folds a subset of the clients, and its aggregator folds the resulting sums.

use core::time::Duration;

use super::{LiveRound, Stage};
use crate::types::bitmap::{Bitmap, index};
use crate::types::id::PeerId;
use crate::types::refused::Refused;
use crate::types::time::Time;
use crate::wire::registry::ClientRegistry;
use crate::wire::relay::Sum;

impl LiveRound {
    /// The registry that the header pins, once it is known.
    pub(crate) const fn registry(&self) -> Option<&ClientRegistry> {
        self.clients.as_ref()
    }

    /// The registry that the header pins, while envelopes are accepted.
    pub(crate) fn open_registry(&self) -> Option<&ClientRegistry> {
        self.clients.as_ref().filter(|_| self.is_folding() && !self.is_orphan())
    }

    /// A client's place in the pinned registry. It is known after the fold too, because envelopes are still resent
    /// then.
    pub(crate) fn place_of(&self, client: &PeerId) -> Option<u32> {
        self.clients.as_ref()?.index_of(client)
    }

    /// The time left until the fold ends.
    pub(crate) fn remaining(&self, now: Time) -> Duration {
        self.timer.ends_at().since(now)
    }

    /// Whether the client at this place may take part.
    pub(crate) fn admits(&self, place: u32) -> bool {
        let client = self.clients.as_ref().and_then(|clients| clients.at(place));
        client.is_some() && !self.refused.get(place)
    }

    /// On a relay: admits only these clients, and those that are already folded.
    pub(crate) fn restrict_to(&mut self, clients: &Bitmap) {
        let (folded, count) = (self.participants.bitmap(), self.header.clients.count);
        self.refused = Bitmap::new(count);
        for place in (0..count).filter(|place| !clients.get(*place) && !folded.get(*place)) {
            self.refused.set(place);
        }
        self.eligible = index(count.saturating_sub(self.refused.count_ones()));
    }

    /// On a relay: whether every admitted client is folded.
    pub(crate) fn is_complete(&self) -> bool {
        self.participants.count() == self.eligible
    }

    /// On a relay: everything that is folded so far, unless the round is over.
    pub(crate) fn sum(&self) -> Option<Sum> {
        let Stage::Folding(fold) = &self.stage else { return None };
        Some(Sum {
            header: self.digest,
            participants: self.participants.bitmap().clone(),
            body: fold.as_bytes().to_vec(),
            declined: self.participants.decliners().collect(),
        })
    }

    /// On the aggregator: folds a relay's sum in place of its `previous` one. Returns the number of new participants.
    pub(crate) fn add_sum(&mut self, sum: &Sum, previous: Option<&Sum>) -> Result<u32, Refused> {
        if sum.participants.len() != self.header.clients.count {
            return Err(Refused::WrongLength);
        }
        if !sum.participants.iter_ones().all(|place| self.admits(place)) {
            return Err(Refused::RefusedClient);
        }
        if previous.is_some_and(|previous| !previous.participants.is_subset(&sum.participants)) {
            return Err(Refused::Duplicate);
        }
        let Stage::Folding(fold) = &mut self.stage else { return Err(Refused::AggregateIn) };
        // XOR removes the previous sum. Its length was checked when it was added.
        for body in [Some(sum), previous].into_iter().flatten().map(|sum| &sum.body) {
            fold.add(body).map_err(|_| Refused::WrongLength)?;
        }
        Ok(self.participants.insert_summed(&sum.participants))
    }

    /// On the aggregator: records why the client at this place has declined.
    pub(crate) fn decline_at(&mut self, place: u32, reason: Refused) {
        if self.admits(place) {
            self.participants.decline(place, reason, true);
        }
    }
}
