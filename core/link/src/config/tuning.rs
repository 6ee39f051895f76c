//! Internal intervals, batch sizes and queue lengths.
//!
//! No guarantee depends on these values as long as each is in range. Nodes use the defaults, except for the key lifetime. The simulator also draws
//! others, especially small ones, to expose bugs at the limits.

use core::fmt;
use core::time::Duration;

use zipnet_core::wire::series::REPEATS_MAX;

/// When a client considers a round abandoned. It does not know the servers' deadline, so it uses their default.
pub const ROUND_DEADLINE: Duration = Duration::from_secs(15);

/// The shortest `ZIPNET_KEY_LIFETIME`.
pub const KEY_LIFETIME_MIN: Duration = Duration::from_secs(120);

/// How far a round key may outlive `rekey_s` while it waits to be replaced.
const REKEY_GRACE: Duration = Duration::from_secs(60 * 60);

/// The tuning values of one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tuning {
    /// The leader's heartbeat interval in milliseconds. Election timeouts derive from it or from path latency. Equal on all
    /// servers of a committee.
    pub heartbeat_ms: u64,
    /// The fewest entries between snapshots. A large snapshot also waits until the log has grown by its size.
    pub snapshot_every: u64,
    /// The number of entries kept in the log behind a snapshot, for slightly lagging followers.
    pub keep_after_snapshot: u64,
    /// The most entries in one request to a follower.
    pub entries_per_request: u64,
    /// About how many bytes of entries are read for one request. It carries at least one entry.
    pub request_bytes: u64,
    /// The size of the in-memory cache of written entries, in bytes. Above `request_bytes`, an up-to-date follower causes
    /// no disk reads.
    pub tail_bytes: u64,
    /// The most proposals queued for openraft. Further ones are dropped and retried.
    pub proposals_max: u64,
    /// The most concurrent requests of one server. An honest one has a handful.
    pub requests_per_peer: u64,
    /// Arrivals that wait for the loop, besides one of each connection.
    pub arrivals_max: u64,
    /// The most messages of a client that wait for their round.
    pub messages_max: u64,
    /// How long a round key is used before it is due for replacement, in seconds.
    pub rekey_s: u64,
}

impl Default for Tuning {
    /// With the defaults, a lost leader is replaced after 4.5 to 6 s, or later over high-latency paths.
    fn default() -> Self {
        Self {
            heartbeat_ms: 500,
            snapshot_every: 500,
            keep_after_snapshot: 100,
            entries_per_request: 64,
            request_bytes: 256 << 10,
            tail_bytes: 1 << 20,
            proposals_max: 256,
            requests_per_peer: 64,
            arrivals_max: 64,
            messages_max: 1_024,
            rekey_s: 24 * 60 * 60,
        }
    }
}

impl Tuning {
    /// How long a round key is used before it is due for replacement.
    #[must_use]
    pub const fn rekey(&self) -> Duration {
        Duration::from_secs(self.rekey_s)
    }

    /// The maximum age of a round key, given the `round_deadline`. Long enough that an honest committee never loses a round
    /// to it, even if the key is due at the start of the longest series.
    #[must_use]
    pub fn key_age_max(&self, round_deadline: Duration) -> Duration {
        let series_max = round_deadline.saturating_mul(u32::from(REPEATS_MAX) + 1);
        self.rekey() + REKEY_GRACE.min(self.rekey()).max(series_max)
    }
}

/// The name and range of one tuning value.
#[derive(Clone, Copy)]
pub struct Knob {
    /// The field name.
    pub name: &'static str,
    /// The smallest value that keeps the node's guarantees.
    pub least: u64,
    /// The largest value.
    pub most: u64,
    field: fn(&mut Tuning) -> &mut u64,
}

/// All values in field order, except the heartbeat, which limits the distance between servers.
pub const KNOBS: [Knob; 10] = [
    knob("snapshot_every", 20, 100_000, |tuning| &mut tuning.snapshot_every),
    knob("keep_after_snapshot", 0, 100_000, |tuning| &mut tuning.keep_after_snapshot),
    knob("entries_per_request", 8, 1_024, |tuning| &mut tuning.entries_per_request),
    knob("request_bytes", 64 << 10, 4 << 20, |tuning| &mut tuning.request_bytes),
    knob("tail_bytes", 0, 1 << 30, |tuning| &mut tuning.tail_bytes),
    knob("proposals_max", 4, 65_536, |tuning| &mut tuning.proposals_max),
    knob("requests_per_peer", 4, 65_536, |tuning| &mut tuning.requests_per_peer),
    knob("arrivals_max", 0, 65_536, |tuning| &mut tuning.arrivals_max),
    knob("messages_max", 4, 65_536, |tuning| &mut tuning.messages_max),
    knob("rekey_s", KEY_LIFETIME_MIN.as_secs(), 24 * 60 * 60, |tuning| &mut tuning.rekey_s),
];

const fn knob(name: &'static str, least: u64, most: u64, field: fn(&mut Tuning) -> &mut u64) -> Knob {
    Knob { name, least, most, field }
}

impl Knob {
    /// Reads the value.
    #[must_use]
    pub fn get(&self, tuning: &Tuning) -> u64 {
        let mut tuning = *tuning;
        *(self.field)(&mut tuning)
    }

    /// Sets the value, clamped to its range.
    pub fn set(&self, tuning: &mut Tuning, value: u64) {
        *(self.field)(tuning) = value.clamp(self.least, self.most);
    }
}

impl fmt::Debug for Knob {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} in {}..={}", self.name, self.least, self.most)
    }
}

/// Converts a value to `usize`, saturating.
#[must_use]
pub fn count(value: u64) -> usize {
    usize::try_from(value).unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_value_has_a_knob_of_its_own_and_the_defaults_are_in_range() {
        let usual = Tuning::default();
        let fields = format!("{usual:?}").matches(": ").count();
        assert_eq!(fields, KNOBS.len() + 1, "a value without a knob is never drawn");
        for knob in KNOBS {
            assert!((knob.least..=knob.most).contains(&knob.get(&usual)), "{knob:?}");
            let mut other = usual;
            knob.set(&mut other, 0);
            assert_eq!(knob.get(&other), knob.least);
            let mut named = format!("{other:?}");
            let was = format!("{}: {}", knob.name, knob.get(&usual));
            named = named.replace(&format!("{}: {}", knob.name, knob.least), &was);
            assert_eq!(named, format!("{usual:?}"), "{knob:?} changes another value");
        }
    }
}
