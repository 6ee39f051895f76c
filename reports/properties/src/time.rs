//! Arithmetic on times that [`Time`] lacks.

use core::time::Duration;

use zipnet_core::types::time::Time;

/// The time that long before `time`, but not before the start.
pub(crate) fn earlier_by(time: Time, span: Duration) -> Time {
    Time(time.0.saturating_sub(Time::default().after(span).0))
}
