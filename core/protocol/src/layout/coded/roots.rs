//! Root finding with Berlekamp's trace algorithm, over a fixed basis so that it is deterministic and bounded.
//!
//! The trace Tr(y) = y + y² + y⁴ + … is 0 or 1, so the gcd with Tr(βx) separates a polynomial's roots by that bit.
//! Distinct roots differ in it for at least one β of any basis. For degree n, each of the at most 64 levels costs O(n²
//! + 64n) multiplications, regardless of the roots.

use alloc::vec;
use alloc::vec::Vec;

use super::field::{add_multiple, square};
use super::polynomial::{divide, gcd};

/// The roots of a monic polynomial in ascending order, or `None` unless it is a product of distinct linear factors.
pub(super) fn roots(polynomial: Vec<u64>) -> Option<Vec<u64>> {
    if let [roots @ .., _] = polynomial.as_slice()
        && roots.len() <= 1
    {
        return Some(roots.to_vec());
    }
    let powers = frobenius_powers(&polynomial)?;
    let (mut roots, mut factors) = (Vec::new(), vec![polynomial]);
    for bit in 0..u64::BITS {
        let trace = trace(1 << bit, &powers);
        for mut factor in core::mem::take(&mut factors) {
            let even = gcd(factor.clone(), trace.clone());
            let odd = divide(&mut factor, &even).1.to_vec();
            for part in [even, odd] {
                match part[..] {
                    [] | [_] => {}
                    [root, _] => roots.push(root),
                    _ => factors.push(part),
                }
            }
        }
        if factors.is_empty() {
            break;
        }
    }
    roots.sort_unstable();
    Some(roots)
}

/// x, x², x⁴ … x^(2⁶³) modulo a monic polynomial of degree two or more. `None` unless the next power is x again, which
/// holds exactly for products of distinct linear factors.
fn frobenius_powers(modulus: &[u64]) -> Option<Vec<Vec<u64>>> {
    let degree = modulus.len().saturating_sub(1);
    // Squaring is linear: coefficient i is squared and moves to x²ⁱ. Only the upper half needs reducing, which a table
    // does.
    let half = degree.div_ceil(2);
    let mut even_power = vec![0; degree];
    even_power[half.saturating_sub(1).saturating_mul(2)] = 1;
    let next = |_| {
        even_power.splice(..0, [0, 0]);
        divide(&mut even_power, modulus);
        even_power.truncate(degree);
        even_power.clone()
    };
    let table: Vec<_> = (half..degree).map(next).collect();

    let mut power = vec![0; degree];
    power[1] = 1;
    let mut powers = Vec::with_capacity(64);
    for _ in 0..u64::BITS {
        let mut squared = vec![0; degree];
        for (place, coefficient) in squared.iter_mut().step_by(2).zip(&power) {
            *place = square(*coefficient);
        }
        for (reduced, coefficient) in table.iter().zip(&power[half..]) {
            add_multiple(&mut squared, square(*coefficient), reduced);
        }
        powers.push(core::mem::replace(&mut power, squared));
    }
    (power == powers[0]).then_some(powers)
}

/// Tr(βx) modulo the polynomial that the powers belong to.
fn trace(mut beta: u64, powers: &[Vec<u64>]) -> Vec<u64> {
    let mut trace = vec![0; powers[0].len()];
    for power in powers {
        add_multiple(&mut trace, beta, power);
        beta = square(beta);
    }
    trace
}
