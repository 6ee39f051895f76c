//! The signals that end a long-running command.

use tokio::signal::unix::{SignalKind, signal};
use zipnet_operator::error::{CliError, Context as _};

/// Returns a future that completes on SIGINT, SIGTERM or SIGHUP. Call this before starting anything that needs cleanup.
pub(super) fn termination() -> Result<impl Future<Output = ()>, CliError> {
    let listen = |kind| signal(kind).context("failed to listen for signals");
    let mut kinds =
        (listen(SignalKind::interrupt())?, listen(SignalKind::terminate())?, listen(SignalKind::hangup())?);
    Ok(async move {
        tokio::select! {
            _ = kinds.0.recv() => {}
            _ = kinds.1.recv() => {}
            _ = kinds.2.recv() => {}
        }
    })
}
