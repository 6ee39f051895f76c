//! The `reading` property: what an application may rely on in a reader's stream, across restarts, archives and logs.
//!
//! A violation reveals a reader that loses, repeats or reorders records without notice, or that trusts a forged one.
//!
//! | rule | what holds |
//! | --- | --- |
//! | `confirmed` | each confirmed record is signed by the pins, or by those of the superseded statement that was in force at its round, and readers that pin an honest one agree on it |
//! | `order` | each record comes once and follows the last one, unless a gap was reported |
//! | `position` | a restart continues after a delivered record, and not before a saved one |
//! | `ended-log` | a log with a declared end is read up to that end, and is not entered again while any operator declares it |
//! | `retry` | a record that an archive holds is not given up before the waiting time is over |
//! | `requests` | a reader warns of an unavailable archive, respects its `Retry-After`, and waits only in order to ask again |
//! | `unconfirmed` | a forged provisional record does not lead across a gap, or far ahead |
//! | `gap` | no record is passed that an archive served, or that the nodes offered to a healthy reader |
//! | `history` | in the end, each history and each member has every record that it could have got, as confirmed and also after a gap |
//! | `confirmation` | a record does not stay provisional if its source had all signatures |
//! | `archive` | an archive soon stores its confirmed records, ends up with all that the nodes offered it, keeps them, seals only complete files, and notices damage |
//! | `list` | a member's list has each message of its confirmed records exactly once until it expires, and marks whatever may be missing |

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use litemap::LiteMap;
use zipnet_core::committee::RECORDS_KEPT;
use zipnet_core::machine::Effect;
use zipnet_core::signatures::descriptor::{Operators, Statement};
use zipnet_core::step::Step;
use zipnet_core::types::id::{Digest, LogId, PeerId, Round};
use zipnet_core::types::time::Time;
use zipnet_core::wire::message::Record;
use zipnet_facts::Fact;
use zipnet_link::event::Event;

use self::completeness::{Completeness, Member};
use self::durability::Durability;
use self::holdings::Holdings;
use self::listing::Listing;
use self::nodes::Nodes;
use self::owed::Owed;
use self::requests::Requests;
use crate::cluster::Cluster;
use crate::lite_set::LiteSet;
use crate::observation::{Fault, Request, Seen, Setting, Subject};
pub use crate::observation::{Held, MemberList, Read};
use crate::property::Property;

mod completeness;
mod durability;
mod holdings;
mod listing;
mod nodes;
mod owed;
mod requests;

/// How many rounds the manual lets provisional records be ahead.
const AHEAD_MAX: u64 = 64;

/// The rule, and what the reader did.
type Verdict = Result<(), (&'static str, String)>;

fn need(holds: bool, rule: &'static str, what: impl FnOnce() -> String) -> Verdict {
    if holds { Ok(()) } else { Err((rule, what())) }
}

/// Follows every reader's stream.
#[derive(Debug, Default)]
pub(crate) struct Reading {
    readers: LiteMap<usize, Reader>,
    /// Every statement that an operator has signed.
    statements: Vec<Statement>,
    /// The records that servers have finalized, with their rounds, and the newest round of any log.
    genuine: BTreeMap<Digest, Round>,
    newest: Round,
    /// How many of the statements were signed when each round was first finalized.
    finalized: BTreeMap<(LogId, Round), usize>,
    /// The first confirmed record of each round, with the pins of its reader.
    confirmed: BTreeMap<(LogId, Round), (Digest, Vec<PeerId>)>,
    nodes: Nodes,
    completeness: Completeness,
    broken: Option<&'static str>,
    cases: u64,
}

#[derive(Debug, Default)]
struct Reader {
    pins: BTreeSet<PeerId>,
    /// By operator: the highest sequence number that it has accepted, and the servers of those statements.
    sequences: LiteMap<PeerId, (u64, BTreeSet<PeerId>)>,
    /// The operator and sequence number of each statement that the current process has had in force.
    held: LiteSet<(PeerId, u64)>,
    wait: Duration,
    /// The time of its start, or of its last new record.
    progress: Time,
    log: Option<LogId>,
    logs: LiteMap<LogId, Log>,
    saved: Option<(LogId, Round)>,
    /// What any of its processes has delivered.
    delivered: BTreeSet<Digest>,
    /// The logs whose first record any of them has delivered as provisional.
    begun_provisionally: BTreeSet<LogId>,
    /// Only a simulated reader has one.
    owed: Option<Owed>,
    /// Only a simulated archive has one.
    durability: Option<Durability>,
    holdings: Holdings,
    requests: Requests,
    listing: Listing,
    /// The statements that were in force at a member's last confirmed record.
    confirmed_under: Vec<Statement>,
    /// Those, and the ones in force, whenever it got a descriptor with a further operator.
    former: Vec<Vec<Statement>>,
    /// Whether it shares a client's links. Its node then logs the client's records, and not its own.
    is_member: bool,
}

/// What the current process knows of a log.
#[derive(Debug, Default)]
struct Log {
    /// The last confirmed record. The default stands before a log's first one.
    last: (Round, Digest),
    first_confirmed: Option<Round>,
    provisional: Vec<(Round, Digest)>,
    /// The round at which the last reported gap ends, until a record follows it.
    gap: Option<Round>,
}

impl Log {
    /// The last round that was delivered or reported.
    fn reached(&self) -> u64 {
        let gap = self.gap.map(|end| end.0.saturating_sub(1));
        self.provisional.iter().map(|(round, _)| round.0).chain(gap).fold(self.last.0.0, u64::max)
    }
}

impl Reading {
    /// The statements in force at a reader, without resignations.
    fn in_force<'a>(&'a self, reader: &'a Reader) -> impl Iterator<Item = &'a Statement> {
        self.statements.iter().filter(|it| {
            let is_held = |(sequence, servers): &(u64, BTreeSet<PeerId>)| {
                *sequence == it.declares.sequence && servers.is_superset(&it.declares.servers)
            };
            !it.resigns() && reader.sequences.get(&it.operator).is_some_and(is_held)
        })
    }

    fn pins(&self, reader: &Reader) -> Vec<PeerId> {
        self.in_force(reader).flat_map(|it| &it.declares.servers).chain(&reader.pins).copied().collect()
    }

    fn end(&self, reader: &Reader, log: LogId) -> Option<Round> {
        let ends: Vec<_> = self.in_force(reader).map(|it| it.declares.ended_logs.get(&log)).collect();
        let first = (*ends.first()?)?;
        ends.iter().all(|end| *end == Some(first)).then_some(first.0)
    }

    /// The last finalized round of a log, unless an operator has declared an earlier end.
    fn last_round(&self, log: LogId) -> Option<Round> {
        let ((_, last), _) = self.finalized.range((log, Round(0))..=(log, Round(u64::MAX))).next_back()?;
        let declared = self.statements.iter().filter_map(|it| it.declares.ended_logs.get(&log));
        declared.map(|(round, _)| *round).chain([*last]).min()
    }

    /// Remembers whom a node has trusted, if this descriptor adds an operator.
    fn note_former_operators(&mut self, node: usize, operators: &Operators) {
        let Some(reader) = self.readers.get(&node) else { return };
        let former = Vec::from_iter(self.in_force(reader).cloned());
        if !former.is_empty() && operators.statements().any(|it| !reader.sequences.contains_key(&it.operator))
        {
            let reader = self.readers.entry(node).or_default();
            reader.former.push(former);
            if !reader.confirmed_under.is_empty() {
                reader.former.push(reader.confirmed_under.clone());
            }
        }
    }

    /// Runs a check on a node's reader, and remembers the rule that it breaks.
    fn check(
        &mut self,
        subject: &Subject,
        check: impl FnOnce(&mut Self, &mut Reader) -> Verdict,
    ) -> Result<(), String> {
        let mut reader = self.readers.remove(&subject.node).unwrap_or_default();
        let verdict = check(self, &mut reader);
        self.readers.insert(subject.node, reader);
        verdict.map_err(|(rule, what)| {
            self.broken = Some(rule);
            format!("{} {what}", subject.name)
        })
    }

    /// A round before a member's new position that its last process got only as provisional, although the servers still
    /// had it. A member that had confirmed nothing earlier in the log has no position to return to.
    fn skipped(&self, reader: &Reader, log: LogId, after: Round) -> Option<Round> {
        let known = reader.logs.get(&log).filter(|_| reader.is_member && reader.saved.is_some())?;
        let first = known.first_confirmed?;
        let genuine = known.provisional.iter().filter(|(_, digest)| self.genuine.contains_key(digest));
        let is_kept = |round: &Round| round.0 + RECORDS_KEPT as u64 > known.last.0.0;
        genuine.map(|(round, _)| *round).find(|round| (first..after).contains(round) && is_kept(round))
    }

    /// Whether any operator has told this reader that the log has ended.
    fn is_ended(&self, reader: &Reader, log: LogId) -> bool {
        self.in_force(reader).any(|it| it.declares.ended_logs.contains_key(&log))
    }

    /// Takes the reports of a reader that shares a client's links, as the facts that a reader's node would log.
    fn follow_member(&mut self, now: Time, subject: &Subject, step: &Step<'_>, cluster: &Cluster) {
        let Reader { owed, log, is_member, .. } = self.readers.entry(subject.node).or_default();
        *is_member = true;
        let (Step::Took { effects, .. }, Some(owed)) = (step, owed) else { return };
        for effect in effects.iter() {
            if let Effect::Report(report) = effect
                && let Some(fact) = Event::Core(report.clone()).fact()
            {
                owed.follow(now, &fact, *log, &self.nodes, cluster);
            }
        }
    }

    /// A reader's node passes on a confirmed record.
    fn judge_live(&self, reader: &mut Reader, now: Time, log: LogId, round: Round) -> Verdict {
        let is_new = !self.is_ended(reader, log) && reader.logs.get(&log).is_none_or(|it| it.last.0 < round);
        reader
            .durability
            .iter_mut()
            .filter(|_| is_new)
            .try_for_each(|archive| archive.receive(now, log, round))
    }

    fn check_completeness(
        &mut self,
        node: usize,
        reader: &Reader,
        now: Time,
        read: &Read<'_>,
        cluster: &Cluster,
    ) -> Result<(), String> {
        let has_waited = reader.progress.after(reader.wait) <= now;
        let member = Member { node, pins: &self.pins(reader), wait: reader.wait, has_waited, cluster };
        match read {
            Read::HistoryHolds(held) => self.completeness.check_history(node, held),
            Read::MemberEnds => self.completeness.check_member(now, &member),
            _ if reader.is_member => {
                self.completeness.follow_member(now, &member, read);
                self.completeness.check_gaps(now, &member, read)
            }
            _ => Ok(()),
        }
    }

    fn judge(
        &mut self,
        reader: &mut Reader,
        now: Time,
        read: &Read<'_>,
        node: usize,
        cluster: &Cluster,
    ) -> Verdict {
        self.judge_stream(reader, now, read, cluster)?;
        let needs_pins = reader.durability.is_some() || matches!(read, Read::Served(_));
        let pins = if needs_pins { self.pins(reader) } else { Vec::new() };
        reader
            .durability
            .iter_mut()
            .try_for_each(|archive| archive.follow(read, &pins, &self.completeness))?;
        let Some(owed) = &mut reader.owed else { return Ok(()) };
        if reader.durability.is_some() {
            reader.holdings.follow(read, owed, &self.genuine)?;
        }
        let is_archived =
            matches!(read, Read::Record { record, .. } if !owed.was_reported((record.log, record.round)));
        reader.requests.follow(now, read, is_archived, cluster.was_ever_faulty(node))?;
        match *read {
            Read::Served(records) => owed.serve(records, &pins),
            Read::Overflows => owed.overflow(),
            Read::Record { record, confirmed, .. } => {
                let known = reader.logs.get(&record.log).into_iter().flat_map(|log| &log.provisional);
                let provisional = known.map(|(round, _)| *round).collect();
                owed.record(now, (record.log, record.round), confirmed, &provisional)?;
            }
            Read::Gap { log, rounds: (from, oldest), .. } => owed.gap(log, from, oldest)?,
            _ => {}
        }
        Ok(())
    }

    fn judge_stream(
        &mut self,
        reader: &mut Reader,
        now: Time,
        read: &Read<'_>,
        cluster: &Cluster,
    ) -> Verdict {
        match *read {
            Read::Begins { positions, pins, wait } => {
                (reader.pins, reader.wait, reader.progress) = (pins.clone(), wait, now);
                reader.held = reader.sequences.iter().map(|(operator, known)| (*operator, known.0)).collect();
                reader.owed = Some(Owed::new(now));
                if let Some(skipped) =
                    positions.last().and_then(|(log, after, _)| self.skipped(reader, *log, *after))
                {
                    return Err((
                        "position",
                        format!("resumes after {skipped}, which it could still have confirmed"),
                    ));
                }
                reader.log = positions.last().map(|(log, ..)| *log);
                let resumed =
                    |&(log, round, digest): &_| (log, Log { last: (round, digest), ..Log::default() });
                reader.logs.clear();
                for (log, state) in positions.iter().map(resumed) {
                    reader.logs.insert(log, state);
                }
                let is_kept = |(log, saved): &(LogId, Round)| {
                    reader.logs.get(log).is_some_and(|it| it.last.0 >= *saved)
                };
                need(reader.saved.iter().all(is_kept), "position", || {
                    "resumes before its saved position".to_owned()
                })?;
                let is_known = positions.iter().all(|&(log, round, digest)| {
                    let is_before_log = (round, digest) == (Round(0), Digest::default());
                    is_before_log && reader.is_member && reader.begun_provisionally.contains(&log)
                        || reader.delivered.contains(&digest)
                });
                need(is_known, "position", || "resumes after a record that it never delivered".to_owned())
            }
            Read::Record { record, confirmed, signers } => {
                self.cases += 1;
                if confirmed && reader.is_member {
                    reader.listing.receive(now, record);
                    reader.confirmed_under = Vec::from_iter(self.in_force(reader).cloned());
                }
                if confirmed {
                    self.judge_confirmed(reader, record, signers, cluster)?
                } else {
                    self.judge_provisional(reader, record, cluster)?
                }
                reader.take(now, record, confirmed, self.genuine.get(&record.previous).copied())
            }
            Read::Gap { log, rounds: (from, oldest), archived } => {
                let (pins, has_waited) = (self.pins(reader), reader.progress.after(reader.wait) <= now);
                let known = reader.logs.entry(log).or_default();
                let is_usable = |it: &Record| {
                    it.previous == known.last.1 && pins.iter().all(|pin| it.servers.contains(pin))
                };
                let is_final = has_waited || pins.is_empty() || !archived.iter().any(is_usable);
                need(is_final, "retry", || format!("gives up {from} early, although an archive holds it"))?;
                // An edited position may name an earlier round than that of its record.
                let last_record = self.genuine.get(&known.last.1).map_or(0, |round| round.0);
                let reached = known.reached().max(last_record);
                need(from.0 <= reached + 1, "order", || {
                    format!("reports a gap from {from}, but has only reached r{reached}")
                })?;
                known.gap = Some(oldest);
                Ok(())
            }
            Read::Enters(new) => {
                let Some(old) = reader.log.replace(new) else { return Ok(()) };
                let end = self.end(reader, old).unwrap_or_default();
                let log = reader.logs.entry(old).or_default();
                // If a position's round was edited, its digest still tells what was delivered.
                let reached = log.reached().max(self.genuine.get(&log.last.1).map_or(0, |round| round.0));
                need(end.0 <= reached, "ended-log", || {
                    format!("leaves a log at r{reached} without a gap, but it ended at {end}")
                })?;
                reader.owed.iter_mut().try_for_each(|owed| owed.leave(Round(reached)))?;
                let is_back = reader.logs.contains_key(&new) && self.is_ended(reader, new);
                need(!is_back, "ended-log", || format!("goes back into the ended log {}", new.short()))
            }
            Read::Recovered { record, signers } => {
                reader.listing.recover(now, record);
                self.judge_confirmed(reader, record, signers, cluster)
            }
            Read::StartsAt(log, round) => {
                reader.logs.entry(log).or_default().last.0 = Round(round.0.saturating_sub(1));
                Ok(())
            }
            Read::Lists(list) => {
                if list.is_restored {
                    reader.listing.restart(list);
                }
                reader.listing.check(
                    list,
                    |log| self.last_round(log),
                    |place| self.completeness.finalized_at(place),
                )
            }
            Read::Saved(log, round) => {
                reader.saved = Some((log, round));
                Ok(())
            }
            Read::Edited(digest) => {
                reader.saved = None;
                reader.delivered.extend(digest);
                Ok(())
            }
            Read::Holds(held) => {
                // It may still confirm what an earlier process has stored before its position.
                for ((log, round), (_, digest)) in held.iter().filter(|(_, (confirmed, _))| !confirmed) {
                    if let Some(log) = reader.logs.get_mut(log).filter(|log| *round < log.last.0) {
                        log.provisional.push((*round, *digest));
                    }
                }
                Ok(())
            }
            Read::Mishandles(what) => Err(("archive", what.to_owned())),
            Read::Archives => Ok(_ = reader.durability.get_or_insert_default()),
            Read::Served(_)
            | Read::Overflows
            | Read::Expires
            | Read::KeepsRounds(_)
            | Read::HistoryHolds(_)
            | Read::MemberEnds
            | Read::Queued(..)
            | Read::Asks(_)
            | Read::Unavailable { .. }
            | Read::Pauses
            | Read::Warns(_) => Ok(()),
        }
    }

    fn judge_confirmed(
        &mut self,
        reader: &Reader,
        record: &Record,
        signers: &[PeerId],
        cluster: &Cluster,
    ) -> Verdict {
        let (round, has_signed) = (record.round, |server: &PeerId| signers.contains(server));
        let is_live = reader.owed.as_ref().is_none_or(|owed| owed.was_reported((record.log, round)));
        let signed_by_then = self.finalized.get(&(record.log, round)).copied().unwrap_or(usize::MAX);
        let is_vouched = |current: &Statement| {
            let own = |count| self.statements.iter().take(count).filter(|it| it.operator == current.operator);
            let of_its_time = own(signed_by_then).map(|it| it.declares.sequence).max().unwrap_or_default();
            // An operator's history names a statement once another has replaced it.
            let has_history = own(usize::MAX).any(|it| it.declares.sequence > of_its_time);
            // A record was checked on its arrival, and may have waited since.
            let counts = |it: &&Statement| {
                let sequence = it.declares.sequence;
                sequence == current.declares.sequence
                    || sequence == of_its_time && has_history
                    || (is_live || sequence >= of_its_time) && reader.held.contains(&(it.operator, sequence))
            };
            own(usize::MAX).filter(counts).any(|it| it.declares.servers.iter().all(has_signed))
        };
        // A member may rely on its former operators for a genuine record that it has missed.
        let was_vouched = |former: &Statement| {
            is_vouched(self.in_force(reader).find(|it| it.operator == former.operator).unwrap_or(former))
        };
        let is_inherited = reader.is_member
            && reader.former.iter().any(|former| former.iter().all(was_vouched))
            && self.genuine.contains_key(&record.digest());
        let is_signed = record.servers.iter().chain(&reader.pins).all(has_signed)
            && (is_inherited || self.in_force(reader).all(is_vouched));
        need(is_signed, "confirmed", || {
            format!("calls {round} confirmed, which a pinned server has not signed")
        })?;
        let (digest, pins) = (record.digest(), self.pins(reader));
        if pins.is_empty() {
            return Ok(());
        }
        let (first, theirs) = self.confirmed.entry((record.log, round)).or_insert((digest, pins.clone()));
        let shares_honest = pins.iter().any(|pin| theirs.contains(pin) && !cluster.may_have_equivocated(pin));
        need(*first == digest || !shares_honest, "confirmed", || {
            format!("confirms another record of {round} than another reader")
        })
    }

    fn judge_provisional(&self, reader: &Reader, record: &Record, cluster: &Cluster) -> Verdict {
        let leaps = record.round.0 > self.newest.0 + AHEAD_MAX
            || reader.logs.get(&record.log).is_some_and(|it| it.gap.is_some());
        let pins_honest = self.pins(reader).iter().any(|pin| !cluster.may_have_equivocated(pin));
        let is_sound = !leaps || !pins_honest || self.genuine.contains_key(&record.digest());
        need(is_sound, "unconfirmed", || format!("follows a forged provisional record to {}", record.round))
    }
}

impl Reader {
    /// `before` is the round of the record's predecessor. The rounds between the two were abandoned, so a gap need not
    /// cover them.
    fn take(&mut self, now: Time, record: &Record, confirmed: bool, before: Option<Round>) -> Verdict {
        let (round, digest, is_first) = (record.round, record.digest(), self.log.is_none());
        need(*self.log.get_or_insert(record.log) == record.log, "order", || {
            "changes the log without notice".to_owned()
        })?;
        self.delivered.insert(digest);
        if !confirmed && record.previous == Digest::default() {
            self.begun_provisionally.insert(record.log);
        }
        let log = self.logs.entry(record.log).or_default();
        if is_first {
            log.last = (Round(round.0 - 1), record.previous);
        }
        let ends_gap = log.gap.take().is_some_and(|end| {
            end == round
                || record.previous == Digest::default()
                || before.is_some_and(|before| before < end && end < round)
        });
        if let Some(at) = log.provisional.iter().position(|known| *known == (round, digest)) {
            need(confirmed || ends_gap, "order", || format!("delivers {round} twice as provisional"))?;
            log.provisional.remove(at);
        } else {
            need(round > log.last.0, "order", || {
                format!("delivers {round} after {} was confirmed", log.last.0)
            })?;
            let follows =
                log.provisional.iter().chain([&log.last]).any(|(_, known)| *known == record.previous);
            need(follows || ends_gap, "order", || {
                format!("skips the records before {round}, and reports no gap")
            })?;
            self.progress = now;
        }
        if confirmed {
            log.last = log.last.max((round, digest));
            log.first_confirmed.get_or_insert(round);
        } else {
            log.provisional.push((round, digest));
        }
        Ok(())
    }
}

impl Property for Reading {
    fn name(&self) -> &'static str {
        "reading"
    }

    fn see(&mut self, now: Time, subject: &Subject, seen: Seen<'_>, cluster: &Cluster) -> Result<(), String> {
        self.nodes.see(now, subject, seen);
        if let Seen::Step(step) = seen {
            if let Step::Shared(step) = step {
                self.follow_member(now, subject, step, cluster);
            }
            return Ok(());
        }
        self.completeness.see(now, subject, seen, cluster);
        if let Seen::Fact(fact) = seen
            && let Some(Reader { owed: Some(owed), log, is_member, .. }) = self.readers.get_mut(&subject.node)
            && !(*is_member && matches!(fact, Fact::RecordSeen { .. }))
        {
            owed.follow(now, fact, *log, &self.nodes, cluster);
        }
        if let Seen::Setting(Setting::Descriptor { operators, .. }) = seen {
            self.note_former_operators(subject.node, operators);
        }
        if let Seen::Setting(Setting::StoredStatements(_)) = seen {
            self.readers.entry(subject.node).or_default().sequences.clear();
        }
        let mut accept = |operator: PeerId, sequence: u64, mut servers: BTreeSet<PeerId>| {
            let reader = self.readers.entry(subject.node).or_default();
            reader.held.insert((operator, sequence));
            let known = reader.sequences.entry(operator).or_default();
            match sequence.cmp(&known.0) {
                core::cmp::Ordering::Less => {}
                core::cmp::Ordering::Equal => known.1.append(&mut servers),
                core::cmp::Ordering::Greater => *known = (sequence, servers),
            }
        };
        match (seen, seen.fact()) {
            (Seen::Setting(Setting::Descriptor { operators, .. }), _) => {
                for statement in operators.statements() {
                    let declares = &statement.declares;
                    accept(statement.operator, declares.sequence, declares.servers.clone());
                    if !self.statements.contains(statement) {
                        self.statements.push(statement.clone());
                    }
                }
                let reader = self.readers.entry(subject.node).or_default();
                reader.sequences.retain(|operator, _| {
                    operators.statements().any(|statement| statement.operator == *operator)
                });
            }
            (Seen::Setting(Setting::StoredStatements(kept)), _) => {
                for Statement { operator, declares, .. } in kept {
                    accept(*operator, declares.sequence, declares.servers.clone());
                }
            }
            (Seen::Request(Request::Statement(statement)), _) => self.statements.push(statement.clone()),
            (Seen::Fault(Fault::DiskLost), _) => {
                let reader = self.readers.entry(subject.node).or_default();
                (reader.saved, reader.sequences, reader.durability, reader.holdings) = Default::default();
                reader.listing = Listing::default();
            }
            (Seen::Read(read), _) => self.check(subject, |all, reader| {
                all.check_completeness(subject.node, reader, now, read, cluster)
                    .map_err(|text| ("history", text))?;
                all.judge(reader, now, read, subject.node, cluster)
            })?,
            _ if seen.is_fault_change() => {
                let reader = self.readers.entry(subject.node).or_default();
                reader.durability.iter_mut().for_each(Durability::excuse);
            }
            (_, Some(&Fact::RecordSeen { log, round, confirmed: true, .. })) => {
                self.check(subject, |all, reader| all.judge_live(reader, now, log, round))?;
            }
            (_, Some(Fact::StatementAccepted { operator, sequence, servers })) => {
                accept(*operator, *sequence, servers.iter().copied().collect());
            }
            (_, Some(Fact::RoundFinalized { end } | Fact::RoundApplied { end })) => {
                self.genuine.insert(end.record, end.round);
                self.finalized.entry((end.log, end.round)).or_insert(self.statements.len());
                self.newest = self.newest.max(end.round);
            }
            _ => {}
        }
        Ok(())
    }

    fn follows_steps(&self) -> bool {
        true
    }

    fn cases(&self) -> u64 {
        self.cases
    }

    fn rule(&self) -> Option<String> {
        self.broken.map(str::to_owned)
    }

    fn forget(&mut self) {
        self.genuine.clear();
        self.finalized.clear();
        self.completeness.forget();
    }

    fn cannot_tell(&self, _: &Cluster) -> Option<&'static str> {
        (self.cases == 0).then_some("no simulated reader delivered a record")
    }
}

#[cfg(test)]
mod tests {
    use zipnet_core::types::id::Role;

    use super::super::sample::{Judge, RecordSample, peer, record};
    use super::*;

    fn deliver(judge: &mut Judge<Reading>, record: &Record) -> Result<(), String> {
        judge.see("client-1", Seen::Read(&Read::Record { record, confirmed: true, signers: &record.servers }))
    }

    fn after_first() -> (Judge<Reading>, Record) {
        let (mut judge, first) = (Judge::new(Reading::default()), record(1, Digest::default()).0);
        deliver(&mut judge, &first).expect("the first record");
        (judge, first)
    }

    #[test]
    fn a_record_follows_the_last_one_or_a_gap_that_covers_the_rounds_between() {
        let (mut judge, first) = after_first();
        deliver(&mut judge, &first).expect_err("it comes twice");
        for (gap, holds) in
            [(None, false), (Some((2, 5)), true), (Some((3, 5)), false), (Some((2, 4)), false)]
        {
            let (mut judge, _) = after_first();
            let gap = gap.map(|(from, oldest)| Read::Gap {
                log: first.log,
                rounds: (Round(from), Round(oldest)),
                archived: &[],
            });
            let reported = gap.iter().try_for_each(|gap| judge.see("client-1", Seen::Read(gap)));
            assert_eq!(
                reported.and(deliver(&mut judge, &record(5, Digest([4; 32])).0)).is_ok(),
                holds,
                "{gap:?}"
            );
        }
    }

    #[test]
    fn a_gap_need_not_cover_abandoned_rounds_after_it() {
        for (lost, holds) in [(3, true), (4, false)] {
            let (mut judge, first) = after_first();
            let lost = record(lost, first.digest());
            judge.fact("server-1", lost.finalized()).expect("a record");
            let gap = Read::Gap { log: first.log, rounds: (Round(2), Round(4)), archived: &[] };
            judge.see("client-1", Seen::Read(&gap)).expect("a gap");
            assert_eq!(deliver(&mut judge, &record(5, lost.0.digest()).0).is_ok(), holds);
        }
    }

    #[test]
    fn a_gap_follows_the_record_of_a_position_whose_round_was_edited() {
        for (from, holds) in [(6, true), (7, false)] {
            let (mut judge, fifth) = (Judge::new(Reading::default()), record(5, Digest([4; 32])));
            let log = fifth.0.log;
            judge.fact("server-1", fifth.finalized()).expect("a record");
            let gap = |from, oldest| Read::Gap { log, rounds: (Round(from), Round(oldest)), archived: &[] };
            judge.see("client-1", Seen::Read(&gap(1, 5))).expect("the earlier records are lost");
            deliver(&mut judge, &fifth.0).expect("the fifth");

            judge.see("client-1", Seen::Read(&Read::Edited(None))).expect("an edit");
            let positions = &[(log, Round(2), fifth.0.digest())];
            let begins = Read::Begins { positions, pins: &BTreeSet::new(), wait: Duration::ZERO };
            judge.see("client-1", Seen::Read(&begins)).expect("a start");
            assert_eq!(judge.see("client-1", Seen::Read(&gap(from, 9))).is_ok(), holds);
        }
    }

    /// A reader that pins a server and is linked with it, after the first record and a calm minute.
    fn linked() -> (Judge<Reading>, Vec<RecordSample>) {
        let (mut judge, pins) = (Judge::new(Reading::default()), BTreeSet::from([peer("server-1")]));
        let begins = Read::Begins { positions: &[], pins: &pins, wait: Duration::ZERO };
        judge.see("client-1", Seen::Read(&begins)).expect("a start");
        judge.fact("client-1", Fact::Linked { peer: peer("server-1"), role: Role::Server }).expect("a link");
        judge.pass(Duration::from_secs(60));
        let mut chain = vec![record(1, Digest::default())];
        (2..=6).for_each(|round| chain.push(record(round, chain[chain.len() - 1].0.digest())));
        for it in &chain {
            judge.fact("server-1", it.finalized()).expect("a record");
            let confirmed = Fact::RecordConfirmed { round: it.0.round, record: it.0.digest() };
            judge.fact("server-1", confirmed).expect("its signatures");
        }
        deliver(&mut judge, &chain[0].0).expect("the first record");
        (judge, chain)
    }

    #[test]
    fn a_gap_is_a_violation_if_healthy_nodes_or_an_archive_had_the_record() {
        for (is_faulty, served_since, holds) in [
            (false, None, false),
            (true, None, true),
            (true, Some(Time(0)), false),
            (true, Some(Time::NEVER), true),
        ] {
            let (mut judge, chain) = linked();
            let (log, from, oldest) = (chain[0].0.log, Round(2), Round(4));
            if is_faulty {
                judge.see("server-2", Seen::Fault(Fault::Changed { over: false })).expect("a fault");
            }
            judge.pass(Duration::from_secs(8));
            judge.fact("client-1", Fact::RecordsMissing { log, from, oldest }).expect("archives may have it");
            let served = Vec::from_iter(served_since.map(|since| (chain[2].0.clone(), since)));
            judge.see("client-1", Seen::Read(&Read::Served(&served))).expect("an archive");
            let gap = Read::Gap { log, rounds: (from, oldest), archived: &[] };
            assert_eq!(
                judge.see("client-1", Seen::Read(&gap)).is_ok(),
                holds,
                "{is_faulty} {served_since:?}"
            );
        }
    }

    #[test]
    fn a_provisional_record_must_be_confirmed_once_the_servers_have_offered_its_signatures() {
        for (seconds, is_confirmed, holds) in [(8, false, false), (8, true, true), (2, false, true)] {
            let (mut judge, chain) = linked();
            let Record { log, round, .. } = chain[1].0;
            let seen = Fact::RecordSeen {
                log,
                round,
                record: chain[1].0.digest(),
                participants: 0,
                confirmed: false,
            };
            judge.fact("client-1", seen).expect("a provisional record");
            let provisional = Read::Record { record: &chain[1].0, confirmed: false, signers: &[] };
            judge.see("client-1", Seen::Read(&provisional)).expect("it is delivered");
            judge.pass(Duration::from_secs(seconds));
            if is_confirmed {
                deliver(&mut judge, &chain[1].0).expect("its confirmation");
            }
            let read = chain[2..].iter().try_for_each(|it| {
                judge.fact("client-1", it.seen())?;
                deliver(&mut judge, &it.0)
            });
            assert_eq!(read.is_ok(), holds, "{read:?}");
        }
    }

    #[test]
    fn an_archive_owes_its_records_across_a_restart() {
        let (mut judge, chain) = linked();
        let (log, pins) = (chain[0].0.log, BTreeSet::from([peer("server-1")]));
        let show = |judge: &mut Judge<Reading>, read: Read<'_>| judge.see("client-1", Seen::Read(&read));
        let provisional = Read::Record { record: &chain[1].0, confirmed: false, signers: &[] };
        let positions = &[(log, Round(2), chain[1].0.digest())];
        let restart = Read::Begins { positions, pins: &pins, wait: Duration::ZERO };
        for read in [Read::Archives, Read::Saved(log, Round(1)), provisional, restart] {
            show(&mut judge, read).expect("it resumes after a provisional record");
        }
        judge.fact("client-1", Fact::Linked { peer: peer("server-1"), role: Role::Server }).expect("a link");
        judge.pass(Duration::from_secs(8));
        for sample in &chain[2..] {
            judge.fact("client-1", sample.seen()).expect("a record");
            deliver(&mut judge, &sample.0).expect("it follows");
            show(&mut judge, Read::Saved(log, sample.0.round)).expect("it is saved");
        }
        let mut held =
            Held::from_iter(chain.iter().map(|sample| ((log, sample.0.round), (true, sample.0.digest()))));
        show(&mut judge, Read::Holds(&held)).expect("it has them all");
        for wrong in [None, Some((false, chain[1].0.digest())), Some((true, Digest([4; 32])))] {
            held.remove(&(log, Round(2)));
            held.extend(wrong.map(|wrong| ((log, Round(2)), wrong)));
            show(&mut judge, Read::Holds(&held)).expect_err("it lacks the confirmed r2");
        }
    }

    #[test]
    fn a_member_resumes_before_a_recent_provisional_round() {
        for (resumes_after, holds) in [(0, true), (2, false)] {
            let (mut judge, chain) = linked();
            let (log, pins) = (chain[0].0.log, &BTreeSet::from([peer("server-1")]));
            judge.see("client-1", Seen::Step(Step::Shared(&Step::Allows(pins)))).expect("it is a member");
            let provisional = Read::Record { record: &chain[1].0, confirmed: false, signers: &[] };
            for read in [Read::Saved(log, Round(1)), provisional] {
                judge.see("client-1", Seen::Read(&read)).expect("it is in order");
            }
            deliver(&mut judge, &chain[2].0).expect("it follows");
            let record = &chain[resumes_after].0;
            let positions = &[(log, record.round, record.digest())];
            let begins = Read::Begins { positions, pins, wait: Duration::ZERO };
            assert_eq!(judge.see("client-1", Seen::Read(&begins)).is_ok(), holds);
        }
    }

    #[test]
    fn a_restart_continues_at_the_saved_position() {
        let (mut judge, first) = after_first();
        judge.see("client-1", Seen::Read(&Read::Saved(first.log, first.round))).expect("a position");
        let mut restart = |positions: &[_]| {
            judge.see(
                "client-1",
                Seen::Read(&Read::Begins { positions, pins: &BTreeSet::new(), wait: Duration::ZERO }),
            )
        };
        restart(&[(first.log, first.round, first.digest())]).expect("the saved one");
        restart(&[]).expect_err("it is lost");
        restart(&[(first.log, Round(2), Digest([4; 32]))]).expect_err("it is ahead");
    }
}
