//! The aggregator: registers clients, sends them live headers, folds their envelopes and distributes the committee's
//! records. It sees only masked envelopes, but can stall rounds and omit clients down to the participant floor.
//!
//! Any peer can claim to be a server, so the aggregator acts only on messages from its [`TrustedServers`]. It sends its
//! bundle to all linked servers, because it may need the approval of some that it does not trust yet.
//!
//! ```text
//! servers ── Registry, RegistryChanged, Live, Record, Retired ──▶ aggregator ── LiveFor, Record, Retired ──▶ clients
//! servers ◀── Bundle, Propose(ChangeClients), Aggregate ───────── aggregator ◀── Bundle, Envelope ────────── clients
//! servers ── Disclaimed: by one server ─────────────────────────▶ aggregator ── Disclaimed: by the roster ─▶ clients
//! ```
//!
//! Messages are resent until they take effect: the bundle until a server names its log, a batch until it is in the
//! registry, and the aggregate until it is applied. A lost message therefore only causes a delay.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use self::absences::Absences;
use self::allow_list::AllowList;
use self::countersignatures::Forwarder;
use self::delegating::{Relays, listeners};
pub use self::fold_timer::{FOLD_DEADLINE_MIN, fold_deadline_at};
pub(crate) use self::live_round::LiveRound;
pub(crate) use self::record_store::RecordStore;
use self::replicas::Replicas;
pub use self::standby::STAND_BY;
use self::standby::Standby;
pub use self::trusted_servers::TrustedServers;
use crate::aggregator::trusted_servers::Belief;
use crate::checks::{Check, Checks};
use crate::committee::{self, FAREWELLS_KEPT};
use crate::layout::params::RoundParams;
use crate::machine::own_bundle::OwnBundle;
use crate::machine::retry::Retry;
use crate::machine::{Deadline, Done, Effect, Handled, Input, Outbox, Report};
use crate::signatures::descriptor::Pins;
use crate::signatures::signed::{Attributed, Verified};
use crate::signatures::signing::Invalid;
use crate::types::id::{Counter, Digest, Epoch, LogId, PeerId, RegistryVersion, Role, Round, UniqueId};
use crate::types::refused::Refused;
use crate::types::time::Time;
use crate::wire;
use crate::wire::message::{
    AnnouncedState, Announcement, Bundle, ClientBatch, Command, Disclaimer, Header, LiveHeader, Message,
    Record,
};
use crate::wire::registry::ClientRegistry;

mod absences;
mod allow_list;
mod countersignatures;
mod delegating;
mod fold_timer;
mod folding;
mod invariants;
mod live_round;
mod participants;
mod paths;
mod record_store;
mod records;
mod registration;
mod replicas;
mod standby;
mod trusted_servers;

/// An aggregator's configuration.
#[derive(Clone, Debug)]
pub struct Config {
    /// This aggregator's identity.
    pub me: PeerId,
    /// The id of the instance to serve.
    pub instance: UniqueId,
    /// The epoch of the first bundle: one above the last one known to be used. A server corrects a stale epoch.
    pub epoch: Epoch,
    /// The shape of the vector; headers with another one are refused.
    pub params: RoundParams,
    /// The servers that the operator has pinned as trusted (`ZIPNET_SERVERS`).
    pub pins: Vec<PeerId>,
    /// The bootstrap peers (`ZIPNET_BOOTSTRAP`). Without pins, those that link as servers are trusted.
    pub bootstrap: Vec<PeerId>,
    /// The trusted servers that the previous process stored.
    pub believed: TrustedServers,
    /// How long a fold waits for missing envelopes after its header arrives. It is extended if the participant floor is
    /// reached late, or while envelopes keep arriving. `None`: it [follows from the period](fold_deadline_at).
    pub fold_deadline: Option<Duration>,
    /// The resend interval: the delay before an unanswered message is sent again.
    pub resend: Duration,
    /// How long a registered client may be unlinked before it is removed from the registry.
    pub expire_after: Duration,
}

/// The maximum number of records kept for clients' requests.
pub const RECORDS_KEPT: usize = 64;

/// The maximum total size of the stored broadcasts. The newest record is kept regardless.
pub const RECORD_BYTES_KEPT: usize = 64 << 20;

/// The maximum number of records in one answer.
const RECORDS_PER_ANSWER: usize = 16;

/// How many registry versions are kept, since a header may pin an older one.
const REPLICAS_KEPT: usize = 16;

/// How many resend intervals a registry change waits if there were many since the newest header.
const CHANGE_PAUSE: u32 = 5;

/// How many headers are remembered, to validate records and disclaimers.
pub(crate) const HEADERS_KEPT: usize = 64;

/// For how many earlier logs the newest round is remembered.
const LOGS_KEPT: usize = 16;

/// The maximum number of disclaimer sets, newest first, that a client gets when it links or requests records.
pub(crate) const DISCLAIMED_PER_ANSWER: usize = 4;

/// The resend intervals between repetitions of the bundle. Servers that have approved it answer each with the registry.
pub(crate) const BUNDLE_PACE: u32 = 5;

/// The resend intervals between turnout reports, while too few clients take part.
const TURNOUT_PACE: u32 = 2;

/// How many times a batch is sent without effect before a smaller one is tried.
const BATCH_PATIENCE: u32 = 5;

/// The maximum number of requests for a missing record.
const RECORD_PATIENCE: u32 = 5;

/// How many resend intervals a client's registration is deferred after it was barred, or failed in a batch of its own.
const CLIENT_PENALTY: u32 = 5;

const _: () =
    assert!(RECORDS_KEPT >= committee::RECORDS_KEPT, "the aggregator keeps fewer records than the servers");
const _: () = assert!(HEADERS_KEPT >= RECORDS_KEPT, "the roster of each record that is kept is known");
const _: () = assert!(RECORDS_PER_ANSWER <= RECORDS_KEPT && DISCLAIMED_PER_ANSWER <= HEADERS_KEPT);

/// Descriptions of what an aggregator waits for, for [`Deadline`].
const REGISTRY: &str = "the client registry";
const PAUSE: &str = "the next change of the client registry";

/// The sans-IO state machine of an aggregator.
#[derive(Debug)]
pub struct Aggregator<C> {
    config: Config,
    checks: C,
    /// The latest time that this machine was given.
    now: Time,
    bundle: OwnBundle,
    /// Which servers are trusted.
    belief: Belief,
    /// The linked peers that claim to be servers, trusted or not.
    servers: BTreeMap<PeerId, Server>,
    clients: BTreeMap<PeerId, Client>,
    /// The linked clients whose bundles await registration, in order of arrival.
    queue: VecDeque<PeerId>,
    /// The deferred clients, by the time of their next attempt to register.
    later: BTreeSet<(Time, PeerId)>,
    /// The log that most linked, trusted servers name.
    log: Option<LogId>,
    replicas: Replicas,
    /// The pending request for the full registry.
    wanted: Option<Retry>,
    absent: Absences,
    /// The clients whose new bundles the servers have barred since the last batch. An older registration is expired.
    barred: BTreeSet<PeerId>,
    allow_list: AllowList,
    batch: Option<Batch>,
    /// The size limit of the next batch.
    batch_len: usize,
    /// How many clients at the front of the queue remain of a batch that had a barred one.
    resubmitted: usize,
    current: Option<LiveRound>,
    /// The newest live headers of `log`, oldest first.
    headers: VecDeque<Known>,
    /// The period that the newest first header names.
    period: Duration,
    /// The newest live round of each earlier log. Headers up to that round are rejected as replays.
    rounds: VecDeque<(LogId, Round)>,
    records: RecordStore,
    countersignatures: Option<Box<Forwarder>>,
    relays: Option<Box<Relays>>,
    standby: Standby,
    farewells: BTreeMap<PeerId, Verified<Announcement>>,
    stopped: bool,
}

/// What a live round waits for at its aggregator.
#[derive(Clone, Debug)]
pub struct Waiting<'a> {
    /// The round's header.
    pub header: &'a Header,
    /// When the wait began.
    pub since: Time,
    /// The roster's servers that have not acknowledged the aggregate, or `None` until the aggregate is signed.
    pub missing: Option<Vec<PeerId>>,
}

/// A linked server.
#[derive(Clone, Copy, Debug)]
struct Server {
    /// The log that it has named since it linked, or since the bundle last changed.
    log: Option<LogId>,
    /// The last header that it reported as live.
    said: Option<Digest>,
    /// Its latest reason for rejecting the bundle.
    refused: Option<Refused>,
    /// When the bundle is sent to it next.
    bundle: Retry,
}

impl Server {
    /// The state of a server that has just linked, or has to be sent another bundle.
    const fn new(now: Time) -> Self {
        Self { log: None, said: None, refused: None, bundle: Retry::at(now) }
    }
}

/// A client that is linked with this aggregator or with one of its relays.
#[derive(Clone, Debug, Default)]
struct Client {
    /// Its newest bundle. It is boxed, because a third of a map's entries are unused.
    bundle: Option<Box<Verified<Bundle>>>,
    /// In [`Aggregator::queue`] or in the outstanding batch.
    queued: bool,
    /// Its registration is deferred until this time.
    not_before: Time,
    /// When it was last sent a header in answer to its bundle.
    shown: Option<Time>,
    /// When it was last sent records on request.
    served: Option<Time>,
    /// The relay that has last reported it.
    relay: Option<PeerId>,
    /// It has no link with this aggregator.
    is_relayed: bool,
}

impl Client {
    /// Its relay, unless it has a link of its own.
    fn via(&self) -> Option<PeerId> {
        self.relay.filter(|_| self.is_relayed)
    }
}

/// The outstanding change of the registry.
#[derive(Clone, Debug)]
struct Batch {
    counter: Counter,
    register: Vec<PeerId>,
    expire: Vec<PeerId>,
    /// For each client in `register`, the servers that have reported it as barred.
    barred: BTreeMap<PeerId, BTreeSet<PeerId>>,
    /// The encoded proposal, once the batch is signed.
    message: Option<Arc<[u8]>>,
    retry: Retry,
}

/// The parts of a live header that are needed to validate its record and disclaimers.
#[derive(Clone, Debug)]
struct Known {
    round: Round,
    digest: Digest,
    roster: Vec<PeerId>,
    previous: Digest,
    /// The disclaimers received from the roster's servers.
    disclaimers: BTreeMap<PeerId, Verified<Disclaimer>>,
}

impl<C: Checks> Aggregator<C> {
    /// Creates an aggregator. It requests its first bundle when it handles an input.
    ///
    /// # Panics
    /// If the configuration contradicts itself.
    pub fn new(config: Config, checks: C) -> Self {
        assert!(!config.resend.is_zero(), "the resend interval is zero");
        Self {
            belief: Belief::new(&config.pins, &config.bootstrap, config.believed.clone()),
            config,
            checks,
            now: Time::default(),
            bundle: OwnBundle::default(),
            servers: BTreeMap::new(),
            clients: BTreeMap::new(),
            queue: VecDeque::new(),
            later: BTreeSet::new(),
            log: None,
            replicas: Replicas::default(),
            wanted: None,
            absent: Absences::default(),
            barred: BTreeSet::new(),
            allow_list: AllowList::default(),
            batch: None,
            batch_len: ClientBatch::LEN_MAX,
            resubmitted: 0,
            current: None,
            headers: VecDeque::new(),
            period: Duration::ZERO,
            rounds: VecDeque::new(),
            records: RecordStore::default(),
            countersignatures: None,
            relays: None,
            standby: Standby::default(),
            farewells: BTreeMap::new(),
            stopped: false,
        }
    }

    /// Applies one input. A stop takes effect at once, and loses the round that is being folded.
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
            Input::Tick => {}
            Input::Received { from, bytes } => {
                if let Err((kind, reason)) = self.received(from, &bytes, out) {
                    out.refuse(kind, reason, from);
                }
            }
            Input::Exchanged { from, exchange } => {
                if let Err((kind, reason)) = self.exchanged(from, &exchange, out) {
                    out.refuse(kind, reason, from);
                }
            }
            Input::Linked { peer, role } => self.linked(peer, role, out),
            Input::Unlinked { peer } => self.unlinked(&peer),
            Input::Done(done) => self.done(done, out),
            Input::Stop => {
                self.stopped = true;
                out.push(Effect::Stopped);
                return;
            }
        }
        self.advance(out);
        self.check();
        self.deadline().check(self.now);
    }

    /// When to call `handle` with `Tick` if nothing else happens first, and what for.
    #[must_use]
    pub fn deadline(&self) -> Deadline {
        let (now, mut deadline) = (self.now, Deadline::NONE);
        if self.stopped {
            return deadline;
        }
        if self.bundle.get().is_some() {
            let is_standby = self.is_standby();
            for server in self.servers.values().filter(|server| server.log.is_none() || is_standby) {
                let why = "a server that takes this aggregator";
                deadline = deadline.or_from(now, server.bundle.due, why, || self.bundle.awaited());
            }
        }
        if let Some(wanted) = &self.wanted {
            deadline = deadline.or(wanted.due, REGISTRY);
        }
        if let Some(batch) = &self.batch {
            let signing = || batch.message.is_none().then_some("the signature of a change of the registry");
            deadline = deadline.or_from(now, batch.retry.due, "a change of the client registry", signing);
        } else {
            let registry = self.registry();
            let pause = self.pause_ends();
            if let Some(end) = pause {
                deadline = deadline.or(end, PAUSE);
            }
            if registry.is_some()
                && let Some((since, _)) = self.absent.oldest_first().next()
            {
                let at = since.after(self.config.expire_after);
                deadline = deadline.or_from(now, at, "the expiry of a client", || pause.map(|_| PAUSE));
            }
            if let Some((at, _)) = self.later.first() {
                let why = "another attempt to register a client";
                deadline = deadline.or_from(now, *at, why, || match pause {
                    Some(_) => Some(PAUSE),
                    None => registry.is_none().then_some(REGISTRY),
                });
            }
        }
        if let Some(current) = &self.current {
            deadline = current.deadline(deadline, now, &self.checks);
        }
        if let Some(relays) = &self.relays {
            deadline = relays.deadline(deadline, now);
        }
        deadline.or(self.records.request_due(), "a record")
    }

    /// This process's bundle, once made.
    #[must_use]
    pub fn bundle(&self) -> Option<&Bundle> {
        self.bundle.get()
    }

    /// The log that this aggregator works for.
    #[must_use]
    pub fn log(&self) -> Option<LogId> {
        self.log
    }

    /// The newest known client registry.
    #[must_use]
    pub fn registry(&self) -> Option<&ClientRegistry> {
        self.replicas.newest()
    }

    /// The newest live round, and how many envelopes of it are in.
    #[must_use]
    pub fn round(&self) -> Option<(Round, u32)> {
        self.current
            .as_ref()
            .map(|current| (current.header().round, current.participants().bitmap().count_ones()))
    }

    /// The period that the newest first header names. Zero before that.
    #[must_use]
    pub const fn period(&self) -> Duration {
        self.period
    }

    /// The newest record that it holds.
    #[must_use]
    pub fn newest(&self) -> Option<&Record> {
        self.records.iter().next_back().map(|(record, ..)| record)
    }

    /// What the newest live round waits for here; `None` once its aggregate is in the log.
    #[must_use]
    pub fn waiting(&self) -> Option<Waiting<'_>> {
        self.current.as_ref()?.waiting()
    }

    /// The newest finalized rounds that it holds, oldest first: each with its digest, and whether its whole roster has
    /// signed it.
    pub fn records(&self) -> impl Iterator<Item = (&Record, Digest, bool)> {
        self.records.iter()
    }

    /// Linked servers that do not approve this aggregator, and why.
    pub fn disapproved(&self) -> impl Iterator<Item = (PeerId, Refused)> {
        self.servers.iter().filter_map(|(peer, server)| Some((*peer, server.refused?)))
    }

    /// The trusted servers to store, for the next process's [`Config::believed`].
    #[must_use]
    pub fn believed(&self) -> TrustedServers {
        self.belief.kept()
    }

    /// The round of the last live header that too few trusted servers supported, unless one was accepted since.
    #[must_use]
    pub const fn untrusted_round(&self) -> Option<Round> {
        self.belief.rejected()
    }

    /// Whether a trusted server is linked.
    #[must_use]
    pub fn knows_server(&self) -> bool {
        self.servers.keys().any(|server| self.belief.believes(server))
    }

    fn linked(&mut self, peer: PeerId, role: Role, out: &mut Outbox) {
        self.drop_relay(&peer);
        match role {
            Role::Server => {
                if self.belief.meet(peer) {
                    self.forget();
                }
                self.servers.insert(peer, Server::new(self.now));
                if self.belief.believes(&peer)
                    && let Some(message) = self.current.as_ref().and_then(LiveRound::unapplied_aggregate)
                {
                    out.push(Effect::Send { to: peer, bytes: Arc::clone(message) });
                }
            }
            Role::Client => {
                let client = self.clients.entry(peer).or_default();
                // Messages sent over the previous link may have been lost.
                client.shown = None;
                client.served = None;
                client.is_relayed = false;
                self.absent.remove(&peer);
                if !self.farewells.is_empty() {
                    out.send(peer, &self.retired());
                }
                self.send_disclaimed(peer, Round(0), out);
            }
            Role::Aggregator => {}
        }
    }

    fn unlinked(&mut self, peer: &PeerId) {
        self.standby.servers.remove(peer);
        if self.servers.remove(peer).is_some() {
            self.choose_log();
        }
        if let Some(forwarder) = &mut self.countersignatures {
            forwarder.unsubscribe(peer);
        }
        self.drop_relay(peer);
        match self.clients.get_mut(peer) {
            Some(client) if client.relay.is_some() => client.is_relayed = true,
            Some(_) | None => self.remove_client(peer),
        }
    }

    fn remove_client(&mut self, peer: &PeerId) {
        let client = self.clients.remove(peer);
        if let Some(client) = &client {
            self.later.remove(&(client.not_before, *peer));
        }
        if client.is_some() && self.registry().is_some_and(|registry| registry.get(peer).is_some()) {
            self.absent.insert(*peer, self.now);
        }
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "every other kind of message is refused")]
    fn received(&mut self, from: PeerId, bytes: &[u8], out: &mut Outbox) -> Handled {
        if self.is_relay(&from) {
            return self.relay_sent(from, bytes, out);
        }
        if self.clients.contains_key(&from)
            && let Some(envelope) = wire::decode_envelope(bytes)
        {
            return self.envelope(from, &envelope.map_err(|_| ("message", Refused::Malformed))?);
        }
        let message = wire::decode(bytes).map_err(|_| ("message", Refused::Malformed))?;
        let says_server = self.servers.contains_key(&from);
        let is_server = says_server && self.believes(&from);
        let misplaced = if says_server && !is_server { Refused::NotInRoster } else { Refused::WrongRole };
        let is_client = self.clients.contains_key(&from);
        match message {
            Message::Bundle(bundle) if is_client => self.client_bundle(from, bundle, out)?,
            Message::RecordsWanted { from: round } if is_client => self.records_wanted(from, round, out),
            Message::Declined { round: _, header, reason } if is_client => {
                if let Some(current) = self.round_under(header) {
                    current.decline(&from, reason);
                }
            }
            Message::BundleRefused { reason: Refused::Barred, last: Some(bundle) } if is_server => {
                self.client_barred(from, &bundle.peer, out);
            }
            Message::BundleRefused { reason: STAND_BY, last } if says_server => {
                self.told_to_stand_by(from, last.as_ref(), out);
            }
            Message::BundleRefused { reason, last } if is_server => {
                self.bundle_refused(from, reason, last, out)?;
            }
            Message::Live(live) if is_server => self.live(from, live, out)?,
            Message::AggregateApplied { round, header } if is_server => {
                if let Some(current) = self.round_under(header) {
                    current.applied_by(from, round);
                }
            }
            Message::Registry { log, version, counter, clients } if is_server => {
                self.registry_sent(from, log, version, counter, clients)?;
            }
            Message::RegistryChanged { version, batch } if is_server => {
                self.registry_changed(from, version, &batch);
            }
            Message::Record { record, signatures } if is_server => self.record(record, &signatures, out)?,
            Message::RecordSigned { signatures } if is_server => self.record_signed(&signatures, out)?,
            Message::Retired { announcements } if is_server => self.farewell(&announcements, out)?,
            Message::Disclaimed { disclaimers } if is_server => self.disclaimed(&disclaimers, out)?,
            _ => return Err(("message", misplaced)),
        }
        Ok(())
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "other results need no action in this role")]
    fn done(&mut self, done: Done, out: &mut Outbox) {
        match done {
            Done::BundleMade(bundle) => {
                let is_current = self.bundle.made(bundle);
                if is_current {
                    // All servers get this bundle, including those that know an earlier one.
                    self.servers.values_mut().for_each(|known| *known = Server::new(self.now));
                }
            }
            Done::BatchSigned(batch) => {
                let log = self.log;
                if let Some(outstanding) = &mut self.batch
                    && Some(batch.log) == log
                    && outstanding.counter == batch.counter
                    && outstanding.message.is_none()
                {
                    let message = Message::Propose(Command::ChangeClients(*batch));
                    outstanding.message = Some(wire::encode(&message));
                    outstanding.retry.due = self.now;
                }
            }
            Done::Delegated(delegation) => self.delegated(delegation, out),
            Done::AggregateSigned(aggregate) => {
                let now = self.now;
                if let Some(current) = self.round_under(aggregate.header) {
                    current.signed(*aggregate, now, out);
                }
            }
            _ => {}
        }
    }

    /// Handles a server's rejection of the bundle. A stale one is superseded if `last` is a valid bundle of this node.
    fn bundle_refused(
        &mut self,
        from: PeerId,
        reason: Refused,
        last: Option<Bundle>,
        out: &mut Outbox,
    ) -> Handled {
        if reason != Refused::StaleEpoch {
            self.standby.servers.remove(&from);
            if let Some(server) = self.servers.get_mut(&from) {
                server.refused = Some(reason);
            }
            return Err(("bundle", reason));
        }
        self.bundle.supersede(last, &self.checks, out)
    }

    /// Records which log a server has named. Returns whether that is the log that this aggregator then works for.
    fn speaks_of(&mut self, server: PeerId, log: LogId) -> bool {
        if let Some(server) = self.servers.get_mut(&server) {
            (server.log, server.refused) = (Some(log), None);
        }
        self.choose_log();
        self.log == Some(log)
    }

    /// Switches to the log that most linked, trusted servers name. The current log wins a tie.
    fn choose_log(&mut self) {
        let mut votes: BTreeMap<LogId, usize> = BTreeMap::new();
        for (_, server) in self.believed_servers() {
            let Some(log) = server.log else { continue };
            let count = votes.entry(log).or_default();
            *count = count.saturating_add(1);
        }
        let present = self.log.and_then(|log| votes.get(&log)).copied().unwrap_or(0);
        let most = votes.values().copied().max().unwrap_or(0);
        if most > present {
            let log = votes.into_iter().find(|(_, count)| *count == most).map(|(log, _)| log);
            if self.log != log {
                self.start_log(log);
            }
        }
    }

    /// Sets the servers that the operators' statements name.
    pub fn set_stated_servers(&mut self, stated: Pins) {
        self.belief.set_stated(stated);
    }

    /// Whether a peer that claims to be a server is trusted.
    #[must_use]
    pub fn believes(&self, server: &PeerId) -> bool {
        self.belief.believes(server) || !self.checks.enforce(Check::ServersBelieved)
    }

    /// The linked, trusted servers.
    fn believed_servers(&self) -> impl Iterator<Item = (&PeerId, &Server)> {
        self.servers.iter().filter(|(server, _)| self.believes(server))
    }

    /// Discards all state that came from servers, after the trusted set was replaced.
    fn forget(&mut self) {
        self.servers.values_mut().for_each(|known| *known = Server::new(self.now));
        self.start_log(None);
        // No request is needed: a server that has approved the bundle answers it with the registry.
        self.wanted = None;
    }

    fn start_log(&mut self, log: Option<LogId>) {
        if let (Some(last), Some(newest)) = (self.log, self.headers.back()) {
            self.rounds.retain(|(log, _)| *log != last);
            self.rounds.push_back((last, newest.round));
            if self.rounds.len() > LOGS_KEPT {
                self.rounds.pop_front();
            }
        }
        self.log = log;
        self.replicas = Replicas::default();
        self.wanted = Some(Retry::at(self.now));
        self.absent = Absences::default();
        self.barred.clear();
        self.batch = None;
        self.batch_len = ClientBatch::LEN_MAX;
        self.current = None;
        self.headers.clear();
        self.records = RecordStore::default();
        self.farewells.clear();
        self.queue.clear();
        self.later.clear();
        for client in self.clients.values_mut() {
            client.queued = false;
            client.not_before = Time::default();
        }
    }

    /// Whether a majority of the trusted servers has signed the header or reported it as live.
    fn is_vouched(&self, live: &LiveHeader, digest: Digest) -> bool {
        let said = self.believed_servers().filter(|(_, server)| server.said == Some(digest));
        let signed = live.header.roster();
        let vouchers = said.map(|(server, _)| *server).chain(signed).collect();
        self.stand_for(&vouchers)
    }

    /// Whether `vouchers` include a majority of the trusted servers.
    fn stand_for(&self, vouchers: &BTreeSet<PeerId>) -> bool {
        let has_left = |server: &PeerId| self.farewells.contains_key(server);
        let speaks = |server: &PeerId| self.servers.get(server).is_some_and(|known| known.log == self.log);
        self.belief.is_vouched(vouchers, has_left, speaks) || !self.checks.enforce(Check::ServersBelieved)
    }

    /// Trusts the roster of an accepted header, and validates the stored registry versions against it.
    fn believe(&mut self, header: &Header, out: &mut Outbox) {
        let was_blank = self.belief.is_blank();
        if self.belief.learn(header.roster()) {
            out.report(Report::ServersBelieved { servers: self.belief.kept().servers });
        }
        if was_blank && self.replicas.pinned(header.clients).is_none() {
            // Before the first header every server was trusted, so the registry may be forged.
            self.replicas.discard_from(RegistryVersion(0));
        }
        // A repeat pins the registry of its first round, which may be out of date.
        if header.repeat.is_none() {
            self.validate_replicas(header.clients);
        }
    }

    /// Verifies and stores servers' farewells. Clients get them when one is added, and when they link.
    fn farewell(&mut self, announcements: &[Announcement], out: &mut Outbox) -> Handled {
        // Accept all or none. A farewell that was stored but not forwarded would be skipped when an honest server sends
        // it.
        let mut news: Vec<Verified<Announcement>> = Vec::new();
        for announcement in announcements {
            let known = self.farewells.get(&announcement.server);
            if Some(announcement.log) != self.log
                || known.is_some_and(|known| known.counter >= announcement.counter)
            {
                continue;
            }
            if announcement.standing != AnnouncedState::Leaving {
                return Err(("retired", Refused::Malformed));
            }
            news.push(match news.iter().find(|earlier| ***earlier == *announcement) {
                Some(verified) => *verified,
                None => announcement.verified(&self.checks).map_err(|reason| ("retired", reason))?.cloned(),
            });
        }
        let mut fresh = false;
        for farewell in news {
            if self.farewells.len() >= FAREWELLS_KEPT && !self.farewells.contains_key(&farewell.server) {
                // Any peer can generate a key and sign a farewell with it, so those of trusted servers take priority.
                if !self.belief.believes(&farewell.server) {
                    continue;
                }
                let least = self.farewells.keys().min_by_key(|server| self.belief.believes(server)).copied();
                self.farewells.retain(|server, _| Some(*server) != least);
            }
            self.farewells.insert(farewell.server, farewell);
            fresh = true;
        }
        if fresh {
            out.send_all(listeners(&self.clients, self.relays.as_deref()), &self.retired());
        }
        Ok(())
    }

    fn retired(&self) -> Message {
        Message::Retired { announcements: self.farewells.values().map(|word| **word).collect() }
    }

    /// Runs the timers and retries that are due.
    fn advance(&mut self, out: &mut Outbox) {
        self.bundle.start(self.config.epoch, out);
        if self.is_standby() {
            // Servers do not send a standby the registry. Once it is promoted, they answer its bundle with it.
            self.wanted = None;
        }
        self.repeat_bundle(out);
        self.repeat_batch(out);
        self.repeat_wanted(out);
        self.plan_batch(out);
        self.pin(out);
        self.advance_round(out);
        self.assign_relays(out);
        if let Some((from, attempts)) = self.records.next_request(self.now, self.config.resend)
            && let Some(server) = self.server(attempts)
        {
            out.send(server, &Message::RecordsWanted { from });
        }
    }

    fn repeat_bundle(&mut self, out: &mut Outbox) {
        let Some(bundle) = self.bundle.settled() else { return };
        let pace = self.config.resend.saturating_mul(BUNDLE_PACE);
        let (mut message, is_standby) = (None, self.is_standby());
        for (peer, server) in &mut self.servers {
            if (server.log.is_none() || is_standby) && server.bundle.due <= self.now {
                if self.belief.believes(peer) {
                    server.bundle.again(self.now, pace);
                } else {
                    // An untrusted server may answer each time with the whole registry, which is then ignored.
                    server.bundle.back_off(self.now, pace);
                }
                let bytes = message.get_or_insert_with(|| wire::encode(&Message::Bundle(bundle.clone())));
                out.push(Effect::Send { to: *peer, bytes: Arc::clone(bytes) });
            }
        }
    }

    /// The server to use for an attempt. Attempts rotate through the trusted servers that name the current log.
    fn server(&self, attempts: u32) -> Option<PeerId> {
        let speak = self.believed_servers().filter(|(_, server)| server.log == self.log);
        let servers: Vec<PeerId> = speak.map(|(peer, _)| *peer).collect();
        let attempts = usize::try_from(attempts).unwrap_or(0);
        servers.get(attempts.checked_rem(servers.len())?).copied()
    }

    /// Asserts the invariants that hold between inputs.
    fn check(&self) {
        self.belief.check();
        self.bundle.check();
        assert!(
            self.rounds.len() <= LOGS_KEPT,
            "{} earlier logs are kept, above the limit of {LOGS_KEPT}",
            self.rounds.len()
        );
        self.absent.check();
        self.records.check();
        assert!(
            self.headers.len() <= HEADERS_KEPT,
            "{} headers are kept, above the limit of {HEADERS_KEPT}",
            self.headers.len()
        );
        assert!(
            self.farewells.len() <= FAREWELLS_KEPT,
            "{} retirement notices are kept, above the limit of {FAREWELLS_KEPT}",
            self.farewells.len()
        );
        self.replicas.check();
        assert!(
            self.log.is_some() || self.registry().is_none(),
            "the aggregator has a client registry, but no log"
        );
        let record = self.newest().is_none_or(|record| Some(record.log) == self.log);
        assert!(record, "the newest record is not from the current log {:?}", self.log);
        assert!(
            (1..=ClientBatch::LEN_MAX).contains(&self.batch_len),
            "the client batch size {} is outside 1 to {}",
            self.batch_len,
            ClientBatch::LEN_MAX
        );
        if let Some(batch) = &self.batch {
            let len = batch.register.len().max(batch.expire.len());
            assert!(
                (1..=ClientBatch::LEN_MAX).contains(&len),
                "a client batch has {len} changes, outside 1 to {}",
                ClientBatch::LEN_MAX
            );
            let open = self.registry().is_none_or(|registry| registry.counter() < batch.counter);
            assert!(
                open,
                "client batch {:?} is still outstanding although the registry has reached its counter",
                batch.counter
            );
        }
        if let Some(current) = &self.current {
            assert!(
                self.log == Some(current.header().log),
                "live round {} is from another log than the current one, {:?}",
                current.header().round,
                self.log
            );
            let newest = self.headers.back().map(|known| known.digest);
            assert_eq!(
                newest,
                Some(current.digest()),
                "live round {} does not have the newest header",
                current.header().round
            );
            current.check();
        }
    }
}

impl Known {
    /// The disclaimers of the header, if its whole roster gave one.
    fn disclaimed(&self) -> Option<Message> {
        let disclaimers: Option<Vec<_>> =
            self.roster.iter().map(|server| Some(**self.disclaimers.get(server)?)).collect();
        Some(Message::Disclaimed { disclaimers: disclaimers? })
    }
}

/// Maps a header's verification error to the reason that is reported.
pub(crate) const fn reason(invalid: &Invalid) -> Refused {
    match invalid {
        Invalid::EmptyRoster | Invalid::DisorderedRoster => Refused::UnsortedRoster,
        Invalid::SignatureCount { .. } => Refused::NotLive,
        Invalid::Signer { .. } => Refused::NotInRoster,
        Invalid::OtherHeader { .. } => Refused::WrongHeader,
        Invalid::Refusals { .. } => Refused::WrongLength,
        Invalid::TooManyRefused { .. } => Refused::TooMany,
        Invalid::Signature { .. } => Refused::BadSignature,
    }
}

#[cfg(test)]
mod tests;
