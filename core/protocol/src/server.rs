//! The committee server: applies the replicated log, signs headers and records, and contributes its partial to each
//! round. The leader also opens rounds.
//!
//! The state machine is level-triggered. After every input, `advance` derives the commands that the log still lacks
//! (`Want`) and proposes those that are due. Each is retried after [`Config::resend`] until the replicated state
//! reflects it, so a lost proposal only causes a delay.
//!
//! Anonymity does not depend on the log or the leader. It rests on the header policy in `round`, and on `promises`,
//! which keeps this server from contradicting its own signatures.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::time::Duration;

use self::agreements::Agreements;
use self::allow_list::AllowList;
pub use self::clock::Clock;
use self::countersigning::Countersigning;
use self::divergence::Divergence;
use self::failover::Failover;
use self::failure_detector::FailureDetector;
use self::held_registrations::HeldRegistrations;
use self::late_servers::LateServers;
pub use self::max_absent::MaxAbsent;
pub use self::pace::Pace;
use self::pending_clients::PendingClients;
pub use self::pending_clients::{ACTIVE_ROUNDS, Shortfall};
use self::presence::Presence;
use self::promises::Promises;
use self::rate_limiter::{RateLimiter, RequestKind};
use self::rekeying::Rekeying;
use crate::checks::{Check, Checks};
use crate::committee::parts::Parts;
use crate::committee::{self, Abandonment, Committee};
use crate::crypto::pad::PadParty;
use crate::crypto::random::Random;
use crate::machine::retry::Retry;
use crate::machine::{self, Deadline, Done, Effect, Job, Outbox};
use crate::signatures::signed::Verified;
use crate::types::bitmap::{Bitmap, index};
use crate::types::id::{Digest, Epoch, LogId, PeerId, Role, Round};
use crate::types::time::Time;
use crate::wire::message::{
    Aggregate, AnnouncedState, Announcement, Bundle, Command, Floors, Message, Turnout,
};
use crate::wire::registry::ClientRegistry;

mod agreements;
mod allow_list;
mod clock;
mod countersigning;
mod divergence;
mod failover;
mod failure_detector;
mod held_registrations;
mod history;
mod invariants;
mod late_servers;
mod max_absent;
mod membership;
mod pace;
mod pending_clients;
mod presence;
mod promises;
mod publication;
mod rate_limiter;
mod rekeying;
mod repeats;
mod requests;
mod round;

/// A server's configuration. All fields but `committee` may differ between the servers of a committee.
#[derive(Clone, Debug)]
pub struct Config {
    /// The configuration that all servers share.
    pub committee: committee::Config,
    /// This server's identity.
    pub me: PeerId,
    /// The minimum numbers of participants and servers in a round that this server signs.
    pub floors: Floors,
    /// How many clients of the allow-list a round may lack. It can raise [`Server::participant_floor`].
    pub max_absent: Option<MaxAbsent>,
    /// The interval between round openings (`ZIPNET_ROUND_PERIOD`).
    pub round_period: Duration,
    /// How long a round may stay open (`ZIPNET_ROUND_DEADLINE`).
    pub round_deadline: Duration,
    /// The aggregator that this server approves and signs headers for. With `None`, it approves the first one that it
    /// sees, and signs for any that the log has approved.
    pub aggregator: Option<PeerId>,
    /// The standby aggregators that it also signs for, in failover order and without duplicates. If there are any, the
    /// driver must supply [`Input::Answered`].
    pub standbys: Vec<PeerId>,
    /// Whether clients need attestation. If so, this server excludes those that [`Input::ClientJudged`] has not
    /// admitted.
    pub gates_clients: bool,
    /// How many voters the first round of a log waits for.
    pub first_round_voters: usize,
    /// The resend interval: the delay before a proposal that has not reached the log is retried.
    pub resend: Duration,
    /// The age at which the round key is replaced. A process's first key is replaced up to half of it sooner.
    pub rekey_after: Duration,
    /// The age at which the round key is wiped even during a round, so that a leader cannot keep it alive by never
    /// ending one.
    pub key_age_max: Duration,
    /// How long a graceful stop waits for the round that this server has signed, including the signatures of its
    /// record.
    pub partial_budget: Duration,
    /// The maximum duration of a graceful stop.
    pub stop_budget: Duration,
}

/// An input to a [`Server`]. None contains a secret.
#[derive(Clone, Debug)]
#[expect(clippy::large_enum_variant, reason = "an input lives for one call")]
pub enum Input {
    /// An input that all roles share.
    Common(machine::Input),
    /// Attempts to reach another server have failed.
    ProbesFailed {
        /// The unreachable server.
        peer: PeerId,
        /// The number of consecutive failures.
        failures: u32,
    },
    /// Another server has no known address, so it cannot be probed.
    Unlocated {
        /// The server without an address.
        peer: PeerId,
    },
    /// One of [`Server::listed_aggregators`] has answered a ping. The driver pings them twice a second.
    Answered {
        /// The aggregator that answered.
        peer: PeerId,
    },
    /// The next command of the log is committed.
    Committed {
        /// Its log index.
        index: u64,
        /// Encoded by [`crate::wire::encode_command`].
        command: Vec<u8>,
    },
    /// The voters of the group changed.
    Voters {
        /// The complete set of voters.
        voters: BTreeSet<PeerId>,
    },
    /// The Raft leader has changed, or was elected again.
    Led {
        /// The leader, or `None` while none is known.
        leader: Option<PeerId>,
    },
    /// Whether this server has applied what the leader had committed when it was last heard.
    CaughtUp(bool),
    /// Bootstraps a committee: this server starts a log as soon as it leads.
    StartLog {
        /// The log's id, which must never have been used. Only the first one counts, since it may be in the log already.
        log: LogId,
    },
    /// The operator retires this server permanently, so it announces its farewell.
    Retire,
    /// The operator declares another server permanently dead.
    RetireDead {
        /// The dead server.
        server: PeerId,
    },
    /// The operator names an aggregator, overriding the configuration. The previous one stays accepted until a round
    /// names its successor. If the named aggregator is in the configured standby list, that list stays in force.
    Approve {
        /// The aggregator to approve.
        aggregator: PeerId,
    },
    /// The attestation evidence of a registered client was verified.
    ClientJudged {
        /// The client, and the round key that the evidence covers.
        client: PadParty,
        /// Whether the evidence is acceptable. A later result replaces an earlier one.
        admitted: bool,
    },
    /// Replaces the set of clients that the operator refuses. Refusals of all other clients are withdrawn.
    Refuse {
        /// The complete set of refused clients.
        clients: BTreeSet<PeerId>,
    },
    /// The servers that the operators' statements name. Clients decline a round without one of them.
    Pins(Vec<PeerId>),
}

impl From<machine::Input> for Input {
    fn from(input: machine::Input) -> Self {
        Self::Common(input)
    }
}

/// An action that is retried until the replicated state shows its effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Want {
    StartLog,
    Register,
    Approve(PeerId),
    Revoke(PeerId),
    SignHeader(Digest),
    Aggregate(Digest),
    Partial(Digest),
    SignRecord(Digest),
    Open(Round),
    Retire,
    Testify(PeerId),
    ReportDead(PeerId),
    Refuse(PeerId),
    Withdraw(PeerId),
    Depart,
    Carry(PeerId),
}

/// An abandoned round, as the status reports it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Abandoned {
    /// The round's number.
    pub round: Round,
    /// When this server applied the abandonment.
    pub at: Time,
    /// The step that the round did not complete.
    pub reason: Abandonment,
    /// The servers that the round waited for. It includes the leader if this server had the aggregate and the log did
    /// not.
    pub missing: Vec<PeerId>,
}

/// The latest aggregate received for the live round, with the time and the leader when the first one arrived.
#[derive(Debug)]
struct PendingAggregate {
    aggregate: Box<Aggregate>,
    received_at: Time,
    leader: Option<PeerId>,
}

/// The progress of a graceful stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Stopping {
    since: Time,
    handed_over: Option<Time>,
    finished: bool,
}

/// The sans-IO state machine of a committee server.
#[derive(Debug)]
pub struct Server<C> {
    config: Config,
    checks: C,
    random: Random,
    committee: Committee<C>,
    parts: Parts,
    now: Time,
    links: BTreeMap<PeerId, Role>,
    rate_limiter: RateLimiter,
    detector: FailureDetector,
    leader: Option<PeerId>,
    caught_up: bool,
    new_log: Option<LogId>,
    presence: Presence,
    divergence: Divergence,
    /// The newest header that this process proposed.
    own_opening: Option<Digest>,
    /// The bundle of this process's current round key, once made.
    bundle: Option<Bundle>,
    /// Those of the current round key.
    agreements: Agreements,
    rekeying: Rekeying,
    held: HeldRegistrations,
    promises: Promises,
    countersigning: Option<Box<Countersigning>>,
    /// When this server saw the open round opened, or took over the leadership.
    opened_at: Time,
    /// When the leader last changed, or was elected again.
    led_at: Time,
    /// When the open round last advanced to another step.
    advanced_at: Time,
    clock: Clock,
    pace: Pace,
    /// A server outside the open round's roster has registered.
    newcomer: bool,
    late: LateServers,
    /// The last round that was abandoned after a long wait. Cleared when a later round completes the missing step.
    abandoned: Option<Abandoned>,
    /// When this server last applied a round's finalization.
    finalized_at: Time,
    /// The newest record that this leader gave to the aggregator, and whether it was confirmed.
    published: Option<(Digest, bool)>,
    /// The aggregator's latest turnout. Cleared when a round is finalized, or abandoned for another reason.
    turnout: Option<Turnout>,
    pending: Option<PendingAggregate>,
    /// The bundle that awaits this server's approval: that of the appointed aggregator, or else of the first one seen.
    offer: Option<Verified<Bundle>>,
    /// The aggregator that the operator of this process has approved since its start.
    approved: Option<PeerId>,
    /// The aggregator that `approved` replaces, until a round of the approved one opens.
    outgoing: Option<PeerId>,
    /// See [`Server::expect_aggregator`].
    expected: Option<PeerId>,
    failover: Failover,
    retiring: bool,
    /// The clients that the operator of this server refuses.
    unwanted: BTreeSet<PeerId>,
    /// See [`Input::Pins`].
    pins: Vec<PeerId>,
    /// The attestation results of registered clients, if attestation is required.
    judged: BTreeMap<PadParty, bool>,
    /// `None`: any client may take part.
    allow_list: Option<AllowList>,
    pending_clients: PendingClients,
    /// Other servers' departures and farewells, which this server proposes on their behalf once their links are gone.
    entrusted: BTreeMap<PeerId, Verified<Announcement>>,
    stopping: Option<Stopping>,
    tried: BTreeMap<Want, Retry>,
}

/// Descriptions of what a server waits for, for [`Deadline`].
const ANSWER: &str = "an answer from the log";
const SIGNATURES: &str = "the signatures of a record";

/// How many consecutive probes must fail before a server testifies that another is dead.
pub const PROBES_MIN: u32 = 3;
/// The maximum backoff, in rounds, for which a leader omits a server that has delayed rounds.
pub(crate) const SILENCE_MAX: u64 = 8;
/// A round's step counts as late after this long, or after half the round deadline if that is shorter. If a round is
/// abandoned sooner, as for a roster change, the status blames no server.
pub const LATE: Duration = Duration::from_secs(3);

/// How long a server must stay unlinked after another server has reported it dead. The delay prevents a dishonest
/// server from retiring an honest one by repeating the report until that one restarts.
pub(crate) const REPORTED_DEAD_MIN: Duration = Duration::from_secs(600);

/// How many of its own record signatures a server remembers.
const RECORDS_SIGNED: usize = committee::RECORDS_KEPT;

/// The most disclaimers that a server keeps for its aggregator.
pub const DISCLAIMERS_KEPT: usize = 8;

const _: () = assert!(PROBES_MIN > 1, "one lost probe is no death");
const _: () = assert!(RECORDS_SIGNED >= committee::RECORDS_KEPT, "what may be signed still is remembered");

impl<C: Checks> Server<C> {
    /// Creates a server. `seed` must be fresh, because header nonces are drawn from it.
    ///
    /// # Panics
    /// If the configuration contradicts itself.
    pub fn new(config: Config, checks: C, seed: [u8; 32]) -> Self {
        assert!(!config.resend.is_zero(), "the resend interval is zero");
        assert!(
            config.rekey_after <= config.key_age_max,
            "the key renewal age {:?} exceeds the maximum key age {:?}",
            config.rekey_after,
            config.key_age_max
        );
        assert!(
            config.partial_budget <= config.stop_budget,
            "the time allowed for the last partial, {:?}, exceeds the time to stop, {:?}",
            config.partial_budget,
            config.stop_budget
        );
        let committee = Committee::new(config.committee.clone(), checks.clone());
        let clock = Clock::new(config.round_period);
        let pace = Pace::new(config.round_period, config.round_deadline);
        Self {
            config,
            checks,
            random: Random::new(seed),
            committee,
            parts: Parts::new(),
            now: Time::default(),
            links: BTreeMap::new(),
            rate_limiter: RateLimiter::default(),
            detector: FailureDetector::default(),
            leader: None,
            caught_up: false,
            new_log: None,
            presence: Presence::default(),
            divergence: Divergence::default(),
            own_opening: None,
            bundle: None,
            agreements: Agreements::default(),
            rekeying: Rekeying::default(),
            held: HeldRegistrations::default(),
            promises: Promises::default(),
            countersigning: None,
            opened_at: Time::default(),
            led_at: Time::default(),
            advanced_at: Time::default(),
            clock,
            pace,
            newcomer: false,
            late: LateServers::default(),
            abandoned: None,
            finalized_at: Time::default(),
            published: None,
            turnout: None,
            pending: None,
            offer: None,
            approved: None,
            outgoing: None,
            expected: None,
            failover: Failover::default(),
            retiring: false,
            unwanted: BTreeSet::new(),
            pins: Vec::new(),
            judged: BTreeMap::new(),
            allow_list: None,
            pending_clients: PendingClients::default(),
            entrusted: BTreeMap::new(),
            stopping: None,
            tried: BTreeMap::new(),
        }
    }

    /// Applies one input. Only this function changes a server, apart from [`Server::restore`], [`Server::install`],
    /// [`Server::follow`], [`Server::allow_clients`] and [`Server::expect_aggregator`].
    ///
    /// # Panics
    /// If effects of an earlier call were not drained, or an invariant of the core is broken.
    pub fn handle(&mut self, now: Time, input: Input, out: &mut Outbox) {
        assert!(out.is_empty(), "the driver has not drained the outbox before the next input");
        self.now = self.now.max(now);
        match input {
            Input::Common(machine::Input::Tick) => {}
            Input::Common(machine::Input::Received { from, bytes }) => self.received(from, &bytes, out),
            Input::Common(machine::Input::Exchanged { from, exchange }) => {
                self.exchanged(from, &exchange, out)
            }
            Input::Common(machine::Input::Linked { peer, role }) => self.linked(peer, role, out),
            Input::Common(machine::Input::Unlinked { peer }) => {
                self.links.remove(&peer);
                self.offer.take_if(|offer| offer.peer == peer);
                self.failover.forget_offer(&peer);
            }
            Input::Answered { peer } => self.heard(peer),
            Input::ProbesFailed { peer, failures } => self.detector.probes_failed(peer, failures),
            // This counts as unreachable. Otherwise a server whose farewell missed the log could never be retired.
            Input::Unlocated { peer } => self.detector.probes_failed(peer, PROBES_MIN),
            Input::Common(machine::Input::Done(done)) => self.done(done, out),
            Input::Committed { index, command } => self.committed(index, &command, out),
            Input::Voters { voters } => self.committee.set_voters(voters),
            Input::Led { leader } => self.led(leader),
            Input::CaughtUp(caught_up) => self.caught_up = caught_up,
            Input::StartLog { log } => self.new_log = self.new_log.or(Some(log)),
            Input::Retire => self.retiring = true,
            Input::RetireDead { server } => self.detector.declare_dead(server),
            Input::Approve { aggregator } => self.approve(aggregator),
            Input::ClientJudged { client, admitted } => self.client_judged(client, admitted),
            Input::Refuse { clients } => self.unwanted = clients,
            Input::Pins(pins) => self.pins = pins,
            Input::Common(machine::Input::Stop) => {
                let stopping = Stopping { since: self.now, handed_over: None, finished: false };
                self.stopping.get_or_insert(stopping);
            }
        }
        self.advance(out);
        self.check();
        self.deadline().check(self.now);
    }

    /// When to call `handle` with `Tick` if nothing else happens first, and what for.
    #[must_use]
    pub fn deadline(&self) -> Deadline {
        if self.stopping.is_some_and(|stopping| stopping.finished) {
            return Deadline::NONE;
        }
        let (now, mut deadline) = (self.now, Deadline::NONE);
        if let Some(stopping) = self.stopping {
            deadline = deadline
                .or_from(now, self.departs_at(stopping), "its last round", || Some("the end of the stop"))
                .or(stopping.since.after(self.config.stop_budget), "the end of the stop");
        }
        for retry in self.tried.values() {
            deadline = deadline.or(retry.due, ANSWER);
        }
        for at in self.detector.reports_due() {
            deadline = deadline.or_from(now, at, "the end of a server", || Some("probes of a server"));
        }
        if self.leads() && self.stopping.is_none() {
            let (at, why) = match self.committee.open() {
                Some(open) => (self.gives_up_at(open), "the open round"),
                None => (self.next_opening(), "the next round"),
            };
            deadline = deadline.or_from(now, at, why, || {
                self.missing_to_open().or_else(|| self.answer_to(Want::Open(self.next_round())))
            });
        }
        if let Some(pending) = &self.pending {
            let at = pending.received_at.after(self.config.resend);
            deadline = deadline.or_from(now, at, "the leader's own copy of the aggregate", || {
                let lacks = self.committee.open().filter(|open| open.aggregate.is_none());
                let wanted = lacks.filter(|_| !self.is_barred());
                wanted.map_or(Some("the next round"), |open| self.answer_to(Want::Aggregate(open.digest)))
            });
        }
        if let Some(kept) = self.unpublished() {
            let at = self.finalized_at.after(self.config.resend);
            deadline = deadline.or_from(now, at, SIGNATURES, || self.missing_to_publish(kept));
        }
        self.rekey_deadline(deadline)
    }

    /// What the server waits for, if `want` has been attempted and is not yet in the log.
    fn answer_to(&self, want: Want) -> Option<&'static str> {
        self.tried.contains_key(&want).then_some(ANSWER)
    }

    /// Restores the state from a snapshot in this server's own store.
    ///
    /// # Errors
    /// If the bytes are not a snapshot; nothing changes then.
    pub fn restore(&mut self, snapshot: &[u8]) -> Result<(), committee::BadSnapshot> {
        self.parts.skip();
        self.committee.restore(snapshot)
    }

    /// Checks whether [`Server::install`] would accept a peer's snapshot.
    ///
    /// # Errors
    /// The reason why it would reject the snapshot.
    pub fn examine(&self, snapshot: &[u8]) -> Result<(), committee::BadSnapshot> {
        self.examined(snapshot).map(drop)
    }

    fn examined(&self, snapshot: &[u8]) -> Result<Committee<C>, committee::BadSnapshot> {
        let committee = self.committee.examine(snapshot, &self.config.me)?;
        if committee.records().iter().any(|kept| self.promises.contradicts(kept)) {
            return Err(committee::BadSnapshot::Contradicts);
        }
        Ok(committee)
    }

    /// Replaces the replicated state with a peer's snapshot.
    ///
    /// A snapshot is unsigned and may be forged, so the server bases no promise on it. It wipes its round keys, drops
    /// its promise, and never signs the records up to this point. It registers another key once it has caught up.
    ///
    /// # Errors
    /// If the snapshot is rejected. The state is then unchanged.
    ///
    /// # Panics
    /// If effects of an earlier call were not drained.
    pub fn install(&mut self, snapshot: &[u8], out: &mut Outbox) -> Result<(), committee::BadSnapshot> {
        assert!(out.is_empty(), "the driver has not drained the outbox before installing a snapshot");
        let committee = self.examined(snapshot)?;
        let kept = self.checks.enforce(Check::PromiseKept);
        if kept {
            self.forget_key(out);
        }
        let key_epoch = self.bundle.as_ref().map(|bundle| bundle.epoch);
        self.promises.restore(committee.open().filter(|_| !kept).zip(key_epoch), &self.config.me);
        self.pending = None;
        self.newcomer = false;
        // The snapshot may have openings that the clock has not seen.
        self.clock = Clock::new(self.config.round_period);
        self.held = HeldRegistrations::default();
        self.late = LateServers::default();
        self.abandoned = None;
        self.divergence = Divergence::default();
        self.committee = committee;
        self.forget_clients();
        self.parts.skip();
        self.presence.installed(self.committee.opened());
        self.check();
        Ok(())
    }

    /// Whether the operator has told this process to retire.
    #[must_use]
    pub const fn is_retiring(&self) -> bool {
        self.retiring
    }

    /// The last round that this store may not have applied from its opening. No record up to it is signed. The driver
    /// persists it beside the store, and passes it to the next process through [`Server::follow`]. `None` until the
    /// store's first registration.
    #[must_use]
    pub fn followed(&self) -> Option<Round> {
        self.presence.followed()
    }

    /// Restores the persisted value of [`Server::followed`]. Call it at startup, before any input.
    pub fn follow(&mut self, followed: Option<Round>) {
        self.presence.follow(followed);
    }

    /// Names the aggregator of the log that this one replaces. Until the log has an aggregator, only that one is
    /// approved instead of the first one seen, unless the operator names another. Called at the start.
    pub fn expect_aggregator(&mut self, aggregator: PeerId) {
        self.expected = Some(aggregator);
    }

    /// The checks that this server enforces.
    pub const fn checks(&self) -> &C {
        &self.checks
    }

    /// The replicated state as this server has applied it.
    #[must_use]
    pub fn committee(&self) -> &Committee<C> {
        &self.committee
    }

    /// The inputs of the newest records, as far as this process has seen them.
    #[must_use]
    pub fn parts(&self) -> &Parts {
        &self.parts
    }

    /// The Raft leader, if this server knows one.
    #[must_use]
    pub fn leader(&self) -> Option<PeerId> {
        self.leader
    }

    /// The linked peers and their roles.
    #[must_use]
    pub fn links(&self) -> &BTreeMap<PeerId, Role> {
        &self.links
    }

    /// Whether this server's registration is in the log, with its present keys.
    #[must_use]
    pub fn is_registered(&self) -> bool {
        let entry = self.committee.servers().get(&self.config.me);
        entry.is_some_and(|entry| entry.takes_part() && self.bundle.as_ref() == Some(&entry.bundle))
    }

    /// The last round that this process saw abandoned. `None` once a later round has completed the missing step.
    #[must_use]
    pub fn abandoned(&self) -> Option<&Abandoned> {
        self.abandoned.as_ref()
    }

    /// The aggregator's latest report of a round with too few participants. `None` once a round is finalized, or
    /// abandoned for another reason.
    #[must_use]
    pub fn turnout(&self) -> Option<&Turnout> {
        self.turnout.as_ref()
    }

    /// The aggregator that the operator has named, or the first of several. With `None`, the first one seen is
    /// approved.
    #[must_use]
    pub fn appointed(&self) -> Option<PeerId> {
        self.approved.or(self.config.aggregator)
    }

    /// Whether this server signs headers that name this aggregator.
    #[must_use]
    pub fn accepts_aggregator(&self, aggregator: PeerId) -> bool {
        self.appointed().is_none_or(|appointed| appointed == aggregator)
            || self.outgoing == Some(aggregator)
            || self.lists_aggregator(aggregator)
    }

    /// Whether this server holds an aggregate that is not in the log yet.
    #[must_use]
    pub fn holds_aggregate(&self) -> bool {
        self.pending.is_some()
    }

    /// When the open round reached its current step or, if that was later, when this server became the leader.
    #[must_use]
    pub fn waits_since(&self) -> Time {
        self.advanced_at.max(self.opened_at)
    }

    /// By how much an aggregator's default fold deadline at this server's period exceeds the shortest one. The
    /// aggregator says nothing before that deadline, so it is late only so much later than a server.
    #[must_use]
    pub fn longer_fold(&self) -> Duration {
        let deadline = crate::aggregator::fold_deadline_at(self.config.round_period);
        deadline.saturating_sub(crate::aggregator::FOLD_DEADLINE_MIN)
    }

    /// How many rounds this process has seen finished while it took part.
    #[must_use]
    pub fn rounds(&self) -> u64 {
        self.presence.rounds().0
    }

    /// The last round that [`Server::rounds`] counts, its number of participants, and when this server applied it.
    #[must_use]
    pub fn newest(&self) -> Option<(Round, u32, Time)> {
        self.presence.rounds().1
    }

    /// The newest header that this process proposed.
    #[must_use]
    pub fn own_opening(&self) -> Option<Digest> {
        self.own_opening
    }

    /// The number of registered clients without accepted attestation, if they keep this server from rounds: they exceed
    /// its refusal quota, or too few clients remain.
    #[must_use]
    pub fn unfit_clients(&self) -> Option<u32> {
        self.blocking_clients(|clients| self.unfit(clients).len())
    }

    /// The number of clients that `count` finds, if there are any and this server's exclusions keep it from rounds.
    fn blocking_clients(&self, count: impl FnOnce(&ClientRegistry) -> usize) -> Option<u32> {
        let open = self.committee.open().map(|open| &open.clients);
        let clients = open.unwrap_or_else(|| self.committee.clients());
        let count = u32::try_from(count(clients)).unwrap_or(u32::MAX);
        let goes_on =
            |left_out: Bitmap| clients.len().saturating_sub(left_out.count_ones()) >= self.round_floor();
        (count > 0 && !self.leaves_out(clients).is_some_and(goes_on)).then_some(count)
    }

    /// The clients that the operator of this server refuses, whatever the log says of them.
    #[must_use]
    pub fn unwanted(&self) -> &BTreeSet<PeerId> {
        &self.unwanted
    }

    /// Whether a graceful stop was requested.
    #[must_use]
    pub fn is_stopping(&self) -> bool {
        self.stopping.is_some()
    }

    /// Whether this server's farewell is in the log and its departure is not.
    fn is_leaving(&self) -> bool {
        let entry = self.committee.servers().get(&self.config.me);
        entry.is_some_and(|entry| entry.standing == AnnouncedState::Leaving)
    }

    fn leads(&self) -> bool {
        self.leader == Some(self.config.me)
    }

    fn linked(&mut self, peer: PeerId, role: Role, out: &mut Outbox) {
        self.links.insert(peer, role);
        self.detector.linked(&peer);
        self.held.linked(&peer);
        self.failover.forget_offer(&peer);
        self.heard(peer);
        if self.leader == Some(peer) {
            // Proposals sent over the previous link may have been lost.
            self.tried.clear();
        }
        if self.committee.aggregator().is_some_and(|aggregator| aggregator.peer == peer) {
            self.published = None;
            self.send_farewells(out);
            self.send_live(out);
            let disclaimers = self.promises.disclaimers();
            if !disclaimers.is_empty() {
                out.send(peer, &Message::Disclaimed { disclaimers });
            }
            self.resend_countersignatures(|_| true, out);
        }
    }

    fn led(&mut self, leader: Option<PeerId>) {
        self.led_at = self.now;
        if self.leader == leader {
            return;
        }
        self.leader = leader;
        // Proposals sent to the previous leader may have been lost.
        self.tried.clear();
        if self.leads() {
            if self.checks.enforce(Check::DeadlineRestarts) {
                self.opened_at = self.now;
            }
            self.published = None;
        }
    }

    fn done(&mut self, done: Done, out: &mut Outbox) {
        match done {
            // A bundle that was completed just before would announce the wiped key.
            Done::KeyForgotten => self.bundle = None,
            Done::Agreed | Done::Countersigned(None) | Done::KeyActivated | Done::FloorSet => {}
            Done::Countersigned(Some(own)) => self.countersigned(own, out),
            Done::KeyPrepared(bundle) => self.key_prepared(bundle, out),
            Done::NextKeyAgreed(epoch) => self.next_key_agreed(epoch, out),
            Done::BundleMade(bundle) => {
                if bundle.boot.is_some() {
                    self.countersigning.get_or_insert_default();
                }
                self.bundle_made(bundle);
                self.tried.remove(&Want::Register);
            }
            Done::Announced(announcement) => match announcement.standing {
                AnnouncedState::Registered => self.registration_signed(announcement, out),
                AnnouncedState::Departed => self.say_farewell(Command::DepartServer(announcement), out),
                AnnouncedState::Leaving => self.say_farewell(Command::RetireServer(announcement), out),
            },
            Done::HeaderSigned(signature) => self.promises.header_signed(signature, out),
            Done::PartialMade(partial) => {
                if self.promises.partial_made(partial, out) {
                    self.follow_partial(out);
                }
            }
            Done::RecordSigned(signature) => out.push(Effect::Propose(Command::SignRecord(signature))),
            Done::Disclaimed(disclaimer) => {
                self.promises.disclaimed(disclaimer, self.linked_aggregator(), out);
                for standby in self.standbys() {
                    out.send(standby, &Message::Disclaimed { disclaimers: [disclaimer].into() });
                }
            }
            Done::Testified(testimony) => out.push(Effect::Propose(Command::TestifyDead(testimony))),
            Done::Approved(approval) => out.push(Effect::Propose(Command::ApproveAggregator(approval))),
            Done::RefusalSigned(refusal) => out.push(Effect::Propose(Command::RefuseClient(refusal))),
            Done::Withheld { round: _, header } => self.promises.withheld(header),
            Done::AggregateSigned(_)
            | Done::BatchSigned(_)
            | Done::Delegated(_)
            | Done::Sealed { .. }
            | Done::SealedCoded { .. } => {
                unreachable!("a server received the result of a client's or aggregator's job")
            }
        }
    }

    fn advance(&mut self, out: &mut Outbox) {
        if self.stopping.is_some_and(|stopping| stopping.finished) {
            return;
        }
        self.rekey(out);
        self.entrusted.retain(|_, announcement| membership::is_missing(&self.committee, announcement));
        self.failover.follow(self.committee.aggregator().map(|bundle| bundle.peer));
        self.review_clients();
        let wanted = self.wanted();
        self.tried.retain(|want, _| wanted.contains(want));
        for want in wanted {
            let retry = self.tried.entry(want).or_insert(Retry::at(self.now));
            if retry.due <= self.now {
                if matches!(want, Want::Aggregate(_) | Want::Partial(_) | Want::ReportDead(_)) {
                    retry.back_off(self.now, self.config.resend);
                } else {
                    retry.again(self.now, self.config.resend);
                }
                self.attempt(want, out);
            }
        }
        self.agree(out);
        self.publish(out);
        self.advance_stop(out);
    }

    /// Whether this server is retired, so that its proposals are rejected.
    fn is_barred(&self) -> bool {
        self.is_retired(&self.config.me)
    }

    fn is_retired(&self, server: &PeerId) -> bool {
        self.committee.retired().contains(server) && self.checks.enforce(Check::RetiredBarred)
    }

    /// The actions whose effects the log still lacks, most urgent first.
    fn wanted(&self) -> Vec<Want> {
        let me = self.config.me;
        let mut wanted = Vec::new();
        let Some(_) = self.committee.log() else {
            if self.leads() && self.new_log.is_some() {
                wanted.push(Want::StartLog);
            }
            return wanted;
        };
        if self.is_barred() {
            return wanted;
        }
        let entry = self.committee.servers().get(&me);
        if let Some(open) = self.committee.open() {
            self.want_for_round(open, &mut wanted);
        }
        if entry.is_some_and(committee::Server::takes_part) {
            wanted.extend(self.records_to_sign().map(Want::SignRecord));
            wanted.extend(self.want_refusal());
        }
        if self.committee.voters().contains(&me) {
            let may = !self.presence.is_present() || self.checks.enforce(Check::KeysRenewed);
            let stays = self.stopping.is_none() && !self.is_leaving();
            if may && stays && self.caught_up && !self.is_registered() {
                wanted.push(Want::Register);
            }
            if let Some(offer) = self.offer.as_ref().filter(|offer| !self.committee.approves(&me, offer)) {
                wanted.push(Want::Approve(offer.peer));
            }
            self.want_listed(&mut wanted);
            for (server, known) in self.committee.servers() {
                if *server != me && !known.testimonies.contains(&me) && self.is_gone(server, known) {
                    wanted.push(Want::Testify(*server));
                }
                if self.detector.is_declared_dead(server) {
                    wanted.push(Want::ReportDead(*server));
                }
            }
        }
        // A leaving server cannot register again, so it departs if it has lost its round key.
        let keyless = self.is_leaving() && self.caught_up && !self.is_registered();
        if self.retiring && entry.is_some_and(|entry| entry.standing == AnnouncedState::Registered) {
            wanted.push(Want::Retire);
        } else if (self.may_depart() || keyless) && entry.is_some_and(committee::Server::takes_part) {
            wanted.push(Want::Depart);
        }
        let gone = self.entrusted.keys().filter(|server| !self.links.contains_key(*server));
        wanted.extend(gone.map(|server| Want::Carry(*server)));
        if self.wants_to_open() {
            wanted.push(Want::Open(self.next_round()));
        }
        wanted
    }

    fn attempt(&mut self, want: Want, out: &mut Outbox) {
        let log = self.committee.log();
        match (want, log) {
            (Want::StartLog, _) => {
                if let Some(log) = self.new_log {
                    out.push(Effect::Propose(Command::StartLog { log }));
                }
            }
            (Want::Register, Some(log)) => self.attempt_register(log, out),
            (Want::Approve(peer), Some(log)) => {
                let offer =
                    self.offer.as_ref().filter(|offer| offer.peer == peer).or(self.listed_offer(&peer));
                let bundle =
                    offer.cloned().expect("the aggregator to approve has offered no bundle").into_inner();
                out.push(Effect::Work(Job::Approve { log, bundle }));
            }
            (Want::Revoke(peer), Some(_)) => self.revoke_approval(peer, out),
            (Want::SignHeader(header), Some(log)) => self.attempt_sign_header(log, header, out),
            (Want::Aggregate(_), Some(_)) => {
                if let Some(PendingAggregate { aggregate, .. }) = &self.pending {
                    out.push(Effect::Propose(Command::SubmitAggregate(Aggregate::clone(aggregate))));
                }
            }
            (Want::Partial(_), Some(_)) => {
                self.note_participants();
                self.promises.attempt_partial(self.committee.open(), out);
            }
            (Want::SignRecord(record), Some(log)) => {
                let kept = self.committee.records().iter().find(|kept| kept.digest == record);
                if let Some(kept) = kept {
                    let (round, messages) = (kept.record.round, kept.record.messages);
                    self.promises.signs_record(round, record);
                    out.push(Effect::Work(Job::SignRecord { log, round, record, messages }));
                }
            }
            (Want::Open(_), Some(log)) => self.attempt_open(log, out),
            (Want::Retire, Some(log)) => self.announce(log, AnnouncedState::Leaving, out),
            (Want::Depart, Some(log)) => self.announce(log, AnnouncedState::Departed, out),
            (Want::Carry(server), Some(_)) => {
                if let Some(said) = self.entrusted.get(&server).map(|said| **said) {
                    out.push(Effect::Propose(match said.standing {
                        AnnouncedState::Leaving => Command::RetireServer(said),
                        AnnouncedState::Registered | AnnouncedState::Departed => Command::DepartServer(said),
                    }));
                }
            }
            (Want::Testify(server), Some(log)) => {
                if let Some(entry) = self.committee.servers().get(&server) {
                    let epoch = entry.bundle.epoch;
                    out.push(Effect::Work(Job::Testify { log, server, epoch }));
                }
            }
            (Want::ReportDead(server), Some(_)) => self.report_dead(server, out),
            (Want::Refuse(client), Some(log)) => {
                if let Some(bundle) = self.committee.clients().get(&client) {
                    self.attempt_refusal(log, client, bundle.epoch, true, out);
                }
            }
            (Want::Withdraw(client), Some(log)) => {
                self.attempt_refusal(log, client, Epoch::default(), false, out);
            }
            (_, None) => {
                unreachable!("the server has no log, but attempts an action other than starting one")
            }
        }
    }

    /// Asserts the invariants that hold between inputs.
    fn check(&self) {
        let opened = self.committee.opened();
        self.promises.check(&self.committee);
        let open = self.committee.open().map_or(0, |open| open.clients.len());
        let registered = index(self.committee.clients().len()).saturating_add(index(open));
        assert!(
            self.judged.len() <= registered,
            "{} client verdicts are kept, but at most {registered} clients are registered",
            self.judged.len()
        );
        let current = self.pending.iter().all(|pending| pending.aggregate.round == opened);
        assert!(current, "the pending aggregate is not for the last opened round {opened}");
        let approvable = self.offer.iter().all(|offer| offer.role == Role::Aggregator);
        assert!(approvable, "the bundle offered for approval is not an aggregator's");
        let own = self.entrusted.iter().all(|(server, said)| said.server == *server);
        assert!(own, "a server's announcement is stored under another server's id");
        self.rate_limiter.check();
        self.presence.check();
        let received_at = self.pending.as_ref().map_or(self.now, |pending| pending.received_at);
        let seen = self.opened_at.max(self.advanced_at).max(self.finalized_at).max(received_at);
        assert!(seen <= self.now, "an event's time {seen:?} is after the current time {:?}", self.now);
        let stopped = self.stopping.is_some_and(|stopping| stopping.finished);
        assert!(
            !stopped || self.tried.is_empty(),
            "the server has stopped, but still retries {} actions",
            self.tried.len()
        );
    }
}

/// The stable name of a command, for metrics.
#[must_use]
pub fn kind(command: &Command) -> &'static str {
    match command {
        Command::StartLog { .. } => "start-log",
        Command::OpenRound(_) => "open-round",
        Command::SignHeader(_) => "sign-header",
        Command::SubmitAggregate(_) => "submit-aggregate",
        Command::SubmitPartial(_) => "submit-partial",
        Command::SignRecord(_) => "sign-record",
        Command::RegisterServer { .. } => "register-server",
        Command::DepartServer(_) => "depart-server",
        Command::RetireServer(_) => "retire-server",
        Command::TestifyDead(_) => "testify-dead",
        Command::ApproveAggregator(_) => "approve-aggregator",
        Command::ChangeClients(_) => "change-clients",
        Command::RefuseClient(_) => "refuse-client",
    }
}

#[cfg(test)]
mod tests;
