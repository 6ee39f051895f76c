//! A timer for a time of [`Host::now`]. That clock runs during a suspension, and the runtime's timers do not.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use openraft_rt::AsyncRuntime;
use zipnet_core::types::time::Time;

use crate::host::Host;

/// How late a timer may be before it is replaced. The two clocks are not read at the same instant.
const LATENESS_MAX: Duration = Duration::from_millis(10);

pub(super) struct Alarm<H: Host>(Option<Timer<H>>);

struct Timer<H: Host> {
    /// When it fires, by [`Host::now`] unless the machine is suspended, and by [`Host::awake`].
    at: Time,
    awake_at: Time,
    sleep: Pin<Box<<H::Runtime as AsyncRuntime>::Sleep>>,
}

impl<H: Host> Alarm<H> {
    pub(super) const fn new() -> Self {
        Self(None)
    }

    /// Makes it fire at `due` or earlier. A timer that fires early is harmless, and cheaper than a new one for every
    /// input.
    pub(super) fn set(&mut self, host: &H, due: Time) {
        let now = host.now();
        let awake_at = host.awake().after(due.since(now));
        let is_in_time = |timer: &Timer<H>| {
            now < timer.at && timer.at <= due && timer.awake_at <= awake_at.after(LATENESS_MAX)
        };
        if !self.0.as_ref().is_some_and(is_in_time) {
            self.0 = Some(Timer { at: due, awake_at, sleep: Box::pin(H::Runtime::sleep(due.since(now))) });
        }
    }

    pub(super) fn is_due(&self, host: &H) -> bool {
        self.0.as_ref().is_some_and(|timer| timer.awake_at <= host.awake())
    }
}

/// Resolves when the alarm fires, which unsets it. It can then be set again.
impl<H: Host> Future for Alarm<H> {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let fired = self.0.take_if(|timer| timer.sleep.as_mut().poll(context).is_ready());
        if fired.is_some() { Poll::Ready(()) } else { Poll::Pending }
    }
}
