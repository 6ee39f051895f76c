//! What an aggregator's history holds, according to its files.

use serde::{Deserialize, Serialize};

/// How many holes or files a warning names.
const NAMED_MAX: usize = 3;

/// The contents of an aggregator's history. Field names are an interface for scripts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct HistoryStatus {
    /// The first and the last round of each log, oldest log first.
    pub ranges: Vec<RoundRange>,
    /// The rounds within those ranges among which records are missing.
    pub holes: Vec<RoundRange>,
    /// The files that cannot be read to their end, or that have a damaged copy beside them.
    pub damaged_files: Vec<String>,
    /// How many of the oldest files this process has not read yet. The other fields leave them out.
    pub unchecked_files: usize,
}

/// Consecutive rounds of one log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RoundRange {
    /// The log's id.
    pub log: String,
    /// The first round.
    pub first: u64,
    /// The last round.
    pub last: u64,
}

impl HistoryStatus {
    /// The value of the row `history` in the table.
    pub(super) fn summary(&self) -> String {
        let mut parts = vec![self.ranges.last().map_or_else(|| "no records".to_owned(), RoundRange::rounds)];
        if self.ranges.len() > 1 {
            parts.push(format!("{} logs in all", self.ranges.len()));
        }
        if self.unchecked_files > 0 {
            parts.push("still checking older files".to_owned());
        }
        parts.join(", ")
    }

    /// Describes the holes and the damage.
    #[must_use]
    pub fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        if !self.holes.is_empty() {
            let holes = self.holes.iter().map(|hole| format!("{} of log {:.10}", hole.rounds(), hole.log));
            warnings.push(format!(
                "its history lacks records of {}: it fetches them once another aggregator that has them runs",
                first_few(&Vec::from_iter(holes))
            ));
        }
        if !self.damaged_files.is_empty() {
            warnings.push(format!(
                "its history has damage in {}: check the disk, and then delete any file `*.damaged` in it",
                first_few(&self.damaged_files)
            ));
        }
        warnings
    }
}

impl RoundRange {
    fn rounds(&self) -> String {
        format!("r{} to r{}", self.first, self.last)
    }
}

fn first_few(items: &[String]) -> String {
    let (named, others) = items.split_at(items.len().min(NAMED_MAX));
    let named = named.join(", ");
    if others.is_empty() { named } else { format!("{named} and {} more", others.len()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_damaged_file_is_named() {
        let status = HistoryStatus { damaged_files: vec!["file 3".to_owned()], ..HistoryStatus::default() };
        let warnings = status.warnings();

        assert!(matches!(&warnings[..], [only] if only.contains("damage in file 3")), "{warnings:?}");
    }
}
