//! The settings of relays.

use std::collections::BTreeSet;

use zipnet_core::types::id::PeerId;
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

    /// An aggregator's `ZIPNET_RELAYS` and `ZIPNET_RELAY_OF`. `me` is its peer id, if the settings determine it.
    pub(super) fn relay_settings(&mut self, me: Option<PeerId>) -> (BTreeSet<PeerId>, Vec<PeerAddress>) {
        if self.text(RELAY_OF).is_some() && self.text(RELAYS).is_some() {
            self.refuse(RELAYS, format!("nothing while {RELAY_OF} is set: a relay cannot have relays"));
        }
        let (relays, relay_of) = (self.peers(RELAYS), self.uplinks(RELAY_OF));
        for (variable, peers) in [(RELAYS, &relays), (RELAY_OF, &relay_of)] {
            if peers.iter().any(|listed| Some(listed.peer) == me) {
                self.refuse(
                    variable,
                    "peer ids other than this node's: a relay needs its own secret".to_owned(),
                );
            }
        }
        (relays.into_iter().map(|relay| relay.peer).collect(), relay_of)
    }
}
