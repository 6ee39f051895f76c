//! The production implementation of a node's environment: its transport, disk, clock and event sink.

use core::fmt;
use core::future::Future;
use core::pin::Pin;
use std::sync::Arc;

use zipnet_core::checks::Strict;
use zipnet_core::types::time::Time;
use zipnet_link::config::Config;
use zipnet_link::control::{Controls, Exit};
use zipnet_link::event::Event;
use zipnet_node::event::Observer;
use zipnet_node::node;
use zipnet_node::world::{Disk, World};
use zipnet_transport::clock::Clock;
use zipnet_transport::network::QuicLink;
use zipnet_transport::runtime::Runtime;
use zipnet_transport::system::{self, random};

use crate::disk::Folder;

/// Receives every event of the node, in order. Must not block.
pub type Sink = Arc<dyn Fn(Event) + Send + Sync>;

/// The environment of one process, which clones share. `D` is a [`Folder`] in production; tests substitute their own
/// disk.
pub struct RealWorld<D = Folder> {
    link: QuicLink,
    disk: D,
    clock: Clock,
    sink: Sink,
    build_name: Arc<str>,
}

impl<D: Disk> RealWorld<D> {
    /// Creates the environment. Its monotonic clocks start at zero.
    #[must_use]
    pub fn new(link: QuicLink, disk: D, sink: Sink) -> Self {
        Self { link, disk, clock: Clock::start(), sink, build_name: env!("CARGO_PKG_VERSION").into() }
    }

    /// Sets [`World::build_name`], which is the version alone by default.
    #[must_use]
    pub fn with_build_name(self, name: &str) -> Self {
        Self { build_name: name.into(), ..self }
    }
}

impl<D: Clone> Clone for RealWorld<D> {
    fn clone(&self) -> Self {
        Self {
            link: self.link.clone(),
            disk: self.disk.clone(),
            clock: self.clock,
            sink: Arc::clone(&self.sink),
            build_name: Arc::clone(&self.build_name),
        }
    }
}

impl<D> fmt::Debug for RealWorld<D> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RealWorld").field("link", &self.link).finish_non_exhaustive()
    }
}

/// Runs a node in this world, with every rule enforced, until it is stopped, refused or broken.
///
/// This is [`zipnet_node::node::run`], instantiated once here. Each crate that calls the generic function compiles
/// consensus and the database again, which takes minutes.
pub fn run(
    world: RealWorld,
    config: Config,
    controls: Controls,
) -> Pin<Box<dyn Future<Output = Exit> + Send>> {
    Box::pin(node::run(world, Strict, config, controls))
}

impl<D: Disk> World for RealWorld<D> {
    type Runtime = Runtime;
    type Link = QuicLink;
    type Disk = D;

    fn link(&self) -> &QuicLink {
        &self.link
    }

    fn disk(&self) -> &D {
        &self.disk
    }

    fn now(&self) -> Time {
        self.clock.now()
    }

    fn awake(&self) -> Time {
        self.clock.awake()
    }

    fn wall_clock(&self) -> u64 {
        system::wall_clock()
    }

    fn entropy(&self) -> [u8; 32] {
        random()
    }

    fn build_name(&self) -> &str {
        &self.build_name
    }

    fn threads(&self) -> usize {
        system::threads()
    }
}

impl<D: Disk> Observer for RealWorld<D> {
    fn observe(&self, event: Event) {
        (self.sink)(event);
    }
}
