//! Fuzzes the decoders of protocol messages and log commands.

use std::collections::BTreeMap;

use zipnet_core::checks::Strict;
use zipnet_core::crypto::key::Signature;
use zipnet_core::layout::params::RoundParams;
use zipnet_core::signatures::delegation::Delegation;
use zipnet_core::signatures::signed::{Attributed, Signed};
use zipnet_core::types::bitmap::Bitmap;
use zipnet_core::types::id::{Counter, Digest, Epoch, PeerId, Round};
use zipnet_core::types::refused::Refused;
use zipnet_core::wire;
use zipnet_core::wire::abridged::{self, Rosters};
use zipnet_core::wire::compact;
use zipnet_core::wire::message::{ClientRefusal, Command, Message};
use zipnet_core::wire::relay::{Assignment, RegistryChange, RelayMessage, Sum};

use crate::Verdict;
use crate::memory::bounded;
use crate::network::{self, peer};

/// Asserts that an accepted message is canonical, and that verifying it never panics.
pub(crate) fn message(bytes: &[u8]) -> Verdict {
    if abridged::name(bytes).is_some() {
        return abridged_message(bytes);
    }
    if compact::is_compact(bytes) {
        return compact_record(bytes);
    }
    if let Some(message) = bounded(bytes, || RelayMessage::decode(bytes)) {
        return message.map_or(Verdict::Refused, |message| relay_message(&message, bytes));
    }
    let message = bounded(bytes, || wire::decode(bytes));
    if let Some(envelope) = wire::decode_envelope(bytes) {
        assert_eq!(
            envelope.map(|_| ()),
            message.as_ref().map(|_| ()).map_err(|error| *error),
            "two readings"
        );
    }
    let Ok(message) = message else { return Verdict::Refused };
    assert_eq!(&wire::encode(&message)[..], bytes, "{message:?} has two encodings");
    verify_message(&message);
    Verdict::Taken
}

/// A record has one compact form, here with the slots of the published vector.
fn compact_record(bytes: &[u8]) -> Verdict {
    let params = RoundParams::new(10, 2, 1).expect("the tag is shorter than a slot");
    let Ok(record) = bounded(bytes, || compact::expand(&params, bytes)) else { return Verdict::Refused };
    assert_eq!(compact::compress(&params, &record).as_deref(), Some(bytes), "a record has two compact forms");
    message(&record)
}

fn abridged_message(bytes: &[u8]) -> Verdict {
    let params = RoundParams::new(10, 2, 1).expect("the tag is shorter than a slot");
    let restored = bounded(bytes, || Rosters::default().restore(&params, bytes));
    restored.map_or(Verdict::Refused, |restored| message(&restored))
}

fn relay_message(message: &RelayMessage, bytes: &[u8]) -> Verdict {
    assert_eq!(&message.encode()[..], bytes, "{message:?} has two encodings");
    assert!(wire::decode(bytes).is_err(), "{message:?} is another message as well");
    let _is_valid = match message {
        RelayMessage::Clients { joined, .. } => joined.iter().all(is_signed),
        RelayMessage::Assignment(assignment) => {
            let Assignment { live, delegation, .. } = &**assignment;
            live.verify(&Strict).is_ok() & delegation.covers(&live.header) & is_signed(delegation)
        }
        RelayMessage::Delegation(delegation) => is_signed(delegation),
        RelayMessage::Accepted | RelayMessage::ClientRefused { .. } | RelayMessage::Sum(_) => false,
    };
    Verdict::Taken
}

/// As [`message`], for commands.
pub(crate) fn command(bytes: &[u8]) -> Verdict {
    let Ok(command) = bounded(bytes, || wire::decode_command(bytes)) else { return Verdict::Refused };
    assert_eq!(&wire::encode_command(&command)[..], bytes, "{command:?} has two encodings");
    verify(&command);
    Verdict::Taken
}

/// Whether all signatures in the message are valid.
fn verify_message(message: &Message) -> bool {
    let anybody = peer(0);
    match message {
        Message::Propose(command) => verify(command),
        Message::Bundle(bundle) => is_signed(bundle),
        Message::BundleRefused { last, .. } => last.as_ref().is_some_and(is_signed),
        Message::Live(live) => live.verify(&Strict).is_ok(),
        Message::LiveFor { live, place } => {
            let placed = place.as_ref().is_some_and(|place| place.verify(&live.header.clients));
            live.verify(&Strict).is_ok() && placed
        }
        Message::Envelope(envelope) => is_signed_by(envelope, &anybody),
        Message::Aggregate(aggregate) => is_signed_by(aggregate, &anybody),
        Message::RegistryChanged { batch, .. } => is_signed_by(batch, &anybody),
        Message::Record { record, signatures } => {
            let digest = record.digest();
            signatures.iter().all(|signed| signed.record == digest && signed.verified(&Strict).is_ok())
        }
        Message::RecordSigned { signatures } => signatures.iter().all(|it| it.verified(&Strict).is_ok()),
        Message::Retired { announcements } => announcements.iter().all(is_signed),
        Message::Disclaimed { disclaimers } => disclaimers.iter().all(is_signed),
        Message::AggregateApplied { .. }
        | Message::Registry { .. }
        | Message::RegistryWanted
        | Message::RecordsWanted { .. }
        | Message::TestifyWanted { .. }
        | Message::Declined { .. }
        | Message::Turnout(_) => false,
    }
}

fn verify(command: &Command) -> bool {
    let anybody = peer(0);
    match command {
        Command::StartLog { .. } => false,
        Command::OpenRound(header) => header.digest() == Digest::default(),
        Command::SignHeader(signature) => is_signed(signature),
        Command::SubmitAggregate(aggregate) => is_signed_by(aggregate, &anybody),
        Command::SubmitPartial(partial) => is_signed(partial),
        Command::SignRecord(signature) => signature.verified(&Strict).is_ok(),
        Command::RegisterServer { bundle, announcement } => is_signed(bundle) && is_signed(announcement),
        Command::DepartServer(announcement) | Command::RetireServer(announcement) => is_signed(announcement),
        Command::TestifyDead(testimony) => is_signed(testimony),
        Command::ApproveAggregator(approval) => is_signed(approval),
        Command::ChangeClients(batch) => is_signed_by(batch, &anybody),
        Command::RefuseClient(refusal) => is_signed(refusal),
    }
}

/// Whether the peer that the message names has signed it.
fn is_signed(message: &impl Attributed) -> bool {
    message.verified(&Strict).is_ok()
}

/// Whether this peer has signed the message.
fn is_signed_by(message: &impl Signed, signer: &PeerId) -> bool {
    message.verified_by(signer, &Strict).is_ok()
}

/// The published vectors, and one of every kind that the honest network sent.
pub(crate) fn message_seeds() -> Vec<(String, Vec<u8>)> {
    let mut kinds = BTreeMap::new();
    let sent = &network::history().sent;
    for (_, _, bytes) in sent {
        let kept: &mut Vec<u8> = kinds.entry(bytes[1]).or_insert_with(|| bytes.clone());
        // A proposal is a command inside a message; the commands have a target of their own.
        if bytes.len() < kept.len() {
            kept.clone_from(bytes);
        }
    }
    let signatures = sent.iter().find_map(|(_, _, bytes)| match wire::decode(bytes) {
        Ok(Message::Record { signatures, .. }) => Some(signatures),
        _ => None,
    });
    for message in [
        Message::RecordSigned { signatures: signatures.expect("there were records") },
        Message::BundleRefused { reason: Refused::StaleEpoch, last: None },
        Message::RegistryWanted,
        Message::RecordsWanted { from: Round(300) },
        Message::TestifyWanted { server: peer(1) },
    ] {
        kinds.entry(wire::kind(&message)).or_insert_with(|| wire::encode(&message).to_vec());
    }
    kinds.extend(relay_messages().map(|message| message.encode()).map(|bytes| (bytes[1], bytes.to_vec())));
    let seeds = kinds.into_iter().map(|(kind, bytes)| (format!("kind-{kind:02}"), bytes));
    let vectors = published("wire.json", "message").into_iter().enumerate();
    let vectors = vectors.map(|(place, bytes)| (format!("vector-{place}"), bytes));
    let compact = published("compact.json", "compact").into_iter().map(|bytes| ("compact".to_owned(), bytes));
    let abridged = published("abridged.json", "first")
        .into_iter()
        .map(|bytes| (format!("abridged-{}", bytes[1]), bytes));
    seeds
        .chain(vectors)
        .chain(compact)
        .chain(abridged)
        .chain([cut(&wire::encode(&Message::RegistryWanted))])
        .collect()
}

/// The values of one field in a file of test vectors.
fn published(file: &str, field: &str) -> Vec<Vec<u8>> {
    // Read at run time, because a package cannot embed files of another one.
    let path = format!("{}/../../core/protocol/tests/vectors/{file}", env!("CARGO_MANIFEST_DIR"));
    let vectors = std::fs::read_to_string(path).expect("seeds are made in the repository");
    let prefix = format!("\"{field}\": \"");
    let values = vectors.lines().filter_map(|line| line.trim().strip_prefix(&prefix)?.split('"').next());
    values.map(from_hex).collect()
}

/// One of every kind, around a header that the honest network sent.
fn relay_messages() -> [RelayMessage; 6] {
    let shown = network::history().sent.iter().find_map(|(_, _, bytes)| match wire::decode(bytes) {
        Ok(Message::LiveFor { live, place: Some(place) }) => Some((*live, place)),
        _ => None,
    });
    let (live, place) = shown.expect("there were rounds");
    let (header, bundle) = (&live.header, place.bundle);
    let clients = Bitmap::from_ones(header.clients.count, [place.index]).expect("the place is in the set");
    let (log, aggregator, first, last) = (header.log, header.aggregator, header.round, header.round);
    let delegation =
        Delegation { log, aggregator, relay: peer(0), first, last, signature: Signature::default() };
    let (body, declined) = (vec![7; header.params.vector_bytes()], vec![(0, Refused::PinMissing)]);
    let sum = Sum { header: header.digest(), participants: clients.clone(), body, declined };
    let registry =
        RegistryChange { is_full: false, register: vec![bundle.clone()], expire: vec![(peer(0), Epoch(1))] };
    [
        RelayMessage::Accepted,
        RelayMessage::Clients { joined: vec![bundle.clone()], left: vec![peer(0)] },
        RelayMessage::ClientRefused {
            client: bundle.peer,
            reason: Refused::StaleEpoch,
            last: Some(Box::new(bundle)),
        },
        RelayMessage::Assignment(Box::new(Assignment {
            live,
            delegation,
            clients,
            remaining_ms: 2_000,
            registry,
        })),
        RelayMessage::Sum(sum),
        RelayMessage::Delegation(delegation),
    ]
}

/// One of every kind that came into the log.
pub(crate) fn command_seeds() -> Vec<(String, Vec<u8>)> {
    let mut kinds = BTreeMap::new();
    for bytes in &network::history().log {
        kinds.entry(bytes[1]).or_insert_with(|| bytes.clone());
    }
    let refusal = ClientRefusal {
        log: network::LOG,
        server: peer(0),
        counter: Counter(1),
        client: peer(network::AGGREGATOR + 1),
        epoch: Epoch(1),
        refuse: true,
        signature: Signature::default(),
    };
    let refusal = wire::encode_command(&Command::RefuseClient(refusal)).to_vec();
    kinds.insert(refusal[1], refusal);
    let first = network::history().log[0].clone();
    let seeds = kinds.into_iter().map(|(kind, bytes)| (format!("kind-{kind:02}"), bytes));
    seeds.chain([cut(&first)]).collect()
}

/// An input that ends early.
pub(crate) fn cut(bytes: &[u8]) -> (String, Vec<u8>) {
    ("cut".to_owned(), bytes[..bytes.len() - 1].to_vec())
}

fn from_hex(digits: &str) -> Vec<u8> {
    let byte = |place| u8::from_str_radix(&digits[place..place + 2], 16).expect("vectors are hexadecimal");
    (0..digits.len()).step_by(2).map(byte).collect()
}
