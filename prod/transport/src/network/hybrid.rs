//! The key exchange X25519MLKEM768, which keeps recorded traffic secret unless both of its parts are broken.
//!
//! rustls has it only with aws-lc, whose C code would add more than a tenth to the build of the nodes. In the key shares and
//! in the secret, the part of ML-KEM comes first.

use ml_kem::kem::{Decapsulate as _, Encapsulate as _, Kem as _, KeyExport as _, TryKeyInit as _};
use ml_kem::{DecapsulationKey, EncapsulationKey, MlKem768};
use rustls::crypto::ring::kx_group::X25519;
use rustls::crypto::{ActiveKeyExchange, CompletedKeyExchange, SharedSecret, SupportedKxGroup};
use rustls::ffdhe_groups::FfdheGroup;
use rustls::{Error, NamedGroup, PeerMisbehaved, ProtocolVersion};
use zeroize::Zeroizing;

const X25519_SHARE_LEN: usize = 32;
const INVALID_SHARE: Error = Error::PeerMisbehaved(PeerMisbehaved::InvalidKeyShare);

#[derive(Debug)]
pub(super) struct X25519MlKem768;

/// The dialling side, while it waits for the answer.
struct Offered {
    decapsulation_key: DecapsulationKey<MlKem768>,
    x25519: Box<dyn ActiveKeyExchange>,
    share: Vec<u8>,
}

impl SupportedKxGroup for X25519MlKem768 {
    fn start(&self) -> Result<Box<dyn ActiveKeyExchange>, Error> {
        let (decapsulation_key, encapsulation_key) = MlKem768::generate_keypair();
        let x25519 = X25519.start()?;
        let share = [&encapsulation_key.to_bytes(), x25519.pub_key()].concat();
        Ok(Box::new(Offered { decapsulation_key, x25519, share }))
    }

    fn start_and_complete(&self, peer_share: &[u8]) -> Result<CompletedKeyExchange, Error> {
        let (key, x25519_share) = split(peer_share)?;
        let key = EncapsulationKey::<MlKem768>::new_from_slice(key).map_err(|_| INVALID_SHARE)?;
        let (ciphertext, secret) = key.encapsulate();
        let secret = Zeroizing::new(secret);

        let x25519 = X25519.start_and_complete(x25519_share)?;
        Ok(CompletedKeyExchange {
            group: self.name(),
            pub_key: [&ciphertext, x25519.pub_key.as_slice()].concat(),
            secret: combine(&secret, &x25519.secret),
        })
    }

    fn name(&self) -> NamedGroup {
        NamedGroup::X25519MLKEM768
    }

    fn ffdhe_group(&self) -> Option<FfdheGroup<'static>> {
        None
    }

    fn usable_for_version(&self, version: ProtocolVersion) -> bool {
        version == ProtocolVersion::TLSv1_3
    }
}

impl ActiveKeyExchange for Offered {
    fn complete(self: Box<Self>, peer_share: &[u8]) -> Result<SharedSecret, Error> {
        let (ciphertext, x25519_share) = split(peer_share)?;
        let secret = self.decapsulation_key.decapsulate_slice(ciphertext).map_err(|_| INVALID_SHARE)?;
        let secret = Zeroizing::new(secret);
        Ok(combine(&secret, &self.x25519.complete(x25519_share)?))
    }

    /// A peer without ML-KEM can choose X25519 alone, without a further round trip.
    fn hybrid_component(&self) -> Option<(NamedGroup, &[u8])> {
        Some((NamedGroup::X25519, self.x25519.pub_key()))
    }

    fn complete_hybrid_component(self: Box<Self>, peer_share: &[u8]) -> Result<SharedSecret, Error> {
        self.x25519.complete(peer_share)
    }

    fn pub_key(&self) -> &[u8] {
        &self.share
    }

    fn group(&self) -> NamedGroup {
        NamedGroup::X25519MLKEM768
    }

    fn ffdhe_group(&self) -> Option<FfdheGroup<'static>> {
        None
    }
}

/// The parts of a share, for ML-KEM and for X25519.
fn split(share: &[u8]) -> Result<(&[u8], &[u8]), Error> {
    let (ml_kem, x25519) = share.split_last_chunk::<X25519_SHARE_LEN>().ok_or(INVALID_SHARE)?;
    Ok((ml_kem, x25519))
}

fn combine(ml_kem: &[u8], x25519: &SharedSecret) -> SharedSecret {
    [ml_kem, x25519.secret_bytes()].concat().into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_sides_get_the_same_secret_from_shares_of_the_standard_lengths() {
        let offered = X25519MlKem768.start().unwrap();
        let answer = X25519MlKem768.start_and_complete(offered.pub_key()).unwrap();
        assert_eq!((offered.pub_key().len(), answer.pub_key.len()), (1_216, 1_120));

        let secret = offered.complete(&answer.pub_key).unwrap();
        assert_eq!(secret.secret_bytes(), answer.secret.secret_bytes());
        assert_eq!(secret.secret_bytes().len(), 64);
    }

    #[test]
    fn a_malformed_share_is_an_error() {
        for share in [vec![], vec![1; 32], vec![1; 1_215], vec![1; 1_217], vec![0xff; 1_216], vec![0; 1_120]]
        {
            assert!(X25519MlKem768.start_and_complete(&share).is_err(), "{}", share.len());
            assert!(X25519MlKem768.start().unwrap().complete(&share).is_err(), "{}", share.len());
        }
    }
}
