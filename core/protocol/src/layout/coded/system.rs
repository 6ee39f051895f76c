//! Gaussian elimination over GF(2): each row of the body is an equation, and each piece an unknown.

use alloc::vec;
use alloc::vec::Vec;

use super::rows::Column;
use super::{PIECES_MAX, ROWS, is_zero};
use crate::layout::fold::xor_into;
use crate::types::bitmap::index;

/// How many solutions a system has.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Solutions {
    None,
    /// The pieces, concatenated in the order of the columns.
    One(Vec<u8>),
    /// No solution is returned, because the choice would depend on the order of the pivots.
    Several,
}

/// The left side of an equation: one bit per piece.
#[derive(Clone, Copy, Default)]
struct Unknowns([u64; PIECES_MAX.div_ceil(64)]);

impl Unknowns {
    fn flip(&mut self, piece: usize) {
        self.0[piece / 64] ^= 1 << (piece % 64);
    }

    fn add(&mut self, other: &Self) {
        self.0.iter_mut().zip(other.0).for_each(|(word, more)| *word ^= more);
    }

    fn first(&self) -> Option<usize> {
        let word = self.0.iter().position(|word| *word != 0)?;
        Some(word << 6 | index(self.0[word].trailing_zeros()))
    }
}

/// Solves for at most [`PIECES_MAX`] pieces, given their columns and a body of [`ROWS`] rows.
pub(super) fn solve(columns: &[Column], body: &[u8], row_bytes: usize) -> Solutions {
    let mut equations = vec![Unknowns::default(); ROWS];
    for (piece, column) in columns.iter().enumerate() {
        column.iter().for_each(|row| equations[*row].flip(piece));
    }
    // For each piece, the equation whose first unknown it is. Its right side is kept in the piece's place in `values`.
    let mut pivots: Vec<Option<Unknowns>> = vec![None; columns.len()];
    let mut values = vec![0; columns.len().saturating_mul(row_bytes)];
    let place = |piece: usize| {
        let start = piece.wrapping_mul(row_bytes);
        start..start.wrapping_add(row_bytes)
    };
    let mut sum = vec![0; row_bytes];
    for (mut unknowns, row) in equations.into_iter().zip(body.chunks_exact(row_bytes)) {
        sum.copy_from_slice(row);
        loop {
            let Some(piece) = unknowns.first() else {
                if is_zero(&sum) {
                    break;
                }
                return Solutions::None;
            };
            let Some(pivot) = &pivots[piece] else {
                pivots[piece] = Some(unknowns);
                values[place(piece)].copy_from_slice(&sum);
                break;
            };
            unknowns.add(pivot);
            xor_into(&mut sum, &values[place(piece)]);
        }
    }
    for (piece, pivot) in pivots.into_iter().enumerate().rev() {
        let Some(mut unknowns) = pivot else {
            return Solutions::Several;
        };
        unknowns.flip(piece);
        sum.fill(0);
        while let Some(later) = unknowns.first() {
            unknowns.flip(later);
            xor_into(&mut sum, &values[place(later)]);
        }
        xor_into(&mut values[place(piece)], &sum);
    }
    Solutions::One(values)
}
