//! The integration tests of this package. They are one binary, so that shared code is compiled and linked once.

mod bad;
mod effect;
mod files;
mod mutation;
mod recommended;
