//! The state of the network, and its event queue. Each submodule has the events of one subject.

mod dials;
mod endings;
mod messages;
mod paths;
mod records;

use core::cmp::Reverse;
use core::task::Waker;
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap, VecDeque};

use bytes::Bytes;
use zipnet_core::types::id::PeerId;
use zipnet_core::types::time::Time;
use zipnet_link::connection::allowance::{Allowance, Throttle};
use zipnet_link::connection::route::Route;
use zipnet_link::connection::transport::{Address, Channel, LinkError};
use zipnet_node::kinds::Kinds;

use crate::chain::{NodeIndex, Recorder};
use crate::chance;
use crate::chance::Chance;
use crate::network::bandwidth::{Queues, Transfer};
use crate::network::model::{Model, NetworkConfig, NetworkCounts};
use crate::network::{Delay, Delivery};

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
    /// The bytes per second that all connections of a node on a route share, in each direction.
    pub(super) throttles: Vec<(NodeIndex, Route, u64)>,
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
    under_way: VecDeque<(Channel, Bytes)>,
    /// How many messages were sent, and how many of them have arrived or are due.
    sent: u64,
    arrived: u64,
    /// How many of these messages, from the front, would have arrived if the path were not cut.
    due: usize,
    /// A cut stopped a message; later ones wait behind it.
    stopped: bool,
    throttle: Throttle,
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
        /// How many messages the stream had before this one.
        place: u64,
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
            throttles: Vec::new(),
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
                Action::Message { connection, dialler, channel, place } => {
                    self.arrive(connection, side(dialler), channel, place, effects);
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
}

impl Connection {
    const fn end(&self, side: Side) -> &End {
        &self.ends[side.index()]
    }

    /// The sender and the receiver of what this side sends.
    const fn direction(&self, side: Side) -> (NodeIndex, NodeIndex) {
        (self.end(side).node, self.end(side.other()).node)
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
