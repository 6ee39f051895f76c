//! Raft RPCs over a transport of unreliable messages. This file holds the state that its parts share:
//!
//! - `outgoing`: sends requests, waits for their replies, and measures round trips
//! - `incoming`: receives frames, validates requests with `validation`, and passes them to openraft
//! - `adapter`: implements openraft's network traits on top of `outgoing`
//! - `pipeline`: keeps several `Append` requests in flight

mod adapter;
mod incoming;
mod outgoing;
mod pipeline;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use futures_channel::oneshot;
use futures_util::lock::Mutex as AsyncMutex;
use zipnet_core::checks::{Check, Checks};
use zipnet_core::types::id::RaftId;
use zipnet_link::config::tuning::{Tuning, count};
use zipnet_link::connection::transport::{Channel, LinkError};
use zipnet_link::host::lock;

pub(super) use self::adapter::Network;
pub(super) use self::incoming::Handler;
use super::codec::{Reply, Request};
use super::machine::MachineStore;
use super::types::{LogId, Types, Vote, term};
use super::validation::AcceptedSenders;
use crate::world::World;

/// openraft abandons a heartbeat request after this many heartbeat intervals.
pub(super) const HEARTBEAT_TIMEOUT: u32 = 6;

/// Sends messages to the other nodes. Messages may be lost, duplicated and reordered.
pub trait Transport: Clone + Send + Sync + 'static {
    /// Queues a message.
    ///
    /// # Errors
    /// If it is already known that the message cannot be delivered.
    fn send(&self, to: RaftId, channel: Channel, message: Bytes) -> Result<(), LinkError>;
}

/// The handle to this node's openraft instance.
pub(super) type Raft<W, M> = openraft::Raft<Types<<W as World>::Runtime>, MachineStore<W, M>>;

/// The RPC state between this node and all its peers. Clones share the state.
pub(super) struct Rpc<T>(Arc<Inner<T>>);

struct Inner<T> {
    me: RaftId,
    transport: T,
    state: Mutex<State>,
    /// Serializes the requests that change the log, so that validation and execution are atomic. Holds the last
    /// accepted entry and the vote of the leader that sent it.
    log_lock: AsyncMutex<Option<(Vote, LogId)>>,
    /// Set while a peer's snapshot is being validated or installed.
    installing: AtomicBool,
    /// The shortest reply timeout, which applies unless round trips are measured to be slow.
    reply_min: Duration,
    /// The longest reply timeout of a heartbeat.
    reply_max: Duration,
    /// The limit on concurrent requests from one peer.
    serving_max: usize,
    /// Whether requests from non-members are refused. False only if a test disables [`Check::KnownLeader`].
    refuses_non_members: bool,
    /// The commit id at startup. As a leader, openraft sends none until it has committed an entry itself, and without
    /// one a follower refuses a membership that follows another.
    committed_before: Option<LogId>,
}

struct State {
    /// The number of the next request. It starts at random, so that a late reply to a request from before a restart
    /// matches no current one.
    next: u64,
    /// The requests that await a reply, by peer and request number.
    pending: BTreeMap<(RaftId, u64), PendingRequest>,
    /// Whether a peer has rejected this node's latest pre-vote.
    pre_vote_rejected: bool,
    /// The last term in which this process was a candidate. Replies from that election may still arrive after it has
    /// voted for another node.
    candidate_term: u64,
    /// The number of `Append` and `Snapshot` requests admitted so far.
    replications: u64,
    /// The reasons for which snapshots were refused since the last one was installed. They contain no data of a peer.
    snapshot_refusals: BTreeSet<String>,
    /// The number of requests in progress, by sender.
    serving: BTreeMap<RaftId, usize>,
    /// Where each peer's latest entries end, and what closes once their last request has been executed.
    latest_appends: BTreeMap<RaftId, (LogId, oneshot::Receiver<()>)>,
    /// The senders that are accepted in addition to the voters in the log.
    accepted_senders: AcceptedSenders,
    round_trips: BTreeMap<RaftId, RoundTrip>,
    /// The last entry that each peer has acknowledged under this node's vote.
    acknowledged: Option<(Vote, BTreeMap<RaftId, LogId>)>,
    /// The index of an entry that a peer has acknowledged under that vote, and has since reported as missing.
    lost: BTreeMap<RaftId, u64>,
}

/// The round-trip times of small requests over the current link to a peer, including its disk writes.
#[derive(Clone, Copy)]
struct RoundTrip {
    /// The latest round trip, or the timeout if no reply came.
    last: Duration,
    /// The fastest round trip. It approximates the path's own latency, because entries in flight delay other replies.
    least: Option<Duration>,
}

/// A request that has no reply yet.
struct PendingRequest {
    answer: oneshot::Sender<Reply>,
    /// The term in the request.
    term: u64,
    /// A pre-vote carries the next term, which this node has not entered.
    is_pre_vote: bool,
}

impl<T: Transport> Rpc<T> {
    pub(super) fn new<C: Checks>(
        me: RaftId,
        transport: T,
        first: u64,
        tuning: &Tuning,
        committed_before: Option<LogId>,
        checks: &C,
    ) -> Self {
        let state = State {
            next: first,
            pending: BTreeMap::new(),
            pre_vote_rejected: false,
            candidate_term: 0,
            replications: 0,
            snapshot_refusals: BTreeSet::new(),
            serving: BTreeMap::new(),
            latest_appends: BTreeMap::new(),
            accepted_senders: AcceptedSenders::default(),
            round_trips: BTreeMap::new(),
            acknowledged: None,
            lost: BTreeMap::new(),
        };
        Self(Arc::new(Inner {
            me,
            transport,
            state: Mutex::new(state),
            log_lock: AsyncMutex::new(None),
            installing: AtomicBool::new(false),
            reply_min: Duration::from_millis(tuning.heartbeat_ms) * 3 / 4,
            reply_max: reply_max(Duration::from_millis(tuning.heartbeat_ms)),
            serving_max: count(tuning.requests_per_peer),
            refuses_non_members: checks.enforce(Check::KnownLeader),
            committed_before,
        }))
    }

    /// Sets the senders that are accepted in addition to the voters in the log.
    pub(super) fn set_accepted_senders(&self, senders: AcceptedSenders) {
        lock(&self.0.state).accepted_senders = senders;
    }

    /// Fails the pending requests to a peer whose link has closed, because their replies cannot arrive.
    pub(super) fn disconnected(&self, peer: RaftId) {
        let mut state = lock(&self.0.state);
        let (first, last) = ((peer, u64::MIN), (peer, u64::MAX));
        let numbers: Vec<_> = state.pending.range(first..=last).map(|(key, _)| *key).collect();
        for key in numbers {
            state.pending.remove(&key);
        }
        // The peer may reconnect over another path.
        state.round_trips.remove(&peer);
        state.latest_appends.remove(&peer);
    }

    /// `vote` is the stored vote, and `newest` the end of the log if this process has appended it.
    pub(super) fn check_state(
        &self,
        linked: &BTreeSet<RaftId>,
        senders: &AcceptedSenders,
        vote: Option<Vote>,
        newest: Option<LogId>,
    ) {
        let (state, me) = (lock(&self.0.state), self.0.me);
        assert_eq!(
            state.accepted_senders, *senders,
            "the accepted consensus senders differ from those that the settings and links allow"
        );
        let own_term = vote.map_or(0, |vote| vote.leader_id.term);
        assert!(
            state.candidate_term <= own_term,
            "a candidacy is recorded for term {}, after the current term {own_term}",
            state.candidate_term
        );
        for ((peer, number), request) in &state.pending {
            assert!(linked.contains(peer), "a reply is awaited from unlinked server {peer}");
            assert!(!request.answer.is_canceled(), "canceled request {number} to {peer} is still pending");
            assert_ne!(*number, state.next, "the number of a pending request to {peer} would be reused");
            assert!(
                request.term <= own_term + u64::from(request.is_pre_vote),
                "a request to {peer} has term {}, after the current term {own_term}",
                request.term
            );
        }
        if let Some((of, known)) = &state.acknowledged {
            assert!(
                of.leader_id.voted_for.0 == me,
                "acknowledgements are kept for another leader, {}",
                of.leader_id.voted_for.0
            );
            assert!(
                known.values().all(|id| term(id) <= of.leader_id.term),
                "an entry was acknowledged with a term after the leader's term {}",
                of.leader_id.term
            );
        }
        assert!(
            state.serving.values().all(|count| (1..=self.0.serving_max).contains(count)),
            "a peer's count of requests in progress is outside 1 to {}",
            self.0.serving_max
        );
        if !state.serving.is_empty() {
            return;
        }
        assert!(
            !self.0.installing.load(Ordering::Relaxed),
            "log entries are still refused after a snapshot was installed"
        );
        let accepted =
            *self.0.log_lock.try_lock().expect("the log is locked although no request is in progress");
        // Otherwise the leader could rewrite what it has sent.
        if let Some((vote, newest)) = vote.zip(newest)
            && vote.committed
            && vote.leader_id.voted_for.0 != me
            && term(&newest) == own_term
        {
            let is_final = accepted.is_some_and(|(of, last)| of == vote && last.index >= newest.index);
            assert!(is_final, "log entry {} of the current leader is not recorded as accepted", newest.index);
        }
    }
}

/// The longest round trip at which a group can keep a leader.
fn reply_max(heartbeat: Duration) -> Duration {
    reply_timeout(heartbeat * HEARTBEAT_TIMEOUT)
}

/// The reply timeout for a request that openraft abandons after `given_up`. It is slightly shorter, so that the round
/// trip is recorded before openraft drops the call.
fn reply_timeout(given_up: Duration) -> Duration {
    given_up * 15 / 16
}

/// Snapshots and entries use the bulk channel, so that they do not delay heartbeats.
fn channel(request: &Request) -> Channel {
    let is_bulk = matches!(request, Request::Snapshot(..)) || has_entries(request);
    if is_bulk { Channel::Bulk } else { Channel::Consensus }
}

fn has_entries(request: &Request) -> bool {
    matches!(request, Request::Append { entries, .. } if !entries.is_empty())
}

impl<T> Clone for Rpc<T> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}
