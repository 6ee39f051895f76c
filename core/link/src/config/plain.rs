//! Which texts are what they look like, and may be repeated: a secret can stand wherever something else belongs.

use zipnet_facts::VARIABLES;

/// Whether a character does something else than stand there: it cannot be seen, or changes what others look like.
#[must_use]
pub fn is_hidden(c: char) -> bool {
    c.is_control()
        // Soft hyphens and fillers, line and paragraph separators, what turns the direction of writing, and what has no
        // width.
        || matches!(
            c,
            '\u{ad}'
                | '\u{34f}'
                | '\u{61c}'
                | '\u{115f}'..='\u{1160}'
                | '\u{180b}'..='\u{180f}'
                | '\u{200b}'..='\u{200f}'
                | '\u{2028}'..='\u{202e}'
                | '\u{2060}'..='\u{206f}'
                | '\u{3164}'
                | '\u{fe00}'..='\u{fe0f}'
                | '\u{feff}'
                | '\u{ffa0}'
                | '\u{fff0}'..='\u{fffb}'
                | '\u{e0000}'..='\u{e0fff}'
        )
}

/// Whether a text has the form of a variable's name, and no more: it may be repeated without repeating a secret that
/// stands where a name belongs.
#[must_use]
pub fn is_plain_name(name: &str) -> bool {
    (1..=NAME_LEN_MAX).contains(&name.len())
        && name.bytes().all(|byte| byte.is_ascii_uppercase() || byte == b'_')
}

/// The longest name of a variable that is repeated.
const NAME_LEN_MAX: usize = 40;

const _: () = {
    let mut place = 0;
    while place < VARIABLES.len() {
        assert!(VARIABLES[place].name.len() <= NAME_LEN_MAX, "each variable can be named");
        place += 1;
    }
};

/// Whether a value may be repeated: it can be seen, and no other variable slipped into it.
#[must_use]
pub fn is_plain_value(value: &str) -> bool {
    !value.is_empty() && !value.contains("ZIPNET_") && !value.chars().any(is_hidden)
}

/// Whether a value that is not understood may be repeated: a secret in the wrong place is longer.
#[must_use]
pub fn is_harmless(value: &str) -> bool {
    is_plain_value(value) && value.len() <= VALUE_LEN_MAX
}

/// The longest value that is repeated where it is not understood.
const VALUE_LEN_MAX: usize = 32;

const _: () = assert!(VALUE_LEN_MAX < 64, "64 digits are a secret or a peer: neither is repeated");

/// Whether a text may be another one than it looks.
pub(super) fn has_hidden(text: &str) -> bool {
    text.trim() != text || text.chars().any(is_hidden)
}

/// Whether a text is the path of a file, rather than a secret that stands where its file belongs.
#[must_use]
pub fn is_path(text: &str) -> bool {
    ["/", "./", "../"].iter().any(|start| text.starts_with(start)) && is_plain_value(text)
}
