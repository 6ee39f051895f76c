//! Serves a booted guest over the control channel: files go in; commands, audit logs and the exit code come out.

use std::convert::Infallible;
use std::future::pending;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use zipnet_channel::host::Guest;
use zipnet_core::types::id::PeerId;
use zipnet_operator::error::{CliError, Context as _, Outcome};
use zipnet_process::{admin, audit_log, terminal};

use super::Signals;
use super::host_folder::HostFolder;
use crate::files;

/// How often the host folder and the guest's audit logs are checked.
const POLL: Duration = Duration::from_secs(2);

/// How long a quote may delay the start of the node.
const QUOTE_WITHIN: Duration = Duration::from_secs(10);

/// Saves `quote.bin`. This comes before the node starts, because a gated node needs the collateral that it identifies.
pub(super) async fn save_quote(guest: &Guest, state_dir: &Path) {
    let path = state_dir.join("quote.bin");
    let saved = async {
        let quote = tokio::time::timeout(QUOTE_WITHIN, guest.quote()).await??;
        if quote.is_empty() {
            return Err(io::Error::other("the quote service returned nothing"));
        }
        files::replace(&path, &quote)
    };
    if let Err(reason) = saved.await {
        terminal::to_stderr(&format!("warning: failed to save a quote as {}: {reason}", path.display()));
    }
}

/// Starts the node, and returns its exit code.
pub(super) async fn run(
    guest: &Guest,
    mut host: HostFolder,
    state_dir: Option<&Path>,
    signals: &mut Signals,
) -> Outcome {
    let mut logs = AuditLogs { folder: state_dir.map(|folder| folder.join("audit")), node: None };
    let node = async {
        // After this, the guest holds only logs of the new process, whose names sort by age.
        Warnings::default().note(logs.collect(guest, false).await);
        host.send_all(guest).await?;
        guest.start().await?;
        let code = tokio::select! {
            code = guest.exit_code() => code.map_err(|_| CliError::from("the guest ended before its node did")),
            Err(reason) = relay_commands(guest, state_dir) => Err(reason),
            never = synchronize(guest, &mut host, &mut logs) => match never {},
        }?;
        Warnings::default().note(logs.collect(guest, false).await);
        Ok(code)
    };
    let stopping = async {
        signals.next().await;
        // A frozen guest does not answer, and the second signal must still work.
        let guest = guest.clone();
        tokio::spawn(async move { guest.stop().await });
        signals.next().await;
    };
    let ended = tokio::select! {
        ended = node => ended,
        () = stopping => Err(CliError::from("cut the guest's power after a second signal")),
    };
    if let Some(folder) = state_dir {
        admin::SOCKET.close(folder);
    }
    ended
}

async fn relay_commands(guest: &Guest, state_dir: Option<&Path>) -> Result<Infallible, CliError> {
    let Some(folder) = state_dir else { return pending().await };
    let listener = admin::SOCKET.open(folder).path_context("failed to open the admin socket in", folder)?;
    loop {
        match listener.accept().await {
            Ok((connection, _)) => drop(tokio::spawn(guest.clone().relay(connection))),
            // For example, no file descriptor is free. That is no reason to end the guest.
            Err(_) => tokio::time::sleep(POLL).await,
        }
    }
}

async fn synchronize(guest: &Guest, host: &mut HostFolder, audit_logs: &mut AuditLogs) -> Infallible {
    let (mut files, mut logs) = (Warnings::default(), Warnings::default());
    loop {
        tokio::time::sleep(POLL).await;
        files.note(host.send_changes(guest).await);
        logs.note(audit_logs.collect(guest, true).await);
    }
}

/// The host's copies of a guest's audit logs.
struct AuditLogs {
    folder: Option<PathBuf>,
    /// Their author, once the guest has handed one over.
    node: Option<PeerId>,
}

impl AuditLogs {
    /// Deletes old logs even if collecting fails, because a full disk may be the cause.
    async fn collect(&mut self, guest: &Guest, is_running: bool) -> Result<(), CliError> {
        let Some(folder) = &self.folder else { return Ok(()) };
        let newest = guest.collect_audit_logs(folder, is_running).await;
        if self.node.is_none()
            && let Ok(Some(log)) = &newest
        {
            self.node = audit_log::author(log);
        }
        let tidied = self.node.map_or(Ok(()), |node| audit_log::tidy(folder, node));
        newest.path_context("failed to collect audit logs in", folder)?;
        tidied.path_context("failed to delete old audit logs in", folder)
    }
}

/// Prints a recurring failure once.
#[derive(Default)]
struct Warnings(Option<String>);

impl Warnings {
    fn note(&mut self, outcome: Result<(), CliError>) {
        let failure = outcome.err().map(|reason| reason.to_string());
        if let Some(failure) = failure.as_ref().filter(|_| failure != self.0) {
            terminal::to_stderr(&format!("warning: {failure}"));
        }
        self.0 = failure;
    }
}
