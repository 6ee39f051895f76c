//! The [`Publisher`], which runs a client inside the calling program, and the receipts for its messages.

use core::future::Future;
use core::pin::Pin;
use core::task::{Context, Poll};
use core::time::Duration;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use tokio::sync::{mpsc, watch};
use zipnet_core::client::PublishError;
use zipnet_core::machine::{Outcome, Report, RequestId};
use zipnet_core::types::id::{Role, Round};
use zipnet_facts::ExitCode;
use zipnet_link::connection::frame::Refusal;
use zipnet_link::control::{self, Consumer};
use zipnet_link::status;
use zipnet_transport::client::Embedded;
use zipnet_transport::presence::{just_joined, linger};

use crate::config::Config;
use crate::reader::{Reader, Unstarted};
use crate::running::{ConnectError, Ended, Running};
use crate::warning::{Status, Warn, Warning};

/// A client of an instance. It takes part in every round, with a message or with cover traffic, and the two look the same.
///
/// Participation is public, so connect long before the first message and stay long after the last. A publisher that
/// connects for a single message stands out as the one new participant of that round.
///
/// Dropping it starts a graceful stop, without waiting for it.
#[derive(Debug)]
pub struct Publisher {
    running: Running,
    instance: String,
    timeout: Duration,
    /// Changes whenever a round includes this client.
    counted_in: watch::Receiver<()>,
    last: AtomicU64,
    /// The number of rounds for which it has sealed an envelope since its start or its last absence.
    rounds: Arc<AtomicU64>,
    warn: Warn,
}

/// A publisher that takes part in fewer rounds is warned about.
const SHORT_LIFE: u64 = 10;
/// How often [`Publisher::ready`] asks for the status.
const STATUS_POLL: Duration = Duration::from_millis(100);

impl Publisher {
    /// Starts a client and waits until it is linked with the aggregator of the instance. Call it within a tokio runtime
    /// that has I/O and time enabled.
    ///
    /// # Errors
    /// See [`ConnectError`]. Nothing is left running after an error.
    pub async fn connect(config: Config) -> Result<Self, ConnectError> {
        Self::start(config, None).await
    }

    /// Like [`Self::connect`], with a reader that shares the publisher's node and its links. That reader adds almost no
    /// traffic, and tries the aggregator's history before any other archive. Its stream ends with the publisher, whose [status](Self::status) is that of both.
    ///
    /// # Errors
    /// As [`Self::connect`].
    pub async fn connect_with_reader(config: Config) -> Result<(Self, Reader), ConnectError> {
        config.check_trust()?;
        let mut config = config.with_history();
        let reader = Unstarted::new(&mut config)?;
        let publisher = Self::start(config, Some(reader.feed.clone())).await?;
        let reader = reader.follow(publisher.running.handle.clone())?;
        Ok((publisher, reader))
    }

    async fn start(mut config: Config, consumer: Option<Arc<dyn Consumer>>) -> Result<Self, ConnectError> {
        config.choose_proxy()?;
        let awaited: &[Role] = if config.is_for_page { &[] } else { &[Role::Aggregator] };
        let timeout = config.connect_timeout;
        let (counting, counted_in) = watch::channel(());
        let rounds = Arc::new(AtomicU64::new(0));
        let sealed = Arc::clone(&rounds);
        let ((skipped, gaps), mut last) = (mpsc::unbounded_channel(), None);
        let output = move |report: &Report| match report {
            Report::Enrolled { .. } => counting.send_replace(()),
            Report::Sealed { round: Round(round), .. } => {
                counting.send_replace(());
                sealed.fetch_add(1, Ordering::Relaxed);
                if last.replace(*round).is_some_and(|last: u64| last.wrapping_add(1) != *round) {
                    skipped.send(()).ok();
                }
            }
            _ => {}
        };
        let (warn, trust) = (config.warn.clone(), config.trust.clone());
        let config = config.publisher()?;
        let instance = config.instance.name().to_owned();
        let running = Running::start(
            |homes| {
                Ok(consumer
                    .into_iter()
                    .fold(Embedded::with_trust(config, homes, trust)?, Embedded::read_with))
            },
            warn.clone(),
            timeout,
            awaited,
            Box::new(output),
        )
        .await?;
        drop(tokio::spawn(report_returns(gaps, running.handle.clone(), Arc::clone(&rounds), warn.clone())));
        Ok(Self { running, instance, timeout, counted_in, last: AtomicU64::new(0), rounds, warn })
    }

    /// Waits until a round includes this publisher, so that the next one can take its messages. An instance that lacks
    /// servers or clients opens no round, and a retired one never will. A round from before the call counts only while the
    /// [status](Self::status) is ready.
    ///
    /// # Errors
    /// [`ConnectError::ConnectTimeout`] after [`Config::connect_timeout`], or [`ConnectError::Refused`] if a peer requires
    /// attestation evidence that this publisher lacks; [`ConnectError::Ended`] if the client ended. If the aggregator
    /// has refused to register it, a `refused` [`Warning`] before the timeout gives the peer id for the allow-list.
    pub async fn ready(&mut self) -> Result<(), ConnectError> {
        match tokio::time::timeout(self.timeout, self.wait_for_round()).await {
            Ok(true) => Ok(()),
            Ok(false) => {
                let stopped = ExitCode::Stopped;
                let in_order = Ended { code: stopped, reason: stopped.sentence().to_owned() };
                Err(ConnectError::Ended(self.running.end().await.err().unwrap_or(in_order)))
            }
            // An instance that exempts readers from attestation refuses a publisher only after it has linked.
            Err(_) => Err(match self.running.refusals.refused_by() {
                Some(peer) => ConnectError::Refused { peer, reason: Refusal::Attestation },
                None => {
                    let causes =
                        self.running.status().await.map(|status| status.causes()).unwrap_or_default();
                    if let Some(cause) = causes.iter().find(|cause| cause.name() == "maybe-unlisted") {
                        self.warn.tell(&Warning::new("refused", cause));
                    }
                    ConnectError::ConnectTimeout {
                        instance: self.instance.clone(),
                        after: self.timeout,
                        answered: true,
                    }
                }
            }),
        }
    }

    /// Waits for a new round that includes this client, or for a status that shows a recent one. False if the node ends.
    async fn wait_for_round(&mut self) -> bool {
        self.counted_in.mark_unchanged();
        while let Some(status) = self.running.status().await {
            if status.is_ready() && status.last_round().is_some() {
                return true;
            }
            if let Ok(changed) = tokio::time::timeout(STATUS_POLL, self.counted_in.changed()).await {
                return changed.is_ok();
            }
        }
        false
    }

    /// Queues a message for the round that the send delay draws. A coded instance reports the outcome once that round
    /// and its repeats are over.
    ///
    /// The message is [dropped](Outcome::Dropped) if this publisher misses that round, or its machine is
    /// [suspended](Delivery::by_suspension) first. Sending it again at once would point to an author who has just returned.
    ///
    /// While [`Publisher::status`] has the note `just-joined`, an observer can attribute the message to this publisher.
    ///
    /// # Errors
    /// If the client does not accept the message. Nothing is sent in that case.
    pub async fn send(&self, payload: impl Into<Vec<u8>>) -> Result<Receipt, SendError> {
        self.submit(payload.into(), None).await
    }

    /// Like [`Publisher::send`], with a deadline. When it passes, the receipt resolves and the message goes into no further
    /// round: to [`Outcome::Dropped`] if it was still queued, and to [`Outcome::Unknown`] if it is in a round that has not
    /// finished, where it may still land.
    ///
    /// # Errors
    /// As [`Publisher::send`].
    pub async fn send_within(
        &self,
        payload: impl Into<Vec<u8>>,
        within: Duration,
    ) -> Result<Receipt, SendError> {
        self.submit(payload.into(), Some(within)).await
    }

    /// Whether rounds can take this publisher's messages, and why not. `None` if it has ended.
    pub async fn status(&self) -> Option<Status> {
        self.running.status().await
    }

    async fn submit(&self, payload: Vec<u8>, within: Option<Duration>) -> Result<Receipt, SendError> {
        let request = RequestId(self.last.fetch_add(1, Ordering::Relaxed).wrapping_add(1));
        let client = self.running.handle.clone();
        match client.submit_with(request, payload, within).await {
            Some(Ok(outcome)) => Ok(Receipt { outcome, withdrawer: Withdrawer { client, request } }),
            Some(Err(PublishError::TooLong { bytes, payload_bytes })) => {
                Err(SendError::TooLong { bytes, payload_bytes })
            }
            Some(Err(PublishError::EndsInZero)) => Err(SendError::EndsInZero),
            Some(Err(PublishError::NoDescriptor)) => Err(SendError::NoDescriptor),
            Some(Err(PublishError::QueueFull { queue_max })) => Err(SendError::QueueFull { queue_max }),
            Some(Err(PublishError::Stopping)) | None => Err(SendError::Closed),
        }
    }

    /// Stays for a random number of further rounds, whose mean is the [send delay](Config::send_delay). Call it between the
    /// last receipt and [`Publisher::close`], because leaving at once marks the message's round whatever the delay. This
    /// only blurs that round. It returns at once without a delay, and when rounds stall.
    pub async fn linger(&self) {
        linger(&self.running.handle).await;
    }

    /// Stops the client gracefully and waits for it to end. Await the receipts first: a queued message is then
    /// [`Outcome::Dropped`], and one in an unfinished round is [`Outcome::Unknown`].
    ///
    /// # Errors
    /// If the client had already ended by itself, or did not stop cleanly.
    pub async fn close(mut self) -> Result<(), Ended> {
        self.running.end().await
    }
}

/// Warns after each absence, whether or not a message waits. A gap in the round numbers is no absence if the rounds in it
/// were abandoned, which the client's status knows.
async fn report_returns(
    mut gaps: mpsc::UnboundedReceiver<()>,
    client: control::Handle,
    rounds: Arc<AtomicU64>,
    warn: Warn,
) {
    while gaps.recv().await.is_some() {
        if let Some(note) = client.view().await.and_then(|view| just_joined(&status::Status::of(&view))) {
            rounds.store(1, Ordering::Relaxed);
            warn.tell(&Warning::new(&note.name, &note));
        }
    }
}

impl Drop for Publisher {
    fn drop(&mut self) {
        let rounds = self.rounds.load(Ordering::Relaxed);
        if (1..SHORT_LIFE).contains(&rounds) {
            let text = format!(
                "this publisher is leaving after {rounds} rounds: an observer can attribute the new \
                 messages in those rounds to it; keep one publisher running instead"
            );
            self.warn.tell(&Warning::new("short-lived", text));
        }
    }
}

/// Resolves to the outcome of a message. Dropping it does not cancel the message, but its [`Withdrawer`] can.
#[derive(Debug)]
pub struct Receipt {
    outcome: control::Receipt,
    withdrawer: Withdrawer,
}

impl Future for Receipt {
    type Output = Delivery;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Delivery> {
        self.outcome.poll_settled(context).map(|known| match known {
            Some(control::Settled { fate, participants, by_suspension, .. }) => {
                Delivery { outcome: fate.outcome, round: fate.sealed_for(), participants, by_suspension }
            }
            None => {
                Delivery { outcome: Outcome::Unknown, round: None, participants: None, by_suspension: false }
            }
        })
    }
}

impl Receipt {
    /// The same as awaiting the receipt.
    pub async fn delivery(self) -> Delivery {
        self.await
    }

    /// A handle that can withdraw the message while this receipt is being awaited.
    #[must_use]
    pub fn withdrawer(&self) -> Withdrawer {
        self.withdrawer.clone()
    }
}

/// Withdraws one message; see [`Receipt::withdrawer`].
#[derive(Clone, Debug)]
pub struct Withdrawer {
    client: control::Handle,
    request: RequestId,
}

impl Withdrawer {
    /// Acts as if the message's [deadline](Publisher::send_within) had passed, and changes no traffic. Only
    /// [`Outcome::Dropped`] in the receipt shows that it was in time. It does nothing once the message has an outcome.
    pub fn withdraw(&self) {
        self.client.expire(self.request);
    }
}

/// What became of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Delivery {
    /// The outcome. In a coded instance, [`Outcome::Collided`] means that no round of its series delivered it.
    pub outcome: Outcome,
    /// The round that it landed in, or else the last one that it was sealed for, not counting repeats. `None` if the
    /// publisher ended before that was known: the outcome is [`Outcome::Unknown`] then. Also `None` if it expired or was
    /// withdrawn in the queue.
    pub round: Option<Round>,
    /// How many clients took part in the round, this one included, if the message landed or collided. It is an upper bound
    /// of the anonymity set: some of them may belong to an adversary.
    pub participants: Option<u32>,
    /// Whether the message was dropped because the machine was suspended while it waited. Sending it again at once would
    /// point to its author, who has just returned.
    pub by_suspension: bool,
}

/// Why a message was not accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SendError {
    /// It is longer than [`Config::payload_bytes`].
    #[error(
        "send a message: {bytes} bytes exceed the limit of {payload_bytes}, which the descriptor, \
         ZIPNET_SLOT_BYTES or ZIPNET_MAX_MESSAGE_BYTES sets for the whole instance"
    )]
    TooLong {
        /// The length of the message.
        bytes: usize,
        /// The maximum length.
        payload_bytes: usize,
    },
    /// It ends in a zero byte, and the instance has the slot layout, which pads messages with zeros.
    #[error(
        "send a message: it ends in a zero byte, which the slot layout would lose; append a byte that is not zero"
    )]
    EndsInZero,
    /// The publisher has no descriptor, so any party can have supplied its servers.
    #[error(
        "send a message: a publisher cannot hide an author without the operators' descriptor; configure it with one"
    )]
    NoDescriptor,
    /// The queue is full. One message leaves it in each round of the cadence, or fewer with a send delay.
    #[error("send a message: the queue is full ({queue_max} messages)")]
    QueueFull {
        /// The capacity of the queue.
        queue_max: usize,
    },
    /// The publisher has ended.
    #[error("send a message: the publisher has stopped")]
    Closed,
}
