//! The servers that an aggregator trusts, saved across its restarts.
//!
//! If the file is lost, the aggregator trusts the servers that its operator names, or else the first ones that it
//! meets.

use std::io;

use redb::{Database, ReadableDatabase, ReadableTable as _, TableDefinition};
use zipnet_core::aggregator::TrustedServers;
use zipnet_core::types::id::{PeerId, UniqueId};
use zipnet_link::committee::consensus::Fault;
use zipnet_link::event::Event;

use crate::event::Observer;
use crate::integrity::{self, existing_table};
use crate::world::{Disk, World, on_disk};

/// The database in the state folder.
pub(crate) const FILE: &str = "believed.redb";
/// Lists of 32-byte ids, by name.
const LISTS: TableDefinition<'_, &str, &[u8]> = TableDefinition::new("lists");
/// The instance of the saved servers. They are not trusted if the folder is reused for another instance.
const INSTANCE: &str = "instance";
/// The trusted servers.
const SERVERS: &str = "servers";
/// The servers that the operator had configured.
const NAMED: &str = "named";
/// The trusted servers that the last roster lacked. Older releases do not write this list.
const LEFT_OUT: &str = "left-out";

/// Why the file cannot be read or written.
#[derive(Debug, thiserror::Error)]
pub(super) enum StoreError {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("open {FILE}: {0}")]
    Open(#[source] io::Error),
    #[error("use {FILE}: {0}")]
    Database(#[source] redb::Error),
    #[error("{FILE}: {0} is truncated")]
    Truncated(&'static str),
}

/// Loads the saved servers. Empty if the file is missing or unreadable.
pub(super) async fn load<W: Observer>(world: &W, instance: UniqueId) -> TrustedServers {
    let read = on_disk::<W, _>(world.disk().clone(), move |disk| read(disk, instance)).await;
    read.unwrap_or_else(|error| Err(error.into())).unwrap_or_else(|reason| {
        let text = format!(
            "failed to read this aggregator's trusted servers: {reason}; it chooses them again as on its \
             first start"
        );
        world.observe(Event::FileFailed(text));
        TrustedServers::default()
    })
}

pub(super) async fn save<W: World>(
    disk: W::Disk,
    instance: UniqueId,
    trusted: TrustedServers,
) -> Result<(), StoreError> {
    on_disk::<W, _>(disk, move |disk| write(disk, instance, &trusted)).await?
}

fn read(disk: &impl Disk, instance: UniqueId) -> Result<TrustedServers, StoreError> {
    if !disk.exists(FILE)? {
        return Ok(TrustedServers::default());
    }
    let database = open(disk)?;
    let reading = database.begin_read().map_err(failed)?;
    let Some(lists) = existing_table(&reading, LISTS).map_err(failed)? else {
        return Ok(TrustedServers::default());
    };
    let list = |name: &'static str| -> Result<Vec<[u8; 32]>, StoreError> {
        let value = lists.get(name).map_err(failed)?;
        let (list, rest) = value.as_ref().map_or(&[][..], redb::AccessGuard::value).as_chunks();
        if rest.is_empty() { Ok(list.to_vec()) } else { Err(StoreError::Truncated(name)) }
    };
    if list(INSTANCE)? != [instance.0] {
        return Ok(TrustedServers::default());
    }
    let peers = |name| list(name).map(|list| list.into_iter().map(PeerId).collect());
    Ok(TrustedServers { servers: peers(SERVERS)?, named: peers(NAMED)?, left_out: peers(LEFT_OUT)? })
}

fn write(disk: &impl Disk, instance: UniqueId, trusted: &TrustedServers) -> Result<(), StoreError> {
    let database = open(disk)?;
    let writing = integrity::begin_write(&database).map_err(failed)?;
    {
        let mut lists = writing.open_table(LISTS).map_err(failed)?;
        let bytes = |peers: &[PeerId]| peers.iter().flat_map(|peer| peer.0).collect::<Vec<u8>>();
        lists.insert(INSTANCE, instance.0.as_slice()).map_err(failed)?;
        lists.insert(SERVERS, bytes(&trusted.servers).as_slice()).map_err(failed)?;
        lists.insert(NAMED, bytes(&trusted.named).as_slice()).map_err(failed)?;
        lists.insert(LEFT_OUT, bytes(&trusted.left_out).as_slice()).map_err(failed)?;
    }
    writing.commit().map_err(failed)
}

fn open(disk: &impl Disk) -> Result<Database, StoreError> {
    integrity::open(disk.open_counted(FILE).map_err(StoreError::Open)?, 1 << 16).map_err(|error| {
        if integrity::fault_of(&error) == Fault::Data {
            // Otherwise every later write would fail. If this fails too, the next write tries again.
            drop(disk.set_aside(&[FILE]));
        }
        failed(error)
    })
}

fn failed(error: impl Into<redb::Error>) -> StoreError {
    StoreError::Database(error.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::memory::Folder;
    use crate::sample::peer;

    #[test]
    fn what_was_kept_is_read_by_the_same_instance_only() {
        let (folder, instance) = (Folder::default(), UniqueId::from_text("an instance"));
        assert_eq!(read(&folder, instance).unwrap(), TrustedServers::default());
        assert!(folder.names().is_empty(), "reading makes no file");
        for servers in [1..=3, 2..=250, 9..=9] {
            let servers: Vec<PeerId> = servers.map(peer).collect();
            let believed =
                TrustedServers { named: servers[..1].to_vec(), left_out: servers[1..].to_vec(), servers };
            write(&folder, instance, &believed).unwrap();
            assert_eq!(read(&folder, instance).unwrap(), believed);
            assert_eq!(read(&folder, UniqueId::from_text("another")).unwrap(), TrustedServers::default());
        }
    }

    #[test]
    fn a_file_that_is_none_is_said_and_believed_in_nothing() {
        let folder = Folder::default();
        folder.overwrite(FILE, &[7; 5000]);
        let refused = read(&folder, UniqueId::from_text("an instance")).unwrap_err().to_string();
        assert!(refused.contains(FILE), "{refused}");
        write(&folder, UniqueId::from_text("an instance"), &TrustedServers::default())
            .expect("it is out of the way");
    }
}
