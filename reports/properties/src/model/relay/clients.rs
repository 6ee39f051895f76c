//! What the model of a relay requires between its clients and its aggregators: each side learns what the other has.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::machine::Input;
use zipnet_core::types::id::{LogId, PeerId, Role, Round};
use zipnet_core::types::refused::Refused;
use zipnet_core::wire::message::Message;
use zipnet_core::wire::relay::RelayMessage;

use crate::model::turn::{Turn, Verdict, need};

#[derive(Debug, Default)]
pub(super) struct Clients {
    /// The linked clients, and whether it has accepted a bundle of each.
    linked: BTreeMap<PeerId, bool>,
    /// The linked aggregators that have accepted the relay, and the clients that each has been told of.
    reported: BTreeMap<PeerId, BTreeSet<PeerId>>,
    /// The newest record and the newest disclaimers that it has accepted for each log.
    records: BTreeMap<LogId, Round>,
    disclaimed: BTreeMap<LogId, Round>,
    /// The last retirement notices that it has accepted.
    retired: Option<Message>,
}

impl Clients {
    /// `subscribers` are the clients that have asked for a relay.
    pub(super) fn judge(&mut self, turn: &Turn<'_>, subscribers: &BTreeSet<PeerId>) -> Verdict {
        if let Some(Input::Linked { peer, .. } | Input::Unlinked { peer }) = turn.common {
            self.linked.remove(peer);
            self.reported.remove(peer);
        }
        if let Some(Input::Linked { peer, role: Role::Client }) = turn.common {
            self.linked.insert(*peer, false);
            let is_told = self.retired.as_ref().is_none_or(|all| turn.tells(peer, |told| told == all));
            need(is_told, "fails to send retirement notices to a new client")?;
        }
        match (&turn.received, turn.refusal()) {
            (Some((_, Message::Envelope(_))), _) => return Ok(()),
            (Some((from, message)), None) => self.hear(from, message, turn)?,
            _ => {}
        }
        match (turn.relay_received(), turn.refusal()) {
            (Some((_, RelayMessage::ClientRefused { client, .. })), None) => {
                let is_told = turn.tells(&client, |told| matches!(told, Message::BundleRefused { .. }));
                need(is_told || !self.linked.contains_key(&client), "fails to forward a refusal")?;
            }
            (Some((from, RelayMessage::Accepted)), None) => _ = self.reported.entry(from).or_default(),
            // Its own allow-list omits the clients that it bars.
            _ => {
                for (client, told) in &turn.sent {
                    if matches!(**told, Message::BundleRefused { reason: Refused::Barred, .. }) {
                        self.linked.entry(*client).and_modify(|has_bundle| *has_bundle = false);
                    }
                }
            }
        }
        self.judge_reports(turn, subscribers)
    }

    fn hear(&mut self, from: &PeerId, message: &Message, turn: &Turn<'_>) -> Verdict {
        let raise = |newest: &mut BTreeMap<LogId, Round>, log: LogId, round: Round| {
            let known = newest.entry(log).or_default();
            core::mem::replace(known, round.max(*known)) < round
        };
        let (is_new, what) = match message {
            Message::Bundle(_) => {
                self.linked.entry(*from).and_modify(|has_bundle| *has_bundle = true);
                return Ok(());
            }
            Message::Record { record, .. } => {
                (raise(&mut self.records, record.log, record.round), "fails to forward a record")
            }
            Message::Disclaimed { disclaimers } => (
                disclaimers.first().is_some_and(|one| raise(&mut self.disclaimed, one.log, one.round)),
                "fails to forward disclaimers",
            ),
            Message::Retired { .. } => (
                self.retired.replace(message.clone()).as_ref() != Some(message),
                "fails to forward retirement notices",
            ),
            _ => return Ok(()),
        };
        let is_it = |told: &Message| core::mem::discriminant(told) == core::mem::discriminant(message);
        need(!is_new || self.linked.keys().all(|client| turn.tells(client, is_it)), what)
    }

    /// Each aggregator must know exactly the clients that have asked for a relay and sent a bundle.
    fn judge_reports(&mut self, turn: &Turn<'_>, subscribers: &BTreeSet<PeerId>) -> Verdict {
        for (aggregator, sent) in turn.relay_sent() {
            if let RelayMessage::Clients { joined, left } = sent {
                let known = self.reported.entry(aggregator).or_default();
                known.retain(|client| !left.contains(client));
                known.extend(joined.iter().map(|bundle| bundle.peer));
            }
        }
        let served = || subscribers.iter().filter(|client| self.linked.get(client) == Some(&true));
        need(
            self.reported.values().all(|known| known.iter().eq(served())),
            "has not told an aggregator exactly which clients it serves",
        )
    }
}
