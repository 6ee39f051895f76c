//! The integration tests of this package. They are one binary, so that shared code is compiled and linked once.

mod attestation;
mod audit;
mod deploy;
mod durability;
mod gated;
mod hostile;
mod process;
mod secrets;
mod support;
mod tdx;
mod tool;
