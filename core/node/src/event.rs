//! The [`Observer`] trait, through which production and the simulator receive a node's events.

use zipnet_core::step::Step;
use zipnet_link::event::Event;

use crate::world::World;

/// A [`World`] that also receives the node's events.
pub trait Observer: World {
    /// Receives each event, in order. Must not block.
    fn observe(&self, event: Event);

    /// Whether [`Observer::follow`] receives the state machine's inputs, which costs a copy of each.
    const FOLLOWS: bool = false;

    /// Receives each operation on the node's state machine.
    fn follow(&self, _: Step<'_>) {}

    /// See [`zipnet_link::host::Host::times_deadlines`].
    fn times_deadlines(&self) -> bool {
        true
    }
}
