//! Paths in the shell commands that `zipnet` suggests to operators.

use std::path::Path;

use zipnet_facts::shell;

/// A path as one word of a shell command.
pub(super) fn quoted(path: &Path) -> String {
    shell::quoted(&path.to_string_lossy())
}

/// Like [`quoted`], but without quotes if the path needs none.
pub(super) fn word(path: &Path) -> String {
    shell::word(&path.to_string_lossy())
}
