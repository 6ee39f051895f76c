//! The simulated environment of a node, its host, and the run as a whole.
//!
//! [`simulate`] starts a run. A [`Host`] is a machine: it has an address, an identity, a disk and a clock, and runs one
//! process at a time, which sees it as a [`SimWorld`]. Stopping, killing and restarting are methods of the host.
#![forbid(unsafe_code)]

use core::fmt;
use core::future::Future;
use core::pin::Pin;
use core::task::{Context, Poll};
use std::sync::{Arc, Mutex};

use openraft_rt::AsyncRuntime;
use zipnet_core::step::Step;
use zipnet_core::types::id::PeerId;
use zipnet_core::types::time::Time;
use zipnet_facts::Fact;
use zipnet_link::connection::transport::Address;
use zipnet_link::event::Event;
use zipnet_node::event::Observer;
use zipnet_node::world::World;

use self::chain::{Kind, NodeIndex, Recorder, View};
use self::chance::Chance;
use self::disk::{Crash, DiskImage, SimDisk};
use self::network::{Network, NetworkConfig, SimLink, Tap};
use self::processor::Processor;
use self::random::Random;
use self::runtime::{Local, SimRuntime, enrol, now};
use self::supplement::Supplement;
use self::util::lock;

pub mod chain;
pub mod chance;
pub mod decodings;
pub mod disk;
mod effect;
pub mod heap;
pub mod loops;
pub mod network;
pub mod panics;
pub mod processor;
pub mod random;
pub mod runtime;
pub mod supplement;
pub mod util;
pub mod watch;

/// Receives every event that nodes report, in order, with the node and the virtual time.
pub type Sink = Arc<dyn Fn(NodeIndex, Time, &Event) + Send + Sync>;

/// Receives each step of one process's state machine.
pub type Follower = Arc<dyn Fn(Step<'_>) + Send + Sync>;

/// Midnight of 2026-01-01 UTC in seconds since the Unix epoch: the true time at the start of a simulation.
pub const WALL_CLOCK_START: u64 = 1_767_225_600;

/// Runs a simulation to its end on this thread, and returns its result.
///
/// `chance` is a seed, optionally with pinned choices. A panic in a node propagates to the caller, unless a scenario is
/// being run.
pub fn simulate<T, F: Future<Output = T>>(
    chance: impl Into<Chance>,
    config: NetworkConfig,
    recorder: Recorder,
    sink: Sink,
    run: impl FnOnce(Simulation) -> F,
) -> T {
    let chance = chance.into();
    SimRuntime::for_seed(chance.seed()).block_on(async move {
        let random = Random::new(chance.seed());
        let network = Network::start(config, recorder.clone(), &chance);
        run(Simulation { network, recorder, random, chance, sink, hosts: Arc::default() }).await
    })
}

/// The state of a whole run. Clones share it.
#[derive(Clone)]
pub struct Simulation {
    network: Network,
    recorder: Recorder,
    random: Random,
    chance: Chance,
    sink: Sink,
    /// How many machines were made.
    hosts: Arc<Mutex<u32>>,
}

impl Simulation {
    /// Creates an idle machine with an empty disk and an accurate clock.
    #[must_use]
    pub fn host(&self, name: &str, address: Address, peer: PeerId) -> Host {
        let index = {
            let mut hosts = lock(&self.hosts);
            let index = NodeIndex(*hosts);
            *hosts += 1;
            index
        };
        let random = self.random.fork(&format!("host {name}"));
        self.network.name(index, name);
        self.recorder.name(index, name);
        let platter = DiskImage::new(index, name, self.recorder.clone(), &self.chance);
        let id = madsim::runtime::Handle::current().create_node().name(name).build().id();
        let processor = Processor::default();
        let local = Local {
            processor: processor.clone(),
            node: index,
            recorder: self.recorder.clone(),
            random: random.fork("runtime"),
            platter: platter.clone(),
        };
        enrol(id, local);
        let entropy = Arc::new(Mutex::new(Entropy { random: random.fork("entropy"), drawn: Vec::new() }));
        let simulation = self.clone();
        Host {
            simulation,
            index,
            name: name.to_owned(),
            address,
            peer,
            platter,
            processor,
            clock: WallClock::default(),
            entropy,
            id,
            incarnation: 0,
            tap: None,
            follower: None,
            running: None,
        }
    }

    /// The network of the run.
    #[must_use]
    pub const fn network(&self) -> &Network {
        &self.network
    }

    /// The recorder of the run.
    #[must_use]
    pub const fn recorder(&self) -> &Recorder {
        &self.recorder
    }

    /// The stream of this name. Use one name for one concern; `exporter …` and `host …` are taken.
    #[must_use]
    pub fn random(&self, name: &str) -> Random {
        self.random.fork(name)
    }

    /// Virtual time since the run began.
    #[must_use]
    pub fn now(&self) -> Time {
        now()
    }

    /// Records something that the simulator did or saw.
    pub fn note(&self, text: &str) {
        self.recorder.note(now(), NodeIndex::NOBODY, Kind::Note, text);
    }
}

impl fmt::Debug for Simulation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Simulation").field("random", &self.random).finish_non_exhaustive()
    }
}

/// A machine's source of secret randomness, and every value drawn from it, so that a key scan knows what to look for.
#[derive(Debug)]
struct Entropy {
    random: Random,
    drawn: Vec<[u8; 32]>,
}

/// A machine, and the process on it if one runs.
pub struct Host {
    simulation: Simulation,
    index: NodeIndex,
    name: String,
    address: Address,
    peer: PeerId,
    platter: DiskImage,
    processor: Processor,
    clock: WallClock,
    entropy: Arc<Mutex<Entropy>>,
    id: madsim::task::NodeId,
    /// How many processes ran on this machine.
    incarnation: u64,
    /// The tap between the next process and the network.
    tap: Option<Arc<dyn Tap>>,
    follower: Option<Follower>,
    /// Whether the process of this incarnation lives; none if it was killed or none was started.
    running: Option<Arc<Mutex<Life>>>,
}

/// The state of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Life {
    Running,
    Ended,
}

impl Host {
    /// Starts a process by spawning the future that `program` creates on this machine. Returns a handle to its result.
    ///
    /// # Panics
    /// If a process is already running.
    pub fn start<T, F>(&mut self, program: impl FnOnce(SimWorld) -> F) -> Process<T>
    where
        T: Send + 'static,
        F: Future<Output = T> + Send + 'static,
    {
        assert!(!self.is_running(), "{} runs already", self.name);
        let handle = madsim::runtime::Handle::current();
        if self.incarnation > 0 {
            handle.restart(self.id);
        }
        self.incarnation += 1;
        self.note(&format!("start {} {}", self.name, self.incarnation));
        let link =
            self.simulation.network.bind(self.index, self.incarnation, self.peer, self.address.clone());
        let link = link.with_tap(self.tap.clone());
        let world = SimWorld(Arc::new(Inner {
            node: self.index,
            link,
            disk: self.platter.mount(),
            processor: self.processor.clone(),
            clock: self.clock.clone(),
            entropy: Arc::clone(&self.entropy),
            recorder: self.simulation.recorder.clone(),
            sink: Arc::clone(&self.simulation.sink),
            follower: self.follower.clone(),
        }));
        let life = Arc::new(Mutex::new(Life::Running));
        let output = Arc::new(Mutex::new(Output { value: None, waker: None }));
        let future = self.processor.runs(panics::contained(program(world)));
        let process = Process { output: Arc::clone(&output) };
        let end = End {
            life: Arc::clone(&life),
            network: self.simulation.network.clone(),
            recorder: self.simulation.recorder.clone(),
            index: self.index,
            id: self.id,
        };
        let node = handle.get_node(self.id).expect("the node was made with the host");
        drop(node.spawn(async move {
            let value = future.await;
            end.reached();
            let waker = {
                let mut output = lock(&output);
                output.value = Some(value);
                output.waker.take()
            };
            if let Some(waker) = waker {
                waker.wake();
            }
        }));
        self.running = Some(life);
        process
    }

    /// Ends the process abruptly, as SIGKILL or a power failure does, and decides what its disk kept. Peers
    /// notice by the idle timeout. Does the same to the disk if no process runs.
    pub fn kill(&mut self, crash: Crash) {
        self.unplug();
        if self.is_running() {
            self.note(&format!("kill {} {}", self.name, crash.name()));
            self.end_tasks();
        }
        self.platter.crash(crash);
        self.running = None;
    }

    /// Detaches disk and network, so that dropping the futures of the process has no visible effect.
    pub fn unplug(&self) {
        self.platter.power_off();
        self.simulation.network.kill(self.index);
    }

    /// Drops the futures of the process.
    pub fn end_tasks(&self) {
        let runtime = madsim::runtime::Handle::current();
        self.processor.wake(now());
        runtime.resume(self.id);
        runtime.kill(self.id);
    }

    /// Stops the process without killing it (SIGSTOP): it does nothing, its peers' messages pile up, and connections
    /// break after the idle timeout.
    pub fn pause(&self) {
        if self.is_running() {
            self.note(&format!("pause {}", self.name));
            madsim::runtime::Handle::current().pause(self.id);
            self.simulation.network.pause(self.index);
        }
    }

    /// Suspends the machine: its process is paused, and its timers stand still.
    pub fn suspend(&self) {
        if self.is_running() {
            self.note(&format!("suspend {}", self.name));
            self.processor.suspend(now());
            self.pause();
        }
    }

    /// Ends a pause or a suspension.
    pub fn resume(&self) {
        self.processor.wake(now());
        if self.is_running() {
            self.note(&format!("resume {}", self.name));
            self.simulation.network.resume(self.index);
            madsim::runtime::Handle::current().resume(self.id);
        }
    }

    /// Whether a process lives. One whose disk is frozen counts as living until it is killed.
    #[must_use]
    pub fn is_running(&self) -> bool {
        self.running.as_ref().is_some_and(|life| *lock(life) == Life::Running)
    }

    /// Whether the power of the disk failed under the process ([`DiskImage::arm`]): it waits to be killed.
    #[must_use]
    pub fn is_frozen(&self) -> bool {
        self.platter.is_off()
    }

    /// The place of this machine in the order in which the machines of the run were made.
    #[must_use]
    pub const fn index(&self) -> NodeIndex {
        self.index
    }

    /// The name.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Where the process listens.
    #[must_use]
    pub const fn address(&self) -> &Address {
        &self.address
    }

    /// Sets where the next process listens. Nothing answers at the earlier address, as if its machine were gone.
    pub fn set_address(&mut self, address: Address) {
        self.note(&format!("{} moves to {address}", self.name));
        self.simulation.network.unbind(&core::mem::replace(&mut self.address, address));
    }

    /// The identity that the process authenticates as.
    #[must_use]
    pub const fn peer(&self) -> PeerId {
        self.peer
    }

    /// Sets the identity that the next process authenticates as.
    pub const fn set_peer(&mut self, peer: PeerId) {
        self.peer = peer;
    }

    /// Sets the tap between the next process and the network.
    pub fn set_tap(&mut self, tap: Option<Arc<dyn Tap>>) {
        self.tap = tap;
    }

    /// Sets the observer of processes, from the next start on.
    pub fn set_follower(&mut self, follower: Follower) {
        self.follower = Some(follower);
    }

    /// All secret randomness that processes on this machine have drawn.
    #[must_use]
    pub fn drawn_entropy(&self) -> Vec<[u8; 32]> {
        lock(&self.entropy).drawn.clone()
    }

    /// The disk.
    #[must_use]
    pub const fn platter(&self) -> &DiskImage {
        &self.platter
    }

    /// The processor, with the monotonic clocks.
    #[must_use]
    pub const fn processor(&self) -> &Processor {
        &self.processor
    }

    /// The wall clock.
    #[must_use]
    pub const fn clock(&self) -> &WallClock {
        &self.clock
    }

    /// How many processes were started.
    #[must_use]
    pub const fn incarnation(&self) -> u64 {
        self.incarnation
    }

    fn note(&self, text: &str) {
        self.simulation.recorder.note(now(), self.index, Kind::Note, text);
    }
}

impl fmt::Debug for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Host")
            .field("index", &self.index)
            .field("name", &self.name)
            .field("peer", &self.peer)
            .field("incarnation", &self.incarnation)
            .field("running", &self.running)
            .finish_non_exhaustive()
    }
}

/// What happens when a process ends by itself.
struct End {
    life: Arc<Mutex<Life>>,
    network: Network,
    recorder: Recorder,
    index: NodeIndex,
    id: madsim::task::NodeId,
}

impl End {
    /// The tasks of the process end with it, and its sockets are closed. Its unsynced writes stay in the cache.
    fn reached(&self) {
        self.recorder.note(now(), self.index, Kind::Note, "exit");
        self.network.exit(self.index, 0);
        *lock(&self.life) = Life::Ended;
        madsim::runtime::Handle::current().kill(self.id);
    }
}

/// A future for the result of a process. It never resolves if the process is killed.
#[derive(Debug)]
pub struct Process<T> {
    output: Arc<Mutex<Output<T>>>,
}

#[derive(Debug)]
struct Output<T> {
    value: Option<T>,
    waker: Option<core::task::Waker>,
}

impl<T> Process<T> {
    /// The result of the process, if it has exited by itself and the result was not taken yet.
    #[must_use]
    pub fn take(&self) -> Option<T> {
        lock(&self.output).value.take()
    }
}

impl<T> Future for Process<T> {
    type Output = T;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<T> {
        let mut output = lock(&self.output);
        if let Some(value) = output.value.take() {
            return Poll::Ready(value);
        }
        output.waker = Some(context.waker().clone());
        Poll::Pending
    }
}

/// A wall clock with configurable offset and drift. Clones share state.
#[derive(Clone, Debug, Default)]
pub struct WallClock(Arc<Mutex<Skew>>);

/// A clock's offset and drift from the true time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Skew {
    /// Seconds that it is ahead; negative if it is behind.
    pub offset_s: i64,
    /// Microseconds that it gains in every second of virtual time since the run began.
    pub drift_ppm: i64,
}

impl WallClock {
    /// The current offset and drift.
    #[must_use]
    pub(crate) fn skew(&self) -> Skew {
        *lock(&self.0)
    }

    /// Sets the offset and drift.
    pub fn set_skew(&self, skew: Skew) {
        *lock(&self.0) = skew;
    }

    /// Steps the clock by this many seconds.
    pub fn jump(&self, seconds: i64) {
        let mut skew = lock(&self.0);
        skew.offset_s = skew.offset_s.saturating_add(seconds);
    }

    /// Seconds since the Unix epoch as it shows them when this much of virtual time has passed.
    #[must_use]
    pub fn read(&self, at: Time) -> u64 {
        let Skew { offset_s, drift_ppm } = self.skew();
        let drift_ns = i128::from(at.0) * i128::from(drift_ppm) / 1_000_000;
        let seconds = (i128::from(at.0) + drift_ns).div_euclid(1_000_000_000)
            + i128::from(WALL_CLOCK_START)
            + i128::from(offset_s);
        u64::try_from(seconds.max(0)).unwrap_or(u64::MAX)
    }
}

/// The world as one process sees it.
#[derive(Clone)]
pub struct SimWorld(Arc<Inner>);

struct Inner {
    node: NodeIndex,
    link: SimLink,
    disk: SimDisk,
    processor: Processor,
    clock: WallClock,
    /// Belongs to the machine, so that a restarted process does not repeat earlier values.
    entropy: Arc<Mutex<Entropy>>,
    recorder: Recorder,
    sink: Sink,
    follower: Option<Follower>,
}

impl SimWorld {
    /// The machine.
    #[must_use]
    pub fn node(&self) -> NodeIndex {
        self.0.node
    }

    /// Adds an event of the process to the chain, without passing it to the [`Sink`].
    pub fn record(&self, fact: Option<&Fact>, supplement: Option<Supplement<'_>>) {
        if let Some(shown) = effect::detail(fact, supplement, self.0.recorder.view()) {
            self.0.recorder.note(now(), self.0.node, Kind::Effect, &shown);
        }
    }
}

impl World for SimWorld {
    type Runtime = SimRuntime;
    type Link = SimLink;
    type Disk = SimDisk;

    fn link(&self) -> &SimLink {
        &self.0.link
    }

    fn disk(&self) -> &SimDisk {
        &self.0.disk
    }

    fn now(&self) -> Time {
        self.0.processor.clock(now())
    }

    fn awake(&self) -> Time {
        self.0.processor.awake(now())
    }

    fn wall_clock(&self) -> u64 {
        self.0.clock.read(now())
    }

    fn entropy(&self) -> [u8; 32] {
        let mut entropy = lock(&self.0.entropy);
        let bytes = entropy.random.bytes();
        entropy.drawn.push(bytes);
        bytes
    }
}

impl Observer for SimWorld {
    const FOLLOWS: bool = true;

    fn follow(&self, step: Step<'_>) {
        if let Some(follower) = &self.0.follower {
            follower(step);
        }
    }

    fn times_deadlines(&self) -> bool {
        self.0.recorder.view() == View::Whole
    }

    fn observe(&self, event: Event) {
        self.record(event.fact().as_ref(), Supplement::of(&event));
        (self.0.sink)(self.0.node, now(), &event);
    }
}

impl fmt::Debug for SimWorld {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SimWorld({})", self.0.node)
    }
}
