//! What consensus reports. Consensus itself is in `zipnet-node`.

use std::collections::BTreeSet;

use zipnet_core::id::{Digest, PeerId, RaftId};

/// The version of frames and of stored values. Both change together; a reader refuses every other one.
pub const FORMAT: u8 = 1;
/// The most nodes in a membership.
pub const MEMBERS_MAX: usize = 1024;

/// What happened, for logs, metrics and checks.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names of the fields say what they are")]
pub enum Event {
    /// This node's view of who leads changed.
    Leader {
        term: u64,
        /// The leader, if one is known.
        leader: Option<RaftId>,
        /// Whether it is this node.
        me: bool,
    },
    /// This node gives its vote; not to be told to anybody before [`Event::VoteSynced`].
    Voted {
        term: u64,
        /// Who gets it; perhaps this node.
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
    /// A change of membership was applied.
    MembersChanged {
        index: u64,
        /// Who takes part from there on.
        members: Members,
    },
    /// A snapshot of the machine is on disk.
    SnapshotTaken {
        /// The last entry it covers.
        index: u64,
    },
    /// The machine was replaced by a snapshot of the leader, which is on disk.
    SnapshotInstalled {
        /// The last entry it covers.
        index: u64,
    },
    /// A message of a peer was let in and then refused, because it does not fit what this node has.
    Refused {
        /// Who sent it.
        from: RaftId,
        refusal: Refusal,
    },
    /// This node cannot go on, most often because of its disk. Nothing follows.
    Failed {
        /// Whose fault it is.
        fault: Fault,
        /// What went wrong.
        reason: String,
    },
}

/// Why a node cannot go on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The disk did not do what was asked for: it is full, or broken.
    Disk,
    /// What is stored is damaged.
    Data,
    /// An invariant broke.
    Core,
}

/// Who takes part in the log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Members {
    /// Whose agreement counts; in a joint configuration the voters of both halves.
    pub voters: BTreeSet<RaftId>,
    /// Who receives the log without a vote.
    pub learners: BTreeSet<RaftId>,
    /// A change of voters is half done: majorities of the old and of the new voters are both needed. If the leader
    /// that began it is gone, the current one completes it.
    pub joint: bool,
}

impl Members {
    /// The voters by name.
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
            learners: membership.learner_ids().map(Into::into).collect(),
            joint: membership.get_joint_config().len() > 1,
        }
    }
}

/// Why a message from a peer was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The bytes are no frame.
    #[error(transparent)]
    Malformed(Malformed),
    /// The peer speaks for another node, or as a leader without being one.
    #[error("accept the message: its sender speaks for another node")]
    Impersonation,
    /// The request is meant for another node, or for one that has a vote.
    #[error("accept the message: it is meant for another node")]
    Misdirected,
    /// The peer is no voter that this node knows, or was pointed to, or heard of from one of these.
    #[error("accept the message: its sender is no voter that this node knows")]
    NotMember,
    /// The peer was retired.
    #[error("accept the message: its sender was retired")]
    Retired,
    /// A number that no honest peer names: too far ahead, or out of the order that it has to have.
    #[error("accept the message: its numbers are impossible")]
    Numbers,
    /// It differs from what is committed, or from what the same leader has said before.
    #[error("accept the message: it contradicts what is committed")]
    Contradiction,
    /// The machine does not take the snapshot.
    #[error("accept the snapshot: the machine does not take it")]
    Snapshot,
    /// The peer asks for too much at once. Honest ones repeat it later.
    #[error("accept the message: too many of this sender are waiting")]
    Busy,
}

impl Refusal {
    /// Every reason that can be named without saying what is wrong with bytes, in declaration order.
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

    /// The stable name, as metrics spell it.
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
    /// Another version wrote them, or nothing of ours.
    #[error("{}", .0.map_or("read an empty value".to_owned(), |found| format!("read version {found}, only {FORMAT} is known")))]
    Version(Option<u8>),
    /// They do not follow the format, in which every value has one encoding and lists are short.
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
    /// A membership without voters or with voters that are no nodes.
    #[error("accept the membership: it names no voters, or voters it does not know")]
    Membership,
}
