//! Submits the messages of workloads to clients, through the call that the library and `zipnet publish` use.

use core::fmt;
use core::task::{Context, Waker};

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use zipnet_core::machine::RequestId;
use zipnet_node::node::Handle;

/// Publishers that wait for their receipts. They have no tasks: these would change the order of the others, which has to be the
/// same whether clients write or not.
#[derive(Default)]
pub(super) struct Submissions(Vec<BoxFuture<'static, ()>>);

impl Submissions {
    pub(super) fn submit(&mut self, handle: Handle, request: RequestId, payload: Vec<u8>) {
        let publisher = async move {
            if let Some(Ok(receipt)) = handle.submit(request, payload).await {
                receipt.await;
            }
        };
        self.0.push(publisher.boxed());
        let mut context = Context::from_waker(Waker::noop());
        self.0.retain_mut(|publisher| publisher.poll_unpin(&mut context).is_pending());
    }
}

impl fmt::Debug for Submissions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Submissions({})", self.0.len())
    }
}
