//! The client: seals one envelope in every live round that it trusts, with a message or cover traffic, and reports each
//! message's outcome to the publisher.
//!
//! A header is trusted only if it passes the *header policy*:
//!
//! - Every server of the roster has signed it.
//! - The roster meets the client's floor, contains every pin and, if required, passes attestation.
//! - The client set contains the client's current or next round key.
//! - The round is above every round that the client has sealed in this log.
//! - A first round has come in time, and covers no time that an earlier one has covered.
//!
//! The envelope goes only to the aggregator that the header names, or to a relay of that aggregator, and is sealed only
//! while that recipient is linked.
//!
//! A message goes only into the round that covers its moment, and is never sealed twice. It is handed back as unread
//! only if it was not sealed, or if the whole roster has signed proof of that: a record without this client, or the
//! disclaimers of an abandoned header.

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
use self::inclusion::{Inclusions, Sealing};
use self::keys::Keys;
use self::relays::Relays;
pub use self::send_queue::Overdue;
use self::send_queue::{Phase, SendQueue};
pub use self::series::SERIES_PATIENCE;
use self::series::{Part, Participation};
use self::standbys::Standbys;
use self::streak::Streak;
pub use self::timeline::{Delay, Timeline, Window};
use crate::checks::Checks;
use crate::committee::FAREWELLS_KEPT;
use crate::crypto::pad::PadParty;
use crate::layout::params::RoundParams;
use crate::layout::slot::Payload;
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
mod inclusion;
mod invariants;
mod keys;
mod records;
mod relays;
mod requests;
mod send_queue;
mod senders;
mod series;
mod standbys;
mod streak;
mod timeline;

/// A client's configuration.
#[derive(Clone, Debug)]
pub struct Config {
    /// This client's identity.
    pub me: PeerId,
    /// The id of the instance to join.
    pub instance: UniqueId,
    /// The epoch of the first bundle: one above the last one known to be used. An aggregator corrects a stale epoch.
    pub epoch: Epoch,
    /// Servers that must be in every roster (`ZIPNET_SERVERS`).
    pub pins: Vec<PeerId>,
    /// The minimum roster size (`ZIPNET_MIN_SERVERS`). `None` means the number of pins or, without pins, the size of
    /// the largest roster that this process has accepted, less the servers that have signed a farewell.
    pub min_servers: Option<u32>,
    /// Whether servers need attestation. If so, [`Input::ServerJudged`] must admit every server of a roster.
    pub gates_servers: bool,
    /// Messages get moments only in the ticks whose number is a multiple of this (`ZIPNET_CADENCE`).
    /// Zero counts as one.
    pub cadence: u32,
    /// The shape of the vector; headers with another one are refused.
    pub params: RoundParams,
    /// The maximum number of queued messages.
    pub queue_max: usize,
    /// The resend interval: the delay before an unanswered message is sent again.
    pub resend: Duration,
    /// The age of a round key at which the next one is prepared. The first key has between half and all of it.
    pub rekey_after: Duration,
    /// The age at which a round key is wiped even during a round, so that an aggregator cannot keep it alive by never
    /// registering the next one.
    pub key_age_max: Duration,
}

/// An input to a [`Client`]. Inputs contain the published messages, so production must not record them.
#[derive(Clone)]
#[expect(clippy::large_enum_variant, reason = "an input lives for one call")]
pub enum Input {
    /// An input that all roles share. A stop reports the messages that are in no envelope as `Outcome::Dropped`, in
    /// round 0. The outcomes of the others are not reported.
    Common(machine::Input),
    /// Queues a message. Check [`Client::accepts`] first: an unacceptable message is reported as refused and discarded.
    Publish {
        /// The publisher's id for the message, which is reported with its outcome.
        request: RequestId,
        /// The message, of at most [`RoundParams::payload_bytes`]. A slot pads it with zeros.
        payload: Vec<u8>,
    },
    /// Gives the message that was just published a deadline, from which it is [overdue](Client::overdue).
    Limit {
        /// The id under which the message was published.
        request: RequestId,
        /// When it becomes overdue.
        deadline: Time,
    },
    /// The machine was suspended since the last input. Every queued message is then overdue, because the client
    /// cannot be sure how much time has passed.
    Resumed,
    /// A message is withdrawn or [overdue](Client::overdue). It is reported at once, and never sealed again: as
    /// `Outcome::Dropped` if it is in no envelope, otherwise as `Outcome::Unknown`. Round 0 stands for no round.
    Expire {
        /// The id under which the message was published.
        request: RequestId,
    },
    /// Messages go only into rounds whose header requires at least this many participants (`ZIPNET_MIN_PARTICIPANTS`).
    /// Other rounds get cover traffic.
    ParticipantFloor(u32),
    /// The round period in the descriptor. Without this, the client believes the headers.
    RoundPeriod(Duration),
    /// Delays each later message by a random number of ticks.
    SendDelay {
        /// The mean of that number (`ZIPNET_SEND_DELAY`).
        rounds: u32,
        /// Secret random bytes.
        seed: [u8; 32],
    },
    /// Accepts headers, disclaimers and records only with the [countersignatures](crate::signatures::countersign) of
    /// their whole roster (`ZIPNET_REQUIRE_COUNTERSIGNATURES`). Implies [`Config::gates_servers`]. Must precede the
    /// first link.
    RequireCountersignatures,
    /// Sets the relays that this client may use (`ZIPNET_RELAYS`). Must precede the first link.
    Relays(BTreeSet<PeerId>),
    /// The attestation evidence of a server in [`Client::to_be_judged`] was verified.
    ServerJudged {
        /// The server, and the round key that the evidence covers.
        server: PadParty,
        /// Whether the evidence is acceptable. A later result replaces an earlier one.
        admitted: bool,
    },
    /// This much time has passed without the client's clock counting it. Only the moments and deadlines of messages come
    /// closer.
    UncountedTime(Duration),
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
            Self::Limit { request, deadline } => write!(f, "Limit({request:?}, {deadline:?})"),
            Self::Resumed => f.write_str("Resumed"),
            Self::UncountedTime(time) => write!(f, "UncountedTime({time:?})"),
            Self::Expire { request } => write!(f, "Expire({request:?})"),
            Self::ParticipantFloor(floor) => write!(f, "ParticipantFloor({floor})"),
            Self::RoundPeriod(period) => write!(f, "RoundPeriod({period:?})"),
            Self::SendDelay { rounds, .. } => write!(f, "SendDelay({rounds})"),
            Self::RequireCountersignatures => f.write_str("RequireCountersignatures"),
            Self::Relays(relays) => write!(f, "Relays({relays:?})"),
            Self::ServerJudged { server, admitted } => {
                write!(f, "ServerJudged({:?}, {admitted})", server.peer)
            }
        }
    }
}

/// After this many further rounds without a confirmed record, a message's outcome is `Outcome::Unknown`. It exceeds the
/// number of records that servers keep.
pub const ROUNDS_WAITED: u64 = 16;

/// How many resend intervals a client waits for all disclaimers after learning that a round was abandoned. The
/// message's outcome is then `Outcome::Unknown`.
pub const DISCLAIM_PATIENCE: u32 = 5;

/// How many live headers, records and awaited envelopes are kept.
const ROUNDS_KEPT: usize = 32;

/// The maximum number of logs in which this process seals. Normal operation never reaches it.
const LOGS_MAX: usize = 64;

/// The most servers whose farewell is remembered.
const FAREWELLS_MAX: usize = 64;

/// How many times a record is requested if no envelope of this client depends on it.
const RECORD_PATIENCE: u32 = 3;

/// How many times the pause between requests for a record doubles. Backoff matters because all clients request a late
/// record.
const RECORD_PAUSE_DOUBLED: u32 = 3;

const _: () = assert!(FAREWELLS_MAX >= FAREWELLS_KEPT, "there is room for all that the committee keeps");

/// The sans-IO state machine of a client.
pub struct Client<C> {
    config: Config,
    checks: C,
    /// The latest time that this machine was given.
    now: Time,
    keys: Keys,
    /// The payload of cover traffic.
    blank: Payload,
    /// The linked peers that claim to be aggregators, including relays.
    aggregators: BTreeSet<PeerId>,
    /// The aggregator that the newest trusted header of the log names.
    named: Option<PeerId>,
    /// When the bundle may next be sent to an aggregator that a header of another log names.
    elsewhere_due: Time,
    standbys: Standbys,
    relays: Relays,
    /// The aggregator has said that servers refuse this client.
    barred: bool,
    bundle_due: Time,
    /// The log of the last header with this client in it.
    log: Option<LogId>,
    /// The highest round sealed, by log. Never forgotten.
    sealed: BTreeMap<LogId, Round>,
    baseline: Baseline,
    /// A header that is not trusted yet. A late farewell, attestation result or countersignature may make it
    /// acceptable.
    held: Option<(PeerId, LiveHeader, Option<Proof>)>,
    /// The header that was held last, and until when it has precedence; see [`Client::yields_to_held`].
    held_until: (Digest, Time),
    attestations: Attestations,
    requirement: Option<Box<Requirement>>,
    queue: SendQueue,
    delay: Delay,
    /// `None` after an absence.
    streak: Option<Streak>,
    inclusions: Inclusions,
    /// See [`Client::left_out`].
    left_out: u32,
    /// Envelopes of `log` whose rounds have no confirmed record yet, by round and header.
    awaited: BTreeMap<(Round, Digest), Awaited>,
    current: Option<Current>,
    /// Unused with slots.
    series: Participation,
    /// The trusted headers of `log`.
    headers: BTreeMap<Round, Known>,
    /// The newest records of `log`.
    records: BTreeMap<Round, Kept>,
    records_due: Time,
    /// The last header, if this client declined it.
    untrusted: Option<Untrusted>,
    /// See [`Input::ParticipantFloor`].
    participant_floor: u32,
    /// The participant floor of the last header under which this client sealed.
    round_floor: Option<u32>,
    /// See [`Pins::suspended`].
    suspended: bool,
    stopped: bool,
}

/// A header that a client has declined.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Untrusted {
    header: Digest,
    log: LogId,
    /// Why it was declined.
    pub reason: Refused,
    /// The roster that the header names, which may be forged.
    pub roster: Vec<PeerId>,
}

/// An envelope whose outcome is pending. Cover traffic is tracked like a message, because requests that depended on an
/// envelope's content would show the aggregator which clients write.
#[derive(Clone)]
struct Awaited {
    sealing: Sealing,
    /// The header's roster.
    roster: Vec<PeerId>,
    /// The client's place in the header's client set.
    index: u32,
    /// The slot that was drawn for it.
    slot: u32,
    /// The message in it, by its number in `queue`. Forgotten with the outcome.
    written: Option<u64>,
    /// Its part in a series, in a coded instance. The series then tracks the message instead of `written`.
    part: Option<Part>,
    /// If the round was abandoned, the deadline for its disclaimers.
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
    /// The envelope is not sent again, because the round is finalized or disclaimed, or this client has left it.
    over: bool,
}

/// The parts of a live header that are needed to validate its record.
#[derive(Clone)]
struct Known {
    digest: Digest,
    roster: Vec<PeerId>,
    clients: u32,
    previous: (Round, Digest),
    /// How many times its record was requested.
    asked: u32,
}

/// A received record.
#[derive(Clone)]
struct Kept {
    digest: Digest,
    previous: Digest,
    /// The full record, kept only until it is confirmed.
    unconfirmed: Option<SignedRecord>,
}

impl<C: Checks> Client<C> {
    /// Creates a client. It requests its first bundle when it handles an input.
    ///
    /// # Panics
    /// If the configuration contradicts itself.
    pub fn new(config: Config, checks: C) -> Self {
        assert!(!config.resend.is_zero(), "the resend interval is zero");
        assert!(
            config.rekey_after <= config.key_age_max,
            "the key renewal age {:?} exceeds the maximum key age {:?}",
            config.rekey_after,
            config.key_age_max
        );
        let blank = Payload::blank(&config.params);
        let queue = SendQueue::new(config.cadence);
        Self {
            config,
            checks,
            now: Time::default(),
            keys: Keys::new(),
            blank,
            aggregators: BTreeSet::new(),
            named: None,
            elsewhere_due: Time::default(),
            standbys: Standbys::default(),
            relays: Relays::default(),
            barred: false,
            bundle_due: Time::default(),
            log: None,
            sealed: BTreeMap::new(),
            baseline: Baseline::default(),
            held: None,
            held_until: Default::default(),
            attestations: Attestations::default(),
            requirement: None,
            queue,
            delay: Delay::default(),
            streak: None,
            inclusions: Inclusions::default(),
            left_out: 0,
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

    /// Applies one input. Only this function and [`Client::set_pins`] change a client.
    ///
    /// # Panics
    /// If effects of an earlier call were not drained, or an invariant of the core is broken.
    pub fn handle(&mut self, now: Time, input: Input, out: &mut Outbox) {
        assert!(out.is_empty(), "the driver has not drained the outbox before the next input");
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
                self.streak.take_if(|streak| streak.recipient == peer);
            }
            Input::Common(machine::Input::Done(done)) => self.done(done, out),
            Input::Publish { request, mut payload } => {
                self.publish(request, &payload, out);
                payload.zeroize();
                // Skip `advance`: a key change or timer triggered by this input would reveal that there was a message.
                return self.check();
            }
            Input::Expire { request } => {
                self.expire(request, out);
                // Skip `advance`, for the same reason as above.
                return self.check();
            }
            Input::Limit { request, deadline } => {
                self.queue.limit(request, deadline);
                return self.check();
            }
            // These two have no effects, so that the driver can put them before any input.
            Input::UncountedTime(time) => {
                self.queue.add_uncounted(time);
                return self.check();
            }
            Input::Resumed => {
                self.queue.resumed();
                self.inclusions.resume(self.now);
                self.streak = None;
                return self.check();
            }
            Input::ParticipantFloor(floor) => self.participant_floor = floor,
            Input::RoundPeriod(period) => self.queue.timeline.describe(period),
            Input::SendDelay { rounds, mut seed } => {
                self.delay = Delay::new(rounds, seed);
                seed.zeroize();
            }
            Input::Relays(relays) => self.relays.listed = relays,
            Input::RequireCountersignatures => self.require_countersignatures(),
            Input::ServerJudged { server, admitted } => {
                self.attestations.verified(server, admitted);
                // The header's sender did not cause this input, so no refusal is reported against it.
                self.retry_held(out).unwrap_or_default();
            }
            Input::Common(machine::Input::Stop) => {
                self.stopped = true;
                self.queue.drop_unsent(out);
                out.push(Effect::Stopped);
                return;
            }
        }
        self.advance(out);
        self.check();
        self.deadline().check(self.now);
    }

    /// The servers whose attestation evidence the driver must verify, if this client requires it: those of the newest
    /// header that it was shown, and of the last one under which it sealed.
    pub fn to_be_judged(&self) -> impl Iterator<Item = &RosterServer> {
        self.attestations.servers()
    }

    /// The servers of [`Client::to_be_judged`] that have no attestation result yet.
    #[must_use]
    pub fn unjudged(&self) -> Vec<PadParty> {
        self.attestations.unverified()
    }

    /// The digests of the headers behind [`Client::to_be_judged`]. That set changes only when they do.
    #[must_use]
    pub const fn rosters(&self) -> [Digest; 2] {
        self.attestations.headers()
    }

    /// When to call `handle` with `Tick` if nothing else happens first, and what for.
    #[must_use]
    pub fn deadline(&self) -> Deadline {
        let mut deadline = Deadline::NONE;
        if self.stopped {
            return deadline;
        }
        if self.bundle_to_register().is_some() {
            deadline = deadline.or(self.bundle_due, "a place in the client registry");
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
        self.key_deadline(deadline.or(self.series.leaves_at(), "a repeat"))
    }

    /// When the next message becomes overdue by time alone. It is not part of [`Client::deadline`], because a tick can
    /// cause traffic.
    #[must_use]
    pub fn next_expiry(&self) -> Option<Time> {
        self.queue.next_expiry().filter(|_| !self.stopped)
    }

    /// A message for which the driver has to give [`Input::Expire`].
    #[must_use]
    pub fn overdue(&self, now: Time) -> Option<(RequestId, Overdue)> {
        self.queue.overdue(now).filter(|_| !self.stopped)
    }

    /// Checks whether [`Input::Publish`] would accept this message.
    ///
    /// # Errors
    /// If the client is stopping, the message does not fit, or the queue is full.
    pub fn accepts(&self, payload: &[u8]) -> Result<(), PublishError> {
        let payload_bytes = self.config.params.payload_bytes();
        if self.stopped {
            Err(PublishError::Stopping)
        } else if payload.len() > payload_bytes {
            Err(PublishError::TooLong { bytes: payload.len(), payload_bytes })
        } else if self.config.params.code().is_none() && payload.ends_with(&[0]) {
            Err(PublishError::EndsInZero)
        } else if self.backlog().0 >= self.config.queue_max {
            Err(PublishError::QueueFull { queue_max: self.config.queue_max })
        } else {
            Ok(())
        }
    }

    /// The bundle of the current round key, once made.
    #[must_use]
    pub fn bundle(&self) -> Option<&Bundle> {
        self.keys.current.get()
    }

    /// Whether the current round key was in the last header's client set.
    #[must_use]
    pub fn is_enrolled(&self) -> bool {
        self.keys.listed.is_some()
    }

    /// The aggregator that the newest trusted header names, if this client has no link with it.
    #[must_use]
    pub fn wanted_aggregator(&self) -> Option<PeerId> {
        self.named.filter(|named| !self.aggregators.contains(named))
    }

    /// Whether this peer is linked, and claims to be an aggregator or a relay.
    #[must_use]
    pub fn is_aggregator(&self, peer: &PeerId) -> bool {
        self.aggregators.contains(peer)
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

    /// The last header that this client was shown, if it declined it.
    #[must_use]
    pub fn untrusted(&self) -> Option<&Untrusted> {
        self.untrusted.as_ref()
    }

    /// The expected servers that `roster` lacks. A client expects its pins or, without pins, the servers of its largest
    /// accepted roster that have not signed a farewell.
    #[must_use]
    pub fn missed_in(&self, roster: &[PeerId]) -> Vec<PeerId> {
        let missed = |server: &&PeerId| !roster.contains(server);
        if self.config.pins.is_empty() {
            self.baseline.servers(self.offered_log()).filter(missed).copied().collect()
        } else {
            self.config.pins.iter().filter(missed).copied().collect()
        }
    }

    /// How many messages wait for their round, and how many wait for their outcome.
    #[must_use]
    pub fn backlog(&self) -> (usize, usize) {
        (self.queue.count(Phase::Queued), self.queue.count(Phase::Sealed))
    }

    /// The participant floor of the last header under which this client sealed.
    #[must_use]
    pub const fn round_floor(&self) -> Option<u32> {
        self.round_floor
    }

    /// The roster of the newest header that this client has accepted.
    #[must_use]
    pub fn last_roster(&self) -> &[PeerId] {
        self.headers.last_key_value().map_or(&[], |(_, known)| &known.roster)
    }

    /// The last round with a record, according to the newest header that this client has accepted.
    #[must_use]
    pub fn last_finalized(&self) -> Option<(LogId, Round)> {
        self.log.zip(self.headers.last_key_value().map(|(_, known)| known.previous.0))
    }

    /// Whether any confirmed record has had this process among its participants.
    #[must_use]
    pub const fn was_included(&self) -> bool {
        !self.inclusions.is_empty()
    }

    /// Whether a confirmed record lists this client, for a round that it has sealed recently and since any suspension.
    #[must_use]
    pub fn is_recently_included(&self, now: Time) -> bool {
        self.inclusions.has_recent(now, self.queue.timeline.period())
    }

    /// When it sealed for the newest round whose confirmed record lists it.
    #[must_use]
    pub fn included_at(&self) -> Option<Time> {
        self.inclusions.sealed_at()
    }

    /// How many confirmed records in a row lack this client, although it sealed an envelope for their rounds.
    #[must_use]
    pub const fn left_out(&self) -> u32 {
        self.left_out
    }

    /// The minimum roster size that this client currently accepts.
    #[must_use]
    pub fn roster_floor(&self) -> usize {
        self.floor_in(self.offered_log())
    }

    /// The log of the header that it declines, or else its own. A retirement notice counts in only one log.
    fn offered_log(&self) -> LogId {
        self.untrusted.as_ref().map(|untrusted| untrusted.log).or(self.log).unwrap_or_default()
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
        match self.keys.newest().cloned() {
            Some(bundle) if self.keys.unlisted().is_none() => {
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
            Message::BundleRefused { reason, last } if known => self.bundle_refused(from, reason, last, out),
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
            Done::BundleMade(bundle) => self.bundle_made(bundle),
            Done::KeyPrepared(bundle) => self.key_prepared(bundle),
            Done::Sealed { envelope, slot } => self.envelope_sealed(*envelope, slot, None, out),
            Done::SealedCoded { envelope, entry } => self.envelope_sealed(*envelope, 0, Some(entry), out),
            Done::Withheld { header, .. } => {
                // No envelope was made, so the message is still unread. A fresh key lets the client seal under a later
                // header.
                let is_current = self.current.as_ref().is_some_and(|current| current.digest == header);
                if is_current {
                    self.withdraw();
                    self.keys.replace(out);
                }
            }
            _ => {}
        }
    }

    /// Switches to another log. The outcomes of the envelopes pending in the previous one become unknown.
    fn start_log(&mut self, log: LogId, out: &mut Outbox) {
        self.withdraw();
        self.log = Some(log);
        self.leave_series();
        self.lose(|_, _| true, out);
        self.settle_series(out);
        self.headers.clear();
        self.records.clear();
    }

    /// Stores a trusted header. It ends all earlier rounds, and names the last of them that has a record.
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
        // Give up on envelopes whose records the servers have already discarded.
        let waited = Round(header.round.0.saturating_sub(ROUNDS_WAITED));
        self.lose(|round, awaited| round < waited && awaited.disclaimed_until.is_none(), out);
    }

    /// Leaves the current round, and gives up a message whose envelope was not made.
    fn withdraw(&mut self) {
        self.current = None;
        self.queue.cancel_sealing();
    }

    /// Stores servers' farewells, which let a roster omit them, and retries the held header.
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

    /// The recipients of this client's bundle: the named aggregator and the linked relays. If none is named or that one
    /// is unlinked, all aggregators get it, since another may have taken over.
    fn addressees(&self) -> BTreeSet<PeerId> {
        match self.named.filter(|named| self.aggregators.contains(named)) {
            Some(named) => {
                self.aggregators.intersection(&self.relays.listed).copied().chain([named]).collect()
            }
            None => self.aggregators.clone(),
        }
    }

    /// Sends the bundle to an aggregator that is named by a header of another log without this client. The committee
    /// may have started that log with an aggregator that lacks the bundle. A replayed header gains only the bundle,
    /// which is public.
    fn introduce_elsewhere(&mut self, aggregator: PeerId, out: &mut Outbox) {
        if self.named.is_some_and(|named| named != aggregator)
            && self.aggregators.contains(&aggregator)
            && self.elsewhere_due <= self.now
            && let Some(bundle) = self.keys.newest().cloned()
        {
            self.elsewhere_due = self.now.after(self.config.resend);
            out.send(aggregator, &Message::Bundle(bundle));
        }
    }

    /// The bundle that is repeated until a header lists it.
    fn bundle_to_register(&self) -> Option<&Bundle> {
        self.keys.unlisted().filter(|_| !self.aggregators.is_empty())
    }

    /// Runs the timers and retries that are due.
    fn advance(&mut self, out: &mut Outbox) {
        // Give up on abandoned rounds whose disclaimers are overdue.
        let now = self.now;
        self.lose(|_, awaited| awaited.disclaimed_until.is_some_and(|until| until <= now), out);
        self.keys.current.start(self.config.epoch, out);
        if self.keys.ends_at <= now {
            self.leave_series();
        }
        self.settle_series(out);
        self.renew_key(out);
        if self.bundle_due <= self.now
            && let Some(bundle) = self.bundle_to_register().cloned()
        {
            self.bundle_due = self.now.after(self.config.resend);
            out.send_all(&self.addressees(), &Message::Bundle(bundle));
        }
        self.introduce_to_standbys(out);
        self.request_records(out);
        self.request_countersignatures(out);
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

    /// Asserts the invariants that hold between inputs.
    fn check(&self) {
        assert!(
            self.headers.len() <= ROUNDS_KEPT,
            "{} headers are kept, above the limit of {ROUNDS_KEPT}",
            self.headers.len()
        );
        assert!(
            self.records.len() <= ROUNDS_KEPT,
            "{} records are kept, above the limit of {ROUNDS_KEPT}",
            self.records.len()
        );
        self.baseline.check();
        assert!(
            self.sealed.len() <= LOGS_MAX,
            "{} logs are tracked, above the limit of {LOGS_MAX}",
            self.sealed.len()
        );
        self.attestations.check();
        assert!(self.named.is_none() || self.log.is_some(), "the client has a named aggregator, but no log");
        self.keys.check();
        assert!(
            self.log.is_some() || self.awaited.is_empty(),
            "the client awaits the outcome of envelopes, but has no log"
        );
        assert!(
            self.awaited.len() <= ROUNDS_KEPT,
            "{} envelopes await an outcome, above the limit of {ROUNDS_KEPT}",
            self.awaited.len()
        );
        // `assert_eq!` would print both sides, which show whether the client has written.
        assert!(
            self.backlog().1 == self.written().count(),
            "the send queue disagrees with the envelopes that await an outcome"
        );
        if let (Some(current), Some(log)) = (&self.current, self.log) {
            assert!(
                current.header.log == log,
                "current round {} is from log {} instead of {log}",
                current.header.round,
                current.header.log
            );
            let newest = self.headers.last_key_value().map(|(round, _)| *round);
            assert_eq!(
                newest,
                Some(current.header.round),
                "the current round is not the newest with a trusted header"
            );
            assert!(
                self.sealed.get(&log).is_some_and(|sealed| *sealed >= current.header.round),
                "current round {} is not recorded as sealed",
                current.header.round
            );
        }
        let open = self.current.iter().filter(|current| current.envelope.is_none()).count();
        assert!(
            self.queue.count(Phase::Sealing) <= open,
            "the send queue is sealing, but no round awaits an envelope"
        );
        self.queue.check();
    }
}

impl<C> fmt::Debug for Client<C> {
    /// Omits messages and slots, which are secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client")
            .field("me", &self.config.me)
            .field("log", &self.log)
            .field("enrolled", &self.keys.listed.is_some())
            .field("requests", &self.queue.len())
            .finish_non_exhaustive()
    }
}

/// Why a client did not accept a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PublishError {
    /// It is longer than the round parameters allow.
    TooLong {
        /// The message's length in bytes.
        bytes: usize,
        /// The maximum length in bytes.
        payload_bytes: usize,
    },
    /// It ends in a zero byte, which readers could not tell from the padding of its slot.
    EndsInZero,
    /// The client has no descriptor, so any party can have supplied its servers. Its driver decides this.
    NoDescriptor,
    /// The send queue is full.
    QueueFull {
        /// The queue's capacity, [`Config::queue_max`].
        queue_max: usize,
    },
    /// The client is stopping.
    Stopping,
}

impl PublishError {
    /// The corresponding protocol-level reason.
    #[must_use]
    pub const fn reason(&self) -> Refused {
        match self {
            Self::TooLong { .. } | Self::EndsInZero => Refused::WrongLength,
            Self::NoDescriptor => Refused::PinMissing,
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
            Self::NoDescriptor => f.write_str(
                "accept message: a client cannot hide an author without the operators' descriptor; restart it with \
                 ZIPNET_DESCRIPTOR",
            ),
            Self::EndsInZero => f.write_str(
                "accept message: it ends in a zero byte, which the slot layout would lose; append a byte that is not zero",
            ),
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
