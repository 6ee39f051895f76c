//! Servers witness the audit logs of the other members: whoever writes one shows them its checkpoints, and they tell of these
//! in their own logs. Whoever rewrites its log later contradicts its own signature there.

use std::time::Duration;

use zipnet_core::checkpoint::{Checkpoint, Note, Origin};
use zipnet_core::checks::Checks;
use zipnet_core::id::{PeerId, Role};
use zipnet_core::key::Signature;

use super::Node;
use crate::allowance::{Deed, Rate};
use crate::event::{Event, Observer};
use crate::frame::Frame;

/// How many checkpoints of a peer are taken, so that nobody fills another one's log. One comes every five seconds.
const CHECKPOINTS: Rate = Rate { most: 16, every: Duration::from_secs(2) };

impl<W: Observer, C: Checks> Node<W, C> {
    /// Shows a checkpoint of this node's audit log to the servers. One that is lost is covered by the next of its file.
    pub(super) fn show_checkpoint(&self, checkpoint: &Checkpoint, signature: Signature) {
        let Origin::Audit { process, file, .. } = checkpoint.origin else { return };
        let frame = Frame::Checkpoint { process, file, tree: checkpoint.tree, signature };
        for server in self.servers() {
            self.links.send_frame(&server, &frame);
        }
    }

    /// A peer shows a checkpoint of its own audit log.
    pub(super) fn witness(&mut self, peer: PeerId, checkpoint: Checkpoint, signature: Signature) {
        // No fault: a newcomer may know that it is a member before this node does.
        if self.own.role != Role::Server || !self.members.contains(&peer) {
            return;
        }
        if !self.allowances.take(self.world.now(), peer, Deed::Checkpoint, CHECKPOINTS) {
            return self.rejected("checkpoint", "too-often", peer);
        }
        if !checkpoint.is_signed(&peer, &signature, &self.checks) {
            return self.rejected("checkpoint", "bad-signature", peer);
        }
        let note = Note { checkpoint, signatures: vec![(peer, signature)] };
        self.world.observe(Event::Witnessed { peer, checkpoint: note.to_string() });
    }
}
