//! Validates a [`Delegation`], an aggregator's signed permission for a relay to collect envelopes.

use crate::checks::Checks;
use crate::crypto::digest::{Context, Fields};
use crate::crypto::key::Signature;
use crate::signatures::signed::{Attributed, Signed};
use crate::types::id::{Digest, PeerId};
use crate::wire::message::Header;
pub use crate::wire::relay::Delegation;

/// The maximum number of rounds that one delegation covers. Delegations cannot be revoked, so they must expire.
pub const ROUNDS_MAX: u64 = 64;

impl Delegation {
    /// Whether it names this header's log, aggregator and round. The signature is not checked.
    #[must_use]
    pub fn covers(&self, header: &Header) -> bool {
        (self.log, self.aggregator) == (header.log, header.aggregator)
            && (self.first..=self.last).contains(&header.round)
    }
}

impl Signed for Delegation {
    fn signed_digest(&self) -> Digest {
        let Self { log, aggregator, relay, first, last, signature: _ } = self;
        let mut fields = Fields::new(Context::Delegation);
        fields.bytes(&log.0).bytes(&aggregator.0).bytes(&relay.0).u64(first.0).u64(last.0);
        fields.digest()
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn is_sound(&self, _: &impl Checks) -> bool {
        self.last.0.checked_sub(self.first.0).is_some_and(|span| span < ROUNDS_MAX)
    }
}

impl Attributed for Delegation {
    fn signer(&self) -> &PeerId {
        &self.aggregator
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks::Strict;
    use crate::types::id::Round;

    #[test]
    fn a_delegation_covers_1_to_64_rounds() {
        let (log, aggregator, relay, signature) = Default::default();
        let until =
            |last| Delegation { log, aggregator, relay, first: Round(1), last: Round(last), signature };
        assert_eq!([0, 1, 64, 65].map(|last| until(last).is_sound(&Strict)), [false, true, true, false]);
    }
}
