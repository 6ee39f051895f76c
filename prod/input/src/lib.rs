//! Reads the files that users name. Nodes, the library and all commands use it, so they have one limit and give the same
//! errors. A file that exceeds its limit is refused without being read to its end.
//!
//! [`Replacement`] is how all of them replace a file.

#![forbid(unsafe_code)]

mod atomic;

use std::fs::File;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use zipnet_facts::text::decode;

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

/// The [text](decode) of a whole file of at most `limit` bytes.
///
/// # Errors
/// If it cannot be read. The kind is [`io::ErrorKind::InvalidData`] if it is too large or no text.
pub fn text(path: &Path, limit: u64) -> io::Result<String> {
    Ok(decode(&bytes(path, limit)?).map_err(invalid)?.into_owned())
}

/// The error for content that cannot be used.
pub fn invalid(reason: impl ToString) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason.to_string())
}
