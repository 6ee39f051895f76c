//! Numbers with their nouns.

use alloc::format;
use alloc::string::String;

/// [`counted`] for the length of a list.
#[must_use]
pub fn counted_len(count: usize, what: &str) -> String {
    counted(u64::try_from(count).unwrap_or(u64::MAX), what)
}

/// `1 run`, `2 runs`.
#[must_use]
pub fn counted(count: u64, what: &str) -> String {
    let plural = if count == 1 { "" } else { "s" };
    format!("{count} {what}{plural}")
}
