//! Models what a reader has to do with the records that it receives, and when it has to request more.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use litemap::LiteMap;
use zipnet_core::machine::{Input, Report};
use zipnet_core::types::id::{Digest, LogId, PeerId, Role, Round};
use zipnet_core::types::refused::Refused;
use zipnet_core::types::time::Time;
use zipnet_core::wire::broadcast;
use zipnet_core::wire::message::{Message, Record, RecordSignature};

use super::Reader;
use crate::model::log::rule;
use crate::model::signatures::is_record_signed;
use crate::model::turn::{Turn, Verdict, need};
use crate::model::words::{are_most, is_roster, signers};

/// In multiples of `resend`: the waits for an earlier start, for a missing record, and for the last signatures.
const START_WAITED: u32 = 2;
const GAP_WAITED: u32 = 8;
const SIGNATURES_WAITED: u32 = 5;

#[derive(Debug, Default)]
pub(super) struct Duties {
    peers: LiteMap<PeerId, Role>,
    logs: LiteMap<LogId, Log>,
    /// The log, round and roster of the last record that extended a log.
    newest: Option<(LogId, Round, Vec<PeerId>)>,
    has_position: bool,
    pub(super) is_answered: bool,
    ask_at: Time,
    /// The requests since the last new record.
    in_vain: u32,
    /// How many requests in a row have omitted the oldest provisional record, have omitted one that servers still keep,
    /// and have covered a delivered record.
    streaks: [u32; 3],
    /// The reports that are due in this step.
    due: Vec<Event>,
}

#[derive(Debug, PartialEq, Eq)]
enum Event {
    Refusal(Refused),
    Gap(Round, Round),
    Delivery { round: Round, confirmed: bool },
    Conflict { round: Round, proofs: usize },
}

#[derive(Debug, Default)]
struct Log {
    first: Option<Round>,
    /// The digest and the predecessor of each accepted record.
    accepted: BTreeMap<Round, (Digest, Digest)>,
    /// The accepted records that have not been delivered as confirmed.
    open: BTreeMap<Round, Open>,
    last: Option<(Round, Digest)>,
    /// Whether `last` is a saved position that no record has matched.
    is_unmatched: bool,
    last_confirmed: Option<Round>,
    /// Whether a confirmed record has refuted the chain, and has not been chained yet.
    is_refuted: bool,
    waits_since: Option<Time>,
    contested: BTreeSet<Round>,
    /// What each trusted server has signed; `None` after a proof of its equivocation.
    signed: BTreeMap<Round, LiteMap<PeerId, Option<Digest>>>,
}

#[derive(Debug)]
struct Open {
    record: Record,
    digest: Digest,
    signers: BTreeSet<PeerId>,
    chained_at: Option<Time>,
    is_delivered: bool,
}

impl Duties {
    fn judge_recipients(&self, sent: &[(PeerId, Option<Round>)]) -> Verdict {
        let linked = |role| self.peers.values().filter(|it| **it == role).count();
        let asked = |role| sent.iter().filter(|(to, _)| self.peers.get(to) == Some(&role)).count();
        let expected = [linked(Role::Aggregator), linked(Role::Server).min(1)];
        need(
            [Role::Aggregator, Role::Server].map(asked) == expected
                && sent.len() == expected[0] + expected[1],
            "does not ask every aggregator and one server",
        )
    }
}

impl Open {
    fn is_confirmed(&self) -> bool {
        self.signers.len() == self.record.servers.len()
    }
}

impl Log {
    fn accept(&mut self, round: Round, digest: Digest, previous: Digest) {
        if self.accepted.len() == 1024 {
            self.accepted.pop_first();
        }
        self.accepted.insert(round, (digest, previous));
        self.contested.remove(&round);
    }

    fn forget(&mut self, round: Round) {
        self.open.remove(&round);
        self.accepted.remove(&round);
    }

    /// The accepted record that a claim about this round is compared with.
    fn known(&mut self, round: Round, digest: Digest) -> Option<Digest> {
        self.is_unmatched &= self.last != Some((round, digest));
        let is_unsigned = self.is_unmatched && self.last.is_some_and(|(last, _)| last == round);
        self.accepted.get(&round).filter(|_| !is_unsigned).map(|(known, _)| *known)
    }

    /// Notes that these servers have signed a record, and counts those that this proves to have equivocated.
    fn proofs(&mut self, round: Round, digest: Digest, servers: &[PeerId]) -> usize {
        let mut proofs = 0;
        for server in servers {
            let first = self.signed.entry(round).or_default().entry(*server).or_insert(Some(digest));
            proofs += usize::from(first.take_if(|first| *first != digest).is_some());
            if self.signed.len() > 64 {
                self.signed.pop_first();
            }
        }
        proofs
    }

    /// Whether this record, or an open one that descends from it, is confirmed.
    fn is_backed(&self, round: Round, mut heir: Digest) -> bool {
        self.open.range(round..).any(|(_, later)| {
            heir = if later.record.previous == heir { later.digest } else { heir };
            later.digest == heir && later.is_confirmed()
        })
    }

    /// The first round whose record no chained confirmed one determines.
    fn first_undecided(&self) -> Round {
        let confirmed = self.open.iter().filter(|(_, open)| open.chained_at.is_some() && open.is_confirmed());
        let decided = confirmed.map(|(round, _)| *round).chain(self.last_confirmed).max();
        decided.map(|round| Round(round.0.saturating_add(1))).or(self.first).unwrap_or(Round(1))
    }

    /// Removes the last chained record, unless it is decided. Returns whether it was removed.
    fn unchain(&mut self) -> bool {
        let Some((round, _)) = self.last.filter(|(last, _)| *last >= self.first_undecided()) else {
            return false;
        };
        self.forget(round);
        let before = self.accepted.range(..round).next_back().map(|(round, (digest, _))| (*round, *digest));
        self.last =
            before.filter(|(round, _)| Some(*round) >= self.first || Some(*round) == self.last_confirmed);
        true
    }

    /// Forgets what an authentic record refutes. Returns false if its round is already decided.
    fn refute(&mut self, round: Round, previous: Digest) -> bool {
        let has_rival = self.accepted.get(&round).is_some_and(|(rival, _)| self.is_backed(round, *rival));
        if has_rival || round < self.first_undecided() {
            return false;
        }
        let leaves_no_gap = self.last.is_some_and(|(last, _)| {
            round.0 - 1 <= last.0
                || previous == Digest::default()
                || self.accepted.range(..last).any(|(_, (earlier, _))| *earlier == previous)
        });
        let is_refuted = |(last, digest)| leaves_no_gap && (last >= round || digest != previous);
        while self.last.is_some_and(is_refuted) && self.unchain() {
            self.is_refuted = true;
        }
        let mut earlier = self.accepted.range(..round).rev().map(|(round, (digest, _))| (*round, *digest));
        if let Some((parent, _)) = earlier.find(|(_, digest)| *digest == previous) {
            let waits = |_: &Round, open: &mut Open| open.chained_at.is_none() && !open.is_confirmed();
            for (skipped, _) in self.open.extract_if(parent.next()..round, waits) {
                self.accepted.remove(&skipped);
            }
        }
        self.forget(round);
        true
    }

    /// Chains or drops the waiting records in order. Returns when the wait of the next one ends.
    fn chain(&mut self, now: Time, resend: Duration, is_only: bool, due: &mut Vec<Event>) -> Time {
        while let Some((&round, open)) = self.open.iter().find(|(_, open)| open.chained_at.is_none()) {
            let (digest, previous) = (open.digest, open.record.previous);
            let waited = if self.last.is_some() { GAP_WAITED } else { START_WAITED };
            let until = self.waits_since.get_or_insert(now).after(resend * waited);
            let next = self.last.map(|(last, _)| Round(last.0.saturating_add(1))).or(self.first);
            let leaves_no_gap = next == Some(round)
                || previous == Digest::default()
                || self.accepted.range(..round).any(|(_, (earlier, _))| *earlier == previous);
            let follows = self.last.map_or(leaves_no_gap, |(_, last)| last == previous);
            if leaves_no_gap && !follows && !self.is_unmatched {
                due.push(Event::Refusal(Refused::WrongPrevious));
                self.forget(round);
                continue;
            }
            let is_near =
                round.0.saturating_sub(self.last_confirmed.or(self.first).unwrap_or_default().0) <= 64;
            if self.is_backed(round, digest) && (follows || leaves_no_gap || until <= now) {
                (self.last_confirmed, self.is_refuted) = (Some(round), false);
            } else if self.is_refuted || !(follows && is_near && (is_only || self.last.is_some())) {
                if now < until {
                    return until;
                }
                self.forget(round);
                continue;
            }
            due.extend(next.filter(|_| !follows).map(|next| Event::Gap(next, round)));
            if let Some((position, _)) = self.last
                && self.is_unmatched
                && !follows
            {
                self.forget(position);
            }
            (self.last, self.is_unmatched, self.waits_since) = (Some((round, digest)), false, None);
            self.open.entry(round).and_modify(|open| open.chained_at = Some(now));
        }
        self.waits_since = None;
        Time::NEVER
    }

    /// Delivers the chained records in order. Returns when the wait for the signatures of the next one ends.
    fn deliver(&mut self, now: Time, resend: Duration, kept: usize, due: &mut Vec<Event>) -> Time {
        let mut next = Time::NEVER;
        self.open.retain(|&round, open| {
            let (Some(since), confirmed) = (open.chained_at, open.is_confirmed()) else { return true };
            let until = since.after(resend * SIGNATURES_WAITED);
            if !open.is_delivered && !confirmed && now < until {
                next = next.min(until);
            }
            let is_due = if open.is_delivered { confirmed } else { next == Time::NEVER };
            if is_due {
                due.push(Event::Delivery { round, confirmed });
                open.is_delivered = true;
                self.last_confirmed = self.last_confirmed.max(confirmed.then_some(round));
            }
            !(is_due && confirmed)
        });
        while self.open.values().filter(|open| open.is_delivered).count() > kept {
            self.open.pop_first();
        }
        next
    }
}

impl Reader {
    /// Returns whether the position is beyond the chain.
    pub(super) fn start_after(&mut self, id: LogId, round: Round, digest: Digest) -> bool {
        let (first, is_new) = (Some(Round(round.0.saturating_add(1))), !self.duties.logs.contains_key(&id));
        if is_new {
            (self.config.from, self.duties.has_position) = (first, true);
        }
        let log = self.duties.logs.entry(id).or_default();
        if round >= log.first_undecided()
            && log.accepted.get(&round).is_none_or(|(known, _)| *known != digest)
        {
            while log.unchain() {}
        }
        let is_beyond = log.last.is_none_or(|(last, _)| last < round);
        if is_beyond {
            (log.first, log.last, log.last_confirmed) = (first, Some((round, digest)), Some(round));
            (log.is_unmatched, log.is_refuted) = (is_new, false);
            log.open.retain(|open, _| *open > round);
            log.accept(round, digest, Digest::default());
        }
        is_beyond
    }

    /// Checks that the reader reports exactly what is due, in order, and keeps asking.
    pub(super) fn judge_duties(&mut self, turn: &Turn<'_>) -> Verdict {
        let wanted = self.wanted();
        let mut sent = turn.sent.iter().map(|(to, sent)| match **sent {
            Message::RecordsWanted { from } => (*to, Some(from)),
            _ => (*to, None),
        });
        let handled = match turn.common {
            Some(&Input::Linked { peer, role }) if role != Role::Client => {
                self.duties.peers.insert(peer, role);
                if self.duties.peers.len() == 1 || self.is_shared {
                    self.duties.ask_at = turn.now.after(self.config.resend);
                }
                need(sent.next() == Some((peer, Some(wanted))), "fails to ask for records on a new link")?;
                Ok(())
            }
            Some(Input::Unlinked { peer }) => Ok(_ = self.duties.peers.remove(peer)),
            Some(Input::Received { .. }) => self.receive(turn.received.as_ref()),
            Some(Input::Exchanged { .. }) => Err(Refused::WrongRole),
            _ => Ok(()),
        };
        let (resend, kept) = (self.config.resend, self.room().div_ceil(2).min(8));
        let Duties { logs, due, .. } = &mut self.duties;
        due.extend(handled.err().map(Event::Refusal));
        let (is_only, mut wake) = (logs.len() == 1, Time::NEVER);
        for (_, log) in logs.iter_mut() {
            wake = wake.min(log.chain(turn.now, resend, is_only, due));
            wake = wake.min(log.deliver(turn.now, resend, kept, due));
        }
        let (reported, due) = (Vec::from_iter(turn.reports().filter_map(event)), core::mem::take(due));
        if reported != due {
            return Err(format!("reports {reported:?} instead of {due:?}").into());
        }
        turn.by(wake, "end the wait of a record")?;
        let sent = Vec::from_iter(sent);
        if self.is_shared {
            self.judge_shared_requests(&sent, turn)
        } else {
            self.judge_requests(&sent, turn)
        }
    }

    fn receive(&mut self, received: Option<&(PeerId, Message)>) -> Result<(), Refused> {
        let (from, message) = received.ok_or(Refused::Malformed)?;
        rule(self.duties.peers.contains_key(from), Refused::WrongRole)?;
        match message {
            Message::Record { record, signatures } => self.take_record(record, signatures),
            Message::RecordSigned { signatures } => {
                signatures.iter().try_for_each(|one| self.take_signature(one))
            }
            Message::LiveFor { .. } | Message::Retired { .. } | Message::Disclaimed { .. } => Ok(()),
            _ => Err(Refused::WrongRole),
        }
    }

    fn take_record(&mut self, record: &Record, signatures: &[RecordSignature]) -> Result<(), Refused> {
        let (&Record { log: id, round, previous, ref servers, .. }, digest) = (record, record.digest());
        let known = self.duties.logs.get_mut(&id).and_then(|log| log.known(round, digest));
        if known == Some(digest) {
            self.duties.is_answered = true;
            return self.add_signatures(id, round, signatures);
        }
        let (config, trusted) = (&self.config, self.trusted().unwrap_or(servers).clone());
        let listed = trusted.iter().filter(|server| servers.contains(server)).count();
        let floor = config.min_servers.map_or(config.pins.len(), |floor| floor as usize);
        rule(broadcast::fits(&config.params, &record.broadcast), Refused::WrongLength)?;
        rule(round.0 > 0, Refused::WrongRound)?;
        rule(is_roster(servers), Refused::UnsortedRoster)?;
        rule(!self.pins.suspended && listed >= config.pins.len(), Refused::PinMissing)?;
        rule(servers.len() >= floor, Refused::RosterTooSmall)?;
        rule(are_most(listed, trusted.len()), Refused::WrongRoster)?;
        let signers = signers(signatures, record, digest);
        rule(signers.len() == signatures.len(), Refused::BadSignature)?;
        let theirs = Vec::from_iter(trusted.iter().copied().filter(|server| signers.contains(server)));
        let agrees = |group: &&BTreeSet<PeerId>| are_most(group.intersection(&signers).count(), group.len());
        let (operators, local) = (&self.pins.by_operator, &self.pins.local);
        let is_believed = are_most(signers.len(), servers.len())
            && are_most(theirs.len(), trusted.len())
            && (operators.is_empty() || are_most(operators.iter().filter(agrees).count(), operators.len()))
            && (local.is_empty() || agrees(&local));
        let is_sound = is_believed && broadcast::matches_tree(&config.params, record);
        let prevails = self.duties.logs.get_mut(&id).is_some_and(|log| {
            let is_authentic = signers.len() == servers.len() || log.is_backed(round, digest);
            is_sound && is_authentic && log.refute(round, previous)
        });
        if known.is_some() && !prevails {
            return Err(self.conflict(id, round, digest, &theirs));
        }
        rule(is_believed, Refused::BadSignature)?;
        rule(is_sound, Refused::Malformed)?;
        let (room, duties) = (self.room(), &mut self.duties);
        duties.is_answered = true;
        if duties.logs.len() >= 64 && !duties.logs.contains_key(&id) {
            let newest = duties.newest.as_ref().map(|(newest, ..)| *newest);
            duties.logs.retain(|id, log| log.last.is_some() || Some(*id) == newest);
            rule(duties.logs.len() < 64, Refused::TooMany)?;
        }
        let first =
            if duties.logs.is_empty() { config.from } else { duties.has_position.then_some(Round(1)) };
        let log = duties.logs.entry(id).or_insert_with(|| Log { first, ..Log::default() });
        if Some(round) < log.first {
            log.accept(round, digest, previous);
            return Ok(());
        }
        if log.last.is_some_and(|(last, _)| round < last) {
            let around = log.accepted.range(..round).next_back().zip(log.accepted.range(round..).next());
            return rule(
                around.is_none_or(|((_, before), (_, after))| before.0 != after.1),
                Refused::WrongRound,
            );
        }
        // A reader without room prefers the earlier of two records that wait.
        if let Some((&latest, open)) = log.open.last_key_value().filter(|_| log.open.len() >= room) {
            if latest < round || open.chained_at.is_some() {
                return Ok(());
            }
            log.forget(latest);
        }
        log.accept(round, digest, previous);
        let record = record.clone();
        log.open.insert(round, Open { record, digest, signers, chained_at: None, is_delivered: false });
        let proofs = log.proofs(round, digest, &theirs);
        duties.due.extend((proofs > 0).then_some(Event::Conflict { round, proofs }));
        duties.in_vain = 0;
        if duties.newest.as_ref().is_none_or(|(log, newest, _)| *log != id || *newest < round) {
            duties.newest = Some((id, round, servers.clone()));
        }
        Ok(())
    }

    fn take_signature(&mut self, one: &RecordSignature) -> Result<(), Refused> {
        match self.duties.logs.get_mut(&one.log).and_then(|log| log.known(one.round, one.record)) {
            None => Ok(()),
            Some(known) if known == one.record => self.add_signatures(one.log, one.round, &[*one]),
            Some(_) => {
                let roster = self.duties.newest.iter().flat_map(|(.., roster)| roster);
                let is_trusted = roster.chain(&self.config.pins).any(|server| *server == one.server);
                rule(is_trusted && is_record_signed(one), Refused::BadSignature)?;
                Err(self.conflict(one.log, one.round, one.record, &[one.server]))
            }
        }
    }

    fn add_signatures(&mut self, id: LogId, round: Round, all: &[RecordSignature]) -> Result<(), Refused> {
        let mut trusted = self.trusted().cloned();
        let Some(log) = self.duties.logs.get_mut(&id) else { return Ok(()) };
        let Some(open) = log.open.get_mut(&round) else { return Ok(()) };
        let added = signers(all, &open.record, open.digest);
        rule(added.len() == all.len(), Refused::BadSignature)?;
        open.signers.extend(added);
        let (digest, theirs) = (open.digest, trusted.get_or_insert_default());
        theirs.retain(|server| open.signers.contains(server));
        let proofs = log.proofs(round, digest, theirs);
        self.duties.due.extend((0..proofs).map(|_| Event::Conflict { round, proofs: 1 }));
        Ok(())
    }

    /// Handles trusted servers' signatures of a second record for a round, and returns the reason to refuse them.
    fn conflict(&mut self, id: LogId, round: Round, digest: Digest, servers: &[PeerId]) -> Refused {
        let Some(log) = self.duties.logs.get_mut(&id).filter(|_| !servers.is_empty()) else {
            return Refused::BadSignature;
        };
        let proofs = log.proofs(round, digest, servers);
        if log.contested.insert(round) || proofs > 0 {
            self.duties.due.push(Event::Conflict { round, proofs });
        }
        Refused::Equivocation
    }

    /// The pins or, without pins, the last accepted roster.
    fn trusted(&self) -> Option<&Vec<PeerId>> {
        let roster = self.duties.newest.as_ref().map(|(.., roster)| roster);
        if self.config.pins.is_empty() { roster } else { Some(&self.config.pins) }
    }

    /// How many records of a log the reader keeps, in at most 64 MiB.
    fn room(&self) -> usize {
        ((64 << 20) / self.config.params.vector_bytes()).clamp(2, 64)
    }

    fn current_log(&self) -> Option<&Log> {
        self.duties.logs.get(&self.duties.newest.as_ref()?.0)
    }

    /// The first round that has not been delivered, or the one before the start of a chain that has not begun.
    fn wanted(&self) -> Round {
        let log = self.current_log();
        let mut open = log.iter().flat_map(|log| &log.open);
        let undelivered = open.find(|(_, open)| open.chained_at.is_some() && !open.is_delivered);
        let next = log.and_then(|log| log.last).map(|(last, _)| Round(last.0.saturating_add(1)));
        let first = log.map_or(self.config.from, |log| log.first).unwrap_or_default();
        undelivered.map(|(round, _)| *round).or(next).unwrap_or(Round(first.0.max(2) - 1))
    }

    /// A reader that shares a client's links asks only while it lacks a record or signatures, at most once per interval, and
    /// at first as often as that.
    fn judge_shared_requests(&mut self, sent: &[(PeerId, Option<Round>)], turn: &Turn<'_>) -> Verdict {
        let is_ahead = self.expected.is_some_and(|(log, round)| {
            let newest = self.duties.logs.get(&log).and_then(|log| log.accepted.keys().next_back());
            round > newest.copied().unwrap_or_default()
        });
        let mut open = self.current_log().into_iter().flat_map(|log| log.open.values());
        let lacks_signatures = open.clone().next().is_some();
        let must_ask = is_ahead || !self.duties.is_answered || open.any(|open| !open.is_delivered);
        let (wanted, resend, duties) = (self.wanted(), self.config.resend, &mut self.duties);
        if let Some((_, from)) = sent.first() {
            need(must_ask || lacks_signatures, "asks for records although none is overdue")?;
            need(duties.ask_at <= turn.now, "asks for records twice in one interval")?;
            need(from.is_some_and(|from| from <= wanted), "skips a record that it lacks")?;
            duties.judge_recipients(sent)?;
            (duties.ask_at, duties.in_vain) = (turn.now.after(resend), duties.in_vain + 1);
        }
        if !must_ask || duties.peers.is_empty() {
            return Ok(());
        }
        let pause = if duties.in_vain <= 8 { resend } else { resend * 256 };
        turn.by(turn.now.after(pause), "ask for an overdue record")
    }

    fn judge_requests(&mut self, sent: &[(PeerId, Option<Round>)], turn: &Turn<'_>) -> Verdict {
        let wanted = self.wanted();
        let undecided = self.current_log().filter(|log| log.last.is_some()).map(Log::first_undecided);
        let open = self.current_log().and_then(|log| log.open.keys().next().copied());
        let oldest = open.into_iter().chain(undecided).fold(wanted, Round::min);
        let recent = self.current_log().and_then(|log| {
            log.open.range(log.accepted.keys().rev().take(8).min()?..).next().map(|(round, _)| *round)
        });
        let duties = &mut self.duties;
        let ask_at = if duties.peers.is_empty() { Time::NEVER } else { duties.ask_at };
        turn.at(ask_at, !sent.is_empty(), "ask for records")?;
        let Some(&(_, from)) = sent.first() else { return Ok(()) };
        let from = from.ok_or("sends something other than a request for records")?;
        duties.judge_recipients(sent)?;
        let is_lost = duties.in_vain >= 8 && duties.in_vain.is_power_of_two();
        let probes = is_lost || !duties.is_answered && duties.in_vain < START_WAITED;
        if probes {
            need(from == Round(1), "fails to look for another log")?;
        } else {
            need(
                (oldest..=wanted).contains(&from),
                "asks for records that it has, or skips one that it lacks",
            )?;
        }
        let extends = [from > oldest, recent.is_some_and(|recent| from > recent), from < wanted && !probes];
        for (streak, extends) in duties.streaks.iter_mut().zip(extends) {
            *streak = if extends { *streak + 1 } else { 0 };
        }
        let [omits_oldest, omits_recent, goes_back] = duties.streaks;
        need(
            omits_oldest < 4 && omits_recent < 3,
            "fails to ask for the signatures of a provisional record",
        )?;
        need(goes_back < 3, "keeps asking for records that it has delivered")?;
        (duties.ask_at, duties.in_vain) = (turn.now.after(self.config.resend), duties.in_vain + 1);
        turn.by(duties.ask_at, "ask for records again")
    }
}

fn event(report: &Report) -> Option<Event> {
    Some(match *report {
        Report::Refused { reason: Refused::NotInRoster | Refused::Duplicate, .. } => {
            Event::Refusal(Refused::BadSignature)
        }
        Report::Refused { reason, .. } => Event::Refusal(reason),
        Report::RecordsMissing { from, oldest, .. } => Event::Gap(from, oldest),
        Report::RecordSeen { ref record, confirmed, .. } => {
            Event::Delivery { round: record.round, confirmed }
        }
        Report::RecordContradicted { round, ref evidence, .. } => {
            Event::Conflict { round, proofs: evidence.len() }
        }
        _ => return None,
    })
}
