//! What the world supplies to a node. `prod` and `sim` each implement it once; nothing else differs between them.

use core::fmt;
use std::io;

use openraft_rt::AsyncRuntime;
use zipnet_core::types::time::Time;
pub use zipnet_link::connection::transport::{
    Address, Channel, Connection, Link, LinkError, LinkVersion, Violation,
};
use zipnet_link::host::{Files, with_files};

/// Everything a node needs from outside. Cheap to clone; all clones are the same world of the same node.
pub trait World: Clone + fmt::Debug + Send + Sync + 'static {
    /// Tasks, sleeping and channels.
    type Runtime: AsyncRuntime;
    /// Authenticated connections to other nodes.
    type Link: Link;
    /// Durable files.
    type Disk: Disk;

    /// The network as this node reaches it.
    fn link(&self) -> &Self::Link;
    /// The state folder of this node.
    fn disk(&self) -> &Self::Disk;
    /// Monotonic time; never goes back while the node runs.
    fn now(&self) -> Time;
    /// Seconds since the Unix epoch by a clock that may jump or lie. Nothing is decided by it but whether evidence of what
    /// others run on is of this time.
    fn wall_clock(&self) -> u64;
    /// Fresh secret randomness.
    fn entropy(&self) -> [u8; 32];
    /// The version and commit of this binary, for the table of nodes.
    fn build_name(&self) -> &str {
        ""
    }
    /// Over how many threads heavy work is spread. One wherever everything has to happen in the same order each time.
    fn threads(&self) -> usize {
        1
    }
}

/// A state folder.
pub trait Disk: Clone + Send + Sync + 'static {
    /// What redb writes through.
    type Backend: redb::StorageBackend;

    /// Opens a database file, creating it atomically (temporary file, then rename) if it does not exist.
    ///
    /// # Errors
    /// What the file system says; a second process that holds the folder is an error as well.
    fn open(&self, name: &str) -> io::Result<Self::Backend>;

    /// Whether the file exists.
    ///
    /// # Errors
    /// What the file system says.
    fn exists(&self, name: &str) -> io::Result<bool>;

    /// Moves these files out of the way, in this order and as far as they exist (an archive in production, so that nothing
    /// is lost by mistake). A crash leaves what comes later in its place.
    ///
    /// # Errors
    /// What the file system says.
    fn set_aside(&self, names: &[&str]) -> io::Result<()>;

    /// Moves a file durably and at once. Either name may lie in a subfolder (`folder/file`), which is made if needed;
    /// [`Disk::exists`] takes such names too.
    ///
    /// # Errors
    /// What the file system says.
    fn rename(&self, _from: &str, _to: &str) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// The text of a small file; `None` if it does not exist.
    ///
    /// # Errors
    /// What the file system says.
    fn read(&self, name: &str) -> io::Result<Option<String>>;

    /// Replaces a small file durably and at once: after a crash it holds the old text or the new one.
    ///
    /// # Errors
    /// What the file system says.
    fn write(&self, name: &str, text: &str) -> io::Result<()>;

    /// Whether the storage below was switched off under the node. A frozen node must never answer: consensus parks
    /// the task that sees this. Always false in production.
    fn is_frozen(&self) -> bool {
        false
    }
}

/// A [`Disk`] as the link layer uses it.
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
