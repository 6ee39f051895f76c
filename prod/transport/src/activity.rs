//! Reports what this process does to an observer, which benchmarks use. Without an observer, a report costs one load.

use std::sync::OnceLock;

use zipnet_link::connection::transport::Channel;

/// An action that costs CPU time, bandwidth or disk time.
#[derive(Clone, Copy, Debug)]
pub enum Activity<'a> {
    /// A message was passed to a connection.
    Sent(Channel, &'a [u8]),
    /// The node or its Raft set a timer. QUIC's timers are not included.
    TimerSet,
    /// A database, a small file or a folder was synced.
    Synced,
}

static OBSERVER: OnceLock<fn(Activity<'_>)> = OnceLock::new();

/// Sets the observer for the rest of the process, unless there is one already. It must not block.
pub fn observe(observer: fn(Activity<'_>)) {
    OBSERVER.get_or_init(|| observer);
}

/// Calls the observer, if there is one.
pub fn report(activity: Activity<'_>) {
    if let Some(observer) = OBSERVER.get() {
        observer(activity);
    }
}
