//! Warnings about bootstrap peers that cannot be reached.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use zipnet_link::config::PeerAddress;
use zipnet_link::connection::transport::Address;
use zipnet_link::event::Event;

use super::QuicLink;

/// The number of failed dials that triggers the first warning.
const FIRST_WARNING: u32 = 3;
/// The number of failed dials between later warnings: about five minutes.
const WARNING_INTERVAL: u32 = 60;

/// Counts failed dials of bootstrap peers. A single failure is normal. Repeated ones need the operator: the name does
/// not resolve, the port is closed, or a different peer has the address.
#[derive(Debug)]
pub struct Unanswered {
    link: QuicLink,
    failed: Mutex<BTreeMap<Address, u32>>,
}

impl Unanswered {
    /// Tracks the addresses in `bootstrap`.
    #[must_use]
    pub fn new(link: QuicLink, bootstrap: &[PeerAddress]) -> Self {
        let addresses = bootstrap.iter().filter_map(|peer| peer.address.clone());
        Self { link, failed: Mutex::new(addresses.map(|address| (address, 0)).collect()) }
    }

    /// Counts `event` if it is a failed dial, and returns a warning if one is due.
    pub fn observe(&self, event: &Event) -> Option<String> {
        let Event::DialFailed { peer, address } = event else { return None };
        let mut failed = self.failed.lock().unwrap_or_else(PoisonError::into_inner);
        let times = failed.get_mut(address)?;
        let why = self.link.why_unreachable(address)?;
        *times = times.saturating_add(1);
        (*times == FIRST_WARNING || *times % WARNING_INTERVAL == 0).then(|| {
            let peer = peer.map_or_else(|| "unknown".to_owned(), |peer| peer.short());
            format!("failed to reach peer={peer} at {address}, {times} times so far: {why}; trying again")
        })
    }

    /// Describes the failures that have not triggered a warning yet, for a caller that stops retrying.
    #[must_use]
    pub fn unreported(&self) -> Vec<String> {
        let failed = self.failed.lock().unwrap_or_else(PoisonError::into_inner);
        let quiet = failed.iter().filter(|(_, times)| **times < FIRST_WARNING).map(|(address, _)| address);
        quiet
            .filter_map(|at| Some(format!("failed to reach {at}: {}", self.link.why_unreachable(at)?)))
            .collect()
    }
}
