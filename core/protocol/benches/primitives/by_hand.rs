//! AES-128 in counter mode as a plain loop of the widest AES instructions, for comparison. It is never shipped.
#![expect(unsafe_code, reason = "instructions of the processor, in a benchmark only")]

use core::arch::x86_64::{
    __m128i, __m512i, _mm_add_epi64, _mm_aesenc_si128, _mm_aesenclast_si128, _mm_aeskeygenassist_si128,
    _mm_loadu_si128, _mm_set_epi8, _mm_set_epi64x, _mm_shuffle_epi8, _mm_shuffle_epi32, _mm_slli_si128,
    _mm_storeu_si128, _mm_xor_si128, _mm256_add_epi64, _mm256_aesenc_epi128, _mm256_aesenclast_epi128,
    _mm256_broadcastsi128_si256, _mm256_loadu_si256, _mm256_set_epi64x, _mm256_shuffle_epi8,
    _mm256_storeu_si256, _mm256_xor_si256, _mm512_add_epi64, _mm512_aesenc_epi128, _mm512_aesenclast_epi128,
    _mm512_broadcast_i32x4, _mm512_loadu_si512, _mm512_set_epi64, _mm512_shuffle_epi8, _mm512_storeu_si512,
    _mm512_xor_si512,
};

/// AES blocks per 512-bit register.
const WIDE: usize = 4;
/// Registers in flight at once: enough to hide the instructions' latency.
const LANES: usize = 8;
/// Bytes per iteration of the loop.
const TURN: usize = 16 * WIDE * LANES;

/// The instructions of a loop.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Width {
    Vaes512,
    Vaes256,
    AesNi,
}

/// Proof that the processor has the instructions.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Kernel(Width);

impl Kernel {
    pub(crate) fn detect() -> Option<Self> {
        let has_vaes = is_x86_feature_detected!("vaes") && is_x86_feature_detected!("avx2");
        let has_avx512 = is_x86_feature_detected!("avx512f") && is_x86_feature_detected!("avx512bw");
        let width = match (has_vaes, has_avx512) {
            (true, true) => Width::Vaes512,
            (true, false) => Width::Vaes256,
            (false, _) => Width::AesNi,
        };
        (is_x86_feature_detected!("aes") && is_x86_feature_detected!("ssse3")).then_some(Self(width))
    }

    pub(crate) fn width(self) -> Width {
        self.0
    }

    /// XORs the key stream, starting at counter zero, into `acc`. Its length must be a multiple of `TURN`.
    pub(crate) fn xor_key_stream(self, key: &[u8; 16], acc: &mut [u8]) {
        let (turns, rest) = acc.as_chunks_mut();
        assert!(rest.is_empty(), "vectors are whole turns");
        match self.0 {
            // SAFETY: `detect` found AES-NI, VAES and both parts of AVX-512.
            Width::Vaes512 => unsafe { xor_turns(key, turns) },
            // SAFETY: `detect` found AES-NI, VAES and AVX2.
            Width::Vaes256 => unsafe { xor_vaes_256(key, turns.as_flattened_mut().as_chunks_mut().0) },
            // SAFETY: `detect` found AES-NI and SSSE3.
            Width::AesNi => unsafe { xor_aes_ni(key, turns.as_flattened_mut().as_chunks_mut().0) },
        }
    }
}

/// The loop of [`xor_turns`] with two blocks per register.
#[target_feature(enable = "aes,vaes,avx2")]
fn xor_vaes_256(key: &[u8; 16], turns: &mut [[u8; 32 * LANES]]) {
    let keys = schedule(key).map(|key| _mm256_broadcastsi128_si256(key));
    let swap =
        _mm256_broadcastsi128_si256(_mm_set_epi8(8, 9, 10, 11, 12, 13, 14, 15, 7, 6, 5, 4, 3, 2, 1, 0));
    let (mut counter, step) = (_mm256_set_epi64x(1, 0, 0, 0), _mm256_set_epi64x(2, 0, 2, 0));
    for turn in turns {
        let mut blocks = [counter; LANES];
        for block in &mut blocks {
            *block = _mm256_xor_si256(_mm256_shuffle_epi8(counter, swap), keys[0]);
            counter = _mm256_add_epi64(counter, step);
        }
        for key in &keys[1..10] {
            for block in &mut blocks {
                *block = _mm256_aesenc_epi128(*block, *key);
            }
        }
        for (block, bytes) in blocks.iter().zip(turn.as_chunks_mut::<32>().0) {
            let stream = _mm256_aesenclast_epi128(*block, keys[10]);
            // SAFETY: `bytes` has the 32 bytes that are read and written, and neither access needs alignment.
            unsafe {
                let sum = _mm256_xor_si256(_mm256_loadu_si256(bytes.as_ptr().cast()), stream);
                _mm256_storeu_si256(bytes.as_mut_ptr().cast(), sum);
            }
        }
    }
}

/// The loop of [`xor_turns`] with one block per register.
#[target_feature(enable = "aes,ssse3")]
fn xor_aes_ni(key: &[u8; 16], turns: &mut [[u8; 16 * LANES]]) {
    let keys = schedule(key);
    let swap = _mm_set_epi8(8, 9, 10, 11, 12, 13, 14, 15, 7, 6, 5, 4, 3, 2, 1, 0);
    let (mut counter, step) = (_mm_set_epi64x(0, 0), _mm_set_epi64x(1, 0));
    for turn in turns {
        let mut blocks = [counter; LANES];
        for block in &mut blocks {
            *block = _mm_xor_si128(_mm_shuffle_epi8(counter, swap), keys[0]);
            counter = _mm_add_epi64(counter, step);
        }
        for key in &keys[1..10] {
            for block in &mut blocks {
                *block = _mm_aesenc_si128(*block, *key);
            }
        }
        for (block, bytes) in blocks.iter().zip(turn.as_chunks_mut::<16>().0) {
            let stream = _mm_aesenclast_si128(*block, keys[10]);
            // SAFETY: `bytes` has the 16 bytes that are read and written, and neither access needs alignment.
            unsafe {
                let sum = _mm_xor_si128(_mm_loadu_si128(bytes.as_ptr().cast()), stream);
                _mm_storeu_si128(bytes.as_mut_ptr().cast(), sum);
            }
        }
    }
}

#[target_feature(enable = "aes,vaes,avx512f,avx512bw")]
fn xor_turns(key: &[u8; 16], turns: &mut [[u8; TURN]]) {
    let keys: [__m512i; 11] = schedule(key).map(|key| _mm512_broadcast_i32x4(key));
    // The counter block is big-endian, and only its low 64 bits are incremented.
    #[rustfmt::skip]
    let swap = _mm512_broadcast_i32x4(_mm_set_epi8(
        8, 9, 10, 11, 12, 13, 14, 15, 7, 6, 5, 4, 3, 2, 1, 0,
    ));
    let mut counter = _mm512_set_epi64(3, 0, 2, 0, 1, 0, 0, 0);
    let step = _mm512_set_epi64(4, 0, 4, 0, 4, 0, 4, 0);
    for turn in turns {
        let mut blocks = [counter; LANES];
        for block in &mut blocks {
            *block = _mm512_xor_si512(_mm512_shuffle_epi8(counter, swap), keys[0]);
            counter = _mm512_add_epi64(counter, step);
        }
        for key in &keys[1..10] {
            for block in &mut blocks {
                *block = _mm512_aesenc_epi128(*block, *key);
            }
        }
        for (block, bytes) in blocks.iter().zip(turn.as_chunks_mut::<64>().0) {
            let stream = _mm512_aesenclast_epi128(*block, keys[10]);
            // SAFETY: `bytes` has the 64 bytes that are read and written, and neither access needs alignment.
            unsafe {
                let sum = _mm512_xor_si512(_mm512_loadu_si512(bytes.as_ptr().cast()), stream);
                _mm512_storeu_si512(bytes.as_mut_ptr().cast(), sum);
            }
        }
    }
}

#[target_feature(enable = "aes")]
fn schedule(key: &[u8; 16]) -> [__m128i; 11] {
    // SAFETY: `key` has the 16 bytes that are read, and the load needs no alignment.
    let mut keys = [unsafe { _mm_loadu_si128(key.as_ptr().cast()) }; 11];
    macro_rules! rounds {
        ($($round:literal $constant:literal)*) => {
            $(keys[$round] = next(keys[$round - 1], _mm_aeskeygenassist_si128::<$constant>(keys[$round - 1]));)*
        };
    }
    rounds!(1 0x01 2 0x02 3 0x04 4 0x08 5 0x10 6 0x20 7 0x40 8 0x80 9 0x1b 10 0x36);
    keys
}

#[target_feature(enable = "aes")]
fn next(key: __m128i, assist: __m128i) -> __m128i {
    let mut sum = key;
    for _ in 0..3 {
        sum = _mm_xor_si128(_mm_slli_si128::<4>(sum), key);
    }
    _mm_xor_si128(sum, _mm_shuffle_epi32::<0xff>(assist))
}
