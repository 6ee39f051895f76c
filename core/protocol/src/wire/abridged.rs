//! The abridged forms of the messages that a client receives in every round: the header, the record and its late
//! signatures.
//!
//! They leave out the fields that each signature repeats, a roster that the link has already carried, and empty slots.
//! The receiver restores the message byte for byte, so no digest or signature depends on the form.
//!
//! ```text
//! version ‖ kind ‖ roster ‖ what the message lacks ‖ the message without its roster, bitmap and signatures
//! ```

mod places;

use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;
use core::mem::take;

use serde::{Deserialize, Serialize};

use self::places::Places;
use super::{
    DecodeError, MESSAGE_BYTES_MAX, SERVERS_MAX, ShownHeader, WIRE_VERSION, append, compact, decode, encode,
    value,
};
use crate::crypto::key::Signature;
use crate::layout::params::RoundParams;
use crate::types::id::{Digest, PeerId};
use crate::wire::message::{HeaderSignature, Message, Record, RecordSignature};

/// The bits that turn the kind of a message into that of its abridged form.
const ABRIDGED: u8 = 0xc0;

/// The kinds and [names](super::name) of the messages that have an abridged form.
const KINDS: [(u8, &str); 3] = [(4, "live-for"), (11, "record"), (12, "record-signed")];

/// The place in [`KINDS`] of an encoded message whose kind has these further `bits`.
fn kind_of(message: &[u8], bits: u8) -> Option<usize> {
    KINDS.iter().position(|(kind, _)| message.starts_with(&[WIRE_VERSION, kind | bits]))
}

/// The [name](super::name) of the message that these bytes abridge. `None` if they have another kind.
#[must_use]
pub fn name(bytes: &[u8]) -> Option<&'static str> {
    kind_of(bytes, ABRIDGED).map(|kind| KINDS[kind].1)
}

/// Whether these bytes of an abridged message include its roster, so that they need no earlier message.
#[must_use]
pub fn has_roster(bytes: &[u8]) -> bool {
    matches!(postcard::take_from_bytes(bytes.get(2..).unwrap_or_default()), Ok((Roster::New(_), _)))
}

#[derive(Serialize, Deserialize)]
enum Roster<'a> {
    /// The encoded list.
    New(#[serde(with = "serde_bytes")] &'a [u8]),
    /// The list of the link's last message of this kind. The checksum shows a receiver that it has missed that.
    Same([u8; 4]),
}

fn checksum(roster: &[u8]) -> [u8; 4] {
    let [a, b, c, d, ..] = *blake3::hash(roster).as_bytes();
    [a, b, c, d]
}

/// The parts of an abridged message that are the same for all receivers.
#[derive(Debug)]
pub struct Abridged {
    /// The message, without a header's registry proof.
    original: Vec<u8>,
    kind: usize,
    roster: Arc<[u8]>,
    checksum: [u8; 4],
    body: Vec<u8>,
}

impl Abridged {
    /// `None` if the message has another kind, or could not be restored, as when a signature is for another round.
    #[must_use]
    #[expect(clippy::wildcard_enum_match_arm, reason = "no other kind has an abridged form")]
    pub fn new(params: &RoundParams, message: &[u8]) -> Option<Self> {
        let (kind, mut original) = (kind_of(message, 0)?, message.to_vec());
        let (roster, lacking, rest) = match decode(message).ok()? {
            Message::LiveFor { mut live, .. } => {
                original = ShownHeader::new(&live).0;
                let signed = take(&mut live.signatures).into_iter().map(|it| (it.refused, it.signature));
                let roster = bytes(&take(&mut live.header.servers));
                (roster, bytes(&Vec::from_iter(signed)), ShownHeader::new(&live).0)
            }
            Message::Record { mut record, signatures } => {
                let signature =
                    |server: &PeerId| Some(signatures.iter().find(|it| it.server == *server)?.signature);
                let signed = Vec::from_iter(record.servers.iter().map(signature));
                let lacking =
                    bytes(&(Places::of(take(&mut record.participants)), signatures.first()?.record, signed));
                let roster = bytes(&take(&mut record.servers));
                let rest = encode(&Message::Record { record, signatures: Vec::new() });
                (roster, lacking, compact::compress(params, &rest).unwrap_or_else(|| rest.to_vec()))
            }
            Message::RecordSigned { mut signatures } => {
                let others = signatures.split_off(signatures.len().min(1));
                let (roster, signed): (Vec<_>, Vec<_>) =
                    others.iter().map(|it| (it.server, it.signature)).unzip();
                (bytes(&roster), bytes(&signed), encode(&Message::RecordSigned { signatures }).to_vec())
            }
            _ => return None,
        };
        let body = append(&serde_bytes::Bytes::new(&lacking), Vec::new()).into_iter().chain(rest).collect();
        let abridged = Self { original, kind, checksum: checksum(&roster), roster: roster.into(), body };
        let restored =
            Rosters::default().restore(params, &Rosters::default().send(&abridged, message)?).ok()?;
        (*restored == *message).then_some(abridged)
    }
}

fn bytes(value: &impl Serialize) -> Vec<u8> {
    append(value, Vec::new())
}

/// The last roster of each kind of message in one direction of a link. Both ends keep one.
#[derive(Debug, Default)]
pub struct Rosters([Option<Arc<[u8]>>; KINDS.len()]);

impl Rosters {
    /// Whether the link has carried the roster of this message. All such links get the same bytes for it.
    #[must_use]
    pub fn knows(&self, abridged: &Abridged) -> bool {
        self.0[abridged.kind].as_ref() == Some(&abridged.roster)
    }

    /// The bytes to send for a message. `None` unless that is the one that was abridged, apart from its registry proof.
    #[must_use]
    pub fn send(&mut self, abridged: &Abridged, message: &[u8]) -> Option<Vec<u8>> {
        let Abridged { original, kind, roster, checksum, body } = abridged;
        let proof = message.strip_prefix(&original[..])?;
        let form = if self.knows(abridged) { Roster::Same(*checksum) } else { Roster::New(roster) };
        self.0[*kind] = Some(Arc::clone(roster));
        Some([&append(&form, vec![WIRE_VERSION, KINDS[*kind].0 | ABRIDGED])[..], body, proof].concat())
    }

    /// Restores the encoded message, which [`decode`] must still validate.
    ///
    /// # Errors
    /// If the bytes are not an abridged message, or refer to a roster that was not the last one received.
    pub fn restore(&mut self, params: &RoundParams, bytes: &[u8]) -> Result<Arc<[u8]>, DecodeError> {
        if bytes.len() > MESSAGE_BYTES_MAX {
            return Err(DecodeError::TooLong { bytes: bytes.len() });
        }
        self.read(params, bytes).map(|message| encode(&message)).ok_or(DecodeError::Malformed)
    }

    fn read(&mut self, params: &RoundParams, bytes: &[u8]) -> Option<Message> {
        let kind = kind_of(bytes, ABRIDGED)?;
        let ((roster, lacking), rest) = postcard::take_from_bytes(bytes.get(2..)?).ok()?;
        let roster = match roster {
            Roster::New(roster) => roster.into(),
            Roster::Same(sum) => self.0[kind].clone().filter(|last| checksum(last) == sum)?,
        };
        let expanded = compact::expand(params, rest);
        let rest = Some(expanded.as_deref().unwrap_or(rest)).filter(|rest| kind_of(rest, 0) == Some(kind))?;
        let message = complete(decode(rest).ok()?, &roster, lacking)?;
        self.0[kind] = Some(roster);
        Some(message)
    }
}

/// Puts back what [`Abridged::new`] has taken out of a message.
#[expect(clippy::wildcard_enum_match_arm, reason = "no other kind has an abridged form")]
fn complete(mut message: Message, roster: &[u8], lacking: &[u8]) -> Option<Message> {
    match &mut message {
        Message::LiveFor { live, .. } => {
            live.header.servers = value(roster).ok()?;
            let (log, round, header) = (live.header.log, live.header.round, live.header.digest());
            for (server, (refused, signature)) in by_server(&live.header.servers, lacking)? {
                let server = server.peer;
                live.signatures.push(HeaderSignature { log, round, header, server, refused, signature });
            }
        }
        Message::Record { record, signatures } => {
            let ((participants, digest), signed): ((Places, Digest), _) =
                postcard::take_from_bytes(lacking).ok()?;
            (record.participants, record.servers) = (participants.bitmap()?, value(roster).ok()?);
            let Record { log, round, messages, .. } = *record;
            signatures.extend(by_server::<_, Option<Signature>>(&record.servers, signed)?.filter_map(
                |(server, signature)| {
                    Some(RecordSignature {
                        log,
                        round,
                        record: digest,
                        messages,
                        server: *server,
                        signature: signature?,
                    })
                },
            ));
        }
        Message::RecordSigned { signatures } => {
            let (first, servers): (_, Vec<PeerId>) = (*signatures.first()?, value(roster).ok()?);
            let others = by_server(&servers, lacking)?;
            signatures.extend(others.map(|(server, signature)| RecordSignature {
                server: *server,
                signature,
                ..first
            }));
        }
        _ => return None,
    }
    Some(message)
}

/// Pairs each server with its item of an encoded list. `None` unless each has exactly one, and the roster is within its
/// limit. The length is checked first, because an item of one byte can take many in memory.
fn by_server<'a, S, T: Deserialize<'a> + Serialize>(
    servers: &'a [S],
    items: &'a [u8],
) -> Option<impl Iterator<Item = (&'a S, T)>> {
    let (len, _) = postcard::take_from_bytes::<usize>(items).ok()?;
    let items: Vec<T> = value((len == servers.len() && len <= SERVERS_MAX).then_some(items)?).ok()?;
    Some(servers.iter().zip(items))
}
