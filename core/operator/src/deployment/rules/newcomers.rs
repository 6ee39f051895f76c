//! What an operator has decided about the pending members of its own servers. The description does not record it.

use std::collections::BTreeSet;

use zipnet_core::types::id::PeerId;

/// A pending member in neither set awaits a decision.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Newcomers {
    /// A server counts these once they take part.
    pub(crate) accepted: BTreeSet<PeerId>,
    /// These stay pending.
    pub(crate) bots: BTreeSet<PeerId>,
}

impl Newcomers {
    pub(crate) fn decide(&mut self, member: PeerId, counts: bool) {
        let [chosen, other] =
            if counts { [&mut self.accepted, &mut self.bots] } else { [&mut self.bots, &mut self.accepted] };
        chosen.insert(member);
        other.remove(&member);
    }

    pub(crate) fn is_decided(&self, member: &PeerId) -> bool {
        self.accepted.contains(member) || self.bots.contains(member)
    }

    /// The decisions about these members.
    pub(crate) fn among(&self, members: &BTreeSet<PeerId>) -> Self {
        Self { accepted: &self.accepted & members, bots: &self.bots & members }
    }

    /// Joins the decisions for two servers of one operator. An acceptance prevails, so that no floor falls.
    pub(crate) fn join(&self, other: &Self) -> Self {
        let accepted = &self.accepted | &other.accepted;
        Self { bots: &(&self.bots | &other.bots) - &accepted, accepted }
    }
}
