//! The filter for untrusted text that is shown on a terminal.
//!
//! Peers, files and published messages can contain escape sequences, bidirectional controls and invisible characters,
//! with which their author could forge or hide output. [`is_hidden`] is the one list of those characters. The node
//! programs [`escape`] them, and the simulator and its reports [`replace`] them.

use alloc::borrow::Cow;
use alloc::string::String;

/// Whether a character is invisible or changes how its neighbours are displayed.
#[must_use]
pub fn is_hidden(c: char) -> bool {
    c.is_control()
        // Soft hyphens and fillers, line and paragraph separators, bidirectional controls and zero-width characters.
        || matches!(
            c,
            '\u{ad}'
                | '\u{34f}'
                | '\u{61c}'
                | '\u{115f}'..='\u{1160}'
                | '\u{17b4}'..='\u{17b5}' | '\u{180b}'..='\u{180f}'
                | '\u{200b}'..='\u{200f}'
                | '\u{2028}'..='\u{202e}'
                | '\u{2060}'..='\u{206f}'
                | '\u{3164}'
                | '\u{fe00}'..='\u{fe0f}'
                | '\u{feff}'
                | '\u{ffa0}'
                | '\u{fff0}'..='\u{fffb}'
                | '\u{1bca0}'..='\u{1bca3}' | '\u{1d173}'..='\u{1d17a}' | '\u{e0000}'..='\u{e0fff}'
        )
}

/// Writes each hidden character as `\u{...}`, except for newlines and tabs.
#[must_use]
pub fn escape(text: &str) -> Cow<'_, str> {
    let is_unsafe = |c: char| is_hidden(c) && !matches!(c, '\n' | '\t');
    if !text.contains(is_unsafe) {
        return Cow::Borrowed(text);
    }
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        if is_unsafe(c) { escaped.extend(c.escape_unicode()) } else { escaped.push(c) }
    }
    Cow::Owned(escaped)
}

/// Replaces each hidden character with U+FFFD. The result is one line, and has as many characters as the text.
///
/// Joiners and emoji selectors stay, because several scripts and emoji need them and a replacement cannot be undone.
#[must_use]
pub fn replace(text: &str) -> String {
    let is_orthographic = |c: char| matches!(c, '\u{200c}' | '\u{200d}' | '\u{fe0e}' | '\u{fe0f}');
    text.replace(|c| is_hidden(c) && !is_orthographic(c), "\u{fffd}")
}

/// Like [`escape`], but also writes line breaks as `\n`, so that untrusted text cannot add lines to the output.
#[must_use]
pub fn one_line(text: &str) -> String {
    escape(text).replace('\n', "\\n")
}

#[cfg(test)]
mod tests {
    use std::format;

    use super::*;

    #[test]
    fn terminals_are_not_acted_on() {
        assert_eq!(escape("a\tb\nc"), "a\tb\nc");
        assert_eq!(escape("a\x1b[2J\r\u{202e}b"), "a\\u{1b}[2J\\u{d}\\u{202e}b");
    }

    #[test]
    fn emoji_and_persian_text_are_not_replaced() {
        for text in ["\u{2764}\u{fe0f}\u{200d}\u{1f525}", "می\u{200c}رود"] {
            assert_eq!(replace(text), text);
        }
    }

    #[test]
    fn both_forms_filter_the_same_characters() {
        for c in ['\x1b', '\u{9b}', '\u{ad}', '\u{200b}', '\u{2028}', '\u{2069}', '\u{feff}', '\u{e0041}'] {
            let text = format!("ä{c}");
            assert_eq!(escape(&text), format!("ä{}", c.escape_unicode()));
            assert_eq!(replace(&text), "ä\u{fffd}");
        }
        assert_eq!(replace("a\tb\n"), "a\u{fffd}b\u{fffd}");
    }
}
