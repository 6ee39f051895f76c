//! Access to the redb files that hold the log and the snapshot. Opening a file checks its kind, format and owner.
//! Transactions run on blocking threads, and the first failure makes all later ones fail.

use std::fmt;
use std::future::pending;
use std::io;
use std::sync::{Arc, Mutex, OnceLock};

use openraft_rt::AsyncRuntime;
use redb::{
    Durability, ReadTransaction, ReadableDatabase, ReadableTable, TableDefinition, TableHandle,
    WriteTransaction,
};
use zipnet_core::types::id::RaftId;
use zipnet_link::committee::consensus::{FORMAT, Fault, Malformed};

use super::codec;
use super::types::Entry;
use super::{Event, OnEvent, OpenError};
use crate::integrity;
use crate::world::{Disk, World};
use zipnet_link::host::lock;

/// The table of single values, by name.
pub(super) const META: TableDefinition<'_, &str, &[u8]> = TableDefinition::new("meta");
/// The key of the format version and the kind of file.
const KIND: &str = "kind";
/// The key of the Raft id that owns the file.
const OWNER: &str = "owner";
/// The size of redb's page cache. It can be small, because the log store keeps the newest entries in memory.
const CACHE_BYTES: usize = 1 << 20;

/// An open database file. Clones share the file.
#[derive(Clone)]
pub(super) struct Database<W> {
    world: W,
    name: &'static str,
    /// `None` once closed. The lock is never held across an await.
    file: Arc<Mutex<Option<redb::Database>>>,
    /// The first failure. Later operations are refused, because they may depend on a write that was lost.
    failure: Arc<Mutex<Option<String>>>,
    /// redb's first error. Its later errors only refer to an earlier failure, and may be reported before it.
    cause: Arc<OnceLock<(Fault, String)>>,
    on_event: OnEvent,
}

impl<W: World> Database<W> {
    /// Opens or creates the file, checks that it belongs to `owner`, and runs `load` on it. All files of a node share
    /// `failure`.
    pub(super) async fn open<T: Send + 'static>(
        world: &W,
        name: &'static str,
        owner: RaftId,
        failure: Arc<Mutex<Option<String>>>,
        on_event: OnEvent,
        load: fn(&ReadTransaction) -> Result<T, redb::Error>,
    ) -> Result<(Self, T), OpenError> {
        let disk = world.disk().clone();
        let opening = Name(name);
        let (file, loaded) = unfrozen(world, move || {
            let name = opening.get();
            let file = open_file(&disk, name, CACHE_BYTES)?;
            check(&file, name, owner)?;
            let loaded = file
                .begin_read()
                .map_err(redb::Error::from)
                .and_then(|transaction| load(&transaction))
                .map_err(|error| OpenError::from_redb(name, error))?;
            Ok((file, loaded))
        })
        .await
        .unwrap_or_else(|error| Err(OpenError::Disk { file: name, error }))?;
        let file = Arc::new(Mutex::new(Some(file)));
        Ok((Self { world: world.clone(), name, file, failure, cause: Arc::default(), on_event }, loaded))
    }

    /// Runs one write transaction. If `durable`, it is synced to disk before this returns.
    pub(super) async fn write<T: Send + 'static>(
        &self,
        durable: bool,
        work: impl FnOnce(&WriteTransaction) -> Result<T, redb::Error> + Send + 'static,
    ) -> io::Result<T> {
        self.run(move |file| {
            let mut transaction = integrity::begin_write(file)?;
            transaction.set_durability(if durable { Durability::Immediate } else { Durability::None })?;
            let value = work(&transaction)?;
            transaction.commit()?;
            Ok(value)
        })
        .await
    }

    /// Runs one read transaction.
    pub(super) async fn read<T: Send + 'static>(
        &self,
        work: impl FnOnce(&ReadTransaction) -> Result<T, redb::Error> + Send + 'static,
    ) -> io::Result<T> {
        self.run(move |file| work(&file.begin_read()?)).await
    }

    /// Closes the file; every later operation fails.
    pub(super) async fn close(&self) {
        let file = Arc::clone(&self.file);
        // Errors can be ignored, because everything that must be durable has already been synced.
        drop(unfrozen(&self.world, move || drop(lock(&file).take())).await);
    }

    async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce(&redb::Database) -> Result<T, redb::Error> + Send + 'static,
    ) -> io::Result<T> {
        let (file, failure, used) = (Arc::clone(&self.file), Arc::clone(&self.failure), Name(self.name));
        let cause = Arc::clone(&self.cause);
        let result = unfrozen(&self.world, move || {
            let name = used.get();
            let refused = |reason: String| (Fault::Disk, io::Error::other(reason));
            if let Some(reason) = lock(&failure).as_ref() {
                return Err(refused(format!("use {name} after a failure: {reason}")));
            }
            match lock(&file).as_ref() {
                None => Err(refused(format!("use {name}: it is closed"))),
                Some(file) => work(file).map_err(|error| {
                    let (fault, reason) =
                        cause.get_or_init(|| (integrity::fault_of(&error), format!("use {name}: {error}")));
                    (*fault, io::Error::other(reason.clone()))
                }),
            }
        })
        .await
        .unwrap_or_else(|error| Err((Fault::Core, error)));
        result.map_err(|(fault, error)| {
            self.fail(fault, &error);
            error
        })
    }

    /// Records and reports a failure, unless one is already recorded or the file has been closed.
    pub(super) fn fail(&self, fault: Fault, error: &io::Error) {
        if lock(&self.file).is_none() {
            return;
        }
        let reason = {
            let mut failure = lock(&self.failure);
            if failure.is_some() {
                return;
            }
            failure.insert(error.to_string()).clone()
        };
        (self.on_event)(Event::Failed { fault, reason });
    }
}

/// Carries a file name into a closure. A closure that captures the reference directly is not accepted as `'static` once
/// the compiler has erased the lifetimes of the enclosing future (rust-lang/rust#110338).
#[derive(Clone, Copy)]
struct Name(&'static str);

impl Name {
    fn get(self) -> &'static str {
        self.0
    }
}

/// Opens or creates a database file and verifies its checksums.
pub(super) fn open_file(
    disk: &impl Disk,
    name: &'static str,
    cache_bytes: usize,
) -> Result<redb::Database, OpenError> {
    let backend = disk.open_counted(name).map_err(|error| OpenError::Disk { file: name, error })?;
    integrity::open(backend, cache_bytes).map_err(|error| OpenError::from_redb(name, error))
}

/// Rejects a file of another kind, format or owner. Writes these three into an empty file.
pub(super) fn check(file: &redb::Database, name: &'static str, owner: RaftId) -> Result<(), OpenError> {
    let failed = |error| OpenError::from_redb(name, error);
    if !is_kind(file, name)? {
        let mark = || {
            let transaction = integrity::begin_write(file)?;
            {
                let mut meta = transaction.open_table(META)?;
                meta.insert(KIND, kind(name).as_slice())?;
                meta.insert(OWNER, codec::encode_node(&owner).as_slice())?;
            }
            transaction.commit()?;
            Ok(())
        };
        return mark().map_err(failed);
    }
    let found = value(file, OWNER).map_err(failed)?.unwrap_or_default();
    match codec::decode_node(&found) {
        Ok(found) if found == owner => Ok(()),
        Ok(found) => {
            let found = format!("the state of node {found}, this is {owner}");
            Err(OpenError::Foreign { file: name, found })
        }
        Err(reason) => Err(OpenError::Corrupt { file: name, reason: reason.to_string() }),
    }
}

/// Whether the file has the expected kind and format, regardless of its owner. An empty file yields `false`, and any
/// other mismatch is an error.
pub(super) fn is_kind(file: &redb::Database, name: &'static str) -> Result<bool, OpenError> {
    let failed = |error| OpenError::from_redb(name, error);
    let foreign = |found: String| OpenError::Foreign { file: name, found };
    let tables: Vec<String> = (|| {
        let tables = file.begin_read()?.list_tables()?.map(|table| table.name().to_owned()).collect();
        Ok(tables)
    })()
    .map_err(failed)?;
    if tables.is_empty() {
        return Ok(false);
    }
    if !tables.iter().any(|table| table == META.name()) {
        return Err(foreign("other tables".to_owned()));
    }
    match value(file, KIND).map_err(failed)? {
        Some(found) if found == kind(name) => Ok(true),
        Some(found) if found.get(1..) == Some(name.as_bytes()) => {
            Err(foreign(format!("format {}, only {FORMAT} is known", found[0])))
        }
        Some(_) | None => Err(foreign("another kind of file".to_owned())),
    }
}

/// The value stored under [`KIND`].
fn kind(name: &str) -> Vec<u8> {
    [&[FORMAT], name.as_bytes()].concat()
}

/// Reads the raw bytes of a value in [`META`].
fn value(file: &redb::Database, key: &str) -> Result<Option<Vec<u8>>, redb::Error> {
    let transaction = file.begin_read()?;
    let meta = transaction.open_table(META)?;
    Ok(meta.get(key)?.map(|value| value.value().to_vec()))
}

/// Reads and decodes a value in [`META`].
pub(super) fn meta<T>(
    meta: &impl ReadableTable<&'static str, &'static [u8]>,
    key: &str,
    decode: impl FnOnce(&[u8]) -> Result<T, Malformed>,
) -> Result<Option<T>, redb::Error> {
    meta.get(key)?.map(|value| decode(value.value()).map_err(|reason| corrupted(key, reason))).transpose()
}

/// Decodes a row of the log table.
pub(super) fn stored_entry(index: u64, bytes: &[u8]) -> Result<Entry, redb::Error> {
    codec::decode_entry(bytes).map_err(|reason| corrupted(format_args!("entry {index}"), reason))
}

/// The error for a stored value that cannot be decoded.
fn corrupted(what: impl fmt::Display, reason: Malformed) -> redb::Error {
    redb::Error::Corrupted(format!("{what}: failed to {reason}"))
}

/// Runs disk work on a blocking thread. Never returns if the disk is frozen, because a node that has lost power must
/// observe neither a success nor an error.
async fn unfrozen<W: World, T: Send + 'static>(
    world: &W,
    work: impl FnOnce() -> T + Send + 'static,
) -> io::Result<T> {
    let result = W::Runtime::spawn_blocking(work).await;
    if world.disk().is_frozen() {
        pending::<()>().await;
    }
    result
}
