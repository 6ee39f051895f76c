//! Reading broadcasts.

use core::pin::Pin;
use core::task::{Context, Poll, ready};
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use futures_core::Stream;
use tokio::sync::mpsc;
use zipnet_core::broadcast::{Contents, Delivered};
use zipnet_core::checkpoint::Note;
use zipnet_core::evidence::Contradiction;
use zipnet_core::id::{Digest, LogId, PeerId, Role, Round};
use zipnet_core::inclusion::{InclusionProof, NoProof};
use zipnet_core::machine::Report;
use zipnet_core::message::Record;
use zipnet_core::params::RoundParams;
use zipnet_core::refused::Refused;
use zipnet_core::slot::trimmed;
use zipnet_core::tree::Tree;
use zipnet_facts::ExitCode;
use zipnet_link::config::Part;

use self::archives::Archives;
use self::catch_up::{CatchUp, Node};
use crate::Decoding;
use crate::config::Config;
use crate::position::Position;
use crate::running::{ConnectError, Ended, Running};
use crate::warning::{Status, Warn, Warning};

mod archives;
mod catch_up;

/// The most bytes of broadcasts that wait to be read.
const WAITING_BYTES: usize = 64 << 20;
/// The fewest and the most broadcasts that wait to be read.
const WAITING: (usize, usize) = (16, 4096);

/// Follows the broadcasts of an instance without taking part, as a stream. Every signature, the chain of records and the
/// rosters are checked; what does not hold is an item as well, a [`Doubt`], and the stream goes on behind it.
///
/// Broadcasts come in the order of their rounds. One that lacks signatures after some seconds comes as provisional, and once
/// more when it is confirmed. The stream ends when the node ends. What is not read waits in memory, up to 4,096 broadcasts
/// of the default size; what came beyond that is reported as [`Doubt::Behind`].
///
/// With [archives](Config::archive), gaps are filled from them, including those that slow reading causes. What they cannot
/// supply and verify is reported as [`Doubt::Missing`], after a [`Warning`] with the cause.
///
/// The stream is silent while no round finishes. That is reported as a [`Warning`], and by [`Reader::status`].
///
/// Dropping it stops the reader in order, without waiting for that.
#[derive(Debug)]
pub struct Reader {
    running: Running,
    params: RoundParams,
    seen: mpsc::Receiver<Seen>,
    /// What was received and not given out.
    ready: VecDeque<Sight>,
    /// Of the last broadcast.
    log: Option<LogId>,
    warn: Warn,
}

type Item = Result<(Broadcast, Option<Decoding>), Doubt>;

/// Something the node has seen, and how much was lost before it because nobody read.
#[derive(Debug)]
struct Seen {
    lost: u64,
    sight: Sight,
}

#[derive(Debug)]
enum Sight {
    Record { record: Arc<Record>, digest: Digest, confirmed: bool, note: Box<Note> },
    Doubt(Doubt),
}

impl Reader {
    /// Starts a reader and waits until it is linked with a server or the aggregator of the instance. Call it within a tokio
    /// runtime with network and time.
    ///
    /// # Errors
    /// See [`ConnectError`]; after an error nothing runs any more.
    pub async fn connect(config: Config) -> Result<Self, ConnectError> {
        let (timeout, warn, trust) = (config.connect_timeout, config.warn.clone(), config.trust.clone());
        let (after, archives) = (config.after, config.archives());
        let config = config.reader();
        let (params, instance) = (config.build.params, config.instance.name().to_owned());
        let local_pins =
            if let Part::Reader(part) = &config.part { part.pins.clone() } else { BTreeSet::new() };
        let fit = WAITING_BYTES.checked_div(params.vector_bytes()).unwrap_or(WAITING.1);
        let (sender, mut seen) = mpsc::channel(fit.clamp(WAITING.0, WAITING.1));
        let mut queue = Queue { sender, lost: 0, has_archives: !archives.is_empty(), newest: None };
        let output =
            Box::new(move |report: &Report| Sight::of(report).into_iter().for_each(|it| queue.push(it)));
        let roles = [Role::Server, Role::Aggregator];
        let running = Running::start(config, trust, warn.clone(), timeout, &roles, output).await?;
        if !archives.is_empty() {
            let (out, filled) = mpsc::channel(WAITING.0);
            let (live, warn) = (std::mem::replace(&mut seen, filled), warn.clone());
            let node = Node {
                handle: running.handle.clone(),
                runtime: tokio::runtime::Handle::current(),
                local_pins,
            };
            let catch_up = move || {
                let archives = Archives::new(&archives, instance, params, warn.clone());
                CatchUp::new(archives, (live, out), after, node, warn).run();
            };
            std::thread::Builder::new().name("zipnet-archives".to_owned()).spawn(catch_up).map_err(
                |reason| {
                    ConnectError::Ended(Ended {
                        code: ExitCode::Failed,
                        reason: format!("failed to start a thread: {reason}"),
                    })
                },
            )?;
        }
        Ok(Self {
            running,
            params,
            seen,
            ready: VecDeque::new(),
            log: after.map(|position| position.log),
            warn,
        })
    }

    /// Like [`Self::next`], with the whole record, for `zipnet archive`. It is not part of the stable API.
    #[doc(hidden)]
    pub async fn next_record(&mut self) -> Option<Result<(Arc<Record>, Note), Doubt>> {
        Some(match core::future::poll_fn(|context| self.poll_sight(context)).await? {
            Sight::Record { record, note, .. } => Ok((record, *note)),
            Sight::Doubt(doubt) => Err(doubt),
        })
    }

    /// The next broadcast or doubt; `None` once the node has ended. Giving the future up loses nothing.
    pub async fn next(&mut self) -> Option<Result<Broadcast, Doubt>> {
        core::future::poll_fn(|context| Pin::new(&mut *self).poll_next(context)).await
    }

    /// Like [`Self::next`], with the verdict of a coded round and its place in its series. That is `None` with slots.
    pub async fn next_with_decoding(&mut self) -> Option<Result<(Broadcast, Option<Decoding>), Doubt>> {
        core::future::poll_fn(|context| self.poll_item(context)).await
    }

    /// Whether broadcasts arrive, and why not. `None` if the reader has ended.
    pub async fn status(&self) -> Option<Status> {
        self.running.status().await
    }

    /// Stops the reader in order and waits for its end.
    ///
    /// # Errors
    /// If it had ended by itself, or did not end in order.
    pub async fn close(mut self) -> Result<(), Ended> {
        self.running.end().await
    }

    fn poll_item(&mut self, context: &mut Context<'_>) -> Poll<Option<Item>> {
        Poll::Ready(match ready!(self.poll_sight(context)) {
            Some(Sight::Record { record, digest, confirmed, note }) => {
                Some(Ok(Broadcast::of(&self.params, &record, digest, confirmed, *note)))
            }
            Some(Sight::Doubt(doubt)) => Some(Err(doubt)),
            None => None,
        })
    }

    fn poll_sight(&mut self, context: &mut Context<'_>) -> Poll<Option<Sight>> {
        if self.ready.is_empty()
            && let Some(Seen { lost, sight }) = ready!(self.seen.poll_recv(context))
        {
            if lost > 0 {
                self.ready.push_back(Sight::Doubt(Doubt::Behind { lost }));
            }
            if let Sight::Record { record, .. } = &sight
                && let Some(old) = self.log.replace(record.log).filter(|old| *old != record.log)
            {
                let (old, new) = (old.short(), record.log.short());
                let text =
                    format!("log {new} has replaced log {old}: round numbers of the two are unrelated");
                self.warn.tell(&Warning::new("new-log", text));
            }
            self.ready.push_back(sight);
        }
        Poll::Ready(self.ready.pop_front())
    }
}

/// The node's end of the queue. It never blocks.
struct Queue {
    sender: mpsc::Sender<Seen>,
    /// Items that were dropped since the last one that fit.
    lost: u64,
    has_archives: bool,
    /// The newest record, to tell a new one from the confirmation of a provisional one.
    newest: Option<(LogId, Round)>,
}

impl Queue {
    fn push(&mut self, sight: Sight) {
        let mut is_recoverable = false;
        if let Sight::Record { record, .. } = &sight
            && self.newest.is_none_or(|(log, round)| log != record.log || round < record.round)
        {
            self.newest = Some((record.log, record.round));
            is_recoverable = self.has_archives;
        }
        let fits = self.sender.try_send(Seen { lost: self.lost, sight }).is_ok();
        self.lost = if fits { 0 } else { self.lost.saturating_add(u64::from(!is_recoverable)) };
    }
}

impl Stream for Reader {
    type Item = Result<Broadcast, Doubt>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.poll_item(context).map_ok(|(broadcast, _)| broadcast)
    }
}

impl Sight {
    /// The stream item for a report, if it has one.
    fn of(report: &Report) -> Option<Self> {
        Some(match report {
            Report::RecordSeen { record, digest, confirmed, note } => Self::Record {
                record: Arc::clone(record),
                digest: *digest,
                confirmed: *confirmed,
                note: note.clone(),
            },
            Report::RecordsMissing { log, from, oldest } => {
                Self::Doubt(Doubt::Missing { log: *log, from: *from, oldest: *oldest })
            }
            Report::RecordContradicted { log, round, seen, other, servers, evidence } => {
                Self::Doubt(Doubt::Contradicted {
                    log: *log,
                    round: *round,
                    seen: *seen,
                    other: *other,
                    servers: servers.clone(),
                    evidence: evidence.clone(),
                })
            }
            Report::Refused { kind: "record" | "record-signature", reason, from: Some(from) } => {
                Self::Doubt(Doubt::Refused { reason: *reason, from: *from })
            }
            _ => return None,
        })
    }
}

/// What one round has said.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Broadcast {
    /// The log. An instance begins another one only after it has lost the last.
    pub log: LogId,
    /// The round. Numbers rise within a log; those of abandoned rounds are left out.
    pub round: Round,
    /// Of the record.
    pub digest: Digest,
    /// Of the record before it; zero for the first of a log.
    pub previous: Digest,
    /// Every server of the roster has signed it. Otherwise just a majority: it may come again.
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
    /// What the servers have signed, with their signatures.
    pub note: Note,
}

/// A message. Nobody knows whose.
#[derive(Clone, Debug, PartialEq, Eq)]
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
    /// What to save in order to [resume](Config::resume_after) behind this broadcast.
    #[must_use]
    pub const fn position(&self) -> Position {
        Position { log: self.log, round: self.round, digest: self.digest }
    }

    /// For each of its messages, a receipt that anybody can verify. Nobody is asked for them. They have the signatures of
    /// the whole roster if the broadcast is confirmed.
    ///
    /// # Errors
    /// If the servers have signed other messages than these. No honest one does.
    pub fn proofs(&self) -> Result<Vec<InclusionProof>, NoProof> {
        InclusionProof::all(&self.payloads(), &self.note)
    }

    /// Each message as the servers have signed it: its exact bytes in a coded instance, and without trailing zeros with
    /// slots.
    #[must_use]
    pub fn payloads(&self) -> Vec<&[u8]> {
        // A broadcast has no field for its layout, but only one of the two forms matches the signed tree.
        let exact: Vec<_> = self.messages.iter().map(|message| &message.bytes[..]).collect();
        if Tree::of(exact.iter().copied()) == self.note.checkpoint.tree {
            return exact;
        }
        self.messages.iter().map(Message::trimmed).collect()
    }

    fn of(
        params: &RoundParams,
        record: &Record,
        digest: Digest,
        confirmed: bool,
        note: Note,
    ) -> (Self, Option<Decoding>) {
        // The node and the archives pass on only records that fit the parameters.
        let contents = Contents::of(params, record).unwrap_or_default();
        let message = |it: &Delivered<'_>| Message { slot: it.position, bytes: it.payload.to_vec() };
        let broadcast = Self {
            log: record.log,
            round: record.round,
            digest,
            previous: record.previous,
            confirmed,
            participants: record.participants.count_ones(),
            servers: record.servers.clone(),
            messages: contents.messages.iter().map(message).collect(),
            garbled: contents.garbled,
            note,
        };
        (broadcast, contents.status)
    }
}

/// Something that a reader cannot vouch for.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Doubt {
    /// Nobody has given records that are wanted. The next broadcast does not follow the one before it. Rounds in between
    /// may have been abandoned as well.
    #[error("records from {from} on are missing in log {}: the oldest available record is {oldest}", .log.short())]
    Missing {
        /// The log.
        log: LogId,
        /// The first round that was wanted.
        from: Round,
        /// The oldest record that can be had.
        oldest: Round,
    },
    /// Servers have signed two records of one round. This must never happen: the committee, or some of it, lies.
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
        /// Of the record that was believed.
        seen: Digest,
        /// Of the other one.
        other: Digest,
        /// Who signed the other one.
        servers: Vec<PeerId>,
        /// Both signatures of those who signed both: they convince also whoever was not there. Each server once for each
        /// round.
        evidence: Vec<Contradiction>,
    },
    /// A peer sent a record or a signature that does not hold.
    #[error("a record from {} was refused: {reason}", .from.short())]
    Refused {
        /// Why.
        reason: Refused,
        /// Who sent it.
        from: PeerId,
    },
    /// Whoever reads was too slow.
    #[error("{lost} broadcasts were dropped: the application reads them too slowly")]
    Behind {
        /// How many items were lost.
        lost: u64,
    },
}
