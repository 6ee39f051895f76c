//! The role of a client: it seals one envelope for every live round that it has reason to trust, with a message in it
//! or nothing, and tells its publisher what became of each message.
//!
//! What a client insists on is its *header policy*: every rostered server has signed the header, the roster is not smaller
//! than it may be and holds every pinned server, all of it has shown what it runs if the client asks for that, the client's
//! own keys stand in the client set, and the round is above every round that it has sealed in this log. It sends its
//! envelope to the aggregator that the header names or to a relay of that one, and seals only while linked with it. No
//! other peer gets the envelope. A message is sealed under one header only. It is sealed again, under a
//! later header, without asking only if the word of the whole roster shows that nobody can have read it: a record without
//! the client in it, or the disclaimers of an abandoned header.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use core::time::Duration;

use zeroize::Zeroize;

use self::attestation::Attestations;
use self::baseline::Baseline;
use self::countersignatures::Requirement;
use self::relays::Relays;
use self::send_queue::{Phase, SendQueue};
pub use self::series::SERIES_PATIENCE;
use self::series::{Part, Participation};
use self::standbys::Standbys;
use crate::checks::Checks;
use crate::committee::FAREWELLS_KEPT;
use crate::crypto::pad::PadParty;
use crate::layout::params::RoundParams;
use crate::layout::slot::Payload;
use crate::machine::own_bundle::OwnBundle;
use crate::machine::{self, Deadline, Done, Effect, Handled, Outbox, RequestId};
use crate::signatures::descriptor::Pins;
use crate::signatures::signed::SignedRecord;
use crate::types::id::{Digest, Epoch, LogId, PeerId, Role, Round, UniqueId};
use crate::types::refused::Refused;
use crate::types::time::Time;
use crate::wire;
use crate::wire::message::{Announcement, Bundle, Header, LiveHeader, Message, Proof, RosterServer};
use crate::wire::relay::RelayMessage;

mod attestation;
mod baseline;
mod countersignatures;
mod header_policy;
mod records;
mod relays;
mod requests;
mod send_queue;
mod series;
mod standbys;

/// What a client is told at its start.
#[derive(Clone, Debug)]
pub struct Config {
    /// This node.
    pub me: PeerId,
    /// The instance.
    pub instance: UniqueId,
    /// The epoch of the first bundle: one above the last one used, as far as that is known. An aggregator that knows a
    /// later one says so.
    pub epoch: Epoch,
    /// Servers that must be in every roster (`ZIPNET_SERVERS`).
    pub pins: Vec<PeerId>,
    /// The smallest roster (`ZIPNET_MIN_SERVERS`). `None`: as many as there are pins; without pins, the largest roster
    /// that this process has accepted, less the servers that said themselves that they leave.
    pub min_servers: Option<u32>,
    /// Every server of a roster has to be admitted by an [`Input::ServerJudged`].
    pub gates_servers: bool,
    /// Messages go into the rounds whose number is a multiple of this (`ZIPNET_CADENCE`); the others get cover traffic.
    /// Zero counts as one.
    pub cadence: u32,
    /// The shape of the vector; headers with another one are refused.
    pub params: RoundParams,
    /// The most messages that wait for their round.
    pub queue_max: usize,
    /// After how long something without a visible effect is sent again.
    pub resend: Duration,
    /// After how long the round key is replaced, between rounds.
    pub rekey_after: Duration,
    /// After how long it is replaced whatever is under way: an aggregator that lets no round end keeps no key alive by it.
    pub key_age_max: Duration,
}

impl Config {
    /// How much earlier than `rekey_after` the round key is replaced if a round ends then: five default round periods.
    #[must_use]
    pub fn rekey_lead(&self) -> Duration {
        self.rekey_after.checked_div(8).unwrap_or_default().min(Duration::from_secs(15))
    }
}

/// What happens to a client. Together, these hold the messages that it publishes: production writes no log of them.
#[derive(Clone)]
#[expect(clippy::large_enum_variant, reason = "an input lives for one call")]
pub enum Input {
    /// What happens to every role. After a stop, the fate of messages under way is not reported.
    Common(machine::Input),
    /// The publisher has a message. Ask [`Client::accepts`] first: a message that is not accepted is reported as
    /// refused and forgotten.
    Publish {
        /// The publisher's number for it; comes back with the outcome.
        request: RequestId,
        /// At most [`RoundParams::payload_bytes`]. A slot pads it with zeros.
        payload: Vec<u8>,
    },
    /// The publisher's deadline for a message has passed. It is reported at once, and never sealed again: as
    /// `Outcome::Dropped` if it is in no envelope, otherwise as `Outcome::Unknown`. Round 0 stands for no round.
    Expire {
        /// As it was published.
        request: RequestId,
    },
    /// Messages go only into rounds whose header requires at least this many participants (`ZIPNET_MIN_PARTICIPANTS`).
    /// Other rounds get cover traffic.
    ParticipantFloor(u32),
    /// Headers, disclaimers and records count only with the [countersignatures](crate::signatures::countersign) of their whole roster
    /// (`ZIPNET_REQUIRE_COUNTERSIGNATURES`). Implies [`Config::gates_servers`]. Given before the first link.
    RequireCountersignatures,
    /// The relays that this client may use (`ZIPNET_RELAYS`). Given before the first link.
    Relays(BTreeSet<PeerId>),
    /// What came of the evidence of a server that was [to be judged](Client::to_be_judged).
    ServerJudged {
        /// Whose, and which round key it vouches for.
        server: PadParty,
        /// Whether it runs what it has to. A later verdict replaces an earlier one.
        admitted: bool,
    },
}

impl From<machine::Input> for Input {
    fn from(input: machine::Input) -> Self {
        Self::Common(input)
    }
}

impl fmt::Debug for Input {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Common(input) => input.fmt(f),
            Self::Publish { request, payload } => write!(f, "Publish({request:?}, {} bytes)", payload.len()),
            Self::Expire { request } => write!(f, "Expire({request:?})"),
            Self::ParticipantFloor(floor) => write!(f, "ParticipantFloor({floor})"),
            Self::RequireCountersignatures => f.write_str("RequireCountersignatures"),
            Self::Relays(relays) => write!(f, "Relays({relays:?})"),
            Self::ServerJudged { server, admitted } => {
                write!(f, "ServerJudged({:?}, {admitted})", server.peer)
            }
        }
    }
}

/// How often a message that nobody can have read is sealed again before the publisher is told.
pub const ATTEMPTS_MAX: u32 = 3;

/// So many rounds after its own, a message whose record is still not confirmed counts as `Outcome::Unknown`. More than
/// the servers keep records for.
pub const ROUNDS_WAITED: u64 = 16;

/// So many times [`Config::resend`] after a client learned that a round was abandoned, its message counts as
/// `Outcome::Unknown`, unless all servers have disclaimed the round by then.
pub const DISCLAIM_PATIENCE: u32 = 5;

/// Live headers and records that are kept to check records and outcomes with.
const ROUNDS_KEPT: usize = 32;

/// The most logs in which this process seals. One more means that something is badly wrong.
const LOGS_MAX: usize = 64;

/// The most servers whose farewell is remembered.
const FAREWELLS_MAX: usize = 64;

/// How often a record that no envelope of this client waits for is asked for.
const RECORD_PATIENCE: u32 = 3;

/// How often the pause between two requests for a record doubles: every client asks for every record that is late.
const RECORD_PAUSE_DOUBLED: u32 = 3;

const _: () = assert!(FAREWELLS_MAX >= FAREWELLS_KEPT, "there is room for all that the committee keeps");
const _: () = assert!(ATTEMPTS_MAX > 1, "a message that nobody has read gets another round");

/// The machine of a client.
pub struct Client<C> {
    config: Config,
    checks: C,
    /// The latest moment that this machine was told about.
    now: Time,
    bundle: OwnBundle,
    rekey_at: Time,
    key_ends_at: Time,
    /// What cover traffic is made of.
    blank: Payload,
    /// Linked peers that call themselves aggregators.
    aggregators: BTreeSet<PeerId>,
    /// The aggregator that the newest trusted header of the log names.
    named: Option<PeerId>,
    /// When an aggregator that a header of another log names may be shown the bundle next.
    elsewhere_due: Time,
    standbys: Standbys,
    relays: Relays,
    /// The present bundle stood in the client set of a header.
    enrolled: bool,
    /// The aggregator has said that servers refuse this client.
    barred: bool,
    bundle_due: Time,
    /// The log of the last header with this client in it.
    log: Option<LogId>,
    /// The highest round sealed, by log. Never forgotten.
    sealed: BTreeMap<LogId, Round>,
    baseline: Baseline,
    /// A header whose roster could not be trusted yet; a late farewell, verdict or countersignature may justify it.
    held: Option<(PeerId, LiveHeader, Option<Proof>)>,
    attestations: Attestations,
    requirement: Option<Box<Requirement>>,
    queue: SendQueue,
    /// Envelopes of `log` whose rounds have no confirmed record yet, by round and header.
    awaited: BTreeMap<(Round, Digest), Awaited>,
    current: Option<Current>,
    /// Unused with slots.
    series: Participation,
    /// Headers that every rostered server signed; all of `log`.
    headers: BTreeMap<Round, Known>,
    /// All of `log`.
    records: BTreeMap<Round, Kept>,
    records_due: Time,
    /// The last header, if this client takes no part under it.
    untrusted: Option<Untrusted>,
    /// See [`Input::ParticipantFloor`].
    participant_floor: u32,
    /// The participant floor of the last header under which this client sealed.
    round_floor: Option<u32>,
    /// See [`Pins::suspended`].
    suspended: bool,
    stopped: bool,
}

/// A header under which a client takes no part.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Untrusted {
    header: Digest,
    /// Why.
    pub reason: Refused,
    /// The roster that the header names, whoever made it.
    pub roster: Vec<PeerId>,
}

/// An envelope whose outcome is not known: cover, or with a message in it. What a client asks for depends on its
/// envelopes and never on what is in them; otherwise the aggregator could tell who writes.
#[derive(Clone)]
struct Awaited {
    /// Of the header.
    roster: Vec<PeerId>,
    /// Of the client, in the header's client set.
    index: u32,
    /// The slot that was drawn for it.
    slot: u32,
    /// The message in it, by its number in `queue`. Forgotten with the outcome.
    written: Option<u64>,
    /// In a coded instance, where the series holds the message instead.
    part: Option<Part>,
    /// If the round was abandoned: the servers may disclaim that until then.
    disclaimed_until: Option<Time>,
}

/// The round that this client takes part in.
#[derive(Clone)]
struct Current {
    header: Arc<Header>,
    digest: Digest,
    place: u32,
    /// Where the envelope goes: to the header's aggregator, or to a relay.
    recipient: PeerId,
    envelope: Option<Arc<[u8]>>,
    /// A record or a later header exists, or nobody will ever open the round: the envelope is not sent any more.
    over: bool,
}

/// A live header as records and outcomes need it.
#[derive(Clone)]
struct Known {
    digest: Digest,
    roster: Vec<PeerId>,
    clients: u32,
    previous: (Round, Digest),
    /// How often its record was asked for.
    asked: u32,
}

/// A record.
#[derive(Clone)]
struct Kept {
    digest: Digest,
    previous: Digest,
    /// The whole, until it is confirmed.
    unconfirmed: Option<SignedRecord>,
}

impl<C: Checks> Client<C> {
    /// A client at its start.
    ///
    /// # Panics
    /// If the configuration contradicts itself.
    pub fn new(config: Config, checks: C) -> Self {
        assert!(!config.resend.is_zero(), "what is repeated without a pause keeps everybody from working");
        assert!(config.rekey_after <= config.key_age_max, "a round key is replaced before it has to be");
        let blank = Payload::blank(&config.params);
        Self {
            config,
            checks,
            now: Time::default(),
            bundle: OwnBundle::default(),
            rekey_at: Time::NEVER,
            key_ends_at: Time::NEVER,
            blank,
            aggregators: BTreeSet::new(),
            named: None,
            elsewhere_due: Time::default(),
            standbys: Standbys::default(),
            relays: Relays::default(),
            enrolled: false,
            barred: false,
            bundle_due: Time::default(),
            log: None,
            sealed: BTreeMap::new(),
            baseline: Baseline::default(),
            held: None,
            attestations: Attestations::default(),
            requirement: None,
            queue: SendQueue::default(),
            awaited: BTreeMap::new(),
            current: None,
            series: Participation::default(),
            headers: BTreeMap::new(),
            records: BTreeMap::new(),
            records_due: Time::NEVER,
            untrusted: None,
            participant_floor: 0,
            round_floor: None,
            suspended: false,
            stopped: false,
        }
    }

    /// Replaces [`Config::pins`], after the operators' statements have changed.
    pub fn set_pins(&mut self, pins: Pins) {
        (self.config.pins, self.suspended) = (pins.servers, pins.suspended);
    }

    /// Applies one input. The only other function that changes a client.
    ///
    /// # Panics
    /// If effects of an earlier call were not drained, or an invariant of the core is broken.
    pub fn handle(&mut self, now: Time, input: Input, out: &mut Outbox) {
        assert!(out.is_empty(), "the driver drains all effects before the next input");
        self.now = self.now.max(now);
        if self.stopped {
            return;
        }
        match input {
            Input::Common(machine::Input::Tick) => {}
            Input::Common(machine::Input::Received { from, bytes }) => {
                if let Err((kind, reason)) = self.received(from, &bytes, out) {
                    out.refuse(kind, reason, from);
                }
            }
            Input::Common(machine::Input::Exchanged { from, exchange }) => {
                if let Err((kind, reason)) = self.exchanged(from, &exchange, out) {
                    out.refuse(kind, reason, from);
                }
            }
            Input::Common(machine::Input::Linked { peer, role }) => self.linked(peer, role, out),
            Input::Common(machine::Input::Unlinked { peer }) => {
                self.aggregators.remove(&peer);
                self.standbys.introduced.remove(&peer);
                self.relays.delegations.remove(&peer);
            }
            Input::Common(machine::Input::Done(done)) => self.done(done, out),
            Input::Publish { request, mut payload } => {
                self.publish(request, &payload, out);
                payload.zeroize();
                // Nothing else happens now: a key that is drawn or a timer that is set would show later that there was a message.
                return self.check();
            }
            Input::Expire { request } => {
                self.expire(request, out);
                // As for a new message, nothing else may happen now.
                return self.check();
            }
            Input::ParticipantFloor(floor) => self.participant_floor = floor,
            Input::Relays(relays) => self.relays.listed = relays,
            Input::RequireCountersignatures => self.require_countersignatures(),
            Input::ServerJudged { server, admitted } => {
                self.attestations.verified(server, admitted);
                // The header's sender did not cause this input, so no refusal is reported against it.
                self.retry_held(out).unwrap_or_default();
            }
            Input::Common(machine::Input::Stop) => {
                self.stopped = true;
                out.push(Effect::Stopped);
                return;
            }
        }
        self.advance(out);
        self.check();
        self.deadline().check(self.now);
    }

    /// The servers whose evidence is to be judged, if this client asks for it: those of the newest header that it was shown,
    /// and of the last one under which it sealed.
    pub fn to_be_judged(&self) -> impl Iterator<Item = &RosterServer> {
        self.attestations.servers()
    }

    /// Those [to be judged](Client::to_be_judged) of whom this client has no verdict.
    #[must_use]
    pub fn unjudged(&self) -> Vec<PadParty> {
        self.attestations.unverified()
    }

    /// The headers that name those [to be judged](Client::to_be_judged): as long as they are the same, so are the servers.
    #[must_use]
    pub const fn rosters(&self) -> [Digest; 2] {
        self.attestations.headers()
    }

    /// When to call `handle` with `Tick` if nothing else happens first, and what for.
    #[must_use]
    pub fn deadline(&self) -> Deadline {
        let (now, mut deadline) = (self.now, Deadline::NONE);
        if self.stopped {
            return deadline;
        }
        let own_bundle = || self.bundle.awaited();
        if self.introduces_itself() {
            deadline = deadline.or_from(now, self.bundle_due, "a place in the client registry", own_bundle);
        }
        deadline = deadline.or(self.introductions_due(), "a header");
        if self.wanted_records().is_some() {
            deadline = deadline.or(self.records_due, "a record");
        }
        if let Some(requirement) = &self.requirement {
            deadline = deadline.or(requirement.due(), "countersignatures");
        }
        for until in self.awaited.values().filter_map(|awaited| awaited.disclaimed_until) {
            deadline = deadline.or(until, "the disclaimers of an abandoned round");
        }
        deadline = deadline.or(self.series.leaves_at(), "a repeat");
        if self.between_rounds() {
            deadline = deadline.or(self.rekey_at, "a fresh round key");
        }
        deadline.or_from(now, self.key_ends_at, "the end of the round key", own_bundle)
    }

    /// Whether [`Input::Publish`] would take this message.
    ///
    /// # Errors
    /// Why it would not.
    pub fn accepts(&self, payload: &[u8]) -> Result<(), PublishError> {
        let payload_bytes = self.config.params.payload_bytes();
        if self.stopped {
            Err(PublishError::Stopping)
        } else if payload.len() > payload_bytes {
            Err(PublishError::TooLong { bytes: payload.len(), payload_bytes })
        } else if self.backlog().0 >= self.config.queue_max {
            Err(PublishError::QueueFull { queue_max: self.config.queue_max })
        } else {
            Ok(())
        }
    }

    /// This process's bundle, once made.
    #[must_use]
    pub fn bundle(&self) -> Option<&Bundle> {
        self.bundle.get()
    }

    /// Whether the present bundle stood in the client set of the last header.
    #[must_use]
    pub fn is_enrolled(&self) -> bool {
        self.enrolled
    }

    /// The aggregator that the newest trusted header names, if this client is not linked with it: without that one, it
    /// takes part in nothing.
    #[must_use]
    pub fn wanted_aggregator(&self) -> Option<PeerId> {
        self.named.filter(|named| !self.aggregators.contains(named))
    }

    /// The aggregator that the newest trusted header names.
    #[must_use]
    pub fn named_aggregator(&self) -> Option<PeerId> {
        self.named
    }

    /// The aggregator named by a signed header that this client has put aside until it knows more about the servers.
    #[must_use]
    pub fn pending_aggregator(&self) -> Option<PeerId> {
        self.held.as_ref().map(|(_, live, _)| live.header.aggregator)
    }

    /// Whether the aggregator has said that servers refuse this client, since it was last in a client set.
    #[must_use]
    pub fn is_barred(&self) -> bool {
        self.barred
    }

    /// Why this client takes no part under the last header that it was shown; `None` if it does.
    #[must_use]
    pub fn untrusted(&self) -> Option<&Untrusted> {
        self.untrusted.as_ref()
    }

    /// Servers that this client insists on and that are not in a roster: its pins; without pins, those of the largest
    /// roster that it has accepted and that have not said farewell.
    #[must_use]
    pub fn missed_in(&self, roster: &[PeerId]) -> Vec<PeerId> {
        let missed = |server: &&PeerId| !roster.contains(server);
        if self.config.pins.is_empty() {
            self.baseline.servers(self.log.unwrap_or_default()).filter(missed).copied().collect()
        } else {
            self.config.pins.iter().filter(missed).copied().collect()
        }
    }

    /// How many messages wait for their round, and how many wait for their outcome.
    #[must_use]
    pub fn backlog(&self) -> (usize, usize) {
        (self.queue.count(Phase::Queued), self.queue.count(Phase::Sealed))
    }

    /// The fewest participants that the last round of this client could finish with.
    #[must_use]
    pub const fn round_floor(&self) -> Option<u32> {
        self.round_floor
    }

    /// The roster of the newest header that this client has accepted.
    #[must_use]
    pub fn last_roster(&self) -> &[PeerId] {
        self.headers.last_key_value().map_or(&[], |(_, known)| &known.roster)
    }

    /// The fewest servers that a roster must have at present.
    #[must_use]
    pub fn roster_floor(&self) -> usize {
        self.floor_in(self.log.unwrap_or_default())
    }

    fn linked(&mut self, peer: PeerId, role: Role, out: &mut Outbox) {
        match role {
            Role::Aggregator => {}
            Role::Server | Role::Client => return,
        }
        self.aggregators.insert(peer);
        self.ask_relay(peer, out);
        if let Some(requirement) = &mut self.requirement {
            requirement.linked(self.now);
        }
        match self.bundle.get().cloned() {
            Some(bundle) if self.enrolled => {
                if self.addressees().contains(&peer) {
                    out.send(peer, &Message::Bundle(bundle));
                }
            }
            Some(_) | None => self.bundle_due = self.now,
        }
        if let Some(current) = &self.current
            && current.header.aggregator == peer
            && let (Some(envelope), false) = (&current.envelope, current.over)
        {
            out.push(Effect::Send { to: peer, bytes: Arc::clone(envelope) });
        }
        if let Some(from) = self.awaited_rounds().next() {
            out.send(peer, &Message::RecordsWanted { from });
        }
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "every other kind of message is refused")]
    fn received(&mut self, from: PeerId, bytes: &[u8], out: &mut Outbox) -> Handled {
        if self.relays.listed.contains(&from)
            && let Some(message) = RelayMessage::decode(bytes)
        {
            return self.relay_sent(from, message);
        }
        let message = wire::decode(bytes).map_err(|_| ("message", Refused::Malformed))?;
        let known = self.aggregators.contains(&from);
        match message {
            Message::LiveFor { live, place } if known => self.live(from, *live, place, out),
            Message::BundleRefused { reason, last } if known => self.bundle_refused(reason, last, out),
            Message::Record { record, signatures } if known => self.record(record, &signatures, out),
            Message::RecordSigned { signatures } if known => self.record_signed(&signatures, out),
            Message::Retired { announcements } if known => self.farewell(&announcements, out),
            Message::Disclaimed { disclaimers } if known => self.disclaimed(&disclaimers, out),
            _ => Err(("message", Refused::WrongRole)),
        }
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "other results need no action in this role")]
    fn done(&mut self, done: Done, out: &mut Outbox) {
        match done {
            Done::BundleMade(bundle) => {
                // A key that is announced under another epoch is as old as it was.
                let same = self.bundle.get().is_some_and(|before| before.round_key == bundle.round_key);
                if self.bundle.made(bundle) {
                    if !same || self.key_ends_at == Time::NEVER {
                        self.rekey_at = self.now.after(self.config.rekey_after);
                        self.key_ends_at = self.now.after(self.config.key_age_max);
                    }
                    self.enrolled = false;
                    self.standbys.introduced.clear();
                    self.bundle_due = self.now;
                }
            }
            Done::Sealed { envelope, slot } => self.envelope_sealed(*envelope, slot, None, out),
            Done::SealedCoded { envelope, entry } => self.envelope_sealed(*envelope, 0, Some(entry), out),
            Done::Withheld { header, .. } => {
                // Nothing was made, so the message is still unread. A key of its own makes the next header fit.
                let is_current = self.current.as_ref().is_some_and(|current| current.digest == header);
                if is_current {
                    self.withdraw();
                    if let Some(bundle) = self.bundle.settled() {
                        self.bundle.request(bundle.epoch.next(), true, out);
                    }
                }
            }
            _ => {}
        }
    }

    /// The aggregator does not take this bundle. If it knows a later one that is really this node's, the next epoch is
    /// free.
    fn bundle_refused(&mut self, reason: Refused, last: Option<Bundle>, out: &mut Outbox) -> Handled {
        if reason == Refused::Barred {
            // It is said again with every attempt to register.
            return if core::mem::replace(&mut self.barred, true) { Ok(()) } else { Err(("bundle", reason)) };
        }
        if reason != Refused::StaleEpoch {
            return Err(("bundle", reason));
        }
        self.bundle.supersede(last, &self.checks, out)
    }

    /// Another log: what was under way in the last one is lost from sight.
    fn start_log(&mut self, log: LogId, out: &mut Outbox) {
        self.withdraw();
        self.log = Some(log);
        self.leave_series();
        self.lose(|_, _| true, out);
        self.settle_series(out);
        self.headers.clear();
        self.records.clear();
    }

    /// Takes note of a trusted header of the log: earlier rounds are over, and it says which of them has a record.
    fn learn_header(&mut self, header: &Header, digest: Digest, out: &mut Outbox) {
        if self.current.as_ref().is_some_and(|current| current.digest != digest) {
            self.withdraw();
        }
        if header.repeat.is_none() && !self.headers.contains_key(&header.round) {
            self.leave_series();
        }
        let previous = (header.previous.round, header.previous.record);
        if self.headers.len() == ROUNDS_KEPT && !self.headers.contains_key(&header.round) {
            self.headers.pop_first();
        }
        self.headers.entry(header.round).or_insert_with(|| Known {
            digest,
            roster: header.roster().collect(),
            clients: header.clients.count,
            previous,
            asked: 0,
        });
        self.skip_rounds(previous.0, header.round);
        // The outcome of envelopes whose records are long gone will not be known.
        let waited = Round(header.round.0.saturating_sub(ROUNDS_WAITED));
        self.lose(|round, awaited| round < waited && awaited.disclaimed_until.is_none(), out);
    }

    /// The current round is over for this client.
    fn withdraw(&mut self) {
        self.current = None;
        self.queue.cancel_sealing();
    }

    /// Servers say that they leave for good: the roster may lack them.
    fn farewell(&mut self, announcements: &[Announcement], out: &mut Outbox) -> Handled {
        for notice in announcements {
            self.baseline.retire(notice, self.log, &self.checks).map_err(|reason| ("retired", reason))?;
        }
        self.retry_held(out)
    }

    /// Validates the held header again, after something that it lacked has arrived.
    fn retry_held(&mut self, out: &mut Outbox) -> Handled {
        self.held.take().map_or(Ok(()), |(from, live, place)| self.live(from, live, place, out))
    }

    /// Whom this client introduces itself to: the named aggregator and its relays; all, as long as none is named or that one is out of
    /// reach, since another may have taken its place.
    fn addressees(&self) -> BTreeSet<PeerId> {
        match self.named.filter(|named| self.aggregators.contains(named)) {
            Some(named) => {
                self.aggregators.intersection(&self.relays.listed).copied().chain([named]).collect()
            }
            None => self.aggregators.clone(),
        }
    }

    /// A header of another log names this aggregator, and does not list this client: perhaps the committee has begun anew
    /// with an aggregator that does not know it yet. An old header that somebody repeats costs a bundle, which is no secret.
    fn introduce_elsewhere(&mut self, aggregator: PeerId, out: &mut Outbox) {
        if self.named.is_some_and(|named| named != aggregator)
            && self.aggregators.contains(&aggregator)
            && self.elsewhere_due <= self.now
            && let Some(bundle) = self.bundle.settled().cloned()
        {
            self.elsewhere_due = self.now.after(self.config.resend);
            out.send(aggregator, &Message::Bundle(bundle));
        }
    }

    fn introduces_itself(&self) -> bool {
        self.bundle.get().is_some() && !self.enrolled && !self.aggregators.is_empty()
    }

    /// Whether no envelope of this client is under way, so that its round key may change.
    fn between_rounds(&self) -> bool {
        self.bundle.awaited().is_none()
            && !self.series.is_open()
            && self.current.as_ref().is_none_or(|current| current.over)
    }

    /// Does what is due.
    fn advance(&mut self, out: &mut Outbox) {
        // The servers have had their time to disclaim.
        let now = self.now;
        self.lose(|_, awaited| awaited.disclaimed_until.is_some_and(|until| until <= now), out);
        self.bundle.start(self.config.epoch, out);
        if self.key_ends_at <= now {
            self.leave_series();
        }
        self.settle_series(out);
        self.renew_key(out);
        if self.introduces_itself()
            && self.bundle_due <= self.now
            && let Some(bundle) = self.bundle.settled().cloned()
        {
            self.bundle_due = self.now.after(self.config.resend);
            out.send_all(&self.addressees(), &Message::Bundle(bundle));
        }
        self.introduce_to_standbys(out);
        self.request_records(out);
        self.request_countersignatures(out);
    }

    /// Replaces the round key between rounds when it is due, and at any moment when it reaches its maximum age.
    fn renew_key(&mut self, out: &mut Outbox) {
        let overdue = self.key_ends_at <= self.now && self.bundle.awaited().is_none();
        if (overdue || (self.between_rounds() && self.rekey_at <= self.now))
            && let Some(bundle) = self.bundle.get()
            && let Some(epoch) = bundle.epoch.0.checked_add(1).map(Epoch)
        {
            (self.rekey_at, self.key_ends_at) = (Time::NEVER, Time::NEVER);
            if overdue && let Some(current) = &mut self.current {
                current.over = true;
            }
            self.bundle.request(epoch, true, out);
        }
    }

    /// Asks for the first missing record, with exponential backoff.
    fn request_records(&mut self, out: &mut Outbox) {
        let wanted = self.wanted_records();
        if wanted.is_none() {
            self.records_due = Time::NEVER;
        } else if self.records_due == Time::NEVER {
            self.records_due = self.now.after(self.config.resend);
        }
        if let Some(from) = wanted.filter(|_| self.records_due <= self.now) {
            let mut pause = self.config.resend;
            if let Some(known) = self.headers.get_mut(&from) {
                pause = pause.saturating_mul(1 << known.asked.min(RECORD_PAUSE_DOUBLED));
                known.asked = known.asked.saturating_add(1);
            }
            self.records_due = self.now.after(pause);
            out.send_all(&self.aggregators, &Message::RecordsWanted { from });
        }
    }

    /// What holds between any two inputs.
    fn check(&self) {
        assert!(self.headers.len() <= ROUNDS_KEPT, "old headers are forgotten");
        assert!(self.records.len() <= ROUNDS_KEPT, "old records are forgotten");
        self.baseline.check();
        assert!(self.sealed.len() <= LOGS_MAX, "logs are counted");
        self.attestations.check();
        assert!(self.named.is_none() || self.log.is_some(), "a header of the log names the aggregator");
        self.bundle.check();
        let settled = self.bundle.settled().is_some();
        assert!(!settled || self.key_ends_at < Time::NEVER, "every round key has an end");
        assert!(!self.enrolled || self.bundle.get().is_some(), "only a bundle can be enrolled");
        assert!(self.log.is_some() || self.awaited.is_empty(), "envelopes are under way in a log");
        assert!(self.awaited.len() <= ROUNDS_KEPT, "old envelopes are forgotten");
        assert_eq!(self.backlog().1, self.written().count(), "a sealed message is in one envelope");
        if let (Some(current), Some(log)) = (&self.current, self.log) {
            assert!(current.header.log == log, "the current round is one of the log");
            let newest = self.headers.last_key_value().map(|(round, _)| *round);
            assert_eq!(
                newest,
                Some(current.header.round),
                "the current round is the newest that was trusted"
            );
            assert!(
                self.sealed.get(&log).is_some_and(|sealed| *sealed >= current.header.round),
                "a round is counted as sealed before its envelope is made"
            );
        }
        let open = self.current.iter().filter(|current| current.envelope.is_none()).count();
        assert!(self.queue.count(Phase::Sealing) <= open, "a message is sealed for the current round");
        self.queue.check();
    }
}

impl<C> fmt::Debug for Client<C> {
    /// Without messages and slots.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client")
            .field("me", &self.config.me)
            .field("log", &self.log)
            .field("enrolled", &self.enrolled)
            .field("requests", &self.queue.len())
            .finish_non_exhaustive()
    }
}

/// Why a message was not taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PublishError {
    /// It is longer than the round parameters allow.
    TooLong {
        /// Bytes of the message.
        bytes: usize,
        /// Bytes of a payload.
        payload_bytes: usize,
    },
    /// As many messages wait as may.
    QueueFull {
        /// How many may.
        queue_max: usize,
    },
    /// The client is stopping.
    Stopping,
}

impl PublishError {
    /// The reason in the machine's terms.
    #[must_use]
    pub const fn reason(&self) -> Refused {
        match self {
            Self::TooLong { .. } => Refused::WrongLength,
            Self::QueueFull { .. } => Refused::TooMany,
            Self::Stopping => Refused::Stopping,
        }
    }
}

impl fmt::Display for PublishError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TooLong { bytes, payload_bytes } => {
                write!(f, "accept message: {bytes} bytes exceed the limit of {payload_bytes}")
            }
            Self::QueueFull { queue_max } => {
                write!(f, "accept message: the queue is full ({queue_max} messages)")
            }
            Self::Stopping => f.write_str("accept message: the client is stopping"),
        }
    }
}

impl core::error::Error for PublishError {}

#[cfg(test)]
mod tests;
