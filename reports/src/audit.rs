//! What the [audit logs](crate::audit_log) of an instance show: whether they are whole, and whether everything held that must.
//!
//! Nodes have clocks of their own, which may be wrong. So the logs are not put side by side by what the clocks said, but by
//! the rounds: all servers finish a round at nearly the same moment, and how far a clock is off follows from that.

mod broadcasts;
mod check;
mod scenario;
mod witnesses;

use std::collections::BTreeMap;

use zipnet_core::id::{Digest, PeerId};
use zipnet_core::time::Time;
use zipnet_facts::Fact;

pub use self::broadcasts::Broadcast;
pub use self::check::{Check, Judgement};
use self::witnesses::Witnesses;
use crate::Exit;
use crate::audit_log::{AuditLog, Entry, Header};
use crate::properties::{self, Property, Seen, Subject};

/// What came of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Audit {
    /// Whose logs were read, in the order of their names.
    pub nodes: Vec<Node>,
    /// The checks of the logs, then every property, then that of the broadcasts if there are any.
    pub checks: Vec<Check>,
    /// What is known to exist and was not handed in, though that is no finding.
    pub not_audited: Vec<String>,
}

/// A node whose logs were read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Node {
    /// Its role and the first digits of its peer id.
    pub name: String,
    /// Whose signature its logs have.
    pub peer: PeerId,
    /// How many of its processes told something.
    pub processes: usize,
    /// How much they told.
    pub entries: usize,
    /// For how much of that each other server vouches, by its name.
    pub witnesses: BTreeMap<String, usize>,
    /// When the first and the last of that was, by its own clock: microseconds since 1970.
    pub between: (u64, u64),
}

/// All files of one process, in order.
struct Process {
    header: Header,
    entries: Vec<Entry>,
    /// How many entries are missing, by the place in `entries` before which they are.
    gaps: BTreeMap<usize, u64>,
    /// When each entry was, by the clock that all have in common: microseconds.
    times: Vec<i64>,
}

/// Something that is shown to the properties.
enum Event<'a> {
    Told(&'a Entry),
    Missing(u64),
    Replaced,
    Ended(Option<u8>),
}

impl Audit {
    /// Looks at these logs. They may be of any nodes of one instance, and of any time; what was not told proves nothing.
    #[must_use]
    pub fn of(logs: Vec<AuditLog>) -> Self {
        let signatures = signatures(&logs);
        let Witnesses { check: witnesses, missing, beyond, vouched } = Witnesses::of(&logs);
        let (mut processes, misfits) = assemble(logs);
        let integrity = integrity(misfits.altered);
        let completeness = completeness(&processes, [misfits.missing, missing].concat());
        align(&mut processes);
        let subjects = subjects(&processes);
        let events = events(&processes, &subjects);
        let judged = properties::all().into_iter().map(|property| judge(property, &events));
        let checks = [integrity, signatures, witnesses, completeness].into_iter().chain(judged).collect();
        Self {
            nodes: nodes(&processes, &subjects, &vouched),
            checks,
            not_audited: beyond.into_iter().collect(),
        }
    }

    /// The same, and compares what a reader was given with the logs.
    #[must_use]
    pub fn with_broadcasts(logs: Vec<AuditLog>, read: &[Broadcast]) -> Self {
        let check = broadcasts::check(
            read,
            logs.iter().flat_map(|log| &log.entries).map(|entry| &entry.account.fact),
        );
        let mut audit = Self::of(logs);
        audit.checks.push(check);
        audit
    }

    /// What a process ends with that has shown it: 0 if nothing is violated and nothing is missing in the logs.
    #[must_use]
    pub fn exit(&self) -> Exit {
        let violated = |check: &Check| matches!(check.judgement, Judgement::Violated { .. });
        let missing = |check: &Check| matches!(check.judgement, Judgement::CannotTell { .. });
        if self.checks.iter().any(violated) {
            Exit::Violated
        } else if self
            .checks
            .iter()
            .filter(|check| matches!(check.name, "completeness" | "broadcasts"))
            .any(missing)
        {
            Exit::Inconclusive
        } else {
            Exit::Held
        }
    }
}

/// The text of a scenario in which nodes start, stop and are killed as they did according to these logs.
///
/// # Errors
/// Why no scenario can say it.
pub fn extract(logs: Vec<AuditLog>) -> Result<String, String> {
    let (mut processes, _) = assemble(logs);
    align(&mut processes);
    scenario::write(&processes)
}

fn integrity(altered: Vec<String>) -> Check {
    let judgement = match altered.into_iter().next() {
        None => Judgement::Verified,
        Some(detail) => Judgement::Violated { detail, at: None },
    };
    Check { name: "integrity", sentence: "Every file is as it was written.", judgement }
}

fn signatures(logs: &[AuditLog]) -> Check {
    let judgement = logs.iter().find(|log| log.is_forged).map_or(Judgement::Verified, |log| {
        let (file, count) = (log.header.file_name(), log.entries.len());
        Judgement::Violated {
            detail: format!("{file} is not what that node has signed, after {count} facts"),
            at: None,
        }
    });
    Check { name: "signatures", sentence: "Every line is signed by the node that tells it.", judgement }
}

/// What is wrong with files.
#[derive(Default)]
struct Misfits {
    /// One is damaged, or two tell different things under one number.
    altered: Vec<String>,
    /// One does not follow the one before.
    missing: Vec<String>,
}

/// Puts the files of each process together. Copies of a file, and of a part of it, do not matter.
fn assemble(logs: Vec<AuditLog>) -> (Vec<Process>, Misfits) {
    let mut by_process: BTreeMap<(PeerId, String), Vec<AuditLog>> = BTreeMap::new();
    let (mut processes, mut misfits) = (Vec::new(), Misfits::default());
    for log in logs {
        let process = &log.header.process;
        if let Some(damage) = log.damage.as_ref().filter(|damage| !damage.is_cut()) {
            let name = log.header.name();
            misfits.altered.push(format!("a file of {name}, process {process}, is {damage}"));
        }
        by_process.entry((log.header.node, process.clone())).or_default().push(log);
    }
    for mut logs in by_process.into_values() {
        let span = |log: &AuditLog| {
            let seq = |entry: Option<&Entry>| entry.map_or(u64::MAX, |entry| entry.account.seq);
            (seq(log.entries.first()), seq(log.entries.last()))
        };
        logs.sort_by_key(span);
        for pair in logs.windows(2) {
            let [one, next] = pair else { continue };
            let follows = span(next).0 > span(one).1;
            if follows && one.damage.is_none() && next.header.previous != Some(one.chain) {
                misfits.missing.push(format!(
                    "{} has a file that does not follow the one before: another one is missing or was altered",
                    one.header.name()
                ));
            }
        }
        let Some(header) = logs.first().map(|log| log.header.clone()) else { continue };
        let mut entries: Vec<Entry> = logs.into_iter().flat_map(|log| log.entries).collect();
        entries.sort_by_key(|entry| entry.account.seq);
        entries.dedup_by(|next, one| {
            let same = next.account.seq == one.account.seq;
            if same && next != one {
                let seq = one.account.seq;
                misfits.altered.push(format!("two files of {} differ in fact {seq}", header.name()));
            }
            same
        });
        let (mut next, mut gaps) = (0, BTreeMap::new());
        for (place, entry) in entries.iter().enumerate() {
            let seq = entry.account.seq;
            if let Some(count) = seq.checked_sub(next).filter(|count| *count > 0) {
                gaps.insert(place, count);
            }
            next = seq.saturating_add(1);
        }
        if !entries.is_empty() {
            processes.push(Process { header, entries, gaps, times: Vec::new() });
        }
    }
    (processes, misfits)
}

fn completeness(processes: &[Process], mut missing: Vec<String>) -> Check {
    for process in processes {
        // Older files are deleted after a while: what is missing at the beginning is missing in order.
        let within = process.gaps.iter().filter(|(place, _)| **place > 0);
        let count = within.fold(0_u64, |sum, (_, count)| sum.saturating_add(*count));
        if count > 0 {
            missing.push(format!("{count} facts of {} are missing", process.header.name()));
        }
    }
    let judgement = if missing.is_empty() {
        Judgement::Verified
    } else {
        Judgement::CannotTell { why: missing.join("; ") }
    };
    Check {
        name: "completeness",
        sentence: "Nothing is missing between the first and the last thing told.",
        judgement,
    }
}

/// Finds out how far each clock is off, and puts the times of all entries on one line.
fn align(processes: &mut [Process]) {
    // Processes of one node follow each other, by its own clock.
    processes.sort_by_key(|process| (process.header.node, process.entries.first().map(|entry| entry.at)));
    let mut left: BTreeMap<usize, (BTreeMap<Digest, i64>, Vec<i64>)> =
        processes.iter().map(|process| (rounds(process), Vec::new())).enumerate().collect();
    let mut offsets: BTreeMap<usize, i64> = BTreeMap::new();
    // Next comes whoever has most rounds in common with those that are done.
    while let Some(next) = left
        .iter()
        .max_by_key(|(number, (rounds, apart))| (apart.len(), rounds.len(), core::cmp::Reverse(**number)))
        .map(|(number, _)| *number)
    {
        let Some((rounds, mut apart)) = left.remove(&next) else { break };
        apart.sort_unstable();
        let node = |number: usize| processes.get(number).map(|process| process.header.node);
        // Whoever shares nothing has the clock that its node has at other times, or is believed.
        let sibling =
            || offsets.iter().find(|(done, _)| node(**done) == node(next)).map(|(_, offset)| *offset);
        let offset = apart.get(apart.len() / 2).copied().or_else(sibling).unwrap_or_default();
        for (others, apart) in left.values_mut() {
            let shared = others.iter().filter_map(|(record, at)| Some((rounds.get(record)?, at)));
            apart.extend(shared.map(|(known, at)| known.saturating_add(offset).saturating_sub(*at)));
        }
        offsets.insert(next, offset);
    }
    let mut last: Option<(PeerId, i64)> = None;
    for (number, process) in processes.iter_mut().enumerate() {
        let offset = offsets.get(&number).copied().unwrap_or_default();
        let mut time = last.filter(|(node, _)| *node == process.header.node).map_or(i64::MIN, |(_, end)| end);
        let times = process.entries.iter().map(|entry| {
            // A clock may have been set back.
            time = time.max(signed(entry.at).saturating_add(offset));
            time
        });
        process.times = times.collect();
        last = Some((process.header.node, time));
    }
}

/// When a process first knew each record, by its own clock.
fn rounds(process: &Process) -> BTreeMap<Digest, i64> {
    let mut rounds = BTreeMap::new();
    for entry in &process.entries {
        if let Fact::RoundFinalized { end } | Fact::RoundApplied { end } = &entry.account.fact {
            rounds.entry(end.record).or_insert(signed(entry.at));
        }
        if let Fact::RecordSeen { record, .. } = &entry.account.fact {
            rounds.entry(*record).or_insert(signed(entry.at));
        }
    }
    rounds
}

fn signed(at: u64) -> i64 {
    i64::try_from(at).unwrap_or(i64::MAX)
}

/// Every node once, in the order in which properties number them.
fn subjects(processes: &[Process]) -> BTreeMap<PeerId, Subject> {
    let nodes: BTreeMap<PeerId, &Header> =
        processes.iter().map(|process| (process.header.node, &process.header)).collect();
    let subject = |(node, (peer, header)): (usize, (PeerId, &Header))| {
        (peer, Subject { node, name: header.name(), peer, role: header.role, liar: false })
    };
    nodes.into_iter().enumerate().map(subject).collect()
}

fn nodes(
    processes: &[Process],
    subjects: &BTreeMap<PeerId, Subject>,
    vouched: &BTreeMap<PeerId, BTreeMap<String, usize>>,
) -> Vec<Node> {
    let node = |subject: &Subject| {
        let own = || processes.iter().filter(|process| process.header.node == subject.peer);
        let times = || own().flat_map(|process| &process.entries).map(|entry| entry.at);
        Node {
            name: subject.name.clone(),
            peer: subject.peer,
            processes: own().count(),
            entries: times().count(),
            witnesses: vouched.get(&subject.peer).cloned().unwrap_or_default(),
            between: (times().min().unwrap_or(0), times().max().unwrap_or(0)),
        }
    };
    let mut nodes: Vec<Node> = subjects.values().map(node).collect();
    nodes.sort_by(|one, next| one.name.cmp(&next.name));
    nodes
}

/// Everything in the order in which it happened.
fn events<'a>(
    processes: &'a [Process],
    subjects: &'a BTreeMap<PeerId, Subject>,
) -> Vec<(i64, &'a Subject, Event<'a>)> {
    let mut events = Vec::new();
    let mut stores = BTreeMap::new();
    for (number, process) in processes.iter().enumerate() {
        let Some(subject) = subjects.get(&process.header.node) else { continue };
        for (place, (entry, time)) in process.entries.iter().zip(&process.times).enumerate() {
            if let Some(count) = process.gaps.get(&place) {
                events.push((*time, subject, Event::Missing(*count)));
            }
            match entry.account.fact {
                // Another disk: what was on the last one is gone.
                Fact::Opened { store, .. }
                    if stores.insert(subject.peer, store).is_some_and(|last| last != store) =>
                {
                    events.push((*time, subject, Event::Replaced));
                }
                Fact::LogYielded { store, .. } => drop(stores.insert(subject.peer, store)),
                _ => {}
            }
            events.push((*time, subject, Event::Told(entry)));
        }
        let Some((last, time)) = process.entries.last().zip(process.times.last()) else { continue };
        let is_followed =
            processes.get(number + 1).is_some_and(|next| next.header.node == process.header.node);
        match last.account.fact {
            Fact::Exiting { code, .. } => events.push((*time, subject, Event::Ended(Some(code.number())))),
            // It was killed, and what it told last was not written any more.
            _ if is_followed => {
                events.push((*time, subject, Event::Missing(0)));
                events.push((*time, subject, Event::Ended(None)));
            }
            _ => {}
        }
    }
    // Equal times stay in the order of their process.
    events.sort_by_key(|(time, ..)| *time);
    events
}

fn judge(mut property: Box<dyn Property>, events: &[(i64, &Subject, Event<'_>)]) -> Check {
    let (name, sentence) = (property.name(), property.sentence());
    let begin = events.first().map_or(0, |(time, ..)| *time);
    for (time, subject, event) in events {
        let since = u64::try_from(time.saturating_sub(begin)).unwrap_or_default();
        let now = Time(since.saturating_mul(1_000));
        let lost;
        let seen = match event {
            Event::Told(entry) => Seen::Fact(&entry.account.fact),
            Event::Missing(count) => {
                lost = Fact::LinesLost { count: *count };
                Seen::Fact(&lost)
            }
            Event::Replaced => Seen::DiskLost,
            Event::Ended(Some(code)) => Seen::Exited { code: *code },
            Event::Ended(None) => Seen::Killed,
        };
        if let Err(detail) = property.see(now, subject, seen) {
            let at = if let Event::Told(entry) = event { Some(entry.at) } else { None };
            return Check { name, sentence, judgement: Judgement::Violated { detail, at } };
        }
    }
    let judgement = property
        .cannot_tell()
        .map_or(Judgement::Verified, |why| Judgement::CannotTell { why: why.to_owned() });
    Check { name, sentence, judgement }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use zipnet_core::id::{LogId, Role, Round, StoreId};
    use zipnet_facts::{ExitCode, RoundEnd};

    use super::*;
    use crate::audit_log::tests::{entry, header};
    use crate::blocks::Damage;

    const HOUR: u64 = 3_600_000_000;

    fn finalized(round: u64, record: u8) -> Fact {
        let servers: Vec<_> = (1..=3).map(|server| PeerId([server; 32])).collect();
        Fact::RoundFinalized {
            end: RoundEnd {
                log: LogId([9; 32]),
                round: Round(round),
                index: round * 10,
                term: Some(1),
                header: Digest([100 + record; 32]),
                record: Digest([record; 32]),
                previous: Digest([record - 1; 32]),
                participants: 3,
                servers: servers.clone(),
                signed: servers.clone(),
                partials: servers,
            },
        }
    }

    /// Three servers that finish ten rounds, with clocks that are hours apart.
    fn logs() -> Vec<AuditLog> {
        let log = |server: u8| {
            let header = header(server, &format!("{server:02}"));
            let at = |round: u64| HOUR * u64::from(server) + round * 3_000_000 + u64::from(server) * 50_000;
            let entries = (1..=10).map(|round| {
                let record = u8::try_from(round).unwrap();
                entry(&header, at(round), round - 1, finalized(round, record))
            });
            let entries = entries.collect();
            whole(header, entries, server)
        };
        (1..=3).map(log).collect()
    }

    fn whole(header: Header, entries: Vec<Entry>, chain: u8) -> AuditLog {
        let chain = Digest([chain; 32]);
        AuditLog { header, entries, unknown: 0, leaves: Vec::new(), is_forged: false, chain, damage: None }
    }

    fn check<'a>(audit: &'a Audit, name: &str) -> &'a Judgement {
        &audit.checks.iter().find(|check| check.name == name).unwrap().judgement
    }

    #[test]
    fn an_honest_instance_is_verified_whatever_its_clocks_say() {
        let audit = Audit::of(logs());
        for name in ["integrity", "completeness", "agreement", "complete-roster", "chain"] {
            assert_eq!(check(&audit, name), &Judgement::Verified, "{name}");
        }
        assert!(matches!(check(&audit, "validity"), Judgement::CannotTell { .. }));
        assert_eq!((audit.exit(), audit.nodes.len()), (Exit::Held, 3));
        assert_eq!(audit.nodes[0].entries, 10);
    }

    #[test]
    fn clocks_are_set_by_the_rounds() {
        let (mut processes, _) = assemble(logs());
        align(&mut processes);
        for round in 0..10 {
            let times: BTreeSet<i64> = processes.iter().map(|process| process.times[round]).collect();
            let spread = times.last().unwrap() - times.first().unwrap();
            assert!(spread < 200_000, "round {round} is finished within {spread} µs");
        }
    }

    #[test]
    fn another_record_of_a_round_is_a_finding() {
        let mut logs = logs();
        logs[1].entries[4].account.fact = finalized(5, 55);
        let audit = Audit::of(logs);
        let Judgement::Violated { at, .. } = check(&audit, "agreement") else { panic!("{audit:?}") };
        assert!(at.is_some());
        assert_eq!(audit.exit(), Exit::Violated);
    }

    #[test]
    fn what_is_missing_is_said_and_accuses_nobody() {
        // A line, a whole file in the middle, and the end of one.
        let mut line = logs();
        line[0].entries.remove(4);
        let mut file = logs();
        let entries = file[0].entries.split_off(7);
        let header = Header { previous: Some(Digest([77; 32])), ..file[0].header.clone() };
        file[0].entries.truncate(4);
        file.push(whole(header, entries, 78));
        for logs in [line, file] {
            let audit = Audit::of(logs);
            assert!(matches!(check(&audit, "completeness"), Judgement::CannotTell { .. }), "{audit:?}");
            assert_eq!(audit.exit(), Exit::Inconclusive, "{audit:?}");
        }
        let mut altered = logs();
        altered[2].damage =
            Some(Damage { offset: 7, what: "the bytes of a block are not those that were written" });
        assert_eq!(Audit::of(altered).exit(), Exit::Violated);
    }

    #[test]
    fn copies_of_a_log_and_of_its_beginning_do_not_matter() {
        let mut logs = logs();
        let mut copy = logs[0].clone();
        copy.entries.truncate(6);
        copy.chain = Digest([66; 32]);
        logs.extend([copy.clone(), logs[1].clone()]);
        let audit = Audit::of(logs.clone());
        assert_eq!((audit.exit(), audit.nodes[0].entries), (Exit::Held, 10), "{audit:?}");
        copy.entries[3].account.fact = Fact::Departing;
        logs.push(copy);
        assert!(matches!(check(&Audit::of(logs), "integrity"), Judgement::Violated { .. }));
    }

    #[test]
    fn a_process_without_a_round_has_the_clock_of_its_node() {
        let mut logs = logs();
        // The clock of the third server is three hours ahead of 1970, and it was started in vain before.
        let header = Header { process: "before".into(), ..logs[2].header.clone() };
        let first = logs[2].entries[0].at;
        let opened = Fact::Opened { store: StoreId(1), last_log: None, term: 0 };
        let entries = vec![entry(&header, first - 5_000_000, 0, opened.clone())];
        let again = entry(&logs[2].header, first - 1_000_000, 0, opened);
        for entry in &mut logs[2].entries {
            entry.account.seq += 1;
        }
        logs[2].entries.insert(0, again);
        logs.push(whole(header, entries, 80));
        let (mut processes, _) = assemble(logs);
        align(&mut processes);
        let of_third = processes.iter().filter(|process| process.header.node == PeerId([3; 32]));
        let begins: Vec<_> = of_third.map(|process| process.times[0]).collect();
        assert_eq!(begins[1] - begins[0], 4_000_000);
    }

    #[test]
    fn no_times_and_numbers_overflow() {
        let mut logs = logs();
        for (log, at) in logs.iter_mut().zip([u64::MAX, 0, 1]) {
            for (entry, seq) in log.entries.iter_mut().zip([0, u64::MAX].into_iter().cycle()) {
                (entry.at, entry.account.seq) = (at, seq);
            }
        }
        assert!(extract(logs.clone()).is_ok_and(|text| text.contains("servers = 3")));
        assert_ne!(Audit::of(logs).exit(), Exit::Held);
    }

    #[test]
    fn a_kill_is_extracted_at_the_last_sign_of_life_whatever_the_clocks_say() {
        let mut logs = logs();
        let opened = |store| Fact::Opened { store: StoreId(store), last_log: None, term: 0 };
        // Facts are three seconds apart. The third server writes four, is heard of once more, and comes back with another disk.
        let mut later = logs[2].entries.split_off(7);
        logs[2].entries.truncate(4);
        (logs[2].entries[0].account.fact, later[0].account.fact) = (opened(1), opened(2));
        let (header, server) = (Digest([0; 32]), PeerId([3; 32]));
        logs[0].entries[4].account.fact =
            Fact::PartialApplied { round: Round(5), index: 49, header, aggregate: header, server };
        let settings = [("ZIPNET_ROUND_PERIOD".into(), 700), ("\n[canary]".into(), 1)].into();
        logs.push(whole(Header { process: "again".into(), settings, ..logs[2].header.clone() }, later, 79));
        let text = extract(logs.clone()).unwrap();
        for step in [
            r#"[{ wait = { for = "12000ms" } }, { stop = { node = "server-3", signal = "KILL" } }]"#,
            r#"[{ wait = { for = "9000ms" } }, { start = { node = "server-3", state = "empty", "#,
            r#"env = { ZIPNET_ROUND_PERIOD = "700ms" }"#,
            r#"[{ wait = { for = "6000ms" } }]"#,
        ] {
            assert!(text.contains(step), "{step}: {text}");
        }
        assert_eq!(text.matches("stop = ").count(), 1, "a log that just ends is no stop");
        logs[0].entries[9].at += 24 * HOUR;
        assert!(extract(logs).unwrap_err().contains("less than a day"));
        assert!(extract(Vec::new()).unwrap_err().contains("the log of a server"));
    }

    #[test]
    fn the_work_of_its_successor_keeps_no_aggregator_alive() {
        let (peer, role, digest) = (PeerId([4; 32]), Role::Aggregator, Digest([0; 32]));
        for (aggregator, is_killed) in [(peer, false), (PeerId([5; 32]), true)] {
            let mut logs = logs();
            let own = Header { role, ..header(4, "04") };
            let entries = vec![entry(&own, logs[0].entries[0].at, 0, Fact::GoesOn)];
            logs.truncate(1);
            logs.push(whole(own, entries, 4));
            let (log, round, header) = (LogId([9; 32]), Round(9), digest);
            logs[0].entries[2].account.fact = Fact::Unlinked { peer, role, reason: None };
            logs[0].entries[7].account.fact = Fact::RoundOpened {
                log,
                round,
                index: 80,
                header,
                servers: Vec::new(),
                clients: 2,
                min_participants: 2,
                aggregator,
            };
            logs[0].entries[8].account.fact =
                Fact::AggregateApplied { round, index: 81, header, aggregate: digest, participants: 2 };
            assert_eq!(extract(logs).unwrap().contains("KILL"), is_killed);
        }
    }

    #[test]
    fn processes_of_a_node_follow_each_other() {
        let mut logs = logs();
        let later = logs[0].entries.split_off(5);
        let header = Header { process: "again".into(), ..logs[0].header.clone() };
        let exiting = Fact::Exiting { code: ExitCode::Stopped, reason: String::new() };
        let last = logs[0].entries.last().unwrap().clone();
        let end = entry(&logs[0].header, last.at, last.account.seq + 1, exiting);
        logs[0].entries.push(end);
        let entries = later.into_iter().zip(0..).map(|(it, seq)| entry(&header, it.at, seq, it.account.fact));
        let entries = entries.collect();
        logs.push(whole(header, entries, 79));
        let audit = Audit::of(logs);
        assert_eq!(audit.exit(), Exit::Held, "{audit:?}");
        assert_eq!(audit.nodes.iter().map(|node| node.processes).max(), Some(2));
    }
}
