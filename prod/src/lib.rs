//! The programs that operators run.
//!
//! - The three node programs only call [`zipnet_process::process`].
//! - [`tool`]: the program `zipnet`.
//! - [`tdx`]: the program `zipnet-tdx`.
//!
//! The two tools share `error`, the error type of their commands, `files` and `digits`.

mod digits;
mod error;
mod files;
pub mod tdx;
pub mod tool;
