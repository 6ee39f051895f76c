//! The interface to the failure detector that servers and aggregators run, and the [`book`] of signed addresses.

pub mod book;

use std::collections::BTreeSet;

use bytes::Bytes;
use zipnet_core::id::PeerId;
use zipnet_core::time::Time;

/// The longest datagram that a peer may send, version byte included.
pub const DATAGRAM_BYTES_MAX: usize = 1200;

/// A sans-IO gossip protocol that suspects peers. Its verdicts are only logged.
pub trait FailureDetector: Send {
    /// Sets the peers that are tracked no matter how many others are mentioned.
    fn set_members(&mut self, members: BTreeSet<PeerId>);
    /// Applies one input.
    fn handle(&mut self, now: Time, input: Input, out: &mut Vec<Effect>);
    /// When [`Input::Tick`] is due.
    fn deadline(&self) -> Time;
}

/// Something that happened.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names of the fields say what they are")]
pub enum Input {
    /// A datagram came from a linked server or aggregator.
    Received {
        /// From whom, as the link says.
        from: PeerId,
        bytes: Bytes,
    },
    /// Time passed. Harmless at any moment.
    Tick,
    /// This server or aggregator is linked: say hello to it.
    Announce { peer: PeerId },
    /// The link with a peer is gone for good: no more announcements to it.
    Forget { peer: PeerId },
    /// This node stops: tell the others. Everything after this is ignored.
    Leave,
}

/// Something that gossip wants done, or believes.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names of the fields say what they are")]
pub enum Effect {
    /// Send a datagram, if the peer is linked.
    Send { to: PeerId, bytes: Bytes },
    /// A peer is believed to live.
    Alive { peer: PeerId },
    /// A peer is believed to be dead or to have left.
    Dead { peer: PeerId },
    /// A datagram was refused; nothing changed.
    Rejected { from: PeerId },
}
