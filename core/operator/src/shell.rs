//! Paths in the shell commands that `zipnet` suggests to operators.

use std::path::Path;

use zipnet_facts::shell;

/// A path as one word of a shell command.
pub fn quoted(path: &Path) -> String {
    shell::quoted(&path.to_string_lossy())
}

/// Like [`quoted`], but without quotes if the path needs none.
pub fn word(path: &Path) -> String {
    shell::word(&path.to_string_lossy())
}
