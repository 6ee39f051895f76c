//! Reads the part of a server's log that would survive a power failure, independently of the code that wrote it.

use redb::{ReadableDatabase as _, ReadableTable as _, TableDefinition};
use zipnet_core::types::id::PeerId;
use zipnet_facts::Fact;
use zipnet_node::consensus::{LOG_FILE, MACHINE_FILE, codec};
use zipnet_node::server::founding::{self, Former};
use zipnet_properties::model::Stored;
use zipnet_properties::{Internal, Seen};
use zipnet_sim_world::disk::{DiskCounts, DiskImage};
use zipnet_sim_world::random::Random;

pub(super) const LOG: TableDefinition<'_, u64, &[u8]> = TableDefinition::new("log");
pub(super) const META: TableDefinition<'_, &str, &[u8]> = TableDefinition::new("meta");

/// Reading a disk takes as long as a round, so it is read only once the events since the last read weigh this much.
const WORTH_A_LOOK: u32 = 128;

/// One run in this many looks at every vote and record signature, like every run while a disk is slow.
const THOROUGH_RUNS: u64 = 16;

/// How many such looks a disk gets, which bounds their cost in a long run.
const THOROUGH_LOOKS: u32 = 200;

/// The disk of a node.
#[derive(Debug)]
pub(super) struct Remains {
    platter: DiskImage,
    worth: u32,
    is_thorough: bool,
    thorough_looks: u32,
    /// The term and the index of its newest acknowledgment.
    acknowledged: (u64, Option<u64>),
    /// The last read, which is valid until the disk is used again.
    last: Option<(DiskCounts, Stored)>,
}

impl Remains {
    /// All disks of a run get the same `random`.
    pub(super) fn new(platter: DiskImage, mut random: Random) -> Self {
        let is_thorough = random.below(THOROUGH_RUNS) == 0;
        Self { platter, worth: 0, is_thorough, thorough_looks: 0, acknowledged: (0, None), last: None }
    }

    /// The durable state after this event, if a read is due. `None` also if the disk is not to be trusted.
    pub(super) fn after(&mut self, seen: Seen<'_>) -> Option<Stored> {
        // The weights in a usual run, and where a short race must not pass between two looks.
        let (usual, thorough) = match seen {
            Seen::Fact(Fact::Truncated { .. } | Fact::SnapshotInstalled { .. }) => {
                (WORTH_A_LOOK, WORTH_A_LOOK)
            }
            Seen::Internal(Internal::Acknowledges { term, index }) if (term, index) > self.acknowledged => {
                let (before, _) = core::mem::replace(&mut self.acknowledged, (term, index));
                if before < term { (32, WORTH_A_LOOK) } else { (0, 32) }
            }
            Seen::Fact(Fact::VoteSynced { .. }) => (8, WORTH_A_LOOK),
            Seen::Fact(Fact::SnapshotTaken { .. }) => (4, WORTH_A_LOOK),
            Seen::Internal(Internal::Vouches { .. }) => (1, WORTH_A_LOOK),
            // Terms start over in another log.
            Seen::Fact(Fact::Opened { .. }) => {
                (self.acknowledged, self.last) = Default::default();
                return None;
            }
            _ => return None,
        };
        let is_thorough = self.platter.is_slow() || self.is_thorough && self.thorough_looks < THOROUGH_LOOKS;
        self.worth += if is_thorough { thorough } else { usual };
        if self.worth < WORTH_A_LOOK {
            return None;
        }
        self.worth = 0;
        let counts = self.platter.counts();
        if self.last.as_ref().is_none_or(|(then, _)| *then != counts) {
            self.thorough_looks += 1;
            self.last = self.read().map(|stored| (counts, stored));
        }
        self.last.as_ref().map(|(_, stored)| stored.clone())
    }

    /// What the list of former voters says, if the event shows that this server opens a log as one of them.
    pub(super) fn founder(&self, server: &PeerId, seen: Seen<'_>) -> Option<Seen<'static>> {
        let Seen::Fact(Fact::Opened { store, .. }) = seen else { return None };
        let former = Former::from_text(&self.platter.text(founding::FILE)?)?;
        (former.store_of(server) == Some(*store))
            .then_some(Seen::Internal(Internal::Founds { is_recorded: former.taken }))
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
