//! Replaces a server's round key, and with it the participant floor in its bundle, without losing a round.
//!
//! The server prepares the next key, and completes its key agreements with the registered clients before it signs the
//! registration. It keeps signing with the current key until it applies that registration. A
//! registration abandons a round that lacks the server's partial, so it is sent right behind a partial, or at a time
//! when no opening can overtake it. It also ends a series, which `held_registrations` prevents.

use alloc::boxed::Box;

use super::agreements::Agreements;
use super::{ANSWER, Server};
use crate::checks::{Check, Checks};
use crate::committee::OpenRound;
use crate::machine::{Deadline, Effect, Job, Outbox};
use crate::types::id::Epoch;
use crate::types::time::Time;
use crate::wire::message::{AnnouncedState, Announcement, Bundle, Command};

#[derive(Debug, Default)]
pub(super) struct Rekeying {
    /// When the current key was made, and when its lifetime ends. `None` before the first key.
    current: Option<(Time, Time)>,
    next: Option<Box<NextKey>>,
    /// The highest epoch that this process has prepared a key for. Its registration may be in flight even after a wipe.
    prepared: Epoch,
    /// The participant floor that the keyring announces, if it is not the configured one.
    floor: Option<u32>,
    /// When the last round ended.
    pub(super) idle_since: Time,
}

/// The key of the epoch [`Rekeying::prepared`], and the parts of its registration that the keyring has returned.
#[derive(Debug, Default)]
struct NextKey {
    made: Time,
    bundle: Option<Bundle>,
    agreements: Agreements,
    /// Whether its agreements with the clients of the time of its creation are complete.
    is_agreed: bool,
    announcement: Option<Announcement>,
    /// The earliest time at which the registration is sent again without a partial.
    resend_at: Time,
}

impl<C: Checks> Server<C> {
    /// Wipes a key that is due, or prepares and registers its successor.
    pub(super) fn rekey(&mut self, out: &mut Outbox) {
        if self.bundle.is_none() {
            return;
        }
        let is_due = self.rekey_at() <= self.now;
        // Other servers could delay a registration indefinitely, so the maximum age waits for nothing.
        if self.key_ends_at() <= self.now || (is_due && !self.overlaps_keys() && self.is_between_rounds()) {
            self.forget_key(out);
        } else if is_due && self.overlaps_keys() && self.rekeying.next.is_none() {
            let current = self.bundle.as_ref().map(|bundle| bundle.epoch).unwrap_or_default();
            let Some(epoch) = self.begin_key(current, out) else { return self.forget_key(out) };
            let next = NextKey { made: self.now, resend_at: self.now, ..NextKey::default() };
            (self.rekeying.prepared, self.rekeying.next) = (epoch, Some(Box::new(next)));
            out.push(Effect::Work(Job::PrepareKey { epoch }));
        } else if self.registers_at() <= self.now
            && let Some(registration) = self.send_registration()
        {
            out.push(Effect::Propose(registration));
        }
    }

    pub(super) fn rekey_deadline(&self, deadline: Deadline) -> Deadline {
        if self.bundle.is_none() {
            return deadline;
        }
        let deadline =
            deadline.or(self.registers_at(), ANSWER).or(self.key_ends_at(), "the end of the round key");
        deadline.or_from(self.now, self.rekey_at(), "a fresh round key", || Some("the end of the open round"))
    }

    /// Requests a key that replaces all others at once, with an epoch above `last`.
    pub(super) fn replace_keys(&mut self, last: Epoch, out: &mut Outbox) {
        let Some(epoch) = self.begin_key(last, out) else { return };
        self.rekeying.next = None;
        out.push(Effect::Work(Job::MakeBundle { epoch, fresh_key: true }));
    }

    /// Wipes both round keys. This server then issues nothing under any header that lists one of them.
    pub(super) fn forget_key(&mut self, out: &mut Outbox) {
        (self.bundle, self.rekeying.next) = (None, None);
        self.promises.key_forgotten();
        out.push(Effect::Work(Job::ForgetKey));
    }

    /// Takes the bundle of a key that has replaced all others.
    pub(super) fn bundle_made(&mut self, bundle: Bundle) {
        let mut lifetime = self.config.rekey_after;
        if self.rekeying.current.is_none() && self.checks.enforce(Check::ServerKeysOverlap) {
            // Servers that have started together would otherwise change their keys together.
            let step = lifetime.checked_div(512).unwrap_or_default();
            lifetime = lifetime.saturating_sub(step.saturating_mul(bundle.round_key.0[0].into()));
        }
        self.rekeying.current = Some((self.now, self.now.after(lifetime)));
        (self.bundle, self.agreements) = (Some(bundle), Agreements::default());
    }

    /// Takes the next key's bundle, unless that key was wiped meanwhile, and starts its key agreements.
    pub(super) fn key_prepared(&mut self, bundle: Bundle, out: &mut Outbox) {
        let epoch = bundle.epoch;
        let Some(next) = self.rekeying.next.as_mut().filter(|_| epoch == self.rekeying.prepared) else {
            return;
        };
        next.bundle = Some(bundle);
        if !next.agreements.request(epoch, self.committee.clients(), out) {
            self.next_key_agreed(epoch, out);
        }
    }

    /// Keeps the agreements of both round keys up to date with the client registry.
    pub(super) fn agree(&mut self, out: &mut Outbox) {
        let Some(bundle) = self.bundle.as_ref().filter(|_| self.caught_up) else { return };
        self.agreements.request(bundle.epoch, self.committee.clients(), out);
        if let Some(next) = self.rekeying.next.as_mut().filter(|next| next.bundle.is_some()) {
            next.agreements.request(self.rekeying.prepared, self.committee.clients(), out);
        }
    }

    /// Has the next key's registration signed after its first agreements. Waiting for later ones too would let
    /// clients that keep registering delay it.
    pub(super) fn next_key_agreed(&mut self, epoch: Epoch, out: &mut Outbox) {
        let is_first = |next: &&mut NextKey| !next.is_agreed && epoch == self.rekeying.prepared;
        let Some(next) = self.rekeying.next.as_deref_mut().filter(is_first) else { return };
        next.is_agreed = true;
        if let (Some(log), Some(entry)) =
            (self.committee.log(), self.committee.servers().get(&self.config.me))
            && let Some(counter) = entry.counter.checked_next()
        {
            let standing = AnnouncedState::Registered;
            out.push(Effect::Work(Job::Announce { log, epoch, counter, standing }));
        }
    }

    /// Proposes the registration of the current key, or keeps that of the next one until it is due.
    pub(super) fn registration_signed(&mut self, announcement: Announcement, out: &mut Outbox) {
        if let Some(bundle) = self.bundle.clone().filter(|bundle| bundle.epoch == announcement.epoch) {
            out.push(Effect::Propose(Command::RegisterServer { bundle, announcement }));
        } else if let Some(next) =
            self.rekeying.next.as_mut().filter(|_| announcement.epoch == self.rekeying.prepared)
        {
            next.announcement = Some(announcement);
        }
    }

    /// Sends the next key's registration, if it is ready. Call it right after first proposing the open
    /// round's partial. A resent partial may arrive when the next round is open already.
    pub(super) fn follow_partial(&mut self, out: &mut Outbox) {
        let Some(registration) = self.send_registration() else { return };
        if let Some(open) = self.committee.open().filter(|_| self.leads()) {
            self.held.partial_proposed(self.config.me, open.digest);
        }
        self.propose_or_hold(self.config.me, registration, out);
    }

    /// Switches to the next key if the log has just registered it.
    pub(super) fn activate_key(&mut self, out: &mut Outbox) {
        let Some(entry) = self.committee.servers().get(&self.config.me) else { return };
        if let Some(next) = self.rekeying.next.take_if(|next| next.bundle.as_ref() == Some(&entry.bundle)) {
            out.push(Effect::Work(Job::ActivateKey { epoch: entry.bundle.epoch }));
            self.rekeying.current = Some((next.made, next.made.after(self.config.rekey_after)));
            (self.bundle, self.agreements) = (next.bundle, next.agreements);
        }
    }

    /// Tells the keyring a changed floor, and returns an unused epoch above `last`. There is none if another holder of
    /// the identity key has registered the highest one.
    fn begin_key(&mut self, last: Epoch, out: &mut Outbox) -> Option<Epoch> {
        if self.has_stale_floor() {
            let participants = self.participant_floor();
            self.rekeying.floor = Some(participants);
            out.push(Effect::Work(Job::SetFloor { participants }));
        }
        last.max(self.rekeying.prepared).checked_next()
    }

    /// Whether the floor has changed since the newest key was requested.
    fn has_stale_floor(&self) -> bool {
        self.participant_floor() != self.rekeying.floor.unwrap_or(self.config.floors.participants)
    }

    fn rekey_at(&self) -> Time {
        if self.has_stale_floor() {
            self.now
        } else {
            self.rekeying.current.map_or(Time::NEVER, |(_, due)| due)
        }
    }

    fn key_ends_at(&self) -> Time {
        self.rekeying.current.map_or(Time::NEVER, |(made, _)| made.after(self.config.key_age_max))
    }

    /// Whether the current key is in use and can have a successor. Any other key is just wiped when it is due.
    fn overlaps_keys(&self) -> bool {
        self.is_registered()
            && self.stopping.is_none()
            && !self.is_leaving()
            && self.committee.voters().contains(&self.config.me)
            && self.checks.enforce(Check::ServerKeysOverlap)
            && self.checks.enforce(Check::KeysRenewed)
    }

    fn is_between_rounds(&self) -> bool {
        self.committee.open().is_none() && !self.is_in_series() && !self.is_leaving()
    }

    /// The next key, if its registration can be sent.
    fn ready_key(&self) -> Option<&NextKey> {
        self.rekeying.next.as_deref().filter(|next| next.announcement.is_some() && self.overlaps_keys())
    }

    /// Returns the next key's registration if it is ready, and notes that it is being sent.
    fn send_registration(&mut self) -> Option<Command> {
        let next = self.ready_key()?;
        let (bundle, announcement) = (next.bundle.clone()?, next.announcement?);
        self.rekeying.next.as_mut()?.resend_at = self.now.after(self.config.resend);
        Some(Command::RegisterServer { bundle, announcement })
    }

    /// When the next key's registration is sent without a partial. A key can wait for the end of a round or series. A
    /// changed floor cannot, because the old one may be the reason why it does not end.
    fn registers_at(&self) -> Time {
        let Some(next) = self.ready_key().filter(|_| self.caught_up) else { return Time::NEVER };
        let (logged, floor) = (self.committee.participant_floor([&self.config.me]), self.participant_floor());
        let at = match self.committee.open() {
            Some(open) if logged != floor => self.stuck_at(open),
            None if self.is_in_series() && logged != floor => self.repeat_lapses_at(),
            Some(_) => Time::NEVER,
            None if self.is_in_series() => Time::NEVER,
            // This server would not sign the next header anyway.
            None if logged < floor => self.now,
            None => {
                // A slow log delays the opening, so only a changed floor does not wait a whole deadline for it.
                let period_ends = self.clock.next_tick_at();
                let opening = period_ends.unwrap_or_default().max(self.rekeying.idle_since).max(self.led_at);
                let is_early = self.now.max(next.resend_at).after(self.config.resend) <= opening;
                let wait = if logged == floor { self.config.round_deadline } else { self.config.resend };
                if is_early { self.now } else { opening.after(wait) }
            }
        };
        at.max(next.resend_at)
    }

    /// When the open round no longer delays a changed floor: at once if this server cannot sign it or the aggregator
    /// lacks envelopes, and otherwise at its deadline.
    fn stuck_at(&self, open: &OpenRound) -> Time {
        let is_unsignable = !self.promises.has_signed(open) && self.is_below_floor(open);
        let is_short = self.turnout.as_ref().is_some_and(|turnout| turnout.header == open.digest)
            && open.header.repeat.is_none()
            && open.aggregate.is_none()
            && self.pending.is_none();
        if is_unsignable || is_short { self.now } else { self.opened_at.after(self.config.round_deadline) }
    }
}
