//! What a passing run has to add: the parts that could not be checked, and warnings.

use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub(crate) struct Caveats {
    unchecked: Vec<Unchecked>,
    /// The warnings, by their kind.
    warnings: BTreeMap<String, String>,
}

/// A part of the scenario that could not be checked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Unchecked {
    /// The id of its step or expectation.
    pub(crate) id: String,
    pub(crate) sentence: String,
    pub(crate) line: u32,
    pub(crate) reason: String,
}

impl Caveats {
    /// Makes the run inconclusive, unless it fails.
    pub(crate) fn add_unchecked(&mut self, id: &str, sentence: &str, line: u32, reason: String) {
        let part = Unchecked { id: id.to_owned(), sentence: sentence.to_owned(), line, reason };
        if !self.unchecked.contains(&part) {
            self.unchecked.push(part);
        }
    }

    pub(crate) fn warn(&mut self, kind: &str, text: String) {
        let known = self.warnings.entry(kind.to_owned()).or_default();
        if known.is_empty() {
            *known = text;
        } else if !known.contains(&text) {
            known.push('\n');
            known.push_str(&text);
        }
    }

    pub(crate) fn unchecked(&self) -> &[Unchecked] {
        &self.unchecked
    }

    pub(crate) const fn warnings(&self) -> &BTreeMap<String, String> {
        &self.warnings
    }
}
