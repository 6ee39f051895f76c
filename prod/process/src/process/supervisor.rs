//! The interface to the process's supervisor: signals, and notifications to systemd.

use std::sync::{Arc, OnceLock};

use sd_notify::NotifyState;
use tokio::signal::unix::{SignalKind, signal};
use zipnet_facts::ExitCode;
use zipnet_link::control::Handle;
use zipnet_link::event::Event;

/// SIGTERM and SIGINT. The first process of a container loses a signal that has no handler, so they are caught before
/// anything is read.
#[derive(Clone, Debug, Default)]
pub(super) struct Signals(Arc<OnceLock<Handle>>);

impl Signals {
    /// Makes a signal end the process at once, until there is a node [to stop](Self::stop). Call it within a runtime.
    pub(super) fn catch(&self) -> std::io::Result<()> {
        for kind in [SignalKind::terminate(), SignalKind::interrupt()] {
            let (mut signals, node) = (signal(kind)?, Arc::clone(&self.0));
            drop(tokio::spawn(async move {
                while signals.recv().await.is_some() {
                    match node.get() {
                        Some(handle) => handle.stop(),
                        None => std::process::exit(ExitCode::Stopped.number().into()),
                    }
                }
            }));
        }
        Ok(())
    }

    /// Makes a signal stop this node gracefully. A repeated signal changes nothing.
    pub(super) fn stop(&self, handle: &Handle) {
        self.0.get_or_init(|| handle.clone());
    }
}

/// Tells systemd that the node is up, once it has opened its state and answers. Rounds depend on other machines, so they
/// only show in the status text.
pub(super) async fn notify_start(node: Handle) {
    if node.view().await.is_some() {
        send(&[NotifyState::Ready]);
    }
}

/// Tells systemd the node's state.
pub(super) fn notify(event: &Event) {
    match event {
        Event::Booting { .. } | Event::GoesOn => send(&[NotifyState::Status("running")]),
        Event::Stalled { causes } => {
            let names: Vec<_> = causes.iter().map(|cause| cause.name()).collect();
            send(&[NotifyState::Status(&format!("rounds have stalled: {}", names.join(", ")))]);
        }
        Event::Departing => send(&[NotifyState::Stopping]),
        _ => {}
    }
}

/// This does nothing without `NOTIFY_SOCKET`.
fn send(states: &[NotifyState<'_>]) {
    // A supervisor that does not listen is no reason to stop.
    drop(sd_notify::notify(states));
}
