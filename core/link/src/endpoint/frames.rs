//! Reads connections, and dispatches each message by its channel and kind.

use std::time::Duration;

use bytes::Bytes;
use futures_channel::mpsc;
use futures_util::SinkExt;
use zipnet_core::machine::Input;
use zipnet_core::types::id::{PeerId, RaftId, Role};
use zipnet_core::wire;
use zipnet_core::wire::abridged::Rosters;

use super::Endpoint;
use super::inbox::LoopEvent;
use super::links::Entry;
use super::offers::OFFERS;
use super::readers::{is_readers_frame, is_readers_message};
use crate::connection::admit::ConnectionId;
use crate::connection::download::Chunk;
use crate::connection::frame::{Frame, Refusal, Stage};
use crate::connection::gossip;
use crate::connection::rate_limit::{Rate, RequestKind};
use crate::connection::transport::{Channel, Connection};
use crate::endpoint::driver::Driver;
use crate::event::Event;
use crate::host::Host;

/// The limit for a peer's pings. Each duplicate process with this node's identity causes one.
const PINGS: Rate = Rate { most: 16, every: Duration::from_millis(250) };
/// The limit for a peer's requests for addresses. One comes with each link and each announce interval.
pub(super) const PEERS_WANTED: Rate = Rate { most: 4, every: Duration::from_secs(1) };
/// The limit for a peer's requests for operator statements, which come as often.
const STATEMENTS_KNOWN: Rate = PEERS_WANTED;
/// The limit for operator statements, each of which costs a signature verification.
const STATEMENTS: Rate = Rate { most: 64, every: Duration::from_millis(100) };
/// The limit for operators' histories, which are large.
const HISTORIES: Rate = Rate { most: 4, every: Duration::from_secs(1) };

/// Queues everything that arrives on a connection. The bounded queue gives backpressure.
pub(super) async fn read<N: Connection>(
    id: ConnectionId,
    connection: N,
    mut arrivals: mpsc::Sender<LoopEvent<N>>,
) {
    loop {
        let event = match connection.receive().await {
            Ok((channel, message)) => LoopEvent::Received { id, channel, message },
            Err(error) => LoopEvent::Closed(id, error),
        };
        let is_last = matches!(event, LoopEvent::Closed(..));
        if arrivals.send(event).await.is_err() || is_last {
            return;
        }
    }
}

impl<H: Host> Endpoint<H> {
    /// Counts and logs something that a peer sent and this node dropped.
    pub fn rejected(&self, kind: &'static str, reason: &'static str, peer: PeerId) {
        self.host.observe(Event::Rejected { kind, reason, peer });
    }

    pub(super) fn received(
        &mut self,
        driver: &mut dyn Driver<H>,
        id: ConnectionId,
        channel: Channel,
        message: Bytes,
    ) {
        let Some(entry) = self.links.get(id) else { return };
        let peer = entry.peer;
        if channel == Channel::Control {
            return match Frame::decode_known(&message) {
                Ok(Some(frame)) => self.frame(driver, id, peer, frame),
                // A frame of a later release. None may come before the hello.
                Ok(None) if entry.stage() != Stage::Fresh => {}
                Ok(None) | Err(_) => self.refuse(driver, id, peer, Refusal::Malformed),
            };
        }
        // Messages that arrive before this end uses the connection are dropped. The peer repeats them.
        let (stage @ (Stage::Used | Stage::Linked), Some(hello)) = (entry.stage(), entry.hello()) else {
            return;
        };
        let (role, store) = (hello.role, hello.store);
        if stage == Stage::Used {
            // This message has overtaken the peer's welcome, which travels on another channel. It may never be
            // repeated.
            self.welcomed(driver, id);
        }
        match channel {
            Channel::Protocol if self.is_read_only(id) && !is_readers_message(&message) => {
                self.refuse_as_client(driver, id, peer);
            }
            Channel::Protocol => {
                // Later messages may depend on the roster of one that is dropped.
                let bytes = self.restore_message(id, message);
                if let Some(copies) = &mut self.record_copies
                    && wire::is_about_record(&bytes)
                {
                    // A receiver that falls behind gets the records from the history.
                    drop(copies.try_send(bytes.clone()));
                }
                if !self.reader_awaits_statements() {
                    self.feed(driver, Input::Received { from: peer, bytes });
                }
            }
            Channel::Datagram if role == Role::Client => self.rejected("gossip", "wrong-role", peer),
            // Not counted as a rejection: an aggregator that is not approved yet may be honest.
            Channel::Datagram if !driver.vouches(self, &peer, role) => {}
            Channel::Datagram => self.gossip(gossip::Input::Received { from: peer, bytes: message }),
            Channel::Bulk if role == Role::Aggregator && Chunk::is_marked(&message) => {
                self.chunk_received(driver, id, peer, &message);
            }
            Channel::Consensus | Channel::Bulk => {
                let received = match (role, store) {
                    (Role::Server, Some(store)) => {
                        driver.consensus(self.host.now(), RaftId { peer, store }, message)
                    }
                    _ => Err("wrong-role"),
                };
                // An honest server repeats a rejected message.
                if let Err(reason) = received {
                    self.rejected("consensus", reason, peer);
                }
            }
            Channel::Control => {
                unreachable!("a control frame from {peer} reached the handler of the other channels")
            }
        }
    }

    fn frame(&mut self, driver: &mut dyn Driver<H>, id: ConnectionId, peer: PeerId, frame: Frame) {
        let Some(stage) = self.links.get(id).map(Entry::stage) else { return };
        if !frame.is_read(stage) {
            // An honest peer may have sent it before it received this node's refusal.
            if stage != Stage::Refused {
                self.rejected(frame.name(), "out-of-turn", peer);
            }
            return;
        }
        if !is_readers_frame(&frame) && self.is_read_only(id) {
            return self.refuse_as_client(driver, id, peer);
        }
        let limit = match frame {
            Frame::Ping { .. } => Some((RequestKind::Ping, PINGS)),
            Frame::PeersWanted { .. } => Some((RequestKind::PeersWanted, PEERS_WANTED)),
            Frame::StatementsKnown(_) => Some((RequestKind::StatementsKnown, STATEMENTS_KNOWN)),
            Frame::StatementDigests(_) => Some((RequestKind::StatementDigests, STATEMENTS_KNOWN)),
            Frame::Statement(_) => Some((RequestKind::Statement, STATEMENTS)),
            Frame::History(_) => Some((RequestKind::History, HISTORIES)),
            Frame::Offer(_) => Some((RequestKind::Offer, OFFERS)),
            _ => None,
        };
        if limit.is_some_and(|(kind, rate)| !self.rate_limiter.take(self.host.now(), peer, kind, rate)) {
            return self.rejected(frame.name(), "too-often", peer);
        }
        if let Frame::ChunkWanted { request, .. } = frame
            && let Some(entry) = self.links.get(id).filter(|entry| !entry.access.is_served())
        {
            return entry
                .connection
                .send(Channel::Bulk, Chunk::Unavailable.encode(request))
                .unwrap_or_default();
        }
        let Some(frame) = driver.frame(self, id, peer, frame) else { return };
        match frame {
            Frame::Hello(hello) => self.greeted(driver, id, peer, *hello),
            Frame::HelloRefused { reason } => self.refused_by(driver, id, peer, reason),
            Frame::Welcome => self.welcomed(driver, id),
            Frame::Ping { nonce } => self.links.send(id, &Frame::Pong { nonce }),
            Frame::Pong { nonce } => {
                self.downloads.pong_received(id);
                let mut orders = Vec::new();
                self.duplicates.answer(peer, id, nonce, &mut orders);
                self.obey(driver, orders);
            }
            Frame::Goodbye { reason } => {
                if let Some(entry) = self.links.get_mut(id) {
                    entry.farewell = Some(reason);
                }
            }
            Frame::CompactRecordsWanted => {
                if let Some(entry) = self.links.get_mut(id) {
                    entry.forms.wants_compact_records = true;
                }
            }
            Frame::AbridgedWanted => {
                if let Some(entry) = self.links.get_mut(id) {
                    entry.forms.sent = Some(Rosters::default());
                }
            }
            Frame::Lists(lists) => {
                if let Some(entry) = self.links.get_mut(id) {
                    entry.lists = lists;
                }
            }
            Frame::ArchiveOffered => {
                if let Some(entry) = self.links.get_mut(id) {
                    entry.offers_archive = true;
                }
            }
            Frame::Shortage(shortage) => {
                if let Some(entry) = self.links.get_mut(id) {
                    entry.shortage = shortage;
                }
            }
            Frame::Offer(offer) => self.offer_received(driver, id, offer),
            Frame::Credential(credential) => self.credential_received(driver, id, &credential),
            Frame::PeersWanted { have } => {
                Frame::peers(&self.book.newer_than(&have)).for_each(|frame| self.links.send(id, &frame));
            }
            Frame::Peers { entries } => self.learn(driver, peer, entries),
            Frame::Quote { peer: owner, quote } => self.quote_received(driver, peer, owner, quote),
            Frame::Exchange(exchange) => {
                self.feed(driver, Input::Exchanged { from: peer, exchange: exchange.into() })
            }
            Frame::StatementsKnown(sequences) => self.statements_known(peer, sequences),
            Frame::StatementDigests(digests) => self.statement_digests(peer, &digests),
            Frame::Statement(statement) => self.statement_received(peer, *statement),
            // The rest are frames that this role does not serve, or not for this peer.
            Frame::Reach { .. } if self.links.get(id).and_then(Entry::role) == Some(Role::Server) => {}
            Frame::Reach { .. }
            | Frame::QuotesWanted { .. }
            | Frame::ChunkWanted { .. }
            | Frame::History(_) => self.rejected(frame.name(), "wrong-role", peer),
            Frame::Members { .. } | Frame::Checkpoint { .. } | Frame::Vitals(_) | Frame::Unlisted => {}
        }
    }
}
