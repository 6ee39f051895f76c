//! The paths that results and traces record for built-in scenarios, such as `builtin:runbooks/01-cold-start.toml`.

use std::path::{Path, PathBuf};

/// What such a path starts with.
pub const PREFIX: &str = "builtin:";

/// The path of the built-in scenario with this name, such as `runbooks/01-cold-start`.
#[must_use]
pub fn of(name: &str) -> PathBuf {
    format!("{PREFIX}{name}.toml").into()
}

/// The name in the path of a built-in scenario, whether or not this build has the scenario.
#[must_use]
pub fn name_in(path: &Path) -> Option<&str> {
    path.to_str()?.strip_prefix(PREFIX)?.strip_suffix(".toml")
}
