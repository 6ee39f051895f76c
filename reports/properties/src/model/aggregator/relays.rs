//! Models which clients an aggregator assigns to its relays, and which of their sums it folds.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use litemap::LiteMap;
use zipnet_core::machine::{Input, Job, Report};
use zipnet_core::types::id::{Digest, PeerId, Role};
use zipnet_core::types::time::Time;
use zipnet_core::wire::message::{Bundle, Message};
use zipnet_core::wire::registry::ClientRegistry;
use zipnet_core::wire::relay::{RegistryChange, RelayMessage, Sum};

use super::common::{is_granted, judge_sender};
use super::{Aggregator, Fold, Stage};
use crate::model::signatures::is_signed;
use crate::model::turn::{Turn, Verdict, need};
use crate::model::words::delegates;

#[derive(Debug, Default)]
pub(super) struct Relays {
    /// Whether the aggregator has ever accepted a relay.
    pub(super) is_used: bool,
    pub(super) linked: LiteMap<PeerId, Link>,
    /// The relay that last reported each client, and the client's bundle if that was accepted.
    clients: LiteMap<PeerId, (PeerId, Option<Bundle>)>,
    /// The clients that were behind a relay at some time in this series.
    served: BTreeSet<PeerId>,
    /// The last bundle of each client that a relay has passed on, and when.
    passed_on: BTreeMap<PeerId, (Bundle, Time)>,
    /// For each client of this series, the relay that it was behind, or `None` if it had any other path as well.
    sole: BTreeMap<PeerId, Option<PeerId>>,
}

#[derive(Debug, Default)]
pub(super) struct Link {
    /// The header of its last assignment, and the registry that it has from that.
    header: Option<Digest>,
    registry: Option<ClientRegistry>,
    /// By when it has to be assigned a client that it has reported.
    due: Option<Time>,
    asked_at: Option<Time>,
}

impl Relays {
    pub(super) fn serve(&self, client: &PeerId) -> bool {
        self.clients.contains_key(client)
    }

    /// Whether the client's path in this series may be a relay.
    pub(super) fn has_served(&self, client: &PeerId) -> bool {
        self.served.contains(client)
    }

    /// Whether a relay has passed on this bundle so recently that the aggregator need not answer it again.
    pub(super) fn has_just_passed_on(&self, bundle: &Bundle, now: Time, resend: Duration) -> bool {
        self.passed_on.get(&bundle.peer).is_some_and(|(last, at)| last == bundle && now < at.after(resend))
    }

    pub(super) fn begin_series<'a>(&mut self, direct: impl Iterator<Item = &'a PeerId>) {
        self.served = self.clients.keys().copied().collect();
        self.sole = self.clients.iter().map(|(client, (relay, _))| (*client, Some(*relay))).collect();
        self.sole.extend(direct.map(|client| (*client, None)));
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
    pub(super) fn hear_relay(&mut self, from: PeerId, message: &Message, turn: &Turn<'_>) -> Verdict {
        let link = self.relays.linked.entry(from).or_default();
        match *message {
            Message::RegistryWanted => link.registry = None,
            Message::RecordsWanted { from: first } => {
                let first = is_granted(&mut link.asked_at, self.config.resend, turn.now).then_some(first);
                self.answers(from, first, turn)?;
            }
            _ => return judge_sender(false, turn),
        }
        judge_sender(true, turn)
    }

    pub(super) fn follow_relays(&mut self, turn: &Turn<'_>) -> Verdict {
        if let Some(Input::Linked { peer, role: Role::Client }) = turn.common {
            self.relays.sole.insert(*peer, None);
        }
        match turn.common {
            Some(Input::Exchanged { from, .. })
                if turn.relay_sent().any(|(_, it)| it == RelayMessage::Accepted) =>
            {
                self.relays.is_used = true;
                self.relays.linked.entry(*from).or_default();
                self.greets(*from, turn)?;
            }
            Some(Input::Linked { peer, .. } | Input::Unlinked { peer })
                if self.relays.linked.remove(peer).is_some() =>
            {
                self.relays.clients.retain(|_, (relay, _)| relay != peer);
                self.log.is_stirred = true;
            }
            _ => {}
        }
        let (relays, Some((from, message))) = (&mut self.relays, turn.relay_received()) else {
            return Ok(());
        };
        let may_send = relays.linked.contains_key(&from)
            && matches!(message, RelayMessage::Clients { .. } | RelayMessage::Sum(_));
        judge_sender(may_send, turn)?;
        match message {
            RelayMessage::Clients { joined, left } if may_send => {
                relays.clients.retain(|client, (relay, _)| *relay != from || !left.contains(client));
                for bundle in joined {
                    let (peer, mut reports) = (bundle.peer, turn.reports());
                    let is_refused =
                        reports.any(|it| matches!(it, Report::Refused { from, .. } if *from == Some(peer)));
                    let is_forged = !is_signed(&bundle);
                    need(!is_forged || turn.refusal().is_some(), "accepts a forged bundle from a relay")?;
                    relays.served.insert(peer);
                    relays.passed_on.insert(peer, (bundle.clone(), turn.now));
                    let sole = relays.sole.entry(peer).or_insert(Some(from));
                    sole.take_if(|relay| *relay != from);
                    let registry = self.log.fold.as_ref().and_then(|fold| fold.clients.as_ref());
                    if sole.is_some() && registry.is_some_and(|it| it.get(&peer).is_some()) {
                        relays
                            .linked
                            .entry(from)
                            .or_default()
                            .due
                            .get_or_insert(turn.now.after(self.config.resend / 10));
                    }
                    relays.clients.insert(peer, (from, (!is_refused && !is_forged).then_some(bundle)));
                }
                self.log.is_stirred = true;
                Ok(())
            }
            RelayMessage::Sum(sum) if may_send => {
                let fold =
                    self.log.fold.as_mut().filter(|it| it.stage == Stage::Folding && it.digest == sum.header);
                match fold {
                    Some(fold) => fold.add_sum(from, &sum, turn.refusal().is_none()),
                    None => need(turn.refusal().is_some(), "accepts a sum for a round that it does not fold"),
                }
            }
            _ => Ok(()),
        }
    }

    pub(super) fn judge_assignments(&mut self, turn: &Turn<'_>) -> Verdict {
        for (relay, sent) in turn.relay_sent() {
            let link = self
                .relays
                .linked
                .get_mut(&relay)
                .ok_or("sends a relay message to a peer that is not its relay")?;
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
            for (place, client) in fold.eligible() {
                let is_behind = self.relays.sole.get(&client) == Some(&Some(relay))
                    && self.relays.clients.contains_key(&client);
                need(
                    assignment.clients.get(place) || !is_behind,
                    "fails to assign a client to its only relay",
                )?;
            }
            let pinned = fold.clients.as_ref().ok_or("assigns a round whose registry it does not have")?;
            let is_exact = assignment.registry == change(link.registry.replace(pinned.clone()), pinned);
            need(is_exact, "does not send a relay exactly what has changed in the registry")?;
            (link.header, link.due) = (Some(fold.digest), None);
        }
        let open =
            self.log.fold.as_ref().filter(|fold| fold.stage == Stage::Folding && fold.clients.is_some());
        let is_signing = turn.jobs().any(|job| matches!(job, Job::Delegate { .. }))
            || matches!(turn.common, Some(Input::Done(_)));
        self.relays.linked.iter_mut().filter(|_| !is_signing).try_for_each(|(_, link)| match open {
            Some(fold) if link.header != Some(fold.digest) => {
                Err("fails to assign the live round to a relay".into())
            }
            Some(_) => turn.by(link.due.unwrap_or(Time::NEVER), "assign a client that has joined a relay"),
            None => {
                link.due = None;
                Ok(())
            }
        })
    }
}

fn change(old: Option<ClientRegistry>, new: &ClientRegistry) -> RegistryChange {
    let (is_full, old) = (old.is_none(), old.unwrap_or_default());
    let register = new.bundles().iter().filter(|it| old.get(&it.peer) != Some(it)).cloned().collect();
    let expire = old.bundles().iter().filter(|it| new.get(&it.peer).is_none()).map(|it| (it.peer, it.epoch));
    RegistryChange { is_full, register, expire: expire.collect() }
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
        let declined = sum.declined.iter().copied();
        self.unassigned_declines
            .extend(declined.clone().filter(|(place, _)| !self.paths.contains_key(place)));
        self.declined.extend(declined.filter(|(place, _)| self.paths.get(place) == Some(&relay)));
        Ok(())
    }
}
