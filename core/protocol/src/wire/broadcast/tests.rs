//! Tests the encoding and parsing of a record's broadcast.

use alloc::vec;

use proptest::prelude::*;

use super::*;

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
        assert_eq!(postcard::to_allocvec(&params).expect("the test made it"), bytes);
        assert_eq!(postcard::from_bytes(&bytes), Ok(params));
    }
    assert!(serde_json::from_str::<RoundParams>(&coded.replace("row_bytes", "slot_bytes")).is_err());
}

proptest! {
    #[test]
    fn no_bytes_panic(broadcast in prop::collection::vec(0..3_u8, 0..64)) {
        let length = |contents: Contents<'_>| contents.messages.iter().map(|it| 8 + it.payload.len()).sum::<usize>();
        prop_assert!(read(&broadcast).is_none_or(|contents| 3 + length(contents) == broadcast.len()));
    }
}
