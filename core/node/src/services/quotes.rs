//! Answers requests for other nodes' attestation quotes. Clients and servers verify each other without being linked,
//! so the nodes between them pass the quotes on.

mod forwarding;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use zipnet_core::signatures::attestation::Evidence;
use zipnet_core::types::id::{PeerId, Role};
use zipnet_link::connection::admit::ConnectionId;
use zipnet_link::connection::admit::evidence::Question;
use zipnet_link::connection::frame::Frame;
use zipnet_link::connection::rate_limit::{Rate, RequestKind};
use zipnet_link::endpoint::{Endpoint, Entry};
use zipnet_link::host::Host;

pub(crate) use self::forwarding::Forwarding;

/// The limit for a server's requests. After a restart, a server asks for the quotes of all clients.
const SERVERS_ASK: Rate = Rate { most: 4_096, every: Duration::from_millis(50) };
/// The limit for a client's requests, which are for the servers of a roster.
const OTHERS_ASK: Rate = Rate { most: 16, every: Duration::from_millis(250) };

/// Checks the requester's role and rate limit. `is_uplink` says that the link is between an aggregator and one of its
/// relays or servers.
pub(crate) fn may_ask<H: Host>(endpoint: &mut Endpoint<H>, id: ConnectionId, is_uplink: bool) -> bool {
    let sender = |entry: &Entry<_>| Some((entry.peer, entry.role()?));
    let Some((asker, role)) = endpoint.links.get(id).and_then(sender) else { return false };
    let rate = match role {
        Role::Server => SERVERS_ASK,
        Role::Aggregator if is_uplink => SERVERS_ASK,
        Role::Client => OTHERS_ASK,
        Role::Aggregator => {
            endpoint.rejected("quotes-wanted", "wrong-role", asker);
            return false;
        }
    };
    let is_allowed = endpoint.rate_limiter.take(endpoint.host.now(), asker, RequestKind::QuotesWanted, rate);
    if !is_allowed {
        endpoint.rejected("quotes-wanted", "too-often", asker);
    }
    is_allowed
}

/// Sends the quote of each of `peers`, or an empty one.
pub(crate) fn send<H: Host>(
    endpoint: &Endpoint<H>,
    id: ConnectionId,
    peers: &BTreeSet<PeerId>,
    find: impl Fn(&PeerId) -> Option<Arc<[u8]>>,
) {
    for peer in peers {
        let quote = find(peer).map(|quote| quote.to_vec()).unwrap_or_default();
        endpoint.links.send(id, &Frame::Quote { peer: *peer, quote });
    }
}

/// The quote in a peer's hello. Other nodes may ask for it even if this one does not verify it.
pub(crate) fn of_hello(evidence: Option<&[u8]>, question: Option<&Question>) -> Option<Arc<[u8]>> {
    let shared = question.map(|question| Arc::clone(question.quote()));
    shared.or_else(|| Some(Evidence::decode(evidence?)?.quote.into()))
}
