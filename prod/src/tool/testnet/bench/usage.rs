//! The resources of a process, as Linux accounts for them.

use std::fs;
use std::time::Duration;

use nix::sys::resource::{Resource, getrlimit, setrlimit};
use zipnet_operator::error::{CliError, Context as _, bail};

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

/// The CPU time of the calling thread, or zero if the system does not measure it.
pub(super) fn thread_time() -> Duration {
    nix::time::clock_gettime(nix::time::ClockId::CLOCK_THREAD_CPUTIME_ID)
        .map_or(Duration::ZERO, Duration::from)
}

/// The names of the [`counters`] in JSON and in text.
pub(super) const COUNTERS: [(&str, &str); 4] = [
    ("cpu_us", "CPU µs"),
    ("wakeups", "wake-ups"),
    ("write_calls", "write calls"),
    ("disk_bytes", "disk bytes"),
];

/// The counters of a process that can be read: `/proc/PID/io` depends on the kernel's configuration.
pub(super) fn counters(process: u32) -> impl Iterator<Item = (&'static str, u64)> {
    let io = fs::read_to_string(format!("/proc/{process}/io")).unwrap_or_default();
    let cpu = cpu_time(process).ok().and_then(|time| time.as_micros().try_into().ok());
    let counts = [cpu, wakeups(process), field(&io, "syscw:"), field(&io, "write_bytes:")];
    COUNTERS.into_iter().zip(counts).filter_map(|((name, _), count)| Some((name, count?)))
}

/// How often the running threads of a process have waited, for example for a timer, a packet or the disk.
fn wakeups(process: u32) -> Option<u64> {
    let threads = fs::read_dir(format!("/proc/{process}/task")).ok()?.flatten();
    let statuses = threads.filter_map(|thread| fs::read_to_string(thread.path().join("status")).ok());
    statuses.map(|status| field(&status, "voluntary_ctxt_switches:")).sum()
}

/// The number in the line that starts with `name`.
fn field(text: &str, name: &str) -> Option<u64> {
    text.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok())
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_field_is_found_by_its_whole_name() {
        let io = "syscw: 7\ncancelled_write_bytes: 1\nwrite_bytes:\t4096\n";
        assert_eq!(
            ["syscw:", "write_bytes:", "syscr:"].map(|name| field(io, name)),
            [Some(7), Some(4096), None]
        );
    }
}
