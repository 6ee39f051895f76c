//! Finds out which logs and files an archive holds, without changing it.

use core::cmp::Reverse;
use core::time::Duration;
use std::collections::BTreeMap;
use std::io;

use zipnet_core::archive::{Entry, File, HEADER, Index, Link};
use zipnet_core::committee::RECORDS_KEPT;
use zipnet_core::layout::params::RoundParams;
use zipnet_core::types::id::{Digest, LogId};

use super::Store;
use crate::layout::{
    EXTENTS, Extents, FileSize, HISTORIES, INDEX, PARTIAL, SEALED, file_name, file_names, is_foreign_log,
    order_name, parameters_name, parse_history_at, parse_index, parse_log, parse_order, parse_parameters,
};
use crate::position::Unconfirmed;
use crate::{Position, Positions};

/// The contents of an archive by its files. The stored index only gives the order of the logs.
#[derive(Debug)]
pub struct Catalog {
    pub(crate) store: Box<dyn Store>,
    pub(crate) instance: String,
    /// For logs that do not state theirs.
    pub(crate) params: RoundParams,
    /// Oldest first.
    pub(super) logs: Vec<Log>,
    unlisted: Vec<LogId>,
    /// The file `index`, as it was found.
    stored_index: Option<Index>,
    /// The file `extents`, or `None` if it is damaged.
    pub(crate) extents: Option<Extents>,
}

/// A record file as it is stored.
#[derive(Debug, Default)]
pub(crate) struct Stored {
    pub(crate) file: File,
    pub(crate) is_sealed: bool,
    /// The number of bytes after the last entry that can be read.
    pub(crate) unread: usize,
}

#[derive(Debug)]
pub(super) struct Log {
    pub(super) id: LogId,
    pub(super) params: Option<RoundParams>,
    /// By number, whether the file has a confirmed record.
    pub(super) files: BTreeMap<u64, bool>,
}

impl Catalog {
    /// Reads an archive, which may be empty.
    ///
    /// # Errors
    /// If it cannot be read, has a malformed index, or belongs to another instance.
    pub fn open(store: Box<dyn Store>, instance: &str, params: RoundParams) -> io::Result<Self> {
        let extents =
            store.read(EXTENTS)?.map_or_else(|| Some(Extents::default()), |bytes| Extents::parse(&bytes));
        let (mut listed, mut stored_index) = (Vec::new(), None);
        if let Some(bytes) = store.read(INDEX)? {
            let unusable = |flaw| {
                io::Error::other(format!("its file `{INDEX}` is unusable: {flaw}; delete it to rebuild it"))
            };
            let index = parse_index(&bytes).map_err(unusable)?;
            if !index.is_of(instance) {
                let text = format!("it belongs to instance {}", index.instance);
                return Err(io::Error::new(io::ErrorKind::InvalidInput, text));
            }
            listed.extend(stored_index.insert(index).logs.iter().map(|(log, _)| *log));
        }
        let folders = store.list("")?.into_iter().filter_map(|name| parse_log(&name));
        let mut unlisted: Vec<_> = folders.filter(|log| !listed.contains(log)).collect();
        let mut catalog = Self {
            store,
            instance: instance.to_owned(),
            params,
            logs: Vec::new(),
            unlisted: Vec::new(),
            stored_index,
            extents,
        };
        if let Some(log) = unlisted.iter().find(|log| catalog.is_foreign(**log)) {
            return Err(io::Error::other(format!(
                "its folder {log} belongs to another instance; move it away"
            )));
        }
        for log in unlisted.iter().chain(&listed) {
            catalog.scan(*log)?;
        }
        unlisted.sort_by_cached_key(|log| {
            Reverse(catalog.numbers(*log).last().and_then(|last| catalog.age(*log, *last)))
        });
        let order = catalog.order(&listed, &unlisted)?;
        catalog.logs.sort_by_key(|log| order.iter().position(|id| *id == log.id));
        Ok(Self { unlisted, ..catalog })
    }

    /// Merges the order of the listed logs with what the folders of the others say. Where they say nothing, an unlisted log
    /// counts as older: between two listed ones, it could be delivered to readers a second time.
    fn order(&self, listed: &[LogId], unlisted: &[LogId]) -> io::Result<Vec<LogId>> {
        let mut waiting = [unlisted, listed].concat();
        let mut claims = Vec::new();
        for log in unlisted {
            claims.extend(self.stated_order(*log)?);
        }
        let must_precede = |one: &LogId, other: &LogId| {
            let precedes =
                |order: &[LogId]| order.iter().skip_while(|log| *log != one).skip(1).any(|log| log == other);
            if listed.contains(one) && listed.contains(other) {
                precedes(listed)
            } else {
                claims.iter().any(|claim| precedes(claim))
            }
        };
        let mut order = Vec::new();
        while !claims.is_empty() && !waiting.is_empty() {
            let is_next = |log: &LogId| !waiting.iter().any(|other| must_precede(other, log));
            // Without one, the folders contradict each other.
            let next = waiting.iter().position(is_next).unwrap_or(0);
            order.push(waiting.remove(next));
        }
        Ok([order, waiting].concat())
    }

    /// The order of the logs according to this one's folder.
    pub(crate) fn stated_order(&self, log: LogId) -> io::Result<Option<Vec<LogId>>> {
        Ok(self.store.read(&order_name(log))?.and_then(|bytes| parse_order(&bytes)))
    }

    fn scan(&mut self, log: LogId) -> io::Result<()> {
        self.log_mut(log).params =
            self.store.read(&parameters_name(log))?.and_then(|bytes| parse_parameters(&bytes));
        for name in self.store.list(&log.to_string())? {
            if let Some((number, extension @ (SEALED | PARTIAL))) = name.split_once('.')
                && let Ok(number) = number.parse()
            {
                // A file that cannot be decoded stays listed: its log may have other parameters.
                let is_forged = |(file, _): (File, bool)| {
                    (file.flaw.is_none() || !file.entries().is_empty())
                        && file.entries().iter().all(|it| !it.confirmed)
                };
                let is_confirmed = extension == SEALED || !is_forged(self.read(log, number)?);
                self.log_mut(log).files.insert(number, is_confirmed);
            }
        }
        Ok(())
    }

    /// The logs that have a folder, but were not in the index.
    #[must_use]
    pub fn unlisted(&self) -> &[LogId] {
        &self.unlisted
    }

    /// The index of these files. It ends one file after a log's last confirmed record, so that readers do not look for the
    /// files before a forged round.
    #[must_use]
    pub fn index(&self) -> Index {
        let range = |log: &Log| {
            let first = *log.files.keys().next()?;
            let confirmed =
                log.files.iter().rfind(|(_, confirmed)| **confirmed).map_or(first, |(number, _)| *number);
            Some(first..=*log.files.range(..=confirmed.saturating_add(1)).next_back()?.0)
        };
        Index {
            instance: self.instance.clone(),
            logs: self.logs.iter().map(|log| (log.id, range(log))).collect(),
        }
    }

    /// The last confirmed record of each log that has one, oldest log first.
    ///
    /// # Errors
    /// If the store fails.
    pub fn last_records(&self) -> io::Result<Vec<Entry>> {
        let mut entries = Vec::new();
        for log in &self.logs {
            for (number, _) in log.files.iter().rev().filter(|(_, confirmed)| **confirmed) {
                if let Some(entry) =
                    self.read(log.id, *number)?.0.entries().iter().rfind(|entry| entry.confirmed)
                {
                    entries.push(entry.clone());
                    break;
                }
            }
        }
        Ok(entries)
    }

    /// Where the archive resumes.
    ///
    /// # Errors
    /// If the store fails.
    pub fn positions(&self) -> io::Result<Positions> {
        let position = |entry: &Entry| Position::new(entry.log, entry.round, entry.digest);
        let last_records = self.last_records()?;
        let mut positions = Positions::from_iter(last_records.iter().map(position));
        let Some(last) = last_records.last() else { return Ok(positions) };
        let chain = self.recent_chain(last)?;
        if let Some(oldest) = chain.iter().take(RECORDS_KEPT).rposition(|entry| !entry.confirmed) {
            let Link { round, digest } = Link::before(chain[oldest].round, chain[oldest].previous);
            let provisional = chain[..=oldest].iter().rev().filter(|entry| !entry.confirmed);
            positions.unconfirmed = Some(Unconfirmed {
                after: chain.get(oldest + 1).map_or(Position::new(last.log, round, digest), position),
                records: provisional.map(|entry| Link { round: entry.round, digest: entry.digest }).collect(),
            });
        }
        Ok(positions)
    }

    /// Whether the records that a server keeps along with this one are all stored and confirmed.
    pub(crate) fn is_complete_before(&self, last: &Entry) -> io::Result<bool> {
        let chain = self.recent_chain(last)?;
        let begins_log = chain.last().is_some_and(|oldest| oldest.previous == Digest::default());
        let has_no_gap = begins_log || chain.len() >= RECORDS_KEPT;
        Ok(has_no_gap && chain.iter().take(RECORDS_KEPT).all(|entry| entry.confirmed))
    }

    /// A record and its stored ancestors, newest first: one more than a server keeps, unless there is a gap.
    fn recent_chain(&self, last: &Entry) -> io::Result<Vec<Entry>> {
        let (mut chain, mut wanted, newest) = (Vec::new(), last.digest, self.file_size().file_of(last.round));
        let numbers = self.numbers(last.log).into_iter().rev().filter(|number| *number <= newest);
        for number in numbers.take(RECORDS_KEPT + 1) {
            for entry in self.read(last.log, number)?.0.entries().iter().rev() {
                if entry.digest == wanted {
                    wanted = entry.previous;
                    chain.push(entry.clone());
                }
                if chain.len() > RECORDS_KEPT {
                    return Ok(chain);
                }
            }
        }
        Ok(chain)
    }

    /// The extents of the files as they are.
    pub(crate) fn held(&self) -> io::Result<Extents> {
        let mut held = Extents::default();
        for last in self.last_records()? {
            held.0.extend(self.first_record(last.log)?.map(|first| (last.log, (first.round, last.round))));
        }
        Ok(held)
    }

    pub(crate) fn first_record(&self, log: LogId) -> io::Result<Option<Entry>> {
        for number in self.numbers(log) {
            if let Some(first) = self.read(log, number)?.0.entries().first() {
                return Ok(Some(first.clone()));
            }
        }
        Ok(None)
    }

    /// A log, which is added as the newest one if it is unknown.
    pub(super) fn log_mut(&mut self, id: LogId) -> &mut Log {
        let at = self.logs.iter().position(|log| log.id == id).unwrap_or_else(|| {
            self.logs.push(Log { id, params: None, files: BTreeMap::new() });
            self.logs.len() - 1
        });
        &mut self.logs[at]
    }

    pub(crate) fn is_foreign(&self, log: LogId) -> bool {
        is_foreign_log(&self.instance, log)
    }

    pub(crate) const fn stored_index(&self) -> Option<&Index> {
        self.stored_index.as_ref()
    }

    pub(crate) fn file_size(&self) -> FileSize {
        self.store.file_size()
    }

    /// The names of a log's small files that exist, but cannot be parsed.
    pub(crate) fn malformed(&self, log: LogId) -> io::Result<Vec<String>> {
        let (parameters, order) = (parameters_name(log), order_name(log));
        let bad_parameters = self.store.read(&parameters)?.is_some_and(|it| parse_parameters(&it).is_none());
        let bad_order = self.store.read(&order)?.is_some_and(|it| parse_order(&it).is_none());
        Ok(bad_parameters.then_some(parameters).into_iter().chain(bad_order.then_some(order)).collect())
    }

    /// What is wrong with the operators' histories.
    pub(crate) fn flawed_histories(&self) -> io::Result<Vec<String>> {
        let mut flaws = Vec::new();
        for file in self.store.list(HISTORIES)?.iter().filter(|file| !file.starts_with('.')) {
            let name = format!("{HISTORIES}/{file}");
            flaws.extend(
                parse_history_at(&name, &self.store.read(&name)?.unwrap_or_default(), &self.instance).err(),
            );
        }
        Ok(flaws)
    }

    pub(crate) fn numbers(&self, id: LogId) -> Vec<u64> {
        self.logs.iter().filter(|log| log.id == id).flat_map(|log| log.files.keys().copied()).collect()
    }

    /// The log and the number of each record file, oldest first.
    pub(crate) fn files(&self) -> impl DoubleEndedIterator<Item = (LogId, u64)> {
        self.logs.iter().flat_map(|log| log.files.keys().map(|number| (log.id, *number)))
    }

    pub(crate) fn age(&self, log: LogId, number: u64) -> Option<Duration> {
        file_names(log, number).iter().find_map(|name| self.store.age(name))
    }

    pub(crate) fn size(&self, log: LogId, number: u64) -> io::Result<u64> {
        file_names(log, number).iter().map(|name| self.store.size(name)).sum()
    }

    /// The size of all record files.
    pub(crate) fn bytes(&self) -> io::Result<u64> {
        self.files().map(|(log, number)| self.size(log, number)).sum()
    }

    /// A file, which is empty if it does not exist, and whether it is sealed.
    ///
    /// # Errors
    /// If the store fails.
    pub fn read(&self, id: LogId, number: u64) -> io::Result<(File, bool)> {
        let Stored { file, is_sealed, .. } = self.stored(id, number)?.unwrap_or_default();
        Ok((file, is_sealed))
    }

    pub(crate) fn params_of(&self, id: LogId) -> RoundParams {
        self.logs.iter().find(|log| log.id == id).and_then(|log| log.params).unwrap_or(self.params)
    }

    pub(crate) fn stored(&self, id: LogId, number: u64) -> io::Result<Option<Stored>> {
        let params = self.params_of(id);
        for extension in [SEALED, PARTIAL] {
            if let Some(bytes) = self.store.read(&file_name(id, number, extension))? {
                let (len, file) = (bytes.len(), self.file_size().parse(bytes, id, number, &params));
                let read = HEADER.len() + file.entries().iter().map(|it| it.as_bytes().len()).sum::<usize>();
                let (is_sealed, unread) = (extension == SEALED, len.saturating_sub(read));
                return Ok(Some(Stored { file, is_sealed, unread }));
            }
        }
        Ok(None)
    }
}
