//! What an audit says about one thing.

use core::fmt;

use serde::Serialize;

/// Something that was looked at.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Check {
    /// The stable name; properties have the names that scenarios use.
    pub name: &'static str,
    /// What should hold, in a few words.
    pub claim: &'static str,
    /// How many files, checkpoints, rounds or facts were checked.
    pub cases: u64,
    /// Whether it does.
    #[serde(flatten)]
    pub judgement: Judgement,
}

impl Check {
    /// Nothing is verified without a case.
    pub(super) fn new(name: &'static str, claim: &'static str, cases: u64, judgement: Judgement) -> Self {
        let judgement =
            if cases == 0 && judgement == Judgement::Verified { Judgement::NoCases } else { judgement };
        Self { name, claim, cases, judgement }
    }
}

/// What can be said.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "result", rename_all = "kebab-case")]
pub enum Judgement {
    /// It held in everything that was read.
    Verified,
    /// It did not.
    Violated {
        /// What was seen.
        detail: String,
        /// When, by the clock of the node that told it: microseconds since 1970. None of a file.
        at: Option<u64>,
    },
    /// Evidence for it is missing.
    CannotTell {
        /// Which.
        why: String,
    },
    /// Nothing happened that it is about, such as a restart.
    NoCases,
}

impl fmt::Display for Judgement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Verified => "verified",
            Self::Violated { .. } => "VIOLATED",
            Self::CannotTell { .. } => "cannot tell",
            Self::NoCases => "no cases",
        })
    }
}
