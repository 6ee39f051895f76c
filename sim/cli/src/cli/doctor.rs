//! Checks that this machine and this build can run simulations.

use std::path::Path;

use zipnet_reports_format::Exit;
use zipnet_sim_world::util::count;

use crate::live::process::own_path;
use crate::sweep::cores;
use crate::ui::streams::to_stdout;
use crate::ui::{output, terminal};
use crate::{about, embedded};

/// Prints the relevant facts about this machine and this build. Fails if any of them prevents simulations.
pub(crate) fn examine(out: &Path) -> Exit {
    row("ok", "version", &about::build().to_string());
    // Without the flag this crate does not compile.
    row("ok", "compiler flag", "--cfg madsim is set");
    row("ok", "cores", &format!("{}, the default for --jobs", cores()));
    let (status, text) = check_memory(memory_mib());
    row(status, "memory", &text);
    let profile = if embedded::get().is_dev {
        "dev, with the debug assertions of the core and of openraft"
    } else {
        "release, debug assertions off"
    };
    row("ok", "profile", profile);

    let mut exit = Exit::Held;
    match own_path() {
        Ok(path) => row("ok", "own binary", &path.display().to_string()),
        Err(reason) => {
            row("FAIL", "own binary", &format!("not found, so no run can be started: {reason}"));
            exit = exit.and(Exit::Internal);
        }
    }
    match output::writable_folder(out) {
        Ok(()) => row("ok", "results", &format!("{} is writable", out.display())),
        Err(reason) => {
            row("FAIL", "results", &format!("failed to write to {}: {reason}", out.display()));
            exit = exit.and(Exit::Configuration);
        }
    }
    exit
}

fn row(status: &str, what: &str, text: &str) {
    to_stdout(&terminal::wrap(&format!("{status:6}{what:15}"), text));
}

/// The target of one simulated run, in MiB.
const MEMORY_MIB_PER_RUN: u64 = 100;

/// The status and the text of the row about memory.
fn check_memory(available_mib: Option<u64>) -> (&'static str, String) {
    let needed = MEMORY_MIB_PER_RUN.saturating_mul(count(cores()));
    match available_mib {
        Some(available) if available >= needed => ("ok", format!("{available} MiB available")),
        Some(available) => {
            ("warn", format!("{available} MiB available; a run may take {MEMORY_MIB_PER_RUN}: lower --jobs"))
        }
        None => ("warn", format!("unknown on this system; a run may take {MEMORY_MIB_PER_RUN} MiB")),
    }
}

/// Available memory in MiB, if the system reports it.
fn memory_mib() -> Option<u64> {
    let table = std::fs::read_to_string("/proc/meminfo").ok()?;
    let line = table.lines().find_map(|line| line.strip_prefix("MemAvailable:"))?;
    let kib: u64 = line.trim().strip_suffix("kB")?.trim().parse().ok()?;
    Some(kib / 1_024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_is_ok_only_if_enough_is_reported() {
        for (available, status) in [(Some(u64::MAX), "ok"), (Some(1), "warn"), (None, "warn")] {
            assert_eq!(check_memory(available).0, status, "{available:?}");
        }
    }
}
