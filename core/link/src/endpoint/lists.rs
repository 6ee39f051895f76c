//! Tells peers which allow-lists this node has, and finds the lists that it lacks. The status warns about those,
//! because one node without a list defeats the lists of the others.

use std::collections::BTreeSet;

use zipnet_core::types::id::{PeerId, Role};

use super::Endpoint;
use crate::config::Part;
use crate::connection::admit::ConnectionId;
use crate::connection::frame::{Frame, Lists, Refusal};
use crate::host::Host;

impl<H: Host> Endpoint<H> {
    /// Whether a server refuses this one because it is not on that server's list.
    pub fn is_unlisted(&self) -> bool {
        self.refusals.values().any(|(reason, ..)| *reason == Refusal::NotListed)
    }

    fn lists(&self) -> Lists {
        let servers = matches!(&self.config.part, Part::Server(part) if part.allowed.is_some());
        Lists { servers, clients: self.config.allowed_clients.is_some() }
    }

    /// Tells a newly linked server or aggregator about this node's lists.
    pub(super) fn announce_lists(&self, id: ConnectionId, role: Role) {
        if role != Role::Client && self.lists() != Lists::default() {
            self.links.send(id, &Frame::Lists(self.lists()));
        }
    }

    /// The linked peers that have the `list` which this node lacks. Any peer can claim a role, so only members and the
    /// peers that the operator named count.
    pub fn peers_with_list(
        &self,
        list: fn(Lists) -> bool,
        is_member: impl Fn(&PeerId) -> bool,
    ) -> BTreeSet<PeerId> {
        if list(self.lists()) {
            return BTreeSet::new();
        }
        let peers =
            self.links.linked_entries().filter(|link| list(link.entry.lists)).map(|link| link.entry.peer);
        peers.filter(|peer| is_member(peer) || self.is_named(peer)).collect()
    }
}
