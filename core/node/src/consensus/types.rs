//! openraft's type configuration, and aliases for its generic types. No stored or transmitted type depends on the async
//! runtime.

use std::cmp::Ordering;
use std::fmt;
use std::marker::PhantomData;

use bytes::Bytes;
use openraft::vote::RaftLeaderId;
use openraft_rt::AsyncRuntime;
use zipnet_core::types::id::{PeerId, RaftId, StoreId};

/// Binds openraft to this crate's types, on the runtime `R`.
pub struct Types<R>(PhantomData<fn() -> R>);

impl<R: AsyncRuntime> openraft::RaftTypeConfig for Types<R> {
    type D = Command;
    type R = ();
    type NodeId = NodeId;
    type Node = ();
    type Term = u64;
    type LeaderId = LeaderId;
    type Vote = Vote;
    type Membership = Membership;
    type MembershipEdit = openraft::ChangeMembers<NodeId, ()>;
    type Payload = Payload;
    type Entry = Entry;
    type AsyncRuntime = R;
    type Responder<T>
        = openraft::impls::ProgressResponder<Self, T>
    where
        T: Send + 'static;
    type Batch<T>
        = openraft::impls::InlineBatch<T>
    where
        T: Send + 'static;
    type ErrorSource = openraft::impls::BoxedErrorSource;
}

/// A [`RaftId`] with the traits that openraft requires of a node id.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeId(pub RaftId);

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Builds an id from a store id alone, because openraft's storage test suite creates node ids from integers.
impl From<u64> for NodeId {
    fn from(store: u64) -> Self {
        Self(RaftId { peer: PeerId::default(), store: StoreId(store) })
    }
}

/// The opaque bytes of one log entry.
#[derive(Clone, PartialEq, Eq)]
pub struct Command(pub Bytes);

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.0.len())
    }
}

impl fmt::Debug for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Command({} bytes)", self.0.len())
    }
}

/// A term and the node that was voted for in it.
pub type LeaderId = openraft::impls::leader_id_std::LeaderId<u64, NodeId>;
/// The leader id in a log id. The term alone identifies an elected leader.
pub type CommittedLeaderId = <LeaderId as RaftLeaderId>::Committed;
/// A vote for a candidate. It is marked as committed once a quorum has granted it.
pub type Vote = openraft::impls::Vote<LeaderId>;
/// The content of an entry: a command, a membership, or nothing.
pub type Payload = openraft::EntryPayload<Command, Membership>;
/// One entry of the log.
pub type Entry = openraft::Entry<CommittedLeaderId, Payload>;
/// Term and index of an entry.
pub type LogId = openraft::LogId<CommittedLeaderId>;
/// Voters, learners and joint configurations.
pub type Membership = openraft::Membership<NodeId, ()>;
/// A membership and the entry that set it.
pub type StoredMembership = openraft::StoredMembership<CommittedLeaderId, Membership>;
/// The last log id and the membership that a snapshot covers.
pub type SnapshotMeta = openraft::SnapshotMeta<CommittedLeaderId, Membership>;
/// A snapshot with its bytes.
pub type Snapshot = openraft::Snapshot<CommittedLeaderId, Membership, Bytes>;

impl From<NodeId> for RaftId {
    fn from(id: NodeId) -> Self {
        id.0
    }
}

/// The term of an entry.
pub(super) fn term(id: &LogId) -> u64 {
    id.committed_leader_id().term
}

/// The length of an entry's command; 0 if it has none.
pub(super) fn command_len(entry: &Entry) -> usize {
    match &entry.payload {
        Payload::Normal(Command(bytes)) => bytes.len(),
        Payload::Blank | Payload::Membership(_) => 0,
    }
}

// These are implemented manually, because deriving them would require the same traits of the runtime.
impl<R> Clone for Types<R> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<R> Copy for Types<R> {}

impl<R> Default for Types<R> {
    fn default() -> Self {
        Self(PhantomData)
    }
}

impl<R> fmt::Debug for Types<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Types")
    }
}

impl<R> PartialEq for Types<R> {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl<R> Eq for Types<R> {}

impl<R> PartialOrd for Types<R> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<R> Ord for Types<R> {
    fn cmp(&self, _: &Self) -> Ordering {
        Ordering::Equal
    }
}
