//! Models which clients an aggregator assigns to its relays, and which of their sums it folds.

use std::collections::BTreeSet;

use litemap::LiteMap;
use zipnet_core::machine::{Input, Report};
use zipnet_core::types::id::PeerId;
use zipnet_core::wire::message::Bundle;
use zipnet_core::wire::relay::{RelayMessage, Sum};

use super::{Aggregator, Fold, Stage};
use crate::model::signatures::is_signed;
use crate::model::turn::{Turn, Verdict, need};
use crate::model::words::delegates;

#[derive(Debug, Default)]
pub(super) struct Relays {
    /// Whether the aggregator has ever accepted a relay.
    pub(super) is_used: bool,
    pub(super) linked: BTreeSet<PeerId>,
    /// The relay that last reported each client, and the client's bundle if that was accepted.
    clients: LiteMap<PeerId, (PeerId, Option<Bundle>)>,
    /// The clients that were behind a relay at some time in this series.
    served: BTreeSet<PeerId>,
}

impl Relays {
    pub(super) fn serve(&self, client: &PeerId) -> bool {
        self.clients.contains_key(client)
    }

    /// Whether the client's path in this series may be a relay.
    pub(super) fn has_served(&self, client: &PeerId) -> bool {
        self.served.contains(client)
    }

    pub(super) fn begin_series(&mut self) {
        self.served = self.clients.keys().copied().collect();
    }

    pub(super) fn bundles(&self) -> impl Iterator<Item = &Bundle> {
        self.clients.values().filter_map(|(_, bundle)| bundle.as_ref())
    }
}

/// Whether a relay is told that a client on the allow-list is refused.
pub(super) fn bars_listed(turn: &Turn<'_>, is_listed: impl Fn(&PeerId) -> bool) -> bool {
    turn.relay_sent()
        .any(|(_, sent)| matches!(sent, RelayMessage::ClientRefused { client, .. } if is_listed(&client)))
}

impl Aggregator {
    pub(super) fn follow_relays(&mut self, turn: &Turn<'_>) -> Verdict {
        let relays = &mut self.relays;
        match turn.common {
            Some(Input::Exchanged { from, .. })
                if turn.relay_sent().any(|(_, it)| it == RelayMessage::Accepted) =>
            {
                relays.is_used = true;
                relays.linked.insert(*from);
            }
            Some(Input::Linked { peer, .. } | Input::Unlinked { peer }) if relays.linked.remove(peer) => {
                relays.clients.retain(|_, (relay, _)| relay != peer);
                self.log.is_stirred = true;
            }
            _ => {}
        }
        match turn.relay_received().filter(|(from, _)| relays.linked.contains(from)) {
            Some((from, RelayMessage::Clients { joined, left })) => {
                relays.clients.retain(|client, (relay, _)| *relay != from || !left.contains(client));
                for bundle in joined {
                    let (peer, mut reports) = (bundle.peer, turn.reports());
                    let is_refused =
                        reports.any(|it| matches!(it, Report::Refused { from, .. } if *from == Some(peer)));
                    let is_forged = !is_signed(&bundle);
                    need(!is_forged || turn.refusal().is_some(), "accepts a forged bundle from a relay")?;
                    relays.served.insert(peer);
                    relays.clients.insert(peer, (from, (!is_refused && !is_forged).then_some(bundle)));
                }
                self.log.is_stirred = true;
                Ok(())
            }
            Some((from, RelayMessage::Sum(sum))) => {
                let fold =
                    self.log.fold.as_mut().filter(|it| it.stage == Stage::Folding && it.digest == sum.header);
                fold.map_or(Ok(()), |fold| fold.add_sum(from, &sum, turn.refusal().is_none()))
            }
            _ => Ok(()),
        }
    }

    pub(super) fn judge_assignments(&mut self, turn: &Turn<'_>) -> Verdict {
        for (relay, sent) in turn.relay_sent() {
            need(
                self.relays.linked.contains(&relay),
                "sends a relay message to a peer that is not its relay",
            )?;
            let RelayMessage::Assignment(assignment) = sent else { continue };
            let fold = self.log.fold.as_mut().filter(|fold| fold.header == assignment.live.header);
            let fold = fold.ok_or("assigns a round that is not its live one")?;
            need(
                delegates(&assignment.delegation, &relay, &fold.header),
                "assigns a round without a delegation",
            )?;
            for place in assignment.clients.iter_ones() {
                need(!fold.refused.contains(&place), "assigns a client that may not take part")?;
                fold.takes(place, relay)?;
            }
            fold.assigned.insert(relay, assignment.clients.iter_ones().collect());
        }
        Ok(())
    }
}

impl Fold {
    pub(super) fn takes(&mut self, place: u32, path: PeerId) -> Verdict {
        need(*self.paths.entry(place).or_insert(path) == path, "gives a client two paths in one series")
    }

    fn add_sum(&mut self, relay: PeerId, sum: &Sum, is_accepted: bool) -> Verdict {
        let claimed: BTreeSet<u32> = sum.participants.iter_ones().collect();
        let is_assigned = self.assigned.get(&relay).map_or(claimed.is_empty(), |it| claimed.is_subset(it));
        let mut earlier = self.heard.iter().filter(|place| self.paths.get(place) == Some(&relay));
        let fits = (sum.participants.len(), sum.body.len())
            == (self.header.clients.count, self.header.params.vector_bytes())
            && earlier.all(|place| claimed.contains(place));
        if !is_accepted {
            return need(!(is_assigned && fits && self.clients.is_some()), "refuses a valid sum");
        }
        need(fits, "accepts a sum that does not extend the relay's previous one")?;
        claimed.iter().try_for_each(|place| self.takes(*place, relay))?;
        self.heard.extend(claimed);
        let declined = sum.declined.iter().map(|(place, _)| *place);
        self.declined.extend(declined.filter(|place| self.paths.get(place) == Some(&relay)));
        Ok(())
    }
}
