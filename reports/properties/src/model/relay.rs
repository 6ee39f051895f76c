//! The reference model of a relay: what it puts into its sums, when it sends them, and which peers get its messages.

mod clients;
mod outcomes;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use litemap::LiteMap;
use zipnet_core::machine::Input;
use zipnet_core::relay::Config;
use zipnet_core::signatures::countersign::Exchange;
use zipnet_core::signatures::delegation::Delegation;
use zipnet_core::types::id::{Counter, Digest, PeerId, Role};
use zipnet_core::types::refused::Refused;
use zipnet_core::types::time::Time;
use zipnet_core::wire::message::{Envelope, Header, Message};
use zipnet_core::wire::registry::ClientRegistry;
use zipnet_core::wire::relay::{Assignment, RelayMessage, Sum};

use self::clients::{Client, Clients};
use self::outcomes::Outcomes;
use super::aggregator::common::{Envelopes, judge_malformed, judge_sender, place_of};
use super::signatures::is_in_set;
use super::turn::{PAUSE_MAX, Turn, Verdict, exactly, need};
use super::words::{delegates, is_live};

#[derive(Debug)]
pub(super) struct Relay {
    config: Config,
    /// The linked aggregators, each with the time of the next offer until it accepts one, and with its last registry.
    uplinks: LiteMap<PeerId, (Option<Time>, ClientRegistry)>,
    clients: Clients,
    delegation: Option<Delegation>,
    round: Option<Round>,
    outcomes: Outcomes,
}

#[derive(Debug)]
struct Round {
    header: Header,
    digest: Digest,
    registry: ClientRegistry,
    /// The aggregator's fold deadline.
    closes_at: Time,
    /// The registry position that was sent to each client.
    places: BTreeMap<PeerId, u32>,
    refused: BTreeSet<u32>,
    assigned: BTreeSet<u32>,
    heard: BTreeSet<u32>,
    declined: BTreeMap<u32, Refused>,
    envelopes: Envelopes,
    body: Vec<u8>,
    /// Whether a sum is due by the fold deadline: none was sent, and the aggregator can take one.
    owes_sum: bool,
    /// Whether the aggregator may lack something, and when it is sent that although envelopes are missing.
    has_news: bool,
    sum_at: Time,
    /// Whether its record has arrived.
    is_over: bool,
}

/// What one step has to send besides answers.
#[derive(Default)]
struct Owed {
    /// The clients that get the live header, unless they take another path, and those that get the delegation.
    header: BTreeSet<PeerId>,
    delegation: BTreeSet<PeerId>,
    /// The clients that are reported as joined to the aggregators that had accepted the relay before.
    joined: Vec<PeerId>,
    /// Assigned clients that it does not serve.
    left: Vec<PeerId>,
}

impl Relay {
    pub(super) fn new(config: &Config) -> Self {
        let (uplinks, clients, outcomes) = Default::default();
        Self { config: config.clone(), uplinks, clients, delegation: None, round: None, outcomes }
    }

    fn accepted(&self) -> impl Iterator<Item = PeerId> {
        self.uplinks.iter().filter(|(_, (offer_at, _))| offer_at.is_none()).map(|(peer, _)| *peer)
    }

    /// The aggregator of the newest assignment, while it is linked.
    fn linked_assigner(&self) -> Option<PeerId> {
        self.round.as_ref().map(|round| round.header.aggregator).filter(|it| self.uplinks.contains_key(it))
    }

    pub(super) fn judge(&mut self, turn: &Turn<'_>) -> Verdict {
        judge_malformed(turn)?;
        let (mut owed, earlier) = (Owed::default(), Vec::from_iter(self.accepted()));
        match turn.common {
            Some(Input::Linked { peer, role }) => self.link(*peer, Some(*role), turn)?,
            Some(Input::Unlinked { peer }) => self.link(*peer, None, turn)?,
            Some(Input::Exchanged { from, exchange }) => self.exchange(*from, exchange, &mut owed, turn)?,
            _ => self.hear(&mut owed, turn)?,
        }
        self.clients.judge(self.linked_assigner(), turn)?;
        self.judge_offers(turn)?;
        self.judge_requests(turn)?;
        let (mut delegated, mut reported, mut has_summed) =
            (BTreeSet::new(), BTreeMap::<_, (Vec<_>, Vec<_>)>::new(), false);
        for (to, sent) in turn.relay_sent() {
            let is_announced =
                self.clients.linked.get(&to).map_or(self.uplinks.contains_key(&to), |it| it.is_subscribed);
            need(is_announced, "sends a relay message to a client that has not asked for a relay")?;
            match sent {
                RelayMessage::Sum(sum) => {
                    has_summed = true;
                    self.round.as_mut().ok_or("sends a sum without an assignment")?.judge_sum(to, &sum)?;
                }
                RelayMessage::Delegation(sent) if Some(sent) == self.delegation => _ = delegated.insert(to),
                RelayMessage::Clients { joined, left } => {
                    let all = reported.entry(to).or_default();
                    all.0.extend(joined.iter().map(|bundle| bundle.peer));
                    all.1.extend(left);
                }
                _ => {}
            }
        }
        need(
            delegated == owed.delegation,
            "does not send the delegation to exactly the clients that lack it",
        )?;
        for aggregator in earlier
            .iter()
            .filter(|_| matches!(turn.common, Some(Input::Received { .. } | Input::Exchanged { .. })))
        {
            let (joined, left) = reported.remove(aggregator).unwrap_or_default();
            need(
                joined == owed.joined && left == owed.left,
                "does not report exactly the clients that are in doubt",
            )?;
        }
        let is_accepted = self.accepted().any(|it| self.delegation.is_some_and(|used| used.aggregator == it));
        let Some(round) = &mut self.round else { return Ok(()) };
        round.judge_shown(owed.header, turn)?;
        round.judge_pace(has_summed, is_accepted, self.config.resend, turn)
    }

    fn link(&mut self, peer: PeerId, role: Option<Role>, turn: &Turn<'_>) -> Verdict {
        self.uplinks.remove(&peer);
        self.clients.linked.remove(&peer);
        self.outcomes.subscribers.remove(&peer);
        self.round.iter_mut().for_each(|round| round.owes_sum &= round.header.aggregator != peer);
        if role == Some(Role::Aggregator) && self.config.aggregators.contains(&peer) {
            self.uplinks.insert(peer, (Some(turn.now), ClientRegistry::new()));
        } else if role == Some(Role::Client) {
            self.clients.linked.insert(peer, Client::default());
            self.outcomes.greet(turn)?;
        }
        Ok(())
    }

    fn judge_offers(&mut self, turn: &Turn<'_>) -> Verdict {
        let offer = Exchange::RelayOffered { gates_clients: self.config.gates_clients };
        self.uplinks.iter_mut().try_for_each(|(peer, (offer_at, _))| {
            let is_offered = turn.exchanged().any(|sent| sent == (*peer, &offer));
            turn.at(offer_at.unwrap_or(Time::NEVER), is_offered, "offer to relay")?;
            if is_offered {
                turn.by(
                    *offer_at.insert(turn.now.after(self.config.resend * PAUSE_MAX)),
                    "repeat its offer",
                )?;
            }
            Ok(())
        })
    }

    fn exchange(&mut self, from: PeerId, exchange: &Exchange, owed: &mut Owed, turn: &Turn<'_>) -> Verdict {
        let is_expected = match (exchange, self.clients.linked.get_mut(&from)) {
            (Exchange::RelayWanted, Some(client)) => {
                if !core::mem::replace(&mut client.is_subscribed, true) {
                    owed.delegation.extend(self.delegation.map(|_| from));
                    owed.joined.extend(client.is_introduced(&self.config, turn.now).then_some(from));
                    owed.header.extend(&owed.joined);
                }
                true
            }
            (Exchange::Wanted(topic), Some(_)) => {
                self.want_countersignatures(from, *topic, turn).map(|()| true)?
            }
            (Exchange::Signatures(set), None) if self.uplinks.contains_key(&from) => {
                self.outcomes.countersign(set, turn).map(|()| true)?
            }
            _ => false,
        };
        exactly(
            &[(is_expected, "its sender has no role for it")],
            turn.refusal().is_none(),
            "handle an exchange",
        )
    }

    fn hear(&mut self, owed: &mut Owed, turn: &Turn<'_>) -> Verdict {
        if let Some((from, message)) = turn.relay_received() {
            let Some((offer_at, _)) = self.uplinks.get_mut(&from) else { return judge_sender(false, turn) };
            *offer_at = None;
            let is_for_others = matches!(
                message,
                RelayMessage::Clients { .. } | RelayMessage::Sum(_) | RelayMessage::Delegation(_)
            );
            judge_sender(!is_for_others, turn)?;
            let RelayMessage::Assignment(assignment) = message else { return Ok(()) };
            return self.assign(from, &assignment, owed, turn);
        }
        let Some((from, message)) = &turn.received else { return Ok(()) };
        let is_client = self.clients.linked.contains_key(from);
        match message {
            Message::Envelope(envelope) if is_client => match &mut self.round {
                Some(round) => round.fold(from, envelope, turn)?,
                None => Envelopes::default().judge(None, false, turn)?,
            },
            Message::Bundle(bundle) if is_client => {
                owed.joined.extend(self.clients.hear_bundle(*from, bundle, &self.config, turn)?);
                owed.header.extend(&owed.joined);
            }
            Message::Declined { header, reason, .. } if is_client => {
                if let Some(round) = self.round.as_mut().filter(|round| round.digest == *header)
                    && let Some(place) =
                        round.registry.index_of(from).filter(|it| round.assigned.contains(it))
                {
                    round.declined.insert(place, *reason);
                    round.has_news |= !round.assigned.is_subset(&round.heard);
                }
            }
            Message::RecordsWanted { .. } if is_client => {}
            Message::Record { .. }
            | Message::RecordSigned { .. }
            | Message::Disclaimed { .. }
            | Message::Retired { .. }
                if self.uplinks.contains_key(from) =>
            {
                if let (Message::Record { record, .. }, Some(round), None) =
                    (message, &mut self.round, turn.refusal())
                {
                    round.owes_sum &= record.header != round.digest;
                }
                self.hear_aggregator(message, turn)?;
            }
            _ => return judge_sender(false, turn),
        }
        judge_sender(true, turn)
    }

    fn assign(&mut self, from: PeerId, assignment: &Assignment, owed: &mut Owed, turn: &Turn<'_>) -> Verdict {
        let Assignment { live, delegation, clients, remaining_ms, registry: change } = assignment;
        let is_free = self.linked_assigner().is_none();
        let (header, digest, (_, registry)) =
            (&live.header, live.header.digest(), self.uplinks.entry(from).or_default());
        if change.is_full {
            *registry = ClientRegistry::new();
        }
        if !change.register.is_empty() || !change.expire.is_empty() {
            registry.apply(&change.register, &change.expire, Counter::default());
        }
        let is_pinned = (registry.set().root, registry.len()) == (header.clients.root, header.clients.count);
        let is_asked = turn.tells(&from, |told| *told == Message::RegistryWanted);
        exactly(&[(!is_pinned, "it has the one that the header pins")], is_asked, "ask for the registry")?;
        let is_known = self.round.as_ref().is_some_and(|round| round.digest == digest);
        let is_later = self
            .round
            .as_ref()
            .is_none_or(|it| is_free || it.header.log != header.log || it.header.round < header.round);
        let conditions = [
            (is_pinned && clients.len() == header.clients.count, "its clients are not those of the header"),
            (header.params == self.config.params, "it has other parameters"),
            (
                header.aggregator == from && delegates(delegation, &self.config.me, header),
                "it is not delegated",
            ),
            (is_known || (is_later && is_live(live, digest)), "its round is old or not live"),
        ];
        exactly(&conditions, turn.refusal().is_none(), "accept an assignment")?;
        if turn.refusal().is_some() {
            return Ok(());
        }
        if self.delegation.replace(*delegation) != Some(*delegation) {
            owed.delegation.extend(self.clients.subscribers());
        }
        let assigned: BTreeSet<u32> = clients.iter_ones().collect();
        let place = |client: &PeerId| registry.index_of(client);
        if let Some(round) = self.round.as_mut().filter(|_| is_known) {
            let is_added = |it: u32| assigned.contains(&it) && !round.assigned.contains(&it);
            owed.header.extend(self.clients.subscribers().filter(|it| place(it).is_some_and(is_added)));
            // The aggregator may have lost the last sum.
            round.has_news |= !round.heard.is_empty();
            round.assigned = assigned;
            return Ok(());
        }
        let refused: BTreeSet<u32> = live.signatures.iter().flat_map(|one| one.refused.iter_ones()).collect();
        owed.header.extend(self.clients.subscribers());
        if header.repeat.is_none() {
            let served: BTreeSet<PeerId> = self.clients.served().collect();
            let is_omitted = |it: u32| !assigned.contains(&it) && !refused.contains(&it);
            owed.joined.extend(served.iter().filter(|it| place(it).is_some_and(is_omitted)));
            owed.left.extend(
                assigned.iter().filter_map(|it| Some(registry.at(*it)?.0)).filter(|it| !served.contains(it)),
            );
        }
        self.outcomes.open(header, turn.now);
        let remaining = Duration::from_millis((*remaining_ms).into());
        self.round = Some(Round {
            header: header.clone(),
            digest,
            registry: registry.clone(),
            closes_at: turn.now.after(remaining),
            places: BTreeMap::new(),
            refused,
            assigned,
            heard: BTreeSet::new(),
            declined: BTreeMap::new(),
            envelopes: Envelopes::default(),
            body: vec![0; header.params.vector_bytes()],
            owes_sum: true,
            has_news: false,
            sum_at: turn.now.after(remaining * 3 / 4),
            is_over: false,
        });
        Ok(())
    }
}

impl Round {
    fn judge_shown(&mut self, mut owed: BTreeSet<PeerId>, turn: &Turn<'_>) -> Verdict {
        for (to, sent) in &turn.sent {
            if let Message::LiveFor { live, place } = &**sent {
                let is_true =
                    place.iter().all(|it| it.bundle.peer == *to && is_in_set(it, &self.header.clients));
                need(
                    live.header == self.header && is_true,
                    "shows a client another header or a wrong place",
                )?;
                self.places.extend(place.as_ref().map(|proof| (*to, proof.index)));
            }
        }
        let is_idle = self.header.repeat.is_some() && self.assigned.is_empty() && self.heard.is_empty();
        let has_no_other_path = |place: u32| self.assigned.contains(&place) || self.refused.contains(&place);
        owed.retain(|it| {
            !self.is_over && !is_idle && self.registry.index_of(it).is_none_or(has_no_other_path)
        });
        need(
            turn.told(|it| matches!(it, Message::LiveFor { .. })) == owed,
            "does not show the header to exactly the clients that wait for it here",
        )
    }

    fn fold(&mut self, client: &PeerId, envelope: &Envelope, turn: &Turn<'_>) -> Verdict {
        let place = place_of((&self.header, self.digest), &self.registry, (client, envelope));
        let place = place.filter(|it| self.assigned.contains(it) || self.heard.contains(it));
        self.envelopes.judge(place, !self.is_over, turn)?;
        let Some(place) = place.filter(|_| turn.refusal().is_none()) else { return Ok(()) };
        need(
            self.places.contains_key(client),
            "accepts the envelope of a client that it has not shown the header",
        )?;
        if self.heard.insert(place) {
            self.has_news = true;
            self.body.iter_mut().zip(&envelope.body).for_each(|(byte, more)| *byte ^= more);
        }
        Ok(())
    }

    fn judge_sum(&mut self, to: PeerId, sum: &Sum) -> Verdict {
        self.owes_sum = false;
        need(
            (to, sum.header) == (self.header.aggregator, self.digest),
            "sends a sum to another aggregator or round",
        )?;
        let is_exact = sum.participants.iter_ones().eq(self.heard.iter().copied()) && sum.body == self.body;
        need(is_exact, "does not sum exactly the envelopes that it has accepted")?;
        self.declined.retain(|place, _| !self.heard.contains(place));
        need(
            sum.declined.iter().map(|(place, why)| (place, why)).eq(&self.declined),
            "misreports who has declined",
        )
    }

    /// A complete sum is sent at once, and others four times per resend interval from shortly before the deadline.
    fn judge_pace(
        &mut self,
        has_summed: bool,
        is_accepted: bool,
        resend: Duration,
        turn: &Turn<'_>,
    ) -> Verdict {
        let is_due = self.has_news && (self.sum_at <= turn.now || self.assigned.is_subset(&self.heard));
        let conditions = [
            (is_due && !self.is_over, "none is due"),
            (is_accepted && self.heard.is_subset(&self.assigned), "the aggregator would not take it"),
        ];
        exactly(&conditions, has_summed, "send a sum")?;
        if is_due {
            (self.has_news, self.sum_at) = (false, self.sum_at.max(turn.now.after(resend / 4)));
        } else if self.has_news && !self.is_over {
            turn.by(self.sum_at, "send a further sum")?;
        }
        if self.owes_sum && !self.heard.is_empty() {
            turn.by(if self.heard == self.assigned { turn.now } else { self.closes_at }, "send its sum")?;
        }
        Ok(())
    }
}
