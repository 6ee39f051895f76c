//! Accepts live headers, and connects the newest [`LiveRound`] with the linked clients and servers.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::{Aggregator, HEADERS_KEPT, Known, LiveRound, reason};
use crate::checks::Checks;
use crate::machine::retry::Retry;
use crate::machine::{Handled, Outbox};
use crate::signatures::countersign::{Kind, Topic};
use crate::types::id::{Digest, PeerId};
use crate::types::refused::Refused;
use crate::wire::message::{Envelope, Header, LiveHeader, Message, Turnout};

impl<C: Checks> Aggregator<C> {
    /// Validates a live header from a server and, if it names this aggregator, starts its fold.
    pub(super) fn live(&mut self, from: PeerId, live: LiveHeader, out: &mut Outbox) -> Handled {
        let refused = |reason| Err(("live", reason));
        let (log, round) = (live.header.log, live.header.round);
        let digest = live.header.digest();
        if self.current.as_ref().is_some_and(|current| current.digest() == digest) {
            if let Some(server) = self.servers.get_mut(&from) {
                server.log = Some(log);
            }
            return Ok(());
        }
        if !self.speaks_of(from, log) {
            return refused(Refused::WrongLog);
        }
        let is_own = live.header.aggregator == self.config.me;
        if !is_own && !self.standby.servers.contains(&from) {
            // Another aggregator folds this round, and only a standby follows such headers.
            return refused(Refused::NotAggregator);
        }
        match self.headers.back() {
            Some(newest) if newest.digest == digest => return Ok(()),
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
            self.belief.reject(round);
            return refused(Refused::WrongRoster);
        }
        if !is_own {
            self.step_down(live.header.aggregator);
        }
        self.believe(&live.header, out);
        let header = &live.header;
        if self.headers.len() == HEADERS_KEPT {
            self.headers.pop_front();
        }
        self.headers.push_back(Known {
            round,
            digest,
            roster: header.roster().collect(),
            previous: header.previous.record,
            disclaimers: BTreeMap::new(),
        });
        if header.repeat.is_none() {
            self.period = header.ticks().period();
        }
        self.records.expect(header.previous.round, self.now);
        self.forward_countersignatures(Topic { log, round, kind: Kind::Header }, out);
        if !is_own {
            return Ok(());
        }
        self.relays.iter_mut().for_each(|relays| relays.open(&live));
        let previous = self.current.take();
        if let Some(previous) = &previous {
            previous.report_missed_repeat(out);
        }
        let mut current =
            LiveRound::new(live, digest, union, previous.as_ref(), self.now, self.config.fold_deadline);
        let is_repeat = current.header().repeat.is_some();
        if is_repeat {
            current.continue_series(previous, &self.checks);
        }
        self.current = Some(current);
        if is_repeat {
            self.show_to_all(out);
        }
        self.pin(out);
        if self.current.as_ref().is_some_and(|current| !current.is_pinned()) {
            self.wanted.get_or_insert(Retry::at(self.now));
        }
        Ok(())
    }

    /// Finds the registry that the live header pins, and then shows the header to the clients.
    pub(super) fn pin(&mut self, out: &mut Outbox) {
        if let Some(current) = self.current.as_mut().filter(|current| !current.is_pinned())
            && let Some(registry) = self.replicas.pinned(current.header().clients)
        {
            current.pin(registry.clone());
            self.show_to_all(out);
        }
    }

    /// The newest live round, if it has this header.
    pub(super) fn round_under(&mut self, header: Digest) -> Option<&mut LiveRound> {
        self.current.as_mut().filter(|current| current.digest() == header)
    }

    pub(super) fn envelope(&mut self, from: PeerId, envelope: &Envelope<&[u8]>) -> Handled {
        if !self.takes_path(&from, self.config.me) {
            return Err(("envelope", Refused::NotAggregator));
        }
        let current = self.current.as_mut().ok_or(Refused::NoRound);
        current
            .and_then(|current| current.add(from, envelope, &self.checks))
            .map_err(|reason| ("envelope", reason))
    }

    /// The newest live round's turnout, if it is below the floor after the fold deadline. Otherwise the last turnout
    /// that was too low, until the aggregate is in the log.
    #[must_use]
    pub fn turnout(&self) -> Option<Turnout> {
        self.current.as_ref()?.turnout(|client| self.clients.contains_key(client))
    }

    /// How many clients have declined the newest live round, by their reason.
    #[must_use]
    pub fn declines(&self) -> Vec<(Refused, u32)> {
        self.current.as_ref().map_or_else(Vec::new, |current| current.participants().declines())
    }

    /// The absent clients in ascending order: those on the allow-list that are not registered, and the registered ones
    /// without an envelope in the last fold that was completed or late. It visits every client, so it is meant for status
    /// pages.
    #[must_use]
    pub fn absent_clients(&self) -> Vec<PeerId> {
        let Some(registry) = self.registry() else { return Vec::new() };
        let mut absent = self.current.as_ref().map_or_else(Vec::new, LiveRound::absent_clients);
        absent.retain(|client| registry.get(client).is_some() && self.allow_list.allows(client));
        absent.extend(self.allow_list.listed().filter(|client| registry.get(client).is_none()));
        absent.sort_unstable();
        absent
    }

    /// The newest live header.
    #[must_use]
    pub fn header(&self) -> Option<&Header> {
        self.current.as_ref().map(LiveRound::header)
    }

    /// Ends the fold if it is complete, and sends the servers its turnout or aggregate if that is due.
    pub(super) fn advance_round(&mut self, out: &mut Outbox) {
        let (now, resend) = (self.now, self.config.resend);
        let Some(current) = &mut self.current else { return };
        current.finish(now, &self.checks, out);
        current.forward(now, resend, self.servers.keys().filter(|server| self.belief.believes(server)), out);
        if let Some(turnout) =
            current.due_turnout(now, resend, |client| self.clients.contains_key(client), out)
        {
            out.send_all(self.believed_servers().map(|(server, _)| server), &Message::Turnout(turnout));
        }
    }
}
