//! Opens redb databases so that corruption on disk is detected instead of returned as data.
//!
//! redb keeps a checksum of every page, but verifies them only after a crash. A flipped bit in a log entry would
//! therefore be applied, and replicated to followers. This module verifies the whole database when it is opened, and
//! then compares each page that is read with the checksum from its previous read or write.
//!
//! One bit is not covered: the header bit that selects which of the last two commits is current.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::io;
use std::ops::Bound;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Mutex;

use redb::{
    BackendError, Database, ReadOnlyTable, ReadTransaction, StorageBackend, TableDefinition,
    TransactionError, WriteTransaction,
};
use zipnet_link::committee::consensus::Fault;
use zipnet_link::host::lock;

/// The size of redb's pages.
const PAGE: usize = 4_096;

thread_local! {
    static VERIFYING: Cell<bool> = const { Cell::new(false) };
}

/// Whether a panic in this thread will be reported as a damaged file. A panic hook must let it unwind.
///
/// redb reads a few pages before it can be asked to verify any, and may panic if these are damaged.
#[must_use]
pub fn catches_panics() -> bool {
    VERIFYING.get()
}

/// Opens a database and verifies all of it. `cache_bytes` is what redb may keep in memory.
///
/// # Errors
/// If the disk fails or the file is damaged.
pub fn open(file: impl StorageBackend, cache_bytes: usize) -> Result<Database, redb::Error> {
    let file = Checked { file, sums: Mutex::default() };
    VERIFYING.set(true);
    let opened = catch_unwind(AssertUnwindSafe(|| {
        let mut database = redb::Builder::new().set_cache_size(cache_bytes).create_with_backend(file)?;
        database.check_integrity()?;
        Ok(database)
    }));
    VERIFYING.set(false);
    opened.unwrap_or_else(|_| Err(redb::Error::Corrupted("its first pages are invalid".to_owned())))
}

/// Begins a transaction that commits in two phases. After a commit in one, damage would look like a torn write, and redb
/// would go back to the commit before it.
pub(crate) fn begin_write(database: &Database) -> Result<WriteTransaction, TransactionError> {
    let mut transaction = database.begin_write()?;
    transaction.set_two_phase_commit(true);
    Ok(transaction)
}

/// Opens a table for reading; `None` if it was never created.
pub(crate) fn existing_table<K: redb::Key + 'static, V: redb::Value + 'static>(
    transaction: &ReadTransaction,
    table: TableDefinition<'_, K, V>,
) -> Result<Option<ReadOnlyTable<K, V>>, redb::Error> {
    match transaction.open_table(table) {
        Err(redb::TableError::TableDoesNotExist(_)) => Ok(None),
        table => Ok(Some(table?)),
    }
}

/// A storage backend that checks reads against the checksums of the pages that this process has seen, by offset.
#[derive(Debug)]
struct Checked<B> {
    file: B,
    sums: Mutex<BTreeMap<u64, u32>>,
}

/// The offset and checksum of each page in `bytes`. The header is shorter than a page, and gets none.
fn sums(offset: u64, bytes: &[u8]) -> impl Iterator<Item = (u64, u32)> {
    (offset..).step_by(PAGE).zip(bytes.as_chunks::<PAGE>().0.iter().map(|page| crc32fast::hash(page)))
}

/// Forwards the range-locking methods to the inner backend.
macro_rules! forward {
    ($($name:ident -> $answer:ty),+) => {$(
        fn $name(&self, start: Bound<u64>, end: Bound<u64>) -> Result<$answer, BackendError> {
            self.file.$name(start, end)
        }
    )+};
}

impl<B: StorageBackend> StorageBackend for Checked<B> {
    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        let damaged = |what: String| BackendError::Io(io::Error::new(io::ErrorKind::InvalidData, what));
        self.file.read(offset, out).map_err(|error| match &error {
            BackendError::Io(cause) if cause.kind() == io::ErrorKind::UnexpectedEof => {
                damaged(format!("the file ends before its page at byte {offset}"))
            }
            _ => error,
        })?;
        let mut known = lock(&self.sums);
        match sums(offset, out).find(|(page, sum)| known.entry(*page).or_insert(*sum) != sum) {
            Some((page, _)) => Err(damaged(format!("the page at byte {page} is corrupt"))),
            None => Ok(()),
        }
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        lock(&self.sums).extend(sums(offset, data));
        self.file.write(offset, data)
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        lock(&self.sums).split_off(&len);
        self.file.set_len(len)
    }

    fn len(&self) -> Result<u64, BackendError> {
        self.file.len()
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        self.file.sync_data()
    }

    fn close(&self) -> Result<(), BackendError> {
        self.file.close()
    }

    forward! {
        try_lock_range -> bool, try_lock_shared_range -> bool, query_lock_range -> bool,
        lock_range -> (), lock_shared_range -> (), unlock_range -> ()
    }
}

/// Whether a database error means a failing disk or damaged data.
pub(crate) fn fault_of(error: &redb::Error) -> Fault {
    match error {
        redb::Error::Io(error) if error.kind() != io::ErrorKind::InvalidData => Fault::Disk,
        redb::Error::PreviousIo | redb::Error::DatabaseAlreadyOpen => Fault::Disk,
        _ => Fault::Data,
    }
}

#[cfg(test)]
mod tests {
    use redb::{ReadableDatabase as _, ReadableTable as _};
    use zipnet_link::committee::consensus::Fault;

    use super::*;
    use crate::memory::{File, Folder};
    use crate::world::Disk as _;

    const ROWS: TableDefinition<'_, u8, &[u8]> = TableDefinition::new("rows");

    fn rows() -> Vec<Vec<u8>> {
        (1..=8).map(|row| vec![row; 1_500]).collect()
    }

    fn file(folder: &Folder) -> File {
        folder.open("file").unwrap()
    }

    /// The bytes of a database with these rows.
    fn written() -> Vec<u8> {
        let folder = Folder::default();
        let database = open(file(&folder), 0).unwrap();
        let writing = database.begin_write().unwrap();
        for row in rows() {
            writing.open_table(ROWS).unwrap().insert(row[0], &row[..]).unwrap();
        }
        writing.commit().unwrap();
        drop(database);
        let mut bytes = vec![0; file(&folder).len().unwrap().try_into().unwrap()];
        file(&folder).read(0, &mut bytes).unwrap();
        bytes
    }

    fn read(database: Database) -> Result<Vec<Vec<u8>>, redb::Error> {
        database.begin_read()?.open_table(ROWS)?.iter()?.map(|row| Ok(row?.1.value().to_vec())).collect()
    }

    /// This is why durable transactions pay for a second sync.
    #[test]
    fn only_a_two_phase_commit_tells_damage_from_a_torn_write_after_a_crash() {
        for two_phase in [false, true] {
            let folder = Folder::default();
            let database = open(file(&folder), 1 << 20).unwrap();
            for row in &rows()[..2] {
                let mut writing = database.begin_write().unwrap();
                writing.set_two_phase_commit(two_phase);
                writing.open_table(ROWS).unwrap().insert(row[0], &row[..]).unwrap();
                writing.commit().unwrap();
            }
            let mut bytes = vec![0; file(&folder).len().unwrap().try_into().unwrap()];
            file(&folder).read(0, &mut bytes).unwrap();
            let newest = bytes.windows(1_500).position(|row| row == rows()[1]).unwrap();
            bytes[newest + 700] ^= 1;

            let crashed = Folder::default();
            file(&crashed).set_len(bytes.len().try_into().unwrap()).unwrap();
            file(&crashed).write(0, &bytes).unwrap();
            let found = open(file(&crashed), 0).and_then(read);
            let found = found.map(|rows| rows.len()).map_err(|error| fault_of(&error));
            assert_eq!(found, if two_phase { Err(Fault::Data) } else { Ok(1) });
        }
    }

    #[test]
    fn a_flipped_bit_is_harmless_or_reported_as_damage() {
        let sound = written();
        let used = (0..).zip(&sound).filter(|(_, byte)| **byte != 0);
        let places = used.filter(|(place, _)| place % 4_096 < 160 && place % 3 == 0 || place % 499 == 0);
        for in_use in [false, true] {
            let mut reported = 0;
            for (place, byte) in places.clone() {
                let folder = Folder::default();
                file(&folder).set_len(sound.len().try_into().unwrap()).unwrap();
                file(&folder).write(0, &sound).unwrap();
                let early = in_use.then(|| open(file(&folder), 0));
                file(&folder).write(place, &[byte ^ (1 << (place % 8))]).unwrap();
                match early.unwrap_or_else(|| open(file(&folder), 0)).and_then(read) {
                    Ok(found) => assert!(found == rows(), "byte {place} has changed a row"),
                    Err(error) => {
                        assert_eq!(fault_of(&error), Fault::Data, "byte {place}: {error}");
                        reported += 1;
                    }
                }
            }
            assert!(reported > 50, "{reported}");
        }
    }
}
