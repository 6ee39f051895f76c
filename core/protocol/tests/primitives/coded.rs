//! The coded layout returns exactly what was written, or the verdict that the specification gives.

use std::collections::BTreeMap;

use proptest::collection::{btree_map, vec};
use proptest::prelude::*;
use zipnet_core::layout::coded::{
    Code, DIRECTORY_BYTES, Decoded, ENTRIES_MAX, Entry, LotRange, PIECES_MAX, ROWS, TAG_BYTES, decode, write,
};
use zipnet_core::types::id::Digest;

pub(crate) const HEADER: Digest = Digest([6; 32]);
const CODE: Code = Code::DEFAULT;

pub(crate) type Messages = Vec<(Entry, Vec<u8>)>;

fn noise(seed: u64, length: usize) -> Vec<u8> {
    let mut bytes = vec![0; length];
    blake3::Hasher::new().update(&seed.to_le_bytes()).finalize_xof().fill(&mut bytes);
    bytes
}

pub(crate) fn message(lot: u64, bytes: Vec<u8>) -> (Entry, Vec<u8>) {
    (Entry::new(lot, bytes.len().try_into().expect("the message is short")), bytes)
}

/// Messages of the given lengths with scattered lots, in ascending order.
pub(crate) fn messages(lengths: impl IntoIterator<Item = usize>) -> Messages {
    let scattered = |number: u64| number.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 16;
    let all = (1..).zip(lengths).map(|(number, length)| message(scattered(number), noise(number, length)));
    BTreeMap::from_iter(all).into_iter().collect()
}

/// Bytes beyond the limit are cut off.
pub(crate) fn sum(code: &Code, messages: &[(Entry, Vec<u8>)]) -> Vec<u8> {
    let mut vector = vec![0; code.vector_bytes()];
    for (entry, bytes) in messages {
        let mut padded = bytes.clone();
        padded.resize(code.max_message_bytes(), 0);
        write(code, &HEADER, *entry, &padded, 0xff, &mut vector);
    }
    vector
}

fn read(code: &Code, vector: &[u8]) -> Decoded {
    decode(code, &HEADER, LotRange::ALL, vector)
}

fn entries(messages: &Messages) -> Vec<Entry> {
    messages.iter().map(|(entry, _)| *entry).collect()
}

fn delivered(messages: Messages) -> Decoded {
    Decoded::Delivered { entries: entries(&messages), messages }
}

/// Parameters and messages that fit them. Half the bytes are zero, so many messages end in zeros.
fn rounds() -> impl Strategy<Value = (Code, Messages)> {
    (1..=128_u32, 1..=24_u32).prop_flat_map(|(row_bytes, pieces)| {
        let code = Code::new(row_bytes, row_bytes * pieces).expect("the parameters are valid");
        let bytes = vec(prop_oneof![Just(0), any::<u8>()], 0..=code.max_message_bytes().min(300));
        let lots = prop_oneof![1..4_u64, 1..1_u64 << 48];
        btree_map(lots, bytes, 0..8)
            .prop_map(move |all| (code, all.into_iter().map(|(lot, bytes)| message(lot, bytes)).collect()))
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn messages_of_mixed_lengths_arrive_byte_for_byte((code, messages) in rounds()) {
        prop_assert_eq!(read(&code, &sum(&code, &messages)), delivered(messages));
    }

    #[test]
    fn cover_leaves_the_vector_unchanged(entry: u64, seed: u64) {
        let mut vector = noise(seed, CODE.vector_bytes());
        write(&CODE, &HEADER, Entry(entry), &noise(!seed, 1024), 0, &mut vector);
        prop_assert_eq!(vector, noise(seed, CODE.vector_bytes()));
    }

    #[test]
    fn a_flipped_bit_spoils_the_vector((code, messages) in rounds(), place: prop::sample::Index, bit in 0..8_u8) {
        let mut vector = sum(&code, &messages);
        let place = place.index(vector.len());
        vector[place] ^= 1 << bit;
        match read(&code, &vector) {
            Decoded::Unreadable => prop_assert!(place < DIRECTORY_BYTES),
            verdict => prop_assert_eq!(verdict, Decoded::Garbled),
        }
    }

    #[test]
    fn a_range_of_lots_is_half_open(start in 0..4_u64, end in 0..4_u64, lot in 0..4_u64, shift in 0..63_u32) {
        let range = LotRange { start: start << shift, end: end << shift };
        prop_assert_eq!(range.contains(lot << shift), (start..end).contains(&lot));
    }
}

#[test]
fn parameters_out_of_range_are_refused_with_the_range() {
    assert_eq!(Code::new(32, 1024), Ok(CODE));
    assert_eq!(CODE.vector_bytes(), 16_384);
    assert!(Code::new(1, 448).is_ok() && Code::new(128, 59_376).is_ok() && Code::new(128, 1).is_ok());
    let refusal = |row_bytes, limit| Code::new(row_bytes, limit).expect_err("out of range").to_string();
    assert_eq!(refusal(0, 1), "a row must have 1 to 128 bytes, not 0");
    assert_eq!(refusal(129, 1), "a row must have 1 to 128 bytes, not 129");
    assert_eq!(refusal(1, 0), "with 1-byte rows, the message limit must be 1 to 448 bytes, not 0");
    assert_eq!(
        refusal(32, 14_833),
        "with 32-byte rows, the message limit must be 1 to 14832 bytes, not 14833"
    );
}

#[test]
fn an_entry_is_a_lot_followed_by_a_length() {
    let entry = Entry::new(0xffff_0000_0001, 0x8002);
    assert_eq!((entry.0, entry.lot(), entry.length()), (0xffff_0000_0001_8002, 0xffff_0000_0001, 0x8002));
    assert_eq!([0, 16, 17, 240].map(|length| CODE.pieces(Entry::new(1, length))), [1, 1, 2, 8]);
}

#[test]
fn empty_and_all_zero_messages_keep_their_lengths() {
    assert_eq!(read(&CODE, &sum(&CODE, &[])), delivered(vec![]));
    let all = vec![message(1, vec![]), message(1, vec![0]), message((1 << 48) - 1, vec![0; 1024])];
    assert_eq!(read(&CODE, &sum(&CODE, &all)), delivered(all));
}

#[test]
fn a_vector_delivers_464_pieces_and_is_full_with_one_more() {
    let all = messages([240; 58]);
    assert_eq!(read(&CODE, &sum(&CODE, &all)), delivered(all));
    let all = messages([240; 58].into_iter().chain([0]));
    let mut vector = sum(&CODE, &all);
    assert_eq!(read(&CODE, &vector), Decoded::Full(entries(&all)));
    // The count decides before the body is read.
    vector[DIRECTORY_BYTES..].copy_from_slice(&noise(1, ROWS * 32));
    assert_eq!(read(&CODE, &vector), Decoded::Full(entries(&all)));
}

#[test]
fn the_longest_message_fills_a_vector() {
    for row_bytes in [1, 128] {
        let length = PIECES_MAX * row_bytes - TAG_BYTES;
        let code = Code::new(row_bytes as u32, length as u32).expect("the parameters are valid");
        let all = messages([length]);
        assert_eq!(read(&code, &sum(&code, &all)), delivered(all));
    }
}

#[test]
fn a_directory_is_readable_up_to_127_entries() {
    let all = messages([3; ENTRIES_MAX]);
    assert_eq!(read(&CODE, &sum(&CODE, &all)), delivered(all));
    for count in [128, 129, 200] {
        assert_eq!(read(&CODE, &sum(&CODE, &messages(vec![3; count]))), Decoded::Unreadable);
    }
    assert_eq!(read(&CODE, &noise(1, CODE.vector_bytes())), Decoded::Unreadable);
}

#[test]
fn a_directory_whose_locator_does_not_split_is_unreadable() {
    // The power sums of the roots of x² + x + z⁶¹, which lie outside the field.
    let times_z = |sum: u64| (sum << 1) ^ ((sum >> 63) * 0x1b);
    let mut sums = vec![0, 1];
    for power in 2..256 {
        sums.push(sums[power - 1] ^ (0..61).fold(sums[power - 2], |sum, _| times_z(sum)));
    }
    let mut vector: Vec<_> = sums.iter().skip(1).step_by(2).flat_map(|sum| sum.to_le_bytes()).collect();
    vector.resize(CODE.vector_bytes(), 0);
    assert_eq!(read(&CODE, &vector), Decoded::Unreadable);
}

#[test]
fn an_invalid_entry_garbles_even_an_overfull_vector() {
    for others in [messages([]), messages([1024; 15])] {
        for invalid in [message(9, vec![1; 1025]), message(0, vec![1])] {
            let vector = sum(&CODE, &[&others[..], &[invalid]].concat());
            assert_eq!(read(&CODE, &vector), Decoded::Garbled);
        }
    }
    let all = vec![message(9, vec![1])];
    let within = |start, end| decode(&CODE, &HEADER, LotRange { start, end }, &sum(&CODE, &all));
    assert_eq!([within(1, 9), within(10, 20)], [Decoded::Garbled, Decoded::Garbled]);
    assert_eq!(within(9, 10), delivered(all));
}

#[test]
fn pieces_are_counted_before_the_system_is_built() {
    let code = Code::new(1, 448).expect("the parameters are valid");
    let all = messages([448; 20]);
    assert_eq!(read(&code, &sum(&code, &all)), Decoded::Full(entries(&all)));
}

#[test]
fn a_vector_of_another_size_or_header_is_garbled() {
    for size in [0, DIRECTORY_BYTES, CODE.vector_bytes() - 1, CODE.vector_bytes() + 32] {
        assert_eq!(read(&CODE, &vec![0; size]), Decoded::Garbled);
    }
    let vector = sum(&CODE, &messages([5]));
    assert_eq!(decode(&CODE, &Digest([7; 32]), LotRange::ALL, &vector), Decoded::Garbled);
}

#[test]
fn two_equal_entries_cancel_in_the_directory() {
    let (others, first) = (messages([5, 50]), message(9, vec![1]));
    let with = |second| read(&CODE, &sum(&CODE, &[&others[..], &[first.clone(), second]].concat()));
    assert_eq!(with(message(9, vec![2])), Decoded::Garbled);
    assert_eq!(with(first.clone()), delivered(others.clone()));
}

/// The rows of an entry's piece as the specification gives them, sorted, without those that cancel.
pub(crate) fn rows(entry: Entry, piece: usize) -> Vec<usize> {
    let mut draws = vec![0; 18 * (piece + 1)];
    let mut hasher = blake3::Hasher::new_derive_key("zipnet v1 coded rows");
    hasher.update(&HEADER.0).update(&entry.0.to_le_bytes()).finalize_xof().fill(&mut draws);
    let row = |draw: &[u8; 2]| usize::from(u16::from_le_bytes(*draw)) * ROWS / 65_536;
    let drawn: Vec<_> = draws[18 * piece..].as_chunks().0.iter().map(row).collect();
    (0..ROWS).filter(|row| drawn.iter().filter(|other| *other == row).count() % 2 == 1).collect()
}

#[test]
fn a_message_with_a_wrong_tag_or_padding_is_dropped() {
    let (others, changed) = (messages([5, 50]), message(9, vec![1; 20]));
    let all = [std::slice::from_ref(&changed), &others[..]].concat();
    // The first and last byte of the tag, the message and the padding.
    for byte in [0, 15, 16, 35, 36, 63] {
        let mut vector = sum(&CODE, &all);
        for row in rows(changed.0, byte / 32) {
            vector[DIRECTORY_BYTES + row * 32 + byte % 32] ^= 1;
        }
        assert_eq!(
            read(&CODE, &vector),
            Decoded::Delivered { entries: entries(&all), messages: others.clone() }
        );
    }
}

/// One message of 464 pieces whose columns are linearly dependent. The lot was found by trying each from 1.
pub(crate) fn dependent() -> (Code, Messages) {
    (Code::new(1, 448).expect("the parameters are valid"), vec![message(25_607, noise(1, 448))])
}

#[test]
fn a_system_with_several_solutions_delivers_nothing() {
    let (code, all) = dependent();
    assert_eq!(code.pieces(all[0].0), PIECES_MAX);
    let mut vector = sum(&code, &all);
    assert_eq!(read(&code, &vector), Decoded::Full(entries(&all)));
    // A contradiction takes precedence, even in the last row.
    *vector.last_mut().expect("a vector has rows") ^= 1;
    assert_eq!(read(&code, &vector), Decoded::Garbled);
}
