//! The replicated state machine in memory, and its snapshots on disk.
//!
//! Only snapshots of the state are stored. At startup the newest one is restored and openraft replays the entries after
//! it, so entries are purged only once their snapshot is durable.

use std::fmt;
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use futures_util::{Stream, TryStreamExt};
use openraft::storage::{EntryResponder, RaftSnapshotBuilder, RaftStateMachine};
use openraft_rt::AsyncRuntime;
use redb::{ReadTransaction, ReadableTable as _, TableDefinition, WriteTransaction};
use zipnet_core::types::id::{Digest, RaftId};
use zipnet_link::committee::consensus::{Fault, Malformed, Members};

use super::codec;
use super::compaction::Growth;
use super::database::{Database, META, meta};
use super::storage::{LogStore, Lost};
use super::types::{Command, LogId, Payload, Snapshot, SnapshotMeta, StoredMembership, Types, term};
use super::{Event, OnEvent, OpenError};
use crate::integrity::existing_table;
use crate::world::World;
use zipnet_link::host::lock;

/// The name of the snapshot file in the state folder.
pub const FILE: &str = "machine.redb";
/// Holds the newest snapshot under [`NEWEST`]. Its metadata is in [`META`], under [`COVERS`].
const SNAPSHOT: TableDefinition<'_, &str, &[u8]> = TableDefinition::new("snapshot");
const NEWEST: &str = "newest";
const COVERS: &str = "covers";
/// The key of the last value of [`Machine::followed`].
pub(super) const FOLLOWED: &str = "followed";

/// The pause after a slow command. A plain yield would not do: the machine's lock is not fair, so a thread that waits
/// for it could lose it to the next command every time.
const PAUSE: Duration = Duration::from_millis(1);

/// Where a snapshot comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    /// This node's own disk. The node applied that state itself, or installed it earlier.
    Own,
    /// A peer. This node adopts the state without having applied the entries behind it.
    Peer,
}

/// The replicated state machine, as consensus sees it. It lives in memory; snapshots and the log make it durable.
///
/// The same calls in the same order must produce the same state on every node, so the state must not depend on a clock,
/// on randomness or on local data.
pub trait Machine: Send + 'static {
    /// Applies the next command. Called in log order, once per entry after a start or a restore. Entries without a
    /// command are skipped, so indexes may have gaps.
    fn apply(&mut self, index: u64, term: u64, command: &[u8]);

    /// Whether the last command may have taken tens of milliseconds. Other tasks then run before the next entry is
    /// applied, so that replaying many such commands does not block heartbeats.
    fn was_slow(&self) -> bool {
        false
    }

    /// Applies a membership entry.
    fn members(&mut self, index: u64, members: &Members);

    /// Serializes the whole state.
    fn snapshot(&self) -> Vec<u8>;

    /// Replaces the whole state.
    ///
    /// # Errors
    /// If the bytes are not a valid snapshot. The state is then unchanged, and the node stops.
    fn restore(&mut self, snapshot: &[u8], source: Source) -> Result<(), CorruptSnapshot>;

    /// Checks whether [`Machine::restore`] would accept these bytes from a peer. This lets the node refuse an invalid
    /// snapshot, whereas a failed restore stops it. It is called once all committed entries are applied, and no entry
    /// is applied between this call and the installation.
    ///
    /// # Errors
    /// If the bytes are not a valid snapshot, or contradict the current state.
    fn examine(&self, snapshot: &[u8]) -> Result<(), CorruptSnapshot>;

    /// The highest round for which this store had to rely on other servers; `None` until that is known. It must never
    /// decrease. It is read after every command and every snapshot from a peer, and stored durably.
    fn followed(&self) -> Option<u64>;

    /// Restores the stored value of [`Machine::followed`]. Called once, before any other method.
    fn follow(&mut self, followed: Option<u64>);

    /// An earlier process may have applied this many entries after the current state, which are lost. A leader could
    /// supply others in their place, so [`Machine::followed`] must cover them.
    fn lose_entries(&mut self, _count: u64) {}
}

/// The reason why a state machine rejects a snapshot.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("read the snapshot: {0}")]
pub struct CorruptSnapshot(pub String);

/// Adapts a [`Machine`] and its stored snapshots to openraft's `RaftStateMachine`.
pub struct MachineStore<W, M> {
    database: Database<W>,
    machine: Arc<Mutex<M>>,
    applied: Option<LogId>,
    membership: StoredMembership,
    /// The stored value of [`Machine::followed`].
    followed: Option<u64>,
    /// The machine is told of these once it has applied the entries before them.
    lost: Option<Lost>,
    growth: Growth,
    on_event: OnEvent,
}

/// A snapshot that was taken and is yet to be stored.
pub struct SnapshotBuilder<W> {
    database: Database<W>,
    snapshot: Snapshot,
    on_event: OnEvent,
}

impl<W: World, M: Machine> MachineStore<W, M> {
    /// Opens or creates the snapshot file of the node `owner`, and restores `machine` from the newest snapshot.
    ///
    /// # Errors
    /// If the disk fails, or the file is damaged or not this node's snapshot file.
    pub async fn open(
        world: &W,
        owner: RaftId,
        machine: Arc<Mutex<M>>,
        on_event: OnEvent,
    ) -> Result<Self, OpenError> {
        Self::open_with(world, owner, machine, Arc::default(), on_event).await
    }

    /// Like [`MachineStore::open`], but shares `failure` with the node's other files.
    pub(super) async fn open_with(
        world: &W,
        owner: RaftId,
        machine: Arc<Mutex<M>>,
        failure: Arc<Mutex<Option<String>>>,
        on_event: OnEvent,
    ) -> Result<Self, OpenError> {
        let (database, (newest, followed)) =
            Database::open(world, FILE, owner, failure, Arc::clone(&on_event), load).await?;
        lock(&machine).follow(followed);
        let growth = newest.as_ref().map(|newest| Growth::since(&newest.snapshot)).unwrap_or_default();
        let meta = match newest {
            None => SnapshotMeta::default(),
            Some(Snapshot { meta, snapshot }) => {
                lock(&machine)
                    .restore(&snapshot, Source::Own)
                    .map_err(|reason| OpenError::Corrupt { file: FILE, reason: reason.to_string() })?;
                meta
            }
        };
        let (applied, membership) = (meta.last_log_id, meta.last_membership);
        let store = Self { database, machine, applied, membership, followed, lost: None, growth, on_event };
        store.tell_members();
        Ok(store)
    }

    /// Reports the membership of a snapshot, because the entry that set it is not applied here.
    fn tell_members(&self) {
        if let Some(LogId { index, .. }) = *self.membership.log_id() {
            (self.on_event)(Event::MembersChanged { index, members: self.membership.membership().into() });
        }
    }

    /// The underlying file, so that the caller can close it.
    pub(super) fn database(&self) -> &Database<W> {
        &self.database
    }

    /// Handles a log that lacks committed entries. Call it before openraft starts: that replays the log before it writes
    /// to it, so [`Machine::followed`] is durable before the log's evidence of the loss is overwritten.
    pub(super) async fn recover(&mut self, log: &LogStore<W>) -> Result<(), OpenError> {
        self.lost = log.recover(self.applied);
        self.tell_lost().await.map_err(|error| OpenError::Disk { file: FILE, error })
    }

    async fn tell_lost(&mut self) -> io::Result<()> {
        let Some(lost) = self.lost.take_if(|lost| Some(lost.after) <= self.applied) else { return Ok(()) };
        lock(&self.machine).lose_entries(lost.count);
        self.keep_followed().await
    }

    /// Stores [`Machine::followed`] durably if it has increased.
    async fn keep_followed(&mut self) -> io::Result<()> {
        let followed = lock(&self.machine).followed();
        assert!(
            followed >= self.followed,
            "the highest round taken from other servers went back from {:?} to {followed:?}",
            self.followed
        );
        if followed > self.followed {
            self.database.write(true, move |transaction| write_followed(transaction, followed)).await?;
            self.followed = followed;
        }
        Ok(())
    }
}

impl<W: World, M: Machine> RaftStateMachine<Types<W::Runtime>> for MachineStore<W, M> {
    type SnapshotData = Bytes;
    type SnapshotBuilder = SnapshotBuilder<W>;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        Ok((self.applied, self.membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = Result<EntryResponder<Types<W::Runtime>>, io::Error>> + Unpin + Send,
    {
        while let Some((entry, responder)) = entries.try_next().await? {
            let (index, term) = (entry.log_id.index, term(&entry.log_id));
            assert!(
                self.applied < Some(entry.log_id),
                "log entry {index} of term {term} is not after the last applied entry {:?}",
                self.applied
            );
            let digest = match &entry.payload {
                Payload::Blank => blake3::hash(&[]),
                Payload::Normal(Command(bytes)) => {
                    lock(&self.machine).apply(index, term, bytes);
                    self.growth.add(bytes);
                    self.keep_followed().await?;
                    blake3::hash(bytes)
                }
                Payload::Membership(membership) => {
                    let members = Members::from(membership);
                    self.membership = StoredMembership::new(Some(entry.log_id), membership.clone());
                    lock(&self.machine).members(index, &members);
                    (self.on_event)(Event::MembersChanged { index, members });
                    blake3::hash(&codec::encode_entry(&entry))
                }
            };
            self.applied = Some(entry.log_id);
            self.tell_lost().await?;
            (self.on_event)(Event::Applied { index, term, digest: Digest(digest.into()) });
            if let Some(responder) = responder {
                responder.send(());
            }
            if matches!(entry.payload, Payload::Normal(_)) && lock(&self.machine).was_slow() {
                W::Runtime::sleep(PAUSE).await;
            }
        }
        Ok(())
    }

    async fn try_create_snapshot_builder(&mut self, force: bool) -> Option<SnapshotBuilder<W>> {
        if force || self.growth.repays_snapshot() { Some(self.get_snapshot_builder().await) } else { None }
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder<W> {
        let meta = SnapshotMeta { last_log_id: self.applied, last_membership: self.membership.clone() };
        let snapshot = Bytes::from(lock(&self.machine).snapshot());
        self.growth = Growth::since(&snapshot);
        SnapshotBuilder {
            database: self.database.clone(),
            snapshot: Snapshot { meta, snapshot },
            on_event: Arc::clone(&self.on_event),
        }
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, snapshot: Bytes) -> io::Result<()> {
        let followed = {
            let mut machine = lock(&self.machine);
            machine.restore(&snapshot, Source::Peer).map(|()| machine.followed())
        };
        let followed = followed.map_err(|refused| {
            // `examine` has accepted the snapshot, so this is unexpected. openraft stops, and a restart returns to the
            // previous state.
            let error = io::Error::other(refused);
            self.database.fail(Fault::Disk, &error);
            error
        })?;
        (self.applied, self.growth) = (meta.last_log_id, Growth::since(&snapshot));
        let before = std::mem::replace(&mut self.membership, meta.last_membership.clone());
        store(&self.database, meta, snapshot, Origin::Peer { followed }).await?;
        self.followed = self.followed.max(followed);
        if let Some(last) = meta.last_log_id {
            (self.on_event)(Event::SnapshotInstalled { index: last.index });
        }
        if before != self.membership {
            self.tell_members();
        }
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        self.database.read(newest).await
    }
}

impl<W: World> RaftSnapshotBuilder<Types<W::Runtime>> for SnapshotBuilder<W> {
    type SnapshotData = Bytes;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        let Snapshot { meta, snapshot } = &self.snapshot;
        // `store` skips the write if a newer snapshot was installed meanwhile.
        store(&self.database, meta, snapshot.clone(), Origin::Own).await?;
        if let Some(last) = meta.last_log_id {
            (self.on_event)(Event::SnapshotTaken { index: last.index });
        }
        Ok(self.snapshot.clone())
    }
}

/// Where a snapshot to be stored comes from.
#[derive(Clone, Copy)]
enum Origin {
    /// This node built it. It does not overwrite a newer snapshot.
    Own,
    /// A peer sent it. `followed` is stored in the same transaction.
    Peer { followed: Option<u64> },
}

/// Durably stores a snapshot as the newest one.
async fn store<W: World>(
    database: &Database<W>,
    covers: &SnapshotMeta,
    snapshot: Bytes,
    origin: Origin,
) -> io::Result<()> {
    let covers = covers.clone();
    database
        .write(true, move |transaction| {
            if let Origin::Peer { followed } = origin {
                write_followed(transaction, followed)?;
            }
            if matches!(origin, Origin::Own)
                && let Some(stored) =
                    meta(&transaction.open_table(META)?, COVERS, codec::decode_snapshot_meta)?
                && stored.last_log_id > covers.last_log_id
            {
                return Ok(());
            }
            write_snapshot(transaction, &covers, &snapshot)
        })
        .await
}

pub(super) fn write_snapshot(
    transaction: &WriteTransaction,
    covers: &SnapshotMeta,
    snapshot: &[u8],
) -> Result<(), redb::Error> {
    let mut meta = transaction.open_table(META)?;
    meta.insert(COVERS, codec::encode_snapshot_meta(covers).as_slice())?;
    transaction.open_table(SNAPSHOT)?.insert(NEWEST, snapshot)?;
    Ok(())
}

fn write_followed(transaction: &WriteTransaction, followed: Option<u64>) -> Result<(), redb::Error> {
    if let Some(followed) = followed {
        transaction.open_table(META)?.insert(FOLLOWED, followed.to_le_bytes().as_slice())?;
    }
    Ok(())
}

/// Reads the newest snapshot and the stored value of [`Machine::followed`].
fn load(transaction: &ReadTransaction) -> Result<(Option<Snapshot>, Option<u64>), redb::Error> {
    let number = |bytes: &[u8]| bytes.try_into().map(u64::from_le_bytes).map_err(|_| Malformed::Syntax);
    let followed = meta(&transaction.open_table(META)?, FOLLOWED, number)?;
    Ok((newest(transaction)?, followed))
}

pub(super) fn newest(transaction: &ReadTransaction) -> Result<Option<Snapshot>, redb::Error> {
    let Some(meta) = covered(transaction)? else { return Ok(None) };
    let missing = || redb::Error::Corrupted("the bytes of the snapshot are missing".to_owned());
    let snapshots = existing_table(transaction, SNAPSHOT)?.ok_or_else(missing)?;
    let bytes = snapshots.get(NEWEST)?.map(|value| Bytes::copy_from_slice(value.value()));
    Ok(Some(Snapshot { meta, snapshot: bytes.ok_or_else(missing)? }))
}

/// Reads the metadata of the newest snapshot.
pub(super) fn covered(transaction: &ReadTransaction) -> Result<Option<SnapshotMeta>, redb::Error> {
    meta(&transaction.open_table(META)?, COVERS, codec::decode_snapshot_meta)
}

impl<W, M> fmt::Debug for MachineStore<W, M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MachineStore").field("applied", &self.applied).finish_non_exhaustive()
    }
}

impl<W> fmt::Debug for SnapshotBuilder<W> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SnapshotBuilder").field("snapshot", &self.snapshot.meta).finish_non_exhaustive()
    }
}
