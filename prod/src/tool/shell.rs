//! Quoting for the shell commands that `zipnet` suggests to operators.

use std::path::Path;

/// A path as one word of a shell command.
pub(super) fn quoted(path: &Path) -> String {
    format!("'{}'", path.display().to_string().replace('\'', "'\\''"))
}

/// Like [`quoted`], but without quotes if the path needs none.
pub(super) fn word(path: &Path) -> String {
    let is_plain = |text: &&str| {
        !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || "./-_".contains(c))
    };
    path.to_str().filter(is_plain).map_or_else(|| quoted(path), str::to_owned)
}
