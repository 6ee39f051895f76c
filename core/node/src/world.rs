//! A node's interface to its environment: runtime, network, disk, clocks and randomness. `prod` and `sim` each
//! implement it once, and run the same node on top of it.

use core::fmt;
use std::io;

use openraft_rt::AsyncRuntime;
use zipnet_core::types::time::Time;
use zipnet_link::connection::transport::Link;
use zipnet_link::host::{Files, with_files};

/// Everything that a node needs from its environment. Clones are cheap, and refer to the same environment.
pub trait World: Clone + fmt::Debug + Send + Sync + 'static {
    /// Tasks, sleeping and channels.
    type Runtime: AsyncRuntime;
    /// Authenticated connections to other nodes.
    type Link: Link;
    /// Durable files.
    type Disk: Disk;

    /// This node's access to the network.
    fn link(&self) -> &Self::Link;
    /// The state folder of this node.
    fn disk(&self) -> &Self::Disk;
    /// Monotonic time; never goes back while the node runs. It includes the time for which the machine was suspended.
    fn now(&self) -> Time;
    /// Monotonic time that stops during a suspension, as the runtime's timers do. It may have another origin.
    fn awake(&self) -> Time {
        self.now()
    }
    /// Seconds since the Unix epoch, from a clock that may jump or be wrong. It is used to check that attestation
    /// evidence is current, and to seed counters that should increase across restarts.
    fn wall_clock(&self) -> u64;
    /// Fresh secret randomness.
    fn entropy(&self) -> [u8; 32];
    /// The version and commit of this binary, for the table of nodes.
    fn build_name(&self) -> &str {
        ""
    }
    /// The number of threads for heavy work. It must be 1 where runs have to be deterministic.
    fn threads(&self) -> usize {
        1
    }
}

/// A node's state folder, which holds its databases and small text files.
pub trait Disk: Clone + Send + Sync + 'static {
    /// The storage backend of a redb database.
    type Backend: redb::StorageBackend;

    /// Opens a database file, creating it atomically (temporary file, then rename) if it does not exist.
    ///
    /// # Errors
    /// If the file system fails, or another process holds the folder.
    fn open(&self, name: &str) -> io::Result<Self::Backend>;

    /// [`Disk::open`], for a running node. Production adds a count of the syncs.
    ///
    /// # Errors
    /// As [`Disk::open`].
    fn open_counted(&self, name: &str) -> io::Result<impl redb::StorageBackend> {
        self.open(name)
    }

    /// Whether the file exists.
    ///
    /// # Errors
    /// If the file system fails.
    fn exists(&self, name: &str) -> io::Result<bool>;

    /// Moves those of these files that exist out of the way, in order. Production archives them, so that a mistake
    /// loses nothing. After a crash, the files later in the list are still in place.
    ///
    /// # Errors
    /// If the file system fails.
    fn set_aside(&self, names: &[&str]) -> io::Result<()>;

    /// Moves a file atomically and durably. Either name may be in a subfolder (`folder/file`), which is created if
    /// needed. [`Disk::exists`] accepts such names too.
    ///
    /// # Errors
    /// If the file system fails. The default implementation always fails as unsupported.
    fn rename(&self, _from: &str, _to: &str) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// The text of a small file; `None` if it does not exist.
    ///
    /// # Errors
    /// If the file system fails.
    fn read(&self, name: &str) -> io::Result<Option<String>>;

    /// Replaces a small file atomically and durably: after a crash, it holds either the old or the new text.
    ///
    /// # Errors
    /// If the file system fails.
    fn write(&self, name: &str, text: &str) -> io::Result<()>;

    /// Whether the disk has lost power while the node's tasks still run. Such a node must never reply, so consensus
    /// parks any task that observes this. Always false in production.
    fn is_frozen(&self) -> bool {
        false
    }
}

/// Adapts a [`Disk`] to the link layer's [`Files`].
#[derive(Clone, Debug)]
pub(crate) struct SmallFiles<D>(pub(crate) D);

impl<D: Disk> Files for SmallFiles<D> {
    fn read(&self, name: &str) -> io::Result<Option<String>> {
        self.0.read(name)
    }

    fn write(&self, name: &str, text: &str) -> io::Result<()> {
        self.0.write(name, text)
    }

    fn is_frozen(&self) -> bool {
        self.0.is_frozen()
    }
}

/// Like [`with_files`], for work that needs the databases.
pub(crate) async fn on_disk<W: World, T: Send + 'static>(
    disk: W::Disk,
    work: impl FnOnce(&W::Disk) -> T + Send + 'static,
) -> io::Result<T> {
    with_files::<W::Runtime, _, _>(SmallFiles(disk), move |files| Ok(work(&files.0))).await
}
