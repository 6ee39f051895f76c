//! Checks for text that is ambiguous or unsafe to echo. A secret may have been pasted into any value.

use zipnet_facts::VARIABLES;
use zipnet_facts::untrusted::is_hidden;

/// Whether a text has the form of a variable name, so that echoing it cannot leak a misplaced secret.
#[must_use]
pub fn is_plain_name(name: &str) -> bool {
    (1..=NAME_LEN_MAX).contains(&name.len())
        && name.bytes().all(|byte| byte.is_ascii_uppercase() || byte == b'_')
}

/// The longest variable name that is echoed.
const NAME_LEN_MAX: usize = 40;

const _: () = {
    let mut place = 0;
    while place < VARIABLES.len() {
        assert!(VARIABLES[place].name.len() <= NAME_LEN_MAX, "a variable's name exceeds NAME_LEN_MAX");
        place += 1;
    }
};

/// Whether a value is safe to echo: it is printable and contains no other variable.
#[must_use]
pub fn is_plain_value(value: &str) -> bool {
    !value.is_empty() && !value.contains("ZIPNET_") && !value.chars().any(is_hidden)
}

/// Whether an unparsable value is safe to echo. A misplaced secret is longer.
#[must_use]
pub fn is_harmless(value: &str) -> bool {
    is_plain_value(value) && value.len() <= VALUE_LEN_MAX
}

/// The longest unparsable value that is echoed.
const VALUE_LEN_MAX: usize = 32;

const _: () = assert!(VALUE_LEN_MAX < 64, "64 digits are a secret or a peer: neither is repeated");

/// Whether a text may differ from what it looks like.
pub(super) fn has_hidden(text: &str) -> bool {
    text.trim() != text || text.chars().any(is_hidden)
}

/// Whether a text looks like a path, rather than a secret given in place of its file.
#[must_use]
pub fn is_path(text: &str) -> bool {
    ["/", "./", "../"].iter().any(|start| text.starts_with(start)) && is_plain_value(text)
}
