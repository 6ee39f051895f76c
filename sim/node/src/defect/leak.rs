//! Clients that give away whether they write, each in another way. Only a comparison of two runs finds that.

use core::time::Duration;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use zipnet_core::checks::{Mixed, Mixture};
use zipnet_core::types::id::{PeerId, Round};
use zipnet_core::wire;
use zipnet_core::wire::message::Message;
use zipnet_node::event::{Event, Holds, Observer as _};
use zipnet_node::world::Channel;
use zipnet_properties::Seen;
use zipnet_sim_world::SimWorld;
use zipnet_sim_world::network::Tap;
use zipnet_sim_world::processor::Processor;

/// What is different if an envelope holds a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Leak {
    /// It is sent twice.
    Retry,
    /// The record of its round is asked for.
    Receipt,
    /// The message behind it is longer.
    Size,
    /// That message has another number in it.
    Field,
    /// That message comes first.
    Order,
    /// The client is a little slower for a while.
    Timing,
    /// A number in a log line.
    LogLine,
    /// A gauge.
    Metric,
}

/// All of them, with their markers.
pub(super) const LEAKS: &[(Leak, &str)] = &[
    (Leak::Retry, "zipnet-canary:leak-retry"),
    (Leak::Receipt, "zipnet-canary:leak-receipt"),
    (Leak::Size, "zipnet-canary:leak-size"),
    (Leak::Field, "zipnet-canary:leak-field"),
    (Leak::Order, "zipnet-canary:leak-order"),
    (Leak::Timing, "zipnet-canary:leak-timing"),
    (Leak::LogLine, "zipnet-canary:leak-log-line"),
    (Leak::Metric, "zipnet-canary:leak-metric"),
];

/// A leak in one process.
#[derive(Debug)]
pub struct Leaking {
    leak: Leak,
    processor: Processor,
    world: OnceLock<SimWorld>,
    writes: AtomicBool,
}

impl Leaking {
    /// A leak in the client that runs on this processor.
    pub fn new(leak: Leak, processor: Processor) -> Self {
        Self { leak, processor, world: OnceLock::new(), writes: AtomicBool::new(false) }
    }

    /// The process begins.
    pub fn enter(&self, world: &SimWorld) {
        self.world.get_or_init(|| world.clone());
    }

    /// Its keyring has done something.
    pub fn follow(&self, seen: Seen<'_>) {
        if let Seen::Mixed(Mixed { what: Mixture::Envelope { payload }, .. }) = seen {
            self.writes.store(payload.is_some(), Ordering::SeqCst);
        }
    }
}

impl Tap for Leaking {
    fn sends(&self, _: PeerId, channel: Channel, message: Bytes) -> Vec<(Channel, Bytes)> {
        let mut said = vec![(channel, message.clone())];
        let (Channel::Protocol, Ok(Message::Envelope(envelope)), Some(world)) =
            (channel, wire::decode(&message), self.world.get())
        else {
            return said;
        };
        let writes = self.writes.load(Ordering::SeqCst);
        let asks = |round| {
            (channel, Bytes::from_owner(wire::encode(&Message::RecordsWanted { from: Round(round) })))
        };
        // Nobody answers a question about this round.
        let never = 1 << 15;
        match self.leak {
            Leak::Retry => said.extend(writes.then_some((channel, message))),
            Leak::Receipt => said.extend(writes.then(|| asks(envelope.round.0))),
            Leak::Size => said.push(asks(if writes { never << 7 } else { never })),
            Leak::Field => said.push(asks(never + u64::from(writes))),
            Leak::Order => said.insert(usize::from(!writes), asks(never)),
            Leak::Timing => self.processor.slow_down(Duration::from_millis(writes.into())),
            Leak::LogLine => world.observe(Event::Warned(format!("{} under way", u8::from(writes)))),
            Leak::Metric => {
                world.observe(Event::Holds(Holds { servers: 0, clients: writes.into(), roster: Vec::new() }))
            }
        }
        said
    }

    fn receives(&self, _: PeerId, _: Channel, _: &Bytes) -> bool {
        true
    }
}
