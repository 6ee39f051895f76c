//! A node's state folder. One process locks it at a time, files are replaced atomically, and no state is deleted.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use zipnet_input::Replacement;
use zipnet_link::host::{Files, is_disk_full};

use crate::activity::{Activity, report};
use crate::file_lock::FileLock;

/// The file with this node's `peer@address`, in the format of `--bootstrap`.
pub const OWN: &str = "address";
/// The file with the port that the OS assigned.
pub const PORT: &str = "port";
/// The file that lists ids from the legacy derivation, so that they survive when a log is set aside.
pub const LEGACY_IDS: &str = "legacy-ids";
/// The file that a process locks while it uses the folder.
pub const LOCK: &str = "lock";
/// The suffix of a temporary file that is still being written.
pub const UNFINISHED: &str = ".unfinished";

/// A locked state folder. Clones share the lock, which is released when the last one is dropped.
#[derive(Clone, Debug)]
pub struct StateFolder(Arc<Held>);

#[derive(Debug)]
struct Held {
    path: PathBuf,
    lock: FileLock,
    /// One for each optional file that did not fit on the disk.
    warnings: Mutex<Vec<String>>,
}

/// Why a state folder cannot be used. Each message completes "failed to".
#[derive(Debug, thiserror::Error)]
pub enum FolderError {
    /// Another process holds the lock.
    #[error("use the state folder {}: another process holds it; stop that one first, or set another ZIPNET_STATE_DIR", .path.display())]
    Taken {
        /// The folder.
        path: PathBuf,
    },
    /// The folder cannot be created or written.
    #[error("use the state folder {}: {reason}{}", .path.display(), advice(.reason))]
    Unusable {
        /// The folder.
        path: PathBuf,
        /// The underlying I/O error.
        #[source]
        reason: io::Error,
    },
}

/// The remedy to append. `InvalidInput` errors already include one.
fn advice(reason: &io::Error) -> &'static str {
    match reason.kind() {
        io::ErrorKind::InvalidInput => "",
        _ if is_disk_full(reason) => "; free some space, or set another ZIPNET_STATE_DIR",
        _ => "; make it writable for this user, or set another ZIPNET_STATE_DIR",
    }
}

impl StateFolder {
    /// Locks the folder, creating it with mode 0700 if necessary, and deletes the [`UNFINISHED`] files in it.
    ///
    /// # Errors
    /// If another process holds the lock, or the folder is not writable.
    pub fn open(path: &Path) -> Result<Self, FolderError> {
        let unusable = |reason| FolderError::Unusable { path: path.to_owned(), reason };
        // systemd's link to a state folder dangles after an operator has moved that folder aside.
        let target = fs::read_link(path).ok().zip(path.parent()).map(|(target, parent)| parent.join(target));
        fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(target.as_deref().unwrap_or(path))
            .map_err(unusable)?;
        let lock = writable().create(true).open(path.join(LOCK)).map_err(unusable)?;
        let lock = locked(path, FileLock::exclusive(lock))?;
        remove_unfinished(path);
        Ok(Self(Arc::new(Held { path: path.to_owned(), lock, warnings: Mutex::default() })))
    }

    /// Checks that no process holds the lock. Creates nothing.
    ///
    /// # Errors
    /// If the folder is locked, or the lock cannot be tested.
    pub fn check_free(path: &Path) -> Result<(), FolderError> {
        match File::open(path.join(LOCK)) {
            Err(reason)
                if matches!(reason.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) =>
            {
                Ok(())
            }
            lock => locked(path, lock.map_err(TryLockError::Error).and_then(FileLock::shared)).map(drop),
        }
    }

    /// Whether the folder still exists at its path. Once it is deleted, writes to its open files are lost.
    #[must_use]
    pub fn is_in_place(&self) -> bool {
        let id = |file: io::Result<fs::Metadata>| file.ok().map(|file| (file.dev(), file.ino()));
        id(fs::metadata(self.0.path.join(LOCK))) == id(self.0.lock.file().metadata())
    }

    /// The folder's path.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.0.path
    }

    /// Replaces a small file atomically: readers see either the old text or the new one.
    ///
    /// # Errors
    /// If the file system reports an error.
    pub fn write(&self, name: &str, text: &str) -> io::Result<()> {
        self.replace(name, |mut file| io::Write::write_all(&mut file, text.as_bytes()))
    }

    /// Like [`Self::write`], for a file that a node can run without. A full disk only causes a
    /// [warning](Self::take_warnings), which ends with `consequence`.
    pub(crate) fn write_optional(&self, name: &str, text: &str, consequence: &str) -> io::Result<()> {
        match self.write(name, text) {
            Err(reason) if is_disk_full(&reason) => {
                let warning =
                    format!("failed to save the file {name} in the state folder: {reason}; {consequence}");
                self.0.warnings.lock().unwrap_or_else(PoisonError::into_inner).push(warning);
                Ok(())
            }
            written => written,
        }
    }

    /// A warning for each file that a start has left out since the last call, because the disk is full.
    #[must_use]
    pub fn take_warnings(&self) -> Vec<String> {
        let mut warnings = self.0.warnings.lock().unwrap_or_else(PoisonError::into_inner);
        std::mem::take(&mut *warnings)
    }

    /// Reads a small file, or returns `None` if it does not exist.
    ///
    /// # Errors
    /// If the file system reports an error.
    pub fn read(&self, name: &str) -> io::Result<Option<String>> {
        match zipnet_input::text(&self.0.path.join(name), zipnet_input::FILE_BYTES_MAX) {
            Ok(text) => Ok(Some(text)),
            Err(reason) if reason.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(reason) => Err(reason),
        }
    }

    /// Creates or replaces a file atomically and durably. `fill` writes its content.
    ///
    /// # Errors
    /// If `fill` or the file system reports an error.
    pub fn replace(&self, name: &str, fill: impl FnOnce(File) -> io::Result<()>) -> io::Result<()> {
        let unfinished = self.0.path.join(format!("{name}{UNFINISHED}"));
        Replacement::of(&self.0.path.join(name)).private().through(&unfinished).write_with(fill)?;
        // Both the file and the folder were synced.
        report(Activity::Synced);
        report(Activity::Synced);
        Ok(())
    }

    /// Opens an existing file for reading and writing.
    ///
    /// # Errors
    /// If the file cannot be opened or is a symbolic link.
    pub fn open_file(&self, name: &str) -> io::Result<File> {
        writable().open(self.0.path.join(name))
    }
}

impl Files for StateFolder {
    fn read(&self, name: &str) -> io::Result<Option<String>> {
        self.read(name)
    }

    fn write(&self, name: &str, text: &str) -> io::Result<()> {
        self.write(name, text)
    }
}

/// Syncs a file or a folder, and reports that to [`crate::activity`].
///
/// # Errors
/// If the file system reports an error.
pub fn sync(path: &Path) -> io::Result<()> {
    report(Activity::Synced);
    File::open(path)?.sync_all()
}

/// Deletes what interrupted writes have left. It takes up space, and may hold data that its owner has deleted since.
fn remove_unfinished(folder: &Path) {
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        if entry.file_name().to_string_lossy().ends_with(UNFINISHED) {
            // The next write of that file reports a failure.
            drop(fs::remove_file(entry.path()));
        }
    }
}

/// Options for reading and writing that do not follow symbolic links.
fn writable() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.read(true).write(true).mode(0o600).custom_flags(libc::O_NOFOLLOW);
    options
}

fn locked(path: &Path, attempt: Result<FileLock, TryLockError>) -> Result<FileLock, FolderError> {
    attempt.map_err(|error| match error {
        TryLockError::WouldBlock => FolderError::Taken { path: path.to_owned() },
        TryLockError::Error(reason) => FolderError::Unusable { path: path.to_owned(), reason },
    })
}
