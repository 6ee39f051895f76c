//! A queue from Rust to Python in which waiting and taking are separate, so that a cancelled wait loses nothing.

use std::collections::VecDeque;

use pyo3::prelude::*;
use tokio::sync::watch;

use crate::runtime::awaitable;

struct State<T> {
    items: VecDeque<T>,
    closed: bool,
}

/// The receiving end.
pub(crate) struct Inbox<T>(watch::Sender<State<T>>);

/// The sending end. Dropping it closes the queue.
pub(crate) struct Sender<T>(watch::Sender<State<T>>);

impl<T: Send + Sync + 'static> Inbox<T> {
    pub(crate) fn new() -> Self {
        Self(watch::Sender::new(State { items: VecDeque::new(), closed: false }))
    }

    pub(crate) fn sender(&self) -> Sender<T> {
        Sender(self.0.clone())
    }

    /// Resolves to `True` when there is an item, or to `False` when the queue is empty and closed.
    pub(crate) fn wait<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        let mut state = self.0.subscribe();
        awaitable(py, async move {
            let state = state.wait_for(|state| state.closed || !state.items.is_empty()).await;
            Ok(state.is_ok_and(|state| !state.items.is_empty()))
        })
    }

    pub(crate) fn take(&self) -> Option<T> {
        let mut item = None;
        self.0.send_if_modified(|state| {
            item = state.items.pop_front();
            item.is_some()
        });
        item
    }
}

impl<T> Sender<T> {
    pub(crate) fn push(&self, item: T) {
        self.0.send_modify(|state| state.items.push_back(item));
    }

    /// Waits until every item has been taken.
    pub(crate) async fn drained(&self) {
        self.0.subscribe().wait_for(|state| state.items.is_empty()).await.ok();
    }
}

impl<T> Drop for Sender<T> {
    fn drop(&mut self) {
        self.0.send_modify(|state| state.closed = true);
    }
}
