//! Introduces a client to the other aggregators when headers stop.
//!
//! A new log has an empty registry, and may begin with an aggregator that was a standby. That one can open no round,
//! and so cannot be named by a header, until it has the clients' bundles.

use alloc::collections::BTreeSet;

use super::Client;
use crate::checks::Checks;
use crate::machine::Outbox;
use crate::types::id::PeerId;
use crate::types::time::Time;
use crate::wire::message::Message;

/// How many resend intervals may pass without a trusted header.
const SILENCE: u32 = 10;

#[derive(Debug, Default)]
pub(super) struct Standbys {
    /// When the last trusted header arrived.
    pub(super) header_at: Time,
    /// The linked aggregators that were sent the newest bundle for this reason.
    pub(super) introduced: BTreeSet<PeerId>,
}

impl<C: Checks> Client<C> {
    fn unintroduced(&self) -> impl Iterator<Item = PeerId> {
        let applies = self.named.is_some() && self.keys.newest().is_some();
        let others = self.aggregators.difference(&self.standbys.introduced).copied();
        others.filter(move |peer| applies && self.named != Some(*peer))
    }

    pub(super) fn introductions_due(&self) -> Time {
        let silent_at = self.standbys.header_at.after(self.config.resend.saturating_mul(SILENCE));
        self.unintroduced().next().map_or(Time::NEVER, |_| silent_at)
    }

    pub(super) fn introduce_to_standbys(&mut self, out: &mut Outbox) {
        if self.introductions_due() <= self.now
            && let Some(bundle) = self.keys.newest().cloned()
        {
            let others: BTreeSet<PeerId> = self.unintroduced().collect();
            out.send_all(&others, &Message::Bundle(bundle));
            self.standbys.introduced.extend(others);
        }
    }
}
