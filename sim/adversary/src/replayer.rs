//! An adversary that replays old messages, regardless of their original sender and recipient.

use bytes::Bytes;
use litemap::LiteMap;
use zipnet_core::signatures::countersign::Exchange;
use zipnet_core::types::id::PeerId;
use zipnet_core::wire;
use zipnet_core::wire::message::{Command, Message};
use zipnet_link::connection::frame::Frame as LinkFrame;
use zipnet_link::connection::transport::Channel;
use zipnet_node::consensus::codec::{Frame, Request, decode_frame};
use zipnet_node::consensus::types::Payload;
use zipnet_sim_world::random::Random;

use super::parts::{frame, remember, seeded_by};

/// The size of the reservoir sample of each message kind. Sampling per kind keeps frequent messages from evicting rare
/// ones, and uniform sampling keeps new messages from evicting all old ones.
const HEARD_MAX: usize = 16;

/// Permille of messages that are followed by a replay of an old one.
const REPEATED_PERMILLE: u32 = 150;

/// How many recent messages to a peer are kept for duplication, and the permille of messages followed by a duplicate.
const LATELY: usize = 3;
const ECHOED_PERMILLE: u32 = 400;

/// The kind byte of [`Message::Propose`].
const PROPOSE: u8 = 0;

/// A node's sample of protocol messages and log commands, and whether it replays them.
pub(super) struct Replayer {
    random: Random,
    remembers: bool,
    pub(super) speaks: bool,
    /// By kind: the number of messages seen, and a sample of them.
    heard: LiteMap<(u8, u8), (u64, Vec<Bytes>)>,
    /// The latest messages sent to each peer, newest first.
    lately: LiteMap<PeerId, Vec<Bytes>>,
    /// The latest distinct frames with a statement, and with countersignatures, newest first.
    statements: Vec<Bytes>,
    countersignatures: Vec<Bytes>,
}

impl Replayer {
    /// Creates a replayer with replay turned off.
    pub(super) fn new(remembers: bool) -> Self {
        Self {
            random: Random::new(0),
            remembers,
            speaks: false,
            heard: LiteMap::new(),
            lately: LiteMap::new(),
            statements: Vec::new(),
            countersignatures: Vec::new(),
        }
    }

    /// Seeds the generator from the node's secret, and thus from the seed of the run.
    pub(super) fn is_called(&mut self, secret: &[u8; 32]) {
        self.random = seeded_by(secret).fork("parrot");
    }

    /// Records an inbound or outbound message. Commands in log entries are recorded as proposals.
    pub(super) fn hears(&mut self, channel: Channel, message: &Bytes) {
        if !self.remembers {
            return;
        }
        if channel == Channel::Protocol {
            self.remember(message.clone());
        }
        for command in commands(channel, message) {
            self.remember(Bytes::from_owner(wire::encode(&Message::Propose(command))));
        }
    }

    fn remember(&mut self, message: Bytes) {
        let (seen, kept) = self.heard.entry(kind(&message)).or_default();
        *seen += 1;
        if kept.len() < HEARD_MAX {
            kept.push(message);
        } else if let Some(place) =
            usize::try_from(self.random.below(*seen)).ok().and_then(|place| kept.get_mut(place))
        {
            *place = message;
        }
    }

    /// A duplicate to send right after this message, recent enough that it may still be valid.
    pub(super) fn echo(&mut self, to: PeerId, channel: Channel, message: &Bytes) -> Option<(Channel, Bytes)> {
        if !self.speaks || channel != Channel::Protocol {
            return None;
        }
        let lately = self.lately.entry(to).or_default();
        remember(lately, message.clone(), LATELY);
        let echo = self.random.pick(lately).filter(|_| self.random.permille(ECHOED_PERMILLE))?;
        Some((channel, echo.clone()))
    }

    /// Records an outbound frame, and returns an older one about the same subject to send right after it.
    pub(super) fn old_frame(&mut self, channel: Channel, message: &Bytes) -> Option<(Channel, Bytes)> {
        if !self.remembers || channel != Channel::Control {
            return None;
        }
        let (kept, is_signed) = match frame(message)? {
            LinkFrame::Statement(_) => (&mut self.statements, true),
            LinkFrame::StatementsKnown(_) => (&mut self.statements, false),
            LinkFrame::Exchange(Exchange::Signatures(_)) => (&mut self.countersignatures, true),
            _ => return None,
        };
        if is_signed && !kept.contains(message) {
            remember(kept, message.clone(), HEARD_MAX);
        }
        if !self.speaks || kept.is_empty() || !self.random.permille(ECHOED_PERMILLE) {
            return None;
        }
        Some((channel, self.random.pick(kept)?.clone()))
    }

    /// An old message to replay along with one that the node sends on this channel.
    pub(super) fn says(&mut self, channel: Channel) -> Option<(Channel, Bytes)> {
        // The other channels are also used before the link is established.
        if !self.speaks || !matches!(channel, Channel::Protocol | Channel::Consensus | Channel::Bulk) {
            return None;
        }
        let now = self.random.permille(REPEATED_PERMILLE);
        let kinds: Vec<_> = self.heard.values().map(|(_, kept)| kept).collect();
        let kind = self.random.pick(&kinds).filter(|_| now)?;
        Some((Channel::Protocol, self.random.pick(kind)?.clone()))
    }
}

/// The commands in the entries of the log that a message carries.
pub(super) fn commands(channel: Channel, message: &[u8]) -> Vec<Command> {
    let frame = (channel == Channel::Bulk).then(|| decode_frame(message));
    let Some(Ok(Frame::Request(_, Request::Append { entries, .. }))) = frame else { return Vec::new() };
    let commands = entries.into_iter().filter_map(|entry| match entry.payload {
        Payload::Normal(command) => wire::decode_command(&command.0).ok(),
        Payload::Blank | Payload::Membership(_) => None,
    });
    commands.collect()
}

/// The kind of a protocol message, which follows the version, and for a proposal also the kind of its command.
pub(super) fn kind(message: &[u8]) -> (u8, u8) {
    let byte = |place: usize| message.get(place).copied().unwrap_or_default();
    (byte(1), if byte(1) == PROPOSE { byte(2) } else { 0 })
}
