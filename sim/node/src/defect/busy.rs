//! Defects that make a node loop without waiting.

use core::future::poll_fn;
use core::sync::atomic::{AtomicU64, Ordering};
use core::task::Poll;
use std::sync::Arc;

use bytes::Bytes;
use openraft_rt::AsyncRuntime as _;
use zipnet_core::types::id::PeerId;
use zipnet_link::connection::transport::Channel;
use zipnet_sim_world::loops::Loop;
use zipnet_sim_world::network::Tap;
use zipnet_sim_world::runtime::SimRuntime;

/// Each kind of loop, with its marker.
pub(super) const LOOPS: &[(Loop, &str)] =
    &[(Loop::Computes, "zipnet-canary:loops-end"), (Loop::WakesItself, "zipnet-canary:loops-wait")];

/// The message at which a process enters the loop. Rounds have begun by then.
const FATAL_MESSAGE: u64 = 200;

/// Enters the loop while sending a message, before another tap sees it.
pub(super) fn before(kind: Loop, next: Arc<dyn Tap>) -> Arc<dyn Tap> {
    Arc::new(Busy { kind, sent: AtomicU64::new(0), next })
}

struct Busy {
    kind: Loop,
    sent: AtomicU64,
    next: Arc<dyn Tap>,
}

impl Tap for Busy {
    fn sends(&self, to: PeerId, channel: Channel, message: Bytes) -> Vec<(Channel, Bytes)> {
        if self.sent.fetch_add(1, Ordering::Relaxed) == FATAL_MESSAGE {
            match self.kind {
                Loop::Computes => loop {
                    core::hint::spin_loop();
                },
                Loop::WakesItself => drop(SimRuntime::spawn(poll_fn(|context| {
                    context.waker().wake_by_ref();
                    Poll::<()>::Pending
                }))),
            }
        }
        self.next.sends(to, channel, message)
    }

    fn receives(&self, from: PeerId, channel: Channel, message: &Bytes) -> bool {
        self.next.receives(from, channel, message)
    }
}
