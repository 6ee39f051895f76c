//! The durable Raft log: the entries, the vote, and the purged and committed positions.
//!
//! One writer task performs all writes in order, and batches the queued ones into one transaction. An append therefore
//! does not block openraft, which is notified once the entries are on disk. Updates that may safely be lost in a crash
//! (a purge, the committed position) are deferred to the next transaction.

use std::collections::VecDeque;
use std::fmt;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::sync::{Arc, Mutex};

use futures_channel::{mpsc, oneshot};
use futures_util::StreamExt;
use openraft::storage::{IOFlushed, LogState, RaftLogReader, RaftLogStorage};
use openraft_rt::AsyncRuntime;
use redb::{ReadableTable, TableDefinition, WriteTransaction};
use zipnet_core::checks::{Check, Checks};
use zipnet_core::types::id::RaftId;

#[cfg(test)]
use self::interleavings::lock;
use zipnet_link::config::tuning::{Tuning, count};

use super::database::{Database, META, meta, stored_entry};
use super::types::{Entry, LogId, Payload, Types, Vote, command_len, term};
use super::{Event, OnEvent, OpenError, codec};
use crate::integrity::existing_table;
use crate::world::World;
#[cfg(not(test))]
use zipnet_link::host::lock;

#[cfg(test)]
mod interleavings;

/// The name of the log file in the state folder.
pub const FILE: &str = "log.redb";
pub(super) const LOG: TableDefinition<'_, u64, &[u8]> = TableDefinition::new("log");
pub(super) const VOTE: &str = "vote";
const PURGED: &str = "purged";
pub(super) const COMMITTED: &str = "committed";

/// The approximate size of an entry without its command.
const ENTRY_BYTES: usize = 128;

/// One node's Raft log, as openraft's `RaftLogStorage`. Clones share the log.
#[derive(Clone)]
pub struct LogStore<W: World> {
    inner: Arc<Inner<W>>,
    writer: mpsc::UnboundedSender<Operation<W>>,
}

struct Inner<W> {
    database: Database<W>,
    memory: Mutex<Memory>,
    on_event: OnEvent,
    vote_synced: bool,
    append_synced: bool,
    /// The approximate limit on the bytes that are read for one replication request.
    request_bytes: usize,
}

/// The log's state in memory. It is ahead of the disk by the writes that are still queued.
#[derive(Default)]
struct Memory {
    vote: Option<Vote>,
    committed: Option<LogId>,
    purged: Option<LogId>,
    last: Option<LogId>,
    /// The newest entries, without gaps. Includes every entry that is not on disk yet.
    tail: VecDeque<Entry>,
    tail_bytes: usize,
    /// Entries that are on disk are evicted from `tail` while it exceeds this size.
    tail_bytes_max: usize,
    /// The highest index that is on disk.
    flushed: Option<u64>,
    /// The next transaction writes [`Self::committed`].
    committed_waits: bool,
    /// The committed position that was last written. It may not be synced yet.
    committed_written: Option<LogId>,
    /// The committed position that survives a crash.
    committed_synced: Option<LogId>,
    /// The next transaction writes [`Self::purged`] and removes what it covers.
    purge_waits: bool,
}

/// Committed entries that an earlier process may have applied, but did not store.
#[derive(Clone, Copy)]
pub(super) struct Lost {
    pub(super) after: LogId,
    pub(super) count: u64,
}

/// A request to the writer task.
enum Operation<W: World> {
    Vote(Vote, oneshot::Sender<io::Result<()>>),
    Append(Vec<Entry>, IOFlushed<Types<W::Runtime>>),
    TruncateFrom(u64, oneshot::Sender<io::Result<()>>),
    /// Writes the deferred updates and syncs the file.
    Flush(oneshot::Sender<io::Result<()>>),
}

/// The part of an [`Operation`] that is written to disk.
enum Change {
    Vote(Vote),
    Append(Vec<Entry>),
    TruncateFrom(u64),
}

impl<W: World> LogStore<W> {
    /// Opens or creates the log of the node `owner` on the world's disk.
    ///
    /// # Errors
    /// If the disk fails, or the file is damaged or not this node's log.
    pub async fn open<C: Checks>(
        world: &W,
        checks: &C,
        owner: RaftId,
        on_event: OnEvent,
    ) -> Result<Self, OpenError> {
        Self::open_with(world, checks, owner, &Tuning::default(), Arc::default(), on_event).await
    }

    /// Like [`LogStore::open`], but takes a tuning and shares `failure` with the node's other files.
    ///
    /// # Errors
    /// The same as for [`LogStore::open`].
    pub async fn open_with<C: Checks>(
        world: &W,
        checks: &C,
        owner: RaftId,
        tuning: &Tuning,
        failure: Arc<Mutex<Option<String>>>,
        on_event: OnEvent,
    ) -> Result<Self, OpenError> {
        let (database, memory) =
            Database::open(world, FILE, owner, failure, Arc::clone(&on_event), load).await?;
        let memory = Memory { tail_bytes_max: count(tuning.tail_bytes), ..memory };
        let inner = Arc::new(Inner {
            database,
            memory: Mutex::new(memory),
            on_event,
            vote_synced: checks.enforce(Check::VoteSynced),
            append_synced: checks.enforce(Check::AppendSynced),
            request_bytes: count(tuning.request_bytes),
        });
        let (writer, operations) = mpsc::unbounded();
        // The task ends with the last clone of the sender.
        drop(W::Runtime::spawn(write(Arc::clone(&inner), operations)));
        Ok(Self { inner, writer })
    }

    /// Whether the log has neither a vote nor an entry.
    #[must_use]
    pub fn is_pristine(&self) -> bool {
        let memory = lock(&self.inner.memory);
        memory.vote.is_none() && memory.last.is_none()
    }

    /// The last entry that is known to be committed.
    pub(super) fn committed(&self) -> Option<LogId> {
        lock(&self.inner.memory).committed
    }

    /// Lowers a committed position that lies beyond both the log and the `snapshot`, as a crash of release 0.1.1 or
    /// earlier could leave it. The missing entries were never acknowledged, so Raft does not rely on this copy of them.
    pub(super) fn recover(&self, snapshot: Option<LogId>) -> Option<Lost> {
        let mut memory = lock(&self.inner.memory);
        let after = memory.last.max(snapshot)?;
        let count = memory.committed?.index.checked_sub(after.index).filter(|count| *count > 0)?;
        let end = Some(after);
        (memory.committed, memory.committed_written, memory.committed_synced) = (end, end, end);
        memory.committed_waits = true;
        Some(Lost { after, count })
    }

    /// The vote that is stored, or about to be.
    pub(super) fn vote(&self) -> Option<Vote> {
        lock(&self.inner.memory).vote
    }

    /// The last entry, if this process has appended it and still has it in memory.
    pub(super) fn newest(&self) -> Option<LogId> {
        lock(&self.inner.memory).tail.back().map(|entry| entry.log_id)
    }

    pub(super) fn check_state(&self) {
        let memory = lock(&self.inner.memory);
        let (tail, flushed) = (&memory.tail, memory.flushed);
        assert_eq!(
            memory.tail_bytes,
            tail.iter().map(size).sum::<usize>(),
            "the size of the cached log entries is miscounted"
        );
        let unwritten = tail.iter().rev().take_while(|entry| Some(entry.log_id.index) > flushed);
        let cached = memory.tail_bytes - unwritten.map(size).sum::<usize>();
        assert!(
            cached <= memory.tail_bytes_max,
            "written log entries take {cached} bytes of cache, above the limit of {}",
            memory.tail_bytes_max
        );
        let end = memory.last.map(|last| last.index);
        let before_tail = tail.front().map_or(end, |first| first.log_id.index.checked_sub(1));
        let stored = flushed.max(memory.purged.map(|purged| purged.index));
        assert!(
            before_tail <= stored,
            "log entries after index {stored:?} up to {before_tail:?} are neither on disk nor cached"
        );
        assert!(
            memory.committed_written <= memory.committed,
            "the commit position went back from {:?} to {:?}",
            memory.committed_written,
            memory.committed
        );
        if self.inner.vote_synced && self.inner.append_synced {
            assert_eq!(
                memory.committed_synced, memory.committed_written,
                "the written commit position was not synced to disk"
            );
        }
    }

    /// Waits until the committed position is on disk. Writes only if it is not there yet.
    pub async fn sync_committed(&self) -> io::Result<()> {
        let is_synced = {
            let memory = lock(&self.inner.memory);
            memory.committed <= memory.committed_synced
        };
        if is_synced { Ok(()) } else { self.ask(Operation::Flush).await }
    }

    /// Flushes pending writes and closes the file. Every later operation fails.
    pub async fn close(&self) {
        // A failure was reported where it happened, and the file is closed either way.
        drop(self.ask(Operation::Flush).await);
        self.inner.database.close().await;
    }

    async fn ask(
        &self,
        operation: impl FnOnce(oneshot::Sender<io::Result<()>>) -> Operation<W>,
    ) -> io::Result<()> {
        let (done, answer) = oneshot::channel();
        self.send(operation(done))?;
        answer.await.map_err(|_| io::Error::other("write to the log: its writer is gone"))?
    }

    fn send(&self, operation: Operation<W>) -> io::Result<()> {
        self.writer
            .unbounded_send(operation)
            .map_err(|_| io::Error::other("write to the log: its writer is gone"))
    }

    /// Reads the available entries in `start..end`, up to about `bytes`.
    async fn entries(&self, start: u64, end: u64, bytes: usize) -> io::Result<Vec<Entry>> {
        let (disk, mut found) = lock(&self.inner.memory).tail(start, end, bytes);
        if let Some((start, end)) = disk {
            let mut entries = self
                .inner
                .database
                .read(move |transaction| {
                    let Some(log) = existing_table(transaction, LOG)? else { return Ok(Vec::new()) };
                    let mut entries: Vec<Entry> = Vec::new();
                    let mut left = bytes;
                    for row in log.range(start..end)? {
                        let (index, value) = row?;
                        // The first entries may have been purged since the request was made.
                        let wanted = entries.last().map_or(index.value(), |last| last.log_id.index + 1);
                        if index.value() != wanted {
                            return Err(redb::Error::Corrupted(format!("entry {wanted} is missing")));
                        }
                        let entry = stored_entry(index.value(), value.value())?;
                        let size = size(&entry);
                        if !entries.is_empty() && size > left {
                            break;
                        }
                        left = left.saturating_sub(size);
                        entries.push(entry);
                    }
                    Ok(entries)
                })
                .await?;
            // A limited read may return fewer entries than fit, so only an unlimited one continues into the tail.
            if bytes == usize::MAX {
                entries.append(&mut found);
            }
            found = entries;
        }
        let follow = found.is_sorted_by(|one, next| one.log_id.index + 1 == next.log_id.index);
        assert!(
            follow,
            "the cached and stored log entries from index {start} up to {end} are not consecutive"
        );
        Ok(found)
    }
}

impl<W: World> RaftLogReader<Types<W::Runtime>> for LogStore<W> {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + fmt::Debug + Send>(
        &mut self,
        range: RB,
    ) -> io::Result<Vec<Entry>> {
        let start = match range.start_bound() {
            Bound::Included(start) => *start,
            Bound::Excluded(before) => before.saturating_add(1),
            Bound::Unbounded => 0,
        };
        let end = match range.end_bound() {
            Bound::Included(last) => last.saturating_add(1),
            Bound::Excluded(end) => *end,
            Bound::Unbounded => u64::MAX,
        };
        self.entries(start, end, usize::MAX).await
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        self.entries(start, end, self.inner.request_bytes).await
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(lock(&self.inner.memory).vote)
    }
}

impl<W: World> RaftLogStorage<Types<W::Runtime>> for LogStore<W> {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types<W::Runtime>>> {
        let memory = lock(&self.inner.memory);
        Ok(LogState { last_purged_log_id: memory.purged, last_log_id: memory.last })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        let (voted, term) = (vote.leader_id.voted_for.0, vote.leader_id.term);
        lock(&self.inner.memory).vote = Some(*vote);
        if !vote.committed {
            (self.inner.on_event)(Event::Voted { term, candidate: voted });
        }
        self.ask(|done| Operation::Vote(*vote, done)).await
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        let mut memory = lock(&self.inner.memory);
        memory.committed = committed;
        memory.committed_waits = true;
        Ok(())
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogId>> {
        Ok(lock(&self.inner.memory).committed)
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<Types<W::Runtime>>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + Send,
        I::IntoIter: Send,
    {
        let entries: Vec<Entry> = entries.into_iter().collect();
        lock(&self.inner.memory).append(&entries);
        self.send(Operation::Append(entries, callback))
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> io::Result<()> {
        let from = last.map_or(0, |last| last.index + 1);
        lock(&self.inner.memory).truncate_after(last);
        self.ask(|done| Operation::TruncateFrom(from, done)).await?;
        // `flushed` is lowered only after the truncation, because appends queued before it may have raised it. No other
        // append can come in between.
        {
            let mut memory = lock(&self.inner.memory);
            memory.flushed = memory.flushed.min(from.checked_sub(1));
        }
        (self.inner.on_event)(Event::Truncated { after: last.map(|last| last.index) });
        Ok(())
    }

    async fn purge(&mut self, upto: LogId) -> io::Result<()> {
        lock(&self.inner.memory).purge(upto);
        Ok(())
    }
}

impl Memory {
    fn append(&mut self, entries: &[Entry]) {
        for entry in entries {
            let follows = self.tail.back().is_none_or(|last| last.log_id.index + 1 == entry.log_id.index);
            assert!(follows, "appending log entry {} would leave a gap in the log", entry.log_id.index);
            self.tail_bytes += size(entry);
            self.tail.push_back(entry.clone());
            self.last = Some(entry.log_id);
        }
        self.check();
    }

    /// Asserts the invariants that hold after every change.
    fn check(&self) {
        let (first, last) = (self.tail.front(), self.tail.back());
        let reaches = last.is_none_or(|entry| Some(entry.log_id) == self.last);
        assert!(reaches, "the cached log entries do not end with the last entry {:?}", self.last);
        let purged = self.purged.map(|purged| purged.index);
        assert!(
            first.is_none_or(|entry| Some(entry.log_id.index) > purged),
            "log entries up to the purged index {purged:?} are still cached"
        );
        assert!(
            self.purged <= self.last,
            "the log is purged up to {:?}, beyond its last entry {:?}",
            self.purged,
            self.last
        );
        assert!(
            self.committed_synced <= self.committed_written,
            "the synced commit position {:?} is ahead of the written one, {:?}",
            self.committed_synced,
            self.committed_written
        );
        assert_eq!(
            self.tail.is_empty(),
            self.tail_bytes == 0,
            "{} cached log entries are counted as {} bytes",
            self.tail.len(),
            self.tail_bytes
        );
    }

    fn truncate_after(&mut self, last: Option<LogId>) {
        let from = last.map_or(0, |last| last.index + 1);
        while let Some(entry) = self.tail.pop_back_if(|entry| entry.log_id.index >= from) {
            self.tail_bytes -= size(&entry);
        }
        self.last = self.last.min(last).max(self.purged);
        self.check();
    }

    fn purge(&mut self, upto: LogId) {
        self.purged = self.purged.max(Some(upto));
        self.last = self.last.max(self.purged);
        self.purge_waits = true;
        while let Some(entry) = self.tail.pop_front_if(|entry| entry.log_id.index <= upto.index) {
            self.tail_bytes -= size(&entry);
        }
        self.check();
    }

    /// Records that the entries up to `last` are on disk, and evicts those that exceed the tail's size.
    fn flush(&mut self, last: u64) {
        self.flushed = self.flushed.max(Some(last));
        let flushed = self.flushed;
        while self.tail_bytes > self.tail_bytes_max {
            let Some(entry) = self.tail.pop_front_if(|entry| Some(entry.log_id.index) <= flushed) else {
                break;
            };
            self.tail_bytes -= size(&entry);
        }
        self.check();
    }

    /// Splits a range into the indexes to read from disk and the entries that are in memory.
    fn tail(&self, start: u64, end: u64, bytes: usize) -> (Option<(u64, u64)>, Vec<Entry>) {
        let start = self.purged.map_or(start, |purged| start.max(purged.index + 1));
        let end = end.min(self.last.map_or(0, |last| last.index + 1));
        if start >= end {
            return (None, Vec::new());
        }
        let first = self.tail.front().map_or(end, |entry| entry.log_id.index).min(end);
        let disk = (start < first).then_some((start, first));
        let skip = usize::try_from(start.saturating_sub(first)).unwrap_or(usize::MAX);
        let take = usize::try_from(end - start.max(first)).unwrap_or(usize::MAX);
        let mut left = bytes;
        let mut entries = Vec::new();
        for entry in self.tail.iter().skip(skip).take(take) {
            let size = size(entry);
            if !entries.is_empty() && size > left {
                break;
            }
            left = left.saturating_sub(size);
            entries.push(entry.clone());
        }
        (disk, entries)
    }
}

/// The writer task: commits the queued operations in batches, until the last sender is dropped.
async fn write<W: World>(inner: Arc<Inner<W>>, mut operations: mpsc::UnboundedReceiver<Operation<W>>) {
    while let Some(first) = operations.next().await {
        let mut batch = vec![first];
        // Other threads queue entries and then move the positions. One lock covers the queue and the positions, so that
        // no transaction stores a position without the entries before it, or answers a flush without its position.
        let waiting = {
            let mut memory = lock(&inner.memory);
            batch.extend(std::iter::from_fn(|| operations.try_recv().ok()));
            memory.take_waiting()
        };
        let mut durable = false;
        let mut changes = Vec::with_capacity(batch.len());
        for operation in &mut batch {
            match operation {
                Operation::Vote(vote, _) => {
                    durable |= inner.vote_synced;
                    changes.push(Change::Vote(*vote));
                }
                Operation::Append(entries, _) => {
                    durable |= inner.append_synced;
                    changes.push(Change::Append(entries.clone()));
                }
                Operation::TruncateFrom(from, _) => {
                    durable = true;
                    changes.push(Change::TruncateFrom(*from));
                }
                Operation::Flush(_) => durable = true,
            }
        }
        let (committed, _) = waiting;
        let result =
            inner.database.write(durable, move |transaction| commit(transaction, &changes, waiting)).await;
        if result.is_ok() {
            let mut memory = lock(&inner.memory);
            memory.committed_written = memory.committed_written.max(committed);
            if durable {
                memory.committed_synced = memory.committed_written;
            }
        }
        for operation in batch {
            acknowledge(&inner, operation, &result);
        }
    }
}

impl Memory {
    /// Takes the deferred updates: the committed and the purged position.
    fn take_waiting(&mut self) -> (Option<LogId>, Option<LogId>) {
        let committed = if std::mem::take(&mut self.committed_waits) { self.committed } else { None };
        let purged = if std::mem::take(&mut self.purge_waits) { self.purged } else { None };
        (committed, purged)
    }
}

fn commit(
    transaction: &WriteTransaction,
    changes: &[Change],
    (committed, purged): (Option<LogId>, Option<LogId>),
) -> Result<(), redb::Error> {
    let mut log = transaction.open_table(LOG)?;
    let mut meta = transaction.open_table(META)?;
    for change in changes {
        match change {
            Change::Vote(vote) => {
                meta.insert(VOTE, codec::encode_vote(vote).as_slice())?;
            }
            Change::Append(entries) => {
                for entry in entries {
                    log.insert(entry.log_id.index, codec::encode_entry(entry).as_slice())?;
                }
            }
            Change::TruncateFrom(from) => log.retain_in(*from.., |_, _| false)?,
        }
    }
    // Purge last, because a snapshot may cover entries that this same transaction appended.
    if let Some(purged) = purged {
        meta.insert(PURGED, codec::encode_log_id(&purged).as_slice())?;
        log.retain_in(..=purged.index, |_, _| false)?;
    }
    if let Some(committed) = committed {
        meta.insert(COMMITTED, codec::encode_log_id(&committed).as_slice())?;
    }
    Ok(())
}

fn acknowledge<W: World>(inner: &Inner<W>, operation: Operation<W>, result: &io::Result<()>) {
    let answer = || match result {
        Ok(()) => Ok(()),
        Err(error) => Err(io::Error::new(error.kind(), error.to_string())),
    };
    let done = match operation {
        Operation::Vote(vote, done) => {
            if result.is_ok() && !vote.committed {
                let (candidate, term) = (vote.leader_id.voted_for.0, vote.leader_id.term);
                (inner.on_event)(Event::VoteSynced { term, candidate });
            }
            done
        }
        Operation::Append(entries, callback) => {
            if result.is_ok()
                && let Some(last) = entries.last()
            {
                lock(&inner.memory).flush(last.log_id.index);
                (inner.on_event)(Event::Appended { last_index: last.log_id.index, term: term(&last.log_id) });
            }
            callback.io_completed(answer());
            return;
        }
        Operation::TruncateFrom(_, done) | Operation::Flush(done) => done,
    };
    // The caller may have stopped waiting.
    drop(done.send(answer()));
}

/// Rebuilds the state in memory from the file.
fn load(transaction: &redb::ReadTransaction) -> Result<Memory, redb::Error> {
    let table = transaction.open_table(META)?;
    let purged = meta(&table, PURGED, codec::decode_log_id)?;
    let log = existing_table(transaction, LOG)?;
    let last = match log.as_ref().map(ReadableTable::last).transpose()?.flatten() {
        Some((index, value)) => Some(stored_entry(index.value(), value.value())?.log_id),
        None => None,
    };
    let committed = meta(&table, COMMITTED, codec::decode_log_id)?;
    let committed = committed.max(previous_membership(transaction, committed)?);
    Ok(Memory {
        vote: meta(&table, VOTE, codec::decode_vote)?,
        committed,
        committed_written: committed,
        committed_synced: committed,
        purged,
        last: last.max(purged),
        flushed: last.map(|last| last.index),
        ..Memory::default()
    })
}

/// The second-to-last membership entry, if it is above the stored committed position.
///
/// A membership is accepted only after the previous one is committed, so this entry was committed even if a crash lost
/// that fact. A leader that sends both entries to a follower has to report the first as committed.
fn previous_membership(
    transaction: &redb::ReadTransaction,
    committed: Option<LogId>,
) -> Result<Option<LogId>, redb::Error> {
    let Some(log) = existing_table(transaction, LOG)? else { return Ok(None) };
    let first = committed.map_or(0, |committed| committed.index.saturating_add(1));
    let mut memberships = 0;
    for row in log.range(first..)?.rev() {
        let (index, value) = row?;
        let entry = stored_entry(index.value(), value.value())?;
        if matches!(entry.payload, Payload::Membership(_)) {
            memberships += 1;
            if memberships == 2 {
                return Ok(Some(entry.log_id));
            }
        }
    }
    Ok(None)
}

fn size(entry: &Entry) -> usize {
    ENTRY_BYTES + command_len(entry)
}

impl<W: World> fmt::Debug for LogStore<W> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LogStore").finish_non_exhaustive()
    }
}
