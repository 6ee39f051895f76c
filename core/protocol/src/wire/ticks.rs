//! The time that a first round covers: a range of ticks on its leader's timeline. A tick lasts one round period.
//!
//! The range is in the second half of the header's nonce, so it changes neither the format nor the digest of a header.

use core::time::Duration;

use crate::wire::message::Header;

/// The longest time that one round covers, unless a single tick is longer. With the default round deadline, that is
/// enough for the round after the longest series.
const SPAN_MAX: Duration = Duration::from_secs(270);

/// The ticks that a first round covers. Any values are valid, because the leader is not trusted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ticks {
    /// Names the leader's clock. Times on different timelines cannot be compared.
    pub timeline: u32,
    /// When the leader opened the round, in milliseconds. The header holds the lowest 48 bits.
    pub opened_ms: u64,
    /// The length of a tick. Zero counts as one.
    pub period_ms: u32,
    /// How many ticks it covers, up to the last one that had ended at the opening.
    pub count: u16,
}

impl Ticks {
    /// The length of a tick.
    #[must_use]
    pub fn period(self) -> Duration {
        Duration::from_millis(self.period_ms.max(1).into())
    }

    /// The number of the last tick. Tick `n` ends `n` periods after the start of the timeline.
    #[must_use]
    pub fn last(self) -> u64 {
        self.opened_ms.checked_div(self.period_ms.into()).unwrap_or(self.opened_ms)
    }

    /// The time from the end of the last tick to the opening.
    #[must_use]
    pub fn lag(self) -> Duration {
        Duration::from_millis(self.opened_ms.checked_rem(self.period_ms.into()).unwrap_or(0))
    }

    /// The length of the range.
    #[must_use]
    pub fn span(self) -> Duration {
        self.period().saturating_mul(self.count.into()).min(span_max(self.period()))
    }

    /// Replaces the second half of a nonce.
    pub fn write(self, nonce: &mut [u8; 32]) {
        nonce[16..20].copy_from_slice(&self.timeline.to_le_bytes());
        nonce[20..26].copy_from_slice(&self.opened_ms.to_le_bytes()[..6]);
        nonce[26..30].copy_from_slice(&self.period_ms.to_le_bytes());
        nonce[30..].copy_from_slice(&self.count.to_le_bytes());
    }
}

/// The longest time that one round covers at this period.
#[must_use]
pub(crate) fn span_max(period: Duration) -> Duration {
    SPAN_MAX.max(period)
}

impl Header {
    /// The ticks that it covers. They mean nothing in a repeat.
    #[must_use]
    pub const fn ticks(&self) -> Ticks {
        let [.., t0, t1, t2, t3, o0, o1, o2, o3, o4, o5, p0, p1, p2, p3, c0, c1] = self.nonce;
        Ticks {
            timeline: u32::from_le_bytes([t0, t1, t2, t3]),
            opened_ms: u64::from_le_bytes([o0, o1, o2, o3, o4, o5, 0, 0]),
            period_ms: u32::from_le_bytes([p0, p1, p2, p3]),
            count: u16::from_le_bytes([c0, c1]),
        }
    }
}
