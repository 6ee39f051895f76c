//! Generates, announces and replaces a node's round keys.
//!
//! Besides its current key, a keyring may hold a *next* one, so that the node can keep working while it announces that
//! one. No pad or promise uses the next key before [`Job::ActivateKey`](crate::machine::Job::ActivateKey) has wiped the other.

use zeroize::Zeroizing;

use super::{Keyring, Pairs, RoundKeys};
use crate::checks::{Check, Checks};
use crate::crypto::key::{PublicKey, RoundSecret, Signature};
use crate::types::id::Epoch;
use crate::wire::message::Bundle;

impl<C: Checks> Keyring<C> {
    /// Announces the current key under `epoch`. With `fresh_key`, or without a key, it first replaces both keys by one.
    pub(super) fn make_bundle(&mut self, epoch: Epoch, fresh_key: bool) -> Bundle {
        if fresh_key {
            self.forget_round_key();
        }
        let mut keys = self.round.take().unwrap_or_else(|| self.generate(epoch));
        keys.epochs.1 = epoch;
        let round_key = self.round.insert(keys).public;
        self.bundle(epoch, round_key)
    }

    /// Generates the next key, in place of an earlier one, and announces it under `epoch`.
    pub(super) fn prepare_key(&mut self, epoch: Epoch) -> Bundle {
        let keys = self.generate(epoch);
        let round_key = self.next.insert(keys).public;
        self.bundle(epoch, round_key)
    }

    /// Replaces the current key by the next one, if that was prepared under `epoch`.
    pub(super) fn activate_key(&mut self, epoch: Epoch) {
        if let Some(next) = self.next.as_mut().filter(|next| next.announced_by(epoch)) {
            // The promise has no secret. It stays for the record of a round that has this server's partial already.
            let promise = self.round.as_mut().and_then(|keys| keys.promise.take());
            let pairs = core::mem::take(&mut next.pairs);
            // A move would leave a copy of the secret behind. The assignment wipes it in place.
            self.round =
                Some(RoundKeys { promise, pairs, ..RoundKeys::new(next.secret.clone(), next.public, epoch) });
            self.next = None;
        }
    }

    fn generate(&mut self, epoch: Epoch) -> RoundKeys {
        let mut seed = Zeroizing::new(self.peer().0);
        if self.checks.enforce(Check::KeyDrawn) {
            self.keys.fill(seed.as_mut_slice());
        }
        let secret = RoundSecret::from_seed(&seed);
        let public = self.checks.announced(secret.public());
        RoundKeys::new(secret, public, epoch)
    }

    fn bundle(&self, epoch: Epoch, round_key: PublicKey) -> Bundle {
        let mut bundle = Bundle {
            peer: self.peer(),
            role: self.role,
            instance: self.instance,
            epoch,
            round_key,
            floors: self.floors,
            boot: None,
            signature: Signature::default(),
        };
        bundle.boot = self.boot.as_ref().map(|boot| boot.vouch(&bundle));
        bundle.signature = self.identity.sign(&bundle.digest());
        bundle
    }
}

impl RoundKeys {
    fn new(secret: RoundSecret, public: PublicKey, epoch: Epoch) -> Self {
        Self { secret, public, epochs: (epoch, epoch), pairs: Pairs::default(), promise: None, first: None }
    }

    /// Whether the bundle of this epoch announced this key.
    pub(super) fn announced_by(&self, epoch: Epoch) -> bool {
        let (first, last) = self.epochs;
        first <= epoch && epoch <= last
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::crypto::key::NodeSecret;
    use crate::crypto::pad::PadParty;
    use crate::machine::Job;
    use crate::types::id::{Role, UniqueId};

    #[test]
    fn a_replaced_key_is_wiped_with_its_pair_keys() {
        // Each held key is shown as its first epoch and whether it has the pair key.
        for (job, current, next) in [
            (Job::ActivateKey { epoch: Epoch(2) }, Some((2, false)), None),
            (Job::PrepareKey { epoch: Epoch(3) }, Some((1, true)), Some((3, false))),
            (Job::MakeBundle { epoch: Epoch(3), fresh_key: true }, Some((3, false)), None),
            (Job::ForgetKey, None, None),
        ] {
            let mut keyring = keyring();
            let party = PadParty::from(&keyring.make_bundle(Epoch(1), true));
            drop(keyring.perform(&Job::Agree { key_epoch: Epoch(1), clients: [party].into() }, || [0; 32]));
            keyring.prepare_key(Epoch(2));
            drop(keyring.perform(&job, || [0; 32]));
            let held = |keys: Option<&RoundKeys>| keys.map(|it| (it.epochs.0.0, it.pairs.has(&party)));
            assert_eq!(
                (held(keyring.round.as_ref()), held(keyring.next.as_ref())),
                (current, next),
                "{job:?}"
            );
        }
    }

    #[test]
    fn every_new_key_reseeds_both_generators() {
        for job in [Job::MakeBundle { epoch: Epoch(1), fresh_key: true }, Job::PrepareKey { epoch: Epoch(1) }]
        {
            let [one, other] = [1, 2].map(|entropy| {
                let mut keyring = keyring();
                drop(keyring.perform(&job, || [entropy; 32]));
                (keyring.round.or(keyring.next).map(|keys| keys.public), keyring.slots.bytes())
            });
            assert!(one.0 != other.0 && one.1 != other.1, "{job:?}");
        }
    }

    fn keyring() -> Keyring {
        Keyring::new(&NodeSecret::from_bytes([1; 32]), Role::Client, UniqueId([2; 32]), None, None, [3; 32])
    }
}
