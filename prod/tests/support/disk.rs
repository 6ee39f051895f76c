//! The disk of nodes within the test process, which tracks what would survive a power failure.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

use redb::backends::{FileBackend, InMemoryBackend};
use redb::{BackendError, ReadableDatabase, ReadableTable, StorageBackend, TableDefinition};
use zipnet_node::consensus::codec;
use zipnet_node::consensus::types::Vote;
use zipnet_node::world::Disk;
use zipnet_world::disk::Folder;

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// How a disk handles a sync.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Syncs {
    /// Like [`Self::Wait`], without a delay.
    Prompt,
    /// A sync returns once what was written is safe.
    Wait,
    /// A sync returns at once, and what was written is safe only [`LIE_SYNCS`] syncs later.
    Lie,
}

/// A lying disk lags by syncs and not by time, so that it is found out on a machine of any speed.
const LIE_SYNCS: usize = 8;

/// A file as it was written, and as a power failure would leave it.
#[derive(Debug, Default)]
struct Image {
    safe: Vec<u8>,
    /// Written, but not safe yet.
    pending: Vec<Write>,
    /// How many of the pending writes each sync of a lying disk has covered, the oldest first.
    promised: VecDeque<usize>,
    /// How often something became safe.
    syncs: u64,
}

#[derive(Debug)]
enum Write {
    Len(u64),
    Bytes(u64, Vec<u8>),
}

impl Image {
    /// The oldest writes become safe.
    fn settle(&mut self, count: usize) {
        for write in self.pending.drain(..count) {
            let place = |at: u64| usize::try_from(at).expect("files of tests are small");
            match write {
                Write::Len(len) => self.safe.resize(place(len), 0),
                Write::Bytes(at, bytes) => {
                    let (from, to) = (place(at), place(at) + bytes.len());
                    if self.safe.len() < to {
                        self.safe.resize(to, 0);
                    }
                    self.safe[from..to].copy_from_slice(&bytes);
                }
            }
        }
        self.syncs += 1;
    }
}

/// A state folder whose syncs are recorded, and can be slow.
#[derive(Clone)]
pub(crate) struct TestDisk {
    folder: Folder,
    syncs: Syncs,
    images: Arc<Mutex<BTreeMap<String, Image>>>,
    /// What was read of the log, and after how many syncs.
    read: Arc<Mutex<(u64, Kept)>>,
}

/// What the log on a disk holds.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Kept {
    pub(crate) vote: Option<Vote>,
    pub(crate) last: Option<u64>,
    pub(crate) committed: Option<u64>,
}

impl TestDisk {
    pub(crate) fn new(folder: &Path, syncs: Syncs) -> Self {
        let folder = Folder::open(folder).expect("it is a temporary folder");
        Self { folder, syncs, images: Arc::default(), read: Arc::default() }
    }

    /// What the log would hold after a power failure.
    pub(crate) fn kept(&self) -> Kept {
        let mut read = lock(&self.read);
        let (syncs, image) = {
            let images = lock(&self.images);
            let Some(image) = images.get("log.redb") else { return Kept::default() };
            if image.syncs == read.0 {
                return read.1;
            }
            (image.syncs, image.safe.clone())
        };
        *read = (syncs, look(&image));
        read.1
    }
}

/// Reads a log as a node does that starts after a power failure.
fn look(image: &[u8]) -> Kept {
    const LOG: TableDefinition<'_, u64, &[u8]> = TableDefinition::new("log");
    const META: TableDefinition<'_, &str, &[u8]> = TableDefinition::new("meta");
    let memory = InMemoryBackend::new();
    memory.set_len(image.len().try_into().expect("it fits")).expect("memory does not fail");
    memory.write(0, image).expect("memory does not fail");
    let database = redb::Builder::new().create_with_backend(memory).expect("a power failure damages nothing");
    let reading = database.begin_read().expect("it can be read");
    let meta = reading.open_table(META).ok();
    let meta = |name| meta.as_ref().and_then(|meta| meta.get(name).expect("it can be read"));
    let vote = meta("vote").map(|it| codec::decode_vote(it.value()).expect("it was written by a node"));
    let committed =
        meta("committed").map(|it| codec::decode_log_id(it.value()).expect("it was written by a node").index);
    let last = reading.open_table(LOG).ok().and_then(|log| {
        let last = log.last().expect("it can be read")?;
        Some(last.0.value())
    });
    Kept { vote, last, committed }
}

impl Disk for TestDisk {
    type Backend = TestFile;

    fn open(&self, name: &str) -> io::Result<TestFile> {
        let file = self.folder.open(name)?;
        let safe = std::fs::read(self.folder.path().join(name))?;
        lock(&self.images).insert(name.to_owned(), Image { safe, syncs: 1, ..Image::default() });
        Ok(TestFile { file, name: name.to_owned(), syncs: self.syncs, images: Arc::clone(&self.images) })
    }

    fn exists(&self, name: &str) -> io::Result<bool> {
        self.folder.exists(name)
    }

    fn set_aside(&self, names: &[&str]) -> io::Result<()> {
        self.folder.set_aside(names)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.folder.rename(from, to)
    }

    fn read(&self, name: &str) -> io::Result<Option<String>> {
        self.folder.read(name)
    }

    fn write(&self, name: &str, text: &str) -> io::Result<()> {
        self.folder.write(name, text)
    }
}

#[derive(Debug)]
pub(crate) struct TestFile {
    file: FileBackend,
    name: String,
    syncs: Syncs,
    images: Arc<Mutex<BTreeMap<String, Image>>>,
}

impl TestFile {
    fn image<T>(&self, act: impl FnOnce(&mut Image) -> T) -> T {
        act(lock(&self.images).get_mut(&self.name).expect("it was opened"))
    }
}

impl StorageBackend for TestFile {
    fn len(&self) -> Result<u64, BackendError> {
        self.file.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        self.file.read(offset, out)
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        self.image(|image| image.pending.push(Write::Len(len)));
        self.file.set_len(len)
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        self.image(|image| image.pending.push(Write::Bytes(offset, data.to_vec())));
        self.file.write(offset, data)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        let count = self.image(|image| image.pending.len());
        // Between 4 and 20 ms, never the same twice in a row.
        let delay = Duration::from_millis(4 + self.image(|image| image.syncs * 7 % 17));
        match self.syncs {
            Syncs::Prompt | Syncs::Wait => {
                if self.syncs == Syncs::Wait {
                    thread::sleep(delay);
                }
                self.file.sync_data()?;
                self.image(|image| image.settle(count));
            }
            Syncs::Lie => self.image(|image| {
                let covered: usize = image.promised.iter().sum();
                image.promised.push_back(image.pending.len() - covered);
                if image.promised.len() > LIE_SYNCS
                    && let Some(oldest) = image.promised.pop_front()
                {
                    image.settle(oldest);
                }
            }),
        }
        Ok(())
    }

    fn close(&self) -> Result<(), BackendError> {
        self.file.close()
    }
}
