//! Raft consensus among the servers: replicates opaque commands and applies them to a deterministic state machine.
//!
//! This module wraps openraft, whose types the rest of the node does not use. Start with [`Consensus::open`]: it takes
//! a [`World`], a [`Machine`] and a [`Transport`], and reports through [`Event`]s and [`State`].
//!
//! - `types`: openraft's type configuration
//! - `codec`: the disk and wire formats
//! - `database`: access to a redb file, with format and owner checks
//! - `storage`: the Raft log, which is durable before it is acknowledged
//! - `machine`: the state machine in memory and its snapshots on disk
//! - `compaction`: when to purge the entries that a snapshot covers
//! - `validation`: validation of peers' messages before openraft sees them
//! - `network`: Raft RPCs over an unreliable transport
//! - `pace`: the size and timeout of replication requests
//! - `timing`: the heartbeat and election timers
//! - [`recording`]: reading the files of a stopped node
//! - `stored`: reading the files for a migration, and writing its first snapshot

pub mod codec;
mod compaction;
mod database;
mod machine;
mod network;
mod pace;
pub mod recording;
mod storage;
pub(crate) mod stored;
mod timing;
pub mod types;
pub mod validation;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use std::{fmt, io};

use bytes::Bytes;
use futures_channel::mpsc;
use futures_util::StreamExt;
use openraft::errors::{ChangeMembershipError, ClientWriteError, Fatal, InitializeError, RaftError};
use openraft::{ChangeMembers, Config, ServerState, SnapshotPolicy, StepDownPolicy};
use openraft_rt::{AsyncRuntime, Instant, WatchReceiver};
use zipnet_core::checks::Checks;
use zipnet_core::crypto::random::Random;
use zipnet_core::types::id::RaftId;
use zipnet_link::committee::consensus::Fault;
pub use zipnet_link::committee::consensus::{Event, Members, Refusal};
use zipnet_link::config::tuning::{Tuning, count};
use zipnet_link::control::Exit;
use zipnet_link::host::lock;

use self::database::Database;
pub use self::machine::{
    CorruptSnapshot, FILE as MACHINE_FILE, Machine, MachineStore, SnapshotBuilder, Source,
};
pub use self::network::Transport;
use self::network::{Handler, Network, Raft, Rpc};
pub use self::storage::{FILE as LOG_FILE, LogStore};
pub use self::types::{Command, NodeId, Types};
pub use self::validation::AcceptedSenders;
use crate::integrity;
use crate::world::World;

/// How long sending and installing a snapshot may take.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(30);

/// The callback that receives every event, in order. It must not block or call back into consensus.
pub type OnEvent = Arc<dyn Fn(Event) + Send + Sync>;

/// A node's Raft role.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Receives the log but does not vote. A node that has not joined a group is also a learner.
    Learner,
    /// Votes, and replicates the leader's log.
    Follower,
    /// Stands for election.
    Candidate,
    /// Appends entries and replicates them to the other members.
    Leader,
    /// Has shut down or failed.
    Stopped,
}

/// This node's view of consensus at one moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct State {
    /// The highest term this node knows.
    pub term: u64,
    /// This node's role.
    pub role: Role,
    /// The current leader, if this node knows one.
    pub leader: Option<RaftId>,
    /// The index of the last entry applied to the state machine.
    pub applied: Option<u64>,
    /// The highest index that this node knows to be committed.
    pub committed: Option<u64>,
    /// The index of the last entry in this node's log.
    pub last_log: Option<u64>,
    /// The last index that the newest snapshot covers.
    pub snapshot: Option<u64>,
    /// The last membership in the log, committed or not.
    pub members: Members,
    /// Whether that membership is committed. While it is not, further changes are refused.
    pub members_committed: bool,
    /// On a leader: the time since a quorum last acknowledged it.
    pub quorum_acked: Option<Duration>,
    /// On a leader: the replication progress of each member.
    pub followers: BTreeMap<RaftId, Follower>,
    /// The voters whose last round trip reached the longest reply timeout of a heartbeat.
    pub far: BTreeSet<RaftId>,
    /// On the leader: the followers that lack entries which they have acknowledged in this term.
    pub restored: BTreeSet<RaftId>,
    /// The error that stopped consensus, if any.
    pub failure: Option<String>,
}

/// The replication progress of a follower or learner, as its leader sees it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Follower {
    /// The highest index known to be replicated to it.
    pub matched: Option<u64>,
    /// The time since its last acknowledgement.
    pub acked: Option<Duration>,
}

impl Follower {
    /// Whether it has replied within the leader lease. Check this before a leadership transfer: a link outlives its
    /// peer by seconds, and a leader that transfers to a dead peer stops accepting writes.
    #[must_use]
    pub fn answers(&self, tuning: &Tuning) -> bool {
        self.acked.is_some_and(|ago| ago <= Duration::from_millis(tuning.heartbeat_ms) * timing::LEASE)
    }
}

/// A handle to one node's Raft instance. Clones share the instance, which runs until [`Consensus::shutdown`] even if
/// every handle is dropped.
pub struct Consensus<W: World, M: Machine, T>(Arc<Inner<W, M, T>>);

struct Inner<W: World, M: Machine, T> {
    raft: Raft<W, M>,
    handler: Handler<W, M>,
    rpc: Rpc<T>,
    log: LogStore<W>,
    snapshots: Database<W>,
    proposals: Mutex<mpsc::Sender<Vec<Command>>>,
    ended_terms: mpsc::UnboundedSender<types::Vote>,
    failure: Arc<Mutex<Option<String>>>,
    stopping: Arc<AtomicBool>,
    fresh: bool,
}

impl<W: World, M: Machine, T: Transport> Consensus<W, M, T> {
    /// Opens the log and the snapshot on the world's disk, restores the state machine, and starts Raft.
    ///
    /// A node with an empty log stays passive until [`Consensus::start_group`] makes it a group of one, or a leader
    /// adds it as a learner.
    ///
    /// # Errors
    /// If the disk fails, the files are damaged or belong to another node, or the tuning is inconsistent.
    pub async fn open<C: Checks>(
        world: W,
        checks: C,
        me: RaftId,
        tuning: &Tuning,
        machine: Arc<Mutex<M>>,
        transport: T,
        on_event: OnEvent,
    ) -> Result<Self, OpenError> {
        let config = config(tuning)?;
        let failure = Arc::new(Mutex::new(None));
        let log =
            LogStore::open_with(&world, &checks, me, tuning, Arc::clone(&failure), Arc::clone(&on_event))
                .await?;
        let mut store = MachineStore::open_with(
            &world,
            me,
            Arc::clone(&machine),
            Arc::clone(&failure),
            Arc::clone(&on_event),
        )
        .await?;
        store.recover(&log).await?;
        let snapshots = store.database().clone();
        let fresh = log.is_pristine();
        let entropy = world.entropy();
        let first = u64::from_le_bytes(*entropy.first_chunk().expect("32 bytes contain 8"));
        let rpc = Rpc::new(me, transport, first, tuning, log.committed(), &checks);
        let raft = Raft::<W, M>::new(NodeId(me), config, Network(rpc.clone()), log.clone(), store)
            .await
            .map_err(|error| OpenError::Inconsistent(error.to_string()))?;
        // Once openraft has answered a request, its metrics reflect the state that it loaded.
        raft.with_raft_state(|_| ()).await.map_err(|error| OpenError::Inconsistent(error.to_string()))?;

        let handler =
            Handler { raft: raft.clone(), machine, log: log.clone(), on_event: Arc::clone(&on_event) };
        let stopping = Arc::new(AtomicBool::new(false));
        let watch = watch(raft.clone(), Arc::clone(&stopping), Arc::clone(&failure), on_event);
        drop(W::Runtime::spawn(watch));
        let random = Random::new(world.entropy());
        let heartbeat = Duration::from_millis(tuning.heartbeat_ms);
        let (ended_terms, ended) = mpsc::unbounded();
        drop(W::Runtime::spawn(timing::run(raft.clone(), rpc.clone(), heartbeat, random, ended)));
        drop(W::Runtime::spawn(compaction::run(raft.clone(), *tuning)));
        let (proposals, waiting) = mpsc::channel(count(tuning.proposals_max));
        drop(W::Runtime::spawn(forward(raft.clone(), waiting)));
        let proposals = Mutex::new(proposals);
        Ok(Self(Arc::new(Inner {
            raft,
            handler,
            rpc,
            log,
            snapshots,
            proposals,
            ended_terms,
            failure,
            stopping,
            fresh,
        })))
    }

    /// Whether the disk held neither a log nor a vote when it was opened.
    #[must_use]
    pub fn was_fresh(&self) -> bool {
        self.0.fresh
    }

    /// Whether this node considers itself the leader.
    #[must_use]
    pub fn is_leader(&self) -> bool {
        self.0.raft.is_leader()
    }

    /// Proposes a command. Returns `false` if this node is not the leader, the command is too long, or the queue is
    /// full. A queued command may still be lost; only the state machine learns whether it was committed.
    pub fn propose(&self, command: Vec<u8>) -> bool {
        self.propose_all(vec![command])
    }

    /// Proposes all of these commands or none, as [`Self::propose`] does. They are written and replicated together.
    pub(crate) fn propose_all(&self, commands: Vec<Vec<u8>>) -> bool {
        let fit = commands.iter().all(|command| command.len() <= codec::COMMAND_BYTES_MAX);
        let commands = commands.into_iter().map(|command| Command(command.into())).collect();
        fit && self.is_leader() && lock(&self.0.proposals).try_send(commands).is_ok()
    }

    /// Handles a message that a peer sent through its [`Transport`], on either channel.
    ///
    /// # Errors
    /// If the message is refused, in which case nothing has changed. Validation against the log happens later, and
    /// reports its refusals as [`Event::Refused`]. An honest peer causes only [`Refusal::Busy`], and
    /// [`Refusal::NotMember`] until this node learns of its membership.
    pub fn receive(&self, from: RaftId, message: Bytes) -> Result<(), Refusal> {
        self.0.rpc.receive(&self.0.handler, from, &message)
    }

    /// The number of `Append` and `Snapshot` requests admitted so far. Only these are evidence of a leader, because a
    /// deposed leader still sends other messages.
    pub(crate) fn replications(&self) -> u64 {
        self.0.rpc.replications()
    }

    /// Reports a new link to a peer, so that a leader replicates to it without waiting for its backoff.
    pub(crate) fn linked(&self, peer: RaftId) {
        if self.is_leader() {
            let raft = self.0.raft.clone();
            drop(W::Runtime::spawn(async move { raft.trigger().reset_backoff([NodeId(peer)]).await.ok() }));
        }
    }

    /// Reports that the link to a peer has closed, which fails all pending requests to it.
    pub fn parted(&self, peer: RaftId) {
        self.0.rpc.disconnected(peer);
    }

    /// Reports that a peer's process has ended. If that was this node's leader, an election starts at once.
    ///
    /// This waives the leader's lease for the rest of its term, so the evidence must come from that peer itself.
    pub fn process_ended(&self, peer: RaftId) {
        let vote = self.0.raft.metrics().borrow_watched().vote;
        if vote.committed && vote.leader_id.voted_for.0 == peer {
            self.0.ended_terms.unbounded_send(vote).ok();
        }
    }

    /// The round-trip time of the path to the most distant server; zero if that is unknown.
    pub(crate) fn longest_round_trip(&self) -> Duration {
        self.0.rpc.longest_round_trip()
    }

    /// Sets the senders whose requests are accepted in addition to the voters of the effective and the committed
    /// membership. Until this is called, a node without a log accepts no sender.
    pub fn believe(&self, believed: AcceptedSenders) {
        self.0.rpc.set_accepted_senders(believed);
    }

    /// The log index of the effective membership, and the voters of the effective and the committed membership
    /// together.
    #[must_use]
    pub fn voters(&self) -> (Option<u64>, BTreeSet<RaftId>) {
        let metrics = self.0.raft.metrics();
        let metrics = metrics.borrow_watched();
        let (effective, committed) = (&metrics.membership_config, &metrics.committed_membership_config);
        let voters = effective.membership().voter_ids().chain(committed.membership().voter_ids());
        (effective.log_id().map(|id| id.index), voters.map(|id| id.0).collect())
    }

    /// Waits until the commit index is durable, so that every applied entry is applied again after a crash.
    ///
    /// The commit index is otherwise written lazily, with the next transaction. After a crash, a Byzantine leader could
    /// replace an applied entry that the disk does not record as committed.
    ///
    /// # Errors
    /// If the disk fails.
    pub async fn sync_committed(&self) -> io::Result<()> {
        self.0.log.sync_committed().await
    }

    /// Returns this node's current view of consensus.
    #[must_use]
    pub fn state(&self) -> State {
        let metrics = self.0.raft.metrics();
        let metrics = metrics.borrow_watched();
        let index = |id: &Option<types::LogId>| id.map(|id| id.index);
        let failure = lock(&self.0.failure).clone();
        let stopped = metrics.running_state.is_err() || failure.is_some();
        let mut followers: BTreeMap<RaftId, Follower> = BTreeMap::new();
        for (id, matched) in metrics.replication.iter().flatten() {
            followers.entry(id.0).or_default().matched = index(matched);
        }
        for (id, acked) in metrics.heartbeat.iter().flatten() {
            followers.entry(id.0).or_default().acked = acked.map(|acked| acked.elapsed());
        }
        let members = Members::from(metrics.membership_config.membership());
        // openraft derives this from replies, and a sole voter needs none.
        let alone = metrics.state == ServerState::Leader && members.voters == [metrics.id.0].into();
        let quorum_acked = metrics.last_quorum_acked.map(|acked| acked.elapsed());
        let far = members.voters.iter().filter(|voter| self.0.rpc.is_far(voter)).copied().collect();
        State {
            term: metrics.current_term,
            role: if stopped { Role::Stopped } else { metrics.state.into() },
            leader: metrics.current_leader.map(|leader| leader.0),
            applied: index(&metrics.last_applied),
            committed: index(&metrics.local_committed),
            last_log: metrics.last_log_index,
            snapshot: index(&metrics.snapshot),
            members,
            members_committed: metrics.membership_config.log_id()
                == metrics.committed_membership_config.log_id(),
            quorum_acked: if alone { Some(Duration::ZERO) } else { quorum_acked },
            restored: followers
                .keys()
                .filter(|id| self.0.rpc.has_lost_entries(id, metrics.vote))
                .copied()
                .collect(),
            followers,
            far,
            failure,
        }
    }

    /// Asserts the invariants of the log and the RPCs, given the linked servers and the senders to accept.
    pub(crate) fn check_state(&self, linked: &BTreeSet<RaftId>, senders: &AcceptedSenders) {
        // A failed write leaves its request half done, and the node is about to exit.
        if lock(&self.0.failure).is_some() {
            return;
        }
        self.0.log.check_state();
        self.0.rpc.check_state(linked, senders, self.0.log.vote(), self.0.log.newest());
    }

    /// Initializes a group whose only member is this node.
    ///
    /// # Errors
    /// If this node has already been part of a group, or has stopped.
    pub async fn start_group(&self) -> Result<(), ChangeError> {
        self.found_group(BTreeSet::from([self.0.raft.node_id().0])).await
    }

    /// Initializes a group with these voters, which must include this node, and starts an election. Any number of the
    /// voters may do so, provided that all pass the same set: their first entries are then identical, and every later
    /// entry needs a majority of that set.
    ///
    /// # Errors
    /// If this node has already been part of a group, has voted, or has stopped.
    pub async fn found_group(&self, voters: BTreeSet<RaftId>) -> Result<(), ChangeError> {
        let voters: BTreeSet<NodeId> = voters.into_iter().map(NodeId).collect();
        let is_alone = voters.len() == 1;
        self.0.raft.initialize(voters).await.map_err(|error| match error {
            RaftError::APIError(InitializeError::NotAllowed(_)) => ChangeError::AlreadyStarted,
            RaftError::APIError(error) => ChangeError::Refused(error.to_string()),
            RaftError::Fatal(_) => ChangeError::Stopped,
        })?;
        if is_alone {
            self.0.raft.trigger().elect(true).await.map_err(|_| ChangeError::Stopped)?;
        }
        Ok(())
    }

    /// Adds a learner, and returns the index of the membership entry once it is committed. Does not wait for the
    /// learner to catch up, but does wait while there is no quorum. Repeating the call is harmless.
    ///
    /// # Errors
    /// If the change is refused or interrupted. [`ChangeError::InProgress`] is transient, and also occurs right after
    /// an election.
    pub async fn add_learner(&self, id: RaftId) -> Result<u64, ChangeError> {
        let response = self.0.raft.add_learner(NodeId(id), (), false).await.map_err(ChangeError::from)?;
        Ok(response.log_id.index)
    }

    /// Removes learners, which ends replication to them.
    ///
    /// # Errors
    /// If the change is refused or interrupted. Voters cannot be removed this way.
    pub(crate) async fn remove_learners(&self, ids: BTreeSet<RaftId>) -> Result<u64, ChangeError> {
        self.change(ChangeMembers::RemoveNodes(ids.into_iter().map(NodeId).collect()), true).await
    }

    /// Replaces the set of voters. Each must already be a voter or a learner. Removed voters become learners or leave
    /// the group.
    ///
    /// Returns the index at which the change is complete, after a joint configuration if one was necessary. Waits while
    /// there is no quorum. An interrupted change leaves the group in the joint configuration (see [`Members::joint`])
    /// until the current leader calls [`complete_change`](Self::complete_change).
    ///
    /// # Errors
    /// If the change is refused or interrupted. [`ChangeError::InProgress`] is transient, and also occurs right after
    /// an election.
    pub async fn change_voters(
        &self,
        voters: BTreeSet<RaftId>,
        retain_removed_as_learners: bool,
    ) -> Result<u64, ChangeError> {
        let voters = voters.into_iter().map(NodeId).collect();
        self.change(ChangeMembers::ReplaceAllVoters(voters), retain_removed_as_learners).await
    }

    /// Completes an interrupted change of voters, by replacing the joint configuration with its target set.
    ///
    /// # Errors
    /// As for [`change_voters`](Self::change_voters).
    pub async fn complete_change(&self) -> Result<u64, ChangeError> {
        // openraft applies a change to the target set, so an empty change yields exactly that set.
        self.change(ChangeMembers::AddVoterIds(BTreeSet::new()), false).await
    }

    async fn change(&self, change: ChangeMembers<NodeId, ()>, retain: bool) -> Result<u64, ChangeError> {
        let response = self.0.raft.change_membership(change, retain).await.map_err(ChangeError::from)?;
        Ok(response.log_id.index)
    }

    /// Asks another voter to take over immediately. Does nothing unless this node is the leader. Success shows in
    /// [`State::leader`].
    ///
    /// # Errors
    /// If consensus is stopped.
    pub async fn transfer_leadership(&self, to: RaftId) -> Result<(), ChangeError> {
        self.0.raft.trigger().transfer_leader(NodeId(to)).await.map_err(|_| ChangeError::Stopped)
    }

    /// Stops Raft and closes the files. It does not transfer leadership; the caller may do that first.
    pub async fn shutdown(&self) {
        self.0.stopping.store(true, Ordering::Relaxed);
        // Any failure of openraft's core task has already been reported.
        drop(self.0.raft.shutdown().await);
        self.0.log.close().await;
        self.0.snapshots.close().await;
    }
}

/// Derives openraft's configuration from the tuning.
fn config(tuning: &Tuning) -> Result<Arc<Config>, OpenError> {
    let milliseconds = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    let heartbeat = Duration::from_millis(tuning.heartbeat_ms);
    let lease = milliseconds(heartbeat * timing::LEASE);
    let config = Config {
        cluster_name: "zipnet".to_owned(),
        // These only set the lease and the RPC timeouts. `timing` triggers heartbeats and elections.
        heartbeat_interval: milliseconds(heartbeat * network::HEARTBEAT_TIMEOUT),
        election_timeout_min: lease.saturating_sub(1),
        election_timeout_max: lease,
        enable_tick: false,
        enable_heartbeat: false,
        enable_elect: false,
        install_snapshot_timeout: milliseconds(SNAPSHOT_TIMEOUT),
        max_payload_entries: tuning.entries_per_request.min(codec::ENTRIES_MAX as u64),
        replication_lag_threshold: tuning.snapshot_every.saturating_mul(2),
        snapshot_policy: SnapshotPolicy::LogsSinceLast(tuning.snapshot_every),
        // `compaction` decides what is purged.
        max_in_snapshot_log_to_keep: u64::MAX,
        removed_leader_step_down: StepDownPolicy::After(tuning.heartbeat_ms),
        api_channel_size: Some(1024),
        notification_channel_size: Some(1024),
        enable_pre_vote: Some(true),
        // A restarted leader must win another election: until it learns the commit index, its state machine may lack
        // entries that it acknowledged just before the crash.
        enable_leader_restore: Some(false),
        ..Config::default()
    };
    config.validate().map(Arc::new).map_err(|error| OpenError::Tuning(error.to_string()))
}

/// Reports leader changes, and reports a failure if openraft stops without a shutdown request.
async fn watch<W: World, M: Machine>(
    raft: Raft<W, M>,
    stopping: Arc<AtomicBool>,
    failure: Arc<Mutex<Option<String>>>,
    on_event: OnEvent,
) {
    // `server_metrics` would be inconsistent: it pairs the vote on disk with the leader of the newest vote.
    let mut metrics = raft.metrics();
    let mut told = None;
    loop {
        let seen = {
            let metrics = metrics.borrow_and_update();
            (metrics.current_term, metrics.current_leader, metrics.state == ServerState::Leader)
        };
        if told.replace(seen) != Some(seen) {
            let (term, leader, me) = seen;
            on_event(Event::Leader { term, leader: leader.map(|leader| leader.0), me });
        }
        if metrics.changed().await.is_err() {
            break;
        }
    }
    if stopping.load(Ordering::Relaxed) {
        return;
    }
    let reason = match raft.with_raft_state(|_| ()).await {
        Ok(()) => "it stopped unexpectedly".to_owned(),
        Err(error) => error.to_string(),
    };
    {
        let mut failure = lock(&failure);
        if failure.is_some() {
            return;
        }
        *failure = Some(reason.clone());
    }
    on_event(Event::Failed { fault: Fault::Core, reason });
}

/// Forwards proposals to openraft in order. It appends those that wait in its queue as one batch.
async fn forward<W: World, M: Machine>(raft: Raft<W, M>, mut proposals: mpsc::Receiver<Vec<Command>>) {
    while let Some(commands) = proposals.next().await {
        for command in commands {
            if raft.client_write_ff(command, None).await.is_err() {
                return;
            }
        }
    }
}

/// Why consensus cannot start.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the names of the fields say what they are")]
pub enum OpenError {
    /// The disk failed.
    #[error("open {file}: {error}")]
    Disk {
        file: &'static str,
        /// The underlying I/O error.
        error: io::Error,
    },
    /// The file belongs to another node, or is of another kind or format.
    #[error("open {file}: expected this node's own, found {found}")]
    Foreign {
        file: &'static str,
        /// A description of what the file contains.
        found: String,
    },
    /// The file is damaged.
    #[error("read {file}: {reason}")]
    Corrupt {
        file: &'static str,
        /// What is wrong with it.
        reason: String,
    },
    /// The log and the snapshot contradict each other.
    #[error("resume from {LOG_FILE} and {MACHINE_FILE}: {0}")]
    Inconsistent(String),
    /// The tuning yields an invalid openraft configuration.
    #[error("accept the consensus settings: {0}")]
    Tuning(String),
}

impl OpenError {
    /// Whether the stored data is at fault. Retrying does not help then, and only the operator may discard the data.
    #[must_use]
    pub fn is_data(&self) -> bool {
        match self {
            Self::Foreign { .. } | Self::Corrupt { .. } | Self::Inconsistent(_) => true,
            Self::Disk { .. } | Self::Tuning(_) => false,
        }
    }

    /// Classifies a redb error in `file` as a disk failure or as corruption.
    #[must_use]
    pub fn from_redb(file: &'static str, error: redb::Error) -> Self {
        match (integrity::fault_of(&error), error) {
            (Fault::Disk, redb::Error::Io(error)) => Self::Disk { file, error },
            (Fault::Disk, error) => Self::Disk { file, error: io::Error::other(error.to_string()) },
            (Fault::Data | Fault::Core, error) => Self::Corrupt { file, reason: error.to_string() },
        }
    }
}

impl From<OpenError> for Exit {
    fn from(error: OpenError) -> Self {
        Self::broken(if error.is_data() { Fault::Data } else { Fault::Disk }, &error.to_string())
    }
}

/// Why a membership change failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ChangeError {
    /// This node is not the leader. Contains the leader, if it is known.
    #[error("change the group: {}", .0.map_or("this node is not the leader".into(), |id| format!("{id} leads")))]
    NotLeader(Option<RaftId>),
    /// An earlier change, or the first entry of the leader's term, is not committed yet.
    #[error("change the group: an earlier change is not committed yet")]
    InProgress,
    /// A node must be a learner before it becomes a voter.
    #[error("change the group: {0} is not a learner")]
    UnknownLearner(RaftId),
    /// No voters would remain.
    #[error("change the group: no voters would remain")]
    NoVoters,
    /// This node has already been part of a group.
    #[error("change the group: this node has already been part of a group")]
    AlreadyStarted,
    /// This node lost leadership during the change, which may or may not be committed later.
    #[error("change the group: this node lost leadership before the change was committed")]
    Unknown,
    /// Consensus is stopped.
    #[error("change the group: consensus is stopped")]
    Stopped,
    /// openraft refused the change for another reason.
    #[error("change the group: {0}")]
    Refused(String),
}

impl<C> From<RaftError<C, ClientWriteError<C>>> for ChangeError
where
    C: openraft::RaftTypeConfig<NodeId = NodeId, LeaderId = types::LeaderId>,
{
    fn from(error: RaftError<C, ClientWriteError<C>>) -> Self {
        match error {
            RaftError::Fatal(Fatal::StorageError(_) | Fatal::Panicked | Fatal::Stopped) => Self::Stopped,
            RaftError::APIError(error) => match error {
                ClientWriteError::ForwardToLeader(to) => Self::NotLeader(to.leader_id.map(|leader| leader.0)),
                ClientWriteError::LogEntryDiscarded(_) => Self::Unknown,
                ClientWriteError::PreconditionFailed(_) => Self::InProgress,
                ClientWriteError::ChangeMembershipError(error) => match error {
                    ChangeMembershipError::InProgress(_) | ChangeMembershipError::UncommittedLeaderLog(_) => {
                        Self::InProgress
                    }
                    ChangeMembershipError::EmptyMembership(_) => Self::NoVoters,
                    ChangeMembershipError::LearnerNotFound(error) => Self::UnknownLearner(error.node_id.0),
                    other => Self::Refused(other.to_string()),
                },
            },
        }
    }
}

impl From<ServerState> for Role {
    fn from(state: ServerState) -> Self {
        match state {
            ServerState::Learner => Self::Learner,
            ServerState::Follower => Self::Follower,
            ServerState::Candidate => Self::Candidate,
            ServerState::Leader => Self::Leader,
            ServerState::Shutdown => Self::Stopped,
        }
    }
}

impl<W: World, M: Machine, T> Clone for Consensus<W, M, T> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<W: World, M: Machine, T> fmt::Debug for Consensus<W, M, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Consensus").field("me", &self.0.raft.node_id().0).finish_non_exhaustive()
    }
}
