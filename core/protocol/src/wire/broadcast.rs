//! Reads the messages from a record's broadcast, in either layout, and encodes the broadcast of a coded round.
//!
//! The broadcast of a slot record is the vector. That of a coded record is the result of decoding it, so that clients
//! and readers need no decoder:
//!
//! ```text
//! u8 verdict ‖ u8 flags ‖ u8 dropped messages ‖ for each message: u64 entry ‖ its bytes
//! ```

mod damage;

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};
use subtle::{Choice, ConstantTimeEq};

pub use self::damage::Damage;
use crate::crypto::tree::Tree;
use crate::layout::coded::{Code, Decoded, ENTRIES_MAX, Entry};
use crate::layout::params::RoundParams;
use crate::layout::slot::{SlotContent, read_slots, trimmed};
use crate::types::id::Digest;
use crate::wire::message::Record;

const IS_REPEAT: u8 = 1;
const CONTINUES: u8 = 2;

/// What the committee found in a coded vector.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Verdict {
    /// The messages were decoded.
    Delivered,
    /// The messages did not fit. Their entries are known.
    Full,
    /// The directory had too many entries, or noise.
    Unreadable,
    /// A participant has broken the rules of the code.
    Garbled,
}

impl Verdict {
    /// All verdicts, in the order of their numbers in a record.
    pub const ALL: [Self; 4] = [Self::Delivered, Self::Full, Self::Unreadable, Self::Garbled];

    /// The stable name.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Delivered => "delivered",
            Self::Full => "full",
            Self::Unreadable => "unreadable",
            Self::Garbled => "garbled",
        }
    }
}

/// The result of a coded round, and its place in its series.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Status {
    /// What the vector held.
    pub verdict: Verdict,
    /// False for a first round.
    pub is_repeat: bool,
    /// Whether a repeat is to follow.
    pub continues: bool,
}

/// A message of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Delivered<'a> {
    /// Its slot or, in a coded record, its index.
    pub position: u32,
    /// Its directory entry, in a coded record.
    pub entry: Option<Entry>,
    /// The payload as it was sealed. In a slot, it is padded with zeros.
    pub payload: &'a [u8],
}

impl<'a> Delivered<'a> {
    /// What the message tree covers: the exact bytes of a coded message, or a slot's payload without trailing zeros.
    #[must_use]
    pub fn bytes(&self) -> &'a [u8] {
        if self.entry.is_some() { self.payload } else { trimmed(self.payload) }
    }
}

/// Everything that a broadcast holds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Contents<'a> {
    /// The messages, in the order of the message tree.
    pub messages: Vec<Delivered<'a>>,
    /// How many slots, or coded messages, failed their check.
    pub garbled: u32,
    /// The round's result, in a coded record.
    pub status: Option<Status>,
}

impl<'a> Contents<'a> {
    /// Reads a record. `None` if its broadcast does not [`fit`](fits) the parameters.
    #[must_use]
    pub fn of(params: &RoundParams, record: &'a Record) -> Option<Self> {
        Self::read(params, &record.header, &record.broadcast)
    }

    /// Reads the broadcast of the round with this header. `None` if it does not [`fit`](fits) the parameters.
    #[must_use]
    pub fn read(params: &RoundParams, header: &Digest, broadcast: &'a [u8]) -> Option<Self> {
        if let Some(code) = params.code() {
            return Self::parse(&code, broadcast);
        }
        let mut contents = Self::default();
        for (position, content) in (0..).zip(read_slots(params, header, broadcast)) {
            match content {
                SlotContent::Empty => {}
                SlotContent::Message(payload) => {
                    contents.messages.push(Delivered { position, entry: None, payload });
                }
                SlotContent::Garbled => contents.garbled = contents.garbled.saturating_add(1),
            }
        }
        (broadcast.len() == params.vector_bytes()).then_some(contents)
    }

    fn parse(code: &Code, broadcast: &'a [u8]) -> Option<Self> {
        let (&[verdict, flags, dropped], mut rest) = broadcast.split_first_chunk()?;
        let verdict = *Verdict::ALL.get(usize::from(verdict))?;
        let is_empty = rest.is_empty() && dropped == 0;
        if flags > (IS_REPEAT | CONTINUES)
            || broadcast.len() > code.vector_bytes()
            || (verdict != Verdict::Delivered && !is_empty)
        {
            return None;
        }
        let mut messages: Vec<Delivered<'a>> = Vec::new();
        while !rest.is_empty() {
            let (entry, after) = rest.split_first_chunk()?;
            let entry = Entry(u64::from_le_bytes(*entry));
            let ascends = messages.last().is_none_or(|last| last.entry < Some(entry));
            if !ascends || messages.len() == ENTRIES_MAX || entry.length() > code.max_message_bytes() {
                return None;
            }
            let payload;
            (payload, rest) = after.split_at_checked(entry.length())?;
            messages.push(Delivered {
                position: messages.len().try_into().ok()?,
                entry: Some(entry),
                payload,
            });
        }
        let status = Status { verdict, is_repeat: flags & IS_REPEAT != 0, continues: flags & CONTINUES != 0 };
        Some(Self { messages, garbled: dropped.into(), status: Some(status) })
    }

    /// Whether a coded record has a message with this entry, whose bytes are a prefix of `padded`. The running time
    /// depends only on the record, so it does not reveal whether the caller sent a message.
    #[must_use]
    pub fn lists(&self, entry: Entry, padded: &[u8]) -> bool {
        let mut is_listed = Choice::from(0);
        for message in &self.messages {
            let own = padded.get(..message.payload.len()).unwrap_or_default();
            is_listed |= message.entry.unwrap_or_default().0.ct_eq(&entry.0) & message.payload.ct_eq(own);
        }
        is_listed.into()
    }

    /// The message tree.
    #[must_use]
    pub fn tree(&self) -> Tree {
        Tree::of(self.messages.iter().map(Delivered::bytes))
    }
}

/// Whether a broadcast is well formed for these parameters. Computes no tags.
#[must_use]
pub fn fits(params: &RoundParams, broadcast: &[u8]) -> bool {
    match params.code() {
        Some(code) => Contents::parse(&code, broadcast).is_some(),
        None => broadcast.len() == params.vector_bytes(),
    }
}

/// Whether a record's broadcast is well formed, and holds exactly the messages of its tree.
#[must_use]
pub fn matches_tree(params: &RoundParams, record: &Record) -> bool {
    Contents::of(params, record).is_some_and(|contents| contents.tree() == record.messages)
}

/// Encodes a decoding result as the broadcast of a coded record.
#[must_use]
pub fn encode(decoded: &Decoded, is_repeat: bool, continues: bool) -> Vec<u8> {
    let flags = if is_repeat { IS_REPEAT } else { 0 } | if continues { CONTINUES } else { 0 };
    let (verdict, dropped, messages) = match decoded {
        Decoded::Delivered { entries, messages } => {
            (0, entries.len().saturating_sub(messages.len()), &messages[..])
        }
        Decoded::Full(_) => (1, 0, &[][..]),
        Decoded::Unreadable => (2, 0, &[][..]),
        Decoded::Garbled => (3, 0, &[][..]),
    };
    let mut broadcast = alloc::vec![verdict, flags, u8::try_from(dropped).unwrap_or(u8::MAX)];
    for (entry, message) in messages {
        broadcast.extend(entry.0.to_le_bytes());
        broadcast.extend(message);
    }
    broadcast
}

#[cfg(test)]
mod tests;
