//! Faults that degrade a node without stopping it.

use core::time::Duration;

use zipnet_properties::{Fault, Seen};
use zipnet_scenarios_format::node::Role;
use zipnet_sim_engine::site::NodeFault;
use zipnet_sim_engine::site::cast::NodeId;
use zipnet_sim_world::disk::DISK_DELAY_MAX;
use zipnet_sim_world::processor::RIGHT;

use crate::machines::{Machine, Machines};

impl Machines {
    /// A node fault begins or ends.
    pub(super) fn ail(&self, node: NodeId, node_fault: NodeFault, begins: bool) {
        let (now, Machine { host, liar, .. }) = (self.simulation.now(), self.get(node));
        let hinders = |what| self.collector.hindered(node, now, what, !begins);
        let whims =
            begins.then(|| self.simulation.random(&format!("whims {node} {}", now.0 / 1_000_000_000)));
        if matches!(node_fault, NodeFault::Repeats | NodeFault::Forges | NodeFault::Omits) {
            self.collector.look(node, now, Seen::Fault(Fault::Tampers { over: !begins }));
        }
        match node_fault {
            NodeFault::SlowDisk(takes) => {
                hinders("a slow disk");
                host.platter().set_delay_max(if begins { takes } else { DISK_DELAY_MAX });
            }
            NodeFault::SlowCpu(takes) => {
                hinders("a slow processor");
                host.processor().slow_down(if begins { takes } else { Duration::ZERO });
            }
            NodeFault::Drift(speed) => {
                hinders("a drifting clock");
                self.collector.look(node, now, Seen::Fault(Fault::Drifts { over: !begins }));
                host.processor().drift(now, if begins { speed } else { RIGHT });
            }
            NodeFault::Throttled(route, bandwidth) => {
                // A node behind a proxy uses neither route.
                if self.orders_clients && self.cast.get(node).role == Role::Client {
                    return;
                }
                if begins {
                    let has_full_records = !self.compact_records;
                    self.collector.look(
                        node,
                        now,
                        Seen::Fault(Fault::RouteThrottled { bandwidth, has_full_records }),
                    );
                }
                hinders(&format!("throttled {route}"));
                self.simulation.network().throttle(self.index(node), route, begins.then_some(bandwidth));
            }
            NodeFault::Repeats => {
                self.collector.look(node, now, Seen::Fault(Fault::Replays));
                liar.repeat(begins);
            }
            NodeFault::Forges => {
                hinders("forgeries");
                self.collector.look(node, now, Seen::Fault(Fault::Replays));
                liar.forge(whims);
            }
            NodeFault::Omits => {
                // A node that misses messages delays the others in turn.
                for other in 0..self.machines.len() {
                    self.collector.hindered(other, now, &format!("what node {node} loses"), !begins);
                }
                liar.omit(whims);
                // Nodes may assume that an unbroken connection has lost no messages.
                if !begins {
                    self.break_connections(node);
                }
            }
        }
    }

    /// Sets a node's wall clock forward, or back if `seconds` is negative.
    pub(super) fn move_wall_clock(&self, node: NodeId, seconds: i64) {
        self.get(node).host.clock().jump(seconds);
        if let Ok(forward) = u64::try_from(seconds) {
            self.collector.look(
                node,
                self.simulation.now(),
                Seen::Fault(Fault::WallClockJumps(Duration::from_secs(forward))),
            );
        }
    }

    /// Resets the connections of a node, which also affects the nodes at their other ends.
    pub(super) fn break_connections(&self, node: NodeId) {
        for other in 0..self.machines.len() {
            self.collector.hindered(other, self.simulation.now(), "a broken connection", true);
        }
        self.simulation.network().reset(self.index(node));
    }
}
