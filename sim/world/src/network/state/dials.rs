//! Dialling and accepting. The handshake takes the dialler one round trip; the acceptor has the connection half a round
//! trip later.

use core::task::{Poll, Waker};

use zipnet_core::types::id::PeerId;
use zipnet_link::connection::route::Route;
use zipnet_link::connection::transport::{Address, LinkError};

use super::{Action, Connection, Dial, Effects, End, Life, Side, State};
use crate::chain::{Kind, NodeIndex};
use crate::random::Random;
use crate::runtime::now;

impl State {
    pub(in crate::network) fn dial(
        &mut self,
        from: NodeIndex,
        peer: PeerId,
        address: Address,
        route: Route,
        effects: &mut Effects,
    ) -> u64 {
        let number = self.number();
        let text =
            if route == Route::Tcp { format!("dial {address} {route}") } else { format!("dial {address}") };
        self.note(from, Kind::Connection, &text);
        let to = self.listeners.get(&address).map(|listener| listener.node);
        self.dials
            .insert(number, Dial { from, peer, address, route, repetitions: 0, outcome: None, waker: None });
        if let Some(to) = to {
            let delay = self.reliable_delay(from, to, "dial");
            self.schedule(now().after(delay), Action::Hello { dial: number }, effects);
        }
        let deadline = now().after(self.config.dial_timeout);
        self.schedule(deadline, Action::GiveUp { dial: number }, effects);
        number
    }

    pub(in crate::network) fn poll_dial(
        &mut self,
        number: u64,
        waker: &Waker,
    ) -> Poll<Result<u64, LinkError>> {
        let Some(dial) = self.dials.get_mut(&number) else {
            return Poll::Ready(Err(LinkError::Unreachable));
        };
        if let Some(outcome) = dial.outcome.take() {
            self.dials.remove(&number);
            return Poll::Ready(outcome);
        }
        dial.waker = Some(waker.clone());
        Poll::Pending
    }

    /// The dialling future was dropped. A connection that it did not get to see is closed.
    pub(in crate::network) fn forget_dial(&mut self, number: u64, effects: &mut Effects) {
        if let Some(Dial { outcome: Some(Ok(connection)), .. }) = self.dials.remove(&number) {
            self.drop_handle(connection, Side::Dialler, effects);
        }
    }

    pub(in crate::network) fn poll_accept(
        &mut self,
        address: &Address,
        incarnation: u64,
        waker: &Waker,
    ) -> Poll<Result<u64, LinkError>> {
        match self.listeners.get_mut(address) {
            Some(listener) if listener.open && listener.incarnation == incarnation => {
                if let Some(connection) = listener.backlog.pop_front() {
                    return Poll::Ready(Ok(connection));
                }
                listener.waker = Some(waker.clone());
                Poll::Pending
            }
            Some(_) | None => Poll::Ready(Err(LinkError::Closed(0))),
        }
    }

    pub(super) fn hello(&mut self, number: u64, effects: &mut Effects) {
        let Some(dial) = self.dials.get(&number) else { return };
        let Some(listener) = self.listeners.get(&dial.address) else { return };
        let (from, to) = (dial.from, listener.node);
        if self.is_cut(from, to) {
            self.repeat_hello(number, effects);
            return;
        }
        let is_port_closed = dial.route == Route::Tcp && !self.with_tcp.contains(&to);
        let refused = is_port_closed || !listener.open || listener.backlog.len() >= self.config.backlog_max;
        let delay = self.reliable_delay(to, from, "accept");
        self.schedule(now().after(delay), Action::Answer { dial: number, refused }, effects);
    }

    fn repeat_hello(&mut self, number: u64, effects: &mut Effects) {
        let Some(dial) = self.dials.get_mut(&number) else { return };
        dial.repetitions += 1;
        let delay = self.config.model.retransmission(dial.repetitions);
        self.schedule(now().after(delay), Action::Hello { dial: number }, effects);
    }

    pub(super) fn answer(&mut self, number: u64, refused: bool, effects: &mut Effects) {
        let Some(dial) = self.dials.get(&number) else { return };
        if dial.outcome.is_some() {
            return;
        }
        let Some(listener) = self.listeners.get(&dial.address) else { return };
        let (from, to) = (dial.from, listener.node);
        if self.is_cut(to, from) {
            self.repeat_hello(number, effects);
            return;
        }
        if refused || !listener.open {
            self.finish_dial(number, Err(LinkError::Unreachable), effects);
            return;
        }
        let mut ends = [End::new(from, dial.peer), End::new(to, listener.peer)];
        let (address, incarnation) = (dial.address.clone(), listener.incarnation);
        let has_proxy = self.ordered.contains(&from) || self.ordered.contains(&to);
        let route = if has_proxy { Route::Proxy } else { dial.route };
        let id = self.number();
        let exporter = Random::new(self.chance.seed()).fork(&format!("exporter {id}")).bytes();
        let arrives = now().after(self.reliable_delay(from, to, "handshake"));
        ends[Side::Dialler.index()].await_handshake(arrives);
        ends[Side::Dialler.index()].trusts = true;
        let connection = Connection { ends, exporter, address, route, incarnation, blocked: false, epoch: 0 };
        self.connections.insert(id, connection);
        self.counts.connected += 1;
        self.note(from, Kind::Connection, &format!("connected c{id} to {to}"));
        self.schedule(arrives, Action::Accept { connection: id }, effects);
        self.finish_dial(number, Ok(id), effects);
        self.path_changed(id, effects);
    }

    pub(super) fn finish_dial(
        &mut self,
        number: u64,
        outcome: Result<u64, LinkError>,
        effects: &mut Effects,
    ) {
        let Some(dial) = self.dials.get_mut(&number) else { return };
        if dial.outcome.is_some() {
            return;
        }
        dial.outcome = Some(outcome);
        effects.wakers.extend(dial.waker.take());
        if outcome.is_err() {
            self.counts.unreachable += 1;
            let (from, text) = (dial.from, format!("unreachable {}", dial.address));
            self.note(from, Kind::Connection, &text);
        }
    }

    pub(super) fn arrive_connection(&mut self, id: u64, effects: &mut Effects) {
        let Some(connection) = self.connections.get(&id) else { return };
        let [dialler, acceptor] = &connection.ends;
        if acceptor.life != Life::Open {
            return;
        }
        if self.is_cut(dialler.node, acceptor.node) {
            let delay = self.config.model.retransmission(2);
            self.schedule(now().after(delay), Action::Accept { connection: id }, effects);
            return;
        }
        let (node, incarnation) = (acceptor.node, connection.incarnation);
        let Some(listener) = self.listeners.get_mut(&connection.address) else { return };
        if listener.open && listener.incarnation == incarnation {
            listener.backlog.push_back(id);
            effects.wakers.extend(listener.waker.take());
            self.note(node, Kind::Connection, &format!("accepts c{id}"));
        }
    }
}
