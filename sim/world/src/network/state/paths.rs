//! The paths between nodes: which are cut, and how long their messages take.

use core::cmp::Reverse;
use core::time::Duration;

use zipnet_core::types::time::Time;
use zipnet_link::connection::route::Route;
use zipnet_scenarios_values::words::{Aspect, Concern};

use super::{Action, Effects, Entry, Life, LinkState, RELIABLE, Side, State, side};
use crate::chain::NodeIndex;
use crate::chance;
use crate::chance::Occasion;
use crate::network::Delay;
use crate::network::bandwidth::{Limit, Queues, Transfer};
use crate::network::model::{Bottleneck, Model};
use crate::random::Random;
use crate::runtime::now;

impl State {
    pub(in crate::network) fn is_cut(&self, from: NodeIndex, to: NodeIndex) -> bool {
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
    pub(in crate::network) fn paths_changed(&mut self, effects: &mut Effects) {
        let ids: Vec<u64> = self.connections.keys().copied().collect();
        for id in ids {
            self.path_changed(id, effects);
        }
    }

    /// Starts or stops the idle timeout, and lets what was stopped continue.
    pub(super) fn path_changed(&mut self, id: u64, effects: &mut Effects) {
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
            let (from, to) = connection.direction(side);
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
    pub(super) fn reliable_delay(&mut self, from: NodeIndex, to: NodeIndex, kind: &'static str) -> Duration {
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

    pub(super) fn transfer(
        &mut self,
        from: NodeIndex,
        to: NodeIndex,
        route: Route,
        bytes: usize,
    ) -> Transfer {
        self.bandwidth.push(from, to, route, self.limit(from, to, route), bytes)
    }

    /// The link's model or the route's throttle at either end if that is narrower.
    fn limit(&self, from: NodeIndex, to: NodeIndex, route: Route) -> Limit {
        let mut limit = Limit { model: self.model(from, to), is_throttle: false };
        for (node, bottleneck) in [(from, Bottleneck::Sender), (to, Bottleneck::Receiver)] {
            let throttle =
                self.throttles.iter().find(|(other, limited, _)| (*other, *limited) == (node, route));
            if let Some(&(.., throttle)) = throttle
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

    pub(super) fn schedule_arrival(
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

    pub(in crate::network) fn requeue(&mut self, effects: &mut Effects) {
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

    pub(in crate::network) fn set_model(&mut self, from: NodeIndex, to: NodeIndex, model: Model) {
        self.link(from, to).model = Some(model);
    }

    pub(in crate::network) fn reset_models(&mut self) {
        self.links.values_mut().for_each(|link| link.model = None);
    }

    pub(super) fn model(&self, from: NodeIndex, to: NodeIndex) -> Model {
        self.links.get(&(from, to)).and_then(|link| link.model).unwrap_or(self.config.model)
    }

    fn link(&mut self, from: NodeIndex, to: NodeIndex) -> &mut LinkState {
        self.links.entry((from, to)).or_default()
    }

    /// The stream of random decisions for the messages of one kind on one link.
    pub(super) fn fates(&mut self, from: NodeIndex, to: NodeIndex, kind: &'static str) -> &chance::Stream {
        let name = |node: NodeIndex| self.names.get(&node).cloned().unwrap_or_else(|| node.to_string());
        let open = || self.chance.stream(Concern::Link, &format!("{} {} {kind}", name(from), name(to)));
        self.links.entry((from, to)).or_default().fates.entry(kind).or_insert_with(open)
    }
}
