//! Reads the files that users name. Nodes, the library and all commands use it, so they have one limit and give the same
//! errors. A file that exceeds its limit is refused without being read to its end.
//!
//! [`Replacement`] is how all of them replace a file.

#![forbid(unsafe_code)]

mod atomic;

use std::fs::File;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

pub use self::atomic::Replacement;

/// One mebibyte.
pub const MIB: u64 = 1 << 20;

/// The limit of every file whose format does not have its own. It exceeds the largest descriptor and the largest list of
/// clients.
pub const FILE_BYTES_MAX: u64 = 32 * MIB;

/// The absolute path of the file that writing to `path` changes or creates. Unlike [`Path::canonicalize`], it also follows
/// symbolic links whose target does not exist yet.
///
/// # Errors
/// If the path is empty, or the working directory is gone.
pub fn link_target(path: &Path) -> io::Result<PathBuf> {
    let mut path = std::path::absolute(path)?;
    // A cycle of links is an error, and not an absent file.
    while matches!(path.try_exists(), Ok(false))
        && let Ok(target) = path.read_link()
    {
        path.pop();
        path.push(target);
    }
    Ok(path.canonicalize().unwrap_or(path))
}

/// A whole file of at most `limit` bytes.
///
/// # Errors
/// If it cannot be read. The kind is [`io::ErrorKind::InvalidData`] if it is too large.
pub fn bytes(path: &Path, limit: u64) -> io::Result<Vec<u8>> {
    let file = File::open(path)?;
    let mut bytes = Vec::new();
    // A pipe has no length.
    if file.metadata()?.len() > limit || file.take(limit + 1).read_to_end(&mut bytes)? as u64 > limit {
        let limit = if limit < MIB { format!("{} KiB", limit >> 10) } else { format!("{} MiB", limit / MIB) };
        return Err(invalid(format!("it is larger than the limit of {limit}")));
    }
    Ok(bytes)
}

/// A whole file of at most `limit` bytes, without its byte order mark.
///
/// # Errors
/// If it cannot be read. The kind is [`io::ErrorKind::InvalidData`] if it is too large or not UTF-8.
pub fn text(path: &Path, limit: u64) -> io::Result<String> {
    decode(bytes(path, limit)?)
}

/// Like [`text`] with [`FILE_BYTES_MAX`], but keeps a byte order mark, for a parser that must see every character.
///
/// # Errors
/// As [`text`].
pub fn verbatim(path: impl AsRef<Path>) -> io::Result<String> {
    utf8(bytes(path.as_ref(), FILE_BYTES_MAX)?)
}

/// Decodes UTF-8, and drops a byte order mark.
///
/// # Errors
/// If the bytes have another encoding.
pub fn decode(mut bytes: Vec<u8>) -> io::Result<String> {
    if bytes.starts_with("\u{feff}".as_bytes()) {
        bytes.drain(..3);
    }
    utf8(bytes)
}

fn utf8(bytes: Vec<u8>) -> io::Result<String> {
    let zeros: Vec<bool> = bytes.iter().take(4).map(|byte| *byte == 0).collect();
    let alternates = zeros == [true, false, true, false] || zeros == [false, true, false, true];
    if alternates || matches!(bytes[..], [0xff, 0xfe, ..] | [0xfe, 0xff, ..]) {
        return Err(invalid("it is UTF-16: save it as UTF-8".to_owned()));
    }
    String::from_utf8(bytes).map_err(|wrong| {
        invalid(format!("it is not UTF-8 from byte {} on", wrong.utf8_error().valid_up_to()))
    })
}

fn invalid(reason: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason)
}
