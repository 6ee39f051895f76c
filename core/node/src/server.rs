//! The driver of a server, which runs its machine under consensus.
//!
//! - `start`, `identity`: reading the state folder
//! - `state_machine`: the machine as consensus drives it
//! - `links`: which peers are linked and trusted; `connectivity`: which servers reach each other
//! - `membership`: who leads and who votes; `unjoined`: what a server without a log does
//! - `batch`: which proposals the leader appends together
//! - `heartbeats`: pings for aggregator failover
//! - `view`: the status
//! - `invariants`: what holds after housekeeping

pub mod accepted_senders;
mod batch;
mod connectivity;
pub mod founding;
mod heartbeats;
pub(crate) mod identity;
mod invariants;
pub mod kept;
mod leader_contact;
mod links;
pub mod members;
mod membership;
pub mod migration;
pub mod newcomers;
pub mod plan;
mod start;
mod state_machine;
mod unjoined;
mod view;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use zipnet_core::checks::{Check, Checks};
use zipnet_core::machine::{Effect, Input};
use zipnet_core::signatures::checkpoint::{Checkpoint, Origin};
use zipnet_core::signatures::descriptor::Operators;
use zipnet_core::step::Step;
use zipnet_core::types::id::{LogId, PeerId, RaftId, Role};
use zipnet_core::types::time::Time;
use zipnet_core::wire::message::{Command, Message};
use zipnet_core::{server, wire};
use zipnet_facts::ExitCode;
use zipnet_link::committee::consensus::Fault;
use zipnet_link::config::{Config, PeerAddress, ServerPart};
use zipnet_link::connection::admit::{ConnectionId, YIELDS_MAX};
use zipnet_link::connection::frame::{Farewell, Frame, Refusal, Shortage};
use zipnet_link::connection::transport::Channel;
use zipnet_link::control::{Control, Controls, Exit, Made};
use zipnet_link::endpoint::Mailbox;
use zipnet_link::endpoint::driver::{Driver, Status};
use zipnet_link::event::Event;
use zipnet_link::host::{Conn, Host, lock};

use self::batch::{Batch, Share};
use self::connectivity::Reach;
use self::heartbeats::{HEARTBEAT, Heartbeats};
use self::leader_contact::{LeaderContact, QuorumContact};
use self::links::{LinkedServer, Routes};
use self::membership::Strangers;
use self::newcomers::Newcomers;
use self::state_machine::Member;
use self::unjoined::Founding;
use crate::consensus::{self, Consensus};
use crate::event::Observer;
use crate::host::{Node, NodeHost};
use crate::services::shortage::Announced;
use crate::services::survey::{self, Survey};
use crate::services::witness;

/// How long the status page shows a server with another log. The operator has to choose between the logs.
const OTHER_LOG_SHOWN: Duration = Duration::from_secs(10 * 60);

/// What the tasks of consensus tell the event loop.
#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "each is moved once, through the mailbox")]
enum ServerEvent {
    /// The machine has effects.
    Effects,
    /// The leader has changed, or is unknown.
    Leader(Option<PeerId>),
    /// Consensus cannot continue.
    Failed { fault: Fault, reason: String },
    /// A trusted leader has sent a request that contradicts this server's vote or entries.
    Contradicted(PeerId),
    /// A membership change that this server began has ended.
    ChangeEnded,
    /// The members have had time to receive that change, so the next one can be planned.
    ChangeReplicated,
    /// The voters of the log have changed.
    MembersChanged,
    /// The commit index is synced, so this record signature may be proposed. Otherwise a restart could make the server
    /// sign a second record for the round.
    CommitSynced(Command),
    /// The file of [`newcomers`] now lists these clients, or could not be written.
    NewcomersSaved(std::io::Result<BTreeSet<PeerId>>),
}

/// Why a server restarts within its process.
#[derive(Debug)]
enum Restart {
    /// It sets its log aside and joins that of the given server.
    Join(PeerAddress),
    /// It sets aside what it has received of a log, and joins again through the same servers.
    JoinAgain,
    /// It stores the first snapshot of the log that follows a migrated one.
    Found { voters: BTreeSet<RaftId>, retired: BTreeSet<PeerId> },
}

/// The operator's commands that last as long as the process, also across a [`Restart`].
#[derive(Debug, Default)]
struct Orders {
    approved: Option<PeerId>,
    refused: Option<BTreeSet<PeerId>>,
}

pub(crate) async fn run<W: Observer, C: Checks>(
    host: &NodeHost<W, C>,
    mut config: Config,
    part: &ServerPart,
    controls: &mut Controls,
) -> Result<Exit, Exit> {
    let (mut part, mut bootstrap) = (part.clone(), config.bootstrap.clone());
    let (mut yields, mut orders) = (0_u32, Orders::default());
    loop {
        // The databases are closed at the end of this block.
        let (me, restart) = {
            let (mut node, mut driver) = start::start(host, &config, &part, &bootstrap, yields).await?;
            for order in
                orders.approved.map(Control::Approve).into_iter().chain(orders.refused.map(Control::Refuse))
            {
                driver.control(&mut node, order);
            }
            let exit = node.run(&mut driver, controls).await;
            let Some(restart) = driver.restart.take() else { return Ok(exit) };
            config.attestation.gate = node.config.attestation.gate.take();
            if let Some(list) = node.config.client_list() {
                config.set_client_list(list);
            }
            part.allowed = driver.part.allowed.take();
            part.max_absent = driver.part.max_absent;
            orders = core::mem::take(&mut driver.orders);
            (driver.me, restart)
        };
        match restart {
            Restart::Join(owner) => {
                identity::set_aside(&host.world).await?;
                let others = config.bootstrap.iter().filter(|named| **named != owner);
                bootstrap = [&owner].into_iter().chain(others).cloned().collect();
                yields = yields.saturating_add(1);
            }
            Restart::JoinAgain => {
                identity::set_aside(&host.world).await?;
                yields = yields.saturating_add(1);
            }
            Restart::Found { voters, retired } => identity::found(&host.world, me, voters, retired).await?,
        }
    }
}

/// The consensus of a server on host `H` in world `W`.
type Raft<W, H> = Consensus<W, Member<H>, Routes<Conn<H>>>;

struct ServerDriver<W: Observer, C: Checks> {
    member: Arc<Mutex<Member<NodeHost<W, C>>>>,
    raft: Raft<W, NodeHost<W, C>>,
    routes: Routes<Conn<NodeHost<W, C>>>,
    mailbox: Mailbox<NodeHost<W, C>, ServerEvent>,
    part: ServerPart,
    me: RaftId,

    /// Whether the operator forced this server to start a log. Such a log is never given up for another.
    is_forced: bool,
    /// Whether it started with a log that it had founded alone, and that no other server had joined.
    is_sole_founder: bool,
    /// How many logs without records this process has given up.
    yields: u32,
    /// How many voters the first round of a log waits for.
    first_voters: usize,
    /// The state of founding a log with other servers, while this server has none.
    founding: Founding,
    /// When each of the other founders was last linked.
    founders_seen: BTreeMap<RaftId, Time>,
    restart: Option<Restart>,
    orders: Orders,

    /// The linked servers.
    servers: BTreeMap<PeerId, LinkedServer>,
    /// The leader, as the machine was last told.
    leader: Option<PeerId>,
    led_since: Time,
    /// When it last lost a leader, or started.
    leader_lost_at: Time,
    leader_contact: LeaderContact,
    quorum_contact: QuorumContact,
    /// The leader whose link broke last, and its process, until it links again.
    unlinked_leader: Option<(RaftId, [u8; 16])>,
    batch: Batch,
    /// Whether a membership change is in progress.
    changing: bool,
    /// The voters that the linked servers were last told, and when this server first saw each as a voter.
    told_voters: BTreeMap<RaftId, Time>,
    /// The voters that trusted servers have reported.
    named: BTreeSet<RaftId>,
    reach: Reach,

    strangers: Strangers,
    newcomers: Newcomers,
    /// Whether the state that was read from the disk has been logged.
    restored: bool,
    /// The voters that are not on the operator's allow-list.
    unlisted: BTreeSet<PeerId>,
    /// The last server that had records in another log: its id, that log, and when it connected.
    other_log: Option<(PeerId, LogId, Time)>,
    /// The committee's aggregator at the end of the last step.
    last_aggregator: Option<PeerId>,
    survey: Survey,
    shortage: Announced,
    heartbeats: Heartbeats,
}

impl<W: Observer, C: Checks> ServerDriver<W, C> {
    fn log(&self) -> Option<LogId> {
        lock(&self.member).server.committee().log()
    }

    /// Ends the event loop in order to start again. A server that was asked to stop just ends.
    fn restart(&mut self, node: &mut Node<W, C>, restart: Restart) {
        if node.end.is_none() {
            node.end = Some(Exit::clean());
            self.restart = (!node.stopping).then_some(restart);
        }
    }

    fn append(&self, commands: Vec<Vec<u8>>) {
        if !commands.is_empty() {
            self.raft.propose_all(commands);
        }
    }

    fn propose(&mut self, node: &Node<W, C>, command: Command) {
        if self.raft.is_leader() {
            let share = Share::of(&command, lock(&self.member).server.committee());
            let has_backlog = || {
                let state = self.raft.state();
                state.applied < state.last_log
            };
            let now = node.host.now();
            let command = wire::encode_command(&command).to_vec();
            let ready = self.batch.add(now, self.raft.longest_round_trip(), command, share, has_backlog);
            return self.append(ready);
        }
        let leader = lock(&self.member).server.leader();
        if let Some(leader) = leader.filter(|leader| *leader != self.me.peer) {
            let bytes = wire::encode(&Message::Propose(command));
            node.links.send_to(&leader, Channel::Protocol, Bytes::from_owner(bytes));
        }
    }
}

impl<W: Observer, C: Checks> Driver<NodeHost<W, C>> for ServerDriver<W, C> {
    fn deadline(&self) -> Time {
        lock(&self.member).server.deadline().at.min(self.batch.deadline())
    }

    fn step(&mut self, host: &NodeHost<W, C>, input: Input) {
        if self.batch.deadline() <= host.now() {
            let late = self.batch.release();
            self.append(late);
        }
        lock(&self.member).handle(input);
    }

    fn statements_changed(&mut self, _: &NodeHost<W, C>, operators: &Operators) {
        lock(&self.member).handle(server::Input::Pins(operators.pins(&BTreeSet::new()).servers));
    }

    fn next_effect(&mut self, node: &Node<W, C>) -> Option<Effect> {
        loop {
            let effect = lock(&self.member).take_effect()?;
            match effect {
                Effect::Propose(command @ Command::SignRecord(_)) => {
                    let raft = self.raft.clone();
                    // Consensus itself reports a failing disk.
                    self.mailbox.spawn(async move {
                        raft.sync_committed().await.ok().map(|()| ServerEvent::CommitSynced(command))
                    });
                }
                Effect::Propose(command) => self.propose(node, command),
                Effect::HandOver => _ = self.hand_over(node, None),
                other => return Some(other),
            }
        }
    }

    fn effects_done(&mut self, node: &mut Node<W, C>) {
        // An aggregator sends its first batch as soon as it learns of its approval.
        let aggregator = self.aggregator();
        if core::mem::replace(&mut self.last_aggregator, aggregator) != aggregator {
            node.lift_limits(self);
        }
        if lock(&self.member).barred && !node.stopping {
            node.exit(ExitCode::Refused, node.explain_refusal(self, Refusal::Retired));
        }
    }

    fn control(&mut self, node: &mut Node<W, C>, control: Control) -> Option<Control> {
        match control {
            Control::ShowCheckpoint(checkpoint, signature) => {
                witness::send(node, &self.known_servers(), &checkpoint, signature)
            }
            Control::Nodes(reply) => drop(reply.send(self.survey.nodes(
                node,
                &self.view(node, node.host.now()),
                self.raft.state().applied,
            ))),
            Control::Transfer { to, reply } => _ = reply.send(self.transfer_leadership(node, to)),
            Control::Clients { begins, reply } => {
                let member = lock(&self.member);
                let clients = member.server.committee().clients().iter().map(|(client, _)| *client);
                drop(reply.send(
                    clients.filter(|client| client.to_string().starts_with(&begins)).take(2).collect(),
                ));
            }
            Control::Parts { round, reply } => {
                let server = &lock(&self.member).server;
                let record =
                    server.committee().records().iter().rev().find(|kept| kept.record.round == round);
                let made = record.cloned().zip(server.parts().of(round).cloned());
                drop(reply.send(made.map(|(record, entries)| Made { record, entries })));
            }
            Control::Retire => lock(&self.member).handle(server::Input::Retire),
            Control::RetireDead(server) => lock(&self.member).handle(server::Input::RetireDead { server }),
            Control::Approve(aggregator) => {
                self.orders.approved = Some(aggregator);
                lock(&self.member).handle(server::Input::Approve { aggregator });
            }
            Control::Refuse(clients) => {
                self.orders.refused = Some(clients.clone());
                lock(&self.member).handle(server::Input::Refuse { clients });
            }
            Control::ListClients(_) => self.list_clients(node),
            Control::AllowAbsent(most) => {
                self.part.max_absent = Some(most);
                node.host.follow(Step::AllowsAbsent(most));
                let mut member = lock(&self.member);
                member.server.allow_absent(most);
                member.handle(Input::Tick);
            }
            Control::AllowServers(servers) => self.allow_servers(node, servers),
            other => return Some(other),
        }
        None
    }

    fn frame(
        &mut self,
        node: &mut Node<W, C>,
        id: ConnectionId,
        peer: PeerId,
        frame: Frame,
    ) -> Option<Frame> {
        if survey::is_asked(node, self, id, &frame) {
            node.links.send(id, &Frame::Vitals(survey::vitals(node, self.raft.state().applied)));
        }
        self.survey.note(peer, &frame);
        match frame {
            Frame::Pong { nonce: HEARTBEAT } => self.heartbeat_answered(id, peer),
            Frame::Members { log, index, voters } => self.voters_named(node, peer, log, index, voters),
            Frame::Reach { servers } if self.servers.contains_key(&peer) => {
                let server = self.servers.get_mut(&peer)?;
                server.reach = servers;
                server.has_reported = true;
                self.reach.invalidate_search();
            }
            Frame::QuotesWanted { peers } => self.quotes_wanted(node, id, peer, &peers),
            Frame::Checkpoint { process, file, tree, signature } => {
                let origin = Origin::Audit { node: peer, process, file };
                witness::record(node, peer, Checkpoint { origin, tree }, signature);
            }
            other => return Some(other),
        }
        None
    }

    fn consensus(&mut self, now: Time, from: RaftId, message: Bytes) -> Result<(), &'static str> {
        if !self.admits_consensus(from, &message) {
            return Ok(());
        }
        let replications = self.raft.replications();
        let received = self.raft.receive(from, message);
        if self.leader == Some(from.peer) && self.raft.replications() > replications {
            self.leader_contact.hear(now);
        }
        if received == Err(consensus::Refusal::NotMember) {
            self.strangers.speak(now);
        }
        received.map_err(consensus::Refusal::name)
    }

    fn mail(&mut self, node: &mut Node<W, C>) {
        match self.mailbox.take() {
            // The event loop carries out effects after every event.
            None | Some(ServerEvent::Effects) => {}
            Some(ServerEvent::Leader(leader)) => self.led(node, leader),
            Some(ServerEvent::Failed { fault, reason }) => {
                node.end.get_or_insert(Exit::broken(fault, &reason));
                node.host.observe(Event::Fatal(reason));
            }
            Some(ServerEvent::Contradicted(leader)) => self.contradicted(node, leader),
            Some(ServerEvent::ChangeEnded) => self.changing = false,
            Some(ServerEvent::ChangeReplicated) => self.review_membership(node),
            Some(ServerEvent::MembersChanged) => {
                self.tell_voters(node);
                self.update_trusted(node);
            }
            Some(ServerEvent::CommitSynced(command)) => self.propose(node, command),
            Some(ServerEvent::NewcomersSaved(result)) => self.newcomers_saved(node, result),
        }
    }

    fn announced(&mut self, node: &Node<W, C>, now: Time) {
        self.report_unlisted_voters(node);
        self.other_log.take_if(|(.., at)| now.since(*at) >= OTHER_LOG_SHOWN);
    }

    fn housekeep(&mut self, node: &mut Node<W, C>, now: Time) {
        self.send_heartbeats(node);
        self.report_unlocated(node, now);
        self.review_founding(node, now);
        self.review_membership(node);
        self.review_reach(node, now);
        self.look_for_cut_links(now);
        self.review_newcomers(node);
        let shortage = {
            let server = &lock(&self.member).server;
            let clients = server.committee().clients().len();
            let uncounted = || server.shortfall().and_then(|round| Shortage::of(round.counted, round.floor));
            Shortage::of(clients, server.round_floor().max(server.participant_floor())).or_else(uncounted)
        };
        self.shortage.update(node, &[Role::Aggregator], shortage);
    }

    /// The machine's deadline is not checked, because consensus steps the machine concurrently.
    fn check(&self, node: &Node<W, C>, _: Time) {
        let (now, me) = (node.host.now(), self.me.peer);
        assert!(
            self.yields <= YIELDS_MAX,
            "the server has discarded {} logs, above the limit of {YIELDS_MAX}",
            self.yields
        );
        assert!(!self.is_forced || self.yields == 0, "the server discarded a log that the operator forced");
        assert!(
            self.led_since <= now,
            "the leader's election time {:?} is after the current time {now:?}",
            self.led_since
        );
        assert!(!self.unlisted.contains(&me), "the server reports itself as an unlisted voter");
        assert!(
            self.other_log.is_none_or(|(peer, ..)| peer != me),
            "the server reports itself as a peer with a different log"
        );
        self.founding.check(now, self.me);
        self.reach.check(now, me);
    }

    fn check_state(&self, node: &Node<W, C>, now: Time) {
        lock(&self.member).check_state(now, node.stopping);
        self.batch.check_state(now, self.leader.is_some_and(|leader| leader != self.me.peer));
        self.check_state_of_settings(node, now);
        // Without this rule, a link can replace another one that the driver never sees closed.
        if node.host.checks.enforce(Check::UniqueIdentity) {
            self.check_state_of_committee(node, now);
        }
    }

    fn close_reason(&self) -> Farewell {
        if self.restart.is_some() { Farewell::Yielding } else { Farewell::Departing }
    }

    fn shut_down(&mut self) -> BoxFuture<'_, ()> {
        lock(&self.routes.0).clear();
        Box::pin(self.raft.shutdown())
    }
}
