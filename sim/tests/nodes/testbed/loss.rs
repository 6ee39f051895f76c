//! The loss of one kind of message, which a test switches on and off.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use zipnet_core::types::id::PeerId;
use zipnet_link::connection::transport::Channel;
use zipnet_sim_world::network::Tap;

use super::Node;

pub(crate) struct Loss {
    applies_to: fn(Channel, &Bytes) -> bool,
    is_on: AtomicBool,
}

impl Loss {
    /// The senders must not have been started yet. The loss is off at first.
    pub(crate) fn install<'a>(
        senders: impl IntoIterator<Item = &'a mut Node>,
        applies_to: fn(Channel, &Bytes) -> bool,
    ) -> Arc<Self> {
        let loss = Arc::new(Self { applies_to, is_on: AtomicBool::new(false) });
        for sender in senders {
            sender.set_tap(loss.clone());
        }
        loss
    }

    pub(crate) fn begin(&self) {
        self.is_on.store(true, Ordering::Relaxed);
    }

    pub(crate) fn end(&self) {
        self.is_on.store(false, Ordering::Relaxed);
    }
}

impl Tap for Loss {
    fn sends(&self, _: PeerId, channel: Channel, message: Bytes) -> Vec<(Channel, Bytes)> {
        let is_lost = self.is_on.load(Ordering::Relaxed) && (self.applies_to)(channel, &message);
        if is_lost { Vec::new() } else { vec![(channel, message)] }
    }

    fn receives(&self, _: PeerId, _: Channel, _: &Bytes) -> bool {
        true
    }
}
