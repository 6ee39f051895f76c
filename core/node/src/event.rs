//! What happens in a node, and the interface that observes it.

use zipnet_core::step::Step;
pub use zipnet_link::event::*;

use crate::world::World;

/// Observes what happens in a node, beside the world that it lives in.
pub trait Observer: World {
    /// Something worth telling happened; called in the order in which it happened. Must not block.
    fn observe(&self, event: Event);

    /// Whether [`Observer::follow`] is shown inputs, which are copied for that.
    const FOLLOWS: bool = false;

    /// Something was done with the node's machine.
    fn follow(&self, _: Step<'_>) {}
}
