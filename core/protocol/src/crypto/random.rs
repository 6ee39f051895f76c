//! The state machines' only source of randomness: a deterministic generator that the driver seeds.

use core::fmt;

use zeroize::Zeroize;

use crate::crypto::digest::Context;

/// The number of output bytes per step.
const BLOCK: usize = 224;

/// A key-erasure generator. Earlier output cannot be computed from its state, so a memory dump reveals no deleted key
/// and no past slot.
///
/// Each step expands the 32-byte key with BLAKE3's extendable output into the next key and a block of output. Output is
/// wiped as it is returned. The type is not `Clone`, because two copies would produce the same output.
pub struct Random {
    key: [u8; 32],
    block: [u8; BLOCK],
    used: usize,
}

impl Random {
    /// Creates a generator. The seed must be secret and random, except in a simulation.
    #[must_use]
    pub const fn new(seed: [u8; 32]) -> Self {
        Self { key: seed, block: [0; BLOCK], used: BLOCK }
    }

    /// Derives an independent generator for one purpose.
    ///
    /// The result depends only on the label and this generator's current key, so adding a fork does not change the
    /// others. Fork before drawing, because drawing changes the key. Equal labels give equal generators.
    #[must_use]
    pub fn fork(&self, label: &str) -> Self {
        let mut hasher = blake3::Hasher::new_derive_key(Context::RandomFork.text());
        hasher.update(&self.key).update(label.as_bytes());
        let fork = Self::new(*hasher.finalize().as_bytes());
        hasher.zeroize();
        fork
    }

    /// Mixes in fresh entropy, so that an attacker who has copied the state cannot predict later output.
    pub fn stir(&mut self, entropy: &[u8; 32]) {
        let mut hasher = blake3::Hasher::new_derive_key(Context::RandomStir.text());
        hasher.update(&self.key).update(entropy);
        let mut output = hasher.finalize_xof();
        output.fill(&mut self.key);
        self.block.zeroize();
        self.used = BLOCK;
        output.zeroize();
        hasher.zeroize();
    }

    /// Fills `out` with random bytes.
    pub fn fill(&mut self, mut out: &mut [u8]) {
        while !out.is_empty() {
            if self.used == BLOCK {
                self.refill();
            }
            let ready = &mut self.block[self.used..];
            let take = ready.len().min(out.len());
            let (head, tail) = out.split_at_mut(take);
            head.copy_from_slice(&ready[..take]);
            ready[..take].zeroize();
            self.used = self.used.saturating_add(take);
            out = tail;
        }
    }

    /// Draws 32 bytes.
    #[must_use]
    pub fn bytes(&mut self) -> [u8; 32] {
        let mut bytes = [0; 32];
        self.fill(&mut bytes);
        bytes
    }

    /// Draws a uniform 64-bit number.
    #[must_use]
    pub fn next_u64(&mut self) -> u64 {
        let mut bytes = [0; 8];
        self.fill(&mut bytes);
        u64::from_le_bytes(bytes)
    }

    /// Draws a uniform number below `n`. Rejection sampling avoids modulo bias.
    ///
    /// # Panics
    /// If `n` is zero.
    #[must_use]
    pub fn below(&mut self, n: u64) -> u64 {
        assert!(n > 0, "the upper bound of a random number is zero");
        // Rejecting the lowest 2^64 mod n values leaves a multiple of n.
        let surplus = n.wrapping_neg().checked_rem(n).expect("n is not zero");
        loop {
            let drawn = self.next_u64();
            if drawn >= surplus {
                return drawn.checked_rem(n).expect("n is not zero");
            }
        }
    }

    fn refill(&mut self) {
        let mut hasher = blake3::Hasher::new_derive_key(Context::RandomStep.text());
        hasher.update(&self.key);
        let mut output = hasher.finalize_xof();
        output.fill(&mut self.key);
        output.fill(&mut self.block);
        self.used = 0;
        output.zeroize();
        hasher.zeroize();
    }
}

impl Drop for Random {
    fn drop(&mut self) {
        self.key.zeroize();
        self.block.zeroize();
    }
}

impl fmt::Debug for Random {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Random(..)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_state_keeps_neither_used_output_nor_the_key_that_made_it() {
        let mut random = Random::new([7; 32]);
        for len in [1, 32, 191] {
            random.fill(&mut [0; 191][..len]);
            assert!(random.block[..random.used].iter().all(|byte| *byte == 0), "after {len} bytes");
            assert_ne!(random.key, [7; 32]);
        }
    }

    #[test]
    fn reseeding_wipes_the_unused_output() {
        let mut random = Random::new([7; 32]);
        random.fill(&mut [0]);
        random.stir(&[8; 32]);
        assert_eq!(random.block, [0; 224]);
    }
}
