//! A disk that keeps only what was synced.
//!
//! A [`DiskImage`] is the disk of a machine; it survives restarts. [`DiskImage::mount`] gives it to one incarnation of the
//! node as a [`SimDisk`]; an earlier mount is dead from then on. Writes go to a cache that reads see at once. At a power
//! failure, [`Crash`] decides which cached operations had become durable.

use core::time::Duration;
use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};

use redb::BackendError;
use zipnet_node::world::Disk;
use zipnet_reports_format::trace::DISK_IS_SOUND;
use zipnet_scenarios_values::words::{Aspect, Concern, Damage};

use crate::chain::{Kind, NodeIndex, Recorder, Tamper};
use crate::chance::{Chance, Occasion, Stream};
use crate::random::Random;
use crate::util::lock;

mod file;
mod pages;

use file::File;

/// The maximum duration of an operation on a healthy disk.
pub const DISK_DELAY_MAX: Duration = Duration::from_millis(2);

/// What a power failure leaves of the operations that were not synced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Crash {
    /// Each operation independently survives, is lost, or is torn at the granularity of 512-byte sectors.
    Torn,
    /// A prefix of the operations survives, as with a cache that preserves order.
    Prefix,
    /// None survives.
    LoseAll,
    /// All survive, as when the process is killed but the machine keeps running.
    KeepAll,
}

impl Crash {
    /// All of them.
    pub const ALL: [Self; 4] = [Self::Torn, Self::Prefix, Self::LoseAll, Self::KeepAll];

    /// The word in event logs.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Torn => "torn",
            Self::Prefix => "prefix",
            Self::LoseAll => "lose-all",
            Self::KeepAll => "keep-all",
        }
    }
}

/// A failure mode of a disk that has power.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trouble {
    /// The disk is full: files cannot grow, be created or be replaced.
    Full,
    /// Reads succeed, but writes and syncs fail.
    Failing,
    /// Reads fail as well.
    Dead,
}

/// What a disk did since it was made.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskCounts {
    /// Writes and changes of length.
    pub writes: u64,
    /// Bytes written.
    pub bytes: u64,
    /// Syncs that succeeded.
    pub syncs: u64,
    /// Power failures, [`Crash::KeepAll`] included.
    pub crashes: u64,
    /// Operations that were not synced and did not survive a power failure whole.
    pub lost: u64,
}

/// The disk of a machine. Clones are the same disk.
#[derive(Clone, Debug)]
pub struct DiskImage(Arc<Mutex<State>>);

impl DiskImage {
    /// An empty disk of the machine with this name.
    #[must_use]
    pub fn new(node: NodeIndex, name: &str, recorder: Recorder, chance: &Chance) -> Self {
        Self(Arc::new(Mutex::new(State {
            node,
            recorder,
            delays: chance.stream(Concern::Disk, name),
            failures: chance.stream(Concern::Power, name),
            files: BTreeMap::new(),
            generation: 0,
            off: false,
            fails_at: None,
            lies: false,
            is_spoilt: false,
            trouble: None,
            delay_max: DISK_DELAY_MAX,
            history: None,
            counts: DiskCounts::default(),
        })))
    }

    /// Gives the disk to a new incarnation of the node. Handles of earlier ones fail from then on.
    #[must_use]
    pub fn mount(&self) -> SimDisk {
        let mut state = self.state();
        state.generation += 1;
        state.files.values_mut().for_each(|file| file.opened = false);
        let generation = state.generation;
        drop(state);
        SimDisk { platter: self.clone(), generation }
    }

    /// Switches the power off: every operation fails until [`DiskImage::crash`].
    pub fn power_off(&self) {
        self.state().off = true;
    }

    /// Whether the power is off, through either [`DiskImage::power_off`] or [`DiskImage::arm`].
    #[must_use]
    pub(crate) fn is_off(&self) -> bool {
        self.state().off
    }

    /// The power will fail at the n-th write, change of length or sync from this moment (1 is the next one), which
    /// does not complete.
    ///
    /// # Panics
    /// If `operations` is 0.
    pub fn arm(&self, operations: u64) {
        assert!(operations > 0, "the power cannot fail at an operation that has passed");
        let mut state = self.state();
        state.fails_at = Some(state.counts.writes + state.counts.syncs + operations);
    }

    /// Cancels [`DiskImage::arm`], unless the power has already failed.
    pub fn disarm(&self) {
        self.state().fails_at = None;
    }

    /// Decides what survived and switches the power on. Old handles stay dead; [`DiskImage::mount`] makes a new one.
    pub fn crash(&self, crash: Crash) {
        self.state().crash(crash);
    }

    /// Sets whether the disk acknowledges syncs without persisting anything (a drive that ignores cache flushes).
    pub fn lie_about_syncs(&self, lies: bool) {
        let mut state = self.state();
        state.lies = lies;
        state.is_spoilt |= lies;
    }

    /// Sets or clears the disk's failure mode.
    pub fn set_trouble(&self, trouble: Option<Trouble>) {
        let mut state = self.state();
        state.trouble = trouble;
        let text = match trouble {
            None => DISK_IS_SOUND,
            Some(Trouble::Full) => "the disk is full",
            Some(Trouble::Failing) => "the disk fails",
            Some(Trouble::Dead) => "the disk is dead",
        };
        state.recorder.note(crate::runtime::now(), state.node, Kind::Fault, text);
    }

    /// Whether it has no free space.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.state().trouble == Some(Trouble::Full)
    }

    /// Corrupts this many of the database pages that were ever written.
    pub fn damage(&self, how: Damage, pages: u64) {
        let mut state = self.state();
        state.is_spoilt = true;
        let mut random = state.pattern();
        let databases = state.files.iter().filter(|(name, _)| name.ends_with(".redb"));
        let written: Vec<_> =
            databases.flat_map(|(name, file)| file.written().map(|page| (name.clone(), page))).collect();
        for _ in 0..pages {
            let Some((name, page)) = random.pick(&written) else { return };
            state.files.get_mut(name).expect("it was just listed").damage(*page, how, &mut random);
            state.note(Kind::Fault, &format!("page {page} of {name} is damaged: {how}"));
        }
    }

    /// Destroys all files: the machine has a new disk.
    pub fn replace(&self) {
        let mut state = self.state();
        state.files.clear();
        state.generation += 1;
        state.trouble = None;
        (state.lies, state.is_spoilt) = (false, false);
        let text = "the disk was replaced by an empty one";
        state.recorder.note(crate::runtime::now(), state.node, Kind::DiskCrash, text);
    }

    /// From now on every byte written is kept for [`DiskImage::held`], whatever happens to the files.
    pub fn keep_history(&self) {
        self.state().history.get_or_insert_default();
    }

    /// Whether these bytes were ever written in one piece since [`DiskImage::keep_history`].
    #[must_use]
    pub fn held(&self, wanted: &[u8]) -> bool {
        let state = self.state();
        let history = state.history.as_deref().unwrap_or_default();
        !wanted.is_empty() && memchr::memmem::find(history, wanted).is_some()
    }

    /// Sets the maximum duration of blocking work; [`DISK_DELAY_MAX`] by default.
    pub fn set_delay_max(&self, delay_max: Duration) {
        self.state().delay_max = delay_max;
    }

    /// Draws how long a piece of blocking work takes.
    #[must_use]
    pub fn delay(&self) -> Duration {
        let state = self.state();
        state.delay_max * u32::try_from(state.delays.decide(Occasion::takes)).unwrap_or(1_000) / 1_000
    }

    /// Whether it is slower than a healthy one.
    #[must_use]
    pub fn is_slow(&self) -> bool {
        self.state().delay_max > DISK_DELAY_MAX
    }

    /// A copy of the part of a database that survives any power failure. `None` if the disk ignored syncs or was damaged.
    #[must_use]
    pub fn remains(&self, name: &str) -> Option<redb::Database> {
        let state = self.state();
        state.files.get(name).filter(|_| !state.is_spoilt)?.remains()
    }

    /// The content of a small file. `None` also if the disk ignored syncs or was damaged.
    #[must_use]
    pub fn text(&self, name: &str) -> Option<String> {
        let state = self.state();
        state.files.get(name).filter(|_| !state.is_spoilt)?.text().ok()
    }

    /// What the disk did so far.
    #[must_use]
    pub fn counts(&self) -> DiskCounts {
        self.state().counts
    }

    /// The names of all files, also of those set aside.
    #[must_use]
    pub fn names(&self) -> Vec<String> {
        self.state().files.keys().cloned().collect()
    }

    /// Bytes that the files occupy.
    #[must_use]
    pub fn kept_bytes(&self) -> u64 {
        self.state().files.values().map(File::kept_bytes).sum()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.0)
    }
}

/// The state folder of one incarnation of a node.
#[derive(Clone, Debug)]
pub struct SimDisk {
    platter: DiskImage,
    generation: u64,
}

impl SimDisk {
    fn act<T>(&self, act: impl FnOnce(&mut State) -> io::Result<T>) -> io::Result<T> {
        let mut state = self.platter.state();
        if state.off || state.generation != self.generation {
            return Err(power_failure());
        }
        if state.trouble == Some(Trouble::Dead) {
            state.room(false)?;
        }
        act(&mut state)
    }
}

impl Disk for SimDisk {
    type Backend = SimBackend;

    /// A missing file is created atomically and durably as an empty database, as by write, sync and rename.
    fn open(&self, name: &str) -> io::Result<SimBackend> {
        let exists = self.exists(name)?;
        let image = (!exists).then(file::empty_database);
        self.act(|state| {
            if let Some(image) = image {
                state.room(true)?;
                state.note(Kind::DiskWrite, &format!("create {name}"));
                state.files.insert(name.to_owned(), image);
            }
            let file = state.files.get_mut(name).ok_or(io::ErrorKind::NotFound)?;
            if file.opened {
                return Err(io::Error::new(io::ErrorKind::WouldBlock, "the file is open already"));
            }
            file.opened = true;
            Ok(SimBackend { disk: self.clone(), name: name.to_owned() })
        })
    }

    fn exists(&self, name: &str) -> io::Result<bool> {
        self.act(|state| Ok(state.files.contains_key(name)))
    }

    /// The power may fail before each of the files.
    fn set_aside(&self, names: &[&str]) -> io::Result<()> {
        self.act(|state| {
            let number = state.files.keys().filter(|name| name.starts_with("aside-")).count();
            for name in names {
                if !state.files.contains_key(*name) {
                    continue;
                }
                state.room(false)?;
                state.counts.writes += 1;
                state.power()?;
                if let Some(file) = state.files.remove(*name) {
                    state.files.insert(format!("aside-{number}/{name}"), file);
                }
                state.note(Kind::DiskWrite, &format!("set aside {name}"));
            }
            Ok(())
        })
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.act(|state| {
            state.room(false)?;
            state.counts.writes += 1;
            state.power()?;
            let file = state.files.remove(from).ok_or(io::ErrorKind::NotFound)?;
            state.files.insert(to.to_owned(), file);
            state.note(Kind::DiskWrite, &format!("rename {from}"));
            Ok(())
        })
    }

    fn read(&self, name: &str) -> io::Result<Option<String>> {
        self.act(|state| state.files.get(name).map(File::text).transpose())
    }

    /// Replaces the file atomically, as write, sync and rename do: a power failure leaves either the old or the new
    /// text.
    fn write(&self, name: &str, text: &str) -> io::Result<()> {
        self.act(|state| {
            state.room(true)?;
            state.counts.writes += 1;
            state.counts.bytes += u64::try_from(text.len()).expect("lengths fit 64 bits");
            state.record(Kind::DiskWrite, name, b"replace", [&[], text.as_bytes()], || {
                format!("{name} replace {}", text.len())
            });
            if let Some(history) = &mut state.history {
                history.extend_from_slice(text.as_bytes());
            }
            state.power()?;
            state.files.insert(name.to_owned(), File::whole(text.as_bytes()));
            Ok(())
        })
    }

    fn is_frozen(&self) -> bool {
        let state = self.platter.state();
        state.off || state.generation != self.generation
    }
}

/// An open file.
#[derive(Debug)]
pub struct SimBackend {
    disk: SimDisk,
    name: String,
}

impl SimBackend {
    fn act<T>(&self, act: impl FnOnce(&mut State, &mut File) -> io::Result<T>) -> io::Result<T> {
        self.disk.act(|state| {
            // The files are moved out during the operation, so that the file and the disk can be borrowed at once.
            let mut files = core::mem::take(&mut state.files);
            let file = files.get_mut(&self.name).ok_or_else(|| io::ErrorKind::NotFound.into());
            let result = file.and_then(|file| act(state, file));
            state.files = files;
            result
        })
    }
}

impl redb::StorageBackend for SimBackend {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.disk.act(|state| Ok(state.file(&self.name)?.len()))?)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        Ok(self.disk.act(|state| state.file(&self.name)?.read(offset, out))?)
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        self.act(|state, file| {
            state.room(len > file.len())?;
            state.counts.writes += 1;
            state.record(Kind::DiskWrite, &self.name, b"length", [&len.to_le_bytes(), &[]], || {
                format!("{} length {len}", self.name)
            });
            state.power()?;
            file.set_len(len);
            Ok(())
        })
        .map_err(BackendError::Io)
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        self.act(|state, file| {
            let len = u64::try_from(data.len()).expect("lengths fit 64 bits");
            state.room(offset.saturating_add(len) > file.len())?;
            state.counts.writes += 1;
            state.counts.bytes += len;
            let place = [offset.to_le_bytes(), len.to_le_bytes()];
            let body = [place.as_flattened(), without_padding(data)];
            state.record(Kind::DiskWrite, &self.name, b"write", body, || {
                format!("{} write {offset}+{}", self.name, data.len())
            });
            if let Some(history) = &mut state.history {
                history.extend_from_slice(data);
            }
            // The crash decides whether a write interrupted by the power failure took effect.
            file.write(offset, data);
            state.power()
        })
        .map_err(BackendError::Io)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        self.act(|state, file| {
            state.room(false)?;
            state.sync(&self.name, file)?;
            if state.recorder.tamper() == Some(Tamper::ExtraSync { sync: state.counts.syncs - 1 }) {
                state.sync(&self.name, file)?;
            }
            Ok(())
        })
        .map_err(BackendError::Io)
    }

    fn close(&self) -> Result<(), BackendError> {
        self.act(|_, file| {
            file.opened = false;
            Ok(())
        })
        .map_err(BackendError::Io)
    }
}

impl Drop for SimBackend {
    fn drop(&mut self) {
        // Fails if the power is off or the file was set aside; in both cases no handle holds it anyway.
        let closed = redb::StorageBackend::close(self);
        drop(closed);
    }
}

#[derive(Debug)]
struct State {
    node: NodeIndex,
    recorder: Recorder,
    delays: Stream,
    failures: Stream,
    files: BTreeMap<String, File>,
    /// Rises with every mount; handles of other generations are dead.
    generation: u64,
    off: bool,
    /// The count of operations at which the power fails.
    fails_at: Option<u64>,
    lies: bool,
    /// It has ignored syncs, or was damaged.
    is_spoilt: bool,
    trouble: Option<Trouble>,
    delay_max: Duration,
    /// The concatenation of all writes, if the history is kept for searching.
    history: Option<Vec<u8>>,
    counts: DiskCounts,
}

impl State {
    fn file(&self, name: &str) -> io::Result<&File> {
        self.files.get(name).ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    fn sync(&mut self, name: &str, file: &mut File) -> io::Result<()> {
        // The operation counts for `arm` even if it is the one that fails.
        self.counts.syncs += 1;
        let failed = self.power();
        let word: &[u8] = if failed.is_ok() { b"sync" } else { b"sync failed" };
        self.record(Kind::DiskSync, name, word, [&[], &[]], || {
            format!("{name} {}", if failed.is_ok() { "sync" } else { "sync failed" })
        });
        failed?;
        if !self.lies {
            file.sync();
        }
        Ok(())
    }

    /// Fails if the disk rejects the write. `grows` says whether the write needs more space.
    fn room(&self, grows: bool) -> io::Result<()> {
        match self.trouble {
            Some(Trouble::Full) if grows => Err(io::ErrorKind::StorageFull.into()),
            Some(Trouble::Failing | Trouble::Dead) => Err(io::Error::other("the disk has failed")),
            Some(Trouble::Full) | None => Ok(()),
        }
    }

    /// Fails once the operation that [`DiskImage::arm`] chose is reached.
    fn power(&mut self) -> io::Result<()> {
        if self.fails_at.is_some_and(|at| self.counts.writes + self.counts.syncs >= at) {
            self.off = true;
            self.fails_at = None;
            self.note(Kind::DiskCrash, "the power failed at an operation");
            return Err(power_failure());
        }
        Ok(())
    }

    /// The generator that decides which parts of the files a failure hits.
    fn pattern(&self) -> Random {
        let draw = |random: &mut Random| random.range(0, Aspect::Remains.max_value());
        Random::new(self.failures.decide(|failure| failure.count(Aspect::Remains, draw)))
    }

    fn crash(&mut self, crash: Crash) {
        let mut remains = self.pattern();
        for file in self.files.values_mut() {
            self.counts.lost += file.crash(crash, &mut remains);
        }
        self.off = false;
        self.fails_at = None;
        self.generation += 1;
        self.counts.crashes += 1;
        self.note(Kind::DiskCrash, crash.name());
    }

    fn record(
        &self,
        kind: Kind,
        name: &str,
        word: &[u8],
        [place, data]: [&[u8]; 2],
        detail: impl FnOnce() -> String,
    ) {
        // Name and word are separated by a byte that no name holds.
        let parts = [name.as_bytes(), b"\0", word, b"\0", place, data];
        self.recorder.record(crate::runtime::now(), self.node, kind, &parts, detail);
    }

    fn note(&self, kind: Kind, text: &str) {
        self.recorder.note(crate::runtime::now(), self.node, kind, text);
    }
}

/// Cuts off the blocks of zeros with which redb fills its pages. The rest and the length identify the data, and are
/// cheaper to hash.
fn without_padding(data: &[u8]) -> &[u8] {
    const BLOCK: usize = 256;
    let (_, blocks) = data.as_rchunks::<BLOCK>();
    let zeros = blocks.iter().rev().take_while(|block| **block == [0; BLOCK]).count();
    &data[..data.len() - zeros * BLOCK]
}

fn power_failure() -> io::Error {
    io::Error::other("simulated power failure")
}
