//! Lets a run in which no client writes publish the messages of the run in which they do.
//!
//! In a coded instance, the messages determine the size of records and the number of repeats. That much is public, so
//! `--unlink` gives both runs the same decoded vectors. Any remaining difference depends on which client wrote what.

use core::cell::RefCell;
use std::collections::BTreeMap;

use zipnet_core::checks::Checks as _;
use zipnet_core::layout::coded::{Code, Decoded, LotRange};
use zipnet_core::types::id::Digest;
use zipnet_properties::remembered::Remembering;

thread_local! {
    /// A simulation is one thread.
    static TAPE: RefCell<Option<Tape>> = const { RefCell::new(None) };
}

struct Tape {
    /// By header and hash of the vector: how many other vectors were decoded before it. Both differ between the runs.
    places: BTreeMap<(Digest, [u8; 32]), usize>,
    results: Vec<Decoded>,
}

/// Executes a run whose first distinct vectors decode to `results`. Also returns the results of all its distinct
/// vectors.
pub fn starting_with<T>(results: Vec<Decoded>, run: impl FnOnce() -> T) -> (T, Vec<Decoded>) {
    TAPE.set(Some(Tape { places: BTreeMap::new(), results }));
    let ran = run();
    (ran, TAPE.take().map(|tape| tape.results).unwrap_or_default())
}

/// What a simulated committee finds in a vector.
pub fn decode(code: &Code, header: &Digest, lots: LotRange, vector: &[u8]) -> Decoded {
    let decode = || Remembering.decode(code, header, lots, vector);
    TAPE.with_borrow_mut(|tape| {
        let Some(Tape { places, results }) = tape else { return decode() };
        let next = places.len();
        let place = *places.entry((*header, blake3::hash(vector).into())).or_insert(next);
        if place == results.len() {
            results.push(decode());
        }
        results[place].clone()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_run_gets_the_results_of_the_first_in_their_order() {
        let code = Code::DEFAULT;
        let is_delivered = |(header, noise)| {
            let mut vector = vec![0; code.vector_bytes()];
            *vector.last_mut().unwrap() = noise;
            matches!(decode(&code, &Digest([header; 32]), LotRange::ALL, &vector), Decoded::Delivered { .. })
        };
        let (first, results) = starting_with(Vec::new(), || [(1, 9), (2, 0), (1, 9)].map(is_delivered));
        let (second, _) = starting_with(results, || [(3, 0), (4, 0), (3, 0)].map(is_delivered));
        assert_eq!([first, second], [[false, true, false]; 2]);
        assert!(is_delivered((3, 0)));
    }
}
