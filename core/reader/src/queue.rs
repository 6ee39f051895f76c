//! Keeps an archive's live records on disk while it fetches earlier ones.
//!
//! An archive publishes records only in order, because readers take a later one as a sign that the earlier ones will not
//! come. The queue is a second archive in its folder [`QUEUE`](crate::layout::QUEUE), which only its own catch-up reads.

use std::collections::BTreeMap;
use std::io;

use zipnet_core::archive::Entry;
use zipnet_core::types::id::{LogId, Round};

use crate::layout::{INDEX, NEWEST};
use crate::{Catalog, Delivered, Store, Writer};

/// The confirmed live records that an archive has not stored yet. Its folder exists only while there are some.
#[derive(Debug)]
pub struct Queue {
    writer: Writer,
    is_absent: bool,
    /// The last round of each log in the queue, and in the archive.
    queued: BTreeMap<LogId, Round>,
    stored: BTreeMap<LogId, Round>,
}

impl Queue {
    /// Opens the queue of this archive in `store`.
    ///
    /// # Errors
    /// If either cannot be read.
    pub fn open(store: Box<dyn Store>, archive: &Catalog) -> io::Result<Self> {
        let catalog = Catalog::open(store, &archive.instance, archive.params)?;
        let (queued, stored) = (last_rounds(&catalog)?, last_rounds(archive)?);
        let is_absent = catalog.store.list("")?.is_empty();
        let writer = if is_absent { Writer::unindexed(catalog) } else { Writer::new(catalog)? };
        Ok(Self { writer, is_absent, queued, stored })
    }

    /// Durably adds a record from [`Feed::next_to_queue`](crate::Feed::next_to_queue), unless the archive has passed it.
    ///
    /// # Errors
    /// If the store fails.
    pub fn add(&mut self, live: &Delivered) -> io::Result<()> {
        let (log, round) = (live.record.log, live.record.round);
        if self.stored.get(&log) >= Some(&round) || self.writer.catalog().is_foreign(log) {
            return Ok(());
        }
        self.writer.catalog().store.replace(NEWEST, format!("{}\n", live.position()).as_bytes())?;
        self.is_absent = false;
        raise(&mut self.queued, log, round);
        self.writer.add(Entry::new(&live.record, &live.note), &live.params)?;
        self.writer.sync()
    }

    /// Takes a record that the archive has durably stored, and deletes the logs that it has caught up with.
    ///
    /// # Errors
    /// If the store fails.
    pub fn release(&mut self, stored: &Delivered) -> io::Result<()> {
        if stored.confirmed {
            raise(&mut self.stored, stored.record.log, stored.record.round);
        }
        let is_stored = |log: &LogId, last: &mut Round| self.stored.get(log) >= Some(last);
        self.queued.extract_if(.., is_stored).try_for_each(|(log, _)| self.writer.remove_log(log))?;
        if self.queued.is_empty() && !core::mem::replace(&mut self.is_absent, true) {
            [NEWEST, INDEX, ""].iter().try_for_each(|name| self.writer.catalog().store.remove(name))?;
        }
        Ok(())
    }
}

/// A log without a confirmed record has round 0.
fn last_rounds(catalog: &Catalog) -> io::Result<BTreeMap<LogId, Round>> {
    let mut rounds = BTreeMap::from_iter(catalog.index().logs.into_iter().map(|(log, _)| (log, Round(0))));
    rounds.extend(catalog.last_records()?.iter().map(|last| (last.log, last.round)));
    Ok(rounds)
}

fn raise(rounds: &mut BTreeMap<LogId, Round>, log: LogId, round: Round) {
    let last = rounds.entry(log).or_default();
    *last = round.max(*last);
}
