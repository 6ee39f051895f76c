//! Tells peers when rounds wait for clients, so that a member learns how many more would end a stall.

use zipnet_core::checks::Checks;
use zipnet_core::types::id::{PeerId, Role};
use zipnet_link::connection::frame::{Frame, Shortage};

use crate::event::Observer;
use crate::host::Node;

/// What a node has last told its peers.
#[derive(Debug, Default)]
pub(crate) struct Announced(Option<Shortage>);

impl Announced {
    /// Tells the linked peers of these roles about a change.
    pub(crate) fn update<W: Observer, C: Checks>(
        &mut self,
        node: &Node<W, C>,
        roles: &[Role],
        now: Option<Shortage>,
    ) {
        if std::mem::replace(&mut self.0, now) != now {
            for peer in roles.iter().flat_map(|role| node.links.peers(*role)) {
                node.links.send_if_served(&peer, &Frame::Shortage(now));
            }
        }
    }

    /// Tells a newly linked peer.
    pub(crate) fn greet<W: Observer, C: Checks>(&self, node: &Node<W, C>, peer: &PeerId) {
        if self.0.is_some() {
            node.links.send_if_served(peer, &Frame::Shortage(self.0));
        }
    }
}
