//! Tests of the coded layout that need its internals. The others are in `tests/primitives/coded.rs`.

use alloc::vec;
use alloc::vec::Vec;

use proptest::collection::btree_set;
use proptest::prelude::*;

use super::field::{add_multiple, invert, mul, square};
use super::roots::roots;
use super::*;

/// Multiplication by shifting and adding.
fn schoolbook(a: u64, b: u64) -> u64 {
    (0..64).rev().fold(0, |sum: u64, bit| (sum << 1) ^ ((sum >> 63) * 0x1b) ^ ((b >> bit & 1) * a))
}

/// Multiplies a polynomial by x + root for each root.
fn with_roots(polynomial: &[u64], roots: &[u64]) -> Vec<u64> {
    roots.iter().fold(polynomial.to_vec(), |product, root| {
        let mut next = [&[0], &product[..]].concat();
        add_multiple(&mut next, *root, &product);
        next
    })
}

/// Mostly ones, which cause the most carries.
fn dense() -> impl Strategy<Value = u64> {
    any::<[u64; 5]>().prop_map(|words| words.into_iter().fold(0, |bits, word| bits | word))
}

proptest! {
    #[test]
    fn the_field_agrees_with_schoolbook_multiplication(
        a in prop_oneof![any::<u64>(), dense()],
        b in prop_oneof![any::<u64>(), dense()],
    ) {
        prop_assert_eq!(mul(a, b), schoolbook(a, b));
        prop_assert_eq!(square(a), schoolbook(a, a));
        prop_assert_eq!(mul(a, invert(a)), u64::from(a != 0));
    }

    #[test]
    fn distinct_roots_are_found(set in btree_set(any::<u64>(), 0..8)) {
        let set = Vec::from_iter(set);
        prop_assert_eq!(roots(with_roots(&[1], &set)), Some(set));
    }
}

#[test]
fn roots_that_differ_in_any_one_bit_are_separated() {
    for bit in 0..64 {
        assert_eq!(roots(with_roots(&[1], &[0, 1 << bit])), Some(vec![0, 1 << bit]));
    }
}

#[test]
fn roots_that_only_the_last_trace_separates_are_found() {
    let trace = |y: u64| (0..64).fold((0, y), |(sum, power), _| (sum ^ power, square(power))).0;
    // The last element of the dual basis is the inverse of the modulus's derivative, z² + 1.
    let last = invert(0b101);
    assert!((0..64).all(|bit| trace(mul(1 << bit, last)) == u64::from(bit == 63)));
    assert_eq!(roots(with_roots(&[1], &[0, last])), Some(vec![0, last]));
}

#[test]
fn a_polynomial_with_a_repeated_root_or_an_irreducible_factor_is_refused() {
    // x² + x + c is irreducible if the trace of c is 1, as that of z⁶¹ is.
    let irreducible = [1 << 61, 1, 1];
    for others in [&[][..], &[9], &[9, 1 << 40, u64::MAX]] {
        assert_eq!(roots(with_roots(&irreducible, others)), None);
        assert_eq!(roots(with_roots(&with_roots(&[1], &[5, 5]), others)), None);
    }
}

#[test]
fn cover_and_every_length_take_the_steps_of_the_longest_message() {
    let code = Code::new(8, 100).expect("the parameters are valid");
    let steps = |length: u16, mask: u8| {
        let mut padded = vec![7; length.into()];
        padded.resize(100, 0);
        let mut sizes = Vec::new();
        encode(&code, &Digest([1; 32]), Entry::new(5, length), &padded, mask, |_, bytes| {
            sizes.push(bytes.len())
        });
        sizes
    };
    let longest = steps(100, 0xff);
    assert_eq!(longest.len(), 128 + 15 * 9);
    for length in 0..=100 {
        assert_eq!(steps(length, 0xff), longest, "a message of {length} bytes");
        assert_eq!(steps(length, 0), longest, "cover of {length} bytes");
    }
}
