//! Formats numbers, durations and untrusted text for reports and terminals.

pub use zipnet_facts::plural::{counted, counted_len};
pub use zipnet_facts::untrusted::replace as printable;

use crate::Seconds;

/// A length of time as people read it: `12.3 s`, `4 m 05 s`, `1 h 52 m`.
#[must_use]
pub fn time(seconds: Seconds) -> String {
    let millis = seconds.millis();
    let (minutes, hours) = (millis / 60_000, millis / 3_600_000);
    if hours > 0 {
        format!("{hours} h {:02} m", minutes % 60)
    } else if minutes > 0 {
        format!("{minutes} m {:02} s", millis / 1_000 % 60)
    } else {
        format!("{}.{} s", millis / 1_000, millis / 100 % 10)
    }
}

/// Formats a count, or a duration in milliseconds if `is_time`.
pub fn amount(value: u64, is_time: bool) -> String {
    if is_time { time(Seconds::from_millis(value)) } else { value.to_string() }
}

/// The first `letters` characters of a text, made [`printable`], with an ellipsis if there are more.
#[must_use]
pub fn shortened(text: &str, letters: usize) -> String {
    text.char_indices().nth(letters).map_or_else(|| printable(text), |(end, _)| printable(&text[..end]) + "…")
}

/// Replaces peer ids with node names. `name` is called with each word, or with the first ten digits of a full peer id.
#[must_use]
pub fn with_names<'n>(text: &str, name: impl Fn(&str) -> Option<&'n str>) -> String {
    let is_gap = |letter: char| !letter.is_ascii_alphanumeric();
    let mut named = String::with_capacity(text.len());
    for part in text.split_inclusive(is_gap) {
        let (word, gap) = part.split_at(part.trim_end_matches(is_gap).len());
        let known = name(if word.len() == 64 { &word[..10] } else { word });
        // Nodes write `server-0a1b2c3d4e` and `server 0a1b2c3d4e`, but the name has the role already.
        if let Some((role, _)) = known.filter(|_| word.len() >= 10).and_then(|name| name.rsplit_once('-'))
            && let Some(before) = named.strip_suffix(['-', ' ']).and_then(|before| before.strip_suffix(role))
        {
            named.truncate(before.strip_suffix("the ").unwrap_or(before).len());
        }
        named.push_str(known.unwrap_or(word));
        named.push_str(gap);
    }
    named
}

/// Escapes text for one line of GitHub's Markdown, which may be in a table.
pub fn markdown(text: &str) -> String {
    let mut escaped = String::new();
    for letter in printable(&one_line(text)).chars() {
        escaped.extend("\\`*_[]<>|&~$#@!".contains(letter).then_some('\\'));
        escaped.push(letter);
    }
    escaped
}

/// Formats a command as a Markdown code span. The command may contain backticks.
pub fn markdown_code(text: &str) -> String {
    let longest = text.split(|letter| letter != '`').map(str::len).max().unwrap_or(0);
    let (fence, space) = ("`".repeat(longest + 1), if longest > 0 { " " } else { "" });
    format!("{fence}{space}{}{space}{fence}", printable(text))
}

/// The text with each run of white space replaced by one space.
pub fn one_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_has_one_name_however_its_id_is_written() {
        let name = |word: &str| (word == "ababababab").then_some("server-3");
        let text =
            format!("server-ababababab, the server ababababab, by=ababababab, {}@x ü", "ab".repeat(32));
        assert_eq!(with_names(&text, name), "server-3, server-3, by=server-3, server-3@x ü");
    }

    #[test]
    fn text_does_not_become_markdown() {
        assert_eq!(markdown("<!-- a|b\n[c](d) \x1b"), "\\<\\!-- a\\|b \\[c\\](d) \u{fffd}");
        assert_eq!(markdown_code("run a`b"), "`` run a`b ``");
    }

    #[test]
    fn times_are_written_as_people_read_them() {
        for (millis, text) in [
            (0, "0.0 s"),
            (12_345, "12.3 s"),
            (245_000, "4 m 05 s"),
            (6_720_000, "1 h 52 m"),
            (90_000_000, "25 h 00 m"),
        ] {
            assert_eq!(time(Seconds::from_millis(millis)), text);
        }
    }

    #[test]
    fn text_is_cut_between_letters_and_commands_nothing() {
        assert_eq!(shortened("äöü", 3), "äöü");
        assert_eq!(shortened("ä\x1b\u{9b}\n\u{202e}öü", 6), format!("ä{}ö…", "\u{fffd}".repeat(4)));
    }
}
