//! The checkpoints that a member with an audit log sends to its witnesses. The log itself is not simulated.

use core::time::Duration;

use openraft_rt::AsyncRuntime as _;
use zipnet_core::crypto::tree::Tree;
use zipnet_core::signatures::checkpoint::{Checkpoint, Origin};
use zipnet_link::control::Handle;
use zipnet_sim_world::runtime::SimRuntime;
use zipnet_sim_world::util::identity_of;

/// How often a process flushes its audit log.
const EVERY: Duration = Duration::from_secs(5);

/// Runs as long as the process with this number.
pub(super) async fn send(handle: Handle, secret: String, process: u64) {
    let identity = identity_of(&secret);
    let origin = Origin::Audit { node: identity.peer(), process, file: 0 };
    for size in 1..u64::MAX {
        let checkpoint = Checkpoint { origin, tree: Tree { size, ..Tree::of([]) } };
        handle.show_checkpoint(checkpoint, checkpoint.sign(&identity));
        SimRuntime::sleep(EVERY).await;
    }
}
