//! Trees, checkpoints, and proofs that a message was broadcast.

use std::sync::Arc;

use zipnet_core::checks::Strict;
use zipnet_core::crypto::tree::{Tree, paths};
use zipnet_core::signatures::checkpoint::{Checkpoint, Note, Origin};
use zipnet_core::signatures::evidence::Contradiction;
use zipnet_core::signatures::inclusion::{InclusionProof, NoProof};
use zipnet_core::signatures::signed::SignedRecord;
use zipnet_core::types::bitmap::Bitmap;
use zipnet_core::types::id::{Digest, LogId, PeerId, Round};
use zipnet_core::types::refused::Refused;
use zipnet_core::wire::message::RecordSignature;

use super::sample::{self, identity};

const LOG: LogId = LogId([0xab; 32]);
const ROUND: Origin = Origin::Round { log: LOG, round: Round(7), record: Digest([0xcd; 32]) };
const MESSAGES: [&[u8]; 3] = [b"hello", b"", b"two\n\nlines\xff"];

#[test]
fn a_path_shows_its_own_entry_at_its_own_place() {
    let bytes: Vec<u8> = (0..34).collect();
    for size in 0..bytes.len() {
        let entries: Vec<&[u8]> = bytes[..size].chunks(1).collect();
        let tree = Tree::of(entries.iter().copied());
        assert!(!tree.includes(b"", 0, &[]));
        for ((entry, path), index) in entries.iter().zip(paths(&entries)).zip(0..) {
            for asked in (0..=tree.size).chain([u64::MAX]) {
                assert_eq!(tree.includes(entry, asked, &path), asked == index, "{index} of {size}");
            }
            assert!(!tree.includes(b"another", index, &path));
            assert!(!tree.includes(entry, index, &[&path[..], &[tree.root]].concat()));
        }
    }
}

#[test]
fn no_bit_of_a_receipt_can_be_changed() {
    let (proofs, servers) = proofs(ROUND);
    let holds = |bytes: &[u8]| {
        let proof = str::from_utf8(bytes).ok().and_then(|text| text.parse::<InclusionProof>().ok());
        proof.is_some_and(|proof| proof.verify(&servers).is_ok())
    };
    for proof in proofs {
        let text = proof.to_string();
        assert_eq!(proof.verify(&servers), Ok((LOG, Round(7))));
        assert_eq!(text.parse(), Ok(proof));
        for bit in 0..text.len() * 8 {
            let mut bytes = text.clone().into_bytes();
            bytes[bit / 8] ^= 1 << (bit % 8);
            assert!(!holds(&bytes) && !holds(&bytes[..bit / 8]), "bit {bit} of {text}");
        }
        assert!(!holds(format!("{text}\n").as_bytes()));
        // A checkpoint may carry additional signatures by unknown keys.
        let foreign = "\u{2014} witness.example AAAAAAAA\n";
        assert!(holds((text.clone() + foreign).as_bytes()));
        assert!(!holds((text + &foreign.repeat(511)).as_bytes()));
    }
}

#[test]
fn a_receipt_needs_every_named_server_and_a_round() {
    let (good, servers) = proofs(ROUND);
    let other = identity("another").peer();
    assert_eq!(good[0].verify(&[]), Err(NoProof::NoServers));
    assert_eq!(good[0].verify(&[servers[0], other]), Err(NoProof::Unsigned(other)));
    assert_eq!(InclusionProof::all(&MESSAGES[..2], &good[0].note), Err(NoProof::NotIncluded));
    let (lines, _) = proofs(Origin::Audit { node: servers[0], process: 1, file: 0 });
    assert_eq!(lines[0].verify(&servers), Err(NoProof::NoRound));
}

#[test]
fn a_signature_over_other_messages_confirms_nothing_and_convicts() {
    let servers = [identity("server")];
    let record = sample::record(&servers, Bitmap::new(1), vec![0; 4]);
    let one = sample::record_signature(&servers[0], &record);
    let mut other = RecordSignature { messages: Tree::of(MESSAGES), ..one };
    other.signature = other.checkpoint().sign(&servers[0]);
    let mut signed = SignedRecord::new(Arc::new(record));
    assert_eq!(signed.add(&[other], &Strict), Err(Refused::BadSignature));
    assert_eq!(signed.add(&[one], &Strict), Ok(()));
    assert!(signed.note().is_signed_by(&one.server));
    assert_eq!(Contradiction { one, other }.verify(), Ok(()));
}

fn proofs(origin: Origin) -> (Vec<InclusionProof>, [PeerId; 2]) {
    let servers = ["one", "two"].map(identity);
    let checkpoint = Checkpoint { origin, tree: Tree::of(MESSAGES) };
    let signatures = servers.iter().map(|server| (server.peer(), checkpoint.sign(server))).collect();
    let proofs = InclusionProof::all(&MESSAGES, &Note { checkpoint, signatures });
    (proofs.expect("the tree is theirs"), servers.map(|server| server.peer()))
}
