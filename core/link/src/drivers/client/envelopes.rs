//! Holds an envelope back while an earlier one is still on its way, and drops it if its round ends meanwhile.
//!
//! A link delivers in order, so on a slow uplink the envelopes of finished rounds would pile up and delay every later one.
//! Cover traffic is treated like a message.

use std::sync::Arc;
use std::time::Duration;

use zipnet_core::types::id::{PeerId, Round};
use zipnet_core::types::time::Time;

/// How often the link is checked while an envelope waits. The transport reports no progress by itself.
const POLL: Duration = Duration::from_millis(100);

/// A link with this many unacknowledged bytes is backlogged. Less may be a bundle or a request.
pub(super) const BACKLOG_BYTES: usize = 4 << 10;

#[derive(Debug, Default)]
pub(super) struct Envelopes {
    /// The round of the newest envelope.
    round: Round,
    /// The newest envelope, its recipient, and when its link is checked again.
    held: Option<(Arc<[u8]>, PeerId, Time)>,
}

impl Envelopes {
    /// Replaces the envelope that waits.
    pub(super) fn hold(&mut self, now: Time, to: PeerId, envelope: Arc<[u8]>) {
        self.held = Some((envelope, to, now));
    }

    /// The client has sealed an envelope for this round.
    pub(super) fn begin(&mut self, round: Round) {
        *self = Self { round, held: None };
    }

    /// This round has a record.
    pub(super) fn end(&mut self, round: Round) {
        self.held.take_if(|_| round == self.round);
    }

    pub(super) const fn is_holding(&self) -> bool {
        self.held.is_some()
    }

    pub(super) fn deadline(&self) -> Time {
        self.held.as_ref().map_or(Time::NEVER, |(.., due)| *due)
    }

    /// The envelope to send now.
    pub(super) fn release(
        &mut self,
        now: Time,
        is_backlogged: impl FnOnce(&PeerId) -> bool,
    ) -> Option<(PeerId, Arc<[u8]>)> {
        let (_, to, due) = self.held.as_mut().filter(|(.., due)| *due <= now)?;
        if is_backlogged(to) {
            *due = now.after(POLL);
            return None;
        }
        self.held.take().map(|(envelope, to, _)| (to, envelope))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample::{at, peer};

    #[test]
    fn only_the_newest_envelope_follows_a_backlog() {
        let mut envelopes = Envelopes::default();
        for (now, round) in [(0, 1), (3_000, 2)] {
            envelopes.hold(at(now), peer(1), [round].into());
            assert_eq!(envelopes.release(at(now), |_| true), None);
        }
        assert_eq!(envelopes.deadline(), at(3_100));
        assert_eq!(envelopes.release(at(3_100), |_| false), Some((peer(1), [2].into())));
        assert_eq!(envelopes.deadline(), Time::NEVER);
    }

    #[test]
    fn the_envelope_of_a_finished_round_is_dropped() {
        let mut envelopes = Envelopes::default();
        envelopes.begin(Round(5));
        envelopes.hold(at(0), peer(1), [5].into());
        envelopes.end(Round(4));
        assert_eq!(envelopes.deadline(), at(0));
        envelopes.end(Round(5));
        assert_eq!(envelopes.release(at(0), |_| false), None);
    }
}
