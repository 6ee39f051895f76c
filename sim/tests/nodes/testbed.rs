//! A simulated network for production [nodes](Node) and scripted [peers](Peer).

mod deployment;
mod loss;
mod machine;
mod node;
mod peer;
mod platform;
mod session;

use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use openraft_rt::AsyncRuntime as _;
use zipnet_core::types::id::Role;
use zipnet_facts::variable as var;
use zipnet_link::event::Event;
use zipnet_sim_world::chain::{Log, NodeIndex, Recorder};
use zipnet_sim_world::network::{Model, Network, NetworkConfig, Ways};
use zipnet_sim_world::random::Quantiles;
use zipnet_sim_world::runtime::SimRuntime;
use zipnet_sim_world::util::lock;
use zipnet_sim_world::{Simulation, Sink};

pub(crate) use self::deployment::Deployment;
pub(crate) use self::loss::Loss;
pub(crate) use self::machine::{Machine, locators};
pub(crate) use self::node::Node;
pub(crate) use self::peer::Peer;
pub(crate) use self::platform::{FakeGate, FakePlatform};
pub(crate) use self::session::Session;

pub(crate) const INSTANCE: &str = "acme.mainnet";

/// The events of all nodes, oldest first.
type Events = Arc<Mutex<Vec<(NodeIndex, Event)>>>;

pub(crate) struct Testbed {
    simulation: Simulation,
    events: Events,
}

/// Runs a test in virtual time. A broken invariant of a node fails it too.
pub(crate) fn simulate(test: impl AsyncFnOnce(Testbed) + 'static) {
    // Boxed, so that the simulator is compiled once and not for each test.
    run(Box::new(|testbed| test(testbed).boxed_local()));
}

fn run(test: Box<dyn FnOnce(Testbed) -> LocalBoxFuture<'static, ()>>) {
    let events = Events::default();
    let kept = Arc::clone(&events);
    let sink: Sink = Arc::new(move |node, _, event| lock(&kept).push((node, event.clone())));
    let network = NetworkConfig { compact_records: true, ..NetworkConfig::default() };

    zipnet_sim_world::simulate(0, network, Recorder::new(Log::Off), sink, |simulation| {
        test(Testbed { simulation, events })
    });
}

impl Testbed {
    /// A node that has not been started yet. Its name determines its identity and its address.
    pub(crate) fn node(&self, name: &str, role: Role) -> Node {
        Node::new(Machine::new(&self.simulation, name), role, Arc::clone(&self.events))
    }

    pub(crate) fn server(&self, name: &str) -> Node {
        self.node(name, Role::Server)
    }

    pub(crate) fn aggregator(&self, name: &str) -> Node {
        self.node(name, Role::Aggregator)
    }

    pub(crate) fn relay(&self, name: &str, aggregator: &Machine) -> Node {
        self.aggregator(name).with(var::RELAY_OF, aggregator.locator())
    }

    pub(crate) fn client(&self, name: &str) -> Node {
        self.node(name, Role::Client)
    }

    /// A scripted peer, which listens from now on.
    pub(crate) fn peer(&self, name: &str, role: Role) -> Peer {
        Peer::new(self.network(), Machine::new(&self.simulation, name), role)
    }

    /// A scripted peer on another machine, with the identity of the one with this name.
    pub(crate) fn twin(&self, name: &str, role: Role) -> Peer {
        Peer::new(self.network(), Machine::twin(&self.simulation, name), role)
    }

    /// A machine on which nothing runs.
    pub(crate) fn machine(&self, name: &str) -> Machine {
        Machine::new(&self.simulation, name)
    }

    pub(crate) fn network(&self) -> &Network {
        self.simulation.network()
    }

    /// Sets how long a message takes in each direction between two machines.
    pub(crate) fn set_latency(&self, one: &Machine, other: &Machine, latency: Duration) {
        let model = Model { latency: Quantiles::new(latency, latency), ..Model::local() };
        self.network().set_model(one.host.index(), other.host.index(), model);
        self.network().set_model(other.host.index(), one.host.index(), model);
    }

    pub(crate) fn cut(&self, one: &Machine, other: &Machine) {
        self.network().cut(one.host.index(), other.host.index(), Ways::Both);
    }
}

pub(crate) async fn sleep_s(seconds: u64) {
    sleep_ms(seconds * 1_000).await;
}

pub(crate) async fn sleep_ms(millis: u64) {
    SimRuntime::sleep(Duration::from_millis(millis)).await;
}

/// Waits for the answers to whatever was just sent. That takes much less than any timer of a node.
pub(crate) async fn settle() {
    sleep_ms(30).await;
}
