//! A reader's proof that it holds a key which a private instance lists.
//!
//! The reader links under a fresh identity, because nodes refuse a second link with one id. The key can therefore be
//! that of a client or server which is running.

use serde::{Deserialize, Serialize};
use zipnet_core::crypto::digest::{Context, Fields};
use zipnet_core::crypto::key::{Identity, Signature, verify};
use zipnet_core::types::id::{Digest, PeerId};

/// A key's signature of one connection. It is valid on no other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Credential {
    /// The id of the key.
    pub key: PeerId,
    /// Covers the connection's exporter and the reader's identity.
    pub signature: Signature,
}

impl Credential {
    /// Lets `reader` read under this key, on the connection with this exporter.
    #[must_use]
    pub fn sign(key: &Identity, exporter: &[u8; 32], reader: &PeerId) -> Self {
        Self { key: key.peer(), signature: key.sign(&digest(exporter, reader)) }
    }

    /// The key, if it has signed for this connection and this reader.
    #[must_use]
    pub(crate) fn proven_key(&self, exporter: &[u8; 32], reader: &PeerId) -> Option<PeerId> {
        verify(&self.key, &digest(exporter, reader), &self.signature).then_some(self.key)
    }
}

fn digest(exporter: &[u8; 32], reader: &PeerId) -> Digest {
    Fields::new(Context::Credential).bytes(exporter).bytes(&reader.0).digest()
}

#[cfg(test)]
mod tests {
    use zipnet_core::crypto::key::NodeSecret;

    use super::*;
    use crate::sample::peer;

    #[test]
    fn a_credential_proves_one_key_for_one_reader_and_connection() {
        let key = Identity::from_secret(&NodeSecret::from_bytes([7; 32]));
        let credential = Credential::sign(&key, &[1; 32], &peer(1));

        assert_eq!(credential.proven_key(&[1; 32], &peer(1)), Some(key.peer()));
        assert_eq!(credential.proven_key(&[2; 32], &peer(1)), None);
        assert_eq!(credential.proven_key(&[1; 32], &peer(2)), None);
        assert_eq!(Credential { key: peer(3), ..credential }.proven_key(&[1; 32], &peer(1)), None);
    }
}
