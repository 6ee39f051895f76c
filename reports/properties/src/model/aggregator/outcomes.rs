//! Models what an aggregator passes from servers to clients: records, disclaimers, farewells and countersignatures.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use litemap::LiteMap;
use zipnet_core::committee::FAREWELLS_KEPT;
use zipnet_core::machine::Input;
use zipnet_core::signatures::countersign::{Exchange, Kind, Topic};
use zipnet_core::types::id::{Digest, PeerId, Round};
use zipnet_core::types::time::Time;
use zipnet_core::wire::message::{Announcement, Disclaimer, Header, Message, Record};

use super::common::{DISCLAIMED_PER_ANSWER, HEADERS_KEPT, TOPICS_KEPT};
use super::{Aggregator, Log, Stage};
use crate::model::signatures::is_signed;
use crate::model::turn::{Turn, Verdict, exactly, need};
use crate::model::words::{is_farewell, roster};

/// An accepted header.
#[derive(Debug)]
pub(super) struct Known {
    round: Round,
    pub(super) digest: Digest,
    previous: Digest,
    roster: Vec<PeerId>,
    /// The servers that have not yet disclaimed it.
    undisclaimed: Vec<PeerId>,
}

#[derive(Debug, Default)]
pub(super) struct Countersigned {
    /// By server: the topics that it has countersigned, oldest first.
    topics: BTreeMap<PeerId, VecDeque<Topic>>,
    subscribers: BTreeSet<PeerId>,
    /// Whether each topic was forwarded, and when the servers may be asked for it.
    progress: LiteMap<Topic, (bool, Time)>,
}

impl Log {
    fn roster(&self, topic: &Topic) -> Option<&Vec<PeerId>> {
        let known = self.headers.iter().rfind(|it| it.round == topic.round).map(|it| &it.roster);
        known.or(self.records.roster(topic.round)).filter(|_| self.id == Some(topic.log))
    }
}

impl Aggregator {
    fn listeners(&self) -> BTreeSet<PeerId> {
        self.clients.keys().chain(self.relays.linked.keys()).copied().collect()
    }

    pub(super) fn remember(&mut self, header: &Header, digest: Digest, turn: &Turn<'_>) -> Verdict {
        let (round, previous, headers) = (header.round, header.previous.record, &mut self.log.headers);
        headers.push_back(Known {
            round,
            digest,
            previous,
            roster: roster(header),
            undisclaimed: roster(header),
        });
        headers.drain(..headers.len().saturating_sub(HEADERS_KEPT));
        self.log.records.expect(header.previous.round, turn.now);
        self.forwards_countersignatures(Topic { log: header.log, round, kind: Kind::Header }, turn)
    }

    /// A record must fit its header. If that is unknown, a majority of the trusted servers must have signed it.
    pub(super) fn record(&mut self, message: &Message, turn: &Turn<'_>) -> Verdict {
        // A standby sends records only on request.
        let listeners = if self.is_standby() { BTreeSet::new() } else { self.listeners() };
        let (Log { id, headers, records, farewells, fold, .. }, servers) = (&mut self.log, &self.servers);
        let is_credible = |record: &Record, signed: &BTreeSet<PeerId>| match headers
            .iter()
            .find(|it| it.round == record.round)
        {
            Some(it) => {
                (it.digest, it.previous, &it.roster) == (record.header, record.previous, &record.servers)
            }
            None => !servers.knows_none() && servers.suffice(signed, |it| farewells.contains_key(it)),
        };
        let ended = records.hear(message, *id, is_credible, listeners.into_iter(), turn)?;
        fold.iter_mut().filter(|fold| Some(fold.digest) == ended).for_each(|fold| fold.stage = Stage::Over);
        Ok(())
    }

    pub(super) fn judge_requests(&mut self, turn: &Turn<'_>) -> Verdict {
        let due = self
            .log
            .records
            .due(self.config.resend, turn)?
            .filter(|_| self.servers.of_log().next().is_some());
        let mut asked = None;
        for (to, sent) in &turn.sent {
            if let Message::RecordsWanted { from } = **sent {
                asked = Some(from);
            }
            if matches!(**sent, Message::RecordsWanted { .. } | Message::RegistryWanted | Message::Propose(_))
            {
                need(
                    self.servers.of_log().any(|it| it == to),
                    "turns to a server that does not serve its log",
                )?;
            }
        }
        need(asked == due, "does not ask for exactly the record that it lacks")
    }

    /// It keeps the disclaimers up to the first invalid one, and forwards those of a header once it has them all.
    pub(super) fn disclaim(&mut self, disclaimers: &[Disclaimer], turn: &Turn<'_>) -> Verdict {
        let (log, mut complete) = (&mut self.log, Vec::new());
        let are_valid = disclaimers.iter().filter(|one| Some(one.log) == log.id).all(|one| {
            let Some(known) = log.headers.iter_mut().find(|it| it.digest == one.header) else { return true };
            let is_missing = known.undisclaimed.contains(&one.server);
            if is_missing && one.round == known.round && is_signed(one) {
                known.undisclaimed.retain(|server| *server != one.server);
                complete.extend(known.undisclaimed.is_empty().then_some(one.header));
                return true;
            }
            !is_missing && known.roster.contains(&one.server)
        });
        exactly(&[(are_valid, "one of them is invalid")], turn.refusal().is_none(), "accept disclaimers")?;
        need(
            self.listeners().iter().all(|to| disclaimed(to, turn).eq(complete.iter().copied())),
            "does not forward exactly the disclaimers that have become complete",
        )
    }

    pub(super) fn retire(&mut self, announcements: &[Announcement], turn: &Turn<'_>) -> Verdict {
        let log = &mut self.log;
        let is_new =
            |it: &&Announcement| Some(it.log) == log.id && log.farewells.get(&it.server) < Some(&it.counter);
        let new: Vec<&Announcement> = announcements.iter().filter(is_new).collect();
        let are_valid = new.iter().all(|said| is_farewell(said));
        exactly(
            &[(are_valid, "one of them is invalid")],
            turn.refusal().is_none(),
            "accept retirement notices",
        )?;
        let mut has_news = false;
        for said in new.into_iter().filter(|_| are_valid) {
            // Without room, the notice of a trusted server displaces another, preferably that of an untrusted one.
            if log.farewells.len() == FAREWELLS_KEPT && !log.farewells.contains_key(&said.server) {
                let displaced = log.farewells.keys().copied().min_by_key(|it| self.servers.knows(it));
                let Some(displaced) = displaced.filter(|_| self.servers.knows(&said.server)) else {
                    continue;
                };
                log.farewells.remove(&displaced);
            }
            log.farewells.insert(said.server, said.counter);
            has_news = true;
        }
        let owed = if has_news { self.listeners() } else { BTreeSet::new() };
        self.tells_farewells(&owed, turn)
    }

    fn tells_farewells(&self, owed: &BTreeSet<PeerId>, turn: &Turn<'_>) -> Verdict {
        let has_all = |it: &Message| {
            matches!(it, Message::Retired { announcements }
                if announcements.iter().map(|one| (&one.server, &one.counter)).eq(&self.log.farewells))
        };
        need(
            turn.told(has_all) == *owed,
            "does not send the retirement notices to exactly those that lack some",
        )
    }

    /// A new client or relay is sent what it may have missed.
    pub(super) fn greets(&self, peer: PeerId, turn: &Turn<'_>) -> Verdict {
        self.tells_farewells(&(!self.log.farewells.is_empty()).then_some(peer).into_iter().collect(), turn)?;
        self.tells_disclaimers(peer, Some(Round(0)), turn)
    }

    /// Checks the answer to a request for the records from `first` on. `None` if the request comes too soon.
    pub(super) fn answers(&self, peer: PeerId, first: Option<Round>, turn: &Turn<'_>) -> Verdict {
        self.log.records.judge_answer(first, turn)?;
        self.tells_disclaimers(peer, first, turn)
    }

    fn tells_disclaimers(&self, peer: PeerId, first: Option<Round>, turn: &Turn<'_>) -> Verdict {
        let is_owed =
            |it: &&Known| it.undisclaimed.is_empty() && first.is_some_and(|first| it.round >= first);
        let owed = self.log.headers.iter().rev().filter(is_owed).take(DISCLAIMED_PER_ANSWER);
        need(
            disclaimed(&peer, turn).eq(owed.map(|it| it.digest)),
            "does not send exactly the newest disclaimers",
        )
    }

    pub(super) fn judge_countersignatures(&mut self, turn: &Turn<'_>) -> Verdict {
        if let Some(Input::Unlinked { peer }) = turn.common {
            self.countersigned.subscribers.remove(peer);
        }
        let Some(Input::Exchanged { from, exchange }) = turn.common else { return Ok(()) };
        let exchange = &**exchange;
        let may_send = match exchange {
            Exchange::Signatures(set) => self.servers.trusts(from) && set.of(from).is_some(),
            Exchange::Wanted(_) => self.knows_client(from) || self.relays.linked.contains_key(from),
            Exchange::RelayWanted => false,
            Exchange::RelayOffered { .. } => return Ok(()),
        };
        exactly(&[(may_send, "its sender may not send it")], turn.refusal().is_none(), "handle an exchange")?;
        match exchange {
            Exchange::Signatures(set) if may_send => {
                let (all, headers) = (&mut self.countersigned.topics, &self.log.headers);
                if !all.contains_key(from) {
                    all.retain(|it, _| {
                        self.servers.linked.contains_key(it)
                            || headers.iter().any(|known| known.roster.contains(it))
                    });
                }
                let topics = all.entry(*from).or_default();
                topics.retain(|topic| *topic != set.topic);
                topics.push_back(set.topic);
                topics.drain(..topics.len().saturating_sub(TOPICS_KEPT));
                self.forwards_countersignatures(set.topic, turn)
            }
            Exchange::Wanted(topic) if may_send => self.answers_with_countersignatures(*from, *topic, turn),
            _ => Ok(()),
        }
    }

    /// The servers that have countersigned a topic, and those of its roster that have not, if that is known.
    fn countersigners(&mut self, topic: Topic) -> (Vec<PeerId>, Option<Vec<PeerId>>) {
        let Countersigned { topics, progress, .. } = &mut self.countersigned;
        let signed: Vec<PeerId> =
            topics.iter().filter(|(_, all)| all.contains(&topic)).map(|(it, _)| *it).collect();
        let missing = self
            .log
            .roster(&topic)
            .map(|all| all.iter().copied().filter(|it| !signed.contains(it)).collect());
        if missing.is_some() && !progress.contains_key(&topic) {
            progress.retain(|topic, _| self.log.roster(topic).is_some());
        }
        (signed, missing)
    }

    fn forwards_countersignatures(&mut self, topic: Topic, turn: &Turn<'_>) -> Verdict {
        if self.countersigned.topics.is_empty() && self.countersigned.progress.is_empty() {
            return Ok(());
        }
        let is_due = self.countersigners(topic).1.is_some_and(|missing| {
            let (is_forwarded, _) = self.countersigned.progress.entry(topic).or_default();
            missing.is_empty() && !core::mem::replace(is_forwarded, true)
        });
        let owed = self.countersigned.subscribers.iter().copied().filter(|_| is_due);
        need(
            turn.exchanged().map(|(to, _)| to).eq(owed),
            "does not forward complete countersignatures exactly once",
        )
    }

    fn answers_with_countersignatures(&mut self, client: PeerId, topic: Topic, turn: &Turn<'_>) -> Verdict {
        self.countersigned.subscribers.insert(client);
        let (signed, missing) = self.countersigners(topic);
        let mut owed = Vec::new();
        if let Some(missing) = missing {
            let (_, ask_at) = self.countersigned.progress.entry(topic).or_default();
            if *ask_at <= turn.now {
                *ask_at = turn.now.after(self.config.resend);
                owed.extend(missing.into_iter().filter(|it| self.servers.linked.contains_key(it)));
            }
        }
        let asked = turn.exchanged().filter(|(_, sent)| **sent == Exchange::Wanted(topic));
        need(asked.map(|(to, _)| to).eq(owed), "does not ask for exactly the missing countersignatures")?;
        let has_all = |sent: &Exchange| matches!(sent, Exchange::Signatures(set) if set.signatures.iter().map(|(it, _)| it).eq(&signed));
        need(turn.exchanged().any(|(to, sent)| to == client && has_all(sent)), "withholds countersignatures")
    }
}

/// The headers whose disclaimers the step sends to a peer.
fn disclaimed(peer: &PeerId, turn: &Turn<'_>) -> impl Iterator<Item = Digest> {
    turn.sent.iter().filter_map(move |(to, sent)| match &**sent {
        Message::Disclaimed { disclaimers } if to == peer => Some(disclaimers.first()?.header),
        _ => None,
    })
}
