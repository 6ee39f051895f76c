//! Servers witness the audit logs of the other members. Each member sends them signed checkpoints, which they record in
//! their own logs. A member that later rewrites its log contradicts its own signature there.

use std::collections::BTreeSet;
use std::time::Duration;

use zipnet_core::crypto::key::Signature;
use zipnet_core::signatures::checkpoint::{Checkpoint, Note, Origin};
use zipnet_core::types::id::PeerId;
use zipnet_link::connection::frame::Frame;
use zipnet_link::connection::rate_limit::{Rate, RequestKind};
use zipnet_link::endpoint::Endpoint;
use zipnet_link::event::Event;
use zipnet_link::host::Host;

/// The limit for a peer's checkpoints, so that it cannot fill this node's log. One comes every five seconds.
const CHECKPOINTS: Rate = Rate { most: 16, every: Duration::from_secs(2) };

/// Sends a checkpoint of this node's audit log to the servers. If it is lost, the next one of its file covers it.
pub(crate) fn send<H: Host>(
    endpoint: &Endpoint<H>,
    servers: &BTreeSet<PeerId>,
    checkpoint: &Checkpoint,
    signature: Signature,
) {
    let Origin::Audit { process, file, .. } = checkpoint.origin else { return };
    let frame = Frame::Checkpoint { process, file, tree: checkpoint.tree, signature };
    for server in servers {
        endpoint.links.send_frame(server, &frame);
    }
}

/// Records a checkpoint that a peer has sent of its own audit log.
pub(crate) fn record<H: Host>(
    endpoint: &mut Endpoint<H>,
    peer: PeerId,
    checkpoint: Checkpoint,
    signature: Signature,
) {
    // Not a rejection: a new member may learn of its membership before this node does.
    if !endpoint.members.contains(&peer) {
        return;
    }
    if !endpoint.rate_limiter.take(endpoint.host.now(), peer, RequestKind::Checkpoint, CHECKPOINTS) {
        return endpoint.rejected("checkpoint", "too-often", peer);
    }
    if !checkpoint.is_signed(&peer, &signature, endpoint.host.checks()) {
        return endpoint.rejected("checkpoint", "bad-signature", peer);
    }
    let note = Note { checkpoint, signatures: vec![(peer, signature)] };
    endpoint.host.observe(Event::Witnessed { peer, checkpoint: note.to_string() });
}
