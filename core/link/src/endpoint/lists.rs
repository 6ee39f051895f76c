//! Which allow-lists this node and its peers have. One node without a list undoes the lists of the others.

use zipnet_core::types::id::Role;

use super::Endpoint;
use crate::config::Part;
use crate::connection::admit::ConnectionId;
use crate::connection::frame::{Frame, Lists, Refusal};
use crate::connection::transport::{Connection as _, LinkVersion};
use crate::host::Host;
use crate::status::View;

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
        let is_understood =
            self.links.get(id).is_some_and(|entry| entry.connection.version() >= LinkVersion::V2);
        if role != Role::Client && is_understood && self.lists() != Lists::default() {
            self.links.send(id, &Frame::Lists(self.lists()));
        }
    }

    /// Adds the peers that have a list which this node lacks. Any peer can claim a role, so only known ones count.
    pub(super) fn describe_lists(&self, view: &mut View) {
        if self.own.role == Role::Client {
            return;
        }
        let own = self.lists();
        for link in self.links.linked_entries().filter(|link| link.entry.lists != Lists::default()) {
            let (peer, lists) = (link.entry.peer, link.entry.lists);
            let is_member = view.voters.contains(&peer) || view.roster.contains(&peer);
            if !is_member && !self.is_named(&peer) {
                continue;
            }
            if lists.servers && !own.servers && self.own.role == Role::Server {
                view.with_server_list.insert(peer);
            }
            if lists.clients && !own.clients {
                view.with_client_list.insert(peer);
            }
        }
    }
}
