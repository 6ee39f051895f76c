//! Forgeries of the signed objects that travel in frames: statements and countersignatures.

use zipnet_core::crypto::key::Identity;
use zipnet_core::signatures::countersign::{Countersignatures, Exchange, Kind};
use zipnet_core::signatures::descriptor::Statement;
use zipnet_core::types::id::Digest;
use zipnet_link::connection::frame::Frame;

use super::{FORGED_PERMILLE, Forger};

impl Forger {
    /// The forgery to inject before this frame.
    pub(crate) fn forges_signed_frame(&mut self, frame: Frame, identity: &Identity) -> Option<Frame> {
        match frame {
            Frame::Statement(statement) => {
                self.statement = Some(*statement);
                self.forged_statement(identity)
            }
            // Statements are rare, so it also forges one whenever it asks for newer ones.
            Frame::StatementsKnown(_) => self.forged_statement(identity),
            Frame::Exchange(Exchange::Signatures(mut set)) if self.random.permille(FORGED_PERMILLE) => {
                self.countersignatures(&mut set, identity)?;
                Some(Frame::Exchange(Exchange::Signatures(set)))
            }
            _ => None,
        }
    }

    /// A successor of the last statement that it has passed on, which its operator has not signed.
    fn forged_statement(&mut self, identity: &Identity) -> Option<Frame> {
        let Statement { operator, mut declares, signature } = self.statement.clone()?;
        declares.sequence += 1;
        if self.random.permille(500) {
            declares.servers.clear();
        }
        let signature =
            if self.random.permille(500) { declares.clone().sign(identity).signature } else { signature };
        Some(Frame::Statement(Box::new(Statement { operator, declares, signature })))
    }

    fn countersignatures(&mut self, set: &mut Countersignatures, identity: &Identity) -> Option<()> {
        let (first, place) = (set.signatures.first()?.1, self.random.index(set.signatures.len()));
        match self.random.below(4) {
            0 => set.topic.round.0 += 1,
            1 => {
                set.topic.kind = if set.topic.kind == Kind::Record { Kind::Disclaimer } else { Kind::Record }
            }
            2 if place > 0 => set.signatures.get_mut(place)?.1 = first,
            _ => {
                let (server, signature) = set.signatures.get_mut(place)?;
                *signature = identity.sign(&set.topic.kind.digest(server, &Digest::default()));
            }
        }
        Some(())
    }
}
