//! Simulates a machine's CPU speed and its two monotonic clocks.

use core::future::{Future, poll_fn};
use core::task::ready;
use core::time::Duration;
use std::sync::{Arc, Mutex, MutexGuard};

use futures_util::FutureExt as _;
use madsim::time::{Sleep, TimeHandle};
use zipnet_core::types::time::Time;

use crate::util::lock;

/// The rate of an accurate clock, in milliseconds per second.
pub const RIGHT: u64 = 1_000;

/// One core, infinitely fast by default. Clones share state.
#[derive(Clone, Debug, Default)]
pub struct Processor(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    /// How long a task takes each time that it wakes up.
    takes: Duration,
    /// When the tasks that have woken up will be done, in virtual time.
    busy_until: Duration,
    drift: Option<Drift>,
    /// What the clock showed when the current suspension began.
    suspended_at: Option<Time>,
    /// The nanoseconds that the clock has counted in earlier suspensions.
    slept: u64,
    timers: u64,
}

impl State {
    fn clock(&self, now: Time) -> Time {
        let Some(Drift { since, showed, speed }) = self.drift else { return now };
        Time(showed.0 + (now.0 - since.0).saturating_mul(speed) / RIGHT)
    }
}

/// A clock whose speed has changed.
#[derive(Clone, Copy, Debug)]
struct Drift {
    /// The virtual time of the change, and the clock's reading then.
    since: Time,
    showed: Time,
    speed: u64,
}

impl Processor {
    /// Makes each wakeup of a task take this long, during which the other tasks wait.
    pub fn slow_down(&self, takes: Duration) {
        self.state().takes = takes;
    }

    /// From `now` on, the clock advances by `speed` milliseconds per second.
    pub fn drift(&self, now: Time, speed: u64) {
        let showed = self.clock(now);
        self.state().drift = Some(Drift { since: now, showed, speed });
    }

    /// What the clock shows at this virtual time.
    #[must_use]
    pub fn clock(&self, now: Time) -> Time {
        self.state().clock(now)
    }

    /// The same for the clock that drives timers, which stands still during a suspension.
    #[must_use]
    pub fn awake(&self, now: Time) -> Time {
        let state = self.state();
        Time(state.suspended_at.unwrap_or_else(|| state.clock(now)).0 - state.slept)
    }

    /// How long the current suspension has lasted, if there is one.
    #[must_use]
    pub fn suspended_for(&self, now: Time) -> Option<Duration> {
        let state = self.state();
        Some(state.clock(now).since(state.suspended_at?))
    }

    pub(crate) fn suspend(&self, now: Time) {
        let shown = self.clock(now);
        self.state().suspended_at.get_or_insert(shown);
    }

    /// Ends the current suspension such that neither monotonic clock has counted it, as in some virtual machines. Returns
    /// how long it has lasted.
    pub fn hide_suspension(&self, now: Time) -> Option<Duration> {
        let slept = self.suspended_for(now);
        let mut state = self.state();
        let showed = state.suspended_at.take()?;
        let speed = state.drift.map_or(RIGHT, |drift| drift.speed);
        state.drift = Some(Drift { since: now, showed, speed });
        slept
    }

    pub(crate) fn wake(&self, now: Time) {
        let mut state = self.state();
        if let Some(since) = state.suspended_at.take() {
            state.slept += state.clock(now).0 - since.0;
        }
    }

    /// How many timers have expired in the machine's processes.
    #[must_use]
    pub fn timers(&self) -> u64 {
        self.state().timers
    }

    pub(crate) fn count_timer(&self) {
        self.state().timers += 1;
    }

    /// The virtual time to wait before checking whether the clock has advanced this much. A slow one may recover meanwhile.
    pub(crate) fn soonest(&self, counted: Duration) -> Duration {
        match self.state().drift.and_then(|drift| u32::try_from(drift.speed).ok()) {
            Some(speed) if u64::from(speed) > RIGHT => (counted / speed).saturating_mul(1_000),
            Some(_) | None => counted,
        }
    }

    /// A task that waits for its turn on this processor.
    pub(crate) fn runs<F: Future>(&self, task: F) -> impl Future<Output = F::Output> + use<F> {
        let (processor, mut task, mut turn) = (self.clone(), Box::pin(task), None);
        poll_fn(move |context| {
            turn = turn.take().or_else(|| processor.queue());
            if let Some(turn) = &mut turn {
                ready!(turn.poll_unpin(context));
            }
            turn = None;
            task.poll_unpin(context)
        })
    }

    fn queue(&self) -> Option<Sleep> {
        let mut state = self.state();
        if state.takes.is_zero() {
            return None;
        }
        let time = TimeHandle::current();
        state.busy_until = state.busy_until.max(time.elapsed()) + state.takes;
        Some(time.sleep(state.busy_until - time.elapsed()))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.0)
    }
}
