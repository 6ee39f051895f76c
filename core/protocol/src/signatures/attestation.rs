//! The platform-independent part of remote attestation: the evidence that a process presents, its binding to one
//! connection, and the verifier's interface.
//!
//! A process generates a [`BootKey`] and has the platform include it in a quote's [`report_data`]. The key then signs
//! each connection, so that [`Evidence`] cannot be replayed on another. A [`Gate`] decides which quotes are acceptable.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use ed25519_dalek::{Signer, SigningKey};
use sha2::{Digest as _, Sha512};

use crate::crypto::digest::{Context, Fields};
use crate::crypto::key::{Signature, verify};
use crate::signatures::countersign::Kind;
use crate::types::id::{Digest, PeerId, Role, UniqueId};
use crate::wire::message::{Boot, Bundle};

/// The size limit of a quote. Real quotes have about 5 KB.
pub const QUOTE_BYTES_MAX: usize = 32 << 10;

/// The size of the boot key and its signature, which precede the quote.
const HEAD: usize = 32 + 64;

/// The size limit of encoded [`Evidence`].
pub const EVIDENCE_BYTES_MAX: usize = HEAD + QUOTE_BYTES_MAX;

/// The value that a process's quote must carry: `SHA-512("zipnet v1 report data" ‖ instance ‖ peer ‖ boot key)`.
///
/// The boot key is generated inside the trust domain and never leaves it. Without it, an attacker who has the node's
/// secret could reuse the quote on any machine.
#[must_use]
pub fn report_data(instance: &UniqueId, peer: &PeerId, boot_key: &[u8; 32]) -> [u8; 64] {
    let mut hasher = Sha512::new();
    hasher.update(Context::ReportData.text());
    hasher.update(instance.0);
    hasher.update(peer.0);
    hasher.update(boot_key);
    hasher.finalize().into()
}

/// The end of a connection that presents evidence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Prover<'a> {
    /// The connection's exported keying material, which only its two ends know.
    pub exporter: &'a [u8; 32],
    /// The role that the prover claims.
    pub role: Role,
    /// The prover's identity.
    pub peer: &'a PeerId,
    /// The identity of the other end.
    pub verifier: &'a PeerId,
}

impl Prover<'_> {
    /// The digest that the prover's boot key signs. Both ends share the exporter, so the digest also covers the role
    /// and the direction, which prevents reflection.
    #[must_use]
    pub fn digest(&self) -> Digest {
        let mut fields = Fields::new(Context::BootLink);
        fields.bytes(self.exporter).byte(self.role.code()).bytes(&self.peer.0).bytes(&self.verifier.0);
        fields.digest()
    }
}

/// A per-process ed25519 key that exists only in memory.
#[derive(Clone)]
pub struct BootKey(SigningKey);

impl BootKey {
    /// Creates the key from 32 secret random bytes.
    #[must_use]
    pub fn from_seed(seed: &[u8; 32]) -> Self {
        Self(SigningKey::from_bytes(seed))
    }

    /// The public key.
    #[must_use]
    pub fn public(&self) -> [u8; 32] {
        self.0.verifying_key().to_bytes()
    }

    /// Signs the round key of a bundle that is being built.
    #[must_use]
    pub fn vouch(&self, bundle: &Bundle) -> Boot {
        let signature = Signature(self.0.sign(&bundle.boot_digest().0).to_bytes());
        Boot { key: self.public(), signature }
    }

    /// Countersigns, as `server`, the value with the digest `covered`.
    #[must_use]
    pub fn countersign(&self, kind: Kind, server: &PeerId, covered: &Digest) -> Signature {
        Signature(self.0.sign(&kind.digest(server, covered).0).to_bytes())
    }

    /// Builds the evidence for one connection. `quote` is empty if the platform has not produced one yet.
    #[must_use]
    pub fn evidence(&self, connection: &Prover<'_>, quote: &[u8]) -> Evidence {
        let signature = Signature(self.0.sign(&connection.digest().0).to_bytes());
        Evidence { boot_key: self.public(), signature, quote: quote.to_vec() }
    }
}

impl fmt::Debug for BootKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("BootKey(..)")
    }
}

/// The attestation evidence that one end of a connection presents to the other.
#[derive(Clone, PartialEq, Eq)]
pub struct Evidence {
    /// The process's public boot key.
    pub boot_key: [u8; 32],
    /// The boot key's signature over [`Prover::digest`].
    pub signature: Signature,
    /// A quote whose [`report_data`] names the boot key. It has at most [`QUOTE_BYTES_MAX`] bytes, and is empty until
    /// the platform has produced one.
    pub quote: Vec<u8>,
}

impl Evidence {
    /// Concatenates the boot key, the signature and the quote.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        [&self.boot_key[..], &self.signature.0, &self.quote].concat()
    }

    /// Parses the output of [`Self::encode`]. `None` if the bytes are too short or too long.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let (boot_key, rest) = bytes.split_first_chunk()?;
        let (signature, quote) = rest.split_first_chunk()?;
        let fits = quote.len() <= QUOTE_BYTES_MAX;
        fits.then(|| Self { boot_key: *boot_key, signature: Signature(*signature), quote: quote.to_vec() })
    }

    /// Whether the boot key has signed this connection. The quote is not verified here.
    #[must_use]
    pub fn is_of(&self, connection: &Prover<'_>) -> bool {
        verify(&PeerId(self.boot_key), &connection.digest(), &self.signature)
    }
}

impl fmt::Debug for Evidence {
    /// Omits the quote, because it identifies the machine.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Evidence(a quote of {} bytes)", self.quote.len())
    }
}

/// Verifies quotes against one release manifest and one set of collateral. A gate is immutable: when either changes,
/// the node replaces the gate.
pub trait Gate: fmt::Debug + Send + Sync {
    /// Verifies a quote for the process with this [`report_data`]. It takes about a millisecond of CPU time, so callers
    /// keep it off latency-sensitive paths.
    ///
    /// # Errors
    /// The first reason why the quote is unacceptable.
    fn judge(&self, quote: &[u8], report_data: &[u8; 64], clock: Clock) -> Result<Clearance, Rejection>;

    /// The versions of the manifest and collateral that this gate uses.
    fn edition(&self) -> Edition;
}

/// The time at which a quote is verified, in seconds since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Clock {
    /// The local clock, which the host controls.
    pub now: u64,
    /// The latest signed date that this node has seen. An earlier `now` is rejected, which limits clock rollback.
    pub floor: u64,
}

/// The versions of a [`Gate`]'s manifest and collateral. Nodes remember them to detect a rollback.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Edition {
    /// The latest signed date in either, in seconds since 1970.
    pub newest: u64,
    /// The manifest's number under a name for its signing key, and each collateral date under a name for its platform
    /// type. Names contain no spaces. The number under a name must never decrease.
    pub numbers: BTreeMap<String, u64>,
}

/// The result of verifying an acceptable quote.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Clearance {
    /// The label of the release that the process runs.
    pub release: String,
    /// The platform's TCB status, as Intel names it.
    pub status: String,
    /// The first second at which the quote is no longer acceptable, counted from 1970.
    pub until: u64,
    /// The rejection that applies from `until` on.
    pub then: Rejection,
    /// The rejection that Intel's early collateral, which is published but not yet in force, would cause.
    pub early: Option<Rejection>,
}

/// Why evidence was rejected. The texts are safe to display: short, without control characters, and without the quote.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rejection {
    /// The reason's name. `docs/reference/attestation.md` lists all of them.
    pub reason: &'static str,
    /// What the verifier found.
    pub have: String,
    /// What the verifier requires.
    pub need: String,
    /// How an operator can fix it.
    pub remedy: &'static str,
}

impl Rejection {
    /// Redacts `have` for a rejected client, because it could identify the client's machine.
    #[must_use]
    pub fn of_client(self) -> Self {
        Self { have: String::from("what is not told of clients"), ..self }
    }
}

impl fmt::Display for Rejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { reason, have, need, remedy } = self;
        write!(f, "{reason}: have {have}; need {need}; remedy: {remedy}")
    }
}

#[cfg(test)]
mod tests {
    use alloc::{format, vec};

    use super::*;

    /// Computed with Python's `hashlib`, from the formula of [`report_data`].
    const KNOWN: &str = "442d3059b7ce30511ccdc96aff79a8ad3d4c01ac06963f41937a6799ec765fca7daeb7c1fd7210bff3854e595a1be8e03f21d70043205af94efb75ae99e2efff";

    const PROVER: Prover<'_> =
        Prover { exporter: &[7; 32], role: Role::Server, peer: &PeerId([2; 32]), verifier: &PeerId([1; 32]) };

    #[test]
    fn report_data_is_what_the_page_says() {
        let (instance, peer, boot) = (UniqueId([1; 32]), PeerId([2; 32]), [3; 32]);
        let digits = |data: [u8; 64]| data.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
        assert_eq!(digits(report_data(&instance, &peer, &boot)), KNOWN);
        for other in [
            report_data(&UniqueId([9; 32]), &peer, &boot),
            report_data(&instance, &PeerId([9; 32]), &boot),
            report_data(&instance, &peer, &[9; 32]),
        ] {
            assert_ne!(digits(other), KNOWN);
        }
    }

    #[test]
    fn evidence_is_of_one_connection_one_role_and_one_direction() {
        let evidence = BootKey::from_seed(&[3; 32]).evidence(&PROVER, &[]);
        assert!(evidence.is_of(&PROVER));
        for other in [
            Prover { exporter: &[8; 32], ..PROVER },
            Prover { role: Role::Aggregator, ..PROVER },
            Prover { peer: &PeerId([9; 32]), ..PROVER },
            Prover { verifier: &PeerId([9; 32]), ..PROVER },
            Prover { peer: PROVER.verifier, verifier: PROVER.peer, ..PROVER },
        ] {
            assert!(!evidence.is_of(&other), "{other:?}");
        }
        let another = BootKey::from_seed(&[4; 32]).public();
        assert!(!Evidence { boot_key: another, ..evidence }.is_of(&PROVER));
    }

    #[test]
    fn evidence_survives_the_wire_and_has_a_longest_quote() {
        let key = BootKey::from_seed(&[3; 32]);
        for len in [0, 1, QUOTE_BYTES_MAX] {
            let evidence = key.evidence(&PROVER, &vec![0xa5; len]);
            let bytes = evidence.encode();
            assert!(bytes.len() <= EVIDENCE_BYTES_MAX);
            assert_eq!(Evidence::decode(&bytes), Some(evidence));
        }
        let bytes = key.evidence(&PROVER, &vec![0xa5; QUOTE_BYTES_MAX + 1]).encode();
        assert_eq!(Evidence::decode(&bytes), None);
        for len in 0..HEAD {
            assert_eq!(Evidence::decode(&bytes[..len]), None, "{len}");
        }
    }
}
