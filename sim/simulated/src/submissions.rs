//! Submits the messages of steps and workloads to clients, through the call that the library and `zipnet publish` use.

use core::fmt;
use core::future::poll_fn;
use core::task::{Context, Poll, Waker};
use core::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, LocalBoxFuture};
use openraft_rt::AsyncRuntime as _;
use zipnet_core::client::PublishError;
use zipnet_core::machine::RequestId;
use zipnet_link::control::{Handle, Receipt};
use zipnet_properties::{Answer, Request, Seen};
use zipnet_sim_engine::site::Submission;
use zipnet_sim_engine::site::cast::NodeId;
use zipnet_sim_world::chain::View;
use zipnet_sim_world::runtime::{SimRuntime, now};

use crate::machines::Machines;

/// Longer than any message that a scenario's parameters allow.
const OVERSIZED: usize = 65_537;

const NO_MESSAGE: RequestId = RequestId(u64::MAX);

/// Submits a message when it is first polled, and resolves to the client's answer.
type Call = BoxFuture<'static, Option<Result<Receipt, PublishError>>>;

impl Machines {
    /// Prepares the submission of a message, and schedules its withdrawal. `None` if the client is down.
    pub(super) fn submit(&mut self, node: NodeId, message: Submission) -> Option<(RequestId, Call)> {
        let handle = self.get(node).handle.clone()?;
        self.last_request += 1;
        let request = RequestId(self.last_request);
        let within = message.deadline;
        let payload = if self.silent {
            self.held_back += 1;
            // The client wakes to refuse this payload, so tasks run in the same order as with the message.
            vec![0; OVERSIZED]
        } else {
            self.offer(node, request, &message.payload);
            message.payload
        };
        if self.get(node).previous.is_some() {
            if let Some(wait) = message.deadline {
                self.announce_expiry(node, request, wait);
            }
        } else if self.simulation.recorder().view() == View::Whole {
            self.collector.look(node, now(), Seen::Request(Request::Submit { request, within }));
        } else if let Some(wait) = message.deadline {
            // The runs that are compared need the same timers, so their clients set none for deadlines.
            self.withdraw_after(node, handle.clone(), NO_MESSAGE, wait + Duration::from_millis(1));
        }
        if let Some(wait) = message.withdraw_after {
            self.withdraw_after(node, handle.clone(), request, wait);
        }
        Some((request, async move { handle.submit_with(request, payload, within).await }.boxed()))
    }

    /// Enters a message that a client is given into the ledger.
    fn offer(&self, node: NodeId, request: RequestId, payload: &[u8]) {
        let machine = self.get(node);
        self.collector.ledger(|ledger| {
            ledger.offer(node, request, &machine.build.params, payload);
            if machine.told_to_stop {
                ledger.interrupt(node);
            }
        });
    }

    /// The properties do not see the step in which an old client expires a message, so this tells them just before.
    fn announce_expiry(&self, node: NodeId, request: RequestId, wait: Duration) {
        let collector = self.collector.clone();
        madsim::task::spawn(async move {
            SimRuntime::sleep(wait.saturating_sub(Duration::from_millis(1))).await;
            collector.look(node, now(), Seen::Request(Request::Withdraw(request)));
        });
    }

    /// A client that has no such message only wakes.
    fn withdraw_after(&self, node: NodeId, handle: Handle, request: RequestId, wait: Duration) {
        let collector = self.collector.clone();
        madsim::task::spawn(async move {
            SimRuntime::sleep(wait).await;
            collector.look(node, now(), Seen::Request(Request::Withdraw(request)));
            handle.expire(request);
        });
    }
}

type Publisher = (NodeId, LocalBoxFuture<'static, Option<Seen<'static>>>);

/// Publishers that wait for their receipts. They have no tasks: these would change the order of the others, which has to be the
/// same whether clients write or not.
#[derive(Default)]
pub(super) struct Submissions {
    waiting: Vec<Publisher>,
    receipts: Vec<(NodeId, Seen<'static>)>,
}

impl Submissions {
    pub(super) fn follow(&mut self, client: NodeId, request: RequestId, call: Call) {
        let publisher = async move {
            let mut receipt = call.await?.ok()?;
            let got = poll_fn(|context| receipt.poll_with_participants(context)).await;
            Some(Seen::Answer(Answer::Receipt { request, got }))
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
