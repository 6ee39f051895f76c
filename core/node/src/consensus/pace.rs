//! Congestion control for log replication: the size and the timeout of `Append` requests to one peer.
//!
//! Entries contain round vectors, so on a slow or distant path a request with a few of them takes much longer than a
//! heartbeat. A request that times out too early is resent needlessly, and delays the next. The size limit therefore
//! doubles after fast replies and halves after a timeout, and the timeout follows the latency with exponential backoff,
//! much as in TCP (RFC 5681, RFC 6298).

use std::time::Duration;

/// The initial size limit of a request.
const BYTES_START: usize = 64 << 10;
/// The lowest size limit. A single entry is never split.
const BYTES_MIN: usize = 16 << 10;
/// The highest size limit. Only a request with a single entry may exceed it.
const BYTES_MAX: usize = 4 << 20;
/// How many times the timeout may double.
const DOUBLINGS_MAX: u32 = 6;

/// Whether entries of these lengths are large enough to justify an empty request first, which checks that the peer has
/// the preceding entry.
pub(super) fn is_heavy(lengths: impl Iterator<Item = usize>) -> bool {
    lengths.fold(0, usize::saturating_add) > BYTES_MIN
}

/// The current size limit and timeout backoff for one peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Pace {
    bytes: usize,
    doublings: u32,
}

impl Default for Pace {
    fn default() -> Self {
        Self { bytes: BYTES_START, doublings: 0 }
    }
}

impl Pace {
    /// How many entries of these lengths fit in one request: at least one, unless there is none.
    pub(super) fn fits(self, lengths: impl Iterator<Item = usize>) -> usize {
        let mut total = 0_usize;
        lengths
            .enumerate()
            .take_while(|(place, len)| {
                total = total.saturating_add(*len);
                *place == 0 || total <= self.bytes
            })
            .count()
    }

    /// How many more bytes of entries may follow those in flight.
    pub(super) const fn room(self, in_flight: usize) -> usize {
        self.bytes.saturating_sub(in_flight)
    }

    /// The timeout of a request with entries, given the timeout `usual` of one without.
    pub(super) fn timeout(self, usual: Duration) -> Duration {
        usual * (1 << self.doublings)
    }

    /// Records that a request with `bytes` of entries was answered after `took`.
    pub(super) fn arrived(&mut self, bytes: usize, took: Duration, usual: Duration) {
        let lasting = (0..DOUBLINGS_MAX).find(|doublings| usual * (1 << doublings) >= took * 2);
        self.doublings = lasting.unwrap_or(DOUBLINGS_MAX);
        let used = bytes >= self.bytes / 2;
        if used && took * 2 <= usual * 3 {
            self.bytes = (self.bytes * 2).min(BYTES_MAX);
        }
    }

    /// Resets the backoff when the link closes. The size limit is kept.
    pub(super) fn disconnected(&mut self) {
        self.doublings = 0;
    }

    /// Records a timeout: halves the size limit and doubles the timeout.
    pub(super) fn late(&mut self) {
        self.bytes = (self.bytes / 2).max(BYTES_MIN);
        self.doublings = (self.doublings + 1).min(DOUBLINGS_MAX);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const USUAL: Duration = Duration::from_millis(375);

    #[test]
    fn a_request_holds_what_the_path_carries_and_at_least_one_entry() {
        let pace = Pace::default();
        assert_eq!(pace.fits([BYTES_START, 1].into_iter()), 1);
        assert_eq!(pace.fits([BYTES_START - 1, 1, 1].into_iter()), 2);
        assert_eq!(pace.fits([BYTES_MAX * 2].into_iter()), 1, "one entry is never cut");
        assert_eq!(pace.fits([usize::MAX, usize::MAX].into_iter()), 1);
        assert_eq!(pace.fits([0; 64].into_iter()), 64);
        assert_eq!(pace.fits(std::iter::empty()), 0);
    }

    #[test]
    fn quick_replies_let_requests_grow_and_late_ones_let_them_shrink() {
        let mut pace = Pace::default();
        pace.arrived(100, USUAL / 2, USUAL);
        assert_eq!(pace, Pace::default(), "a small request says nothing about large ones");
        for _ in 0..20 {
            pace.arrived(pace.bytes, USUAL / 2, USUAL);
        }
        assert_eq!((pace.bytes, pace.timeout(USUAL)), (BYTES_MAX, USUAL));
        for _ in 0..20 {
            pace.late();
        }
        assert_eq!((pace.bytes, pace.timeout(USUAL)), (BYTES_MIN, USUAL * 64));
    }

    #[test]
    fn a_lost_link_takes_the_patience_with_it_and_not_what_the_path_carries() {
        let mut pace = Pace::default();
        for _ in 0..20 {
            pace.late();
        }
        pace.disconnected();
        assert_eq!((pace.bytes, pace.timeout(USUAL)), (BYTES_MIN, USUAL));
    }

    #[test]
    fn patience_settles_at_twice_what_replies_take() {
        let mut pace = Pace::default();
        for _ in 0..3 {
            pace.late();
        }
        pace.arrived(BYTES_MIN, Duration::from_millis(600), USUAL);
        assert_eq!((pace.bytes, pace.timeout(USUAL)), (BYTES_MIN, USUAL * 4), "it would be late at less");
        pace.arrived(BYTES_MIN, Duration::from_millis(100), USUAL);
        assert_eq!((pace.bytes, pace.timeout(USUAL)), (BYTES_MIN * 2, USUAL));
        pace.arrived(BYTES_MIN, Duration::MAX / 4, USUAL);
        assert_eq!(pace.timeout(USUAL), USUAL * 64);
    }
}
