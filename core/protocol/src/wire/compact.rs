//! The compact form of a [`Message::Record`](crate::wire::message::Message::Record), which leaves out empty slots.
//!
//! It has its own kind, and replaces the broadcast and its length with one bit per slot and the slots that are not
//! empty:
//!
//! ```text
//! version ‖ kind ‖ log, round, header, participants, servers ‖ bits ‖ occupied slots ‖ the remaining fields
//! ```
//!
//! The form depends only on the record, so all receivers get the same bytes. A coded record has no compact form,
//! because it already holds only its messages.

use alloc::vec;
use alloc::vec::Vec;

use serde::Deserialize;

use crate::layout::params::RoundParams;
use crate::types::bitmap::{Bitmap, index};
use crate::types::id::{Digest, LogId, PeerId, Round};
use crate::wire::{DecodeError, MESSAGE_BYTES_MAX, RECORD, WIRE_VERSION};

/// The kind of a compact record. No message has the high bit.
const COMPACT_RECORD: u8 = 0x80 | RECORD;
/// The longest encoding of a vector's length.
const LENGTH_BYTES_MAX: usize = 4;

/// Whether an encoded message has the kind of a record.
#[must_use]
pub const fn is_record(message: &[u8]) -> bool {
    matches!(message, [WIRE_VERSION, RECORD, ..])
}

/// Whether an encoded message has the kind of a compact record.
#[must_use]
pub const fn is_compact(message: &[u8]) -> bool {
    matches!(message, [WIRE_VERSION, COMPACT_RECORD, ..])
}

/// The compact form of an encoded message. `None` unless it is a record with the slots of `params`.
#[must_use]
pub fn compress(params: &RoundParams, message: &[u8]) -> Option<Vec<u8>> {
    let fields = message.strip_prefix(&[WIRE_VERSION, RECORD]).filter(|_| params.code().is_none())?;
    let (leading, rest) = split_before_broadcast(fields)?;
    let (broadcast, trailing) = postcard::take_from_bytes::<&[u8]>(rest).ok()?;
    if broadcast.len() != params.vector_bytes() {
        return None;
    }
    let mut bits = vec![0; bit_bytes(params)];
    let mut occupied = Vec::new();
    let mut slots = broadcast.chunks_exact(params.slot_bytes());
    for byte in &mut bits {
        for (bit, slot) in (0..8_u8).zip(&mut slots).filter(|(_, slot)| !is_empty(slot)) {
            *byte |= 1 << bit;
            occupied.extend_from_slice(slot);
        }
    }
    Some([&[WIRE_VERSION, COMPACT_RECORD], leading, &bits, &occupied, trailing].concat())
}

/// Restores the encoded record, which [`wire::decode`](crate::wire::decode) must still validate. Allocates at most the
/// size of the input plus one vector.
///
/// # Errors
/// If the bytes are not the canonical compact form of a record with the slots of `params`.
pub fn expand(params: &RoundParams, compact: &[u8]) -> Result<Vec<u8>, DecodeError> {
    if compact.len() > MESSAGE_BYTES_MAX {
        return Err(DecodeError::TooLong { bytes: compact.len() });
    }
    let fields = compact.strip_prefix(&[WIRE_VERSION, COMPACT_RECORD]).filter(|_| params.code().is_none());
    fields.and_then(|fields| expand_fields(params, fields)).ok_or(DecodeError::Malformed)
}

fn expand_fields(params: &RoundParams, fields: &[u8]) -> Option<Vec<u8>> {
    let (leading, rest) = split_before_broadcast(fields)?;
    let (bits, rest) = rest.split_at_checked(bit_bytes(params))?;
    let count = bits.iter().map(|byte| index(byte.count_ones())).fold(0, usize::saturating_add);
    let (occupied, trailing) = rest.split_at_checked(count.checked_mul(params.slot_bytes())?)?;

    let sizes = [2, leading.len(), LENGTH_BYTES_MAX, params.vector_bytes(), trailing.len()];
    let mut message = Vec::with_capacity(sizes.into_iter().fold(0, usize::saturating_add));
    message.extend_from_slice(&[WIRE_VERSION, RECORD]);
    message.extend_from_slice(leading);
    let mut message = super::append(&params.vector_bytes(), message);
    let start = message.len();
    message.resize(start.checked_add(params.vector_bytes())?, 0);

    let mut slots = message.get_mut(start..)?.chunks_exact_mut(params.slot_bytes());
    let mut occupied = occupied.chunks_exact(params.slot_bytes());
    for byte in bits {
        for (_, slot) in (0..8_u8).zip(&mut slots).filter(|(bit, _)| byte >> bit & 1 == 1) {
            slot.copy_from_slice(occupied.next().filter(|sent| !is_empty(sent))?);
        }
    }
    message.extend_from_slice(trailing);
    // A slot is left over if a spare bit is set.
    occupied.next().is_none().then_some(message)
}

/// Splits a record's fields where its broadcast begins.
fn split_before_broadcast(fields: &[u8]) -> Option<(&[u8], &[u8])> {
    #[derive(Deserialize)]
    #[expect(dead_code, reason = "only the encoded length matters")]
    struct Leading(LogId, Round, Digest, Bitmap, Vec<PeerId>);

    let (_, rest) = postcard::take_from_bytes::<Leading>(fields).ok()?;
    fields.split_at_checked(fields.len().checked_sub(rest.len())?)
}

fn bit_bytes(params: &RoundParams) -> usize {
    index(params.num_slots()).div_ceil(8)
}

/// Has no early exit, so that the compiler vectorizes it.
fn is_empty(slot: &[u8]) -> bool {
    slot.iter().fold(0, |any, byte| any | byte) == 0
}
