//! Starts and stops the in-process node behind a publisher or a reader, and turns its events into warnings and errors.

use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::Arc;

use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use zipnet_core::types::id::{PeerId, Role};
use zipnet_facts::ExitCode;
use zipnet_link::config::{Config as NodeConfig, Part};
use zipnet_link::connection::frame::Refusal;
use zipnet_link::control::{Consumer, Exit, Handle, Output};
use zipnet_link::event::Event;
use zipnet_link::status::{self, Standing};
use zipnet_transport::addresses::homes;
use zipnet_transport::client::Embedded;
use zipnet_transport::network::Unanswered;
use zipnet_transport::presence::just_joined;
use zipnet_transport::shared_reading::RunningClient;
use zipnet_transport::startup::StartupError;

use crate::attestation::{self, Refusals};
use crate::config::Mistakes;
use crate::warning::{Status, Warn, Warning};

/// Why a publisher or a reader could not start. Nothing is left running.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ConnectError {
    /// A setting is invalid or missing.
    #[error(transparent)]
    Config(#[from] Mistakes),
    /// The state folder or the port is unavailable, or a bootstrap peer has no address.
    #[error(transparent)]
    Ground(StartupError),
    /// No node of the instance answered in time: the instance was retired or never existed under this name, or the
    /// bootstrap peers are unreachable. Alternatively, a node answered but no round included the publisher.
    #[error("ConnectTimeout: {}", timeout_text(.instance, .after, *.answered))]
    ConnectTimeout {
        /// The instance's name.
        instance: String,
        /// The timeout that passed.
        after: Duration,
        /// Whether a node of the instance answered.
        answered: bool,
    },
    /// A peer refused this node, and no other peer accepted it in time.
    #[error("refused by {} ({}): {}", .peer.short(), .reason.name(), refusal_text(*.reason))]
    Refused {
        /// The peer that refused.
        peer: PeerId,
        /// The reason that it gave.
        reason: Refusal,
    },
    /// The node ended before it was linked.
    #[error(transparent)]
    Ended(Ended),
}

fn refusal_text(reason: Refusal) -> String {
    if reason == Refusal::Attestation { attestation::REMEDY.to_owned() } else { reason.to_string() }
}

fn timeout_text(instance: &str, after: &Duration, answered: bool) -> String {
    let after = after.as_millis();
    if answered {
        format!(
            "instance {instance} answered, but no round included this client for {after} ms; it may have been \
             retired, or may be waiting for servers or clients, or this client may not be on its allow-list"
        )
    } else {
        format!("no node of instance {instance} answered for {after} ms; it may have been retired")
    }
}

/// The node did not stop cleanly.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the node exited with code {code}: {reason}")]
#[non_exhaustive]
pub struct Ended {
    /// The exit code that a standalone node would have returned.
    pub code: ExitCode,
    /// Why, as a sentence.
    pub reason: String,
}

/// A running node. Dropping it starts a graceful stop, without waiting for it.
#[derive(Debug)]
pub(crate) struct Running {
    pub(crate) handle: Handle,
    pub(crate) refusals: Arc<Refusals>,
    task: Option<JoinHandle<Exit>>,
}

/// The events that matter while waiting for the first link.
#[derive(Debug)]
enum News {
    Linked(Role),
    Refused(PeerId, Refusal),
}

impl Running {
    /// Starts a reader that reads through the member's client.
    pub(crate) fn through(
        client: RunningClient,
        config: &NodeConfig,
        consumer: Arc<dyn Consumer>,
        warn: Warn,
    ) -> Self {
        let descriptor = config.descriptor.as_ref().expect("a private instance has a descriptor");
        let Part::Reader(part) = &config.part else { unreachable!("only a reader looks for a client") };
        let warn = move |text| warn.tell(&Warning::new("stalled", text));
        let (handle, task) = client.read(descriptor, part, consumer, warn);
        Self { handle, refusals: Arc::new(Refusals::new(config)), task: Some(task) }
    }

    /// Starts a node and waits for its first link with a peer of one of these roles, if there are any.
    pub(crate) async fn start(
        open: impl FnOnce(&BTreeMap<String, String>) -> Result<Embedded, StartupError>,
        warn: Warn,
        timeout: Duration,
        roles: &[Role],
        output: Output,
    ) -> Result<Self, ConnectError> {
        let node = open(&homes()).map_err(ConnectError::Ground)?;
        let instance = node.config.instance.name().to_owned();
        node.warnings.iter().for_each(|text| warn.tell(&Warning::new("config", text)));
        let link = node.link.clone();
        let unanswered = Arc::new(Unanswered::new(link.clone(), &node.config.bootstrap));
        let (told, mut news) = mpsc::unbounded_channel();
        let (dials, warnings) = (Arc::downgrade(&unanswered), warn.clone());
        let refusals = Arc::new(Refusals::new(&node.config));
        let observed = Arc::clone(&refusals);
        let observe = move |event: Event| {
            observed.observe(&event).iter().for_each(|warning| warnings.tell(warning));
            let unreachable = unanswered.observe(&event).map(|text| Warning::new("unreachable", text));
            unreachable.or_else(|| warning_of(&event)).iter().for_each(|warning| warnings.tell(warning));
            let first = match &event {
                Event::Linked { role, .. } => Some(News::Linked(*role)),
                Event::PeerRefused { peer, reason } | Event::RefusedByPeer { peer, reason } => {
                    Some(News::Refused(*peer, *reason))
                }
                _ => None,
            };
            if let Some(first) = first {
                // The receiver is dropped after the first link.
                told.send(first).ok();
            }
        };
        let (handle, task) = node.spawn(Arc::new(observe), output);
        let mut running = Self { handle, refusals, task: Some(task) };
        if roles.is_empty() {
            return Ok(running);
        }
        let mut refused = None;
        let linked = async {
            loop {
                match news.recv().await {
                    Some(News::Linked(role)) if roles.contains(&role) => return true,
                    Some(News::Linked(_)) => {}
                    Some(News::Refused(peer, reason)) => {
                        // Another peer may still accept this node, so the error waits for the timeout.
                        let is_new = refused.replace((peer, reason)).is_none_or(|(_, last)| last != reason);
                        // `Refusals` has reported attestation in more detail.
                        if is_new && reason != Refusal::Attestation {
                            warn.tell(&Warning::new(
                                "refused",
                                ConnectError::Refused { peer, reason }.to_string(),
                            ));
                        }
                    }
                    // The channel is closed, so the node has ended.
                    None => return false,
                }
            }
        };
        let linked = tokio::time::timeout(timeout, linked).await;
        if linked == Ok(true) {
            return Ok(running);
        }
        let mut failures = dials.upgrade().map(|dials| dials.unreported()).unwrap_or_default();
        // A silent proxy may not have failed a dial yet.
        failures.extend(link.proxy_failure().filter(|_| failures.is_empty()));
        failures.iter().for_each(|text| warn.tell(&Warning::new("unreachable", text)));
        drop(link);
        let ended = running.end().await;
        Err(match (refused, ended) {
            (Some((peer, reason)), _) => ConnectError::Refused { peer, reason },
            (None, Err(ended)) => ConnectError::Ended(ended),
            (None, Ok(())) => ConnectError::ConnectTimeout { instance, after: timeout, answered: false },
        })
    }

    /// The node's status, or `None` if it has ended.
    pub(crate) async fn status(&self) -> Option<Status> {
        let view = self.handle.view().await?;
        let mut status = status::Status::of(&view);
        status.notes.extend(just_joined(&status).filter(|_| view.client().is_some()));
        Some(Status(status, Standing::of(&view)))
    }

    /// Stops the node gracefully and waits for it to end.
    pub(crate) async fn end(&mut self) -> Result<(), Ended> {
        self.handle.stop();
        let Some(task) = self.task.take() else { return Ok(()) };
        let exit = match task.await {
            Ok(exit) => exit,
            Err(reason) => {
                Exit { code: ExitCode::Broken, reason: format!("an invariant was violated: {reason}") }
            }
        };
        if exit.code == ExitCode::Stopped {
            Ok(())
        } else {
            Err(Ended { code: exit.code, reason: exit.reason })
        }
    }
}

/// The warning that an event causes, if any.
fn warning_of(event: &Event) -> Option<Warning> {
    match event {
        Event::Stalled { causes } => {
            let causes: Vec<_> = causes.iter().map(ToString::to_string).collect();
            Some(Warning::new("stalled", format!("rounds have stalled: {}", causes.join("; "))))
        }
        Event::GoesOn => Some(Warning::new("resumed", "rounds have resumed")),
        Event::Warned(text) => Some(Warning::new("warning", text)),
        _ => None,
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.handle.stop();
    }
}
