//! The [`Reader`], which follows an instance's broadcasts and verifies them, and the items of its stream.

use core::pin::Pin;
use core::task::{Context, Poll, ready};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use futures_core::Stream;
use tokio::sync::mpsc;
use zipnet_core::checks::Strict;
use zipnet_core::layout::slot::trimmed;
use zipnet_core::machine::Report;
use zipnet_core::signatures::checkpoint::Note;
use zipnet_core::signatures::evidence::Contradiction;
use zipnet_core::signatures::inclusion::{InclusionProof, NoProof};
use zipnet_core::types::id::{Digest, LogId, PeerId, Role, Round};
use zipnet_core::types::refused::Refused;
use zipnet_core::wire::broadcast::{self, Contents};
use zipnet_link::config::Config as NodeConfig;
use zipnet_link::control::{Consumer as _, Handle};
use zipnet_reader::{CatchUp, Delivered, Feed, Gap, Item, MemberStart, Position, Settings};
use zipnet_transport::archive::Source;
use zipnet_transport::attestation::Trust;
use zipnet_transport::client::Embedded;
use zipnet_transport::startup::StartupError;

use self::thread::RealIo;
use crate::Decoding;
use crate::config::{Config, Mistakes};
use crate::running::{ConnectError, Ended, Running};
use crate::warning::{Status, Warn, Warning};

mod thread;

/// A stream of an instance's broadcasts, which takes no part in rounds. It verifies every signature, the chain of
/// records and the rosters. A failed check appears in the stream as a [`Doubt`], and the stream continues after it.
///
/// Broadcasts arrive in round order, and are confirmed. A record that still lacks signatures after a few seconds is
/// reported as [`Doubt::Unconfirmed`], and delivered once it has them, even if later ones have come. The stream ends when the node ends. Up to 4,096 unread broadcasts of the default
/// size are buffered in memory; any overflow is reported as [`Doubt::Behind`].
///
/// Gaps are filled from the aggregator's history and the [archives](Config::archive), including those that slow reading
/// causes. What they cannot
/// supply and verify is reported as [`Doubt::Missing`], after a [`Warning`] with the cause. It comes before any later
/// broadcast, so a program that must not pass a gap stops there, and keeps its saved position.
///
/// The stream is silent while no round finishes. That is reported as a [`Warning`], and by [`Reader::status`].
///
/// Dropping it starts a graceful stop, without waiting for it.
#[derive(Debug)]
pub struct Reader {
    /// `None` offline, and if it shares a publisher's node.
    running: Option<Running>,
    feed: Arc<Feed>,
    items: mpsc::Receiver<Item>,
    /// The bytes of the files that came from the aggregator.
    downloaded: Arc<AtomicU64>,
    warn: Warn,
}

/// A reader whose node has not started yet.
pub(crate) struct Unstarted {
    settings: Settings,
    sources: Vec<Option<Source>>,
    pub(crate) feed: Arc<Feed>,
    is_archive: bool,
    gives_previews: bool,
    member: Option<MemberStart>,
    warn: Warn,
}

impl Unstarted {
    pub(crate) fn new(config: &mut Config) -> Result<Self, Mistakes> {
        let proxy = config.choose_proxy()?;
        let (settings, sources) = config.catch_up(&proxy);
        let feed = Arc::new(Feed::new(&settings).starting_at(config.from));
        let (is_archive, gives_previews) = (config.queue.is_some(), config.is_for_page);
        Ok(Self {
            settings,
            sources,
            feed,
            is_archive,
            gives_previews,
            member: config.member.clone(),
            warn: config.warn.clone(),
        })
    }

    /// Starts the catch-up behind this node.
    pub(crate) fn follow(self, node: Handle) -> Result<Reader, ConnectError> {
        let (is_archive, gives_previews) = (self.is_archive, self.gives_previews);
        let member = self.member.clone();
        self.spawn(Some(node), move |mut catch_up| {
            if let Some(start) = member {
                catch_up = catch_up.for_member(start);
            }
            let catch_up = if is_archive { catch_up.for_archive() } else { catch_up };
            if gives_previews { catch_up.with_previews() } else { catch_up }.run()
        })
    }

    fn spawn<F: Future<Output = ()>>(
        self,
        node: Option<Handle>,
        run: impl FnOnce(CatchUp<RealIo, Strict>) -> F + Send + 'static,
    ) -> Result<Reader, ConnectError> {
        let Self { settings, sources, feed, warn, .. } = self;
        let (shared, downloaded) = (Arc::clone(&feed), Arc::default());
        let run = move |io| run(CatchUp::new(&settings, shared, io, Strict));
        let items = thread::spawn(sources, node, Arc::clone(&downloaded), warn.clone(), run)?;
        Ok(Reader { running: None, feed, items, downloaded, warn })
    }
}

type Open = fn(NodeConfig, &BTreeMap<String, String>, Trust) -> Result<Embedded, StartupError>;

impl Reader {
    /// Starts a reader and waits until it is linked with a server or the aggregator of the instance. Call it within a
    /// tokio runtime that has I/O and time enabled.
    ///
    /// A private instance needs the secret of a member or of a listed reader. While a publisher runs with that secret,
    /// the reader reads through it.
    ///
    /// # Errors
    /// See [`ConnectError`]. Nothing is left running after an error.
    pub async fn connect(config: Config) -> Result<Self, ConnectError> {
        Self::start(config, Embedded::beside_publisher).await
    }

    /// Like [`Self::connect`], but with the state folder to itself, for the commands. It is not part of the stable API.
    #[doc(hidden)]
    pub async fn connect_alone(config: Config) -> Result<Self, ConnectError> {
        Self::start(config, Embedded::with_trust).await
    }

    async fn start(config: Config, open: Open) -> Result<Self, ConnectError> {
        config.check_trust()?;
        let mut config = config.with_history_last();
        let (timeout, warn, trust) = (config.connect_timeout, config.warn.clone(), config.trust.clone());
        let reader = Unstarted::new(&mut config)?;
        let running = if let Some(client) = config.running_client().await {
            Running::through(client, &config.reader(), reader.feed.clone(), warn)
        } else {
            config.check_key()?;
            let open = |homes: &_| Ok(open(config.reader(), homes, trust)?.read_with(reader.feed.clone()));
            Running::start(open, warn, timeout, &[Role::Server, Role::Aggregator], Box::new(|_| {})).await?
        };
        let reader = reader.follow(running.handle.clone())?;
        Ok(Self { running: Some(running), ..reader })
    }

    /// Reads only the [archives](Config::archive), so the instance need not run any more. The stream begins at the saved
    /// position, or else in the oldest archived log, and ends after the newest archived record.
    ///
    /// # Errors
    /// If the configuration has neither a descriptor nor pins, which the records are verified with.
    pub fn offline(mut config: Config) -> Result<Self, ConnectError> {
        config.check_trust()?;
        let (reader, from) = (Unstarted::new(&mut config)?, config.from);
        if let Some(descriptor) = config.reader().descriptor {
            reader.feed.statements(&descriptor.operators, &[]);
        }
        reader.spawn(None, move |catch_up| catch_up.run_offline(from))
    }

    /// Whether the reader knows of a backlog that the program has not received. A program that stops then has not read
    /// everything.
    #[must_use]
    pub fn is_behind(&self) -> bool {
        self.feed.is_behind() || self.items.len() > 1
    }

    /// The node and its queue, for the status of `zipnet archive`. It is not part of the stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn node(&self) -> Option<(Handle, Arc<Feed>)> {
        self.running.as_ref().map(|running| (running.handle.clone(), Arc::clone(&self.feed)))
    }

    /// Like [`Self::next`], with the whole record, for `zipnet archive`. It is not part of the stable API.
    #[doc(hidden)]
    pub async fn next_delivered(&mut self) -> Option<Result<Delivered, Doubt>> {
        core::future::poll_fn(|context| self.poll_delivered(context)).await
    }

    /// The next broadcast or doubt, or `None` once the node has ended. Cancel-safe.
    pub async fn next(&mut self) -> Option<Result<Broadcast, Doubt>> {
        core::future::poll_fn(|context| Pin::new(&mut *self).poll_next(context)).await
    }

    /// The next item of the catch-up, for `zipnet join`. Cancel-safe. It is not part of the stable API.
    #[doc(hidden)]
    pub async fn next_item(&mut self) -> Option<Item> {
        self.items.recv().await
    }

    /// The queue of its live records, for `zipnet join`. It is not part of the stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn feed(&self) -> Arc<Feed> {
        Arc::clone(&self.feed)
    }

    /// How many bytes have come from the aggregator's history since the start. It is not part of the stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn downloaded_bytes(&self) -> u64 {
        self.downloaded.load(Ordering::Relaxed)
    }

    /// Whether broadcasts arrive, and why not. `None` if the reader has ended, is offline, or reads through a publisher.
    pub async fn status(&self) -> Option<Status> {
        self.running.as_ref()?.status().await
    }

    /// Stops the reader gracefully and waits for it to end.
    ///
    /// # Errors
    /// If it had already ended by itself, or did not stop cleanly.
    pub async fn close(self) -> Result<(), Ended> {
        drop(self.items);
        let Some(mut running) = self.running else { return Ok(()) };
        running.end().await
    }

    fn poll_delivered(&mut self, context: &mut Context<'_>) -> Poll<Option<Result<Delivered, Doubt>>> {
        while let Some(item) = ready!(self.items.poll_recv(context)) {
            return Poll::Ready(Some(match item {
                Item::Record(delivered) => Ok(delivered),
                Item::Gap(Gap { log, from, oldest }) => Err(Doubt::Missing { log, from, oldest }),
                Item::Dropped(lost) => Err(Doubt::Behind { lost }),
                Item::Doubt(report) => match Doubt::of_report(*report) {
                    Some(doubt) => Err(doubt),
                    None => continue,
                },
                Item::Notice(_) => continue,
                Item::NewLog { old, new } => {
                    let (old, new) = (old.short(), new.short());
                    let text =
                        format!("log {new} has replaced log {old}: round numbers of the two are unrelated");
                    self.warn.tell(&Warning::new("new-log", text));
                    continue;
                }
            }));
        }
        Poll::Ready(None)
    }
}

impl Stream for Reader {
    type Item = Result<Broadcast, Doubt>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.poll_delivered(context).map(|item| Some(item?.and_then(Broadcast::confirmed)))
    }
}

/// The published result of one round.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Broadcast {
    /// The log. An instance begins another one when its servers change the committee secret or the round
    /// parameters, when an upgrade changes the wire format or the state machine, or when an operator starts
    /// one after the last was lost. A change of one node's own secret keeps the log.
    pub log: LogId,
    /// The round. Numbers rise within a log; those of abandoned rounds are left out.
    pub round: Round,
    /// The digest of the round's record.
    pub digest: Digest,
    /// The digest of the preceding record, or zero for the first record of a log.
    pub previous: Digest,
    /// Every server of the roster has signed it, including the pinned ones. It is false only in [`Doubt::Unconfirmed`].
    pub confirmed: bool,
    /// How many clients took part, with a message or without.
    pub participants: u32,
    /// The roster, in the order of peer ids.
    pub servers: Vec<PeerId>,
    /// The messages, in the order of [`Message::slot`].
    pub messages: Vec<Message>,
    /// Slots with a collision or garbage. In a coded round, messages that failed their check; a round that could not be
    /// decoded at all has none, and says so in its [`Decoding`].
    pub garbled: u32,
    /// The verdict of a coded round, and its place in its series. `None` with slots.
    pub decoding: Option<Decoding>,
    /// What the servers have signed, with their signatures.
    pub note: Note,
}

/// An anonymous message of a broadcast.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Message {
    /// Its position in the broadcast, from 0: a random slot, or its index among the messages of a coded round.
    pub slot: u32,
    /// In a coded instance, exactly what was sent. With slots, that padded with zeros to the slot's capacity.
    pub bytes: Vec<u8>,
}

impl Message {
    /// The bytes without trailing zeros, in either layout. This suits text; for binary messages, use
    /// [`Broadcast::payloads`].
    #[must_use]
    pub fn trimmed(&self) -> &[u8] {
        trimmed(&self.bytes)
    }
}

impl Broadcast {
    /// The position to save in order to [resume](Config::resume_after) after this broadcast.
    #[must_use]
    pub const fn position(&self) -> Position {
        Position::new(self.log, self.round, self.digest)
    }

    /// An inclusion proof for each message, which any third party can verify. The proofs are computed locally, and
    /// carry the signatures of the whole roster if the broadcast is confirmed.
    ///
    /// # Errors
    /// If the messages differ from those that the servers signed, which honest servers never cause.
    pub fn proofs(&self) -> Result<Vec<InclusionProof>, NoProof> {
        InclusionProof::all(&self.payloads(), &self.note)
    }

    /// Each message as the servers have signed it: its exact bytes in a coded instance, and without trailing zeros with
    /// slots.
    #[must_use]
    pub fn payloads(&self) -> Vec<&[u8]> {
        let is_coded = self.decoding.is_some();
        self.messages
            .iter()
            .map(|message| if is_coded { &message.bytes } else { message.trimmed() })
            .collect()
    }

    #[expect(clippy::result_large_err, reason = "it is an item of the stream")]
    fn confirmed(delivered: Delivered) -> Result<Self, Doubt> {
        let broadcast = Self::of(delivered);
        if broadcast.confirmed {
            Ok(broadcast)
        } else {
            Err(Doubt::Unconfirmed { broadcast: Box::new(broadcast) })
        }
    }

    fn of(Delivered { record, digest, confirmed, note, params }: Delivered) -> Self {
        // The node and the archives pass on only records that fit the parameters.
        let contents = Contents::of(&params, &record).unwrap_or_default();
        let message =
            |it: &broadcast::Delivered<'_>| Message { slot: it.position, bytes: it.payload.to_vec() };
        Self {
            log: record.log,
            round: record.round,
            digest,
            previous: record.previous,
            confirmed,
            participants: record.participants.count_ones(),
            servers: record.servers.clone(),
            messages: contents.messages.iter().map(message).collect(),
            garbled: contents.garbled,
            decoding: contents.status,
            note: *note,
        }
    }
}

/// A gap in a reader's stream, or data that failed verification.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Doubt {
    /// Neither a node nor an archive supplied some records, so the next broadcast does not follow the previous one.
    /// Some of the rounds in between may have been abandoned.
    #[error("{} in log {}", missing(*.from, *.oldest), .log.short())]
    Missing {
        /// The log.
        log: LogId,
        /// The first round that was wanted.
        from: Round,
        /// The round after the last missing one. It equals `from` if the extent of the gap is unknown.
        oldest: Round,
    },
    /// Servers have signed two different records for one round, which shows that some of them are dishonest.
    #[error(
        "two signed records of {round} in log {}: {seen} and {other}, the latter signed by {}",
        .log.short(),
        .servers.iter().map(PeerId::short).collect::<Vec<_>>().join(", ")
    )]
    Contradicted {
        /// The log.
        log: LogId,
        /// The round.
        round: Round,
        /// The digest of the record that was accepted.
        seen: Digest,
        /// The digest of the conflicting record.
        other: Digest,
        /// The servers that signed the conflicting record.
        servers: Vec<PeerId>,
        /// An equivocation proof for each server that signed both records, which a third party can verify. A server is
        /// reported once per round.
        evidence: Vec<Contradiction>,
    },
    /// A peer sent an invalid record or signature.
    #[error("a record from {} was refused: {reason}", .from.short())]
    Refused {
        /// Why it was refused.
        reason: Refused,
        /// The peer that sent it.
        from: PeerId,
    },
    /// Only a majority of a round's servers has signed its record, so it may be forged. If the others sign too, it is
    /// delivered later.
    #[error("the record of {} in log {} lacks a server's signature, and is left out until it has that", .broadcast.round, .broadcast.log.short())]
    Unconfirmed {
        /// What the record claims. Do not act on it.
        broadcast: Box<Broadcast>,
    },
    /// The application read too slowly, so items were dropped.
    #[error("{lost} broadcasts were dropped: the application reads them too slowly")]
    Behind {
        /// How many items were lost.
        lost: u64,
    },
}

impl Doubt {
    /// The doubt in a node's report, for `zipnet join`. It is not part of the stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn of_report(report: Report) -> Option<Self> {
        match report {
            Report::RecordContradicted { log, round, seen, other, servers, evidence } => {
                Some(Self::Contradicted { log, round, seen, other, servers, evidence })
            }
            Report::Refused { reason, from: Some(from), .. } => Some(Self::Refused { reason, from }),
            _ => None,
        }
    }
}

/// The rounds of a gap. `oldest` need not have a record, because the log may end before it.
fn missing(from: Round, oldest: Round) -> String {
    match Round(oldest.0.saturating_sub(1)) {
        last if last < from => format!("records from {from} on may be missing"),
        last if last == from => format!("the record of {from} is missing"),
        last => format!("the records of {from} to {last} are missing"),
    }
}
