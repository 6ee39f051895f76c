//! Keeps the newest statement of each operator.

use zipnet_core::checks::Strict;
use zipnet_core::signatures::descriptor::{Invalid, Operators, Statement};
use zipnet_core::types::id::PeerId;

/// Why a statement is not taken.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Its signature or content is invalid.
    #[error(transparent)]
    Invalid(#[from] Invalid),
    /// Its operator has used the number before.
    #[error(
        "operator {} has signed a different statement with sequence number {sequence}: sign again with a higher --sequence",
        .operator.short()
    )]
    ReusedSequence {
        /// Its key.
        operator: PeerId,
        /// The number.
        sequence: u64,
    },
}

/// Makes a statement its operator's current one, or returns the sequence number of the one that supersedes it.
pub fn adopt(operators: &mut Operators, statement: &Statement) -> Result<Option<u64>, Error> {
    operators.update(statement.clone(), &Strict)?;
    match operators.held_of(&statement.operator).find(|current| current.declares != statement.declares) {
        Some(current) if current.declares.sequence == statement.declares.sequence => {
            Err(Error::ReusedSequence { operator: statement.operator, sequence: statement.declares.sequence })
        }
        current => Ok(current.map(|current| current.declares.sequence)),
    }
}

/// Takes those statements of `other` that are newer, and belong to the same operators.
pub fn adopt_all(operators: &mut Operators, other: &Operators) -> Result<(), Error> {
    for statement in other.statements() {
        if operators.get(&statement.operator).is_some_and(|own| own != statement) {
            adopt(operators, statement)?;
        }
    }
    Ok(())
}
