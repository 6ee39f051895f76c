//! Fetches verified records from a reader's archives, trying one after the other.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::thread;
use std::time::Duration;

use zipnet_core::archive::{File, Flaw, Index, Link, Progress, Span, Start, Walk, file_of};
use zipnet_core::checks::Strict;
use zipnet_core::descriptor::Pins;
use zipnet_core::id::{LogId, Round};
use zipnet_core::params::RoundParams;
use zipnet_core::signed::SignedRecord;
use zipnet_transport::archive::Source;

use crate::warning::{Warn, Warning};

/// How often all archives are tried before a record counts as missing. They may lag or fail briefly.
const ATTEMPTS: u32 = 3;
const PAUSE: Duration = Duration::from_secs(1);
/// The most bytes of files that are kept between their verification and their delivery. Others are fetched again.
const CACHE_BYTES: usize = 32 << 20;
/// How many of an ended log's last files are searched for a confirmed record.
const END_FILES: usize = 2;
/// The most logs that an index may list between two others. Each one costs the reader time.
const LOGS_MAX: usize = 16;

/// The archives of a reader. Its methods block.
pub(super) struct Archives {
    sources: Vec<Source>,
    instance: String,
    params: RoundParams,
    warn: Warn,
    /// The source that is tried first: the last one that worked.
    preferred: usize,
    /// By source, during one catch-up.
    indexes: BTreeMap<usize, Index>,
    /// The warnings of this catch-up.
    warned: BTreeSet<String>,
    /// By the last round of a span of the current walk, with their sizes.
    cache: BTreeMap<Round, (File, usize)>,
}

/// What the archives hold of the end of a log.
#[derive(Default)]
pub(super) struct End {
    /// The newest record that is confirmed under the pins.
    pub(super) anchor: Option<Link>,
    /// The round of the newest record, verified or not.
    pub(super) claimed: Option<Round>,
}

impl Archives {
    pub(super) fn new(locations: &[String], instance: String, params: RoundParams, warn: Warn) -> Self {
        let sources = locations.iter().map(|location| Source::new(location)).collect();
        let (indexes, warned, cache) = Default::default();
        Self { sources, instance, params, warn, preferred: 0, indexes, warned, cache }
    }

    /// Forgets everything about the last catch-up.
    pub(super) fn reset(&mut self) {
        self.indexes.clear();
        self.warned.clear();
        self.cache.clear();
    }

    /// The logs between two others by the index that lists the most, each with whether all indexes list it. One archive
    /// could otherwise have a reader repeat an older log.
    pub(super) fn between(&mut self, old: LogId, new: LogId) -> Vec<(LogId, bool)> {
        let mut lists = Vec::new();
        self.ask_all(|archives, source| {
            let logs = archives.index(source)?.between(old, new);
            let logs = logs.ok_or_else(|| format!("it does not have log {}", old.short()))?;
            if logs.len() > LOGS_MAX {
                return Err(format!("its index lists {} logs after log {}", logs.len(), old.short()));
            }
            lists.push(logs);
            Ok(())
        });
        let longest = lists.iter().max_by_key(|logs| logs.len()).into_iter().flatten();
        longest.map(|log| (*log, lists.iter().all(|logs| logs.contains(log)))).collect()
    }

    /// Asks every archive for the end of a log, since any one of them could omit its last records.
    pub(super) fn end(&mut self, log: LogId, pins: &Pins) -> End {
        let mut end = End::default();
        self.ask_all(|archives, source| {
            let index = archives.index(source)?;
            for number in files(index, log)?.rev().take(END_FILES) {
                let Some(file) = archives.sources[source].file(log, number, &archives.params)? else {
                    continue;
                };
                if let Some(flaw) = file.flaw {
                    archives.complain(source, &unusable(log, number, flaw));
                }
                end.claimed = end.claimed.max(file.entries().last().map(|entry| entry.round));
                if let Some(anchor) = file.newest_confirmed(pins, &archives.params, &Strict) {
                    end.anchor = end.anchor.filter(|known| known.round >= anchor.round).or(Some(anchor));
                    break;
                }
            }
            Ok(())
        });
        end
    }

    /// Verifies backwards from `anchor` as far as any archive allows, or until `is_cancelled`.
    pub(super) fn walk(
        &mut self,
        log: LogId,
        start: Start,
        anchor: Link,
        is_cancelled: impl Fn() -> bool,
    ) -> Walk {
        self.cache.clear();
        let mut walk = Walk::new(start, anchor);
        while let Progress::Needs(next) = walk.progress() {
            if is_cancelled() || !self.ask_any(|archives, source| archives.step(source, log, next, &mut walk))
            {
                break;
            }
            // An archive that supplies only part of a file must not keep the reader from the others.
            if matches!(walk.progress(), Progress::Needs(then) if file_of(then.round) == file_of(next.round))
            {
                self.preferred = (self.preferred + 1) % self.sources.len();
            }
        }
        walk
    }

    fn step(&mut self, source: usize, log: LogId, next: Link, walk: &mut Walk) -> Result<(), String> {
        let first = *files(self.index(source)?, log)?.start();
        // The record is in an earlier file if the rounds up to `next.round` were abandoned.
        for number in (first..=file_of(next.round)).rev() {
            let Some(file) = self.sources[source].file(log, number, &self.params)? else { continue };
            if file.flaw.is_none() && file.entries().first().is_none_or(|entry| entry.round > next.round) {
                continue;
            }
            walk.step(&file).map_err(|flaw| unusable(log, number, flaw))?;
            if let Some(span) = walk.spans().next().filter(|span| span.last.digest == next.digest) {
                let size = file.entries().iter().map(|entry| entry.as_bytes().len()).sum();
                self.cache.insert(span.last.round, (file, size));
                // The oldest files are delivered first.
                while self.cache.values().map(|(_, size)| size).sum::<usize>() > CACHE_BYTES {
                    self.cache.pop_last();
                }
            }
            return Ok(());
        }
        Err(format!("it has no records of log {} up to {}", log.short(), next.round))
    }

    /// Passes a span's records to `deliver`, each once, until that returns false. Returns the round of the first record
    /// that no archive could supply.
    pub(super) fn read(
        &mut self,
        log: LogId,
        mut span: Span,
        mut deliver: impl FnMut(SignedRecord) -> bool,
    ) -> Result<(), Round> {
        let (number, params) = (file_of(span.first), self.params);
        let cached = self.cache.first_entry().filter(|entry| file_of(*entry.key()) == number);
        let cached = cached.map(|entry| entry.remove().0);
        let best = self.best_signed(log, span, cached);
        let mut read = |file: &File| {
            for entry in span.entries(file)? {
                span.first = entry.round;
                if !deliver(entry.open(&params, &Strict)?) {
                    break;
                }
            }
            Ok::<_, Flaw>(())
        };
        let is_read = best.is_some_and(|file| read(&file).is_ok())
            || self.ask_any(|archives, source| {
                let file = archives.sources[source].file(log, number, &params)?.unwrap_or_default();
                read(&file).map_err(|flaw| unusable(log, number, flaw))
            });
        if is_read { Ok(()) } else { Err(span.first) }
    }

    /// The copy of a span's file with the fewest provisional records, since an archive could strip signatures.
    fn best_signed(&self, log: LogId, span: Span, cached: Option<File>) -> Option<File> {
        let (number, count) = (file_of(span.first), self.sources.len());
        let sources = self.sources.iter().cycle().skip(self.preferred).take(count);
        let fetched = sources.filter_map(|source| source.file(log, number, &self.params).ok().flatten());
        let mut best: Option<(usize, File)> = None;
        for file in cached.into_iter().chain(fetched) {
            let Ok(entries) = span.entries(&file) else { continue };
            let provisional = entries.iter().filter(|entry| !entry.confirmed).count();
            if best.as_ref().is_none_or(|(fewest, _)| provisional < *fewest) {
                best = Some((provisional, file));
            }
            if provisional == 0 {
                break;
            }
        }
        best.map(|(_, file)| file)
    }

    fn index(&mut self, source: usize) -> Result<&Index, String> {
        Ok(match self.indexes.entry(source) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(unknown) => unknown.insert(self.sources[source].index(&self.instance)?),
        })
    }

    /// Tries one source after the other until one succeeds.
    fn ask_any(&mut self, mut ask: impl FnMut(&mut Self, usize) -> Result<(), String>) -> bool {
        self.retry(|archives| {
            let count = archives.sources.len();
            let mut sources = (0..count).cycle().skip(archives.preferred).take(count);
            let working = sources.find(|source| archives.ask(*source, &mut ask));
            archives.preferred = working.unwrap_or(archives.preferred);
            working.is_some()
        })
    }

    /// Tries every source, and again if all of them fail.
    fn ask_all(&mut self, mut ask: impl FnMut(&mut Self, usize) -> Result<(), String>) {
        self.retry(|archives| {
            (0..archives.sources.len()).filter(|source| archives.ask(*source, &mut ask)).count() > 0
        });
    }

    fn retry(&mut self, mut attempt: impl FnMut(&mut Self) -> bool) -> bool {
        (0..ATTEMPTS).any(|failures| {
            if failures > 0 {
                thread::sleep(PAUSE);
                self.indexes.clear();
            }
            attempt(self)
        })
    }

    fn ask(&mut self, source: usize, ask: &mut impl FnMut(&mut Self, usize) -> Result<(), String>) -> bool {
        ask(self, source).inspect_err(|cause| self.complain(source, cause)).is_ok()
    }

    fn complain(&mut self, source: usize, cause: &str) {
        let text = format!("archive {}: {cause}", self.sources[source]);
        if self.warned.insert(text.clone()) {
            self.warn.tell(&Warning::new("archive", text));
        }
    }
}

fn files(index: &Index, log: LogId) -> Result<std::ops::RangeInclusive<u64>, String> {
    index.files(log).ok_or_else(|| format!("it has no records of log {}", log.short()))
}

fn unusable(log: LogId, number: u64, flaw: Flaw) -> String {
    format!("file {number} of log {} is unusable: {flaw}", log.short())
}
