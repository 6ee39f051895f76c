//! A [`Tree`] as text that is signed: `c2sp.org/tlog-checkpoint` in a `c2sp.org/signed-note`.
//!
//! An identity signs two other kinds of things: digests, which have 32 bytes, and TLS handshakes, which begin with 64 spaces.
//! A checkpoint is longer than a digest and begins with `zipnet/`, so no signature of one kind counts for another.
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

/// The number of ed25519 among the kinds of keys that sign notes.
const ED25519: u8 = 1;

/// The most signatures of a note: those of the largest roster, and as many of others.
const SIGNATURES_MAX: usize = 512;

/// Says that some list of entries has this tree.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Checkpoint {
    /// Which list.
    pub origin: Origin,
    /// What is in it.
    pub tree: Tree,
}

/// A list of entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Origin {
    /// The messages of a round.
    Round {
        /// The log.
        log: LogId,
        /// The round.
        round: Round,
        /// Of the record.
        record: Digest,
    },
    /// The lines in a file of an audit log.
    Audit {
        /// Who writes it.
        node: PeerId,
        /// Which of its processes.
        process: u64,
        /// Which file of the process, from zero.
        file: u32,
    },
}

impl Checkpoint {
    /// A signature over its text.
    #[must_use]
    pub fn sign(&self, identity: &Identity) -> Signature {
        identity.sign_checkpoint(&self.to_string())
    }

    /// Whether this is the peer's signature over its text.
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
        // Signatures are checked against the one way to write it.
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

/// A checkpoint with signatures. It is written with `to_string` and read with `parse`, which verifies nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Note {
    /// What is signed.
    pub checkpoint: Checkpoint,
    /// Who is said to have signed it. Signatures of keys that are no peers are left out when a note is read.
    pub signatures: Vec<(PeerId, Signature)>,
}

impl Note {
    /// Whether the first signature in this peer's name is the peer's.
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

/// A peer's public key as other verifiers of notes want it.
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

/// A text lacks this.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Unreadable(pub(crate) &'static str);

impl fmt::Display for Unreadable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "read the text: expected {}", self.0)
    }
}

impl core::error::Error for Unreadable {}
