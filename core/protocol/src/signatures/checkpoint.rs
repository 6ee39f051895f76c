//! Signed [`Tree`] heads in a standard text format: `c2sp.org/tlog-checkpoint` inside a `c2sp.org/signed-note`.
//!
//! An identity key also signs digests, which have 32 bytes, and TLS handshakes, which begin with 64 spaces. A
//! checkpoint is longer than a digest and begins with `zipnet/`, so a signature of one kind is never valid for another.
//!
//! The crates `signed_note` and `tlog_tiles` need `std`, and would bring second versions of ed25519 and SHA-2.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;
use core::fmt;
use core::str::FromStr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use sha2::{Digest as _, Sha256};

use crate::checks::{Checks, Strict};
use crate::crypto::key::{Identity, Signature};
use crate::crypto::tree::Tree;
use crate::types::id::{Digest, LogId, PeerId, Round, decode_hex};

/// The signature type of ed25519 in a signed note.
const ED25519: u8 = 1;

/// The limit on a note's signatures: the largest roster's, and as many again from other signers.
const SIGNATURES_MAX: usize = 512;

/// A statement that a named list of entries has this tree head.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Checkpoint {
    /// The list that the tree covers.
    pub origin: Origin,
    /// The list's size and Merkle root.
    pub tree: Tree,
}

/// Identifies the list of entries that a checkpoint covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Origin {
    /// The messages of a round.
    Round {
        /// The log.
        log: LogId,
        /// The round.
        round: Round,
        /// The digest of the round's record.
        record: Digest,
    },
    /// The lines in a file of an audit log.
    Audit {
        /// The node that writes the audit log.
        node: PeerId,
        /// Identifies the node's process.
        process: u64,
        /// The index of the file among those of that process, from zero.
        file: u32,
    },
}

impl Checkpoint {
    /// Signs the checkpoint's text.
    #[must_use]
    pub fn sign(&self, identity: &Identity) -> Signature {
        identity.sign_checkpoint(&self.to_string())
    }

    /// Whether `signature` is the peer's signature over the checkpoint's text.
    #[must_use]
    pub fn is_signed(&self, peer: &PeerId, signature: &Signature, checks: &impl Checks) -> bool {
        checks.verify(peer, self.to_string().as_bytes(), signature)
    }

    fn parse(text: &str) -> Option<Self> {
        let mut lines = text.lines();
        let name: Vec<&str> = lines.next()?.splitn(6, '/').collect();
        let tree = Tree { size: lines.next()?.parse().ok()?, root: decode_hash(lines.next()?)? };
        let origin = match name[..] {
            ["zipnet", "round", log, round] => Origin::Round {
                log: LogId(decode_hex(log)?),
                round: Round(round.parse().ok()?),
                record: Digest(decode_hex(lines.next()?.strip_prefix("record ")?)?),
            },
            ["zipnet", "audit", node, process, file] => Origin::Audit {
                node: PeerId(decode_hex(node)?),
                process: u64::from_str_radix(process, 16).ok()?,
                file: file.parse().ok()?,
            },
            _ => return None,
        };
        // Only the canonical text is accepted, because signatures are verified against the re-encoded checkpoint.
        Some(Self { origin, tree }).filter(|checkpoint| checkpoint.to_string() == text)
    }
}

impl fmt::Display for Checkpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (size, root) = (self.tree.size, STANDARD.encode(self.tree.root.0));
        match self.origin {
            Origin::Round { log, round: Round(round), record } => {
                writeln!(f, "zipnet/round/{log}/{round}\n{size}\n{root}\nrecord {record}")
            }
            Origin::Audit { node, process, file } => {
                writeln!(f, "zipnet/audit/{node}/{process:016x}/{file}\n{size}\n{root}")
            }
        }
    }
}

/// A signed note: a checkpoint with signatures. `to_string` writes it, and `parse` reads it without verifying it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Note {
    /// The signed checkpoint.
    pub checkpoint: Checkpoint,
    /// The claimed signers and their signatures. Parsing skips the signatures of keys that are not zipnet peers.
    pub signatures: Vec<(PeerId, Signature)>,
}

impl Note {
    /// Whether the first signature in this peer's name is valid.
    #[must_use]
    pub fn is_signed_by(&self, peer: &PeerId) -> bool {
        let named = self.signatures.iter().find(|(signer, _)| signer == peer);
        named.is_some_and(|(_, signature)| self.checkpoint.is_signed(peer, signature, &Strict))
    }
}

impl fmt::Display for Note {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", self.checkpoint)?;
        self.signatures.iter().try_for_each(|(peer, signature)| {
            let bytes = [key_id(peer).as_slice(), &signature.0].concat();
            writeln!(f, "\u{2014} zipnet/{peer} {}", STANDARD.encode(bytes))
        })
    }
}

impl FromStr for Note {
    type Err = Unreadable;

    fn from_str(text: &str) -> Result<Self, Unreadable> {
        let (text, lines) = text.split_once("\n\n").ok_or(Unreadable("a checkpoint and an empty line"))?;
        let checkpoint =
            Checkpoint::parse(&format!("{text}\n")).ok_or(Unreadable("a checkpoint of zipnet"))?;
        let wrong = Unreadable("1 to 512 signature lines");
        let mut signatures = Vec::new();
        for (index, line) in lines.strip_suffix('\n').ok_or(wrong)?.split('\n').enumerate() {
            let line = line.strip_prefix("\u{2014} ").filter(|_| index < SIGNATURES_MAX).ok_or(wrong)?;
            let (name, bytes) = line.split_once(' ').ok_or(wrong)?;
            let bytes = STANDARD.decode(bytes).map_err(|_| wrong)?;
            if let Some(digits) = name.strip_prefix("zipnet/")
                && let Some(peer) = decode_hex(digits).map(PeerId).filter(|peer| peer.to_string() == digits)
                && let Some(signature) = bytes.strip_prefix(&key_id(&peer))
            {
                signatures.push((peer, Signature(signature.try_into().map_err(|_| wrong)?)));
            }
        }
        Ok(Self { checkpoint, signatures })
    }
}

/// A peer's public key in the verifier key format of standard signed-note tools.
#[must_use]
pub fn verifier_key(peer: &PeerId) -> String {
    let key = STANDARD.encode([[ED25519].as_slice(), &peer.0].concat());
    format!("zipnet/{peer}+{:08x}+{key}", u32::from_be_bytes(key_id(peer)))
}

fn key_id(peer: &PeerId) -> [u8; 4] {
    let hash =
        Sha256::new().chain_update(format!("zipnet/{peer}\n")).chain_update([ED25519]).chain_update(peer.0);
    *hash.finalize().first_chunk().expect("32 bytes contain 4")
}

pub(crate) fn decode_hash(text: &str) -> Option<Digest> {
    STANDARD.decode(text).ok()?.try_into().ok().map(Digest)
}

/// A parse error, which names what the text was expected to contain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Unreadable(pub(crate) &'static str);

impl fmt::Display for Unreadable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "read the text: expected {}", self.0)
    }
}

impl core::error::Error for Unreadable {}
