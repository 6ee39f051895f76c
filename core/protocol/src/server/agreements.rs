//! Decides which key agreements a round key still needs. An agreement costs as much as many pads, so it is done ahead of
//! time instead of delaying a partial.

use alloc::sync::Arc;

use crate::crypto::pad::PadParty;
use crate::machine::{Effect, Job, Outbox};
use crate::types::id::Epoch;
use crate::wire::registry::ClientRegistry;

/// The registry for whose clients the agreements of one round key were last requested.
#[derive(Debug, Default)]
pub(super) struct Agreements(ClientRegistry);

impl Agreements {
    /// Requests agreements with the added clients. Returns whether any is needed.
    pub(super) fn request(&mut self, key_epoch: Epoch, clients: &ClientRegistry, out: &mut Outbox) -> bool {
        if self.0 == *clients {
            return false;
        }
        let known = core::mem::replace(&mut self.0, clients.clone());
        // A client may announce the same key under a later epoch.
        let is_new = |client: &PadParty| known.get(&client.peer).map(PadParty::from) != Some(*client);
        let registered = clients.changes_since(&known).registered.into_iter().map(PadParty::from);
        let clients: Arc<[PadParty]> = registered.filter(is_new).collect();
        let is_needed = !clients.is_empty();
        if is_needed {
            out.push(Effect::Work(Job::Agree { key_epoch, clients }));
        }
        is_needed
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::committee::tests::cast::Cast;
    use crate::crypto::key::PublicKey;
    use crate::types::id::Counter;
    use crate::wire::message::Bundle;

    #[test]
    fn only_a_new_client_key_needs_an_agreement() {
        let (first, mut registry) = (Cast::new().clients[0].bundle.clone(), ClientRegistry::new());
        let mut agreements = Agreements::default();
        for (epoch, key, is_needed) in [(1, 7, true), (2, 7, false), (3, 8, true)] {
            let bundle = Bundle { epoch: Epoch(epoch), round_key: PublicKey([key; 32]), ..first };
            registry.apply(&[bundle], &[], Counter(epoch));
            let mut out = Outbox::new();
            assert_eq!(
                [(); 2].map(|()| agreements.request(Epoch(1), &registry, &mut out)),
                [is_needed, false]
            );
            assert_eq!(out.iter().count(), usize::from(is_needed), "epoch {epoch}");
        }
    }
}
