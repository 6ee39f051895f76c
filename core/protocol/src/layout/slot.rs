//! The slot layout: a client writes its payload and a tag into one fixed-size slot of the vector.
//!
//! Readers detect collisions by the tag. It involves no secret, so it does not authenticate the sender. Section 4 of
//! `docs/protocol.md` is the specification.

use alloc::vec::Vec;
use core::fmt;

use subtle::ConstantTimeEq;
use zeroize::Zeroize;

use crate::crypto::digest::{Context, Fields};
use crate::crypto::key::secret;
use crate::crypto::tree::Tree;
use crate::layout::params::RoundParams;
use crate::types::bitmap::index;
use crate::types::id::Digest;

/// What a slot of a broadcast holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SlotContent<'a> {
    /// All bytes are zero: no client wrote, or two equal payloads cancelled.
    Empty,
    /// A payload whose tag matches.
    Message(&'a [u8]),
    /// The tag does not match, because messages collided or a client wrote garbage. Readers count and drop the slot.
    Garbled,
}

/// A client's message, padded with zeros to the payload size. It is wiped on drop and never printed, because that would
/// link it to its author.
#[derive(Clone)]
pub struct Payload(Vec<u8>);

/// The unpadded length is stored after the padded bytes, so that it is wiped and compared with them.
const LENGTH_BYTES: usize = size_of::<usize>();

secret!(Payload);

impl Payload {
    /// Pads a message with zeros, so that its length does not identify the sender.
    ///
    /// # Errors
    /// If the message exceeds [`RoundParams::payload_bytes`].
    pub fn new(text: &[u8], params: &RoundParams) -> Result<Self, PayloadTooLong> {
        if text.len() > params.payload_bytes() {
            return Err(PayloadTooLong { bytes: text.len(), payload_bytes: params.payload_bytes() });
        }
        let mut payload = Self::blank(params);
        let (padded, length) = payload.0.split_at_mut(params.payload_bytes());
        padded[..text.len()].copy_from_slice(text);
        length.copy_from_slice(&text.len().to_le_bytes());
        Ok(payload)
    }

    /// An all-zero payload, with which cover traffic takes the same code path as a message.
    #[must_use]
    pub fn blank(params: &RoundParams) -> Self {
        Self(alloc::vec![0; params.payload_bytes().saturating_add(LENGTH_BYTES)])
    }

    /// The padded message: exactly [`RoundParams::payload_bytes`] bytes.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        self.parts().0
    }

    /// The length of the text before it was padded.
    #[must_use]
    pub fn text_len(&self) -> usize {
        usize::from_le_bytes(*self.parts().1)
    }

    fn parts(&self) -> (&[u8], &[u8; LENGTH_BYTES]) {
        self.0.split_last_chunk().expect("a payload is shorter than its length field")
    }
}

/// Computes a payload's tag, which is valid only for this header and slot. A slot stores its first
/// [`RoundParams::tag_len`] bytes.
#[must_use]
pub fn tag(header: &Digest, slot: u32, payload: &[u8]) -> [u8; 32] {
    let key = Fields::new(Context::SlotTag).bytes(&header.0).u32(slot).digest();
    let mut hasher = blake3::Hasher::new_keyed(&key.0);
    let tag = *hasher.update(payload).finalize().as_bytes();
    hasher.zeroize();
    tag
}

/// The slots of one round's vector, each a payload followed by its [`tag`]. Sealing and reading both use this type.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SlotLayout {
    params: RoundParams,
    header: Digest,
}

impl SlotLayout {
    pub(crate) const fn new(params: &RoundParams, header: &Digest) -> Self {
        Self { params: *params, header: *header }
    }

    /// See [`write_slot`].
    pub(crate) fn write(&self, slot: u32, payload: &[u8], mask: u8, vector: &mut [u8]) {
        let Self { params, header } = self;
        assert_eq!(
            payload.len(),
            params.payload_bytes(),
            "the padded payload's length does not match the slot size"
        );
        assert_eq!(
            vector.len(),
            params.vector_bytes(),
            "the vector's length does not match the round parameters"
        );
        assert!(
            slot < params.num_slots(),
            "the slot index is not below the number of slots, {}",
            params.num_slots()
        );
        let tag = tag(header, slot, payload);
        let place = vector
            .chunks_exact_mut(params.slot_bytes())
            .nth(index(slot))
            .expect("the slot is outside the vector");
        let content = payload.iter().chain(&tag[..params.tag_len()]);
        for (byte, written) in place.iter_mut().zip(content) {
            *byte ^= written & mask;
        }
    }

    /// See [`read_slots`].
    pub(crate) fn read(self, broadcast: &[u8]) -> impl Iterator<Item = SlotContent<'_>> {
        let Self { params, header } = self;
        let slots = if params.code().is_none() { params.num_slots() } else { 0 };
        (0..slots).zip(broadcast.chunks_exact(params.slot_bytes())).map(move |(slot, content)| {
            // No early exit, so that the compiler vectorizes the loop.
            if content.iter().fold(0, |bits, byte| bits | byte) == 0 {
                return SlotContent::Empty;
            }
            let (payload, found) = content.split_at(params.payload_bytes());
            if tag(&header, slot, payload)[..params.tag_len()] == *found {
                SlotContent::Message(payload)
            } else {
                SlotContent::Garbled
            }
        })
    }

    /// See [`message_tree`].
    pub(crate) fn message_tree(&self, broadcast: &[u8]) -> Tree {
        Tree::of(self.read(broadcast).filter_map(|content| match content {
            SlotContent::Message(payload) => Some(trimmed(payload)),
            SlotContent::Empty | SlotContent::Garbled => None,
        }))
    }

    /// See [`holds`].
    pub(crate) fn holds(&self, slot: u32, payload: &[u8], broadcast: &[u8]) -> bool {
        let Self { params, header } = self;
        let content = broadcast.chunks_exact(params.slot_bytes()).nth(index(slot));
        let Some(content) = content.filter(|_| params.code().is_none()) else { return false };
        let (found, found_tag) = content.split_at(params.payload_bytes());
        let tag = tag(header, slot, payload);
        (payload.ct_eq(found) & tag[..params.tag_len()].ct_eq(found_tag)).into()
    }
}

/// XORs a payload and its tag into a slot of the vector, after ANDing each byte with `mask`. With a mask of zero, it
/// takes the same steps and changes nothing.
///
/// # Panics
/// If the slot, payload or vector does not fit the parameters. None of them comes from a peer.
pub fn write_slot(
    params: &RoundParams,
    header: &Digest,
    slot: u32,
    payload: &[u8],
    mask: u8,
    vector: &mut [u8],
) {
    SlotLayout::new(params, header).write(slot, payload, mask, vector);
}

/// The slots of a broadcast, in order. Only complete slots are returned, so the caller must first check the length of a
/// broadcast that came from a peer. The coded layout has no slots; [`crate::wire::broadcast::Contents`] reads both
/// layouts.
pub fn read_slots<'a>(
    params: &RoundParams,
    header: &Digest,
    broadcast: &'a [u8],
) -> impl Iterator<Item = SlotContent<'a>> + use<'a> {
    SlotLayout::new(params, header).read(broadcast)
}

/// The Merkle tree of a broadcast's [`trimmed`] messages, in slot order.
#[must_use]
pub fn message_tree(params: &RoundParams, header: &Digest, broadcast: &[u8]) -> Tree {
    SlotLayout::new(params, header).message_tree(broadcast)
}

/// Strips the trailing zeros from a broadcast payload.
#[must_use]
pub fn trimmed(mut payload: &[u8]) -> &[u8] {
    while let [rest @ .., 0] = payload {
        payload = rest;
    }
    payload
}

/// Whether this slot of a broadcast holds this payload. The running time depends on neither the slot nor its content.
/// `false` if the broadcast has no such slot.
#[must_use]
pub fn holds(params: &RoundParams, header: &Digest, slot: u32, payload: &[u8], broadcast: &[u8]) -> bool {
    SlotLayout::new(params, header).holds(slot, payload, broadcast)
}

/// Like [`Payload::new`], but returns the padded bytes in a plain vector, which is not wiped.
///
/// # Errors
/// If the message exceeds [`RoundParams::payload_bytes`].
pub fn pad_payload(text: &[u8], params: &RoundParams) -> Result<Vec<u8>, PayloadTooLong> {
    Payload::new(text, params).map(|payload| payload.as_bytes().to_vec())
}

/// A message exceeds the payload size.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PayloadTooLong {
    /// The message's length.
    pub bytes: usize,
    /// The maximum length.
    pub payload_bytes: usize,
}

impl fmt::Display for PayloadTooLong {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "accept payload: {} bytes exceed the slot capacity of {}", self.bytes, self.payload_bytes)
    }
}

impl core::error::Error for PayloadTooLong {}
