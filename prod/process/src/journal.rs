//! The node's log, as text or JSON lines on standard error.
//!
//! A node must never block on the consumer of its log. A separate thread writes the lines, and if it falls far behind,
//! lines are dropped and counted.

use std::fs::File;
use std::io::{self, Write as _};
use std::os::fd::AsFd as _;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, channel, sync_channel};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, TryLockError};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use env_filter::Filter;
use serde::Serialize;
use zipnet_core::crypto::key::Identity;
use zipnet_core::types::id::PeerId;
use zipnet_facts::{Account, Fact, Level};
use zipnet_link::config::{Config, Format};
use zipnet_link::control::Handle;
use zipnet_reports_format::audit_log::Header;
use zipnet_transport::system::random;

use self::repeats::Repeats;
use crate::audit_log::{self, AuditLog};
use crate::terminal;

mod libraries;
mod repeats;

/// The most lines that wait to be written.
const WAITING_MAX: usize = 8_192;
/// At exit, a consumer that takes no line for this long is given up on.
const STUCK_AFTER: Duration = Duration::from_millis(400);
/// How long the last lines may take, however slowly they are read.
const CLOSE_MAX: Duration = Duration::from_secs(2);
/// The latest time that a timestamp can show: the end of the year 9999, counted from 1970.
pub const LATEST: Duration = Duration::from_secs(253_402_300_799);

/// The log of a process. Clones share one writer.
#[derive(Clone, Debug)]
pub struct Journal(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    format: Format,
    filter: Filter,
    /// As [`Account::process`].
    process: String,
    /// The node's peer id, once it is known.
    node: OnceLock<PeerId>,
    next: Mutex<Next>,
    dropped: AtomicU64,
    /// How many lines have been written.
    written: Arc<AtomicU64>,
    /// Disconnects when the writer thread ends.
    writer: Mutex<Option<Receiver<()>>>,
    /// The audit log, if the operator has configured one.
    audit_log: OnceLock<AuditLog>,
}

/// The state that numbers and queues lines, under one lock.
#[derive(Debug)]
struct Next {
    /// The number of the next fact.
    seq: u64,
    /// The queue of the writer thread, until the journal is closed.
    lines: Option<SyncSender<String>>,
    repeats: Repeats,
}

/// Parses `RUST_LOG`.
pub(crate) fn parse_filter(filter: &str) -> Result<Filter, String> {
    env_filter::Builder::new().try_parse(filter).map(env_filter::Builder::build).map_err(|reason| {
        format!("RUST_LOG={filter} is invalid: expected a filter like info,zipnet_node=debug ({reason})")
    })
}

impl Journal {
    /// Starts the writer thread.
    ///
    /// # Errors
    /// If `filter` is not in the syntax of `RUST_LOG`.
    pub fn start(format: Format, filter: &str) -> Result<Self, String> {
        let parsed = parse_filter(filter)?;
        let (lines, waiting) = sync_channel(WAITING_MAX);
        let written = Arc::new(AtomicU64::new(0));
        let (end, writer) = channel();
        let to = io::stderr()
            .as_fd()
            .try_clone_to_owned()
            .map_err(|reason| format!("failed to use standard error: {reason}"))?;
        // The writer bypasses the lock of standard error, so that it cannot block other threads while it is stuck.
        let count = Arc::clone(&written);
        drop(std::thread::spawn(move || {
            write(&waiting, File::from(to), &count);
            drop(end);
        }));
        let journal = Self(Arc::new(Inner {
            format,
            filter: parsed,
            process: hex::encode(random().first_chunk::<8>().expect("32 bytes contain 8")),
            node: OnceLock::new(),
            next: Mutex::new(Next { seq: 0, lines: Some(lines), repeats: Repeats::default() }),
            dropped: AtomicU64::new(0),
            written,
            writer: Mutex::new(Some(writer)),
            audit_log: OnceLock::new(),
        }));
        libraries::subscribe(&journal, filter);
        Ok(journal)
    }

    /// Also writes all later facts to an audit log in `folder`, including those that the filter drops.
    pub fn keep(&self, folder: &Path, config: &Config, identity: Identity, node: Handle) {
        let header = Header {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            instance: config.instance.name().to_owned(),
            node: identity.peer(),
            role: config.role(),
            process: self.0.process.clone(),
            file: 0,
            settings: audit_log::settings(config),
            previous: None,
        };
        let lines = self.clone();
        let warn = move |text| lines.tell(Fact::Warning { text });
        self.0.audit_log.get_or_init(|| AuditLog::start(folder, header, identity, node, warn));
    }

    /// Adds the node's peer id to all later lines.
    pub fn identify(&self, node: PeerId) {
        self.0.node.get_or_init(|| node);
    }

    /// Logs a fact if the filter wants it. Every fact takes a sequence number, so a consumer of the unfiltered log can
    /// detect a missing line. The exception is a filtered `published`, whose number would show that the client wrote.
    pub fn tell(&self, fact: Fact) {
        let wanted = self.wants(&fact);
        if !wanted && matches!(fact, Fact::Published { .. }) {
            return;
        }
        let Some(mut next) = self.next() else { return };
        let wanted = wanted
            && (next.repeats.admits(Instant::now(), &fact) || self.enables(log::Level::Debug, fact.target()));
        if let Some(log) = self.0.audit_log.get() {
            log.tell(&fact);
        }
        let dropped = if wanted { self.0.dropped.swap(0, Ordering::Relaxed) } else { 0 };
        if dropped > 0 {
            if self.hand_over(&next, Fact::LinesLost { count: dropped }) {
                next.seq = next.seq.saturating_add(1);
            } else {
                self.0.dropped.fetch_add(dropped, Ordering::Relaxed);
            }
        }
        if wanted && !self.hand_over(&next, fact) {
            self.0.dropped.fetch_add(1, Ordering::Relaxed);
        }
        next.seq = next.seq.saturating_add(1);
    }

    /// Takes the lock. A panicking thread may hold it already and must still end the process, so it gives up with
    /// `None`.
    fn next(&self) -> Option<MutexGuard<'_, Next>> {
        if !std::thread::panicking() {
            return Some(self.0.next.lock().unwrap_or_else(PoisonError::into_inner));
        }
        // Another thread holds the lock only briefly.
        let until = Instant::now() + STUCK_AFTER;
        loop {
            match self.0.next.try_lock() {
                Ok(next) => return Some(next),
                Err(TryLockError::Poisoned(next)) => return Some(next.into_inner()),
                Err(TryLockError::WouldBlock) if Instant::now() < until => {
                    std::thread::sleep(Duration::from_millis(1));
                }
                Err(TryLockError::WouldBlock) => return None,
            }
        }
    }

    fn wants(&self, fact: &Fact) -> bool {
        let (level, target) = (fact.level(), fact.target());
        let level = match level {
            Level::Error => log::Level::Error,
            Level::Warn => log::Level::Warn,
            Level::Info => log::Level::Info,
            Level::Debug => log::Level::Debug,
            Level::Trace => log::Level::Trace,
        };
        self.enables(level, target)
    }

    fn enables(&self, level: log::Level, target: &str) -> bool {
        self.0.filter.enabled(&log::Metadata::builder().level(level).target(target).build())
    }

    /// Writes a library's log line. It is not a fact, so it has no sequence number and is in no audit log.
    fn pass_on(&self, level: &str, target: &str, message: &str) {
        let timestamp = timestamp(SystemTime::now());
        let text = match self.0.format {
            Format::Human => human(&timestamp, level, target, message),
            Format::Json => {
                serde_json::json!({ "timestamp": timestamp, "level": level, "target": target, "message": message }).to_string() + "\n"
            }
        };
        if self
            .next()
            .is_some_and(|next| next.lines.as_ref().is_some_and(|lines| lines.try_send(text).is_err()))
        {
            self.0.dropped.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Queues a fact for the writer. Returns `false` if the queue is full. After closing, no line counts as dropped.
    fn hand_over(&self, next: &Next, fact: Fact) -> bool {
        let account = Account {
            process: self.0.process.clone(),
            seq: next.seq,
            node: self.0.node.get().copied(),
            fact,
        };
        let text = render(self.0.format, SystemTime::now(), &account);
        next.lines.as_ref().is_none_or(|lines| lines.try_send(text).is_ok())
    }

    /// Waits until all lines are written or the writer is stuck, and returns whether all were. Later lines are lost.
    #[must_use]
    pub fn close(&self) -> bool {
        drop(self.next().and_then(|mut next| next.lines.take()));
        if let Some(log) = self.0.audit_log.get() {
            log.close();
        }
        match self.0.writer.lock().unwrap_or_else(PoisonError::into_inner).take() {
            Some(writer) => drain(&writer, &self.0.written),
            None => true,
        }
    }
}

/// Waits for the writer while it makes progress, up to [`CLOSE_MAX`]. Returns whether it has finished.
fn drain(writer: &Receiver<()>, written: &AtomicU64) -> bool {
    let begun = Instant::now();
    let mut before = written.load(Ordering::Relaxed);
    loop {
        match writer.recv_timeout(STUCK_AFTER) {
            Ok(()) | Err(RecvTimeoutError::Disconnected) => return true,
            Err(RecvTimeoutError::Timeout) => {}
        }
        let now = written.load(Ordering::Relaxed);
        if now == before || begun.elapsed() > CLOSE_MAX {
            return false;
        }
        before = now;
    }
}

fn write(waiting: &Receiver<String>, mut to: File, written: &AtomicU64) {
    while let Ok(text) = waiting.recv() {
        // There is no other stream on which to report a failure.
        drop(to.write_all(text.as_bytes()));
        written.fetch_add(1, Ordering::Relaxed);
    }
}

/// A line in the JSON format.
#[derive(Serialize)]
struct Printed<'a> {
    /// RFC 3339, in UTC.
    timestamp: String,
    level: &'static str,
    target: &'static str,
    #[serde(flatten)]
    account: &'a Account,
    /// The text for human readers. Its wording may change, unlike the fields.
    message: String,
}

/// Formats a time, clamped to the years 1970 to 9999.
fn timestamp(now: SystemTime) -> String {
    let since = now.duration_since(UNIX_EPOCH).unwrap_or_default().min(LATEST);
    humantime::format_rfc3339_micros(UNIX_EPOCH + since).to_string()
}

fn human(timestamp: &str, level: &str, target: &str, text: &str) -> String {
    format!("{timestamp} {level:>5} {target}: {}\n", terminal::one_line(text))
}

/// Renders one line, including its newline.
fn render(format: Format, now: SystemTime, account: &Account) -> String {
    let (line, timestamp) = (account.fact.line(), timestamp(now));
    match format {
        Format::Human => human(&timestamp, line.level.name(), line.target, &line.text),
        Format::Json => {
            let printed = Printed {
                timestamp,
                level: line.level.name(),
                target: line.target,
                account,
                message: line.text,
            };
            serde_json::to_string(&printed).expect("facts are plain data") + "\n"
        }
    }
}

#[cfg(test)]
mod tests {

    use zipnet_core::machine::{Outcome, RequestId};
    use zipnet_core::types::id::Round;

    use super::*;

    /// Closes a journal and waits for its writer, which a busy machine may not run within [`STUCK_AFTER`].
    fn close(journal: &Journal) {
        let begun = Instant::now();
        assert!(journal.close() || begun.elapsed() >= STUCK_AFTER, "the writer was given up early");
        // The writer holds the other reference.
        while Arc::strong_count(&journal.0.written) > 1 {
            assert!(begun.elapsed() < Duration::from_secs(120), "the writer does not end");
            std::thread::sleep(Duration::from_millis(1));
        }
    }

    #[test]
    fn lines_have_one_shape() {
        let fact = Fact::AggregateForwarded { round: Round(7), participants: 3 };
        let account = Account { process: "07".repeat(8), seq: 40, node: Some(PeerId([9; 32])), fact };
        let now = UNIX_EPOCH + Duration::from_micros(1_767_225_600_000_001);
        assert_eq!(
            render(Format::Human, now, &account),
            "2026-01-01T00:00:00.000001Z  INFO zipnet_node::roles::aggregator: aggregator: forwarded aggregate round=r7 \
             participants=3\n"
        );
        let node = "09".repeat(32);
        assert_eq!(
            render(Format::Json, now, &account),
            format!(
                "{{\"timestamp\":\"2026-01-01T00:00:00.000001Z\",\"level\":\"INFO\",\
                 \"target\":\"zipnet_node::roles::aggregator\",\"process\":\"0707070707070707\",\"seq\":40,\"node\":\"{node}\",\
                 \"event\":\"aggregate-forwarded\",\"round\":7,\"participants\":3,\
                 \"message\":\"aggregator: forwarded aggregate round=r7 participants=3\"}}\n"
            )
        );
    }

    #[test]
    fn each_process_has_a_name_of_its_own() {
        let names = [(); 2].map(|()| {
            let journal = Journal::start(Format::Json, "off").unwrap();
            close(&journal);
            journal.0.process.clone()
        });
        assert!(names[0] != names[1] && names.iter().all(|name| name.len() == 16), "{names:?}");
    }

    #[test]
    fn line_numbers_do_not_show_that_a_client_has_written() {
        let journal = Journal::start(Format::Json, "info").unwrap();
        journal.tell(Fact::Published { request: RequestId(1), outcome: Outcome::Landed, round: Round(7) });
        assert_eq!(journal.next().unwrap().seq, 0);
        journal.tell(Fact::Appended { index: 7, term: 1 });
        assert_eq!(journal.next().unwrap().seq, 1, "other filtered events still count");
        close(&journal);
    }

    #[test]
    fn filters_are_those_of_the_documents() {
        let journal = Journal::start(Format::Human, "info,zipnet_node=info,mosaik=warn").unwrap();
        close(&journal);
        let refused = Journal::start(Format::Human, "info,zipnet=loud").expect_err("no such level");
        assert!(refused.starts_with("RUST_LOG=info,zipnet=loud is invalid: expected "), "{refused}");
    }

    #[test]
    fn what_consensus_does_for_each_entry_is_for_whoever_asks_for_everything() {
        let fact = Fact::Appended { index: 7, term: 1 };
        for (filter, wanted) in
            [("info", false), ("debug", false), ("info,zipnet_node::consensus=trace", true)]
        {
            let journal = Journal::start(Format::Human, filter).unwrap();
            assert_eq!(journal.wants(&fact), wanted, "{filter}");
            close(&journal);
        }
    }

    #[test]
    fn clocks_that_are_far_off_are_no_reason_to_end() {
        let fact = Fact::Warning { text: "one\n\x1b[2Jtwo".to_owned() };
        let account = Account { process: String::new(), seq: 0, node: None, fact };
        let far = Duration::from_secs(1 << 40);
        for (now, shown) in [
            (UNIX_EPOCH - far, "1970-01-01T00:00:00.000000Z"),
            (UNIX_EPOCH - Duration::from_nanos(1), "1970-01-01T00:00:00.000000Z"),
            (UNIX_EPOCH + far, "9999-12-31T23:59:59.000000Z"),
        ] {
            assert_eq!(
                render(Format::Human, now, &account),
                format!("{shown}  WARN zipnet_node::roles::common: one\\n\\u{{1b}}[2Jtwo\n")
            );
            assert!(render(Format::Json, now, &account).contains(shown));
        }
    }

    #[test]
    fn a_writer_that_is_stuck_is_not_waited_for() {
        let (end, writer) = channel();
        let written = AtomicU64::new(1);
        let ends_early = |_| {
            let begun = Instant::now();
            assert!(!drain(&writer, &written), "one line was written, and another one is stuck");
            begun.elapsed() < CLOSE_MAX
        };
        // A busy machine can prolong a call, but cannot shorten one that waits for the limit.
        assert!((0..20).any(ends_early));
        drop(end);
        assert!(drain(&writer, &written));
    }
}
