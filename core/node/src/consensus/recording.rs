//! Reads the consensus files of a stopped node. Offline tools use the newest snapshot and the committed entries to
//! replay the log. A server that replaces its log uses the last set of voters to found the next one.

use std::collections::BTreeSet;

use bytes::Bytes;
use redb::{ReadOnlyDatabase, ReadTransaction, ReadableDatabase, ReadableTable as _};
use zipnet_core::types::id::RaftId;
use zipnet_link::committee::consensus::Members;

use super::OpenError;
use super::codec;
use super::database::{META, is_kind, meta, open_file, stored_entry};
use super::machine::{FILE as MACHINE_FILE, covered, newest};
use super::storage::{COMMITTED, FILE as LOG_FILE, LOG, VOTE};
use super::types::{Command, Membership, Payload};
use crate::integrity::existing_table;
use crate::world::Disk;

/// A committed entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Recorded {
    /// A command for the state machine.
    Command {
        /// Its log index.
        index: u64,
        /// The bytes that were proposed.
        command: Bytes,
    },
    /// A change of the membership.
    Members(Members),
}

/// The committed state of one node.
#[derive(Clone, Debug, Default)]
pub struct Recording {
    /// The newest snapshot, if there is one.
    pub snapshot: Option<Bytes>,
    /// The committed entries after the snapshot, in order.
    pub entries: Vec<Recorded>,
}

/// Reads the log and the snapshot without changing them. The node must have shut down cleanly.
///
/// # Errors
/// If the files are in use, damaged, or of another format.
pub fn read(log: &ReadOnlyDatabase, machine: &ReadOnlyDatabase) -> Result<Recording, OpenError> {
    let snapshot = snapshot(machine).map_err(|error| OpenError::from_redb(MACHINE_FILE, error))?;
    let (covered, snapshot) = snapshot.map_or((None, None), |(covered, bytes)| (covered, Some(bytes)));
    let entries = entries(log, covered).map_err(|error| OpenError::from_redb(LOG_FILE, error))?;
    Ok(Recording { snapshot, entries })
}

fn snapshot(machine: &ReadOnlyDatabase) -> Result<Option<(Option<u64>, Bytes)>, redb::Error> {
    let newest = newest(&machine.begin_read()?)?;
    Ok(newest.map(|newest| (newest.meta.last_log_id.map(|last| last.index), newest.snapshot)))
}

fn entries(log: &ReadOnlyDatabase, covered: Option<u64>) -> Result<Vec<Recorded>, redb::Error> {
    let transaction = log.begin_read()?;
    let committed = meta(&transaction.open_table(META)?, COMMITTED, codec::decode_log_id)?;
    let Some(committed) = committed else { return Ok(Vec::new()) };
    let Some(table) = existing_table(&transaction, LOG)? else { return Ok(Vec::new()) };
    let first = covered.map_or(0, |covered| covered.saturating_add(1));
    let mut entries = Vec::new();
    let mut expected = None;
    for row in table.range(first..=committed.index)? {
        let (index, value) = row?;
        let index = index.value();
        if expected.is_some_and(|expected| expected != index) {
            return Err(redb::Error::Corrupted(format!("entry {index} does not follow the one before it")));
        }
        expected = index.checked_add(1);
        match stored_entry(index, value.value())?.payload {
            Payload::Normal(Command(command)) => entries.push(Recorded::Command { index, command }),
            Payload::Membership(membership) => entries.push(Recorded::Members(Members::from(&membership))),
            Payload::Blank => {}
        }
    }
    Ok(entries)
}

/// The voters at the end of a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Voters {
    /// Neither an entry nor a vote was ever written.
    Pristine,
    /// There are entries or a vote, but no membership.
    Unknown,
    /// The voters of the last membership, committed or not. For a joint configuration, this is the target set.
    Known(BTreeSet<RaftId>),
}

/// Reads the voters from the files of a state folder, regardless of which node owns them.
///
/// # Errors
/// If a file is in use, damaged, or of another format.
pub fn voters(disk: &impl Disk) -> Result<Voters, OpenError> {
    last_voters(disk).map(|(voters, _)| voters)
}

/// Whether no server but its founder has ever been a member of the log.
///
/// # Errors
/// As [`voters`].
pub(crate) fn was_never_joined(disk: &impl Disk) -> Result<bool, OpenError> {
    Ok(match last_voters(disk)? {
        (Voters::Pristine, _) => true,
        (Voters::Unknown, _) => false,
        (Voters::Known(voters), index) => voters.len() == 1 && index == 0,
    })
}

/// The voters, and the index of the entry that names them.
fn last_voters(disk: &impl Disk) -> Result<(Voters, u64), OpenError> {
    let snapshot = open(disk, MACHINE_FILE, covered)?.flatten();
    // The log may still contain entries that the snapshot covers, including ones that it superseded.
    let last = snapshot.as_ref().and_then(|meta| meta.last_log_id);
    let first = last.map_or(0, |last| last.index.saturating_add(1));
    let log = open(disk, LOG_FILE, |transaction| {
        let table = transaction.open_table(META)?;
        let voted = meta(&table, VOTE, codec::decode_vote)?.is_some();
        let Some(log) = existing_table(transaction, LOG)? else { return Ok((None, voted)) };
        let mut wrote = voted;
        for row in log.range(first..)?.rev() {
            let (index, value) = row?;
            wrote = true;
            let entry = stored_entry(index.value(), value.value())?;
            if let Payload::Membership(membership) = entry.payload {
                return Ok((Some((membership, index.value())), wrote));
            }
        }
        Ok((None, wrote))
    })?;
    let (membership, wrote) = log.unwrap_or((None, false));
    let stored = snapshot.map(|meta| meta.last_membership);
    let stored = stored.map(|last| (last.membership().clone(), last.log_id().map_or(0, |id| id.index)));
    let (membership, index) = membership.or(stored).unzip();
    let voters = match membership.as_ref().map(Membership::get_joint_config).and_then(|halves| halves.last())
    {
        Some(voters) => Voters::Known(voters.iter().map(|id| id.0).collect()),
        None if wrote => Voters::Unknown,
        None => Voters::Pristine,
    };
    Ok((voters, index.unwrap_or(0)))
}

/// Runs `read` on a file; `None` if the file is missing or empty.
fn open<T>(
    disk: &impl Disk,
    name: &'static str,
    read: impl FnOnce(&ReadTransaction) -> Result<T, redb::Error>,
) -> Result<Option<T>, OpenError> {
    if !disk.exists(name).map_err(|error| OpenError::Disk { file: name, error })? {
        return Ok(None);
    }
    let file = open_file(disk, name, 1 << 16)?;
    if !is_kind(&file, name)? {
        return Ok(None);
    }
    let transaction = file.begin_read().map_err(|error| OpenError::from_redb(name, error.into()))?;
    read(&transaction).map(Some).map_err(|error| OpenError::from_redb(name, error))
}
