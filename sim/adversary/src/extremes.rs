//! An adversary that signs extreme numbers. It leaves its own identity usable, so that the node can be honest again.

use serde_json::Value;
use zipnet_core::committee::Config;
use zipnet_core::crypto::key::{Identity, NodeSecret, PublicKey, Signature};
use zipnet_core::types::id::{Epoch, PeerId, Role};
use zipnet_core::wire::message::{Approval, Bundle, Command, Message};
use zipnet_properties::authenticity::FORGED_EPOCHS;
use zipnet_sim_world::random::Random;

use super::mutation::BROADCAST_FIELDS;
use super::ring::Ring;

const NUMBERS: [u64; 6] = [0, u32::MAX as u64, 1 << 62, 1 << 63, u64::MAX - 1, u64::MAX];

/// The epochs of its own bundles. The node is then refused as stale and continues above them, which a client does only
/// up to 2^63.
const EPOCHS: [u64; 2] = [FORGED_EPOCHS.end, (1 << 63) - (1 << 32)];

/// Permille of messages that are preceded by a copy with one extreme number.
const COPIED_PERMILLE: u32 = 300;

pub(super) struct Extremes {
    random: Random,
    epoch: Epoch,
}

impl Extremes {
    pub(super) fn new(mut random: Random) -> Self {
        Self { epoch: Epoch(EPOCHS[random.index(EPOCHS.len())]), random }
    }

    /// The message to inject before this one. Only a server has a `committee`.
    pub(super) fn says(
        &mut self,
        message: Message,
        secret: [u8; 32],
        committee: Option<&Config>,
    ) -> Option<Message> {
        let (own, ring) = (Identity::from_secret(&NodeSecret::from_bytes(secret)).peer(), Ring::default());
        ring.join(secret);
        let mut said = match message {
            Message::Bundle(bundle) if bundle.peer == own && bundle.epoch < self.epoch => {
                Message::Bundle(Bundle { epoch: self.epoch, ..bundle })
            }
            Message::Propose(Command::SignRecord(signed)) if self.random.permille(700) => {
                let bundle = last_bundle(ring.peers().into_iter().find(|peer| *peer != own)?, committee?);
                let approval =
                    Approval { log: signed.log, bundle, server: own, signature: Signature::default() };
                Message::Propose(Command::ApproveAggregator(approval))
            }
            // These would use up the node's own epochs and counters.
            Message::Bundle(_)
            | Message::Propose(
                Command::RegisterServer { .. }
                | Command::DepartServer(_)
                | Command::RetireServer(_)
                | Command::RefuseClient(_),
            ) => return None,
            _ if self.random.permille(COPIED_PERMILLE) => self.with_extreme(&message)?,
            _ => return None,
        };
        ring.sign(&mut said, &own);
        Some(said)
    }

    /// A copy with one number replaced, unless the message has none or the new one does not fit its type.
    fn with_extreme(&mut self, message: &Message) -> Option<Message> {
        let mut whole = serde_json::to_value(message).ok()?;
        let mut fields = numbers(&mut whole);
        let place = self.random.index(fields.len().max(1));
        **fields.get_mut(place)? = (*self.random.pick(&NUMBERS)?).into();
        serde_json::from_value(whole).ok()
    }
}

/// An unsigned aggregator's bundle with the highest epoch.
fn last_bundle(peer: PeerId, committee: &Config) -> Bundle {
    Bundle {
        peer,
        role: Role::Aggregator,
        instance: committee.instance,
        epoch: Epoch(u64::MAX),
        round_key: PublicKey([9; 32]),
        floors: None,
        boot: None,
        signature: Signature::default(),
    }
}

/// The numeric fields at any depth, without the bytes of lists and without what depends on a round's messages.
fn numbers(value: &mut Value) -> Vec<&mut Value> {
    match value {
        Value::Number(_) => vec![value],
        Value::Object(fields) => fields
            .iter_mut()
            .filter(|(name, _)| !BROADCAST_FIELDS.contains(&name.as_str()))
            .flat_map(|(_, field)| numbers(field))
            .collect(),
        Value::Array(items) => items.iter_mut().filter(|item| !item.is_number()).flat_map(numbers).collect(),
        Value::Null | Value::Bool(_) | Value::String(_) => Vec::new(),
    }
}
