//! An adversary that has everything a client has except its memory: the same code, its long-term secret, its public keys.
//!
//! It seals under the same headers as the client. If it derives the same pads or the same slots, these do not depend on
//! the client's randomness, however random they look.

use std::sync::Arc;

use zipnet_core::checks::{Mixed, Mixture};
use zipnet_core::crypto::key::NodeSecret;
use zipnet_core::keyring::Keyring;
use zipnet_core::layout::slot::Payload;
use zipnet_core::machine::{Done, Job};
use zipnet_core::types::id::{Epoch, Role, UniqueId};
use zipnet_properties::{Fault, Internal, Seen, slots};
use zipnet_sim_node::defect::{Announced, Defects, PropertyProbe};
use zipnet_sim_world::random::Random;

/// The impostor of one process.
pub(super) struct Impostor {
    keyring: Keyring<Defects>,
    random: Random,
    epoch: Epoch,
    probe: PropertyProbe,
}

impl Impostor {
    /// Creates one with the client's defects and the keys in `announces`. Its guesses go to `probe`.
    pub(super) fn new(
        defects: Defects,
        announces: Announced,
        (secret, instance): (&NodeSecret, UniqueId),
        mut random: Random,
        probe: PropertyProbe,
    ) -> Self {
        let (copied, shown) = (Announced::default(), probe.clone());
        copied.copy(Some(announces));
        let checks = defects.announcing(copied).watched_by(PropertyProbe::new(move |seen| {
            if let Seen::Internal(Internal::Mixed(guess)) = seen {
                shown.show(Seen::Fault(Fault::PadsGuessed(guess)));
            }
        }));
        let keyring =
            Keyring::with_checks(checks, secret, Role::Client, instance, None, None, random.bytes());
        Self { keyring, random, epoch: Epoch(0), probe }
    }

    /// Does what the keyring of the client has just done.
    pub(super) fn follow(&mut self, seen: Seen<'_>) {
        let job = match seen {
            Seen::Internal(Internal::Drawn(_)) => {
                self.epoch = self.epoch.next();
                Job::MakeBundle { epoch: self.epoch, fresh_key: true }
            }
            Seen::Internal(Internal::Mixed(Mixed {
                header, what: Mixture::Envelope { payload }, ..
            })) => {
                let written = Payload::new(payload.unwrap_or_default(), &header.params)
                    .expect("the client has sealed it");
                let (epoch, cover) = (self.epoch, payload.is_none());
                let header = Arc::new((*header).clone());
                if header.params.code().is_some() {
                    // Like the client, it draws a lot only for a first round.
                    let lot = header.repeat.map(|_| header.lots().start);
                    Job::SealCoded { header, epoch, payload: written, lot, cover }
                } else {
                    Job::Seal { header, epoch, payload: written, cover }
                }
            }
            _ => return,
        };
        let (envelope, slot) = match self.keyring.perform(&job, || self.random.bytes()) {
            Done::Sealed { envelope, slot } => (envelope, slot),
            Done::SealedCoded { envelope, entry } => (envelope, slots::section(entry)),
            _ => return,
        };
        self.probe.show(Seen::Fault(Fault::SlotGuessed { header: envelope.header, slot }));
    }
}
