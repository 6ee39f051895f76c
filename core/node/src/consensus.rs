//! Consensus: replicates opaque commands to all members and drives a deterministic machine with them.
//!
//! This is the only module that names openraft's types. Start with [`Consensus::open`]; what it needs is a [`World`],
//! a [`Machine`] and a [`Transport`], what it tells comes as [`Event`]s and as [`State`].
//!
//! - `types`: openraft bound to our types
//! - `codec`: the encodings on disk and wire
//! - `database`: a redb file, opened with care
//! - `storage`: the log, durable before it is acknowledged
//! - `machine`: the machine in memory, its snapshots on disk
//! - `compaction`: when entries behind a snapshot are purged
//! - `guard`: what is taken from peers, and from whom
//! - `network`, `pace`: requests and replies between nodes, and how much one carries
//! - `timing`: when a leader reports, and when a voter stands for election
//! - [`recording`]: what a stopped node has on its disk
//! - `stored`: what a migration reads from the files, and the first snapshot that it writes

pub mod codec;
mod compaction;
mod database;
pub mod guard;
mod machine;
mod network;
mod pace;
pub mod recording;
mod storage;
pub(crate) mod stored;
mod timing;
pub mod types;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use futures_channel::mpsc;
use futures_util::StreamExt;
use openraft::errors::{ChangeMembershipError, ClientWriteError, Fatal, InitializeError, RaftError};
use openraft::{ChangeMembers, Config, ServerState, SnapshotPolicy, StepDownPolicy};
use openraft_rt::{AsyncRuntime, Instant, WatchReceiver};
use zipnet_core::checks::Checks;
use zipnet_core::crypto::random::Random;
use zipnet_core::types::id::RaftId;
pub use zipnet_link::committee::consensus::{Event, Fault};
use zipnet_link::control::Exit;
use zipnet_link::host::lock;

#[doc(hidden)]
pub use self::AcceptedSenders as Believed;
use self::database::Database;
pub use self::guard::{AcceptedSenders, Refusal};
pub use self::machine::{
    CorruptSnapshot, FILE as MACHINE_FILE, Machine, MachineStore, SnapshotBuilder, Source,
};
pub use self::network::Transport;
use self::network::{Calls, Network, Raft, Taker};
pub use self::storage::{FILE as LOG_FILE, LogStore};
pub use self::types::{Command, Members, NodeId, Types};
use crate::integrity;
use crate::tuning::{Tuning, count};
use crate::world::World;

/// How long sending and installing a snapshot may take.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(30);

/// Called with every event, in the order in which they happened. Must not block, and must not call back.
pub type OnEvent = Arc<dyn Fn(Event) + Send + Sync>;

/// What a node can be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Receives the log, has no vote. Also a node that no group knows yet.
    Learner,
    /// Votes and follows.
    Follower,
    /// Stands for election.
    Candidate,
    /// Leads.
    Leader,
    /// Takes part in nothing any more.
    Stopped,
}

/// How consensus stands at this node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct State {
    /// The highest term this node knows.
    pub term: u64,
    /// What this node is.
    pub role: Role,
    /// Who leads, as far as this node knows.
    pub leader: Option<RaftId>,
    /// The last entry that the machine has.
    pub applied: Option<u64>,
    /// The last entry that this node knows to be committed.
    pub committed: Option<u64>,
    /// The last entry of this node's log.
    pub last_log: Option<u64>,
    /// The last entry of the newest snapshot.
    pub snapshot: Option<u64>,
    /// Who takes part, by the last membership in the log, committed or not.
    pub members: Members,
    /// Whether that membership is committed. While it is not, further changes are refused.
    pub members_committed: bool,
    /// On a leader: how long ago a majority was last heard of.
    pub quorum_acked: Option<Duration>,
    /// On a leader: how far the others are.
    pub followers: BTreeMap<RaftId, Follower>,
    /// Voters that answer too late for a leader.
    pub far: BTreeSet<RaftId>,
    /// Why this node cannot go on, if so.
    pub failure: Option<String>,
}

/// How far a follower or learner is, as its leader knows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Follower {
    /// The last entry that it is known to have.
    pub matched: Option<u64>,
    /// How long ago it answered.
    pub acked: Option<Duration>,
}

impl Follower {
    /// Whether it has answered within the lease of a leader that reports this often. A link outlives its peer by seconds, and a
    /// leader that has asked a dead one to take over writes nothing any more.
    #[must_use]
    pub fn answers(&self, tuning: &Tuning) -> bool {
        self.acked.is_some_and(|ago| ago <= Duration::from_millis(tuning.heartbeat_ms) * timing::LEASE)
    }
}

/// Consensus of one node. Clones are the same node; it goes on until [`Consensus::shutdown`], also without any of them.
pub struct Consensus<W: World, M: Machine, T>(Arc<Inner<W, M, T>>);

struct Inner<W: World, M: Machine, T> {
    raft: Raft<W, M>,
    taker: Taker<W, M>,
    calls: Calls<T>,
    log: LogStore<W>,
    snapshots: Database<W>,
    proposals: Mutex<mpsc::Sender<Command>>,
    failure: Arc<Mutex<Option<String>>>,
    stopping: Arc<AtomicBool>,
    fresh: bool,
}

impl<W: World, M: Machine, T: Transport> Consensus<W, M, T> {
    /// Opens what is stored in the world's disk, restores the machine from it and starts to take part.
    ///
    /// A node whose log is empty takes no initiative: [`Consensus::start_group`] makes it a group of one, or a leader
    /// elsewhere adds it as a learner.
    ///
    /// # Errors
    /// The disk's; that the files are not this node's or damaged; or that values of the tuning contradict each other.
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
        let store = MachineStore::open_with(
            &world,
            me,
            Arc::clone(&machine),
            Arc::clone(&failure),
            Arc::clone(&on_event),
        )
        .await?;
        let snapshots = store.database().clone();
        let fresh = log.is_pristine();
        let entropy = world.entropy();
        let first = u64::from_le_bytes(*entropy.first_chunk().expect("32 bytes contain 8"));
        let calls = Calls::new(me, transport, first, tuning, log.committed(), &checks);
        let raft = Raft::<W, M>::new(NodeId(me), config, Network(calls.clone()), log.clone(), store)
            .await
            .map_err(|error| OpenError::Inconsistent(error.to_string()))?;
        // The first answer means that the state that was read is also the state that is shown.
        raft.with_raft_state(|_| ()).await.map_err(|error| OpenError::Inconsistent(error.to_string()))?;

        let taker = Taker { raft: raft.clone(), machine, log: log.clone(), on_event: Arc::clone(&on_event) };
        let stopping = Arc::new(AtomicBool::new(false));
        let watch = watch(raft.clone(), Arc::clone(&stopping), Arc::clone(&failure), on_event);
        drop(W::Runtime::spawn(watch));
        let random = Random::new(world.entropy());
        let heartbeat = Duration::from_millis(tuning.heartbeat_ms);
        drop(W::Runtime::spawn(timing::keep(raft.clone(), calls.clone(), heartbeat, random)));
        drop(W::Runtime::spawn(compaction::run(raft.clone(), *tuning)));
        let (proposals, waiting) = mpsc::channel(count(tuning.proposals_max));
        drop(W::Runtime::spawn(forward(raft.clone(), waiting)));
        let proposals = Mutex::new(proposals);
        Ok(Self(Arc::new(Inner { raft, taker, calls, log, snapshots, proposals, failure, stopping, fresh })))
    }

    /// Whether the disk held no log when it was opened: this node has never been part of a group.
    #[must_use]
    pub fn was_fresh(&self) -> bool {
        self.0.fresh
    }

    /// Whether this node thinks that it leads.
    #[must_use]
    pub fn is_leader(&self) -> bool {
        self.0.raft.is_leader()
    }

    /// Has the command appended to the log if this node leads. Says whether it tried; whether the command is ever
    /// applied, only the machine sees.
    pub fn propose(&self, command: Vec<u8>) -> bool {
        command.len() <= codec::COMMAND_BYTES_MAX
            && self.is_leader()
            && lock(&self.0.proposals).try_send(Command(command.into())).is_ok()
    }

    /// Takes a message that came from the peer over [`Transport`] on either of its channels.
    ///
    /// # Errors
    /// Why the message was refused; nothing has changed then. What is refused later, because it does not fit what this
    /// node has, is told as [`Event::Refused`]. To honest peers only [`Refusal::Busy`] happens, and
    /// [`Refusal::NotMember`] until their membership has come around.
    pub fn receive(&self, from: RaftId, message: Bytes) -> Result<(), Refusal> {
        self.0.calls.receive(&self.0.taker, from, &message)
    }

    /// How many messages this node has received that only a leader sends. A deposed leader still sends others.
    pub(crate) fn replications(&self) -> u64 {
        self.0.calls.replications()
    }

    /// The link with a peer is gone: nothing that it was asked over it is waited for any more.
    pub fn parted(&self, peer: RaftId) {
        self.0.calls.parted(peer);
    }

    /// Says whom to believe from here on, beside the voters of the last and of the last committed membership in the log.
    /// A node that has no log believes nobody before.
    pub fn believe(&self, believed: AcceptedSenders) {
        self.0.calls.believe(believed);
    }

    /// The voters of the last membership in the log and of the last committed one, and at which entry they became so.
    #[must_use]
    pub fn voters(&self) -> (Option<u64>, BTreeSet<RaftId>) {
        let metrics = self.0.raft.metrics();
        let metrics = metrics.borrow_watched();
        let (effective, committed) = (&metrics.membership_config, &metrics.committed_membership_config);
        let voters = effective.membership().voter_ids().chain(committed.membership().voter_ids());
        (effective.log_id().map(|id| id.index), voters.map(|id| id.0).collect())
    }

    /// Waits until what this node has applied is also what it applies again after a crash.
    ///
    /// The committed position is written with whatever is written next. An entry that was applied and is not known as
    /// committed on the disk could be replaced after a crash, by a leader that lies about what is committed.
    ///
    /// # Errors
    /// The disk's.
    pub async fn sync_committed(&self) -> io::Result<()> {
        self.0.log.sync_committed().await
    }

    /// How consensus stands at this node.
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
        // openraft counts what others answer, and whoever votes alone needs nobody's answer.
        let alone = metrics.state == ServerState::Leader && members.voters == [metrics.id.0].into();
        let quorum_acked = metrics.last_quorum_acked.map(|acked| acked.elapsed());
        let far = members.voters.iter().filter(|voter| self.0.calls.is_far(voter)).copied().collect();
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
            followers,
            far,
            failure,
        }
    }

    /// Makes a node that has never been part of a group the only member of one.
    ///
    /// # Errors
    /// If it is part of a group, or stopped.
    pub async fn start_group(&self) -> Result<(), ChangeError> {
        self.found_group(BTreeSet::from([self.0.raft.node_id().0])).await
    }

    /// Makes a node that has never been part of a group a member of one with these voters, of which it is one itself, and
    /// has it stand for election. Any number of them may do so, as long as all name the same voters: the first entry is the
    /// same at each, and a majority of these voters decides about the others.
    ///
    /// # Errors
    /// If it is part of a group, has given a vote, or is stopped.
    pub async fn found_group(&self, voters: BTreeSet<RaftId>) -> Result<(), ChangeError> {
        let voters: BTreeSet<NodeId> = voters.into_iter().map(NodeId).collect();
        let is_alone = voters.len() == 1;
        self.0.raft.initialize(voters).await.map_err(|error| match error {
            RaftError::APIError(InitializeError::NotAllowed(_)) => ChangeError::AlreadyStarted,
            RaftError::APIError(InitializeError::NotInMembers(error)) => {
                ChangeError::Refused(error.to_string())
            }
            RaftError::Fatal(_) => ChangeError::Stopped,
        })?;
        if is_alone {
            self.0.raft.trigger().elect(true).await.map_err(|_| ChangeError::Stopped)?;
        }
        Ok(())
    }

    /// Has the log sent to a node that has no vote yet. Returns once the membership is committed, without waiting for
    /// the learner; repeating it does no harm. Waits as long as there is no majority.
    ///
    /// # Errors
    /// Why not. [`ChangeError::InProgress`] passes by itself; it also occurs right after an election.
    pub async fn add_learner(&self, id: RaftId) -> Result<u64, ChangeError> {
        let response = self.0.raft.add_learner(NodeId(id), (), false).await.map_err(ChangeError::from)?;
        Ok(response.log_id.index)
    }

    /// Ends the replication to nodes that have no vote.
    ///
    /// # Errors
    /// Why not; voters are not removed like this.
    pub async fn remove_learners(&self, ids: BTreeSet<RaftId>) -> Result<u64, ChangeError> {
        self.change(ChangeMembers::RemoveNodes(ids.into_iter().map(NodeId).collect()), true).await
    }

    /// Replaces the voters; each of them has to be a voter or a learner. Former voters become learners or leave.
    ///
    /// Returns the index at which the change is complete, after a joint configuration if one was necessary. Waits as
    /// long as there is no majority. If it is interrupted half-way the group stays in the joint configuration,
    /// which [`Members::joint`] shows; [`complete_change`](Self::complete_change), on whoever leads then, completes it.
    ///
    /// # Errors
    /// Why not. [`ChangeError::InProgress`] passes by itself; it also occurs right after an election.
    pub async fn change_voters(
        &self,
        voters: BTreeSet<RaftId>,
        retain_removed_as_learners: bool,
    ) -> Result<u64, ChangeError> {
        let voters = voters.into_iter().map(NodeId).collect();
        self.change(ChangeMembers::ReplaceAllVoters(voters), retain_removed_as_learners).await
    }

    /// Completes a change of voters that was left half done: the new half has the votes from then on, and nobody else.
    ///
    /// # Errors
    /// As for [`change_voters`](Self::change_voters).
    pub async fn complete_change(&self) -> Result<u64, ChangeError> {
        // Changes are made to the new half: with nobody added it is what was wanted.
        self.change(ChangeMembers::AddVoterIds(BTreeSet::new()), false).await
    }

    async fn change(&self, change: ChangeMembers<NodeId, ()>, retain: bool) -> Result<u64, ChangeError> {
        let response = self.0.raft.change_membership(change, retain).await.map_err(ChangeError::from)?;
        Ok(response.log_id.index)
    }

    /// Asks another voter to take over at once. Does nothing on a node that does not lead; success shows in
    /// [`State::leader`].
    ///
    /// # Errors
    /// If consensus is stopped.
    pub async fn transfer_leadership(&self, to: RaftId) -> Result<(), ChangeError> {
        self.0.raft.trigger().transfer_leader(NodeId(to)).await.map_err(|_| ChangeError::Stopped)
    }

    /// Stops taking part and closes the files. A leader hands over first, if it wants to.
    pub async fn shutdown(&self) {
        self.0.stopping.store(true, Ordering::Relaxed);
        // The core task's own end, good or bad, has been reported already.
        drop(self.0.raft.shutdown().await);
        self.0.log.close().await;
        self.0.snapshots.close().await;
    }
}

/// What openraft is told.
fn config(tuning: &Tuning) -> Result<Arc<Config>, OpenError> {
    let milliseconds = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    let heartbeat = Duration::from_millis(tuning.heartbeat_ms);
    let lease = milliseconds(heartbeat * timing::LEASE);
    let config = Config {
        cluster_name: "zipnet".to_owned(),
        // How long a reply may take to a report, and to a request for a vote. When either is due, `timing` decides.
        heartbeat_interval: milliseconds(heartbeat * timing::REPORT),
        election_timeout_min: lease.saturating_sub(1),
        election_timeout_max: lease,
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
        // A leader that crashed and came back must be elected again: what it acknowledged right before the crash may be
        // missing from its machine until it hears what is committed.
        enable_leader_restore: Some(false),
        ..Config::default()
    };
    config.validate().map(Arc::new).map_err(|error| OpenError::Tuning(error.to_string()))
}

/// Tells who leads, and when openraft ends without having been asked to.
async fn watch<W: World, M: Machine>(
    raft: Raft<W, M>,
    stopping: Arc<AtomicBool>,
    failure: Arc<Mutex<Option<String>>>,
    on_event: OnEvent,
) {
    // Not the metrics of the server: the vote in them is the one on disk, and the leader that of the newest.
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

/// Hands proposals to openraft in the order in which they were made.
async fn forward<W: World, M: Machine>(raft: Raft<W, M>, mut proposals: mpsc::Receiver<Command>) {
    while let Some(command) = proposals.next().await {
        if raft.client_write_ff(command, None).await.is_err() {
            break;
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
        /// What it said.
        error: io::Error,
    },
    /// The file is none that this node wrote.
    #[error("open {file}: expected this node's own, found {found}")]
    Foreign {
        file: &'static str,
        /// What it is instead.
        found: String,
    },
    /// The file is damaged.
    #[error("read {file}: {reason}")]
    Corrupt {
        file: &'static str,
        /// What is wrong with it.
        reason: String,
    },
    /// The files do not fit each other.
    #[error("resume from {LOG_FILE} and {MACHINE_FILE}: {0}")]
    Inconsistent(String),
    /// Values of the tuning contradict each other.
    #[error("accept the consensus settings: {0}")]
    Tuning(String),
}

impl OpenError {
    /// Whether the stored data is at fault: trying again does not help, and only a person may discard it.
    #[must_use]
    pub fn is_data(&self) -> bool {
        match self {
            Self::Foreign { .. } | Self::Corrupt { .. } | Self::Inconsistent(_) => true,
            Self::Disk { .. } | Self::Tuning(_) => false,
        }
    }

    /// The error of a database in this file.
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

/// Why the group was not changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ChangeError {
    /// This node does not lead; perhaps that one does.
    #[error("change the group: {}", .0.map_or("this node is not the leader".into(), |id| format!("{id} leads")))]
    NotLeader(Option<RaftId>),
    /// An earlier change, or the first entry of the leader's term, is not committed yet.
    #[error("change the group: an earlier change is not committed yet")]
    InProgress,
    /// A voter has to be a learner first.
    #[error("change the group: {0} is not a learner")]
    UnknownLearner(RaftId),
    /// No voters would remain.
    #[error("change the group: no voters would remain")]
    NoVoters,
    /// This node has been part of a group.
    #[error("change the group: this node has already been part of a group")]
    AlreadyStarted,
    /// This node lost the lead meanwhile; whether the change happens is decided by the log.
    #[error("change the group: this node lost leadership before the change was committed")]
    Unknown,
    /// Consensus is stopped.
    #[error("change the group: consensus is stopped")]
    Stopped,
    /// openraft refuses for a reason of its own.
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
                    ChangeMembershipError::UnsupportedMembershipTransition(error) => {
                        Self::Refused(error.to_string())
                    }
                    ChangeMembershipError::NodeMetadataChanged(error) => Self::Refused(error.to_string()),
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
