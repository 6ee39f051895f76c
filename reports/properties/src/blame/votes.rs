//! Tracks, for the `blame` property, whether so many voters have lost their disks that a log cannot continue.

use litemap::LiteMap;
use zipnet_core::types::id::{PeerId, StoreId};
use zipnet_facts::Fact;

#[derive(Debug, Default)]
pub(super) struct Votes {
    /// The store with which each server has last started.
    stores: LiteMap<PeerId, StoreId>,
    /// The last voters that each server has reported.
    voters: LiteMap<PeerId, Vec<(PeerId, StoreId)>>,
}

impl Votes {
    pub(super) fn see(&mut self, server: PeerId, fact: &Fact) {
        if let Fact::Opened { store, .. } = fact {
            self.stores.insert(server, *store);
        } else if let Fact::MembersChanged { voters, stores, .. } = fact {
            self.voters.insert(server, voters.iter().copied().zip(stores.iter().copied()).collect());
        }
    }

    /// Whether any server's view of the voters has lost its majority. The server that reports the loss may have missed
    /// a membership change that others know of.
    pub(super) fn is_majority_lost(&self) -> bool {
        let is_lost = |(peer, store): &&(PeerId, StoreId)| self.stores.get(peer) != Some(store);
        self.voters.values().any(|voters| 2 * voters.iter().filter(is_lost).count() >= voters.len())
    }
}
