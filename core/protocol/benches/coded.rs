//! The cost of the coded layout, as ratios against a reference in the same run. Fails if a limit is missed.
//!
//! `cargo bench -p zipnet-core --bench coded` runs it. Without `--bench`, each case runs once and no limit applies.

#[path = "support/timing.rs"]
mod timing;

use std::hint::black_box;
use std::process::ExitCode;
use std::time::Duration;

use zipnet_core::crypto::key::{PublicKey, RoundSecret};
use zipnet_core::crypto::pad::{PadParty, pair_key, xor_pad};
use zipnet_core::layout::coded::{Code, Decoded, Entry, LotRange, decode, write};
use zipnet_core::types::id::{Digest, GroupId, PeerId};
use zipnet_core::wire::broadcast::{Contents, Delivered};

use self::timing::compare;

const HEADER: Digest = Digest([3; 32]);

/// The limit for decoding a vector of 58 messages, in X25519 agreements.
const FULL: f64 = 300.0;

/// The limit for decoding any vector.
const CRAFTED: f64 = 1500.0;

/// The inverse of z² + 1. Only the last of the 64 traces separates two entries that differ by it.
const LAST_TRACE: u64 = 0x5555_5555_5555_5552;

/// The largest rows and the highest limit, for which elimination and tags cost most.
fn largest() -> Code {
    Code::new(128, 59_376).expect("the parameters are valid")
}

fn lot(number: u64) -> u64 {
    let hash = blake3::hash(&number.to_le_bytes());
    u64::from_le_bytes(*hash.as_bytes().first_chunk().expect("a hash has 32 bytes")) >> 16
}

fn padded(code: &Code, entry: Entry) -> Vec<u8> {
    let mut padded = vec![7; entry.length()];
    padded.resize(code.max_message_bytes(), 0);
    padded
}

/// A vector to decode.
struct Case {
    name: &'static str,
    code: Code,
    vector: Vec<u8>,
    /// How many messages it delivers. This checks that decoding gets as far as the case intends.
    messages: usize,
    limit: f64,
}

impl Case {
    fn new(name: &'static str, code: Code, limit: f64, entries: impl Iterator<Item = Entry>) -> Self {
        let (mut vector, mut messages) = (vec![0; code.vector_bytes()], 0);
        for entry in entries {
            write(&code, &HEADER, entry, &padded(&code, entry), 0xff, &mut vector);
            messages += 1;
        }
        Self { name, code, vector, messages, limit }
    }

    fn undelivered(self) -> Self {
        Self { messages: 0, ..self }
    }

    fn decode(&self) {
        let delivered = match decode(&self.code, &HEADER, LotRange::ALL, black_box(&self.vector)) {
            Decoded::Delivered { messages, .. } => messages.len(),
            Decoded::Unreadable | Decoded::Garbled | Decoded::Full(_) => 0,
        };
        assert_eq!(delivered, self.messages, "{}", self.name);
    }
}

fn cases() -> Vec<Case> {
    let (default, large) = (Code::DEFAULT, largest());
    let random = |count, length| (0..count).map(move |number| Entry::new(lot(number), length));
    let crafted = |name, entry: fn(u64) -> Entry| Case::new(name, large, CRAFTED, (0..127).map(entry));
    vec![
        Case::new("no message", default, FULL, random(0, 0)),
        Case::new("1 message of 20 bytes", default, FULL, random(1, 20)),
        Case::new("5 messages of 20 bytes", default, FULL, random(5, 20)),
        Case::new("58 messages of 240 bytes", default, FULL, random(58, 240)),
        Case::new("127 messages of 80 bytes", default, CRAFTED, random(127, 80)),
        Case::new("200 messages, unreadable", default, CRAFTED, random(200, 80)).undelivered(),
        Case::new("1 message of 464 pieces", large, CRAFTED, random(1, 59_376)),
        crafted("127 consecutive entries", |number| Entry(1 << 16 | number)),
        crafted("1 or 2 roots split off per trace", |number| {
            Entry(if number < 64 { 1 << number } else { 3 << (number - 64) })
        })
        .undelivered(),
        // Many small factors cost most, because each trace is reduced modulo each of them.
        crafted("63 pairs split by the last trace", |number| {
            Entry((lot(number / 2) << 16) ^ (number % 2 * LAST_TRACE))
        })
        .undelivered(),
        // Valid entries that differ in the lowest bit stay together for 61 traces. Elimination and 127 tags follow.
        crafted("63 late pairs, 464 pieces", |number| {
            Entry::new(lot(number / 2), if number < 44 { 300 } else { 400 } + u16::from(number % 2 == 1))
        }),
    ]
}

/// Whether decoding keeps its limit.
fn decoding(budget: Duration, case: &Case) -> bool {
    let (own, peer) = (RoundSecret::from_seed(&[1; 32]), RoundSecret::from_seed(&[2; 32]).public());
    let mut agree = || drop(black_box(own.agree(black_box(&peer))));
    let (ours, ratio) = compare(budget, &mut || case.decode(), &mut agree);
    let Case { name, limit, .. } = case;
    report(&format!("{name:33}{ours:8.1} µs {ratio:7.2} x X25519 (limit {limit})"), ratio <= *limit)
}

/// Whether sealing cover for three servers takes as long as sealing a message of this length.
fn sealing(budget: Duration, code: Code, length: u16) -> bool {
    let end = |number| PadParty { peer: PeerId([number; 32]), round_key: PublicKey([number; 32]) };
    let pairs = [1, 2, 3].map(|number| pair_key(&[number; 32], &end(1), &end(2), &GroupId([3; 32])));
    let seal = |entry: Entry, padded: &[u8], mask: u8| {
        let mut vector = vec![0; code.vector_bytes()];
        write(&code, &HEADER, black_box(entry), black_box(padded), black_box(mask), &mut vector);
        pairs.iter().for_each(|pair| xor_pad(pair, &HEADER, &mut vector));
        black_box(vector);
    };
    let (cover, message) = (Entry::new(lot(1), 0), Entry::new(lot(2), length));
    let (blank, text) = (padded(&code, cover), padded(&code, message));
    let (ours, ratio) = compare(budget, &mut || seal(cover, &blank, 0), &mut || seal(message, &text, 0xff));
    let name = format!("cover, beside {length} of {} bytes", code.max_message_bytes());
    let line = format!("{name:35}{ours:6.1} µs {ratio:7.3} x message (0.97 to 1.03)");
    report(&line, (0.97..=1.03).contains(&ratio))
}

/// Whether searching a full record takes as long under cover as for the author of its first message.
fn searching(budget: Duration) -> bool {
    let [cover, own] = [Entry::new(lot(58), 0), Entry::new(lot(0), 240)];
    let [blank, text] = [cover, own].map(|entry| padded(&Code::DEFAULT, entry));
    let message = |position: u32| {
        let entry = Some(Entry::new(lot(position.into()), 240));
        Delivered { position, entry, payload: &text[..240] }
    };
    let record = Contents { messages: (0..58).map(message).collect(), ..Contents::default() };
    let search = |entry, padded: &[u8]| black_box(&record).lists(black_box(entry), black_box(padded));
    let (ours, ratio) =
        compare(budget, &mut || assert!(!search(cover, &blank)), &mut || assert!(search(own, &text)));
    let line =
        format!("{:35}{ours:6.1} µs {ratio:7.3} x message (0.97 to 1.03)", "cover, searching a record");
    report(&line, (0.97..=1.03).contains(&ratio))
}

#[expect(clippy::print_stdout, reason = "the results are the benchmark's output")]
fn report(line: &str, kept: bool) -> bool {
    println!("{line}{}", if kept { "" } else { " !" });
    kept
}

fn main() -> ExitCode {
    let measuring = std::env::args().any(|word| word == "--bench");
    let budget = Duration::from_secs(if measuring { 2 } else { 0 });
    let mut kept = true;
    for case in cases() {
        kept &= decoding(budget, &case);
    }
    for (code, length) in [(Code::DEFAULT, 1), (Code::DEFAULT, 1024), (largest(), 1), (largest(), 59_376)] {
        kept &= sealing(budget, code, length);
    }
    kept &= searching(budget);
    if kept || !measuring {
        return ExitCode::SUCCESS;
    }
    report("the lines marked with ! miss their limit", true);
    ExitCode::FAILURE
}
