//! The result of one check of an audit.

use core::fmt;

use serde::Serialize;

/// One check of an audit, with its result.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Check {
    /// The stable name; properties have the names that scenarios use.
    pub name: &'static str,
    /// What should hold, in a few words.
    pub claim: &'static str,
    /// How many files, checkpoints, rounds or facts were checked.
    pub cases: u64,
    /// Whether the claim holds.
    #[serde(flatten)]
    pub judgement: Judgement,
}

impl Check {
    /// Turns `Verified` into `NoCases` if nothing was checked.
    pub(super) fn new(name: &'static str, claim: &'static str, cases: u64, judgement: Judgement) -> Self {
        let judgement =
            if cases == 0 && judgement == Judgement::Verified { Judgement::NoCases } else { judgement };
        Self { name, claim, cases, judgement }
    }
}

/// The result of a check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "result", rename_all = "kebab-case")]
pub enum Judgement {
    /// The claim held in everything that was read.
    Verified,
    /// The claim was violated.
    Violated {
        /// A description of the violation.
        detail: String,
        /// When it happened by the reporting node's clock, in microseconds since 1970. `None` if it concerns a whole
        /// file.
        at: Option<u64>,
    },
    /// The evidence needed for the check is missing.
    CannotTell {
        /// What is missing.
        why: String,
    },
    /// Nothing happened to which the check applies, such as a restart.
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
