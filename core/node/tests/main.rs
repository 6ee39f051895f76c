//! The integration tests of this package. They are one binary, so that shared code is compiled and linked once.

mod consensus;
#[path = "../src/memory.rs"]
mod memory;
#[path = "../../link/src/sample/no_link.rs"]
mod no_link;
mod vectors;

// For `memory`, which imports from `crate::world`.
use zipnet_node::world;
