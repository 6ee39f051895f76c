//! Submits the messages of workloads to clients, through the call that the library and `zipnet publish` use.

use core::fmt;
use core::future::poll_fn;
use core::task::{Context, Poll, Waker};

use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use zipnet_core::machine::RequestId;
use zipnet_node::node::Handle;
use zipnet_properties::Seen;
use zipnet_sim_engine::site::cast::NodeId;

/// Publishers that wait for their receipts. They have no tasks: these would change the order of the others, which has to be the
/// same whether clients write or not.
#[derive(Default)]
pub(super) struct Submissions {
    waiting: Vec<(NodeId, LocalBoxFuture<'static, Option<Seen<'static>>>)>,
    receipts: Vec<(NodeId, Seen<'static>)>,
}

impl Submissions {
    pub(super) fn submit(&mut self, client: NodeId, handle: Handle, request: RequestId, payload: Vec<u8>) {
        let publisher = async move {
            let mut receipt = handle.submit(request, payload).await?.ok()?;
            let got = poll_fn(|context| receipt.poll_with_participants(context)).await;
            Some(Seen::Receipt { request, got })
        };
        self.waiting.push((client, publisher.boxed_local()));
        self.poll();
    }

    /// The receipts that have arrived since the last call.
    pub(super) fn receipts(&mut self) -> Vec<(NodeId, Seen<'static>)> {
        self.poll();
        core::mem::take(&mut self.receipts)
    }

    fn poll(&mut self) {
        let mut context = Context::from_waker(Waker::noop());
        self.waiting.retain_mut(|(client, publisher)| {
            let Poll::Ready(receipt) = publisher.poll_unpin(&mut context) else { return true };
            self.receipts.extend(receipt.map(|receipt| (*client, receipt)));
            false
        });
    }
}

impl fmt::Debug for Submissions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Submissions({})", self.waiting.len())
    }
}
