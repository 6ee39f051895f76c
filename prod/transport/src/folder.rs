//! The state folder of a node: one process at a time, files that appear whole or not at all, nothing ever deleted.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use zipnet_link::host::Files;

/// The file that holds where this node was reached, as others write it behind `--bootstrap`.
pub const OWN: &str = "address";
/// The file that holds the port that the system chose.
pub const PORT: &str = "port";
/// The file that lists the ids that came from the legacy derivation, so that they outlive a log that is set aside.
pub const LEGACY_IDS: &str = "legacy-ids";
/// The file that a process holds while it uses the folder.
pub const LOCK: &str = "lock";
/// What stands behind the name of a file that is being made.
pub const UNFINISHED: &str = ".unfinished";

/// A state folder that this process holds. Clones are the same folder; it is let go when the last one is dropped.
#[derive(Clone, Debug)]
pub struct StateFolder(Arc<Held>);

#[derive(Debug)]
struct Held {
    path: PathBuf,
    /// Locked as long as it is open.
    lock: File,
}

/// Why a state folder cannot be used. Each text fits behind "failed to".
#[derive(Debug, thiserror::Error)]
pub enum FolderError {
    /// Another process has it.
    #[error("use the state folder {}: another process holds it; stop that one first, or set another ZIPNET_STATE_DIR", .path.display())]
    Taken {
        /// The folder.
        path: PathBuf,
    },
    /// It cannot be made or written.
    #[error("use the state folder {}: {reason}{}", .path.display(), advice(.reason))]
    Unusable {
        /// The folder.
        path: PathBuf,
        /// What the file system says.
        #[source]
        reason: io::Error,
    },
}

/// An error of the kind `InvalidInput` brings its own advice.
fn advice(reason: &io::Error) -> &'static str {
    match reason.kind() {
        io::ErrorKind::InvalidInput => "",
        _ => "; make it writable for this user, or set another ZIPNET_STATE_DIR",
    }
}

impl StateFolder {
    /// Makes the folder if it does not exist, readable to this user only, and takes it.
    ///
    /// # Errors
    /// If another process has it, or it cannot be written.
    pub fn open(path: &Path) -> Result<Self, FolderError> {
        let unusable = |reason| FolderError::Unusable { path: path.to_owned(), reason };
        fs::DirBuilder::new().recursive(true).mode(0o700).create(path).map_err(unusable)?;
        let lock = writable().create(true).open(path.join(LOCK)).map_err(unusable)?;
        locked(path, lock.try_lock())?;
        Ok(Self(Arc::new(Held { path: path.to_owned(), lock })))
    }

    /// Whether no process holds the folder. Creates nothing.
    ///
    /// # Errors
    /// If one does.
    pub fn check_free(path: &Path) -> Result<(), FolderError> {
        File::open(path.join(LOCK)).map_or(Ok(()), |lock| locked(path, lock.try_lock_shared()))
    }

    /// Whether the folder is still where it was: one that is deleted takes what is written to its open files with it.
    #[must_use]
    pub fn is_in_place(&self) -> bool {
        let id = |file: io::Result<fs::Metadata>| file.ok().map(|file| (file.dev(), file.ino()));
        id(fs::metadata(self.0.path.join(LOCK))) == id(self.0.lock.metadata())
    }

    /// Where it is.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.0.path
    }

    /// Replaces a small file at once: readers see the old text or the new one.
    ///
    /// # Errors
    /// What the file system says.
    pub fn write(&self, name: &str, text: &str) -> io::Result<()> {
        self.replace(name, |mut file| io::Write::write_all(&mut file, text.as_bytes()))
    }

    /// The text of a small file; `None` if it does not exist.
    ///
    /// # Errors
    /// What the file system says.
    pub fn read(&self, name: &str) -> io::Result<Option<String>> {
        match fs::read_to_string(self.0.path.join(name)) {
            Ok(text) => Ok(Some(text)),
            Err(reason) if reason.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(reason) => Err(reason),
        }
    }

    /// Creates or replaces a file atomically and durably. `fill` writes its content.
    ///
    /// # Errors
    /// The file system's.
    pub fn replace(&self, name: &str, fill: impl FnOnce(File) -> io::Result<()>) -> io::Result<()> {
        let unfinished = self.0.path.join(format!("{name}{UNFINISHED}"));
        // A leftover with this name may be a hard or symbolic link, so it is removed rather than truncated.
        match fs::remove_file(&unfinished) {
            Err(reason) if reason.kind() != io::ErrorKind::NotFound => return Err(reason),
            Ok(()) | Err(_) => fill(writable().create_new(true).open(&unfinished)?)?,
        }
        File::open(&unfinished)?.sync_all()?;
        fs::rename(unfinished, self.0.path.join(name))?;
        File::open(&self.0.path)?.sync_all()
    }

    /// Opens an existing file for reading and writing.
    ///
    /// # Errors
    /// The file system's, or that it is a symbolic link.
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

/// Opens for reading and writing, and follows no link.
fn writable() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.read(true).write(true).mode(0o600).custom_flags(libc::O_NOFOLLOW);
    options
}

fn locked(path: &Path, attempt: Result<(), TryLockError>) -> Result<(), FolderError> {
    attempt.map_err(|error| match error {
        TryLockError::WouldBlock => FolderError::Taken { path: path.to_owned() },
        TryLockError::Error(reason) => FolderError::Unusable { path: path.to_owned(), reason },
    })
}
