//! The integration tests of this package. They are one binary, so that shared code is compiled and linked once.

mod consensus;
#[path = "../../link/src/sample/no_link.rs"]
mod no_link;
mod vectors;
