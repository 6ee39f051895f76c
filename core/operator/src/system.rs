//! All that a command can reach outside itself.

mod memory;
#[cfg(test)]
pub(crate) mod sample;

use std::any::Any;
use std::collections::BTreeMap;
use std::fmt;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::{Either, LocalBoxFuture, select};
use zipnet_core::types::time::Time;
use zipnet_link::admin::Answer;

pub use self::memory::MemoryDisk;
use crate::error::CliError;

/// The machine on which a command runs.
pub type Host = Rc<dyn System>;

/// A result that takes time.
pub type Pending<'a, T> = LocalBoxFuture<'a, T>;

/// A machine, as a command sees it.
pub trait System: Terminal + fmt::Debug {
    /// Its files.
    fn disk(&self) -> &dyn Disk;

    /// Its services.
    fn services(&self) -> &dyn Services;

    /// Its nodes.
    fn nodes(&self) -> &dyn Nodes;

    /// The time of a monotonic clock.
    fn now(&self) -> Time;

    /// The milliseconds since 1970.
    fn wall_clock(&self) -> u64;

    /// Lets time pass.
    fn sleep(&self, duration: Duration) -> Pending<'_, ()>;

    /// Bytes that nobody can guess.
    fn random(&self) -> [u8; 32];
}

/// The permissions of a new file, before the umask. A file that exists keeps its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// Anybody may read it.
    Public = 0o666,
    /// Only its owner may.
    Secret = 0o600,
    /// Its owner may run it.
    Script = 0o700,
    /// A service must be able to read it and its new folders, whatever the umask is.
    Service = 0o644,
}

/// What is at a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Entry {
    /// A regular file.
    File {
        /// Its size in bytes.
        len: u64,
    },
    /// A folder.
    Folder,
    /// A socket, a pipe or a device.
    Special,
}

/// Files. A change survives a power failure only once it is [synced](Self::sync), unless its method says otherwise.
pub trait Disk {
    /// A whole file, unless it exceeds the limit of all files.
    fn read(&self, path: &Path) -> io::Result<Vec<u8>>;

    /// What is at a path, or at the target of its link.
    fn entry(&self, path: &Path) -> io::Result<Entry>;

    /// The target of a symbolic link, or else the path itself.
    fn resolve(&self, path: &Path) -> PathBuf;

    /// The names in a folder, in any order.
    fn list(&self, folder: &Path) -> io::Result<Vec<PathBuf>>;

    /// Creates one folder for files of this mode. It fails if that exists.
    fn create_folder(&self, folder: &Path, mode: Mode) -> io::Result<()>;

    /// Creates a file, and fails if it exists. It gets the owner and permissions of the file `replacing`, if there is one.
    fn create(&self, path: &Path, content: &[u8], mode: Mode, replacing: Option<&Path>) -> io::Result<()>;

    /// Creates or replaces one file, atomically and durably.
    fn replace(&self, path: &Path, content: &[u8]) -> io::Result<()>;

    /// Renames each file, in any order. One that is missing is skipped.
    fn rename_all(&self, moves: &[Move]) -> Result<(), CliError>;

    /// Deletes a file.
    fn remove(&self, path: &Path) -> io::Result<()>;

    /// Deletes an empty folder.
    fn remove_folder(&self, folder: &Path) -> io::Result<()>;

    /// Makes these files and folders below `root` durable. One that is missing is skipped.
    fn sync(&self, root: &Path, paths: &[PathBuf]) -> io::Result<()>;

    /// Keeps other commands out of a folder until the result is dropped.
    fn lock(&self, folder: &Path) -> Result<Box<dyn Any>, CliError>;
    /// Like [`Self::lock`], but waits for another command.
    fn await_lock(&self, folder: &Path) -> io::Result<Box<dyn Any>>;
    /// Lets anybody read a file or a folder.
    fn make_public(&self, path: &Path) -> io::Result<()>;
}

/// A file and its new path.
#[derive(Clone, Debug)]
pub struct Move {
    /// Where it is.
    pub from: PathBuf,
    /// Where it goes, in place of any file there.
    pub to: PathBuf,
}

/// The operator's terminal.
pub trait Terminal {
    /// Prints a result.
    fn to_stdout(&self, text: &str);

    /// Prints a document or JSON, with its control characters.
    fn raw_to_stdout(&self, text: &str) {
        self.to_stdout(text);
    }
    /// The width of the terminal that shows the results. A pipe or a file has none.
    fn columns(&self) -> Option<u16> {
        None
    }
    /// The text with its long lines wrapped to that width.
    fn fitted(&self, text: &str) -> String {
        text.to_owned()
    }
    /// Prints a diagnostic as a line.
    fn to_stderr(&self, text: &str);

    /// Whether a person is there to answer.
    fn can_ask(&self) -> bool;

    /// The next line of the input, or `None` at its end.
    fn read_answer(&self) -> io::Result<Option<String>>;

    /// From now on, Ctrl-C and other requests to end the command have no effect.
    fn ignore_interrupts(&self);
}

/// The services of the machine.
pub trait Services {
    /// The folder that has `etc` and `var`.
    fn root(&self) -> PathBuf;

    /// Runs `systemctl`.
    fn systemctl<'a>(&'a self, arguments: &'a [&'a str]) -> Pending<'a, Result<(), CliError>>;

    /// The [wall clock](System::wall_clock) at the last start of a unit, whose node may use this state folder.
    fn started_at(&self, unit: &str, state: Option<&Path>) -> Option<u64>;

    /// Fails if the installed program, which may be of another release, refuses these settings.
    fn try_settings(&self, trial: &Trial) -> Result<(), CliError>;
}

/// Settings that are not installed yet. They have no real secret.
#[derive(Debug)]
pub struct Trial {
    /// The name of the program.
    pub program: String,
    /// Whether it has only a descriptor.
    pub is_archive: bool,
    /// Its variables, without a state folder.
    pub variables: BTreeMap<String, String>,
    /// What the installation writes below the path in a variable, each with the rest of its own path.
    pub unsaved: BTreeMap<String, Vec<(PathBuf, Vec<u8>)>>,
}

/// Where a node answers.
#[derive(Clone, Debug)]
pub enum Place {
    /// On this machine, by its state folder.
    Folder(PathBuf),
    /// At the `host:port` of its `ZIPNET_METRICS`, where it takes no orders.
    Endpoint(String),
}

/// The running nodes.
pub trait Nodes {
    /// Sends a `POST` with a `body`, and a `GET` without. The error says why there is no answer.
    fn ask<'a>(
        &'a self,
        place: &'a Place,
        path: &'a str,
        body: Option<Vec<u8>>,
    ) -> Pending<'a, Result<Answer, String>>;

    /// Whether a node takes requests in a state folder.
    fn is_answered<'a>(&'a self, state: &'a Path) -> Pending<'a, bool>;

    /// Whether a process holds a state folder.
    fn is_in_use(&self, state: &Path) -> bool;
}

/// Takes a missing file for a success.
pub fn unless_missing(result: io::Result<()>) -> io::Result<()> {
    result.or_else(|reason| if reason.kind() == ErrorKind::NotFound { Ok(()) } else { Err(reason) })
}

impl dyn System {
    /// Whether anything is at a path.
    pub fn exists(&self, path: &Path) -> bool {
        self.disk().entry(path).is_ok()
    }

    /// Whether a folder is at a path.
    pub fn is_folder(&self, path: &Path) -> bool {
        self.disk().entry(path).is_ok_and(|entry| entry == Entry::Folder)
    }

    /// A whole file as text.
    pub fn text(&self, path: &Path) -> Result<String, CliError> {
        Ok(zipnet_facts::text::decode(&self.disk().read(path)?)?.into_owned())
    }

    /// The result of a future, or `None` if it takes longer.
    pub async fn timeout<T>(&self, within: Duration, future: impl Future<Output = T>) -> Option<T> {
        match select(pin!(future), self.sleep(within)).await {
            Either::Left((result, _)) => Some(result),
            Either::Right(_) => None,
        }
    }

    /// Returns once a condition holds, which it tests at this interval.
    pub(crate) async fn until(&self, interval: Duration, holds: impl Fn() -> bool) {
        while !holds() {
            self.sleep(interval).await;
        }
    }

    /// Writes a secret durably to a new file, which only its owner can read. After an error, there is no new file.
    pub fn create_secret(&self, path: &Path, content: &[u8]) -> io::Result<()> {
        self.disk().create(path, content, Mode::Secret, None)?;
        // The first error is the one to report.
        self.sync_entry(path).inspect_err(|_| drop(self.disk().remove(path)))
    }

    /// Makes a file or folder durable, with its name.
    pub(crate) fn sync_entry(&self, path: &Path) -> io::Result<()> {
        let paths = Vec::from_iter(path.ancestors().take(2).map(Path::to_owned));
        match self.disk().sync(Path::new("."), &paths) {
            // The folder above may be writable, but not readable.
            Err(reason) if reason.kind() == ErrorKind::PermissionDenied => Ok(()),
            synced => synced,
        }
    }

    /// Creates the folder of a deployment or of the services durably, unless it exists.
    pub(crate) fn create_root(&self, folder: &Path, mode: Mode) -> io::Result<()> {
        if self.exists(folder) {
            return Ok(());
        }
        self.create_folders(folder, mode)?;
        self.sync_entry(folder)
    }

    /// Creates a folder and those above it, as far as they are missing.
    pub fn create_folders(&self, folder: &Path, mode: Mode) -> io::Result<()> {
        let is_missing = |folder: &&Path| !folder.as_os_str().is_empty() && !self.exists(folder);
        let missing = Vec::from_iter(folder.ancestors().take_while(is_missing));
        for folder in missing.into_iter().rev() {
            match self.disk().create_folder(folder, mode) {
                // Another command was faster.
                Err(reason) if reason.kind() == ErrorKind::AlreadyExists && self.is_folder(folder) => {}
                created => created?,
            }
        }
        Ok(())
    }
}
