//! The file that says which version of its format a member's or a deployment's folder has.

use std::path::Path;

use zipnet_facts::formats::Format;

use crate::error::{CliError, bail};
use crate::system::Host;

/// Its name.
pub const FILE: &str = ".version";

/// Its content.
pub fn text(format: Format<'_>) -> String {
    format!("zipnet {} {}\n", format.name, format.version)
}

/// Whether a folder needs its upgrade. One with a damaged file does, because an upgrade can be repeated.
///
/// # Errors
/// If a later release has written it.
pub fn is_outdated(host: &Host, format: Format<'_>, folder: &Path) -> Result<bool, CliError> {
    let text = host.text(&folder.join(FILE)).unwrap_or_default();
    let version = text.split_whitespace().last().and_then(|word| word.parse().ok()).unwrap_or(format.oldest);
    if version > format.version {
        bail!(
            "a later release has written this folder, so upgrade zipnet:\n  {}\n\
             Its version is {version}, and this release reads up to {}.",
            folder.display(),
            format.version
        );
    }
    Ok(version < format.version)
}
