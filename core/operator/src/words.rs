//! Lists and paragraphs for messages.

use textwrap::{Options, WordSplitter};
use zipnet_core::types::id::{Digest, PeerId};

use crate::system::Host;

/// Follows all advice to restart the program, whether or not a message waits.
pub const DISCARDS: &str = "Restarting zipnet join discards any waiting messages.";

const COLUMNS: usize = 80;
/// Longer lists of nodes are abbreviated.
const NAMES_MAX: usize = 8;

/// The beginnings of these ids, as [`names`].
pub fn short_ids<'a>(peers: impl IntoIterator<Item = &'a PeerId>) -> String {
    names(&Vec::from_iter(peers.into_iter().map(PeerId::short)))
}

/// Shows only the start of the actual fingerprint, because the whole one could be pasted into the flag.
pub fn mismatch_advice(actual: Digest) -> String {
    format!(
        "Its own starts with {}, and all 64 digits must match.\n\
         Check yours for a typing error, and otherwise tell the operator who gave it.",
        actual.short()
    )
}

/// A list with commas, which is abbreviated if it is long.
pub fn names(all: &[String]) -> String {
    match all.split_at_checked(NAMES_MAX) {
        Some((first, rest)) if !rest.is_empty() => format!("{} and {} more", first.join(", "), rest.len()),
        _ => all.join(", "),
    }
}

/// Prints a paragraph as a warning.
pub fn warn(host: &Host, paragraph: &str) {
    host.to_stderr(&fill(paragraph, "warning: ", ""));
}

/// Wraps a paragraph, with these prefixes for its first line and for the others.
pub fn fill(text: &str, first: &str, others: &str) -> String {
    let options = Options::new(COLUMNS).initial_indent(first).subsequent_indent(others).break_words(false);
    textwrap::fill(text, options.word_splitter(WordSplitter::NoHyphenation))
}

/// Prints a paragraph, and an empty line after it.
pub fn say(host: &Host, paragraph: &str) {
    host.to_stdout(&format!("{}\n\n", fill(paragraph, "", "")));
}
