//! An archive's record file: the header line, then for each record a length and a deflated *record* message.

use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;
use miniz_oxide::deflate::compress_to_vec;
use miniz_oxide::inflate::decompress_to_vec_with_limit;

use super::{Flaw, HEADER, ROUNDS_PER_FILE, file_of};
use crate::checks::Checks;
use crate::layout::params::RoundParams;
use crate::signatures::checkpoint::Note;
use crate::signatures::signed::SignedRecord;
use crate::types::bitmap::index;
use crate::types::id::{Digest, LogId, PeerId, Round};
use crate::wire;
use crate::wire::broadcast::{fits, matches_tree};
use crate::wire::message::{Message, Record, RecordSignature};

/// The space that an entry may need beside the vector: the largest bitmap, and the largest roster with its signatures.
const OVERHEAD_MAX: usize = 128 << 10;

const COMPRESSION_LEVEL: u8 = 6;

/// A stored record, whose signatures are not verified. It stays compressed, so that a file takes little memory.
#[derive(Clone, Debug)]
pub struct Entry {
    /// The log.
    pub log: LogId,
    /// The round.
    pub round: Round,
    /// The digest of the record.
    pub digest: Digest,
    /// The digest of the record before it.
    pub previous: Digest,
    /// Whether it has as many signatures as servers.
    pub confirmed: bool,
    /// The length and the compressed message.
    bytes: Bytes,
}

impl Entry {
    /// Encodes a record with the signatures of its note.
    ///
    /// # Panics
    /// If the record is far larger than a message can be.
    #[must_use]
    pub fn new(record: &Record, note: &Note) -> Self {
        let (&Record { log, round, messages, .. }, digest) = (record, record.digest());
        let signed = |&(server, signature): &_| RecordSignature {
            log,
            round,
            record: digest,
            messages,
            server,
            signature,
        };
        let signatures = note.signatures.iter().map(signed).collect();
        let message = wire::encode(&Message::Record { record: record.clone(), signatures });
        let compressed = compress_to_vec(&message, COMPRESSION_LEVEL);
        let length =
            u32::try_from(compressed.len()).expect("the length of a compressed record exceeds 32 bits");
        let bytes = [&length.to_le_bytes()[..], &compressed].concat();
        Self::of(record, digest, note.signatures.len(), bytes.into())
    }

    fn of(record: &Record, digest: Digest, signatures: usize, bytes: Bytes) -> Self {
        let Record { log, round, previous, .. } = *record;
        Self { log, round, digest, previous, confirmed: signatures == record.servers.len(), bytes }
    }

    fn parse(bytes: Bytes, params: &RoundParams) -> Result<Self, Flaw> {
        let (record, signatures) = decode(&bytes, params)?;
        let digest = record.digest();
        // The digest in the signatures serves as a checksum.
        if signatures.is_empty() || signatures.iter().any(|signature| signature.record != digest) {
            return Err(Flaw::Damaged);
        }
        Ok(Self::of(&record, digest, signatures.len(), bytes))
    }

    /// The entry's bytes in a file.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Decodes the record and verifies its signatures against its own roster. That does not make it trustworthy: it
    /// must also be in a [`super::Span`].
    ///
    /// # Errors
    /// If a signature is invalid, no majority has signed, or the signed message tree does not match the broadcast.
    pub fn open(&self, params: &RoundParams, checks: &impl Checks) -> Result<SignedRecord, Flaw> {
        let (record, signatures) = decode(&self.bytes, params)?;
        self.verify(record, &signatures, params, checks)
    }

    /// Like [`Self::open`], but `None` unless the roster contains all `pins` and all its servers have signed. If those
    /// are the current pins, the record is trustworthy without a span.
    ///
    /// # Errors
    /// As [`Self::open`].
    pub fn open_confirmed(
        &self,
        pins: &[PeerId],
        params: &RoundParams,
        checks: &impl Checks,
    ) -> Result<Option<SignedRecord>, Flaw> {
        let (record, signatures) = decode(&self.bytes, params)?;
        if !self.confirmed || !pins.iter().all(|pin| record.servers.contains(pin)) {
            return Ok(None);
        }
        let signed = self.verify(record, &signatures, params, checks)?;
        Ok((signed.confirmed() && pins.iter().all(|pin| signed.is_signed_by(pin))).then_some(signed))
    }

    fn verify(
        &self,
        record: Record,
        signatures: &[RecordSignature],
        params: &RoundParams,
        checks: &impl Checks,
    ) -> Result<SignedRecord, Flaw> {
        let is_sound = fits(params, &record.broadcast) && matches_tree(params, &record);
        let mut signed = SignedRecord::new(Arc::new(record));
        let is_signed = signed.add(signatures, checks).is_ok() && signed.provisional();
        if is_sound && is_signed { Ok(signed) } else { Err(Flaw::Signatures(self.round)) }
    }
}

fn decode(bytes: &[u8], params: &RoundParams) -> Result<(Record, Vec<RecordSignature>), Flaw> {
    let compressed = bytes.get(size_of::<u32>()..).ok_or(Flaw::Damaged)?;
    let message = decompress_to_vec_with_limit(compressed, entry_bytes_max(params));
    let Ok(Message::Record { record, signatures }) = wire::decode(&message.map_err(|_| Flaw::Damaged)?)
    else {
        return Err(Flaw::Damaged);
    };
    Ok((record, signatures))
}

fn entry_bytes_max(params: &RoundParams) -> usize {
    params.vector_bytes().saturating_add(OVERHEAD_MAX)
}

/// The records of one file, in ascending order of rounds.
#[derive(Clone, Debug, Default)]
pub struct File {
    entries: Vec<Entry>,
    /// Why the bytes after the last entry were rejected. A final entry that is still being written is not a flaw.
    pub flaw: Option<Flaw>,
}

impl File {
    /// The size of the largest valid file.
    #[must_use]
    pub fn bytes_max(params: &RoundParams) -> u64 {
        u64::try_from(entry_bytes_max(params)).unwrap_or(u64::MAX).saturating_mul(ROUNDS_PER_FILE)
    }

    /// Reads the file with this number in this log, up to its first flaw.
    #[must_use]
    pub fn parse(bytes: Vec<u8>, log: LogId, number: u64, params: &RoundParams) -> Self {
        let mut file = Self::default();
        file.flaw = file.read(bytes.into(), log, number, params).err();
        file
    }

    fn read(&mut self, bytes: Bytes, log: LogId, number: u64, params: &RoundParams) -> Result<(), Flaw> {
        if !bytes.starts_with(HEADER.as_bytes()) {
            return Err(Flaw::Format);
        }
        let mut rest = bytes.slice(HEADER.len()..);
        while let Some(length) = rest.first_chunk() {
            let length = index(u32::from_le_bytes(*length)).saturating_add(size_of::<u32>());
            if length > entry_bytes_max(params) {
                return Err(Flaw::Damaged);
            }
            if length > rest.len() {
                break;
            }
            // A slice would keep the whole download in memory, including any garbage after the last entry.
            let entry = Entry::parse(Bytes::copy_from_slice(&rest.split_to(length)), params)?;
            let last = self.entries.last().map_or(Round(0), |last| last.round);
            if entry.log != log || file_of(entry.round) != number || entry.round <= last {
                return Err(Flaw::Misplaced);
            }
            self.entries.push(entry);
        }
        Ok(())
    }

    /// The file's entries, in ascending order of rounds.
    #[must_use]
    pub fn entries(&self) -> &[Entry] {
        &self.entries
    }

    /// Adds a record, or replaces a provisional copy of it, and returns its position if the file has changed.
    pub fn insert(&mut self, entry: Entry) -> Option<usize> {
        match self.entries.binary_search_by_key(&entry.round, |known| known.round) {
            Ok(at) => {
                let known = self.entries.get_mut(at).filter(|known| entry.confirmed && !known.confirmed)?;
                *known = entry;
                Some(at)
            }
            Err(at) => {
                self.entries.insert(at, entry);
                Some(at)
            }
        }
    }

    /// Encodes the whole file.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        let parts = core::iter::once(HEADER.as_bytes()).chain(self.entries.iter().map(Entry::as_bytes));
        parts.collect::<Vec<_>>().concat()
    }
}
