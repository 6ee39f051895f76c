//! The programs that operators run.
//!
//! - [`process`]: the three node programs. It is re-exported from [`zipnet_process`], with the modules around it.
//! - [`tool`]: the program `zipnet`.
//! - [`tdx`]: the program `zipnet-tdx`.
//!
//! The two tools share `error`, the error type of their commands, `files` and `digits`.

mod digits;
mod error;
mod files;
pub mod tdx;
pub mod tool;

#[doc(hidden)]
pub use tdx as attestation;
pub use zipnet_process::{about, admin, flags, journal, observation, process, refusals, settings, usage};
use zipnet_process::{audit_log, core_dumps, lines, terminal};
