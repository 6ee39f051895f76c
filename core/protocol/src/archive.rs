//! Archives: static files of signed records, for readers that were away longer than the nodes keep records.
//!
//! Nothing in an archive is trusted. Its [`Index`] says which [`File`]s exist, and a [`Walk`] follows the hash chain
//! backwards from a record that the reader already trusts. An old record's own signatures do not suffice, because the
//! keys of retired servers may have been stolen since.

use core::fmt;

use crate::types::id::Round;

mod file;
mod index;
mod walk;

pub use self::file::{Entry, File};
pub use self::index::Index;
pub use self::walk::{Link, Progress, Span, Start, Walk};

/// The version of the index and of the record files.
pub const VERSION: u32 = 1;

/// The first line of the index and of each record file.
pub const HEADER: &str = "zipnet archive 1\n";

/// How many round numbers a file covers.
pub const ROUNDS_PER_FILE: u64 = 1024;

/// The number of the file that covers a round. File 0 begins with r1.
#[must_use]
pub const fn file_of(round: Round) -> u64 {
    round.0.saturating_sub(1) / ROUNDS_PER_FILE
}

/// Why a file of an archive is unusable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flaw {
    /// It does not begin with [`HEADER`].
    Format,
    /// It cannot be decoded.
    Damaged,
    /// It has records of another log, or of other rounds, than its name indicates.
    Misplaced,
    /// It ends before a record that is needed, whose round is at most this one.
    Lacks(Round),
    /// Its record of this round is not the one that the hash chain names.
    Forged(Round),
    /// The record of this round has invalid or too few signatures, or they cover other messages.
    Signatures(Round),
}

impl fmt::Display for Flaw {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Format => write!(f, "it is not in archive format {VERSION}"),
            Self::Damaged => f.write_str("it is damaged"),
            Self::Misplaced => f.write_str("it has records that belong in another file"),
            Self::Lacks(round) => write!(f, "it lacks {round}: it lags, has a gap or is truncated"),
            Self::Forged(round) => write!(f, "its record of {round} is not in the verified chain"),
            Self::Signatures(round) => write!(
                f,
                "the signatures of {round} are invalid or too few, or its log has other round parameters"
            ),
        }
    }
}

impl core::error::Error for Flaw {}

#[cfg(test)]
mod tests;
