//! The `receipts` property: a client reports the outcome of each message correctly, once and promptly.
//!
//! A violation reveals a client that misleads its publisher, which would then lose a message or send it twice. It
//! also reveals one that sends a message twice, after its expiry or away from its moment, which can identify the author.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use litemap::LiteMap;
use zipnet_core::checks::{Mixed, Mixture};
use zipnet_core::machine::{Outcome, RequestId};
use zipnet_core::types::id::{Digest, LogId, PeerId, Role, Round};
use zipnet_core::types::time::Time;
use zipnet_core::wire::message::{Header, Record};
use zipnet_facts::Fact;
use zipnet_link::control::Fate;

use crate::cluster::Cluster;
use crate::digests::{hash, messages};
use crate::observation::{Answer, Internal, Seen, Subject};
use crate::property::Property;

mod expiry;
mod moments;
mod publisher;

/// How many headers and records are remembered. Clients report no outcomes for older rounds.
const NEWEST: usize = 128;

/// The number of rounds within which a client must report the outcome of a message whose round has a record.
const TOLD_AFTER: u64 = 40;

/// Checks each reported outcome. Facts show whether the client has seen the record that the outcome depends on. Where
/// envelopes and records can be observed, the outcome is also compared with their contents, as long as no server is
/// Byzantine, so that each round has only one record.
#[derive(Debug, Default)]
pub(crate) struct Receipts {
    clients: LiteMap<usize, Client>,
    /// Headers under which a message was sealed.
    headers: Newest<Sealed>,
    /// The servers that have disclaimed each header. A client may still seal under it later.
    disclaimed: Newest<BTreeSet<PeerId>>,
    /// The servers that have signed each record. Empty where keyrings cannot be observed.
    signed: Newest<BTreeSet<PeerId>>,
    expiries: expiry::Expiries,
    cases: u64,
}

/// What one process of a client has reported.
#[derive(Debug, Default)]
struct Client {
    /// Whether its start was observed and no facts are missing since.
    whole: bool,
    outcomes: BTreeSet<RequestId>,
    /// The records that it has reported as confirmed, by round.
    confirmed: BTreeMap<Round, (LogId, Digest)>,
    /// Under which first header each message was sealed.
    sealed: LiteMap<RequestId, Digest>,
    /// The repeats of that header that hold it.
    repeats: LiteMap<RequestId, Vec<Digest>>,
    /// A message whose outcome is due at this moment, and the violation if the moment passes without it.
    overdue: Option<(Time, RequestId, String)>,
    receipts: publisher::Owed,
    moments: moments::Moments,
}

/// The `NEWEST` most recently added values, by digest.
#[derive(Debug)]
struct Newest<T>(VecDeque<(Digest, T)>);

impl<T> Default for Newest<T> {
    fn default() -> Self {
        Self(VecDeque::new())
    }
}

impl<T> Newest<T> {
    fn get(&self, digest: &Digest) -> Option<&T> {
        self.0.iter().rev().find(|(other, _)| other == digest).map(|(_, found)| found)
    }

    fn get_mut(&mut self, digest: &Digest) -> Option<&mut T> {
        self.0.iter_mut().rev().find(|(other, _)| other == digest).map(|(_, found)| found)
    }

    /// Returns the value for `digest`, inserting it and evicting the oldest if necessary.
    fn get_or_make(&mut self, digest: Digest, make: impl FnOnce() -> T) -> &mut T {
        if self.get(&digest).is_none() {
            if self.0.len() == NEWEST {
                self.0.pop_front();
            }
            self.0.push_back((digest, make()));
        }
        self.get_mut(&digest).expect("it is there by now")
    }
}

/// What is known of a header.
#[derive(Debug)]
struct Sealed {
    header: Header,
    /// Hashes of what clients have sealed.
    payloads: BTreeMap<PeerId, Digest>,
    /// The clients whose pads a server has removed.
    read: BTreeSet<PeerId>,
    /// Hashes of what its record holds, if there is one.
    broadcast: Option<BTreeMap<Digest, u32>>,
    /// The number of participants in that record.
    participants: Option<u32>,
}

impl Receipts {
    fn mixed(&mut self, client: PeerId, mixed: &Mixed<'_>) {
        if let (Mixture::Partial { .. }, Some(sealed)) = (mixed.what, self.headers.get_mut(&mixed.digest)) {
            sealed.read.extend(mixed.pads.iter().map(|(client, _)| *client));
        }
        let Mixture::Envelope { payload: Some(payload) } = mixed.what else { return };
        let sealed = self.headers.get_or_make(mixed.digest, || Sealed {
            header: mixed.header.clone(),
            payloads: BTreeMap::new(),
            read: BTreeSet::new(),
            broadcast: None,
            participants: None,
        });
        sealed.payloads.entry(client).or_insert_with(|| hash(payload));
    }

    fn record(&mut self, record: &Record) {
        if let Some(sealed) = self.headers.get_mut(&record.header) {
            sealed.broadcast.get_or_insert_with(|| messages(&sealed.header.params, record));
            sealed.participants.get_or_insert_with(|| record.participants.count_ones());
        }
    }

    /// Checks a client that seals a message. Each earlier message must
    /// have an outcome or have been sealed recently. The first header after a long absence causes both the envelope and
    /// that outcome, in either order.
    fn sealed(
        &mut self,
        at: Time,
        subject: &Subject,
        request: RequestId,
        header: Digest,
        cluster: &Cluster,
    ) -> Result<(), String> {
        let sealed = |header: &Digest| self.headers.get(header);
        let client = self.clients.entry(subject.node).or_default();
        let is_reported = client.outcomes.contains(&request);
        if sealed(&header).is_some_and(|sealed| sealed.header.repeat.is_some()) {
            // A message that expires stays in its series, and no further outcome is due.
            if !is_reported {
                client.repeats.entry(request).or_default().push(header);
            }
            return Ok(());
        }
        let end = self
            .expiries
            .ended_by(at, subject.node, request, cluster)
            .or(is_reported.then_some("its outcome"));
        if let Some(end) = end.filter(|_| !subject.is_byzantine) {
            return Err(format!("{} sealed message {} after {end}", subject.name, request.0));
        }
        client.repeats.remove(&request);
        let owed = sealed(&header).map(|now| now.header.round).and_then(|now| {
            let mut earlier = client.sealed.iter().take_while(|(other, _)| **other < request);
            earlier.find_map(|(request, header)| {
                // It takes longer to learn that a round was abandoned.
                let round = sealed(header).filter(|sealed| sealed.broadcast.is_some())?.header.round;
                (round.0.saturating_add(TOLD_AFTER) <= now.0).then_some((*request, round, now))
            })
        });
        let is_again = client.sealed.insert(request, header).is_some();
        let has_drifted = cluster.drifted_until(subject.node) > client.moments.sent_at(request);
        let timing = client.moments.sealed(at, request).err().filter(|_| !has_drifted);
        if let Some(how) = is_again.then(|| "again".to_owned()).or(timing).filter(|_| !subject.is_byzantine) {
            return Err(format!("{} seals message {} {how}", subject.name, request.0));
        }
        if let Some((owed, round, now)) = owed.filter(|_| !subject.is_byzantine) {
            let violation = format!(
                "{} sealed a message in {now}, but never reported the outcome of message {}, which it sealed in {round}",
                subject.name, owed.0
            );
            client.overdue.get_or_insert((at, owed, violation));
        }
        Ok(())
    }

    /// Checks a reported outcome against the record and the disclaimers of a header.
    fn judge(
        &self,
        subject: &Subject,
        header: &Digest,
        outcome: Outcome,
        confirmed: Option<&Digest>,
    ) -> Result<(), String> {
        let Some(sealed) = self.headers.get(header) else { return Ok(()) };
        let Some(payload) = sealed.payloads.get(&subject.peer) else { return Ok(()) };
        let (name, round, told) = (&subject.name, sealed.header.round, outcome.name());
        let is_there = sealed.broadcast.as_ref().map(|broadcast| broadcast.contains_key(payload));
        // Another client may have sent the same payload.
        let is_its_own = sealed.payloads.values().filter(|other| *other == payload).count() == 1;
        // Counts the servers of the roster that are not in a set.
        let missing = |those: Option<&BTreeSet<PeerId>>| {
            let is_missing = |server: PeerId| those.is_none_or(|those| !those.contains(&server));
            sealed.header.servers.iter().filter(|server| is_missing(server.peer)).count()
        };
        let undisclaimed = missing(self.disclaimed.get(header));
        let unsigned = confirmed.map_or(0, |record| missing(self.signed.get(record)));
        match (outcome, is_there) {
            (Outcome::Landed | Outcome::Collided, _) if unsigned > 0 && !self.signed.0.is_empty() => {
                Err(format!(
                    "{name} reported that its message {told}, but {unsigned} servers have not signed the \
                     record of {round}"
                ))
            }
            (Outcome::Landed, Some(false)) => {
                Err(format!("{name} reported that its message {told}, but the record of {round} lacks it"))
            }
            (Outcome::Collided | Outcome::Dropped, Some(true)) if is_its_own => {
                Err(format!("{name} reported its message as {told}, but the record of {round} contains it"))
            }
            (Outcome::Dropped, Some(false)) if sealed.read.contains(&subject.peer) => {
                Err(format!("{name} reported its message as {told}, but its envelope was read in {round}"))
            }
            // A repeat that stayed unread does not free its message.
            (Outcome::Collided, None) if sealed.header.repeat.is_some() && undisclaimed == 0 => Ok(()),
            (Outcome::Landed | Outcome::Collided, None) => {
                Err(format!("{name} reported that its message {told}, but {round} has no record"))
            }
            (Outcome::Dropped, None) if undisclaimed > 0 => Err(format!(
                "{name} reported its message as {told}, but {undisclaimed} servers have not disclaimed {round}"
            )),
            _ => Ok(()),
        }
    }

    fn published(
        &mut self,
        subject: &Subject,
        (request, outcome, round): (RequestId, Outcome, Round),
        cluster: &Cluster,
    ) -> Result<(), String> {
        self.cases += 1;
        let client = self.clients.entry(subject.node).or_default();
        let name = &subject.name;
        client.overdue.take_if(|(_, owed, _)| *owed == request);
        if !client.outcomes.insert(request) {
            return Err(format!("{name} reported the outcome of message {} twice", request.0));
        }
        let needs_record = matches!(outcome, Outcome::Landed | Outcome::Collided);
        let confirmed = client.confirmed.get(&round).copied();
        if client.whole && needs_record && confirmed.is_none() {
            return Err(format!(
                "{name} reported that a message {} in {round}, whose record it has not seen confirmed",
                outcome.name()
            ));
        }
        let repeats = client.repeats.remove(&request).unwrap_or_default();
        let first = client.sealed.remove(&request);
        let mut rounds = repeats.iter().chain(&first).filter_map(|header| self.headers.get(header));
        let size = rounds
            .find(|it| it.header.round == round && !cluster.has_had_byzantine_server())
            .and_then(|it| it.participants);
        client
            .receipts
            .logs(request, Fate { outcome, round }, size)
            .map_err(|how| format!("{name} {how}"))?;
        match first {
            Some(first) if !cluster.has_had_byzantine_server() => {
                self.judge_series(subject, first, &repeats, outcome, round)
            }
            Some(_) | None => Ok(()),
        }
    }

    /// A message lands in one round of its series. It is lost only if the client knows the result of every round that
    /// held it.
    fn judge_series(
        &self,
        subject: &Subject,
        first: Digest,
        repeats: &[Digest],
        outcome: Outcome,
        round: Round,
    ) -> Result<(), String> {
        // An earlier log may have a record with the number of a round that was abandoned in this one.
        let log =
            repeats.iter().chain([&first]).find_map(|header| Some(self.headers.get(header)?.header.log));
        let confirmed = |round: Round| {
            let (of, record) = self.clients.get(&subject.node)?.confirmed.get(&round)?;
            (Some(*of) == log).then_some(record)
        };
        let is_whole = self.clients.get(&subject.node).is_some_and(|client| client.whole);
        if is_whole && log.is_some() && outcome == Outcome::Landed && confirmed(round).is_none() {
            let name = &subject.name;
            return Err(format!("{name} reported that a message landed in {round} of another log"));
        }
        let mut repeats = repeats.iter().filter_map(|header| Some((header, self.headers.get(header)?)));
        let landing = repeats.clone().find(|(_, it)| outcome == Outcome::Landed && it.header.round == round);
        self.judge(subject, landing.map_or(&first, |(header, _)| header), outcome, confirmed(round))?;
        if !matches!(outcome, Outcome::Collided) {
            return Ok(());
        }
        repeats.try_for_each(|(header, Sealed { header: Header { round, .. }, broadcast, .. })| {
            if broadcast.is_some() && confirmed(*round).is_none() {
                let name = &subject.name;
                return Err(format!(
                    "{name} reported a message as lost without the confirmed record of {round}"
                ));
            }
            self.judge(subject, header, outcome, confirmed(*round))
        })
    }
}

impl Property for Receipts {
    fn name(&self) -> &'static str {
        "receipts"
    }

    fn see(&mut self, now: Time, subject: &Subject, seen: Seen<'_>, cluster: &Cluster) -> Result<(), String> {
        let may_have_missed = |request| {
            self.clients.get(&subject.node).is_some_and(|client| client.moments.may_have_missed(now, request))
        };
        self.expiries
            .see(now, subject, seen, cluster, may_have_missed)
            .map_err(|how| format!("{} {how}", subject.name))?;
        if let Seen::Step(step) = seen {
            if subject.role == Role::Client {
                self.clients.entry(subject.node).or_default().moments.step(now, step);
            }
            return Ok(());
        }
        if seen.begins() || seen.is_gap() {
            // Request ids start over in each process.
            let whole = seen.begins();
            self.clients.insert(subject.node, Client { whole, ..Client::default() });
        }
        if let Some(Client { overdue: Some((at, _, violation)), .. }) = self.clients.get(&subject.node)
            && *at < now
        {
            return Err(violation.clone());
        }
        match seen {
            Seen::Internal(Internal::Mixed(mixed)) => self.mixed(subject.peer, mixed),
            Seen::Internal(Internal::Record(record)) => self.record(record),
            Seen::Internal(Internal::Signed(record)) => {
                self.signed.get_or_make(*record, BTreeSet::new).insert(subject.peer);
            }
            Seen::Answer(Answer::Receipt { request, got }) if !subject.is_byzantine => {
                let owed = &mut self.clients.entry(subject.node).or_default().receipts;
                return owed.gets(request, got).map_err(|how| format!("{} {how}", subject.name));
            }
            Seen::Internal(Internal::Sealed { request, header }) => {
                return self.sealed(now, subject, request, header, cluster);
            }
            _ => match seen.fact() {
                Some(Fact::RecordSeen { log, round, record, confirmed: true, .. }) => {
                    self.clients.entry(subject.node).or_default().confirmed.insert(*round, (*log, *record));
                }
                Some(Fact::Disclaimed { header, .. }) => {
                    self.disclaimed.get_or_make(*header, BTreeSet::new).insert(subject.peer);
                }
                Some(Fact::Published { request, outcome, round }) if !subject.is_byzantine => {
                    return self.published(subject, (*request, *outcome, *round), cluster);
                }
                _ => {}
            },
        }
        Ok(())
    }

    fn follows_steps(&self) -> bool {
        true
    }

    fn cases(&self) -> u64 {
        self.cases
    }

    fn cannot_tell(&self, _: &Cluster) -> Option<&'static str> {
        (self.cases == 0).then_some("no client reported the outcome of a message")
    }
}

#[cfg(test)]
mod tests {
    use core::time::Duration;

    use zipnet_core::layout::params::RoundParams;
    use zipnet_core::layout::slot::write_slot;

    use zipnet_core::layout::coded::Decoded;

    use super::super::sample::{
        Judge, RecordSample, coded_record, delivered, disclaimed, first_header, header_digest, lines_lost,
        record, repeat_header, started,
    };
    use super::*;

    const PAYLOAD: [u8; 240] = [5; 240];

    fn told(outcome: Outcome) -> Fact {
        Fact::Published { request: RequestId(1), outcome, round: Round(1) }
    }

    /// The property after a client has sealed a message.
    fn judge() -> Judge<Receipts> {
        let mut judge = Judge::new(Receipts::default());
        judge.see("client-1", started()).expect("a start");
        judge.envelope("client-1", 1, Some(&PAYLOAD)).expect("a message");
        let sealed = Seen::Internal(Internal::Sealed { request: RequestId(1), header: header_digest(1, 1) });
        judge.see("client-1", sealed).expect("an envelope");
        judge
    }

    /// A record that holds the message, or not.
    fn broadcast(holds: bool) -> RecordSample {
        let mut sample = record(1, Digest::default());
        if holds {
            let vector = &mut sample.0.broadcast;
            write_slot(&RoundParams::DEFAULT, &header_digest(1, 1), 3, &PAYLOAD, 0xff, vector);
        }
        sample
    }

    fn show(judge: &mut Judge<Receipts>, record: &RecordSample) {
        judge.fact("client-1", record.seen()).expect("a record");
        judge.see("client-1", record.whole()).expect("the whole of it");
    }

    #[test]
    fn a_message_is_sealed_once_even_if_it_stayed_unread() {
        let mut judge = judge();
        ["server-1", "server-2"].iter().try_for_each(|server| judge.fact(server, disclaimed(1))).unwrap();

        judge.envelope("client-1", 2, Some(&PAYLOAD)).unwrap();
        let again = judge.see(
            "client-1",
            Seen::Internal(Internal::Sealed { request: RequestId(1), header: header_digest(2, 1) }),
        );
        assert!(again.unwrap_err().contains("again"));
    }

    #[test]
    fn what_the_record_says_may_be_told_once() {
        for (holds, right, wrong) in [
            (true, &[Outcome::Landed, Outcome::Unknown][..], &[Outcome::Collided, Outcome::Dropped][..]),
            (false, &[Outcome::Collided, Outcome::Dropped, Outcome::Unknown], &[Outcome::Landed]),
        ] {
            for outcome in right {
                let mut judge = judge();
                show(&mut judge, &broadcast(holds));
                judge.fact("client-1", told(*outcome)).expect("it is so");
                judge.fact("client-1", told(*outcome)).expect_err("and is told again");
            }
            for outcome in wrong {
                let mut judge = judge();
                show(&mut judge, &broadcast(holds));
                judge.fact("client-1", told(*outcome)).expect_err("it is not so");
            }
        }
    }

    #[test]
    fn a_client_does_not_keep_to_itself_what_became_of_a_message() {
        let seals = |judge: &mut Judge<Receipts>, request, round| {
            judge.envelope("client-1", round, Some(&PAYLOAD)).expect("a message");
            judge.see(
                "client-1",
                Seen::Internal(Internal::Sealed {
                    request: RequestId(request),
                    header: header_digest(round, 1),
                }),
            )
        };
        let mut owes = judge();
        show(&mut owes, &broadcast(true));
        seals(&mut owes, 2, TOLD_AFTER).expect("it may take a while");
        seals(&mut owes, 3, TOLD_AFTER + 1).expect("the outcome may follow at once");
        owes.pass(Duration::from_nanos(1));
        owes.fact("client-1", told(Outcome::Unknown)).expect_err("that is too long");
        let mut returns = judge();
        show(&mut returns, &broadcast(true));
        seals(&mut returns, 2, TOLD_AFTER + 1).expect("it was away");
        returns.fact("client-1", told(Outcome::Unknown)).expect("the same header ends the wait");
        returns.pass(Duration::from_secs(3));
        seals(&mut returns, 3, TOLD_AFTER + 2).expect("nothing is owed");
        let mut tells = judge();
        show(&mut tells, &broadcast(true));
        tells.fact("client-1", told(Outcome::Unknown)).expect("a word");
        seals(&mut tells, 3, TOLD_AFTER + 1).expect("nothing is owed");
    }

    #[test]
    fn a_message_has_landed_only_if_the_whole_roster_has_signed() {
        for (signers, is_so) in [(&["server-1"][..], false), (&["server-1", "server-2"], true)] {
            let (mut judge, record) = (judge(), broadcast(true));
            for server in signers {
                judge.see(server, Seen::Internal(Internal::Signed(&record.0.digest()))).expect("a signature");
            }
            show(&mut judge, &record);
            assert_eq!(judge.fact("client-1", told(Outcome::Landed)).is_ok(), is_so, "{signers:?}");
        }
    }

    #[test]
    fn a_message_of_a_round_without_a_record_is_dropped_if_all_servers_disclaim_it() {
        for outcome in [Outcome::Landed, Outcome::Collided, Outcome::Dropped] {
            judge().fact("client-1", told(outcome)).expect_err("nobody can know that");
        }
        judge().fact("client-1", told(Outcome::Unknown)).expect("that is always so");
        let mut judge = judge();
        judge.fact("server-1", disclaimed(1)).expect("one of two");
        judge.fact("server-2", disclaimed(1)).expect("the other");
        judge.fact("client-1", told(Outcome::Dropped)).expect("nobody has read it");
    }

    #[test]
    fn a_message_may_be_sealed_after_the_round_was_disclaimed() {
        let mut judge = Judge::new(Receipts::default());
        judge.see("client-1", started()).expect("a start");
        judge.fact("server-1", disclaimed(1)).expect("one of two");
        judge.fact("server-2", disclaimed(1)).expect("the other");
        judge.envelope("client-1", 1, Some(&PAYLOAD)).expect("a message");
        let sealed = Seen::Internal(Internal::Sealed { request: RequestId(1), header: header_digest(1, 1) });
        judge.see("client-1", sealed).expect("an envelope");
        judge.fact("client-1", told(Outcome::Dropped)).expect("nobody has read it");
    }

    #[test]
    fn whose_messages_are_not_seen_is_judged_by_the_records_that_it_has() {
        let mut judge = Judge::new(Receipts::default());
        assert!(judge.cannot_tell().is_some());
        judge.fact("client-1", told(Outcome::Landed)).expect("it may have seen the record before");
        assert_eq!(judge.cannot_tell(), None);
        judge.see("client-1", started()).expect("a start");
        judge.fact("client-1", told(Outcome::Landed)).expect_err("there is no record");
        judge.fact("client-1", lines_lost()).expect("a gap");
        judge.fact("client-1", told(Outcome::Landed)).expect("the record may be in it");
    }

    #[test]
    fn the_record_of_another_log_does_not_prove_a_landing() {
        let (mut judge, mut other) = (judge(), broadcast(true));
        judge.see("server-1", other.whole()).expect("the record");
        other.0.log = LogId([9; 32]);
        judge.fact("client-1", other.seen()).expect("a record of the same round");
        judge.fact("client-1", told(Outcome::Landed)).expect_err("the client has not seen the right one");
    }

    #[test]
    fn the_word_of_liars_is_not_judged() {
        let mut judge = judge();
        judge.fact("client-1", broadcast(false).seen()).expect("a record");
        judge.lie("server-1", disclaimed(1)).expect("a lie");
        judge.fact("client-1", told(Outcome::Landed)).expect("there may be two records");
    }

    #[test]
    fn the_outcome_of_a_series_depends_on_every_round_that_held_the_message() {
        let (header, repeat) = (first_header(1), repeat_header(2, 1, 9));
        let holds = |outcome, round, result: &dyn Fn(&mut Judge<Receipts>)| {
            let mut judge = Judge::new(Receipts::default());
            judge.see("client-1", started()).expect("a start");
            judge.seal("client-1", &header, (1, Some(b"a"))).expect("a message");
            show(&mut judge, &coded_record(&header, &Decoded::Full(Vec::new())));
            judge.seal("client-1", &repeat, (1, Some(b"a"))).expect("its repeat");
            result(&mut judge);
            judge
                .fact("client-1", Fact::Published { request: RequestId(1), outcome, round: Round(round) })
                .is_ok()
        };
        let listed = |judge: &mut Judge<Receipts>| show(judge, &coded_record(&repeat, &delivered(&[b"a"])));
        assert!(holds(Outcome::Landed, 2, &listed));
        assert!(!holds(Outcome::Landed, 1, &listed) && !holds(Outcome::Collided, 1, &listed));
        assert!(holds(Outcome::Unknown, 1, &|_| ()) && !holds(Outcome::Collided, 1, &|_| ()));
        assert!(holds(Outcome::Collided, 1, &|judge| {
            // Another log's record of that round, which these servers have not signed, has no bearing on the repeat.
            let mut other = coded_record(&repeat, &delivered(&[]));
            other.0.log = LogId([9; 32]);
            judge.fact("client-1", other.seen()).expect("a record");
            let first = coded_record(&header, &Decoded::Full(Vec::new())).0.digest();
            for server in ["server-1", "server-2"] {
                judge.see(server, Seen::Internal(Internal::Signed(&first))).expect("a signature");
                let disclaimed = Fact::Disclaimed { round: repeat.round, header: repeat.digest() };
                judge.fact(server, disclaimed).expect("a disclaimer");
            }
        }));
    }
}
