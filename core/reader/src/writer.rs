//! Writes a reader's records to an archive.
//!
//! Records are appended to a partial file, which is renamed once it is complete. Every other change replaces a whole file
//! atomically. A crash can therefore only leave an incomplete last entry, which readers ignore and the next start removes.
//! Damage can look the same, so no byte is removed before the file has been copied.
//! Only confirmed records decide where the archive resumes and what it deletes, because a majority can forge any other.

use core::fmt::Debug;
use core::time::Duration;
use std::collections::BTreeSet;
use std::io;

use zipnet_core::archive::{Entry, File, Flaw};
use zipnet_core::checks::Strict;
use zipnet_core::layout::params::RoundParams;
use zipnet_core::types::id::{Digest, LogId};

use crate::layout::{
    EXTENTS, Extents, FileSize, INDEX, PARTIAL, SEALED, damaged_name, file_name, file_names, order_name,
    order_text, parameters_name, parameters_text, parse_file_name,
};

mod catalog;
pub(crate) mod expiry;
mod merge;

pub use self::catalog::Catalog;
pub(crate) use self::catalog::Stored;

/// The folder of an archive. Names are relative paths, and errors are those of the file system.
#[expect(clippy::missing_errors_doc, reason = "the trait's own comment covers them")]
pub trait Store: Debug + Send + Sync {
    /// The names in a subfolder, or in the root for `""`. A missing folder is empty.
    fn list(&self, folder: &str) -> io::Result<Vec<String>>;
    /// A whole file, or `None` if it does not exist.
    fn read(&self, name: &str) -> io::Result<Option<Vec<u8>>>;
    /// Up to `len` bytes of a file from this offset on, and whether it ends with them. `None` if it does not exist.
    fn read_at(&self, name: &str, offset: u64, len: u32) -> io::Result<Option<(Vec<u8>, bool)>> {
        Ok(self.read(name)?.map(|file| {
            let rest = usize::try_from(offset).ok().and_then(|offset| file.get(offset..)).unwrap_or_default();
            (rest[..rest.len().min(len as usize)].to_vec(), rest.len() <= len as usize)
        }))
    }
    /// The size of a file, which is 0 if it does not exist.
    fn size(&self, name: &str) -> io::Result<u64> {
        Ok(self.read(name)?.map_or(0, |file| file.len() as u64))
    }
    /// How long ago a file was last written. `None` if it does not exist, or has a date in the future.
    fn age(&self, name: &str) -> Option<Duration>;
    /// Durably changes that date.
    fn set_age(&self, _name: &str, _age: Duration) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
    /// The space on the folder's volume, if that is known.
    fn space(&self) -> Option<Space> {
        None
    }
    /// Creates or replaces a file and its folder, atomically and durably.
    fn replace(&self, name: &str, bytes: &[u8]) -> io::Result<()>;
    /// Appends to a file. That is durable after [`Self::sync`].
    fn append(&self, name: &str, bytes: &[u8]) -> io::Result<()>;
    /// Makes a file durable.
    fn sync(&self, name: &str) -> io::Result<()>;
    /// Renames a file atomically.
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;
    /// Deletes a file if it exists, or a folder if it is empty.
    fn remove(&self, name: &str) -> io::Result<()>;
    /// The size of the record files. Only simulations change it.
    fn file_size(&self) -> FileSize {
        FileSize::default()
    }
}

/// The space on a volume, in bytes.
#[derive(Clone, Copy, Debug)]
pub struct Space {
    /// What a process without privileges can still use.
    pub free: u64,
    /// The size of the volume.
    pub total: u64,
}

/// How much history an archive keeps at least. A file is deleted as a whole, once it is beyond either limit.
#[derive(Clone, Copy, Debug, Default)]
pub struct Retention {
    /// Since the file was last written.
    pub age: Option<Duration>,
    /// Round numbers, over all logs.
    pub rounds: Option<u64>,
}

/// The only writer of an archive.
#[derive(Debug)]
pub struct Writer {
    catalog: Catalog,
    open: Option<Open>,
    is_queue: bool,
}

/// The file that received the last record.
#[derive(Debug)]
struct Open {
    log: LogId,
    number: u64,
    file: File,
    is_sealed: bool,
    /// The stored file equals `file`, and has no incomplete last entry.
    is_appendable: bool,
}

impl Writer {
    /// Takes over an archive, and rewrites its index from its files.
    ///
    /// # Errors
    /// If the store fails.
    pub fn new(catalog: Catalog) -> io::Result<Self> {
        let writer = Self::without_index(catalog);
        writer.write_index()?;
        Ok(writer)
    }

    /// Like [`Self::new`], but begins with a [sweep](Self::sweep), which may be what makes room for the index.
    ///
    /// # Errors
    /// If the store fails.
    pub fn after_sweep(
        catalog: Catalog,
        retention: Retention,
        warn: impl FnOnce(String),
    ) -> io::Result<Self> {
        let mut writer = Self::without_index(catalog);
        writer.sweep(retention, warn)?;
        writer.write_index()?;
        Ok(writer)
    }

    /// Like [`Self::new`], but leaves it to the caller to write the index.
    pub(crate) const fn without_index(catalog: Catalog) -> Self {
        Self { catalog, open: None, is_queue: false }
    }

    /// Like [`Self::new`], but writes nothing before the first record, and notes no extents.
    pub(crate) const fn for_queue(catalog: Catalog) -> Self {
        Self { catalog, open: None, is_queue: true }
    }

    /// What the archive holds.
    #[must_use]
    pub const fn catalog(&self) -> &Catalog {
        &self.catalog
    }

    /// Stores a record of a log with these parameters, unless the archive has it. It is durable after [`Self::sync`].
    ///
    /// # Errors
    /// If the store fails.
    pub fn add(&mut self, entry: Entry, params: &RoundParams) -> io::Result<()> {
        let (log, number, confirmed) =
            (entry.log, self.catalog.file_size().file_of(entry.round), entry.confirmed);
        self.begin(&entry, params)?;
        // After a restart, the previous file may still need its seal.
        if self.open.is_none()
            && let Some(previous) = self.catalog.numbers(log).into_iter().rfind(|other| *other < number)
        {
            self.open = Some(self.load(log, previous)?);
        }
        let left = self.open.take_if(|open| (open.log, open.number) != (log, number));
        if let Some(left) = &left {
            self.sync_file(left)?;
        }
        let mut open = self.open.take().map_or_else(|| self.load(log, number), Ok)?;
        let (name, count) = (file_name(log, number, PARTIAL), open.file.entries().len());
        // A sealed file that lacks a confirmed record is an incomplete copy.
        if open.is_sealed && confirmed && open.file.entries().iter().all(|known| known.round != entry.round) {
            self.catalog.store.rename(&file_name(log, number, SEALED), &name)?;
            open.is_sealed = false;
        }
        match if open.is_sealed { None } else { open.file.insert(entry) } {
            None => {}
            Some(at) if at == count && open.is_appendable => {
                self.catalog.store.append(&name, open.file.entries()[at].as_bytes())?;
            }
            Some(_) => {
                self.catalog.store.replace(&name, &open.file.to_bytes())?;
                open.is_appendable = true;
            }
        }
        self.open = Some(open);
        let files = &mut self.catalog.log_mut(log).files;
        let is_first = files.get(&number) < Some(&confirmed);
        if is_first {
            files.insert(number, confirmed);
            self.write_index()?;
        }
        left.iter().try_for_each(|left| self.seal(left))?;
        if is_first || left.is_some() { self.widen_extents(left.as_ref()) } else { Ok(()) }
    }

    /// Notes the last record, so that a verification notices its loss. A running writer does so once per file.
    ///
    /// # Errors
    /// If the store fails.
    pub fn close(mut self) -> io::Result<()> {
        self.widen_extents(None)
    }

    /// Takes the files as they are for all that the archive should hold, and describes what it had stored beyond them.
    ///
    /// # Errors
    /// If the store fails.
    pub fn accept_losses(&mut self) -> io::Result<Vec<String>> {
        let held = self.catalog.held()?;
        let losses = self.catalog.extents.iter().flat_map(|stored| stored.losses(&held)).collect();
        self.change_extents(|extents| *extents = held)?;
        Ok(losses)
    }

    /// Makes the added records durable.
    ///
    /// # Errors
    /// If the store fails.
    pub fn sync(&self) -> io::Result<()> {
        self.open.as_ref().map_or(Ok(()), |open| self.sync_file(open))
    }

    /// Deletes every file that is beyond the retention. Unlike [`Self::prune`], it judges each by its own age, and spares
    /// none. It needs no free space, and calls `warn` if the dates suggest that the calendar has jumped.
    ///
    /// # Errors
    /// If the store fails.
    pub fn sweep(&mut self, retention: Retention, warn: impl FnOnce(String)) -> io::Result<()> {
        if let Some(period) = retention.age {
            let expired = expiry::expired_files(&*self.catalog.store, period, warn)?;
            self.remove_files(&expired)?;
        }
        self.prune(retention)
    }

    /// Deletes the oldest files that are beyond the retention, but never the open one or the last confirmed record.
    ///
    /// # Errors
    /// If the store fails.
    pub fn prune(&mut self, retention: Retention) -> io::Result<()> {
        while let Some((log, number)) = self.expired(retention) {
            self.remove_files(&file_names(log, number))?;
        }
        Ok(())
    }

    /// Like [`Self::prune`], until the record files have at most this many bytes. Returns whether it has deleted any.
    pub(crate) fn shrink_to(&mut self, bytes_max: u64) -> io::Result<bool> {
        let before = self.catalog.bytes()?;
        let mut bytes = before;
        while bytes > bytes_max
            && let Some((log, number)) = self.expired(Retention { age: None, rounds: Some(0) })
        {
            bytes = bytes.saturating_sub(self.catalog.size(log, number)?);
            self.remove_files(&file_names(log, number))?;
        }
        Ok(bytes < before)
    }

    /// The records of this file, if it is the one that the writer has in memory.
    pub(crate) fn open_file(&self, log: LogId, number: u64) -> Option<&File> {
        self.open.as_ref().filter(|open| (open.log, open.number) == (log, number)).map(|open| &open.file)
    }

    fn remove_files(&mut self, names: &[String]) -> io::Result<()> {
        if names.is_empty() {
            return Ok(());
        }
        let mut logs = BTreeSet::new();
        for (log, number) in names.iter().filter_map(|name| parse_file_name(name)) {
            self.open.take_if(|open| (open.log, open.number) == (log, number));
            self.catalog.log_mut(log).files.remove(&number);
            logs.insert(log);
        }

        // A kill must not leave a listed file that does not exist. On a full disk, only the deletion makes room for that.
        let unlisted = self.note_removal(&logs);
        names.iter().try_for_each(|name| self.catalog.store.remove(name))?;
        unlisted.or_else(|_| self.note_removal(&logs))
    }

    /// Updates the extents and the index after these logs have lost files.
    fn note_removal(&mut self, logs: &BTreeSet<LogId>) -> io::Result<()> {
        for &log in logs {
            let next = self.catalog.first_record(log)?;
            self.change_extents(|Extents(extents)| {
                if let Some(((_, last), next)) = extents.remove(&log).zip(next)
                    && next.round <= last
                {
                    extents.insert(log, (next.round, last));
                }
            })?;
        }
        self.write_index()
    }

    /// Deletes a log with its folder.
    pub(crate) fn remove_log(&mut self, log: LogId) -> io::Result<()> {
        self.open.take_if(|open| open.log == log);
        self.catalog.logs.retain(|known| known.id != log);
        self.write_index()?;
        let (store, folder) = (&self.catalog.store, log.to_string());
        store.list(&folder)?.iter().try_for_each(|name| store.remove(&format!("{folder}/{name}")))?;
        store.remove(&folder)
    }

    fn expired(&self, retention: Retention) -> Option<(LogId, u64)> {
        let logs = &self.catalog.logs;
        let oldest = logs.iter().find_map(|log| Some((log.id, *log.files.keys().next()?)))?;
        let newer = logs.iter().map(|log| {
            log.files.iter().filter(|(number, confirmed)| **confirmed && (log.id, **number) != oldest).count()
                as u64
        });
        if self.open.as_ref().is_some_and(|open| (open.log, open.number) == oldest)
            || newer.clone().sum::<u64>() == 0
        {
            return None;
        }
        // The last file of each log may be nearly empty, so it does not count.
        let rounds =
            newer.map(|files| files.saturating_sub(1)).sum::<u64>() * self.catalog.file_size().rounds();
        let is_old = retention.age.is_some_and(|limit| self.catalog.age(oldest.0, oldest.1) >= Some(limit));
        (is_old || retention.rounds.is_some_and(|limit| rounds >= limit)).then_some(oldest)
    }

    /// Lists a log before it has a folder, so that a crash cannot lose its place in the order.
    fn begin(&mut self, entry: &Entry, params: &RoundParams) -> io::Result<()> {
        let log = entry.log;
        match self.catalog.log_mut(log).params {
            // Another archive's parameters are only a claim, and a record without messages fits many.
            Some(stored) if stored == *params || entry.open(&stored, &Strict).is_ok() => return Ok(()),
            Some(_) => {}
            None => {
                self.write_index()?;
                let order = Vec::from_iter(self.catalog.logs.iter().map(|it| it.id));
                // Either folder may later be copied into an archive that has missed its log.
                let previous = order.iter().copied().take_while(|id| *id != log).last();
                for id in previous.into_iter().chain([log]) {
                    self.catalog.store.replace(&order_name(id), order_text(&order).as_bytes())?;
                }
            }
        }
        self.catalog.store.replace(&parameters_name(log), parameters_text(params).as_bytes())?;
        self.catalog.log_mut(log).params = Some(*params);
        Ok(())
    }

    fn load(&self, log: LogId, number: u64) -> io::Result<Open> {
        let store = &self.catalog.store;
        let Stored { mut file, mut is_sealed, unread } =
            self.catalog.stored(log, number)?.unwrap_or_default();
        let name = file_name(log, number, if is_sealed { SEALED } else { PARTIAL });
        if file.flaw.take() == Some(Flaw::Format) {
            return Err(io::Error::other(format!("{name}: {}; move it away", Flaw::Format)));
        }
        if unread > 0 {
            self.keep_damaged(log, number)?;
            store.replace(&file_name(log, number, PARTIAL), &file.to_bytes())?;
            store.remove(&file_name(log, number, SEALED))?;
            is_sealed = false;
        }
        Ok(Open { log, number, file, is_sealed, is_appendable: false })
    }

    /// Copies a damaged record file.
    fn keep_damaged(&self, log: LogId, number: u64) -> io::Result<()> {
        for name in file_names(log, number) {
            if let Some(bytes) = self.catalog.store.read(&name)? {
                return self.keep_copy(log, number, &bytes);
            }
        }
        Ok(())
    }

    /// The records after the damage may exist nowhere else, and the same holds for those in earlier copies.
    pub(crate) fn keep_copy(&self, log: LogId, number: u64, bytes: &[u8]) -> io::Result<()> {
        let (store, mut count) = (&self.catalog.store, 0);
        while store.read(&damaged_name(log, number, count))?.is_some_and(|earlier| earlier != bytes) {
            count += 1;
        }

        let copy = damaged_name(log, number, count);
        store.replace(&copy, bytes)?;
        // It expires when the original would have, unless the store cannot set a date.
        store.set_age(&copy, self.catalog.age(log, number).unwrap_or_default()).unwrap_or_default();
        Ok(())
    }

    fn sync_file(&self, open: &Open) -> io::Result<()> {
        if open.is_appendable {
            self.catalog.store.sync(&file_name(open.log, open.number, PARTIAL))
        } else {
            Ok(())
        }
    }

    /// Seals a file if all its records are confirmed, and none is missing inside it or at either end.
    fn seal(&self, open: &Open) -> io::Result<()> {
        let Open { log, number, .. } = *open;
        let entries = open.file.entries();
        let (Some(first), Some(last), false) = (entries.first(), entries.last(), open.is_sealed) else {
            return Ok(());
        };
        let numbers = self.catalog.numbers(log);
        let neighbor = |number: Option<&u64>| match number {
            Some(number) => self.catalog.read(log, *number).map(|(file, _)| file),
            None => Ok(File::default()),
        };
        let size = self.catalog.file_size();
        let starts = first.previous == Digest::default() || first.round == size.first_round(number) || {
            let before = neighbor(numbers.iter().rfind(|other| **other < number))?;
            before.entries().last().is_some_and(|entry| entry.digest == first.previous)
        };
        let ends = size.ends_file(last.round) || {
            let after = neighbor(numbers.iter().find(|other| **other > number))?;
            after.entries().first().is_some_and(|entry| entry.confirmed && entry.previous == last.digest)
        };
        let is_chain = entries.array_windows().all(|[one, next]| next.previous == one.digest);
        if starts && ends && is_chain && entries.iter().all(|entry| entry.confirmed) {
            self.catalog.store.rename(&file_name(log, number, PARTIAL), &file_name(log, number, SEALED))?;
        }
        Ok(())
    }

    fn widen_extents(&mut self, left: Option<&Open>) -> io::Result<()> {
        let mut wider = self.catalog.extents.clone().unwrap_or_default();
        self.open.iter().chain(left).for_each(|open| wider.include(&open.file));
        self.change_extents(|extents| *extents = wider)
    }

    fn change_extents(&mut self, change: impl FnOnce(&mut Extents)) -> io::Result<()> {
        let mut extents = self.catalog.extents.clone().unwrap_or_default();
        change(&mut extents);
        if !self.is_queue && self.catalog.extents.as_ref() != Some(&extents) {
            // They must not name a record that a power failure can still take.
            self.sync()?;
            self.catalog.store.replace(EXTENTS, extents.to_string().as_bytes())?;
            self.catalog.extents = Some(extents);
        }
        Ok(())
    }

    pub(crate) fn write_index(&self) -> io::Result<()> {
        self.catalog.store.replace(INDEX, self.catalog.index().to_string().as_bytes())
    }
}
