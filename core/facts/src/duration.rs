//! Parses the durations in flags, settings and scenarios: one or more decimal numbers, each followed by a unit.
//!
//! No library can do this. `jiff` refuses the documented `1.5d`, and `humantime` panics on a sum that just overflows, which
//! a peer could send in a descriptor.

use alloc::format;
use alloc::string::String;
use core::time::Duration;

use crate::pasted;

/// The units in which durations are written, each with its length in milliseconds. Fingerprints depend on this list.
pub const UNITS: [(&str, u64); 4] = [("ms", 1), ("s", 1_000), ("m", 60_000), ("h", 3_600_000)];

/// One number with its unit in the short spelling, as a regular expression. A duration is one or more of these.
pub const TERM_PATTERN: &str = r"[0-9]+(\.[0-9]+)?(ms|s|m|h|d)";

/// The units that are read. A month has 30.44 days, and a year 365.25.
const SPELLINGS: [(&[&str], Duration); 10] = [
    (&["ns", "nsec", "nanos"], Duration::from_nanos(1)),
    (&["us", "µs", "usec"], Duration::from_micros(1)),
    (&["ms", "msec", "msecs", "millis", "millisecond", "milliseconds"], Duration::from_millis(1)),
    (&["s", "sec", "secs", "second", "seconds"], Duration::from_secs(1)),
    (&["m", "min", "mins", "minute", "minutes"], Duration::from_mins(1)),
    (&["h", "hr", "hrs", "hour", "hours"], Duration::from_hours(1)),
    (&["d", "day", "days"], Duration::from_hours(24)),
    (&["w", "wk", "wks", "week", "weeks"], Duration::from_hours(7 * 24)),
    (&["M", "month", "months"], Duration::from_secs(2_630_016)),
    (&["y", "yr", "yrs", "year", "years"], Duration::from_secs(31_557_600)),
];

/// Why a text is not a duration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Invalid {
    /// A number is missing or malformed.
    NoNumber,
    /// A number has no unit.
    NoUnit,
    /// A number is followed by something that is not a unit.
    WrongUnit,
    /// It is not a whole number of milliseconds.
    TooPrecise,
    /// It does not fit into a [`Duration`].
    TooLong,
}

/// Why a duration may differ from what its author meant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ambiguity {
    /// `30M` is read as months, and looks like minutes.
    CapitalM,
    /// `1 30m` is read as `130m`, and may lack a unit.
    SplitNumber,
}

impl Ambiguity {
    /// The ambiguity in a text, if that is a duration.
    #[must_use]
    pub fn of(text: &str) -> Option<Self> {
        parse_lenient(text).ok()?.1
    }

    /// How to avoid it, as a clause for an error or a warning.
    #[must_use]
    pub const fn advice(self) -> &'static str {
        match self {
            Self::CapitalM => "instead of M, write m for minutes, or the word months",
            Self::SplitNumber => "give each number a unit, and put no space between its digits",
        }
    }
}

/// Parses a duration such as `500ms`, `2.5s`, `1m30s`, `7d` or `2 hours`. Nothing is rounded, and an
/// [ambiguous](Ambiguity) spelling is refused.
pub fn parse(text: &str) -> Result<Duration, Invalid> {
    match parse_lenient(text)? {
        (_, Some(Ambiguity::CapitalM)) => Err(Invalid::WrongUnit),
        (_, Some(Ambiguity::SplitNumber)) => Err(Invalid::NoUnit),
        (time, None) if time.subsec_nanos().is_multiple_of(1_000_000) => Ok(time),
        (_, None) => Err(Invalid::TooPrecise),
    }
}

/// Like [`parse`], but accepts whole nanoseconds, and returns an ambiguity for the caller to explain.
pub fn parse_lenient(text: &str) -> Result<(Duration, Option<Ambiguity>), Invalid> {
    let text = pasted::plain(text);
    let mut rest = text.trim();
    if rest == "0" {
        return Ok((Duration::ZERO, None));
    }

    let is_numeric = |c: char| c.is_ascii_digit() || c == '.';
    let mut total = Duration::ZERO;
    let mut ambiguity = None;
    loop {
        let (number, after) = split_before(rest, |c| !is_numeric(c) && !c.is_whitespace());
        let (unit, after) = split_before(after, is_numeric);
        if unit == "M" {
            ambiguity = Some(Ambiguity::CapitalM);
        } else if number.contains(char::is_whitespace) {
            ambiguity = Some(Ambiguity::SplitNumber);
        }

        let time = term(&pasted::digits(number), unit)?;
        total = total.checked_add(time).ok_or(Invalid::TooLong)?;
        if after.is_empty() {
            return Ok((total, ambiguity));
        }
        rest = after;
    }
}

/// Writes the whole milliseconds of a duration in the largest of [`UNITS`] that divides them.
#[must_use]
pub fn canonical(time: Duration) -> String {
    let millis = time.as_millis();
    let largest = UNITS.into_iter().rfind(|(_, length)| millis.is_multiple_of(u128::from(*length)));
    let (unit, length) = largest.unwrap_or(UNITS[0]);
    format!("{}{unit}", millis / u128::from(length))
}

/// The trimmed text before the first matching character, and the rest.
fn split_before(text: &str, matches: impl Fn(char) -> bool) -> (&str, &str) {
    let (before, rest) = text.split_at(text.find(matches).unwrap_or(text.len()));
    (before.trim(), rest)
}

fn term(number: &str, unit: &str) -> Result<Duration, Invalid> {
    let (whole, fraction) = number.split_once('.').unwrap_or((number, "0"));
    if whole.is_empty() || fraction.is_empty() || fraction.contains('.') {
        return Err(Invalid::NoNumber);
    }
    if unit.is_empty() {
        return Err(Invalid::NoUnit);
    }
    let (_, length) = SPELLINGS.iter().find(|(names, _)| names.contains(&unit)).ok_or(Invalid::WrongUnit)?;

    let whole: u64 = whole.parse().ok().ok_or(Invalid::TooLong)?;
    // From the last digit to the first: every partial sum must divide exactly.
    let fraction = fraction.bytes().rev().try_fold(0, |nanos, digit| {
        let tenfold = nanos + u128::from(digit - b'0') * length.as_nanos();
        tenfold.is_multiple_of(10).then_some(tenfold / 10).ok_or(Invalid::TooPrecise)
    })?;
    let nanos = length.as_nanos() * u128::from(whole) + fraction;
    (nanos <= Duration::MAX.as_nanos()).then(|| Duration::from_nanos_u128(nanos)).ok_or(Invalid::TooLong)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fractions_and_sums_are_exact() {
        for (text, millis) in [
            ("0s", 0),
            ("500ms", 500),
            ("2.5s", 2_500),
            ("12.345s", 12_345),
            ("1.50000000000000000000000s", 1_500),
            ("7s", 7_000),
            ("1m30s", 90_000),
            ("0.25m", 15_000),
            ("0.0001h", 360),
            ("1h2m3s4ms", 3_723_004),
            ("1.5d", 129_600_000),
            (" 1 min 30 s", 90_000),
            ("2\u{a0}weeks\u{200b}", 1_209_600_000),
        ] {
            assert_eq!(parse(text), Ok(Duration::from_millis(millis)), "{text}");
        }
        assert_eq!(parse("18446744073709551615s"), Ok(Duration::from_secs(u64::MAX)));
    }

    #[test]
    fn anything_else_is_refused_with_its_reason() {
        for (texts, reason) in [
            (&["", "s", "-1s", ".5s", "2.s", "1.2.3s", " "][..], Invalid::NoNumber),
            (&["10", "2.5", "1m30", "1 30m"], Invalid::NoUnit),
            (&["30M", "1m s", "1,5h", "1S", "5ü", "1e3s"], Invalid::WrongUnit),
            (&["0.5ms", "1.0005s"], Invalid::TooPrecise),
            (
                &[
                    "99999999999999999999s",
                    "18446744073709551615m",
                    "18446744073709551615s1s",
                    "18446744073709551615s1000ms",
                ],
                Invalid::TooLong,
            ),
        ] {
            for text in texts {
                assert_eq!(parse(text), Err(reason), "{text}");
            }
        }
    }
}
