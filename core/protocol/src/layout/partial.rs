//! Unblinding: each server XORs its pads with the participants into a partial. Together, all partials remove the pads
//! from the aggregate.

use alloc::vec;
use alloc::vec::Vec;

use crate::crypto::pad::{PairKey, xor_pads};
use crate::layout::fold::xor_into;
use crate::layout::params::RoundParams;
use crate::types::id::Digest;

/// Computes the body of a server's partial: the XOR of its pads with every participant. `seen` is called with the body
/// before the first pad and after each one.
pub fn partial_body<'a>(
    params: &RoundParams,
    header: &Digest,
    pairs: impl IntoIterator<Item = &'a PairKey>,
    mut seen: impl FnMut(&[u8]),
) -> Vec<u8> {
    const CACHE_LINE: usize = 64;

    // Pads are slower if a register straddles two cache lines, so the work is done in an aligned part of the buffer.
    let length = params.vector_bytes();
    let mut body = vec![0; length.saturating_add(CACHE_LINE)];
    let start = body.as_ptr().align_offset(CACHE_LINE).min(CACHE_LINE);
    let aligned = &mut body[start..][..length];

    seen(aligned);
    xor_pads(pairs, header, aligned, seen);

    body.drain(..start);
    body.truncate(length);
    body
}

/// Computes the broadcast: the aggregate XOR all partials.
///
/// # Panics
/// If the lengths differ. The committee checks each length when it applies the command.
pub fn finalise<'a>(aggregate: &[u8], partials: impl IntoIterator<Item = &'a [u8]>) -> Vec<u8> {
    let mut broadcast = aggregate.to_vec();
    for partial in partials {
        xor_into(&mut broadcast, partial);
    }
    broadcast
}
