//! Replaces `linux.rs` on other systems, where the library builds but gets no quotes.

use std::io::{self, ErrorKind};
use std::os::fd::OwnedFd;
use std::path::Path;

pub(super) fn connect_vsock(_cid: u32, _port: u32) -> io::Result<OwnedFd> {
    Err(ErrorKind::Unsupported.into())
}

pub(super) fn td_report(_device: &Path, _report_data: [u8; 64]) -> io::Result<[u8; 1024]> {
    Err(ErrorKind::Unsupported.into())
}
