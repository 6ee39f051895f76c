//! Inclusion proofs for broadcast messages, in the format `c2sp.org/tlog-proof`. A third party needs only the servers'
//! peer ids to verify one.

use alloc::string::ToString as _;
use alloc::vec::Vec;
use core::fmt;
use core::str::FromStr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use crate::crypto::tree::{self, Tree};
use crate::signatures::checkpoint::{Note, Origin, Unreadable, decode_hash};
use crate::types::id::{Digest, LogId, PeerId, Round};

const FORMAT: &str = "c2sp.org/tlog-proof@v1\n";

/// Proves that a message was broadcast in a round. Any reader can build it, so it reveals nothing about the author.
///
/// `to_string` writes it, and `parse` reads it. No field is trustworthy until [`InclusionProof::verify`] succeeds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InclusionProof {
    /// The message: its exact bytes in a coded instance, and without trailing zeros in a slot instance.
    pub message: Vec<u8>,
    /// The message's index in the round's message tree.
    pub index: u64,
    /// The sibling hashes on the path to the root, lowest first.
    pub path: Vec<Digest>,
    /// The round's checkpoint, with the servers' signatures.
    pub note: Note,
}

impl InclusionProof {
    /// Builds a proof for each message of a round.
    ///
    /// # Errors
    /// If these are not the messages of the checkpoint.
    pub fn all(messages: &[&[u8]], note: &Note) -> Result<Vec<Self>, NoProof> {
        if Tree::of(messages.iter().copied()) != note.checkpoint.tree {
            return Err(NoProof::NotIncluded);
        }
        let places = messages.iter().zip(tree::paths(messages)).zip(0..);
        Ok(places
            .map(|((message, path), index)| Self {
                message: message.to_vec(),
                index,
                path,
                note: note.clone(),
            })
            .collect())
    }

    /// Verifies that each of `servers` signed the checkpoint and that it includes the message. Returns the log and
    /// round of the broadcast.
    ///
    /// # Errors
    /// The first check that fails.
    pub fn verify(&self, servers: &[PeerId]) -> Result<(LogId, Round), NoProof> {
        let Origin::Round { log, round, .. } = self.note.checkpoint.origin else {
            return Err(NoProof::NoRound);
        };
        if servers.is_empty() {
            return Err(NoProof::NoServers);
        }
        if let Some(server) = servers.iter().find(|server| !self.note.is_signed_by(server)) {
            return Err(NoProof::Unsigned(*server));
        }
        if !self.note.checkpoint.tree.includes(&self.message, self.index, &self.path) {
            return Err(NoProof::NotIncluded);
        }
        Ok((log, round))
    }
}

impl fmt::Display for InclusionProof {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(FORMAT)?;
        if !self.message.is_empty() {
            writeln!(f, "extra {}", STANDARD.encode(&self.message))?;
        }
        writeln!(f, "index {}", self.index)?;
        self.path.iter().try_for_each(|hash| writeln!(f, "{}", STANDARD.encode(hash.0)))?;
        write!(f, "\n{}", self.note)
    }
}

impl FromStr for InclusionProof {
    type Err = Unreadable;

    fn from_str(text: &str) -> Result<Self, Unreadable> {
        let text = text.strip_prefix(FORMAT).ok_or(Unreadable("the line c2sp.org/tlog-proof@v1"))?;
        let (head, note) =
            text.split_once("\n\n").ok_or(Unreadable("an empty line before the checkpoint"))?;
        let (extra, head) =
            head.strip_prefix("extra ").and_then(|head| head.split_once('\n')).unwrap_or(("", head));
        let message = STANDARD.decode(extra).map_err(|_| Unreadable("the message in base64"))?;
        let mut lines = head.split('\n');
        let digits = lines.next().and_then(|line| line.strip_prefix("index ")).unwrap_or_default();
        let index = digits.parse().ok().filter(|index: &u64| index.to_string() == digits);
        let index = index.ok_or(Unreadable("an index"))?;
        let path = lines.map(decode_hash).collect::<Option<_>>().ok_or(Unreadable("hashes in base64"))?;
        Ok(Self { message, index, path, note: note.parse()? })
    }
}

/// Why an inclusion proof is invalid, or cannot be built.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoProof {
    /// The checkpoint is not that of a round.
    NoRound,
    /// No trusted server was given. The note's own signers prove nothing, because an attacker can generate keys.
    NoServers,
    /// This server has not signed the checkpoint.
    Unsigned(PeerId),
    /// The checkpoint's tree does not match the message or messages.
    NotIncluded,
}

impl fmt::Display for NoProof {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("prove that a message was broadcast: ")?;
        match self {
            Self::NoRound => f.write_str("the checkpoint is not a round checkpoint"),
            Self::NoServers => f.write_str("no trusted server was given"),
            Self::Unsigned(server) => write!(f, "server {server} has not signed the checkpoint"),
            Self::NotIncluded => f.write_str("the message is not included in the checkpoint"),
        }
    }
}

impl core::error::Error for NoProof {}
