//! The wire format of messages and log commands: a version byte, a kind byte, then the fields in postcard's encoding.
//!
//! ```text
//! ┌─────────┬──────┬────────────────┐
//! │ version │ kind │ fields …       │
//! │ 1 byte  │ 1    │ postcard       │
//! └─────────┴──────┴────────────────┘
//! ```
//!
//! Each value has exactly one encoding. Decoding rejects other forms that postcard would accept, such as overlong
//! integers and unsorted sets ([`is_canonical`]). Two values are therefore equal exactly if their bytes are.
//!
//! The kind is postcard's variant index, which takes one byte below 128. [`kind`] and [`command_kind`] pin these
//! numbers, so reordering the variants breaks a test instead of the network.

pub mod abridged;
pub mod broadcast;
pub mod compact;
pub mod message;
pub mod registry;
pub mod relay;
pub mod series;
pub mod ticks;

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::convert::Infallible;
use core::fmt;

use postcard::BufferFull;
use postcard::ser_flavors::Flavor;
use serde::{Deserialize, Serialize};

use crate::layout::params::VECTOR_BYTES_MAX;
use crate::types::bitmap::index;
use crate::wire::message::{
    Bundle, ClientBatch, Command, Envelope, Header, LiveHeader, Message, Proof, Record,
};
use crate::wire::registry::{CLIENTS_MAX, PATH_MAX};

/// The version of this encoding and of the digests in [`crate::signatures::signing`]. Nodes with different versions
/// refuse each other.
pub const WIRE_VERSION: u8 = 1;

/// The size limit of a message or command: 80 MiB, which leaves room beside the longest vector.
pub const MESSAGE_BYTES_MAX: usize = 80 << 20;

/// The maximum size of a roster, which also limits the signatures of a header or record.
pub const SERVERS_MAX: usize = 256;

/// The kind of [`Message::BundleRefused`].
const BUNDLE: u8 = 1;
const BUNDLE_REFUSED: u8 = 2;
/// The kind of [`Message::Envelope`].
const ENVELOPE: u8 = 5;
/// The kinds of [`Message::Record`] and [`Message::RecordSigned`].
const RECORD: u8 = 11;
const RECORD_SIGNED: u8 = 12;

/// The number of [`Message`] kinds.
const KINDS: u8 = 19;

/// The number of [`Command`] kinds.
const COMMAND_KINDS: u8 = 13;

/// Encodes a message.
#[must_use]
pub fn encode(message: &Message) -> Arc<[u8]> {
    to_bytes(message, message_body(message)).into()
}

/// The part of a [`Message::LiveFor`] that is the same for all clients, encoded once. Only the registry proof differs.
#[derive(Clone)]
pub struct ShownHeader(Vec<u8>);

impl ShownHeader {
    /// Encodes the header and its signatures.
    #[must_use]
    pub fn new(live: &LiveHeader) -> Self {
        let message = Message::LiveFor { live: Box::new(live.clone()), place: None };
        let mut bytes = to_bytes(&message, message_body(&message));
        let none = bytes.pop();
        assert_eq!(none, Some(0), "the encoded live header does not end with an empty client position");
        Self(bytes)
    }

    /// Returns the encoded [`Message::LiveFor`] for the client with this registry proof.
    #[must_use]
    pub fn to(&self, place: Option<&Proof>) -> Arc<[u8]> {
        let mut bytes = Vec::with_capacity(self.0.len().saturating_add(1024));
        bytes.extend_from_slice(&self.0);
        append(&place, bytes).into()
    }
}

impl fmt::Debug for ShownHeader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ShownHeader({} bytes)", self.0.len())
    }
}

/// Decodes a message.
///
/// # Errors
/// If the bytes are not exactly one message of this version, or one of its lists is too long.
pub fn decode(bytes: &[u8]) -> Result<Message, DecodeError> {
    let message = from_bytes(bytes, KINDS)?;
    check_message(&message)?;
    Ok(message)
}

/// Decodes an envelope without copying its vector, because envelopes are most of an aggregator's traffic.
///
/// Returns `None` if the bytes are not marked as an envelope of this version. Otherwise the result agrees with
/// [`decode`].
///
/// # Errors
/// If the bytes are not exactly one envelope.
#[must_use]
pub fn decode_envelope(bytes: &[u8]) -> Option<Result<Envelope<&[u8]>, DecodeError>> {
    if bytes.get(..2) != Some(&[WIRE_VERSION, ENVELOPE]) {
        return None;
    }
    let fields = fields(bytes, KINDS).map(|fields| fields.get(1..).unwrap_or_default());
    Some(fields.and_then(value).and_then(|envelope: Envelope<&[u8]>| {
        check_vector(envelope.body)?;
        Ok(envelope)
    }))
}

/// Encodes a command for the log.
#[must_use]
pub fn encode_command(command: &Command) -> Arc<[u8]> {
    to_bytes(command, command_body(command)).into()
}

/// Decodes a command of the log.
///
/// # Errors
/// If the bytes are not exactly one command of this version, or one of its lists is too long.
pub fn decode_command(bytes: &[u8]) -> Result<Command, DecodeError> {
    let command = from_bytes(bytes, COMMAND_KINDS)?;
    check_command(&command)?;
    Ok(command)
}

/// Whether these bytes claim to be an envelope.
#[must_use]
pub fn is_envelope(bytes: &[u8]) -> bool {
    bytes.get(1) == Some(&ENVELOPE)
}

/// Whether these bytes claim to be a record, or signatures of one.
#[must_use]
pub fn is_about_record(bytes: &[u8]) -> bool {
    matches!(bytes.get(1), Some(&(RECORD | RECORD_SIGNED)))
}

/// Whether these bytes claim to be a [`Message::Bundle`] or a [`Message::BundleRefused`], which tell nothing of rounds.
#[must_use]
pub fn is_registration(bytes: &[u8]) -> bool {
    matches!(bytes.get(1), Some(&(BUNDLE | BUNDLE_REFUSED)))
}

/// The kind byte of a message.
#[must_use]
pub const fn kind(message: &Message) -> u8 {
    match message {
        Message::Propose(_) => 0,
        Message::Bundle(_) => BUNDLE,
        Message::BundleRefused { .. } => BUNDLE_REFUSED,
        Message::Live(_) => 3,
        Message::LiveFor { .. } => 4,
        Message::Envelope(_) => ENVELOPE,
        Message::Aggregate(_) => 6,
        Message::AggregateApplied { .. } => 7,
        Message::Registry { .. } => 8,
        Message::RegistryChanged { .. } => 9,
        Message::RegistryWanted => 10,
        Message::Record { .. } => RECORD,
        Message::RecordSigned { .. } => RECORD_SIGNED,
        Message::RecordsWanted { .. } => 13,
        Message::TestifyWanted { .. } => 14,
        Message::Retired { .. } => 15,
        Message::Disclaimed { .. } => 16,
        Message::Declined { .. } => 17,
        Message::Turnout(_) => 18,
    }
}

/// The message's name in `docs/protocol.md`, hyphenated.
#[must_use]
pub const fn name(message: &Message) -> &'static str {
    match message {
        Message::Propose(_) => "propose",
        Message::Bundle(_) => "bundle",
        Message::BundleRefused { .. } => "bundle-refused",
        Message::Live(_) => "live",
        Message::LiveFor { .. } => "live-for",
        Message::Envelope(_) => "envelope",
        Message::Aggregate(_) => "aggregate",
        Message::AggregateApplied { .. } => "aggregate-applied",
        Message::Registry { .. } => "registry",
        Message::RegistryChanged { .. } => "registry-changed",
        Message::RegistryWanted => "registry-wanted",
        Message::Record { .. } => "record",
        Message::RecordSigned { .. } => "record-signed",
        Message::RecordsWanted { .. } => "records-wanted",
        Message::TestifyWanted { .. } => "testify-wanted",
        Message::Retired { .. } => "retired",
        Message::Disclaimed { .. } => "disclaimed",
        Message::Declined { .. } => "declined",
        Message::Turnout(_) => "turnout",
    }
}

/// The kind byte of a command.
#[must_use]
pub const fn command_kind(command: &Command) -> u8 {
    match command {
        Command::StartLog { .. } => 0,
        Command::OpenRound(_) => 1,
        Command::SignHeader(_) => 2,
        Command::SubmitAggregate(_) => 3,
        Command::SubmitPartial(_) => 4,
        Command::SignRecord(_) => 5,
        Command::RegisterServer { .. } => 6,
        Command::DepartServer(_) => 7,
        Command::RetireServer(_) => 8,
        Command::TestifyDead(_) => 9,
        Command::ApproveAggregator(_) => 10,
        Command::ChangeClients(_) => 11,
        Command::RefuseClient(_) => 12,
    }
}

/// Why decoding failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DecodeError {
    /// The input exceeds [`MESSAGE_BYTES_MAX`]. Nothing was decoded or allocated.
    TooLong {
        /// The length of the input.
        bytes: usize,
    },
    /// The input is too short for a version and a kind.
    Truncated,
    /// The version is not [`WIRE_VERSION`].
    Version {
        /// The sender's version.
        theirs: u8,
    },
    /// This version has no such kind.
    Kind {
        /// The kind byte.
        kind: u8,
    },
    /// The fields do not match the kind, are truncated, or are not canonically encoded.
    Malformed,
    /// Bytes follow the last field.
    Trailing {
        /// The number of extra bytes.
        bytes: usize,
    },
    /// A list exceeds its limit.
    Count {
        /// The name of the list's elements.
        what: &'static str,
    },
}

impl fmt::Display for DecodeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("decode message: ")?;
        match self {
            Self::TooLong { bytes } => write!(f, "{bytes} bytes exceed {MESSAGE_BYTES_MAX}"),
            Self::Truncated => f.write_str("it has no version and kind"),
            Self::Version { theirs } => write!(f, "wire version {theirs} instead of {WIRE_VERSION}"),
            Self::Kind { kind } => write!(f, "kind {kind} does not exist in this version"),
            Self::Malformed => f.write_str("its fields do not fit its kind"),
            Self::Trailing { bytes } => write!(f, "{bytes} bytes stand behind its end"),
            Self::Count { what } => write!(f, "too many {what}"),
        }
    }
}

impl core::error::Error for DecodeError {}

/// Encodes a value after the version byte. `body` estimates the size of its large fields, to avoid reallocation.
fn to_bytes<T: Serialize>(value: &T, body: usize) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(body.saturating_add(1024));
    bytes.push(WIRE_VERSION);
    append(value, bytes)
}

/// Appends postcard's encoding of the value. Unlike `postcard::to_extend`, it copies a byte string in one piece.
///
/// # Panics
/// If the value has a sequence of unknown length, or its `Serialize` fails.
#[must_use]
pub fn append<T: Serialize>(value: &T, bytes: Vec<u8>) -> Vec<u8> {
    postcard::serialize_with_flavor(value, bytes).expect("failed to encode a value for the wire")
}

fn from_bytes<'a, T: Deserialize<'a> + Serialize>(bytes: &'a [u8], kinds: u8) -> Result<T, DecodeError> {
    fields(bytes, kinds).and_then(value)
}

/// Checks the length, the version, and that the kind is below `kinds`. Returns the bytes from the kind on.
fn fields(bytes: &[u8], kinds: u8) -> Result<&[u8], DecodeError> {
    if bytes.len() > MESSAGE_BYTES_MAX {
        return Err(DecodeError::TooLong { bytes: bytes.len() });
    }
    let [version, fields @ ..] = bytes else { return Err(DecodeError::Truncated) };
    if *version != WIRE_VERSION {
        return Err(DecodeError::Version { theirs: *version });
    }
    match fields.first() {
        None => Err(DecodeError::Truncated),
        Some(kind) if *kind >= kinds => Err(DecodeError::Kind { kind: *kind }),
        Some(_) => Ok(fields),
    }
}

/// Decodes a value, and requires `fields` to be exactly its canonical encoding.
fn value<'a, T: Deserialize<'a> + Serialize>(fields: &'a [u8]) -> Result<T, DecodeError> {
    // Allocation stays within a small multiple of the input. A byte string's length is checked against the remaining
    // input before it is copied, and a list grows as its elements are read.
    let (value, rest) = postcard::take_from_bytes(fields).map_err(|_| DecodeError::Malformed)?;
    if !rest.is_empty() {
        return Err(DecodeError::Trailing { bytes: rest.len() });
    }
    if is_canonical(&value, fields) { Ok(value) } else { Err(DecodeError::Malformed) }
}

/// Whether postcard encodes the value as exactly these bytes. It compares while encoding, without allocating, and skips
/// slices that the value borrows from the same position in `bytes`.
#[must_use]
pub fn is_canonical<T: Serialize>(value: &T, bytes: &[u8]) -> bool {
    postcard::serialize_with_flavor(value, Expected(bytes)).is_ok_and(|rest| rest.is_empty())
}

/// A postcard output that compares with the remaining expected bytes instead of writing.
struct Expected<'a>(&'a [u8]);

impl<'a> Flavor for Expected<'a> {
    type Output = &'a [u8];
    type PushError = BufferFull;
    type FinalizeError = Infallible;

    #[inline]
    fn try_push(&mut self, byte: u8) -> Result<(), BufferFull> {
        self.0 = self.0.strip_prefix(&[byte]).ok_or(BufferFull)?;
        Ok(())
    }

    #[inline]
    fn try_extend(&mut self, bytes: &[u8]) -> Result<(), BufferFull> {
        let (next, rest) = self.0.split_at_checked(bytes.len()).ok_or(BufferFull)?;
        if !core::ptr::eq(next, bytes) && next != bytes {
            return Err(BufferFull);
        }
        self.0 = rest;
        Ok(())
    }

    fn finalize(self) -> Result<&'a [u8], Infallible> {
        Ok(self.0)
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "only a capacity hint, and the other kinds are small")]
fn message_body(message: &Message) -> usize {
    match message {
        Message::Propose(command) => command_body(command),
        Message::Envelope(envelope) => envelope.body.len(),
        Message::Aggregate(aggregate) => {
            aggregate.body.len().saturating_add(aggregate.participants.as_bytes().len())
        }
        Message::Record { record, signatures } => record
            .broadcast
            .len()
            .saturating_add(record.participants.as_bytes().len())
            .saturating_add(record.servers.len().saturating_mul(64))
            .saturating_add(signatures.len().saturating_mul(160)),
        Message::Registry { clients, .. } => bundles_body(clients),
        Message::RegistryChanged { batch, .. } => batch_body(batch),
        Message::Live(live) => live_body(live),
        Message::LiveFor { live, .. } => live_body(live),
        _ => 0,
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "only a capacity hint, and the other kinds are small")]
fn command_body(command: &Command) -> usize {
    match command {
        Command::SubmitAggregate(aggregate) => {
            aggregate.body.len().saturating_add(aggregate.participants.as_bytes().len())
        }
        Command::SubmitPartial(partial) => partial.body.len(),
        Command::ChangeClients(batch) => batch_body(batch),
        _ => 0,
    }
}

/// A client's bundle has at most 176 bytes, and 96 more with a boot key and its signature.
fn bundles_body(bundles: &[Bundle]) -> usize {
    let body = |bundle: &Bundle| if bundle.boot.is_some() { 272 } else { 176 };
    bundles.iter().map(body).fold(0, usize::saturating_add)
}

fn batch_body(batch: &ClientBatch) -> usize {
    bundles_body(&batch.register).saturating_add(batch.expire.len().saturating_mul(48))
}

fn live_body(live: &LiveHeader) -> usize {
    live.signatures
        .iter()
        .map(|signed| signed.refused.as_bytes().len().saturating_add(256))
        .fold(0, usize::saturating_add)
}

fn at_most(what: &'static str, count: usize, most: usize) -> Result<(), DecodeError> {
    if count > most { Err(DecodeError::Count { what }) } else { Ok(()) }
}

fn check_message(message: &Message) -> Result<(), DecodeError> {
    match message {
        Message::Propose(command) => check_command(command),
        Message::Live(live) => check_live(live),
        Message::LiveFor { live, place } => {
            check_live(live)?;
            place.as_ref().map_or(Ok(()), check_proof)
        }
        Message::Envelope(envelope) => check_vector(&envelope.body),
        Message::Aggregate(aggregate) => check_vector(&aggregate.body),
        Message::Registry { clients, .. } => at_most("clients", clients.len(), index(CLIENTS_MAX)),
        Message::RegistryChanged { batch, .. } => check_batch(batch),
        Message::Record { record, signatures } => {
            check_record(record)?;
            at_most("signatures", signatures.len(), SERVERS_MAX)
        }
        Message::RecordSigned { signatures } => at_most("signatures", signatures.len(), SERVERS_MAX),
        Message::Retired { announcements } => at_most("announcements", announcements.len(), SERVERS_MAX),
        Message::Disclaimed { disclaimers } => at_most("disclaimers", disclaimers.len(), SERVERS_MAX),
        Message::Bundle(Bundle { .. })
        | Message::BundleRefused { .. }
        | Message::AggregateApplied { .. }
        | Message::RegistryWanted
        | Message::RecordsWanted { .. }
        | Message::TestifyWanted { .. }
        | Message::Declined { .. } => Ok(()),
        Message::Turnout(turnout) => {
            let reasons = turnout.declined.iter().map(|(reason, _)| reason);
            // Strict order makes the encoding unique, and limits the list to the number of reasons.
            if reasons.is_sorted_by(|a, b| a < b) { Ok(()) } else { Err(DecodeError::Malformed) }
        }
    }
}

fn check_command(command: &Command) -> Result<(), DecodeError> {
    match command {
        Command::OpenRound(header) => check_header(header),
        Command::SubmitAggregate(aggregate) => check_vector(&aggregate.body),
        Command::SubmitPartial(partial) => check_vector(&partial.body),
        Command::ChangeClients(batch) => check_batch(batch),
        Command::StartLog { .. }
        | Command::SignHeader(_)
        | Command::SignRecord(_)
        | Command::RegisterServer { .. }
        | Command::DepartServer(_)
        | Command::RetireServer(_)
        | Command::TestifyDead(_)
        | Command::ApproveAggregator(_)
        | Command::RefuseClient(_) => Ok(()),
    }
}

fn check_header(header: &Header) -> Result<(), DecodeError> {
    at_most("servers", header.servers.len(), SERVERS_MAX)?;
    at_most("clients", index(header.clients.count), index(CLIENTS_MAX))
}

fn check_live(live: &LiveHeader) -> Result<(), DecodeError> {
    check_header(&live.header)?;
    at_most("signatures", live.signatures.len(), SERVERS_MAX)
}

fn check_proof(proof: &Proof) -> Result<(), DecodeError> {
    at_most("digests of a path", proof.path.len(), PATH_MAX)
}

fn check_record(record: &Record) -> Result<(), DecodeError> {
    at_most("servers", record.servers.len(), SERVERS_MAX)?;
    at_most("partials", record.partials.len(), SERVERS_MAX)?;
    check_vector(&record.broadcast)
}

fn check_batch(batch: &ClientBatch) -> Result<(), DecodeError> {
    at_most("registrations", batch.register.len(), ClientBatch::LEN_MAX)?;
    at_most("expirations", batch.expire.len(), ClientBatch::LEN_MAX)
}

fn check_vector(vector: &[u8]) -> Result<(), DecodeError> {
    at_most("bytes of a vector", vector.len(), index(VECTOR_BYTES_MAX))
}
