//! Reads the part of a server's log that would survive a power failure, independently of the code that wrote it.

use redb::{ReadableDatabase as _, ReadableTable as _, TableDefinition};
use zipnet_core::types::id::PeerId;
use zipnet_facts::Fact;
use zipnet_node::consensus::{LOG_FILE, MACHINE_FILE, codec};
use zipnet_node::server::founding::{self, Former};
use zipnet_properties::Seen;
use zipnet_properties::model::Stored;
use zipnet_sim_world::disk::DiskImage;

pub(super) const LOG: TableDefinition<'_, u64, &[u8]> = TableDefinition::new("log");
pub(super) const META: TableDefinition<'_, &str, &[u8]> = TableDefinition::new("meta");

/// Reading a disk takes as long as a round, so it is read only once the events since the last read weigh this much.
const WORTH_A_LOOK: u32 = 64;

/// The disk of a node.
#[derive(Debug)]
pub(super) struct Remains {
    platter: DiskImage,
    worth: u32,
    /// The last term that it has acknowledged.
    term: u64,
}

impl Remains {
    pub(super) const fn new(platter: DiskImage) -> Self {
        Self { platter, worth: 0, term: 0 }
    }

    /// The durable state after this event, if a read is due. `None` also if the disk is not to be trusted.
    pub(super) fn after(&mut self, seen: Seen<'_>) -> Option<Stored> {
        // Slow writes are more likely to be reordered.
        let races = || if self.platter.is_slow() { 16 } else { 1 };
        self.worth += match seen {
            Seen::Fact(Fact::Truncated { .. } | Fact::SnapshotInstalled { .. }) => WORTH_A_LOOK,
            Seen::Acknowledges { term, .. } if core::mem::replace(&mut self.term, term) < term => {
                32 * races()
            }
            Seen::Fact(Fact::VoteSynced { .. }) => 8 * races(),
            Seen::Fact(Fact::SnapshotTaken { .. }) => 4 * races(),
            Seen::Vouches { .. } => races(),
            _ => return None,
        };
        if self.worth < WORTH_A_LOOK {
            return None;
        }
        self.worth = 0;
        self.read()
    }

    /// What the list of former voters says, if the event shows that this server opens a log as one of them.
    pub(super) fn founder(&self, server: &PeerId, seen: Seen<'_>) -> Option<Seen<'static>> {
        let Seen::Fact(Fact::Opened { store, .. }) = seen else { return None };
        let former = Former::from_text(&self.platter.text(founding::FILE)?)?;
        (former.store_of(server) == Some(*store)).then_some(Seen::Founds { is_recorded: former.taken })
    }

    fn read(&self) -> Option<Stored> {
        let (log, machine) = (self.platter.remains(LOG_FILE)?, self.platter.remains(MACHINE_FILE)?);
        let (log, machine) = (log.begin_read().ok()?, machine.begin_read().ok()?);
        let value = |file: &redb::ReadTransaction, name| {
            Some(file.open_table(META).ok()?.get(name).ok()??.value().to_vec())
        };
        let index = |name| Some(codec::decode_log_id(&value(&log, name)?).ok()?.index);
        let entries = || {
            log.open_table(LOG).ok()?.iter().ok()?.map(|row| Some(row.ok()?.0.value())).collect::<Option<_>>()
        };
        Some(Stored {
            term: value(&log, "vote")
                .and_then(|vote| codec::decode_vote(&vote).ok())
                .map_or(0, |vote| vote.leader_id.term),
            entries: entries().unwrap_or_default(),
            purged: index("purged"),
            committed: index("committed"),
            snapshot: value(&machine, "covers")
                .and_then(|meta| Some(codec::decode_snapshot_meta(&meta).ok()?.last_log_id?.index)),
        })
    }
}
