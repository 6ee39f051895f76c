//! The system calls for quotes that only Linux has.
#![expect(unsafe_code, reason = "the kernel hands out the processor's report over an ioctl only")]

use std::fs::File;
use std::io;
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::path::Path;

use nix::errno::Errno;
use nix::sys::socket::{AddressFamily, SockFlag, SockType, VsockAddr, connect, socket};

pub(super) fn connect_vsock(cid: u32, port: u32) -> io::Result<OwnedFd> {
    let ours = socket(AddressFamily::Vsock, SockType::Stream, SockFlag::SOCK_CLOEXEC, None)?;
    connect(ours.as_raw_fd(), &VsockAddr::new(cid, port))?;
    Ok(ours)
}

/// `struct tdx_report_req` of the kernel.
#[repr(C)]
#[derive(Debug)]
struct Request {
    report_data: [u8; 64],
    report: [u8; 1024],
}

/// `TDX_CMD_GET_REPORT0`.
const GET_REPORT: nix::sys::ioctl::ioctl_num_type =
    nix::request_code_readwrite!(b'T', 1, size_of::<Request>());

pub(super) fn td_report(device: &Path, report_data: [u8; 64]) -> io::Result<[u8; 1024]> {
    let device = File::open(device)?;
    let mut request = Request { report_data, report: [0; 1024] };
    // SAFETY: `Request` has the layout that the kernel reads and writes, and the kernel keeps no pointer to it.
    Errno::result(unsafe { libc::ioctl(device.as_raw_fd(), GET_REPORT, &raw mut request) })?;
    Ok(request.report)
}
