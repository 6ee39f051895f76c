//! Errors in scenario files, with their position and a suggested correction.

use core::fmt;

use serde::Serialize;

/// The most characters of a line that are shown.
const SHOWN_MAX: usize = 160;

/// Which rule of the format was broken.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    /// The text is not TOML.
    Syntax,
    /// A key that the format does not have at this place.
    UnknownKey,
    /// A verb that the format does not have at this place.
    UnknownVerb,
    /// A word that is not in the closed list which is asked for.
    UnknownWord,
    /// A node that the topology does not have, or a selector that means nothing here.
    UnknownNode,
    /// A step or fault id that the file does not have.
    UnknownId,
    /// A `ZIPNET_*` variable that does not exist, or does not apply to this role.
    UnknownVariable,
    /// Two things with one id.
    DuplicateId,
    /// A required key or value is missing.
    Missing,
    /// A value of another type than expected.
    WrongType,
    /// A duration without a unit, or with one that does not exist.
    WrongUnit,
    /// A number or duration outside its range.
    OutOfRange,
    /// The topology's nodes cannot do what the scenario asks of them.
    ImpossibleTopology,
    /// The file contains a literal secret.
    SecretLiteral,
    /// Something that can never happen, such as a `for_each` that selects nothing or a fault without effect.
    Unreachable,
}

/// One error in a scenario file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Diagnostic {
    /// The file as it was named by the caller.
    pub file: String,
    /// The line, counted from one.
    pub line: u32,
    /// The column in characters, counted from one.
    pub column: u32,
    /// Which rule was broken.
    pub kind: Kind,
    /// What the format expects here.
    pub expected: String,
    /// What the file contains instead.
    pub found: String,
    /// The nearest known name, if one is near enough.
    pub suggestion: Option<String>,
    /// The whole line of the file.
    pub snippet: String,
    /// How many characters of the snippet to underline; at least one.
    pub len: u32,
}

impl fmt::Display for Diagnostic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "error: expected {}, found {}", self.expected, self.found)?;
        let gutter = self.line.to_string().len();
        writeln!(f, "{:gutter$}--> {}:{}:{}", "", self.file, self.line, self.column)?;
        writeln!(f, "{:gutter$} |", "")?;
        // A long line is cut to the part around the error.
        let column = usize::try_from(self.column.saturating_sub(1)).unwrap_or(0);
        let skipped = if column < SHOWN_MAX { 0 } else { column - SHOWN_MAX / 4 };
        let mut rest = self.snippet.chars().skip(skipped);
        let shown: String = rest.by_ref().take(SHOWN_MAX).collect();
        let (before, after) = (if skipped > 0 { "…" } else { "" }, rest.next().map_or("", |_| "…"));
        writeln!(f, "{} | {before}{shown}{after}", self.line)?;
        let indent = column - skipped + before.chars().count();
        let carets =
            "^".repeat(usize::try_from(self.len).unwrap_or(1).clamp(1, SHOWN_MAX - (column - skipped)));
        write!(f, "{:gutter$} | {:indent$}{carets}", "", "")?;
        if let Some(name) = &self.suggestion {
            write!(f, " did you mean `{name}`?")?;
        }
        Ok(())
    }
}

impl core::error::Error for Diagnostic {}

/// The candidate that is closest to `written`, if it is close enough to be a likely typo.
#[must_use]
pub fn nearest<'a>(written: &str, candidates: impl IntoIterator<Item = &'a str>) -> Option<String> {
    let written: String = written.chars().take(80).collect();
    // A third of the letters may differ: `log-evnt` is a typo, but `banana` is not.
    let most = (written.chars().count() / 3).max(1);
    candidates
        .into_iter()
        .map(|candidate| (strsim::osa_distance(&written, candidate), candidate))
        .filter(|(distance, _)| *distance <= most)
        .min()
        .map(|(_, candidate)| candidate.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slips_are_recognised_and_strangers_are_not() {
        let verbs = ["start", "stop", "restart", "rounds-finalized"];
        assert_eq!(nearest("stpo", verbs).as_deref(), Some("stop"));
        assert_eq!(nearest("round-finalised", verbs).as_deref(), Some("rounds-finalized"));
        assert_eq!(nearest("banana", verbs), None);
        assert_eq!(nearest("", verbs), None);
    }
}
