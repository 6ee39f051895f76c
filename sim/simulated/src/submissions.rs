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

type Publisher = (NodeId, LocalBoxFuture<'static, Option<Seen<'static>>>);

/// Publishers that wait for their receipts. They have no tasks: these would change the order of the others, which has to be the
/// same whether clients write or not.
#[derive(Default)]
pub(super) struct Submissions {
    waiting: Vec<Publisher>,
    receipts: Vec<(NodeId, Seen<'static>)>,
}

impl Submissions {
    pub(super) fn submit(&mut self, client: NodeId, handle: Handle, request: RequestId, payload: Vec<u8>) {
        let publisher = async move {
            let mut receipt = handle.submit(request, payload).await?.ok()?;
            let got = poll_fn(|context| receipt.poll_with_participants(context)).await;
            Some(Seen::Receipt { request, got })
        };
        let mut waiting = (client, publisher.boxed_local());
        if is_waiting(&mut waiting, &mut self.receipts) {
            self.waiting.push(waiting);
        }
    }

    /// The receipts that have arrived since the last call.
    pub(super) fn receipts(&mut self) -> Vec<(NodeId, Seen<'static>)> {
        self.waiting.retain_mut(|publisher| is_waiting(publisher, &mut self.receipts));
        core::mem::take(&mut self.receipts)
    }
}

/// Polls a publisher, and adds its receipt if it has one.
fn is_waiting((client, future): &mut Publisher, receipts: &mut Vec<(NodeId, Seen<'static>)>) -> bool {
    let Poll::Ready(receipt) = future.poll_unpin(&mut Context::from_waker(Waker::noop())) else {
        return true;
    };
    receipts.extend(receipt.map(|receipt| (*client, receipt)));
    false
}

impl fmt::Debug for Submissions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Submissions({})", self.waiting.len())
    }
}
