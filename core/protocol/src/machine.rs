//! The interface that all role machines share: inputs, effects, keyring jobs and reports.
//!
//! The driver of a role machine ([`crate::server`], [`crate::aggregator`], [`crate::relay`], [`crate::client`] or
//! [`crate::reader`]) follows three rules:
//!
//! 1. Call `handle(now, input, &mut out)` for every event, with a time that never decreases.
//! 2. Carry out every [`Effect`] in the [`Outbox`], in order, before the next call.
//! 3. Then query `deadline()`, and call `handle` with `Tick` when it is due.
//!
//! Machines hold no keys. They request work that needs one with an [`Effect::Work`]. The driver passes the job to
//! [`crate::keyring::Keyring::perform`], and returns the resulting [`Done`] as an input.

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::committee::Transition;
use crate::crypto::pad::PadParty;
use crate::crypto::tree::Tree;
use crate::layout::coded::Entry;
use crate::layout::slot::Payload;
use crate::signatures::checkpoint::Note;
use crate::signatures::countersign::{self, Countersignatures, Exchange};
use crate::signatures::delegation::Delegation;
use crate::signatures::evidence::Contradiction;
use crate::types::bitmap::Bitmap;
use crate::types::id::{Counter, Digest, Epoch, LogId, PeerId, RegistryVersion, Role, Round};
use crate::types::refused::Refused;
use crate::types::time::Time;
use crate::wire;
use crate::wire::message::{
    Aggregate, AnnouncedState, Announcement, Approval, Bundle, ClientBatch, ClientRefusal, Command,
    Disclaimer, Envelope, Header, HeaderSignature, Message, Partial, Record, RecordSignature, Testimony,
    Turnout,
};
use crate::wire::registry::ClientRegistry;
use crate::wire::relay::RelayMessage;

pub(crate) mod own_bundle;
pub(crate) mod retry;

/// An event for a machine of any role. Servers and clients have further inputs of their own. Only inputs influence a
/// machine, so a log of times and inputs replays a whole run.
#[derive(Clone)]
#[expect(clippy::large_enum_variant, reason = "an input lives for one call")]
pub enum Input {
    /// Time has passed. An extra tick is harmless.
    Tick,
    /// Bytes arrived over a link authenticated as `from`. The machine decodes and validates them.
    Received {
        /// The sender.
        from: PeerId,
        /// An encoded [`crate::wire::message::Message`].
        bytes: Bytes,
    },
    /// Countersignatures, or a request for them, arrived over a link authenticated as `from`.
    Exchanged {
        /// The sender.
        from: PeerId,
        /// What arrived.
        exchange: Arc<Exchange>,
    },
    /// A link to a peer is up. This is repeated when a link replaces an earlier one.
    Linked {
        /// The peer at the other end.
        peer: PeerId,
        /// The role that the peer claims. If both ends are servers, it has proved knowledge of the committee secret.
        role: Role,
    },
    /// The link to a peer is down.
    Unlinked {
        /// The peer at the other end.
        peer: PeerId,
    },
    /// The keyring has finished a job. A reader has no jobs.
    Done(Done),
    /// Begin a graceful shutdown.
    Stop,
}

impl fmt::Debug for Input {
    /// Omits received bytes and job results, because a client's can contain its messages.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tick => f.write_str("Tick"),
            Self::Received { from, bytes } => write!(f, "Received({from:?}, {} bytes)", bytes.len()),
            Self::Exchanged { from, .. } => write!(f, "Exchanged({from:?})"),
            Self::Linked { peer, role } => write!(f, "Linked({peer:?}, {role:?})"),
            Self::Unlinked { peer } => write!(f, "Unlinked({peer:?})"),
            Self::Done(_) => f.write_str("Done"),
            Self::Stop => f.write_str("Stop"),
        }
    }
}

/// An action that a machine requests from its driver. Effects are carried out in the order they were pushed.
#[derive(Clone, Debug)]
pub enum Effect {
    /// Send a message to a linked peer. Without a link it is dropped; machines retransmit where necessary.
    Send {
        /// The receiver.
        to: PeerId,
        /// The message, encoded by [`crate::wire`].
        bytes: Arc<[u8]>,
    },
    /// Like [`Effect::Send`], for what travels as a frame of the link.
    Exchange {
        /// The receiver.
        to: PeerId,
        /// What to send.
        exchange: Arc<Exchange>,
    },
    /// Propose a command for the log: to consensus on the leader, and elsewhere as a [`Message::Propose`] to the
    /// leader. A proposal may be lost, so machines repeat it until it is applied.
    Propose(Command),
    /// Perform a job with the keyring, and return the result as an input.
    Work(Job),
    /// Report an event to operators, metrics and auditors.
    Report(Report),
    /// Report an event from before this process joined. A server replays such log entries after a restart, and all of
    /// them after losing its disk. Only auditors need these reports.
    Past(Report),
    /// Ask consensus to transfer the leadership to another voter.
    HandOver,
    /// The graceful shutdown is complete, so the node may close its links and exit.
    Stopped,
}

/// The queue of effects that a machine has requested.
#[derive(Clone, Debug, Default)]
pub struct Outbox(VecDeque<Effect>);

impl Outbox {
    /// Creates an empty outbox.
    #[must_use]
    pub const fn new() -> Self {
        Self(VecDeque::new())
    }

    /// Adds an effect at the end.
    pub fn push(&mut self, effect: Effect) {
        self.0.push_back(effect);
    }

    /// Adds a report at the end.
    pub fn report(&mut self, report: Report) {
        self.push(Effect::Report(report));
    }

    /// Adds a report from the log: as [`Effect::Report`] if `is_news`, and otherwise as [`Effect::Past`].
    pub fn tell(&mut self, report: Report, is_news: bool) {
        self.push(if is_news { Effect::Report(report) } else { Effect::Past(report) });
    }

    /// Sends a message to one peer.
    pub(crate) fn send(&mut self, to: PeerId, message: &Message) {
        self.push(Effect::Send { to, bytes: wire::encode(message) });
    }

    /// Sends a message to several peers, and encodes it once.
    pub(crate) fn send_all<'a>(&mut self, peers: impl IntoIterator<Item = &'a PeerId>, message: &Message) {
        let bytes = wire::encode(message);
        self.0.extend(peers.into_iter().map(|to| Effect::Send { to: *to, bytes: Arc::clone(&bytes) }));
    }

    /// Sends a relay message to peers that have announced support for it, and encodes it once.
    pub(crate) fn relay<'a>(&mut self, peers: impl IntoIterator<Item = &'a PeerId>, message: &RelayMessage) {
        let bytes = message.encode();
        self.0.extend(peers.into_iter().map(|to| Effect::Send { to: *to, bytes: Arc::clone(&bytes) }));
    }

    /// Sends countersignatures, or a request for them, to these peers.
    pub(crate) fn exchange<'a>(&mut self, peers: impl IntoIterator<Item = &'a PeerId>, exchange: Exchange) {
        let exchange = Arc::new(exchange);
        self.0.extend(
            peers.into_iter().map(|to| Effect::Exchange { to: *to, exchange: Arc::clone(&exchange) }),
        );
    }

    /// Reports that a peer's message was refused.
    pub(crate) fn refuse(&mut self, kind: &'static str, reason: Refused, from: PeerId) {
        self.report(Report::Refused { kind, reason, from: Some(from) });
    }

    /// Takes the oldest effect.
    pub fn pop(&mut self) -> Option<Effect> {
        self.0.pop_front()
    }

    /// The pending effects, oldest first.
    pub fn iter(&self) -> impl Iterator<Item = &Effect> {
        self.0.iter()
    }

    /// Whether no effect is pending.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// The result of handling a message: `Ok`, or the arguments for [`Outbox::refuse`].
pub(crate) type Handled = Result<(), (&'static str, Refused)>;

/// When a machine next needs a tick, and why.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Deadline {
    /// The time of the tick; [`Time::NEVER`] if none is needed.
    pub at: Time,
    /// What the machine is waiting for, as text for status pages.
    pub why: &'static str,
}

impl Deadline {
    /// No tick is needed.
    pub const NONE: Self = Self { at: Time::NEVER, why: "nothing" };

    /// The earlier of this deadline and the given one.
    #[must_use]
    pub fn or(self, at: Time, why: &'static str) -> Self {
        if at < self.at { Self { at, why } } else { self }
    }

    /// Like [`Self::or`], for an action that is due from `at` on but also has a precondition.
    ///
    /// Once `at` has passed, `missing` names any unmet precondition. The overdue time is then ignored, because a tick
    /// would not help. The precondition becomes the reason if there is no other deadline.
    #[must_use]
    pub(crate) fn or_from(
        self,
        now: Time,
        at: Time,
        why: &'static str,
        missing: impl FnOnce() -> Option<&'static str>,
    ) -> Self {
        let missing = if at <= now { missing() } else { None };
        match missing {
            None => self.or(at, why),
            Some(why) if self == Self::NONE => Self { why, ..self },
            Some(_) => self,
        }
    }

    /// Asserts that no due action was left undone. Machines call it after every input.
    pub(crate) fn check(self, now: Time) {
        assert!(
            self.at > now || self.at == Time::NEVER,
            "missed the deadline for {} (due at {:?}, now {now:?})",
            self.why,
            self.at
        );
    }
}

/// An operation that needs a key, for the [keyring](crate::keyring) to perform.
///
/// A job that uses a round key, or makes a promise for it, names the epoch of the bundle that announced the key. If the
/// keyring holds another key by then, it produces nothing ([`Done::Withheld`]).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Job {
    /// Builds and signs a bundle for the keyring's role, with the current round key or a fresh one.
    MakeBundle {
        /// The bundle's epoch.
        epoch: Epoch,
        /// Whether to generate a round key first. That wipes the previous key, its pair keys and any next key.
        fresh_key: bool,
    },
    /// Generates the next round key and signs its bundle. It replaces an earlier next key, and leaves the current one.
    PrepareKey {
        /// The bundle's epoch, above all that this process has used.
        epoch: Epoch,
    },
    /// Wipes the round key and its pair keys, and makes the next key current.
    ActivateKey {
        /// The epoch under which the next key was prepared. With any other, the job does nothing.
        epoch: Epoch,
    },
    /// Server: changes the participant floor that later bundles announce.
    SetFloor {
        /// The minimum number of participants.
        participants: u32,
    },
    /// Wipes the round key, its pair keys, its promise and any next key.
    ForgetKey,
    /// Server: signs a header, which promises a partial.
    SignHeader {
        /// The epoch of this server's current bundle.
        key_epoch: Epoch,
        /// The log.
        log: LogId,
        /// The round.
        round: Round,
        /// The header's digest.
        header: Digest,
        /// The clients that this server refuses.
        refused: Bitmap,
    },
    /// Server: derives pair keys with clients before a round needs them. This job is expensive.
    Agree {
        /// The epoch of this server's current bundle, or of its next one.
        key_epoch: Epoch,
        /// The clients that were added to the registry.
        clients: Arc<[PadParty]>,
    },
    /// Server: XORs its pads with the participants into a signed partial. This job is expensive.
    MakePartial {
        /// The epoch of this server's current bundle.
        key_epoch: Epoch,
        /// The header.
        header: Arc<Header>,
        /// The aggregate's digest.
        aggregate: Digest,
        /// The participants.
        clients: Arc<[PadParty]>,
        /// The registry that the header pins. It tells the keyring which clients its header signature excluded.
        registry: ClientRegistry,
    },
    /// Server: confirms a record.
    SignRecord {
        /// The log.
        log: LogId,
        /// The round.
        round: Round,
        /// The record's digest.
        record: Digest,
        /// The record's message tree.
        messages: Tree,
    },
    /// Server: signs that it made no partial under a header, and never will.
    Disclaim {
        /// The epoch of the bundle that the header lists.
        key_epoch: Epoch,
        /// The log.
        log: LogId,
        /// The round.
        round: Round,
        /// The header's digest.
        header: Digest,
    },
    /// Server: has the boot key countersign something that this keyring has produced under its newest header.
    Countersign(countersign::Request),
    /// Server: signs an announcement of its own membership state.
    Announce {
        /// The log.
        log: LogId,
        /// The epoch of its current bundle.
        epoch: Epoch,
        /// The counter of its last announcement, plus one.
        counter: Counter,
        /// The state to announce.
        standing: AnnouncedState,
    },
    /// Server: testifies that another server is dead.
    Testify {
        /// The log.
        log: LogId,
        /// The server that is declared dead.
        server: PeerId,
        /// The epoch of that server's registered bundle.
        epoch: Epoch,
    },
    /// Server: approves an aggregator.
    Approve {
        /// The log.
        log: LogId,
        /// The aggregator's bundle.
        bundle: Bundle,
    },
    /// Server: refuses a client, or withdraws its refusal.
    Refuse {
        /// The log.
        log: LogId,
        /// The counter of its last refusal or withdrawal, plus one.
        counter: Counter,
        /// The refused client.
        client: PeerId,
        /// The epoch of the client's bundle.
        epoch: Epoch,
        /// `true` refuses the client, and `false` withdraws the refusal.
        refuse: bool,
    },
    /// Aggregator: signs the aggregate of a round.
    SignAggregate {
        /// The log.
        log: LogId,
        /// The round.
        round: Round,
        /// The header's digest.
        header: Digest,
        /// The clients whose envelopes are included.
        participants: Bitmap,
        /// The XOR of the envelopes.
        body: Vec<u8>,
    },
    /// Aggregator: signs a change of the client registry.
    SignBatch {
        /// The log.
        log: LogId,
        /// The counter of the last applied batch, plus one.
        counter: Counter,
        /// The bundles to add or replace.
        register: Vec<Bundle>,
        /// The clients to remove, each with the epoch of its bundle.
        expire: Vec<(PeerId, Epoch)>,
    },
    /// Aggregator: signs a [`Delegation`].
    Delegate {
        /// The log.
        log: LogId,
        /// The relay.
        relay: PeerId,
        /// The first round covered.
        first: Round,
        /// The last round covered.
        last: Round,
    },
    /// Client: makes the envelope of a round.
    Seal {
        /// The header.
        header: Arc<Header>,
        /// The epoch of the client's bundle.
        epoch: Epoch,
        /// Exactly [`crate::layout::params::RoundParams::payload_bytes`] bytes. Cover traffic has a payload too, which
        /// takes the same code path and is masked to zero at the end.
        payload: Payload,
        /// Whether the envelope is cover traffic, which writes nothing.
        cover: bool,
    },
    /// Client: makes the envelope of a round of a coded instance.
    SealCoded {
        /// The header.
        header: Arc<Header>,
        /// The epoch of the client's bundle.
        epoch: Epoch,
        /// As in [`Job::Seal`].
        payload: Payload,
        /// In a repeat, the lot from the first round. With `None`, the keyring draws one.
        lot: Option<u64>,
        /// Whether to write nothing: for cover traffic, or for a message whose lot is outside the header's range.
        cover: bool,
    },
}

impl Job {
    /// The epoch of the round key that an expensive job uses. `None` for a cheap job.
    #[must_use]
    pub const fn expensive_key(&self) -> Option<Epoch> {
        if let Self::Agree { key_epoch, .. } | Self::MakePartial { key_epoch, .. } = self {
            Some(*key_epoch)
        } else {
            None
        }
    }
}

/// The result of a [`Job`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Done {
    /// The bundle from [`Job::MakeBundle`].
    BundleMade(Bundle),
    /// The bundle from [`Job::PrepareKey`].
    KeyPrepared(Bundle),
    /// [`Job::ActivateKey`] is complete.
    KeyActivated,
    /// [`Job::SetFloor`] is complete.
    FloorSet,
    /// [`Job::ForgetKey`] is complete.
    KeyForgotten,
    /// The signature from [`Job::SignHeader`].
    HeaderSigned(HeaderSignature),
    /// [`Job::Agree`] is complete.
    Agreed,
    /// [`Job::Agree`] is complete for the next key, which has this epoch.
    NextKeyAgreed(Epoch),
    /// The partial from [`Job::MakePartial`].
    PartialMade(Box<Partial>),
    /// The signature from [`Job::SignRecord`].
    RecordSigned(RecordSignature),
    /// The disclaimer from [`Job::Disclaim`].
    Disclaimed(Disclaimer),
    /// The result of [`Job::Countersign`]. `None` without a boot key, or if this keyring has not produced the value.
    Countersigned(Option<Countersignatures>),
    /// The announcement from [`Job::Announce`].
    Announced(Announcement),
    /// The testimony from [`Job::Testify`].
    Testified(Testimony),
    /// The approval from [`Job::Approve`].
    Approved(Approval),
    /// The refusal or withdrawal from [`Job::Refuse`].
    RefusalSigned(ClientRefusal),
    /// The aggregate from [`Job::SignAggregate`].
    AggregateSigned(Box<Aggregate>),
    /// The batch from [`Job::SignBatch`].
    BatchSigned(Box<ClientBatch>),
    /// The delegation from [`Job::Delegate`].
    Delegated(Delegation),
    /// The result of [`Job::Seal`].
    Sealed {
        /// The envelope.
        envelope: Box<Envelope>,
        /// The slot that was drawn, for cover traffic as well.
        slot: u32,
    },
    /// The result of [`Job::SealCoded`].
    SealedCoded {
        /// The envelope.
        envelope: Box<Envelope>,
        /// The lot and the length, for cover traffic as well.
        entry: Entry,
    },
    /// The keyring refused the job, because it does not hold the round key that the header lists for this node, or
    /// because its promise forbids the job. Retrying does not help.
    Withheld {
        /// The round.
        round: Round,
        /// The header's digest.
        header: Digest,
    },
}

/// The identifier that a publisher assigns to one of its messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RequestId(pub u64);

/// The outcome of publishing a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    /// The message is in a confirmed broadcast.
    Landed,
    /// The slot was garbled, by another message or on purpose, so the message was not delivered. Treat it as public:
    /// the record holds the XOR of the colliding messages, and any participant can garble a slot and still read it.
    /// Publishing it again reveals that its author took part in both rounds.
    ///
    /// In a coded instance, the message is *lost*: its series ended without delivering it. The same warning applies.
    Collided,
    /// The message was not revealed. It was never sealed, or its round was confirmed without this client's envelope,
    /// or abandoned and disclaimed by its whole roster.
    Dropped,
    /// The envelope was sent, but the client has neither a confirmed record nor all servers' disclaimers for it. The
    /// message may have been read.
    Unknown,
}

impl Outcome {
    /// All outcomes, in declaration order.
    pub const ALL: [Self; 4] = [Self::Landed, Self::Collided, Self::Dropped, Self::Unknown];

    /// The stable name.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Landed => "landed",
            Self::Collided => "collided",
            Self::Dropped => "dropped",
            Self::Unknown => "unknown",
        }
    }
}

/// An event for logs, metrics, auditors and the simulator's properties. No report holds a pad, a secret key or an
/// unpublished message.
#[derive(Clone, Debug)]
pub enum Report {
    /// A command of the log was applied.
    Applied(Transition),
    /// A command, message or header was rejected, and the state is unchanged.
    Refused {
        /// The kind of the rejected item.
        kind: &'static str,
        /// Why it was rejected.
        reason: Refused,
        /// The peer that sent it; `None` if it came from the log.
        from: Option<PeerId>,
    },
    /// This server promises a partial.
    HeaderSigned {
        /// The round.
        round: Round,
        /// The header's digest.
        header: Digest,
    },
    /// This server declines to sign a header.
    HeaderDeclined {
        /// The round.
        round: Round,
        /// The header's digest.
        header: Digest,
        /// Why it declines.
        reason: Refused,
    },
    /// This server has made its partial, and proposes it for the log.
    PartialMade {
        /// The log.
        log: LogId,
        /// The round.
        round: Round,
        /// The header's digest.
        header: Digest,
        /// The digest of the aggregate that the partial is for.
        aggregate: Digest,
        /// The number of participants.
        participants: u32,
        /// This server's own participant floor, when it signed the header or that of the series' first round.
        floor: u32,
    },
    /// This server has signed that it made no partial under an abandoned header, and never will.
    Disclaimed {
        /// The round.
        round: Round,
        /// The header's digest.
        header: Digest,
    },
    /// This aggregator sent an aggregate to the servers for the first time.
    AggregateForwarded {
        /// The round.
        round: Round,
        /// The number of envelopes included.
        participants: u32,
    },
    /// This aggregator has signed a delegation.
    RelayDelegated {
        /// The relay.
        relay: PeerId,
        /// The first round covered.
        first: Round,
        /// The last round covered.
        last: Round,
    },
    /// This relay has sent its aggregator a sum.
    SumForwarded {
        /// The round.
        round: Round,
        /// The number of envelopes included.
        participants: u32,
        /// How many of them were not in its previous sum of the round.
        added: u32,
    },
    /// This aggregator has folded a relay's sum.
    SumFolded {
        /// The relay.
        relay: PeerId,
        /// The round.
        round: Round,
        /// The number of envelopes included.
        participants: u32,
        /// How many of them were not in its previous sum of the round.
        added: u32,
    },
    /// A client has not answered a repeat, which has ended its series.
    RepeatMissed {
        /// The client.
        client: PeerId,
        /// The repeat.
        round: Round,
    },
    /// A live round has too few envelopes, as this aggregator counted or this server was told.
    TurnoutLow {
        /// The header's minimum number of participants.
        floor: u32,
        /// The aggregator's count.
        turnout: Turnout,
    },
    /// This aggregator has seen a client that is not in the registry.
    ClientSeen {
        /// The unregistered client.
        client: PeerId,
    },
    /// This client is in the registry with its current bundle.
    Enrolled {
        /// The registry's version.
        version: RegistryVersion,
    },
    /// This client made an envelope.
    Sealed {
        /// The log.
        log: LogId,
        /// The round.
        round: Round,
        /// The header's digest.
        header: Digest,
        /// The BLAKE3 hash of the envelope's vector.
        envelope: Digest,
        /// The roster.
        servers: Vec<PeerId>,
        /// The message that the envelope carries; `None` for cover traffic.
        request: Option<RequestId>,
    },
    /// This aggregator has learned these servers from headers. It trusts them besides those that its operator named.
    ServersBelieved {
        /// The learned servers, in ascending order.
        servers: Vec<PeerId>,
    },
    /// This client declines to take part under a header.
    HeaderUntrusted {
        /// The round.
        round: Round,
        /// Why it declines.
        reason: Refused,
    },
    /// This client has determined the outcome of a message.
    Published {
        /// The publisher's identifier for the message.
        request: RequestId,
        /// The message's outcome.
        outcome: Outcome,
        /// The round to which the outcome refers.
        round: Round,
    },
    /// This client or reader has seen a signed record.
    RecordSeen {
        /// The record.
        record: Arc<Record>,
        /// The record's digest.
        digest: Digest,
        /// Whether the whole roster has signed it, instead of only a majority.
        confirmed: bool,
        /// The record's checkpoint with the signatures.
        note: Box<Note>,
    },
    /// This reader skips records that it could not obtain.
    RecordsMissing {
        /// The log.
        log: LogId,
        /// The first missing round. Any round from here up to `oldest` may also have been abandoned.
        from: Round,
        /// The round of the oldest available record after the gap, where the chain resumes.
        oldest: Round,
    },
    /// This reader has seen signatures for two different records of one round.
    RecordContradicted {
        /// The log.
        log: LogId,
        /// The round.
        round: Round,
        /// The digest of the record that this reader accepted.
        seen: Digest,
        /// The digest of the conflicting record.
        other: Digest,
        /// The trusted servers that signed the conflicting record.
        servers: Vec<PeerId>,
        /// An equivocation proof for each server that signed both. Each server is reported once per round.
        evidence: Vec<Contradiction>,
    },
}
