//! A [`zipnet_reader::Writer`] on a [`Folder`], for logs that all have the same round parameters.
#![expect(clippy::missing_errors_doc, reason = "all errors are those of the methods that these call")]

use std::io;
use std::path::Path;

use zipnet_core::archive::Entry;
use zipnet_core::layout::params::RoundParams;
use zipnet_reader::{Catalog, Retention};

use super::Folder;

/// The only writer of an archive. Its methods block.
#[derive(Debug)]
pub struct Writer(zipnet_reader::Writer, RoundParams);

impl Writer {
    /// Opens or creates an archive.
    pub fn open(folder: &Path, instance: &str, params: RoundParams) -> io::Result<Self> {
        let catalog = Catalog::open(Box::new(Folder::lock(folder)?), instance, params)?;
        Ok(Self(zipnet_reader::Writer::new(catalog)?, params))
    }

    /// The record to resume after: the newest confirmed one.
    pub fn last(&self) -> io::Result<Option<Entry>> {
        Ok(self.0.catalog().last_records()?.pop())
    }

    /// Stores a record, unless the archive has it already. It is durable after [`Self::sync`].
    pub fn add(&mut self, entry: Entry) -> io::Result<()> {
        self.0.add(entry, &self.1)
    }

    /// Makes the added records durable.
    pub fn sync(&self) -> io::Result<()> {
        self.0.sync()
    }

    /// Deletes the oldest files that are beyond the retention.
    pub fn prune(&mut self, retention: Retention) -> io::Result<()> {
        self.0.prune(retention)
    }
}
