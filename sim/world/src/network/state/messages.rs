//! The messages of a connection, from `send` to the receiver's inbox.

use core::task::{Poll, Waker};

use bytes::Bytes;
use zipnet_link::connection::route::Route;
use zipnet_link::connection::transport::{Channel, LinkError, Violation};
use zipnet_node::kinds::GOSSIP;
use zipnet_scenarios_values::words::Aspect;

use super::{Action, Effects, Life, Side, State, stream};
use crate::chain::{Kind, NodeIndex, Tamper};
use crate::network::Delivery;
use crate::random::Random;
use crate::runtime::now;

impl State {
    /// The bytes of protocol messages that an end has sent, and that have not arrived.
    pub(in crate::network) fn backlog(&self, id: u64, side: Side) -> usize {
        let Some(connection) = self.connections.get(&id) else { return 0 };
        let under_way = connection.end(side).streams.iter().flat_map(|stream| &stream.under_way);
        under_way.filter(|(channel, _)| *channel == Channel::Protocol).map(|(_, message)| message.len()).sum()
    }

    pub(in crate::network) fn send(
        &mut self,
        id: u64,
        side: Side,
        channel: Channel,
        message: Bytes,
        effects: &mut Effects,
    ) -> Result<(), LinkError> {
        let connection = self.connections.get_mut(&id).ok_or(LinkError::Closed(0))?;
        let (from, to) = connection.direction(side);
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
        stream.under_way.push_back((channel, message));
        let place = stream.sent;
        stream.sent += 1;
        let arrival =
            Action::Message { connection: id, dialler: side == Side::Dialler, channel: queue, place };
        self.schedule_arrival(transfer, delay + wait.unwrap_or_default(), arrival, effects);
        Ok(())
    }

    pub(in crate::network) fn inject(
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

    pub(in crate::network) fn poll_receive(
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

    pub(super) fn arrive(&mut self, id: u64, side: Side, channel: usize, place: u64, effects: &mut Effects) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let (from, to) = connection.direction(side);
        let stream = &mut connection.end_mut(side).streams[channel];
        assert_eq!(place, stream.arrived, "the network has reordered or lost a message of a stream");
        stream.arrived += 1;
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

    pub(super) fn release(&mut self, id: u64, side: Side, channel: usize, effects: &mut Effects) {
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
            let (channel, message) = stream.under_way.pop_front().expect("a due message is under way");
            self.deliver(id, side, channel, message, effects);
        }
    }

    pub(super) fn arrive_datagram(&mut self, id: u64, side: Side, message: Bytes, effects: &mut Effects) {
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
        let (from, to) = connection.direction(side);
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
        let (from, to) = connection.direction(side);
        connection.end_mut(side).outstanding -= message.len();
        self.counts.dropped += 1;
        self.message(Kind::Dropped, from, to, id, channel, message);
    }
}

fn len(message: &Bytes) -> u64 {
    u64::try_from(message.len()).expect("lengths fit 64 bits")
}
