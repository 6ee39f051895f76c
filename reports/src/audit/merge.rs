//! The second pass of an audit: merges the facts of all nodes chronologically, holding one block per node in memory.

use core::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};
use std::io::BufRead;

use zipnet_core::types::id::StoreId;
use zipnet_facts::Fact;
use zipnet_reports_format::audit_log::{Entry, Header, Reader};

use super::clocks::{self, signed};
use super::files::{Files, Summary};
use super::witnesses::Witnesses;

/// An observation for the properties.
pub(super) enum Event {
    Told(Box<Entry>),
    /// This many facts are missing, or an unknown number if it is zero.
    Missing(u64),
    /// The node has another disk.
    Replaced,
    /// The process has ended, with this code if it did so by itself.
    Ended(Option<u8>),
}

/// An event, and where and when it happened.
pub(super) struct Placed<'f> {
    /// The time in microseconds, corrected for the clock's offset.
    pub(super) time: i64,
    /// The number of the node, and that of the process among all.
    pub(super) node: usize,
    pub(super) process: usize,
    pub(super) header: &'f Header,
    pub(super) event: Event,
}

/// Passes every event to `visit`, and returns a description of each gap.
pub(super) fn merge<'f>(
    files: &'f Files<'_>,
    witnesses: &mut Witnesses<'f>,
    mut visit: impl FnMut(Placed<'f>),
) -> Vec<String> {
    let offsets = clocks::offsets(&files.processes);
    let mut streams: Vec<Stream<'f>> = Vec::new();
    for (process, (own, offset)) in files.processes.iter().zip(offsets).enumerate() {
        if streams.last().is_none_or(|stream| stream.files[0].file.header.node != own[0].header.node) {
            streams.push(Stream { node: streams.len(), time: i64::MIN, ..Stream::default() });
        }
        let stream = streams.last_mut().expect("there is one by now");
        stream.files.extend(own.iter().map(|file| Waiting { file, process, offset }));
    }
    // A file is opened only when the merge reaches its first fact.
    let begin = |first: &Waiting<'_>| signed(first.file.between.0).saturating_add(first.offset);
    let mut due: BinaryHeap<_> = streams.iter().map(|it| Reverse((begin(&it.files[0]), it.node))).collect();
    while let Some(Reverse((_, node))) = due.pop() {
        let stream = &mut streams[node];
        if let Some(placed) = stream.ready.pop_front() {
            if let Event::Told(entry) = &placed.event {
                witnesses.told(placed.header, entry);
            }
            visit(placed);
        }
        while stream.ready.is_empty() && stream.read(witnesses) {}
        due.extend(stream.ready.front().map(|next| Reverse((next.time, node))));
    }
    streams.into_iter().flat_map(|stream| stream.missing).collect()
}

#[derive(Clone, Copy)]
struct Waiting<'f> {
    file: &'f Summary<'f>,
    process: usize,
    offset: i64,
}

/// The files of one node.
#[derive(Default)]
struct Stream<'f> {
    node: usize,
    /// The first one is being read.
    files: VecDeque<Waiting<'f>>,
    reader: Option<Reader<Box<dyn BufRead>>>,
    ready: VecDeque<Placed<'f>>,
    /// The time of the last event. It never goes back, although a clock may.
    time: i64,
    store: Option<StoreId>,
    missing: Vec<String>,
    /// How many facts of the current file were read, and the time of the last one.
    read: (usize, u64),
    /// For the current process: the number of its next fact, how many are missing, and its exit code.
    next: Option<u64>,
    lost: u64,
    code: Option<u8>,
}

impl<'f> Stream<'f> {
    /// Reads a block. `false` after the last file.
    fn read(&mut self, witnesses: &mut Witnesses<'f>) -> bool {
        let Some(&now) = self.files.front() else { return false };
        let reader = self.reader.take().or_else(|| now.file.input.open().ok());
        let block = reader.and_then(|mut reader| Some((reader.signed().ok()??, reader)));
        let mut tree = None;
        if let Some((lines, reader)) = block {
            lines.into_iter().filter_map(|line| line.entry).for_each(|entry| self.tell(now, entry));
            witnesses.reached(now.file, reader.tree, self.read);
            // A running node appends to its file, and the first pass has not seen those lines.
            if reader.tree.size < now.file.tree.size {
                self.reader = Some(reader);
                return true;
            }
            tree = Some(reader.tree);
        }
        if tree != Some(now.file.tree) {
            self.missing.push(format!("{} changed while it was read", now.file.input.name()));
        }
        self.read = Default::default();
        self.files.pop_front();
        if self.files.front().is_none_or(|next| next.process != now.process) {
            self.end(now);
        }
        true
    }

    fn tell(&mut self, now: Waiting<'f>, entry: Entry) {
        self.read = (self.read.0 + 1, entry.at);
        self.time = self.time.max(signed(entry.at).saturating_add(now.offset));
        let seq = entry.account.seq;
        let gap = seq.abs_diff(self.next.unwrap_or(0));
        // Older files are deleted after a while, so a process may begin with a gap.
        if self.next.replace(seq.saturating_add(1)).is_some() {
            self.lost = self.lost.saturating_add(gap);
        }
        if gap > 0 {
            self.push(now, Event::Missing(gap));
        }
        self.code = None;
        match entry.account.fact {
            Fact::Opened { store, .. } if self.store.replace(store).is_some_and(|last| last != store) => {
                self.push(now, Event::Replaced);
            }
            Fact::LogYielded { store, .. } => self.store = Some(store),
            Fact::Exiting { code, .. } => self.code = Some(code.number()),
            _ => {}
        }
        self.push(now, Event::Told(Box::new(entry)));
    }

    fn end(&mut self, now: Waiting<'f>) {
        if self.lost > 0 {
            self.missing.push(format!("{} facts of {} are missing", self.lost, now.file.header.name()));
        }
        match self.code {
            Some(code) => self.push(now, Event::Ended(Some(code))),
            // It was killed before it had written its last facts.
            None if !self.files.is_empty() => {
                self.push(now, Event::Missing(0));
                self.push(now, Event::Ended(None));
            }
            None => {}
        }
        (self.next, self.lost, self.code) = Default::default();
    }

    fn push(&mut self, now: Waiting<'f>, event: Event) {
        let (time, node, process, header) = (self.time, self.node, now.process, &now.file.header);
        self.ready.push_back(Placed { time, node, process, header, event });
    }
}
