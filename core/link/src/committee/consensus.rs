//! What consensus reports. Consensus itself is in `zipnet-node`.

use std::collections::BTreeSet;

use zipnet_core::types::id::{Digest, PeerId, RaftId};

/// The version of frames and of stored values. Both change together; a reader refuses every other one.
pub const FORMAT: u8 = 1;
/// The most nodes in a membership.
pub const MEMBERS_MAX: usize = 1024;

/// A consensus event, for logs, metrics and checks.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names of the fields say what they are")]
pub enum Event {
    /// This node's view of the leader changed.
    Leader {
        term: u64,
        leader: Option<RaftId>,
        /// Whether it is this node.
        me: bool,
    },
    /// This node cast a vote. It must not be sent before [`Event::VoteSynced`].
    Voted {
        term: u64,
        /// The recipient, possibly this node.
        candidate: RaftId,
    },
    /// The vote is on disk.
    VoteSynced { term: u64, candidate: RaftId },
    /// Entries are on disk and about to be acknowledged.
    Appended { last_index: u64, term: u64 },
    /// The end of the log was removed, because the leader's log differs.
    Truncated {
        /// The last entry that stays.
        after: Option<u64>,
    },
    /// An entry was applied to the machine.
    Applied {
        index: u64,
        term: u64,
        /// The blake3 hash of the command, of nothing for a blank entry, of the encoded entry for a membership.
        digest: Digest,
    },
    /// A membership change was applied, effective from `index`.
    MembersChanged { index: u64, members: Members },
    /// A snapshot of the machine up to `index` is on disk.
    SnapshotTaken { index: u64 },
    /// The machine was replaced by the leader's snapshot up to `index`, which is on disk.
    SnapshotInstalled { index: u64 },
    /// A peer's snapshot was refused, for a reason that has not been reported since the last installation.
    SnapshotRefused { from: RaftId, reason: String },
    /// A peer's message passed the first checks, but conflicts with this node's state.
    Refused { from: RaftId, refusal: Refusal },
    /// This node cannot continue, usually because of its disk. No event follows.
    Failed { fault: Fault, reason: String },
}

/// Why a node cannot continue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// A disk operation failed: the disk is full or broken.
    Disk,
    /// Stored data is corrupt.
    Data,
    /// An invariant broke.
    Core,
}

/// The Raft membership.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Members {
    /// The voters; in a joint configuration, those of both halves.
    pub voters: BTreeSet<RaftId>,
    /// The nodes that receive the log without a vote.
    pub learners: BTreeSet<RaftId>,
    /// Whether a change of voters is in progress, so that majorities of both the old and the new voters are needed. A new
    /// leader completes the change.
    pub joint: bool,
}

impl Members {
    /// The voters' peer ids.
    #[must_use]
    pub fn peers(&self) -> BTreeSet<PeerId> {
        self.voters.iter().map(|RaftId { peer, .. }| *peer).collect()
    }
}

#[cfg(feature = "openraft")]
impl<Id: openraft::NodeId + Into<RaftId>> From<&openraft::Membership<Id, ()>> for Members {
    fn from(membership: &openraft::Membership<Id, ()>) -> Self {
        Self {
            voters: membership.voter_ids().map(Into::into).collect(),
            learners: membership.non_write_voter_ids().map(Into::into).collect(),
            joint: membership.get_joint_config().len() > 1,
        }
    }
}

/// Why a message from a peer was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The bytes are not a valid frame.
    #[error(transparent)]
    Malformed(Malformed),
    /// The peer claims to be another node, or a leader that it is not.
    #[error("accept the message: its sender speaks for another node")]
    Impersonation,
    /// The request is meant for another node, or for one that has a vote.
    #[error("accept the message: it is meant for another node")]
    Misdirected,
    /// The peer is not a voter that this node knows, was configured with, or learned of from one of those.
    #[error("accept the message: its sender is no voter that this node knows")]
    NotMember,
    /// The peer was retired.
    #[error("accept the message: its sender was retired")]
    Retired,
    /// A number that no honest peer sends: too far ahead, or out of order.
    #[error("accept the message: its numbers are impossible")]
    Numbers,
    /// The message contradicts committed entries, or an earlier message of the same leader.
    #[error("accept the message: it contradicts what is committed")]
    Contradiction,
    /// The state machine rejects the snapshot.
    #[error("accept the snapshot: the machine does not take it")]
    Snapshot,
    /// The peer has too many requests in flight. An honest peer retries.
    #[error("accept the message: too many of this sender are waiting")]
    Busy,
}

impl Refusal {
    /// Every variant, in declaration order. `Malformed` appears once.
    pub const ALL: [Self; 9] = [
        Self::Malformed(Malformed::Syntax),
        Self::Impersonation,
        Self::Misdirected,
        Self::NotMember,
        Self::Retired,
        Self::Numbers,
        Self::Contradiction,
        Self::Snapshot,
        Self::Busy,
    ];

    /// The stable name used in metrics.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Malformed(_) => "malformed",
            Self::Impersonation => "impersonation",
            Self::Misdirected => "misdirected",
            Self::NotMember => "not-member",
            Self::Retired => "retired",
            Self::Numbers => "numbers",
            Self::Contradiction => "contradiction",
            Self::Snapshot => "snapshot",
            Self::Busy => "busy",
        }
    }
}

/// Why bytes were refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Malformed {
    /// The version byte is unknown or missing.
    #[error("{}", .0.map_or("read an empty value".to_owned(), |found| format!("read version {found}, only {FORMAT} is known")))]
    Version(Option<u8>),
    /// The encoding is invalid or not canonical, or a list is too long.
    #[error("parse the value")]
    Syntax,
    /// Bytes follow after the end.
    #[error("parse the value: {0} bytes follow its end")]
    Trailing(usize),
    /// A counter or the number of nodes above its bound.
    #[error("accept the value: a number in it exceeds its bound")]
    Bound,
    /// The entries are not consecutive, or their terms fall or exceed the leader's.
    #[error("accept the entries: they do not follow each other")]
    Entries,
    /// A membership has no voters, or voters that are not among its nodes.
    #[error("accept the membership: it names no voters, or voters it does not know")]
    Membership,
}
