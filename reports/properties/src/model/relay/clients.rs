//! What the model of a relay requires between its clients and its aggregators: each side learns what the other has.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::machine::Input;
use zipnet_core::relay::Config;
use zipnet_core::types::id::{PeerId, Role};
use zipnet_core::types::time::Time;
use zipnet_core::wire::message::{Bundle, Message};
use zipnet_core::wire::relay::RelayMessage;

use crate::model::aggregator::common::is_granted;
use crate::model::aggregator::is_barring;
use crate::model::log::sound;
use crate::model::turn::{Broken, Turn, Verdict, exactly, need};

#[derive(Debug, Default)]
pub(super) struct Clients {
    pub(super) linked: BTreeMap<PeerId, Client>,
    /// The linked aggregators that have accepted the relay, and the clients that each has been told of.
    reported: BTreeMap<PeerId, BTreeSet<PeerId>>,
}

#[derive(Debug, Default)]
pub(super) struct Client {
    /// Whether it has asked for a relay.
    pub(super) is_subscribed: bool,
    bundle: Option<Bundle>,
    /// When that bundle was last passed on, and when the client was last sent records on request.
    introduced_at: Option<Time>,
    pub(super) asked_at: Option<Time>,
}

impl Client {
    /// Whether its bundle has to be passed on now, and the live header shown to it.
    pub(super) fn is_introduced(&mut self, config: &Config, now: Time) -> bool {
        self.is_subscribed && self.bundle.is_some() && is_granted(&mut self.introduced_at, config.resend, now)
    }
}

impl Clients {
    pub(super) fn subscribers(&self) -> impl Iterator<Item = PeerId> {
        self.linked.iter().filter(|(_, it)| it.is_subscribed).map(|(peer, _)| *peer)
    }

    /// The clients that have asked for a relay and sent a bundle.
    pub(super) fn served(&self) -> impl Iterator<Item = PeerId> {
        self.linked.iter().filter(|(_, it)| it.is_subscribed && it.bundle.is_some()).map(|(peer, _)| *peer)
    }

    /// Checks that exactly the valid bundles are accepted. Returns the client if it has to be introduced.
    pub(super) fn hear_bundle(
        &mut self,
        from: PeerId,
        bundle: &Bundle,
        config: &Config,
        turn: &Turn<'_>,
    ) -> Result<Option<PeerId>, Broken> {
        if turn.tells(&from, is_barring) {
            return Ok(None);
        }
        let is_valid = bundle.peer == from && sound(config.instance, bundle, Role::Client).is_ok();
        exactly(&[(is_valid, "it is invalid")], turn.refusal().is_none(), "accept a bundle")?;
        let client = self.linked.entry(from).or_default();
        if is_valid && client.bundle.replace(bundle.clone()).as_ref() != Some(bundle) {
            client.introduced_at = None;
        }
        Ok((is_valid && client.is_introduced(config, turn.now)).then_some(from))
    }

    pub(super) fn judge(&mut self, assigner: Option<PeerId>, turn: &Turn<'_>) -> Verdict {
        if let Some(Input::Linked { peer, .. } | Input::Unlinked { peer }) = turn.common {
            self.reported.remove(peer);
        }
        if matches!(turn.received, Some((_, Message::Envelope(_)))) {
            return Ok(());
        }
        match (turn.relay_received(), turn.refusal()) {
            (Some((from, RelayMessage::ClientRefused { client, .. })), None) => {
                let is_told = turn.tells(&client, |told| matches!(told, Message::BundleRefused { .. }));
                exactly(
                    &[
                        (self.linked.contains_key(&client), "the client has left"),
                        (assigner.is_none_or(|it| it == from), "it works for another aggregator"),
                    ],
                    is_told,
                    "forward a refusal",
                )?;
            }
            (Some((from, RelayMessage::Accepted)), None) => _ = self.reported.entry(from).or_default(),
            // Its own allow-list omits the clients that it bars.
            _ => {
                for (client, _) in turn.sent.iter().filter(|(_, told)| is_barring(told)) {
                    self.linked.entry(*client).and_modify(|client| client.bundle = None);
                }
            }
        }
        for (aggregator, sent) in turn.relay_sent() {
            if let RelayMessage::Clients { joined, left } = sent {
                let known = self.reported.entry(aggregator).or_default();
                known.retain(|client| !left.contains(client));
                known.extend(joined.iter().map(|bundle| bundle.peer));
            }
        }
        need(
            self.reported.values().all(|known| known.iter().copied().eq(self.served())),
            "has not told an aggregator exactly which clients it serves",
        )
    }
}
