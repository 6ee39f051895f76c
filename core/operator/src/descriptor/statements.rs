//! An operator's key, and what its next statement changes.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::path::{Path, PathBuf};

use zipnet_core::crypto::key::Identity;
use zipnet_core::signatures::descriptor::Declaration;

use crate::error::{CliError, Context as _};
use crate::secret::identity;
use crate::system::Host;

/// An operator's offline key.
#[derive(Debug)]
pub struct Key {
    /// What it signs with.
    pub identity: Identity,
    /// Its file, beside which its last statement and its history are kept.
    pub path: PathBuf,
}

/// Where the last statement that a key has signed is kept.
pub fn last_statement_path(key: &Path) -> PathBuf {
    key.with_added_extension("last")
}

/// Reads an operator's key from its file.
pub fn read_key(host: &Host, path: &Path) -> Result<Identity, CliError> {
    let text = host.text(path).path_context("failed to read", path)?;
    identity(&text).ok_or_else(|| {
        format!("{} is not an operator key, or is damaged: expected 64 hexadecimal digits", path.display())
            .into()
    })
}

/// One line for each entry that is removed or added.
pub fn changes(old: &Declaration, new: &Declaration) -> Vec<String> {
    let old = entries(old);
    let new = entries(new);
    let only_in = |one: &BTreeMap<String, String>, other: &BTreeMap<String, String>, sign: char| {
        let differing = one.iter().filter(|(exact, _)| !other.contains_key(*exact));
        differing.map(|(_, shown)| format!("{sign} {shown}")).collect::<Vec<_>>()
    };
    let lines = [only_in(&old, &new, '-'), only_in(&new, &old, '+')].concat();
    if lines.is_empty() { vec!["only the sequence number has changed".to_owned()] } else { lines }
}

/// The entries of a declaration with full ids, each with its abbreviated form.
fn entries(declares: &Declaration) -> BTreeMap<String, String> {
    let entry = |kind: &str, id: &dyn Display, detail: &str| {
        (format!("{kind} {id} {detail}"), format!("{kind} {:.10} {detail}", id.to_string()))
    };
    let address = |peer| declares.addresses.get(peer).map_or("", String::as_str);
    let servers = declares.servers.iter().map(|server| entry("server", server, address(server)));
    let hints = declares.addresses.iter().filter(|(peer, _)| !declares.servers.contains(peer));
    let logs = declares.ended_logs.iter().map(|(log, (round, record))| {
        entry("ended log", log, &format!("at {round}, record {}", record.short()))
    });
    servers.chain(hints.map(|(peer, address)| entry("hint", peer, address))).chain(logs).collect()
}
