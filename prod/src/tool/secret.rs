//! Random secrets for nodes and operators, and the identities that they give.

use zipnet_core::crypto::key::{Identity, NodeSecret};
use zipnet_link::config::parse_peer;

/// A random 256-bit secret as hexadecimal digits, with a newline.
pub(super) fn fresh_secret() -> String {
    format!("{}\n", hex::encode(zipnet_transport::system::random()))
}

/// The identity of a secret that has 64 hexadecimal digits.
pub(super) fn identity(secret: &str) -> Option<Identity> {
    parse_peer(secret.trim()).map(|bytes| Identity::from_secret(&NodeSecret::from_bytes(bytes.0)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fresh_secrets_are_long_and_differ() {
        let (one, other) = (fresh_secret(), fresh_secret());
        assert_ne!(one, other);
        assert_eq!(one.len(), 65);
        assert!(!NodeSecret::is_short(one.trim()));
    }
}
