//! Quoting for the shell commands that `zipnet` suggests to operators.

use std::path::Path;

/// A path as one word of a shell command.
pub(super) fn quoted(path: &Path) -> String {
    format!("'{}'", path.display().to_string().replace('\'', "'\\''"))
}
