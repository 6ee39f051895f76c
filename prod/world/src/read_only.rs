//! Opens a database without changing its file.
//!
//! redb writes to a file when it opens it, and its read-only mode refuses a file that was not closed in order. Here its
//! writes stay in memory.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};

use redb::{BackendError, Database, StorageBackend};
use zipnet_node::consensus::OpenError;
use zipnet_node::integrity;

/// Opens and verifies a database of a state folder; `None` if there is no such file.
pub(crate) fn open(folder: &Path, name: &'static str) -> Result<Option<Database>, OpenError> {
    let failed = |error| OpenError::Disk { file: name, error };
    let file = match File::open(folder.join(name)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        file => file.map_err(failed)?,
    };
    let len = file.metadata().map_err(failed)?.len();
    if len == 0 {
        // redb would take it for a new database, but nodes create their files atomically.
        return Err(OpenError::Corrupt { file: name, reason: "the file is empty".to_owned() });
    }
    let changes = Mutex::new(Changes { len, file_len: len, writes: Vec::new() });
    let opened = integrity::open(Overlay { file, changes }, 1 << 20);
    opened.map(Some).map_err(|error| OpenError::from_redb(name, error))
}

#[derive(Debug)]
struct Overlay {
    file: File,
    changes: Mutex<Changes>,
}

#[derive(Debug)]
struct Changes {
    len: u64,
    /// How much of the file has not been truncated.
    file_len: u64,
    /// Offsets and data, oldest first. Opening a database takes only a few writes.
    writes: Vec<(u64, Vec<u8>)>,
}

impl Overlay {
    fn changes(&self) -> MutexGuard<'_, Changes> {
        self.changes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// How many of `len` bytes at `offset` lie before `end`.
fn before(end: u64, offset: u64, len: usize) -> usize {
    usize::try_from(end.saturating_sub(offset)).map_or(len, |room| room.min(len))
}

impl StorageBackend for Overlay {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.changes().len)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        let changes = self.changes();
        if before(changes.len, offset, out.len()) < out.len() {
            return Err(BackendError::Io(io::ErrorKind::UnexpectedEof.into()));
        }
        let (stored, added) = out.split_at_mut(before(changes.file_len, offset, out.len()));
        self.file.read_exact_at(stored, offset)?;
        added.fill(0);
        for (at, data) in &changes.writes {
            let from = &data[before(offset, *at, data.len())..];
            let start = before(*at, offset, out.len());
            let len = from.len().min(out.len() - start);
            out[start..start + len].copy_from_slice(&from[..len]);
        }
        Ok(())
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        let mut changes = self.changes();
        changes.len = len;
        changes.file_len = changes.file_len.min(len);
        for (at, data) in &mut changes.writes {
            data.truncate(before(len, *at, data.len()));
        }
        Ok(())
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        self.changes().writes.push((offset, data.to_vec()));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_see_the_writes_and_the_file_does_not() {
        let scratch = tempfile::tempdir().unwrap();
        let path = scratch.path().join("file");
        std::fs::write(&path, b"abcdefgh").unwrap();
        let changes = Mutex::new(Changes { len: 8, file_len: 8, writes: Vec::new() });
        let overlay = Overlay { file: File::open(&path).unwrap(), changes };
        let read = |offset, len| {
            let mut out = vec![b'?'; len];
            overlay.read(offset, &mut out).map(|()| out)
        };
        overlay.write(1, b"123").unwrap();
        overlay.write(3, b"45").unwrap();
        assert_eq!(read(0, 8).unwrap(), b"a1245fgh");
        assert_eq!(read(2, 2).unwrap(), b"24");
        assert_eq!(read(6, 2).unwrap(), b"gh");
        assert_eq!(io::Error::from(read(7, 2).unwrap_err()).kind(), io::ErrorKind::UnexpectedEof);
        overlay.set_len(4).unwrap();
        overlay.set_len(9).unwrap();
        assert_eq!(read(0, 9).unwrap(), b"a124\0\0\0\0\0");
        assert_eq!(std::fs::read(&path).unwrap(), b"abcdefgh");
    }
}
