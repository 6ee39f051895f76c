//! The folder of an archive on a real file system.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, Read as _, Seek as _, SeekFrom, Write as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use zipnet_link::config::parse_peer;
use zipnet_reader::layout::{EXTENTS, HISTORIES, INDEX};
use zipnet_reader::{Space, Store};

use crate::activity::{Activity, report};
use crate::file_lock::FileLock;
use crate::folder::sync;

const LOCK: &str = ".lock";
const TEMPORARY: &str = ".new";

/// Its methods block.
#[derive(Debug)]
pub struct Folder {
    path: PathBuf,
    _lock: Option<FileLock>,
}

impl Folder {
    /// For reading, also while a writer runs, or for a subfolder of a locked one.
    #[must_use]
    pub fn unlocked(path: &Path) -> Self {
        Self { path: path.to_owned(), _lock: None }
    }

    /// Opens or creates a folder as its only writer.
    ///
    /// # Errors
    /// If it is unusable, has another writer, or holds something other than an archive.
    pub fn lock(path: &Path) -> io::Result<Self> {
        fs::create_dir_all(path)?;
        // The folder is served publicly. A mount point has `lost+found`.
        let names = Self::unlocked(path).list("")?;
        let is_foreign = |name: &String| {
            !["lost+found", HISTORIES, EXTENTS].contains(&name.as_str()) && parse_peer(name).is_none()
        };
        if !names.iter().any(|name| name == LOCK || name == INDEX) && names.iter().any(is_foreign) {
            return Err(io::Error::other("it has other files, which would be published with the archive"));
        }
        let lock = OpenOptions::new().append(true).create(true).open(path.join(LOCK))?;
        let lock = FileLock::exclusive(lock).map_err(|reason| match reason {
            TryLockError::WouldBlock => io::Error::other("another process is writing to it"),
            TryLockError::Error(reason) => reason,
        })?;
        Ok(Self { path: path.to_owned(), _lock: Some(lock) })
    }
}

impl Store for Folder {
    fn list(&self, folder: &str) -> io::Result<Vec<String>> {
        let entries = optional(fs::read_dir(self.path.join(folder)))?.into_iter().flatten();
        entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned())).collect()
    }

    fn read(&self, name: &str) -> io::Result<Option<Vec<u8>>> {
        optional(fs::read(self.path.join(name)))
    }

    fn read_at(&self, name: &str, offset: u64, len: u32) -> io::Result<Option<(Vec<u8>, bool)>> {
        let Some(mut file) = optional(File::open(self.path.join(name)))? else { return Ok(None) };
        let (size, mut bytes) = (file.metadata()?.len(), Vec::new());
        file.seek(SeekFrom::Start(offset.min(size)))?;
        file.take(len.into()).read_to_end(&mut bytes)?;
        let is_last = bytes.len() < len as usize || offset.saturating_add(len.into()) >= size;
        Ok(Some((bytes, is_last)))
    }

    fn size(&self, name: &str) -> io::Result<u64> {
        Ok(optional(fs::metadata(self.path.join(name)))?.map_or(0, |file| file.len()))
    }

    fn age(&self, name: &str) -> Option<Duration> {
        fs::metadata(self.path.join(name)).ok()?.modified().ok()?.elapsed().ok()
    }

    fn replace(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        let (path, temporary) = (self.path.join(name), self.path.join(TEMPORARY));
        let parent = path.parent().unwrap_or(&self.path);
        if !parent.exists() {
            fs::create_dir(parent)?;
            sync(&parent.join(".."))?;
        }
        zipnet_input::Replacement::of(&path).through(&temporary).write(bytes)?;
        report(Activity::Synced);
        Ok(())
    }

    fn set_age(&self, name: &str, age: Duration) -> io::Result<()> {
        let file = File::open(self.path.join(name))?;
        file.set_modified(SystemTime::now().checked_sub(age).unwrap_or(SystemTime::UNIX_EPOCH))?;
        file.sync_all()
    }

    fn space(&self) -> Option<Space> {
        let volume = rustix::fs::statvfs(&self.path).ok()?;
        let free = volume.f_bavail.saturating_mul(volume.f_frsize);
        let total = volume.f_blocks.saturating_mul(volume.f_frsize);
        Some(Space { free, total })
    }

    fn append(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        OpenOptions::new().append(true).open(self.path.join(name))?.write_all(bytes)
    }

    fn sync(&self, name: &str) -> io::Result<()> {
        File::open(self.path.join(name))?.sync_data()
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        fs::rename(self.path.join(from), self.path.join(to))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        let path = self.path.join(name);
        match if path.is_dir() { fs::remove_dir(path) } else { fs::remove_file(path) } {
            Err(reason) if reason.kind() == io::ErrorKind::DirectoryNotEmpty => Ok(()),
            removed => optional(removed).map(drop),
        }
    }
}

/// Turns "not found" into `None`.
fn optional<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(reason) if reason.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}
