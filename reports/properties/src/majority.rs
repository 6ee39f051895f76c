//! Recognizes the provisional records that a Byzantine majority has forged.

use std::collections::BTreeSet;

use zipnet_core::types::id::{Digest, PeerId};
use zipnet_facts::Fact;

use crate::cluster::Cluster;
use crate::observation::{Fault, Seen};

/// Whether Byzantine nodes have had the keys of a majority of a roster. Only then can they forge a provisional record.
#[derive(Debug, Default)]
pub(crate) struct Majority {
    roster: Vec<PeerId>,
    is_byzantine: bool,
    /// The records that the adversary has sent since then.
    forged: BTreeSet<Digest>,
}

impl Majority {
    /// Returns whether this is the report of a provisional record that such a majority has forged.
    pub(crate) fn has_forged(&mut self, seen: Seen<'_>, cluster: &Cluster) -> bool {
        match seen {
            Seen::Fault(Fault::Deviates) | Seen::Fault(Fault::LeaksKey) => {}
            Seen::Fact(Fact::RoundFinalized { end }) => self.roster.clone_from(&end.servers),
            Seen::Fault(Fault::ForgesRecord(record)) if self.is_byzantine => _ = self.forged.insert(record),
            Seen::Fact(Fact::RecordSeen { record, confirmed: false, .. }) => {
                return self.forged.contains(record);
            }
            _ => return false,
        }
        self.is_byzantine |=
            2 * self.roster.iter().filter(|it| cluster.is_key_exposed(it)).count() > self.roster.len();
        false
    }
}
