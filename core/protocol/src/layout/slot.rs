//! Slots: how a payload stands in the broadcast vector, and how it is found there again.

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
    /// All bytes are zero: nobody wrote.
    Empty,
    /// The payload of exactly one client.
    Message(&'a [u8]),
    /// The tag does not fit: two clients wrote, or one wrote garbage. Counted and dropped.
    Garbled,
}

/// What a client writes into a slot, filled with zeros to the length of a payload. Wiped when it is dropped, and never
/// printed: who wrote it is what the protocol hides.
#[derive(Clone)]
pub struct Payload(Vec<u8>);

/// The length of the text follows its padded bytes, so that it is wiped and compared with them.
const LENGTH_BYTES: usize = size_of::<usize>();

secret!(Payload);

impl Payload {
    /// Fills a text with zeros, so that its length does not tell who wrote it.
    ///
    /// # Errors
    /// If it is longer than a payload.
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

    /// What goes the way of a payload where there is none.
    #[must_use]
    pub fn blank(params: &RoundParams) -> Self {
        Self(alloc::vec![0; params.payload_bytes().saturating_add(LENGTH_BYTES)])
    }

    /// Exactly [`RoundParams::payload_bytes`] bytes.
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
        self.0.split_last_chunk().expect("every payload ends with its length")
    }
}

/// The tag of a payload: bound to the header and the slot, so that it is worth nothing elsewhere. The first
/// [`RoundParams::tag_len`] bytes are used.
#[must_use]
pub fn tag(header: &Digest, slot: u32, payload: &[u8]) -> [u8; 32] {
    let key = Fields::new(Context::SlotTag).bytes(&header.0).u32(slot).digest();
    let mut hasher = blake3::Hasher::new_keyed(&key.0);
    let tag = *hasher.update(payload).finalize().as_bytes();
    hasher.zeroize();
    tag
}

/// Where payloads stand in the vector of one round: in slots of equal size, each a payload followed by its [`tag`].
/// Sealing and reading both go through this type.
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
        assert_eq!(payload.len(), params.payload_bytes(), "a payload fills its slot up to the tag");
        assert_eq!(vector.len(), params.vector_bytes(), "a vector has all slots");
        assert!(slot < params.num_slots(), "slot {slot} is outside {}", params.num_slots());
        let tag = tag(header, slot, payload);
        let place = vector
            .chunks_exact_mut(params.slot_bytes())
            .nth(index(slot))
            .expect("the vector has all slots and this is one of them");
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
            // Without a branch for each byte, many are looked at in one step.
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

/// XORs a payload with its tag into a slot of the vector; every byte of both is masked by `mask`, so that with a mask of
/// zero the same is done and nothing is written.
///
/// # Panics
/// If slot, payload or vector do not fit the parameters. They are the client's own.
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

/// The slots of a broadcast, in order. A broadcast of another length than the parameters say gives only the slots that
/// are whole; whoever takes one from a peer compares the length first. The coded layout has no slots:
/// [`crate::wire::broadcast::Contents`] reads both layouts.
pub fn read_slots<'a>(
    params: &RoundParams,
    header: &Digest,
    broadcast: &'a [u8],
) -> impl Iterator<Item = SlotContent<'a>> + use<'a> {
    SlotLayout::new(params, header).read(broadcast)
}

/// The tree of the messages in a broadcast: each [`trimmed`], in the order of the slots.
#[must_use]
pub fn message_tree(params: &RoundParams, header: &Digest, broadcast: &[u8]) -> Tree {
    SlotLayout::new(params, header).message_tree(broadcast)
}

/// A payload that was broadcast, without the zeros at its end.
#[must_use]
pub fn trimmed(mut payload: &[u8]) -> &[u8] {
    while let [rest @ .., 0] = payload {
        payload = rest;
    }
    payload
}

/// Whether this payload stands in this slot of a broadcast. It takes the same time wherever the slot is and whatever is in
/// it. `false` if the broadcast has no such slot.
#[must_use]
pub fn holds(params: &RoundParams, header: &Digest, slot: u32, payload: &[u8], broadcast: &[u8]) -> bool {
    SlotLayout::new(params, header).holds(slot, payload, broadcast)
}

/// Fills a text with zeros up to the length of a payload, so that its length does not tell who wrote it.
///
/// # Errors
/// If it is longer than a payload.
pub fn pad_payload(text: &[u8], params: &RoundParams) -> Result<Vec<u8>, PayloadTooLong> {
    Payload::new(text, params).map(|payload| payload.as_bytes().to_vec())
}

/// A text does not fit into a slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PayloadTooLong {
    /// Bytes of the text.
    pub bytes: usize,
    /// Bytes of a payload.
    pub payload_bytes: usize,
}

impl fmt::Display for PayloadTooLong {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "accept payload: {} bytes exceed the slot capacity of {}", self.bytes, self.payload_bytes)
    }
}

impl core::error::Error for PayloadTooLong {}
