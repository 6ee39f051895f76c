//! The observations of [`Seen::Fault`](super::Seen::Fault).

use core::time::Duration;

use zipnet_core::checks::Mixed;
use zipnet_core::types::id::Digest;

/// What goes wrong at the node, or what the adversary does there.
#[derive(Clone, Copy, Debug)]
pub enum Fault<'a> {
    /// A fault that affects the node, its disk, its clock or its links begins or ends. Only simulations report this.
    Changed {
        /// Whether the node itself is free of faults from here on.
        over: bool,
    },
    /// Like [`Fault::Changed`], for a fault which only delays the server's signatures of records.
    SignaturesDelayed {
        /// Whether the node itself is free of all faults from here on.
        over: bool,
    },
    /// The [`Fault::Changed`] that follows begins a fault which only throttles one of the node's routes.
    RouteThrottled {
        /// The bytes per second that pass in each direction.
        bandwidth: u64,
        /// Whether records reach the node with their empty slots.
        has_full_records: bool,
    },
    /// The process is frozen, or runs again.
    Paused {
        /// Whether it runs again.
        over: bool,
    },
    /// The pause that is about to end was a suspension of the machine.
    Suspended {
        /// How long it lasted.
        slept: Duration,
    },
    /// The pause that is about to end was a suspension of a virtual machine, whose monotonic clocks have stood still.
    ClocksStood {
        /// How long it lasted.
        slept: Duration,
    },
    /// The node's wall clock is set forward by this much.
    WallClockJumps(Duration),
    /// The node's monotonic clock changes its speed.
    Drifts {
        /// Whether the clock has returned to its normal speed.
        over: bool,
    },
    /// A fault that drops, changes or adds messages at the node begins or ends. Several may overlap.
    Tampers {
        /// Whether this one ends.
        over: bool,
    },
    /// The node has failed to read or write one of its small files.
    FileFailed,
    /// The node's disk was deliberately wiped or rolled back.
    DiskLost,
    /// From here on, the node is Byzantine.
    Deviates,
    /// From here on, the node also replays old messages or sends unsigned ones. It is otherwise honest.
    Replays,
    /// Byzantine nodes have the identity key of this server, which itself stays honest.
    LeaksKey,
    /// The adversary makes the node send the record with this digest.
    ForgesRecord(Digest),
    /// An attacker that has everything of this client but its memory has sealed under the same header, right after it.
    PadsGuessed(&'a Mixed<'a>),
    /// That attacker has drawn a slot, or a lot in this [section](crate::slots::section).
    SlotGuessed {
        /// The digest of the header.
        header: Digest,
        /// The guessed slot or section.
        slot: u32,
    },
}
