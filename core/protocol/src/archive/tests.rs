//! Tests the archive's file formats, and the verification of its records along the hash chain.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use alloc::string::ToString as _;
use alloc::sync::Arc;
use alloc::vec::Vec;
use alloc::{format, vec};

use super::*;
use crate::checks::Strict;
use crate::crypto::key::{Identity, NodeSecret};
use crate::layout::params::RoundParams;
use crate::layout::slot::{message_tree, write_slot};
use crate::signatures::signed::SignedRecord;
use crate::types::bitmap::Bitmap;
use crate::types::id::{Digest, LogId};
use crate::wire::message::Record;

const LOG: LogId = LogId([7; 32]);
const PARAMS: &RoundParams = &RoundParams::DEFAULT;

fn key(number: u8) -> Identity {
    Identity::from_secret(&NodeSecret::from_bytes([number; 32]))
}

/// A record whose message is `text` repeated, from a roster of servers 1, 2 and 3.
fn entry(round: u64, previous: Digest, text: u8, signers: &[u8]) -> Entry {
    let (header, mut broadcast) = (Digest([1; 32]), vec![0; PARAMS.vector_bytes()]);
    write_slot(PARAMS, &header, 3, &vec![text; PARAMS.payload_bytes()], 0xff, &mut broadcast);
    let mut servers = Vec::from([1, 2, 3].map(|number| key(number).peer()));
    servers.sort();
    let record = Record {
        log: LOG,
        round: Round(round),
        header,
        participants: Bitmap::new(2),
        servers,
        messages: message_tree(PARAMS, &header, &broadcast),
        broadcast,
        previous,
        aggregate: header,
        partials: Vec::new(),
        index: round,
        chain: header,
    };
    let mut note = SignedRecord::new(Arc::new(record.clone())).note();
    // Signer 0 claims to be server 1.
    let sign = |number: &u8| (key(*number.max(&1)).peer(), note.checkpoint.sign(&key(*number)));
    note.signatures = signers.iter().map(sign).collect();
    Entry::new(&record, &note)
}

fn chain(rounds: &[u64], text: u8) -> Vec<Entry> {
    let mut previous = Digest::default();
    let next = |round: &u64| {
        let entry = entry(*round, previous, text, &[1, 2, 3]);
        previous = entry.digest;
        entry
    };
    rounds.iter().map(next).collect()
}

fn bytes(entries: &[Entry]) -> Vec<u8> {
    HEADER.bytes().chain(entries.iter().flat_map(Entry::as_bytes).copied()).collect()
}

fn file(entries: &[Entry]) -> File {
    File::parse(bytes(entries), LOG, file_of(entries[0].round), PARAMS)
}

fn link(entry: &Entry) -> Link {
    Link { round: entry.round, digest: entry.digest }
}

fn bounds(walk: &Walk) -> Vec<(u64, u64)> {
    walk.spans().map(|span| (span.first.0, span.last.round.0)).collect()
}

#[test]
fn a_walk_crosses_files_and_abandoned_rounds() {
    let all = chain(&[1, 2, 5, 1020, 1030, 1031], b'a');
    for (start, first) in [
        (Start::From(Round(0)), 1),
        (Start::From(Round(3)), 5),
        (Start::After(Round(1), all[0].digest), 2),
        (Start::After(Round(2), all[1].digest), 5),
    ] {
        let mut walk = Walk::new(start, link(&all[5]));
        while let Progress::Needs(next) = walk.progress() {
            walk.step(&file(if next.digest == all[5].digest { &all[4..] } else { &all[..4] })).unwrap();
        }
        assert_eq!((walk.progress(), bounds(&walk)), (Progress::Complete, vec![(first, 1020), (1030, 1031)]));
    }
}

#[test]
fn validly_signed_records_outside_the_chain_are_rejected() {
    let (real, forged) = (chain(&[1, 2, 3], b'a'), chain(&[1, 2, 3], b'b'));
    let mut walk = Walk::new(Start::From(Round(1)), link(&real[2]));
    assert_eq!(walk.step(&file(&forged)), Err(Flaw::Forged(Round(3))));
    let mixed = file(&[real[0].clone(), forged[1].clone(), real[2].clone()]);
    walk.step(&mixed).unwrap();
    assert_eq!((bounds(&walk), walk.step(&mixed)), (vec![(3, 3)], Err(Flaw::Forged(Round(2)))));

    // The second download of a file is verified like the first.
    let span = Span { first: Round(1), last: link(&real[2]) };
    assert_eq!(span.entries(&file(&real)).unwrap().len(), 3);
    assert!(span.entries(&mixed).is_err() && span.entries(&file(&forged)).is_err());

    let mut walk = Walk::new(Start::After(Round(1), forged[0].digest), link(&real[2]));
    walk.step(&file(&real)).unwrap();
    assert_eq!(walk.progress(), Progress::Forked);
}

#[test]
fn records_before_a_gap_stay_unverified() {
    let mut all = chain(&[1, 2, 3, 4], b'a');
    let lost = all.remove(1);
    let mut walk = Walk::new(Start::From(Round(1)), link(&all[2]));
    walk.step(&file(&all)).unwrap();
    assert_eq!(walk.step(&file(&all)), Err(Flaw::Lacks(Round(2))));
    assert_eq!((walk.progress(), bounds(&walk)), (Progress::Needs(link(&lost)), vec![(3, 4)]));
}

#[test]
fn only_a_record_confirmed_under_the_pins_is_an_anchor() {
    let first = entry(1, Digest::default(), b'a', &[1, 2, 3]);
    let (provisional, forged) =
        (entry(2, first.digest, b'a', &[1, 2]), entry(3, first.digest, b'a', &[0, 2, 3]));
    assert_eq!(forged.open(PARAMS, &Strict).unwrap_err(), Flaw::Signatures(Round(3)));
    assert!(entry(2, first.digest, b'a', &[1]).open(PARAMS, &Strict).is_err());
    let is_anchor = |entry: &Entry, pins: &[u8]| {
        let pins = Vec::from_iter(pins.iter().map(|pin| key(*pin).peer()));
        matches!(entry.open_confirmed(&pins, PARAMS, &Strict), Ok(Some(_)))
    };
    assert!(is_anchor(&first, &[1, 2]));
    assert!(!is_anchor(&first, &[1, 2, 4]) && !is_anchor(&provisional, &[1, 2]) && !is_anchor(&forged, &[2]));
}

#[test]
fn truncated_damaged_and_swapped_files_yield_only_real_records() {
    let all = chain(&[1, 2], b'a');
    let whole = bytes(&all);
    assert!(whole.len() < PARAMS.vector_bytes() / 8, "mostly empty vectors are compressed");
    for at in 0..whole.len() {
        let cut = File::parse(whole[..at].to_vec(), LOG, 0, PARAMS);
        assert_eq!(cut.flaw, (at < HEADER.len()).then_some(Flaw::Format));
        assert!(whole[..at.max(HEADER.len())].starts_with(&cut.to_bytes()));
        let mut flipped = whole.clone();
        flipped[at] ^= 0x10;
        for entry in File::parse(flipped, LOG, 0, PARAMS).entries() {
            assert!(all.iter().any(|real| real.digest == entry.digest));
        }
    }
    let reversed = bytes(&[all[1].clone(), all[0].clone()]);
    for (bytes, log, number) in [(&whole, LOG, 1), (&whole, LogId([8; 32]), 0), (&reversed, LOG, 0)] {
        assert_eq!(File::parse(bytes.clone(), log, number, PARAMS).flaw, Some(Flaw::Misplaced));
    }
}

#[test]
fn an_index_is_read_as_editors_save_it() {
    let [one, two, three] = [0xa1, 0xa2, 0xa3].map(|byte| LogId([byte; 32]));
    let logs = vec![(one, None), (two, Some(3..=4)), (three, Some(0..=0))];
    let index = Index { instance: "acme mainnet".to_string(), logs };
    let text = index.to_string();
    let saved = format!("{}\r\n", text.replace('\n', "\r\n").replace("a1", "A1"));
    assert_eq!(Index::parse(&saved).as_ref(), Ok(&index));
    assert_eq!((index.between(one, three), index.between(three, one)), (Some(vec![two]), None));
    assert_eq!(Index::parse(&text.replace("archive 1", "archive 2")), Err(Flaw::Format));
    assert_eq!(Index::parse(&format!("{text}{one}")), Err(Flaw::Damaged));
}
