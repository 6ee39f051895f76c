//! Internal constants of nodes, which operators cannot set but simulations may vary.

use std::collections::BTreeMap;

use crate::body::{Body, Shape};
use crate::diagnostic::Kind;
use crate::reader::found;

/// Each constant with its minimum and maximum. `zipnet_link::config::tuning` explains what they mean.
pub const TUNING: [(&str, u64, u64); 10] = [
    ("snapshot_every", 20, 100_000),
    ("keep_after_snapshot", 0, 100_000),
    ("entries_per_request", 8, 1_024),
    ("request_bytes", 64 << 10, 4 << 20),
    ("tail_bytes", 0, 1 << 30),
    ("proposals_max", 4, 65_536),
    ("requests_per_peer", 4, 65_536),
    ("arrivals_max", 0, 65_536),
    ("messages_max", 4, 65_536),
    ("rekey_s", 120, 86_400),
];

/// How many rounds a file of an archive covers. It is rounded down to a power of two.
pub const ROUNDS_PER_FILE: &str = "rounds_per_file";
/// The archives' `--keep-rounds`.
pub const KEEP_ROUNDS: &str = "keep_rounds";
/// How many reports of a reader's node can wait for its application.
pub const READER_QUEUE: &str = "reader_queue";
/// The readers' and members' `--archive-wait`, in seconds.
pub const ARCHIVE_WAIT: &str = "archive_wait_s";
/// The members' `--keep`, in seconds.
pub const MEMBER_KEEP: &str = "member_keep_s";
/// How many bytes beside a vector the message of an untrusted peer may have.
pub const MESSAGE_OVERHEAD: &str = "message_overhead";
/// Its least value, which is enough for every message of a client.
pub const MESSAGE_OVERHEAD_MIN: u64 = 512;

/// [`TUNING`], followed by the constants of readers, archives and links.
pub fn all() -> impl Iterator<Item = (&'static str, u64, u64)> {
    TUNING.into_iter().chain([
        (ROUNDS_PER_FILE, 2, 1_024),
        (KEEP_ROUNDS, 1, 100_000),
        (READER_QUEUE, 2, 4_096),
        (MESSAGE_OVERHEAD, MESSAGE_OVERHEAD_MIN, 16 << 10),
        (ARCHIVE_WAIT, 45, 600),
        (MEMBER_KEEP, 10, 86_400),
    ])
}

/// Overrides of some constants. The others keep their production values.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tuning(pub BTreeMap<&'static str, u64>);

impl Tuning {
    /// Reads a table of them.
    pub(crate) fn read(body: &mut Body<'_, '_, '_>) -> Option<Self> {
        let mut values = BTreeMap::new();
        let mut good = true;
        for (name, min, max) in all() {
            let Some(value) = body.value(name) else { continue };
            let number = value.get_ref().as_integer();
            let number = number.and_then(|number| u64::from_str_radix(number.as_str(), number.radix()).ok());
            if let Some(number) = number.filter(|number| (min..=max).contains(number)) {
                values.insert(name, number);
            } else {
                let expected = Shape::Integer { min, max }.words();
                body.reader.error(Kind::OutOfRange, value.span(), expected, found(value.get_ref()));
                good = false;
            }
        }
        good.then_some(Self(values))
    }
}
