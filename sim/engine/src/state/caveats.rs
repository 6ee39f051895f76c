//! What a passing run has to add: the parts that could not be checked.

#[derive(Debug, Default)]
pub(crate) struct Caveats {
    unchecked: Vec<Unchecked>,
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

    pub(crate) fn unchecked(&self) -> &[Unchecked] {
        &self.unchecked
    }
}
