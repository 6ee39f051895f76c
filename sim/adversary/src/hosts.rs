//! An aggregator that forges the outcomes of rounds with the identity keys that TDX hosts have read from their guests.
//!
//! The guests are honest, and broadcast each round. The aggregator tells clients that their messages were not read, so that
//! they send them again. It has no guest's boot key, so it signs the countersignatures with the identity keys too.

use std::collections::BTreeMap;

use bytes::Bytes;
use zipnet_core::crypto::key::Signature;
use zipnet_core::signatures::countersign::{Countersignatures, Exchange, Kind, Topic};
use zipnet_core::signatures::signed::Signed;
use zipnet_core::types::bitmap::Bitmap;
use zipnet_core::types::id::{Digest, PeerId};
use zipnet_core::wire;
use zipnet_core::wire::message::{Disclaimer, Message, Record, RecordSignature};
use zipnet_link::connection::frame::Frame;
use zipnet_link::connection::transport::Channel;

use super::parts::protocol;
use super::ring::Ring;

/// What is sent instead of a protocol message. Of four rounds, one is disclaimed and one loses its participants.
pub(super) fn forge(message: &[u8], ring: &Ring) -> Option<Vec<(Channel, Bytes)>> {
    let Ok(Message::Record { record, .. }) = wire::decode(message) else { return None };
    let (log, round) = (record.log, record.round);
    let (kind, (mut forged, covered)) = match round.0 % 4 {
        0 => (Kind::Disclaimer, disclaimed(&record)),
        2 => (Kind::Record, without_participants(record)),
        _ => return None,
    };
    ring.sign(&mut forged, &PeerId::default());
    let sign =
        |(server, covered)| Some((server, ring.sign_digest(&server, &kind.digest(&server, &covered))?));
    let signatures = covered.into_iter().filter_map(sign).collect();
    let set = Countersignatures { topic: Topic { log, round, kind }, signatures };
    Some(vec![
        protocol(&forged),
        (Channel::Control, Frame::Exchange(Exchange::Signatures(set)).encode().into()),
    ])
}

/// A record of a round far ahead, signed by those of its roster whose keys have leaked. Every second one names the record in
/// this message as its predecessor.
pub(super) fn future_record(message: &[u8], ring: &Ring) -> Option<(Channel, Bytes)> {
    let Ok(Message::Record { mut record, .. }) = wire::decode(message) else { return None };
    record.previous = if record.round.0 % 2 == 0 { record.digest() } else { record.header };
    record.round.0 = record.round.0.checked_add(1_000_000_000_000)?;
    Some(signed_with_leaked_keys(record, ring))
}

/// A chain of provisional records that continues this one for more rounds than a server keeps. Some rounds are skipped.
pub(super) fn next_records(message: &[u8], ring: &Ring) -> Vec<(Channel, Bytes)> {
    let Ok(Message::Record { mut record, .. }) = wire::decode(message) else { return Vec::new() };
    let distances = [1 + record.round.0 % 2, 1, 12];
    let next = |distance| {
        (record.previous, record.round.0) = (record.digest(), record.round.0.saturating_add(distance));
        record.participants = Bitmap::new(record.participants.len());
        signed_with_leaked_keys(record.clone(), ring)
    };
    distances.map(next).into()
}

fn signed_with_leaked_keys(record: Record, ring: &Ring) -> (Channel, Bytes) {
    let (mut forged, _) = without_participants(record);
    if let Message::Record { signatures, .. } = &mut forged {
        signatures.retain(|signature| ring.peers().contains(&signature.server));
    }
    ring.sign(&mut forged, &PeerId::default());
    protocol(&forged)
}

/// An unsigned message, and the digest that each server would have to countersign.
type Forgery = (Message, BTreeMap<PeerId, Digest>);

fn disclaimed(record: &Record) -> Forgery {
    let (&Record { log, round, header, .. }, signature) = (record, Signature::default());
    let disclaim = |server: &PeerId| Disclaimer { log, round, header, server: *server, signature };
    let disclaimers: Vec<_> = record.servers.iter().map(disclaim).collect();
    let covered = disclaimers.iter().map(|one| (one.server, one.signed_digest())).collect();
    (Message::Disclaimed { disclaimers }, covered)
}

fn without_participants(mut record: Record) -> Forgery {
    record.participants = Bitmap::new(record.participants.len());
    let (Record { log, round, messages, .. }, digest, signature) =
        (&record, record.digest(), Signature::default());
    let (log, round, messages) = (*log, *round, *messages);
    let sign = |server: &PeerId| RecordSignature {
        log,
        round,
        record: digest,
        messages,
        server: *server,
        signature,
    };
    let signatures = record.servers.iter().map(sign).collect();
    let covered = record.servers.iter().map(|server| (*server, digest)).collect();
    (Message::Record { record, signatures }, covered)
}
