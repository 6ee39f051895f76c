//! Replaces a file so that readers, and a restart after a power failure, find either the old content or the new one.

use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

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
        let (temporary, file) = self.create_temporary()?;

        let filled = file.try_clone().and_then(fill);
        let synced = filled.and_then(|()| file.sync_all());
        let renamed = synced.and_then(|()| fs::rename(&temporary, self.path));
        if renamed.is_err() {
            // The first error is the one to report.
            drop(fs::remove_file(&temporary));
            return renamed;
        }

        match File::open(self.folder()).and_then(|folder| folder.sync_all()) {
            // A folder may be writable but not readable, and some file systems cannot sync one.
            Err(reason) if matches!(reason.kind(), ErrorKind::PermissionDenied | ErrorKind::InvalidInput) => {
                Ok(())
            }
            synced => synced,
        }
    }

    fn create_temporary(&self) -> io::Result<(PathBuf, File)> {
        let mut options = OpenOptions::new();
        options.read(true).write(true).create_new(true).mode(self.mode);

        if let Some(path) = self.temporary {
            // A leftover may be a hard or symbolic link, so it is removed rather than truncated.
            return match fs::remove_file(path) {
                Err(reason) if reason.kind() != ErrorKind::NotFound => Err(reason),
                Ok(()) | Err(_) => Ok((path.to_owned(), options.open(path)?)),
            };
        }

        let mut number = 0_u64;
        loop {
            let path = self.folder().join(format!(".tmp-{}-{number}", std::process::id()));
            match options.open(&path) {
                Err(reason) if reason.kind() == ErrorKind::AlreadyExists => number += 1,
                created => return Ok((path, created?)),
            }
        }
    }

    fn folder(&self) -> &Path {
        self.path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."))
    }
}
