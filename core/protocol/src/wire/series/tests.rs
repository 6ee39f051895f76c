//! Tests which ranges of lots a series schedules, and when it ends.

use alloc::vec;

use proptest::prelude::*;

use super::*;

const CODE: Code = Code::DEFAULT;

/// The result of a round over this range, if clients hold messages with these entries.
fn decoded(all: &[Entry], lots: LotRange) -> Decoded {
    let entries: Vec<Entry> = all.iter().copied().filter(|entry| lots.contains(entry.lot())).collect();
    if entries.len() > ENTRIES_MAX {
        Decoded::Unreadable
    } else if entries.iter().map(|entry| CODE.pieces(*entry)).sum::<usize>() > PIECES_MAX {
        Decoded::Full(entries)
    } else {
        Decoded::Delivered { entries, messages: vec![] }
    }
}

/// The range and the result of each round of a series.
fn series(result: impl Fn(LotRange) -> Decoded) -> Vec<(LotRange, Decoded)> {
    let (mut rounds, mut next) = (vec![], Some(Schedule::FIRST));
    while let Some(schedule) = next {
        let decoded = result(schedule.lots());
        rounds.push((schedule.lots(), decoded.clone()));
        next = schedule.after(&CODE, &decoded);
        assert!(next.iter().all(Schedule::is_sound));
    }
    rounds
}

fn evenly(count: u64, length: u16) -> Vec<Entry> {
    (0..count).map(|number| Entry::new((2 * number + 1) * (LotRange::ALL.end / count / 2), length)).collect()
}

/// How many entries each round has delivered.
fn delivered(all: &[Entry]) -> Vec<usize> {
    let count =
        |(_, decoded)| if let Decoded::Delivered { entries, .. } = decoded { entries.len() } else { 0 };
    series(|lots| decoded(all, lots)).into_iter().map(count).collect()
}

#[test]
fn known_entries_are_taken_in_the_longest_prefixes_that_fit() {
    assert_eq!(delivered(&evenly(58, 240)), [58]);
    assert_eq!(delivered(&evenly(59, 240)), [0, 58, 1]);
    assert_eq!(delivered(&evenly(127, 240)), [0, 58, 58, 11]);
}

#[test]
fn unknown_entries_are_taken_in_quarters_that_widen_while_they_are_less_than_half_full() {
    assert_eq!(delivered(&evenly(200, 240)), [0, 50, 50, 50, 50]);
    assert_eq!(delivered(&evenly(128, 1)), [0, 32, 64, 32]);
    assert_eq!(delivered(&evenly(256, 240)), [0, 0, 58, 6, 0, 58, 6, 0, 58, 6, 0, 58, 6]);
}

#[test]
fn a_series_ends_after_16_repeats_or_3_unreadable_vectors_in_a_row() {
    assert_eq!(delivered(&evenly(127, 1024)).len(), 1 + 10);
    let undecidable = series(|_| Decoded::Full(evenly(3, 240)));
    assert_eq!(undecidable.len(), 1 + 16);
    assert_eq!(series(|_| Decoded::Unreadable).len(), 3);
    assert_eq!(series(|_| Decoded::Garbled).len(), 1);
}

#[test]
fn a_series_ends_if_one_lot_does_not_fit() {
    let crafted: Vec<_> = (1000..1024).map(|length| Entry::new(5, length)).collect();
    assert_eq!(delivered(&crafted), [0]);
}

proptest! {
    #[test]
    fn ranges_leave_no_gap_and_deliver_every_entry_once(
        drawn in prop::collection::btree_map(1..LotRange::ALL.end, 0..=240_u16, 0..200),
    ) {
        let all: Vec<_> = drawn.into_iter().map(|(lot, length)| Entry::new(lot, length)).collect();
        let (mut lowest, mut found) = (LotRange::ALL.start, vec![]);
        for (lots, decoded) in series(|lots| decoded(&all, lots)) {
            prop_assert_eq!(lots.start, lowest);
            if let Decoded::Delivered { entries, .. } = decoded {
                lowest = lots.end;
                found.extend(entries);
            }
        }
        prop_assert_eq!((lowest, found), (LotRange::ALL.end, all));
    }
}
