//! Implements openraft's network traits with outgoing RPCs. It sizes `Append` requests with `pace`, and turns a reply
//! that does not match its request into an error, because openraft would assert on it.

use std::io;
use std::pin::pin;
use std::sync::Mutex;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{self, BoxFuture};
use futures_util::stream::{self, BoxStream};
use futures_util::{FutureExt, Stream, StreamExt};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable};
use openraft::network::{RPCOption, RPCTypes, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderError,
    TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft_rt::{AsyncRuntime, Instant as _, Select2};
use zipnet_link::connection::transport::{Channel, LinkError};
use zipnet_link::host::lock;

use super::outgoing::Unanswered;
use super::pipeline::Pipeline;
use super::{Rpc, Transport, channel, reply_timeout};
use crate::consensus::codec::{Ballot, Reply, Request};
use crate::consensus::pace::{self, Pace};
use crate::consensus::types::{Entry, LogId, NodeId, Snapshot, Types, Vote, command_len};

/// What an `Append` request tells openraft.
pub(super) type Answer<R> = Result<AppendResult<Types<R>>, RPCError<Types<R>>>;

/// Creates a [`Client`] for each peer that openraft contacts.
pub(in crate::consensus) struct Network<T>(pub(in crate::consensus) Rpc<T>);

/// openraft's RPC client for one peer.
pub(in crate::consensus) struct Client<T> {
    pub(super) rpc: Rpc<T>,
    to: NodeId,
    /// Shared by the requests in flight.
    pace: Mutex<Pace>,
}

impl<T: Transport, R: AsyncRuntime> RaftNetworkFactory<Types<R>> for Network<T> {
    type Network = Client<T>;

    async fn new_client(&mut self, to: NodeId, (): &()) -> Client<T> {
        Client { rpc: self.0.clone(), to, pace: Mutex::default() }
    }
}

impl<T: Transport> Client<T> {
    async fn call<R: AsyncRuntime>(
        &self,
        request: Request,
        action: RPCTypes,
        timeout: Duration,
    ) -> Result<Reply, RPCError<Types<R>>> {
        let channel = channel(&request);
        self.to_rpc_result(self.rpc.call::<R>(self.to.0, channel, request, timeout).await, action)
    }

    /// Converts the outcome of a call to openraft's error type.
    fn to_rpc_result<R: AsyncRuntime>(
        &self,
        answer: Result<Reply, Unanswered>,
        action: RPCTypes,
    ) -> Result<Reply, RPCError<Types<R>>> {
        match answer {
            // Reporting the peer as unreachable makes openraft retry later.
            Ok(Reply::Failed) => {
                Err(RPCError::Unreachable(Unreachable::from_string("the node cannot answer")))
            }
            Ok(reply) => Ok(reply),
            Err(Unanswered::Link(error)) => Err(RPCError::Unreachable(Unreachable::new(&error))),
            Err(Unanswered::Timeout(timeout)) => {
                let id = NodeId(self.rpc.0.me);
                Err(RPCError::Timeout(Timeout { action, id, target: self.to, timeout }))
            }
        }
    }

    async fn request_vote<R: AsyncRuntime>(
        &self,
        request: Request,
        option: RPCOption,
    ) -> Result<VoteResponse<Types<R>>, RPCError<Types<R>>> {
        // Wait almost as long as openraft does, so that votes count even on slow paths.
        match self.call(request, RPCTypes::Vote, reply_timeout(option.hard_ttl())).await? {
            Reply::Voted { vote, granted, last } => {
                Ok(VoteResponse { vote, vote_granted: granted, last_log_id: last })
            }
            other => Err(unexpected(&other)),
        }
    }

    pub(super) fn pace(&self) -> Pace {
        *lock(&self.pace)
    }

    /// Whether the peer has not acknowledged the entry that a request follows.
    pub(super) fn is_guess<R: AsyncRuntime>(&self, request: &AppendEntriesRequest<Types<R>>) -> bool {
        request.prev_log_id.is_some_and(|prev| !self.rpc.has_acknowledged(self.to.0, request.vote, &prev))
    }

    /// Sends one of openraft's requests. It continues the last of `ahead` requests that are still in flight.
    pub(super) async fn replicate<R: AsyncRuntime>(
        &self,
        request: AppendEntriesRequest<Types<R>>,
        ahead: usize,
    ) -> Answer<R> {
        let is_guess = ahead == 0 && self.is_guess(&request);
        let AppendEntriesRequest { vote, prev_log_id: prev, entries, leader_commit: commit } = request;
        if is_guess && pace::is_heavy(entries.iter().map(command_len)) {
            // openraft searches for the end of the peer's log with requests that carry entries. Probe with an empty
            // request first, so that a wrong guess wastes no bandwidth.
            if let Err(refusal) = self.append(vote, prev, Vec::new(), commit, 0).await? {
                return Ok(Err(refusal));
            }
        }
        self.append(vote, prev, entries, commit, ahead).await
    }

    async fn append<R: AsyncRuntime>(
        &self,
        vote: Vote,
        prev: Option<LogId>,
        mut entries: Vec<Entry>,
        commit: Option<LogId>,
        ahead: usize,
    ) -> Answer<R> {
        let commit = commit.max(self.rpc.0.committed_before);
        let pace = self.pace();
        entries.truncate(pace.fits(entries.iter().map(command_len)));
        let ids: Vec<LogId> = entries.iter().map(|entry| entry.log_id).collect();
        let (bytes, is_heartbeat) = (entries.iter().map(command_len).sum(), entries.is_empty());
        let usual = self.rpc.timeout(self.to.0).min(self.rpc.0.reply_max);
        // Only one channel keeps the order, and the peer writes the earlier requests to its disk first.
        let (channel, timeout) = if is_heartbeat && ahead == 0 {
            (Channel::Consensus, usual)
        } else {
            (Channel::Bulk, pace.timeout(usual) * u32::try_from(ahead + 1).unwrap_or(1))
        };
        // A conflict shows a loss only if the acknowledgement came before the request, because replies can be reordered.
        let was_acknowledged = prev.is_some_and(|prev| self.rpc.has_acknowledged(self.to.0, vote, &prev));
        let begun = R::Instant::now();
        let request = Request::Append { vote, prev, entries, commit };
        let answer = self.rpc.call::<R>(self.to.0, channel, request, timeout).await;
        if !is_heartbeat {
            let unloaded = self.rpc.unloaded_timeout(self.to.0).min(usual);
            let mut pace = lock(&self.pace);
            match &answer {
                Ok(Reply::Failed) => {}
                Ok(_) => pace.arrived(bytes, begun.elapsed(), unloaded),
                Err(Unanswered::Timeout(_)) => pace.late(),
                // The peer may reconnect over another path.
                Err(Unanswered::Link(
                    LinkError::Closed(_) | LinkError::Unreachable | LinkError::Violation(_),
                )) => pace.disconnected(),
                // The link is up but the request was not sent, which says nothing about the path.
                Err(Unanswered::Link(LinkError::Full | LinkError::TooLarge)) => {}
            }
        }
        let reply = self.to_rpc_result(answer, RPCTypes::AppendEntries)?;
        match (reply, prev) {
            // openraft will resend the entries that did not fit.
            (Reply::Appended, _) => {
                let last = ids.last().copied().or(prev);
                self.rpc.acknowledged(self.to.0, vote, last);
                Ok(Ok(last))
            }
            (Reply::AppendedUpTo(Some(last)), _) if ids.contains(&last) => {
                self.rpc.acknowledged(self.to.0, vote, Some(last));
                Ok(Ok(Some(last)))
            }
            (Reply::AppendedUpTo(last), _) if last == prev || last.is_none() && is_heartbeat => Ok(Ok(prev)),
            // openraft assumes that no conflict occurs at the start of the log or at an acknowledged entry. It gets this
            // answer only after those of the requests ahead.
            (Reply::Conflict, Some(prev))
                if ahead == 0 && !self.rpc.has_acknowledged(self.to.0, vote, &prev) =>
            {
                Ok(Err(AppendError::Conflict { log_id: prev, hint: None }))
            }
            // The peer may have forgotten a vote as well, so its log is not repaired.
            (Reply::Conflict, Some(prev)) if was_acknowledged => {
                self.rpc.lost(self.to.0, &prev);
                Err(unexpected(&Reply::Conflict))
            }
            (Reply::HigherVote(vote), _) => Ok(Err(AppendError::HigherVote(vote))),
            (other, _) => Err(unexpected(&other)),
        }
    }
}

impl<T: Transport, R: AsyncRuntime> RaftNetworkV2<Types<R>> for Client<T> {
    type SnapshotData = Bytes;

    async fn append_entries(&mut self, request: AppendEntriesRequest<Types<R>>, _: RPCOption) -> Answer<R> {
        self.replicate(request, 0).await
    }

    fn stream_append<'s, S>(
        &'s mut self,
        requests: S,
        _: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Answer<R>>, RPCError<Types<R>>>>
    where
        S: Stream<Item = AppendEntriesRequest<Types<R>>> + Send + Unpin + 'static,
    {
        let mut pipeline = Pipeline::new(self, requests);
        future::ok(stream::poll_fn(move |context| pipeline.poll_answer(context)).boxed()).boxed()
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Types<R>>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types<R>>, RPCError<Types<R>>> {
        self.request_vote(Request::Vote(request.into()), option).await
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<Types<R>>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types<R>>, RPCError<Types<R>>> {
        self.request_vote(Request::PreVote(request.into()), option).await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<Types<R>>, StreamingError<Types<R>>> {
        let last = snapshot.meta.last_log_id;
        let request = Request::Snapshot(vote, snapshot.meta, snapshot.snapshot);
        let call = pin!(self.call(request, RPCTypes::InstallSnapshot, option.soft_ttl()));
        match R::select2(pin!(cancel), call).await {
            Select2::First(closed) => Err(StreamingError::Closed(closed)),
            Select2::Second(Ok(Reply::SnapshotInstalled(theirs))) => {
                if theirs.leader_id.term <= vote.leader_id.term {
                    self.rpc.acknowledged(self.to.0, vote, last);
                }
                Ok(SnapshotResponse::new(theirs))
            }
            Select2::Second(Ok(other)) => Err(unexpected(&other).into()),
            Select2::Second(Err(error)) => Err(error.into()),
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<Types<R>>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<Types<R>>, RPCError<Types<R>>> {
        if *request.to_node_id() != self.to {
            // openraft notifies every voter. All but the successor learn of the transfer from the election.
            return Ok(Ok(()));
        }
        let request = Request::Transfer {
            from: *request.from_leader(),
            to: request.to_node_id().0,
            last: request.last_log_id().copied(),
        };
        match self.call(request, RPCTypes::TransferLeader, option.soft_ttl()).await? {
            Reply::Transferring => Ok(Ok(())),
            Reply::VoteChanged(expected, actual) => {
                Ok(Err(TransferLeaderError::VoteChanged { expected, actual }))
            }
            Reply::LogBehind(expected, actual) => {
                Ok(Err(TransferLeaderError::LogNotFlushed { expected, actual }))
            }
            other => Err(unexpected(&other)),
        }
    }
}

/// The error for a reply that does not match its request.
fn unexpected<R: AsyncRuntime>(reply: &Reply) -> RPCError<Types<R>> {
    let error = io::Error::new(io::ErrorKind::InvalidData, format!("the reply does not fit: {reply:?}"));
    RPCError::Network(NetworkError::new(&error))
}

impl<R: AsyncRuntime> From<VoteRequest<Types<R>>> for Ballot {
    fn from(request: VoteRequest<Types<R>>) -> Self {
        Self {
            vote: request.vote,
            last: request.last_log_id,
            transfer: request.leadership_transfer_from.is_some(),
        }
    }
}

/// A ballot does not say which leader has transferred its leadership, so the request claims no transfer.
impl<R: AsyncRuntime> From<Ballot> for VoteRequest<Types<R>> {
    fn from(ballot: Ballot) -> Self {
        Self::new(ballot.vote, ballot.last)
    }
}
