//! Tells the user how far a long loop has come.

use std::time::{Duration, Instant};

use zipnet_process::terminal;

const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

/// Passes on the items, and says how far it has come while that takes long.
pub(crate) fn progress<T>(what: &str, items: impl ExactSizeIterator<Item = T>) -> impl Iterator<Item = T> {
    let (all, mut last) = (items.len(), Instant::now());
    items.enumerate().map(move |(done, item)| {
        if last.elapsed() >= PROGRESS_INTERVAL {
            terminal::to_stderr(&format!("{what}: {done} of {all}"));
            last = Instant::now();
        }
        item
    })
}
