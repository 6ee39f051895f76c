//! The nodes that operators run, and the tools they run them with.
//!
//! - [`process`]: a node from its flags to its exit code. It is re-exported from [`zipnet_process`], with the modules around it.
//! - [`tool`]: the command `zipnet`.
//! - [`attestation`]: the command `zipnet-tdx`.

pub mod attestation;
mod files;
pub mod tool;

pub use zipnet_process::{about, admin, flags, journal, observation, process, refusals, settings, usage};
use zipnet_process::{audit_log, lines};
