//! A fixed congestion window, because TCP already controls congestion below a tunnel.
//!
//! A second slow start would cost an envelope further round trips. A window that grew would never see a loss, and would let a
//! download fill the buffers ahead of a round's messages.

use core::any::Any;
use std::sync::Arc;
use std::time::Instant;

use quinn::congestion::{Controller, ControllerFactory};

use crate::network::Limits;
use crate::network::packets::PACKET_LEN_MAX;

/// Half a second at 2 Mbit/s.
const BYTES_MIN: usize = 128 << 10;
/// Room in the queue for acknowledgements and other short packets.
const SHORT_PACKETS: usize = 32;

#[derive(Clone, Copy, Debug)]
pub(super) struct FixedWindow {
    bytes: usize,
}

impl FixedWindow {
    /// QUIC spreads a window over a round trip, so a vector leaves in a quarter of one at most.
    pub(super) fn new(limits: Limits) -> Self {
        Self { bytes: limits.vector_bytes.saturating_mul(4).max(BYTES_MIN) }
    }

    /// The length of a queue that holds a whole window.
    pub(super) fn packets(self) -> usize {
        self.bytes / usize::from(PACKET_LEN_MAX) + SHORT_PACKETS
    }
}

impl Controller for FixedWindow {
    fn on_congestion_event(&mut self, _: Instant, _: Instant, _: bool, _: u64) {}

    fn on_mtu_update(&mut self, _: u16) {}

    fn window(&self) -> u64 {
        self.bytes as u64
    }

    fn initial_window(&self) -> u64 {
        self.window()
    }

    fn clone_box(&self) -> Box<dyn Controller> {
        Box::new(*self)
    }

    fn into_any(self: Box<Self>) -> Box<dyn Any> {
        self
    }
}

impl ControllerFactory for FixedWindow {
    fn build(self: Arc<Self>, _: Instant, _: u16) -> Box<dyn Controller> {
        self.clone_box()
    }
}
