//! A client's round keys. It announces the next key while it seals with the current one, so a change costs no round.
//!
//! The next key becomes current at the first trusted header that lists it, or when the current one reaches its maximum
//! age. Each key's age counts from its creation.

use core::time::Duration;

use super::Client;
use crate::checks::{Check, Checks};
use crate::machine::own_bundle::{OwnBundle, epoch_after, is_signed_like};
use crate::machine::{Deadline, Effect, Handled, Job, Outbox, Report};
use crate::types::id::{Epoch, PeerId};
use crate::types::refused::Refused;
use crate::types::time::Time;
use crate::wire::message::{Bundle, Header, Proof};

/// A client takes no higher epoch from a refusal, so that a stolen identity key cannot use up its epochs.
const EPOCH_MAX: Epoch = Epoch(1 << 63);

pub(super) struct Keys {
    /// The newest bundle of the current key.
    pub(super) current: OwnBundle,
    /// The epoch of the current key's first bundle.
    first_epoch: Epoch,
    /// When the next key is prepared, and when the current one is wiped at the latest.
    pub(super) renew_at: Time,
    pub(super) ends_at: Time,
    next: Next,
    /// The epoch under which the last header listed the current key.
    pub(super) listed: Option<Epoch>,
}

#[expect(clippy::large_enum_variant, reason = "a client has only one")]
enum Next {
    None,
    Preparing(Epoch),
    Ready { bundle: Bundle, made_at: Time },
}

impl Keys {
    pub(super) fn new() -> Self {
        Self {
            current: OwnBundle::default(),
            first_epoch: Epoch(0),
            renew_at: Time::NEVER,
            ends_at: Time::NEVER,
            next: Next::None,
            listed: None,
        }
    }

    /// The only bundle that is announced: an aggregator would refuse an earlier one as stale. `None` while the keyring
    /// makes one.
    pub(super) fn newest(&self) -> Option<&Bundle> {
        match &self.next {
            Next::None => self.current.settled(),
            Next::Preparing(_) => None,
            Next::Ready { bundle, .. } => Some(bundle),
        }
    }

    /// The newest bundle, unless the last header listed it.
    pub(super) fn unlisted(&self) -> Option<&Bundle> {
        self.newest().filter(|bundle| self.listed != Some(bundle.epoch))
    }

    /// Wipes both keys, and requests a fresh one. Does nothing while the current key's bundle is being made.
    pub(super) fn replace(&mut self, out: &mut Outbox) {
        let Some(current) = self.current.settled() else { return };
        let last = match &self.next {
            Next::None => current.epoch,
            Next::Preparing(epoch) => *epoch,
            Next::Ready { bundle, .. } => bundle.epoch,
        };
        (self.renew_at, self.ends_at, self.next, self.listed) = (Time::NEVER, Time::NEVER, Next::None, None);
        self.current.request(last.next(), true, out);
    }

    fn prepare(&mut self, epoch: Epoch, out: &mut Outbox) {
        (self.renew_at, self.next) = (Time::NEVER, Next::Preparing(epoch));
        out.push(Effect::Work(Job::PrepareKey { epoch }));
    }

    pub(super) fn check(&self) {
        self.current.check();
        assert!(
            self.current.settled().is_none() || self.ends_at < Time::NEVER,
            "the current round key has no expiry time"
        );
        assert!(
            self.listed.is_none() || self.current.get().is_some(),
            "the client is listed in the client set, but has no bundle"
        );
    }
}

impl<C: Checks> Client<C> {
    pub(super) fn bundle_made(&mut self, bundle: Bundle) {
        let (epoch, key) = (bundle.epoch, bundle.round_key);
        if !self.keys.current.made(bundle) {
            return;
        }
        // Announcing the same key under another epoch does not reset its age.
        if self.keys.ends_at == Time::NEVER {
            // Clients that start together would otherwise register all their later keys together.
            let is_spread = self.checks.enforce(Check::KeysOverlap);
            let share = if is_spread { u16::from_le_bytes([key.0[0], key.0[1]]) } else { 0 };
            let step = self.config.rekey_after.checked_div(1 << 17).unwrap_or_default();
            let lifetime = self.config.rekey_after.saturating_sub(step.saturating_mul(share.into()));
            self.start_key(epoch, self.now, lifetime);
        }
        self.announce_anew();
    }

    /// Takes the next key's bundle, unless that key was wiped or replaced since it was requested.
    pub(super) fn key_prepared(&mut self, bundle: Bundle) {
        if matches!(self.keys.next, Next::Preparing(epoch) if epoch == bundle.epoch) {
            self.keys.next = Next::Ready { bundle, made_at: self.now };
            self.announce_anew();
        }
    }

    fn announce_anew(&mut self) {
        self.standbys.introduced.clear();
        self.bundle_due = self.now;
    }

    fn start_key(&mut self, epoch: Epoch, made_at: Time, lifetime: Duration) {
        self.keys.first_epoch = epoch;
        self.keys.renew_at = made_at.after(lifetime);
        self.keys.ends_at = made_at.after(self.config.key_age_max);
    }

    /// The next key's bundle and its time of creation, unless it has reached the maximum age.
    fn usable_next(&self) -> Option<(&Bundle, Time)> {
        let Next::Ready { bundle, made_at } = &self.keys.next else { return None };
        (self.now < made_at.after(self.config.key_age_max)).then_some((bundle, *made_at))
    }

    /// Makes the next key current. Returns whether there was a usable one.
    fn activate_key(&mut self, out: &mut Outbox) -> bool {
        let Some((bundle, made_at)) = self.usable_next() else { return false };
        let (bundle, epoch) = (bundle.clone(), bundle.epoch);
        self.keys.current.replace(bundle);
        (self.keys.next, self.keys.listed) = (Next::None, None);
        self.start_key(epoch, made_at, self.config.rekey_after);
        out.push(Effect::Work(Job::ActivateKey { epoch }));
        true
    }

    /// This client's place in a header's client set, and its epoch there, if it can seal with the listed key. A series
    /// is finished with the key that began it.
    pub(super) fn own_place(&self, header: &Header, place: Option<&Proof>) -> Option<(u32, Epoch)> {
        let (proof, own) = place.zip(self.keys.current.settled())?;
        let listed = &proof.bundle;
        // Every bundle of the current key counts, so that false refusals cannot keep the client ahead of the registry.
        let is_earlier = || {
            (self.keys.first_epoch..own.epoch).contains(&listed.epoch)
                && listed.round_key == own.round_key
                && is_signed_like(own, listed, &self.checks)
                && self.checks.enforce(Check::RefusalsNamed)
        };
        let is_current = self.now < self.keys.ends_at && (listed == own || is_earlier());
        let is_next = header.repeat.is_none() && self.usable_next().is_some_and(|(next, _)| next == listed);
        ((is_current || is_next) && proof.verify(&header.clients)).then_some((proof.index, listed.epoch))
    }

    /// A trusted header lists this client under an epoch from [`Client::own_place`].
    pub(super) fn enroll(&mut self, header: &Header, epoch: Epoch, out: &mut Outbox) {
        if self.usable_next().is_some_and(|(next, _)| next.epoch == epoch) {
            self.activate_key(out);
        }
        if core::mem::take(&mut self.barred) {
            // A relay drops the bundle of a client that it bars, and shows it no header until it gets the bundle again.
            self.standbys.introduced.clear();
        }
        if self.keys.listed.replace(epoch) != Some(epoch) {
            out.report(Report::Enrolled { version: header.clients.version });
        }
    }

    /// Handles a rejection of the bundle. A stale one is superseded if `last` is a valid bundle of this node.
    pub(super) fn bundle_refused(
        &mut self,
        from: PeerId,
        reason: Refused,
        last: Option<Bundle>,
        out: &mut Outbox,
    ) -> Handled {
        if reason != Refused::Barred && reason != Refused::StaleEpoch {
            return Err(("bundle", reason));
        }
        if !self.relies_on(&from) && self.checks.enforce(Check::RefusalsNamed) {
            // An honest standby may send this too, so it is not reported.
            return Ok(());
        }
        if reason == Refused::Barred {
            // The aggregator repeats this at every attempt to register, so it is reported only once.
            return if core::mem::replace(&mut self.barred, true) { Ok(()) } else { Err(("bundle", reason)) };
        }
        match (epoch_after(self.keys.newest(), last, &self.checks)?, &self.keys.next) {
            (None, _) => {}
            (Some(epoch), _) if epoch > EPOCH_MAX => return Err(("bundle", Refused::Malformed)),
            (Some(epoch), Next::None) => self.keys.current.request(epoch, false, out),
            // The current key's epochs stay below the next key's.
            (Some(epoch), Next::Preparing(_) | Next::Ready { .. }) => self.keys.prepare(epoch, out),
        }
        Ok(())
    }

    /// Wipes the current key at its maximum age, even during a round, and prepares the next one when it is due.
    pub(super) fn renew_key(&mut self, out: &mut Outbox) {
        if self.keys.ends_at <= self.now && self.keys.current.settled().is_some() {
            self.current.iter_mut().for_each(|current| current.over = true);
            if !self.activate_key(out) {
                self.keys.replace(out);
            }
        }
        let Some(current) = self.keys.current.settled().filter(|_| self.renewal_due() <= self.now) else {
            return;
        };
        if self.checks.enforce(Check::KeysOverlap) {
            self.keys.prepare(current.epoch.next(), out);
        } else {
            self.keys.replace(out);
        }
    }

    /// Without [`Check::KeysOverlap`], a key is replaced between rounds.
    fn renewal_due(&self) -> Time {
        let is_busy = || self.series.is_open() || self.current.as_ref().is_some_and(|current| !current.over);
        if self.checks.enforce(Check::KeysOverlap) || !is_busy() { self.keys.renew_at } else { Time::NEVER }
    }

    pub(super) fn key_deadline(&self, deadline: Deadline) -> Deadline {
        let own_bundle = || self.keys.current.awaited();
        let deadline = deadline.or_from(self.now, self.renewal_due(), "a fresh round key", own_bundle);
        deadline.or_from(self.now, self.keys.ends_at, "the end of the round key", own_bundle)
    }

    pub(super) fn check_state_of_keys(&self) {
        let keys = &self.keys;
        assert!(
            keys.current.awaited().is_none(),
            "the current bundle is still awaited after its job finished"
        );
        match &keys.next {
            Next::None => assert!(
                keys.renew_at <= keys.ends_at,
                "the round key is renewed at {:?}, after it expires at {:?}",
                keys.renew_at,
                keys.ends_at
            ),
            Next::Preparing(_) => unreachable!("the next round key is still awaited after its job finished"),
            Next::Ready { bundle, .. } => {
                let is_later = keys.current.get().is_some_and(|current| current.epoch < bundle.epoch);
                assert!(
                    is_later && keys.renew_at == Time::NEVER,
                    "the next round key's epoch is not later, or a renewal is still scheduled"
                );
            }
        }
    }
}
