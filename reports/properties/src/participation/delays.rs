//! Bounds how much the network has delayed a header and its envelope.

use core::cmp::Reverse;
use core::time::Duration;

use zipnet_core::types::time::Time;

/// The hops of a header and its envelope over a relay.
pub(super) const HOPS: u8 = 4;

/// The recent delays on some paths, each with the time until which it can affect a round trip.
#[derive(Debug, Default)]
pub(super) struct Delays(Vec<(Duration, Time)>);

impl Delays {
    /// Notes a delay that begins now. A round trip that is on time lasts for at most `deadline`.
    pub(super) fn add(&mut self, now: Time, delay: Duration, deadline: Duration) {
        self.0.retain(|(_, until)| now <= *until);
        self.0.push((delay, now.after(delay + deadline)));
    }

    /// The most that these delays and those on `other` paths can add to one round trip.
    pub(super) fn worst_with(&self, other: &Self, now: Time) -> Duration {
        let mut recent = Vec::from_iter(self.0.iter().chain(&other.0).filter(|(_, until)| now <= *until));
        recent.sort_unstable_by_key(|(delay, _)| Reverse(*delay));
        recent.iter().take(HOPS.into()).map(|(delay, _)| delay).sum()
    }
}
