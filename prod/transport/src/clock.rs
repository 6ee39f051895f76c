//! A node's two monotonic clocks. `Instant` and tokio's timers stop while the machine is suspended, so they must not
//! measure a message's deadline or a key's age.

use std::time::{Duration, Instant};

use nix::time::ClockId;
use zipnet_core::types::time::Time;

use crate::system::time_since;

/// The clock that runs at the rate of `Instant`, and also during a suspension.
const CONTINUOUS: ClockId = ClockId::from_raw(cfg_select! {
    any(target_os = "linux", target_os = "android", target_os = "openbsd") => libc::CLOCK_BOOTTIME,
    target_vendor = "apple" => libc::CLOCK_MONOTONIC_RAW,
    _ => libc::CLOCK_MONOTONIC,
});

/// How late [`sleep`] may end after a suspension.
const SLEEP_STEP: Duration = Duration::from_secs(10);

/// Measures the time since its start, with and without suspensions. Setting the system's date affects neither.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
    continuous: Duration,
    awake: Instant,
}

impl Clock {
    /// Starts at zero.
    #[must_use]
    pub fn start() -> Self {
        Self { continuous: continuous(), awake: Instant::now() }
    }

    /// The time including suspensions.
    #[must_use]
    pub fn now(&self) -> Time {
        Time(0).after(continuous().saturating_sub(self.continuous))
    }

    /// The time excluding suspensions.
    #[must_use]
    pub fn awake(&self) -> Time {
        time_since(self.awake)
    }
}

/// Waits until `duration` has passed, including suspensions.
pub async fn sleep(duration: Duration) {
    let end = continuous().saturating_add(duration);
    while let Some(left) = end.checked_sub(continuous()) {
        tokio::time::sleep(left.min(SLEEP_STEP)).await;
    }
}

fn continuous() -> Duration {
    CONTINUOUS.now().expect("reading a clock that the system has does not fail").into()
}
