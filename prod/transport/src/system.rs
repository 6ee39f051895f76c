//! The operating system's clocks, randomness and processors.

use core::num::NonZero;
use std::sync::LazyLock;
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use zipnet_core::types::time::Time;

/// The time since `start`, excluding suspensions. A node needs a [`Clock`](crate::clock::Clock), which counts them.
#[must_use]
pub fn time_since(start: Instant) -> Time {
    Time(u64::try_from(start.elapsed().as_nanos()).unwrap_or(u64::MAX))
}

/// Seconds since the Unix epoch.
#[must_use]
pub fn wall_clock() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_secs())
}

/// How many threads can run in parallel. Determined once, because Linux reads several cgroup files for it.
#[must_use]
pub fn threads() -> usize {
    static THREADS: LazyLock<usize> =
        LazyLock::new(|| std::thread::available_parallelism().map_or(1, NonZero::get));
    *THREADS
}

/// Fresh secret randomness of the operating system.
///
/// # Panics
/// If the operating system provides none, since no secret can be generated then.
#[must_use]
pub fn random() -> [u8; 32] {
    let mut bytes = [0; 32];
    getrandom::fill(&mut bytes).expect("the operating system failed to provide random bytes");
    bytes
}
