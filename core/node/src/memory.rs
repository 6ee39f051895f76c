//! An in-memory state folder with injectable faults. The integration tests and the benchmark include this file as well.
#![expect(dead_code, reason = "each target uses only some of the faults")]

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex};

use redb::BackendError;
use zipnet_link::host::lock;

use crate::world::Disk;

/// Clones share the same files.
#[derive(Clone, Debug, Default)]
pub(crate) struct Folder(Arc<Mutex<Inner>>);

#[derive(Debug, Default)]
struct Inner {
    files: BTreeMap<String, Content>,
    /// See [`Folder::fail_after`].
    changes_left: Option<usize>,
    crashes: u64,
    syncs: u64,
    is_broken: bool,
    is_frozen: bool,
}

#[derive(Clone, Debug, Default)]
struct Content {
    current: Vec<u8>,
    synced: Vec<u8>,
}

impl Folder {
    /// An independent folder with the same files and no faults.
    pub(crate) fn copy(&self) -> Self {
        Self(Arc::new(Mutex::new(Inner { files: lock(&self.0).files.clone(), ..Inner::default() })))
    }

    pub(crate) fn names(&self) -> Vec<String> {
        lock(&self.0).files.keys().cloned().collect()
    }

    /// Deletes the files whose names do not match.
    pub(crate) fn retain(&self, keep: impl Fn(&str) -> bool) {
        lock(&self.0).files.retain(|name, _| keep(name));
    }

    pub(crate) fn overwrite(&self, name: &str, bytes: &[u8]) {
        let content = Content { current: bytes.to_vec(), synced: bytes.to_vec() };
        lock(&self.0).files.insert(name.to_owned(), content);
    }

    /// Lets this many more files be replaced, renamed or set aside, and fails the rest. `None` lifts the limit.
    pub(crate) fn fail_after(&self, changes: Option<usize>) {
        lock(&self.0).changes_left = changes;
    }

    /// Discards all unsynced writes and invalidates the open files.
    pub(crate) fn crash(&self) {
        let mut inner = lock(&self.0);
        inner.crashes += 1;
        for content in inner.files.values_mut() {
            content.current.clone_from(&content.synced);
        }
    }

    /// While the disk is broken, every operation on an open file fails.
    pub(crate) fn set_broken(&self, is_broken: bool) {
        lock(&self.0).is_broken = is_broken;
    }

    /// Sets what [`Disk::is_frozen`] returns.
    pub(crate) fn set_frozen(&self, is_frozen: bool) {
        lock(&self.0).is_frozen = is_frozen;
    }

    /// The number of syncs, over all files.
    pub(crate) fn syncs(&self) -> u64 {
        lock(&self.0).syncs
    }

    fn count_change(&self) -> io::Result<()> {
        if let Some(left) = &mut lock(&self.0).changes_left {
            *left = left.checked_sub(1).ok_or_else(|| io::Error::other("the power failed"))?;
        }
        Ok(())
    }
}

impl Disk for Folder {
    type Backend = File;

    fn open(&self, name: &str) -> io::Result<File> {
        let mut inner = lock(&self.0);
        inner.files.entry(name.to_owned()).or_default();
        Ok(File { folder: self.clone(), name: name.to_owned(), crashes: inner.crashes })
    }

    fn exists(&self, name: &str) -> io::Result<bool> {
        Ok(lock(&self.0).files.contains_key(name))
    }

    fn set_aside(&self, names: &[&str]) -> io::Result<()> {
        for name in names {
            if self.exists(name)? {
                self.count_change()?;
                lock(&self.0).files.remove(*name);
            }
        }
        Ok(())
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.count_change()?;
        let files = &mut lock(&self.0).files;
        let content = files.remove(from).ok_or(io::ErrorKind::NotFound)?;
        files.insert(to.to_owned(), content);
        Ok(())
    }

    fn read(&self, name: &str) -> io::Result<Option<String>> {
        let bytes = lock(&self.0).files.get(name).map(|content| content.current.clone());
        bytes.map(|bytes| String::from_utf8(bytes).map_err(io::Error::other)).transpose()
    }

    fn write(&self, name: &str, text: &str) -> io::Result<()> {
        self.count_change()?;
        self.overwrite(name, text.as_bytes());
        Ok(())
    }

    fn is_frozen(&self) -> bool {
        lock(&self.0).is_frozen
    }
}

/// An open database file.
#[derive(Debug)]
pub(crate) struct File {
    folder: Folder,
    name: String,
    /// How often the folder had crashed when this was opened.
    crashes: u64,
}

impl File {
    fn with<T>(&self, work: impl FnOnce(&mut Content) -> T) -> io::Result<T> {
        let mut inner = lock(&self.folder.0);
        if inner.crashes != self.crashes || inner.is_broken {
            return Err(io::Error::other("the disk is gone"));
        }
        Ok(work(inner.files.entry(self.name.clone()).or_default()))
    }
}

impl redb::StorageBackend for File {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.with(|file| file.current.len() as u64)?)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        let start = usize::try_from(offset).map_err(io::Error::other)?;
        Ok(self.with(|file| out.copy_from_slice(&file.current[start..start + out.len()]))?)
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        let len = usize::try_from(len).map_err(io::Error::other)?;
        Ok(self.with(|file| file.current.resize(len, 0))?)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        lock(&self.folder.0).syncs += 1;
        Ok(self.with(|file| file.synced.clone_from(&file.current))?)
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        let start = usize::try_from(offset).map_err(io::Error::other)?;
        Ok(self.with(|file| file.current[start..start + data.len()].copy_from_slice(data))?)
    }
}
