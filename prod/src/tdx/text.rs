//! Helpers for the text output of `zipnet-tdx`.

/// Appends a line.
pub(super) fn line(text: &mut String, line: impl core::fmt::Display) {
    text.push_str(&format!("{line}\n"));
}

/// Formats a duration in minutes, hours or days.
pub(super) fn span(seconds: u64) -> String {
    const HOUR: u64 = 60 * 60;
    match seconds {
        0..HOUR => format!("{} min", seconds / 60),
        HOUR..172_800 => format!("{} h", seconds / HOUR),
        _ => format!("{} days", seconds / (24 * HOUR)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spans_are_said_in_the_unit_that_fits() {
        let spans = [59, 3_599, 3_600, 172_799, 172_800, 40 * 86_400].map(span);
        assert_eq!(spans, ["0 min", "59 min", "1 h", "47 h", "2 days", "40 days"]);
    }
}
