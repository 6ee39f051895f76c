//! Which rounds a record file covers, and how a damaged file is told from one that is still being written.

use zipnet_core::archive::{File, Flaw, HEADER, ROUNDS_PER_FILE, file_of};
use zipnet_core::layout::params::RoundParams;
use zipnet_core::types::id::{LogId, Round};

/// The size of the length that precedes each record.
const LENGTH_BYTES: usize = size_of::<u32>();
/// How many places in an incomplete entry are decoded. Chance makes one look like a record's start in 4 GiB.
const CANDIDATES_MAX: usize = 4;

/// How many round numbers a record file covers. The format has one size; simulations use smaller ones, so that short runs
/// seal and delete files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileSize(u64);

impl Default for FileSize {
    fn default() -> Self {
        Self(ROUNDS_PER_FILE)
    }
}

const _: () = assert!(ROUNDS_PER_FILE.is_power_of_two(), "a smaller file lies within one of the format's");

impl FileSize {
    /// The largest power of two up to this number and up to the default.
    #[must_use]
    pub fn at_most(rounds: u64) -> Self {
        Self(1 << rounds.clamp(1, ROUNDS_PER_FILE).ilog2())
    }

    /// The number of the file that covers a round.
    #[must_use]
    pub const fn file_of(self, round: Round) -> u64 {
        round.0.saturating_sub(1) / self.0
    }

    pub(crate) const fn rounds(self) -> u64 {
        self.0
    }

    pub(crate) const fn first_round(self, number: u64) -> Round {
        Round(number.saturating_mul(self.0).saturating_add(1))
    }

    pub(crate) const fn ends_file(self, round: Round) -> bool {
        round.0.is_multiple_of(self.0)
    }

    /// Reads the file with this number in this log, up to its first flaw.
    ///
    /// No checksum covers a record's length. One that is too large makes the records after it look like an incomplete last
    /// entry, or like a part of its own. Unlike [`File::parse`], this reports both as damage.
    #[must_use]
    pub fn parse(self, bytes: Vec<u8>, log: LogId, number: u64, params: &RoundParams) -> File {
        let parse = |bytes| File::parse(bytes, log, file_of(self.first_round(number)), params);
        let begins_with_record = |bytes: &[u8]| {
            let length = u32::try_from(bytes.len()).unwrap_or(u32::MAX).to_le_bytes();
            !parse([HEADER.as_bytes(), &length, bytes].concat()).entries().is_empty()
        };
        // A longer rest has a length that `parse` refuses.
        let entry_bytes_max = File::bytes_max(params) / ROUNDS_PER_FILE;
        let rest = Some(incomplete_entry(&bytes)).filter(|rest| rest.len() as u64 <= entry_bytes_max);
        let rest = rest.unwrap_or_default().to_vec();
        let mut file = parse(bytes);
        if let Some(at) = file.entries().iter().position(|entry| self.file_of(entry.round) != number) {
            return truncated(&file, at, Flaw::Misplaced);
        }
        // The file has the right name, and the next record may only be out of order.
        if file.flaw == Some(Flaw::Misplaced) && !file.entries().is_empty() {
            file.flaw = Some(Flaw::Damaged);
        }
        if let [before @ .., last] = file.entries()
            && let [_, _, _, _, shortened @ .., _] = last.as_bytes()
            && begins_with_record(shortened)
        {
            return truncated(&file, before.len(), Flaw::Damaged);
        }
        // A torn write leaves no whole record: neither the one that it began, nor one that ends with the file.
        let ends_with_file = |at: &usize| entry_bytes(&rest[*at..]) == Some(rest.len() - at);
        let starts = core::iter::once(0).chain((1..rest.len()).filter(ends_with_file)).take(CANDIDATES_MAX);
        if file.flaw.is_none()
            && starts.filter_map(|at| rest.get(at + LENGTH_BYTES..)).any(begins_with_record)
        {
            file.flaw = Some(Flaw::Damaged);
        }
        file
    }
}

/// The end of a file, from the first entry whose length exceeds it.
fn incomplete_entry(file: &[u8]) -> &[u8] {
    let mut rest = file.get(HEADER.len()..).unwrap_or_default();
    while let Some(next) = entry_bytes(rest).and_then(|length| rest.get(length..)) {
        rest = next;
    }
    rest
}

/// The size that the entry at the start of these bytes claims.
fn entry_bytes(bytes: &[u8]) -> Option<usize> {
    usize::try_from(u32::from_le_bytes(*bytes.first_chunk()?)).ok()?.checked_add(LENGTH_BYTES)
}

fn truncated(file: &File, count: usize, flaw: Flaw) -> File {
    let mut truncated = File::default();
    truncated.flaw = Some(flaw);
    file.entries()[..count].iter().for_each(|entry| _ = truncated.insert(entry.clone()));
    truncated
}
