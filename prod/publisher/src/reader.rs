//! Reading broadcasts.

use core::pin::Pin;
use core::task::{Context, Poll};
use std::collections::VecDeque;
use std::sync::Arc;

use futures_core::Stream;
use tokio::sync::mpsc;
use zipnet_core::checkpoint::Note;
use zipnet_core::evidence::Contradiction;
use zipnet_core::id::{Digest, LogId, PeerId, Role, Round};
use zipnet_core::inclusion::{InclusionProof, NoProof};
use zipnet_core::machine::Report;
use zipnet_core::message::Record;
use zipnet_core::params::RoundParams;
use zipnet_core::refused::Refused;
use zipnet_core::slot::{SlotContent, read_slots, trimmed};

use crate::config::Config;
use crate::position::Position;
use crate::running::{ConnectError, Ended, Running};
use crate::warning::{Status, Warn, Warning};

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
/// The stream is silent while no round finishes. That is reported as a [`Warning`], and by [`Reader::status`].
///
/// Dropping it stops the reader in order, without waiting for that.
#[derive(Debug)]
pub struct Reader {
    running: Running,
    params: RoundParams,
    seen: mpsc::Receiver<Seen>,
    /// What was received and not given out.
    ready: VecDeque<Result<Broadcast, Doubt>>,
    /// Of the last broadcast.
    log: Option<LogId>,
    warn: Warn,
}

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
        let log = config.after.map(|position| position.log);
        let config = config.reader();
        let params = config.build.params;
        let fit = WAITING_BYTES.checked_div(params.vector_bytes()).unwrap_or(WAITING.1);
        let (sender, seen) = mpsc::channel(fit.clamp(WAITING.0, WAITING.1));
        let mut lost = 0_u64;
        let output = Box::new(move |report: &Report| {
            if let Some(sight) = Sight::of(report) {
                lost = if sender.try_send(Seen { lost, sight }).is_ok() { 0 } else { lost.saturating_add(1) };
            }
        });
        let roles = [Role::Server, Role::Aggregator];
        let running = Running::start(config, trust, warn.clone(), timeout, &roles, output).await?;
        Ok(Self { running, params, seen, ready: VecDeque::new(), log, warn })
    }

    /// The next broadcast or doubt; `None` once the node has ended. Giving the future up loses nothing.
    pub async fn next(&mut self) -> Option<Result<Broadcast, Doubt>> {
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

    fn poll_item(&mut self, context: &mut Context<'_>) -> Poll<Option<Result<Broadcast, Doubt>>> {
        loop {
            if let Some(item) = self.ready.pop_front() {
                return Poll::Ready(Some(item));
            }
            match self.seen.poll_recv(context) {
                Poll::Pending => return Poll::Pending,
                Poll::Ready(None) => return Poll::Ready(None),
                Poll::Ready(Some(Seen { lost, sight })) => {
                    if lost > 0 {
                        self.ready.push_back(Err(Doubt::Behind { lost }));
                    }
                    self.ready.push_back(match sight {
                        Sight::Record { record, digest, confirmed, note } => {
                            if let Some(old) = self.log.replace(record.log).filter(|old| *old != record.log) {
                                let (old, new) = (old.short(), record.log.short());
                                let text = format!(
                                    "log {new} has replaced log {old}: round numbers of the two are unrelated"
                                );
                                self.warn.tell(&Warning::new("new-log", text));
                            }
                            Ok(Broadcast::of(&self.params, &record, digest, confirmed, *note))
                        }
                        Sight::Doubt(doubt) => Err(doubt),
                    });
                }
            }
        }
    }
}

impl Stream for Reader {
    type Item = Result<Broadcast, Doubt>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.poll_item(context)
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
    /// What was said, by slot.
    pub messages: Vec<Message>,
    /// Slots in which two messages collided, or somebody wrote garbage.
    pub garbled: u32,
    /// What the servers have signed, with their signatures.
    pub note: Note,
}

/// A message. Nobody knows whose.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    /// Where it stood in the broadcast, from 0. Drawn at random by its author.
    pub slot: u32,
    /// All bytes of the slot's payload: what was sent, and zeros behind it.
    pub bytes: Vec<u8>,
}

impl Message {
    /// The bytes without the zeros at the end.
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
        let messages: Vec<_> = self.messages.iter().map(Message::trimmed).collect();
        InclusionProof::all(&messages, &self.note)
    }

    fn of(params: &RoundParams, record: &Record, digest: Digest, confirmed: bool, note: Note) -> Self {
        let mut messages = Vec::new();
        let mut garbled = 0;
        for (slot, content) in (0_u32..).zip(read_slots(params, &record.header, &record.broadcast)) {
            match content {
                SlotContent::Empty => {}
                SlotContent::Message(bytes) => messages.push(Message { slot, bytes: bytes.to_vec() }),
                SlotContent::Garbled => garbled += 1,
            }
        }
        Self {
            log: record.log,
            round: record.round,
            digest,
            previous: record.previous,
            confirmed,
            participants: record.participants.count_ones(),
            servers: record.servers.clone(),
            messages,
            garbled,
            note,
        }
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
