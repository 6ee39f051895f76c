//! The client's header policy: which headers it trusts, and what it seals under them.
//!
//! Each honest server's pad hides the envelope, so these checks keep a dishonest leader or aggregator from obtaining
//! one under a roster of its own choice, or two for the same round.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use core::time::Duration;

use super::{Client, Current, LOGS_MAX, Untrusted, Window};
use crate::aggregator::reason;
use crate::checks::{Check, Checks};
use crate::machine::{Effect, Handled, Job, Outbox, Report};
use crate::types::bitmap::{Bitmap, index};
use crate::types::id::{Digest, Epoch, LogId, PeerId};
use crate::types::refused::Refused;
use crate::wire::message::{Header, LiveHeader, Message, Proof};

impl<C: Checks> Client<C> {
    pub(super) fn floor_in(&self, log: LogId) -> usize {
        if let Some(floor) = self.config.min_servers {
            return index(floor);
        }
        let pins: BTreeSet<&PeerId> = self.config.pins.iter().collect();
        if pins.is_empty() { self.baseline.servers(log).count() } else { pins.len() }
    }

    /// Handles a live header: seals under it, resends the envelope already sealed, or declines.
    pub(super) fn live(
        &mut self,
        from: PeerId,
        live: LiveHeader,
        place: Option<Proof>,
        out: &mut Outbox,
    ) -> Handled {
        let digest = live.header.digest();
        if let Some(current) = &self.current
            && current.digest == digest
            && self.checks.enforce(Check::SealOnce)
        {
            // The recipient may have lost the envelope, so it gets the same bytes again. Any other sender gets nothing.
            let to = self.recipient(&current.header, from);
            if let (Some(envelope), false) = (&current.envelope, current.over || to != from) {
                out.push(Effect::Send { to, bytes: Arc::clone(envelope) });
            }
            return Ok(());
        }
        if self.yields_to_held(from, &live.header) {
            return Ok(());
        }
        self.held.take_if(|_| !self.checks.enforce(Check::HeldVerified));
        let Header { log, round, .. } = live.header;
        let roster = live.header.roster().collect();
        if let Err(reason) = self.join(from, live, digest, place, out) {
            if reason == Refused::WrongRound {
                return Err(("live", reason));
            }
            let untrusted = Some(Untrusted { header: digest, log, reason, roster });
            if self.untrusted != untrusted {
                self.untrusted = untrusted;
                out.report(Report::HeaderUntrusted { round, reason });
            }
            out.send(from, &Message::Declined { round, header: digest, reason });
        } else {
            self.untrusted = None;
        }
        Ok(())
    }

    /// Validates a header, adopts it, and requests an envelope under it.
    fn join(
        &mut self,
        from: PeerId,
        live: LiveHeader,
        digest: Digest,
        place: Option<Proof>,
        out: &mut Outbox,
    ) -> Result<(), Refused> {
        let LiveHeader { ref header, .. } = live;
        let same_log = self.log == Some(header.log);
        let refused = match self.validate_header(&live, digest) {
            Err(Refused::RosterTooSmall) => {
                self.hold(from, live, digest, place);
                return Err(Refused::RosterTooSmall);
            }
            validated => validated?,
        };
        let own = self.own_place(header, place.as_ref());
        if !same_log && own.is_none() {
            // Only a header that lists one of its keys is provably fresh, so no other may switch the client to another
            // log.
            self.introduce_elsewhere(header.aggregator, out);
            return Err(if self.log.is_some() { Refused::WrongLog } else { Refused::NotInRegistry });
        }
        if self.requirement.is_some() && self.attestations.replaces_boot_key(header) {
            return Err(Refused::UnfitServer);
        }
        if self.config.gates_servers && self.checks.enforce(Check::ServersJudged) {
            let admitted = self.attestations.admit(header, digest);
            if admitted != Some(true) {
                self.hold(from, live, digest, place);
                // A missing result is no reason to decline: a restarted server is verified within moments.
                return if admitted.is_none() { Ok(()) } else { Err(Refused::UnfitServer) };
            }
        }
        if !self.is_header_countersigned(&live, digest) {
            self.hold(from, live, digest, place);
            return Ok(());
        }
        self.adopt_header(header, digest, out);
        if header.repeat.is_some() && !self.may_repeat(header) {
            // This is normal for a client that missed the first round, so the operator is not warned.
            out.send(
                from,
                &Message::Declined { round: header.round, header: digest, reason: Refused::WrongHeader },
            );
            return Ok(());
        }
        let Some((place, epoch)) = own else {
            // Any peer can show a genuine header without the client's place.
            if self.relies_on(&from) {
                self.keys.listed = None;
            }
            return Err(Refused::NotInRegistry);
        };
        self.enroll(header, epoch, out);
        if refused.get(place) {
            return Err(Refused::RefusedClient);
        }
        let recipient = self.recipient(header, from);
        self.validate_seal(header, &recipient)?;
        let window = self.window_of(header)?;
        self.seal(live.header, digest, place, recipient, window, out);
        Ok(())
    }

    /// The moments that a header covers. A repeat covers none, and neither does a round that was sealed before.
    fn window_of(&mut self, header: &Header) -> Result<Option<Window>, Refused> {
        if header.repeat.is_some() || self.sealed.get(&header.log) >= Some(&header.round) {
            return Ok(None);
        }
        let window = self.queue.admit(header.ticks(), self.now)?;
        let is_kept = self.checks.enforce(Check::MomentKept);
        Ok(window.map(|window| if is_kept { window } else { Duration::ZERO..=*window.end() }))
    }

    /// Checks a header's round, signatures, parameters and roster. Returns the clients that its servers refuse.
    fn validate_header(&self, live: &LiveHeader, digest: Digest) -> Result<Bitmap, Refused> {
        let header = &live.header;
        let newest = self.headers.last_key_value().filter(|_| self.log == Some(header.log));
        // A replayed header must not take the client back to a log that it has left, nor count as a reason for a stall.
        let is_past = self.log != Some(header.log) && self.sealed.get(&header.log) >= Some(&header.round);
        if is_past || newest.is_some_and(|(newest, _)| *newest > header.round) {
            return Err(Refused::WrongRound);
        }
        if newest.is_some_and(|(newest, known)| *newest == header.round && known.digest != digest) {
            return Err(Refused::Equivocation);
        }
        let refused = match live.verify(&self.checks) {
            Err(_) if !self.checks.enforce(Check::RosterSigned) => Bitmap::new(header.clients.count),
            verified => verified.map_err(|invalid| reason(&invalid))?,
        };
        if header.params != self.config.params {
            return Err(Refused::ParamsMismatch);
        }
        if self.checks.enforce(Check::ClientFloor) {
            self.judge_servers(header.log, &header.roster().collect())?;
        }
        Ok(refused)
    }

    /// Switches to the log, aggregator and round of a valid header.
    fn adopt_header(&mut self, header: &Header, digest: Digest, out: &mut Outbox) {
        if self.log != Some(header.log) {
            self.start_log(header.log, out);
        }
        self.held = None;
        self.standbys.header_at = self.now;
        let is_successor =
            self.named.replace(header.aggregator).is_some_and(|last| last != header.aggregator);
        // It may know this client from the registry alone, which another log would not have.
        if is_successor
            && self.aggregators.contains(&header.aggregator)
            && let Some(bundle) = self.keys.newest().cloned()
        {
            out.send(header.aggregator, &Message::Bundle(bundle));
        }
        self.learn_header(header, digest, out);
    }

    /// Checks that the round is above all sealed ones, and that its envelope can be tracked and sent.
    pub(super) fn validate_seal(&self, header: &Header, recipient: &PeerId) -> Result<(), Refused> {
        let sealed = self.sealed.get(&header.log).copied().unwrap_or_default();
        if header.round <= sealed && self.checks.enforce(Check::SealOnce) {
            return Err(Refused::AlreadyPromised);
        }
        if !self.sealed.contains_key(&header.log) && self.sealed.len() >= LOGS_MAX {
            return Err(Refused::TooMany);
        }
        if !self.aggregators.contains(recipient) {
            // The envelope has no recipient. Once the aggregator is linked, it shows the header again if there is time.
            return Err(Refused::NotAggregator);
        }
        Ok(())
    }

    /// Records the round as sealed, and requests an envelope with its window's message or with cover traffic.
    fn seal(
        &mut self,
        header: Header,
        digest: Digest,
        place: u32,
        recipient: PeerId,
        window: Option<Window>,
        out: &mut Outbox,
    ) {
        let round = header.round;
        let sealed = self.sealed.entry(header.log).or_default();
        *sealed = round.max(*sealed);
        self.baseline.accept(&header);
        if self.config.gates_servers {
            self.attestations.sealed_under(&header, digest);
        }
        // Every rostered server has signed the header's floor, and an honest one unblinds no round below it.
        self.round_floor = Some(header.min_participants);
        let epoch =
            self.keys.listed.expect("the client seals an envelope without a bundle in the client set");
        self.count_round(&header, recipient);
        let header = Arc::new(header);
        if let Some(requirement) = &mut self.requirement {
            requirement.sealed_under(&header, digest);
        }
        let job = match header.repeat {
            None => self.first_job(Arc::clone(&header), epoch, window),
            Some(_) => self.repeat_job(Arc::clone(&header), epoch),
        };
        out.push(Effect::Work(job));
        self.current = Some(Current { header, digest, place, recipient, envelope: None, over: false });
    }

    /// Builds the sealing job for a round that is not a repeat.
    fn first_job(&mut self, header: Arc<Header>, epoch: Epoch, window: Option<Window>) -> Job {
        let too_small = header.min_participants < self.participant_floor
            && self.checks.enforce(Check::ClientParticipantFloor);
        let is_held_back = !self.checks.enforce(Check::NoSelection)
            && self.queue.peek().is_some_and(|next| next.text_len() > usize::from(header.nonce[0]));
        let may_write = !too_small && !is_held_back;
        let message = window.and_then(|window| self.queue.start_sealing(&window, may_write, self.now));
        // Cover traffic takes the same path as a message, so the time from header to envelope does not distinguish
        // them.
        let cover = message.is_none();
        let payload = message.unwrap_or(&self.blank).clone();
        match header.params.code() {
            None => Job::Seal { header, epoch, payload, cover },
            Some(_) => Job::SealCoded { header, epoch, payload, lot: None, cover },
        }
    }

    pub(super) fn judge_servers(&self, log: LogId, roster: &BTreeSet<PeerId>) -> Result<(), Refused> {
        if self.suspended || !self.config.pins.iter().all(|pin| roster.contains(pin)) {
            return Err(Refused::PinMissing);
        }
        if roster.len() < self.floor_in(log) {
            return Err(Refused::RosterTooSmall);
        }
        Ok(())
    }
}
