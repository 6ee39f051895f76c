//! XORs an AES-128-CTR pad into a vector. Clients and servers do this once for each pad of a round.
//!
//! On x86-64, a kernel for VAES or AES-NI is chosen at run time. Other processors use the `aes` and `ctr` crates, which
//! are also the oracle of the tests. This is a separate crate so that `zipnet-core` can forbid unsafe code.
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
// Inlined code would get the caller's optimization level.
#[inline(never)]
pub fn xor_key_stream(key: &[u8; 16], vector: &mut [u8]) {
    #[cfg(all(target_arch = "x86_64", target_feature = "sse2"))]
    if let Some(kernel) = x86::Kernel::vaes().or_else(x86::Kernel::aes_ni) {
        return kernel.xor(key, vector);
    }
    portable(key, vector);
}

fn portable(key: &[u8; 16], vector: &mut [u8]) {
    // Not inlined, so that its stack frame is the one that is wiped.
    #[inline(never)]
    fn xor(key: &[u8; 16], vector: &mut [u8]) {
        // No slice is long enough to overflow 64 bits, and a wider counter is slower.
        Ctr64BE::<Aes128Enc>::new(key.into(), &[0; 16].into()).apply_keystream(vector);
    }
    xor(key, vector);
    zeroize_stack::<8192>();
}
