//! The state of the network: links, listeners, dials, connections, and the event queue.

use core::cmp::Reverse;
use core::task::{Poll, Waker};
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap, VecDeque};

use bytes::Bytes;
use zipnet_core::types::id::PeerId;
use zipnet_core::types::time::Time;
use zipnet_core::wire::message::Message;
use zipnet_core::wire::{self, abridged, compact};
use zipnet_link::connection::allowance::{Allowance, Throttle};
use zipnet_link::connection::download::Chunk;
use zipnet_link::connection::route::Route;
use zipnet_link::connection::transport::Violation;
use zipnet_node::kinds::{GOSSIP, Kinds, name};
use zipnet_node::world::{Address, Channel, LinkError};
use zipnet_scenarios_values::words::{Aspect, Concern};

use super::Delay;
use super::Delivery;
use super::bandwidth::{Limit, Queues, Transfer};
use super::model::{Bottleneck, Model, NetworkConfig, NetworkCounts};
use crate::chain::{Kind, NodeIndex, Recorder, Tamper, View, without_digests};
use crate::chance::{self, Chance, Occasion};
use crate::random::Random;
use crate::runtime::now;

/// Which end of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Side {
    Dialler,
    Acceptor,
}

impl Side {
    const BOTH: [Self; 2] = [Self::Dialler, Self::Acceptor];

    const fn other(self) -> Self {
        match self {
            Self::Dialler => Self::Acceptor,
            Self::Acceptor => Self::Dialler,
        }
    }

    const fn index(self) -> usize {
        match self {
            Self::Dialler => 0,
            Self::Acceptor => 1,
        }
    }
}

/// The channels that deliver in order.
const RELIABLE: [Channel; 4] = [Channel::Control, Channel::Consensus, Channel::Bulk, Channel::Protocol];

/// The index of a reliable channel's stream; none for datagrams.
const fn stream(channel: Channel) -> Option<usize> {
    match channel {
        Channel::Control => Some(0),
        Channel::Consensus => Some(1),
        Channel::Bulk => Some(2),
        Channel::Protocol => Some(3),
        Channel::Datagram => None,
    }
}

/// What is to be done once the state is unlocked.
#[derive(Default)]
pub(super) struct Effects {
    pub(super) deliveries: Vec<Delivery>,
    pub(super) wakers: Vec<Waker>,
    /// A message that was sent has exceeded its receiver's rate limit.
    pub(super) is_throttled: bool,
}

pub(super) struct State {
    pub(super) config: NetworkConfig,
    pub(super) counts: NetworkCounts,
    pub(super) kinds: Kinds,
    /// Nodes of different groups do not reach each other.
    pub(super) groups: BTreeMap<NodeIndex, u32>,
    /// (from, to) of links that are cut.
    pub(super) cut: BTreeSet<(NodeIndex, NodeIndex)>,
    pub(super) isolated: BTreeSet<NodeIndex>,
    /// Nodes whose process is stopped without being killed.
    pub(super) paused: BTreeSet<NodeIndex>,
    /// The task that delivers.
    pub(super) waker: Option<Waker>,
    /// When that task will look at the queue at the latest.
    pub(super) armed: Option<Time>,
    pub(super) names: BTreeMap<NodeIndex, String>,
    /// The limits that each node applies to its peers.
    pub(super) allowances: BTreeMap<NodeIndex, Allowance>,
    /// The nodes whose only route is a proxy, which delivers all channels in one order.
    pub(super) ordered: BTreeSet<NodeIndex>,
    /// The nodes that dial or listen on TCP too.
    pub(super) with_tcp: BTreeSet<NodeIndex>,
    /// The bytes per second that all UDP connections of a node share, in each direction.
    pub(super) udp_throttles: BTreeMap<NodeIndex, u64>,
    recorder: Recorder,
    chance: Chance,
    links: BTreeMap<(NodeIndex, NodeIndex), LinkState>,
    /// By address; stays, closed, when the process ends.
    listeners: BTreeMap<Address, Listener>,
    dials: BTreeMap<u64, Dial>,
    connections: BTreeMap<u64, Connection>,
    /// What will happen, by time and then by the order of being scheduled.
    queue: BinaryHeap<Reverse<Entry>>,
    pub(super) bandwidth: Queues,
    pub(super) delays: Vec<Delay>,
    /// The entries of the queue that depend on a bandwidth, by their number, each with the time from leaving to arrival.
    limited: BTreeMap<u64, (Transfer, Duration)>,
    /// Numbers for dials, connections and entries of the queue; rises with each.
    numbers: u64,
    /// The delivery that [`Tamper::SwapDeliveries`] holds back.
    swapped: Option<(u64, Side, Channel, Bytes)>,
}

/// One direction between two nodes.
#[derive(Default)]
struct LinkState {
    /// None: the default.
    model: Option<Model>,
    /// By the kind of message.
    fates: BTreeMap<&'static str, chance::Stream>,
}

struct Listener {
    node: NodeIndex,
    incarnation: u64,
    peer: PeerId,
    /// Whether the process lives.
    open: bool,
    backlog: VecDeque<u64>,
    waker: Option<Waker>,
}

struct Dial {
    from: NodeIndex,
    peer: PeerId,
    address: Address,
    route: Route,
    repetitions: u32,
    outcome: Option<Result<u64, LinkError>>,
    waker: Option<Waker>,
}

struct Connection {
    /// By [`Side::index`].
    ends: [End; 2],
    exporter: [u8; 32],
    address: Address,
    route: Route,
    incarnation: u64,
    /// Whether the idle timeout is running.
    blocked: bool,
    /// Rises whenever `blocked` changes, so that an old timeout is known as such.
    epoch: u64,
}

struct End {
    node: NodeIndex,
    peer: PeerId,
    life: Life,
    /// Whether the node holds a handle, or will by accepting.
    held: bool,
    /// Whether it has lifted the limits on the other end.
    trusts: bool,
    inbox: VecDeque<(Channel, Bytes)>,
    waker: Option<Waker>,
    /// Outgoing, by [`stream`].
    streams: [Stream; 4],
    /// Outgoing bytes that the other end has not read.
    outstanding: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Life {
    Open,
    Closed(u32),
    /// The process died.
    Dead,
}

#[derive(Default)]
struct Stream {
    /// When the last message sent will arrive.
    last: Time,
    under_way: VecDeque<Numbered>,
    /// How many messages were sent, and how many of them have arrived.
    sent: u64,
    arrived: u64,
    /// How many of these messages, from the front, would have arrived if the path were not cut.
    due: usize,
    /// A cut stopped a message; later ones wait behind it.
    stopped: bool,
    throttle: Throttle,
}

/// A message with its place in its stream.
struct Numbered {
    number: u64,
    channel: Channel,
    message: Bytes,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Entry {
    at: Time,
    number: u64,
    action: Action,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Action {
    /// A dial reaches the listener.
    Hello {
        dial: u64,
    },
    /// The answer to it reaches the dialler.
    Answer {
        dial: u64,
        refused: bool,
    },
    /// The dial timed out.
    GiveUp {
        dial: u64,
    },
    /// A connection reaches the acceptor.
    Accept {
        connection: u64,
    },
    /// The next message of a stream of this end arrives.
    Message {
        connection: u64,
        dialler: bool,
        channel: usize,
    },
    /// The path healed: what was stopped arrives.
    Release {
        connection: u64,
        dialler: bool,
        channel: usize,
    },
    Datagram {
        connection: u64,
        dialler: bool,
        message: Bytes,
    },
    /// The close of this end arrives at the other.
    Close {
        connection: u64,
        dialler: bool,
        code: u32,
    },
    /// The idle timeout, if the connection is still in this epoch.
    Break {
        connection: u64,
        epoch: u64,
    },
}

const fn side(dialler: bool) -> Side {
    if dialler { Side::Dialler } else { Side::Acceptor }
}

impl State {
    pub(super) fn new(config: NetworkConfig, recorder: Recorder, chance: Chance) -> Self {
        Self {
            config,
            counts: NetworkCounts::default(),
            kinds: Kinds::default(),
            groups: BTreeMap::new(),
            cut: BTreeSet::new(),
            isolated: BTreeSet::new(),
            paused: BTreeSet::new(),
            waker: None,
            armed: None,
            recorder,
            names: BTreeMap::new(),
            allowances: BTreeMap::new(),
            chance,
            links: BTreeMap::new(),
            listeners: BTreeMap::new(),
            dials: BTreeMap::new(),
            connections: BTreeMap::new(),
            queue: BinaryHeap::new(),
            bandwidth: Queues::default(),
            ordered: BTreeSet::new(),
            with_tcp: BTreeSet::new(),
            udp_throttles: BTreeMap::new(),
            delays: Vec::new(),
            limited: BTreeMap::new(),
            numbers: 0,
            swapped: None,
        }
    }

    /// When something will happen next.
    pub(super) fn next(&self) -> Option<Time> {
        self.queue.peek().map(|Reverse(entry)| entry.at)
    }

    /// Does what is due.
    pub(super) fn run(&mut self, time: Time, effects: &mut Effects) {
        while self.next().is_some_and(|at| at <= time) {
            let Some(Reverse(entry)) = self.queue.pop() else { return };
            self.limited.remove(&entry.number);
            match entry.action {
                Action::Hello { dial } => self.hello(dial, effects),
                Action::Answer { dial, refused } => self.answer(dial, refused, effects),
                Action::GiveUp { dial } => self.finish_dial(dial, Err(LinkError::Unreachable), effects),
                Action::Accept { connection } => self.arrive_connection(connection, effects),
                Action::Message { connection, dialler, channel } => {
                    self.arrive(connection, side(dialler), channel, effects);
                }
                Action::Release { connection, dialler, channel } => {
                    self.release(connection, side(dialler), channel, effects);
                }
                Action::Datagram { connection, dialler, message } => {
                    self.arrive_datagram(connection, side(dialler), message, effects);
                }
                Action::Close { connection, dialler, code } => {
                    self.arrive_close(connection, side(dialler), code, effects);
                }
                Action::Break { connection, epoch } => self.idle_timeout(connection, epoch, effects),
            }
        }
    }

    // Nodes.

    pub(super) fn bind(&mut self, node: NodeIndex, incarnation: u64, peer: PeerId, address: &Address) {
        let listener =
            Listener { node, incarnation, peer, open: true, backlog: VecDeque::new(), waker: None };
        self.listeners.insert(address.clone(), listener);
    }

    pub(super) fn unbind(&mut self, address: &Address) {
        self.listeners.remove(address);
    }

    pub(super) fn kill(&mut self, node: NodeIndex, effects: &mut Effects) {
        self.forget_process(node);
        for id in self.connections_of(node) {
            let connection = self.connections.get_mut(&id).expect("listed a line above");
            for end in connection.ends.iter_mut().filter(|end| end.node == node) {
                end.life = Life::Dead;
                end.inbox.clear();
                end.waker = None;
            }
            self.path_changed(id, effects);
        }
    }

    pub(super) fn exit(&mut self, node: NodeIndex, code: u32, effects: &mut Effects) {
        self.forget_process(node);
        for id in self.connections_of(node) {
            for side in Side::BOTH {
                if self.connections.get(&id).is_some_and(|found| found.end(side).node == node) {
                    self.close(id, side, code, effects);
                    self.drop_handle(id, side, effects);
                }
            }
        }
    }

    fn forget_process(&mut self, node: NodeIndex) {
        self.paused.remove(&node);
        for listener in self.listeners.values_mut().filter(|listener| listener.node == node) {
            listener.open = false;
            listener.backlog.clear();
            listener.waker = None;
        }
        self.dials.retain(|_, dial| dial.from != node);
    }

    fn connections_of(&self, node: NodeIndex) -> Vec<u64> {
        let has = |connection: &Connection| connection.ends.iter().any(|end| end.node == node);
        self.connections.iter().filter(|(_, connection)| has(connection)).map(|(id, _)| *id).collect()
    }

    // Dialling and accepting. The handshake takes the dialler one round trip; the acceptor has the connection half a
    // round trip later.

    pub(super) fn dial(
        &mut self,
        from: NodeIndex,
        peer: PeerId,
        address: Address,
        route: Route,
        effects: &mut Effects,
    ) -> u64 {
        let number = self.number();
        let text =
            if route == Route::Tcp { format!("dial {address} {route}") } else { format!("dial {address}") };
        self.note(from, Kind::Connection, &text);
        let to = self.listeners.get(&address).map(|listener| listener.node);
        self.dials
            .insert(number, Dial { from, peer, address, route, repetitions: 0, outcome: None, waker: None });
        if let Some(to) = to {
            let delay = self.reliable_delay(from, to, "dial");
            self.schedule(now().after(delay), Action::Hello { dial: number }, effects);
        }
        let deadline = now().after(self.config.dial_timeout);
        self.schedule(deadline, Action::GiveUp { dial: number }, effects);
        number
    }

    pub(super) fn poll_dial(&mut self, number: u64, waker: &Waker) -> Poll<Result<u64, LinkError>> {
        let Some(dial) = self.dials.get_mut(&number) else {
            return Poll::Ready(Err(LinkError::Unreachable));
        };
        if let Some(outcome) = dial.outcome.take() {
            self.dials.remove(&number);
            return Poll::Ready(outcome);
        }
        dial.waker = Some(waker.clone());
        Poll::Pending
    }

    /// The dialling future was dropped. A connection that it did not get to see is closed.
    pub(super) fn forget_dial(&mut self, number: u64, effects: &mut Effects) {
        if let Some(Dial { outcome: Some(Ok(connection)), .. }) = self.dials.remove(&number) {
            self.drop_handle(connection, Side::Dialler, effects);
        }
    }

    pub(super) fn poll_accept(
        &mut self,
        address: &Address,
        incarnation: u64,
        waker: &Waker,
    ) -> Poll<Result<u64, LinkError>> {
        match self.listeners.get_mut(address) {
            Some(listener) if listener.open && listener.incarnation == incarnation => {
                if let Some(connection) = listener.backlog.pop_front() {
                    return Poll::Ready(Ok(connection));
                }
                listener.waker = Some(waker.clone());
                Poll::Pending
            }
            Some(_) | None => Poll::Ready(Err(LinkError::Closed(0))),
        }
    }

    fn hello(&mut self, number: u64, effects: &mut Effects) {
        let Some(dial) = self.dials.get(&number) else { return };
        let Some(listener) = self.listeners.get(&dial.address) else { return };
        let (from, to) = (dial.from, listener.node);
        if self.is_cut(from, to) {
            self.repeat_hello(number, effects);
            return;
        }
        let is_port_closed = dial.route == Route::Tcp && !self.with_tcp.contains(&to);
        let refused = is_port_closed || !listener.open || listener.backlog.len() >= self.config.backlog_max;
        let delay = self.reliable_delay(to, from, "accept");
        self.schedule(now().after(delay), Action::Answer { dial: number, refused }, effects);
    }

    fn repeat_hello(&mut self, number: u64, effects: &mut Effects) {
        let Some(dial) = self.dials.get_mut(&number) else { return };
        dial.repetitions += 1;
        let delay = self.config.model.retransmission(dial.repetitions);
        self.schedule(now().after(delay), Action::Hello { dial: number }, effects);
    }

    fn answer(&mut self, number: u64, refused: bool, effects: &mut Effects) {
        let Some(dial) = self.dials.get(&number) else { return };
        if dial.outcome.is_some() {
            return;
        }
        let Some(listener) = self.listeners.get(&dial.address) else { return };
        let (from, to) = (dial.from, listener.node);
        if self.is_cut(to, from) {
            self.repeat_hello(number, effects);
            return;
        }
        if refused || !listener.open {
            self.finish_dial(number, Err(LinkError::Unreachable), effects);
            return;
        }
        let mut ends = [End::new(from, dial.peer), End::new(to, listener.peer)];
        let (address, incarnation) = (dial.address.clone(), listener.incarnation);
        let has_proxy = self.ordered.contains(&from) || self.ordered.contains(&to);
        let route = if has_proxy { Route::Proxy } else { dial.route };
        let id = self.number();
        let exporter = Random::new(self.chance.seed()).fork(&format!("exporter {id}")).bytes();
        let arrives = now().after(self.reliable_delay(from, to, "handshake"));
        ends[Side::Dialler.index()].await_handshake(arrives);
        ends[Side::Dialler.index()].trusts = true;
        let connection = Connection { ends, exporter, address, route, incarnation, blocked: false, epoch: 0 };
        self.connections.insert(id, connection);
        self.counts.connected += 1;
        self.note(from, Kind::Connection, &format!("connected c{id} to {to}"));
        self.schedule(arrives, Action::Accept { connection: id }, effects);
        self.finish_dial(number, Ok(id), effects);
        self.path_changed(id, effects);
    }

    fn finish_dial(&mut self, number: u64, outcome: Result<u64, LinkError>, effects: &mut Effects) {
        let Some(dial) = self.dials.get_mut(&number) else { return };
        if dial.outcome.is_some() {
            return;
        }
        dial.outcome = Some(outcome);
        effects.wakers.extend(dial.waker.take());
        if outcome.is_err() {
            self.counts.unreachable += 1;
            let (from, text) = (dial.from, format!("unreachable {}", dial.address));
            self.note(from, Kind::Connection, &text);
        }
    }

    fn arrive_connection(&mut self, id: u64, effects: &mut Effects) {
        let Some(connection) = self.connections.get(&id) else { return };
        let [dialler, acceptor] = &connection.ends;
        if acceptor.life != Life::Open {
            return;
        }
        if self.is_cut(dialler.node, acceptor.node) {
            let delay = self.config.model.retransmission(2);
            self.schedule(now().after(delay), Action::Accept { connection: id }, effects);
            return;
        }
        let (node, incarnation) = (acceptor.node, connection.incarnation);
        let Some(listener) = self.listeners.get_mut(&connection.address) else { return };
        if listener.open && listener.incarnation == incarnation {
            listener.backlog.push_back(id);
            effects.wakers.extend(listener.waker.take());
            self.note(node, Kind::Connection, &format!("accepts c{id}"));
        }
    }

    // Connections.

    /// (peer at the other end, exporter, dialled address).
    pub(super) fn describe(&self, id: u64, side: Side) -> (PeerId, [u8; 32], Option<Address>) {
        let Some(connection) = self.connections.get(&id) else { return (PeerId::default(), [0; 32], None) };
        let dialled = (side == Side::Dialler).then(|| connection.address.clone());
        (connection.end(side.other()).peer, connection.exporter, dialled)
    }

    pub(super) fn route(&self, id: u64) -> Route {
        self.connections.get(&id).map_or(Route::Udp, |connection| connection.route)
    }

    pub(super) fn trust(&mut self, id: u64, side: Side) {
        self.connections.entry(id).and_modify(|connection| connection.end_mut(side).trusts = true);
    }

    /// The bytes of protocol messages that an end has sent, and that have not arrived.
    pub(super) fn backlog(&self, id: u64, side: Side) -> usize {
        let Some(connection) = self.connections.get(&id) else { return 0 };
        let under_way = connection.end(side).streams.iter().flat_map(|stream| &stream.under_way);
        under_way.filter(|it| it.channel == Channel::Protocol).map(|it| it.message.len()).sum()
    }

    pub(super) fn send(
        &mut self,
        id: u64,
        side: Side,
        channel: Channel,
        message: Bytes,
        effects: &mut Effects,
    ) -> Result<(), LinkError> {
        let connection = self.connections.get_mut(&id).ok_or(LinkError::Closed(0))?;
        let (from, to) = (connection.end(side).node, connection.end(side.other()).node);
        match connection.end(side).life {
            Life::Open => {}
            Life::Closed(code) => return Err(LinkError::Closed(code)),
            Life::Dead => return Err(LinkError::Closed(0)),
        }
        let stream = stream(channel);
        let limit =
            if stream.is_some() { self.config.message_bytes_max } else { self.config.datagram_bytes_max };
        if message.len() > limit {
            return Err(LinkError::TooLarge);
        }
        let end = connection.end_mut(side);
        let room = self.allowances.get(&from).map_or(usize::MAX, |own| own.queue_bytes(end.trusts));
        if end.outstanding + message.len() > room.min(self.config.queue_bytes_max) {
            self.counts.refused_full += 1;
            return Err(LinkError::Full);
        }
        end.outstanding += message.len();
        self.counts.sent += 1;
        self.counts.sent_bytes += len(&message);
        let kind = self.kinds.count(channel, &message);
        self.message(Kind::Sent, from, to, id, channel, &message);
        let bytes = self.visible(channel, &message).len();
        let route = self.route(id);
        let Some(queue) = (if route == Route::Udp { stream } else { Some(0) }) else {
            self.send_datagram(id, side, from, to, message, effects);
            return Ok(());
        };

        let (transfer, delay) = (self.transfer(from, to, route, bytes), self.reliable_delay(from, to, kind));
        let connection = self.connections.get_mut(&id).expect("found above");
        let allowance = self.allowances.get(&to).filter(|_| !connection.end(side.other()).trusts);
        let streams = &mut connection.end_mut(side).streams;
        let wait = allowance
            .zip(stream)
            .and_then(|(allowance, own)| streams[own].throttle.charge(now(), *allowance, channel, bytes));
        effects.is_throttled |= wait.is_some();

        let stream = &mut streams[queue];
        stream.under_way.push_back(Numbered { number: stream.sent, channel, message });
        stream.sent += 1;
        let arrival = Action::Message { connection: id, dialler: side == Side::Dialler, channel: queue };
        self.schedule_arrival(transfer, delay + wait.unwrap_or_default(), arrival, effects);
        Ok(())
    }

    pub(super) fn inject(
        &mut self,
        from: NodeIndex,
        to: NodeIndex,
        channel: Channel,
        message: Bytes,
        effects: &mut Effects,
    ) {
        for id in self.connections_of(from) {
            let leads_there = |side: &Side| self.connections[&id].end(side.other()).node == to;
            if let Some(side) = [Side::Dialler, Side::Acceptor].into_iter().find(leads_there) {
                // A closed or full connection takes nothing.
                self.send(id, side, channel, message.clone(), effects).ok();
            }
        }
    }

    fn send_datagram(
        &mut self,
        id: u64,
        side: Side,
        from: NodeIndex,
        to: NodeIndex,
        message: Bytes,
        effects: &mut Effects,
    ) {
        let transfer = self.transfer(from, to, Route::Udp, message.len());
        let model = self.model(from, to);
        let (latency, lost, repeated, reordered) = self.fates(from, to, GOSSIP).decide(|fate| {
            let latency = model.latency.quantile(fate.takes());
            let lost = fate.happens(Aspect::Lost, model.loss_permille);
            let draw = |random: &mut Random| {
                let when = random.below(1_000);
                random.permille(model.duplicate_permille).then_some(when)
            };
            let again = fate.choose(Aspect::Again, draw).filter(|_| model.duplicate_permille > 0);
            let repeated = again.map(|again| model.latency.quantile(again));
            (latency, lost, repeated, fate.happens(Aspect::Overtaken, model.reorder_permille))
        });
        let dialler = side == Side::Dialler;
        if lost {
            self.drop_message(id, side, Channel::Datagram, &message);
            return;
        }
        let mut delay = latency;
        if reordered {
            self.counts.reordered += 1;
            delay += latency * 3;
        }
        if let Some(repeated) = repeated {
            self.counts.duplicated += 1;
            self.message(Kind::Duplicated, from, to, id, Channel::Datagram, &message);
            if let Some(connection) = self.connections.get_mut(&id) {
                connection.end_mut(side).outstanding += message.len();
            }
            let again = Action::Datagram { connection: id, dialler, message: message.clone() };
            self.schedule_arrival(transfer, delay + repeated, again, effects);
        }
        self.schedule_arrival(
            transfer,
            delay,
            Action::Datagram { connection: id, dialler, message },
            effects,
        );
    }

    pub(super) fn poll_receive(
        &mut self,
        id: u64,
        side: Side,
        waker: &Waker,
    ) -> Poll<Result<(Channel, Bytes), LinkError>> {
        let Some(connection) = self.connections.get_mut(&id) else {
            return Poll::Ready(Err(LinkError::Closed(0)));
        };
        let end = connection.end_mut(side);
        if let Some((channel, message)) = end.inbox.pop_front() {
            let limit = self.allowances.get(&end.node).map(|own| own.message_bytes(channel, end.trusts));
            connection.end_mut(side.other()).outstanding -= message.len();
            if limit.is_some_and(|limit| message.len() > limit) {
                return Poll::Ready(Err(LinkError::Violation(Violation::TooLong)));
            }
            return Poll::Ready(Ok((channel, message)));
        }
        match end.life {
            Life::Open => {
                end.waker = Some(waker.clone());
                Poll::Pending
            }
            Life::Closed(code) => Poll::Ready(Err(LinkError::Closed(code))),
            Life::Dead => Poll::Ready(Err(LinkError::Closed(0))),
        }
    }

    pub(super) fn close(&mut self, id: u64, side: Side, code: u32, effects: &mut Effects) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let (from, to) = (connection.end(side).node, connection.end(side.other()).node);
        let end = connection.end_mut(side);
        if end.life != Life::Open {
            return;
        }
        end.life = Life::Closed(code);
        effects.wakers.extend(end.waker.take());
        let unread: usize = end.inbox.drain(..).map(|(_, message)| message.len()).sum();
        connection.end_mut(side.other()).outstanding -= unread;
        self.note(from, Kind::Connection, &format!("close c{id} {code}"));
        let (transfer, delay) =
            (self.transfer(from, to, self.route(id), 0), self.reliable_delay(from, to, "close"));
        let dialler = side == Side::Dialler;
        self.schedule_arrival(transfer, delay, Action::Close { connection: id, dialler, code }, effects);
        self.path_changed(id, effects);
    }

    /// The last handle of this end is gone.
    pub(super) fn drop_handle(&mut self, id: u64, side: Side, effects: &mut Effects) {
        self.close(id, side, 0, effects);
        if let Some(connection) = self.connections.get_mut(&id) {
            connection.end_mut(side).held = false;
            self.forget_if_over(id);
        }
    }

    fn arrive(&mut self, id: u64, side: Side, channel: usize, effects: &mut Effects) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let (from, to) = (connection.end(side).node, connection.end(side.other()).node);
        let stream = &mut connection.end_mut(side).streams[channel];
        stream.due += 1;
        if stream.stopped {
            self.counts.held += 1;
            return;
        }
        if self.is_cut(from, to) {
            self.counts.held += 1;
            let connection = self.connections.get_mut(&id).expect("found above");
            connection.end_mut(side).streams[channel].stopped = true;
            return;
        }
        self.deliver_due(id, side, channel, effects);
    }

    fn release(&mut self, id: u64, side: Side, channel: usize, effects: &mut Effects) {
        let Some(connection) = self.connections.get(&id) else { return };
        if self.is_cut(connection.end(side).node, connection.end(side.other()).node) {
            return;
        }
        let connection = self.connections.get_mut(&id).expect("found above");
        connection.end_mut(side).streams[channel].stopped = false;
        self.deliver_due(id, side, channel, effects);
    }

    fn deliver_due(&mut self, id: u64, side: Side, channel: usize, effects: &mut Effects) {
        while let Some(connection) = self.connections.get_mut(&id) {
            let stream = &mut connection.end_mut(side).streams[channel];
            if stream.due == 0 {
                return;
            }
            stream.due -= 1;
            let next = stream.under_way.pop_front().expect("a due message is under way");
            assert_eq!(
                next.number, stream.arrived,
                "the network has reordered or lost a message of a stream"
            );
            stream.arrived += 1;
            self.deliver(id, side, next.channel, next.message, effects);
        }
    }

    fn arrive_datagram(&mut self, id: u64, side: Side, message: Bytes, effects: &mut Effects) {
        let Some(connection) = self.connections.get(&id) else { return };
        if self.is_cut(connection.end(side).node, connection.end(side.other()).node) {
            self.drop_message(id, side, Channel::Datagram, &message);
        } else {
            self.deliver(id, side, Channel::Datagram, message, effects);
        }
    }

    /// Delivers a message to the other end, if that still exists. Applies [`Tamper`].
    fn deliver(&mut self, id: u64, side: Side, channel: Channel, message: Bytes, effects: &mut Effects) {
        let delivery = self.counts.delivered;
        match self.recorder.tamper() {
            Some(Tamper::FlipByte { delivery: chosen }) if chosen == delivery => {
                let mut bytes = message.to_vec();
                if let Some(last) = bytes.last_mut() {
                    *last ^= 1;
                }
                self.hand_over(id, side, channel, bytes.into(), effects);
            }
            Some(Tamper::SwapDeliveries { delivery: chosen })
                if chosen == delivery && self.swapped.is_none() =>
            {
                self.swapped = Some((id, side, channel, message));
            }
            _ => {
                self.hand_over(id, side, channel, message, effects);
                if let Some((id, side, channel, message)) = self.swapped.take() {
                    self.hand_over(id, side, channel, message, effects);
                }
            }
        }
    }

    fn hand_over(&mut self, id: u64, side: Side, channel: Channel, message: Bytes, effects: &mut Effects) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let (from, to) = (connection.end(side).node, connection.end(side.other()).node);
        let end = connection.end_mut(side.other());
        if end.life != Life::Open {
            self.drop_message(id, side, channel, &message);
            return;
        }
        end.inbox.push_back((channel, message.clone()));
        effects.wakers.extend(end.waker.take());
        self.counts.delivered += 1;
        self.counts.delivered_bytes += len(&message);
        self.message(Kind::Delivered, to, from, id, channel, &message);
        effects.deliveries.push(Delivery { at: now(), from, to, channel, message });
    }

    fn drop_message(&mut self, id: u64, side: Side, channel: Channel, message: &Bytes) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let (from, to) = (connection.end(side).node, connection.end(side.other()).node);
        connection.end_mut(side).outstanding -= message.len();
        self.counts.dropped += 1;
        self.message(Kind::Dropped, from, to, id, channel, message);
    }

    fn arrive_close(&mut self, id: u64, side: Side, code: u32, effects: &mut Effects) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let (from, to) = (connection.end(side).node, connection.end(side.other()).node);
        let waits = connection.end(side).streams.iter().any(|stream| !stream.under_way.is_empty());
        if self.is_cut(from, to) {
            // A close is sent once; the other end finds out by the idle timeout.
            return;
        }
        if waits {
            let at = now().after(Duration::from_millis(5));
            let dialler = side == Side::Dialler;
            self.schedule(at, Action::Close { connection: id, dialler, code }, effects);
            return;
        }
        let connection = self.connections.get_mut(&id).expect("found above");
        let end = connection.end_mut(side.other());
        if end.life == Life::Open {
            end.life = Life::Closed(code);
            effects.wakers.extend(end.waker.take());
            self.note(to, Kind::Connection, &format!("closed c{id} {code}"));
        }
        self.path_changed(id, effects);
    }

    fn idle_timeout(&mut self, id: u64, epoch: u64, effects: &mut Effects) {
        if self.connections.get(&id).is_some_and(|connection| connection.blocked && connection.epoch == epoch)
        {
            self.break_off(id, effects);
        }
    }

    pub(super) fn reset(&mut self, node: NodeIndex, effects: &mut Effects) {
        for id in self.connections_of(node) {
            self.break_off(id, effects);
        }
    }

    fn break_off(&mut self, id: u64, effects: &mut Effects) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let mut broken = Vec::new();
        for end in &mut connection.ends {
            if end.life == Life::Open {
                end.life = Life::Closed(0);
                effects.wakers.extend(end.waker.take());
                broken.push(end.node);
            }
        }
        self.counts.broken += 1;
        for node in broken {
            self.note(node, Kind::Connection, &format!("broken c{id}"));
        }
        self.forget_if_over(id);
    }

    fn forget_if_over(&mut self, id: u64) {
        let over = self.connections.get(&id).is_some_and(|connection| {
            connection.ends.iter().all(|end| end.life == Life::Dead || (end.life != Life::Open && !end.held))
        });
        if over {
            self.connections.remove(&id);
        }
    }

    // Paths.

    pub(super) fn is_cut(&self, from: NodeIndex, to: NodeIndex) -> bool {
        if from == to {
            return false;
        }
        let apart = match (self.groups.get(&from), self.groups.get(&to)) {
            (Some(one), Some(other)) => one != other,
            (Some(_) | None, None) | (None, Some(_)) => false,
        };
        apart
            || self.cut.contains(&(from, to))
            || self.isolated.contains(&from)
            || self.isolated.contains(&to)
    }

    /// Re-evaluates every connection after a fault began or ended.
    pub(super) fn paths_changed(&mut self, effects: &mut Effects) {
        let ids: Vec<u64> = self.connections.keys().copied().collect();
        for id in ids {
            self.path_changed(id, effects);
        }
    }

    /// Starts or stops the idle timeout, and lets what was stopped continue.
    fn path_changed(&mut self, id: u64, effects: &mut Effects) {
        let Some(connection) = self.connections.get(&id) else { return };
        let [one, other] = &connection.ends;
        let (from, to) = (one.node, other.node);
        let open = connection.ends.iter().filter(|end| end.life == Life::Open).count();
        let (forth, back) = (self.is_cut(from, to), self.is_cut(to, from));
        let silent = self.paused.contains(&from) || self.paused.contains(&to);
        let blocked = open == 1 || (open == 2 && (forth || back || silent));
        let connection = self.connections.get_mut(&id).expect("found above");
        if blocked != connection.blocked {
            connection.blocked = blocked;
            connection.epoch += 1;
            let epoch = connection.epoch;
            if blocked {
                let at = now().after(self.config.idle_timeout);
                self.schedule(at, Action::Break { connection: id, epoch }, effects);
            }
        }
        for (side, cut) in [(Side::Dialler, forth), (Side::Acceptor, back)] {
            if !cut {
                self.schedule_releases(id, side, effects);
            }
        }
        self.forget_if_over(id);
    }

    fn schedule_releases(&mut self, id: u64, side: Side, effects: &mut Effects) {
        for channel in 0..RELIABLE.len() {
            let Some(connection) = self.connections.get(&id) else { return };
            if !connection.end(side).streams[channel].stopped {
                continue;
            }
            let (from, to) = (connection.end(side).node, connection.end(side.other()).node);
            let model = self.model(from, to);
            let takes = self.fates(from, to, "resume").decide(Occasion::takes);
            // The sender retransmits at a random point of its retransmission timeout.
            let waits = model.retransmission(1) * u32::try_from(takes).unwrap_or(1_000) / 1_000;
            let delay = waits + model.latency.quantile(takes);
            let dialler = side == Side::Dialler;
            self.schedule(now().after(delay), Action::Release { connection: id, dialler, channel }, effects);
        }
    }

    /// How long a message of a reliable channel takes once it has left: the latency, and a retransmission for every time
    /// it is lost.
    fn reliable_delay(&mut self, from: NodeIndex, to: NodeIndex, kind: &'static str) -> Duration {
        let model = self.model(from, to);
        let most = if model.loss_permille > 0 { Aspect::Lost.max_value() } else { 0 };
        let losses =
            |random: &mut Random| (0..most).find(|_| !random.permille(model.loss_permille)).unwrap_or(most);
        let (takes, lost) = self
            .fates(from, to, kind)
            .decide(|fate| (fate.takes(), fate.count(Aspect::Lost, losses).min(most)));
        self.counts.retransmitted += lost;
        let waits = (0..).zip(0..lost).map(|(repetition, _)| model.retransmission(repetition));
        model.latency.quantile(takes) + waits.sum::<Duration>()
    }

    fn transfer(&mut self, from: NodeIndex, to: NodeIndex, route: Route, bytes: usize) -> Transfer {
        self.bandwidth.push(from, to, route, self.limit(from, to, route), bytes)
    }

    /// The link's model or, over UDP, the throttle at either end if that is narrower.
    fn limit(&self, from: NodeIndex, to: NodeIndex, route: Route) -> Limit {
        let mut limit = Limit { model: self.model(from, to), is_throttle: false };
        if route != Route::Udp {
            return limit;
        }
        for (node, bottleneck) in [(from, Bottleneck::Sender), (to, Bottleneck::Receiver)] {
            if let Some(throttle) = self.udp_throttles.get(&node).copied()
                && limit.model.bandwidth.is_none_or(|bandwidth| throttle < bandwidth)
            {
                let model = Model { bandwidth: Some(throttle), bottleneck, ..limit.model };
                limit = Limit { model, is_throttle: true };
            }
        }
        limit
    }

    /// The model that applies to these bytes at this moment.
    fn model_of(&self, transfer: &Transfer) -> Model {
        self.limit(transfer.from, transfer.to, transfer.route).model
    }

    fn schedule_arrival(
        &mut self,
        transfer: Transfer,
        delay: Duration,
        action: Action,
        effects: &mut Effects,
    ) {
        let queued = transfer.leaves.since(now());
        let excess = (queued + delay).saturating_sub(self.config.model.latency.quantile(990));
        if !(queued + excess).is_zero() && self.model_of(&transfer) == self.config.model {
            self.delays.push(Delay { ends: [transfer.from, transfer.to], queued, excess });
        }
        let at = self.in_order(transfer.leaves.after(delay), &action);
        self.schedule(at, action, effects);
        self.limited.extend(transfer.bandwidth.map(|_| (self.numbers, (transfer, delay))));
    }

    /// Delays a message until after the earlier ones of its stream, and a close until after all streams.
    fn in_order(&mut self, at: Time, action: &Action) -> Time {
        let (Action::Message { connection, dialler, .. } | Action::Close { connection, dialler, .. }) =
            *action
        else {
            return at;
        };
        let Some(connection) = self.connections.get_mut(&connection) else { return at };
        let streams = &mut connection.end_mut(side(dialler)).streams;
        let Action::Message { channel, .. } = *action else {
            return streams.iter().fold(at, |at, stream| at.max(stream.last));
        };
        streams[channel].last = streams[channel].last.max(at);
        streams[channel].last
    }

    pub(super) fn requeue(&mut self, effects: &mut Effects) {
        if self.limited.values().all(|(it, _)| it.bandwidth == self.model_of(it).bandwidth) {
            return;
        }
        self.bandwidth = Queues::default();
        let ends = self.connections.values_mut().flat_map(|connection| &mut connection.ends);
        ends.flat_map(|end| &mut end.streams).for_each(|stream| stream.last = now());
        let mut entries = core::mem::take(&mut self.queue).into_vec();
        entries.sort_unstable_by_key(|Reverse(entry)| entry.number);
        for Reverse(Entry { at, number, action }) in entries {
            if let Action::Accept { connection } = action {
                self.connections
                    .entry(connection)
                    .and_modify(|it| it.end_mut(Side::Dialler).await_handshake(at));
            }
            let Some((mut transfer, delay)) = self.limited.remove(&number) else {
                let at = self.in_order(at, &action);
                self.schedule(at, action, effects);
                continue;
            };
            if transfer.leaves > now() {
                transfer = self.transfer(transfer.from, transfer.to, transfer.route, transfer.remaining());
            }
            self.schedule_arrival(transfer, delay, action, effects);
        }
    }

    pub(super) fn set_model(&mut self, from: NodeIndex, to: NodeIndex, model: Model) {
        self.link(from, to).model = Some(model);
    }

    pub(super) fn reset_models(&mut self) {
        self.links.values_mut().for_each(|link| link.model = None);
    }

    fn model(&self, from: NodeIndex, to: NodeIndex) -> Model {
        self.links.get(&(from, to)).and_then(|link| link.model).unwrap_or(self.config.model)
    }

    fn link(&mut self, from: NodeIndex, to: NodeIndex) -> &mut LinkState {
        self.links.entry((from, to)).or_default()
    }

    /// The stream of random decisions for the messages of one kind on one link.
    fn fates(&mut self, from: NodeIndex, to: NodeIndex, kind: &'static str) -> &chance::Stream {
        let name = |node: NodeIndex| self.names.get(&node).cloned().unwrap_or_else(|| node.to_string());
        let open = || self.chance.stream(Concern::Link, &format!("{} {} {kind}", name(from), name(to)));
        self.links.entry((from, to)).or_default().fates.entry(kind).or_insert_with(open)
    }

    // The queue and the records.

    fn schedule(&mut self, at: Time, action: Action, effects: &mut Effects) {
        let number = self.number();
        self.queue.push(Reverse(Entry { at, number, action }));
        if self.armed.is_none_or(|armed| at < armed) {
            effects.wakers.extend(self.waker.take());
        }
    }

    const fn number(&mut self) -> u64 {
        self.numbers += 1;
        self.numbers
    }

    pub(super) fn fault(&self, text: &str) {
        self.note(NodeIndex::NOBODY, Kind::Fault, text);
    }

    fn note(&self, node: NodeIndex, kind: Kind, text: &str) {
        self.recorder.note(now(), node, kind, text);
    }

    /// Records an event about a message, with both nodes, the connection and the full content.
    fn message(
        &self,
        kind: Kind,
        node: NodeIndex,
        other: NodeIndex,
        id: u64,
        channel: Channel,
        message: &Bytes,
    ) {
        let about = [id.to_le_bytes(), u64::from(other.0).to_le_bytes()];
        let tag = [stream(channel).map_or(4, |index| u8::try_from(index).expect("four streams"))];
        let is_read =
            kind == Kind::Sent && channel == Channel::Protocol && self.recorder.view() == View::Outside;
        let fields = if is_read { fields(message) } else { String::new() };
        let visible = self.visible(channel, message);
        self.recorder.record(
            now(),
            node,
            kind,
            &[about.as_flattened(), fields.as_bytes(), &tag, visible],
            || {
                format!(
                    "c{id} {other} {channel:?} {} {} bytes{fields}",
                    name(channel, message),
                    visible.len()
                )
            },
        );
    }

    /// The bytes of a message that are recorded and take up bandwidth. The size of a compact record or an archive's
    /// file shows the number of messages, which is public, so the outside view leaves it out.
    fn visible<'a>(&self, channel: Channel, message: &'a [u8]) -> &'a [u8] {
        let is_record = || {
            compact::is_record(message)
                || compact::is_compact(message)
                || abridged::name(message) == Some("record")
        };
        let is_exempt = self.recorder.view() == View::Outside
            && (self.config.compact_records && channel == Channel::Protocol && is_record()
                || channel == Channel::Bulk && Chunk::is_marked(message));
        if is_exempt { &[] } else { message }
    }
}

impl Connection {
    const fn end(&self, side: Side) -> &End {
        &self.ends[side.index()]
    }

    const fn end_mut(&mut self, side: Side) -> &mut End {
        &mut self.ends[side.index()]
    }
}

impl End {
    fn new(node: NodeIndex, peer: PeerId) -> Self {
        Self {
            node,
            peer,
            life: Life::Open,
            held: true,
            trusts: false,
            inbox: VecDeque::new(),
            waker: None,
            streams: Default::default(),
            outstanding: 0,
        }
    }

    /// Keeps what the dialler sends from overtaking the end of the handshake, which arrives at this time.
    fn await_handshake(&mut self, arrives: Time) {
        self.streams.iter_mut().for_each(|stream| stream.last = stream.last.max(arrives));
    }
}

fn len(message: &Bytes) -> u64 {
    u64::try_from(message.len()).expect("lengths fit 64 bits")
}

/// The decoded fields of a protocol message, except for those that depend on what was broadcast.
fn fields(message: &[u8]) -> String {
    match wire::decode(message) {
        Ok(Message::Propose(_) | Message::Record { .. } | Message::RecordSigned { .. }) | Err(_) => {
            String::new()
        }
        Ok(message) => without_digests(&format!(" {message:?}")),
    }
}
