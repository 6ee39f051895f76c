//! The integration tests of this package. They are one binary, so that shared code is compiled and linked once.

mod network;
