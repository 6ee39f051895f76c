//! The event loop of a node, and its connections.
//!
//! Everything that happens to a node passes through one queue. Decisions are made by a state machine of [`zipnet_core`]
//! or by a pure rule of [`crate::connection::admit`]. Role-specific behavior is delegated to a [`Driver`].
//!
//! - `start`: construction; `inbox`: the queues; `alarm`: timers; `check`, `invariants`: what holds between events
//! - `handshake`, `links`: from a connection to a link; `frames`: incoming messages; `records`: shorter forms
//! - `evidence`, `counterparts`: attestation of linked peers, and of the nodes that share pads with this one
//! - `downloads`: requests for the files of an aggregator's archive
//! - `access`: which links of a private instance get rounds and history
//! - `freezes`, `clock_lag`: when this node itself did not run; `overload`: the connections that its limits have cost
//! - `readers`: the limits on readers that are exempt from attestation
//! - `peers`, `dial`, `last_seen`: where peers are, and when they are dialled; `routes`: over UDP or TCP
//! - `statements`: the operators' statements; `lists`: which peers have allow-lists
//! - `offers`: the descriptions that the peers' operators have applied
//! - `work`: the keyring's jobs; `view`: the status; `written`: write tracking for small files

mod access;
mod alarm;
mod check;
mod clock_lag;
mod counterparts;
mod dial;
mod downloads;
pub mod driver;
mod evidence;
mod frames;
mod freezes;
mod handshake;
mod inbox;
mod invariants;
mod last_seen;
mod links;
mod lists;
mod offers;
mod overload;
mod peers;
mod readers;
mod records;
mod routes;
mod start;
mod statements;
mod view;
mod work;
mod written;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use futures_channel::mpsc;
use futures_util::StreamExt;
use futures_util::future::{AbortHandle, Either, select};
use openraft_rt::AsyncRuntime;
use zipnet_core::crypto::key::Identity;
use zipnet_core::crypto::random::Random;
use zipnet_core::keyring::Keyring;
use zipnet_core::layout::params::RoundParams;
use zipnet_core::machine::{Effect, Input};
use zipnet_core::signatures::countersign::Exchange;
use zipnet_core::types::id::{PeerId, Role};
use zipnet_core::types::time::Time;
use zipnet_facts::ExitCode;

use self::alarm::Alarm;
use self::clock_lag::ClockLag;
pub use self::dial::BACKOFF_MAX;
use self::dial::Dial;
use self::downloads::Downloads;
use self::evidence::Attesting;
use self::freezes::Freezes;
pub use self::inbox::Mailbox;
use self::inbox::{Inbox, LoopEvent};
use self::last_seen::Remembered;
use self::links::HELLO_TIMEOUT;
pub use self::links::{Entry, Gone, Linked, Links};
use self::offers::Offers;
use self::overload::Overload;
use self::records::LastForms;
use self::routes::RouteChoice;
pub use self::start::{RESEND, Startup};
pub use self::written::Written;
use crate::config::{Config, PeerAddress};
use crate::connection::admit::counterparts::Counterparts;
use crate::connection::admit::duplicates::CHALLENGE;
use crate::connection::admit::{Admission, Duplicates, Own};
use crate::connection::frame::{Farewell, Frame, Refusal, Stage};
use crate::connection::gossip::book::PeerBook;
use crate::connection::gossip::{self, FailureDetector};
use crate::connection::rate_limit::RateLimiter;
use crate::connection::transport::{Address, LinkError};
use crate::control::{Control, Controls, Exit, KnownOffers, NoTransfer};
use crate::endpoint::driver::Driver;
use crate::event::Event;
use crate::host::{Conn, Files, Host, with_files};
use crate::state_files::statement_store::Statements;
use crate::status::Nodes;

/// The interval of periodic work on links, peers and membership.
pub const HOUSEKEEPING: Duration = Duration::from_millis(500);
/// The same interval for a node that only dials, while nothing changes.
const QUIET_HOUSEKEEPING: Duration = Duration::from_secs(8);
/// How long after the last change of a peer or a connection that interval applies.
const QUIET_AFTER: Duration = Duration::from_secs(5);
/// The shortest time between two checks of a simulated node's whole state: every eighth housekeeping.
const STATE_CHECK: Duration = HOUSEKEEPING.saturating_mul(8);
/// How long the status page shows that a peer refused this node, or this node's limits a peer.
const REFUSAL_SHOWN: Duration = Duration::from_secs(60);

const _: () = assert!(BACKOFF_MAX.as_secs() < REFUSAL_SHOWN.as_secs(), "a lasting refusal stays visible");
const _: () =
    assert!(HELLO_TIMEOUT.as_secs() > CHALLENGE.as_secs(), "HELLO_TIMEOUT does not exceed CHALLENGE");

/// The state of a node that announces its address and takes part in gossip.
struct Listener {
    address: Address,
    gossip: Box<dyn FailureDetector>,
    /// The linked peers to which gossip has announced this node.
    contacts: BTreeSet<PeerId>,
}

/// The history of stalls, which decides what is logged and which delays are blamed on peers.
#[derive(Debug)]
pub struct Stalls {
    /// The names of the causes that were last logged. Empty while rounds finish.
    logged: Vec<&'static str>,
    /// When rounds last finished in time, or stalled for a known cause.
    pub explained_at: Time,
    /// When consensus was last unavailable. No node is blamed for delays before then.
    pub unagreed_at: Time,
}

/// One node's connections and event loop. [`Startup`] makes one.
#[expect(missing_debug_implementations, reason = "it holds keys and trait objects")]
pub struct Endpoint<H: Host> {
    /// The node's environment.
    pub host: H,
    /// The node's settings, with the attestation policy that is in force now.
    pub config: Config,
    /// The fixed part of this node's hello.
    pub own: Own,
    identity: Identity,
    keyring: Keyring<H::Checks>,
    backlog: work::Backlog,
    /// Randomness that need not be secret.
    pub random: Random,
    /// The peers to dial first. A server that has given up its log adds the owner of the other log.
    pub bootstrap: Vec<PeerAddress>,
    /// Those of them that are not a descriptor's address hints. No statement removes them.
    own_bootstrap: Vec<PeerAddress>,
    /// A client's relays, or a relay's aggregators. They are dialled at these addresses.
    pub uplinks: Vec<PeerAddress>,
    /// The peers that the operator named besides the bootstrap peers.
    pins: Vec<PeerId>,

    /// All connections.
    pub links: Links<Conn<H>>,
    overload: Overload,
    duplicates: Duplicates,
    admission: Admission,
    /// When and how the node exits after a refusal, unless a server accepts it first.
    pending_exit: Option<(Time, Exit)>,
    attesting: Attesting,
    /// The attestation of the nodes that share pads with this one.
    pub counterparts: Counterparts,
    /// Limits each peer's requests.
    pub rate_limiter: RateLimiter,
    /// The bootstrap peers and members that refuse this node, with the reason, their role and the last time.
    refusals: BTreeMap<PeerId, (Refusal, Option<Role>, Time)>,
    /// The round parameters of refused peers, with the time of the last warning about each.
    other_params: BTreeMap<RoundParams, Time>,

    dials: BTreeMap<Address, Dial>,
    routes: RouteChoice,
    /// The signed addresses of servers and aggregators.
    pub book: PeerBook,
    listener: Option<Listener>,
    /// The driver's members and the peers that the operator named. Unregistered peers cannot displace them.
    pub members: BTreeSet<PeerId>,
    remembered: Remembered,
    /// `None` without a descriptor.
    statements: Option<Statements>,
    downloads: Downloads,
    offers: Offers,
    /// See [`Handle::record_messages`](crate::control::Handle::record_messages).
    record_copies: Option<mpsc::Sender<Bytes>>,

    /// The history of stalled rounds.
    pub stalls: Stalls,
    /// When the event loop began.
    pub started: Time,
    housekeeping_at: Time,
    freezes: Freezes,
    clock_lag: ClockLag,
    /// Housekeeping does not slow down before this time.
    active_until: Time,
    announce_at: Time,
    /// Whether this process has outbid an entry of another process with its identity.
    has_outbid: bool,
    /// Peers are not asked for entries before this time, so that a short announce interval stays within their limit.
    pull_from: Time,
    /// Whether an orderly stop was requested.
    pub stopping: bool,
    /// Ends the event loop once it is set.
    pub end: Option<Exit>,
    inbox: Inbox<Conn<H>>,
    acceptor: AbortHandle,
}

impl<H: Host> Endpoint<H> {
    /// Runs the event loop until the node is stopped, refused or broken, then closes all connections.
    pub async fn run(&mut self, driver: &mut dyn Driver<H>, controls: &mut Controls) -> Exit {
        self.use_stored_statements(driver);
        self.offers.set_own(controls.offer.clone());
        let mut orphaned = false;
        let mut state_check_at = Time::default();
        let (mut alarm, mut expiry) = (Alarm::new(), Alarm::new());
        loop {
            let now = self.host.now();
            driver.review_route(self, now);
            let is_housekeeping = self.housekeeping_at <= now;
            self.tick(driver, now);
            self.run_effects(driver);
            self.follow_counterparts(driver, now);
            if self.housekeeping_at > now.after(HOUSEKEEPING)
                && !self.is_quiet(driver, now, self.housekeeping_at)
            {
                self.stay_active(now);
            }
            if let Some(exit) = self.end.take() {
                self.close(driver).await;
                return exit;
            }
            self.check(now);
            driver.check(self, now);
            if H::FOLLOWS && is_housekeeping && state_check_at <= now {
                state_check_at = now.after(STATE_CHECK);
                self.check_state(driver, now);
            }
            alarm.set(&self.host, driver.deadline().min(self.due()));
            // No event of a message ends this wait. After a suspension, that would run the late timers sooner in a client
            // that writes than in one that does not.
            loop {
                driver.expire(self);
                if let Some(due) = driver.next_expiry().filter(|_| self.host.times_deadlines()) {
                    expiry.set(&self.host, due);
                }
                let asked = async {
                    if orphaned { std::future::pending().await } else { controls.requests.next().await }
                };
                match select(self.inbox.next(), select(pin!(asked), select(&mut alarm, &mut expiry))).await {
                    Either::Left((Some(event), _)) => self.handle(driver, event),
                    Either::Left((None, _)) => unreachable!("the event queue was closed"),
                    Either::Right((Either::Left((Some(control), _)), _)) => {
                        let is_secret = matches!(
                            control,
                            Control::Publish { .. } | Control::Submit { .. } | Control::Expire(_)
                        );
                        if let Control::Offer(offer) = &control {
                            controls.offer.clone_from(offer);
                        }
                        self.control(driver, control);
                        if is_secret && !alarm.is_due(&self.host) {
                            self.run_effects(driver);
                            continue;
                        }
                    }
                    // The last handle is gone, so nothing could stop the node later.
                    Either::Right((Either::Left((None, _)), _)) => {
                        orphaned = true;
                        self.stop(driver);
                    }
                    Either::Right((Either::Right((Either::Left(_), _)), _)) => {}
                    Either::Right((Either::Right((Either::Right(_), _)), _)) => continue,
                }
                break;
            }
        }
    }

    /// The endpoint's own next deadline.
    pub(crate) fn due(&self) -> Time {
        self.housekeeping_at.min(self.duplicates.deadline())
    }

    fn tick(&mut self, driver: &mut dyn Driver<H>, now: Time) {
        if driver.deadline() <= now {
            self.feed(driver, Input::Tick);
        }
        if self.duplicates.deadline() <= now {
            let mut orders = Vec::new();
            self.duplicates.tick(now, &mut orders);
            self.obey(driver, orders);
        }
        if self.housekeeping_at <= now {
            self.freezes = self.freezes_at(now);
            self.clock_lag.sample(now, self.host.wall_clock());
            self.housekeeping_at = now.after(HOUSEKEEPING);
            self.tick_gossip(now);
            self.housekeep(driver, now);
            let later = now.after(QUIET_HOUSEKEEPING).min(self.announce_at);
            if self.is_quiet(driver, now, later) {
                self.housekeeping_at = self.housekeeping_at.max(later);
            }
        }
    }

    /// Whether this node was frozen or suspended so recently that its peers may not have reached it again.
    pub(crate) fn is_resuming(&self, now: Time) -> bool {
        now < self.freezes_at(now).recovered_at
    }

    /// The time by a clock that stops while this node is frozen or suspended.
    pub(crate) fn running_time(&self, now: Time) -> Time {
        Time(0).after(now.since(Time(0).after(self.freezes_at(now).total)))
    }

    /// The time since an event that the monotonic clock has missed.
    pub fn missed_since(&self, event: Time, now: Time) -> Duration {
        self.clock_lag.since(event, now, self.host.wall_clock())
    }

    /// How much older than it seems the news may be that this node has read at that time.
    pub(crate) fn hidden_age(&self, read_at: Time, now: Time) -> Duration {
        self.freezes_at(now).hidden_age(now, now.since(read_at)).max(self.missed_since(read_at, now))
    }

    /// Includes a freeze that has just ended, because a request for the status can arrive before the next housekeeping.
    fn freezes_at(&self, now: Time) -> Freezes {
        self.freezes.after_housekeeping(self.housekeeping_at, now, self.host.wall_clock())
    }

    /// Whether housekeeping has nothing to do until `later`, unless a peer or a connection changes. The answer must not
    /// depend on a client's messages, because it moves the times at which the client sends.
    fn is_quiet(&self, driver: &dyn Driver<H>, now: Time, later: Time) -> bool {
        self.listener.is_none()
            && self.active_until <= now
            && self.pending_exit.is_none()
            && self.downloads.is_idle()
            && self.config.attestation.gate.is_none()
            && self.attesting.boot().is_none()
            && self.links.iter().all(|(_, entry)| entry.stage() == Stage::Linked)
            && driver.is_quiet_until(self, later)
    }

    /// Keeps housekeeping at its full rate after a peer or a connection has changed.
    fn stay_active(&mut self, now: Time) {
        self.active_until = now.after(QUIET_AFTER);
        self.housekeeping_at = self.housekeeping_at.min(now.after(HOUSEKEEPING));
    }

    /// Runs a task and queues its result for the event loop, unless that has ended.
    fn spawn(&self, task: impl Future<Output = LoopEvent<Conn<H>>> + Send + 'static) {
        let sender = self.inbox.sender.clone();
        drop(H::Runtime::spawn(async move { drop(sender.unbounded_send(task.await)) }));
    }

    /// Replaces a small file in the background.
    fn save(&self, name: &'static str, text: String, done: fn(io::Result<()>) -> LoopEvent<Conn<H>>) {
        let saving = with_files::<H::Runtime, _, _>(self.host.files(), move |files| files.write(name, &text));
        self.spawn(async move { done(saving.await) });
    }

    fn handle(&mut self, driver: &mut dyn Driver<H>, event: LoopEvent<Conn<H>>) {
        match event {
            LoopEvent::Accepted(connection) => self.connected(driver, connection),
            LoopEvent::Dialled { address, result } => self.dialled(driver, address, result),
            LoopEvent::Received { id, channel, message } => self.received(driver, id, channel, message),
            LoopEvent::Closed(id, error) => {
                if let (LinkError::Violation(violation), Some(entry)) = (error, self.links.get(id)) {
                    self.rejected("link", violation.name(), entry.peer);
                    // Any peer can connect, so the others could fill the log.
                    if self.members.contains(&entry.peer) {
                        self.host.observe(Event::Warned(format!(
                            "closed the link with peer={}, which violated the transport protocol: {}",
                            entry.peer.short(),
                            violation.name()
                        )));
                    }
                }
                if let LinkError::Closed(_) = error {
                    self.note_loss(id);
                }
                self.closed(driver, id, None);
            }
            LoopEvent::Worked(job, worked) => self.worked(driver, &job, worked),
            LoopEvent::AddressesSaved(result) => self.addresses_saved(result),
            LoopEvent::StatementsSaved(result) => self.statements_saved(driver, result),
            LoopEvent::Evidence(news) => self.evidence_news(driver, news),
            LoopEvent::Mail => driver.mail(self),
        }
    }

    /// Handles a request of the node's owner, who may no longer be waiting for the reply.
    fn control(&mut self, driver: &mut dyn Driver<H>, control: Control) {
        // This comes first, so that the machine's reaction to a list reaches exactly the peers on it.
        if let Control::ListClients(list) = &control {
            self.config.set_client_list(list.clone());
            self.review_access(driver);
        }
        let Some(control) = driver.control(self, control) else { return };
        match control {
            Control::Stop => self.stop(driver),
            Control::View(reply) => drop(reply.send(driver.view(self, self.host.now()))),
            Control::JudgeBy { gate, reply } => drop(reply.send(self.judge_by(driver, gate))),
            Control::Statement { statement, reply } => {
                self.offer_statement(*statement).map(|taken| reply.send(taken));
            }
            Control::Statements(reply) => {
                if let Some(known) = self.distribution() {
                    drop(reply.send(known));
                }
            }
            Control::Download { range, reply } => self.download(driver, range, reply),
            Control::History(text) => self.send_history(text),
            Control::Offer(offer) => self.offers.set_own(offer),
            Control::CopyRecords(copies) => self.record_copies = Some(copies),
            Control::Offers(reply) => {
                drop(reply.send(KnownOffers { own: self.own_offer(), peers: self.peer_offers() }));
            }
            // The rest are requests that this role does not serve.
            Control::Nodes(reply) => drop(reply.send(Nodes { complete: true, ..Nodes::default() })),
            Control::Transfer { reply, .. } => _ = reply.send(Err(NoTransfer::NotLeader(None))),
            Control::Clients { reply, .. } => drop(reply.send(Vec::new())),
            Control::Parts { reply, .. } => drop(reply.send(None)),
            Control::Publish { .. }
            | Control::Submit { .. }
            | Control::Expire(_)
            | Control::Retire
            | Control::RetireDead(_)
            | Control::Approve(_)
            | Control::Refuse(_)
            | Control::ListClients(_)
            | Control::AllowAbsent(_)
            | Control::AllowServers(_)
            | Control::ShowCheckpoint(..) => {}
        }
    }

    fn stop(&mut self, driver: &mut dyn Driver<H>) {
        if !self.stopping {
            self.stopping = true;
            self.host.observe(Event::Departing);
            self.feed(driver, Input::Stop);
        }
    }

    /// Keeps this node running when the committee refuses it, as if it had been accepted before.
    pub(crate) fn outlast_refusals(&mut self) {
        self.admission.takes_part();
    }

    /// Ends the event loop, unless it is already ending for another reason.
    pub fn exit(&mut self, code: ExitCode, reason: String) {
        self.end.get_or_insert(Exit { code, reason });
    }

    /// Gives the machine an input, and carries out its effects.
    fn feed(&mut self, driver: &mut dyn Driver<H>, input: Input) {
        self.run_effects(driver);
        driver.step(&self.host, input);
        self.run_effects(driver);
    }

    /// Carries out the machine's pending effects, and those that follow from them.
    pub(crate) fn run_effects(&mut self, driver: &mut dyn Driver<H>) {
        let mut done = VecDeque::new();
        let mut last_forms = LastForms::default();
        loop {
            match driver.next_effect(self) {
                Some(Effect::Send { to, bytes }) => self.send_message(&to, bytes, &mut last_forms),
                Some(Effect::Exchange { to, exchange }) => match Frame::Exchange((*exchange).clone()) {
                    frame @ Frame::Exchange(Exchange::Signatures(_)) => {
                        self.links.send_if_served(&to, &frame)
                    }
                    frame => self.links.send_frame(&to, &frame),
                },
                Some(Effect::Work(job)) => done.extend(self.work(job)),
                Some(Effect::Report(report)) => {
                    self.note_acceptance(&report);
                    self.host.observe(Event::Core(report));
                }
                Some(Effect::Past(report)) => self.host.observe(Event::Past(report)),
                Some(Effect::Stopped) => self.end = Some(Exit::clean()),
                Some(Effect::Propose(_) | Effect::HandOver) => {
                    unreachable!("a consensus effect was not handled by the server's driver")
                }
                None => match done.pop_front() {
                    Some(result) => driver.step(&self.host, Input::Done(result)),
                    None => return driver.effects_done(self),
                },
            }
        }
    }

    fn housekeep(&mut self, driver: &mut dyn Driver<H>, now: Time) {
        self.links.check_indexes();
        self.exit_if_refused();
        for id in self.links.overdue(now) {
            if let Some(entry) = self.links.get(id).filter(|entry| entry.stage() == Stage::Fresh) {
                self.rejected("hello", "overdue", entry.peer);
                self.note_loss(id);
            }
            self.closed(driver, id, None);
        }
        for id in driver.stale_links(self) {
            self.closed(driver, id, None);
        }
        for id in driver.unused_links(self, now) {
            self.closed(driver, id, Some(Farewell::Spare));
        }
        self.review_evidence(driver, now);
        self.review_readers(driver);
        self.review_counterparts(driver, now);
        self.review_members(driver, now);
        self.review_access(driver);
        self.promote_connections(driver);
        self.review_overload(now);
        self.review_offers(driver, now);
        driver.save(self);
        self.save_addresses(now);
        self.retry_saving_statements();
        if self.is_renewal_due(now) {
            self.announce();
        }
        if self.announce_at <= now {
            self.announce_at = now.after(self.config.announce_interval);
            self.book.expire(now);
            driver.announced(self, now);
            self.refusals.retain(|_, (.., at)| now.since(*at) < REFUSAL_SHOWN);
            if self.pull_from <= now {
                self.pull_from = now.after(frames::PEERS_WANTED.every);
                self.pull(now);
            }
        }
        self.dial(driver, now);
        self.advance_downloads(driver);
        driver.housekeep(self, now);
        self.log_stalls(driver);
    }

    async fn close(&mut self, driver: &mut dyn Driver<H>) {
        self.acceptor.abort();
        if self.stopping {
            self.announce();
        }
        self.gossip(gossip::Input::Leave);
        self.links.close_all(driver.close_reason());
        driver.shut_down().await;
        // No write may still be running when the next process takes the state folder.
        let mut saves_statements = self.statements.as_ref().is_some_and(Statements::is_saving);
        while self.remembered.file.is_under_way() || saves_statements {
            match self.inbox.next_own().await {
                LoopEvent::AddressesSaved(_) => self.remembered.file.end(),
                LoopEvent::StatementsSaved(_) => saves_statements = false,
                _ => {}
            }
        }
    }
}
