//! Changes of the Raft membership, as a leader plans and logs them.

use alloc::collections::BTreeSet;
use core::fmt;

use serde::{Deserialize, Serialize};
use zipnet_core::types::id::RaftId;

/// A change of the Raft membership. The leader plans the next change only once the previous one is committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Change {
    /// Starts replicating the log to a server.
    AddLearner(RaftId),
    /// Gives a vote to a learner that has caught up.
    Promote(RaftId),
    /// Moves a server's vote from its old store to a replacement that has caught up as a learner.
    ReplaceStore {
        /// The store that loses its vote.
        old: RaftId,
        /// The store that gets the vote, in the same change.
        new: RaftId,
    },
    /// Removes the vote of a server that has left permanently.
    RemoveVoter(RaftId),
    /// Stops replicating the log to a learner.
    RemoveLearner(RaftId),
}

impl Change {
    /// The voters after this change.
    #[must_use]
    pub fn voters(&self, voters: &BTreeSet<RaftId>) -> BTreeSet<RaftId> {
        let mut voters = voters.clone();
        match self {
            Self::AddLearner(_) => {}
            Self::Promote(id) => {
                voters.insert(*id);
            }
            Self::ReplaceStore { old, new } => {
                voters.remove(old);
                voters.insert(*new);
            }
            Self::RemoveVoter(id) | Self::RemoveLearner(id) => {
                voters.remove(id);
            }
        }
        voters
    }
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::AddLearner(id) => write!(f, "sending the log to server={id}"),
            Self::Promote(id) => write!(f, "giving a vote to server={id}"),
            Self::ReplaceStore { old, new } => {
                write!(f, "giving the vote of server={old} to its new disk {new}")
            }
            Self::RemoveVoter(id) => write!(f, "taking the vote of server={id}, which is gone for good"),
            Self::RemoveLearner(id) => write!(f, "no longer sending the log to server={id}"),
        }
    }
}
