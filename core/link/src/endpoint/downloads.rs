//! Requests chunks of an aggregator's archive, one at a time, so that a download never fills a link's queue.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use futures_channel::oneshot;
use zipnet_core::types::id::{PeerId, Role};
use zipnet_core::types::time::Time;

use super::{Endpoint, Linked};
use crate::config::Part;
use crate::connection::admit::ConnectionId;
use crate::connection::download::{Chunk, Range};
use crate::connection::frame::Frame;
use crate::control::Downloaded;
use crate::endpoint::driver::Peers;
use crate::host::Host;

/// How long a linked peer may take to answer.
const SILENCE: Duration = Duration::from_secs(30);
/// How long a request waits for a linked peer to offer an archive. A slow handshake must not use up this time.
const OFFER_WAIT: Duration = Duration::from_secs(5);
/// The nonce of the ping to a peer that has offered no archive. An offer would arrive before the answer.
const ARCHIVE_PROBE: u64 = u64::from_be_bytes(*b"archive?");

#[derive(Debug, Default)]
pub(super) struct Downloads {
    /// Oldest first.
    waiting: VecDeque<Request>,
    /// Where and when the first one was requested.
    asked: Option<(ConnectionId, Time)>,
    unoffered: Option<Unoffered>,
    /// The number of the last request.
    number: u32,
}

/// A link on which a request has waited for an offer.
#[derive(Debug)]
struct Unoffered {
    link: ConnectionId,
    since: Time,
    /// Whether the peer has answered a ping. Until then, the link may be dead.
    is_alive: bool,
}

#[derive(Debug)]
struct Request {
    range: Range,
    /// The only peer that may answer, if there is one.
    peer: Option<PeerId>,
    reply: oneshot::Sender<Downloaded>,
}

impl Downloads {
    pub(super) fn is_idle(&self) -> bool {
        self.waiting.is_empty()
    }

    pub(super) fn pong_received(&mut self, id: ConnectionId) {
        if let Some(unoffered) = self.unoffered.as_mut().filter(|unoffered| unoffered.link == id) {
            unoffered.is_alive = true;
        }
    }

    fn finish(&mut self, now: Time, chunk: Chunk) {
        let took = self.asked.take().map_or(Duration::ZERO, |(_, at)| now.since(at));
        if let Some(Request { reply, .. }) = self.waiting.pop_front() {
            drop(reply.send(Downloaded { chunk, took }));
        }
    }
}

impl<H: Host> Endpoint<H> {
    /// Requests a chunk from the aggregator or relay in use. It waits for as long as none is linked,
    /// unless this is a reader with a link to a server.
    pub fn download(&mut self, driver: &dyn Peers<H>, range: Range, reply: oneshot::Sender<Downloaded>) {
        self.downloads.waiting.push_back(Request { range, peer: None, reply });
        self.advance_downloads(driver);
    }

    /// Requests a chunk from this aggregator. It is unavailable without a link.
    pub fn download_from(
        &mut self,
        driver: &dyn Peers<H>,
        peer: PeerId,
        range: Range,
    ) -> oneshot::Receiver<Downloaded> {
        let (reply, answer) = oneshot::channel();
        self.downloads.waiting.push_back(Request { range, peer: Some(peer), reply });
        self.advance_downloads(driver);
        answer
    }

    /// Sends an operator's history to the linked aggregators that keep an archive.
    pub(super) fn send_history(&self, text: String) {
        let frame = Frame::History(text);
        for link in self.links.linked_entries().filter(|link| link.entry.offers_archive) {
            self.links.send(link.id, &frame);
        }
    }

    pub(super) fn chunk_received(
        &mut self,
        driver: &dyn Peers<H>,
        id: ConnectionId,
        peer: PeerId,
        message: &Bytes,
    ) {
        let is_asked = self.downloads.asked.is_some_and(|(asked, _)| asked == id);
        match Chunk::decode(message) {
            Some((number, chunk)) if is_asked && number == self.downloads.number => {
                self.downloads.finish(self.host.now(), chunk);
                self.advance_downloads(driver);
            }
            // An honest peer may answer after this node has given up.
            Some(_) => {}
            None => self.rejected("chunk", "malformed", peer),
        }
    }

    /// Sends the next request, repeats one whose link is gone, and ends one that is overdue.
    pub(super) fn advance_downloads(&mut self, driver: &dyn Peers<H>) {
        let now = self.host.now();
        self.downloads.asked.take_if(|(id, _)| self.links.get(*id).is_none());
        if self.downloads.asked.is_some_and(|(_, at)| now.since(at) >= SILENCE) {
            self.downloads.finish(now, Chunk::Unavailable);
        }
        while let (None, Some(Request { range, peer, .. })) =
            (self.downloads.asked, self.downloads.waiting.front())
        {
            let (in_use, is_aggregator) =
                (driver.upstream(self), |link: &Linked<'_, _>| link.entry.role() == Some(Role::Aggregator));
            let source = self
                .links
                .linked_entries()
                .filter(is_aggregator)
                .filter(|link| peer.is_none_or(|peer| peer == link.entry.peer))
                .min_by_key(|link| (!link.entry.offers_archive, Some(link.entry.peer) != in_use));
            match source.map(|link| (link.id, link.entry.offers_archive)) {
                Some((id, true)) => {
                    let request = self.downloads.number.wrapping_add(1);
                    self.links.send(id, &Frame::ChunkWanted { request, range: range.clone() });
                    (self.downloads.number, self.downloads.asked) = (request, Some((id, now)));
                }
                Some((id, false)) => {
                    let Some(chunk) = self.await_offer(id, now) else { return };
                    self.downloads.finish(now, chunk);
                }
                None if peer.is_some() || self.lacks_aggregator(now) => {
                    self.downloads.finish(now, Chunk::Unavailable)
                }
                None => return,
            }
        }
    }

    /// Whether a reader that has no aggregator is online. A member instead waits, because it cannot tell.
    fn lacks_aggregator(&self, now: Time) -> bool {
        matches!(self.config.part, Part::Reader(_))
            && now.since(self.started) >= OFFER_WAIT
            && self.links.peers(Role::Server).next().is_some()
    }

    /// The result of a request on a link that has brought no offer, or `None` while one may still come.
    fn await_offer(&mut self, link: ConnectionId, now: Time) -> Option<Chunk> {
        let Some(unoffered) = self.downloads.unoffered.as_ref().filter(|unoffered| unoffered.link == link)
        else {
            self.links.send(link, &Frame::Ping { nonce: ARCHIVE_PROBE });
            self.downloads.unoffered = Some(Unoffered { link, since: now, is_alive: false });
            return None;
        };

        let waited = now.since(unoffered.since);
        if unoffered.is_alive {
            (waited >= OFFER_WAIT).then_some(Chunk::NotFound)
        } else {
            (waited >= SILENCE).then_some(Chunk::Unavailable)
        }
    }
}
