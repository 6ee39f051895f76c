//! Adapts a [`World`](crate::world::World) to the link layer.

use zipnet_core::checks::Checks;
use zipnet_core::step::Step;
use zipnet_core::types::time::Time;
use zipnet_link::endpoint::Endpoint;
use zipnet_link::event::Event;
use zipnet_link::host::Host;

use crate::event::Observer;
use crate::world::SmallFiles;

/// A world, together with the protocol checks that are enforced in it.
#[derive(Clone)]
pub(crate) struct NodeHost<W, C> {
    pub(crate) world: W,
    pub(crate) checks: C,
}

/// The link-layer endpoint of a node that runs in the world `W`.
pub(crate) type Node<W, C> = Endpoint<NodeHost<W, C>>;

impl<W: Observer, C: Checks> Host for NodeHost<W, C> {
    type Runtime = W::Runtime;
    type Link = W::Link;
    type Files = SmallFiles<W::Disk>;
    type Checks = C;

    const FOLLOWS: bool = W::FOLLOWS;

    fn link(&self) -> &W::Link {
        self.world.link()
    }

    fn files(&self) -> Self::Files {
        SmallFiles(self.world.disk().clone())
    }

    fn checks(&self) -> &C {
        &self.checks
    }

    fn now(&self) -> Time {
        self.world.now()
    }

    fn awake(&self) -> Time {
        self.world.awake()
    }

    fn wall_clock(&self) -> u64 {
        self.world.wall_clock()
    }

    fn entropy(&self) -> [u8; 32] {
        self.world.entropy()
    }

    fn threads(&self) -> usize {
        self.world.threads()
    }

    fn times_deadlines(&self) -> bool {
        self.world.times_deadlines()
    }

    fn observe(&self, event: Event) {
        self.world.observe(event);
    }

    fn follow(&self, step: Step<'_>) {
        self.world.follow(step);
    }
}
