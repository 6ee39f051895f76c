//! Keeps an archive's live records on disk while it fetches earlier ones.
//!
//! An archive publishes records only in order, because readers take a later one as a sign that the earlier ones will not
//! come. The queue is a second archive in its folder [`QUEUE`](crate::layout::QUEUE), which only archives read.

use std::collections::BTreeMap;
use std::io;

use zipnet_core::archive::{Entry, Link};
use zipnet_core::checks::Strict;
use zipnet_core::types::id::{LogId, Round};

use crate::layout::{INDEX, NEWEST, parse_index};
use crate::{Catalog, Delivered, Feed, Position, Retention, Store, Writer};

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
        let is_absent = store.list("")?.is_empty();
        if store
            .read(INDEX)?
            .is_some_and(|index| !parse_index(&index).is_ok_and(|it| it.is_of(&archive.instance)))
        {
            store.remove(INDEX)?;
        }
        let catalog = Catalog::open(store, &archive.instance, archive.params)?;
        let (queued, stored) = (last_rounds(&catalog)?, last_rounds(archive)?);
        let writer = Writer::for_queue(catalog);
        if !is_absent {
            writer.write_index()?;
        }
        Ok(Self { writer, is_absent, queued, stored })
    }

    /// What is wrong with its files.
    ///
    /// # Errors
    /// If the store fails.
    pub fn flaws(&self) -> io::Result<Vec<String>> {
        let (catalog, mut flaws) = (self.writer.catalog(), Vec::new());
        for log in self.queued.keys() {
            for number in catalog.numbers(*log) {
                let flaw = catalog.read(*log, number)?.0.flaw;
                flaws.extend(
                    flaw.map(|flaw| format!("file {number} of log {} in the queue: {flaw}", log.short())),
                );
            }
        }
        Ok(flaws)
    }

    /// Makes the archive's node continue with the last queued record, instead of waiting at the same gap again.
    ///
    /// # Errors
    /// If the store fails.
    pub fn resume(&self, feed: &Feed) -> io::Result<()> {
        for last in self.writer.catalog().last_records()? {
            let Link { round, digest } = Link::before(last.round, last.previous);
            if self.stored.get(&last.log) < Some(&round) {
                feed.reach(Position::new(last.log, round, digest));
            }
        }
        Ok(())
    }

    /// Durably adds a record from [`Feed::next_to_queue`], unless the archive has passed it.
    ///
    /// # Errors
    /// If the store fails.
    pub fn add(&mut self, live: &Delivered) -> io::Result<()> {
        let (log, round) = (live.record.log, live.record.round);
        if self.stored.get(&log) >= Some(&round) || self.writer.catalog().is_foreign(log) {
            return Ok(());
        }
        self.is_absent = false;
        raise(&mut self.queued, log, round);
        self.writer.add(Entry::new(&live.record, &live.note), &live.params)?;
        self.writer.sync()?;
        self.writer.catalog().store.replace(NEWEST, format!("{}\n", live.position()).as_bytes())
    }

    /// [Sweeps](Writer::sweep) the queue and its archive.
    ///
    /// # Errors
    /// If either store fails.
    pub fn sweep(
        &mut self,
        archive: &mut Writer,
        retention: Retention,
        warn: impl Fn(String),
    ) -> io::Result<()> {
        archive.sweep(retention, &warn)?;
        self.writer.sweep(Retention { rounds: None, ..retention }, warn)
    }

    /// Makes the record that was just added to the archive durable. Only then does it delete what that record makes
    /// needless, in the queue and beyond the archive's retention.
    ///
    /// # Errors
    /// If either store fails.
    pub fn commit(
        &mut self,
        added: &Delivered,
        archive: &mut Writer,
        retention: Retention,
    ) -> io::Result<()> {
        archive.sync()?;
        self.release(added, archive)?;
        archive.prune(retention)
    }

    /// Takes a record that the archive has durably stored, and deletes the logs that it has caught up with.
    pub(crate) fn release(&mut self, stored: &Delivered, archive: &mut Writer) -> io::Result<()> {
        if stored.confirmed {
            raise(&mut self.stored, stored.record.log, stored.record.round);
        }
        for (log, _) in self.queued.extract_if(.., |log, last| self.stored.get(log) >= Some(last)) {
            rescue(self.writer.catalog(), log, archive)?;
            self.writer.remove_log(log)?;
        }
        if self.queued.is_empty() && !core::mem::replace(&mut self.is_absent, true) {
            [NEWEST, INDEX, ""].iter().try_for_each(|name| self.writer.catalog().store.remove(name))?;
        }
        Ok(())
    }
}

/// Gives the archive what only the queue has of a log: damaged files, and the records that it has passed, for example under a
/// release without a queue.
fn rescue(queue: &Catalog, log: LogId, archive: &mut Writer) -> io::Result<()> {
    let params = queue.params_of(log);
    for name in queue.store.list(&log.to_string())? {
        let Some(Ok(number)) = name.split('.').next().map(str::parse) else { continue };
        let bytes = queue.store.read(&format!("{log}/{name}"))?.unwrap_or_default();
        let file = queue.file_size().parse(bytes.clone(), log, number, &params);
        let (stored, _) = archive.catalog().read(log, number)?;
        let is_stored =
            |entry: &&Entry| stored.entries().iter().any(|it| it.confirmed && it.round == entry.round);
        let (valid, invalid): (Vec<_>, Vec<_>) = file
            .entries()
            .iter()
            .filter(|it| !is_stored(it))
            .partition(|it| it.open(&params, &Strict).is_ok());
        valid.into_iter().try_for_each(|entry| archive.add(entry.clone(), &params))?;
        if !invalid.is_empty() || file.to_bytes() != bytes {
            archive.keep_copy(log, number, &bytes)?;
        }
    }
    archive.sync()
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
