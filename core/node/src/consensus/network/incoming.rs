//! Incoming Raft frames: matches replies to pending requests, and passes requests to openraft once `validation` has
//! validated them. Requests that change the log are handled one at a time, so that the log cannot change between
//! validation and execution.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use futures_channel::oneshot;
use openraft::RaftState;
use openraft::raft::{
    AppendEntriesRequest, AppendError, TransferLeaderError, TransferLeaderRequest, VoteRequest, VoteResponse,
};
use openraft_rt::{AsyncRuntime, WatchReceiver};
use zipnet_core::types::id::RaftId;
use zipnet_link::committee::consensus::Refusal;
use zipnet_link::connection::transport::Channel;
use zipnet_link::host::lock;

use super::{Raft, Rpc, Transport, channel, has_entries};
use crate::consensus::codec::{self, Frame, Reply, Request};
use crate::consensus::machine::{CorruptSnapshot, Machine};
use crate::consensus::storage::LogStore;
use crate::consensus::types::{Entry, LogId, NodeId, Snapshot, SnapshotMeta, Types, Vote};
use crate::consensus::validation::{
    Bounds, FirstRequest, Installation, Known, LocalLog, SenderRole, check_numbers, check_one_leader,
    check_reply, check_sender, check_transfer, is_transfer_from, may_send, validate_append,
    validate_snapshot,
};
use crate::consensus::{Event, OnEvent, SNAPSHOT_TIMEOUT};
use crate::world::World;

/// What is needed to handle a request: openraft, and the state that validation reads.
pub(in crate::consensus) struct Handler<W: World, M: Machine> {
    pub(in crate::consensus) raft: Raft<W, M>,
    pub(in crate::consensus) machine: Arc<Mutex<M>>,
    pub(in crate::consensus) log: LogStore<W>,
    pub(in crate::consensus) on_event: OnEvent,
}

impl<T: Transport> Rpc<T> {
    /// Handles a frame from a peer. A reply completes its pending request, and a request is served on its own task.
    pub(in crate::consensus) fn receive<W: World, M: Machine>(
        &self,
        handler: &Handler<W, M>,
        from: RaftId,
        message: &[u8],
    ) -> Result<(), Refusal> {
        match codec::decode_frame(message).map_err(Refusal::Malformed)? {
            Frame::Reply(number, reply) => {
                let (waiting, candidate_term) = {
                    let mut state = lock(&self.0.state);
                    (state.pending.remove(&(from, number)), state.candidate_term)
                };
                // The request has already timed out or been cancelled.
                let Some(waiting) = waiting else { return Ok(()) };
                let own = handler.raft.metrics().borrow_watched().vote;
                let bounds = Bounds::at(Some(own.leader_id.term.max(waiting.term)));
                // A pre-vote carries the next term, in which this node may have become a candidate since.
                let asked = waiting.term.saturating_sub(waiting.is_pre_vote.into());
                let voted = if own.leader_id.voted_for.0 == self.0.me { own.leader_id.term } else { 0 };
                check_reply(self.0.me, asked.max(voted).max(candidate_term), &reply, bounds)?;
                if waiting.is_pre_vote && matches!(reply, Reply::Voted { granted: false, .. }) {
                    lock(&self.0.state).pre_vote_rejected = true;
                }
                waiting.answer.send(reply).ok();
                Ok(())
            }
            Frame::Request(number, request) => {
                let Some(request) = self.admit(handler, from, request)? else {
                    self.reply(from, Channel::Consensus, number, Reply::Conflict);
                    return Ok(());
                };
                if matches!(request, Request::Append { .. } | Request::Snapshot(..)) {
                    lock(&self.0.state).replications += 1;
                }
                let channel = channel(&request);
                // Without a reply, the leader would assume a slow path and back off for minutes.
                let busy = || {
                    if channel == Channel::Bulk {
                        self.reply(from, channel, number, Reply::Failed);
                    }
                    Refusal::Busy
                };
                let installing = match &request {
                    Request::Snapshot(..) => Some(Installing::begin(self).ok_or_else(busy)?),
                    _ if has_entries(&request) && self.is_installing() => return Err(busy()),
                    _ => None,
                };
                let serving = Serving::begin(self, from).ok_or_else(busy)?;
                let handler = handler.clone();
                let (predecessor, executing) = self.order(from, &request);
                drop(W::Runtime::spawn(async move {
                    if let Some(predecessor) = predecessor {
                        predecessor.await.ok();
                    }
                    let answer = serving.rpc.answer(&handler, request).await;
                    drop((installing, executing));
                    match answer {
                        Ok(reply) => serving.rpc.reply(from, channel, number, reply),
                        Err(refusal) => (handler.on_event)(Event::Refused { from, refusal }),
                    }
                }));
                Ok(())
            }
        }
    }

    /// Keeps pipelined requests in order, because their tasks run in any. Returns what closes once the request that this
    /// one continues has been executed, and what to drop after its own execution.
    ///
    /// A heartbeat continues entries that were acknowledged, so it does not wait for the disk.
    fn order(
        &self,
        from: RaftId,
        request: &Request,
    ) -> (Option<oneshot::Receiver<()>>, Option<oneshot::Sender<()>>) {
        let Request::Append { prev, entries, .. } = request else { return (None, None) };
        let latest = &mut lock(&self.0.state).latest_appends;
        let continues = latest.get(&from).is_some_and(|(last, _)| Some(last) == prev.as_ref());
        let last = match (entries.last(), prev) {
            (Some(entry), _) => entry.log_id,
            (None, Some(prev)) if continues => *prev,
            (None, _) => return (None, None),
        };

        let (executing, executed) = oneshot::channel();
        match latest.insert(from, (last, executed)) {
            Some((_, predecessor)) if continues => (Some(predecessor), Some(executing)),
            Some(_) | None => (None, Some(executing)),
        }
    }

    /// Send errors are ignored, because the peer retries.
    fn reply(&self, to: RaftId, channel: Channel, number: u64, reply: Reply) {
        self.0.transport.send(to, channel, codec::encode_frame(&Frame::Reply(number, reply)).into()).ok();
    }

    pub(in crate::consensus) fn replications(&self) -> u64 {
        lock(&self.0.state).replications
    }

    fn is_installing(&self) -> bool {
        self.0.installing.load(Ordering::Relaxed)
    }

    /// Checks a request's sender, terms and indexes. Returns `None` if the reply must be a conflict, because this node
    /// accepts only a log from its start and the request continues from an entry.
    fn admit<W: World, M: Machine>(
        &self,
        handler: &Handler<W, M>,
        from: RaftId,
        mut request: Request,
    ) -> Result<Option<Request>, Refusal> {
        check_sender(self.0.me, from, &request)?;
        let metrics = handler.raft.metrics();
        let metrics = metrics.borrow_watched();
        let state = lock(&self.0.state);
        let known = Known {
            me: self.0.me,
            effective: metrics.membership_config.membership(),
            committed: metrics.committed_membership_config.membership(),
            believed: &state.accepted_senders,
        };
        match may_send(SenderRole::of(&request), from, known) {
            Err(Refusal::NotMember) if !self.0.refuses_non_members => {}
            validated => validated?,
        }
        check_transfer(&request, known)?;
        let is_fresh = metrics.current_term == 0 && metrics.last_log_index.is_none();
        check_numbers(&request, Bounds::at((!is_fresh).then_some(metrics.current_term)))?;
        if is_fresh && state.accepted_senders.holds_vote {
            match FirstRequest::of(&request) {
                FirstRequest::Accept => {}
                FirstRequest::Conflict => return Ok(None),
                FirstRequest::Refuse => return Err(Refusal::Busy),
            }
        }
        if let Request::Vote(ballot) | Request::PreVote(ballot) = &mut request
            && !known.believes(from)
        {
            // Leadership is transferred only to voters, so any other candidate must wait for the lease to expire.
            ballot.transfer = false;
        }
        Ok(Some(request))
    }

    /// Executes an admitted request and returns its reply.
    async fn answer<W: World, M: Machine>(
        &self,
        handler: &Handler<W, M>,
        request: Request,
    ) -> Result<Reply, Refusal> {
        let raft = &handler.raft;
        Ok(match request {
            Request::Append { vote, prev, entries, commit } => {
                return self.append(handler, vote, prev, entries, commit).await;
            }
            Request::Snapshot(vote, meta, snapshot) => {
                return self.install(handler, vote, meta, snapshot).await;
            }
            Request::Vote(ballot) => {
                let mut request = VoteRequest::from(ballot);
                if ballot.transfer {
                    let followed = raft.with_raft_state(|state| *state.vote_ref()).await.ok();
                    request.leadership_transfer_from =
                        followed.filter(|vote| is_transfer_from(vote, &ballot));
                }
                raft.vote(request).await.map_or(Reply::Failed, voted)
            }
            Request::PreVote(ballot) => {
                // Break the tie between concurrent pre-votes by last log id, then by node id. Otherwise both would
                // succeed and split the vote, repeatedly so on slow paths.
                let rival = (ballot.last, ballot.vote.leader_id.voted_for.0);
                match raft.pre_vote(ballot.into()).await.map_or(Reply::Failed, voted) {
                    Reply::Voted { vote, last, .. } if self.is_pre_voting() && rival < (last, self.0.me) => {
                        Reply::Voted { vote, granted: false, last }
                    }
                    reply => reply,
                }
            }
            Request::Transfer { from, to, last } => {
                let request = TransferLeaderRequest::new(from, NodeId(to), last);
                raft.handle_transfer_leader(request).await.map_or(Reply::Failed, |response| match response {
                    Ok(()) => Reply::Transferring,
                    Err(TransferLeaderError::VoteChanged { expected, actual }) => {
                        Reply::VoteChanged(expected, actual)
                    }
                    Err(TransferLeaderError::LogNotFlushed { expected, actual }) => {
                        Reply::LogBehind(expected, actual)
                    }
                })
            }
        })
    }

    /// Validates an `Append` request and passes it to openraft, both under the log lock.
    ///
    /// A heartbeat does not wait for the lock. If the lock is held, only the heartbeat's vote is passed on. That
    /// changes nothing that validation relies on except the vote, which openraft checks again.
    async fn append<W: World, M: Machine>(
        &self,
        handler: &Handler<W, M>,
        vote: Vote,
        prev: Option<LogId>,
        entries: Vec<Entry>,
        commit: Option<LogId>,
    ) -> Result<Reply, Refusal> {
        check_one_leader(handler.log.vote().as_ref(), &vote)?;
        let locked =
            if entries.is_empty() { self.0.log_lock.try_lock() } else { Some(self.0.log_lock.lock().await) };
        let Some(mut locked) = locked else {
            return Ok(match append(&handler.raft, vote, None, Vec::new(), None).await {
                // The vote was accepted, but `prev` was not checked.
                Reply::Appended => Reply::AppendedUpTo(None),
                reply => reply,
            });
        };
        let accepted = locked.filter(|(of, _)| *of == vote).map(|(_, accepted)| accepted);
        let (entries, commit) =
            match follow(&handler.raft, vote, accepted, (prev, entries, commit), move |local, request| {
                validate_append(
                    local,
                    vote.leader_id.term,
                    request.0.as_ref(),
                    &request.1,
                    request.2.as_ref(),
                )
            })
            .await
            {
                Ok(((_, entries, _), commit)) => (entries, commit?),
                Err(reply) => return Ok(reply),
            };
        let upto = entries.last().map(|entry| entry.log_id).or(prev);
        let reply = append(&handler.raft, vote, prev, entries, commit).await;
        if let (Reply::Appended, Some(upto)) = (reply, upto)
            && accepted.is_none_or(|accepted| accepted.index < upto.index)
        {
            *locked = Some((vote, upto));
        }
        Ok(reply)
    }

    /// Validates a snapshot against the log and the state machine, and has openraft install it, all under the log lock.
    ///
    /// Throughout, this node follows the sender, and no other request changes the log or the commit index. The state
    /// machine therefore examines the snapshot against exactly the state that it replaces.
    async fn install<W: World, M: Machine>(
        &self,
        handler: &Handler<W, M>,
        vote: Vote,
        meta: SnapshotMeta,
        snapshot: Bytes,
    ) -> Result<Reply, Refusal> {
        let report =
            |reason| self.report_refused_snapshot(&handler.on_event, vote.leader_id.voted_for.0, reason);
        let report_conflict = |refusal: &Refusal| report(format!("failed to {refusal}"));
        let examine = || {
            let examined = lock(&handler.machine).examine(&snapshot);
            examined.map_err(|CorruptSnapshot(reason)| {
                report(reason);
                Refusal::Snapshot
            })
        };
        check_one_leader(handler.log.vote().as_ref(), &vote).inspect_err(report_conflict)?;
        let mut locked = self.0.log_lock.lock().await;
        if handler.log.vote().is_none() {
            // A node without a vote must not adopt one from a request that it then refuses.
            examine()?;
        }
        let accepted = locked.filter(|(of, _)| *of == vote).map(|(_, accepted)| accepted);
        let (meta, verdict) = match follow(&handler.raft, vote, accepted, meta, move |local, meta| {
            validate_snapshot(local, &vote, meta).map(|installation| (installation, local.committed))
        })
        .await
        {
            Ok(validated) => validated,
            Err(reply) => return Ok(reply),
        };
        let (installation, committed) = verdict.inspect_err(report_conflict)?;
        if installation == Installation::Known {
            return Ok(Reply::SnapshotInstalled(vote));
        }
        if !applied(&handler.raft, committed, SNAPSHOT_TIMEOUT).await {
            return Ok(Reply::Failed);
        }
        examine()?;
        if installation == Installation::TruncateAndReplace {
            let next = committed.map_or(0, |committed| committed.index.saturating_add(1));
            let absent = LogId::new_term_index(vote.leader_id.term, next);
            if append(&handler.raft, vote, Some(absent), Vec::new(), None).await != Reply::Conflict {
                return Ok(Reply::Failed);
            }
        }
        let last = meta.last_log_id;
        let Ok(installed) = handler.raft.install_full_snapshot(vote, Snapshot { meta, snapshot }).await
        else {
            return Ok(Reply::Failed);
        };
        if installed.vote == vote {
            *locked = last.map(|last| (vote, last));
            lock(&self.0.state).snapshot_refusals.clear();
        }
        Ok(Reply::SnapshotInstalled(installed.vote))
    }

    /// Reports each reason once until a snapshot is installed, so that retries cannot flood the log.
    fn report_refused_snapshot(&self, on_event: &OnEvent, from: RaftId, reason: String) {
        let is_new = lock(&self.0.state).snapshot_refusals.insert(reason.clone());
        if is_new {
            on_event(Event::SnapshotRefused { from, reason });
        }
    }
}

/// The outcome of one attempt to validate a leader's request.
enum Verdict<T> {
    /// This node has another vote than the sender's, so the request cannot be accepted yet.
    OtherVote(Vote),
    Validated(Result<T, Refusal>),
}

/// Makes openraft follow the sender of a request, and validates the request against the resulting state. The error is
/// the reply to send if openraft rejects the sender's vote or has stopped.
///
/// A node that has no vote yet validates first, and follows only the sender of a valid request. It may be about to
/// found a group, which a stored vote would prevent.
async fn follow<W: World, M: Machine, Args: Send + 'static, T: Send + 'static>(
    raft: &Raft<W, M>,
    vote: Vote,
    accepted: Option<LogId>,
    request: Args,
    validate: impl Fn(&LocalLog<'_>, &Args) -> Result<T, Refusal> + Copy + Send + 'static,
) -> Result<(Args, Result<T, Refusal>), Reply> {
    let mut request = request;
    for first in [true, false] {
        let look = move |state: &RaftState<Types<W::Runtime>>| {
            let followed = *state.vote_ref();
            let is_first = followed.leader_id.term == 0;
            let verdict = if followed == vote || is_first {
                let local = LocalLog {
                    committed: state.local_committed().copied(),
                    last: state.log_ids.last().copied(),
                    accepted,
                    entry: &|index| state.log_ids.get(index),
                    committed_membership: state.membership_state.committed(),
                    effective: state.membership_state.effective(),
                };
                match validate(&local, &request) {
                    Ok(_) if followed != vote => Verdict::OtherVote(followed),
                    validated => Verdict::Validated(validated),
                }
            } else {
                Verdict::OtherVote(followed)
            };
            (request, verdict)
        };
        let (kept, verdict) = raft.with_raft_state(look).await.map_err(|_| Reply::Failed)?;
        request = kept;
        match verdict {
            Verdict::Validated(validated) => return Ok((request, validated)),
            Verdict::OtherVote(_) if first => {
                let reply = append(raft, vote, None, Vec::new(), None).await;
                if reply != Reply::Appended {
                    return Err(reply);
                }
            }
            Verdict::OtherVote(other) => return Err(Reply::HigherVote(other)),
        }
    }
    unreachable!("the validation of a consensus request gave no result after two attempts")
}

async fn append<W: World, M: Machine>(
    raft: &Raft<W, M>,
    vote: Vote,
    prev: Option<LogId>,
    entries: Vec<Entry>,
    commit: Option<LogId>,
) -> Reply {
    let request = AppendEntriesRequest { vote, prev_log_id: prev, entries, leader_commit: commit };
    raft.append_entries(request).await.map_or(Reply::Failed, |response| match response {
        Ok(_) => Reply::Appended,
        Err(AppendError::Conflict { .. }) => Reply::Conflict,
        Err(AppendError::HigherVote(vote)) => Reply::HigherVote(vote),
    })
}

/// Waits until the state machine has applied `upto`. Returns `false` on a timeout, or if openraft stops.
async fn applied<W: World, M: Machine>(raft: &Raft<W, M>, upto: Option<LogId>, timeout: Duration) -> bool {
    let mut metrics = raft.metrics();
    let wait = async move {
        while metrics.borrow_and_update().last_applied < upto {
            if metrics.changed().await.is_err() {
                return false;
            }
        }
        true
    };
    W::Runtime::timeout(timeout, wait).await.unwrap_or(false)
}

fn voted<R: AsyncRuntime>(response: VoteResponse<Types<R>>) -> Reply {
    Reply::Voted { vote: response.vote, granted: response.vote_granted, last: response.last_log_id }
}

/// While this guard exists, other snapshots and requests with entries are refused.
struct Installing<T>(Rpc<T>);

impl<T> Installing<T> {
    fn begin(rpc: &Rpc<T>) -> Option<Self> {
        (!rpc.0.installing.swap(true, Ordering::Relaxed)).then(|| Self(rpc.clone()))
    }
}

impl<T> Drop for Installing<T> {
    fn drop(&mut self) {
        self.0.0.installing.store(false, Ordering::Relaxed);
    }
}

/// Counts a request against its sender's concurrency limit until dropped.
struct Serving<T> {
    rpc: Rpc<T>,
    from: RaftId,
}

impl<T> Serving<T> {
    fn begin(rpc: &Rpc<T>, from: RaftId) -> Option<Self> {
        let mut state = lock(&rpc.0.state);
        let count = state.serving.entry(from).or_default();
        if *count >= rpc.0.serving_max {
            return None;
        }
        *count += 1;
        Some(Self { rpc: rpc.clone(), from })
    }
}

impl<T> Drop for Serving<T> {
    fn drop(&mut self) {
        let mut state = lock(&self.rpc.0.state);
        if let Some(count) = state.serving.get_mut(&self.from) {
            *count -= 1;
            if *count == 0 {
                state.serving.remove(&self.from);
            }
        }
    }
}

impl<W: World, M: Machine> Clone for Handler<W, M> {
    fn clone(&self) -> Self {
        Self {
            raft: self.raft.clone(),
            machine: Arc::clone(&self.machine),
            log: self.log.clone(),
            on_event: Arc::clone(&self.on_event),
        }
    }
}
