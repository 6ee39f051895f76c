//! The rows into which each piece of a message is XORed.

use alloc::boxed::Box;

use zeroize::Zeroizing;

use super::{Entry, ROWS};
use crate::crypto::digest::{Context, Fields};
use crate::types::id::Digest;

/// Draws per piece. The number is odd, so a piece keeps at least one row when equal draws cancel.
const DRAWS: usize = 9;

/// The rows of one piece, which are its column in the linear system. A row that occurs twice cancels.
pub(super) type Column = [usize; DRAWS];

/// The draws for the pieces of one entry. They are wiped, because they link a client to its message.
pub(super) struct Rows(Zeroizing<Box<[u8]>>);

impl Rows {
    /// Draws for the first `pieces` pieces. A piece's rows do not depend on how many pieces follow it.
    pub(super) fn draw(header: &Digest, entry: Entry, pieces: usize) -> Self {
        let mut draws = Zeroizing::new(alloc::vec![0; pieces.saturating_mul(2 * DRAWS)].into_boxed_slice());
        Fields::new(Context::CodedRows).bytes(&header.0).u64(entry.0).fill(&mut draws);
        Self(draws)
    }

    /// The column of each piece. Scaling by multiplication avoids a division, whose time can depend on its operands.
    pub(super) fn iter(&self) -> impl Iterator<Item = Column> {
        let row = |draw: [u8; 2]| usize::from(u16::from_le_bytes(draw)).wrapping_mul(ROWS) >> 16;
        self.0.as_chunks().0.as_chunks().0.iter().map(move |draws| draws.map(row))
    }
}
