//! Quoting for the shell commands that the programs suggest.

use alloc::borrow::ToOwned as _;
use alloc::format;
use alloc::string::String;

use crate::untrusted::is_hidden;

/// The text as one word of a shell command, with quotes only if it needs them.
#[must_use]
pub fn word(text: &str) -> String {
    if !text.is_empty() && text.chars().all(is_plain) { text.to_owned() } else { quoted(text) }
}

/// The text in quotes, on one line. Hidden characters are escaped, so that the command can be copied from a terminal.
#[must_use]
pub fn quoted(text: &str) -> String {
    if text.contains(is_hidden) {
        format!("$'{}'", String::from_iter(text.bytes().map(escaped)))
    } else {
        format!("'{}'", text.replace('\'', r"'\''"))
    }
}

fn is_plain(c: char) -> bool {
    c.is_ascii_alphanumeric() || "/._-+=:,@".contains(c)
}

fn escaped(byte: u8) -> String {
    if is_plain(byte.into()) { char::from(byte).into() } else { format!("\\{byte:03o}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_text_is_one_word() {
        assert_eq!(
            ["a/b.toml", "", "it's", "a\n'b"].map(word),
            ["a/b.toml", "''", r"'it'\''s'", r"$'a\012\047b'"]
        );
    }
}
