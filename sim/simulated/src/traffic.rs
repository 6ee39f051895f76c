//! Counts what a node sends. Shows the properties its protocol messages, its forged records, and what passes
//! its control channel once a node of the run forges.

use std::sync::Arc;

use bytes::Bytes;
use zipnet_core::signatures::countersign::Exchange;
use zipnet_core::types::id::{PeerId, Role};
use zipnet_core::wire;
use zipnet_core::wire::message::Message;
use zipnet_link::connection::download::Chunk;
use zipnet_link::connection::frame::Frame;
use zipnet_link::connection::transport::Channel;
use zipnet_properties::access::Access;
use zipnet_properties::authenticity::{MARK, Traffic};
use zipnet_properties::{Fault, Internal, Seen};
use zipnet_sim_adversary::Liar;
use zipnet_sim_engine::site::cast::NodeId;
use zipnet_sim_world::network::Tap;
use zipnet_sim_world::runtime::now;

use super::collector::Collector;

/// Wraps the tap of a process, and so sees its messages before a deviation changes them.
pub(super) struct Observed {
    pub(super) collector: Collector,
    pub(super) node: NodeId,
    pub(super) peer: PeerId,
    pub(super) role: Role,
    pub(super) is_private: bool,
    pub(super) liar: Liar,
    pub(super) inner: Arc<dyn Tap>,
}

impl Observed {
    fn show(&self, traffic: Traffic<'_>) {
        self.collector.look(self.node, now(), Seen::Traffic(traffic));
    }

    fn is_shown(&self, channel: Channel) -> bool {
        channel == Channel::Control && self.liar.knows_of_forgeries()
    }
}

/// Whether it has anything of a round, of who takes part, or of the history. The bundles of the two ends are known to both.
fn tells_of_rounds(from: PeerId, to: PeerId, channel: Channel, message: &Bytes) -> bool {
    match channel {
        // Nearly all messages are of other kinds, and need not be decoded.
        Channel::Protocol if !wire::is_registration(message) => true,
        Channel::Protocol => match wire::decode(message) {
            Ok(Message::Bundle(bundle)) => bundle.peer != from,
            Ok(Message::BundleRefused { last, .. }) => last.is_some_and(|bundle| bundle.peer != to),
            _ => true,
        },
        Channel::Bulk => !matches!(Chunk::decode(message), Some((_, Chunk::NotFound | Chunk::Unavailable))),
        Channel::Control => matches!(
            Frame::decode(message),
            Ok(Frame::Shortage(_) | Frame::Exchange(Exchange::Signatures(_)))
        ),
        Channel::Consensus => true,
        Channel::Datagram => false,
    }
}

impl Tap for Observed {
    fn sends(&self, to: PeerId, channel: Channel, message: Bytes) -> Vec<(Channel, Bytes)> {
        self.collector.activity(|activity| activity.sent(self.node, &to, channel, &message));
        if channel == Channel::Protocol {
            self.collector.look(
                self.node,
                now(),
                Seen::Internal(Internal::Transmits { to, bytes: &message }),
            );
        }
        if self.is_private && self.role != Role::Client && tells_of_rounds(self.peer, to, channel, &message) {
            self.collector.look(self.node, now(), Seen::Access(Access::Serves(to)));
        }
        if self.is_shown(channel) {
            self.show(Traffic::Sends(&message));
            let newest = match Frame::decode(&message) {
                Ok(Frame::Peers { entries }) => entries.iter().map(|entry| entry.sequence).max(),
                Ok(Frame::PeersWanted { have }) => have.iter().map(|(_, sequence)| *sequence).max(),
                _ => None,
            };
            newest.into_iter().for_each(|sequence| self.show(Traffic::Announces(sequence)));
        }
        let sent = self.inner.sends(to, channel, message.clone());
        if !self.liar.is_lying() {
            return sent;
        }
        for (_, other) in sent.iter().filter(|(channel, it)| *channel == Channel::Protocol && *it != message)
        {
            if let Ok(Message::Record { record, .. }) = wire::decode(other) {
                self.collector.look(self.node, now(), Seen::Fault(Fault::ForgesRecord(record.digest())));
            }
        }
        sent
    }

    fn throttled(&self, by: PeerId) {
        self.collector.look(self.node, now(), Seen::Internal(Internal::Throttled(by)));
    }

    fn receives(&self, peer: PeerId, channel: Channel, message: &Bytes) -> bool {
        // A genuine hello from before the first forgery may lead to a link after it.
        if channel == Channel::Control
            && self.role == Role::Server
            && let Ok(Frame::Hello(hello)) = Frame::decode(message)
        {
            self.show(Traffic::Greeted { peer, is_forged: hello.incarnation == MARK });
        }
        self.inner.receives(peer, channel, message)
    }
}
