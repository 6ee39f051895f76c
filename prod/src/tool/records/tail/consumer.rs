//! Asks the system how much of standard output its consumer has not read yet.

use std::io::{self, IsTerminal as _};

use rustix::fs::{FileType, fstat};

#[cfg(target_os = "linux")]
mod unix_socket;

/// What standard output is connected to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Consumer {
    /// A file, where text has arrived once it is written.
    #[default]
    Direct,
    /// A pipe on Linux. Other systems report 0 bytes at the writing end.
    Pipe,
    /// A Unix stream socket, which Node.js and systemd give to their children.
    #[cfg(target_os = "linux")]
    UnixSocket,
    /// A terminal, or any other pipe or socket. The system never tells what was read from it.
    Unobservable,
}

impl Consumer {
    pub(super) fn of_stdout() -> Self {
        match fstat(io::stdout()).map(|stat| FileType::from_raw_mode(stat.st_mode)) {
            Ok(FileType::Fifo) if cfg!(target_os = "linux") => Self::Pipe,
            #[cfg(target_os = "linux")]
            Ok(FileType::Socket) if unix_socket::is_stdout() => Self::UnixSocket,
            Ok(FileType::Fifo | FileType::Socket) | Err(_) => Self::Unobservable,
            Ok(_) if io::stdout().is_terminal() => Self::Unobservable,
            Ok(_) => Self::Direct,
        }
    }

    /// An upper bound of the bytes that were printed and not read, or `None` if the system cannot tell. `is_writing`
    /// says whether another thread may be writing to standard output.
    #[cfg_attr(not(target_os = "linux"), expect(unused_variables, reason = "only sockets need it"))]
    pub(super) fn unread_max(self, is_writing: bool) -> Option<u64> {
        match self {
            Self::Direct => Some(0),
            Self::Pipe => rustix::io::ioctl_fionread(io::stdout()).ok(),
            #[cfg(target_os = "linux")]
            Self::UnixSocket => unix_socket::unread_max(is_writing),
            Self::Unobservable => None,
        }
    }
}
