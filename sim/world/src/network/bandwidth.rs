//! The queues in which bytes wait for a limited bandwidth.

use core::time::Duration;
use std::collections::BTreeMap;

use zipnet_core::types::time::Time;
use zipnet_link::connection::route::Route;

use super::model::{Bottleneck, Model};
use crate::chain::NodeIndex;
use crate::runtime::now;

/// Bytes on their way from one node to another.
#[derive(Clone, Copy)]
pub(super) struct Transfer {
    pub(super) from: NodeIndex,
    pub(super) to: NodeIndex,
    pub(super) route: Route,
    bytes: usize,
    /// The bandwidth with which they were queued.
    pub(super) bandwidth: Option<u64>,
    /// When the last byte leaves.
    pub(super) leaves: Time,
}

impl Transfer {
    /// How many of the bytes have not left yet.
    pub(super) fn remaining(&self) -> usize {
        let possible = self.leaves.since(now()).as_nanos() * u128::from(self.bandwidth.unwrap_or(0));
        let possible = possible.div_ceil(Duration::from_secs(1).as_nanos());
        usize::try_from(possible).map_or(self.bytes, |possible| possible.min(self.bytes))
    }
}

/// What limits the bytes of one connection in one direction.
#[derive(Clone, Copy)]
pub(super) struct Limit {
    pub(super) model: Model,
    /// Whether the model's bandwidth is that of a throttle on one route, which has queues of its own.
    pub(super) is_throttle: bool,
}

/// When each queue is empty, by sender and receiver. [`NodeIndex::NOBODY`] stands for all that share a queue.
#[derive(Default)]
pub(super) struct Queues {
    links: BTreeMap<(NodeIndex, NodeIndex), Time>,
    throttles: BTreeMap<(NodeIndex, NodeIndex), Time>,
}

impl Queues {
    pub(super) fn push(
        &mut self,
        from: NodeIndex,
        to: NodeIndex,
        route: Route,
        limit: Limit,
        bytes: usize,
    ) -> Transfer {
        let Limit { model, is_throttle } = limit;
        let (transmission, mut leaves) = (model.transmission(bytes), now());
        if !transmission.is_zero() {
            let queue = match model.bottleneck {
                Bottleneck::Link => (from, to),
                Bottleneck::Sender => (from, NodeIndex::NOBODY),
                Bottleneck::Receiver => (NodeIndex::NOBODY, to),
            };
            let queues = if is_throttle { &mut self.throttles } else { &mut self.links };
            let free_at = queues.entry(queue).or_default();
            leaves = leaves.max(*free_at).after(transmission);
            *free_at = leaves;
        }
        Transfer { from, to, route, bytes, bandwidth: model.bandwidth, leaves }
    }

    pub(super) fn drained_at(&self, node: NodeIndex) -> Time {
        let queues = [(node, NodeIndex::NOBODY), (NodeIndex::NOBODY, node)];
        queues.iter().filter_map(|queue| self.links.get(queue).copied()).max().unwrap_or_default()
    }
}
