//! Answers requests for other nodes' quotes.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use zipnet_core::id::{PeerId, Role};
use zipnet_link::endpoint::{Endpoint, Entry};
use zipnet_link::host::Host;
use zipnet_link::rate_limit::{Rate, RequestKind};

use crate::admit::ConnectionId;
use crate::frame::Frame;

/// The limit for a server's requests. After a restart, a server asks for the quotes of all clients.
const SERVERS_ASK: Rate = Rate { most: 4_096, every: Duration::from_millis(50) };
/// The limit for a client's requests, which are for the servers of a roster.
const OTHERS_ASK: Rate = Rate { most: 16, every: Duration::from_millis(250) };

/// Sends the quote that `find` allows for each of `peers`, or an empty one. `find` is also told the asker's role.
pub(crate) fn answer<H: Host>(
    endpoint: &mut Endpoint<H>,
    id: ConnectionId,
    peers: &BTreeSet<PeerId>,
    find: impl Fn(&Endpoint<H>, Role, &PeerId) -> Option<Arc<[u8]>>,
) {
    let sender = |entry: &Entry<_>| Some((entry.peer, entry.role()?));
    let Some((asker, role)) = endpoint.links.get(id).and_then(sender) else { return };
    let rate = match role {
        Role::Server => SERVERS_ASK,
        Role::Client => OTHERS_ASK,
        Role::Aggregator => return endpoint.rejected("quotes-wanted", "wrong-role", asker),
    };
    if !endpoint.rate_limiter.take(endpoint.host.now(), asker, RequestKind::QuotesWanted, rate) {
        return endpoint.rejected("quotes-wanted", "too-often", asker);
    }
    for peer in peers {
        let quote = find(endpoint, role, peer).map(|quote| quote.to_vec()).unwrap_or_default();
        endpoint.links.send(id, &Frame::Quote { peer: *peer, quote });
    }
}
