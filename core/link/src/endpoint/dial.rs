//! Dial scheduling: one dial per address at a time, with exponential backoff.

use std::time::Duration;

use zipnet_core::types::time::Time;

/// The wait after a first failure; doubles up to [`BACKOFF_MAX`].
const BACKOFF_MIN: Duration = Duration::from_millis(500);
/// The longest wait between two dials.
pub const BACKOFF_MAX: Duration = Duration::from_secs(5);
/// Enough doublings to exceed [`BACKOFF_MAX`].
const DOUBLINGS_MAX: u32 = 8;

const _: () = assert!(BACKOFF_MIN.as_millis() << DOUBLINGS_MAX > BACKOFF_MAX.as_millis());

/// The dial state of one address.
#[derive(Debug, Default)]
pub(super) struct Dial {
    is_running: bool,
    /// Consecutive failures.
    failures: u32,
    /// The earliest time of the next dial.
    pub(super) next: Time,
}

impl Dial {
    /// Whether to dial now. If so, the caller reports the result with [`Self::answered`] or [`Self::failed`].
    pub(super) fn begin(&mut self, now: Time) -> bool {
        let begins = !self.is_running && self.next <= now;
        self.is_running |= begins;
        begins
    }

    /// Records that an expected peer answered.
    pub(super) fn answered(&mut self, now: Time) {
        self.end();
        self.failures = 0;
        self.next = now.after(BACKOFF_MIN);
    }

    /// Records a failure and returns the number of consecutive failures.
    pub(super) fn failed(&mut self, now: Time, jitter: Duration) -> u32 {
        self.end();
        self.failures = self.failures.saturating_add(1);
        let doublings = self.failures.saturating_sub(1).min(DOUBLINGS_MAX);
        let wait = BACKOFF_MIN.saturating_mul(1 << doublings).min(BACKOFF_MAX);
        self.next = now.after(wait.saturating_add(jitter));
        self.failures
    }

    /// Starts again with the shortest wait.
    pub(super) fn forget_failures(&mut self, now: Time) {
        (self.failures, self.next) = (0, self.next.min(now.after(BACKOFF_MIN)));
    }

    fn end(&mut self) {
        assert!(self.is_running, "a dial ended without being started");
        self.is_running = false;
    }

    pub(super) const fn has_failed(&self) -> bool {
        self.failures > 0
    }

    pub(super) fn check_state(&self, now: Time, may_stay: bool) {
        assert!(self.is_running || self.next > Time::default(), "a dial ended without a backoff");
        assert!(
            self.is_running || self.next > now || may_stay,
            "a dial is kept for an address that is no longer known"
        );
        assert!(
            self.next.since(now) <= BACKOFF_MAX + Duration::from_secs(1),
            "the next dial is in {:?}, above the maximum backoff",
            self.next.since(now)
        );
    }

    /// Whether a dial or a backoff is in progress, so that this state must be kept.
    pub(super) fn is_active(&self, now: Time) -> bool {
        self.is_running || self.next > now
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_failures_of_an_earlier_outage_do_not_lengthen_the_waits() {
        let mut dial = Dial { is_running: false, failures: 9, next: Time(0).after(BACKOFF_MAX) };
        dial.forget_failures(Time(0));
        let now = Time(0).after(BACKOFF_MIN);
        assert!(!dial.begin(Time(0)) && dial.begin(now));
        assert_eq!((dial.failed(now, Duration::ZERO), dial.next), (1, now.after(BACKOFF_MIN)));
    }

    #[test]
    fn failed_dials_back_off_exponentially() {
        let (mut dial, mut now) = (Dial::default(), Time(0));
        let mut waits = Vec::new();
        for failures in 1..=12 {
            assert!(dial.begin(now) && !dial.begin(now), "once at a time");
            assert_eq!(dial.failed(now, Duration::ZERO), failures);
            waits.push(dial.next.since(now).as_millis());
            now = dial.next;
        }
        assert_eq!(waits[..5], [500, 1000, 2000, 4000, 5000]);
        assert!(waits[5..].iter().all(|wait| *wait == 5000) && dial.has_failed());
        assert!(dial.begin(now));
        dial.answered(now);
        assert!(!dial.has_failed() && !dial.begin(now) && dial.is_active(now) && !dial.is_active(dial.next));
    }
}
