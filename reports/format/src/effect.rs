//! A node's events as a trace stores them: the JSON object of the log line, with the name in the field `event`.
//!
//! Some objects have further fields that no log may show, such as the request that a client has sealed.

use serde::{Deserialize, Serialize};
use zipnet_core::types::id::PeerId;
use zipnet_facts::Fact;

/// The detail of an event of the kind `effect`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Effect {
    /// A line of the node's log.
    Logged(Fact),
    /// An event that only a simulation observes.
    Unlogged(Unlogged),
}

/// An event that has no log line.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "kebab-case")]
#[expect(missing_docs, reason = "the fields have the names that they have in log lines")]
pub enum Unlogged {
    /// A server casts a vote, which is not on its disk yet.
    Voted { term: u64, candidate: PeerId },
    /// A node has panicked.
    Panicked { text: String },
    /// The metrics of a node, where a run is observed from outside.
    Metrics { text: String },
}

impl Effect {
    /// `None` for a trace of version 1, and for an event that only a later build knows.
    #[must_use]
    #[inline]
    pub fn read(detail: &str) -> Option<Self> {
        serde_json::from_str(detail).ok()
    }

    /// The detail of its event.
    #[must_use]
    pub fn to_json(&self) -> String {
        serde_json::to_string(self).expect("every key is text and every value is plain data")
    }

    /// The log line.
    #[must_use]
    pub fn text(&self) -> String {
        match self {
            Self::Logged(fact) => fact.text(),
            Self::Unlogged(Unlogged::Voted { term, candidate }) => {
                format!("committee: vote cast term={term} candidate={}", candidate.short())
            }
            Self::Unlogged(Unlogged::Panicked { text } | Unlogged::Metrics { text }) => text.clone(),
        }
    }
}
