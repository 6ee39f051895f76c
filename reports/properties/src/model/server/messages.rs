//! Models which messages a server rejects, and exactly what it sends to whom.

use std::collections::BTreeSet;

use zipnet_core::aggregator::STAND_BY;
use zipnet_core::machine::{Effect, Report};
use zipnet_core::signatures::countersign::{Exchange, Topic};
use zipnet_core::types::id::{Counter, Digest, Epoch, PeerId, Role, Round};
use zipnet_core::types::refused::Refused;
use zipnet_core::types::time::Time;
use zipnet_core::wire::message::{Aggregate, Bundle, Command, Message, Partial, Turnout};

use super::Server;
use crate::model::log::{Kept, Validity, rule, sound};
use crate::model::turn::{Broken, Turn, Verdict, exactly, need, unjustified};
use crate::model::words::are_most;

/// A message, or one entry of a message that has a list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Item {
    LiveHeader,
    Registry,
    RegistryChange,
    Acknowledgement,
    Record(Digest),
    Signatures(Digest),
    Farewell(PeerId, Counter),
    Disclaimer(Digest),
    Countersignature(Topic),
    /// The reason, and the bundle that must be superseded.
    Rejection(Refused, Option<(PeerId, Epoch)>),
    DeathReport(PeerId),
    Proposal,
    /// An empty list, or a message that no server sends.
    Other,
}

impl Item {
    pub(super) fn rejection(reason: Refused, last: Option<&Bundle>) -> Self {
        Self::Rejection(reason, last.map(|last| (last.peer, last.epoch)))
    }

    fn of(message: &Message) -> Vec<Self> {
        match message {
            Message::Live(_) => vec![Self::LiveHeader],
            Message::Registry { .. } => vec![Self::Registry],
            Message::RegistryChanged { .. } => vec![Self::RegistryChange],
            Message::AggregateApplied { .. } => vec![Self::Acknowledgement],
            Message::Record { signatures, .. } if !signatures.is_empty() => {
                vec![Self::Record(signatures[0].record)]
            }
            Message::RecordSigned { signatures } if !signatures.is_empty() => {
                vec![Self::Signatures(signatures[0].record)]
            }
            Message::Retired { announcements: all } if !all.is_empty() => {
                all.iter().map(|said| Self::Farewell(said.server, said.counter)).collect()
            }
            Message::Disclaimed { disclaimers: all } if !all.is_empty() => {
                all.iter().map(|one| Self::Disclaimer(one.header)).collect()
            }
            Message::BundleRefused { reason, last } => vec![Self::rejection(*reason, last.as_ref())],
            Message::TestifyWanted { server } => vec![Self::DeathReport(*server)],
            Message::Propose(_) => vec![Self::Proposal],
            _ => vec![Self::Other],
        }
    }
}

/// A kind of request whose answers are limited.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Request {
    Records,
    Registry,
    Turnout,
    Approval,
}

impl Server {
    /// Compares what the step sends with what it owes.
    pub(super) fn judge_mail(&self, turn: &Turn<'_>) -> Verdict {
        let mut sent = BTreeSet::new();
        for (to, message) in &turn.sent {
            sent.extend(Item::of(message).into_iter().map(|item| (*to, item)));
        }
        sent.extend(turn.exchanged().map(|(to, exchange)| match exchange {
            Exchange::Signatures(own) => (to, Item::Countersignature(own.topic)),
            _ => (to, Item::Other),
        }));
        let Some(wrong @ (to, item)) = sent.symmetric_difference(&self.mail).next() else { return Ok(()) };
        let what = format!("send {item:?} to {}", to.short());
        exactly(&[(self.mail.contains(wrong), "that peer is not owed it")], sent.contains(wrong), &what)
    }

    pub(super) fn owe(&mut self, peers: impl IntoIterator<Item = PeerId>, items: &[Item]) {
        for peer in peers {
            self.mail.extend(items.iter().map(|item| (peer, *item)));
        }
    }

    pub(super) fn owe_live(&mut self, peers: impl IntoIterator<Item = PeerId>) {
        if self.log.open.as_ref().is_some_and(|open| open.unsigned.is_empty() && open.aggregate.is_none()) {
            self.owe(peers, &[Item::LiveHeader]);
        }
    }

    pub(super) fn owe_farewells(&mut self) {
        let all = self.log.farewells.iter().map(|said| Item::Farewell(said.server, said.counter));
        self.owe(self.aggregator(), &Vec::from_iter(all));
    }

    pub(super) fn owe_disclaimers(&mut self, peer: PeerId) {
        self.mail.extend(self.own.disclaimed.iter().map(|header| (peer, Item::Disclaimer(*header))));
    }

    pub(super) fn owe_registry(&mut self, peer: PeerId) {
        self.owe([peer], &[Item::Registry]);
        self.owe_live(self.aggregator());
        self.owe_farewells();
    }

    pub(super) fn owe_stand_by(&mut self, peer: PeerId) {
        self.owe([peer], &[Item::rejection(STAND_BY, self.log.aggregators.get(&peer))]);
    }

    /// Counts a request. Each kind has a limit per resend interval, which begins with the first request.
    fn admits(&mut self, peer: PeerId, request: Request, now: Time) -> bool {
        self.told.requests.retain(|_, (until, _)| now < *until);
        let (_, count) =
            self.told.requests.entry((peer, request)).or_insert((now.after(self.config.resend), 0));
        *count += 1;
        *count
            <= match request {
                Request::Records => 1,
                Request::Registry | Request::Turnout => 2,
                Request::Approval => 4,
            }
    }

    fn answer_with_registry(&mut self, peer: PeerId, now: Time) {
        if self.admits(peer, Request::Registry, now) {
            self.owe_registry(peer);
        }
    }

    pub(super) fn exchange(&mut self, from: PeerId, exchange: &Exchange, turn: &Turn<'_>) -> Verdict {
        let Exchange::Wanted(topic) = exchange else { return judge_rejection(Err(Refused::WrongRole), turn) };
        let asks = self.aggregator().filter(|aggregator| *aggregator == from);
        if self.own.countersigned.contains(topic) {
            self.owe(asks, &[Item::Countersignature(*topic)]);
        }
        judge_rejection(rule(asks.is_some(), Refused::NotAggregator), turn)
    }

    pub(super) fn receive(&mut self, turn: &Turn<'_>) -> Verdict {
        let Some((from, message)) = &turn.received else {
            return judge_rejection(Err(Refused::Malformed), turn);
        };
        let (from, now) = (*from, turn.now);
        let validity = match message {
            Message::Propose(command) => return self.receive_proposal(from, command, turn),
            Message::Turnout(turnout) => return self.receive_turnout(from, turnout, turn),
            Message::Aggregate(aggregate) => self.receive_aggregate(from, aggregate, now),
            Message::Bundle(bundle) => self.receive_bundle(from, bundle, turn),
            Message::TestifyWanted { server } => self.receive_death_report(from, *server, now),
            Message::RegistryWanted => rule(self.log.aggregator == Some(from), Refused::NotAggregator)
                .map(|()| self.answer_with_registry(from, now)),
            Message::RecordsWanted { from: first } => {
                if self.admits(from, Request::Records, now) {
                    self.owe_records(from, *first);
                }
                Ok(())
            }
            _ => Err(Refused::WrongRole),
        };
        judge_rejection(validity, turn)
    }

    fn owe_records(&mut self, peer: PeerId, first: Round) {
        let all = self.log.records.iter().filter(|kept| kept.record.round >= first && is_provisional(kept));
        self.mail.extend(all.map(|kept| (peer, Item::Record(kept.digest))));
    }

    fn receive_proposal(&mut self, from: PeerId, command: &Command, turn: &Turn<'_>) -> Verdict {
        let (role, leads) = (self.told.links.get(&from).copied(), self.told.leads);
        let is_passed_on =
            turn.effects.iter().any(|effect| matches!(effect, Effect::Propose(same) if same == command));
        let validity = match (role, command) {
            (Some(Role::Server), _) if self.log.retired.contains(&from) => Err(Refused::Retired),
            (Some(Role::Server), Command::DepartServer(said) | Command::RetireServer(said))
                if said.server == from =>
            {
                if self.log.allows(&self.config.committee, command).is_ok() {
                    self.told.entrusted.insert(from, *said);
                }
                if leads {
                    self.keys.after_partial.remove(&from);
                }
                need(leads || !is_passed_on, "forwards a server's proposal although it does not lead")?;
                Ok(())
            }
            (Some(Role::Server), Command::StartLog { .. } | Command::OpenRound(_)) if leads => {
                Err(Refused::WrongRole)
            }
            (
                Some(Role::Server),
                Command::SubmitAggregate(Aggregate { body, .. })
                | Command::SubmitPartial(Partial { body, .. }),
            ) if leads && body.len() != self.config.committee.params.vector_bytes() => {
                Err(Refused::WrongLength)
            }
            (Some(Role::Server), _) if leads && signer(command).is_some_and(|signer| signer != from) => {
                Err(Refused::WrongRole)
            }
            (Some(Role::Server), _) if leads && self.holds(from, command) => {
                need(!is_passed_on, "proposes a registration that may end a series or the next round")?;
                return judge_rejection(Ok(()), turn);
            }
            (Some(Role::Server), _) => Ok(()),
            (Some(Role::Aggregator), Command::ChangeClients(batch)) if self.log.aggregator == Some(from) => {
                let barred = batch.register.iter().filter(|bundle| self.log.is_barred(&bundle.peer));
                let named =
                    Vec::from_iter(barred.map(|bundle| Item::rejection(Refused::Barred, Some(bundle))));
                self.owe([from], &named);
                rule(named.is_empty(), Refused::Barred)
            }
            (Some(Role::Aggregator), Command::ChangeClients(_)) => Err(Refused::NotAggregator),
            _ => Err(Refused::WrongRole),
        };
        let may = validity.is_ok() && !matches!(command, Command::StartLog { .. } | Command::OpenRound(_));
        need(may || !is_passed_on, "forwards a proposal that its sender may not make")?;
        need(is_passed_on || !(may && (leads || role != Some(Role::Server))), "drops a valid proposal")?;
        judge_rejection(validity, turn)
    }

    fn receive_death_report(&mut self, from: PeerId, server: PeerId, now: Time) -> Validity {
        rule(self.told.links.get(&from) == Some(&Role::Server), Refused::WrongRole)?;
        rule(self.log.voters.contains(&from), Refused::NotVoter)?;
        rule(self.log.servers.contains_key(&server), Refused::NotRegistered)?;
        if !self.told.links.contains_key(&server) {
            self.told.reported.entry(server).or_insert(now);
        }
        Ok(())
    }

    fn receive_aggregate(&mut self, from: PeerId, aggregate: &Aggregate, now: Time) -> Validity {
        let open = self.log.open.as_ref().ok_or(Refused::NoRound)?;
        rule(open.header.aggregator == from, Refused::NotAggregator)?;
        rule(open.header.round == aggregate.round, Refused::WrongRound)?;
        rule(open.digest == aggregate.header, Refused::WrongHeader)?;
        if open.aggregate.is_some() {
            self.owe([from], &[Item::Acknowledgement]);
        } else {
            self.log.fits_round(open, aggregate)?;
            self.told.aggregate.get_or_insert(now);
        }
        Ok(())
    }

    fn receive_turnout(&mut self, from: PeerId, turnout: &Turnout, turn: &Turn<'_>) -> Verdict {
        let open = self.log.open.as_ref();
        let is_its_own = open.is_none_or(|open| open.header.aggregator == from);
        let is_current = open.is_some_and(|open| {
            (open.digest, open.header.round) == (turnout.header, turnout.round) && open.aggregate.is_none()
        });
        let counts = is_its_own
            && is_current
            && self.told.turnout.as_ref() != Some(turnout)
            && self.admits(from, Request::Turnout, turn.now);
        if counts {
            self.told.turnout = Some(turnout.clone());
        }
        let is_reported = turn.reports().any(|report| matches!(report, Report::TurnoutLow { .. }));
        exactly(
            &[(counts, "it is foreign, outdated, known or too frequent")],
            is_reported,
            "report a turnout",
        )?;
        judge_rejection(rule(is_its_own, Refused::NotAggregator), turn)
    }

    fn receive_bundle(&mut self, from: PeerId, bundle: &Bundle, turn: &Turn<'_>) -> Validity {
        let now = turn.now;
        let (is_in_use, is_listed) = (self.log.aggregator == Some(from), self.failover.lists(&from));
        let used = self.log.aggregators.get(&from).cloned();
        if is_in_use && used.as_ref() == Some(bundle) {
            self.answer_with_registry(from, now);
            return Ok(());
        }
        if !self.admits(from, Request::Approval, now) {
            return Ok(());
        }
        let last = self.log.candidate(&from).filter(|ahead| ahead.epoch > bundle.epoch).cloned().or(used);
        match self.allows_offer(from, bundle, turn) {
            Err(Refused::StaleEpoch) if is_listed && last.as_ref() == Some(bundle) => self.owe_stand_by(from),
            Err(reason) => {
                self.owe([from], &[Item::rejection(reason, last.as_ref())]);
                return Err(reason);
            }
            Ok(()) if is_listed => {
                let known = self.failover.offers.insert(from, bundle.clone());
                if is_in_use {
                    self.answer_with_registry(from, now);
                    return Ok(());
                }
                self.owe_stand_by(from);
                if known.as_ref() != Some(bundle) {
                    self.owe_live([from]);
                    self.owe_disclaimers(from);
                }
            }
            Ok(()) => self.told.offer = Some(bundle.clone()),
        }
        Ok(())
    }

    /// Checks the bundle of a peer that asks to be approved. If the operator names none, the first one is preferred.
    fn allows_offer(&self, from: PeerId, bundle: &Bundle, turn: &Turn<'_>) -> Validity {
        rule(bundle.peer == from && bundle.role == Role::Aggregator, Refused::WrongRole)?;
        rule(bundle.instance == self.config.committee.instance, Refused::WrongInstance)?;
        if self.config.aggregator.is_some() {
            rule(self.is_named(&from), Refused::AggregatorNotConfigured)?;
        } else {
            let first = self.log.aggregator.or(self.told.offer.as_ref().map(|offer| offer.peer));
            // After a migration it waits for the former log's aggregator, which the model does not know.
            let is_expected = turn.refusal() != Some(Refused::NotAggregator);
            rule(first.map_or(is_expected, |first| first == from), Refused::NotAggregator)?;
        }
        rule(self.log.is_electable(bundle), Refused::StaleEpoch)?;
        rule(sound(bundle.instance, bundle, Role::Aggregator).is_ok(), Refused::BadSignature)
    }

    /// The leader sends its newest record once it is confirmed, or one resend interval late with a majority.
    pub(super) fn judge_publication(&mut self, turn: &Turn<'_>) -> Verdict {
        let (Some(aggregator), Some(kept), true) =
            (self.aggregator(), self.log.records.back(), self.told.leads)
        else {
            return Ok(());
        };
        let (record, is_confirmed) = (kept.digest, kept.unsigned.is_empty());
        if self.own.published == Some((record, is_confirmed)) || !is_provisional(kept) {
            return Ok(());
        }
        let late = self.own.finalized_at.after(self.config.resend);
        if !is_confirmed && turn.now < late {
            return turn.by(late, "publish its newest record");
        }
        let is_known = self.own.published.replace((record, is_confirmed)) == Some((record, false));
        self.owe([aggregator], &[if is_known { Item::Signatures(record) } else { Item::Record(record) }]);
        self.owe(self.standbys(), &[Item::Record(record)]);
        Ok(())
    }
}

/// The only server that may propose a command, unless others may carry it.
const fn signer(command: &Command) -> Option<PeerId> {
    match command {
        Command::SignHeader(one) => Some(one.server),
        Command::SubmitPartial(one) => Some(one.server),
        Command::SignRecord(one) => Some(one.server),
        Command::RegisterServer { bundle, .. } => Some(bundle.peer),
        Command::TestifyDead(one) => Some(one.witness),
        Command::ApproveAggregator(one) => Some(one.server),
        Command::RefuseClient(one) => Some(one.server),
        _ => None,
    }
}

fn is_provisional(kept: &Kept) -> bool {
    are_most(kept.record.servers.len() - kept.unsigned.len(), kept.record.servers.len())
}

#[track_caller]
fn judge_rejection(validity: Validity, turn: &Turn<'_>) -> Verdict {
    match (validity.err(), turn.refusal()) {
        (None, Some(told)) => {
            Err(unjustified(&format!("reject a message as {}", told.name()), "it is valid"))
        }
        (Some(due), told) if told != Some(due) => {
            Err(Broken::from(format!("fails to reject a message as {}", due.name())))
        }
        _ => Ok(()),
    }
}
