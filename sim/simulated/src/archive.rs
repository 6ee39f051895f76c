//! The folder of a simulated archive.
//!
//! Faults work on whole records and not on bytes. The size of a record depends on its messages, and a run must not.
//!
//! - `hosting`: the web server in front of it
//! - `inventory`: what it must hold

use core::ops::Range;
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, Mutex};

use zipnet_core::archive::HEADER;
use zipnet_core::types::id::LogId;
use zipnet_core::types::time::Time;
use zipnet_node::world::Disk as _;
use zipnet_reader::Store;
use zipnet_reader::layout::{FileSize, PARTIAL, SEALED, parse_log};
use zipnet_scenarios_format::words::{Corruption, Metric};
use zipnet_sim_engine::site::cast::NodeId;
use zipnet_sim_world::disk::{Crash, SimDisk};
use zipnet_sim_world::random::Random;
use zipnet_sim_world::runtime::now;
use zipnet_sim_world::util::lock;

use self::hosting::WebServer;
use self::inventory::Inventory;
use crate::readers::{Counters, Sizes};

mod hosting;
mod inventory;

/// Outlives the processes of its node. Clones share state.
#[derive(Clone, Debug)]
pub(super) struct Archive(Arc<Mutex<State>>);

#[derive(Debug)]
struct State {
    files: Files,
    sizes: Sizes,
    server: WebServer,
    inventory: Inventory,
    counters: Counters,
    /// Its subfolder `queue`.
    queue: Option<Archive>,
}

type Files = BTreeMap<String, Stored>;

#[derive(Clone, Debug)]
struct Stored {
    bytes: Vec<u8>,
    synced: usize,
    written: Time,
    /// A power failure has left a part of its last entry.
    is_torn: bool,
    is_damaged: bool,
}

impl Stored {
    fn new(bytes: &[u8]) -> Self {
        Self { bytes: bytes.to_vec(), synced: bytes.len(), written: now(), is_torn: false, is_damaged: false }
    }
}

impl Archive {
    /// `random` decides how the web servers of a run forge records.
    pub(super) fn new(sizes: Sizes, counters: Counters, random: &Random, node: NodeId) -> Self {
        let (files, server, inventory) = (Files::new(), WebServer::new(random, node), Inventory::default());
        Self(Arc::new(Mutex::new(State { files, sizes, server, inventory, counters, queue: None })))
    }

    /// A folder that no fault or metric concerns.
    pub(super) fn plain(sizes: Sizes) -> Self {
        Self::new(sizes, Counters::default(), &Random::new(0), 0)
    }

    pub(super) fn queue(&self) -> Self {
        let State { queue, sizes, .. } = &mut *lock(&self.0);
        queue.get_or_insert_with(|| Self::plain(*sizes)).clone()
    }

    /// A copy of its files without this one.
    pub(super) fn without(&self, name: &str) -> Self {
        let state = lock(&self.0);
        let copy = Self::plain(state.sizes);
        lock(&copy.0).files = state.files.clone();
        lock(&copy.0).files.remove(name);
        copy
    }

    /// An operator copies a file into the folder.
    pub(super) fn put(&self, name: &str, bytes: &[u8]) {
        lock(&self.0).files.insert(name.to_owned(), Stored::new(bytes));
    }

    /// The date of a record file.
    pub(super) fn written_at(&self, log: LogId, number: u64) -> Option<Time> {
        let state = lock(&self.0);
        state
            .files
            .iter()
            .find(|(name, _)| place(name) == Some((log, number)))
            .map(|(_, stored)| stored.written)
    }

    pub(super) fn clear(&self) {
        let mut state = lock(&self.0);
        (state.files, state.inventory, state.queue) = Default::default();
    }

    /// Whether a power failure has left a part of an entry.
    pub(super) fn is_torn(&self) -> bool {
        lock(&self.0).files.values().any(|stored| stored.is_torn)
    }

    /// Damages a record with intact ones after it, in the newest file that has several. Returns the name of the file.
    pub(super) fn corrupt(&self, what: Corruption) -> Option<String> {
        let State { files, inventory, server, .. } = &mut *lock(&self.0);
        let is_suitable = |(name, stored): &(&String, &mut Stored)| {
            place(name).is_some()
                && !stored.is_damaged
                && !stored.is_torn
                && entry_ranges(&stored.bytes).count() > 1
        };
        let (name, stored) = files.iter_mut().filter(is_suitable).max_by_key(|(_, stored)| stored.written)?;
        let ranges = Vec::from_iter(entry_ranges(&stored.bytes));
        let ranges = &ranges[ranges.len() / 2 - 1..];
        inventory.damage(name, &Vec::from_iter(ranges.iter().map(|at| &stored.bytes[at.clone()])));
        let entry = &mut stored.bytes[ranges[0].clone()];
        if what == Corruption::Length {
            lengthen(entry);
        } else {
            // DEFLATE has no such type of block.
            entry[size_of::<u32>()] |= 0b110;
        }
        (stored.is_damaged, server.changed) = (true, now());
        Some(name.clone())
    }

    /// Decides what remains of a record that was appended and not synced.
    pub(super) fn crash(&self, crash: Crash) {
        lock(&self.0).queue.iter().for_each(|queue| queue.crash(crash));
        for Stored { bytes, synced, is_torn, .. } in lock(&self.0).files.values_mut() {
            *is_torn |= *synced < bytes.len() && matches!(crash, Crash::Torn | Crash::Prefix);
            match crash {
                Crash::Torn => bytes[*synced..].fill(0),
                Crash::Prefix => bytes.truncate(synced.midpoint(bytes.len())),
                Crash::LoseAll => bytes.truncate(*synced),
                Crash::KeepAll => {}
            }
            *synced = bytes.len();
        }
    }
}

/// The log and the number of a record file.
fn place(name: &str) -> Option<(LogId, u64)> {
    let (log, file) = name.split_once('/')?;
    let (number, _) = file.split_once('.').filter(|(_, extension)| [SEALED, PARTIAL].contains(extension))?;
    Some((parse_log(log)?, number.parse().ok()?))
}

/// Where the entries of a record file are, according to their lengths.
fn entry_ranges(file: &[u8]) -> impl Iterator<Item = Range<usize>> {
    let entry_at = move |start: usize| {
        let length = usize::try_from(u32::from_le_bytes(*file.get(start..)?.first_chunk()?)).ok()?;
        Some(start..start + size_of::<u32>() + length).filter(|at| length > 0 && at.end <= file.len())
    };
    core::iter::successors(entry_at(HEADER.len()), move |last| entry_at(last.end))
}

/// Flips the bit that adds 64 KiB to the length of a small entry. It then seems to be the incomplete end of a small file.
fn lengthen(entry: &mut [u8]) {
    entry[2] ^= 1;
}

/// An archive's folder as one process has it.
#[derive(Debug)]
pub(super) struct Folder {
    pub(super) archive: Archive,
    /// `None` for a command that only reads.
    pub(super) disk: Option<SimDisk>,
}

impl Folder {
    /// Each change is also an operation of the node's disk, so that it fails when that does, or loses power.
    fn change(&self, what: &str, change: impl FnOnce(&mut Files) -> Option<()>) -> io::Result<()> {
        self.disk.as_ref().ok_or(io::ErrorKind::PermissionDenied)?.write("archive", what)?;
        change(&mut lock(&self.archive.0).files).ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    fn count(&self, metric: Metric) {
        lock(&self.archive.0).counters.add(metric);
    }
}

impl Store for Folder {
    fn list(&self, folder: &str) -> io::Result<Vec<String>> {
        let child = |name: &String| {
            Some(name.strip_prefix(folder)?.trim_start_matches('/').split('/').next()?.to_owned())
        };
        Ok(Vec::from_iter(lock(&self.archive.0).files.keys().filter_map(child).collect::<BTreeSet<_>>()))
    }

    fn read(&self, name: &str) -> io::Result<Option<Vec<u8>>> {
        Ok(lock(&self.archive.0).files.get(name).map(|stored| stored.bytes.clone()))
    }

    fn age(&self, name: &str) -> Option<Duration> {
        lock(&self.archive.0).files.get(name).map(|stored| now().since(stored.written))
    }

    fn set_age(&self, name: &str, age: Duration) -> io::Result<()> {
        let written = Time::default().after(now().since(Time::default()).saturating_sub(age));
        self.change("date", |files| files.get_mut(name).map(|stored| stored.written = written))
    }

    fn size(&self, name: &str) -> io::Result<u64> {
        Ok(lock(&self.archive.0).files.get(name).map_or(0, |stored| stored.bytes.len() as u64))
    }

    fn replace(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        self.change("replace", |files| {
            files.insert(name.to_owned(), Stored::new(bytes));
            Some(())
        })?;
        if name.contains(".damaged") {
            self.count(Metric::ArchiveDamagedCopies);
        }
        Ok(())
    }

    fn append(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        self.change("append", |files| {
            let stored = files.get_mut(name)?;
            stored.bytes.extend(bytes);
            stored.written = now();
            Some(())
        })
    }

    fn sync(&self, name: &str) -> io::Result<()> {
        self.change("sync", |files| files.get_mut(name).map(|stored| stored.synced = stored.bytes.len()))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.change("rename", |files| {
            files.remove(from).map(|stored| _ = files.insert(to.to_owned(), stored))
        })?;
        if to.ends_with(SEALED) {
            self.count(Metric::ArchiveFilesSealed);
        }
        Ok(())
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        let mut removed = None;
        self.change("remove", |files| {
            removed = files.remove(name);
            Some(())
        })?;
        if let Some(stored) = removed.filter(|stored| !stored.is_damaged) {
            self.archive.note_deleted(name, &stored.bytes);
            self.count(Metric::ArchiveFilesDeleted);
        }
        Ok(())
    }

    fn file_size(&self) -> FileSize {
        lock(&self.archive.0).sizes.file
    }
}
