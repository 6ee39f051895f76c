//! Tracks the bundle that a client or aggregator announces, and requests its replacements from the keyring.

use crate::checks::Checks;
use crate::machine::{Effect, Handled, Job, Outbox};
use crate::signatures::signed::Attributed;
use crate::types::id::Epoch;
use crate::types::refused::Refused;
use crate::wire::message::Bundle;

/// This process's bundle, once made, and the epoch of the one that the keyring is making.
#[derive(Debug, Default)]
pub(crate) struct OwnBundle {
    current: Option<Bundle>,
    making: Option<Epoch>,
}

impl OwnBundle {
    pub(crate) fn get(&self) -> Option<&Bundle> {
        self.current.as_ref()
    }

    /// The bundle, unless it is being replaced.
    pub(crate) fn settled(&self) -> Option<&Bundle> {
        self.get().filter(|_| self.making.is_none())
    }

    /// The reason to show in a deadline while the keyring is making a bundle.
    pub(crate) fn awaited(&self) -> Option<&'static str> {
        self.making.map(|_| "its own bundle")
    }

    /// Requests the first bundle, once.
    pub(crate) fn start(&mut self, epoch: Epoch, out: &mut Outbox) {
        if self.current.is_none() && self.making.is_none() {
            self.request(epoch, true, out);
        }
    }

    pub(crate) fn request(&mut self, epoch: Epoch, fresh_key: bool, out: &mut Outbox) {
        self.making = Some(epoch);
        out.push(Effect::Work(Job::MakeBundle { epoch, fresh_key }));
    }

    /// Takes a bundle from the keyring. Returns whether it is the requested one.
    pub(crate) fn made(&mut self, bundle: Bundle) -> bool {
        let is_requested = self.making.take_if(|epoch| *epoch == bundle.epoch).is_some();
        if is_requested {
            self.current = Some(bundle);
        }
        is_requested
    }

    /// Handles a peer's rejection of the bundle as stale. If `last` is another bundle that this node signed, of the
    /// same or a later epoch, this requests a bundle with the epoch after it.
    pub(crate) fn supersede(
        &mut self,
        last: Option<Bundle>,
        checks: &impl Checks,
        out: &mut Outbox,
    ) -> Handled {
        let (Some(own), Some(last)) = (self.settled(), last) else { return Ok(()) };
        if last.epoch < own.epoch || last == *own {
            return Ok(());
        }
        let is_own = last.peer == own.peer && last.role == own.role && last.verified(checks).is_ok();
        let epoch =
            last.epoch.0.checked_add(1).filter(|_| is_own).ok_or(("bundle", Refused::BadSignature))?;
        self.request(Epoch(epoch), false, out);
        Ok(())
    }

    pub(crate) fn check(&self) {
        let later = |epoch| self.get().is_none_or(|bundle| bundle.epoch < epoch);
        assert!(self.making.is_none_or(later), "each bundle has a later epoch than the one before");
    }
}
