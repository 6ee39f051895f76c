//! A UDP proxy that emulates the network: all traffic between processes passes through it.
//!
//! Every node has two addresses on loopback. It listens at one, which is never published. The other, which it advertises,
//! belongs to the proxy: a datagram that arrives there is subjected to the model of the path from its sender, and is then
//! forwarded to the node from the sender's advertised address. So nodes see one another at their advertised addresses,
//! and the proxy is transparent to QUIC. Datagrams of one path keep their order unless the path reorders, and those that
//! are sent together have the same latency. They wait for bandwidth in an unbounded queue.
//!
//! A command dials from a port of its own. Its datagrams are passed on at once, from a socket that the proxy opens for it.
//!
//! A run's addresses are private to it: the IP address is derived from this process's ID where loopback has many (Linux),
//! and the ports are below the ephemeral range, so that no other socket takes the address of a node that is down.

use core::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use core::time::Duration;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::io;
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4, UdpSocket};
use std::os::fd::AsFd as _;
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread::JoinHandle;

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags};
use zipnet_core::types::time::Time;
use zipnet_sim_engine::site::cast::NodeId;
use zipnet_sim_engine::site::wires::Paths;
use zipnet_sim_world::network::Model;
use zipnet_sim_world::random::Random;
use zipnet_sim_world::util::lock;

use crate::stopwatch::Stopwatch;

/// The first port at which nodes may listen.
const INNER: u16 = 10_000;

/// The first port at which the proxy may listen.
const OUTER: u16 = 20_000;

/// The most nodes that a run can have.
const NODES_MAX: u16 = 1_000;

/// How many ranges of ports are tried: a container beside this one may have the same host and the same process number.
const RANGES: u16 = 10;

/// The longest time that a dropped proxy takes to stop.
const LOOK: Duration = Duration::from_millis(20);

/// How long a path keeps its sampled latency: on real networks, the delays of consecutive packets are correlated.
const LULL: Duration = Duration::from_millis(100);

/// How many datagrams are taken from a node in a row.
const BATCH: usize = 64;

/// No datagram is longer.
const DATAGRAM_BYTES_MAX: usize = 1 << 16;

/// The network between the nodes of a run. Dropping it ends it.
#[derive(Debug)]
pub(super) struct NetworkProxy {
    shared: Arc<Shared>,
    addresses: Addresses,
    thread: Option<JoinHandle<()>>,
}

/// Where the nodes of a run are.
#[derive(Clone, Copy, Debug)]
struct Addresses {
    host: Ipv4Addr,
    /// The offset of the port range.
    range: u16,
}

#[derive(Debug)]
struct Shared {
    base: Model,
    paths: Mutex<Paths>,
    over: AtomicBool,
    passed: AtomicU64,
    dropped: AtomicU64,
    repeated: AtomicU64,
}

/// Datagrams that were carried.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Carried {
    pub(super) passed: u64,
    /// Lost or cut off.
    pub(super) dropped: u64,
    pub(super) repeated: u64,
}

impl NetworkProxy {
    /// Starts a network of this many nodes, with the same model for all paths.
    ///
    /// # Errors
    /// If the addresses cannot be bound or the thread cannot be spawned.
    pub(super) fn start(nodes: usize, base: Model, random: &Random) -> io::Result<Self> {
        let nodes = u16::try_from(nodes).ok().filter(|nodes| *nodes <= NODES_MAX).ok_or_else(|| {
            io::Error::new(io::ErrorKind::InvalidInput, format!("a run has at most {NODES_MAX} nodes"))
        })?;
        let (addresses, sockets) = Addresses::bind(nodes)?;
        let shared = Arc::new(Shared {
            base,
            paths: Mutex::default(),
            over: AtomicBool::new(false),
            passed: AtomicU64::new(0),
            dropped: AtomicU64::new(0),
            repeated: AtomicU64::new(0),
        });
        let carrier = Carrier {
            shared: Arc::clone(&shared),
            listens: (0..nodes).map(|node| addresses.of(INNER, node)).collect(),
            sockets,
            random: random.fork("network"),
            watch: Stopwatch::start(),
            visits: Vec::new(),
            links: BTreeMap::new(),
            under_way: BinaryHeap::new(),
            taken: 0,
        };
        let thread = std::thread::Builder::new().name("proxy".to_owned()).spawn(move || carrier.run())?;
        Ok(Self { shared, addresses, thread: Some(thread) })
    }

    /// Where a node is to listen.
    pub(super) fn listens(&self, node: NodeId) -> SocketAddr {
        self.addresses.of(INNER, u16::try_from(node).unwrap_or(NODES_MAX))
    }

    /// Where others reach it.
    pub(super) fn advertises(&self, node: NodeId) -> SocketAddr {
        self.addresses.of(OUTER, u16::try_from(node).unwrap_or(NODES_MAX))
    }

    /// Applies these network conditions to future datagrams.
    pub(super) fn set(&self, paths: Paths) {
        *self.shared.paths() = paths;
    }

    /// What was carried so far.
    pub(super) fn carried(&self) -> Carried {
        let of = |count: &AtomicU64| count.load(Ordering::Relaxed);
        Carried {
            passed: of(&self.shared.passed),
            dropped: of(&self.shared.dropped),
            repeated: of(&self.shared.repeated),
        }
    }
}

impl Drop for NetworkProxy {
    fn drop(&mut self) {
        self.shared.over.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            // It panicked: there is no network any more, and the run is over.
            drop(thread.join());
        }
    }
}

impl Shared {
    fn paths(&self) -> MutexGuard<'_, Paths> {
        lock(&self.paths)
    }
}

impl Addresses {
    /// Addresses that are free, with the sockets of the proxy.
    fn bind(nodes: u16) -> io::Result<(Self, Vec<UdpSocket>)> {
        let host = host(std::process::id());
        let mut failed = io::Error::from(io::ErrorKind::AddrInUse);
        for range in 0..RANGES {
            let addresses = Self { host, range: range * NODES_MAX };
            let bound = (0..nodes).map(|node| {
                drop(UdpSocket::bind(addresses.of(INNER, node))?);
                let socket = UdpSocket::bind(addresses.of(OUTER, node))?;
                socket.set_nonblocking(true)?;
                Ok(socket)
            });
            match bound.collect::<io::Result<Vec<_>>>() {
                Ok(sockets) => return Ok((addresses, sockets)),
                Err(error) => failed = error,
            }
        }
        Err(failed)
    }

    const fn of(self, first: u16, node: u16) -> SocketAddr {
        SocketAddr::V4(SocketAddrV4::new(self.host, first + self.range + node))
    }
}

/// A loopback address derived from a process ID, or the only one if the system has no others.
fn host(process: u32) -> Ipv4Addr {
    if cfg!(target_os = "linux") {
        let [_, high, middle, low] = process.to_be_bytes();
        // 127.0.0.0/16 is left to others.
        Ipv4Addr::new(127, high.max(1), middle, low)
    } else {
        Ipv4Addr::LOCALHOST
    }
}

/// A datagram in flight, ordered by arrival time.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct UnderWay {
    at: Time,
    /// In the order in which they were sent.
    number: u64,
    from: NodeId,
    to: NodeId,
    bytes: Vec<u8>,
}

/// The state of a path.
#[derive(Debug, Default)]
struct Link {
    /// What its latency was drawn from.
    model: Option<Model>,
    latency: Duration,
    /// When the latency is sampled again.
    until: Time,
    /// When the last byte that it was given has left.
    free_at: Time,
    /// When the newest datagram arrives that was not held back.
    newest: Time,
}

/// The traffic between a node and a sender that is no node.
#[derive(Debug)]
struct Visit {
    sender: SocketAddr,
    node: NodeId,
    /// It is connected to the node.
    socket: UdpSocket,
}

/// The state of the proxy's thread.
struct Carrier {
    shared: Arc<Shared>,
    /// Where each node listens.
    listens: Vec<SocketAddr>,
    /// Where others reach it.
    sockets: Vec<UdpSocket>,
    visits: Vec<Visit>,
    random: Random,
    watch: Stopwatch,
    links: BTreeMap<(NodeId, NodeId), Link>,
    under_way: BinaryHeap<Reverse<UnderWay>>,
    taken: u64,
}

impl Carrier {
    fn run(mut self) {
        let mut buffer = vec![0; DATAGRAM_BYTES_MAX];
        while !self.shared.over.load(Ordering::Relaxed) {
            for node in self.wait() {
                self.take(node, &mut buffer);
            }
            self.answer_visitors(&mut buffer);
            self.deliver();
        }
    }

    fn now(&self) -> Time {
        Time::default().after(self.watch.elapsed())
    }

    /// Waits until a datagram arrives or is due. Returns the nodes that have incoming datagrams.
    fn wait(&self) -> Vec<NodeId> {
        let due = self.under_way.peek().map_or(LOOK, |Reverse(next)| next.at.since(self.now()));
        let sockets = self.sockets.iter().chain(self.visits.iter().map(|visit| &visit.socket));
        let mut asked: Vec<_> =
            sockets.map(|socket| PollFd::new(socket.as_fd(), PollFlags::POLLIN)).collect();
        match poll(&mut asked, due.min(LOOK)) {
            Ok(_) | Err(Errno::EINTR | Errno::EAGAIN) => {}
            Err(error) => panic!("waiting for datagrams failed: {error}"),
        }
        let came = asked.iter().enumerate().filter(|(_, asked)| asked.any() == Some(true));
        came.map(|(node, _)| node).collect()
    }

    /// Takes what was sent to a node.
    fn take(&mut self, to: NodeId, buffer: &mut [u8]) {
        for _ in 0..BATCH {
            let Some(socket) = self.sockets.get(to) else { return };
            // Nothing is left to read, or an earlier datagram hit a closed port, which counts as packet loss.
            let Ok((len, sender)) = socket.recv_from(buffer) else { return };
            let bytes = buffer.get(..len).unwrap_or_default();
            match self.listens.iter().position(|listens| *listens == sender) {
                Some(from) => self.judge(from, to, bytes),
                // An error counts as packet loss.
                None => drop(self.visit(sender, to).and_then(|socket| socket.send(bytes))),
            }
        }
    }

    fn visit(&mut self, sender: SocketAddr, node: NodeId) -> io::Result<&UdpSocket> {
        if let Some(known) = self.visits.iter().position(|visit| visit.sender == sender && visit.node == node)
        {
            return Ok(&self.visits[known].socket);
        }
        let socket = UdpSocket::bind((self.listens[node].ip(), 0))?;
        socket.connect(self.listens[node])?;
        socket.set_nonblocking(true)?;
        Ok(&self.visits.push_mut(Visit { sender, node, socket }).socket)
    }

    fn answer_visitors(&self, buffer: &mut [u8]) {
        for Visit { sender, node, socket } in &self.visits {
            while let Ok(len) = socket.recv(buffer) {
                drop(self.sockets[*node].send_to(&buffer[..len], sender));
            }
        }
    }

    /// Applies the path's model to a datagram.
    fn judge(&mut self, from: NodeId, to: NodeId, bytes: &[u8]) {
        let (cut, model) = {
            let paths = self.shared.paths();
            let model = paths.models.get(&(from, to)).copied().unwrap_or(self.shared.base);
            (paths.cut.contains(&(from, to)), model)
        };
        if cut || self.random.permille(model.loss_permille) {
            self.shared.dropped.fetch_add(1, Ordering::Relaxed);
            return;
        }
        let now = self.now();
        let link = self.links.entry((from, to)).or_default();
        if link.model != Some(model) || link.until <= now {
            link.model = Some(model);
            link.until = now.after(LULL);
            link.latency = model.latency.draw(&mut self.random);
        }
        link.free_at = link.free_at.max(now).after(model.transmission(bytes.len()));
        let latency = link.latency;
        let in_order = link.free_at.after(latency).max(link.newest);
        let at = if self.random.permille(model.reorder_permille) {
            in_order.after(latency * 3)
        } else {
            link.newest = in_order;
            in_order
        };
        self.send_off(from, to, at, bytes.to_vec());
        if self.random.permille(model.duplicate_permille) {
            self.shared.repeated.fetch_add(1, Ordering::Relaxed);
            self.send_off(from, to, at.after(latency), bytes.to_vec());
        }
    }

    fn send_off(&mut self, from: NodeId, to: NodeId, at: Time, bytes: Vec<u8>) {
        self.taken += 1;
        self.under_way.push(Reverse(UnderWay { at, number: self.taken, from, to, bytes }));
    }

    /// Forwards the datagrams that are due.
    fn deliver(&mut self) {
        let now = self.now();
        while let Some(Reverse(next)) = self.under_way.peek()
            && next.at <= now
            && let Some(Reverse(next)) = self.under_way.pop()
            && let (Some(socket), Some(listens)) = (self.sockets.get(next.from), self.listens.get(next.to))
        {
            let count = match socket.send_to(&next.bytes, listens) {
                Ok(_) => &self.shared.passed,
                // The port is closed or the kernel's queue is full: ordinary packet loss.
                Err(_) => &self.shared.dropped,
            };
            count.fetch_add(1, Ordering::Relaxed);
        }
    }
}

#[cfg(target_os = "linux")]
fn poll(sockets: &mut [PollFd<'_>], timeout: Duration) -> nix::Result<i32> {
    nix::poll::ppoll(sockets, Some(timeout.into()), None)
}

/// Without `ppoll`, a timeout has whole milliseconds. Rounding up delays a datagram, but avoids a busy loop.
#[cfg(not(target_os = "linux"))]
fn poll(sockets: &mut [PollFd<'_>], timeout: Duration) -> nix::Result<i32> {
    nix::poll::poll(sockets, u16::try_from(timeout.as_nanos().div_ceil(1_000_000)).unwrap_or(u16::MAX))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use zipnet_sim_world::random::Quantiles;

    use super::*;

    /// How many datagrams are sent at once, well below what queues of the system hold.
    const MANY: u64 = 200;

    /// A timeout that suffices even on a busy machine.
    const PATIENCE: Duration = Duration::from_secs(120);

    fn network(base: Model) -> (NetworkProxy, Vec<UdpSocket>) {
        // A starting proxy briefly binds the ports at which the nodes of another test are about to listen.
        static STARTING: Mutex<()> = Mutex::new(());
        let _starting = lock(&STARTING);
        let proxy = NetworkProxy::start(3, base, &Random::new(1)).expect("loopback has addresses");
        let listen = |node| {
            let socket = UdpSocket::bind(proxy.listens(node)).expect("it is free");
            socket.set_read_timeout(Some(PATIENCE)).expect("it is more than nothing");
            socket
        };
        let nodes = (0..3).map(listen).collect();
        (proxy, nodes)
    }

    fn send(proxy: &NetworkProxy, nodes: &[UdpSocket], from: usize, to: usize, text: &str) {
        nodes[from].send_to(text.as_bytes(), proxy.advertises(to)).expect("there is room");
    }

    fn next(node: &UdpSocket) -> (String, SocketAddr) {
        let mut buffer = [0; 100];
        let (len, sender) = node.recv_from(&mut buffer).expect("something comes");
        (String::from_utf8_lossy(&buffer[..len]).into_owned(), sender)
    }

    fn until(what: &str, happened: impl Fn() -> bool) {
        let watch = Stopwatch::start();
        while !happened() {
            assert!(watch.elapsed() < PATIENCE, "waited in vain: {what}");
            crate::stopwatch::sleep(Duration::from_millis(1));
        }
    }

    #[test]
    fn nodes_meet_at_the_addresses_that_they_advertise() {
        let (proxy, nodes) = network(Model::local());
        send(&proxy, &nodes, 0, 1, "hello");
        assert_eq!(next(&nodes[1]), ("hello".to_owned(), proxy.advertises(0)));
        send(&proxy, &nodes, 1, 0, "to you");
        assert_eq!(next(&nodes[0]), ("to you".to_owned(), proxy.advertises(1)));
        until("both to be counted", || proxy.carried() == Carried { passed: 2, dropped: 0, repeated: 0 });
    }

    #[test]
    fn a_command_reaches_a_node_from_any_port() {
        let (proxy, nodes) = network(Model::local());
        let command = UdpSocket::bind("127.0.0.1:0").expect("it is free");
        command.send_to(b"question", proxy.advertises(0)).expect("there is room");
        let (text, sender) = next(&nodes[0]);
        assert_eq!(text, "question");

        nodes[0].send_to(b"answer", sender).expect("there is room");
        assert_eq!(next(&command), ("answer".to_owned(), proxy.advertises(0)));
    }

    #[test]
    fn paths_are_cut_in_one_direction_and_healed() {
        let (proxy, nodes) = network(Model::local());
        proxy.set(Paths { cut: BTreeSet::from([(0, 1)]), ..Paths::default() });
        send(&proxy, &nodes, 0, 1, "lost");
        until("it to be dropped", || proxy.carried().dropped == 1);
        send(&proxy, &nodes, 1, 0, "the other way");
        send(&proxy, &nodes, 0, 2, "another path");
        assert_eq!(next(&nodes[0]).0, "the other way");
        assert_eq!(next(&nodes[2]).0, "another path");
        proxy.set(Paths::default());
        send(&proxy, &nodes, 0, 1, "healed");
        assert_eq!(next(&nodes[1]).0, "healed");
    }

    #[test]
    fn datagrams_keep_their_order_and_take_their_time() {
        let latency = Quantiles::constant(Duration::from_millis(25));
        let (proxy, nodes) = network(Model { latency, ..Model::local() });
        let watch = Stopwatch::start();
        for number in 0..MANY {
            send(&proxy, &nodes, 0, 1, &number.to_string());
        }
        let came: Vec<_> = (0..MANY).map(|_| next(&nodes[1]).0).collect();
        assert!(watch.elapsed() >= Duration::from_millis(25), "{:?}", watch.elapsed());
        assert_eq!(came, (0..MANY).map(|number| number.to_string()).collect::<Vec<_>>());
    }

    #[test]
    fn a_narrow_path_takes_its_time_for_every_byte() {
        let (proxy, nodes) = network(Model { bandwidth: Some(10_000), ..Model::local() });
        let (watch, text) = (Stopwatch::start(), "x".repeat(100));
        for _ in 0..20 {
            send(&proxy, &nodes, 0, 1, &text);
        }
        send(&proxy, &nodes, 1, 0, "the other direction is free");
        assert_eq!(next(&nodes[0]).0, "the other direction is free");
        (0..20).for_each(|_| assert_eq!(next(&nodes[1]).0, text));
        assert!(watch.elapsed() >= Duration::from_millis(200), "{:?}", watch.elapsed());
    }

    #[test]
    fn bad_paths_lose_repeat_and_reorder() {
        let bad =
            Model { loss_permille: 300, duplicate_permille: 300, reorder_permille: 300, ..Model::local() };
        let (proxy, nodes) = network(Model::local());
        proxy.set(Paths { models: BTreeMap::from([((0, 1), bad)]), ..Paths::default() });
        for number in 0..MANY {
            send(&proxy, &nodes, 0, 1, &number.to_string());
        }
        until("all of it to be carried", || {
            let carried = proxy.carried();
            carried.passed + carried.dropped == MANY + carried.repeated
        });
        let carried = proxy.carried();
        assert!((30..90).contains(&carried.dropped) && (20..70).contains(&carried.repeated), "{carried:?}");
        let came: Vec<u64> =
            (0..carried.passed).map(|_| next(&nodes[1]).0.parse().expect("it is a number")).collect();
        assert!(!came.is_sorted(), "nothing was overtaken");
    }
}
