//! Reads and initializes the consensus files while consensus is not running, for [`crate::server::migration`].

use std::collections::BTreeSet;

use bytes::Bytes;
use redb::{Database, ReadableDatabase, ReadableTable as _};
use zipnet_core::types::id::RaftId;

use super::database::{META, check, is_kind, open_file, stored_entry};
use super::machine::{FOLLOWED, newest, write_snapshot};
use super::recording::{Recorded, Voters, voters};
use super::storage::{LOG, VOTE};
use super::types::{Command, LogId, Membership, NodeId, Payload, SnapshotMeta, StoredMembership};
use super::{LOG_FILE, MACHINE_FILE, OpenError};
use crate::integrity::{begin_write, existing_table};
use crate::world::Disk;

/// The contents of the snapshot file.
#[derive(Debug, Default)]
pub(crate) struct StoredMachine {
    pub(crate) snapshot: Option<Bytes>,
    covers: SnapshotMeta,
    /// Whether [`Machine::followed`](super::Machine::followed) was ever stored.
    pub(crate) has_followed: bool,
}

/// The log after the snapshot, committed or not.
#[derive(Debug, Default)]
pub(crate) struct StoredLog {
    pub(crate) entries: Vec<Recorded>,
    /// The voters of the last membership. For a joint configuration, this is the target set.
    pub(crate) voters: BTreeSet<RaftId>,
    /// The first entry that is missing between the snapshot and the end of the log.
    pub(crate) missing: Option<u64>,
    /// There is neither an entry nor a vote.
    pub(crate) is_empty: bool,
}

pub(crate) fn machine(file: &Database) -> Result<StoredMachine, OpenError> {
    if !is_kind(file, MACHINE_FILE)? {
        return Ok(StoredMachine::default());
    }
    let read = || -> Result<_, redb::Error> {
        let transaction = file.begin_read()?;
        let has_followed = transaction.open_table(META)?.get(FOLLOWED)?.is_some();
        let (covers, snapshot) = newest(&transaction)?.map(|newest| (newest.meta, newest.snapshot)).unzip();
        Ok(StoredMachine { snapshot, covers: covers.unwrap_or_default(), has_followed })
    };
    read().map_err(|error| OpenError::from_redb(MACHINE_FILE, error))
}

pub(crate) fn log(file: &Database, machine: &StoredMachine) -> Result<StoredLog, OpenError> {
    let last_voters = |membership: &Membership| {
        membership.get_joint_config().last().into_iter().flatten().map(|id| id.0).collect()
    };
    let voters = last_voters(machine.covers.last_membership.membership());
    let mut log = StoredLog { voters, is_empty: true, ..StoredLog::default() };
    if !is_kind(file, LOG_FILE)? {
        return Ok(log);
    }
    let read = move || -> Result<_, redb::Error> {
        let transaction = file.begin_read()?;
        log.is_empty = transaction.open_table(META)?.get(VOTE)?.is_none();
        let Some(table) = existing_table(&transaction, LOG)? else { return Ok(log) };
        let mut next = machine.covers.last_log_id.map_or(0, |last| last.index.saturating_add(1));
        for row in table.range(next..)? {
            let (index, value) = row?;
            let index = index.value();
            log.is_empty = false;
            if index != next {
                log.missing.get_or_insert(next);
            }
            next = index.saturating_add(1);
            match stored_entry(index, value.value())?.payload {
                Payload::Normal(Command(command)) => log.entries.push(Recorded::Command { index, command }),
                Payload::Membership(membership) => {
                    log.voters = last_voters(&membership);
                    log.entries.push(Recorded::Members((&membership).into()));
                }
                Payload::Blank => {}
            }
        }
        Ok(log)
    };
    read().map_err(|error| OpenError::from_redb(LOG_FILE, error))
}

/// Starts a group from a snapshot instead of a first entry, in one transaction. Any number of the founders may do so,
/// with the same arguments. Does nothing if the files hold a vote, an entry or a snapshot.
///
/// There is no entry to replay, so every server that joins later receives this snapshot or a newer one.
pub(crate) fn seed(
    disk: &impl Disk,
    me: RaftId,
    founders: &BTreeSet<RaftId>,
    snapshot: &[u8],
) -> Result<(), OpenError> {
    if voters(disk)? != Voters::Pristine {
        return Ok(());
    }
    let file = open_file(disk, MACHINE_FILE, 1 << 16)?;
    check(&file, MACHINE_FILE, me)?;
    write_seed(&file, founders, snapshot).map_err(|error| OpenError::from_redb(MACHINE_FILE, error))
}

fn write_seed(file: &Database, founders: &BTreeSet<RaftId>, snapshot: &[u8]) -> Result<(), redb::Error> {
    // Not index 0, which is the id of the first entry of every other log.
    let id = Some(LogId::new_term_index(0, 1));
    let membership = Membership::new_with_defaults(vec![founders.iter().copied().map(NodeId).collect()], []);
    let covers = SnapshotMeta { last_log_id: id, last_membership: StoredMembership::new(id, membership) };
    let transaction = begin_write(file)?;
    write_snapshot(&transaction, &covers, snapshot)?;
    Ok(transaction.commit()?)
}
