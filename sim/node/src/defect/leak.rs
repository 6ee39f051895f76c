//! Defects that make a client leak whether it is sending a message. Only a comparison of two runs detects them.

use core::time::Duration;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use zipnet_core::checks::{Mixed, Mixture};
use zipnet_core::types::id::{PeerId, Round};
use zipnet_core::wire;
use zipnet_core::wire::message::Message;
use zipnet_link::connection::transport::Channel;
use zipnet_link::event::{Event, Holds};
use zipnet_node::event::Observer as _;
use zipnet_properties::{Internal, Seen};
use zipnet_sim_world::SimWorld;
use zipnet_sim_world::network::Tap;
use zipnet_sim_world::processor::Processor;

/// How a client's behavior differs if its envelope holds a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Leak {
    /// The envelope is sent twice.
    Retry,
    /// The client requests the record of the round.
    Receipt,
    /// The protocol message that follows the envelope is longer.
    Size,
    /// That protocol message contains a different number.
    Field,
    /// That protocol message is sent before the envelope.
    Order,
    /// The client is a little slower for a while.
    Timing,
    /// A number in a log line differs.
    LogLine,
    /// A gauge differs.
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

    /// Attaches the leak to the world of the starting process.
    pub fn enter(&self, world: &SimWorld) {
        self.world.get_or_init(|| world.clone());
    }

    /// Observes the keyring, to learn whether the latest envelope holds a message.
    pub fn follow(&self, seen: Seen<'_>) {
        if let Seen::Internal(Internal::Mixed(Mixed { what: Mixture::Envelope { payload }, .. })) = seen {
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
        // No peer answers a request for this round.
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
