//! One counter-mode loop, compiled for 128-bit, 256-bit and 512-bit registers.
//!
//! The loop shares the first two AES rounds between blocks, which is known as counter-mode caching. Within a stripe,
//! counters differ only in byte 14, which numbers the page, and in byte 15, which numbers the block in its page. The
//! first round moves these bytes into different columns, so no S-box of the first two rounds depends on both. All other
//! steps are linear. The state after two rounds therefore satisfies
//!
//! ```text
//! state(page, block) = state(0, block) ^ state(page, 0) ^ state(0, 0)
//! ```
//!
//! and a block of a full stripe costs 8.5 rounds instead of 10. No branch or address depends on the key or the data.

/// Blocks per page. Their counters differ only in the last byte.
const PAGE: usize = 256;
/// Pages per stripe. It must divide 256, so that byte 14 never carries within a stripe.
const PAGES: usize = 4;
/// Registers that are encrypted together, to hide the latency of the AES instructions.
const LANES: usize = 8;

/// Defines `xor` from the `Register` type, the intrinsics and the `splat` function of the enclosing module.
macro_rules! kernel {
    ($features:literal) => {
        use zeroize::Zeroizing;

        use super::{LANES, PAGE, PAGES};

        const WIDTH: usize = size_of::<Register>();
        /// Blocks per register.
        const BLOCKS: usize = WIDTH / 16;
        /// The bytes that are encrypted together.
        const BATCH: usize = LANES * WIDTH;
        /// Batches per page.
        const BATCHES: usize = PAGE / (LANES * BLOCKS);
        /// The counter blocks from 0 to `BLOCKS - 1`.
        const FIRST_COUNTERS: [u8; WIDTH] = {
            let mut bytes = [0; WIDTH];
            let mut block = 0;
            while block < BLOCKS {
                bytes[16 * block + 15] = block as u8;
                block += 1;
            }
            bytes
        };

        // Not inlined, so that the caller can wipe its stack frame.
        #[inline(never)]
        #[target_feature(enable = $features)]
        pub(crate) fn xor(key: &[u8; 16], vector: &mut [u8]) {
            let mut keys = Zeroizing::new([splat(u128::from_le_bytes(*key)); 11]);
            expand(&mut keys);
            let (batches, tail) = vector.as_chunks_mut();
            for (first, stripe) in (0..).step_by(PAGES * PAGE).zip(batches.chunks_mut(PAGES * BATCHES)) {
                xor_stripe(&keys, first, stripe);
            }
            xor_tail(&keys, (batches.len() * LANES * BLOCKS) as u128, tail);
        }

        /// Derives the round keys from `keys[0]`. AESKEYGENASSIST is slower, and has no wider form.
        #[target_feature(enable = $features)]
        fn expand(keys: &mut [Register; 11]) {
            const WORDS: u128 = 0x1_0000_0001_0000_0001_0000_0001;
            let mut key = keys[0];
            for (next, constant) in keys[1..].iter_mut().zip([1, 2, 4, 8, 16, 32, 64, 128, 0x1b, 0x36]) {
                // With the rotated last word in every column, ShiftRows has no effect.
                let rotated = shuffle(key, splat(0x0c0f_0e0d * WORDS));
                let substituted = last_round(rotated, splat(constant * WORDS));
                key = xor_bits(key, shift_bytes::<4>(key));
                key = xor_bits(key, shift_bytes::<8>(key));
                key = xor_bits(key, substituted);
                *next = key;
            }
        }

        /// `first` is the counter of the stripe's first block.
        #[target_feature(enable = $features)]
        fn xor_stripe(keys: &[Register; 11], first: u128, stripe: &mut [[u8; BATCH]]) {
            let two_rounds = |counter| round(round(xor_bits(counter, keys[0]), keys[1]), keys[2]);
            let mut page_terms = [two_rounds(counters(first)); PAGES];
            for (page, term) in (0..).zip(&mut page_terms) {
                *term = xor_bits(*term, two_rounds(counters(first | page << 8)));
            }

            // If the compiler knows the number of rounds, it finishes one lane before it starts the next.
            let middle_keys = core::hint::black_box(&keys[3..10]);
            let (mut counter, step) = (counters(first), splat((BLOCKS as u128).swap_bytes()));
            for position in 0..stripe.len().min(BATCHES) {
                let mut block_terms = [counter; LANES];
                for term in &mut block_terms {
                    *term = two_rounds(counter);
                    counter = add_bytes(counter, step);
                }
                for (page, page_term) in page_terms.iter().enumerate() {
                    let Some(batch) = stripe.get_mut(page * BATCHES + position) else { break };
                    let mut states = block_terms;
                    for state in &mut states {
                        *state = xor_bits(*state, *page_term);
                    }
                    for key in middle_keys {
                        for state in &mut states {
                            *state = round(*state, *key);
                        }
                    }
                    for (bytes, state) in batch.as_chunks_mut().0.iter_mut().zip(states) {
                        *bytes = to_bytes(xor_bits(load(bytes), last_round(state, keys[10])));
                    }
                }
            }
        }

        /// Handles the bytes after the last full batch, one register at a time.
        #[target_feature(enable = $features)]
        fn xor_tail(keys: &[Register; 11], first: u128, tail: &mut [u8]) {
            for (counter, bytes) in (first..).step_by(BLOCKS).zip(tail.chunks_mut(WIDTH)) {
                let mut state = xor_bits(counters(counter), keys[0]);
                for key in &keys[1..10] {
                    state = round(state, *key);
                }
                for (byte, pad) in bytes.iter_mut().zip(to_bytes(last_round(state, keys[10]))) {
                    *byte ^= pad;
                }
            }
        }

        /// Consecutive counter blocks from `first`, which is a multiple of `BLOCKS`.
        #[target_feature(enable = $features)]
        fn counters(first: u128) -> Register {
            xor_bits(splat(first.swap_bytes()), load(&FIRST_COUNTERS))
        }

        fn load(bytes: &[u8; WIDTH]) -> Register {
            // SAFETY: both types have the same size, and every bit pattern is a valid register.
            unsafe { core::mem::transmute(*bytes) }
        }

        fn to_bytes(register: Register) -> [u8; WIDTH] {
            // SAFETY: both types have the same size, and a register has no padding.
            unsafe { core::mem::transmute(register) }
        }
    };
}

pub(super) mod aes_ni {
    use core::arch::x86_64::{
        __m128i as Register, _mm_add_epi8 as add_bytes, _mm_aesenc_si128 as round,
        _mm_aesenclast_si128 as last_round, _mm_shuffle_epi8 as shuffle, _mm_slli_si128 as shift_bytes,
        _mm_xor_si128 as xor_bits,
    };

    fn splat(block: u128) -> Register {
        load(&block.to_le_bytes())
    }

    kernel!("aes,ssse3");
}

pub(super) mod vaes_256 {
    use core::arch::x86_64::{
        __m256i as Register, _mm256_add_epi8 as add_bytes, _mm256_aesenc_epi128 as round,
        _mm256_aesenclast_epi128 as last_round, _mm256_set_epi64x, _mm256_shuffle_epi8 as shuffle,
        _mm256_slli_si256 as shift_bytes, _mm256_xor_si256 as xor_bits,
    };

    /// Copies a little-endian block into both halves of a register.
    #[target_feature(enable = "avx2")]
    fn splat(block: u128) -> Register {
        let (high, low) = ((block >> 64) as i64, block as i64);
        _mm256_set_epi64x(high, low, high, low)
    }

    kernel!("vaes,avx2");
}

pub(super) mod vaes_512 {
    use core::arch::x86_64::{
        __m512i as Register, _mm512_add_epi8 as add_bytes, _mm512_aesenc_epi128 as round,
        _mm512_aesenclast_epi128 as last_round, _mm512_bslli_epi128 as shift_bytes, _mm512_set4_epi64,
        _mm512_shuffle_epi8 as shuffle, _mm512_xor_si512 as xor_bits,
    };

    /// Copies a little-endian block into all four quarters of a register.
    #[target_feature(enable = "avx512f")]
    fn splat(block: u128) -> Register {
        let (high, low) = ((block >> 64) as i64, block as i64);
        _mm512_set4_epi64(high, low, high, low)
    }

    kernel!("vaes,avx512f,avx512bw");
}

/// Models a 512-bit register as four of 128 bits, so that processors without AVX-512 test the loop at that width.
#[cfg(test)]
pub(super) mod model_512 {
    use core::arch::x86_64::{
        __m128i, _mm_add_epi8, _mm_aesenc_si128, _mm_aesenclast_si128, _mm_set_epi64x, _mm_shuffle_epi8,
        _mm_slli_si128, _mm_xor_si128,
    };

    type Register = [__m128i; 4];

    macro_rules! for_each_quarter {
        ($($name:ident = $intrinsic:ident;)*) => {$(
            #[target_feature(enable = "aes,ssse3")]
            fn $name(left: Register, right: Register) -> Register {
                core::array::from_fn(|quarter| $intrinsic(left[quarter], right[quarter]))
            }
        )*};
    }

    for_each_quarter! {
        add_bytes = _mm_add_epi8;
        round = _mm_aesenc_si128;
        last_round = _mm_aesenclast_si128;
        shuffle = _mm_shuffle_epi8;
        xor_bits = _mm_xor_si128;
    }

    #[target_feature(enable = "sse2")]
    fn shift_bytes<const BYTES: i32>(register: Register) -> Register {
        register.map(|quarter| _mm_slli_si128::<BYTES>(quarter))
    }

    #[target_feature(enable = "sse2")]
    fn splat(block: u128) -> Register {
        [_mm_set_epi64x((block >> 64) as i64, block as i64); 4]
    }

    kernel!("aes,ssse3");
}
