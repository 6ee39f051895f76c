//! The directory is a PinSketch: the sums of the odd powers of a set of field elements, from which a small set can be
//! recovered.

use alloc::vec;
use alloc::vec::Vec;

use super::field::{add_multiple, dot, invert, mul, square};
use super::roots::roots;
use super::{DIRECTORY_BYTES, ENTRIES_MAX};

/// The number of sums in a directory.
pub(super) const SUMS: usize = DIRECTORY_BYTES / 8;

/// Adds x, x³ … x²⁵⁵ to the sums, in constant time. Adding zero changes nothing.
pub(super) fn add(x: u64, sums: &mut [u64; SUMS]) {
    let (step, mut power) = (square(x), x);
    for sum in sums {
        *sum ^= power;
        power = mul(step, power);
    }
}

/// The set of at most [`ENTRIES_MAX`] nonzero elements that has this sketch, in ascending order, if there is one.
pub(super) fn decode(directory: &[u8; DIRECTORY_BYTES]) -> Option<Vec<u64>> {
    // Expand to the power sums 1 to 256. In characteristic 2, power sum 2k is the square of power sum k.
    let mut sums = Vec::with_capacity(2 * SUMS);
    for (index, odd) in directory.as_chunks().0.iter().enumerate() {
        sums.push(u64::from_le_bytes(*odd));
        sums.push(square(sums[index]));
    }
    let mut locator = shortest_recurrence(&sums)?;
    locator.reverse();
    // As in BCH decoding, if the locator has as many distinct nonzero roots as its degree, their sketch is the
    // directory.
    roots(locator).filter(|roots| !roots.contains(&0))
}

/// Berlekamp–Massey: the connection polynomial of the shortest linear recurrence that generates the sums, with one
/// coefficient more than the recurrence's length. `None` if that length exceeds [`ENTRIES_MAX`].
fn shortest_recurrence(sums: &[u64]) -> Option<Vec<u64>> {
    let (mut current, mut previous) = (vec![1], vec![1]);
    // The inverse of the discrepancy at the last change of length, and the steps since then.
    let (mut inverse, mut shift) = (1, 1_usize);
    // The sums of even powers are squares of earlier sums, so their discrepancy is always zero.
    for step in (0..sums.len()).step_by(2) {
        let discrepancy = dot(current.iter().zip(sums[..=step].iter().rev()));
        if discrepancy != 0 {
            let needed = previous.len().saturating_add(shift);
            if needed > ENTRIES_MAX + 1 {
                return None;
            }
            let replaced = (needed > current.len()).then(|| current.clone());
            current.resize(needed.max(current.len()), 0);
            add_multiple(&mut current[shift..], mul(discrepancy, inverse), &previous);
            if let Some(replaced) = replaced {
                (previous, inverse, shift) = (replaced, invert(discrepancy), 0);
            }
        }
        shift = shift.saturating_add(2);
    }
    Some(current)
}
