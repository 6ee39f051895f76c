//! The simulated network: connections over links that delay, lose, repeat, reorder and are cut.
//!
//! Connections behave like QUIC. The four reliable channels deliver in order and independently of each other: loss
//! shows as the delay of a retransmission, and a cut holds messages back until it heals. A connection whose path has
//! been cut, or whose other end has crashed, for the whole idle timeout breaks at both ends; a healthy one
//! stays open however idle, since keep-alives are implied. Datagrams are lost, repeated and reordered as drawn.
//! A connection over TCP or through a proxy delivers everything in one order.
//!
//! One task delivers all messages, from one queue ordered by time and then by the order of sending; what is due is
//! delivered together, because no sleep of the runtime is shorter than a millisecond.
//!
//! - [`model`]: how a link behaves, what is counted.
//! - [`link`]: the node's network traits, implemented on this network.
//! - `bandwidth`: the queues of links with a limited bandwidth.
//! - `state`: links, connections and the event queue.

use core::fmt;
use core::future::poll_fn;
use core::pin::Pin;
use core::task::Poll;
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, Weak};

use bytes::Bytes;
use openraft_rt::AsyncRuntime;
use zipnet_core::types::id::PeerId;
use zipnet_core::types::time::Time;
use zipnet_link::connection::allowance::Allowance;
use zipnet_link::connection::route::Route;
use zipnet_link::connection::transport::{Address, Channel};
use zipnet_scenarios_values::words;

use crate::chain::{NodeIndex, Recorder};
use crate::chance::Chance;
use crate::runtime::{SimRuntime, Sleep, is_running, now};
use crate::util::lock;

mod bandwidth;
pub mod link;
pub mod model;
mod state;

pub use link::{SimConnection, SimLink, Tap};
pub use model::{Bottleneck, Model, NetworkConfig, NetworkCounts, Ways};

use state::{Effects, State};

/// A message that waits for bandwidth or takes unusually long, on a link with the default model.
#[derive(Clone, Copy, Debug)]
pub struct Delay {
    /// Its sender and its receiver.
    pub ends: [NodeIndex; 2],
    /// How long it takes until its last byte has left.
    pub queued: Duration,
    /// How much longer it takes in all than the 99th percentile of the latency.
    pub excess: Duration,
}

/// A message that reached a node.
#[derive(Clone, Debug)]
pub struct Delivery {
    /// The time of delivery.
    pub at: Time,
    /// The sender.
    pub from: NodeIndex,
    /// The recipient.
    pub to: NodeIndex,
    /// The channel.
    pub channel: Channel,
    /// The content.
    pub message: Bytes,
}

/// Sees every delivered message, in order.
pub type Observer = Arc<dyn Fn(&Delivery) + Send + Sync>;

/// The network that all nodes of a run share. Clones share state.
#[derive(Clone)]
pub struct Network(Arc<Shared>);

struct Shared {
    state: Mutex<State>,
    observer: Mutex<Option<Observer>>,
}

impl Network {
    /// A network without nodes. Starts the task that delivers; call it within a simulation, outside of any node.
    #[must_use]
    pub fn start(config: NetworkConfig, recorder: Recorder, chance: &Chance) -> Self {
        let state = State::new(config, recorder, chance.clone());
        let network = Self(Arc::new(Shared { state: Mutex::new(state), observer: Mutex::default() }));
        drop(SimRuntime::spawn(deliver(Arc::downgrade(&network.0))));
        network
    }

    /// Sets the name that identifies a machine in the choices about its links.
    pub(crate) fn name(&self, node: NodeIndex, name: &str) {
        self.lock().names.insert(node, name.to_owned());
    }

    /// Lets a function see every delivered message. It must not call the network.
    pub fn observe(&self, observer: Observer) {
        *lock(&self.0.observer) = Some(observer);
    }

    /// Makes a machine listen at an address for as long as `incarnation` of it lives. Takes the address over from
    /// any previous listener.
    #[must_use]
    pub fn bind(&self, node: NodeIndex, incarnation: u64, peer: PeerId, address: Address) -> SimLink {
        self.act(|state, _| state.bind(node, incarnation, peer, &address));
        SimLink::new(self.clone(), node, incarnation, peer, address)
    }

    /// Makes a node apply the size and rate limits of production to its peers.
    pub fn limit(&self, node: NodeIndex, allowance: Allowance) {
        self.lock().allowances.insert(node, allowance);
    }

    /// Makes a proxy a node's only route. As over TCP, all channels arrive in one order, and a loss delays everything
    /// behind it, also datagrams. Call it before the node connects.
    pub fn order(&self, node: NodeIndex) {
        self.lock().ordered.insert(node);
    }

    /// Sets whether a node also listens on TCP, and can dial over it. At first, no node does.
    pub fn set_tcp(&self, node: NodeIndex, has_tcp: bool) {
        let with_tcp = &mut self.lock().with_tcp;
        if has_tcp {
            with_tcp.insert(node);
        } else {
            with_tcp.remove(&node);
        }
    }

    /// Limits the bytes per second that a node's connections on a route share in each direction, or lifts that limit.
    pub fn throttle(&self, node: NodeIndex, route: words::Route, bandwidth: Option<u64>) {
        let route = match route {
            words::Route::Udp => Route::Udp,
            words::Route::Tcp => Route::Tcp,
        };
        self.act(|state, effects| {
            state.counts.models += 1;
            state.fault(&format!("throttle {node} {route} to {bandwidth:?}"));
            state.throttles.retain(|(other, limited, _)| (*other, *limited) != (node, route));
            state.throttles.extend(bandwidth.map(|bandwidth| (node, route, bandwidth)));
            state.requeue(effects);
        });
    }

    /// Leaves an address without a machine, so that dials to it time out.
    pub(crate) fn unbind(&self, address: &Address) {
        self.act(|state, _| state.unbind(address));
    }

    /// A process crashed without closing its connections: its peers notice by the idle timeout.
    pub fn kill(&self, node: NodeIndex) {
        self.act(|state, effects| state.kill(node, effects));
    }

    /// A process ended: whatever connections it left open are closed with this code.
    pub fn exit(&self, node: NodeIndex, code: u32) {
        self.act(|state, effects| state.exit(node, code, effects));
    }

    /// A process does nothing until [`Network::resume`], and so does not keep its connections alive.
    pub fn pause(&self, node: NodeIndex) {
        self.act(|state, effects| {
            state.paused.insert(node);
            state.paths_changed(effects);
        });
    }

    /// Breaks every connection of a node, at both ends at once. What is under way is lost.
    pub fn reset(&self, node: NodeIndex) {
        self.act(|state, effects| state.reset(node, effects));
    }

    /// Sends a message on a node's open connections with another one, without its process.
    pub fn inject(&self, from: NodeIndex, to: NodeIndex, channel: Channel, message: Bytes) {
        self.act(|state, effects| state.inject(from, to, channel, message, effects));
    }

    /// Undoes [`Network::pause`].
    pub fn resume(&self, node: NodeIndex) {
        self.act(|state, effects| {
            state.paused.remove(&node);
            state.paths_changed(effects);
        });
    }

    /// Cuts the links between nodes of different groups; nodes in no group keep all their links. Replaces an earlier
    /// partition.
    pub fn partition(&self, groups: &[BTreeSet<NodeIndex>]) {
        let groups = groups
            .iter()
            .zip(0_u32..)
            .flat_map(|(nodes, group)| nodes.iter().map(move |node| (*node, group)))
            .collect::<BTreeMap<_, _>>();
        self.act(|state, effects| {
            state.counts.partitions += 1;
            state.fault(&format!("partition {groups:?}"));
            state.groups = groups;
            state.paths_changed(effects);
        });
    }

    /// Cuts the link from one node to another, or both ways.
    pub fn cut(&self, from: NodeIndex, to: NodeIndex, ways: Ways) {
        self.act(|state, effects| {
            state.counts.cuts += 1;
            state.fault(&format!("cut {from} {to} {ways:?}"));
            state.cut.insert((from, to));
            if ways == Ways::Both {
                state.cut.insert((to, from));
            }
            state.paths_changed(effects);
        });
    }

    /// Undoes [`Network::cut`] between two nodes, in both directions.
    pub fn mend(&self, one: NodeIndex, other: NodeIndex) {
        self.act(|state, effects| {
            state.fault(&format!("mend {one} {other}"));
            state.cut.remove(&(one, other));
            state.cut.remove(&(other, one));
            state.paths_changed(effects);
        });
    }

    /// Cuts all links of a node, also those of connections to come.
    pub fn isolate(&self, node: NodeIndex) {
        self.act(|state, effects| {
            state.counts.isolations += 1;
            state.fault(&format!("isolate {node}"));
            state.isolated.insert(node);
            state.paths_changed(effects);
        });
    }

    /// Undoes [`Network::isolate`].
    pub fn rejoin(&self, node: NodeIndex) {
        self.act(|state, effects| {
            state.fault(&format!("rejoin {node}"));
            state.isolated.remove(&node);
            state.paths_changed(effects);
        });
    }

    /// Undoes every partition, cut and isolation. Models stay.
    pub fn heal(&self) {
        self.act(|state, effects| {
            state.counts.heals += 1;
            state.fault("heal");
            state.groups.clear();
            state.cut.clear();
            state.isolated.clear();
            state.paths_changed(effects);
        });
    }

    /// Sets how the link from one node to another behaves, for messages sent from this moment on.
    pub fn set_model(&self, from: NodeIndex, to: NodeIndex, model: Model) {
        self.act(|state, _| {
            state.counts.models += 1;
            state.fault(&format!("model {from} {to} {model:?}"));
            state.set_model(from, to, model);
        });
    }

    /// Sets the default model, for links that have none from [`Network::set_model`].
    pub fn set_default_model(&self, model: Model) {
        self.act(|state, _| {
            state.counts.models += 1;
            state.fault(&format!("model of all links {model:?}"));
            state.config.model = model;
        });
    }

    /// Gives every link the default model again.
    pub fn reset_models(&self) {
        self.act(|state, _| {
            state.fault("default models");
            state.reset_models();
        });
    }

    /// Applies the current models to the bytes that already wait for bandwidth.
    pub fn requeue(&self) {
        self.act(State::requeue);
    }

    /// When the last bytes leave that wait at a node's [`Bottleneck`].
    #[must_use]
    pub fn drained_at(&self, node: NodeIndex) -> Time {
        self.lock().bandwidth.drained_at(node)
    }

    /// The delays of the messages that were sent since the last call.
    #[must_use]
    pub fn take_delays(&self) -> Vec<Delay> {
        core::mem::take(&mut self.lock().delays)
    }

    /// Whether messages from one node cannot reach another.
    #[must_use]
    pub fn is_cut(&self, from: NodeIndex, to: NodeIndex) -> bool {
        self.lock().is_cut(from, to)
    }

    /// What happened so far.
    #[must_use]
    pub fn counts(&self) -> NetworkCounts {
        self.lock().counts
    }

    /// How many messages of each kind nodes have sent, by the name of the kind.
    #[must_use]
    pub fn sent(&self) -> BTreeMap<String, u64> {
        self.lock().kinds.sent()
    }

    /// Changes the state, and runs the resulting actions after releasing the lock.
    fn act<T>(&self, act: impl FnOnce(&mut State, &mut Effects) -> T) -> T {
        let mut effects = Effects::default();
        let result = act(&mut self.lock(), &mut effects);
        self.0.carry_out(effects);
        result
    }

    /// The variant for destructors. Tasks of a paused node are dropped after the end of the simulation, when they have no
    /// effect and virtual time is no longer available.
    fn let_go(&self, act: impl FnOnce(&mut State, &mut Effects)) {
        if is_running() {
            self.act(act);
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        lock(&self.0.state)
    }
}

impl fmt::Debug for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Network")
    }
}

impl Shared {
    fn carry_out(&self, effects: Effects) {
        let observer = lock(&self.observer).clone();
        if let Some(observer) = observer {
            effects.deliveries.iter().for_each(|delivery| observer(delivery));
        }
        for waker in effects.wakers {
            waker.wake();
        }
    }
}

/// Delivers what is due, for as long as the network exists.
async fn deliver(network: Weak<Shared>) {
    let mut sleep: Option<Sleep> = None;
    poll_fn(|context| {
        loop {
            let Some(shared) = network.upgrade() else { return Poll::Ready(()) };
            let mut effects = Effects::default();
            let mut state = lock(&shared.state);
            let time = now();
            state.run(time, &mut effects);
            state.waker = Some(context.waker().clone());
            match (state.next(), state.armed) {
                (None, _) => {
                    sleep = None;
                    state.armed = None;
                }
                // Keeping a timer that fires early is cheaper than adding another one.
                (Some(next), Some(armed)) if sleep.is_some() && armed <= next && armed > time => {}
                (Some(next), _) => {
                    sleep = Some(SimRuntime::sleep(next.since(time)));
                    state.armed = Some(next);
                }
            }
            drop(state);
            shared.carry_out(effects);
            match &mut sleep {
                None => return Poll::Pending,
                Some(waiting) => match Pin::new(waiting).poll(context) {
                    Poll::Pending => return Poll::Pending,
                    Poll::Ready(()) => sleep = None,
                },
            }
        }
    })
    .await;
}
