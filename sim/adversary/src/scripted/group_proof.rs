//! A server whose hellos have a valid proof of the committee secret, but not the one for their link.

use std::collections::BTreeMap;

use zipnet_core::types::id::PeerId;
use zipnet_link::connection::frame::{Frame, Hello};
use zipnet_properties::authenticity::MARK;

type Proof = [u8; 32];

#[derive(Default)]
pub(crate) struct ProofForger(BTreeMap<PeerId, Peer>);

#[derive(Default)]
struct Peer {
    hellos: u32,
    /// This node's proof for its previous link with the peer.
    earlier: Option<Proof>,
    /// The peer's last proof.
    theirs: Option<Proof>,
    /// A hello that waits for the peer's, in order to reflect its proof.
    held: Option<Box<Hello>>,
}

impl ProofForger {
    /// Whether a frame reaches the node. Refusals do not, so that it dials again instead of exiting.
    pub(super) fn hears(&mut self, from: PeerId, frame: &Frame) -> bool {
        if let Frame::Hello(hello) = frame {
            self.0.entry(from).or_default().theirs = hello.group_proof;
        }
        !matches!(frame, Frame::HelloRefused { .. })
    }

    /// What is sent instead of a frame. `None` if it is sent unchanged.
    pub(super) fn forge(&mut self, to: PeerId, frame: Frame) -> Option<Vec<Frame>> {
        let peer = self.0.entry(to).or_default();
        let Frame::Hello(mut hello) = frame else {
            let mut hello = peer.held.take()?;
            hello.group_proof = peer.theirs;
            return Some(vec![Frame::Hello(hello), frame]);
        };
        let mut proof = hello.group_proof?;
        let earlier = peer.earlier.replace(proof);
        proof[31] ^= 1;
        hello.incarnation = MARK;
        peer.hellos += 1;
        hello.group_proof = match peer.hellos % 4 {
            1 => Some(proof),
            2 => earlier,
            3 => {
                peer.held = Some(hello);
                return Some(Vec::new());
            }
            _ => None,
        };
        Some(vec![Frame::Hello(hello)])
    }
}
