//! The queues that feed the event loop: input from peers, results of background tasks, and a driver's own events.

use std::collections::VecDeque;
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};

use bytes::Bytes;
use futures_channel::mpsc;
use futures_util::{Stream, StreamExt as _};
use openraft_rt::AsyncRuntime;
use zipnet_core::keyring::Worked;
use zipnet_core::machine::Job;

use super::evidence::News;
use crate::connection::admit::ConnectionId;
use crate::connection::transport::{Address, Channel, LinkError};
use crate::host::{Conn, Host, lock};

/// An input of the event loop.
#[derive(Debug)]
pub(super) enum LoopEvent<N> {
    /// Another node opened a connection.
    Accepted(N),
    /// A dial finished.
    Dialled { address: Address, result: Result<N, LinkError> },
    /// A message arrived.
    Received { id: ConnectionId, channel: Channel, message: Bytes },
    /// A connection broke or was closed.
    Closed(ConnectionId, LinkError),
    /// All shares of a keyring's job are computed.
    Worked(Job, Vec<Worked>),
    /// A write of the address book finished.
    AddressesSaved(io::Result<()>),
    /// A write of the operators' statements finished.
    StatementsSaved(io::Result<()>),
    /// A background attestation task finished.
    Evidence(News),
    /// The driver's [`Mailbox`] has one more event.
    Mail,
}

/// Carries a driver's own events from its tasks to the event loop, in order with the endpoint's events.
#[expect(missing_debug_implementations, reason = "connections need not implement it")]
pub struct Mailbox<H: Host, E> {
    events: Arc<Mutex<VecDeque<E>>>,
    wake: mpsc::UnboundedSender<LoopEvent<Conn<H>>>,
}

impl<H: Host, E: Send + 'static> Mailbox<H, E> {
    pub(super) fn new(inbox: &Inbox<Conn<H>>) -> Self {
        Self { events: Arc::default(), wake: inbox.sender.clone() }
    }

    /// Queues an event. The loop calls [`Driver::mail`](crate::endpoint::driver::Driver::mail) once for each, unless it
    /// has ended.
    pub fn send(&self, event: E) {
        lock(&self.events).push_back(event);
        drop(self.wake.unbounded_send(LoopEvent::Mail));
    }

    /// Runs a task and queues its result, if it has one.
    pub fn spawn(&self, task: impl Future<Output = Option<E>> + Send + 'static) {
        let mailbox = self.clone();
        drop(H::Runtime::spawn(async move {
            if let Some(event) = task.await {
                mailbox.send(event);
            }
        }));
    }

    /// Removes the oldest event.
    #[must_use]
    pub fn take(&self) -> Option<E> {
        lock(&self.events).pop_front()
    }
}

impl<H: Host, E> Clone for Mailbox<H, E> {
    fn clone(&self) -> Self {
        Self { events: Arc::clone(&self.events), wake: self.wake.clone() }
    }
}

/// Two queues: the results of this node's own tasks take priority over input from peers.
#[derive(Debug)]
pub(super) struct Inbox<N> {
    pub(super) sender: mpsc::UnboundedSender<LoopEvent<N>>,
    queue: mpsc::UnboundedReceiver<LoopEvent<N>>,
    /// Input from peers. Bounded, to apply backpressure to a flooding peer.
    pub(super) arrivals: mpsc::Sender<LoopEvent<N>>,
    arrived: mpsc::Receiver<LoopEvent<N>>,
}

impl<N> Inbox<N> {
    /// Buffers `arrivals_max` arrivals, plus one per connection.
    pub(super) fn new(arrivals_max: usize) -> Self {
        let (sender, queue) = mpsc::unbounded();
        let (arrivals, arrived) = mpsc::channel(arrivals_max);
        Self { sender, queue, arrivals, arrived }
    }

    /// The next result of this node's own tasks.
    pub(super) async fn next_own(&mut self) -> LoopEvent<N> {
        self.queue.next().await.expect("the event queue was closed")
    }
}

/// Never ends, since it holds a sender of each of its queues.
impl<N> Stream for Inbox<N> {
    type Item = LoopEvent<N>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<LoopEvent<N>>> {
        match self.queue.poll_next_unpin(context) {
            Poll::Pending => self.arrived.poll_next_unpin(context),
            ready @ Poll::Ready(_) => ready,
        }
    }
}
