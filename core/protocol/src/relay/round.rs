//! A relay's part in a round: it shows the header to the assigned clients, folds their envelopes and sends the sum.

use alloc::vec::Vec;
use core::time::Duration;

use super::Relay;
use crate::aggregator::{LiveRound, reason};
use crate::checks::Checks;
use crate::layout::params::RoundParams;
use crate::machine::{Outbox, Report};
use crate::signatures::delegation::Delegation;
use crate::signatures::signed::Attributed;
use crate::types::bitmap::{Bitmap, index};
use crate::types::id::{Counter, Digest, PeerId};
use crate::types::refused::Refused;
use crate::types::time::Time;
use crate::wire::message::{ClientSet, Envelope, Header, Message};
use crate::wire::registry::{CLIENTS_MAX, ClientRegistry};
use crate::wire::relay::{Assignment, RegistryChange, RelayMessage};

/// The maximum number of incomplete sums per resend interval, while late envelopes arrive.
const SUMS_PER_RESEND: u32 = 4;

/// The newest round that an aggregator has assigned.
#[derive(Debug)]
pub(super) struct Assigned {
    round: LiveRound,
    registry: ClientRegistry,
    /// The clients that servers refuse.
    refused: Bitmap,
    /// The clients of the newest assignment.
    clients: Bitmap,
    /// Whether the aggregator may lack something that is folded or declined here.
    has_news: bool,
    /// The earliest time of an incomplete sum.
    not_before: Time,
    /// The number of envelopes in the last sum.
    sent: u32,
}

impl Assigned {
    pub(super) fn header(&self) -> &Header {
        self.round.header()
    }

    pub(super) const fn registry(&self) -> &ClientRegistry {
        &self.registry
    }

    pub(super) const fn sum_due(&self) -> Time {
        if self.has_news { self.not_before } else { Time::NEVER }
    }

    /// Shows a client the header, unless its envelope takes another path. One that is not registered, or is refused,
    /// learns that from the header.
    pub(super) fn show(&self, client: PeerId, out: &mut Outbox) {
        if self.registry.index_of(&client).is_none_or(|it| self.clients.get(it) || self.refused.get(it)) {
            self.round.show(client, out);
        }
    }

    /// The round with this header is finalized.
    pub(super) fn end(&mut self, header: Digest) {
        if self.round.digest() == header {
            self.round.end();
        }
    }

    pub(super) fn check(&self) {
        self.round.check();
    }

    pub(super) fn check_state(&self, params: RoundParams, now: Time) {
        self.round.check_state(params);
        let folded = self.round.participants().count();
        assert!(
            self.clients.iter_ones().all(|place| self.round.admits(place)),
            "an assigned client is not admitted to round {}",
            self.round.header().round
        );
        let most = index(self.clients.count_ones()).saturating_add(folded);
        assert!(
            self.round.eligible() <= most,
            "{} clients are admitted, but at most {most} are assigned or folded",
            self.round.eligible()
        );
        if self.has_news {
            assert!(
                now < self.not_before && !self.round.is_complete(),
                "the sum of round {} is overdue",
                self.round.header().round
            );
        } else if self.round.open_registry().is_some() {
            assert_eq!(
                index(self.sent),
                folded,
                "folded envelopes were not sent in a sum, and no sum is scheduled"
            );
        }
    }
}

impl<C: Checks> Relay<C> {
    pub(super) fn assignment(
        &mut self,
        from: PeerId,
        assignment: Assignment,
        out: &mut Outbox,
    ) -> Result<(), Refused> {
        let Assignment { live, delegation, clients, remaining_ms, registry } = assignment;
        let (header, digest) = (&live.header, live.header.digest());
        // The next registry change builds on this one, even if the rest of the assignment is rejected.
        let registry = self.update_registry(from, &registry, header.clients, out)?;
        self.validate(from, header, digest, &delegation)?;
        if clients.len() != header.clients.count {
            return Err(Refused::WrongLength);
        }
        let is_new = self.current.as_ref().is_none_or(|current| current.round.digest() != digest);
        if is_new {
            let refused = live.verify(&self.checks).map_err(|invalid| reason(&invalid))?;
            self.outcomes.expect(header, self.now);
            let remaining = Duration::from_millis(remaining_ms.into());
            let mut round = LiveRound::new(live, digest, refused.clone(), None, self.now, Some(remaining));
            round.pin(registry.clone());
            // The last quarter of the time is reserved for the round trip to the aggregator.
            let not_before = self.now.after(remaining.saturating_mul(3).checked_div(4).unwrap_or_default());
            let clients = Bitmap::new(clients.len());
            self.current =
                Some(Assigned { round, registry, refused, clients, has_news: false, not_before, sent: 0 });
        }
        let subscribers = || self.clients.iter().filter(|(_, it)| it.is_subscribed).map(|(peer, _)| peer);
        if self.delegation.replace(delegation) != Some(delegation) {
            out.relay(subscribers(), &RelayMessage::Delegation(delegation));
        }
        let Some(current) = &mut self.current else { return Ok(()) };
        current.round.restrict_to(&clients);
        let before = core::mem::replace(&mut current.clients, clients);
        // The aggregator may have restarted, or the last sum may have been lost with its link.
        current.has_news |= current.sent > 0;
        if is_new {
            subscribers().for_each(|peer| current.show(*peer, out));
            self.reconcile(out);
        } else {
            let added = current.clients.iter_ones().filter(|place| !before.get(*place));
            for (peer, _) in added.filter_map(|place| current.registry.at(place)) {
                if self.clients.get(peer).is_some_and(|client| client.is_subscribed) {
                    current.show(*peer, out);
                }
            }
        }
        Ok(())
    }

    /// Applies a change to the aggregator's last registry, and returns the result if the header pins it.
    fn update_registry(
        &mut self,
        from: PeerId,
        change: &RegistryChange,
        pinned: ClientSet,
        out: &mut Outbox,
    ) -> Result<ClientRegistry, Refused> {
        let registry = &mut self
            .uplinks
            .get_mut(&from)
            .expect("a registry update is handled, but its aggregator is not linked")
            .registry;
        if change.is_full {
            *registry = ClientRegistry::new();
        }
        let added = change.register.iter().filter(|bundle| registry.get(&bundle.peer).is_none()).count();
        let is_empty = change.register.is_empty() && change.expire.is_empty();
        if !is_empty && index(registry.len()).saturating_add(added) <= index(CLIENTS_MAX) {
            registry.apply(&change.register, &change.expire, Counter::default());
        }
        if (ClientSet { version: pinned.version, ..registry.set() }) != pinned {
            out.send(from, &Message::RegistryWanted);
            return Err(Refused::WrongRegistry);
        }
        Ok(registry.clone())
    }

    fn validate(
        &self,
        from: PeerId,
        header: &Header,
        digest: Digest,
        delegation: &Delegation,
    ) -> Result<(), Refused> {
        if header.params != self.config.params {
            return Err(Refused::ParamsMismatch);
        }
        if header.aggregator != from || delegation.relay != self.config.me || !delegation.covers(header) {
            return Err(Refused::NotAggregator);
        }
        // A relay does not know the servers, so an aggregator can make up a round far ahead. That binds the relay only
        // while the two are linked.
        if let Some(current) = self.current.as_ref().filter(|current| current.header().log == header.log)
            && self.linked_assigner().is_some()
        {
            if current.header().round > header.round {
                return Err(Refused::WrongRound);
            }
            if current.header().round == header.round && current.round.digest() != digest {
                return Err(Refused::Equivocation);
            }
        }
        if self.delegation != Some(*delegation) {
            delegation.verified(&self.checks)?;
        }
        Ok(())
    }

    /// Reports again the clients on which a first round's assignment differs from this relay's view. This repairs lost
    /// reports, and reclaims a client that another relay has also claimed.
    fn reconcile(&self, out: &mut Outbox) {
        let Some(current) = self.current.as_ref().filter(|it| it.header().repeat.is_none()) else { return };
        let Assigned { registry, clients, refused, .. } = current;
        let is_missing = |place: u32| !clients.get(place) && !refused.get(place);
        let reported = self.clients.values().filter_map(|client| client.reported());
        let joined = reported.filter(|bundle| registry.index_of(&bundle.peer).is_some_and(is_missing));
        let assigned = clients.iter_ones().filter_map(|place| Some(*registry.at(place)?.0));
        let left = assigned.filter(|peer| self.clients.get(peer).is_none_or(|client| !client.is_reported()));
        self.report_clients(&Vec::from_iter(joined.cloned()), &Vec::from_iter(left), out);
    }

    pub(super) fn envelope(&mut self, from: PeerId, envelope: &Envelope<&[u8]>) -> Result<(), Refused> {
        let current = self.current.as_mut().ok_or(Refused::NoRound)?;
        let before = current.round.participants().count();
        current.round.add(from, envelope, &self.checks)?;
        current.has_news |= current.round.participants().count() > before;
        Ok(())
    }

    pub(super) fn declined(&mut self, client: &PeerId, header: Digest, reason: Refused) {
        if let Some(current) = self.current.as_mut().filter(|current| current.round.digest() == header)
            && current.registry.index_of(client).is_some_and(|place| current.clients.get(place))
        {
            // A complete sum is sent at once, so repeated declines must not trigger further ones.
            current.has_news |= !current.round.is_complete();
            current.round.decline(client, reason);
        }
    }

    /// Sends the sum once it is complete, or else shortly before the aggregator's deadline and then as envelopes
    /// arrive.
    pub(super) fn send_sum(&mut self, out: &mut Outbox) {
        let (now, aggregator) = (self.now, self.aggregator());
        let Some(current) = self.current.as_mut().filter(|current| current.has_news) else { return };
        if now < current.not_before && !current.round.is_complete() {
            return;
        }
        current.has_news = false;
        let pause = self.config.resend.checked_div(SUMS_PER_RESEND).unwrap_or_default();
        current.not_before = current.not_before.max(now.after(pause));
        let Some(sum) = current.round.sum() else { return };
        let participants = sum.participants.count_ones();
        let added = participants.saturating_sub(core::mem::replace(&mut current.sent, participants));
        // A restarted aggregator assigns the clients anew, and would refuse the sum until it has assigned all of them.
        if let Some(aggregator) = aggregator.filter(|_| sum.participants.is_subset(&current.clients)) {
            out.relay([&aggregator], &RelayMessage::Sum(sum));
            out.report(Report::SumForwarded { round: current.header().round, participants, added });
        }
    }
}
