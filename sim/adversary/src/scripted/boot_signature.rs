//! The host of a guest knows its identity key, and uses it to announce a round key of its own under the guest's boot key.

use bytes::Bytes;
use zipnet_core::crypto::key::Signature;
use zipnet_core::types::id::Role;
use zipnet_core::wire;
use zipnet_core::wire::message::{Envelope, Message};
use zipnet_properties::authenticity::{FORGED_KEY, forged};

use super::Forging;

/// An aggregator forges the header of one round in this many.
const ROUNDS: u64 = 4;

#[derive(Default)]
pub(crate) struct BootForger {
    /// On a client: the host's envelope for the last header. The guest makes none, because the registry lacks its key.
    envelope: Option<Envelope>,
}

impl BootForger {
    pub(super) fn hears(&mut self, message: &[u8]) {
        if let Ok(Message::LiveFor { live, place: Some(place) }) = wire::decode(message)
            && place.bundle.round_key == FORGED_KEY
        {
            let header = &live.header;
            self.envelope = Some(Envelope {
                log: header.log,
                round: header.round,
                header: header.digest(),
                epoch: place.bundle.epoch,
                body: vec![0; header.params.vector_bytes()],
                signature: Signature::default(),
            });
        }
    }

    /// What is sent instead of a protocol message. `None` if it is sent unchanged.
    pub(super) fn forge(&mut self, node: &Forging<'_>, message: &[u8]) -> Option<Vec<Bytes>> {
        let mut message = wire::decode(message).ok()?;
        match &mut message {
            Message::Bundle(bundle) if bundle.role == Role::Client => {
                (bundle.round_key, bundle.boot.as_mut()?.signature) = (FORGED_KEY, forged("boot signature"));
            }
            Message::Declined { .. } => message = Message::Envelope(self.envelope.take()?),
            Message::LiveFor { live, .. } if live.header.round.0.is_multiple_of(ROUNDS) => {
                live.header.servers.last_mut()?.round_key = FORGED_KEY;
                let digest = live.header.digest();
                live.signatures.iter_mut().for_each(|signature| signature.header = digest);
            }
            _ => return None,
        }
        node.ring.sign(&mut message, &node.own);
        Some(vec![Bytes::from_owner(wire::encode(&message))])
    }
}
