//! The shortest of three encodings of a [`Bitmap`].

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::types::bitmap::{Bitmap, PLACES_MAX};
use crate::wire::append;

/// The lists follow the number of places. Each of their numbers says how many places to skip before the next listed one.
#[derive(Serialize, Deserialize)]
pub(super) enum Places {
    Bits(Bitmap),
    Only(u32, Vec<u32>),
    AllBut(u32, Vec<u32>),
}

impl Places {
    pub(super) fn of(bitmap: Bitmap) -> Self {
        let listed = if bitmap.count_ones() <= bitmap.len() / 2 {
            Self::Only(bitmap.len(), gaps(&bitmap))
        } else {
            Self::AllBut(bitmap.len(), gaps(&bitmap.complement()))
        };
        core::cmp::min_by_key(Self::Bits(bitmap), listed, |places| append(places, Vec::new()).len())
    }

    /// `None` if a place is out of range.
    pub(super) fn bitmap(self) -> Option<Bitmap> {
        match self {
            Self::Bits(bitmap) => Some(bitmap),
            Self::Only(len, gaps) => from_gaps(len, &gaps),
            Self::AllBut(len, gaps) => Some(from_gaps(len, &gaps)?.complement()),
        }
    }
}

fn gaps(bitmap: &Bitmap) -> Vec<u32> {
    let mut next = 0;
    let gap = |place: u32| place.saturating_sub(core::mem::replace(&mut next, place.saturating_add(1)));
    bitmap.iter_ones().map(gap).collect()
}

fn from_gaps(len: u32, gaps: &[u32]) -> Option<Bitmap> {
    let mut next = 0;
    let places = gaps.iter().map(|gap| {
        let place = gap.saturating_add(next);
        next = place.saturating_add(1);
        place
    });
    Bitmap::from_ones((len <= PLACES_MAX).then_some(len)?, places)
}
