//! The interface to the failure detector that servers and aggregators run, and the [`book`] of signed addresses.

pub mod book;

use std::collections::BTreeSet;

use bytes::Bytes;
use zipnet_core::types::id::PeerId;
use zipnet_core::types::time::Time;

/// The longest datagram that a peer may send, version byte included.
pub const DATAGRAM_BYTES_MAX: usize = 1200;

/// A sans-IO gossip protocol that detects failed peers. Its findings are only logged.
pub trait FailureDetector: Send {
    /// Sets the peers that are tracked no matter how many others are mentioned.
    fn set_members(&mut self, members: BTreeSet<PeerId>);
    /// Applies one input.
    fn handle(&mut self, now: Time, input: Input, out: &mut Vec<Effect>);
    /// When [`Input::Tick`] is due.
    fn deadline(&self) -> Time;
    /// Asserts the invariants after a tick, given the members and the peers that were announced and not forgotten. Only
    /// the simulator calls it.
    fn check_state(&self, _now: Time, _members: &BTreeSet<PeerId>, _contacts: &BTreeSet<PeerId>) {}
}

/// An input to the failure detector.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names of the fields say what they are")]
pub enum Input {
    /// A datagram came from a linked server or aggregator.
    Received {
        /// The sender, authenticated by the link.
        from: PeerId,
        bytes: Bytes,
    },
    /// Time passed. Safe to send at any time.
    Tick,
    /// A server or aggregator was linked: announce this node to it.
    Announce { peer: PeerId },
    /// The link with a peer is gone for good: no more announcements to it.
    Forget { peer: PeerId },
    /// This node is stopping: notify the others. Later inputs are ignored.
    Leave,
}

/// An output of the failure detector.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names of the fields say what they are")]
pub enum Effect {
    /// Send a datagram, if the peer is linked.
    Send { to: PeerId, bytes: Bytes },
    /// A peer is considered alive.
    Alive { peer: PeerId },
    /// A peer is considered dead, or has left.
    Dead { peer: PeerId },
    /// A datagram was refused; nothing changed.
    Rejected { from: PeerId },
}
