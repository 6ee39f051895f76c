//! Reads, compares and describes descriptors and statements. `commands` has `zipnet descriptor`.

pub mod adoption;
pub mod changes;
pub mod client_settings;
pub(crate) mod commands;
pub(crate) mod comparison;
pub mod settings;
pub mod statements;
pub mod summary;

use std::path::Path;

use zipnet_core::signatures::descriptor::Operators;
use zipnet_core::types::id::Digest;
use zipnet_facts::pasted;
use zipnet_link::config::descriptor::{Descriptor, Unreadable};
use zipnet_link::config::parse_peer;

use crate::error::{CliError, Context as _, bail};
pub use crate::file_names::DESCRIPTOR as FILE;
use crate::system::Host;

/// The flag `--fingerprint`.
#[derive(Debug, clap::Args)]
pub struct Fingerprint {
    /// The expected fingerprint, from an operator whom you trust, over another channel.
    #[arg(long = "fingerprint", value_name = "DIGITS", id = "fingerprint", value_parser = fingerprint)]
    pub expected: Option<Digest>,
}

fn fingerprint(text: &str) -> Result<Digest, &'static str> {
    let bytes = parse_peer(&pasted::digits(text));
    bytes
        .map(|bytes| Digest(bytes.0))
        .ok_or("expected all 64 hexadecimal digits, and no quotes or punctuation")
}

/// Reads a descriptor, a statement or a history, and prints its warnings.
pub fn read<T>(host: &Host, path: &Path, parse: fn(&str) -> Result<T, Unreadable>) -> Result<T, CliError> {
    let text = host.text(path).path_context("failed to read", path)?;
    for warning in Descriptor::warnings(&text) {
        host.to_stderr(&format!("warning: {}: {warning}", path.display()));
    }
    if text.lines().any(|line| line.trim() == "[descriptor]") {
        bail!(
            "{} is the operators' description.\nMembers and readers need the file {FILE} from them.",
            path.display()
        );
    }
    parse(&text).path_context("failed to read", path)
}

/// The operators of a descriptor that pins enough servers.
pub fn operators(host: &Host, path: &Path) -> Result<Operators, CliError> {
    let descriptor = read(host, path, Descriptor::parse)?;
    summary::unusable(&descriptor).map_or_else(|| Ok(descriptor.operators), |reason| Err(reason.into()))
}
