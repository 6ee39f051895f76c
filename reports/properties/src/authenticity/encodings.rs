//! Checks that a message has one encoding, and that the decoders refuse what section 7 of `docs/protocol.md` forbids.

use std::collections::BTreeSet;
use std::sync::Arc;

use zipnet_core::crypto::tree::Tree;
use zipnet_core::layout::coded::{self, Code, Decoded, Entry, LotRange};
use zipnet_core::layout::params::RoundParams;
use zipnet_core::types::bitmap::Bitmap;
use zipnet_core::types::id::Digest;
use zipnet_core::wire::broadcast::{self, Contents};
use zipnet_core::wire::message::{Command, Message, Record};
use zipnet_core::wire::relay::RelayMessage;
use zipnet_core::wire::{self, DecodeError};

use super::digests::derive;
use super::{Verdict, changed, need};

/// Decodes a message of any kind, and encodes it again.
pub(super) fn again(bytes: &[u8]) -> Result<Arc<[u8]>, DecodeError> {
    match RelayMessage::decode(bytes) {
        Some(message) => Ok(message?.encode()),
        None => Ok(wire::encode(&wire::decode(bytes)?)),
    }
}

/// Alters the frame of a valid message, and its bytes at some places.
pub(super) fn bytes(valid: &[u8], dice: &[u8; 32]) -> Verdict {
    let with = |at: usize, new: &[u8]| [&valid[..at], new, &valid[at + 1..]].concat();
    let longer = [valid, &[0]].concat();
    let errors = [
        (with(0, &[2]), DecodeError::Version { theirs: 2 }),
        (with(1, &[19]), DecodeError::Kind { kind: 19 }),
        (longer, DecodeError::Trailing { bytes: 1 }),
    ];
    for (bytes, error) in errors {
        need(again(&bytes) == Err(error), &format!("does not refuse a message with the error \"{error}\""))?;
    }
    // Most kinds have a number right after their first identifier.
    let places = dice[..8].iter().map(|die| usize::from(*die) * valid.len() / 256).chain([2, 34, 35]);
    for (at, byte) in places.filter_map(|at| Some((at, *valid.get(at)?))) {
        for bytes in [with(at, &[byte ^ 1]), with(at, &[byte | 0x80, 0])] {
            need(
                again(&bytes).ok().is_none_or(|own| *own == *bytes),
                "accepts a second encoding of a message",
            )?;
        }
    }
    let is_canonical = |bytes: &[u8]| wire::is_canonical(&1_u64, bytes);
    need(!is_canonical(&[2]) && !is_canonical(&[1, 0]), "takes other bytes for the encoding of a value")
}

/// Fills each list of a message to its limit, and beyond it.
pub(super) fn limits(message: &Message) -> Verdict {
    fn fill<T: Clone>(list: &mut Vec<T>, len: usize) -> Option<()> {
        let first = list.first()?.clone();
        list.resize(len, first);
        Some(())
    }
    let filled = |list: u8, extra: usize| {
        let (mut message, servers) = (message.clone(), 256 + extra);
        match (&mut message, list) {
            (Message::Propose(Command::OpenRound(header)), 0) => fill(&mut header.servers, servers),
            (Message::Propose(Command::ChangeClients(batch)), 0) => fill(&mut batch.register, 1024 + extra),
            (Message::Propose(Command::ChangeClients(batch)), 1) => fill(&mut batch.expire, 1024 + extra),
            (Message::Live(live), 0) => fill(&mut live.header.servers, servers),
            (Message::LiveFor { live, .. }, 0) => fill(&mut live.signatures, servers),
            (Message::LiveFor { place: Some(proof), .. }, 1) => fill(&mut proof.path, 18 + extra),
            (Message::Record { record, .. }, 0) => fill(&mut record.servers, servers),
            (Message::Record { record, .. }, 1) => fill(&mut record.partials, servers),
            _ => None,
        }?;
        let entry = if let Message::Propose(it) = &message { Some(wire::encode_command(it)) } else { None };
        let decodes = wire::decode(&wire::encode(&message)).is_ok();
        Some([decodes, entry.map_or(decodes, |entry| wire::decode_command(&entry).is_ok())])
    };
    let holds =
        |list| filled(list, 0).is_none_or(|full| full == [true; 2] && filled(list, 1) == Some([false; 2]));
    need(holds(0) && holds(1), "has another limit for a list than specified")
}

/// Compares bitmaps with sets, and decodes some as the participants of a sum.
pub(super) fn bitmaps(dice: &[u8; 32]) -> Verdict {
    for &[len, one, other, last] in dice.as_chunks().0 {
        let places = u32::from(len % 16) + 1;
        let set = |bits: u8| -> BTreeSet<u32> {
            (0..8).filter(|bit| bits >> bit & 1 == 1).map(|bit| 2 * bit).filter(|it| *it < places).collect()
        };
        let bitmap =
            |places, set: &BTreeSet<u32>| Bitmap::from_ones(places, set.iter().copied()).unwrap_or_default();
        let (ones, others) = (set(one & last), set(other));
        let (this, that, longer) =
            (bitmap(places, &ones), bitmap(places, &others), bitmap(places + 1, &others));
        let is_set = this.iter_ones().eq(ones.iter().copied())
            && this.is_empty() == ones.is_empty()
            && this.is_subset(&that) == ones.is_subset(&others)
            && this.is_disjoint(&that) == ones.is_disjoint(&others)
            && !this.is_subset(&longer)
            && !this.is_disjoint(&longer)
            && Bitmap::from_ones(places, [places]).is_none()
            && changed(&this, |it| it.union_with(&that)) == bitmap(places, &(&ones | &others));
        need(is_set, "has a bitmap that does not behave as a set")?;

        let (bits, declined) = (&[one, last >> (other >> 5)][..=usize::from(len >> 7)], other % 4);
        let header = [&[1, 68][..], dice, &[places as u8, bits.len() as u8]].concat();
        let sum = [&header, bits, &[0, declined], &vec![0; 2 * usize::from(declined)]].concat();
        let used =
            bits.last().and_then(|last| last.checked_ilog2()).map(|bit| 8 * (bits.len() as u32 - 1) + bit);
        let is_valid = used.is_some_and(|highest| highest < places) && u32::from(declined) <= places;
        need(again(&sum).is_ok() == is_valid, "misjudges the bitmap or the declines of a sum")?;
    }
    Ok(())
}

/// The entries of a broadcast's message tree. `None` if it is malformed.
fn read<'a>(params: &RoundParams, header: &Digest, broadcast: &'a [u8]) -> Option<Vec<&'a [u8]>> {
    let Some(code) = params.code() else {
        let slots = (0_u32..).zip(broadcast.chunks_exact(params.slot_bytes()));
        let messages =
            slots.filter(|(_, slot)| slot.iter().any(|byte| *byte != 0)).filter_map(|(number, slot)| {
                let (payload, tag) = slot.split_at(params.payload_bytes());
                let own = blake3::keyed_hash(&derive("slot tag", &[header, &number]).0, payload);
                let end = payload.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
                own.as_bytes().starts_with(tag).then_some(&payload[..end])
            });
        return (broadcast.len() == params.vector_bytes()).then(|| messages.collect());
    };
    let ([0, 0..4, _, ..] | [1..4, 0..4, 0]) = broadcast else { return None };
    let (mut rest, mut entries, mut messages) = (&broadcast[3..], Vec::new(), Vec::new());
    while !rest.is_empty() {
        let entry = u64::from_le_bytes(rest.split_off(..8)?.try_into().ok()?);
        messages.push(rest.split_off(..usize::from(entry as u16))?);
        entries.push(entry);
    }
    let fits = broadcast.len() <= code.vector_bytes()
        && messages.iter().all(|it| it.len() <= code.max_message_bytes());
    (fits && entries.len() <= 127 && entries.is_sorted_by(|one, next| one < next)).then_some(messages)
}

/// Reads a record's broadcast, and altered copies of it.
pub(super) fn record(params: &RoundParams, record: &Record) -> Verdict {
    let own = &record.broadcast[..];
    let mut broadcasts = vec![own.to_vec(), [own, &[0]].concat(), own.iter().map(|byte| byte & !1).collect()];
    if let Some(code) = params.code() {
        let message = |length: usize| {
            [&Entry::new(LotRange::ALL.end - 1, length as u16).0.to_le_bytes(), &vec![0; length][..]].concat()
        };
        let longest = code.max_message_bytes();
        let heads = [[0, 3, 1], [0, 4, 0], [1, 0, 0], [1, 0, 1]];
        let tails = [Vec::new(), message(longest), message(longest + 1), message(0).repeat(2)];
        broadcasts.extend(heads.iter().flat_map(|head| tails.iter().map(|tail| [&head[..], tail].concat())));
    }
    for broadcast in broadcasts {
        let tree = read(params, &record.header, &broadcast)
            .map(|messages| (messages.len() as u64, Tree::of(messages)));
        let record = Record { broadcast, ..record.clone() };
        let found = Contents::of(params, &record).map(|contents| contents.tree());
        let is_specified = found.map(|tree| (tree.size, tree)) == tree
            && broadcast::fits(params, &record.broadcast) == tree.is_some()
            && broadcast::matches_tree(params, &record) == (found == Some(record.messages));
        need(is_specified, "reads other messages from a broadcast than specified")?;
    }
    Ok(())
}

/// Decodes the vector of one short message, and each way in which a client can spoil it.
pub(super) fn vectors(code: &Code, header: &Digest) -> Verdict {
    let (entry, all, most) = (Entry::new(7, 1), LotRange::ALL, code.max_message_bytes());
    let vector = |entry, texts: &[u8]| {
        let mut vector = vec![0; code.vector_bytes()];
        for text in texts {
            coded::write(code, header, entry, &[vec![*text], vec![0; most - 1]].concat(), 0xff, &mut vector);
        }
        vector
    };
    let delivered = |messages| Decoded::Delivered { entries: vec![entry], messages };
    let valid = vector(entry, &[1]);
    let cases = [
        (valid.clone(), LotRange { start: 7, end: 8 }, delivered(vec![(entry, vec![1])])),
        // The sum of three tags is not the tag of the sum.
        (vector(entry, &[1, 2, 4]), all, delivered(Vec::new())),
        (valid.clone(), LotRange { start: 1, end: 7 }, Decoded::Garbled),
        (vector(Entry::new(7, most as u16 + 1), &[1]), all, Decoded::Garbled),
        (changed(&valid, |it| it[coded::DIRECTORY_BYTES] ^= 1), all, Decoded::Garbled),
        (changed(&valid, |it| it[coded::DIRECTORY_BYTES - 1] ^= 1), all, Decoded::Unreadable),
    ];
    let is_specified =
        cases.iter().all(|(vector, lots, verdict)| coded::decode(code, header, *lots, vector) == *verdict);
    need(is_specified, "has another verdict on a coded vector than specified")
}
