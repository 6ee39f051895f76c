//! Equivocation proofs, which show that a server signed two different records for one round. A third party can verify
//! one without any other data or trust.

use core::fmt;

use crate::checks::Strict;
use crate::types::id::PeerId;
use crate::wire::message::RecordSignature;

/// One server's signatures over two different records of one round. An honest server signs at most one record per
/// round, so a valid pair proves that the server is faulty or that its key is compromised.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Contradiction {
    /// The signature over one record.
    pub one: RecordSignature,
    /// The signature over the conflicting record.
    pub other: RecordSignature,
}

impl Contradiction {
    /// The accused server. The accusation holds only if [`Self::verify`] succeeds.
    #[must_use]
    pub const fn server(&self) -> PeerId {
        self.one.server
    }

    /// Verifies that the pair proves equivocation.
    ///
    /// # Errors
    /// The first check that fails.
    pub fn verify(&self) -> Result<(), NoEvidence> {
        let Self { one, other } = self;
        if one.server != other.server {
            return Err(NoEvidence::Servers);
        }
        if (one.log, one.round) != (other.log, other.round) {
            return Err(NoEvidence::Rounds);
        }
        if one.checkpoint() == other.checkpoint() {
            return Err(NoEvidence::SameRecord);
        }
        if one.verified(&Strict).is_err() || other.verified(&Strict).is_err() {
            return Err(NoEvidence::BadSignature);
        }
        Ok(())
    }
}

/// Why two signatures do not prove equivocation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoEvidence {
    /// They name different servers.
    Servers,
    /// They are for different rounds or logs.
    Rounds,
    /// They cover the same checkpoint.
    SameRecord,
    /// At least one of them is invalid.
    BadSignature,
}

impl fmt::Display for NoEvidence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("prove that a server signed conflicting records: ")?;
        f.write_str(match self {
            Self::Servers => "the signatures are from different servers",
            Self::Rounds => "the signatures are for different rounds",
            Self::SameRecord => "both signatures are for the same record",
            Self::BadSignature => "a signature was not made by the named server",
        })
    }
}

impl core::error::Error for NoEvidence {}
