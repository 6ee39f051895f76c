//! The newest live round: who is shown it, whose envelopes are in, and what becomes of the aggregate.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::{Aggregator, Current, HEADERS_KEPT, Known, Participants, Stage, TURNOUT_PACE, reason};
use crate::bitmap::index;
use crate::checks::{Check, Checks};
use crate::fold::Fold;
use crate::id::{Digest, PeerId, Round};
use crate::machine::{Effect, Handled, Job, Outbox, Report};
use crate::message::{Envelope, Header, LiveHeader, Message, Turnout};
use crate::refused::Refused;
use crate::retry::Retry;
use crate::signed::is_majority;
use crate::wire::{self, ShownHeader};

/// How often the missing signatures of a record are asked for although a later round is live.
const EARLIER_ATTEMPTS: u32 = 3;

impl<C: Checks> Aggregator<C> {
    /// A server says that a round is live.
    pub(super) fn live(&mut self, from: PeerId, live: LiveHeader, out: &mut Outbox) -> Handled {
        let refused = |reason| Err(("live", reason));
        let (log, round) = (live.header.log, live.header.round);
        let digest = live.header.digest();
        if self.current.as_ref().is_some_and(|current| current.digest == digest) {
            if let Some(server) = self.servers.get_mut(&from) {
                server.log = Some(log);
            }
            return Ok(());
        }
        if !self.speaks_of(from, log) {
            return refused(Refused::WrongLog);
        }
        if live.header.aggregator != self.config.me {
            // Another one folds this round, and clients send that one their envelopes.
            return refused(Refused::NotAggregator);
        }
        match self.headers.back() {
            Some(newest) if newest.round == round => return refused(Refused::Equivocation),
            Some(newest) if newest.round > round => return refused(Refused::WrongRound),
            Some(_) | None => {}
        }
        if self.rounds.iter().any(|(known, newest)| *known == log && *newest >= round) {
            return refused(Refused::WrongRound);
        }
        if live.header.params != self.config.params {
            return refused(Refused::ParamsMismatch);
        }
        let union = live.verify(&self.checks).map_err(|invalid| ("live", reason(&invalid)))?;
        if let Some(server) = self.servers.get_mut(&from) {
            server.said = Some(digest);
        }
        if !self.is_vouched(&live, digest) {
            return refused(Refused::WrongRoster);
        }
        self.believe(&live.header, out);
        let header = &live.header;
        let everyone = index(header.clients.count.saturating_sub(union.count_ones()));
        if self.headers.len() == HEADERS_KEPT {
            self.headers.pop_front();
        }
        self.headers.push_back(Known {
            round,
            digest,
            roster: header.servers.iter().map(|server| server.peer).collect(),
            previous: header.previous.record,
            disclaimers: BTreeMap::new(),
        });
        let unfolded = self.current.as_mut().filter(|current| matches!(current.stage, Stage::Folding(_)));
        let lacked = unfolded.and_then(|current| current.told.take());
        let before = header.previous.round;
        let have = self.records.get(&before).is_some_and(|kept| kept.confirmed);
        // Short rounds replace each other before a request is repeated, and an answer has all later records too.
        let earlier = self.missing.filter(|(round, retry)| {
            *round < before && self.records.contains_key(round) && retry.attempts < EARLIER_ATTEMPTS
        });
        let earlier = earlier.map(|(round, retry)| (round, Retry { due: self.now, ..retry }));
        self.missing = earlier.or((before.0 > 0 && !have).then_some((before, Retry::at(self.now))));
        self.current = Some(Current {
            shown: ShownHeader::new(&live),
            digest,
            refused: union,
            everyone,
            since: self.now,
            clients: None,
            participants: Participants::new(header.clients.count),
            told: None,
            lacked,
            tell: Retry::at(self.now.after(self.config.fold_deadline)),
            stage: Stage::Folding(Fold::new(header.params.vector_bytes())),
            live,
        });
        self.pin(out);
        if self.current.as_ref().is_some_and(|current| current.clients.is_none()) {
            self.wanted.get_or_insert(Retry::at(self.now));
        }
        Ok(())
    }

    /// Finds the registry that the live header pins, and shows the header to everyone once it is found.
    pub(super) fn pin(&mut self, out: &mut Outbox) {
        let Some(current) = &mut self.current else { return };
        if current.clients.is_some() {
            return;
        }
        let set = current.live.header.clients;
        let pinned = self.replicas.iter().find(|replica| replica.registry.set() == set);
        current.clients = pinned.map(|replica| replica.registry.clone());
        if current.clients.is_some() {
            let clients: Vec<PeerId> = self.clients.keys().copied().collect();
            for peer in clients {
                self.show_round(peer, out);
            }
        }
    }

    /// Shows the live header to a client, with its place. Not once the fold is over: it could not take part.
    pub(super) fn show_round(&self, peer: PeerId, out: &mut Outbox) {
        let Some(current) = &self.current else { return };
        if let (Stage::Folding(_), Some(clients)) = (&current.stage, &current.clients) {
            let bytes = current.shown.to(clients.proof(&peer).as_ref());
            out.push(Effect::Send { to: peer, bytes });
        }
    }

    /// Folds an envelope. Its signature is not checked: the link says who sent it.
    pub(super) fn envelope(&mut self, from: PeerId, envelope: &Envelope<&[u8]>) -> Handled {
        let refused = |reason| Err(("envelope", reason));
        let Some(current) = &mut self.current else { return refused(Refused::NoRound) };
        let header = &current.live.header;
        if envelope.log != header.log {
            return refused(Refused::WrongLog);
        }
        if envelope.round != header.round {
            return refused(Refused::WrongRound);
        }
        if envelope.header != current.digest {
            return refused(Refused::WrongHeader);
        }
        let Some(clients) = &current.clients else { return refused(Refused::WrongRegistry) };
        let Some(place) = clients.index_of(&from) else { return refused(Refused::NotInRegistry) };
        if clients.at(place).is_none_or(|(_, bundle)| bundle.epoch != envelope.epoch) {
            return refused(Refused::StaleEpoch);
        }
        if current.refused.get(place) {
            return refused(Refused::RefusedClient);
        }
        if envelope.body.len() != header.params.vector_bytes() {
            return refused(Refused::WrongLength);
        }
        if current.participants.bitmap().get(place) && self.checks.enforce(Check::FoldOnce) {
            return if current.participants.is_resend(place, &from, envelope, &self.checks) {
                Ok(())
            } else {
                refused(Refused::Equivocation)
            };
        }
        let Stage::Folding(fold) = &mut current.stage else { return refused(Refused::AggregateIn) };
        if fold.add(envelope.body).is_err() {
            return refused(Refused::WrongLength);
        }
        current.participants.insert(place, envelope.signature);
        Ok(())
    }

    /// A client says why it takes no part under a header.
    pub(super) fn declined(&mut self, from: PeerId, header: Digest, reason: Refused) {
        let Some(current) = self.current.as_mut().filter(|current| current.digest == header) else { return };
        if let Some(place) = current.clients.as_ref().and_then(|clients| clients.index_of(&from)) {
            current.participants.decline(place, reason);
        }
    }

    /// How many clients take part in the newest live round if they are too few, once it has waited for them long enough;
    /// until then, and until its aggregate is in the log, how many were too few last.
    #[must_use]
    pub fn turnout(&self) -> Option<Turnout> {
        let current = self.current.as_ref()?;
        match &current.stage {
            Stage::Folding(_) if current.told.is_some() => self.count_turnout(),
            Stage::Folding(_) | Stage::Signing | Stage::Forwarding { .. } => current.lacked.clone(),
            Stage::Over => None,
        }
    }

    /// How many clients have declined the newest live round, by their reason.
    #[must_use]
    pub fn declines(&self) -> Vec<(Refused, u32)> {
        self.current.as_ref().map_or_else(Vec::new, |current| current.participants.declines())
    }

    /// The newest live header.
    #[must_use]
    pub fn header(&self) -> Option<&Header> {
        self.current.as_ref().map(|current| &current.live.header)
    }

    /// How many clients take part in the newest live round, as long as it is not folded.
    fn count_turnout(&self) -> Option<Turnout> {
        let current = self.current.as_ref()?;
        let (Stage::Folding(_), Some(clients)) = (&current.stage, &current.clients) else { return None };
        let is_absent = |(place, peer): &(u32, &PeerId)| {
            !self.clients.contains_key(*peer)
                && !current.participants.bitmap().get(*place)
                && !current.refused.get(*place)
        };
        let absent = (0..).zip(clients.iter().map(|(peer, _)| peer)).filter(is_absent).count();
        Some(Turnout {
            round: current.live.header.round,
            header: current.digest,
            envelopes: current.participants.bitmap().count_ones(),
            absent: u32::try_from(absent).unwrap_or(u32::MAX),
            declined: self.declines(),
        })
    }

    /// Tells the servers that too few take part, once the fold is late: a round that waits for clients does not wait for
    /// this aggregator.
    pub(super) fn tell_turnout(&mut self, out: &mut Outbox) {
        let is_due = |current: &&mut Current| {
            matches!(current.stage, Stage::Folding(_)) && current.tell.due <= self.now
        };
        if self.current.as_mut().filter(is_due).is_none() {
            return;
        }
        let turnout = self.count_turnout();
        let Some(current) = &mut self.current else { return };
        current.tell.again(self.now, self.config.resend.saturating_mul(TURNOUT_PACE));
        let Some(turnout) = turnout else { return };
        if current.told.as_ref() != Some(&turnout) {
            let floor = current.live.header.min_participants;
            current.told = Some(turnout.clone());
            out.report(Report::TurnoutLow { floor, turnout: turnout.clone() });
        }
        out.send_all(self.believed_servers().map(|(server, _)| server), &Message::Turnout(turnout));
    }

    /// Whether enough envelopes are in for an aggregate. Asked after every envelope, so it counts no bits.
    pub(super) fn has_enough(&self, current: &Current) -> bool {
        let floor = current.live.header.min_participants;
        let floor = if self.checks.enforce(Check::ParticipantFloor) { floor } else { 0 };
        current.participants.count() >= index(floor.max(1))
    }

    /// Ends the fold once everyone is in, or the deadline has passed and enough are in.
    pub(super) fn finish_fold(&mut self, out: &mut Outbox) {
        let Some(current) = &self.current else { return };
        let count = current.participants.count();
        let late = current.since.after(self.config.fold_deadline) <= self.now;
        if !self.has_enough(current) || !(count == current.everyone || late) {
            return;
        }
        let Some(current) = &mut self.current else { return };
        let header = &current.live.header;
        if let Stage::Folding(fold) = &mut current.stage {
            let participants = current.participants.bitmap().clone();
            assert!(index(participants.count_ones()) == count, "for every participant the evidence is kept");
            assert!(participants.is_disjoint(&current.refused), "no refused client is folded");
            let body = core::mem::replace(fold, Fold::new(0)).into_body();
            current.stage = Stage::Signing;
            current.lacked = current.told.take();
            out.push(Effect::Work(Job::SignAggregate {
                log: header.log,
                round: header.round,
                header: current.digest,
                participants,
                body,
            }));
        }
    }

    pub(super) fn aggregate_applied(&mut self, from: PeerId, round: Round, header: Digest) {
        let Some(current) = &mut self.current else { return };
        if current.digest != header || current.live.header.round != round {
            return;
        }
        if let Stage::Forwarding { applied, .. } = &mut current.stage {
            applied.insert(from);
            let roster = &current.live.header.servers;
            let confirmed = roster.iter().filter(|server| applied.contains(&server.peer)).count();
            if is_majority(confirmed, roster.len()) {
                current.stage = Stage::Over;
            }
        }
    }

    pub(super) fn repeat_aggregate(&mut self, out: &mut Outbox) {
        let Some(current) = &mut self.current else { return };
        if let Stage::Forwarding { message, retry, applied, .. } = &mut current.stage
            && retry.due <= self.now
        {
            retry.back_off(self.now, self.config.resend);
            let believed = self.servers.keys().filter(|server| self.belief.believes(server));
            for peer in believed.filter(|peer| !applied.contains(*peer)) {
                out.push(Effect::Send { to: *peer, bytes: Arc::clone(message) });
            }
        }
    }
}
