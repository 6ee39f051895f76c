//! An in-memory world on tokio for the consensus tests. Its disk loses unsynced writes in a crash, and it has no links.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use openraft_rt_tokio::TokioRuntime;
use zipnet_core::types::time::Time;
use zipnet_node::world::World;

use crate::memory::Folder;
use crate::no_link::NoLink;

/// A world with an empty disk.
#[derive(Clone, Debug, Default)]
pub(crate) struct Memory {
    pub(crate) disk: Folder,
    link: NoLink,
    drawn: Arc<AtomicU64>,
}

impl World for Memory {
    type Runtime = TokioRuntime;
    type Link = NoLink;
    type Disk = Folder;

    fn link(&self) -> &NoLink {
        &self.link
    }

    fn disk(&self) -> &Folder {
        &self.disk
    }

    fn now(&self) -> Time {
        Time(0)
    }

    fn wall_clock(&self) -> u64 {
        0
    }

    fn entropy(&self) -> [u8; 32] {
        let count = self.drawn.fetch_add(1, Ordering::Relaxed).to_le_bytes();
        std::array::from_fn(|at| count[at % 8])
    }
}
