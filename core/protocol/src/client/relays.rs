//! When a client sends its envelope to a relay instead of the aggregator.
//!
//! A relay can drop envelopes, and so choose a round's participants. It gets one only with a delegation from the
//! aggregator that the header names.

use alloc::collections::{BTreeMap, BTreeSet};

use super::Client;
use crate::checks::{Check, Checks};
use crate::machine::{Handled, Outbox};
use crate::signatures::countersign::Exchange;
use crate::signatures::delegation::Delegation;
use crate::signatures::signed::{Attributed, Verified};
use crate::types::id::{PeerId, Round};
use crate::types::refused::Refused;
use crate::types::time::Time;
use crate::wire::DecodeError;
use crate::wire::message::Header;
use crate::wire::relay::RelayMessage;

#[derive(Debug, Default)]
pub(super) struct Relays {
    /// The relays that the operator has listed (`ZIPNET_RELAYS`).
    pub(super) listed: BTreeSet<PeerId>,
    /// The newest delegation that each linked relay has shown.
    pub(super) delegations: BTreeMap<PeerId, Verified<Delegation>>,
}

impl<C: Checks> Client<C> {
    /// Whether a relay is linked and has an unexpired delegation from the aggregator in use. Before the first header,
    /// any linked relay will do, because no round opens until clients have registered.
    #[must_use]
    pub fn can_use_relay(&self, relay: &PeerId) -> bool {
        let is_current = |newest: &Round| {
            self.relays.delegations.get(relay).is_some_and(|delegation| {
                (Some(delegation.log), Some(delegation.aggregator)) == (self.log, self.named)
                    && delegation.last >= *newest
            })
        };
        self.aggregators.contains(relay) && self.headers.keys().next_back().is_none_or(is_current)
    }

    /// Whether a repeat may follow that needs this client's envelope on the same path.
    #[must_use]
    pub fn is_in_series(&self) -> bool {
        self.series.is_open()
    }

    /// Whether the round that this client takes part in is a repeat.
    #[must_use]
    pub fn is_in_repeat(&self) -> bool {
        self.current.as_ref().is_some_and(|current| current.header.repeat.is_some())
    }

    /// When the last trusted header arrived; zero if none has.
    #[must_use]
    pub const fn header_at(&self) -> Time {
        self.standbys.header_at
    }

    /// Asks a newly linked peer to be this client's relay, if it is listed.
    pub(super) fn ask_relay(&self, peer: PeerId, out: &mut Outbox) {
        if self.relays.listed.contains(&peer) {
            out.exchange([&peer], Exchange::RelayWanted);
        }
    }

    pub(super) fn relay_sent(&mut self, from: PeerId, message: Result<RelayMessage, DecodeError>) -> Handled {
        let message = message.map_err(|_| ("message", Refused::Malformed))?;
        let (RelayMessage::Delegation(delegation), true) = (message, self.aggregators.contains(&from)) else {
            return Err(("message", Refused::WrongRole));
        };
        if delegation.relay != from {
            return Err(("delegation", Refused::NotAggregator));
        }
        let verified = delegation.verified(&self.checks).map_err(|reason| ("delegation", reason))?;
        self.relays.delegations.insert(from, verified.cloned());
        Ok(())
    }

    /// Where the envelope goes if `from` has shown this header: to that peer if it is a delegated relay, otherwise to
    /// the header's aggregator.
    pub(super) fn recipient(&self, header: &Header, from: PeerId) -> PeerId {
        let is_delegated = if self.checks.enforce(Check::Delegated) {
            self.relays.delegations.get(&from).is_some_and(|delegation| delegation.covers(header))
        } else {
            self.relays.listed.contains(&from)
        };
        if is_delegated { from } else { header.aggregator }
    }
}
