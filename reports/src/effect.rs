//! Reads the events that nodes report in a trace.
//!
//! Traces of version 1 have Rust debug text instead of an [`Effect`], of which `legacy` understands enough to name and
//! draw it.

mod legacy;

use std::borrow::Cow;

use serde::Deserialize;
use zipnet_core::types::id::Round;
use zipnet_core::wire::broadcast::Verdict;
use zipnet_facts::Fact;
use zipnet_reports_format::effect::Effect;

pub(crate) use self::legacy::alias;

/// The name of an effect. It is the first field, so the rest need not be parsed.
pub(crate) fn name(detail: &str) -> Option<Cow<'_, str>> {
    match detail.strip_prefix(r#"{"event":""#) {
        Some(rest) => rest.split('"').next().map(Cow::Borrowed),
        None => legacy::name(detail).map(Cow::Owned),
    }
}

/// An effect from which node names and timelines are derived, in traces of either version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Milestone {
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
    pub(crate) fn of(detail: &str) -> Option<Self> {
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
