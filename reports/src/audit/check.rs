//! What an audit says about one thing.

use core::fmt;

/// Something that was looked at.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Check {
    /// The stable name; properties have the names that scenarios use.
    pub name: &'static str,
    /// What should hold, as a sentence.
    pub sentence: &'static str,
    /// Whether it does.
    pub judgement: Judgement,
}

/// What can be said.
#[derive(Clone, Debug, PartialEq, Eq)]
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
    /// What was read does not show it.
    CannotTell {
        /// Why not.
        why: String,
    },
}

impl fmt::Display for Judgement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Verified => "verified",
            Self::Violated { .. } => "VIOLATED",
            Self::CannotTell { .. } => "cannot tell",
        })
    }
}
