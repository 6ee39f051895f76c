//! Values that the flags of several commands take: seeds, durations, and points in a run.

use core::time::Duration;

use zipnet_facts::duration::{self, Invalid};
use zipnet_reports_format::Seconds;

const EXAMPLES: &str = "such as 500ms, 2.5s, 1m30s or 2h";

/// A point in a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Moment {
    /// The event with this number.
    Event(u64),
    /// Simulated time since the start.
    Time(Seconds),
}

/// Parses a seed.
pub(crate) fn seed(text: &str) -> Result<u64, String> {
    text.parse().ok().ok_or_else(|| format!("expected a whole number from 0 to {}", u64::MAX))
}

/// Parses a duration as scenario files have it. Like any number on the command line, it may start with `+`.
pub(crate) fn time(text: &str) -> Result<Duration, String> {
    duration::parse(text.strip_prefix('+').unwrap_or(text)).map_err(|invalid| match invalid {
        Invalid::NoNumber | Invalid::NoUnit | Invalid::WrongUnit => format!("expected a duration {EXAMPLES}"),
        Invalid::TooPrecise => "expected a whole number of milliseconds".to_owned(),
        Invalid::TooLong => "the duration is too long".to_owned(),
    })
}

/// Parses a time limit: a duration above zero.
pub(crate) fn budget(text: &str) -> Result<Duration, String> {
    Some(time(text)?)
        .filter(|time| !time.is_zero())
        .ok_or_else(|| "expected a duration above zero".to_owned())
}

/// Parses an event number, or a duration since the start of the run.
pub(crate) fn moment(text: &str) -> Result<Moment, String> {
    text.parse()
        .map(Moment::Event)
        .or_else(|_| time(text).map(|time| Moment::Time(time.into())))
        .map_err(|reason| format!("{reason}, or an event number"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_budget_names_its_unit() {
        assert_eq!(budget("90s"), Ok(Duration::from_secs(90)));
        assert_eq!(budget("+10m"), Ok(Duration::from_secs(600)));
        assert_eq!(budget("2d"), Ok(Duration::from_secs(172_800)));
        assert_eq!(budget("1ms"), Ok(Duration::from_millis(1)));
        for wrong in ["", "s", "10", "0s", "30M", "0.5ms", "-1s", "99999999999999999999h", "5ü"] {
            assert!(budget(wrong).is_err(), "{wrong} was read");
        }
    }

    #[test]
    fn a_moment_without_a_unit_is_an_event() {
        assert_eq!(moment("7"), Ok(Moment::Event(7)));
        assert_eq!(moment("0s"), Ok(Moment::Time(Seconds::ZERO)));
        assert_eq!(moment("1m0.5s"), Ok(Moment::Time(Seconds::from_millis(60_500))));
        assert!(moment("2.5").is_err());
    }
}
