//! The signing keys that Byzantine nodes share.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use zipnet_core::crypto::key::{Identity, NodeSecret, Signature};
use zipnet_core::signatures::signed::{Attributed, Signed};
use zipnet_core::types::id::{Digest, PeerId};
use zipnet_core::wire::message::{Command, Message, RecordSignature};
use zipnet_sim_world::util::lock;

/// The keys of all nodes that joined the ring, and of two unregistered peers. Clones share state.
#[derive(Clone, Debug, Default)]
pub struct Ring {
    keys: Arc<Mutex<BTreeMap<PeerId, Identity>>>,
    has_forgeries: Arc<AtomicBool>,
}

impl Ring {
    pub(super) fn join(&self, secret: [u8; 32]) {
        let identities =
            [secret, [1; 32], [2; 32]].map(|secret| Identity::from_secret(&NodeSecret::from_bytes(secret)));
        self.keys().extend(identities.map(|identity| (identity.peer(), identity)));
    }

    pub(super) fn begin_forgeries(&self) {
        self.has_forgeries.store(true, Ordering::SeqCst);
    }

    pub(super) fn has_forgeries(&self) -> bool {
        self.has_forgeries.load(Ordering::SeqCst)
    }

    pub(super) fn peers(&self) -> Vec<PeerId> {
        self.keys().keys().copied().collect()
    }

    /// Signs each part of a message whose signer's key is in the ring. Parts that name no signer are signed as `sender`.
    pub(super) fn sign(&self, message: &mut Message, sender: &PeerId) {
        match message {
            Message::Propose(command) => self.sign_command(command, sender),
            Message::Bundle(one) => one.signature = self.signature(one),
            Message::Live(live) => {
                live.signatures.iter_mut().for_each(|one| one.signature = self.signature(one))
            }
            Message::LiveFor { live, .. } => {
                live.signatures.iter_mut().for_each(|one| one.signature = self.signature(one))
            }
            Message::Envelope(one) => one.signature = self.signature_of(sender, one),
            Message::Aggregate(one) => one.signature = self.signature_of(sender, one),
            Message::Record { signatures, .. } | Message::RecordSigned { signatures } => {
                signatures.iter_mut().for_each(|one| self.sign_record(one));
            }
            Message::Retired { announcements } => {
                announcements.iter_mut().for_each(|one| one.signature = self.signature(one))
            }
            Message::Disclaimed { disclaimers } => {
                disclaimers.iter_mut().for_each(|one| one.signature = self.signature(one))
            }
            _ => {}
        }
    }

    /// Signs a command likewise. Parts that name no signer are signed as `aggregator`.
    pub(super) fn sign_command(&self, command: &mut Command, aggregator: &PeerId) {
        match command {
            Command::StartLog { .. } | Command::OpenRound(_) => {}
            Command::SignHeader(one) => one.signature = self.signature(one),
            Command::SubmitAggregate(one) => one.signature = self.signature_of(aggregator, one),
            Command::SubmitPartial(one) => one.signature = self.signature(one),
            Command::SignRecord(one) => self.sign_record(one),
            Command::RegisterServer { bundle, announcement } => {
                (bundle.signature, announcement.signature) =
                    (self.signature(bundle), self.signature(announcement));
            }
            Command::DepartServer(one) | Command::RetireServer(one) => one.signature = self.signature(one),
            Command::TestifyDead(one) => one.signature = self.signature(one),
            Command::ApproveAggregator(one) => {
                one.bundle.signature = self.signature(&one.bundle);
                one.signature = self.signature(one);
            }
            Command::ChangeClients(batch) => {
                batch.register.iter_mut().for_each(|one| one.signature = self.signature(one));
                batch.signature = self.signature_of(aggregator, batch);
            }
            Command::RefuseClient(one) => one.signature = self.signature(one),
        }
    }

    /// Signs a digest, if the signer's key is in the ring.
    pub(super) fn sign_digest(&self, signer: &PeerId, digest: &Digest) -> Option<Signature> {
        self.keys().get(signer).map(|key| key.sign(digest))
    }

    fn sign_record(&self, one: &mut RecordSignature) {
        one.signature = self.keys().get(&one.server).map_or(one.signature, |key| one.checkpoint().sign(key));
    }

    fn signature(&self, one: &impl Attributed) -> Signature {
        self.signature_of(one.signer(), one)
    }

    fn signature_of(&self, signer: &PeerId, one: &impl Signed) -> Signature {
        self.sign_digest(signer, &one.signed_digest()).unwrap_or(*one.signature())
    }

    fn keys(&self) -> MutexGuard<'_, BTreeMap<PeerId, Identity>> {
        lock(&self.keys)
    }
}
