//! Random secrets for nodes and operators, and the identities that they give.

use zipnet_core::crypto::key::{Identity, NodeSecret};
use zipnet_link::config::parse_peer;

use crate::system::Host;

/// A random 256-bit secret as hexadecimal digits, with a newline.
pub fn fresh_secret(host: &Host) -> String {
    format!("{}\n", hex::encode(host.random()))
}

/// The identity of a secret that has 64 hexadecimal digits.
pub fn identity(secret: &str) -> Option<Identity> {
    parse_peer(secret.trim()).map(|bytes| Identity::from_secret(&NodeSecret::from_bytes(bytes.0)))
}
