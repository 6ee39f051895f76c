//! One node: the loop that feeds a role machine and carries out its effects.
//!
//! [`run`] is what the server, aggregator and client binaries spawn, and what the simulator spawns. Everything that
//! happens to a node goes through one queue; whatever decides is in a machine ([`zipnet_core`]) or in a pure rule
//! ([`crate::admit`], [`crate::members`]); the loop only connects them.
//!
//! - `start`: how a node of each role begins
//! - `check`: what holds between any two happenings
//! - `control`: how the node's owner talks to it
//! - `inbox`: what waits for the loop; `step`: how it gets into the machine
//! - `connections`: from a fresh connection to a link, and what arrives
//! - `links`: which connections are links
//! - `evidence`: what this node shows of its platform, and what others show
//! - `counterparts`: what those have shown with whom pads are shared
//! - `peers`, `dial`: where the others are, and when to dial whom
//! - `witness`: checkpoints of audit logs, its own and those of others
//! - `view`: what status pages show
//! - `survey`: the table of all nodes
//! - `own_rounds`: which rounds concern this process, and how fast they go
//! - `written`: small files for the next process; `believed`: whom an aggregator believed
//!
//! Of servers only:
//!
//! - `identity`: the store id in the state folder
//! - `member`: its machine under consensus
//! - `seat`: what it knows of its place in the committee
//! - `membership`: who leads, who votes, whether two logs have met
//! - `reach`: which servers reach which others
//! - `astray`: what it does without a log

mod astray;
mod believed;
mod check;
mod connections;
mod control;
mod counterparts;
mod dial;
mod evidence;
pub(crate) mod identity;
mod inbox;
mod links;
mod member;
mod membership;
#[cfg(test)]
#[path = "../tests/consensus/world.rs"]
#[expect(dead_code, reason = "tests of consensus use the rest")]
mod nowhere;
mod own_rounds;
mod peers;
mod reach;
mod seat;
mod start;
mod step;
mod survey;
mod view;
mod witness;
mod written;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::future::Future;
use std::pin::{Pin, pin};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use futures_channel::{mpsc, oneshot};
use futures_util::future::{AbortHandle, Either, join_all, select};
use futures_util::{SinkExt, StreamExt};
use openraft_rt::AsyncRuntime;
use zipnet_core::aggregator::{Aggregator, Believed};
use zipnet_core::attestation::Gate;
use zipnet_core::checks::Checks;
use zipnet_core::client::{self, Client};
use zipnet_core::committee::Transition;
use zipnet_core::id::{PeerId, RaftId, Role};
use zipnet_core::key::Identity;
use zipnet_core::keyring::{Begun, Keyring, Worked};
use zipnet_core::machine::{Deadline, Done, Effect, Input, Job, Outbox, Outcome, Report, RequestId};
use zipnet_core::message::{Command, Message};
use zipnet_core::random::Random;
use zipnet_core::reader::Reader;
use zipnet_core::server::Server;
use zipnet_core::time::Time;
use zipnet_core::wire;
use zipnet_facts::ExitCode;

pub use self::control::{Controls, Exit, Fate, Handle, Made, NoTransfer, NotTaken, Receipt, control};
use self::dial::{BACKOFF_MAX, Dial};
use self::evidence::{Attesting, News};
pub use self::identity::other_peer;
use self::inbox::Inbox;
use self::links::{HELLO_TIMEOUT, Links, Routes};
use self::member::Member;
use self::own_rounds::OwnRounds;
use self::peers::{Bond, Remembered};
use self::seat::Seat;
use self::step::Stepping as _;
use self::survey::Survey;
use self::view::Stalls;
use self::written::Written;
use crate::admit::duplicates::CHALLENGE;
use crate::admit::{Admission, ConnectionId, Duplicates, Own};
use crate::allowance::Allowances;
use crate::config::{Config, Part, PeerAddress};
use crate::consensus::{self, Consensus, Fault, lock};
use crate::event::{Event, Observer};
use crate::frame::{Farewell, Frame, Refusal, Stage};
use crate::gossip::book::PeerBook;
use crate::gossip::{self, Gossip};
use crate::status::RecordView;
use crate::world::{Address, Channel, Connection, Link, LinkError, World};

/// How often the loop looks after links, peers and membership.
const HOUSEKEEPING: Duration = Duration::from_millis(500);
/// How long a server that was met with another log stands in the status page.
const OTHER_LOG_NOTED: Duration = Duration::from_secs(10 * 60);

/// How long it stands in the status page that a peer refuses this node. Whoever is refused tries again much sooner.
const TURNED_AWAY_NOTED: Duration = Duration::from_secs(60);

const _: () =
    assert!(BACKOFF_MAX.as_secs() < TURNED_AWAY_NOTED.as_secs(), "what lasts stays in the status page");
const _: () =
    assert!(TURNED_AWAY_NOTED.as_secs() < OTHER_LOG_NOTED.as_secs(), "an operator has to decide about a log");
const _: () =
    assert!(HELLO_TIMEOUT.as_secs() > CHALLENGE.as_secs(), "whoever waits for a challenge is not overdue");

/// Every database that a node makes on its [`Disk`](crate::world::Disk).
pub const DATABASES: [&str; 4] =
    [consensus::LOG_FILE, consensus::MACHINE_FILE, identity::FILE, believed::FILE];

/// A connection of this world.
type Conn<W> = <<W as World>::Link as Link>::Connection;
/// When the loop wakes by itself, and the sleep until then.
type Alarm<W> = (Time, Pin<Box<<<W as World>::Runtime as AsyncRuntime>::Sleep>>);
/// The consensus of a server.
type Group<W, C> = Consensus<W, Member<W, C>, Routes<Conn<W>>>;

/// What the loop waits for.
#[derive(Debug)]
enum Happening<N> {
    /// Another node opened a connection.
    Accepted(N),
    /// A dial came to its end.
    Dialled { address: Address, result: Result<N, LinkError> },
    /// Something arrived.
    Received { id: ConnectionId, channel: Channel, message: Bytes },
    /// A connection broke or was closed.
    Closed(ConnectionId, LinkError),
    /// Heavy work is done.
    Done(Done),
    /// What an aggregator keeps of whom it believes was written, or not.
    Kept(Result<(), String>),
    /// The address book was written, or not.
    Remembered(Result<(), String>),
    /// The member machine has effects.
    Effects,
    /// Consensus has another leader, or none.
    Led(Option<PeerId>),
    /// Consensus cannot go on.
    Failed { fault: Fault, reason: String },
    /// A change of membership came to its end.
    Changed,
    /// Other votes count in the log than before.
    MembersChanged,
    /// What this proposal builds on survives a crash.
    Firm(Command),
    /// A quote or a verdict has come.
    Evidence(News),
}

/// How the loop ends.
enum End {
    Exit(Exit),
    /// Set the state aside and start anew, as a node that joins these, and judge by this gate.
    Yield {
        to: Vec<PeerAddress>,
        gate: Option<Arc<dyn Gate>>,
    },
    /// Store the first snapshot of the log that follows a migrated one, and start again with this gate.
    Found {
        me: RaftId,
        voters: BTreeSet<RaftId>,
        retired: BTreeSet<PeerId>,
        gate: Option<Arc<dyn Gate>>,
    },
}

/// Runs a node until it is stopped, refused or broken.
///
/// The configuration is taken as it is; whoever made it has reported what is wrong with it. The node's link listens
/// already. `checks` is [`zipnet_core::checks::Strict`] everywhere but in the simulator.
pub async fn run<W: Observer, C: Checks>(
    world: W,
    checks: C,
    mut config: Config,
    mut controls: Controls,
) -> Exit {
    let mut bootstrap = config.bootstrap.clone();
    let mut yields = 0_u32;
    loop {
        let end = match Node::start(&world, &checks, &config, bootstrap.clone(), yields).await {
            Ok(node) => node.run(&mut controls).await,
            Err(exit) => End::Exit(exit),
        };
        let exit = match end {
            End::Exit(exit) => exit,
            End::Yield { to: peers, gate } => match identity::set_aside(&world).await {
                Ok(()) => {
                    config.attestation.gate = gate;
                    // Whom the operator named is not forgotten for whoever has the other log.
                    let others = config.bootstrap.iter().filter(|named| !peers.contains(named));
                    bootstrap = peers.iter().chain(others).cloned().collect();
                    yields = yields.saturating_add(1);
                    continue;
                }
                Err(error) => error.into(),
            },
            End::Found { me, voters, retired, gate } => {
                match identity::found(&world, me, voters, retired).await {
                    Ok(()) => {
                        config.attestation.gate = gate;
                        continue;
                    }
                    Err(exit) => exit,
                }
            }
        };
        world.observe(Event::Exiting { code: exit.code, reason: exit.reason.clone() });
        return exit;
    }
}

/// The machine of one role.
enum Machine<W: Observer, C: Checks> {
    Server { member: Arc<Mutex<Member<W, C>>>, group: Group<W, C> },
    Aggregator(Box<Aggregator<C>>),
    Client(Box<Client<C>>),
    Reader(Box<Reader<C>>),
}

impl<W: Observer, C: Checks> Machine<W, C> {
    /// When it wants a tick.
    fn deadline(&self) -> Deadline {
        match self {
            Self::Server { member, .. } => lock(member).server.deadline(),
            Self::Aggregator(machine) => machine.deadline(),
            Self::Client(machine) => machine.deadline(),
            Self::Reader(machine) => machine.deadline(),
        }
    }

    /// Asks a server's machine; none of the others has an answer.
    fn with_server<T>(&self, ask: impl FnOnce(&Server<C>) -> T) -> Option<T> {
        match self {
            Self::Server { member, .. } => Some(ask(&lock(member).server)),
            Self::Aggregator(_) | Self::Client(_) | Self::Reader(_) => None,
        }
    }
}

struct Node<W: Observer, C: Checks> {
    world: W,
    checks: C,
    config: Config,
    own: Own,
    identity: Identity,
    keyring: Arc<Mutex<Keyring<C>>>,
    random: Random,
    /// Whom to start from. After a log was given up, first whoever has the other one.
    bootstrap: Vec<PeerAddress>,
    machine: Machine<W, C>,
    /// Of the machine; a server has its own.
    outbox: Outbox,

    links: Links<Conn<W>>,
    duplicates: Duplicates,
    admission: Admission,
    attesting: Attesting,
    allowances: Allowances,
    /// Peers that matter and refuse this node: why, and since when they do.
    turned_away: BTreeMap<PeerId, (Refusal, Time)>,
    dials: BTreeMap<Address, Dial>,
    book: PeerBook,
    /// Of servers and aggregators.
    gossip: Option<Gossip>,
    /// Whose entries and rumours no stranger keeps out.
    members: BTreeSet<PeerId>,
    /// Linked peers to which gossip has announced this node.
    rumoured: BTreeSet<PeerId>,
    remembered: Remembered,

    seat: Seat,
    /// Whom an aggregator believes, as its folder says.
    believed: Written<Believed>,
    bond: Bond,
    /// Who waits for what becomes of a client's message.
    waiting: BTreeMap<RequestId, oneshot::Sender<(Fate, Option<u32>)>>,
    /// What became of messages, to be told once everything else is done.
    fates: Vec<Report>,
    /// The rounds that concern this process. A server asks its committee machine instead.
    own_rounds: OwnRounds,
    stalls: Stalls,
    survey: Survey,
    /// The warnings about settings that were logged, by name.
    warned: BTreeSet<&'static str>,

    started: Time,
    housekeeping_at: Time,
    announce_at: Time,
    stopping: bool,
    end: Option<End>,
    inbox: Inbox<Conn<W>>,
    acceptor: AbortHandle,
}

impl<W: Observer, C: Checks> Node<W, C> {
    async fn run(mut self, controls: &mut Controls) -> End {
        if let (Part::Client(part), Machine::Client(machine)) = (&self.config.part, &mut self.machine)
            && part.min_participants > 1
        {
            machine.step(
                &self.world,
                client::Input::ParticipantFloor(part.min_participants),
                &mut self.outbox,
            );
            self.effects();
        }
        if let Part::Client(part) = &self.config.part
            && let Some(message) = part.message.clone()
        {
            // Its length was checked with the configuration, and nothing else waits yet.
            self.publish(RequestId(0), message.into_bytes()).unwrap_or_default();
        }
        let mut orphaned = false;
        let mut alarm: Option<Alarm<W>> = None;
        loop {
            let now = self.world.now();
            self.tick(now);
            self.effects();
            self.follow_counterparts(now);
            if let Some(end) = self.end.take() {
                self.close(&end).await;
                return end;
            }
            self.check(now);
            let due = self.due();
            // An alarm that rings too early does no harm; a fresh one for every input would cost more.
            let now = self.world.now();
            let (_, sleep) = match alarm.take() {
                Some((at, sleep)) if at <= due && at > now => alarm.insert((at, sleep)),
                Some(_) | None => {
                    let sleep = Box::pin(W::Runtime::sleep(due.since(now)));
                    alarm.insert((due, sleep))
                }
            };
            let asked =
                async { if orphaned { std::future::pending().await } else { controls.0.next().await } };
            match select(self.inbox.next(), select(pin!(asked), sleep.as_mut())).await {
                Either::Left((Some(happening), _)) => self.happened(happening),
                Either::Left((None, _)) => unreachable!("the inbox does not end"),
                Either::Right((Either::Left((Some(control), _)), _)) => self.asked(control),
                // Nobody is left who could ask for a stop.
                Either::Right((Either::Left((None, _)), _)) => {
                    orphaned = true;
                    self.stop();
                }
                Either::Right((Either::Right(((), _)), _)) => alarm = None,
            }
        }
    }

    /// When the loop has something to do if nothing happens first.
    fn due(&self) -> Time {
        self.machine.deadline().at.min(self.due_besides())
    }

    /// The same without the machine.
    fn due_besides(&self) -> Time {
        let gossip = self.gossip.as_ref().map_or(Time::NEVER, Gossip::deadline);
        gossip.min(self.housekeeping_at).min(self.duplicates.deadline())
    }

    /// Does what is due.
    fn tick(&mut self, now: Time) {
        if self.machine.deadline().at <= now {
            self.feed(Input::Tick);
        }
        if self.gossip.as_ref().is_some_and(|gossip| gossip.deadline() <= now) {
            self.gossip(gossip::Input::Tick);
        }
        if self.duplicates.deadline() <= now {
            let mut orders = Vec::new();
            self.duplicates.tick(now, &mut orders);
            self.obey(orders);
        }
        if self.housekeeping_at <= now {
            self.housekeeping_at = now.after(HOUSEKEEPING);
            self.housekeep(now);
        }
    }

    /// Does something away from the loop, which hears of its end.
    fn meanwhile(&self, work: impl Future<Output = Happening<Conn<W>>> + Send + 'static) {
        let sender = self.inbox.sender.clone();
        drop(W::Runtime::spawn(async move {
            // Nobody waits for the result of a node that has ended.
            drop(sender.unbounded_send(work.await));
        }));
    }

    fn happened(&mut self, happening: Happening<Conn<W>>) {
        match happening {
            Happening::Accepted(connection) => self.connected(connection),
            Happening::Dialled { address, result } => self.dialled(address, result),
            Happening::Received { id, channel, message } => self.received(id, channel, message),
            Happening::Closed(id, error) => {
                if let (LinkError::Violation(violation), Some(entry)) = (error, self.links.get(id)) {
                    self.rejected("link", violation.name(), entry.peer);
                }
                self.closed(id, None);
            }
            Happening::Done(done) => self.feed(Input::Done(done)),
            Happening::Kept(result) => self.believed_kept(result),
            Happening::Remembered(result) => self.has_remembered(result),
            Happening::Effects => {}
            Happening::Led(leader) => self.led(leader),
            Happening::Failed { fault, reason } => {
                let Exit { code, reason: sentence } = Exit::broken(fault, &reason);
                self.world.observe(Event::Fatal(reason));
                self.exit(code, sentence);
            }
            Happening::Changed => self.seat.changing = false,
            Happening::MembersChanged => {
                self.tell_voters();
                self.look_whom_to_believe();
            }
            Happening::Firm(command) => self.propose(command),
            Happening::Evidence(news) => self.evidence_news(news),
        }
    }

    fn stop(&mut self) {
        if !self.stopping {
            self.stopping = true;
            self.world.observe(Event::Departing);
            self.feed(Input::Stop);
        }
    }

    fn exit(&mut self, code: ExitCode, reason: String) {
        self.end.get_or_insert(End::Exit(Exit { code, reason }));
    }

    /// Gives an input to the machine.
    fn feed(&mut self, input: Input) {
        self.effects();
        let now = self.world.now();
        match &mut self.machine {
            Machine::Server { member, .. } => lock(member).handle(input),
            Machine::Aggregator(machine) => {
                let before = machine.registry().map(|registry| registry.version());
                machine.step(&self.world, input, &mut self.outbox);
                // The registry's size is a metric of the aggregator as well.
                if let Some(registry) = machine.registry()
                    && before != Some(registry.version())
                {
                    let (version, count) = (registry.version(), registry.len());
                    self.outbox.report(Report::Applied(Transition::ClientsChanged { version, count }));
                }
                if let Some(record) = machine.newest() {
                    self.own_rounds.saw(now, false, record.round, record.participants.count_ones());
                }
            }
            Machine::Client(machine) => machine.step(&self.world, input.into(), &mut self.outbox),
            Machine::Reader(machine) => machine.step(&self.world, input, &mut self.outbox),
        }
        self.effects();
    }

    /// Carries out every effect that waits, and those that follow from them.
    fn effects(&mut self) {
        let mut done = VecDeque::new();
        loop {
            let effect = match &self.machine {
                Machine::Server { member, .. } => lock(member).take_effect(),
                Machine::Aggregator(_) | Machine::Client(_) | Machine::Reader(_) => self.outbox.pop(),
            };
            match (effect, &mut self.machine) {
                (Some(effect), _) => self.carry_out(effect, &mut done),
                (None, machine) => {
                    let Some(result) = done.pop_front() else { break };
                    let input = Input::Done(result);
                    match machine {
                        Machine::Server { member, .. } => lock(member).handle(input),
                        Machine::Aggregator(machine) => machine.step(&self.world, input, &mut self.outbox),
                        Machine::Client(machine) => machine.step(&self.world, input.into(), &mut self.outbox),
                        Machine::Reader(machine) => machine.step(&self.world, input, &mut self.outbox),
                    }
                }
            }
        }
        for report in core::mem::take(&mut self.fates) {
            if let Report::Published { request, outcome, round } = report
                && let Some(waits) = self.waiting.remove(&request)
            {
                let is_in_record = matches!(outcome, Outcome::Landed | Outcome::Collided);
                let record =
                    self.own_rounds.records().filter(|record| is_in_record && record.round == round).last();
                waits.send((Fate { outcome, round }, record.map(|record| record.participants))).ok();
            }
            self.world.observe(Event::Core(report));
        }
        if let Machine::Server { member, .. } = &self.machine
            && lock(member).barred
            && !self.stopping
        {
            self.exit(ExitCode::Refused, self.refused_for(Refusal::Retired));
        }
    }

    fn carry_out(&mut self, effect: Effect, done: &mut VecDeque<Done>) {
        match effect {
            Effect::Send { to, bytes } => {
                self.links.send_to(&to, Channel::Protocol, Bytes::from_owner(bytes))
            }
            // A record is signed once: what it is made of must not be replaced after a crash.
            Effect::Propose(command @ Command::SignRecord(_)) => self.propose_firmly(command),
            Effect::Propose(command) => self.propose(command),
            Effect::Work(job) => self.work(job, done),
            // An envelope that is made meanwhile leaves first: only whoever writes has something to be told.
            Effect::Report(report @ Report::Published { .. }) => self.fates.push(report),
            Effect::Report(report) => {
                match &report {
                    Report::RecordSeen { record, digest, confirmed, .. } => {
                        self.own_rounds.list(RecordView::of(record, *digest, *confirmed));
                        let (now, reads) = (self.world.now(), matches!(self.machine, Machine::Reader(_)));
                        self.own_rounds.saw(now, reads, record.round, record.participants.count_ones());
                    }
                    Report::AggregateForwarded { round, .. } | Report::Sealed { round, .. } => {
                        self.own_rounds.takes_part(*round);
                    }
                    Report::HeaderUntrusted { round, .. } => self.own_rounds.declines(*round),
                    _ => {}
                }
                self.world.observe(Event::Core(report));
            }
            Effect::Past(report) => self.world.observe(Event::Past(report)),
            Effect::HandOver => _ = self.hand_over(None),
            Effect::Stopped => self.end = Some(End::Exit(Exit::clean())),
        }
    }

    fn propose(&mut self, command: Command) {
        let Machine::Server { member, group } = &self.machine else { return };
        if group.is_leader() {
            group.propose(wire::encode_command(&command).to_vec());
            return;
        }
        let leader = lock(member).server.leader();
        if let Some(leader) = leader.filter(|leader| *leader != self.own.peer) {
            let bytes = wire::encode(&Message::Propose(command));
            self.links.send_to(&leader, Channel::Protocol, Bytes::from_owner(bytes));
        }
    }

    /// Proposes once what was applied until then is on disk as committed. What the disk refuses, it says elsewhere.
    fn propose_firmly(&self, command: Command) {
        let Machine::Server { group, .. } = &self.machine else { return };
        let (group, sender) = (group.clone(), self.inbox.sender.clone());
        drop(W::Runtime::spawn(async move {
            if group.sync_committed().await.is_ok() {
                drop(sender.unbounded_send(Happening::Firm(command)));
            }
        }));
    }

    /// What takes long is done away from the loop, on all threads, and without the keyring: nothing else waits for it.
    fn work(&mut self, job: Job, done: &mut VecDeque<Done>) {
        let begun = lock(&self.keyring).begin(&job, self.world.threads(), || self.world.entropy());
        let shares = match begun {
            Begun::Done(result) => return done.push_back(result),
            Begun::Shared(shares) => shares,
        };
        let (keyring, sender) = (Arc::clone(&self.keyring), self.inbox.sender.clone());
        drop(W::Runtime::spawn(async move {
            let working = shares.into_iter().map(|share| W::Runtime::spawn_blocking(move || share.work()));
            let worked: Result<Vec<Worked>, _> = join_all(working).await.into_iter().collect();
            if let Ok(worked) = worked {
                let result = lock(&keyring).finish(&job, worked);
                drop(sender.unbounded_send(Happening::Done(result)));
            }
        }));
    }

    fn housekeep(&mut self, now: Time) {
        for id in self.links.overdue(now) {
            if let Some(entry) = self.links.get(id).filter(|entry| entry.stage() == Stage::Fresh) {
                self.rejected("hello", "overdue", entry.peer);
            }
            self.closed(id, None);
        }
        self.part_from_other_logs();
        self.look_after_evidence(now);
        self.look_after_counterparts(now);
        self.look_after_quotes();
        self.trust_aggregator();
        self.look_after_book(now);
        self.make_room();
        self.keep_believed();
        self.remember(now);
        if self.announce_at <= now {
            self.announce_at = now.after(self.config.announce_interval);
            self.announce();
            self.book.expire(now);
            self.look_for_unlisted_voters();
            self.seat.other_log.take_if(|(.., at)| now.since(*at) >= OTHER_LOG_NOTED);
            self.turned_away.retain(|_, (_, at)| now.since(*at) < TURNED_AWAY_NOTED);
            let have = self.book.digest();
            let frame: Bytes = Frame::PeersWanted { have }.encode().into();
            for (peer, hello) in self.links.linked() {
                if hello.role != Role::Client {
                    self.links.send_to(peer, Channel::Control, frame.clone());
                }
            }
        }
        self.dial(now);
        self.look_for_lost(now);
        self.look_after_founding(now);
        self.look_after_members();
        self.look_after_reach(now);
        if self.own.role == Role::Client {
            self.look_after_bond(now);
            self.warn_about_settings();
        }
        self.look_after_causes();
    }

    /// Says goodbye and lets go of everything.
    async fn close(mut self, end: &End) {
        self.acceptor.abort();
        if self.stopping {
            self.announce();
        }
        self.gossip(gossip::Input::Leave);
        let farewell = match end {
            End::Yield { .. } | End::Found { .. } => Farewell::Yielding,
            End::Exit(_) => Farewell::Departing,
        };
        self.links.close_all(farewell);
        if let Machine::Server { group, .. } = &self.machine {
            group.shutdown().await;
        }
        // Whoever takes the state folder next finds nobody writing to it.
        while self.remembered.file.is_under_way() {
            if let Happening::Remembered(_) = self.inbox.next_own().await {
                self.remembered.file.end();
            }
        }
    }
}

async fn accept<L: Link>(link: L, mut arrivals: mpsc::Sender<Happening<L::Connection>>) {
    while let Ok(connection) = link.accept().await {
        if arrivals.send(Happening::Accepted(connection)).await.is_err() {
            return;
        }
    }
}

/// Brings everything that arrives on a connection into the loop, as fast as the loop takes it.
async fn read<N: Connection>(id: ConnectionId, connection: N, mut arrivals: mpsc::Sender<Happening<N>>) {
    loop {
        let happening = match connection.receive().await {
            Ok((channel, message)) => Happening::Received { id, channel, message },
            Err(error) => Happening::Closed(id, error),
        };
        let last = matches!(happening, Happening::Closed(..));
        if arrivals.send(happening).await.is_err() || last {
            return;
        }
    }
}

/// Hands on what consensus tells, and wakes the loop where it has to act.
fn on_event<W: Observer>(world: W, sender: mpsc::UnboundedSender<Happening<Conn<W>>>) -> consensus::OnEvent {
    Arc::new(move |event| {
        if let consensus::Event::Refused { from, refusal } = event {
            let (kind, reason, peer) = ("consensus", refusal.name(), from.peer);
            return world.observe(Event::Rejected { kind, reason, peer });
        }
        let happening = match &event {
            consensus::Event::Leader { leader, .. } => Some(Happening::Led(leader.map(|leader| leader.peer))),
            consensus::Event::MembersChanged { .. } => Some(Happening::MembersChanged),
            consensus::Event::Failed { fault, reason } => {
                Some(Happening::Failed { fault: *fault, reason: reason.clone() })
            }
            _ => None,
        };
        world.observe(Event::Consensus(event));
        if let Some(happening) = happening {
            drop(sender.unbounded_send(happening));
        }
    })
}
