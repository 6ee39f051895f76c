//! Passes requests for quotes across the link between a relay and its aggregator, and the answers back.
//!
//! Nothing is cached, because a node's quote changes when it restarts. Concurrent requests for one quote share an
//! answer.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::types::id::PeerId;
use zipnet_core::types::time::Time;
use zipnet_link::connection::frame::Frame;
use zipnet_link::endpoint::{Endpoint, RESEND};
use zipnet_link::host::Host;

/// The open requests, by the owner of the quote. Callers bound the owners to a roster or to the known clients.
#[derive(Debug, Default)]
pub(crate) struct Forwarding(BTreeMap<PeerId, Request>);

#[derive(Debug)]
struct Request {
    source: PeerId,
    sent_at: Time,
    askers: BTreeSet<PeerId>,
}

impl Forwarding {
    /// Requests, on behalf of `asker`, the quotes of those `owners` that have a `source`. Returns the other owners.
    pub(crate) fn request<H: Host>(
        &mut self,
        endpoint: &Endpoint<H>,
        asker: PeerId,
        owners: BTreeSet<PeerId>,
        source: impl Fn(&PeerId) -> Option<PeerId>,
    ) -> BTreeSet<PeerId> {
        let (mut others, mut unsent) = (BTreeSet::new(), BTreeMap::<_, BTreeSet<_>>::new());
        for owner in owners {
            let Some(source) = source(&owner) else {
                others.insert(owner);
                continue;
            };
            let request = self.0.entry(owner).or_insert_with(|| {
                unsent.entry(source).or_default().insert(owner);
                Request { source, sent_at: endpoint.host.now(), askers: BTreeSet::new() }
            });
            request.askers.insert(asker);
        }
        for (source, peers) in unsent {
            endpoint.links.send_frame(&source, &Frame::QuotesWanted { peers });
        }
        others
    }

    /// Passes on an answer. Returns whether it was requested from this source.
    pub(crate) fn answer<H: Host>(
        &mut self,
        endpoint: &Endpoint<H>,
        source: PeerId,
        owner: PeerId,
        quote: &[u8],
    ) -> bool {
        let is_requested = self.0.get(&owner).is_some_and(|request| request.source == source);
        if is_requested && let Some(request) = self.0.remove(&owner) {
            let frame = Frame::Quote { peer: owner, quote: quote.to_vec() };
            request.askers.iter().for_each(|asker| endpoint.links.send_frame(asker, &frame));
        }
        is_requested
    }

    /// Forgets unanswered requests. Their askers repeat them.
    pub(crate) fn expire(&mut self, now: Time) {
        self.0.retain(|_, request| now.since(request.sent_at) < RESEND);
    }

    pub(crate) fn check_state(&self, now: Time) {
        for request in self.0.values() {
            assert!(
                request.sent_at.after(RESEND) > now,
                "an unanswered request for a quote, sent at {:?}, still blocks the next at {now:?}",
                request.sent_at
            );
            assert!(!request.askers.is_empty(), "a forwarded request for a quote has no requester");
        }
    }
}
