//! The coded layout: messages of different lengths share one vector without collisions.
//!
//! A vector is a directory followed by a body of [`ROWS`] rows. The directory is a sketch of the writers' [`Entry`]s.
//! Each entry determines the rows into which the pieces of its message are XORed, so the body is a linear system in the
//! pieces. `docs/protocol-coded.md` is the specification.

mod field;
mod polynomial;
mod roots;
mod rows;
mod sketch;
mod system;
#[cfg(test)]
mod tests;

use alloc::vec::Vec;
use core::fmt;

use serde::{Deserialize, Serialize};
use subtle::{ConstantTimeGreater, ConstantTimeLess};
use zeroize::{Zeroize, Zeroizing};

use self::rows::Rows;
use self::system::Solutions;
use crate::crypto::digest::{Context, Fields};
use crate::layout::fold::xor_into;
use crate::types::id::Digest;

/// The rows of a vector's body.
pub const ROWS: usize = 480;

/// The size of a vector's directory.
pub const DIRECTORY_BYTES: usize = 1024;

/// The most pieces that a vector delivers. The 16 spare rows make a system with several solutions rare.
pub const PIECES_MAX: usize = 464;

/// The maximum number of entries that a directory can be decoded with. It has one spare sum, to detect overflow.
pub const ENTRIES_MAX: usize = 127;

/// The size of a message's tag.
pub const TAG_BYTES: usize = 16;

/// The largest row.
pub const ROW_BYTES_MAX: u32 = 128;

/// The parameters of the coded layout.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Code {
    row_bytes: usize,
    max_message_bytes: usize,
}

impl Code {
    /// Rows of 32 bytes, which make a vector of 16 KiB, and messages of up to 1,024 bytes.
    pub const DEFAULT: Self = Self { row_bytes: 32, max_message_bytes: 1024 };

    /// Validates the parameters.
    ///
    /// # Errors
    /// If either is zero, a row exceeds [`ROW_BYTES_MAX`], or the longest message needs more than [`PIECES_MAX`]
    /// pieces.
    pub const fn new(row_bytes: u32, max_message_bytes: u32) -> Result<Self, CodeError> {
        if row_bytes == 0 || row_bytes > ROW_BYTES_MAX {
            return Err(CodeError::RowBytes { row_bytes });
        }
        if max_message_bytes == 0 || widen(max_message_bytes) > longest_message(row_bytes) {
            return Err(CodeError::MaxMessageBytes { row_bytes, max_message_bytes });
        }
        Ok(Self { row_bytes: widen(row_bytes), max_message_bytes: widen(max_message_bytes) })
    }

    /// The size of a row, and of a piece.
    #[must_use]
    pub const fn row_bytes(&self) -> usize {
        self.row_bytes
    }

    /// The length of the longest message.
    #[must_use]
    pub const fn max_message_bytes(&self) -> usize {
        self.max_message_bytes
    }

    /// The size of directory and body together.
    #[must_use]
    pub const fn vector_bytes(&self) -> usize {
        DIRECTORY_BYTES.saturating_add(ROWS.saturating_mul(self.row_bytes))
    }

    /// The number of pieces that an entry's tag and message take.
    #[must_use]
    pub fn pieces(&self, entry: Entry) -> usize {
        self.pieces_for(entry.length())
    }

    fn pieces_for(&self, length: usize) -> usize {
        TAG_BYTES.saturating_add(length).div_ceil(self.row_bytes)
    }
}

#[expect(clippy::as_conversions, reason = "`try_from` is not const, and a usize has at least 32 bits")]
const fn widen(number: u32) -> usize {
    number as usize
}

/// The length of a message that fills a vector by itself.
const fn longest_message(row_bytes: u32) -> usize {
    PIECES_MAX.saturating_mul(widen(row_bytes)).saturating_sub(TAG_BYTES)
}

/// Why [`Code::new`] refused its parameters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CodeError {
    /// The row size is out of range.
    RowBytes {
        /// The refused size.
        row_bytes: u32,
    },
    /// The message limit is out of range.
    MaxMessageBytes {
        /// The row size, which determines the range.
        row_bytes: u32,
        /// The refused limit.
        max_message_bytes: u32,
    },
}

impl fmt::Display for CodeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::RowBytes { row_bytes } => {
                write!(f, "a row must have 1 to {ROW_BYTES_MAX} bytes, not {row_bytes}")
            }
            Self::MaxMessageBytes { row_bytes, max_message_bytes } => write!(
                f,
                "with {row_bytes}-byte rows, the message limit must be 1 to {} bytes, not {max_message_bytes}",
                longest_message(row_bytes)
            ),
        }
    }
}

impl core::error::Error for CodeError {}

/// A message's entry in the directory: a random 48-bit lot in the high bits, and the message's length in the low 16.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Entry(pub u64);

impl Entry {
    /// Combines the low 48 bits of `lot` with a length.
    #[must_use]
    #[expect(clippy::as_conversions, reason = "`from` is not const")]
    pub const fn new(lot: u64, length: u16) -> Self {
        Self(lot << 16 | length as u64)
    }

    /// The lot.
    #[must_use]
    pub const fn lot(self) -> u64 {
        self.0 >> 16
    }

    /// The length of the message in bytes.
    #[must_use]
    #[expect(clippy::as_conversions, reason = "`try_from` is not const, and 16 bits fit")]
    pub const fn length(self) -> usize {
        (self.0 & 0xffff) as usize
    }
}

/// A half-open range of lots.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LotRange {
    /// The first lot in the range.
    pub start: u64,
    /// The first lot after the range.
    pub end: u64,
}

impl LotRange {
    /// Every valid lot. Zero is not one.
    pub const ALL: Self = Self { start: 1, end: 1 << 48 };

    /// Whether the range contains a lot. Runs in constant time, because a client's lot is secret.
    #[must_use]
    pub fn contains(&self, lot: u64) -> bool {
        (!self.start.ct_gt(&lot) & lot.ct_lt(&self.end)).into()
    }
}

/// XORs a message and its entry into `vector` if `mask` is `0xff`. With a mask of zero, it takes the same steps and
/// changes nothing. The steps do not depend on the message's length either.
///
/// `padded` is the message, whose length is the entry's, followed by zeros.
///
/// # Panics
/// Unless `padded` has [`Code::max_message_bytes`] bytes and `vector` has [`Code::vector_bytes`]. Neither comes from a
/// peer.
pub fn write(code: &Code, header: &Digest, entry: Entry, padded: &[u8], mask: u8, vector: &mut [u8]) {
    assert_eq!(vector.len(), code.vector_bytes(), "the vector's length does not match the coded layout");
    encode(code, header, entry, padded, mask, |offset, bytes| {
        xor_into(&mut vector[offset..][..bytes.len()], bytes);
    });
}

/// Calls `xor` with each offset in the vector and the bytes to XOR there.
fn encode(
    code: &Code,
    header: &Digest,
    entry: Entry,
    padded: &[u8],
    mask: u8,
    mut xor: impl FnMut(usize, &[u8]),
) {
    assert_eq!(
        padded.len(),
        code.max_message_bytes,
        "the padded payload's length does not match the coded layout"
    );
    let mut sums = Zeroizing::new([0; sketch::SUMS]);
    sketch::add(entry.0 & u64::from_le_bytes([mask; 8]), &mut sums);
    for (offset, sum) in (0..).step_by(8).zip(sums.iter()) {
        xor(offset, &sum.to_le_bytes());
    }

    // The tag comes first, so no offset depends on the length. The pieces after the message's end are zero, and XORing
    // them changes nothing.
    let pieces = code.pieces_for(code.max_message_bytes);
    let mut content =
        Zeroizing::new(alloc::vec![0; pieces.saturating_mul(code.row_bytes)].into_boxed_slice());
    content[..TAG_BYTES].copy_from_slice(&tag(header, entry, padded));
    content[TAG_BYTES..][..padded.len()].copy_from_slice(padded);
    content.iter_mut().for_each(|byte| *byte &= mask);
    for (piece, rows) in content.chunks_exact(code.row_bytes).zip(Rows::draw(header, entry, pieces).iter()) {
        for row in rows {
            xor(DIRECTORY_BYTES.saturating_add(row.saturating_mul(code.row_bytes)), piece);
        }
    }
}

/// The tag covers the padded message, so that hashing takes the same time for every length.
fn tag(header: &Digest, entry: Entry, padded: &[u8]) -> [u8; TAG_BYTES] {
    let key = Fields::new(Context::CodedTag).bytes(&header.0).u64(entry.0).key();
    let mut hasher = blake3::Hasher::new_keyed(&key);
    let hash = hasher.update(padded).finalize();
    hasher.zeroize();
    *hash.as_bytes().first_chunk().expect("a hash is longer than a tag")
}

/// The verdict on a vector. Lists are in ascending order of entries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Decoded {
    /// The directory is not the sketch of at most [`ENTRIES_MAX`] entries: there were more writers, or noise.
    Unreadable,
    /// An entry is too long or outside the range of lots, or the body contradicts the directory.
    Garbled,
    /// The body does not determine the messages of these entries.
    Full(Vec<Entry>),
    /// The body has exactly one solution.
    Delivered {
        /// All entries, including those whose message was dropped.
        entries: Vec<Entry>,
        /// The messages with a correct tag and padding.
        messages: Vec<(Entry, Vec<u8>)>,
    },
}

/// Decodes the sum of all clients' vectors. Deterministic, and bounded in time and memory for any input. A vector of
/// the wrong size is [`Decoded::Garbled`].
///
/// The vector is public, so this does not run in constant time.
#[must_use]
pub fn decode(code: &Code, header: &Digest, lots: LotRange, vector: &[u8]) -> Decoded {
    let Some((directory, body)) = vector.split_first_chunk().filter(|_| vector.len() == code.vector_bytes())
    else {
        return Decoded::Garbled;
    };
    if is_zero(vector) {
        return Decoded::Delivered { entries: Vec::new(), messages: Vec::new() };
    }
    let Some(elements) = sketch::decode(directory) else {
        return Decoded::Unreadable;
    };
    let entries: Vec<_> = elements.into_iter().map(Entry).collect();
    if entries.iter().any(|entry| entry.length() > code.max_message_bytes || !lots.contains(entry.lot())) {
        return Decoded::Garbled;
    }
    // Counted before anything is allocated for them: a directory can claim 127 times the capacity.
    if entries.iter().map(|entry| code.pieces(*entry)).sum::<usize>() > PIECES_MAX {
        return Decoded::Full(entries);
    }
    let mut columns = Vec::new();
    for entry in &entries {
        columns.extend(Rows::draw(header, *entry, code.pieces(*entry)).iter());
    }
    match system::solve(&columns, body, code.row_bytes) {
        Solutions::None => Decoded::Garbled,
        Solutions::Several => Decoded::Full(entries),
        Solutions::One(pieces) => {
            let messages = messages(code, header, &entries, &pieces);
            Decoded::Delivered { entries, messages }
        }
    }
}

/// Cuts the solution into messages, and drops those with a wrong tag or padding.
fn messages(code: &Code, header: &Digest, entries: &[Entry], mut pieces: &[u8]) -> Vec<(Entry, Vec<u8>)> {
    let mut padded = Vec::with_capacity(code.max_message_bytes);
    let checked = |entry: &Entry| {
        let content = pieces.split_off(..code.pieces(*entry).saturating_mul(code.row_bytes))?;
        let (found, rest) = content.split_first_chunk()?;
        let (message, padding) = rest.split_at_checked(entry.length())?;
        padded.clear();
        padded.extend_from_slice(message);
        padded.resize(code.max_message_bytes, 0);
        (is_zero(padding) && tag(header, *entry, &padded) == *found).then(|| (*entry, message.to_vec()))
    };
    entries.iter().filter_map(checked).collect()
}

/// Has no early exit, so that the compiler vectorizes it.
fn is_zero(bytes: &[u8]) -> bool {
    bytes.iter().fold(0, |bits, byte| bits | byte) == 0
}
