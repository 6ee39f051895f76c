//! Outgoing Raft RPCs: sends a request and waits for its reply. Also tracks each peer's round-trip time, from which
//! timeouts are derived, and the entries that it has acknowledged.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_channel::oneshot;
use openraft_rt::{AsyncRuntime, Instant as _};
use zipnet_core::types::id::RaftId;
use zipnet_link::connection::transport::{Channel, LinkError};
use zipnet_link::host::lock;

use super::{PendingRequest, RoundTrip, Rpc, Transport};
use crate::consensus::codec::{self, Frame, Reply, Request};
use crate::consensus::types::{LogId, Vote};

/// Why a request got no reply.
pub(super) enum Unanswered {
    Link(LinkError),
    Timeout(Duration),
}

impl<T: Transport> Rpc<T> {
    /// Sends a request and waits up to `timeout` for the reply.
    pub(super) async fn call<R: AsyncRuntime>(
        &self,
        to: RaftId,
        channel: Channel,
        request: Request,
        timeout: Duration,
    ) -> Result<Reply, Unanswered> {
        let (waiting, reply) = oneshot::channel();
        let number = {
            let mut state = lock(&self.0.state);
            let number = state.next;
            state.next = number.wrapping_add(1);
            let (term, is_pre_vote) = (asked_term(&request), matches!(request, Request::PreVote(_)));
            state.pre_vote_rejected &= !is_pre_vote;
            if matches!(request, Request::Vote(_)) {
                state.candidate_term = state.candidate_term.max(term);
            }
            state.pending.insert((to, number), PendingRequest { answer: waiting, term, is_pre_vote });
            number
        };
        // Removes the pending request even if this future is cancelled.
        let _pending = PendingGuard { rpc: self, key: (to, number) };
        let message = codec::encode_frame(&Frame::Request(number, request));
        let begun = R::Instant::now();
        self.0.transport.send(to, channel, message.into()).map_err(Unanswered::Link)?;
        let answer = match R::timeout(timeout, reply).await {
            Ok(Ok(reply)) => Ok(reply),
            Ok(Err(_)) => return Err(Unanswered::Link(LinkError::Closed(0))),
            Err(_) => Err(Unanswered::Timeout(timeout)),
        };
        if channel == Channel::Consensus {
            let last = begun.elapsed();
            let mut state = lock(&self.0.state);
            let before = state.round_trips.get(&to).and_then(|known| known.least);
            let least = before.into_iter().chain(answer.is_ok().then_some(last)).min();
            state.round_trips.insert(to, RoundTrip { last, least });
        }
        answer
    }
}

impl<T> Rpc<T> {
    /// The timeout of a small request: twice the last round trip, but at least `reply_min`.
    pub(super) fn timeout(&self, peer: RaftId) -> Duration {
        self.twice(peer, |known| Some(known.last))
    }

    /// The timeout of a small request when nothing else is in flight to the peer.
    pub(super) fn unloaded_timeout(&self, peer: RaftId) -> Duration {
        self.twice(peer, |known| known.least)
    }

    fn twice(&self, peer: RaftId, which: impl Fn(&RoundTrip) -> Option<Duration>) -> Duration {
        let known = lock(&self.0.state).round_trips.get(&peer).and_then(which);
        self.0.reply_min.max(known.unwrap_or_default() * 2)
    }

    /// Whether this node has a pre-vote pending that no peer has rejected.
    pub(super) fn is_pre_voting(&self) -> bool {
        let state = lock(&self.0.state);
        !state.pre_vote_rejected && state.pending.values().any(|waiting| waiting.is_pre_vote)
    }

    /// Whether the last round trip to a peer reached the longest reply timeout of a heartbeat.
    pub(in crate::consensus) fn is_far(&self, peer: &RaftId) -> bool {
        let latest = self.0.reply_max;
        lock(&self.0.state).round_trips.get(peer).is_some_and(|known| known.last >= latest)
    }

    /// The round-trip time within which a majority of `voters` replies; zero if that is unknown.
    pub(in crate::consensus) fn round_trip(&self, voters: &BTreeSet<RaftId>) -> Duration {
        let state = lock(&self.0.state);
        let mut known: Vec<_> =
            voters.iter().filter_map(|voter| state.round_trips.get(voter)).map(|known| known.last).collect();
        known.sort_unstable();
        // Half of the voters, rounded down, form a majority together with this node.
        let last = (voters.len() / 2).checked_sub(1);
        last.and_then(|last| known.get(last)).copied().unwrap_or_default()
    }

    /// The round-trip time of the path to the most distant peer; zero if that is unknown.
    pub(in crate::consensus) fn longest_round_trip(&self) -> Duration {
        lock(&self.0.state).round_trips.values().filter_map(|known| known.least).max().unwrap_or_default()
    }

    /// Records that a peer has acknowledged the entries up to `upto` under this node's `vote`.
    pub(super) fn acknowledged(&self, peer: RaftId, vote: Vote, upto: Option<LogId>) {
        let Some(upto) = upto else { return };
        let state = &mut *lock(&self.0.state);
        let (of, known) = state.acknowledged.get_or_insert_with(|| (vote, BTreeMap::new()));
        if *of != vote {
            *of = vote;
            known.clear();
            state.lost.clear();
        }
        let last = known.entry(peer).or_insert(upto);
        *last = upto.max(*last);
        state.lost.retain(|other, index| *other != peer || *index > upto.index);
    }

    /// Records that a peer lacks an entry that it has acknowledged.
    pub(super) fn lost(&self, peer: RaftId, id: &LogId) {
        lock(&self.0.state).lost.insert(peer, id.index);
    }

    /// Whether a peer lacks an entry that it has acknowledged under this node's `vote`.
    pub(in crate::consensus) fn has_lost_entries(&self, peer: &RaftId, vote: Vote) -> bool {
        let state = lock(&self.0.state);
        state.lost.contains_key(peer) && state.acknowledged.as_ref().is_some_and(|(of, _)| *of == vote)
    }

    pub(super) fn has_acknowledged(&self, peer: RaftId, vote: Vote, id: &LogId) -> bool {
        let state = lock(&self.0.state);
        let known = state.acknowledged.as_ref().filter(|(of, _)| *of == vote);
        known.and_then(|(_, known)| known.get(&peer)).is_some_and(|last| id.index <= last.index)
    }
}

/// The term of the vote in a request.
fn asked_term(request: &Request) -> u64 {
    let vote = match request {
        Request::Append { vote, .. } | Request::Snapshot(vote, ..) => vote,
        Request::Vote(ballot) | Request::PreVote(ballot) => &ballot.vote,
        Request::Transfer { from, .. } => from,
    };
    vote.leader_id.term
}

/// Removes a pending request when dropped.
struct PendingGuard<'a, T> {
    rpc: &'a Rpc<T>,
    key: (RaftId, u64),
}

impl<T> Drop for PendingGuard<'_, T> {
    fn drop(&mut self) {
        lock(&self.rpc.0.state).pending.remove(&self.key);
    }
}
