//! Polynomials over the field, as lists of coefficients that start with the constant term.

use alloc::vec::Vec;

use super::field::{add_multiple, invert, mul};

/// Divides by a monic polynomial in place. Returns the remainder, which has one coefficient less than the divisor
/// unless the dividend has even fewer, and the quotient.
pub(super) fn divide<'a>(dividend: &'a mut [u64], divisor: &[u64]) -> (&'a [u64], &'a [u64]) {
    let (_, lower) = divisor.split_last().expect("the divisor is an empty polynomial");
    for shift in (0..dividend.len().saturating_sub(lower.len())).rev() {
        let (rest, quotient) = dividend[shift..].split_at_mut(lower.len());
        if quotient[0] != 0 {
            add_multiple(rest, quotient[0], lower);
        }
    }
    dividend.split_at(lower.len().min(dividend.len()))
}

/// The monic greatest common divisor of a monic polynomial and any other.
pub(super) fn gcd(mut monic: Vec<u64>, mut other: Vec<u64>) -> Vec<u64> {
    loop {
        let (remainder, _) = divide(&mut other, &monic);
        let Some(degree) = remainder.iter().rposition(|coefficient| *coefficient != 0) else {
            return monic;
        };
        if degree == 0 {
            return alloc::vec![1];
        }
        let inverse = invert(remainder[degree]);
        other.truncate(degree);
        other.iter_mut().for_each(|coefficient| *coefficient = mul(inverse, *coefficient));
        other.push(1);
        core::mem::swap(&mut monic, &mut other);
    }
}
