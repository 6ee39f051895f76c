//! Attestation as far as the protocol is concerned: what a process shows of the platform that it runs on, how that is tied
//! to one connection, and what is asked of whoever judges it.
//!
//! A process draws a [`BootKey`] and has the platform put [`report_data`] into a quote: the quote then speaks for whoever
//! has that key. On each connection the key signs the connection itself, so that [`Evidence`] is worth nothing elsewhere.
//! Which quotes are good is for a [`Gate`] to say.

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

/// The longest quote that is looked at. Real ones have about 5 KB.
pub const QUOTE_BYTES_MAX: usize = 32 << 10;

/// What stands before the quote: the boot key and its signature.
const HEAD: usize = 32 + 64;

/// The longest evidence.
pub const EVIDENCE_BYTES_MAX: usize = HEAD + QUOTE_BYTES_MAX;

/// What a quote has to say of the process that it speaks for: `SHA-512("zipnet v1 report data" ‖ instance ‖ peer ‖ boot key)`.
///
/// The boot key is born in the trust domain and never leaves it. Without it in here, a quote would speak for whoever holds
/// the node's secret, on any machine.
#[must_use]
pub fn report_data(instance: &UniqueId, peer: &PeerId, boot_key: &[u8; 32]) -> [u8; 64] {
    let mut hasher = Sha512::new();
    hasher.update(Context::ReportData.text());
    hasher.update(instance.0);
    hasher.update(peer.0);
    hasher.update(boot_key);
    hasher.finalize().into()
}

/// One end of a connection, as the other end sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Prover<'a> {
    /// The secret that both ends of this connection know, and nobody else.
    pub exporter: &'a [u8; 32],
    /// What it claims to be.
    pub role: Role,
    /// Who it is.
    pub peer: &'a PeerId,
    /// To whom it speaks.
    pub verifier: &'a PeerId,
}

impl Prover<'_> {
    /// What its boot key signs. The exporter alone would do for both ends, so that one could show the other its own
    /// signature.
    #[must_use]
    pub fn digest(&self) -> Digest {
        let mut fields = Fields::new(Context::BootLink);
        fields.bytes(self.exporter).byte(self.role.code()).bytes(&self.peer.0).bytes(&self.verifier.0);
        fields.digest()
    }
}

/// An ed25519 key that is born with a process, is never written, and ends with it.
#[derive(Clone)]
pub struct BootKey(SigningKey);

impl BootKey {
    /// From 32 random bytes.
    #[must_use]
    pub fn from_seed(seed: &[u8; 32]) -> Self {
        Self(SigningKey::from_bytes(seed))
    }

    /// The public half.
    #[must_use]
    pub fn public(&self) -> [u8; 32] {
        self.0.verifying_key().to_bytes()
    }

    /// Its word for the round key of a bundle that is being made.
    #[must_use]
    pub fn vouch(&self, bundle: &Bundle) -> Boot {
        let signature = Signature(self.0.sign(&bundle.boot_digest().0).to_bytes());
        Boot { key: self.public(), signature }
    }

    /// Its countersignature, as `server`, of the value with the digest `covered`.
    #[must_use]
    pub fn countersign(&self, kind: Kind, server: &PeerId, covered: &Digest) -> Signature {
        Signature(self.0.sign(&kind.digest(server, covered).0).to_bytes())
    }

    /// Evidence for one connection. Without a quote it says that there is none yet.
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

/// What one end of a connection shows the other one of its platform.
#[derive(Clone, PartialEq, Eq)]
pub struct Evidence {
    /// The boot key of the process.
    pub boot_key: [u8; 32],
    /// By the boot key, over [`Prover::digest`].
    pub signature: Signature,
    /// Names the boot key in its [`report_data`]. Empty: the platform has not made one yet. At most [`QUOTE_BYTES_MAX`].
    pub quote: Vec<u8>,
}

impl Evidence {
    /// Boot key, signature and quote, one behind the other.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        [&self.boot_key[..], &self.signature.0, &self.quote].concat()
    }

    /// Reads what [`Self::encode`] writes. `None`: too short, or too long.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let (boot_key, rest) = bytes.split_first_chunk()?;
        let (signature, quote) = rest.split_first_chunk()?;
        let fits = quote.len() <= QUOTE_BYTES_MAX;
        fits.then(|| Self { boot_key: *boot_key, signature: Signature(*signature), quote: quote.to_vec() })
    }

    /// Whether the boot key has signed this connection.
    #[must_use]
    pub fn is_of(&self, connection: &Prover<'_>) -> bool {
        verify(&PeerId(self.boot_key), &connection.digest(), &self.signature)
    }
}

impl fmt::Debug for Evidence {
    /// Without the quote: it names the machine.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Evidence(a quote of {} bytes)", self.quote.len())
    }
}

/// Says which quotes are good, by one release manifest and the collateral at hand. It does not change: when one of the two
/// does, another gate takes its place.
pub trait Gate: fmt::Debug + Send + Sync {
    /// Whether a quote admits the process with these [`report_data`]. Takes about a millisecond of a processor, so it is not
    /// asked where others wait.
    ///
    /// # Errors
    /// If not, with the first reason.
    fn judge(&self, quote: &[u8], report_data: &[u8; 64], clock: Clock) -> Result<Clearance, Rejection>;

    /// What it judges by.
    fn edition(&self) -> Edition;
}

/// What time it is, in seconds since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Clock {
    /// By the clock of this machine, which its host may set as it likes.
    pub now: u64,
    /// The newest date that this node has ever seen signed. No time before it is believed.
    pub floor: u64,
}

/// How new the things are that a [`Gate`] judges by.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Edition {
    /// The newest date that is signed in them, in seconds since 1970.
    pub newest: u64,
    /// The number of the manifest by the key that signed it, and the date of the collateral by kind of platform. Names are
    /// words without spaces. No number is ever followed by a lower one.
    pub numbers: BTreeMap<String, u64>,
}

/// What a quote that was admitted says of its process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Clearance {
    /// The label of the release that it runs.
    pub release: String,
    /// The state of its platform, in Intel's words.
    pub status: String,
    /// The first second in which it is not admitted any more, since 1970.
    pub until: u64,
    /// What will be said from then on.
    pub then: Rejection,
    /// What collateral says that is published already and not in force yet, if it admits the quote no more.
    pub early: Option<Rejection>,
}

/// Why evidence is refused: a name, what was found, what is needed, and what helps. Short, without control characters, and
/// without the quote, so that it can be shown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rejection {
    /// The name; `docs/reference/attestation.md` has all of them.
    pub reason: &'static str,
    /// What was found.
    pub have: String,
    /// What is needed.
    pub need: String,
    /// What helps.
    pub remedy: &'static str,
}

impl Rejection {
    /// What is told of a client. The rest may name the machine, and nobody should be able to tell a client by that.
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

    /// Computed with Python's `hashlib`, from the rule above.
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
