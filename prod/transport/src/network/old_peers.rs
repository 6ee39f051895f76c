//! Tells the operator that a peer of another release has tried to link. That peer cannot say so itself.

use std::sync::{Mutex, OnceLock};
use std::time::{Duration, Instant};

use super::{lock, tls};

/// The least time between two warnings, because anybody can cause one.
const INTERVAL: Duration = Duration::from_secs(300);

/// It names nobody: the handshake fails before the peer shows its id, and addresses are never logged.
const WARNING: &str = "refused a peer whose release cannot link with this one, such as 0.1.4; \
                       every node, member and reader must upgrade";

type Warn = Box<dyn Fn(&str) + Send + Sync>;

#[derive(Default)]
pub(super) struct OldPeers {
    warn: OnceLock<Warn>,
    warned_at: Mutex<Option<Instant>>,
}

impl OldPeers {
    /// Only the first call counts.
    pub(super) fn report_to(&self, warn: Warn) {
        drop(self.warn.set(warn));
    }

    /// Warns if an inbound handshake has failed for that reason.
    pub(super) fn examine(&self, failure: &quinn::ConnectionError) {
        if !tls::is_other_release(failure) {
            return;
        }
        let Some(warn) = self.warn.get() else { return };
        let mut warned_at = lock(&self.warned_at);
        if warned_at.is_none_or(|at| at.elapsed() >= INTERVAL) {
            *warned_at = Some(Instant::now());
            warn(WARNING);
        }
    }
}
