//! Keeps a process's memory, which holds round keys and its user's own messages, out of core dumps.

use std::collections::BTreeMap;
use std::io;

use nix::sys::resource::{Resource, setrlimit};

/// The variable that leaves a node open to debuggers and profilers if it is `true`. It is not a setting, so no
/// configuration file can turn it on.
pub const DUMPABLE: &str = "DANGER_ZIPNET_DUMPABLE";

/// Turns off core dumps. On Linux, this also keeps unprivileged processes from attaching a debugger, and from reading
/// `mem`, `environ`, `exe`, `fd` and `io` in `/proc/PID`. The process can still use its own `/proc/self/fd`.
///
/// # Errors
/// If the system refuses.
pub fn turn_off() -> io::Result<()> {
    let limited = setrlimit(Resource::RLIMIT_CORE, 0, 0);
    // Linux ignores the limit if it pipes dumps to a program.
    #[cfg(target_os = "linux")]
    nix::sys::prctl::set_dumpable(false)?;
    Ok(limited?)
}

/// Turns off core dumps, unless [`DUMPABLE`] allows them. Returns a warning if that fails.
#[must_use]
pub fn turn_off_or_warn(environment: &BTreeMap<String, String>) -> Option<String> {
    if environment.get(DUMPABLE).is_some_and(|value| value == "true") {
        return None;
    }
    turn_off().err().map(|reason| format!("failed to turn off core dumps: {reason}"))
}
