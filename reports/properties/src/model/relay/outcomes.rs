//! Models what a relay passes from its aggregators to its clients: records, disclaimers, farewells and countersignatures.

use std::collections::{BTreeSet, VecDeque};

use litemap::LiteMap;
use zipnet_core::signatures::countersign::{Countersignatures, Exchange, Topic};
use zipnet_core::types::id::{LogId, PeerId, Round};
use zipnet_core::types::time::Time;
use zipnet_core::wire::message::{Header, Message};

use super::Relay;
use crate::model::aggregator::common::{
    DISCLAIMED_PER_ANSWER, HEADERS_KEPT, Records, TOPICS_KEPT, is_granted,
};
use crate::model::turn::{Turn, Verdict, need};

#[derive(Debug, Default)]
pub(super) struct Outcomes {
    log: Option<LogId>,
    records: Records,
    /// The newest disclaimers with their rounds, in order of arrival.
    disclaimed: VecDeque<(Round, Message)>,
    retired: Option<Message>,
    /// When it last asked for records on behalf of a client.
    asked_at: Option<Time>,
    /// By topic, oldest first.
    countersigned: VecDeque<Countersignatures>,
    /// The clients that have asked for countersignatures, and when each topic was last requested for them.
    pub(super) subscribers: BTreeSet<PeerId>,
    topics_asked_at: LiteMap<Topic, Time>,
}

impl Outcomes {
    pub(super) fn open(&mut self, header: &Header, now: Time) {
        if self.log.replace(header.log).is_some_and(|log| log != header.log) {
            (self.records, self.disclaimed) = Default::default();
        }
        self.records.expect(header.previous.round, now);
    }

    pub(super) fn greet(&self, turn: &Turn<'_>) -> Verdict {
        let sent =
            turn.sent.iter().map(|(_, sent)| &**sent).filter(|it| matches!(it, Message::Retired { .. }));
        need(sent.eq(&self.retired), "fails to send retirement notices to a new client")?;
        self.tells_disclaimers(Some(Round(0)), turn)
    }

    fn tells_disclaimers(&self, first: Option<Round>, turn: &Turn<'_>) -> Verdict {
        let owed =
            self.disclaimed.iter().rev().filter(|(round, _)| first.is_some_and(|first| *round >= first));
        let sent =
            turn.sent.iter().map(|(_, sent)| &**sent).filter(|it| matches!(it, Message::Disclaimed { .. }));
        need(
            sent.eq(owed.take(DISCLAIMED_PER_ANSWER).map(|(_, message)| message)),
            "does not send exactly the newest disclaimers",
        )
    }

    /// A set that adds anything is merged with the known one and forwarded.
    pub(super) fn countersign(&mut self, set: &Countersignatures, turn: &Turn<'_>) -> Verdict {
        let known =
            self.countersigned.iter().filter(|it| it.topic == set.topic).flat_map(|it| &it.signatures);
        if set.signatures.iter().all(|one| known.clone().any(|it| it == one)) {
            return need(
                turn.exchanged().all(|(_, it)| !matches!(it, Exchange::Signatures(_))),
                "repeats countersignatures",
            );
        }
        let mut merged = set.clone();
        merged.signatures.extend(known.filter(|(server, _)| set.of(server).is_none()));
        merged.signatures.truncate(zipnet_core::wire::SERVERS_MAX);
        let sent = turn.exchanged().filter(|(_, it)| matches!(it, Exchange::Signatures(it) if *it == merged));
        need(
            sent.map(|(to, _)| to).eq(self.subscribers.iter().copied()),
            "fails to forward countersignatures",
        )?;
        self.countersigned.retain(|it| it.topic != set.topic);
        self.countersigned.push_back(merged);
        self.countersigned.drain(..self.countersigned.len().saturating_sub(TOPICS_KEPT));
        Ok(())
    }
}

impl Relay {
    /// Clients get each message of an aggregator once, although standbys send the same ones.
    pub(super) fn hear_aggregator(&mut self, message: &Message, turn: &Turn<'_>) -> Verdict {
        let (outcomes, clients) = (&mut self.outcomes, self.clients.linked.keys().copied());
        let is_new = match message {
            Message::Disclaimed { disclaimers } => {
                let new =
                    disclaimers.first().filter(|_| outcomes.disclaimed.iter().all(|(_, it)| it != message));
                outcomes.disclaimed.extend(new.map(|one| (one.round, message.clone())));
                outcomes.disclaimed.drain(..outcomes.disclaimed.len().saturating_sub(HEADERS_KEPT));
                new.is_some()
            }
            Message::Retired { .. } => outcomes.retired.replace(message.clone()).as_ref() != Some(message),
            _ => {
                if let Message::Record { record, .. } = message {
                    outcomes.log.get_or_insert(record.log);
                }
                let ended = outcomes.records.hear(message, outcomes.log, |_, _| true, clients, turn)?;
                self.round.iter_mut().for_each(|round| round.is_over |= Some(round.digest) == ended);
                return Ok(());
            }
        };
        need(
            turn.told(|it| it == message).into_iter().eq(clients.filter(|_| is_new)),
            "does not forward exactly the disclaimers and retirement notices that are new",
        )
    }

    /// It asks its aggregators for a record that a header names, and for one that a client wants and it lacks.
    pub(super) fn judge_requests(&mut self, turn: &Turn<'_>) -> Verdict {
        let (outcomes, resend, mut wanted) = (&mut self.outcomes, self.config.resend, None);
        if let Some((from, Message::RecordsWanted { from: first })) = &turn.received
            && let Some(client) = self.clients.linked.get_mut(from)
        {
            let first = is_granted(&mut client.asked_at, resend, turn.now).then_some(*first);
            outcomes.records.judge_answer(first, turn)?;
            outcomes.tells_disclaimers(first, turn)?;
            wanted = first.filter(|it| {
                !outcomes.records.is_confirmed(*it) && is_granted(&mut outcomes.asked_at, resend, turn.now)
            });
        }
        let rounds = wanted.into_iter().chain(outcomes.records.due(resend, turn)?);
        let owed = rounds.flat_map(|round| self.accepted().map(move |to| (to, round)));
        let asked = turn.sent.iter().filter_map(|(to, sent)| match **sent {
            Message::RecordsWanted { from } => Some((*to, from)),
            _ => None,
        });
        need(asked.eq(owed), "does not ask its aggregators for exactly the records that it lacks")
    }

    pub(super) fn want_countersignatures(
        &mut self,
        client: PeerId,
        topic: Topic,
        turn: &Turn<'_>,
    ) -> Verdict {
        let Outcomes { countersigned, subscribers, topics_asked_at: asked_at, .. } = &mut self.outcomes;
        subscribers.insert(client);
        let sent = turn
            .exchanged()
            .filter_map(|(_, it)| if let Exchange::Signatures(set) = it { Some(set) } else { None });
        need(sent.eq(countersigned.iter().filter(|it| it.topic == topic)), "withholds countersignatures")?;
        asked_at.retain(|_, at| turn.now < at.after(self.config.resend));
        let has_begun = self
            .round
            .as_ref()
            .is_some_and(|it| it.header.log == topic.log && it.header.round >= topic.round);
        let is_due = has_begun && asked_at.len() < TOPICS_KEPT && !asked_at.contains_key(&topic);
        asked_at.extend(is_due.then_some((topic, turn.now)));
        let asked = turn.exchanged().filter(|(_, sent)| **sent == Exchange::Wanted(topic)).map(|(to, _)| to);
        need(
            asked.eq(self.accepted().filter(|_| is_due)),
            "does not ask for a topic once per resend interval",
        )
    }
}
