//! The instance descriptor: the one file that a client or reader needs.
//!
//! It is distributed out of band and is not signed as a whole, so its users compare its [fingerprint](Descriptor::fingerprint).
//! Later statements of its operators travel over links.

mod client_settings;
mod file;
mod history;

use zipnet_core::crypto::digest::{Context, Fields};
use zipnet_core::layout::params::RoundParams;
use zipnet_core::signatures::descriptor::Operators;
use zipnet_core::types::id::{Digest, UniqueId};

pub use self::client_settings::ClientSettings;
pub use self::file::{Unreadable, parse_statement, statement_line, statement_text};
pub use self::history::{HISTORY_BYTES_MAX, history_text, parse_history};
use crate::config::{PeerAddress, parse_peer_address};

/// The file in the state folder that holds each operator's statements in force, one per line.
pub const STATEMENTS_FILE: &str = "statements";

/// What the users of an instance must know about it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Descriptor {
    /// The instance, its operators and their statements.
    pub operators: Operators,
    /// The name of the universe.
    pub universe: String,
    /// The round parameters.
    pub params: RoundParams,
    /// The lowest participant floor of a client or server.
    pub min_participants: u32,
    /// The lowest server floor of any node that has one; `None`: a client's or reader's pins.
    pub min_servers: Option<u32>,
    /// What clients require of the servers' platforms.
    pub attestation: Option<Required>,
    /// Whether nodes serve rounds and history only to listed ids.
    pub is_private: bool,
    /// The base URLs of archives. A private instance has none.
    pub archives: Vec<String>,
    /// What every client uses.
    pub client_settings: ClientSettings,
}

/// The attestation that an instance requires of its servers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Required {
    /// The key that signs release manifests.
    pub release_key: [u8; 32],
    /// Whether boot keys must countersign.
    pub countersignatures: bool,
}

impl Descriptor {
    /// Identifies everything that the operators' signatures do not cover, and the operators' keys. A newer statement does not
    /// change it.
    #[must_use]
    pub fn fingerprint(&self) -> Digest {
        let mut fields = Fields::new(Context::Descriptor);
        fields.bytes(&self.operators.instance().id().0).bytes(&UniqueId::from_text(&self.universe).0);
        fields.params(&self.params).u32(self.min_participants).u32(self.min_servers.unwrap_or(0));
        match self.attestation {
            None => fields.byte(0),
            Some(required) => {
                fields.byte(1 + u8::from(required.countersignatures)).bytes(&required.release_key)
            }
        };
        fields.count(self.archives.len());
        for archive in &self.archives {
            fields.vector(archive.as_bytes());
        }
        fields.u32(self.operators.min_operators()).count(self.operators.statements().len());
        for statement in self.operators.statements() {
            fields.bytes(&statement.operator.0);
        }
        // These have no count, so that a descriptor without them has the same fingerprint in every release.
        for (variable, value) in self.client_settings.iter() {
            fields.vector(variable.as_bytes()).vector(value.as_bytes());
        }
        if self.is_private {
            fields.vector(b"private");
        }
        fields.digest()
    }
}

/// The addresses in the operators' statements. One that cannot be dialled is skipped.
#[must_use]
pub fn address_hints(operators: &Operators) -> Vec<PeerAddress> {
    let all = operators.held().flat_map(|statement| &statement.declares.addresses);
    let parsed = all.filter_map(|(peer, address)| parse_peer_address(&format!("{peer}@{address}")).ok());
    let mut hints: Vec<_> = parsed.collect();
    hints.sort();
    hints.dedup();
    hints
}

#[cfg(test)]
pub(crate) mod tests;
