//! Undoes what mail programs, chats and word processors do to copied text.
//!
//! This is for public values and files. Every character of a secret or a message counts.

use alloc::string::String;

use crate::untrusted::is_hidden;

/// The text without invisible characters, and with plain spaces, line ends and double quotes.
#[must_use]
pub fn plain(text: &str) -> String {
    let replacement = |c: char| match c {
        '“' | '”' | '„' => Some('"'),
        '\u{2028}' | '\u{2029}' => Some('\n'),
        _ if !is_artifact(c) => Some(c),
        _ if c.is_whitespace() => Some(' '),
        _ => None,
    };
    text.chars().filter_map(replacement).collect()
}

/// A fingerprint, key or id without invisible characters, and without the white space that groups or wraps its digits.
#[must_use]
pub fn digits(text: &str) -> String {
    text.replace(is_blank, "")
}

/// Parses the [`plain`] form of a signed file, or else its exact text, because a signed name may have unusual characters.
///
/// # Errors
/// That of the plain form, whose cause the user can see.
pub fn parse_signed<T, E>(text: &str, parse: impl Fn(&str) -> Result<T, E>) -> Result<T, E> {
    let plain = plain(text);
    match parse(&plain) {
        Err(error) if plain != text => parse(text).or(Err(error)),
        parsed => parsed,
    }
}

/// Whether a character is white space or an [artifact](is_artifact).
#[must_use]
pub fn is_blank(c: char) -> bool {
    c.is_whitespace() || is_artifact(c)
}

/// Whether a character is invisible, or looks like a plain space and is none. ASCII control characters do not count,
/// because they indicate damage.
#[must_use]
pub fn is_artifact(c: char) -> bool {
    !c.is_ascii() && (c.is_whitespace() || is_hidden(c))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn visible_text_and_lines_stay() {
        assert_eq!(plain("\u{feff}\u{a0} “ä\u{200b}b”\r\n\t#\u{2028}c\0"), "  \"äb\"\r\n\t#\nc\0");
        assert_eq!(digits("\u{2068}ab\u{202f}c\u{ad}d\n e\u{2069}"), "abcde");
    }

    #[test]
    fn a_signed_name_keeps_its_characters() {
        let verify = |text: &str| if text == "a\u{a0}b" { Ok(()) } else { Err(String::from(text)) };
        assert_eq!(parse_signed("a\u{a0}b", verify), Ok(()));
        assert_eq!(parse_signed("a\u{a0}c", verify), Err("a c".into()));
    }
}
