//! The folder of a simulated archive, and the web server in front of it.
//!
//! Faults work on whole records and not on bytes. The size of a record depends on its messages, and a run must not.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, Mutex};

use zipnet_core::archive::{Entry, File, HEADER, file_of};
use zipnet_core::layout::params::RoundParams;
use zipnet_core::types::id::LogId;
use zipnet_core::types::time::Time;
use zipnet_core::wire::message::Record;
use zipnet_node::world::Disk as _;
use zipnet_properties::remembered::Remembering;
use zipnet_reader::layout::{PARTIAL, SEALED, file_name, parse_log};
use zipnet_reader::{FetchError, Gap, Store};
use zipnet_scenarios_format::words::Hosting;
use zipnet_sim_world::disk::{Crash, SimDisk};
use zipnet_sim_world::runtime::now;
use zipnet_sim_world::util::lock;

/// The time between two requests that a throttled server answers.
const THROTTLE: Duration = Duration::from_secs(2);

/// Outlives the processes of its node. Clones share state.
#[derive(Clone, Debug, Default)]
pub(super) struct Archive(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    files: BTreeMap<String, Stored>,
    /// `None` means that the web server works correctly.
    hosting: Option<Hosting>,
    /// Whether its web server has ever denied or altered records.
    has_lied: bool,
    /// The files that a stale web server serves.
    copy: BTreeMap<String, Stored>,
    busy_until: Time,
}

#[derive(Clone, Debug)]
struct Stored {
    bytes: Vec<u8>,
    synced: usize,
    written: Time,
}

impl Archive {
    pub(super) fn serve(&self, hosting: Hosting) {
        let mut state = lock(&self.0);
        state.has_lied |= matches!(hosting, Hosting::Truncated | Hosting::Forged | Hosting::Empty);
        (state.hosting, state.copy) = (Some(hosting), state.files.clone());
    }

    /// A copy of its files without this one.
    pub(super) fn without(&self, name: &str) -> Self {
        let mut files = lock(&self.0).files.clone();
        files.remove(name);
        Self(Arc::new(Mutex::new(State { files, ..State::default() })))
    }

    pub(super) fn clear(&self) {
        lock(&self.0).files.clear();
    }

    /// Decides what remains of a record that was appended and not synced.
    pub(super) fn crash(&self, crash: Crash) {
        for Stored { bytes, synced, .. } in lock(&self.0).files.values_mut() {
            match crash {
                Crash::Torn => bytes[*synced..].fill(0),
                Crash::Prefix => bytes.truncate(synced.midpoint(bytes.len())),
                Crash::LoseAll => bytes.truncate(*synced),
                Crash::KeepAll => {}
            }
            *synced = bytes.len();
        }
    }

    /// The web server's answer.
    pub(super) fn get(&self, name: &str, params: &RoundParams) -> Result<Vec<u8>, FetchError> {
        let mut state = lock(&self.0);
        let unavailable =
            |cause: &str, retry_after| Err(FetchError::Unavailable { cause: cause.to_owned(), retry_after });
        let hosting = state.hosting.unwrap_or(Hosting::Sound);
        match hosting {
            Hosting::Down => return unavailable("connection refused", None),
            Hosting::Throttled if now() < state.busy_until => {
                return unavailable("status 429", Some(THROTTLE));
            }
            _ => state.busy_until = now().after(THROTTLE),
        }
        let files = if hosting == Hosting::Stale { &state.copy } else { &state.files };
        let stored = files.get(name).filter(|_| hosting != Hosting::Empty);
        let bytes = stored.ok_or_else(|| FetchError::NotFound("status 404".to_owned()))?.bytes.clone();
        let Some((log, number)) =
            place(name).filter(|_| matches!(hosting, Hosting::Truncated | Hosting::Forged))
        else {
            return Ok(bytes);
        };
        let mut entries = File::parse(bytes, log, number, params).entries().to_vec();
        if hosting == Hosting::Truncated {
            entries.truncate(entries.len() / 2);
        } else {
            entries = entries.into_iter().filter_map(|entry| forged(entry, params)).collect();
        }
        Ok(Vec::from_iter([HEADER.as_bytes()].into_iter().chain(entries.iter().map(Entry::as_bytes)))
            .concat())
    }

    /// The first record of a gap, if it is fully signed and a reader would get it by waiting.
    pub(super) fn first_of(&self, gap: Gap, params: &RoundParams) -> Option<Record> {
        let (state, number) = (lock(&self.0), file_of(gap.from));
        let stored = [SEALED, PARTIAL].iter().find_map(|it| state.files.get(&file_name(gap.log, number, it)));
        let file = File::parse(stored.filter(|_| !state.has_lied)?.bytes.clone(), gap.log, number, params);
        let first = file.entries().iter().find(|entry| (gap.from..gap.oldest).contains(&entry.round))?;
        Some(Record::clone(&first.open(params, &Remembering).ok().filter(|it| it.confirmed())?.record))
    }
}

/// The log and the number of a record file.
fn place(name: &str) -> Option<(LogId, u64)> {
    let (log, file) = name.split_once('/')?;
    Some((parse_log(log)?, file.split_once('.')?.0.parse().ok()?))
}

fn forged(entry: Entry, params: &RoundParams) -> Option<Entry> {
    let signed = entry.open(params, &Remembering).ok()?;
    let (mut record, mut note) = (Record::clone(&signed.record), signed.note());
    match entry.round.0 % 11 {
        2 | 3 => _ = note.signatures.pop(),
        5 => record.index ^= 1,
        7 => note.signatures.first_mut()?.1 = note.signatures.last()?.1,
        9 => return None,
        _ => return Some(entry),
    }
    Some(Entry::new(&record, &note))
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
    fn change(
        &self,
        what: &str,
        change: impl FnOnce(&mut BTreeMap<String, Stored>) -> Option<()>,
    ) -> io::Result<()> {
        self.disk.as_ref().ok_or(io::ErrorKind::PermissionDenied)?.write("archive", what)?;
        change(&mut lock(&self.archive.0).files).ok_or_else(|| io::ErrorKind::NotFound.into())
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

    fn replace(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        self.change("replace", |files| {
            files.insert(
                name.to_owned(),
                Stored { bytes: bytes.to_vec(), synced: bytes.len(), written: now() },
            );
            Some(())
        })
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
        })
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.change("remove", |files| {
            files.remove(name);
            Some(())
        })
    }
}
