//! What the link layer needs from its process: a runtime, a transport, clocks, entropy and a few small files.

use std::io;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use openraft_rt::AsyncRuntime;
use zipnet_core::checks::Checks;
use zipnet_core::step::Step;
use zipnet_core::types::time::Time;

use crate::connection::transport::Link;
use crate::event::Event;

/// The machine counts as suspended if [`Host::now`] gains this much on [`Host::awake`] between two inputs.
pub(crate) const SUSPENSION_MIN: Duration = Duration::from_secs(1);
/// It also counts as suspended if a wake-up is later than this by any clock, which load does not explain.
pub const LATENESS_MAX: Duration = Duration::from_secs(10);

/// The environment of one node. Clones are cheap and share their state.
pub trait Host: Clone + Send + Sync + 'static {
    /// Tasks and timers.
    type Runtime: AsyncRuntime;
    /// Authenticated connections to other nodes.
    type Link: Link;
    /// Small files that survive a restart.
    type Files: Files;
    /// The rules that are enforced: all of them, except in the simulator.
    type Checks: Checks;

    /// Whether [`Host::follow`] receives the machine's inputs, which have to be copied for that.
    const FOLLOWS: bool = false;

    /// This node's transport.
    fn link(&self) -> &Self::Link;
    /// This node's files.
    fn files(&self) -> Self::Files;
    /// This node's rules.
    fn checks(&self) -> &Self::Checks;
    /// Monotonic time, which includes the time for which the machine was suspended.
    fn now(&self) -> Time;
    /// Monotonic time that stops during a suspension, as the runtime's timers do. It may have another origin.
    fn awake(&self) -> Time {
        self.now()
    }
    /// Seconds since the Unix epoch, by a clock that may jump or be wrong.
    fn wall_clock(&self) -> u64;
    /// Fresh secret randomness.
    fn entropy(&self) -> [u8; 32];
    /// How many threads share heavy work.
    fn threads(&self) -> usize {
        1
    }
    /// Whether a client sets a timer for its messages' deadlines. If not, the host has to wake it then, with any request.
    /// A simulation does that where the order of its tasks must not depend on who writes.
    fn times_deadlines(&self) -> bool {
        true
    }
    /// Receives every event, in order. Must not block.
    fn observe(&self, event: Event);
    /// Receives every step of the role's state machine.
    fn follow(&self, _: Step<'_>) {}
}

/// A connection of this host.
pub type Conn<H> = <<H as Host>::Link as Link>::Connection;

/// Small text files in a state folder.
pub trait Files: Clone + Send + Sync + 'static {
    /// The text of a file, or `None` if it does not exist.
    ///
    /// # Errors
    /// If the file system reports an error.
    fn read(&self, name: &str) -> io::Result<Option<String>>;

    /// Replaces a file atomically and durably.
    ///
    /// # Errors
    /// If the file system reports an error.
    fn write(&self, name: &str, text: &str) -> io::Result<()>;

    /// Whether what is written survives a restart.
    fn is_persistent(&self) -> bool {
        true
    }

    /// Whether the simulator has cut the disk's power. A node must not act on any result after that.
    fn is_frozen(&self) -> bool {
        false
    }
}

/// `None` is a node without a state folder. It finds no files and discards what it writes.
impl<F: Files> Files for Option<F> {
    fn read(&self, name: &str) -> io::Result<Option<String>> {
        self.as_ref().map_or(Ok(None), |files| files.read(name))
    }

    fn write(&self, name: &str, text: &str) -> io::Result<()> {
        self.as_ref().map_or(Ok(()), |files| files.write(name, text))
    }

    fn is_persistent(&self) -> bool {
        self.is_some()
    }
}

/// Runs blocking work off the event loop. Never returns if the disk is frozen.
///
/// # Errors
/// If the work fails, panics or is cancelled.
pub async fn with_files<R: AsyncRuntime, F: Files, T: Send + 'static>(
    files: F,
    work: impl FnOnce(&F) -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    let frozen = files.clone();
    let done = R::spawn_blocking(move || work(&files)).await;
    if frozen.is_frozen() {
        core::future::pending::<()>().await;
    }
    done.flatten()
}

/// Locks a mutex that tasks of one node share.
///
/// # Panics
/// If it is poisoned. The first panic has already ended the node.
pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("another thread panicked while it held the lock")
}

/// Whether a write has failed for lack of space on the disk, or in the user's quota.
#[must_use]
pub fn is_disk_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}
