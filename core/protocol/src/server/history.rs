//! Applies committed log entries to the replicated state, and reacts to the resulting transitions.
//!
//! A server also replays old entries, such as after a restart. `presence` separates those from current events
//! (`is_news`).

use alloc::vec::Vec;

use super::{Abandoned, HeldRegistrations, LATE, Server, Want, kind};
use crate::checks::{Check, Checks};
use crate::committee::{Abandonment, Transition};
use crate::machine::{Outbox, Report};
use crate::signatures::countersign::Request;
use crate::types::id::{Digest, PeerId, Round};
use crate::types::refused::Refused;
use crate::types::time::Time;
use crate::wire;
use crate::wire::message::{Command, Message};

impl<C: Checks> Server<C> {
    /// Whether committed openings keep contradicting this server's state, and the round that the first of them named.
    #[must_use]
    pub fn diverged_at(&self) -> Option<Round> {
        self.divergence.since()
    }

    pub(super) fn committed(&mut self, index: u64, bytes: &[u8], out: &mut Outbox) {
        self.committee.chain(index, bytes);
        self.parts.enter(index, bytes);
        let Ok(command) = wire::decode_command(bytes) else {
            // The same bytes are in every server's log, so every server skips the entry.
            let report = Report::Refused { kind: "command", reason: Refused::Malformed, from: None };
            return out.tell(report, self.presence.is_present());
        };
        let is_own = self.is_own(&command);
        let mut transitions = Vec::new();
        let judged = if let Command::OpenRound(header) = &command {
            self.divergence.compare(&self.committee, header, &self.config.me);
            Some(self.judge_header(header))
        } else {
            None
        };
        if let Err(reason) = self.committee.apply(index, &command, &mut transitions) {
            let report = Report::Refused { kind: kind(&command), reason, from: None };
            out.tell(report, self.presence.is_present() || is_own);
            self.after_refusal(&command);
            return;
        }
        for mut transition in transitions {
            let is_news = self.presence.is_news(&transition, is_own);
            self.react(&mut transition, judged, &command, is_news, out);
            out.tell(Report::Applied(transition), is_news);
        }
    }

    /// Whether this process proposed the command, as far as the command identifies its proposer.
    #[expect(clippy::wildcard_enum_match_arm, reason = "no other command identifies a process")]
    pub(super) fn is_own(&self, command: &Command) -> bool {
        match command {
            Command::StartLog { log } => self.new_log == Some(*log),
            Command::OpenRound(header) => self.own_opening.is_some_and(|own| own == header.digest()),
            Command::RegisterServer { bundle, .. } => self.bundle.as_ref() == Some(bundle),
            _ => false,
        }
    }

    /// Retries a rejected opening at once, because the rejection shows that it was built from a stale state.
    fn after_refusal(&mut self, command: &Command) {
        if matches!(command, Command::OpenRound(_)) {
            self.tried.retain(|want, _| !matches!(want, Want::Open(_)));
        }
    }

    /// Updates this server's local state after a transition. `judged` is the validation result of an opening's header.
    fn react(
        &mut self,
        transition: &mut Transition,
        judged: Option<Result<(), Refused>>,
        command: &Command,
        is_news: bool,
        out: &mut Outbox,
    ) {
        let me = self.config.me;
        match transition {
            Transition::RoundOpened { header, digest, .. } => {
                self.opened_at = self.now;
                if header.repeat.is_none() {
                    self.clock.opened(header.ticks(), self.now);
                }
                self.newcomer = false;
                self.pending = None;
                if self.approved == Some(header.aggregator) || self.lists_aggregator(header.aggregator) {
                    self.outgoing = None;
                }
                self.late.opened(header);
                let verdict = judged.unwrap_or(Err(Refused::NotInRoster));
                if let Err(reason) = verdict
                    && reason != Refused::NotInRoster
                {
                    let (round, header) = (header.round, *digest);
                    out.tell(Report::HeaderDeclined { round, header, reason }, is_news);
                }
                let key_epoch = self.bundle.as_ref().map(|bundle| bundle.epoch).unwrap_or_default();
                self.promises.opened(*digest, verdict, key_epoch);
            }
            Transition::HeaderLive { .. } => {
                self.advanced_at = self.now;
                self.abandoned.take_if(|last| last.reason == Abandonment::Unsigned);
                self.send_live(out);
                self.send_live_to(self.standbys(), out);
            }
            Transition::AggregateApplied { round, header, .. } => {
                self.advanced_at = self.now;
                self.abandoned.take_if(|last| last.reason != Abandonment::MissingPartial);
                self.pending = None;
                self.failover.aggregate_applied();
                self.review_aggregate();
                if let Some(aggregator) = self.linked_aggregator() {
                    let (round, header) = (*round, *header);
                    out.send(aggregator, &Message::AggregateApplied { round, header });
                }
            }
            Transition::RoundFinalized { record, rostered, .. } => {
                *rostered = is_news && record.servers.contains(&me);
                if is_news {
                    self.presence.count_round(record, self.now);
                }
                if *rostered {
                    self.note_attendance(record);
                }
                self.parts.finalized(record.round);
                // Auditors recompute a record from its log entries. Builds with self-checks do so here, to find
                // mismatches first.
                assert!(
                    !cfg!(self_checks)
                        || self.parts.make(record)
                        || !self.checks.enforce(Check::ChainRecords),
                    "the stored log entries of round {} do not reproduce its record",
                    record.round
                );
                self.promises.finalized();
                self.divergence.finalized(record);
                self.countersign_record(record, out);
                self.release_registrations(out);
                self.forget_clients();
                if self.checks.enforce(Check::LateForgiven) {
                    self.late.finalized();
                }
                self.abandoned = None;
                self.turnout = None;
                (self.finalized_at, self.rekeying.idle_since) = (self.now, self.now);
            }
            Transition::RoundAbandoned { round, header, missing, reason, .. } => {
                (self.held, self.rekeying.idle_since) = (HeldRegistrations::default(), self.now);
                self.round_abandoned(*round, *header, missing, reason, is_news, out);
            }
            Transition::ServerRegistered { server, .. } => {
                // A round that this registration has abandoned is already being disclaimed, with the old key.
                self.activate_key(out);
                if *server == me && self.is_registered() {
                    self.presence.registered(self.committee.opened());
                }
                self.late.registered(server);
                self.detector.clear_suspicion(server);
                self.newcomer |= self.committee.open().is_some_and(|open| !open.lists(server));
            }
            Transition::ServerRetired { server, .. } => {
                self.late.retired(server);
                self.detector.clear_suspicion(server);
            }
            Transition::ServerLeaving { .. } => self.send_farewells(out),
            Transition::AggregatorRegistered { aggregator } => {
                // The status must not attribute an earlier aggregator's round to this one.
                self.abandoned.take_if(|last| last.reason == Abandonment::NoAggregate);
                // Drop the offer if it is fulfilled. Without an appointed aggregator, any other offer has come too
                // late.
                let appointed = self.appointed();
                let registered = self.committee.aggregator();
                self.offer.take_if(|offer| appointed.is_none() || registered == Some(&**offer));
                if self.links.contains_key(aggregator) {
                    self.send_registry(*aggregator, out);
                }
                self.demote_others(*aggregator, out);
            }
            Transition::ClientsChanged { version, .. } => {
                self.forget_clients();
                if let Some(aggregator) = self.linked_aggregator() {
                    if let Command::ChangeClients(batch) = command {
                        let (version, batch) = (*version, batch.clone());
                        out.send(aggregator, &Message::RegistryChanged { version, batch });
                    } else {
                        self.send_registry(aggregator, out);
                    }
                }
            }
            Transition::RecordConfirmed { round, .. } => self.pending_clients.confirmed(*round),
            Transition::LogStarted { .. }
            | Transition::PartialApplied { .. }
            | Transition::ServerDeparted { .. }
            | Transition::ServerTestified { .. }
            | Transition::ClientRefused { .. }
            | Transition::RefusalWithdrawn { .. } => {}
        }
    }

    /// Attributes an abandoned round to clients or servers, refining `reason`, and ends the promise for it.
    fn round_abandoned(
        &mut self,
        round: Round,
        header: Digest,
        missing: &[PeerId],
        reason: &mut Abandonment,
        is_news: bool,
        out: &mut Outbox,
    ) {
        let lacked = self.turnout.as_ref().is_some_and(|turnout| turnout.header == header)
            && self.pending.is_none()
            && *reason == Abandonment::NoAggregate;
        if lacked {
            *reason = Abandonment::TooFewEnvelopes;
        }
        self.count_idle_round(*reason, is_news);
        // A round that is abandoned quickly does not replace the previous round's diagnosis.
        let is_late = |since: Time| {
            let waited = self.now.since(since);
            waited >= LATE || waited.saturating_mul(2) >= self.config.round_deadline
        };
        let is_long = is_late(self.waits_since());
        let is_folding = *reason == Abandonment::NoAggregate
            && self.pending.is_none()
            && !is_late(self.waits_since().after(self.longer_fold()));
        // No entry is committed during an election, so the status blames no server for that time.
        if !is_news || (is_long && is_late(self.led_at) && !is_folding) {
            let (at, mut missing) = (self.now, missing.to_vec());
            if *reason == Abandonment::NoAggregate
                && let Some(pending) = &self.pending
            {
                missing.extend(pending.leader.or(self.leader));
            }
            self.abandoned = is_news.then_some(Abandoned { round, at, reason: *reason, missing });
            self.turnout.take_if(|_| !lacked);
        }
        self.forget_clients();
        if let Some(header) = self.promises.abandoned(out) {
            self.countersign(Request::Disclaimer(header), out);
        }
        // A quickly abandoned round penalizes no server. A slow round does, however short its last step was.
        let was_dragged = self.now.since(self.opened_at).saturating_mul(2) >= self.config.round_deadline;
        if (is_long || was_dragged) && !missing.is_empty() {
            self.late.timed_out(missing, &self.config.me);
        } else if was_dragged && self.checks.enforce(Check::LateForgiven) {
            // This round counts toward the backoff too. If clients pin a late server, no round is finalized without it.
            self.late.count_round();
        }
    }
}
