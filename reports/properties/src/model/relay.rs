//! The reference model of a relay: what it puts into its sums, when it sends them, and which peers get its messages.

mod clients;

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::machine::Input;
use zipnet_core::relay::Config;
use zipnet_core::signatures::countersign::Exchange;
use zipnet_core::types::id::{Digest, PeerId};
use zipnet_core::types::time::Time;
use zipnet_core::wire::message::{Envelope, Header, Message};
use zipnet_core::wire::relay::{Assignment, RelayMessage, Sum};

use self::clients::Clients;
use super::signatures::is_in_set;
use super::turn::{Turn, Verdict, need};
use super::words::delegates;

#[derive(Debug)]
pub(super) struct Relay {
    config: Config,
    /// The linked clients that have asked for a relay.
    subscribers: BTreeSet<PeerId>,
    clients: Clients,
    round: Option<Round>,
    stopped: bool,
}

#[derive(Debug)]
struct Round {
    header: Header,
    digest: Digest,
    /// The aggregator's fold deadline.
    closes_at: Time,
    /// The registry position that was sent to each client.
    places: BTreeMap<PeerId, u32>,
    assigned: BTreeSet<u32>,
    heard: BTreeSet<u32>,
    body: Vec<u8>,
    /// Whether a sum is due by the fold deadline: none was sent, and the aggregator can take one.
    owes_sum: bool,
}

impl Relay {
    pub(super) fn new(config: &Config) -> Self {
        Self {
            config: config.clone(),
            subscribers: BTreeSet::new(),
            clients: Clients::default(),
            round: None,
            stopped: false,
        }
    }

    pub(super) fn judge(&mut self, turn: &Turn<'_>) -> Verdict {
        self.stopped |= matches!(turn.common, Some(Input::Stop));
        match turn.common {
            _ if self.stopped => return Ok(()),
            Some(Input::Exchanged { from, exchange }) if **exchange == Exchange::RelayWanted => {
                self.subscribers.insert(*from);
            }
            Some(Input::Linked { peer, .. } | Input::Unlinked { peer }) => {
                self.subscribers.remove(peer);
                self.round.iter_mut().for_each(|round| round.owes_sum &= round.header.aggregator != *peer);
            }
            _ => {}
        }
        self.clients.judge(turn, &self.subscribers)?;
        if let (Some((from, RelayMessage::Assignment(assignment))), None) =
            (turn.relay_received(), turn.refusal())
        {
            self.assign(from, &assignment, turn.now)?;
        }
        if let Some(round) = &mut self.round {
            round.follow(turn)?;
        }
        for (to, sent) in turn.relay_sent() {
            let is_announced = self.subscribers.contains(&to) || self.config.aggregators.contains(&to);
            need(is_announced, "sends a relay message to a client that has not asked for a relay")?;
            if let RelayMessage::Sum(sum) = sent {
                self.round.as_mut().ok_or("sends a sum without an assignment")?.judge_sum(to, &sum)?;
            }
        }
        match &self.round {
            Some(round) if round.owes_sum && !round.heard.is_empty() => turn
                .by(if round.heard == round.assigned { turn.now } else { round.closes_at }, "send its sum"),
            Some(_) | None => Ok(()),
        }
    }

    fn assign(&mut self, from: PeerId, assignment: &Assignment, now: Time) -> Verdict {
        let header = &assignment.live.header;
        let is_own = self.config.aggregators.contains(&from) && header.aggregator == from;
        need(
            is_own && delegates(&assignment.delegation, &self.config.me, header),
            "accepts an assignment without a delegation",
        )?;
        let assigned = assignment.clients.iter_ones().collect();
        match &mut self.round {
            Some(round) if round.header == *header => round.assigned = assigned,
            round => {
                *round = Some(Round {
                    header: header.clone(),
                    digest: header.digest(),
                    closes_at: now.after(core::time::Duration::from_millis(assignment.remaining_ms.into())),
                    places: BTreeMap::new(),
                    assigned,
                    heard: BTreeSet::new(),
                    body: vec![0; header.params.vector_bytes()],
                    owes_sum: true,
                });
            }
        }
        Ok(())
    }
}

impl Round {
    fn follow(&mut self, turn: &Turn<'_>) -> Verdict {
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
        match (&turn.received, turn.refusal()) {
            (Some((from, Message::Envelope(envelope))), None) => self.fold(from, envelope),
            (Some((_, Message::Record { record, .. })), None) => {
                self.owes_sum &= record.header != self.digest;
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn fold(&mut self, client: &PeerId, envelope: &Envelope) -> Verdict {
        let place = *self
            .places
            .get(client)
            .ok_or("accepts the envelope of a client that it has not shown the header")?;
        need(envelope.header == self.digest, "accepts an envelope of another round")?;
        if self.heard.insert(place) {
            need(self.assigned.contains(&place), "folds a client that was not assigned to it")?;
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
        need(is_exact, "does not sum exactly the envelopes that it has accepted")
    }
}
