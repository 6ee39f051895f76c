//! The integration tests of this package. They are one binary, so that shared code is compiled and linked once.

mod allow_list;
mod archive;
mod attestation;
mod audit;
mod cluster;
mod collateral;
mod compat;
mod containers;
mod deploy;
mod descriptor;
mod durability;
mod format_versions;
mod gated;
mod guest;
mod hostile;
mod layers;
mod manifests;
mod migration;
mod mistakes;
mod process;
mod publishing;
mod secrets;
mod stored_formats;
mod support;
mod tdx;
mod tool;
