//! Sends a follower further `Append` requests before it has answered the earlier ones, so that neither a new entry nor a
//! new commit index waits for a round trip.
//!
//! The entries in flight never exceed what `pace` allows for one request, so a slow path gets one request at a time.

use std::task::{Context, Poll, ready};

use futures_util::future::BoxFuture;
use futures_util::stream::{Fuse, FuturesOrdered};
use futures_util::{FutureExt, Stream, StreamExt};
use openraft::raft::AppendEntriesRequest;
use openraft_rt::AsyncRuntime;

use super::Transport;
use super::adapter::{Answer, Client};
use crate::consensus::types::{LogId, Types, command_len};

/// The most requests in flight. The phases of a round need three.
const REQUESTS_MAX: usize = 4;

/// The answers to a stream of requests, in their order. It ends after the first that is not a full acknowledgement.
pub(super) struct Pipeline<'a, T, R: AsyncRuntime, S> {
    client: &'a Client<T>,
    requests: Fuse<S>,
    /// The next request, while it does not fit.
    waiting: Option<AppendEntriesRequest<Types<R>>>,
    in_flight: FuturesOrdered<BoxFuture<'a, (Sent, Answer<R>)>>,
    /// The bytes of the entries in flight.
    bytes: usize,
    /// Whether the request in flight may be cut short or refused, so that nothing can follow it.
    is_uncertain: bool,
    has_ended: bool,
}

struct Sent {
    bytes: usize,
    last: Option<LogId>,
}

impl<'a, T, R, S> Pipeline<'a, T, R, S>
where
    T: Transport,
    R: AsyncRuntime,
    S: Stream<Item = AppendEntriesRequest<Types<R>>> + Unpin,
{
    pub(super) fn new(client: &'a Client<T>, requests: S) -> Self {
        Self {
            client,
            requests: requests.fuse(),
            waiting: None,
            in_flight: FuturesOrdered::new(),
            bytes: 0,
            is_uncertain: false,
            has_ended: false,
        }
    }

    pub(super) fn poll_answer(&mut self, context: &mut Context<'_>) -> Poll<Option<Answer<R>>> {
        while !self.has_ended {
            if let Poll::Ready(Some((sent, answer))) = self.in_flight.poll_next_unpin(context) {
                self.bytes -= sent.bytes;
                self.is_uncertain = false;
                self.has_ended = !matches!(&answer, Ok(Ok(acknowledged)) if *acknowledged == sent.last);
                return Poll::Ready(Some(answer));
            }
            // Entries that arrive meanwhile share the next request.
            if self.is_uncertain || self.in_flight.len() >= self.requests_max() {
                return Poll::Pending;
            }
            if self.waiting.is_none() {
                self.waiting = ready!(self.requests.poll_next_unpin(context));
            }

            let is_idle = self.in_flight.is_empty();
            let room = self.client.pace().room(self.bytes);
            match self.waiting.take_if(|request| is_idle || bytes_of(request) <= room) {
                Some(request) => self.send(request),
                None if is_idle => self.has_ended = true,
                None => return Poll::Pending,
            }
        }
        Poll::Ready(None)
    }

    /// The peer's limit must leave room for heartbeats and votes.
    fn requests_max(&self) -> usize {
        REQUESTS_MAX.min(self.client.rpc.0.serving_max / 2)
    }

    fn send(&mut self, request: AppendEntriesRequest<Types<R>>) {
        let last = request.entries.last().map(|entry| entry.log_id).or(request.prev_log_id);
        let sent = Sent { bytes: bytes_of(&request), last };
        let is_unconfirmed = self.client.is_guess(&request);
        let ahead = if is_unconfirmed { self.in_flight.len() } else { 0 };

        let lengths = request.entries.iter().map(command_len);
        let is_whole = self.client.pace().fits(lengths) == request.entries.len();
        self.is_uncertain = self.in_flight.is_empty() && (is_unconfirmed || !is_whole);
        self.bytes += sent.bytes;
        self.in_flight.push_back(self.client.replicate(request, ahead).map(|answer| (sent, answer)).boxed());
    }
}

fn bytes_of<R: AsyncRuntime>(request: &AppendEntriesRequest<Types<R>>) -> usize {
    request.entries.iter().map(command_len).sum()
}
