//! How a connection ends: by a close, a reset or the idle timeout.

use core::time::Duration;

use super::{Action, Effects, Life, Side, State};
use crate::chain::{Kind, NodeIndex};
use crate::runtime::now;

impl State {
    pub(in crate::network) fn close(&mut self, id: u64, side: Side, code: u32, effects: &mut Effects) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let (from, to) = connection.direction(side);
        let end = connection.end_mut(side);
        if end.life != Life::Open {
            return;
        }
        end.life = Life::Closed(code);
        effects.wakers.extend(end.waker.take());
        let unread: usize = end.inbox.drain(..).map(|(_, message)| message.len()).sum();
        connection.end_mut(side.other()).outstanding -= unread;
        self.note(from, Kind::Connection, &format!("close c{id} {code}"));
        let (transfer, delay) =
            (self.transfer(from, to, self.route(id), 0), self.reliable_delay(from, to, "close"));
        let dialler = side == Side::Dialler;
        self.schedule_arrival(transfer, delay, Action::Close { connection: id, dialler, code }, effects);
        self.path_changed(id, effects);
    }

    /// The last handle of this end is gone.
    pub(in crate::network) fn drop_handle(&mut self, id: u64, side: Side, effects: &mut Effects) {
        self.close(id, side, 0, effects);
        if let Some(connection) = self.connections.get_mut(&id) {
            connection.end_mut(side).held = false;
            self.forget_if_over(id);
        }
    }

    pub(super) fn arrive_close(&mut self, id: u64, side: Side, code: u32, effects: &mut Effects) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let (from, to) = connection.direction(side);
        let waits = connection.end(side).streams.iter().any(|stream| !stream.under_way.is_empty());
        if self.is_cut(from, to) {
            // A close is sent once; the other end finds out by the idle timeout.
            return;
        }
        if waits {
            let at = now().after(Duration::from_millis(5));
            let dialler = side == Side::Dialler;
            self.schedule(at, Action::Close { connection: id, dialler, code }, effects);
            return;
        }
        let connection = self.connections.get_mut(&id).expect("found above");
        let end = connection.end_mut(side.other());
        if end.life == Life::Open {
            end.life = Life::Closed(code);
            effects.wakers.extend(end.waker.take());
            self.note(to, Kind::Connection, &format!("closed c{id} {code}"));
        }
        self.path_changed(id, effects);
    }

    pub(super) fn idle_timeout(&mut self, id: u64, epoch: u64, effects: &mut Effects) {
        if self.connections.get(&id).is_some_and(|connection| connection.blocked && connection.epoch == epoch)
        {
            self.break_off(id, effects);
        }
    }

    pub(in crate::network) fn reset(&mut self, node: NodeIndex, effects: &mut Effects) {
        for id in self.connections_of(node) {
            self.break_off(id, effects);
        }
    }

    fn break_off(&mut self, id: u64, effects: &mut Effects) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let mut broken = Vec::new();
        for end in &mut connection.ends {
            if end.life == Life::Open {
                end.life = Life::Closed(0);
                effects.wakers.extend(end.waker.take());
                broken.push(end.node);
            }
        }
        self.counts.broken += 1;
        for node in broken {
            self.note(node, Kind::Connection, &format!("broken c{id}"));
        }
        self.forget_if_over(id);
    }

    pub(super) fn forget_if_over(&mut self, id: u64) {
        let over = self.connections.get(&id).is_some_and(|connection| {
            connection.ends.iter().all(|end| end.life == Life::Dead || (end.life != Life::Open && !end.held))
        });
        if over {
            self.connections.remove(&id);
        }
    }
}
