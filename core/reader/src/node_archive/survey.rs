//! Finds out which records an archive's files really hold. It reads each file once, and again when its size changes.

use std::collections::BTreeMap;
use std::io;

use zipnet_core::archive::{Entry, File};
use zipnet_core::types::id::{Digest, LogId, Round};
use zipnet_link::status::{HistoryStatus, RoundRange};

use crate::layout::damaged_name;
use crate::{Catalog, Writer};

/// How many files one update reads. New records wait meanwhile.
const FILES_PER_UPDATE: usize = 8;

#[derive(Debug, Default)]
pub(super) struct Survey {
    files: BTreeMap<(LogId, u64), FileSummary>,
}

#[derive(Debug)]
struct FileSummary {
    size: u64,
    /// All its records, and only the confirmed ones.
    chains: Vec<Chain>,
    confirmed: Vec<Chain>,
    is_damaged: bool,
}

/// Records of which each names the one before.
#[derive(Clone, Copy, Debug)]
pub(super) struct Chain {
    pub(super) first: Round,
    pub(super) last: Round,
    /// The digests of the record before the first one, and of the last one.
    previous: Digest,
    digest: Digest,
}

impl Survey {
    /// Reads the newest of the files that are new or have changed.
    pub(super) fn update(&mut self, writer: &Writer) -> io::Result<()> {
        let catalog = writer.catalog();
        let mut earlier = std::mem::take(&mut self.files);
        let mut budget = FILES_PER_UPDATE;

        for (log, number) in catalog.files().rev() {
            let size = catalog.size(log, number)?;
            let mut summary = earlier.remove(&(log, number)).filter(|summary| summary.size == size);
            if summary.is_none() && budget > 0 {
                budget -= 1;
                summary = Some(FileSummary::read(writer, log, number, size)?);
            }
            self.files.extend(summary.map(|summary| ((log, number), summary)));
        }
        Ok(())
    }

    /// Has a file read again, even if it has the same size.
    pub(super) fn forget(&mut self, log: LogId, number: u64) {
        self.files.remove(&(log, number));
    }

    /// The confirmed records of a file.
    pub(super) fn confirmed(&self, log: LogId, number: u64) -> &[Chain] {
        self.files.get(&(log, number)).map_or(&[], |summary| &summary.confirmed)
    }

    pub(super) fn status(&self, catalog: &Catalog) -> HistoryStatus {
        let unchecked_files = catalog.files().filter(|file| !self.files.contains_key(file)).count();
        let mut status = HistoryStatus { unchecked_files, ..HistoryStatus::default() };
        for (log, _) in catalog.index().logs {
            self.describe_log(catalog, log, &mut status);
        }
        status
    }

    fn describe_log(&self, catalog: &Catalog, log: LogId, status: &mut HistoryStatus) {
        let files = self.files.range((log, 0)..=(log, u64::MAX));
        // Repairing a file can drop records without leaving a hole, so it counts for as long as its damaged copy is kept.
        let has_copy = |number| catalog.store.age(&damaged_name(log, number, 0)).is_some();
        let damaged = files.clone().filter(|((_, number), summary)| summary.is_damaged || has_copy(*number));
        status
            .damaged_files
            .extend(damaged.map(|((_, number), _)| format!("file {number} of log {}", log.short())));

        // A majority can forge provisional records of rounds far ahead, which would look like the end of a hole.
        let Some(newest) = files.clone().flat_map(|(_, summary)| &summary.confirmed).next_back() else {
            return;
        };
        let chains = files.flat_map(|(_, summary)| summary.chains.iter().copied());
        let chains = joined(chains.filter(|chain| chain.first <= newest.last));

        let range = |first, last| RoundRange { log: log.to_string(), first, last };
        status.ranges.extend(chains.first().map(|oldest| range(oldest.first.0, newest.last.0)));
        for [before, after] in chains.array_windows() {
            status.holes.push(range(before.last.0 + 1, after.first.0 - 1));
        }
    }
}

impl FileSummary {
    fn read(writer: &Writer, log: LogId, number: u64, size: u64) -> io::Result<Self> {
        // The open file changes with every round, and decoding it again takes far longer than comparing its size.
        if let Some(file) = writer.open_file(log, number)
            && file.to_bytes().len() as u64 == size
        {
            return Ok(Self::of(file, size, false));
        }

        let stored = writer.catalog().stored(log, number)?.unwrap_or_default();
        Ok(Self::of(&stored.file, size, stored.unread > 0 || stored.file.flaw.is_some()))
    }

    fn of(file: &File, size: u64, is_damaged: bool) -> Self {
        let entries = file.entries().iter();
        let chains = joined(entries.clone().map(Chain::of));
        let confirmed = joined(entries.filter(|entry| entry.confirmed).map(Chain::of));
        Self { size, chains, confirmed, is_damaged }
    }
}

impl Chain {
    const fn of(entry: &Entry) -> Self {
        Self { first: entry.round, last: entry.round, previous: entry.previous, digest: entry.digest }
    }
}

/// Joins the chains that continue each other.
fn joined(parts: impl Iterator<Item = Chain>) -> Vec<Chain> {
    let mut chains: Vec<Chain> = Vec::new();
    for part in parts {
        match chains.last_mut() {
            Some(chain) if chain.digest == part.previous => {
                chain.last = part.last;
                chain.digest = part.digest;
            }
            _ => chains.push(part),
        }
    }
    chains
}
