//! Observes what a server acknowledges to other servers as durable.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use zipnet_core::types::id::PeerId;
use zipnet_core::wire;
use zipnet_core::wire::message::{Command, Message};
use zipnet_node::consensus::codec::{Frame, Reply, Request, decode_frame};
use zipnet_node::world::Channel;
use zipnet_properties::Seen;
use zipnet_sim_engine::site::cast::NodeId;
use zipnet_sim_world::network::Tap;
use zipnet_sim_world::runtime::now;
use zipnet_sim_world::util::lock;

use super::collector::Collector;

/// Reports a server process's acknowledgements to the collector, whatever later taps do to its messages.
pub(super) struct Inspector {
    collector: Collector,
    node: NodeId,
    behind: Arc<dyn Tap>,
    /// What it would mean to agree to each unanswered request.
    asked: Mutex<BTreeMap<(PeerId, u64), Seen<'static>>>,
}

impl Inspector {
    pub(super) fn new(collector: Collector, node: NodeId, behind: Arc<dyn Tap>) -> Self {
        Self { collector, node, behind, asked: Mutex::default() }
    }
}

impl Tap for Inspector {
    fn sends(&self, to: PeerId, channel: Channel, message: Bytes) -> Vec<(Channel, Bytes)> {
        /// Longer messages hold entries or a vector, and are not worth decoding.
        const SHORT: usize = 256;
        match channel {
            Channel::Protocol if message.len() < SHORT => {
                if let Ok(Message::Propose(Command::SignRecord(own))) = wire::decode(&message) {
                    self.collector.look(self.node, now(), Seen::Vouches { record: own.record });
                }
            }
            Channel::Consensus | Channel::Bulk if message.len() < SHORT => {
                if let Ok(Frame::Reply(number, reply)) = decode_frame(&message)
                    && let Some(claim) = lock(&self.asked).remove(&(to, number))
                    && matches!(reply, Reply::Appended | Reply::Voted { granted: true, .. })
                {
                    self.collector.look(self.node, now(), claim);
                }
            }
            _ => {}
        }
        self.behind.sends(to, channel, message)
    }

    fn receives(&self, from: PeerId, channel: Channel, message: &Bytes) -> bool {
        if matches!(channel, Channel::Consensus | Channel::Bulk)
            && let Ok(Frame::Request(number, request)) = decode_frame(message)
        {
            let claim = match request {
                Request::Append { vote, prev, entries, .. } => Some((
                    vote.leader_id.term,
                    entries.last().map(|entry| entry.log_id).or(prev).map(|id| id.index),
                )),
                Request::Vote(ballot) => Some((ballot.vote.leader_id.term, None)),
                _ => None,
            };
            let mut asked = lock(&self.asked);
            // A Byzantine node may reuse a request number, which makes the response ambiguous.
            if asked.remove(&(from, number)).is_none() {
                asked.extend(claim.map(|(term, index)| ((from, number), Seen::Acknowledges { term, index })));
            }
        }
        self.behind.receives(from, channel, message)
    }
}
