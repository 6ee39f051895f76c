//! The archive in an aggregator's state folder. It has the same files as any other.

use core::fmt;
use std::io;
use std::sync::Mutex;

use zipnet_core::archive::Entry;
use zipnet_core::layout::params::RoundParams;
use zipnet_core::signatures::history::History;
use zipnet_core::signatures::signed::SignedRecord;
use zipnet_core::types::id::{LogId, Round};
use zipnet_link::config::descriptor::history_text;
use zipnet_link::connection::download::{Chunk, Range};
use zipnet_link::control::Archive;
use zipnet_link::host::lock;

use crate::layout::{history_name, is_public, parse_history_at};
use crate::{Catalog, Retention, Store, Writer};

/// The oldest files are deleted beyond this size, whatever their age. Any member can fill every record with noise.
const BYTES_MAX: u64 = 4 << 30;

type Open = Box<dyn Fn() -> io::Result<Box<dyn Store>> + Send + Sync>;

/// Give it to an aggregator with [`zipnet_link::control::Controls::archive_in`].
pub struct NodeArchive {
    files: Box<dyn Store>,
    open: Open,
    instance: String,
    params: RoundParams,
    retention: Retention,
    /// `None` before the first write, and after one has failed: the files may then differ from what it remembers.
    writer: Mutex<Option<Writer>>,
}

impl NodeArchive {
    /// `files` is the folder for reading, and `open` opens it for writing. `params` are those of the node.
    #[must_use]
    pub fn new(
        files: Box<dyn Store>,
        open: impl Fn() -> io::Result<Box<dyn Store>> + Send + Sync + 'static,
        (instance, params): (&str, RoundParams),
        retention: Retention,
    ) -> Self {
        let (open, instance) = (Box::new(open), instance.to_owned());
        Self { files, open, instance, params, retention, writer: Mutex::new(None) }
    }

    fn with_writer<T>(&self, work: impl FnOnce(&mut Writer) -> io::Result<T>) -> io::Result<T> {
        let mut kept = lock(&self.writer);
        let open = || Writer::new(Catalog::open((self.open)()?, &self.instance, self.params)?);
        let mut writer = kept.take().map_or_else(open, Ok)?;
        let result = work(&mut writer)?;
        *kept = Some(writer);
        Ok(result)
    }
}

impl Archive for NodeArchive {
    fn last(&self) -> io::Result<Option<(LogId, Round)>> {
        self.with_writer(|writer| {
            writer.prune(self.retention)?;
            Ok(writer.catalog().last_records()?.pop().map(|entry| (entry.log, entry.round)))
        })
    }

    fn add(&self, records: &[SignedRecord]) -> io::Result<()> {
        self.with_writer(|writer| {
            let files = writer.catalog().index();
            for signed in records {
                writer.add(Entry::new(&signed.record, &signed.note()), &self.params)?;
            }
            writer.sync()?;
            writer.prune(self.retention)?;
            // Adding up the sizes takes a system call for each file.
            if writer.catalog().index() == files { Ok(()) } else { writer.shrink_to(BYTES_MAX) }
        })
    }

    fn add_history(&self, history: &History) -> io::Result<()> {
        self.with_writer(|writer| {
            let (store, name) = (&writer.catalog().store, history_name(history.operator));
            let known =
                store.read(&name)?.and_then(|bytes| parse_history_at(&name, &bytes, &self.instance).ok());
            if known.is_none_or(|known| history.supersedes(&known)) {
                store.replace(&name, history_text(history).as_bytes())?;
            }
            Ok(())
        })
    }

    fn read(&self, range: &Range) -> io::Result<Chunk> {
        if !is_public(&range.name) {
            return Ok(Chunk::NotFound);
        }
        // An empty chunk must be the last one.
        let part = self.files.read_at(&range.name, range.offset, range.len.max(1))?;
        Ok(part.map_or(Chunk::NotFound, |(bytes, is_last)| Chunk::Content { bytes: bytes.into(), is_last }))
    }
}

impl fmt::Debug for NodeArchive {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NodeArchive").field("files", &self.files).finish_non_exhaustive()
    }
}
