//! Compact records: lossless, canonical, and as long as their occupied slots.

use proptest::prelude::*;
use zipnet_core::layout::coded::Code;
use zipnet_core::layout::params::RoundParams;
use zipnet_core::types::bitmap::Bitmap;
use zipnet_core::wire::compact::{compress, expand, is_compact, is_record};
use zipnet_core::wire::message::Message;
use zipnet_core::wire::{DecodeError, encode};

use super::sample;
use crate::fixture::changed;

/// Ten slots of two bytes, so that the second byte of the slot bitmap has unused bits.
pub(crate) fn small() -> RoundParams {
    RoundParams::new(10, 2, 1).expect("the sizes are valid")
}

pub(crate) fn record_message(broadcast: Vec<u8>) -> Vec<u8> {
    let servers = sample::identities("server", 1);
    let record =
        sample::record(&servers, Bitmap::from_ones(9, [0, 2]).expect("within the length"), broadcast);
    let signatures = vec![sample::record_signature(&servers[0], &record)];
    encode(&Message::Record { record, signatures }).to_vec()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn a_compact_record_expands_to_the_same_bytes(
        slots in prop::collection::vec(prop::option::of(prop::array::uniform7(0..2_u8)), 1..40),
    ) {
        let params = RoundParams::new(slots.len().try_into().expect("few"), 7, 1).expect("the sizes are valid");
        let message = record_message(slots.iter().flat_map(|slot| slot.unwrap_or_default()).collect());
        let compact = compress(&params, &message).expect("a slot record");
        prop_assert!(is_record(&message) && !is_compact(&message) && is_compact(&compact) && !is_record(&compact));
        prop_assert_eq!(expand(&params, &compact), Ok(message));
    }
}

#[test]
fn the_length_of_a_compact_record_shows_only_how_many_slots_are_occupied() {
    let length = |written: &[usize]| {
        let broadcast = (0..16 << 10).map(|byte| u8::from(written.contains(&byte))).collect();
        compress(&RoundParams::DEFAULT, &record_message(broadcast)).expect("a slot record").len()
    };
    let empty = length(&[]);
    assert!(empty < 600, "{empty}");
    assert_eq!([length(&[0]), length(&[16_383]), length(&[256, 300, 511])], [empty + 256; 3]);
    assert_eq!(length(&[255, 256]), empty + 512);
}

#[test]
fn a_record_has_one_compact_form() {
    let mut broadcast = vec![0; 20];
    broadcast[3] = 1;
    let compact = compress(&small(), &record_message(broadcast)).expect("a slot record");
    let bits = compact.windows(4).position(|bytes| bytes == [0b10, 0, 0, 1]).expect("the bits and one slot");
    let changed = |offset: usize, byte: u8| changed(&compact, |it| it[bits + offset] = byte);
    assert_eq!(expand(&small(), &changed(3, 0)), Err(DecodeError::Malformed), "an empty slot is sent");
    assert_eq!(expand(&small(), &changed(1, 0b100)), Err(DecodeError::Malformed), "a spare bit is set");
    for len in 0..bits + 4 {
        assert_eq!(expand(&small(), &compact[..len]), Err(DecodeError::Malformed), "cut to {len}");
    }
    for (bit, flipped) in sample::bit_flips(&compact) {
        if let Ok(message) = expand(&small(), &flipped) {
            assert_eq!(compress(&small(), &message), Some(flipped), "bit {bit}");
        }
    }
}

#[test]
fn only_slot_records_of_the_right_length_have_a_compact_form() {
    let (message, coded) = (record_message(vec![0; 20]), RoundParams::coded(Code::DEFAULT));
    assert_eq!(compress(&RoundParams::DEFAULT, &message), None);
    assert_eq!(compress(&coded, &record_message(vec![0; coded.vector_bytes()])), None);
    assert_eq!(compress(&small(), &encode(&Message::RegistryWanted)), None);
    assert_eq!(
        expand(&coded, &compress(&small(), &message).expect("a slot record")),
        Err(DecodeError::Malformed)
    );
    assert_eq!(expand(&small(), &message), Err(DecodeError::Malformed));
}
