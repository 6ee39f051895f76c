//! Writes every fact that a process logs to files in the format of [`zipnet_reports_format::audit_log`], regardless of
//! the log filter.
//!
//! A failing or full disk never stops the node. The entries that it loses leave a visible gap in the log.

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, BufReader};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, channel, sync_channel};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use zipnet_core::crypto::key::Identity;
use zipnet_core::layout::params::RoundParams;
use zipnet_core::types::id::PeerId;
use zipnet_facts::variable::{
    ANNOUNCE_INTERVAL, FIRST_VOTERS, FOLD_DEADLINE, MIN_PARTICIPANTS, MIN_SERVERS, ROUND_DEADLINE,
    ROUND_PERIOD,
};
use zipnet_facts::{Account, Fact};
use zipnet_link::config::{Config, Part, parameter_settings};
use zipnet_link::control::Handle;
use zipnet_reports_format::audit_log::{Entry, Header, Reader, SUFFIX, Writer};

/// The most entries that wait to be written.
const WAITING_MAX: usize = 8_192;
/// The interval between flushes. A killed process loses the entries since the last one.
const FLUSH_AFTER: Duration = Duration::from_secs(5);
/// A file is rotated at this age, or at [`FILE_BYTES`].
const FILE_TIME: Duration = Duration::from_secs(24 * 60 * 60);
const FILE_BYTES: u64 = 8 << 20;
/// The oldest files are deleted beyond this total size, or at the age of [`FOLDER_TIME`].
const FOLDER_BYTES: u64 = 1 << 30;
const FOLDER_TIME: Duration = Duration::from_secs(30 * 24 * 60 * 60);
/// How long writing pauses after a disk error.
const RETRY_AFTER: Duration = Duration::from_secs(10);
/// The shortest time between two warnings about a slow disk. Each counts the entries lost since the last one.
const WARN_AFTER: Duration = Duration::from_secs(10 * 60);
/// How long closing the log waits for the last entries.
const CLOSE_MAX: Duration = Duration::from_millis(400);

/// Queues entries for the writer thread.
#[derive(Debug)]
pub(crate) struct AuditLog {
    header: Header,
    next: Mutex<Next>,
    /// Disconnects when the writer thread ends.
    writer: Mutex<Receiver<()>>,
}

#[derive(Debug)]
struct Next {
    /// The number of the next entry. A lost entry leaves a gap.
    seq: u64,
    entries: Option<SyncSender<Entry>>,
}

impl AuditLog {
    /// Starts a log in a folder, which is created if necessary. `node` has the log's checkpoints witnessed, and `warn`
    /// is called when the disk fails or falls behind.
    pub(crate) fn start(
        folder: &Path,
        header: Header,
        identity: Identity,
        node: Handle,
        warn: impl Fn(String) + Send + 'static,
    ) -> Self {
        let keeper = Keeper { folder: folder.to_owned(), header: header.clone(), identity, node, open: None };
        let (entries, waiting) = sync_channel(WAITING_MAX);
        let (end, writer) = channel();
        drop(std::thread::spawn(move || {
            keeper.write(&waiting, &warn);
            drop(end);
        }));
        let next = Mutex::new(Next { seq: 0, entries: Some(entries) });
        Self { header, next, writer: Mutex::new(writer) }
    }

    /// Queues a fact, without waiting for the disk.
    pub(crate) fn tell(&self, fact: &Fact) {
        let mut next = self.next.lock().unwrap_or_else(PoisonError::into_inner);
        let (process, node) = (self.header.process.clone(), Some(self.header.node));
        let account = Account { process, seq: next.seq, node, fact: fact.clone() };
        next.seq = next.seq.saturating_add(1);
        let entry = Entry { at: micros(SystemTime::now()), account };
        // If the queue is full, the entry is lost and leaves a gap.
        if let Some(entries) = &next.entries {
            drop(entries.try_send(entry));
        }
    }

    /// Waits up to [`CLOSE_MAX`] for the queued entries to be written. Later entries are lost.
    pub(crate) fn close(&self) {
        drop(self.next.lock().unwrap_or_else(PoisonError::into_inner).entries.take());
        let writer = self.writer.lock().unwrap_or_else(PoisonError::into_inner);
        // After a timeout, the writer ends with the process.
        writer.recv_timeout(CLOSE_MAX).unwrap_or_default();
    }
}

/// The numeric settings that go into [`Header::settings`].
pub(crate) fn settings(config: &Config) -> BTreeMap<String, u64> {
    let millis = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
    let mut settings = vec![(ANNOUNCE_INTERVAL, millis(config.announce_interval))];
    match &config.part {
        Part::Server(part) => settings.extend([
            (ROUND_PERIOD, millis(part.round_period)),
            (ROUND_DEADLINE, millis(part.round_deadline)),
            (MIN_PARTICIPANTS, part.floors.participants.into()),
            (MIN_SERVERS, part.floors.servers.unwrap_or(0).into()),
            (FIRST_VOTERS, part.first_voters.into()),
        ]),
        Part::Aggregator(part) => settings.extend(part.fold_deadline.map(|it| (FOLD_DEADLINE, millis(it)))),
        Part::Client(_) | Part::Reader(_) => {}
    }
    // Only sizes are numbers. Their names show the layout.
    if config.build.params != RoundParams::DEFAULT {
        let parameters = parameter_settings(&config.build.params).into_iter();
        settings.extend(parameters.filter_map(|(name, value)| Some((name, value.parse().ok()?))));
    }
    settings.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}

fn micros(time: SystemTime) -> u64 {
    let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_micros()).unwrap_or(u64::MAX)
}

/// The state of the writer thread, which rotates the files of one process.
struct Keeper {
    folder: PathBuf,
    /// The header of the next file.
    header: Header,
    identity: Identity,
    node: Handle,
    open: Option<Open>,
}

/// The current file.
struct Open {
    path: PathBuf,
    writer: Writer<File>,
    since: Instant,
    flushed: Instant,
}

impl Keeper {
    fn write(mut self, waiting: &Receiver<Entry>, warn: &dyn Fn(String)) {
        let mut failed: Option<Instant> = None;
        let (mut losses, folder) = (Losses::default(), self.folder.display().to_string());
        let warn_of = |lost: u64| {
            if lost > 0 {
                warn(format!(
                    "the disk is too slow for the audit log in {folder}, which lacks {lost} entries"
                ));
            }
        };
        loop {
            let since_flush = self.open.as_ref().map_or(Duration::ZERO, |open| open.flushed.elapsed());
            let entry = match waiting.recv_timeout(FLUSH_AFTER.saturating_sub(since_flush)) {
                Ok(entry) => Some(entry),
                Err(RecvTimeoutError::Timeout) => None,
                Err(RecvTimeoutError::Disconnected) => {
                    warn_of(losses.unreported);
                    self.open.take().map(|mut open| open.writer.flush()).transpose().unwrap_or_default();
                    return;
                }
            };
            if let Some(entry) = &entry {
                losses.note(entry.account.seq);
            }
            warn_of(losses.take_due(Instant::now()));
            if failed.is_some_and(|at| at.elapsed() < RETRY_AFTER) {
                continue;
            }
            match self.take(entry.as_ref()) {
                Ok(()) => failed = None,
                Err(reason) => {
                    if failed.is_none() {
                        warn(format!(
                            "failed to write the audit log in {folder}: {reason}; the node keeps running, \
                             and the log has a gap"
                        ));
                    }
                    // A partly written block ends the file.
                    (self.open, failed) = (None, Some(Instant::now()));
                }
            }
        }
    }

    fn take(&mut self, entry: Option<&Entry>) -> io::Result<()> {
        if self.open.is_none() {
            self.begin()?;
        }
        let Some(open) = &mut self.open else { return Ok(()) };
        if let Some(entry) = entry {
            open.writer.tell(entry)?;
        }
        // The first entry is flushed at once, so that even a process that is killed early records its start.
        if entry.is_some_and(|entry| entry.account.seq == 0) || open.flushed.elapsed() >= FLUSH_AFTER {
            let (checkpoint, signature) = open.writer.flush()?;
            self.node.show_checkpoint(checkpoint, signature);
            open.flushed = Instant::now();
            // This is checked only at a flush, because it costs a system call.
            if open.is_full() {
                self.begin()?;
            }
        }
        Ok(())
    }

    /// Closes the current file, and starts the next one.
    fn begin(&mut self) -> io::Result<()> {
        if let Some(mut last) = self.open.take() {
            last.writer.flush()?;
            self.header.previous = Some(last.writer.chain());
        }
        DirBuilder::new().recursive(true).mode(0o700).create(&self.folder)?;
        tidy(&self.folder, self.header.node)?;
        let (now, process) = (micros(SystemTime::now()) / 1_000_000, &self.header.process);
        let path = self.folder.join(format!("{now:010}-{process}-{:04}{SUFFIX}", self.header.file));
        let header = self.header.clone();
        self.header.file = header.file.saturating_add(1);
        let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&path)?;
        let begun = Writer::new(file, &header, self.identity.clone())
            .and_then(|mut writer| writer.flush().map(|_| writer));
        let writer = begun.inspect_err(|_| {
            // A full disk would leave an empty file behind.
            drop(fs::remove_file(&path));
        })?;
        let now = Instant::now();
        self.open = Some(Open { path, writer, since: now, flushed: now });
        Ok(())
    }
}

impl Open {
    fn is_full(&self) -> bool {
        // A deleted file counts as full.
        let bytes = fs::metadata(&self.path).map_or(u64::MAX, |file| file.len());
        self.since.elapsed() >= FILE_TIME || bytes >= FILE_BYTES
    }
}

/// Counts the entries that did not fit in the queue, and limits the rate of warnings about them.
#[derive(Default)]
struct Losses {
    /// The number of the next entry, unless that is lost.
    expected: u64,
    unreported: u64,
    warned_at: Option<Instant>,
}

impl Losses {
    const fn note(&mut self, seq: u64) {
        self.unreported = self.unreported.saturating_add(seq.saturating_sub(self.expected));
        self.expected = seq.saturating_add(1);
    }

    /// The number of lost entries to warn about. Zero if no warning is due.
    fn take_due(&mut self, now: Instant) -> u64 {
        if self.unreported == 0 || self.warned_at.is_some_and(|at| now.duration_since(at) < WARN_AFTER) {
            return 0;
        }
        self.warned_at = Some(now);
        std::mem::take(&mut self.unreported)
    }
}

/// The node that has written a file, if that has the name and the header of an audit log.
#[must_use]
pub fn author(path: &Path) -> Option<PeerId> {
    let parts = Vec::from_iter(path.file_name()?.to_str()?.strip_suffix(SUFFIX)?.split('-'));
    let [time, process, number] = parts[..] else { return None };
    let is_named = time.parse::<u64>().is_ok()
        && u64::from_str_radix(process, 16).is_ok()
        && number.parse::<u32>().is_ok();
    if !is_named {
        return None;
    }
    let log = Reader::open(BufReader::new(File::open(path).ok()?)).ok()??;
    Some(log.header.node)
}

/// Deletes a node's oldest audit logs that exceed the limits on total size and age. Their names begin with the time. A file
/// that cannot be deleted, or that another process deletes first, is no error.
pub fn tidy(folder: &Path, node: PeerId) -> io::Result<()> {
    let mut files = Vec::new();
    for entry in fs::read_dir(folder)?.flatten() {
        if let Ok(file) = entry.metadata()
            && file.is_file()
            && author(&entry.path()) == Some(node)
        {
            files.push((entry.file_name(), entry.path(), file));
        }
    }
    files.sort_by(|(one, ..), (next, ..)| next.cmp(one));
    let mut bytes = FILE_BYTES;
    for (_, path, file) in files {
        bytes = bytes.saturating_add(file.len());
        let age = file.modified().ok().and_then(|at| at.elapsed().ok()).unwrap_or_default();
        if bytes > FOLDER_BYTES || age > FOLDER_TIME {
            drop(fs::remove_file(path));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use zipnet_core::crypto::key::NodeSecret;
    use zipnet_core::types::id::Role;
    use zipnet_link::control::control;

    use super::*;

    fn identity() -> Identity {
        Identity::from_secret(&NodeSecret::from_bytes([7; 32]))
    }

    fn header() -> Header {
        Header {
            version: "0.1.0".into(),
            instance: "acme.tests".into(),
            node: identity().peer(),
            role: Role::Server,
            process: "07".repeat(8),
            file: 0,
            settings: [].into(),
            previous: None,
        }
    }

    fn files(folder: &Path) -> Vec<PathBuf> {
        let mut files: Vec<_> = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect();
        files.sort();
        files
    }

    /// Closes a log. If that timed out, as it may on a busy machine, also waits for the writer.
    fn close(log: &AuditLog) {
        let begun = Instant::now();
        log.close();
        let patience = if begun.elapsed() < CLOSE_MAX { Duration::ZERO } else { Duration::from_secs(120) };
        assert_eq!(log.writer.lock().unwrap().recv_timeout(patience), Err(RecvTimeoutError::Disconnected));
    }

    #[test]
    fn what_is_told_is_there_when_the_process_ends() {
        let folder = tempfile::tempdir().unwrap();
        let folder = folder.path().join("new/audit");
        let log = AuditLog::start(&folder, header(), identity(), control().0, |warning| panic!("{warning}"));
        for index in 0..100 {
            log.tell(&Fact::SnapshotTaken { index });
        }
        close(&log);
        log.tell(&Fact::Departing);
        let [file] = &files(&folder)[..] else { panic!("one file") };
        let mut read = Reader::open(io::Cursor::new(fs::read(file).unwrap())).unwrap().unwrap();
        let entries = read.entries().unwrap();
        assert_eq!((entries.len(), read.damage()), (100, None));
        assert!(entries.iter().zip(0..).all(|(entry, seq)| entry.account.seq == seq));
    }

    #[test]
    fn entries_that_did_not_fit_in_the_queue_cause_a_warning() {
        let folder = tempfile::tempdir().unwrap();
        let (warnings, warned) = channel();
        let warn = move |warning| warnings.send(warning).unwrap();
        let log = AuditLog::start(folder.path(), header(), identity(), control().0, warn);
        log.tell(&Fact::Departing);
        for _ in 0..10 {
            log.next.lock().unwrap().seq += 3;
            log.tell(&Fact::Departing);
        }
        close(&log);
        let [first, last] = &Vec::from_iter(warned.try_iter())[..] else { panic!("expected two warnings") };
        assert!(first.ends_with("which lacks 3 entries"), "{first}");
        assert!(last.ends_with("which lacks 27 entries"), "{last}");
    }

    #[test]
    fn a_slow_disk_causes_one_warning_in_ten_minutes() {
        let (mut losses, start) = (Losses::default(), Instant::now());
        for (second, seq, reported) in
            [(0, 0, 0), (1, 3, 2), (2, 5, 0), (600, 9, 0), (601, 10, 4), (602, 12, 0)]
        {
            losses.note(seq);
            assert_eq!(losses.take_due(start + Duration::from_secs(second)), reported, "at {second} s");
        }
    }

    #[test]
    fn a_folder_that_cannot_be_written_stops_nobody() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("a-file");
        fs::write(&file, "no folder").unwrap();
        let warned = Arc::new(Mutex::new(Vec::new()));
        let said = Arc::clone(&warned);
        let log = AuditLog::start(&file, header(), identity(), control().0, move |warning| {
            said.lock().unwrap().push(warning)
        });
        log.tell(&Fact::Departing);
        log.tell(&Fact::Departing);
        close(&log);
        let warned = warned.lock().unwrap();
        assert!(warned.len() == 1 && warned[0].contains("the node keeps running"), "{warned:?}");
    }

    #[test]
    fn old_files_go_and_others_stay() {
        let folder = tempfile::tempdir().unwrap();
        let name = |time: u8| format!("000000000{time}-0707070707070707-0000{SUFFIX}");
        let log_of = |node| {
            let mut bytes = Vec::new();
            Writer::new(&mut bytes, &Header { node, ..header() }, identity()).unwrap().flush().unwrap();
            bytes
        };
        let own = log_of(identity().peer());
        let make = |name: &str, first: &[u8], bytes: u64, age: Duration| {
            fs::write(folder.path().join(name), first).unwrap();
            let file = File::options().write(true).open(folder.path().join(name)).unwrap();
            file.set_len(bytes).unwrap();
            file.set_modified(SystemTime::now() - age).unwrap();
        };
        for (time, bytes) in [(1, FOLDER_BYTES / 2), (2, FOLDER_BYTES / 2), (3, 4096)] {
            make(&name(time), &own, bytes, Duration::ZERO);
        }
        make(&name(4), &own, 4096, FOLDER_TIME * 2);
        // Neither their age nor their size counts.
        for (foreign, first) in [
            (&*name(5), &b"other"[..]),
            ("database.audit", b"other"),
            ("saved-copy.audit", &own),
            (&name(6), &log_of(PeerId([9; 32]))),
        ] {
            make(foreign, first, FOLDER_BYTES, FOLDER_TIME * 2);
        }
        File::create(folder.path().join("notes")).unwrap();
        tidy(folder.path(), identity().peer()).unwrap();
        let left: Vec<_> = files(folder.path())
            .iter()
            .map(|path| path.file_name().unwrap().to_string_lossy().into_owned())
            .collect();
        assert_eq!(
            left,
            [&name(2), &name(3), &name(5), &name(6), "database.audit", "notes", "saved-copy.audit"]
        );
    }
}
