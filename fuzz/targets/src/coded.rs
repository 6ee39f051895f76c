//! Fuzzes the decoder of the coded layout. Random bytes would almost never form a valid directory, so the input is a
//! list of actions that build a vector.

use std::collections::BTreeSet;

use zipnet_core::layout::coded::{
    Code, DIRECTORY_BYTES, Decoded, ENTRIES_MAX, Entry, LotRange, PIECES_MAX, decode, write,
};
use zipnet_core::layout::fold::xor_into;
use zipnet_core::types::id::Digest;

use crate::Verdict;
use crate::draw::{Draw, Script};
use crate::memory::bounded;

const HEADER: Digest = Digest([6; 32]);

/// The actions. Each is followed by a number and a chunk of bytes.
const WRITE: u8 = 0;
const CLAIM: u8 = 1;
const NOISE: u8 = 2;

/// Enough to overflow the directory.
const ACTIONS_MAX: usize = 140;

fn add(code: &Code, entry: Entry, message: &[u8], vector: &mut [u8]) {
    let mut padded = message.to_vec();
    padded.resize(code.max_message_bytes(), 0);
    write(code, &HEADER, entry, &padded, 0xff, vector);
}

/// The entries found have the directory as their sketch, and only written messages are delivered. Without noise, the entries
/// are the written ones, and every message of a vector that is not full arrives.
pub(crate) fn coded(bytes: &[u8]) -> Verdict {
    let mut draw = Draw::new(bytes);
    let Ok(code) = Code::new(draw.byte().unwrap_or(0).into(), draw.short().into()) else {
        return Verdict::Refused;
    };
    let mut vector = vec![0; code.vector_bytes()];
    let (mut written, mut noisy) = (Vec::new(), false);
    for _ in 0..ACTIONS_MAX {
        let Some(action) = draw.byte() else { break };
        let (number, chunk) = (draw.short(), draw.chunk());
        match action % 3 {
            // The number is the length. The chunk's first six bytes are the lot, and the message repeats the chunk.
            kind @ (WRITE | CLAIM) => {
                let entry =
                    Entry::new(chunk.iter().take(6).fold(0, |lot, byte| lot << 8 | u64::from(*byte)), number);
                let mut message: Vec<_> = chunk.iter().copied().cycle().take(entry.length()).collect();
                message.resize(entry.length(), 0);
                let mut own = vec![0; vector.len()];
                add(&code, entry, &message, &mut own);
                // A claim has an entry but no pieces.
                let end = if kind == CLAIM { DIRECTORY_BYTES } else { own.len() };
                xor_into(&mut vector[..end], &own[..end]);
                noisy |= kind == CLAIM;
                written.push((entry, message));
            }
            // The number is the offset.
            _ => {
                vector.iter_mut().skip(number.into()).zip(chunk).for_each(|(byte, noise)| *byte ^= noise);
                noisy = true;
            }
        }
    }
    written.sort();

    let decoded = bounded(bytes, || decode(&code, &HEADER, LotRange::ALL, &vector));
    let distinct = written.iter().map(|(entry, _)| *entry).collect::<BTreeSet<_>>();
    if !noisy && distinct.len() == written.len() && written.len() <= ENTRIES_MAX {
        let valid = |entry: &Entry| entry.lot() != 0 && entry.length() <= code.max_message_bytes();
        let entries = Vec::from_iter(distinct);
        if entries.iter().all(valid) {
            let fits = entries.iter().map(|entry| code.pieces(*entry)).sum::<usize>() <= PIECES_MAX;
            // A system that fits can still have several solutions.
            let full = decoded == Decoded::Full(entries.clone());
            assert!(full || fits && decoded == Decoded::Delivered { entries, messages: written.clone() });
        } else if !entries.contains(&Entry(0)) {
            assert_eq!(decoded, Decoded::Garbled, "an invalid entry was accepted");
        }
    }
    let (entries, messages) = match decoded {
        Decoded::Unreadable | Decoded::Garbled => return Verdict::Refused,
        Decoded::Full(entries) => (entries, Vec::new()),
        Decoded::Delivered { entries, messages } => (entries, messages),
    };
    assert!(entries.len() <= ENTRIES_MAX && entries.is_sorted_by(|a, b| a < b));
    assert!(messages.iter().all(|message| written.contains(message)), "a message was not written");
    entries.iter().for_each(|entry| add(&code, *entry, &[], &mut vector));
    assert!(vector[..DIRECTORY_BYTES].iter().all(|byte| *byte == 0), "the entries have another sketch");
    Verdict::Taken
}

/// Inputs for each verdict, and one with the largest parameters.
pub(crate) fn seeds() -> Vec<(String, Vec<u8>)> {
    let code = |row_bytes, limit| Script::default().byte(row_bytes).short(limit);
    let then = |script: Script, action, number, chunk: &[u8]| script.byte(action).short(number).chunk(chunk);
    let two = || then(then(code(32, 1024), WRITE, 5, b"hello"), WRITE, 240, b"another lot");
    let many = |count, script, length| {
        (1..=count).fold(script, |script, lot| then(script, WRITE, length, &[lot; 6]))
    };
    let seeds = [
        ("empty", code(32, 1024)),
        ("two", two()),
        ("largest", many(1, code(128, 59_376), 59_376)),
        ("full", many(15, code(32, 1024), 1024)),
        ("127-entries", many(127, code(8, 8), 3)),
        ("128-entries", many(128, code(8, 8), 3)),
        ("overlong", then(two(), WRITE, 1025, b"long")),
        ("equal-entries", then(then(two(), WRITE, 7, b"equal a"), WRITE, 7, b"equal b")),
        ("claim", then(two(), CLAIM, 20, b"no pieces")),
        ("noisy-directory", then(two(), NOISE, 0, b"noise")),
        ("noisy-body", then(two(), NOISE, DIRECTORY_BYTES, b"noise")),
    ];
    seeds.into_iter().map(|(name, script)| (name.to_owned(), script.0)).collect()
}
