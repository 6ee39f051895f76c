//! The receiving half of a connection. It has no task or queue of its own: the caller's task reads quinn's buffers, and
//! flow control holds back the peer while the caller is busy.

use core::future::poll_fn;
use core::pin::{Pin, pin};
use core::task::{Context, Poll, ready};
use core::time::Duration;
use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use futures_util::FutureExt as _;
use tokio::time::{Instant, Sleep, sleep};
use zipnet_core::types::time::Time;
use zipnet_link::connection::allowance::{Allowance, Throttle};
use zipnet_link::connection::transport::{Channel, Violation};

use super::framing::Deframer;

/// The most chunks in one read. A chunk is usually one packet, so this takes a default envelope at once.
const CHUNKS_MAX: usize = 16;

/// What both halves of a connection know about the peer.
#[derive(Debug, Default)]
pub(super) struct PeerState {
    /// Whether the size and rate limits for untrusted peers are lifted.
    pub(super) trusted: AtomicBool,
    /// Whether the peer has finished its control stream, and so opens no further one.
    pub(super) finished: AtomicBool,
}

/// The peer's streams, and the messages that were read from them but not yet taken.
#[derive(Debug, Default)]
pub(super) struct Inbound {
    streams: Vec<Stream>,
    /// The channels for which the peer has opened a stream.
    opened: Vec<Channel>,
    ready: VecDeque<(Channel, Bytes)>,
    /// Whether the connection is gone. Data that arrived before can still be read.
    is_lost: bool,
    violation: Option<Violation>,
}

impl Inbound {
    /// The next message, or `None` after the last one. Cancel-safe.
    pub(super) async fn next(
        &mut self,
        quic: &quinn::Connection,
        peer: &PeerState,
        limits: Allowance,
    ) -> Result<Option<(Channel, Bytes)>, Violation> {
        loop {
            if let Some(message) = self.ready.pop_front() {
                return Ok(Some(message));
            }
            if let Some(violation) = self.violation {
                return Err(violation);
            }
            if !self.read(quic, peer, limits).await {
                return Ok(None);
            }
        }
    }

    /// Waits for input, and reads once from every source that has some, so that none can starve another. Returns `false`
    /// if no more can arrive.
    async fn read(&mut self, quic: &quinn::Connection, peer: &PeerState, limits: Allowance) -> bool {
        let (mut accepting, mut datagram) =
            (pin!(quic.accept_uni().fuse()), pin!(quic.read_datagram().fuse()));
        poll_fn(|context| {
            let mut has_read = false;
            match accepting.as_mut().poll(context) {
                Poll::Ready(Ok(stream)) => {
                    self.streams.reserve_exact(1);
                    self.streams.push(Stream::new(stream));
                    has_read = true;
                }
                Poll::Ready(Err(_)) => self.is_lost = true,
                Poll::Pending => {}
            }
            has_read |= self.read_streams(context, peer, limits);
            if self.streams.is_empty() && (self.is_lost || peer.finished.load(Ordering::Relaxed)) {
                return Poll::Ready(has_read);
            }
            if let Poll::Ready(Ok(datagram)) = datagram.as_mut().poll(context) {
                self.ready.push_back((Channel::Datagram, datagram));
                has_read = true;
            }
            if has_read { Poll::Ready(true) } else { Poll::Pending }
        })
        .await
    }

    /// Returns whether any stream had data or ended.
    fn read_streams(&mut self, context: &mut Context<'_>, peer: &PeerState, limits: Allowance) -> bool {
        let trusted = peer.trusted.load(Ordering::Relaxed);
        let mut has_read = false;
        self.streams.retain_mut(|stream| {
            let is_new = stream.deframer.channel().is_none();
            let Poll::Ready(mut result) = stream.poll_read(context, trusted, limits) else { return true };
            has_read = true;
            if let Some(channel) = stream.deframer.channel() {
                if is_new && self.opened.contains(&channel) {
                    result = Err(Violation::SecondStream);
                } else {
                    self.opened.extend(is_new.then_some(channel));
                    self.ready.extend(stream.messages.drain(..).map(|message| (channel, message)));
                }
                // A peer signals a graceful close by finishing the control stream, the first one that it opened.
                if (channel, result) == (Channel::Control, Ok(State::Finished)) {
                    peer.finished.store(true, Ordering::Relaxed);
                }
            }
            self.violation = self.violation.or(result.err());
            result == Ok(State::Open)
        });
        has_read
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Open,
    Finished,
    /// The stream was reset, or the connection is gone.
    Broken,
}

#[derive(Debug)]
struct Stream {
    quic: quinn::RecvStream,
    deframer: Deframer,
    /// The messages that the last read completed.
    messages: Vec<Bytes>,
    throttle: Throttle,
    opened_at: Instant,
    /// Chunks that exceed the rate limit, and the timer that releases them.
    delayed: Option<(Vec<Bytes>, Pin<Box<Sleep>>)>,
}

impl Stream {
    fn new(quic: quinn::RecvStream) -> Self {
        let (deframer, messages, throttle) = Default::default();
        Self { quic, deframer, messages, throttle, opened_at: Instant::now(), delayed: None }
    }

    fn poll_read(
        &mut self,
        context: &mut Context<'_>,
        trusted: bool,
        limits: Allowance,
    ) -> Poll<Result<State, Violation>> {
        let (chunks, timer) = match &mut self.delayed {
            Some(delayed) => delayed,
            None => {
                let mut chunks = [const { Bytes::new() }; CHUNKS_MAX];
                let count = match ready!(pin!(self.quic.read_chunks(&mut chunks)).poll(context)) {
                    Ok(Some(count)) => count,
                    Ok(None) if self.deframer.is_between_messages() => {
                        return Poll::Ready(Ok(State::Finished));
                    }
                    // Only a broken connection may truncate a message; a finished stream may not.
                    Ok(None) => return Poll::Ready(Err(Violation::CutOff)),
                    Err(_) => return Poll::Ready(Ok(State::Broken)),
                };
                let bytes = chunks.iter().map(Bytes::len).sum();
                let chunks = chunks.into_iter().take(count);
                match if trusted { None } else { self.charge(bytes, limits) } {
                    Some(wait) => self.delayed.insert((chunks.collect(), Box::pin(sleep(wait)))),
                    None => return Poll::Ready(self.deframe(chunks, trusted, limits)),
                }
            }
        };
        ready!(timer.as_mut().poll(context));
        let chunks = core::mem::take(chunks);
        self.delayed = None;
        Poll::Ready(self.deframe(chunks, trusted, limits))
    }

    fn charge(&mut self, bytes: usize, limits: Allowance) -> Option<Duration> {
        let channel = self.deframer.channel().unwrap_or(Channel::Control);
        self.throttle.charge(Time::default().after(self.opened_at.elapsed()), limits, channel, bytes)
    }

    fn deframe(
        &mut self,
        chunks: impl IntoIterator<Item = Bytes>,
        trusted: bool,
        limits: Allowance,
    ) -> Result<State, Violation> {
        for chunk in chunks {
            self.deframer.push(
                chunk,
                |channel| limits.message_bytes(channel, trusted),
                &mut self.messages,
            )?;
        }
        Ok(State::Open)
    }
}
