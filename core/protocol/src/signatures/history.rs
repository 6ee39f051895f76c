//! An operator's signed account of its former servers, and of the rounds for which each set of them was pinned.
//!
//! A superseded [statement](super::descriptor::Statement) does not say when it stopped counting. If it confirmed archived
//! records, its servers could rewrite the rounds that a later, honest server has signed.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;

use crate::checks::Checks;
use crate::crypto::digest::{Context, Fields};
use crate::crypto::key::{Identity, Signature};
use crate::types::id::{Digest, LogId, PeerId, Round};

/// The time during which one statement was in force. It begins where the terms before it end.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Term {
    /// The servers that the statement named.
    pub servers: BTreeSet<PeerId>,
    /// Its last round in each log. It has none in any other log.
    pub until: BTreeMap<LogId, Round>,
}

impl Term {
    /// Sets its last round in a log. It keeps a round that is set, because a later one would give the former servers
    /// the rounds of their successors.
    ///
    /// # Errors
    /// The other round at which it already ends.
    pub fn end(&mut self, log: LogId, last: Round) -> Result<(), Round> {
        let known = *self.until.entry(log).or_insert(last);
        if known == last { Ok(()) } else { Err(known) }
    }

    /// Whether it has the servers and the logs of `other`, and ends no later in any of those.
    fn keeps(&self, other: &Self) -> bool {
        self.servers == other.servers
            && other.until.iter().all(|(log, last)| self.until.get(log).is_some_and(|own| own <= last))
    }
}

/// The terms of an operator's superseded statements.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct History {
    /// The name of the instance.
    pub instance: String,
    /// The operator's offline public key.
    pub operator: PeerId,
    /// By the sequence number of their statements.
    pub terms: BTreeMap<u64, Term>,
    /// The operator's signature over the other fields.
    pub signature: Signature,
}

impl History {
    /// Signs these terms with an operator's offline key.
    #[must_use]
    pub fn sign(instance: String, terms: BTreeMap<u64, Term>, key: &Identity) -> Self {
        let unsigned = Self { instance, operator: key.peer(), terms, signature: Signature::default() };
        Self { signature: key.sign(&unsigned.digest()), ..unsigned }
    }

    /// Whether the signature is its operator's.
    pub fn is_signed(&self, checks: &impl Checks) -> bool {
        checks.verify(&self.operator, &self.digest().0, &self.signature)
    }

    /// Whether it may replace another history of its operator: it differs, has all of that one's terms, and ends none of
    /// them later. So an operator can restore a lost term or shorten one, and a replay undoes neither.
    #[must_use]
    pub fn supersedes(&self, other: &Self) -> bool {
        let keeps_all = other
            .terms
            .iter()
            .all(|(sequence, term)| self.terms.get(sequence).is_some_and(|own| own.keeps(term)));
        keeps_all && self.terms != other.terms
    }

    /// The term that a round belongs to.
    #[must_use]
    pub fn term_of(&self, log: LogId, round: Round) -> Option<&Term> {
        self.terms.values().find(|term| term.until.get(&log).is_some_and(|last| round <= *last))
    }

    fn digest(&self) -> Digest {
        let mut fields = Fields::new(Context::OperatorHistory);
        fields.vector(self.instance.as_bytes()).bytes(&self.operator.0).count(self.terms.len());
        for (sequence, Term { servers, until }) in &self.terms {
            fields.u64(*sequence).count(servers.len());
            for server in servers {
                fields.bytes(&server.0);
            }
            fields.count(until.len());
            for (log, round) in until {
                fields.bytes(&log.0).u64(round.0);
            }
        }
        fields.digest()
    }
}
