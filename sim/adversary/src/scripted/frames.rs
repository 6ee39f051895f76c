//! Forgeries of the signed objects in frames: peer entries, statements, checkpoints and countersignatures.

use zipnet_core::signatures::countersign::Exchange;
use zipnet_core::signatures::descriptor::Statement;
use zipnet_core::types::id::PeerId;
use zipnet_link::connection::frame::Frame;
use zipnet_link::connection::gossip::book::PeerEntry;
use zipnet_properties::authenticity::{FORGED_NUMBER, forged};
use zipnet_sim_world::random::Random;

use super::{changed, one_of};

#[derive(Default)]
pub(crate) struct FrameForger {
    /// The last statement that the node has sent or received.
    statement: Option<Box<Statement>>,
}

impl FrameForger {
    pub(super) fn remember(&mut self, frame: &Frame) {
        if let Frame::Statement(statement) = frame {
            self.statement = Some(statement.clone());
        }
    }

    /// What is sent instead of a frame. `None` if it is sent unchanged.
    pub(super) fn forge(&mut self, to: PeerId, frame: Frame, random: &mut Random) -> Option<Vec<Frame>> {
        self.remember(&frame);
        let mut sent = match &frame {
            // Statements are rare, so a forged one also accompanies each address.
            Frame::Peers { entries } => {
                let entry = random.pick(entries)?;
                let later = |peer, what| PeerEntry {
                    peer,
                    sequence: FORGED_NUMBER,
                    signature: forged(what),
                    ..entry.clone()
                };
                let entries = vec![later(entry.peer, "peer entry"), later(to, "own peer entry")];
                [Frame::Peers { entries }].into_iter().chain(self.later_statement()).collect()
            }
            Frame::Statement(_) => vec![self.later_statement()?],
            &Frame::Checkpoint { process, file, tree, .. } => {
                vec![Frame::Checkpoint { process, file, tree, signature: forged("checkpoint") }]
            }
            Frame::Exchange(Exchange::Signatures(set)) => {
                let set = changed(set, |set| {
                    one_of(&mut set.signatures, random)?.1 = forged("countersignature");
                    Some(())
                })?;
                vec![Frame::Exchange(Exchange::Signatures(set))]
            }
            _ => return None,
        };
        sent.push(frame);
        Some(sent)
    }

    fn later_statement(&self) -> Option<Frame> {
        let mut statement = self.statement.clone()?;
        (statement.declares.sequence, statement.signature) = (FORGED_NUMBER, forged("statement"));
        Some(Frame::Statement(statement))
    }
}
