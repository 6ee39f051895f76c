//! The aggregator's settings.

use std::collections::BTreeSet;
use std::time::Duration;

use zipnet_core::types::id::PeerId;
use zipnet_facts::variable::{FOLD_DEADLINE, HISTORY_DAYS, SERVERS};

use super::reader::Reader;
use super::{AggregatorPart, PeerAddress, Warning};

impl Reader<'_> {
    /// Reads the aggregator's part, and warns if no setting names a peer to trust.
    pub(super) fn aggregator(&mut self, me: Option<PeerId>, bootstrap: &[PeerAddress]) -> AggregatorPart {
        let fold_deadline = self.text(FOLD_DEADLINE).is_some().then(|| self.duration(FOLD_DEADLINE));
        let pins: BTreeSet<_> = self.peers(SERVERS).into_iter().map(|pin| pin.peer).collect();
        let (relays, relay_of) = self.relay_settings(me);
        if pins.is_empty() && bootstrap.is_empty() && relay_of.is_empty() {
            self.warnings.push(Warning::NobodyToBelieve);
        }
        let history = self.number(HISTORY_DAYS).map(|days| Duration::from_hours(24 * u64::from(days)));
        AggregatorPart { fold_deadline, pins, relays, relay_of, history }
    }
}
