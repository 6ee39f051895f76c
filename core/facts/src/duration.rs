//! Parses the durations in settings and scenarios: one or more decimal numbers, each followed by `ms`, `s`, `m` or `h`.

use core::time::Duration;

/// The units, each with its length in milliseconds.
pub const UNITS: [(&str, u64); 4] = [("ms", 1), ("s", 1_000), ("m", 60_000), ("h", 3_600_000)];

/// One number with its unit, as a regular expression. A duration is one or more of these.
pub const TERM_PATTERN: &str = r"[0-9]+(\.[0-9]+)?(ms|s|m|h)";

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

/// Parses a duration such as `500ms`, `2.5s`, `1m30s` or `2h`. Nothing is rounded.
pub fn parse(text: &str) -> Result<Duration, Invalid> {
    let is_numeric = |c: char| c.is_ascii_digit() || c == '.';
    let (mut rest, mut total) = (text, Duration::ZERO);
    loop {
        let (number, after) = rest.split_at(rest.find(|c| !is_numeric(c)).unwrap_or(rest.len()));
        let (unit, after) = after.split_at(after.find(is_numeric).unwrap_or(after.len()));
        total = total.checked_add(term(number, unit)?).ok_or(Invalid::TooLong)?;
        if after.is_empty() {
            return Ok(total);
        }
        rest = after;
    }
}

fn term(number: &str, unit: &str) -> Result<Duration, Invalid> {
    let (whole, fraction) = number.split_once('.').unwrap_or((number, "0"));
    if whole.is_empty() || fraction.is_empty() || fraction.contains('.') {
        return Err(Invalid::NoNumber);
    }
    if unit.trim().is_empty() {
        return Err(Invalid::NoUnit);
    }
    let (_, factor) = UNITS.into_iter().find(|(name, _)| *name == unit).ok_or(Invalid::WrongUnit)?;
    let whole: u64 = whole.parse().ok().ok_or(Invalid::TooLong)?;
    // From the last digit to the first: every partial sum must divide exactly.
    let fraction = fraction.bytes().rev().try_fold(0, |millis, digit| {
        let tenfold = millis + u64::from(digit - b'0') * factor;
        tenfold.is_multiple_of(10).then_some(tenfold / 10).ok_or(Invalid::TooPrecise)
    })?;
    let whole = Duration::from_millis(factor).as_nanos() * u128::from(whole);
    let nanos = whole + Duration::from_millis(fraction).as_nanos();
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
        ] {
            assert_eq!(parse(text), Ok(Duration::from_millis(millis)), "{text}");
        }
        assert_eq!(parse("18446744073709551615s"), Ok(Duration::from_secs(u64::MAX)));
    }

    #[test]
    fn anything_else_is_refused_with_its_reason() {
        for (texts, reason) in [
            (&["", "s", "-1s", ".5s", "2.s", "1.2.3s", " 1s"][..], Invalid::NoNumber),
            (&["10", "2.5", "1m30"], Invalid::NoUnit),
            (&["1d", "5 s", "1m 30s", "1S", "5ü", "1e3s"], Invalid::WrongUnit),
            (&["0.5ms", "1.0005s"], Invalid::TooPrecise),
            (
                &["99999999999999999999s", "18446744073709551615m", "18446744073709551615s1s"],
                Invalid::TooLong,
            ),
        ] {
            for text in texts {
                assert_eq!(parse(text), Err(reason), "{text}");
            }
        }
    }
}
