//! Observes what a server acknowledges to other servers as durable.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use zipnet_core::types::id::PeerId;
use zipnet_core::wire;
use zipnet_core::wire::message::{Command, Message};
use zipnet_link::connection::transport::Channel;
use zipnet_node::consensus::codec::{Frame, Reply, Request, decode_frame};
use zipnet_node::consensus::types::Payload;
use zipnet_properties::{Internal, Seen};
use zipnet_sim_engine::site::cast::NodeId;
use zipnet_sim_world::network::Tap;
use zipnet_sim_world::runtime::now;
use zipnet_sim_world::util::lock;

use super::collector::Collector;

/// Reports a server process's acknowledgements to the collector, whatever later taps do to its messages.
pub(super) struct Inspector {
    collector: Collector,
    node: NodeId,
    peer: PeerId,
    behind: Arc<dyn Tap>,
    /// What it would mean to agree to each unanswered request.
    asked: Mutex<BTreeMap<(PeerId, u64), Seen<'static>>>,
}

impl Inspector {
    pub(super) fn new(collector: Collector, node: NodeId, peer: PeerId, behind: Arc<dyn Tap>) -> Self {
        Self { collector, node, peer, behind, asked: Mutex::default() }
    }

    fn proposes(&self, command: &Command) {
        if let Command::SignRecord(signature) = command
            && signature.server == self.peer
        {
            self.collector.look(
                self.node,
                now(),
                Seen::Internal(Internal::Vouches { record: signature.record }),
            );
        }
    }
}

impl Tap for Inspector {
    fn sends(&self, to: PeerId, channel: Channel, message: Bytes) -> Vec<(Channel, Bytes)> {
        /// Longer messages hold a vector or a snapshot, and are not worth decoding.
        const SHORT: usize = 1_024;
        match channel {
            Channel::Protocol if message.len() < SHORT => {
                if let Ok(Message::Propose(command)) = wire::decode(&message) {
                    self.proposes(&command);
                }
            }
            Channel::Consensus | Channel::Bulk if message.len() < SHORT => match decode_frame(&message) {
                Ok(Frame::Reply(number, reply)) => {
                    let claim = lock(&self.asked).remove(&(to, number));
                    if let (Some(claim), Reply::Appended | Reply::Voted { granted: true, .. }) =
                        (claim, reply)
                    {
                        self.collector.look(self.node, now(), claim);
                    }
                }
                // A leader's own signature leaves it in an entry.
                Ok(Frame::Request(_, Request::Append { entries, .. })) => {
                    for entry in &entries {
                        if let Payload::Normal(command) = &entry.payload
                            && let Ok(command) = wire::decode_command(&command.0)
                        {
                            self.proposes(&command);
                        }
                    }
                }
                _ => {}
            },
            _ => {}
        }
        self.behind.sends(to, channel, message)
    }

    fn throttled(&self, by: PeerId) {
        self.behind.throttled(by);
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
                asked.extend(claim.map(|(term, index)| {
                    ((from, number), Seen::Internal(Internal::Acknowledges { term, index }))
                }));
            }
        }
        self.behind.receives(from, channel, message)
    }
}
