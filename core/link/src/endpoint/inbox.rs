//! What waits for the loop.

use std::pin::Pin;
use std::task::{Context, Poll};

use futures_channel::mpsc;
use futures_util::{Stream, StreamExt as _};

use super::Happening;

/// Two queues: what this node began comes before what others want of it.
#[derive(Debug)]
pub(super) struct Inbox<N> {
    pub(super) sender: mpsc::UnboundedSender<Happening<N>>,
    queue: mpsc::UnboundedReceiver<Happening<N>>,
    /// For what comes from other nodes. Bounded, so that a peer that floods waits for its turn.
    pub(super) arrivals: mpsc::Sender<Happening<N>>,
    arrived: mpsc::Receiver<Happening<N>>,
}

impl<N> Inbox<N> {
    /// `arrivals_max` arrivals may wait for the loop, besides one of each connection.
    pub(super) fn new(arrivals_max: usize) -> Self {
        let (sender, queue) = mpsc::unbounded();
        let (arrivals, arrived) = mpsc::channel(arrivals_max);
        Self { sender, queue, arrivals, arrived }
    }

    /// The next thing that this node began itself.
    pub(super) async fn next_own(&mut self) -> Happening<N> {
        self.queue.next().await.expect("the inbox holds a sender of its queue")
    }
}

/// Never ends, since it holds a sender of each of its queues.
impl<N> Stream for Inbox<N> {
    type Item = Happening<N>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Happening<N>>> {
        match self.queue.poll_next_unpin(context) {
            Poll::Pending => self.arrived.poll_next_unpin(context),
            ready @ Poll::Ready(_) => ready,
        }
    }
}
