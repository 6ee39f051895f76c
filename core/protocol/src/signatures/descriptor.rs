//! The operators of an instance, and the signed statements in which they name their servers.
//!
//! A client or reader pins every server that a statement names. Only an operator's offline key can change those pins: a
//! committee majority could otherwise vote out the only honest server, and a stolen server key could name its
//! successor.
//!
//! An operator that signs two statements with one sequence number could give some clients other pins than the rest. So
//! nodes keep both, and pin the servers of both until a later statement.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use serde::{Deserialize, Serialize};

use crate::checks::{Check, Checks};
use crate::crypto::digest::{Context, Fields};
use crate::crypto::key::{Identity, Signature};
use crate::signatures::signed::is_majority;
use crate::types::bitmap::index;
use crate::types::id::{Digest, LogId, PeerId, Round};
use crate::types::instance::Instance;
use crate::wire::SERVERS_MAX;

/// The most operators of an instance.
pub const OPERATORS_MAX: usize = SERVERS_MAX;
/// The most address hints, and the most ended logs, in one statement.
pub const ENTRIES_MAX: usize = 64;
/// The longest address in a statement, in bytes.
pub const ADDRESS_LEN_MAX: usize = 200;

/// The content of an operator's [`Statement`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Declaration {
    /// The name of the instance.
    pub instance: String,
    /// Higher than that of each earlier statement of this operator.
    pub sequence: u64,
    /// The operator's servers. An empty set is a resignation.
    pub servers: BTreeSet<PeerId>,
    /// Where servers and aggregators can be dialled, as `host:port`.
    pub addresses: BTreeMap<PeerId, String>,
    /// The round and digest of the last record of each log that has ended.
    pub ended_logs: BTreeMap<LogId, (Round, Digest)>,
}

impl Declaration {
    /// Signs it with an operator's offline key.
    #[must_use]
    pub fn sign(self, key: &Identity) -> Statement {
        let operator = key.peer();
        Statement { operator, signature: key.sign(&self.digest(&operator)), declares: self }
    }

    fn digest(&self, operator: &PeerId) -> Digest {
        let mut fields = Fields::new(Context::OperatorStatement);
        fields.vector(self.instance.as_bytes()).bytes(&operator.0).u64(self.sequence);
        fields.count(self.servers.len());
        for server in &self.servers {
            fields.bytes(&server.0);
        }
        fields.count(self.addresses.len());
        for (peer, address) in &self.addresses {
            fields.bytes(&peer.0).vector(address.as_bytes());
        }
        fields.count(self.ended_logs.len());
        for (log, (round, record)) in &self.ended_logs {
            fields.place(log, *round, record);
        }
        fields.digest()
    }
}

/// A declaration with its operator's signature.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Statement {
    /// The operator's offline public key.
    pub operator: PeerId,
    /// The signed content.
    pub declares: Declaration,
    /// The operator's signature.
    pub signature: Signature,
}

impl Statement {
    /// Whether its lists and strings are within the limits of the wire format.
    #[must_use]
    pub fn within_limits(&self) -> bool {
        let Declaration { instance, servers, addresses, ended_logs, .. } = &self.declares;
        Instance::new(instance).is_ok()
            && servers.len() <= SERVERS_MAX
            && addresses.len().max(ended_logs.len()) <= ENTRIES_MAX
            && addresses.values().all(|address| address.len() <= ADDRESS_LEN_MAX)
    }

    /// Checks everything that does not depend on a descriptor.
    ///
    /// # Errors
    /// The first check that fails.
    pub fn verify(&self, checks: &impl Checks) -> Result<(), Invalid> {
        if !self.within_limits() {
            Err(Invalid::TooLarge)
        } else if !checks.verify(&self.operator, &self.digest().0, &self.signature) {
            Err(Invalid::BadSignature(self.operator))
        } else if self.declares.servers.contains(&self.operator) {
            Err(Invalid::OnlineKey(self.operator))
        } else {
            Ok(())
        }
    }

    /// The digest that the operator has signed.
    #[must_use]
    pub fn digest(&self) -> Digest {
        self.declares.digest(&self.operator)
    }

    /// Whether the operator has resigned.
    #[must_use]
    pub fn resigns(&self) -> bool {
        self.declares.servers.is_empty()
    }
}

/// The servers that a client or reader requires in every roster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Pins {
    /// All pinned servers, in ascending order.
    pub servers: Vec<PeerId>,
    /// Too few operators still name servers, so no roster is acceptable.
    pub suspended: bool,
    /// The servers of each operator that has not resigned.
    pub by_operator: Vec<BTreeSet<PeerId>>,
    /// The pins from the node's own settings.
    pub local: BTreeSet<PeerId>,
}

impl Pins {
    /// Whether a majority of the operators has signed, each with a majority of its servers, and so has a majority of
    /// the local pins. A majority of all pins is not enough, because one operator can name any number of servers.
    #[must_use]
    pub fn are_convinced(&self, has_signed: impl Fn(&PeerId) -> bool) -> bool {
        let agrees = |group: &&BTreeSet<PeerId>| {
            is_majority(group.iter().filter(|server| has_signed(server)).count(), group.len())
        };
        let operators = self.by_operator.iter().filter(agrees).count();
        (self.by_operator.is_empty() || is_majority(operators, self.by_operator.len()))
            && (self.local.is_empty() || agrees(&&self.local))
    }
}

/// The operators of an instance, each with its newest known statement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Operators {
    instance: Instance,
    min_operators: u32,
    statements: BTreeMap<PeerId, Statement>,
    /// A different statement with the same sequence number. If one of the two is a resignation, it is this one.
    conflicting: BTreeMap<PeerId, Statement>,
}

impl Operators {
    /// Takes one statement of each operator. `min_operators` defaults to all of them.
    ///
    /// # Errors
    /// The first problem with a statement or with the number of operators.
    pub fn new(
        instance: Instance,
        statements: Vec<Statement>,
        min_operators: Option<u32>,
        checks: &impl Checks,
    ) -> Result<Self, Invalid> {
        let count = u32::try_from(statements.len()).unwrap_or(u32::MAX);
        if !(1..=OPERATORS_MAX).contains(&statements.len()) {
            return Err(Invalid::OperatorCount);
        }
        let min_operators = min_operators.unwrap_or(count);
        if !(1..=count).contains(&min_operators) {
            return Err(Invalid::MinOperators { count });
        }
        let mut operators =
            Self { instance, min_operators, statements: BTreeMap::new(), conflicting: BTreeMap::new() };
        for statement in statements {
            operators.verify(&statement, checks)?;
            if let Some(twice) = operators.statements.insert(statement.operator, statement) {
                return Err(Invalid::Duplicate(twice.operator));
            }
        }
        Ok(operators)
    }

    /// Adopts a statement if it is newer than its operator's current one, and returns whether it was.
    ///
    /// A node must store the result before it acts on it. Otherwise a replay after a restart restores a stolen
    /// identity.
    ///
    /// # Errors
    /// If it is not a valid statement of one of these operators for this instance. Nothing changes then.
    pub fn update(&mut self, statement: Statement, checks: &impl Checks) -> Result<bool, Invalid> {
        let current = self.get(&statement.operator).ok_or(Invalid::UnknownOperator(statement.operator))?;
        // Every peer forwards an adopted statement, so skip verifying these copies.
        if *current == statement {
            return Ok(false);
        }
        self.verify(&statement, checks)?;
        let is_newer = statement.declares.sequence > current.declares.sequence;
        if is_newer {
            self.conflicting.remove(&statement.operator);
            self.statements.insert(statement.operator, statement);
        }
        Ok(is_newer)
    }

    /// Like [`Self::update`], but also keeps a different statement with the current sequence number. Of more than two,
    /// every node keeps the same two, in whatever order they arrive. Returns whether anything has changed.
    ///
    /// # Errors
    /// As [`Self::update`].
    pub fn merge(&mut self, statement: Statement, checks: &impl Checks) -> Result<bool, Invalid> {
        let (operator, sequence) = (statement.operator, statement.declares.sequence);
        if self.held_of(&operator).any(|held| *held == statement) {
            return Ok(false);
        }
        let conflicts = self.get(&operator).is_some_and(|current| current.declares.sequence == sequence)
            && self.held_of(&operator).all(|held| held.declares != statement.declares);
        if !conflicts || !checks.enforce(Check::StatementsCompared) {
            return self.update(statement, checks);
        }
        self.verify(&statement, checks)?;
        let mut all = Vec::from_iter(self.held_of(&operator).chain([&statement]).cloned());
        all.sort_by_cached_key(|it| (it.resigns(), it.digest()));
        for (place, kept) in [&mut self.statements, &mut self.conflicting].into_iter().zip(all) {
            place.insert(operator, kept);
        }
        Ok(self.held_of(&operator).any(|held| *held == statement))
    }

    fn verify(&self, statement: &Statement, checks: &impl Checks) -> Result<(), Invalid> {
        statement.verify(checks)?;
        let is_ours = statement.declares.instance == self.instance.name();
        if is_ours { Ok(()) } else { Err(Invalid::OtherInstance(statement.operator)) }
    }

    /// The instance.
    #[must_use]
    pub const fn instance(&self) -> &Instance {
        &self.instance
    }

    /// How many operators must name servers.
    #[must_use]
    pub const fn min_operators(&self) -> u32 {
        self.min_operators
    }

    /// An operator's current statement.
    #[must_use]
    pub fn get(&self, operator: &PeerId) -> Option<&Statement> {
        self.statements.get(operator)
    }

    /// The current statements, in the order of their operators' keys.
    pub fn statements(&self) -> impl ExactSizeIterator<Item = &Statement> {
        self.statements.values()
    }

    /// The statements in force: the current ones, then those that conflict with them.
    pub fn held(&self) -> impl Iterator<Item = &Statement> {
        self.statements().chain(self.conflicts())
    }

    /// An operator's current statement, and the one that conflicts with it, if any.
    pub fn held_of(&self, operator: &PeerId) -> impl Iterator<Item = &Statement> + use<'_> {
        self.get(operator).into_iter().chain(self.conflicting.get(operator))
    }

    /// The second statement of each operator that has signed two with its current sequence number.
    pub fn conflicts(&self) -> impl Iterator<Item = &Statement> {
        self.conflicting.values()
    }

    /// The servers that an operator's statements in force name.
    #[must_use]
    pub fn servers_of(&self, operator: &PeerId) -> BTreeSet<PeerId> {
        self.held_of(operator).flat_map(|statement| &statement.declares.servers).copied().collect()
    }

    /// The sequence number of each operator's current statement.
    #[must_use]
    pub fn sequences(&self) -> BTreeMap<PeerId, u64> {
        self.statements().map(|statement| (statement.operator, statement.declares.sequence)).collect()
    }

    /// The statements of the operators that have not resigned.
    pub fn active(&self) -> impl Iterator<Item = &Statement> {
        self.statements().filter(|statement| !statement.resigns())
    }

    /// Whether too few operators still name servers. Resignations could otherwise remove all protection unnoticed.
    #[must_use]
    pub fn is_suspended(&self) -> bool {
        self.active().count() < index(self.min_operators)
    }

    /// All operators' servers, and the `local` pins of the node's own settings.
    #[must_use]
    pub fn pins(&self, local: &BTreeSet<PeerId>) -> Pins {
        let named = self.held().flat_map(|statement| &statement.declares.servers);
        let servers: BTreeSet<PeerId> = named.chain(local).copied().collect();
        Pins {
            servers: servers.into_iter().collect(),
            suspended: self.is_suspended(),
            by_operator: self.active().map(|statement| self.servers_of(&statement.operator)).collect(),
            local: local.clone(),
        }
    }

    /// The round and digest of a log's last record, if all operators that have not resigned name the same one. Of
    /// two conflicting statements, one suffices unless the other names a different record.
    #[must_use]
    pub fn end_of(&self, log: &LogId) -> Option<(Round, Digest)> {
        let mut ends = self.active().map(|statement| {
            let mut own = self.held_of(&statement.operator).filter_map(|it| it.declares.ended_logs.get(log));
            own.next().filter(|first| own.all(|end| end == *first))
        });
        let first = ends.next()??;
        (!self.is_suspended() && ends.all(|end| end == Some(first))).then_some(*first)
    }
}

/// Why a statement or a set of statements is rejected. Each peer id is the key of the statement's operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Invalid {
    /// The signature does not match.
    BadSignature(PeerId),
    /// The signer is not an operator of the descriptor.
    UnknownOperator(PeerId),
    /// The statement is for another instance.
    OtherInstance(PeerId),
    /// The operator key is also the identity of one of its servers.
    OnlineKey(PeerId),
    /// An operator has two statements.
    Duplicate(PeerId),
    /// A list or text exceeds its limit.
    TooLarge,
    /// There are no operators, or too many.
    OperatorCount,
    /// `min_operators` is zero or above the number of operators.
    MinOperators {
        /// The number of operators.
        count: u32,
    },
}

impl Invalid {
    /// The stable name that metrics use.
    #[must_use]
    pub const fn name(&self) -> &'static str {
        match self {
            Self::BadSignature(_) => "bad-signature",
            Self::UnknownOperator(_) => "stranger",
            Self::OtherInstance(_) => "wrong-instance",
            Self::OnlineKey(_) => "weak-key",
            Self::Duplicate(_) => "duplicate",
            Self::TooLarge | Self::OperatorCount | Self::MinOperators { .. } => "malformed",
        }
    }
}

impl fmt::Display for Invalid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::BadSignature(key) => {
                write!(f, "the statement of operator {} was changed after it was signed", key.short())
            }
            Self::UnknownOperator(key) => {
                write!(f, "key {} is not an operator in the descriptor", key.short())
            }
            Self::OtherInstance(key) => {
                write!(f, "the statement of operator {} is for another instance", key.short())
            }
            Self::OnlineKey(key) => {
                write!(f, "operator key {} is a server's identity: use a separate, offline key", key.short())
            }
            Self::Duplicate(key) => write!(f, "operator {} has more than one statement", key.short()),
            Self::TooLarge => write!(
                f,
                "a statement needs a valid instance name, and has at most {SERVERS_MAX} servers, {ENTRIES_MAX} \
                 addresses and {ENTRIES_MAX} ended logs"
            ),
            Self::OperatorCount => write!(f, "a descriptor needs 1 to {OPERATORS_MAX} operator statements"),
            Self::MinOperators { count } => {
                write!(f, "min_operators must be between 1 and the number of operators, {count}")
            }
        }
    }
}

impl core::error::Error for Invalid {}

#[cfg(test)]
mod tests;
