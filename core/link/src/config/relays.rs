//! The settings of relays.

use zipnet_facts::variable::{RELAY_OF, RELAYS};

use super::reader::Reader;
use super::value::PeerAddress;

impl Reader<'_> {
    /// Peers that are dialled at the given addresses only, because no address book is consulted for them.
    pub(super) fn uplinks(&mut self, variable: &'static str) -> Vec<PeerAddress> {
        let peers = self.peers(variable);
        if peers.iter().any(|peer| peer.address.is_none()) {
            self.refuse(variable, "each peer with its address, as <peer id>@<host:port>".to_owned());
        }
        peers
    }

    /// An aggregator's `ZIPNET_RELAY_OF`.
    pub(super) fn relay_of(&mut self) -> Vec<PeerAddress> {
        if self.text(RELAY_OF).is_some() && self.text(RELAYS).is_some() {
            self.refuse(RELAYS, format!("nothing while {RELAY_OF} is set: a relay cannot have relays"));
        }
        self.uplinks(RELAY_OF)
    }
}
