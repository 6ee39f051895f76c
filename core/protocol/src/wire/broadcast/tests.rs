//! Tests the encoding and parsing of a record's broadcast.

use alloc::vec;

use proptest::prelude::*;

use super::*;
use crate::layout::slot::write_slot;
use crate::types::bitmap::Bitmap;

const PARAMS: RoundParams = RoundParams::coded(Code::DEFAULT);

fn read(broadcast: &[u8]) -> Option<Contents<'_>> {
    Contents::read(&PARAMS, &Digest::default(), broadcast)
}

fn delivered(messages: &[(u64, &[u8])]) -> Vec<u8> {
    let entry = |lot, bytes: &[u8]| Entry::new(lot, bytes.len().try_into().expect("the test made it"));
    let messages: Vec<_> = messages.iter().map(|(lot, bytes)| (entry(*lot, bytes), bytes.to_vec())).collect();
    let entries = messages.iter().map(|(entry, _)| *entry).chain([Entry::new(99, 1)]).collect();
    encode(&Decoded::Delivered { entries, messages }, true, false)
}

#[test]
fn a_coded_record_keeps_exact_bytes() {
    let broadcast = delivered(&[(1, b""), (2, b"a\0")]);
    assert_eq!(broadcast, [0, 1, 1, 0, 0, 1, 0, 0, 0, 0, 0, 2, 0, 2, 0, 0, 0, 0, 0, b'a', 0]);
    let contents = read(&broadcast).expect("the test made it");
    assert_eq!(contents.tree(), Tree::of([&b""[..], b"a\0"]));
    assert_eq!(contents.garbled, 1);
    assert_eq!(
        contents.status,
        Some(Status { verdict: Verdict::Delivered, is_repeat: true, continues: false })
    );
}

#[test]
fn every_verdict_is_read_back() {
    let results = [Decoded::Full(vec![Entry(7)]), Decoded::Unreadable, Decoded::Garbled];
    for (decoded, verdict) in results.iter().zip([Verdict::Full, Verdict::Unreadable, Verdict::Garbled]) {
        let status = read(&encode(decoded, false, true)).expect("the test made it").status;
        assert_eq!(status, Some(Status { verdict, is_repeat: false, continues: true }));
    }
}

#[test]
fn a_malformed_broadcast_is_refused() {
    let whole = delivered(&[(1, b"one")]);
    let full_with_message = [&[1], &whole[1..]].concat();
    let (unsorted, twice) = (delivered(&[(2, b""), (1, b"")]), delivered(&[(1, b""), (1, b"")]));
    let too_long = delivered(&[(1, &[7; 1025])]);
    let cut = &whole[..whole.len() - 1];
    for broadcast in
        [&[0, 0][..], &[4, 0, 0], &[0, 4, 0], cut, &full_with_message, &unsorted, &twice, &too_long]
    {
        assert!(!fits(&PARAMS, broadcast), "{broadcast:?}");
    }
}

#[test]
fn parameters_of_both_layouts_are_read_back() {
    let coded = r#"{"layout":"coded","row_bytes":32,"max_message_bytes":1024}"#;
    let slots = r#"{"num_slots":64,"slot_bytes":256,"tag_len":16}"#;
    for (params, json, bytes) in
        [(PARAMS, coded, [0, 32, 128, 8]), (RoundParams::DEFAULT, slots, [64, 128, 2, 16])]
    {
        assert_eq!(serde_json::to_string(&params).expect("the test made it"), json);
        assert_eq!(serde_json::from_str::<RoundParams>(json).expect("the test made it"), params);
        assert_eq!(postcard::to_vec(&params).expect("the test made it"), bytes);
        assert_eq!(postcard::from_bytes(&bytes), Ok(params));
    }
    assert!(serde_json::from_str::<RoundParams>(&coded.replace("row_bytes", "slot_bytes")).is_err());
}

/// The record of a round with this many participants.
fn record(params: &RoundParams, participants: u32, broadcast: Vec<u8>) -> Record {
    let (log, round, header, previous, aggregate, chain) = Default::default();
    Record {
        participants: Bitmap::from_ones(participants, 0..participants).expect("the test made it"),
        messages: Contents::read(params, &header, &broadcast).expect("the test made it").tree(),
        servers: Vec::new(),
        partials: Vec::new(),
        index: 0,
        broadcast,
        log,
        round,
        header,
        previous,
        aggregate,
        chain,
    }
}

#[test]
fn noise_spoils_a_round_unless_its_participants_could_overload_it() {
    use Damage::{Saturated, Spoiled};
    let slots = RoundParams::DEFAULT;
    let noise = |garbled: usize| [vec![7; garbled * 256], vec![0; (64 - garbled) * 256]].concat();
    let coded = |decoded| encode(&decoded, false, false);
    let one =
        Decoded::Delivered { entries: vec![Entry::new(1, 0)], messages: vec![(Entry::new(1, 0), vec![])] };
    for (params, participants, broadcast, expected) in [
        (slots, 12, noise(6), None),
        (slots, 12, noise(7), Some(Spoiled)),
        (slots, 127, noise(64), Some(Spoiled)),
        (slots, 128, noise(64), Some(Saturated)),
        (slots, 128, noise(49), Some(Saturated)),
        (slots, 128, noise(48), None),
        (PARAMS, 1, coded(one.clone()), None),
        (PARAMS, 0, coded(one), Some(Spoiled)),
        (PARAMS, 12, delivered(&[(1, b"another message was dropped")]), Some(Spoiled)),
        (PARAMS, 12, coded(Decoded::Full(Vec::new())), Some(Saturated)),
        (PARAMS, 127, coded(Decoded::Unreadable), Some(Spoiled)),
        (PARAMS, 128, coded(Decoded::Unreadable), Some(Saturated)),
        (PARAMS, 1000, coded(Decoded::Garbled), Some(Spoiled)),
    ] {
        let damage = Damage::of(&params, &record(&params, participants, broadcast));
        assert_eq!(damage, expected, "{params:?} {participants}");
    }
}

proptest! {
    #[test]
    fn honest_writers_spoil_no_round(writes in prop::collection::vec((0..8_u32, any::<u8>()), 0..40)) {
        let params = RoundParams::new(8, 2, 1).expect("the test made it");
        let (mut vector, mut writers) = (vec![0; 16], 0);
        for (slot, byte) in writes {
            write_slot(&params, &Digest::default(), slot, &[byte], 0xff, &mut vector);
            writers += 1;
        }
        prop_assert_ne!(Damage::of(&params, &record(&params, writers, vector)), Some(Damage::Spoiled));
    }

    #[test]
    fn no_bytes_panic(broadcast in prop::collection::vec(0..3_u8, 0..64)) {
        let length = |contents: Contents<'_>| contents.messages.iter().map(|it| 8 + it.payload.len()).sum::<usize>();
        prop_assert!(read(&broadcast).is_none_or(|contents| 3 + length(contents) == broadcast.len()));
    }
}
