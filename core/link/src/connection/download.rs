//! The messages with which a node downloads the files of an aggregator's archive, one chunk at a time.
//!
//! A request is a [`Frame`](super::frame::Frame). Its answer travels on [`Channel::Bulk`](super::transport::Channel),
//! which has the lowest priority: a marker byte, a status byte, the request's number in four bytes, and the content.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// The longest name of a file.
pub const NAME_LEN_MAX: usize = 128;
/// The most bytes in a chunk.
pub const CHUNK_BYTES_MAX: u32 = 128 << 10;

/// The file with which a reader begins.
pub const INDEX: &str = "index";
/// The file with which another aggregator begins. It exists only in memory.
pub const LISTING: &str = "listing";

/// No Raft message begins with this.
const MARKER: u8 = b'A';
const MORE: u8 = 0;
const LAST: u8 = 1;
const NOT_FOUND: u8 = 2;
const UNAVAILABLE: u8 = 3;

/// A part of a file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Range {
    /// The file's path below the archive's root, of at most [`NAME_LEN_MAX`] bytes.
    pub name: String,
    /// The position of the first byte.
    pub offset: u64,
    /// The most bytes that are wanted, up to [`CHUNK_BYTES_MAX`].
    pub len: u32,
}

/// The answer to a request for a [`Range`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Chunk {
    /// Bytes of the file.
    Content {
        /// They begin at the range's offset.
        bytes: Bytes,
        /// Whether the file ends with them.
        is_last: bool,
    },
    /// There is no such file, or no archive.
    NotFound,
    /// A later request may succeed.
    Unavailable,
}

impl Chunk {
    /// Encodes the answer to the request with this number.
    #[must_use]
    pub fn encode(&self, request: u32) -> Bytes {
        let (status, bytes) = match self {
            Self::Content { bytes, is_last } => (if *is_last { LAST } else { MORE }, &bytes[..]),
            Self::NotFound => (NOT_FOUND, &[][..]),
            Self::Unavailable => (UNAVAILABLE, &[][..]),
        };
        [&[MARKER, status][..], &request.to_le_bytes(), bytes].concat().into()
    }

    /// Decodes an answer, with the number of its request.
    #[must_use]
    pub fn decode(message: &Bytes) -> Option<(u32, Self)> {
        let ([MARKER, status, number @ ..], content) = message.split_first_chunk::<6>()? else { return None };
        let chunk = match (*status, content.is_empty()) {
            (MORE, false) | (LAST, _) => {
                Self::Content { bytes: message.slice_ref(content), is_last: *status == LAST }
            }
            (NOT_FOUND, true) => Self::NotFound,
            (UNAVAILABLE, true) => Self::Unavailable,
            _ => return None,
        };
        Some((u32::from_le_bytes(*number), chunk))
    }

    /// Whether a message on the bulk channel claims to be a chunk.
    #[must_use]
    pub fn is_marked(message: &[u8]) -> bool {
        message.first() == Some(&MARKER)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_chunk_has_one_encoding_and_one_without_progress_is_refused() {
        let content = |bytes, is_last| Chunk::Content { bytes: Bytes::from_static(bytes), is_last };
        for (chunk, bytes) in [
            (content(b"xy", false), &b"A\0\x01\x02\0\0xy"[..]),
            (content(b"", true), b"A\x01\x01\x02\0\0"),
            (Chunk::NotFound, b"A\x02\x01\x02\0\0"),
            (Chunk::Unavailable, b"A\x03\x01\x02\0\0"),
        ] {
            assert_eq!(chunk.encode(513), bytes);
            assert_eq!(Chunk::decode(&Bytes::from_static(bytes)), Some((513, chunk)));
            assert!((0..6).all(|len| Chunk::decode(&Bytes::from_static(&bytes[..len])).is_none()));
        }
        for bytes in [&b"A\0\0\0\0\0"[..], b"A\x02\0\0\0\0x", b"A\x04\0\0\0\0", b"\x01\x01\0\0\0\0"] {
            assert_eq!(Chunk::decode(&Bytes::from_static(bytes)), None, "{bytes:?}");
        }
    }
}
