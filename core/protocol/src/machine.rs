//! What the role machines have in common: effects, jobs and reports.
//!
//! A role machine ([`crate::server`], [`crate::aggregator`], [`crate::client`], [`crate::reader`]) is driven by three
//! rules.
//!
//! 1. Call `handle(now, input, &mut out)` for everything that happens, with a time that never goes back.
//! 2. Carry out every [`Effect`] of the [`Outbox`], in order, before the next call.
//! 3. Ask `deadline()` afterwards; when it is due, call `handle` with `Tick`.
//!
//! Machines hold no secret. Whatever needs one leaves as an [`Effect::Work`] and comes back as an input with the
//! [`Done`] that [`crate::keyring::Keyring::perform`] made of it.

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

pub use crate::committee::Abandonment;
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

/// What happens to a machine of any role. Servers and clients have further inputs of their own. What is not an input cannot
/// influence a machine: a log of (time, input) is a whole run.
#[derive(Clone)]
#[expect(clippy::large_enum_variant, reason = "an input lives for one call")]
pub enum Input {
    /// Time passed. Harmless at any moment.
    Tick,
    /// Bytes arrived over a link authenticated as `from`. Decoding happens inside.
    Received {
        /// Who sent them.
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
    /// A peer can be reached. Repeated for a new link in the place of an old one.
    Linked {
        /// Who.
        peer: PeerId,
        /// What it claims to be. To a server, another one has proven that it knows the committee secret.
        role: Role,
    },
    /// A peer can no longer be reached.
    Unlinked {
        /// Who.
        peer: PeerId,
    },
    /// A job is done. A reader has none.
    Done(Done),
    /// Leave now, in order.
    Stop,
}

impl fmt::Debug for Input {
    /// Without what was received or made: of a client, it holds messages.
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

/// Something a machine wants done. Effects are carried out in the order they were pushed.
#[derive(Clone, Debug)]
pub enum Effect {
    /// Give this encoded [`crate::wire::message::Message`] to a linked peer. If there is no link, it is lost; machines repeat
    /// what matters.
    Send {
        /// To whom.
        to: PeerId,
        /// Encoded by [`crate::wire`].
        bytes: Arc<[u8]>,
    },
    /// Like [`Effect::Send`], but also lost if the link's version is `zipnet/1`.
    Exchange {
        /// The receiver.
        to: PeerId,
        /// What to send.
        exchange: Arc<Exchange>,
    },
    /// Bring this command into the log: through consensus on the leader, as a [`crate::wire::message::Message::Propose`] to
    /// the leader elsewhere. May get lost; machines repeat until they see it applied.
    Propose(Command),
    /// Perform with the keyring and return the result as an input.
    Work(Job),
    /// Something happened that operators, metrics or auditors want to know.
    Report(Report),
    /// The log says this of the time before this process took part: history, which a server reads again after a restart,
    /// and whole after the loss of its disk. It is no news, and only auditors want to know.
    Past(Report),
    /// Ask consensus to give the leadership to another voter.
    HandOver,
    /// The machine has finished an orderly stop; the node may say goodbye and exit.
    Stopped,
}

/// Effects in order.
#[derive(Clone, Debug, Default)]
pub struct Outbox(VecDeque<Effect>);

impl Outbox {
    /// An empty one.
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

    /// Adds what the log tells at the end: as news, or as history.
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

    /// The effects that wait, oldest first.
    pub fn iter(&self) -> impl Iterator<Item = &Effect> {
        self.0.iter()
    }

    /// Whether everything was carried out.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// The result of handling a message: `Ok`, or the arguments for [`Outbox::refuse`].
pub(crate) type Handled = Result<(), (&'static str, Refused)>;

/// The next moment at which a machine wants a tick, and what for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Deadline {
    /// [`Time::NEVER`] if time alone changes nothing.
    pub at: Time,
    /// In words, for status pages.
    pub why: &'static str,
}

impl Deadline {
    /// Nothing is awaited.
    pub const NONE: Self = Self { at: Time::NEVER, why: "nothing" };

    /// The earlier of two.
    #[must_use]
    pub fn or(self, at: Time, why: &'static str) -> Self {
        if at < self.at { Self { at, why } } else { self }
    }

    /// The same for what is done from this moment on, once nothing else is missing. `missing` is asked if the moment has
    /// passed: nobody comes back to what is due and stays undone, so a machine has to know what it waits for. It is told if
    /// no moment is awaited.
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

    /// Asserts that whatever is due was done, at the end of every input.
    pub(crate) fn check(self, now: Time) {
        assert!(self.at > now || self.at == Time::NEVER, "{} is due and was left undone", self.why);
    }
}

/// Work that needs a secret.
///
/// Jobs that use a round key, or promise something for it, name the epoch of the bundle that announced it: if the keyring
/// holds another key by the time it comes to them, nothing is made ([`Done::Withheld`]).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Job {
    /// Makes and signs a bundle of the keyring's role, with the present round key or a fresh one.
    MakeBundle {
        /// Of the bundle.
        epoch: Epoch,
        /// Draw a new round key first; the old one and its pair keys are wiped.
        fresh_key: bool,
    },
    /// Wipes the round key, its pair keys and what was promised for it.
    ForgetKey,
    /// Server: promises a partial.
    SignHeader {
        /// Of the present bundle.
        key_epoch: Epoch,
        /// The log.
        log: LogId,
        /// The round.
        round: Round,
        /// Of the header.
        header: Digest,
        /// Clients not accepted.
        refused: Bitmap,
    },
    /// Server: agrees on keys with clients before a round needs them. Heavy.
    Agree {
        /// Of the present bundle.
        key_epoch: Epoch,
        /// Clients that are new in the registry.
        clients: Arc<[PadParty]>,
    },
    /// Server: XORs the pads with the participants. Heavy.
    MakePartial {
        /// Of the present bundle.
        key_epoch: Epoch,
        /// The header.
        header: Arc<Header>,
        /// Digest of the aggregate.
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
        /// Of the record.
        record: Digest,
        /// As in the record.
        messages: Tree,
    },
    /// Server: says that it gave no partial under a header and never will.
    Disclaim {
        /// Of the bundle that the header lists.
        key_epoch: Epoch,
        /// The log.
        log: LogId,
        /// The round.
        round: Round,
        /// Of the header.
        header: Digest,
    },
    /// Server: has the boot key countersign something that this keyring has produced under its newest header.
    Countersign(countersign::Request),
    /// Server: speaks about its own membership.
    Announce {
        /// The log.
        log: LogId,
        /// Of its current bundle.
        epoch: Epoch,
        /// Last one plus one.
        counter: Counter,
        /// What to say.
        standing: AnnouncedState,
    },
    /// Server: testifies that another server is dead.
    Testify {
        /// The log.
        log: LogId,
        /// Who is dead.
        server: PeerId,
        /// Of its registered bundle.
        epoch: Epoch,
    },
    /// Server: approves an aggregator.
    Approve {
        /// The log.
        log: LogId,
        /// The aggregator's bundle.
        bundle: Bundle,
    },
    /// Server: refuses a client, or withdraws that.
    Refuse {
        /// The log.
        log: LogId,
        /// Last one plus one.
        counter: Counter,
        /// Whom.
        client: PeerId,
        /// Of the client's bundle.
        epoch: Epoch,
        /// Refuse or withdraw.
        refuse: bool,
    },
    /// Aggregator: signs what it folded.
    SignAggregate {
        /// The log.
        log: LogId,
        /// The round.
        round: Round,
        /// Of the header.
        header: Digest,
        /// Whose envelopes are in.
        participants: Bitmap,
        /// The XOR of the envelopes.
        body: Vec<u8>,
    },
    /// Aggregator: signs a change of the client registry.
    SignBatch {
        /// The log.
        log: LogId,
        /// Last applied plus one.
        counter: Counter,
        /// Clients that come.
        register: Vec<Bundle>,
        /// Clients that go.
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
        /// Of the client's bundle.
        epoch: Epoch,
        /// Exactly [`crate::layout::params::RoundParams::payload_bytes`] bytes, also of cover traffic: it takes the same way and
        /// is masked at its end.
        payload: Payload,
        /// Nothing is written: cover traffic.
        cover: bool,
    },
    /// Client: makes the envelope of a round of a coded instance.
    SealCoded {
        /// The header.
        header: Arc<Header>,
        /// Of the client's bundle.
        epoch: Epoch,
        /// As in [`Job::Seal`].
        payload: Payload,
        /// In a repeat, the lot of the first round. `None`: draw one.
        lot: Option<u64>,
        /// Nothing is written: cover traffic, or a message whose lot is outside the header's range.
        cover: bool,
    },
}

/// What became of a [`Job`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Done {
    /// Of [`Job::MakeBundle`].
    BundleMade(Bundle),
    /// Of [`Job::ForgetKey`].
    KeyForgotten,
    /// Of [`Job::SignHeader`].
    HeaderSigned(HeaderSignature),
    /// Of [`Job::Agree`].
    Agreed,
    /// Of [`Job::MakePartial`].
    PartialMade(Box<Partial>),
    /// Of [`Job::SignRecord`].
    RecordSigned(RecordSignature),
    /// Of [`Job::Disclaim`].
    Disclaimed(Disclaimer),
    /// Of [`Job::Countersign`]. `None` without a boot key, or if this keyring has not produced the value.
    Countersigned(Option<Countersignatures>),
    /// Of [`Job::Announce`].
    Announced(Announcement),
    /// Of [`Job::Testify`].
    Testified(Testimony),
    /// Of [`Job::Approve`].
    Approved(Approval),
    /// Of [`Job::Refuse`].
    RefusalSigned(ClientRefusal),
    /// Of [`Job::SignAggregate`].
    AggregateSigned(Box<Aggregate>),
    /// Of [`Job::SignBatch`].
    BatchSigned(Box<ClientBatch>),
    /// Of [`Job::Delegate`].
    Delegated(Delegation),
    /// Of [`Job::Seal`].
    Sealed {
        /// The envelope.
        envelope: Box<Envelope>,
        /// The slot that was drawn, for cover traffic as well.
        slot: u32,
    },
    /// Of [`Job::SealCoded`].
    SealedCoded {
        /// The envelope.
        envelope: Box<Envelope>,
        /// The lot and the length, for cover traffic as well.
        entry: Entry,
    },
    /// The keyring does not hold the key that the header lists for this node, or what it has promised with that key
    /// forbids the job: nothing was made, and never will be.
    Withheld {
        /// The round.
        round: Round,
        /// Of the header.
        header: Digest,
    },
}

/// A publisher's number for one of its messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RequestId(pub u64);

/// What became of a published message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    /// It is in a confirmed broadcast.
    Landed,
    /// The slot was garbled, by another message or on purpose, so the message was not delivered. Treat it as read by
    /// everybody: the public record holds the XOR of the colliding messages, and any participant can garble a slot and
    /// still read it. Publishing it again shows that its author took part in both rounds.
    ///
    /// In a coded instance, the message is *lost*: its series ended without delivering it. The same warning applies.
    Collided,
    /// Nobody has read it: its rounds were confirmed without this client's envelope, or abandoned and disclaimed by their
    /// whole roster, or its deadline passed before it was sealed.
    Dropped,
    /// The round was abandoned after the envelope left, and not all servers disclaimed it: the committee may have read
    /// it.
    Unknown,
}

impl Outcome {
    /// All of them, in declaration order.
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

/// Something that happened, for log lines, metrics, the simulator's properties and auditors. None holds a pad, a key or
/// what a client writes.
#[derive(Clone, Debug)]
pub enum Report {
    /// A command of the log was applied.
    Applied(Transition),
    /// A command, message or header was refused; nothing changed.
    Refused {
        /// What it was.
        kind: &'static str,
        /// Why.
        reason: Refused,
        /// From whom it came over a link; `None` from the log.
        from: Option<PeerId>,
    },
    /// This server promises a partial.
    HeaderSigned {
        /// The round.
        round: Round,
        /// Of the header.
        header: Digest,
    },
    /// This server withholds its signature under a header.
    HeaderDeclined {
        /// The round.
        round: Round,
        /// Of the header.
        header: Digest,
        /// Why.
        reason: Refused,
    },
    /// This server made its partial; it is on its way to the log.
    PartialMade {
        /// The log.
        log: LogId,
        /// The round.
        round: Round,
        /// Of the header.
        header: Digest,
        /// The aggregate that it names.
        aggregate: Digest,
        /// How many participants.
        participants: u32,
        /// This server's own floor.
        floor: u32,
    },
    /// This server gave no partial under an abandoned header, never will, and has signed that.
    Disclaimed {
        /// The round.
        round: Round,
        /// Of the header.
        header: Digest,
    },
    /// This aggregator sent an aggregate to the servers for the first time.
    AggregateForwarded {
        /// The round.
        round: Round,
        /// How many envelopes are in.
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
        /// How many envelopes are in.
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
        /// How many envelopes are in.
        participants: u32,
        /// How many of them were not in its previous sum of the round.
        added: u32,
    },
    /// A client has not answered a repeat, so this aggregator leaves it out of the next first rounds.
    RepeatMissed {
        /// The client.
        client: PeerId,
        /// The repeat.
        round: Round,
    },
    /// This aggregator shows a first round to some clients only if the participant floor needs them.
    ClientsLeftOut {
        /// The round.
        round: Round,
        /// How many clients it leaves out.
        count: u32,
        /// How many clients no server refuses, including those.
        eligible: u32,
    },
    /// Too few envelopes have come for a live round: this aggregator has counted them, or a server has been told so.
    TurnoutLow {
        /// Of the header: the fewest envelopes that make an aggregate.
        floor: u32,
        /// What was counted.
        turnout: Turnout,
    },
    /// This aggregator met a client that is not in the registry.
    ClientSeen {
        /// Who.
        client: PeerId,
    },
    /// This client is in the registry with its present bundle.
    Enrolled {
        /// Of the registry.
        version: RegistryVersion,
    },
    /// This client made an envelope.
    Sealed {
        /// The log.
        log: LogId,
        /// The round.
        round: Round,
        /// Of the header.
        header: Digest,
        /// blake3 of the vector.
        envelope: Digest,
        /// The roster.
        servers: Vec<PeerId>,
        /// The publisher's number of the message in it; `None` for cover traffic.
        request: Option<RequestId>,
    },
    /// This aggregator takes the word of these servers, and of those that its operator named.
    ServersBelieved {
        /// In rising order.
        servers: Vec<PeerId>,
    },
    /// This client does not take part under a header.
    HeaderUntrusted {
        /// The round.
        round: Round,
        /// Why.
        reason: Refused,
    },
    /// This client knows what became of a message.
    Published {
        /// The publisher's number.
        request: RequestId,
        /// What.
        outcome: Outcome,
        /// In which round.
        round: Round,
    },
    /// This client or reader saw a record; `confirmed` once every rostered server signed it.
    RecordSeen {
        /// The record.
        record: Arc<Record>,
        /// Of the record.
        digest: Digest,
        /// All signatures, or just a majority.
        confirmed: bool,
        /// The signatures, and what they are over.
        note: Box<Note>,
    },
    /// This reader goes on without records that nobody has given it.
    RecordsMissing {
        /// The log.
        log: LogId,
        /// The first round that was wanted. It and those up to `oldest` may have been abandoned as well.
        from: Round,
        /// The oldest record behind it that can be had: the chain begins anew with it.
        oldest: Round,
    },
    /// Servers have signed two records of one round: this reader has seen both, or their signatures.
    RecordContradicted {
        /// The log.
        log: LogId,
        /// The round.
        round: Round,
        /// Of the record that was believed.
        seen: Digest,
        /// Of the other one.
        other: Digest,
        /// Who signed the other one, of those whom this reader has reason to believe.
        servers: Vec<PeerId>,
        /// Of those who signed both, the signatures. Each server is convicted once for each round.
        evidence: Vec<Contradiction>,
    },
}
