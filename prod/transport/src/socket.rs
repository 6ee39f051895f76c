//! The Unix sockets in a state folder, which only its owner can use.

use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::SocketAddr;
use std::path::{Path, PathBuf};

use nix::sys::stat::{UtimensatFlags, utimensat};
use nix::sys::time::TimeSpec;
use tokio::net::{UnixListener, UnixStream};

/// The access time that a socket is given: the beginning of the year 2100, in seconds since 1970.
const ACCESSED_AT: i64 = 4_102_444_800;

/// A socket, by its file name.
#[derive(Clone, Copy, Debug)]
pub struct Socket(pub &'static str);

impl Socket {
    /// Binds it in a state folder, which the caller must have locked.
    ///
    /// # Errors
    /// If it cannot be created.
    pub fn open(self, folder: &Path) -> io::Result<UnixListener> {
        let directory = File::open(folder)?;
        let path = self.path(folder, &directory)?;
        match std::fs::remove_file(&path) {
            // A killed process left this socket. The folder is locked, so no other process listens on it.
            Ok(()) => {}
            Err(reason) if reason.kind() == io::ErrorKind::NotFound => {}
            Err(reason) => return Err(reason),
        }
        let listener = UnixListener::bind(&path)?;
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o600))?;
        // A connection would record when a command ran, but `relatime` leaves an access time in the future alone.
        let future = TimeSpec::new(ACCESSED_AT, 0);
        // A file system that cannot set the time is no reason to refuse the start.
        _ = utimensat(&directory, self.0, &future, &TimeSpec::UTIME_OMIT, UtimensatFlags::NoFollowSymlink);
        Ok(listener)
    }

    /// Removes its file, so that no further connection can be made.
    pub fn close(self, folder: &Path) {
        // A socket that is left behind is replaced at the next start.
        drop(std::fs::remove_file(folder.join(self.0)));
    }

    /// Connects to it.
    ///
    /// # Errors
    /// If no process listens at it.
    pub async fn connect(self, folder: &Path) -> io::Result<UnixStream> {
        let directory = File::open(folder)?;
        UnixStream::connect(self.path(folder, &directory)?).await
    }

    /// A path to the socket, which is valid while `directory` is open. A socket path is limited to about 100 bytes, so it
    /// goes through the folder's file descriptor if the system has `/proc`.
    fn path(self, folder: &Path, directory: &File) -> io::Result<PathBuf> {
        let by_descriptor = PathBuf::from(format!("/proc/self/fd/{}", directory.as_raw_fd()));
        let path = if by_descriptor.is_dir() { &by_descriptor } else { folder }.join(self.0);
        if SocketAddr::from_pathname(&path).is_err() {
            let reason = format!(
                "{} is too long for a socket, whose limit is about 100 bytes on a system without /proc: use a state \
             folder with a shorter path",
                path.display()
            );
            return Err(io::Error::new(io::ErrorKind::InvalidInput, reason));
        }
        Ok(path)
    }
}
