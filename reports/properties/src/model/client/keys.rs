//! Models a client's round keys: when it makes, announces and wipes them, and under which bundles it may seal.

use zipnet_core::machine::{Done, Input, Job};
use zipnet_core::types::id::{Epoch, Role};
use zipnet_core::types::refused::Refused;
use zipnet_core::types::time::Time;
use zipnet_core::wire::message::{Bundle, Header, Message, Proof};

use super::Client;
use crate::model::signatures::{is_in_set, is_signed};
use crate::model::turn::{Turn, Verdict, need};

/// A refusal may not raise the epoch beyond this.
const EPOCH_MAX: u64 = 1 << 63;

#[derive(Debug, Default)]
pub(super) struct Keys {
    /// The newest bundle of the current key, the epoch of its first one, and when the key was drawn.
    current: Option<Bundle>,
    first_epoch: u64,
    pub(super) drawn: Time,
    /// Whether the current key was not prepared ahead, so that it may live only half of the lifetime.
    is_first: bool,
    /// The bundle of the next key, and when that key was drawn.
    next: Option<(Bundle, Time)>,
    /// Whether the keyring is making a bundle of the current key, and one of the next.
    awaits_current: bool,
    awaits_next: bool,
    /// The highest epoch that the client has asked for.
    last_epoch: u64,
    /// The epoch under which the last header listed the current key.
    pub(super) listed: Option<Epoch>,
    /// The jobs that are due in this step.
    due: Vec<Job>,
}

impl Keys {
    /// The bundle that the client announces. `None` while one is being made.
    pub(super) fn newest(&self) -> Option<&Bundle> {
        let newest = self.next.as_ref().map(|(next, _)| next).or(self.current.as_ref());
        newest.filter(|_| !self.awaits_current && !self.awaits_next)
    }

    pub(super) fn is_superseded_by(&self, last: &Bundle) -> bool {
        self.newest().is_some_and(|own| last.epoch >= own.epoch && last != own)
    }

    pub(super) fn made(&mut self, bundle: &Bundle, is_next: bool, now: Time) {
        if is_next {
            self.next = core::mem::take(&mut self.awaits_next).then(|| (bundle.clone(), now));
            return;
        }
        if self.current.replace(bundle.clone()).is_none() {
            (self.first_epoch, self.drawn, self.is_first) = (bundle.epoch.0, now, true);
        }
        self.awaits_current = false;
    }

    /// Notes under which epoch a trusted header lists the client. The next key's epoch ends the current key.
    pub(super) fn list(&mut self, epoch: Option<Epoch>) {
        if self.next.as_ref().is_some_and(|(next, _)| Some(next.epoch) == epoch) {
            self.activate();
        }
        self.listed = epoch;
    }

    fn activate(&mut self) {
        let Some((next, drawn)) = self.next.take() else { return };
        self.due.push(Job::ActivateKey { epoch: next.epoch });
        (self.first_epoch, self.drawn, self.is_first, self.listed) = (next.epoch.0, drawn, false, None);
        self.current = Some(next);
    }

    fn prepare(&mut self, epoch: u64) {
        self.due.push(Job::PrepareKey { epoch: Epoch(epoch) });
        (self.next, self.awaits_next, self.last_epoch) = (None, true, epoch);
    }

    fn make(&mut self, epoch: u64, fresh_key: bool) {
        self.due.push(Job::MakeBundle { epoch: Epoch(epoch), fresh_key });
        (self.awaits_current, self.last_epoch) = (true, epoch);
        if fresh_key {
            (self.current, self.next, self.awaits_next, self.listed) = (None, None, false, None);
        }
    }
}

impl Client {
    /// Whether a header lists a bundle of a key that is below its maximum age. The next key counts for no repeat.
    pub(super) fn is_own_place(&self, proof: &Proof, header: &Header, now: Time) -> bool {
        let (keys, listed) = (&self.keys, &proof.bundle);
        let is_young = |drawn: Time| now < drawn.after(self.config.key_age_max);
        let is_current = keys.current.as_ref().is_some_and(|own| {
            let is_earlier = (keys.first_epoch..own.epoch.0).contains(&listed.epoch.0);
            is_young(keys.drawn)
                && (listed == own
                    || is_earlier && listed.round_key == own.round_key && self.has_signed(listed))
        });
        let is_next = keys.next.as_ref().is_some_and(|(next, drawn)| next == listed && is_young(*drawn));
        (is_current || is_next && header.repeat.is_none()) && is_in_set(proof, &header.clients)
    }

    fn has_signed(&self, bundle: &Bundle) -> bool {
        (bundle.peer, bundle.role) == (self.config.me, Role::Client) && is_signed(bundle)
    }

    /// The epoch to which a refusal in this step raises the newest bundle.
    fn raised_epoch(&self, turn: &Turn<'_>) -> Option<u64> {
        let (from, Message::BundleRefused { reason: Refused::StaleEpoch, last: Some(last) }) =
            turn.received.as_ref()?
        else {
            return None;
        };
        let counts = self.told.aggregators.contains(from) && self.relies_on(from) && self.has_signed(last);
        (counts && self.keys.is_superseded_by(last) && last.epoch.0 < EPOCH_MAX).then(|| last.epoch.0 + 1)
    }

    pub(super) fn judge_keys(&mut self, turn: &Turn<'_>) -> Verdict {
        let raised = self.raised_epoch(turn);
        let (keys, config) = (&mut self.keys, &self.config);
        need(
            !turn.says(|sent| matches!(sent, Message::Bundle(bundle) if Some(bundle) != keys.newest())),
            "announces a bundle other than its newest",
        )?;
        match raised {
            Some(epoch) if keys.next.is_some() => keys.prepare(epoch),
            Some(epoch) => keys.make(epoch, false),
            None if keys.awaits_current => {}
            None if keys.current.is_none() => keys.make(config.epoch.0, true),
            None if matches!(turn.common, Some(Input::Done(Done::Withheld { .. }))) => {
                keys.make(keys.last_epoch + 1, true);
            }
            None => {}
        }
        let is_old = |drawn: Time| drawn.after(config.key_age_max) <= turn.now;
        if !keys.awaits_current && is_old(keys.drawn) {
            self.own.is_needed = false;
            match keys.next {
                Some((_, drawn)) if !is_old(drawn) => keys.activate(),
                _ => keys.make(keys.last_epoch + 1, true),
            }
        }
        if !keys.awaits_current && !keys.awaits_next && keys.next.is_none() {
            let prepares = turn.jobs().any(|job| matches!(job, Job::PrepareKey { .. }));
            let lifetime = config.rekey_after / if prepares && keys.is_first { 2 } else { 1 };
            turn.at(keys.drawn.after(lifetime), prepares, "prepare its next round key")?;
            if prepares {
                keys.prepare(keys.last_epoch + 1);
            }
        }
        let is_about_keys = |job: &&Job| {
            matches!(job, Job::MakeBundle { .. } | Job::PrepareKey { .. } | Job::ActivateKey { .. })
        };
        let (due, done) = (core::mem::take(&mut keys.due), Vec::from_iter(turn.jobs().filter(is_about_keys)));
        if !due.iter().eq(done.iter().copied()) {
            return Err(format!("changes its round keys by {done:?} instead of {due:?}").into());
        }
        let ends_at = if keys.awaits_current { Time::NEVER } else { keys.drawn.after(config.key_age_max) };
        turn.by(ends_at, "wipe its round key")
    }
}
