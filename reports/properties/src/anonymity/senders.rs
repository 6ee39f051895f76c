//! The ground truth about each envelope: its client's settings, and whether that client wrote a message.

use litemap::LiteMap;
use zipnet_core::wire::message::Header;
use zipnet_link::config::Part;

use crate::observation::{Seen, Setting};

/// The settings that decide when a client may write. The adversary knows them.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Settings {
    pub(super) cadence: u32,
    pub(super) floor: u32,
}

/// What a client could do and did under one header.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sender {
    pub(super) settings: Settings,
    /// Whether its settings allow a message under a first header like this one.
    pub(super) may_write: bool,
    pub(super) writes: bool,
}

/// The settings of each client's latest process, by node.
#[derive(Debug, Default)]
pub(super) struct Senders(LiteMap<usize, Settings>);

impl Senders {
    pub(super) fn see(&mut self, node: usize, seen: Seen<'_>) {
        if let Seen::Setting(Setting::Config(config)) = seen
            && let Part::Client(part) = &config.part
        {
            self.0.insert(node, Settings { cadence: part.cadence, floor: part.min_participants });
        }
    }

    /// Describes the envelope that a client has just made.
    pub(super) fn sealed(&self, node: usize, header: &Header, writes: bool) -> Sender {
        let settings = self.0.get(&node).copied().unwrap_or_default();
        Sender { settings, may_write: header.min_participants >= settings.floor, writes }
    }
}
