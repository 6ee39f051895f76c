//! What keeps the round of a message from identifying its author: the send delay, and the count of consecutive rounds
//! from which a publisher learns that its client has just returned.

use core::time::Duration;

use super::Client;
use crate::checks::{Check, Checks};
use crate::machine::{Effect, Job, Outbox};
use crate::types::id::{LogId, PeerId, Round};
use crate::types::time::Time;
use crate::wire::message::Header;

/// The send delay. Each first round has a secret coin of its own, which depends on no message, header or earlier
/// round. An aggregator therefore cannot steer the coins. It can still leave only one client with a waiting message, by
/// showing it no header while it makes the other clients' messages fail.
#[derive(Default)]
pub(super) struct Delay {
    /// See [`super::Input::SendDelay`].
    pub(super) rounds: u32,
    /// Whether the coin for the next first round allows a message. The keyring tosses it ahead, so that no envelope
    /// waits for it.
    pub(super) coin: bool,
}

impl Delay {
    /// Discards the coin, and requests another.
    pub(super) fn toss(&mut self, out: &mut Outbox) {
        self.coin = false;
        if self.rounds > 0 {
            out.push(Effect::Work(Job::TossCoin { sides: self.rounds.saturating_add(1) }));
        }
    }

    pub(super) fn holds_back(&self, checks: &impl Checks) -> bool {
        self.rounds > 0 && !self.coin && checks.enforce(Check::MessagesDelayed)
    }
}

/// The rounds that a client has sealed without an absence between them.
pub(super) struct Streak {
    first_rounds: u64,
    /// The last of them, which may be a repeat, and when it was sealed.
    last: (LogId, Round),
    sealed_at: Time,
    /// When the last first round was sealed, and how long after the one before.
    first_at: Time,
    gap: Duration,
    /// The peer that got the last envelope.
    pub(super) recipient: PeerId,
}

impl<C: Checks> Client<C> {
    /// In how many consecutive first rounds this client has taken part. It is 0 after a lost link, a missed round or a
    /// record without this client. It is also 0 while no header has come for twice the last gap between rounds, because
    /// a process that was frozen does not know yet what it has missed.
    #[must_use]
    pub fn rounds_in_a_row(&self, now: Time) -> u64 {
        let newest = self.log.zip(self.headers.keys().next_back().copied());
        let is_unbroken = |streak: &&Streak| {
            newest == Some(streak.last)
                && now.since(streak.sealed_at) <= streak.gap.max(self.config.resend).saturating_mul(2)
        };
        self.streak.as_ref().filter(is_unbroken).map_or(0, |streak| streak.first_rounds)
    }

    /// Counts a round that this client seals. It has missed none if it sealed the last one that has a record.
    pub(super) fn count_round(&mut self, header: &Header, recipient: PeerId) {
        let (now, last) = (self.now, (header.log, header.round));
        let before =
            self.streak.take().filter(|it| it.last.0 == header.log && header.previous.round <= it.last.1);
        let (first_rounds, first_at, gap) = match (before, header.repeat) {
            (Some(it), None) => (it.first_rounds.saturating_add(1), now, now.since(it.first_at)),
            (Some(it), Some(_)) => (it.first_rounds, it.first_at, it.gap),
            (None, None) => (1, now, Duration::ZERO),
            (None, Some(_)) => return,
        };
        self.streak = Some(Streak { first_rounds, last, sealed_at: now, first_at, gap, recipient });
    }
}
