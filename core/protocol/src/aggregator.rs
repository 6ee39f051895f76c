//! The role of the aggregator: it brings clients into the registry, shows them live headers, folds their envelopes and
//! hands the committee's records on. It is trusted for liveness only and learns nothing.
//!
//! It takes the word of servers that it has reason to believe, and of no others: whoever says that he is a server may be a
//! stranger. All linked servers get its bundle, because those that have to approve it are more than those that it knows.
//!
//! ```text
//! servers ── Registry, RegistryChanged, Live, Record, Retired ──▶ aggregator ── LiveFor, Record, Retired ──▶ clients
//! servers ◀── Bundle, Propose(ChangeClients), Aggregate ───────── aggregator ◀── Bundle, Envelope ────────── clients
//! servers ── Disclaimed: by one server ─────────────────────────▶ aggregator ── Disclaimed: by the roster ─▶ clients
//! ```
//!
//! Whatever matters is repeated until its effect shows: the bundle until a server speaks of its log, a batch until it is
//! in the registry, the aggregate until it is applied. A lost message costs time and nothing else.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

#[doc(hidden)]
pub use self::TrustedServers as Believed;
use self::absences::Absences;
use self::absentees::Absentees;
pub use self::absentees::ROUNDS_LEFT_OUT;
use self::allow_list::AllowList;
use self::countersignatures::Forwarder;
use self::delegating::{Relays, listeners};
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
#[doc(hidden)]
pub use crate::relay;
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
mod absentees;
mod allow_list;
mod countersignatures;
mod delegating;
mod fold_timer;
mod folding;
mod live_round;
mod participants;
mod paths;
mod record_store;
mod records;
mod registration;
mod replicas;
mod standby;
mod trusted_servers;

/// What an aggregator is told at its start.
#[derive(Clone, Debug)]
pub struct Config {
    /// This node.
    pub me: PeerId,
    /// The instance.
    pub instance: UniqueId,
    /// The epoch of the first bundle: one above the last one used, as far as that is known. A server that knows a later
    /// one says so.
    pub epoch: Epoch,
    /// The shape of the vector; headers with another one are refused.
    pub params: RoundParams,
    /// Servers that are believed (`ZIPNET_SERVERS`).
    pub pins: Vec<PeerId>,
    /// Whom the operator pointed this node to (`ZIPNET_BOOTSTRAP`). Without pins, the servers among them are believed.
    pub bootstrap: Vec<PeerId>,
    /// What the process before kept of whom it believed.
    pub believed: TrustedServers,
    /// How long after the receipt of a live header envelopes are waited for, if enough came earlier. Extended while
    /// they still arrive.
    pub fold_deadline: Duration,
    /// After how long something without a visible effect is sent again.
    pub resend: Duration,
    /// For how long a registered client may be without a link before it is expired.
    pub expire_after: Duration,
}

/// The most records that are kept for clients that ask.
pub const RECORDS_KEPT: usize = 64;

/// The most bytes of broadcasts that are kept for clients that ask; the newest record is kept in any case.
pub const RECORD_BYTES_KEPT: usize = 64 << 20;

/// The most records sent for one request.
const RECORDS_PER_ANSWER: usize = 16;

/// Versions of the registry that are kept for headers that pin them.
const REPLICAS_KEPT: usize = 8;

/// Once so many changes of the registry came between two headers that one more could push out the version that the next
/// header pins, each further one waits for so many times [`Config::resend`].
const CHANGE_PAUSE: u32 = 5;

/// Headers whose rosters are kept to check records with.
pub(crate) const HEADERS_KEPT: usize = 64;

/// The most logs whose newest round is remembered after the aggregator has turned to another one.
const LOGS_KEPT: usize = 16;

/// The most disclaimed headers that a client is told of when it links or asks: the newest.
pub(crate) const DISCLAIMED_PER_ANSWER: usize = 4;

/// A bundle is repeated this many times less often than other things: servers that know it send the registry each time.
pub(crate) const BUNDLE_PACE: u32 = 5;

/// While too few clients take part, the servers are told so this many times less often than other things.
const TURNOUT_PACE: u32 = 2;

/// After so many repetitions without effect a batch is given up, and a smaller one is tried.
const BATCH_PATIENCE: u32 = 5;

/// How often a missing record is asked for before it is given up.
const RECORD_PATIENCE: u32 = 5;

/// A client whose bundle alone was not accepted waits for so many times [`Config::resend`].
const CLIENT_PENALTY: u32 = 5;

const _: () =
    assert!(RECORDS_KEPT >= committee::RECORDS_KEPT, "whoever comes late finds more than servers have");
const _: () = assert!(HEADERS_KEPT >= RECORDS_KEPT, "the roster of each record that is kept is known");
const _: () = assert!(RECORDS_PER_ANSWER <= RECORDS_KEPT && DISCLAIMED_PER_ANSWER <= HEADERS_KEPT);

/// What an aggregator waits for, as [`Deadline`] says it.
const REGISTRY: &str = "the client registry";
const PAUSE: &str = "the next change of the client registry";

/// The machine of an aggregator.
#[derive(Debug)]
pub struct Aggregator<C> {
    config: Config,
    checks: C,
    /// The latest moment that this machine was told about.
    now: Time,
    bundle: OwnBundle,
    /// Which servers are believed.
    belief: Belief,
    /// Linked servers, also those that are not believed.
    servers: BTreeMap<PeerId, Server>,
    clients: BTreeMap<PeerId, Client>,
    /// Linked clients whose bundle is not in the registry, in the order they came.
    queue: VecDeque<PeerId>,
    /// Those whose bundle was not accepted, by when their turn comes again.
    later: BTreeSet<(Time, PeerId)>,
    /// The log that most believed linked servers speak of.
    log: Option<LogId>,
    replicas: Replicas,
    /// The registry must be asked for.
    wanted: Option<Retry>,
    absent: Absences,
    absentees: Absentees,
    allow_list: AllowList,
    batch: Option<Batch>,
    /// The most entries of the next batch.
    batch_len: usize,
    /// How many clients at the front of the queue remain of a batch that had a barred one.
    resubmitted: usize,
    current: Option<LiveRound>,
    /// Rosters of the newest live headers, oldest first; all of `log`.
    headers: VecDeque<Known>,
    /// The newest live round of logs that this aggregator worked for before: there is no way back behind it.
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
    /// Of the round.
    pub header: &'a Header,
    /// Since when it waits for that.
    pub since: Time,
    /// Servers that have not put the aggregate into the log; `None`: it is not made yet.
    pub missing: Option<Vec<PeerId>>,
}

/// A linked server.
#[derive(Clone, Copy, Debug)]
struct Server {
    /// The log that it spoke of since it was linked and told of the present bundle.
    log: Option<LogId>,
    /// The header that it said is live, last.
    said: Option<Digest>,
    /// Why it does not take the bundle, as it said last.
    refused: Option<Refused>,
    /// When it is told of the bundle again.
    bundle: Retry,
}

impl Server {
    /// One that was linked just now, or has to be told of another bundle.
    const fn new(now: Time) -> Self {
        Self { log: None, said: None, refused: None, bundle: Retry::at(now) }
    }
}

/// A client that is linked with this aggregator or with one of its relays.
#[derive(Clone, Debug, Default)]
struct Client {
    /// The newest one.
    bundle: Option<Verified<Bundle>>,
    /// In [`Aggregator::queue`] or in the outstanding batch.
    queued: bool,
    /// Its bundle was not accepted: not before this moment.
    not_before: Time,
    /// When it was last shown a header because it had sent its bundle.
    shown: Option<Time>,
    /// When it was last sent records because it had asked.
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
    /// Servers that say of a client to register that it may not.
    barred: BTreeMap<PeerId, BTreeSet<PeerId>>,
    /// Once signed.
    message: Option<Arc<[u8]>>,
    retry: Retry,
}

/// A live header as records need it.
#[derive(Clone, Debug)]
struct Known {
    round: Round,
    digest: Digest,
    roster: Vec<PeerId>,
    previous: Digest,
    /// By servers of the roster.
    disclaimers: BTreeMap<PeerId, Verified<Disclaimer>>,
}

impl<C: Checks> Aggregator<C> {
    /// An aggregator at its start.
    ///
    /// # Panics
    /// If the configuration contradicts itself.
    pub fn new(config: Config, checks: C) -> Self {
        assert!(!config.resend.is_zero(), "what is repeated without a pause keeps everybody from working");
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
            absentees: Absentees::default(),
            allow_list: AllowList::default(),
            batch: None,
            batch_len: ClientBatch::LEN_MAX,
            resubmitted: 0,
            current: None,
            headers: VecDeque::new(),
            rounds: VecDeque::new(),
            records: RecordStore::default(),
            countersignatures: None,
            relays: None,
            standby: Standby::default(),
            farewells: BTreeMap::new(),
            stopped: false,
        }
    }

    /// Applies one input. The only function that changes an aggregator. At a stop it holds nothing that others need; a round
    /// that it folds is lost.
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
            let pause = self.replicas.pause_ends(self.config.resend).filter(|end| *end > now);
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

    /// How many clients are linked.
    #[must_use]
    pub fn linked_clients(&self) -> usize {
        self.clients.len()
    }

    /// What the next process of this aggregator should know about whom to believe.
    #[must_use]
    pub fn believed(&self) -> TrustedServers {
        self.belief.kept()
    }

    /// The round of the last live header that too few trusted servers supported, unless one was accepted since.
    #[must_use]
    pub const fn untrusted_round(&self) -> Option<Round> {
        self.belief.rejected()
    }

    /// Whether a linked server is believed.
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
                // What went over the link before may be lost.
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
                    // All servers are told, also those that know an earlier bundle.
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

    /// A server does not take this bundle. If it knows a later one that is really this node's, the next epoch is free.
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

    /// Takes note of the log that a server speaks of. False: it is not the log that this aggregator works for.
    fn speaks_of(&mut self, server: PeerId, log: LogId) -> bool {
        if let Some(server) = self.servers.get_mut(&server) {
            (server.log, server.refused) = (Some(log), None);
        }
        self.choose_log();
        self.log == Some(log)
    }

    /// Works for the log that most believed linked servers speak of. A tie changes nothing, unless no server speaks of the
    /// present one.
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

    /// Whether a peer that says it is a server is believed.
    #[must_use]
    pub fn believes(&self, server: &PeerId) -> bool {
        self.belief.believes(server) || !self.checks.enforce(Check::ServersBelieved)
    }

    /// Linked servers that are believed.
    fn believed_servers(&self) -> impl Iterator<Item = (&PeerId, &Server)> {
        self.servers.iter().filter(|(server, _)| self.believes(server))
    }

    /// What servers said so far is worth nothing.
    fn forget(&mut self) {
        self.servers.values_mut().for_each(|known| *known = Server::new(self.now));
        self.start_log(None);
        // Whoever takes the bundle sends it.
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

    /// Whether a majority of the believed has signed the header, or says that it is live.
    fn is_vouched(&self, live: &LiveHeader, digest: Digest) -> bool {
        let said = self.believed_servers().filter(|(_, server)| server.said == Some(digest));
        let signed = live.header.roster();
        let vouchers = said.map(|(server, _)| *server).chain(signed).collect();
        self.stand_for(&vouchers)
    }

    /// Whether these are a majority of the believed.
    fn stand_for(&self, vouchers: &BTreeSet<PeerId>) -> bool {
        let has_left = |server: &PeerId| self.farewells.contains_key(server);
        let speaks = |server: &PeerId| self.servers.get(server).is_some_and(|known| known.log == self.log);
        self.belief.is_vouched(vouchers, has_left, speaks) || !self.checks.enforce(Check::ServersBelieved)
    }

    /// The roster of a header that is vouched for is believed.
    fn believe(&mut self, header: &Header, out: &mut Outbox) {
        let was_blank = self.belief.is_blank();
        if self.belief.learn(header.roster()) {
            out.report(Report::ServersBelieved { servers: self.belief.kept().servers });
        }
        if was_blank && self.replicas.pinned(header.clients).is_none() {
            // Anybody may have sent it.
            self.replicas.discard_from(RegistryVersion(0));
        }
        // A repeat pins the registry of its first round, which may be out of date.
        if header.repeat.is_none() {
            self.validate_replicas(header.clients);
        }
    }

    /// Servers say that they leave for good. Clients are told once of each, and when they link.
    fn farewell(&mut self, announcements: &[Announcement], out: &mut Outbox) -> Handled {
        // All or none: one that was kept and not passed on would be no news when an honest server tells it.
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
                // Anybody can make a key and say farewell with it.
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

    /// Does what is due.
    fn advance(&mut self, out: &mut Outbox) {
        self.bundle.start(self.config.epoch, out);
        if self.is_standby() {
            // Servers would not answer. Once it is promoted, they answer its bundle with the registry.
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
                    // It may answer with the whole registry each time, and not be heard.
                    server.bundle.back_off(self.now, pace);
                }
                let bytes = message.get_or_insert_with(|| wire::encode(&Message::Bundle(bundle.clone())));
                out.push(Effect::Send { to: *peer, bytes: Arc::clone(bytes) });
            }
        }
    }

    /// The server for an attempt: the lowest that speaks of the log first, then one after the other.
    fn server(&self, attempts: u32) -> Option<PeerId> {
        let speak = self.believed_servers().filter(|(_, server)| server.log == self.log);
        let servers: Vec<PeerId> = speak.map(|(peer, _)| *peer).collect();
        let attempts = usize::try_from(attempts).unwrap_or(0);
        servers.get(attempts.checked_rem(servers.len())?).copied()
    }

    /// What holds between any two inputs.
    fn check(&self) {
        self.belief.check();
        self.bundle.check();
        assert!(self.rounds.len() <= LOGS_KEPT, "old logs are forgotten");
        self.absent.check();
        self.records.check();
        assert!(self.headers.len() <= HEADERS_KEPT, "old headers are forgotten");
        assert!(self.farewells.len() <= FAREWELLS_KEPT, "old farewells are forgotten");
        self.replicas.check();
        assert!(self.log.is_some() || self.registry().is_none(), "a registry is that of a log");
        let record = self.newest().is_none_or(|record| Some(record.log) == self.log);
        assert!(record, "the records are those of the log");
        assert!((1..=ClientBatch::LEN_MAX).contains(&self.batch_len), "a batch has room for somebody");
        if let Some(batch) = &self.batch {
            let len = batch.register.len().max(batch.expire.len());
            assert!((1..=ClientBatch::LEN_MAX).contains(&len), "a batch changes something, and not too much");
            let open = self.registry().is_none_or(|registry| registry.counter() < batch.counter);
            assert!(open, "the outstanding batch is not in the registry");
        }
        if let Some(current) = &self.current {
            assert!(self.log == Some(current.header().log), "the live round is one of the log");
            let newest = self.headers.back().map(|known| known.digest);
            assert_eq!(newest, Some(current.digest()), "the live round is the newest that was seen");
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

/// The reason of a refusal, in the machine's terms.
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
