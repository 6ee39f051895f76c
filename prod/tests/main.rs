//! The integration tests of this package. They are one binary, so that shared code is compiled and linked once.

mod attestation;
mod deploy;
mod format_versions;
mod hostile;
mod migration;
mod process;
mod replacement;
mod secrets;
mod stored_formats;
mod support;
mod tdx;
mod tool;
