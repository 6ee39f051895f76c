//! Ends the process of a simulation that computes without making progress.
//!
//! If a node is at fault, the process names the poll that does not return. Its parent then repeats the run up to that
//! poll, which gives an ordinary failure with a trace: see [`zipnet_sim_world::loops`].

use core::sync::atomic::{AtomicBool, Ordering};
use core::time::Duration;
use std::path::Path;
use std::{fs, process, thread};

use zipnet_reports_format::Exit;
use zipnet_sim_world::loops::{self, Progress};

use crate::stopwatch::processor_time;
use crate::ui::streams::{to_stderr, to_stdout};

/// How often the watchdog looks, in real time.
const INTERVAL: Duration = Duration::from_millis(250);

/// The simulator's own work between two polls, such as searching disks for keys, may take this many times the limit.
const OWN_WORK: u32 = 30;

/// What the process prints instead of a result, before the number of the poll.
const ENDLESS: &str = "endless poll ";

/// Runs a simulation. If a node computes for `limit` of CPU time without waiting, removes the file `unfinished` and exits.
pub(super) fn watched<T>(limit: Duration, unfinished: Option<&Path>, simulate: impl FnOnce() -> T) -> T {
    let is_over = AtomicBool::new(false);
    thread::scope(|scope| {
        let watchdog = scope.spawn(|| {
            let Some(stuck) = watch(limit, &is_over) else { return };
            unfinished.into_iter().for_each(|file| drop(fs::remove_file(file)));
            if stuck.is_in_node {
                to_stdout(&format!("{ENDLESS}{}", stuck.poll));
                to_stderr("error: a node computes without waiting");
            } else {
                to_stderr("error: the simulator computes without running any node");
            }
            process::exit(Exit::Internal.code().into());
        });
        let _dismissal = Dismissal { is_over: &is_over, watchdog: watchdog.thread() };
        simulate()
    })
}

/// The poll that did not return, if a process has printed that instead of a result.
pub(super) fn endless_poll(stdout: &str) -> Option<u64> {
    stdout.strip_prefix(ENDLESS)?.trim_end().parse().ok()
}

/// Returns where the simulation stands still, or `None` once it is over. This must not allocate, because the simulation
/// measures the memory of the process.
fn watch(limit: Duration, is_over: &AtomicBool) -> Option<Progress> {
    let (mut last, mut since) = (loops::progress(), processor_time());
    while !is_over.load(Ordering::SeqCst) {
        thread::park_timeout(INTERVAL);
        let (progress, used) = (loops::progress(), processor_time());
        if progress != last {
            (last, since) = (progress, used);
        } else if used.saturating_sub(since) > if progress.is_in_node { limit } else { limit * OWN_WORK } {
            return Some(progress);
        }
    }
    None
}

/// Ends the watchdog when it is dropped, also by a panic.
struct Dismissal<'a> {
    is_over: &'a AtomicBool,
    watchdog: &'a thread::Thread,
}

impl Drop for Dismissal<'_> {
    fn drop(&mut self) {
        self.is_over.store(true, Ordering::SeqCst);
        self.watchdog.unpark();
    }
}
