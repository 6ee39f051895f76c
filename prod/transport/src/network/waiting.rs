//! A bounded set of inbound connections that have not proven themselves yet, in which a new one evicts an idle or slow one.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard};

use tokio::sync::Notify;
use tokio::time::Instant;
use zipnet_link::connection::limits::{PendingHandshakes, Progress, TurnedAway};
use zipnet_link::connection::transport::Origin;

use super::{lock, time_since};

/// Clones share the set.
#[derive(Clone)]
pub(super) struct Waiting(Arc<Mutex<State>>);

struct State {
    pending: PendingHandshakes,
    evictions: BTreeMap<u64, Arc<Notify>>,
    turned_away: Arc<Mutex<TurnedAway>>,
    last: u64,
    began: Instant,
}

/// A connection's place in the set, which it gives up when this is dropped.
pub(super) struct Place {
    set: Waiting,
    number: u64,
    eviction: Arc<Notify>,
}

impl Waiting {
    pub(super) fn new(most: usize, origin_max: usize, turned_away: Arc<Mutex<TurnedAway>>) -> Self {
        let pending = PendingHandshakes::new(most, origin_max);
        Self(Arc::new(Mutex::new(State {
            pending,
            evictions: BTreeMap::new(),
            turned_away,
            last: 0,
            began: Instant::now(),
        })))
    }

    /// `None` if there is no room.
    pub(super) fn enter(&self, from: IpAddr, progress: Progress) -> Option<Place> {
        let state = &mut *self.lock();
        let now = time_since(state.began);
        state.last = state.last.wrapping_add(1);

        let Ok(evicted) = state.pending.enter(now, state.last, Some(Origin::of(from)), progress) else {
            lock(&state.turned_away).refused += 1;
            return None;
        };
        if let Some(eviction) = evicted.and_then(|slow| state.evictions.remove(&slow)) {
            lock(&state.turned_away).evicted += 1;
            eviction.notify_one();
        }

        let eviction = Arc::new(Notify::new());
        state.evictions.insert(state.last, Arc::clone(&eviction));
        Some(Place { set: self.clone(), number: state.last, eviction })
    }

    pub(super) fn len(&self) -> usize {
        self.lock().pending.len()
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        lock(&self.0)
    }
}

impl Place {
    /// Runs `work`, unless another connection takes this place first.
    pub(super) async fn unless_evicted<T>(&self, work: impl Future<Output = Option<T>>) -> Option<T> {
        tokio::select! {
            result = work => result,
            () = self.eviction.notified() => None,
        }
    }

    /// Notes that the peer is no longer silent.
    pub(super) fn begin(&self) {
        self.set.lock().pending.begin(self.number);
    }

    /// Gives up the place, so that the connection can no longer be evicted. Idempotent.
    pub(super) fn leave(&self) {
        let mut state = self.set.lock();
        state.pending.leave(self.number);
        state.evictions.remove(&self.number);
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        self.leave();
    }
}
