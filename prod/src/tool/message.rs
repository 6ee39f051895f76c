//! How a published message is printed. Its author is not trusted with the reader's terminal.

use serde_json::{Value, json};
use zipnet_node::config::is_hidden;

/// A message for people. Text stands as it is. It is put in quotes, with escapes, if it has invisible characters or could be
/// taken for one of the other forms. What is not UTF-8 is shown in hexadecimal.
pub(super) fn shown(bytes: &[u8]) -> String {
    let Ok(text) = std::str::from_utf8(bytes) else { return format!("0x{}", hex::encode(bytes)) };
    let trimmed = text.trim();
    let is_hex =
        trimmed.strip_prefix("0x").is_some_and(|digits| digits.chars().all(|c| c.is_ascii_hexdigit()));
    let is_count = trimmed.starts_with('(') && trimmed.ends_with(" garbled)");
    let is_quoted = trimmed.starts_with('"') && trimmed.ends_with('"');
    if is_plain(text) && !(trimmed.is_empty() || is_hex || is_count || is_quoted) {
        return text.to_owned();
    }
    let escaped = characters(text).map(|(c, is_safe)| match c {
        '"' | '\\' | '\n' | '\r' | '\t' => c.escape_default().to_string(),
        _ if is_safe => c.to_string(),
        _ => c.escape_unicode().to_string(),
    });
    format!("\"{}\"", escaped.collect::<String>())
}

/// A message for programs.
pub(super) fn slot(number: u32, payload: &[u8]) -> Value {
    match std::str::from_utf8(zipnet_core::slot::trimmed(payload)) {
        Ok(text) if is_plain(text) => json!({ "slot": number, "text": text }),
        Ok(_) | Err(_) => json!({ "slot": number, "hex": hex::encode(payload) }),
    }
}

fn is_plain(text: &str) -> bool {
    characters(text).all(|(_, is_safe)| is_safe)
}

/// Each character, and whether it may be printed: it is visible, or part of an emoji or a ligature where it stands.
fn characters(text: &str) -> impl Iterator<Item = (char, bool)> {
    text.chars().scan(' ', |before, c| {
        let follows_symbol = !before.is_ascii() && !is_hidden(*before);
        let is_safe = match c {
            '\u{fe0e}' | '\u{fe0f}' => follows_symbol || matches!(before, '0'..='9' | '#' | '*'),
            '\u{200c}' | '\u{200d}' => follows_symbol || *before == '\u{fe0f}',
            // The flags of regions.
            '\u{e0020}'..='\u{e007f}' => matches!(before, '\u{1f3f4}' | '\u{e0020}'..='\u{e007e}'),
            _ => !is_hidden(c),
        };
        *before = if is_safe { c } else { ' ' };
        Some((c, is_safe))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ordinary_text_is_shown_as_it_is() {
        let family = "\u{1f468}\u{200d}\u{1f469}\u{200d}\u{1f467}";
        let wales = "\u{1f3f4}\u{e0067}\u{e0062}\u{e0077}\u{e006c}\u{e0073}\u{e007f}";
        let persian = "\u{645}\u{6cc}\u{200c}\u{631}\u{648}\u{645}";
        for text in [
            "thanks \u{2764}\u{fe0f}",
            family,
            wales,
            persian,
            "1\u{fe0f}\u{20e3}",
            r"C:\new",
            "say \"hi\"",
            "0x marks",
        ] {
            assert_eq!(shown(text.as_bytes()), text);
            assert_eq!(slot(0, text.as_bytes())["text"], text);
        }
    }

    #[test]
    fn no_message_acts_on_a_terminal_or_looks_like_another() {
        let table: [(&[u8], &str); 9] = [
            (b"", r#""""#),
            (b"\x1b[2Jgone", r#""\u{1b}[2Jgone""#),
            (b"two\nlines", r#""two\nlines""#),
            (br#""two\nlines""#, r#""\"two\\nlines\"""#),
            ("\u{202e}evil".as_bytes(), r#""\u{202e}evil""#),
            (b"\xff\x00\xfe", "0xff00fe"),
            (b"0xff00fe", r#""0xff00fe""#),
            (b"(3 garbled)", r#""(3 garbled)""#),
            ("(3 gar\u{200d}bled)".as_bytes(), r#""(3 gar\u{200d}bled)""#),
        ];
        for (bytes, expected) in table {
            assert_eq!(shown(bytes), expected);
        }
        for c in [
            '\u{0}',
            '\u{7}',
            '\u{7f}',
            '\u{9b}',
            '\u{2028}',
            '\u{200b}',
            '\u{2066}',
            '\u{feff}',
            '\u{e0041}',
        ] {
            assert!(!is_plain(&format!("\u{e9}{c}")), "{c:?}");
        }
    }
}
