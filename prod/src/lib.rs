//! The programs that operators run.
//!
//! - The three node programs only call [`zipnet_process::process`].
//! - [`tool`]: the program `zipnet`.
//! - [`tdx`]: the program `zipnet-tdx`.
//!
//! The two tools share `files`, and the error type of [`zipnet_operator`].

mod files;
pub mod tdx;
pub mod tool;

use zipnet_operator::error::CliError;

/// Prints an error, and returns its exit code, or else `default`.
fn report(error: &CliError, default: u8) -> u8 {
    zipnet_process::terminal::to_stderr(&format!("error: {error}"));
    error.code_or(default)
}
