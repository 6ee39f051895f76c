//! Replaces a file so that readers, and a restart after a power failure, find either the old content or the new one.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use tempfile::{Builder, NamedTempFile, TempPath};

/// The atomic and durable replacement of a file, which need not exist. A symbolic link is replaced, and not followed.
#[derive(Clone, Copy, Debug)]
#[must_use]
pub struct Replacement<'a> {
    path: &'a Path,
    temporary: Option<&'a Path>,
    /// The permissions, before the umask.
    mode: u32,
}

impl<'a> Replacement<'a> {
    /// With the permissions of an ordinary file, through a hidden temporary file that no other writer uses.
    pub const fn of(path: &'a Path) -> Self {
        Self { path, temporary: None, mode: 0o666 }
    }

    /// Lets only the owner read the file.
    pub const fn private(self) -> Self {
        Self { mode: 0o600, ..self }
    }

    /// Names the temporary file, so that crashes leave at most one. The caller must be its only writer.
    pub const fn through(self, temporary: &'a Path) -> Self {
        Self { temporary: Some(temporary), ..self }
    }

    /// Replaces the file with these bytes.
    ///
    /// # Errors
    /// As [`Self::write_with`].
    pub fn write(self, content: &[u8]) -> io::Result<()> {
        self.write_with(|mut file| file.write_all(content))
    }

    /// Replaces the file with what `fill` writes.
    ///
    /// # Errors
    /// If `fill` or the file system reports an error. No temporary file is left.
    pub fn write_with(self, fill: impl FnOnce(File) -> io::Result<()>) -> io::Result<()> {
        let temporary = self.create_temporary()?;
        fill(temporary.as_file().try_clone()?)?;
        temporary.as_file().sync_all()?;
        temporary.persist(self.path)?;

        match File::open(self.folder()).and_then(|folder| folder.sync_all()) {
            // A folder may be writable but not readable, and some file systems cannot sync one.
            Err(reason) if matches!(reason.kind(), ErrorKind::PermissionDenied | ErrorKind::InvalidInput) => {
                Ok(())
            }
            synced => synced,
        }
    }

    fn create_temporary(&self) -> io::Result<NamedTempFile> {
        // The library's own `open` would put the temporary name into every error.
        let create =
            |path: &Path| File::options().read(true).write(true).create_new(true).mode(self.mode).open(path);
        let Some(path) = self.temporary else { return Builder::new().make_in(self.folder(), create) };

        // A leftover may be a hard or symbolic link, so it is removed rather than truncated.
        match fs::remove_file(path) {
            Err(reason) if reason.kind() != ErrorKind::NotFound => Err(reason),
            Ok(()) | Err(_) => Ok(NamedTempFile::from_parts(create(path)?, TempPath::try_from_path(path)?)),
        }
    }

    fn folder(&self) -> &Path {
        self.path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."))
    }
}
