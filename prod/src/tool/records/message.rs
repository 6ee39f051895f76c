//! Prints and saves published messages. Their authors are untrusted, and must not control the reader's terminal.
//!
//! The results are printed with `raw_to_stdout`, because the general filter would escape parts of emoji and ligatures.

use std::path::Path;
use std::{fs, io};

use console::Term;
use serde_json::{Value, json};
use textwrap::core::display_width;
use zipnet::Broadcast;

use crate::tool::invisible::{Class, classified};

/// Formats a message for a terminal. Plain text is unchanged. Text is quoted and escaped if it has hidden characters or
/// could be mistaken for one of the other forms. Invalid UTF-8 is shown in hexadecimal.
pub(crate) fn shown(bytes: &[u8]) -> String {
    let Ok(text) = std::str::from_utf8(bytes) else { return format!("0x{}", hex::encode(bytes)) };
    let trimmed = text.trim();
    let is_hex =
        trimmed.strip_prefix("0x").is_some_and(|digits| digits.chars().all(|c| c.is_ascii_hexdigit()));
    let is_count = trimmed.starts_with('(') && trimmed.ends_with(" garbled)");
    let is_quoted = trimmed.starts_with('"') && trimmed.ends_with('"');
    if is_plain(text) && !(trimmed.is_empty() || is_hex || is_count || is_quoted) {
        return text.to_owned();
    }
    let escaped = classified(text).map(|(c, class)| match c {
        '"' | '\\' | '\n' | '\r' | '\t' => c.escape_default().to_string(),
        _ if class != Class::Hidden => c.to_string(),
        _ => c.escape_unicode().to_string(),
    });
    format!("\"{}\"", escaped.collect::<String>())
}

/// A message as an indented line, which is folded if standard output is a terminal.
pub(super) fn indented(bytes: &[u8]) -> String {
    let columns = Term::stdout().size_checked().map(|(_, columns)| usize::from(columns));
    folded(&shown(bytes), columns.unwrap_or(usize::MAX))
}

/// Wraps a text, and marks the continuation lines. If the terminal wrapped it, an author could forge a round's line.
fn folded(text: &str, columns: usize) -> String {
    const FIRST: &str = "    ";
    const FURTHER: &str = "\n  > ";
    let (mut lines, mut column) = (FIRST.to_owned(), FIRST.len());
    for c in text.chars() {
        // A variation selector may have no width, and yet widen the character before it.
        let width = display_width(c.encode_utf8(&mut [0; 4])).max(1);
        if column + width > columns {
            lines.push_str(FURTHER);
            column = FIRST.len();
        }
        lines.push(c);
        column += width;
    }
    lines + "\n"
}

/// The payload of a slot, as JSON.
pub(crate) fn slot(number: u32, payload: &[u8]) -> Value {
    text_or_hex(number, zipnet_core::layout::slot::trimmed(payload), payload)
}

/// A message of a coded round, as JSON. Both forms have its exact bytes.
pub(super) fn exact(number: u32, message: &[u8]) -> Value {
    text_or_hex(number, message, message)
}

fn text_or_hex(number: u32, text: &[u8], payload: &[u8]) -> Value {
    match std::str::from_utf8(text) {
        Ok(text) => json!({ "slot": number, "text": text }),
        Err(_) => json!({ "slot": number, "hex": hex::encode(payload) }),
    }
}

/// A line of JSON whose hidden characters are escaped, because it may be printed to a terminal.
pub(crate) fn json_line(value: &Value) -> String {
    let mut line = String::new();
    for (c, class) in classified(&value.to_string()) {
        if class == Class::Hidden {
            line.extend(c.encode_utf16(&mut [0; 2]).iter().map(|unit| format!("\\u{unit:04x}")));
        } else {
            line.push(c);
        }
    }
    line + "\n"
}

/// Writes one file per message of a round, named `<log>-<round>-<slot>.<extension>`.
pub(super) fn write_each(
    folder: &Path,
    broadcast: &Broadcast,
    extension: &str,
    contents: impl IntoIterator<Item = impl AsRef<[u8]>>,
) -> io::Result<()> {
    let Broadcast { log, round, messages, .. } = broadcast;
    fs::create_dir_all(folder)?;
    messages.iter().zip(contents).try_for_each(|(message, content)| {
        let name = format!("{}-{round}-{}.{extension}", log.short(), message.slot);
        fs::write(folder.join(name), content)
    })
}

fn is_plain(text: &str) -> bool {
    classified(text).all(|(_, class)| class != Class::Hidden)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_text_stays_text_in_json_and_cannot_control_a_terminal() {
        let text = "two\nlines\t\u{1b}[2J\u{9b}\u{202e}\u{e0041} caf\u{e9}";
        let line = json_line(&exact(0, text.as_bytes()));
        assert_eq!(serde_json::from_str::<Value>(&line).unwrap()["text"], text);
        assert!(is_plain(line.trim_end()) && line.contains("caf\u{e9}"), "{line:?}");
    }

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
            "ខ្ញុំ\u{200b}ទៅ",
            "שלום C++\u{200e}!",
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
    fn a_long_message_is_folded_into_marked_lines() {
        let forged = format!("{:76}r8  4 participants  confirmed", "hello");
        assert_eq!(folded(&forged, 80), format!("    {:76}\n  > r8  4 participants  confirmed\n", "hello"));
        assert_eq!(folded(&forged, usize::MAX), format!("    {forged}\n"));
        for text in [shown(&[0xff; 10_240]), "a\u{6f22}".repeat(500)] {
            let lines = folded(&text, 80);
            assert!(lines.lines().all(|line| display_width(line) <= 80), "{lines}");
            assert_eq!(lines.lines().map(|line| &line[4..]).collect::<String>(), text);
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
