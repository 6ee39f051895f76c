//! The resources of a process, as Linux accounts for them.

use std::fs;
use std::time::Duration;

use nix::sys::resource::{Resource, getrlimit, setrlimit};

use crate::error::{CliError, Context as _, bail};

/// The files that this process opens besides the sockets of its clients.
const OTHER_FILES: u64 = 128;

/// User and system time of all threads, including those that have ended. `/proc` counts only in steps of 10 ms, which
/// is too coarse for a single client.
#[cfg(target_os = "linux")]
pub(super) fn cpu_time(process: u32) -> Result<Duration, CliError> {
    nix::time::clock_getcpuclockid(nix::unistd::Pid::from_raw(process.cast_signed()))
        .and_then(nix::time::clock_gettime)
        .map(Duration::from)
        .with_context(|| format!("failed to read the CPU time of process {process}"))
}

#[cfg(not(target_os = "linux"))]
pub(super) fn cpu_time(_: u32) -> Result<Duration, CliError> {
    Err("measuring the CPU time of other processes requires Linux".into())
}

pub(super) fn resident_kib(process: u32) -> Result<f64, CliError> {
    let status = fs::read_to_string(format!("/proc/{process}/status")).unwrap_or_default();
    status
        .lines()
        .find_map(|line| line.strip_prefix("VmRSS:")?.trim().strip_suffix(" kB")?.parse().ok())
        .ok_or_else(|| format!("failed to read the memory size of process {process}").into())
}

pub(super) fn open_files(process: u32) -> std::io::Result<usize> {
    fs::read_dir(format!("/proc/{process}/fd")).map(Iterator::count)
}

/// Raises this process's soft limit on open files, if it is too low for one socket per client.
pub(super) fn allow_sockets(clients: usize) -> Result<(), CliError> {
    let needed = clients as u64 + OTHER_FILES;
    let failed = "failed to raise the limit on open files";
    let (soft, hard) = getrlimit(Resource::RLIMIT_NOFILE).context(failed)?;
    if hard < needed {
        bail!("{clients} clients need {needed} open files, but the hard limit is {hard} (ulimit -Hn)");
    }
    setrlimit(Resource::RLIMIT_NOFILE, soft.max(needed), hard).context(failed)
}
