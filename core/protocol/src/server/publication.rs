//! A server's exchanges with the aggregator: receives its bundle, aggregates and turnouts, and sends it the registry,
//! live headers, farewells and records.

use alloc::boxed::Box;
use alloc::vec::Vec;

use super::{PendingAggregate, RequestKind, SIGNATURES, Server};
use crate::checks::Checks;
use crate::committee::OpenRound;
use crate::machine::{Outbox, Report};
use crate::signatures::signed::{Attributed, SignedRecord};
use crate::types::id::{PeerId, Role, Round};
use crate::types::refused::Refused;
use crate::wire::message::{Aggregate, Bundle, Command, Message, Turnout};

impl<C: Checks> Server<C> {
    /// Whether a batch registers barred clients. The log would reject the whole batch, so this names them to the
    /// aggregator.
    pub(super) fn turns_away(&self, aggregator: PeerId, command: &Command, out: &mut Outbox) -> bool {
        let Command::ChangeClients(batch) = command else { return false };
        let barred: Vec<_> =
            batch.register.iter().filter(|bundle| self.committee.is_barred(&bundle.peer)).collect();
        for bundle in &barred {
            let (reason, last) = (Refused::Barred, Some(Bundle::clone(bundle)));
            out.send(aggregator, &Message::BundleRefused { reason, last });
        }
        if !barred.is_empty() {
            out.refuse("propose", Refused::Barred, aggregator);
        }
        !barred.is_empty()
    }

    /// Handles an aggregator's bundle: answers the approved one with the registry, and validates any other as a
    /// candidate.
    pub(super) fn offered(&mut self, from: PeerId, bundle: Bundle, out: &mut Outbox) {
        if self.committee.aggregator() == Some(&bundle) && bundle.peer == from {
            if self.may_answer(from, RequestKind::Registry) {
                self.send_registry(from, out);
            }
            return;
        }
        if !self.may_answer(from, RequestKind::Approval) {
            return;
        }
        let registered = self.committee.aggregator();
        // An earlier process may have collected approvals, after which the log rejects those of a lower epoch.
        let ahead = self.committee.candidate(&from).filter(|candidate| candidate.epoch > bundle.epoch);
        let last = ahead.or_else(|| self.committee.last_aggregator(&from));
        let offered = self.offer.as_ref().map(|offer| offer.peer);
        let known = registered.map(|registered| registered.peer).or(self.expected).or(offered);
        let is_listed = self.lists_aggregator(from);
        let verdict = if bundle.peer != from || bundle.role != Role::Aggregator {
            Err(Refused::WrongRole)
        } else if bundle.instance != self.config.committee.instance {
            Err(Refused::WrongInstance)
        } else if !is_listed && self.appointed().is_some_and(|appointed| appointed != from) {
            Err(Refused::AggregatorNotConfigured)
        } else if self.appointed().is_none() && known.is_some_and(|known| known != from) {
            Err(Refused::NotAggregator)
        } else if last.is_some_and(|last| bundle.epoch <= last.epoch) {
            Err(Refused::StaleEpoch)
        } else {
            bundle.verified(&self.checks)
        };
        match verdict {
            Err(Refused::StaleEpoch) if is_listed && last == Some(&bundle) => self.stand_by(from, out),
            Ok(bundle) if is_listed => self.listed_offered(bundle.cloned(), out),
            Err(reason) => {
                let last = last.cloned();
                out.refuse("bundle", reason, from);
                out.send(from, &Message::BundleRefused { reason, last });
            }
            Ok(bundle) => self.offer = Some(bundle.cloned()),
        }
    }

    /// Validates an aggregate, and holds it until the log has one.
    pub(super) fn aggregated(&mut self, from: PeerId, aggregate: Aggregate, out: &mut Outbox) {
        let reason = match self.committee.open() {
            None => Some(Refused::NoRound),
            Some(open) if open.header.aggregator != from => Some(Refused::NotAggregator),
            Some(open) if open.header.round != aggregate.round => Some(Refused::WrongRound),
            Some(open) if open.digest != aggregate.header => Some(Refused::WrongHeader),
            Some(open) if open.aggregate.is_some() => {
                let (round, header) = (aggregate.round, aggregate.header);
                return out.send(from, &Message::AggregateApplied { round, header });
            }
            // Validating here avoids proposing an aggregate that the log would reject.
            Some(open) => {
                let series = self.committee.series().map(|series| &series.participants);
                open.validate_aggregate(&aggregate, series, &self.checks).err()
            }
        };
        match reason {
            Some(reason) => out.refuse("aggregate", reason, from),
            None => {
                let first = self.pending.as_ref().map(|first| (first.received_at, first.leader));
                let (received_at, leader) = first.unwrap_or((self.now, self.leader));
                self.pending = Some(PendingAggregate { aggregate: Box::new(aggregate), received_at, leader });
            }
        }
    }

    /// Handles the aggregator's report that too few clients take part. The report cannot be verified, so it only
    /// informs the operator and may end the round early. The aggregator could stall the round anyway.
    pub(super) fn turned_out(&mut self, from: PeerId, turnout: Turnout, out: &mut Outbox) {
        let Some(open) = self.committee.open() else { return };
        if open.header.aggregator != from {
            return out.refuse("turnout", Refused::NotAggregator, from);
        }
        // A turnout may race with the end of its round or with an aggregate, which is not a fault.
        if open.digest != turnout.header || open.header.round != turnout.round || open.aggregate.is_some() {
            return;
        }
        let series = self.committee.series();
        let floor = series.map_or(open.header.min_participants, |series| series.participants.count_ones());
        if self.turnout.as_ref() != Some(&turnout) && self.may_answer(from, RequestKind::Turnout) {
            out.report(Report::TurnoutLow { floor, turnout: turnout.clone() });
            self.turnout = Some(turnout);
        }
    }

    pub(super) fn linked_aggregator(&self) -> Option<PeerId> {
        let peer = self.committee.aggregator()?.peer;
        self.links.contains_key(&peer).then_some(peer)
    }

    pub(super) fn send_live(&self, out: &mut Outbox) {
        self.send_live_to(self.linked_aggregator(), out);
    }

    pub(super) fn send_live_to(&self, aggregators: impl IntoIterator<Item = PeerId>, out: &mut Outbox) {
        let open = self.committee.open().filter(|open| open.aggregate.is_none());
        for aggregator in aggregators {
            if let Some(live) = open.and_then(OpenRound::live) {
                out.send(aggregator, &Message::Live(live));
            }
        }
    }

    pub(super) fn send_farewells(&self, out: &mut Outbox) {
        let announcements: Vec<_> = self.committee.farewells().iter().copied().collect();
        if let Some(aggregator) = self.linked_aggregator()
            && !announcements.is_empty()
        {
            out.send(aggregator, &Message::Retired { announcements });
        }
    }

    pub(super) fn send_registry(&self, to: PeerId, out: &mut Outbox) {
        let Some(log) = self.committee.log() else { return };
        let registry = self.committee.clients();
        let clients = registry.iter().map(|(_, bundle)| bundle.clone()).collect();
        let (version, counter) = (registry.version(), registry.counter());
        out.send(to, &Message::Registry { log, version, counter, clients });
        self.send_live(out);
        self.send_farewells(out);
    }

    pub(super) fn send_records(&self, to: PeerId, from: Round, out: &mut Outbox) {
        for kept in self.committee.records() {
            if kept.record.round >= from && kept.provisional() {
                out.send(to, &kept.message());
            }
        }
    }

    /// The newest record, if this server leads and has not yet sent it to the aggregator with all signatures.
    pub(super) fn unpublished(&self) -> Option<&SignedRecord> {
        let kept = self.committee.records().back()?;
        (self.leads() && self.published != Some((kept.digest, true))).then_some(kept)
    }

    /// Sends the newest record to the aggregator once it is confirmed, or with a majority of signatures if the rest are
    /// late.
    pub(super) fn publish(&mut self, out: &mut Outbox) {
        let (Some(aggregator), Some(kept)) = (self.linked_aggregator(), self.unpublished()) else { return };
        let late = self.finalized_at.after(self.config.resend) <= self.now;
        if !(late || kept.confirmed()) || self.missing_to_publish(kept).is_some() {
            return;
        }
        let state = (kept.digest, kept.confirmed());
        if self.has_published(kept) {
            out.send(aggregator, &Message::RecordSigned { signatures: kept.signatures() });
        } else {
            self.send_records(aggregator, kept.record.round, out);
        }
        // Readers ask standbys too, and one that had to fetch its records would have gaps if rounds are short.
        for standby in self.standbys() {
            self.send_records(standby, kept.record.round, out);
        }
        self.published = Some(state);
    }

    /// Whether this leader has sent the record to the aggregator, confirmed or not.
    fn has_published(&self, kept: &SignedRecord) -> bool {
        self.published.is_some_and(|(digest, _)| digest == kept.digest)
    }

    /// What is missing before the newest record, or the rest of its signatures, can be given to the aggregator.
    pub(super) fn missing_to_publish(&self, kept: &SignedRecord) -> Option<&'static str> {
        let enough = kept.confirmed() || (kept.provisional() && !self.has_published(kept));
        if self.linked_aggregator().is_none() {
            Some("the aggregator")
        } else {
            (!enough).then_some(SIGNATURES)
        }
    }
}
