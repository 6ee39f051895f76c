//! An entry in the list of what a pass does not cover.

use serde::{Deserialize, Serialize};

const WARNING_PREFIX: &str = "warning: ";

/// Something that a scenario or its runs have waived, left out or warned of.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Caveat {
    /// A stable name for programs, such as `weaker-setting`.
    pub kind: String,
    /// What is not covered, in words. Reports show the entries with the same summary together.
    pub summary: String,
    /// The property, step, setting or other thing that it is about.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subject: Option<String>,
}

impl Caveat {
    /// The kind of a warning.
    pub const WARNING: &str = "warning";

    /// The kind of a property that was on, but had nothing to check.
    pub const PROPERTY_WITHOUT_CASE: &str = "property-without-case";

    /// An entry without a subject.
    #[must_use]
    pub fn new(kind: &str, summary: &str) -> Self {
        Self { kind: kind.to_owned(), summary: summary.to_owned(), subject: None }
    }

    /// The entry for a warning, whose text may have several lines.
    #[must_use]
    pub fn warning(text: &str) -> Self {
        Self::new(Self::WARNING, &format!("{WARNING_PREFIX}{text}"))
    }

    /// The text of a warning. `None` for other entries.
    #[must_use]
    pub fn warning_text(&self) -> Option<&str> {
        if self.is_warning() { self.summary.strip_prefix(WARNING_PREFIX) } else { None }
    }

    /// Whether it is a warning.
    #[must_use]
    pub fn is_warning(&self) -> bool {
        self.kind == Self::WARNING
    }
}
