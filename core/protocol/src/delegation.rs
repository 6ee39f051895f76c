//! An aggregator's signed permission for a relay to collect envelopes.

use serde::{Deserialize, Serialize};

use crate::checks::Checks;
use crate::digest::{Context, Fields};
use crate::id::{Digest, LogId, PeerId, Round};
use crate::key::Signature;
use crate::message::Header;
use crate::signed::{Attributed, Signed};

/// The most rounds that one delegation covers. Delegations cannot be revoked, so they expire.
pub const ROUNDS_MAX: u64 = 64;

/// A relay may collect envelopes for an aggregator in a range of rounds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Delegation {
    /// The log.
    pub log: LogId,
    /// The signer.
    pub aggregator: PeerId,
    /// The relay.
    pub relay: PeerId,
    /// The first round covered.
    pub first: Round,
    /// The last round covered.
    pub last: Round,
    /// By the aggregator, over all of the above.
    pub signature: Signature,
}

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
