//! The rounds of a new deployment, for the commands that create one and for the simulator.
//!
//! A new deployment has the coded layout. Its period and send delay are the same with slots. None of this is a node's
//! default: a variable or a stored key that is missing means [`Variable::default`](crate::Variable::default).

use core::time::Duration;

use zipnet_core::layout::coded::{Code, PIECES_MAX, ROW_BYTES_MAX, TAG_BYTES};

use crate::duration;
use crate::variable::SEND_DELAY_MOST;

/// The interval between rounds.
pub const ROUND_PERIOD: &str = "7.5s";

/// The default timeouts of `zipnet publish` and `zipnet wait` do not suit a longer period, and it would save little.
pub const ROUND_PERIOD_MAX: Duration = Duration::from_secs(30);

/// The mean number of rounds that a message waits. It is the [`send_delay_at`] that period.
pub const SEND_DELAY: &str = "1";

/// The number of messages that a member is expected to write in a day.
pub const MESSAGES_PER_DAY: u16 = 5;

/// A day's messages are assumed to fall within this many hours.
pub const BUSY_HOURS: u32 = 8;

/// With smaller rows, an ordinary conversation needs repeats, which one absent member can make fail.
const ROW_BYTES_MIN: u32 = 16;

/// A vector has room for this many times the mean load of a busy round, if all messages have the greatest length.
const HEADROOM: u128 = 2;

/// The least variance of the time for which a send delay holds a message back, in square milliseconds. It is that of a
/// delay of 3 at a period of 3 s, whose standard deviation is 10.4 s.
const DELAY_VARIANCE_MIN: u128 = delay_variance(3, Duration::from_secs(3));

/// [`ROUND_PERIOD`] as a duration.
#[must_use]
pub fn round_period() -> Duration {
    duration::parse(ROUND_PERIOD).expect("the period is valid")
}

/// The size of a coded row for a group with this many members.
#[must_use]
pub fn row_bytes(members: u32) -> u32 {
    let load = Load {
        messages_per_day: u64::from(members) * u64::from(MESSAGES_PER_DAY),
        max_message_bytes: Code::DEFAULT.max_message_bytes(),
    };
    load.row_bytes(round_period())
}

/// The least send delay that spreads messages over enough time at this period, or else the longest valid one.
#[must_use]
pub fn send_delay_at(period: Duration) -> u32 {
    let is_enough = |rounds: &u32| delay_variance(*rounds, period) >= DELAY_VARIANCE_MIN;
    (1..SEND_DELAY_MOST).find(is_enough).unwrap_or(SEND_DELAY_MOST)
}

/// The number of rounds that a message waits is geometric, so its variance is `mean × (mean + 1)`.
const fn delay_variance(mean_rounds: u32, period: Duration) -> u128 {
    let mean = mean_rounds as u128;
    (mean * (mean + 1)).saturating_mul(period.as_millis().saturating_pow(2))
}

/// What a group is expected to write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Load {
    /// Of all members together.
    pub messages_per_day: u64,
    /// The length of the longest message.
    pub max_message_bytes: usize,
}

impl Load {
    /// The size of a coded row in a new deployment with this load and period. It is always a valid size.
    #[must_use]
    pub fn row_bytes(self, period: Duration) -> u32 {
        self.least_row_bytes(period).clamp(ROW_BYTES_MIN, ROW_BYTES_MAX)
    }

    /// The smallest row that carries the load and leaves bursts to repeats. It may exceed [`ROW_BYTES_MAX`].
    #[must_use]
    pub fn least_row_bytes(self, period: Duration) -> u32 {
        let longest = self.max_message_bytes as u128 + TAG_BYTES as u128;
        let bytes_per_day = longest.saturating_mul(self.messages_per_day.into());
        let busy_ms = u128::from(BUSY_HOURS) * 3_600_000;

        let capacity = bytes_per_day.saturating_mul(HEADROOM * period.as_millis()).div_ceil(busy_ms);
        let row_bytes = capacity.max(longest).div_ceil(PIECES_MAX as u128);
        u32::try_from(row_bytes).unwrap_or(u32::MAX)
    }
}

#[cfg(test)]
mod tests {
    use std::string::ToString;

    use super::*;

    #[test]
    fn the_send_delay_suits_the_period() {
        assert_eq!(send_delay_at(round_period()).to_string(), SEND_DELAY);
    }

    #[test]
    fn a_shorter_period_needs_a_longer_delay() {
        for (period_ms, rounds) in [(30_000, 1), (7_000, 2), (5_000, 2), (3_000, 3), (1_000, 10), (0, 1_000)]
        {
            assert_eq!(send_delay_at(Duration::from_millis(period_ms)), rounds, "{period_ms} ms");
        }
    }

    #[test]
    fn rows_grow_only_for_big_groups() {
        for (members, bytes) in [(0, 16), (50, 16), (2_741, 16), (2_742, 17), (10_000, 59), (u32::MAX, 128)] {
            assert_eq!(row_bytes(members), bytes, "{members} members");
        }
    }

    #[test]
    fn rows_hold_the_longest_message() {
        let load = Load { messages_per_day: 0, max_message_bytes: 14_832 };
        assert_eq!(load.row_bytes(round_period()), 32);
    }
}
