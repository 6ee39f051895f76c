//! Replaces files atomically.

use std::fs::{self, Metadata, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{MetadataExt as _, fchown};
use std::path::Path;

use zipnet_input::Replacement;

/// Creates or replaces a file atomically. If the folder does not allow that, or the path is a pipe or a device, it is
/// written in place.
///
/// # Errors
/// If the file cannot be written.
pub(crate) fn replace(path: &Path, content: &[u8]) -> io::Result<()> {
    let there = fs::metadata(path).ok();
    if there.as_ref().is_some_and(|there| !there.is_file()) {
        return OpenOptions::new().write(true).open(path)?.write_all(content);
    }
    // A symbolic link is kept, and its target is replaced.
    let path = zipnet_input::link_target(path)?;
    match put_beside(&path, content, there.as_ref()) {
        // A writable file may be in a read-only folder, or be a mount point.
        Err(reason) if needs_in_place_write(&reason) => fs::write(&path, content),
        written => written,
    }
}

/// Replaces a file in this folder with one that only its owner can read. A symbolic link is replaced, and not followed.
pub(crate) fn replace_privately(folder: &Path, path: &Path, text: &str) -> io::Result<()> {
    fs::create_dir_all(folder)?;
    Replacement::of(path).private().write(text.as_bytes())
}

/// Describes a JSON error by its line and kind, without quoting the file, which may hold a secret.
pub(crate) fn json_mistake(reason: &serde_json::Error) -> String {
    format!("line {}: {}", reason.line(), zipnet_reports_format::input::json_mistake(reason))
}

fn needs_in_place_write(reason: &io::Error) -> bool {
    use io::ErrorKind::{PermissionDenied, ReadOnlyFilesystem, ResourceBusy};
    matches!(reason.kind(), PermissionDenied | ReadOnlyFilesystem | ResourceBusy)
}

fn put_beside(path: &Path, content: &[u8], earlier: Option<&Metadata>) -> io::Result<()> {
    Replacement::of(path).write_with(|mut file| {
        if let Some(earlier) = earlier {
            fchown(&file, Some(earlier.uid()), Some(earlier.gid()))?;
            file.set_permissions(earlier.permissions())?;
        }
        file.write_all(content)
    })
}

#[cfg(test)]
mod tests {
    use std::fs::Permissions;
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn a_file_is_replaced_at_once_and_stays_what_it_was() {
        let scratch = tempfile::tempdir().unwrap();
        let (path, link) = (scratch.path().join("file"), scratch.path().join("link"));
        replace(&path, b"first").unwrap();
        fs::set_permissions(&path, Permissions::from_mode(0o640)).unwrap();
        std::os::unix::fs::symlink(&path, &link).unwrap();
        let earlier = fs::File::open(&path).unwrap();
        replace(&link, b"second").unwrap();
        assert!(fs::symlink_metadata(&link).unwrap().is_symlink());
        assert_eq!(fs::read(&path).unwrap(), b"second");
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o640);
        assert_eq!(
            io::read_to_string(earlier).unwrap(),
            "first",
            "whoever reads the old one reads it to its end"
        );
        assert_eq!(fs::read_dir(scratch.path()).unwrap().count(), 2, "nothing else is left");
        let full = replace(Path::new("/dev/full"), b"x").expect_err("there is no room");
        assert_eq!(full.kind(), io::ErrorKind::StorageFull);
    }

    #[test]
    fn a_secret_is_written_once_and_for_its_owner() {
        let scratch = tempfile::tempdir().unwrap();
        let path = scratch.path().join("key");
        crate::tool::system::host().create_secret(&path, b"first").unwrap();
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        let refused = crate::tool::system::host().create_secret(&path, b"second").expect_err("it is there");
        assert_eq!(refused.kind(), io::ErrorKind::AlreadyExists);
        assert_eq!(fs::read(&path).unwrap(), b"first");
    }
}
