//! Abridged messages: lossless, and as short as the manual says.

use proptest::prelude::*;
use zipnet_core::crypto::random::Random;
use zipnet_core::layout::coded::Code;
use zipnet_core::layout::params::RoundParams;
use zipnet_core::types::bitmap::Bitmap;
use zipnet_core::wire::abridged::{self, Abridged, Rosters};
use zipnet_core::wire::message::Message;
use zipnet_core::wire::{self, DecodeError, encode};

use super::compact::small;
use super::sample;

/// The header, the record and the late signatures of a round.
pub(crate) fn round(servers: usize, participants: Bitmap) -> [Message; 3] {
    let (servers, registry, live) = sample::live(servers, 3);
    let record = sample::record(&servers, participants, [vec![7], vec![0; 19]].concat());
    let signatures = Vec::from_iter(servers.iter().map(|server| sample::record_signature(server, &record)));
    [
        Message::LiveFor {
            live: Box::new(live),
            place: registry.proof(registry.at(1).expect("one of three").0),
        },
        Message::Record { record, signatures: signatures.clone() },
        Message::RecordSigned { signatures },
    ]
}

/// What a new link carries for a message, and then for the same one again.
pub(crate) fn forms(params: &RoundParams, message: &Message) -> [Vec<u8>; 2] {
    let (full, mut sent, mut received) = (encode(message), Rosters::default(), Rosters::default());
    let abridged = Abridged::new(params, &full).expect("an honest message");
    [(); 2].map(|()| {
        let bytes = sent.send(&abridged, &full).expect("the same message");
        assert_eq!(received.restore(params, &bytes).as_ref(), Ok(&full));
        assert_eq!(abridged::name(&bytes), Some(wire::name(message)));
        bytes
    })
}

fn sizes(servers: usize, participants: Bitmap) -> [usize; 3] {
    round(servers, participants).map(|message| forms(&small(), &message)[1].len())
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn every_set_of_participants_and_signers_is_restored(
        draws in prop::collection::vec(0..40_u8, 0..300),
        share in prop::sample::select(vec![0, 1, 20, 39, 40]),
        late in 0..3_usize,
    ) {
        let ones = (0..).zip(&draws).filter(|(_, draw)| **draw < share).map(|(place, _)| place);
        for mut message in round(3, Bitmap::from_ones(draws.len() as u32, ones).expect("within the length")) {
            if let Message::Record { signatures, .. } = &mut message {
                signatures.remove(late);
            }
            for params in [small(), RoundParams::coded(Code::DEFAULT)] {
                prop_assert!(forms(&params, &message)[1].len() < encode(&message).len());
            }
        }
    }
}

#[test]
fn a_further_server_adds_163_bytes_to_a_round() {
    let [few, many] = [3, 9].map(|servers| sizes(servers, Bitmap::new(3))[..2].iter().sum::<usize>());
    assert_eq!((many - few) / 6, 163);
}

#[test]
fn a_thousand_absent_clients_of_100_000_take_1_3_kilobytes() {
    let (mut absent, mut random) = (Bitmap::new(100_000), Random::new([1; 32]));
    let full = sizes(3, absent.complement())[1];
    while absent.count_ones() < 1_000 {
        absent.set(random.below(100_000) as u32);
    }
    assert!(full < 700, "{full}");
    assert_eq!((sizes(3, absent.complement())[1] - full + 50) / 100, 13);
}

#[test]
fn a_roster_is_sent_when_it_changes_and_a_missed_one_is_noticed() {
    let (mut sent, mut received) = (Rosters::default(), Rosters::default());
    let [first, changed, same] = [3, 4, 4].map(|servers| {
        let full = encode(&round(servers, Bitmap::new(3))[0]);
        sent.send(&Abridged::new(&small(), &full).expect("an honest message"), &full)
            .expect("an honest message")
    });
    for (bytes, is_restored) in
        [(&same, false), (&first, true), (&same, false), (&changed, true), (&same, true)]
    {
        assert_eq!(received.restore(&small(), bytes).is_ok(), is_restored);
    }
}

#[test]
fn a_message_that_would_not_be_restored_is_not_abridged() {
    for mut message in round(2, Bitmap::new(3)) {
        match &mut message {
            Message::LiveFor { live, .. } => live.signatures.reverse(),
            Message::Record { signatures, .. } | Message::RecordSigned { signatures } => {
                signatures[1].round.0 += 1
            }
            _ => unreachable!("a round has no other"),
        }
        assert!(Abridged::new(&small(), &encode(&message)).is_none(), "{message:?}");
    }
}

#[test]
fn a_cut_message_is_refused() {
    for message in round(2, Bitmap::new(99).complement()) {
        let [bytes, _] = forms(&small(), &message);
        for len in 0..bytes.len() {
            assert_eq!(
                Rosters::default().restore(&small(), &bytes[..len]),
                Err(DecodeError::Malformed),
                "{len}"
            );
        }
    }
}
