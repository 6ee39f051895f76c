//! The integration tests of this package. They are one binary, so that shared code is compiled and linked once.

mod fixture;
mod golden;
mod primitives;
mod roles;
mod rounds;
mod vectors;
