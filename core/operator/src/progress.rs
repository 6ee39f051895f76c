//! Tells the user how far a long loop has come.

use std::time::Duration;

use crate::system::Host;

const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

/// Passes on the items, and says how far it has come while that takes long.
pub(crate) fn progress<T>(
    host: &Host,
    what: &str,
    items: impl ExactSizeIterator<Item = T>,
) -> impl Iterator<Item = T> {
    let all = items.len();
    let mut last = host.now();
    items.enumerate().map(move |(done, item)| {
        if host.now().since(last) >= PROGRESS_INTERVAL {
            host.to_stderr(&format!("{what}: {done} of {all}"));
            last = host.now();
        }
        item
    })
}
