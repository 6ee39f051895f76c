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

    /// Takes the bundle of a prepared key that becomes current.
    pub(crate) fn replace(&mut self, bundle: Bundle) {
        self.current = Some(bundle);
    }

    /// Handles a peer's rejection of the bundle as stale, by announcing the same key under [`epoch_after`].
    pub(crate) fn supersede(
        &mut self,
        last: Option<Bundle>,
        checks: &impl Checks,
        out: &mut Outbox,
    ) -> Handled {
        if let Some(epoch) = epoch_after(self.settled(), last, checks)? {
            self.request(epoch, false, out);
        }
        Ok(())
    }

    pub(crate) fn check(&self) {
        let later = |epoch| self.get().is_none_or(|bundle| bundle.epoch < epoch);
        assert!(
            self.making.is_none_or(later),
            "the next bundle's epoch {:?} is not later than the current bundle's",
            self.making
        );
    }
}

/// The epoch after that of `last`, if that is another bundle than `own`, of the same or a later epoch. Fails if this
/// node has not signed such a bundle.
pub(crate) fn epoch_after(
    own: Option<&Bundle>,
    last: Option<Bundle>,
    checks: &impl Checks,
) -> Result<Option<Epoch>, (&'static str, Refused)> {
    let Some((own, last)) = own.zip(last).filter(|(own, last)| last.epoch >= own.epoch && last != *own)
    else {
        return Ok(None);
    };
    let epoch = last.epoch.0.checked_add(1).filter(|_| is_signed_like(own, &last, checks));
    epoch.map(|epoch| Some(Epoch(epoch))).ok_or(("bundle", Refused::BadSignature))
}

/// Whether the node of `own` has signed `other`, in the same role.
pub(crate) fn is_signed_like(own: &Bundle, other: &Bundle, checks: &impl Checks) -> bool {
    other.peer == own.peer && other.role == own.role && other.verified(checks).is_ok()
}
