//! The network paths between nodes that steps and faults have cut or degraded.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::scenario::Latency;
use zipnet_scenarios_format::value::Share;
use zipnet_sim_world::network::{Bottleneck, Model};
use zipnet_sim_world::random::Quantiles;

use crate::site::cast::NodeId;

/// What a fault does to the paths of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LinkFault {
    /// Nothing passes between it and others.
    CutOff {
        /// Only what it sends is lost.
        one_way: bool,
    },
    /// Its messages take this long.
    Slow(Quantiles),
    /// This many of 1,000 messages are lost, in addition to the base loss.
    Lossy(u32),
    /// The node's total bandwidth in bytes per second, in each direction.
    Narrow(u64),
}

impl LinkFault {
    /// Messages take this long.
    pub(crate) fn slow(latency: &Latency) -> Self {
        Self::Slow(quantiles(latency))
    }

    /// This share of messages is lost, in addition to the base loss.
    pub(crate) fn lossy(loss: &Share) -> Self {
        Self::Lossy(permille(loss))
    }
}

/// The network conditions that steps and faults have requested.
#[derive(Debug)]
pub(crate) struct Wires {
    nodes: usize,
    base: Model,
    /// Cuts made by steps, as (sender, receiver).
    partitions: BTreeSet<(NodeId, NodeId)>,
}

/// The paths that differ from their initial state, by (sender, receiver).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Paths {
    /// The paths that deliver nothing.
    pub cut: BTreeSet<(NodeId, NodeId)>,
    /// The paths that have another network model.
    pub models: BTreeMap<(NodeId, NodeId), Model>,
}

impl Wires {
    /// The paths that steps have cut, as (sender, receiver).
    pub(crate) fn partitions(&self) -> impl Iterator<Item = (NodeId, NodeId)> {
        self.partitions.iter().copied()
    }

    /// Initializes every path between this many nodes from the scenario.
    pub(crate) fn new(scenario: &Scenario, nodes: usize) -> Self {
        Self { nodes, base: model(scenario), partitions: BTreeSet::new() }
    }

    /// Partitions `some` from the nodes in `from`, or from all others.
    pub(crate) fn partition(&mut self, some: &[NodeId], from: Option<&[NodeId]>, one_way: bool) {
        for one in some {
            for other in 0..self.nodes {
                if other == *one || from.map_or(some.contains(&other), |from| !from.contains(&other)) {
                    continue;
                }
                self.partitions.insert((*one, other));
                if !one_way {
                    self.partitions.insert((other, *one));
                }
            }
        }
    }

    /// Heals every partition that a step made.
    pub(crate) fn heal(&mut self) {
        self.partitions.clear();
    }

    /// The resulting paths when these faults are also applied.
    pub(crate) fn paths(&self, hindered: impl Iterator<Item = (NodeId, LinkFault)>) -> Paths {
        let mut paths = Paths { cut: self.partitions.clone(), models: BTreeMap::new() };
        for (node, link_fault) in hindered {
            for other in (0..self.nodes).filter(|other| *other != node) {
                let both = [(node, other), (other, node)];
                let mut change = |change: &dyn Fn(&mut Model)| {
                    for path in both {
                        change(paths.models.entry(path).or_insert(self.base));
                    }
                };
                match link_fault {
                    LinkFault::CutOff { one_way } => {
                        paths.cut.extend(both.into_iter().take(if one_way { 1 } else { 2 }));
                    }
                    LinkFault::Slow(latency) => change(&|model| model.latency = latency),
                    LinkFault::Narrow(bytes) => {
                        for (path, bottleneck) in
                            both.into_iter().zip([Bottleneck::Sender, Bottleneck::Receiver])
                        {
                            let model = paths.models.entry(path).or_insert(self.base);
                            (model.bandwidth, model.bottleneck) = (Some(bytes), bottleneck);
                        }
                    }
                    LinkFault::Lossy(loss) => {
                        change(&|model| model.loss_permille = (model.loss_permille + loss).min(1_000));
                    }
                }
            }
        }
        paths
    }
}

/// How links behave before any fault.
pub fn model(scenario: &Scenario) -> Model {
    let network = &scenario.network;
    Model {
        latency: quantiles(&network.latency),
        loss_permille: permille(&network.loss),
        duplicate_permille: permille(&network.duplicate),
        reorder_permille: permille(&network.reorder),
        bandwidth: Some(network.bandwidth_kib.get().get() * 1_024).filter(|bytes| *bytes > 0),
        bottleneck: Bottleneck::Link,
    }
}

fn permille(share: &Share) -> u32 {
    u32::try_from(share.permille()).unwrap_or(1_000)
}

fn quantiles(latency: &Latency) -> Quantiles {
    let (median, p99) = (latency.median.get().duration(), latency.p99.get().duration());
    if median == p99 { Quantiles::constant(median) } else { Quantiles::new(median, p99) }
}
