//! Warnings about bootstrap peers that cannot be reached.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use zipnet_link::config::PeerAddress;
use zipnet_link::event::Event;
use zipnet_link::transport::Address;

use super::QuicLink;

/// Failed dials after which the first warning comes, and the number between later ones: about five minutes.
const FIRST: u32 = 3;
const AGAIN: u32 = 60;

/// Counts failed dials of the bootstrap peers. A single one is normal; a name that does not resolve, a closed port or
/// another peer at the address is for the operator to fix.
#[derive(Debug)]
pub struct Unanswered {
    link: QuicLink,
    failed: Mutex<BTreeMap<Address, u32>>,
}

impl Unanswered {
    /// No dial has failed yet.
    #[must_use]
    pub fn new(link: QuicLink, bootstrap: &[PeerAddress]) -> Self {
        let addresses = bootstrap.iter().filter_map(|peer| peer.address.clone());
        Self { link, failed: Mutex::new(addresses.map(|address| (address, 0)).collect()) }
    }

    /// The warning that an event is worth.
    pub fn observe(&self, event: &Event) -> Option<String> {
        let Event::DialFailed { peer, address } = event else { return None };
        let mut failed = self.failed.lock().unwrap_or_else(PoisonError::into_inner);
        let times = failed.get_mut(address)?;
        let why = self.link.why_unreachable(address)?;
        *times = times.saturating_add(1);
        (*times == FIRST || *times % AGAIN == 0).then(|| {
            let peer = peer.map_or_else(|| "unknown".to_owned(), |peer| peer.short());
            format!("failed to reach peer={peer} at {address}, {times} times so far: {why}; trying again")
        })
    }

    /// The failures that were too few for a warning, for a caller that gives up.
    #[must_use]
    pub fn unreported(&self) -> Vec<String> {
        let failed = self.failed.lock().unwrap_or_else(PoisonError::into_inner);
        let quiet = failed.iter().filter(|(_, times)| **times < FIRST).map(|(address, _)| address);
        quiet
            .filter_map(|at| Some(format!("failed to reach {at}: {}", self.link.why_unreachable(at)?)))
            .collect()
    }
}
