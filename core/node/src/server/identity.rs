//! The identity of a state folder: its peer, group and store id, and the changes of group that set a log aside.

use std::collections::BTreeSet;
use std::io;

use redb::{Database, ReadableDatabase, ReadableTable as _, TableDefinition};
use zipnet_core::committee::first_snapshot;
use zipnet_core::types::id::{GroupId, PeerId, RaftId, StoreId};
use zipnet_facts::ExitCode;
use zipnet_link::committee::consensus::Fault;

use crate::consensus::recording::{self, Voters};
use crate::consensus::{LOG_FILE, MACHINE_FILE, OpenError, stored};
use crate::integrity::{self, existing_table};
use crate::server::founding::{self, Former, Inherited};
use crate::server::kept::{Kept, OF_A_LOG, Reason};
use crate::world::{Disk, World, on_disk};
use zipnet_link::control::Exit;

/// The database that holds the identity.
pub const FILE: &str = "node.redb";
/// The format version of [`FILE`].
const FORMAT: u64 = 1;
/// Holds the format version and the store id.
const NUMBERS: TableDefinition<'_, &str, u64> = TableDefinition::new("numbers");
/// Holds the peer id and the group id.
const BYTES: TableDefinition<'_, &str, &[u8]> = TableDefinition::new("bytes");

/// Why a state folder cannot be used.
#[derive(Debug, thiserror::Error)]
pub(super) enum StoreError {
    /// The blocking task failed.
    #[error(transparent)]
    Task(io::Error),
    #[error("set the old state aside: {0}")]
    SetAside(#[from] io::Error),
    #[error("open {FILE}: {0}")]
    Open(#[source] io::Error),
    #[error("use {FILE}: {0}")]
    Disk(#[source] redb::Error),
    #[error("read {FILE}: {0}")]
    Corrupt(#[source] redb::Error),
    #[error("read {FILE}: expected format {FORMAT}, found format {}", .0.map_or("none".into(), |it| it.to_string()))]
    Format(Option<u64>),
    #[error("read {FILE}: the {0} is missing")]
    Missing(&'static str),
    #[error("read {FILE}: the group id is invalid")]
    InvalidGroup,
    #[error("{}", other_peer(*.0))]
    OtherPeer(PeerId),
}

impl From<StoreError> for Exit {
    fn from(error: StoreError) -> Self {
        use StoreError::{Corrupt, Disk, Format, InvalidGroup, Missing, Open, OtherPeer, SetAside, Task};
        match error {
            Task(_) | SetAside(_) | Open(_) | Disk(_) => Self::broken(Fault::Disk, &error.to_string()),
            Corrupt(_) | Format(_) | Missing(_) | InvalidGroup => {
                Self::broken(Fault::Data, &error.to_string())
            }
            OtherPeer(_) => Self { code: ExitCode::Data, reason: format!("failed to {error}") },
        }
    }
}

/// A state folder that is ready to be used.
#[derive(Debug)]
pub(super) struct Settled {
    /// Its store id.
    pub(super) store: StoreId,
    /// The voters of the previous log, who may found this group's log.
    pub(super) former: Option<Former>,
    /// Set if another group's log was just set aside. The error says why its voters could not be read.
    pub(super) moved: Option<Result<(), String>>,
    /// A log that an earlier start had set aside was restored.
    pub(super) taken_back: bool,
    /// `ZIPNET_NEW_LOG` is still set, and the log that it started continues.
    pub(super) is_still_forced: bool,
}

/// The files of a log and its founding record, in the order in which they are set aside. The store id goes before the
/// log, so a log without a store id is the remainder of a crash.
const MEMBER_FILES: [&str; 4] = [founding::FILE, FILE, LOG_FILE, MACHINE_FILE];

/// Reads the folder's store id, or creates one from `entropy`. Before that, it sets another group's log aside and
/// restores a log that was [kept](crate::server::kept) for this group. `new_log` means that [`replace`] was just
/// called.
pub(super) async fn settle<W: World>(
    world: &W,
    me: PeerId,
    group: GroupId,
    entropy: [u8; 32],
    new_log: bool,
) -> Result<Settled, StoreError> {
    run(world, move |disk| settle_on(disk, me, group, entropy, new_log)).await?
}

/// Sets the log aside. Nothing is deleted, because the operator may want it back.
pub(super) async fn set_aside<W: World>(world: &W) -> Result<(), StoreError> {
    Ok(run(world, |disk| disk.set_aside(&MEMBER_FILES)).await??)
}

/// Sets the log aside for `ZIPNET_NEW_LOG`; see [`replace_on`].
///
/// Returns the state inherited from a migration, unless this server has been part of a log since.
pub(super) async fn replace<W: World>(
    world: &W,
    me: PeerId,
    group: GroupId,
    undoable: bool,
) -> Result<Option<Inherited>, StoreError> {
    let replace = move |disk: &W::Disk| {
        let recorded = disk.read(founding::FILE).ok().flatten();
        let inherited = recorded.as_deref().and_then(Former::from_text).and_then(|former| former.inherited);
        let has_no_log = || matches!(recording::voters(disk), Ok(Voters::Pristine | Voters::Unknown));
        let inherited = inherited.filter(|_| has_no_log());
        replace_on(disk, me, group, undoable).map(|()| inherited)
    };
    run(world, replace).await?
}

/// Founds the log that follows a migrated one, by storing its first snapshot. Consensus must not be running. Does
/// nothing if this server has voted or received a log meanwhile.
pub(super) async fn found<W: World>(
    world: &W,
    me: RaftId,
    voters: BTreeSet<RaftId>,
    retired: BTreeSet<PeerId>,
) -> Result<(), Exit> {
    let snapshot = first_snapshot(voters.iter().map(|id| id.peer).collect(), retired);
    Ok(run(world, move |disk| stored::seed(disk, me, &voters, &snapshot)).await??)
}

/// Runs blocking work on the state folder.
async fn run<W: World, T: Send + 'static>(
    world: &W,
    work: impl FnOnce(&W::Disk) -> T + Send + 'static,
) -> Result<T, StoreError> {
    on_disk::<W, _>(world.disk().clone(), work).await.map_err(StoreError::Task)
}

/// The peer and the group that a state folder belongs to; `None` if its database is still empty.
///
/// # Errors
/// If the database cannot be read or has an unknown format.
pub fn owner(database: &Database) -> Result<Option<(PeerId, GroupId)>, OpenError> {
    let read = || -> Result<_, redb::Error> {
        let reading = database.begin_read()?;
        let Some(numbers) = existing_table(&reading, NUMBERS)? else { return Ok(None) };
        if numbers.get("format")?.map(|format| format.value()) != Some(FORMAT) {
            return Err(redb::Error::Corrupted("its format is unknown".to_owned()));
        }
        let bytes = reading.open_table(BYTES)?;
        let id = |name: &str| -> Result<[u8; 32], redb::Error> {
            let id = bytes.get(name)?.and_then(|id| id.value().try_into().ok());
            id.ok_or_else(|| redb::Error::Corrupted(format!("the {name} is missing")))
        };
        Ok(Some((PeerId(id("peer")?), GroupId(id("group")?))))
    };
    read().map_err(|error| OpenError::from_redb(FILE, error))
}

/// Sets the log aside for `ZIPNET_NEW_LOG`. If `undoable`, a start without that variable restores it, as long as no
/// other server has joined the new log. The log that the variable has started itself stays.
fn replace_on(disk: &impl Disk, me: PeerId, group: GroupId, undoable: bool) -> Result<(), StoreError> {
    let mut kept = Kept::open(disk)?;
    // A folder that is unreadable or belongs to another peer is set aside too.
    let identify =
        || disk.exists(FILE).unwrap_or(false).then(|| read_owner(disk, me).ok().flatten()).flatten();
    if identify().is_some_and(|log| log.0 == group && kept.is_forced(log)) {
        return Ok(());
    }
    let is_shared = || recording::was_never_joined(disk).is_ok_and(|alone| !alone);
    if let Some((other, store)) = identify().filter(|(other, _)| *other != group && is_shared()) {
        kept.keep(disk, other, store, Reason::OtherGroup)?;
    }
    if identify().is_none_or(|(other, _)| other != group) {
        disk.set_aside(&OF_A_LOG)?;
        kept.take_back(disk, group, Reason::OtherGroup)?;
    }
    kept.forget(disk, group, Reason::OtherGroup)?;
    if !undoable {
        kept.forget(disk, group, Reason::NewLog)?;
    } else if let Some((_, store)) = identify().filter(|_| is_shared()) {
        kept.keep(disk, group, store, Reason::NewLog)?;
    }
    Ok(disk.set_aside(&MEMBER_FILES)?)
}

/// Restores the log that `ZIPNET_NEW_LOG` replaced, unless another server has joined the new one.
fn undo_new_log(disk: &impl Disk, kept: &mut Kept, group: GroupId) -> io::Result<bool> {
    // An unreadable log is reported when consensus opens it.
    if kept.has(disk, group, Reason::NewLog)? && recording::was_never_joined(disk).unwrap_or(false) {
        disk.set_aside(&OF_A_LOG)?;
        return kept.take_back(disk, group, Reason::NewLog);
    }
    kept.forget(disk, group, Reason::NewLog).map(|()| false)
}

/// Sets another group's log aside. Unless a log of `group` can be restored, `former` is set to the voters that will
/// found one. The inner error says why the voters could not be read.
fn leave_group(
    disk: &impl Disk,
    kept: &mut Kept,
    (other, store): (GroupId, StoreId),
    group: GroupId,
    former: &mut Option<Former>,
) -> io::Result<Result<(), String>> {
    let voters = recording::voters(disk);
    // A founding record for this group that was written before a crash is complete.
    let is_recorded = former.as_ref().is_some_and(|former| former.group == group);
    if !is_recorded && !kept.has(disk, group, Reason::OtherGroup)? {
        let mut inherited = None;
        let voters = match &voters {
            Ok(Voters::Known(voters)) => Some(voters.clone()),
            // The log is still empty, so the recorded voters, if any, carry over.
            Ok(Voters::Pristine) => {
                inherited = former.as_mut().and_then(|former| former.inherited.take());
                former.take().map(|former| former.voters)
            }
            Ok(Voters::Unknown) | Err(_) => Some(BTreeSet::new()),
        };
        // A founder's store id is derived from the voters, so this server may already have used it in a log that it has
        // lost.
        *former = voters.map(|voters| Former { group, voters, taken: kept.was_used(group), inherited });
        if let Some(recorded) = former {
            disk.write(founding::FILE, &recorded.text())?;
        }
    }
    match &voters {
        Ok(Voters::Known(_) | Voters::Unknown) => kept.keep(disk, other, store, Reason::OtherGroup)?,
        Ok(Voters::Pristine) | Err(_) => disk.set_aside(&OF_A_LOG)?,
    }
    Ok(voters.map(drop).map_err(|error| error.to_string()))
}

fn settle_on(
    disk: &impl Disk,
    me: PeerId,
    group: GroupId,
    entropy: [u8; 32],
    new_log: bool,
) -> Result<Settled, StoreError> {
    let mut kept = Kept::open(disk)?;
    let read = disk.read(founding::FILE)?;
    let mut former = read.as_deref().and_then(Former::from_text);
    let present = if disk.exists(FILE)? { read_owner(disk, me)? } else { None };
    let (mut moved, mut taken_back) = (None, false);
    match present {
        Some((own, _)) if own == group => {}
        Some(other) => moved = Some(leave_group(disk, &mut kept, other, group, &mut former)?),
        None => disk.set_aside(&OF_A_LOG)?,
    }
    if present.is_none_or(|(own, _)| own != group) {
        taken_back = kept.take_back(disk, group, Reason::OtherGroup)?;
    }
    kept.forget(disk, group, Reason::OtherGroup)?;
    if !new_log {
        taken_back |= undo_new_log(disk, &mut kept, group)?;
    }
    if former.as_ref().is_some_and(|former| former.group != group) {
        // A rotation was reverted. The record would go stale, because the log's voters may change.
        disk.set_aside(&[founding::FILE])?;
    }
    let random = StoreId(u64::from_le_bytes(*entropy.first_chunk().expect("32 bytes contain 8")));
    let of_group = former.as_ref().filter(|former| former.group == group && !former.taken);
    let fresh = of_group.and_then(|former| former.store_of(&me)).unwrap_or(random);
    let store = match read_owner(disk, me)? {
        Some((_, store)) => store,
        None => create(&open(disk)?, me, group, fresh).map_err(failed)?,
    };
    let is_still_forced = new_log && kept.is_forced((group, store));
    kept.set_forced(disk, new_log.then_some((group, store)))?;
    let mut former = former.filter(|former| former.group == group);
    if let Some(former) = &mut former
        && !former.taken
        && former.store_of(&me) == Some(store)
    {
        // Mark the id as used before any vote or entry is stored under it.
        former.taken = true;
        disk.write(founding::FILE, &former.text())?;
    }
    let taken = |former: &Former| former.taken || former.store_of(&me) != Some(store);
    assert!(
        former.as_ref().is_none_or(taken),
        "the founder's store id {} is not marked as taken, so it could be used twice",
        store.0
    );
    Ok(Settled { store, former, moved, taken_back, is_still_forced })
}

/// The error for a state folder that belongs to another peer. It reads as a continuation of "failed to".
#[must_use]
pub fn other_peer(me: PeerId) -> String {
    format!(
        "read {FILE}: the state folder belongs to another peer, not to {}: check ZIPNET_SECRET and \
         ZIPNET_STATE_DIR, and if the secret is text, ZIPNET_INSTANCE and ZIPNET_SECRET_DERIVATION",
        me.short()
    )
}

fn open(disk: &impl Disk) -> Result<Database, StoreError> {
    integrity::open(disk.open_counted(FILE).map_err(StoreError::Open)?, 1 << 16).map_err(failed)
}

/// The group and the store id of this peer's folder; `None` if it has none yet.
fn read_owner(disk: &impl Disk, me: PeerId) -> Result<Option<(GroupId, StoreId)>, StoreError> {
    let database = open(disk)?;
    let reading = database.begin_read().map_err(failed)?;
    let Some(numbers) = existing_table(&reading, NUMBERS).map_err(failed)? else { return Ok(None) };
    let number = |name| -> Result<Option<u64>, StoreError> {
        Ok(numbers.get(name).map_err(failed)?.map(|value| value.value()))
    };
    let format = number("format")?;
    if format != Some(FORMAT) {
        return Err(StoreError::Format(format));
    }
    let bytes = reading.open_table(BYTES).map_err(failed)?;
    let read = |name: &'static str| -> Result<Vec<u8>, StoreError> {
        let value = bytes.get(name).map_err(failed)?.map(|value| value.value().to_vec());
        value.ok_or(StoreError::Missing(name))
    };
    if read("peer")? != me.0 {
        return Err(StoreError::OtherPeer(me));
    }
    let group = read("group")?.try_into().map_err(|_| StoreError::InvalidGroup)?;
    let store = number("store")?.ok_or(StoreError::Missing("store id"))?;
    Ok(Some((GroupId(group), StoreId(store))))
}

fn create(database: &Database, me: PeerId, group: GroupId, store: StoreId) -> Result<StoreId, redb::Error> {
    let writing = integrity::begin_write(database)?;
    {
        let mut numbers = writing.open_table(NUMBERS)?;
        numbers.insert("format", FORMAT)?;
        numbers.insert("store", store.0)?;
        let mut bytes = writing.open_table(BYTES)?;
        bytes.insert("peer", me.0.as_slice())?;
        bytes.insert("group", group.0.as_slice())?;
    }
    writing.commit()?;
    Ok(store)
}

fn failed(error: impl Into<redb::Error>) -> StoreError {
    let error = error.into();
    match integrity::fault_of(&error) {
        Fault::Disk => StoreError::Disk(error),
        Fault::Data | Fault::Core => StoreError::Corrupt(error),
    }
}

#[cfg(test)]
mod tests {
    use openraft::entry::RaftEntry;
    use zipnet_link::committee::consensus::FORMAT as LOG_FORMAT;

    use super::*;
    use crate::consensus::codec::{encode_entry, encode_node};
    use crate::consensus::types::{Entry, LogId, Membership, NodeId, Payload};
    use crate::memory::Folder;
    use crate::sample::{peer, raft};

    const ME: PeerId = PeerId([1; 32]);

    fn group(number: u8) -> GroupId {
        GroupId([number; 32])
    }

    /// Calls [`settle_on`]. Each start should pass different entropy.
    fn settled(folder: &Folder, group: GroupId, entropy: u8) -> Result<Settled, StoreError> {
        settle_on(folder, ME, group, [entropy; 32], false)
    }

    /// Writes a log of one entry, which names the voters.
    fn write_log(folder: &Folder, owner: RaftId, voters: &BTreeSet<RaftId>) {
        let voters = voters.iter().copied().map(NodeId).collect();
        let members = Membership::new_with_defaults(vec![voters], []);
        let entry: Entry = Entry::new(LogId::new_term_index(1, 4), Payload::Membership(members));
        let database = redb::Builder::new().create_with_backend(folder.open(LOG_FILE).unwrap()).unwrap();
        let writing = database.begin_write().unwrap();
        {
            let meta = TableDefinition::<'_, &str, &[u8]>::new("meta");
            let mut meta = writing.open_table(meta).unwrap();
            meta.insert("kind", [&[LOG_FORMAT], LOG_FILE.as_bytes()].concat().as_slice()).unwrap();
            meta.insert("owner", encode_node(&owner).as_slice()).unwrap();
            let log = TableDefinition::<'_, u64, &[u8]>::new("log");
            writing.open_table(log).unwrap().insert(4, encode_entry(&entry).as_slice()).unwrap();
        }
        writing.commit().unwrap();
        drop(folder.open(MACHINE_FILE).unwrap());
    }

    /// A folder of the first group, with a log of three voters.
    fn used() -> (Folder, StoreId, BTreeSet<RaftId>) {
        let folder = Folder::default();
        let store = settled(&folder, group(1), 7).unwrap().store;
        let voters = [raft(1, store.0), raft(2, 9), raft(3, 9)].into();
        write_log(&folder, RaftId { peer: ME, store }, &voters);
        (folder, store, voters)
    }

    #[test]
    fn a_rotation_that_was_taken_back_is_forgotten() {
        let (folder, store, voters) = used();
        // The process died during the rotation, before the log was set aside.
        let note = Former { group: group(2), voters, taken: false, inherited: None };
        folder.write(founding::FILE, &note.text()).unwrap();
        let back = settled(&folder, group(1), 8).unwrap();
        assert_eq!((back.store, back.former), (store, None));
        // The voters change. The next rotation to that secret must use the new ones.
        let grown = BTreeSet::from([raft(1, store.0), raft(4, 9), raft(5, 9)]);
        write_log(&folder, RaftId { peer: ME, store }, &grown);
        assert_eq!(settled(&folder, group(2), 9).unwrap().former.map(|former| former.voters), Some(grown));
    }

    #[test]
    fn a_folder_is_the_same_server_until_the_group_changes() {
        let (folder, store, voters) = used();
        let same = settled(&folder, group(1), 8).unwrap();
        assert_eq!((same.store, same.former, same.moved), (store, None, None));

        let moved = settled(&folder, group(2), 9).unwrap();
        let former = Former { group: group(2), voters, taken: true, inherited: None };
        assert_eq!(Some(moved.store), former.store_of(&ME));
        assert_eq!((moved.former.as_ref(), moved.moved), (Some(&former), Some(Ok(()))));
        assert!(!folder.names().iter().any(|name| name == LOG_FILE));
        let again = settled(&folder, group(2), 10).unwrap();
        assert_eq!((again.store, again.former, again.moved), (moved.store, Some(former.clone()), None));

        // A server that has lost its votes gets a new store id.
        let lost = folder.copy();
        lost.retain(|name| name == founding::FILE);
        assert_eq!(settled(&lost, group(2), 10).unwrap().store, StoreId(u64::from_le_bytes([10; 8])));

        // While the second group's log is empty, the first group's voters carry over. Once it has entries, they do not.
        let carried = settled(&folder, group(3), 11).unwrap();
        let carried_on = Former { group: group(3), ..former };
        assert_eq!((Some(carried.store), carried.former), (carried_on.store_of(&ME), Some(carried_on)));
        write_log(&folder, RaftId { peer: ME, store: carried.store }, &BTreeSet::new());
        let forgotten = settled(&folder, group(4), 12).unwrap();
        assert_eq!(forgotten.former.map(|former| former.voters), Some(BTreeSet::new()));
        assert_eq!(forgotten.store, StoreId(u64::from_le_bytes([12; 8])), "it is drawn");
    }

    #[test]
    fn a_crash_while_state_is_set_aside_costs_neither_the_voters_nor_a_vote() {
        let mut crashes = 0;
        for changes in 0.. {
            let (folder, store, voters) = used();
            let expected = Former { group: group(2), voters, taken: true, inherited: None };
            folder.fail_after(Some(changes));
            if settled(&folder, group(2), 9).is_ok() {
                break;
            }
            crashes += 1;
            folder.fail_after(None);
            let other_way = folder.copy();
            let found = settled(&folder, group(2), 10).unwrap();
            assert_eq!(Some(found.store), expected.store_of(&ME), "{changes}");
            assert_eq!(found.former, Some(expected), "{changes}");
            assert!(!folder.names().iter().any(|name| name == LOG_FILE), "{changes}");

            // The operator corrects the secret: the old id comes back with its log.
            let back = settled(&other_way, group(1), 11).unwrap();
            assert_eq!(back.store, store, "{changes}");
            assert!(matches!(recording::voters(&other_way), Ok(Voters::Known(_))), "{changes}");
        }
        assert_eq!(
            crashes, 7,
            "before the note, the list, three files, the list again, and taking the place"
        );
    }

    /// Starts as `ZIPNET_NEW_LOG` does, up to the point where the first entry would be written.
    fn new_log(folder: &Folder, undoable: bool, entropy: u8) -> Result<StoreId, StoreError> {
        replace_on(folder, ME, group(1), undoable)?;
        settle_on(folder, ME, group(1), [entropy; 32], true).map(|settled| settled.store)
    }

    #[test]
    fn a_corrected_setting_brings_the_log_back_wherever_the_power_fails() {
        type Start = fn(&Folder) -> Result<(), StoreError>;
        let mistakes: [Start; 5] = [
            |folder| settled(folder, group(2), 8).map(drop),
            |folder| settled(folder, group(2), 8).and_then(|_| settled(folder, group(3), 9)).map(drop),
            |folder| new_log(folder, true, 8).map(drop),
            |folder| new_log(folder, true, 8).and_then(|_| new_log(folder, true, 9)).map(drop),
            |folder| settled(folder, group(2), 8).and_then(|_| new_log(folder, true, 9)).map(drop),
        ];
        for (number, mistake) in mistakes.into_iter().enumerate() {
            for changes in 0.. {
                let (folder, store, voters) = used();
                folder.fail_after(Some(changes));
                let survived = mistake(&folder).and_then(|()| settled(&folder, group(1), 10)).is_ok();
                folder.fail_after(None);
                assert_eq!(settled(&folder, group(1), 11).unwrap().store, store, "{number} {changes}");
                assert_eq!(recording::voters(&folder).unwrap(), Voters::Known(voters), "{number} {changes}");
                if survived {
                    break;
                }
            }
        }
    }

    #[test]
    fn a_new_log_stays_once_another_server_has_joined_or_none_is_waited_for() {
        let (folder, _, voters) = used();
        let store = new_log(&folder, true, 8).unwrap();
        write_log(&folder, RaftId { peer: ME, store }, &voters);
        assert_eq!(settled(&folder, group(1), 9).unwrap().store, store);

        let (folder, ..) = used();
        let store = new_log(&folder, false, 8).unwrap();
        assert_eq!(settled(&folder, group(1), 9).unwrap().store, store);
    }

    #[test]
    fn new_log_starts_one_log_until_a_start_without_it() {
        let (folder, _, voters) = used();
        let store = new_log(&folder, true, 8).unwrap();
        write_log(&folder, RaftId { peer: ME, store }, &voters);
        assert_eq!(new_log(&folder, true, 9).unwrap(), store);
        assert_eq!(recording::voters(&folder).unwrap(), Voters::Known(voters));
        assert_eq!(settled(&folder, group(1), 10).unwrap().store, store);
        assert_ne!(new_log(&folder, true, 11).unwrap(), store);
    }

    #[test]
    fn a_store_id_never_returns_without_its_files() {
        for deleted in OF_A_LOG {
            let (folder, _, voters) = used();
            let founder = settled(&folder, group(2), 8).unwrap().store;
            write_log(&folder, RaftId { peer: ME, store: founder }, &voters);
            assert!(settled(&folder, group(1), 9).unwrap().taken_back);
            folder.retain(|name| !name.ends_with(&format!("/{deleted}")));
            let again = settled(&folder, group(2), 10).unwrap();
            assert_eq!((again.store, again.taken_back), (StoreId(u64::from_le_bytes([10; 8])), false));
        }
    }

    #[test]
    fn a_start_with_the_wrong_committee_secret_keeps_what_a_migration_has_left() {
        let voters: BTreeSet<_> = [RaftId { peer: ME, store: StoreId(9) }].into();
        let inherited = Some(Inherited { retired: [peer(4)].into(), aggregator: None });
        let recorded = Former { group: group(1), voters, taken: false, inherited };
        let folder = Folder::default();
        folder.write(founding::FILE, &recorded.text()).unwrap();
        let first = settled(&folder, group(1), 7).unwrap();
        settled(&folder, group(2), 8).unwrap();
        let back = settled(&folder, group(1), 9).unwrap();
        assert_eq!((back.store, back.former), (first.store, Some(Former { taken: true, ..recorded })));
    }

    #[test]
    fn a_first_snapshot_is_stored_only_in_an_empty_log() {
        let (with_log, store, voters) = used();
        let me = RaftId { peer: ME, store };
        stored::seed(&with_log, me, &[me].into(), b"state").unwrap();
        assert_eq!(recording::voters(&with_log).unwrap(), Voters::Known(voters.clone()));

        let empty = Folder::default();
        stored::seed(&empty, me, &voters, b"state").unwrap();
        stored::seed(&empty, me, &[me].into(), b"other").unwrap();
        assert_eq!(recording::voters(&empty).unwrap(), Voters::Known(voters));
    }

    #[test]
    fn a_folder_in_which_nothing_has_happened_is_as_good_as_a_new_one() {
        let folder = Folder::default();
        settled(&folder, group(1), 7).unwrap();
        let moved = settled(&folder, group(2), 8).unwrap();
        assert_eq!((moved.former, moved.moved), (None, Some(Ok(()))));
        assert!(!folder.names().iter().any(|name| name == founding::FILE));
    }

    #[test]
    fn a_log_that_can_not_be_read_names_nobody_and_that_is_said() {
        let (folder, ..) = used();
        folder.overwrite(LOG_FILE, &[7; 5000]);
        let found = settled(&folder, group(2), 9).unwrap();
        assert!(found.moved.expect("it was set aside").expect_err("rubbish").contains(LOG_FILE));
        assert_eq!(found.former.map(|former| former.voters), Some(BTreeSet::new()));
    }
}
