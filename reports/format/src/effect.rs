//! What a node reports, as a trace has it: the JSON object of its log line, with the name in the field `event`.
//!
//! Some objects have further fields that no log may show, such as the request that a client has sealed. Traces of version 1 have
//! Rust debug text instead, of which `legacy` understands enough to name and draw it.

mod legacy;

use std::borrow::Cow;

use serde::{Deserialize, Serialize};
use zipnet_core::broadcast::Verdict;
use zipnet_core::id::{PeerId, Round};
use zipnet_facts::Fact;

pub(crate) use self::legacy::alias;

/// The detail of an event of the kind `effect`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Effect {
    /// A line of the node's log.
    Logged(Fact),
    /// What only a simulation observes.
    Unlogged(Unlogged),
}

/// What has no log line.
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

/// The name of an effect. It is the first field, so the rest need not be parsed.
pub(crate) fn name(detail: &str) -> Option<Cow<'_, str>> {
    match detail.strip_prefix(r#"{"event":""#) {
        Some(rest) => rest.split('"').next().map(Cow::Borrowed),
        None => legacy::name(detail).map(Cow::Owned),
    }
}

/// What names and timelines are made of, in traces of both versions.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the fields have the names that they have in log lines")]
pub enum Milestone {
    /// A process has this short peer id.
    Spawned { peer: String },
    /// `header` is equal for all servers that open the same round.
    Opened { round: Round, header: String },
    /// A round was finalized or abandoned.
    Ended { round: Round, is_abandoned: bool },
    /// A coded round was decoded.
    Decoded(Decoded),
    /// A server learned who leads a term.
    Leader { term: u64, local: bool },
}

/// The result of a coded round.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Decoded {
    /// The decoded round.
    pub round: Round,
    /// Whether it delivered its messages.
    pub verdict: Verdict,
    /// Whether it repeats an earlier round.
    pub repeat: bool,
}

impl Milestone {
    /// The milestone that the detail of an effect stands for, if any.
    pub fn of(detail: &str) -> Option<Self> {
        if name(detail).is_some_and(|name| name == "round-decoded") {
            return serde_json::from_str(detail).ok().map(Self::Decoded);
        }
        let Some(Effect::Logged(fact)) = Effect::read(detail) else { return legacy::milestone(detail) };
        Some(match fact {
            Fact::Spawning { peer, .. } => Self::Spawned { peer: peer.short() },
            Fact::RoundOpened { round, header, .. } => Self::Opened { round, header: header.short() },
            Fact::RoundFinalized { end } | Fact::RoundApplied { end } => {
                Self::Ended { round: end.round, is_abandoned: false }
            }
            Fact::RoundAbandoned { round, .. } => Self::Ended { round, is_abandoned: true },
            Fact::Leader { term, local, .. } => Self::Leader { term, local },
            _ => return None,
        })
    }
}
