//! What a simulated run delivered: the verdicts of its coded rounds, and the fate of its messages.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// How many finalized coded rounds had each verdict, by its name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct Verdicts {
    /// The verdicts of first rounds.
    pub first: BTreeMap<String, u64>,
    /// The verdicts of repeats.
    pub repeats: BTreeMap<String, u64>,
}

impl Verdicts {
    /// Whether no coded round was finalized.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.first.is_empty() && self.repeats.is_empty()
    }

    /// The counts with their names, such as `first rounds full`.
    pub fn named(&self) -> impl Iterator<Item = (String, u64)> {
        let kinds = [("first rounds", &self.first), ("repeats", &self.repeats)].into_iter();
        kinds.flat_map(|(kind, counts)| {
            counts.iter().map(move |(verdict, count)| (format!("{kind} {verdict}"), *count))
        })
    }
}

/// The fate of the messages that running clients were given. Each is counted in exactly one field from `landed` on.
///
/// A message is *interrupted* if its client crashed or was told to stop before it reported an outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct Delivery {
    /// All messages.
    pub offered: u64,
    /// Their payload bytes.
    pub offered_bytes: u64,
    /// The rounds, other than repeats, from the first message's to the last one's.
    pub first_rounds: u64,
    /// The client reported that it landed.
    pub landed: u64,
    /// The client reported that it collided or was lost.
    pub lost: u64,
    /// The client reported that its outcome is unknown.
    pub unknown: u64,
    /// The client reported that it was dropped unread.
    pub dropped: u64,
    /// The client had reported nothing when the run ended.
    pub pending: u64,
    /// Interrupted, and listed by a confirmed record of a round that it was sealed for.
    pub interrupted_landed: u64,
    /// Interrupted after it was sealed, and listed by no such record.
    pub interrupted_lost: u64,
    /// Interrupted before it was ever sealed.
    pub interrupted_queued: u64,
}

impl Delivery {
    /// The messages that count for the delivery rate: all but those that were interrupted in their client's queue.
    #[must_use]
    pub const fn counted(&self) -> u64 {
        self.offered.saturating_sub(self.interrupted_queued)
    }

    /// The messages that are in a confirmed record.
    #[must_use]
    pub const fn delivered(&self) -> u64 {
        self.landed.saturating_add(self.interrupted_landed)
    }

    /// The delivery rate in parts per million, rounded down. `None` if no message counts.
    #[must_use]
    pub const fn per_million(&self) -> Option<u64> {
        self.delivered().saturating_mul(1_000_000).checked_div(self.counted())
    }
}
