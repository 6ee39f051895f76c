//! Keeps an archive in a folder.
//!
//! Records are appended to a partial file, which is renamed once it is complete. Every other change replaces a whole file
//! atomically. A crash can therefore only leave an incomplete last entry, which readers ignore and the next start removes.

use std::collections::BTreeSet;
use std::fs::{self, OpenOptions, TryLockError};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use zipnet_core::archive::{Entry, File, Flaw, Index, ROUNDS_PER_FILE, file_of};
use zipnet_core::id::{Digest, LogId};
use zipnet_core::params::RoundParams;

use super::{INDEX, PARTIAL, SEALED, file_name};
use crate::file_lock::FileLock;

const LOCK: &str = ".lock";
const TEMPORARY: &str = ".new";

/// How much history an archive keeps at least. A file is deleted as a whole, once it is beyond either limit.
#[derive(Clone, Copy, Debug, Default)]
pub struct Retention {
    /// Since the file was last written.
    pub age: Option<Duration>,
    /// Round numbers, over all logs.
    pub rounds: Option<u64>,
}

/// The only writer of an archive. Its methods block.
#[derive(Debug)]
pub struct Writer {
    folder: PathBuf,
    params: RoundParams,
    instance: String,
    /// The logs in order, with the numbers of their files.
    logs: Vec<(LogId, BTreeSet<u64>)>,
    open: Option<Open>,
    _lock: FileLock,
}

/// The file that received the last record.
#[derive(Debug)]
struct Open {
    log: LogId,
    number: u64,
    file: File,
    is_sealed: bool,
    /// `None` until the file has been rewritten from `file`, and after a failed write.
    appender: Option<fs::File>,
}

impl Writer {
    /// Opens or creates an archive.
    ///
    /// # Errors
    /// If the folder is unusable, has another writer, or holds something other than this instance's archive.
    pub fn open(folder: &Path, instance: &str, params: RoundParams) -> io::Result<Self> {
        fs::create_dir_all(folder)?;
        // The folder is served publicly. A mount point has `lost+found`.
        let is_foreign =
            |entry: io::Result<fs::DirEntry>| entry.is_ok_and(|it| it.file_name() != "lost+found");
        if ![LOCK, INDEX].iter().any(|own| folder.join(own).exists()) && fs::read_dir(folder)?.any(is_foreign)
        {
            return Err(io::Error::other("it has other files, which would be published with the archive"));
        }
        let lock = OpenOptions::new().append(true).create(true).open(folder.join(LOCK))?;
        let lock = FileLock::exclusive(lock).map_err(|reason| match reason {
            TryLockError::WouldBlock => io::Error::other("another process is writing to it"),
            TryLockError::Error(reason) => reason,
        })?;
        let mut logs = Vec::new();
        if let Some(bytes) = optional(fs::read(folder.join(INDEX)))? {
            let unusable = |flaw| io::Error::other(format!("its file `{INDEX}` is unusable: {flaw}"));
            let index = Index::parse(&bytes).map_err(unusable)?;
            if index.instance != instance {
                return Err(io::Error::other(format!("it belongs to instance {}", index.instance)));
            }
            for (log, _) in index.logs {
                logs.push((log, numbers(folder, log)?));
            }
        }
        let (folder, instance) = (folder.to_owned(), instance.to_owned());
        let writer = Self { folder, params, instance, logs, open: None, _lock: lock };
        writer.write_index()?;
        Ok(writer)
    }

    /// The record to resume after: the newest confirmed one of the last file, or else its newest.
    ///
    /// # Errors
    /// If a file cannot be read.
    pub fn last(&self) -> io::Result<Option<Entry>> {
        for (log, number) in self.files().rev() {
            let (file, _) = self.read(log, number)?;
            let entries = file.entries();
            if let Some(entry) = entries.iter().rfind(|entry| entry.confirmed).or(entries.last()) {
                return Ok(Some(entry.clone()));
            }
        }
        Ok(None)
    }

    /// Stores a record, unless the archive has it already. It is durable after [`Self::sync`].
    ///
    /// # Errors
    /// What the file system says.
    pub fn add(&mut self, entry: Entry) -> io::Result<()> {
        let (log, number) = (entry.log, file_of(entry.round));
        // After a restart, the last file may still need its seal.
        let last = self.files().next_back().filter(|_| self.open.is_none());
        if let Some((log, number)) = last {
            self.open = Some(self.load(log, number)?);
        }
        let left = self.open.take_if(|open| (open.log, open.number) != (log, number));
        let mut open = match self.open.take() {
            Some(open) => open,
            None => self.load(log, number)?,
        };
        let count = open.file.entries().len();
        let changed = if open.is_sealed { None } else { open.file.insert(entry) };
        match (changed, &mut open.appender) {
            (None, _) => {}
            (Some(at), Some(appender)) if at == count => {
                appender.write_all(open.file.entries()[at].as_bytes())?
            }
            (Some(_), _) => {
                let path = self.path(log, number, PARTIAL);
                self.replace(&path, &open.file.to_bytes())?;
                open.appender = Some(OpenOptions::new().append(true).open(path)?);
            }
        }
        let listed = self.logs.iter_mut().find(|(listed, _)| *listed == log);
        if listed.is_some_and(|(_, numbers)| numbers.insert(number)) {
            self.write_index()?;
        }
        self.open = Some(open);
        left.map_or(Ok(()), |left| self.seal(&left))
    }

    /// Makes the added records durable.
    ///
    /// # Errors
    /// What the file system says.
    pub fn sync(&self) -> io::Result<()> {
        self.open.as_ref().and_then(|open| open.appender.as_ref()).map_or(Ok(()), fs::File::sync_data)
    }

    /// Deletes the oldest files that are beyond the retention, but never the newest or the open one.
    ///
    /// # Errors
    /// What the file system says.
    pub fn prune(&mut self, retention: Retention) -> io::Result<()> {
        loop {
            let Some((log, number)) = self.files().next() else { return Ok(()) };
            let is_open = self.open.as_ref().is_some_and(|open| (open.log, open.number) == (log, number));
            if is_open || self.files().nth(1).is_none() {
                return Ok(());
            }
            // The last file of each log may be nearly empty, so it does not count.
            let full = |(listed, numbers): &(LogId, BTreeSet<u64>)| {
                numbers.len().saturating_sub(1 + usize::from(*listed == log)) as u64
            };
            let newer_rounds = self.logs.iter().map(full).sum::<u64>() * ROUNDS_PER_FILE;
            let paths = [SEALED, PARTIAL].map(|extension| self.path(log, number, extension));
            let age = paths.iter().find_map(|path| fs::metadata(path).ok()?.modified().ok()?.elapsed().ok());
            if retention.rounds.is_none_or(|rounds| newer_rounds < rounds)
                && retention.age.zip(age).is_none_or(|(limit, age)| age < limit)
            {
                return Ok(());
            }
            for path in paths {
                optional(fs::remove_file(path))?;
            }
            for (_, numbers) in self.logs.iter_mut().filter(|(listed, _)| *listed == log) {
                numbers.remove(&number);
            }
            self.write_index()?;
        }
    }

    /// All files, oldest first.
    fn files(&self) -> impl DoubleEndedIterator<Item = (LogId, u64)> {
        self.logs.iter().flat_map(|(log, numbers)| numbers.iter().map(|number| (*log, *number)))
    }

    fn path(&self, log: LogId, number: u64, extension: &str) -> PathBuf {
        self.folder.join(file_name(log, number, extension))
    }

    /// A file, which is empty if it does not exist, and whether it is sealed.
    fn read(&self, log: LogId, number: u64) -> io::Result<(File, bool)> {
        for extension in [SEALED, PARTIAL] {
            if let Some(bytes) = optional(fs::read(self.path(log, number, extension)))? {
                return Ok((File::parse(bytes, log, number, &self.params), extension == SEALED));
            }
        }
        Ok((File::default(), false))
    }

    fn load(&mut self, log: LogId, number: u64) -> io::Result<Open> {
        if self.logs.iter().all(|(listed, _)| *listed != log) {
            self.logs.push((log, numbers(&self.folder, log)?));
            self.write_index()?;
        }
        fs::create_dir_all(self.folder.join(log.to_string()))?;
        fs::File::open(&self.folder)?.sync_all()?;
        let (mut file, mut is_sealed) = self.read(log, number)?;
        if let Some(flaw) = file.flaw.take() {
            let path = self.path(log, number, if is_sealed { SEALED } else { PARTIAL });
            if flaw == Flaw::Format {
                return Err(io::Error::other(format!("{}: {flaw}; move it away", path.display())));
            }
            // The records after the damage may be the only copy.
            fs::copy(&path, path.with_extension("damaged"))?;
            self.replace(&self.path(log, number, PARTIAL), &file.to_bytes())?;
            optional(fs::remove_file(self.path(log, number, SEALED)))?;
            is_sealed = false;
        }
        Ok(Open { log, number, file, is_sealed, appender: None })
    }

    /// Seals a file if all its records are confirmed, and none is missing inside it or at either end.
    fn seal(&self, open: &Open) -> io::Result<()> {
        let Open { log, number, .. } = *open;
        open.appender.as_ref().map_or(Ok(()), fs::File::sync_data)?;
        let entries = open.file.entries();
        let (Some(first), Some(last), false) = (entries.first(), entries.last(), open.is_sealed) else {
            return Ok(());
        };
        let numbers = || self.files().filter(|(listed, _)| *listed == log).map(|(_, number)| number);
        let neighbor = |number: Option<u64>| match number {
            Some(number) => self.read(log, number).map(|(file, _)| file),
            None => Ok(File::default()),
        };
        let starts = first.previous == Digest::default() || first.round.0 % ROUNDS_PER_FILE == 1 || {
            let before = neighbor(numbers().rfind(|other| *other < number))?;
            before.entries().last().is_some_and(|entry| entry.digest == first.previous)
        };
        let ends = last.round.0.is_multiple_of(ROUNDS_PER_FILE) || {
            let after = neighbor(numbers().find(|other| *other > number))?;
            after.entries().first().is_some_and(|entry| entry.previous == last.digest)
        };
        let is_chain = entries.array_windows().all(|[one, next]| next.previous == one.digest);
        if starts && ends && is_chain && entries.iter().all(|entry| entry.confirmed) {
            fs::rename(self.path(log, number, PARTIAL), self.path(log, number, SEALED))?;
        }
        Ok(())
    }

    fn write_index(&self) -> io::Result<()> {
        let range = |numbers: &BTreeSet<u64>| Some(*numbers.first()?..=*numbers.last()?);
        let logs = self.logs.iter().map(|(log, numbers)| (*log, range(numbers))).collect();
        let index = Index { instance: self.instance.clone(), logs };
        self.replace(&self.folder.join(INDEX), index.to_string().as_bytes())
    }

    fn replace(&self, path: &Path, bytes: &[u8]) -> io::Result<()> {
        let temporary = self.folder.join(TEMPORARY);
        let mut file = fs::File::create(&temporary)?;
        file.write_all(bytes)?;
        file.sync_all()?;
        fs::rename(temporary, path)?;
        fs::File::open(path.parent().unwrap_or(&self.folder))?.sync_all()
    }
}

/// The numbers of the files in a log's folder.
fn numbers(folder: &Path, log: LogId) -> io::Result<BTreeSet<u64>> {
    let mut numbers = BTreeSet::new();
    for entry in optional(fs::read_dir(folder.join(log.to_string())))?.into_iter().flatten() {
        let name = entry?.file_name();
        if let Some((number, SEALED | PARTIAL)) = name.to_str().and_then(|name| name.split_once('.')) {
            numbers.extend(number.parse::<u64>());
        }
    }
    Ok(numbers)
}

/// Turns "not found" into `None`.
fn optional<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(reason) if reason.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}
