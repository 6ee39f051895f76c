//! Sealing: a client masks its message, or a zero vector for cover traffic, with one pad per server.

use alloc::vec;
use alloc::vec::Vec;

use crate::crypto::pad::{PairKey, xor_pad};
use crate::layout::coded::{self, Code, Entry};
use crate::layout::params::RoundParams;
use crate::layout::slot::SlotLayout;
use crate::types::id::Digest;

/// Builds the body of an envelope. `pairs` must have exactly one pair key for each server of the header's roster.
///
/// Cover traffic takes the same steps with the payload masked to zero, so neither its bytes nor its timing distinguish
/// it from a message. `seen` is called with the body before the first pad and after each one.
///
/// # Panics
/// If the slot or payload does not fit the parameters. Neither comes from a peer.
pub fn seal<'a>(
    params: &RoundParams,
    header: &Digest,
    pairs: impl IntoIterator<Item = &'a PairKey>,
    slot: u32,
    payload: &[u8],
    cover: bool,
    seen: impl FnMut(&[u8]),
) -> Vec<u8> {
    let mut body = vec![0; params.vector_bytes()];
    SlotLayout::new(params, header).write(slot, payload, mask(cover), &mut body);
    blind(body, header, pairs, seen)
}

/// Like [`seal`], for the coded layout. `padded` is the message, padded with zeros to the maximum length.
///
/// # Panics
/// If the entry or the message does not fit the code. Neither comes from a peer.
pub(crate) fn seal_coded<'a>(
    code: &Code,
    header: &Digest,
    pairs: impl IntoIterator<Item = &'a PairKey>,
    entry: Entry,
    padded: &[u8],
    cover: bool,
    seen: impl FnMut(&[u8]),
) -> Vec<u8> {
    let mut body = vec![0; code.vector_bytes()];
    coded::write(code, header, entry, padded, mask(cover), &mut body);
    blind(body, header, pairs, seen)
}

fn mask(cover: bool) -> u8 {
    u8::from(cover).wrapping_sub(1)
}

fn blind<'a>(
    mut body: Vec<u8>,
    header: &Digest,
    pairs: impl IntoIterator<Item = &'a PairKey>,
    mut seen: impl FnMut(&[u8]),
) -> Vec<u8> {
    seen(&body);
    for pair in pairs {
        xor_pad(pair, header, &mut body);
        seen(&body);
    }
    body
}
