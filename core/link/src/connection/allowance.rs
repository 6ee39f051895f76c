//! The size and rate limits of a connection, which the real transport and the simulated one both enforce.
//!
//! Until a node [trusts](super::transport::Connection::trust) a peer, that may send only what a client needs to.

use core::time::Duration;

use zipnet_core::types::time::Time;
use zipnet_core::wire::MESSAGE_BYTES_MAX;

use super::frame::FRAME_BYTES_MAX;
use super::transport::Channel;

/// The space for everything in a client's message other than the vector. None of it grows with the instance.
pub const OVERHEAD: usize = 16 << 10;
/// How many messages of the largest size an untrusted peer may send on a channel in a second.
const MESSAGES_PER_SECOND: usize = 8;
/// How far an untrusted peer may be ahead of its rate.
const BURST: Duration = Duration::from_secs(1);

/// What a peer may send, and how much is queued for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Allowance {
    vector_bytes: usize,
    overhead: usize,
}

impl Allowance {
    /// The limits for rounds with a vector of this size.
    #[must_use]
    pub const fn new(vector_bytes: usize) -> Self {
        Self { vector_bytes, overhead: OVERHEAD }
    }

    /// Replaces [`OVERHEAD`] in the size and rate of protocol messages, so that a small simulation can reach them.
    #[must_use]
    pub const fn with_overhead(self, overhead: usize) -> Self {
        Self { overhead, ..self }
    }

    /// The largest message on a channel. A larger one ends the connection.
    #[must_use]
    pub const fn message_bytes(self, channel: Channel, is_trusted: bool) -> usize {
        match (channel, is_trusted) {
            (Channel::Control, _) => FRAME_BYTES_MAX,
            (_, true) => MESSAGE_BYTES_MAX,
            (_, false) => self.unit(channel),
        }
    }

    /// The most bytes that are queued for sending to the peer.
    #[must_use]
    pub const fn queue_bytes(self, is_trusted: bool) -> usize {
        if is_trusted { 64 << 20 } else { self.vector_bytes.saturating_add(OVERHEAD).saturating_mul(32) }
    }

    const fn unit(self, channel: Channel) -> usize {
        self.vector_bytes.saturating_add(if matches!(channel, Channel::Protocol) {
            self.overhead
        } else {
            OVERHEAD
        })
    }
}

/// Limits the byte rate of an untrusted peer on one channel, by the generic cell rate algorithm.
#[derive(Clone, Copy, Debug, Default)]
pub struct Throttle {
    /// When all bytes so far would have arrived at the steady rate.
    due: Time,
}

impl Throttle {
    /// Counts `bytes`. If they exceed the rate, returns how long they must wait.
    pub fn charge(
        &mut self,
        now: Time,
        allowance: Allowance,
        channel: Channel,
        bytes: usize,
    ) -> Option<Duration> {
        let rate = allowance.unit(channel).saturating_mul(MESSAGES_PER_SECOND).max(1);
        let nanos = u64::try_from(bytes as u128 * 1_000_000_000 / rate as u128).unwrap_or(u64::MAX);
        self.due = self.due.max(now).after(Duration::from_nanos(nanos));
        self.due.since(now).checked_sub(BURST).filter(|wait| !wait.is_zero())
    }
}

#[cfg(test)]
mod tests {
    use zipnet_core::crypto::key::{PublicKey, Signature};
    use zipnet_core::types::id::{Epoch, Role, Round, UniqueId};
    use zipnet_core::wire::message::{Boot, Bundle, Envelope, Message};
    use zipnet_core::wire::{encode, registry::CLIENTS_MAX};

    use super::*;

    #[test]
    fn the_largest_messages_of_a_client_fit_and_so_does_the_largest_registry() {
        let (peer, log, header, signature): (_, _, _, Signature) = Default::default();
        let (role, instance, round_key) = (Role::Client, UniqueId([0; 32]), PublicKey([0; 32]));
        let (epoch, boot) = (Epoch(u64::MAX), Some(Boot { key: [0; 32], signature }));
        let bundle = Bundle { peer, role, instance, epoch, round_key, floors: None, boot, signature };
        let envelope =
            Envelope { log, round: Round(u64::MAX), header, epoch, body: vec![0; 1 << 20], signature };
        let [bundle, envelope] =
            [Message::Bundle(bundle), Message::Envelope(envelope)].map(|it| encode(&it).len());
        let limit = |vector, is_trusted| Allowance::new(vector).message_bytes(Channel::Protocol, is_trusted);
        assert!(bundle <= limit(0, false) && envelope <= limit(1 << 20, false));
        assert!(bundle * CLIENTS_MAX as usize + OVERHEAD <= limit(0, true), "a bundle has {bundle} bytes");
    }

    #[test]
    fn bytes_beyond_a_burst_wait_and_a_pause_earns_no_larger_one() {
        let (allowance, mut throttle) = (Allowance::new(1000), Throttle::default());
        let largest = allowance.message_bytes(Channel::Protocol, false);
        for now in [Time(0), Time(0).after(Duration::from_secs(60))] {
            let waits = [(); 10].map(|()| throttle.charge(now, allowance, Channel::Protocol, largest));
            assert_eq!(waits[..8], [None; 8]);
            assert_eq!(waits[8..], [125, 250].map(|millis| Some(Duration::from_millis(millis))));
        }
    }

    #[test]
    fn an_untrusted_peer_may_send_a_vector_and_16_kib() {
        let allowance = Allowance::new(1_000);
        for (channel, limits) in [
            (Channel::Control, [65_536, 65_536]),
            (Channel::Protocol, [17_384, 80 << 20]),
            (Channel::Consensus, [17_384, 80 << 20]),
        ] {
            assert_eq!([false, true].map(|is_trusted| allowance.message_bytes(channel, is_trusted)), limits);
        }
        assert_eq!(
            [false, true].map(|is_trusted| allowance.queue_bytes(is_trusted)),
            [32 * 17_384, 64 << 20]
        );
    }
}
