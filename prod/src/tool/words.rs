//! Lists and paragraphs for messages.

use textwrap::{Options, WordSplitter};
use zipnet_core::types::id::{Digest, PeerId};
use zipnet_process::terminal;

const COLUMNS: usize = 80;
/// Longer lists of nodes are abbreviated.
const NAMES_MAX: usize = 8;

pub(crate) fn short_ids<'a>(peers: impl IntoIterator<Item = &'a PeerId>) -> String {
    names(&Vec::from_iter(peers.into_iter().map(PeerId::short)))
}

/// Shows only the start of the actual fingerprint, because the whole one could be pasted into the flag.
pub(crate) fn mismatch_advice(actual: Digest) -> String {
    format!(
        "Its own starts with {}, and all 64 digits must match.\n\
         Check yours for a typing error, and otherwise tell the operator who gave it.",
        actual.short()
    )
}

pub(crate) fn names(all: &[String]) -> String {
    match all.split_at_checked(NAMES_MAX) {
        Some((first, rest)) if !rest.is_empty() => format!("{} and {} more", first.join(", "), rest.len()),
        _ => all.join(", "),
    }
}

/// Prints a paragraph as a warning.
pub(crate) fn warn(paragraph: &str) {
    terminal::to_stderr(&fill(paragraph, "warning: ", ""));
}

pub(crate) fn fill(text: &str, first: &str, others: &str) -> String {
    let options = Options::new(COLUMNS).initial_indent(first).subsequent_indent(others).break_words(false);
    textwrap::fill(text, options.word_splitter(WordSplitter::NoHyphenation))
}
