//! Arithmetic in GF(2⁶⁴) modulo z⁶⁴ + z⁴ + z³ + z + 1, in constant time. Bit i is the coefficient of zⁱ; addition is
//! XOR.
//!
//! No crate fits: `polyval` exposes only GF(2¹²⁸), `clmul` needs a nightly compiler, and `minisketch-rs` binds a C++
//! library. The processor's carry-less multiplication needs unsafe code, and integer multiplication is fast enough.

/// Every fourth bit.
const SPACED: u64 = 0x1111_1111_1111_1111;

/// The product of two elements.
#[inline]
pub(super) fn mul(a: u64, b: u64) -> u64 {
    reduce(carryless(a, b))
}

/// The square of an element: its bits move to the even positions.
#[inline]
pub(super) fn square(a: u64) -> u64 {
    let spread = |mut half: u64| {
        half = (half | half << 16) & 0x0000_ffff_0000_ffff;
        half = (half | half << 8) & 0x00ff_00ff_00ff_00ff;
        half = (half | half << 4) & 0x0f0f_0f0f_0f0f_0f0f;
        half = (half | half << 2) & 0x3333_3333_3333_3333;
        u128::from((half | half << 1) & 0x5555_5555_5555_5555)
    };
    reduce(spread(a >> 32) << 64 | spread(a & 0xffff_ffff))
}

/// The inverse of a nonzero element, which is its power 2⁶⁴ − 2 (Itoh–Tsujii).
pub(super) fn invert(a: u64) -> u64 {
    // Each step turns the power 2ᵏ − 1 into the power 2²ᵏ⁺¹ − 1.
    let step = |power: u64, k: u32| {
        let shifted = (0..k).fold(power, |power, _| square(power));
        mul(square(mul(shifted, power)), a)
    };
    square([1, 3, 7, 15, 31].into_iter().fold(a, step))
}

/// The sum of the products of the pairs.
#[inline]
pub(super) fn dot<'a>(pairs: impl Iterator<Item = (&'a u64, &'a u64)>) -> u64 {
    reduce(pairs.fold(0, |sum, (a, b)| sum ^ carryless(*a, *b)))
}

/// Adds `factor` times each term to the corresponding sum.
pub(super) fn add_multiple(sums: &mut [u64], factor: u64, terms: &[u64]) {
    for (sum, term) in sums.iter_mut().zip(terms) {
        *sum ^= mul(factor, *term);
    }
}

/// Carry-less multiplication from integer multiplications of every fourth bit. The three bits in between absorb the
/// carries of up to 15 terms, so the top four bits of `a`, which would add a 16th, are multiplied separately.
#[inline(always)]
fn carryless(a: u64, b: u64) -> u128 {
    let split = |x: u64| [x & SPACED, x & SPACED << 1, x & SPACED << 2, x & SPACED << 3];
    let wide = |x: u64, y: u64| u128::from(x).wrapping_mul(u128::from(y));
    let ([a0, a1, a2, a3], top) = (split(a & u64::MAX >> 4), a & !(u64::MAX >> 4));
    let [b0, b1, b2, b3] = split(b);
    let spaced = u128::from(SPACED) << 64 | u128::from(SPACED);
    let c0 = (wide(a0, b0) ^ wide(a1, b3) ^ wide(a2, b2) ^ wide(a3, b1)) & spaced;
    let c1 = (wide(a0, b1) ^ wide(a1, b0) ^ wide(a2, b3) ^ wide(a3, b2)) & spaced << 1;
    let c2 = (wide(a0, b2) ^ wide(a1, b1) ^ wide(a2, b0) ^ wide(a3, b3)) & spaced << 2;
    let c3 = (wide(a0, b3) ^ wide(a1, b2) ^ wide(a2, b1) ^ wide(a3, b0)) & spaced << 3;
    c0 ^ c1 ^ c2 ^ c3 ^ wide(top, b0) ^ wide(top, b1) ^ wide(top, b2) ^ wide(top, b3)
}

/// Reduces a product with z⁶⁴ = z⁴ + z³ + z + 1.
#[inline(always)]
#[expect(clippy::as_conversions, reason = "takes the two halves")]
fn reduce(product: u128) -> u64 {
    let (high, low) = ((product >> 64) as u64, product as u64);
    let high = high ^ high >> 60 ^ high >> 61 ^ high >> 63;
    low ^ high ^ high << 1 ^ high << 3 ^ high << 4
}
