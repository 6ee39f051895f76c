//! XORs an AES-128-CTR pad into a vector. Clients and servers do this once for each pad of a round.
//!
//! On x86-64, the widest kernel is chosen at run time: 512-bit VAES, 256-bit VAES or AES-NI. Other processors use the
//! `aes` and `ctr` crates, which are also the oracle of the tests. This is a separate crate so that `zipnet-core` can
//! forbid unsafe code.
#![no_std]
#![deny(clippy::undocumented_unsafe_blocks)]

#[cfg(test)]
mod tests;
// Targets without SSE2, such as `x86_64-unknown-none`, must not use vector registers.
#[cfg(all(target_arch = "x86_64", target_feature = "sse2"))]
mod x86;

use aes::Aes128Enc;
use aes::cipher::{KeyIvInit, StreamCipher};
use ctr::Ctr64BE;
use zeroize::zeroize_stack;

/// XORs the AES-128-CTR key stream of `key` into `vector`. The counter is big-endian and starts at zero.
///
/// The AES key schedule is wiped before this returns. So is the stack area where optimized code keeps copies of it and
/// of the key stream. The caller wipes `key`.
pub fn xor_key_stream(key: &[u8; 16], vector: &mut [u8]) {
    xor_key_streams(core::slice::from_ref(key), vector, &mut |_| {});
}

/// Like [`xor_key_stream`] for each key in turn, but wipes the stack only once. `seen` is called with the vector after
/// each key.
// Inlined code would get the caller's optimization level.
#[inline(never)]
pub fn xor_key_streams(keys: &[[u8; 16]], vector: &mut [u8], seen: &mut dyn FnMut(&[u8])) {
    #[cfg(all(target_arch = "x86_64", target_feature = "sse2"))]
    if let Some(kernel) = x86::Kernel::widest() {
        return kernel.xor(keys, vector, seen);
    }
    portable(keys, vector, seen);
}

fn portable(keys: &[[u8; 16]], vector: &mut [u8], seen: &mut dyn FnMut(&[u8])) {
    // Not inlined, so that its stack frame is the one that is wiped.
    #[inline(never)]
    fn xor(key: &[u8; 16], vector: &mut [u8]) {
        // No slice is long enough to overflow 64 bits, and a wider counter is slower.
        Ctr64BE::<Aes128Enc>::new(key.into(), &[0; 16].into()).apply_keystream(vector);
    }
    for key in keys {
        xor(key, vector);
        seen(vector);
    }
    zeroize_stack::<8192>();
}
