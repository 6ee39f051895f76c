//! The send queue of standard output, if that is a Unix stream socket on Linux.

use std::io;
use std::os::fd::AsFd as _;

use nix::errno::Errno;
use nix::libc::{self, STDOUT_FILENO};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::socket::{SockType, UnixAddr, getsockname, getsockopt, sockopt};
use rustix::fs::{Stat, fstat};
use zipnet_process::terminal;

/// Whether standard output is such a socket, and reports its queue.
pub(super) fn is_stdout() -> bool {
    let is_unix = getsockname::<UnixAddr>(STDOUT_FILENO).is_ok();
    let is_stream = getsockopt(&io::stdout(), sockopt::SockType) == Ok(SockType::Stream);
    is_unix && is_stream && queued_bytes().is_some()
}

/// See [`super::Consumer::unread_max`].
pub(super) fn unread_max(is_writing: bool) -> Option<u64> {
    // If the consumer closes its end with unread data, the kernel sets an error on this end and then empties the queue.
    // So the queue is measured first, and counts only if there is no error afterwards.
    let queued = queued_bytes()?;
    if terminal::is_cut_off() {
        return None;
    }

    // A write that is under way at that moment clears the error.
    let may_have_lost_error = is_writing || is_stderr_too();
    if may_have_lost_error && !is_open() {
        return None;
    }
    Some(queued)
}

/// The memory of all writes that are not completely read. It includes the kernel's overhead for each.
#[expect(unsafe_code, reason = "neither nix nor rustix wraps this ioctl")]
fn queued_bytes() -> Option<u64> {
    let mut bytes: libc::c_int = 0;
    // SAFETY: this request, also named `SIOCOUTQ`, writes one `int`, and the kernel keeps no pointer to it.
    let result = unsafe { libc::ioctl(STDOUT_FILENO, libc::TIOCOUTQ, &raw mut bytes) };
    Errno::result(result).ok()?;
    bytes.try_into().ok()
}

fn is_stderr_too() -> bool {
    let identity = |stat: Stat| (stat.st_dev, stat.st_ino);
    fstat(io::stdout()).map(identity) == fstat(io::stderr()).map(identity)
}

/// Whether the socket reports neither a hang-up nor an error.
fn is_open() -> bool {
    let stdout = io::stdout();
    let mut watched = [PollFd::new(stdout.as_fd(), PollFlags::empty())];
    poll(&mut watched, PollTimeout::ZERO) == Ok(0)
}
