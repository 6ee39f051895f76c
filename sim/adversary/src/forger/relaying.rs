//! Forgeries of the messages between relays, their aggregator and their clients.

use zipnet_core::crypto::key::Identity;
use zipnet_core::signatures::delegation::Delegation;
use zipnet_core::signatures::signed::Signed as _;
use zipnet_core::types::bitmap::Bitmap;
use zipnet_core::wire::relay::{RelayMessage, Sum};

use super::{FORGED_PERMILLE, Forger};

impl Forger {
    /// The forgery to inject before this message.
    pub(crate) fn forges_relayed(
        &mut self,
        mut message: RelayMessage,
        identity: &Identity,
    ) -> Option<RelayMessage> {
        if !self.random.permille(FORGED_PERMILLE) {
            return None;
        }
        match &mut message {
            RelayMessage::Delegation(delegation) => self.delegation(delegation, identity),
            RelayMessage::Assignment(assignment) if self.random.permille(500) => {
                self.header(&mut assignment.live)?
            }
            RelayMessage::Assignment(assignment) => self.delegation(&mut assignment.delegation, identity),
            RelayMessage::Clients { joined, .. } => joined.first_mut()?.round_key.0.reverse(),
            RelayMessage::Sum(sum) => self.sum(sum)?,
            RelayMessage::Accepted | RelayMessage::ClientRefused { .. } => return None,
        }
        Some(message)
    }

    fn delegation(&mut self, delegation: &mut Delegation, identity: &Identity) {
        match self.random.below(4) {
            0 => (delegation.first.0, delegation.last.0) = (delegation.first.0 + 1, delegation.last.0 + 1),
            1 => delegation.signature.0[0] ^= 1,
            // A relay signs in its aggregator's name, and an aggregator signs for too many rounds or another relay.
            kind => {
                if kind == 2 {
                    delegation.last.0 += 1;
                } else if delegation.aggregator == self.own {
                    delegation.relay.0[0] ^= 1;
                }
                delegation.signature = identity.sign(&delegation.signed_digest());
            }
        }
    }

    /// A sum is not signed, and a relay can garble it unnoticed. These changes are those that the aggregator must refuse.
    fn sum(&mut self, sum: &mut Sum) -> Option<()> {
        sum.body.reverse();
        match self.random.below(3) {
            0 => sum.header.0[0] ^= 1,
            1 => sum.body.truncate(sum.body.len() / 2),
            _ => {
                sum.participants =
                    Bitmap::from_ones(sum.participants.len() + 1, sum.participants.iter_ones())?
            }
        }
        Some(())
    }
}
