//! What a client sends: its message, or nothing, under one pad per server.

use alloc::vec;
use alloc::vec::Vec;

use crate::crypto::pad::{PairKey, xor_pad};
use crate::layout::coded::{self, Code, Entry};
use crate::layout::params::RoundParams;
use crate::layout::slot::SlotLayout;
use crate::types::id::Digest;

/// Makes the body of an envelope. `pairs` are the pair keys with every server of the header's roster, each once. Cover
/// traffic takes the same steps with a payload that is masked to nothing, so that neither the bytes nor the time that
/// they took tell it from a message. `seen` is shown the body before the first pad and after each.
///
/// # Panics
/// If slot or payload do not fit the parameters. They are the client's own.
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

/// As [`seal`], for the coded layout. `padded` is the message, filled with zeros to the longest length.
///
/// # Panics
/// If the entry or the message does not fit the code. They are the client's own.
pub fn seal_coded<'a>(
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
