//! Tests of audits and extracted scenarios, on signed logs that the tests write and then damage.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use zipnet_core::types::id::{Digest, LogId, Round, StoreId};
use zipnet_facts::{ExitCode, Fact, RoundEnd};
use zipnet_reports_format::audit_log::{Entry, Header, Writer};

use super::*;
use crate::sample::{entry, identity, signing};

const HOUR: u64 = 3_600_000_000;

fn finalized(round: u64, record: u8) -> Fact {
    let servers: Vec<_> = (1..=3).map(peer).collect();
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
fn logs() -> Vec<Log> {
    let log = |server: u8| {
        let header = signing(server);
        let at = |round: u64| HOUR * u64::from(server) + round * 3_000_000 + u64::from(server) * 50_000;
        let entries = (1..=10).map(|round| {
            let record = u8::try_from(round).unwrap();
            entry(&header, at(round), round - 1, finalized(round, record))
        });
        let entries = entries.collect();
        whole(header, entries)
    };
    (1..=3).map(log).collect()
}

#[derive(Clone)]
struct Log {
    header: Header,
    entries: Vec<Entry>,
}

fn whole(header: Header, entries: Vec<Entry>) -> Log {
    Log { header, entries }
}

fn peer(node: u8) -> PeerId {
    static PEERS: LazyLock<Vec<PeerId>> =
        LazyLock::new(|| (0..16).map(|node| identity(node).peer()).collect());
    PEERS[usize::from(node)]
}

fn inputs(logs: &[Log]) -> Vec<Input> {
    let input = |log: &Log| {
        let (mut bytes, node) = (Vec::new(), (1..).find(|node| peer(*node) == log.header.node).unwrap());
        let mut writer = Writer::new(&mut bytes, &log.header, identity(node)).unwrap();
        log.entries.iter().for_each(|entry| writer.tell(entry).unwrap());
        writer.flush().unwrap();
        Input { path: "a.audit".into(), bytes: Some(bytes.into()) }
    };
    logs.iter().map(input).collect()
}

fn audit_of(logs: &[Log]) -> Audit {
    Audit::of(&inputs(logs), Vec::new(), &Expected::default(), None).unwrap()
}

/// The common time of each fact, by process.
fn times(logs: &[Log]) -> Vec<(PeerId, Vec<i64>)> {
    let (inputs, mut times) = (inputs(logs), BTreeMap::new());
    let files = Files::read(&inputs);
    merge(&files, &mut Witnesses::new(&files), |placed| {
        times.entry(placed.process).or_insert((placed.header.node, Vec::new())).1.push(placed.time);
    });
    times.into_values().collect()
}

fn check<'a>(audit: &'a Audit, name: &str) -> &'a Judgement {
    &audit.checks.iter().find(|check| check.name == name).unwrap().judgement
}

#[test]
fn an_honest_instance_is_verified_whatever_its_clocks_say() {
    let audit = audit_of(&logs());
    for name in ["integrity", "completeness", "agreement", "complete-roster", "chain"] {
        assert_eq!(check(&audit, name), &Judgement::Verified, "{name}");
    }
    assert_eq!(check(&audit, "durability"), &Judgement::NoCases);
    assert_eq!(audit.coverage.to_string(), "3 of 3 servers, rounds r1 to r10, smallest anonymity set 3");
    assert_eq!((audit.exit(), audit.nodes.len()), (Exit::Held, 3));
    assert_eq!(audit.nodes[0].facts, 10);
}

#[test]
fn clocks_are_set_by_the_rounds() {
    let processes = times(&logs());
    for round in 0..10 {
        let times: BTreeSet<i64> = processes.iter().map(|(_, times)| times[round]).collect();
        let spread = times.last().unwrap() - times.first().unwrap();
        assert!(spread < 200_000, "round {round} is finished within {spread} µs");
    }
}

#[test]
fn another_record_of_a_round_is_a_finding() {
    let mut logs = logs();
    logs[1].entries[4].account.fact = finalized(5, 55);
    let audit = audit_of(&logs);
    let Judgement::Violated { at, .. } = check(&audit, "agreement") else { panic!("{audit:?}") };
    assert!(at.is_some());
    assert_eq!(audit.exit(), Exit::Violated);
}

#[test]
fn what_is_missing_is_said_and_accuses_nobody() {
    // A line, a whole file in the middle, the log of a server, and all logs.
    let mut line = logs();
    line[0].entries.remove(4);
    let mut file = logs();
    let entries = file[0].entries.split_off(7);
    let header = Header { file: 2, previous: Some(Digest([77; 32])), ..file[0].header.clone() };
    file[0].entries.truncate(4);
    file.push(whole(header, entries));
    for logs in [line, file, logs().split_off(1), Vec::new()] {
        let audit = audit_of(&logs);
        assert!(matches!(check(&audit, "completeness"), Judgement::CannotTell { .. }), "{audit:?}");
        assert_eq!(audit.exit(), Exit::Inconclusive, "{audit:?}");
    }
}

#[test]
fn copies_of_a_log_and_of_its_beginning_do_not_matter() {
    let mut logs = logs();
    let mut copy = logs[0].clone();
    copy.entries.truncate(6);
    logs.extend([copy.clone(), logs[1].clone()]);
    let audit = audit_of(&logs);
    assert_eq!((audit.exit(), audit.nodes[0].facts), (Exit::Held, 10), "{audit:?}");
    copy.entries[3].account.fact = Fact::Departing;
    logs.push(copy);
    assert!(matches!(check(&audit_of(&logs), "integrity"), Judgement::Violated { .. }));
}

#[test]
fn a_process_without_a_round_has_the_clock_of_its_node() {
    let mut logs = logs();
    // The third server's clock is three hours ahead, and it has an earlier process that saw no round.
    let header = Header { process: "0a".repeat(8), ..logs[2].header.clone() };
    let first = logs[2].entries[0].at;
    let opened = Fact::Opened { store: StoreId(1), last_log: None, term: 0 };
    let entries = vec![entry(&header, first - 5_000_000, 0, opened.clone())];
    let again = entry(&logs[2].header, first - 1_000_000, 0, opened);
    for entry in &mut logs[2].entries {
        entry.account.seq += 1;
    }
    logs[2].entries.insert(0, again);
    logs.push(whole(header, entries));
    let of_third = times(&logs).into_iter().filter(|(node, _)| *node == peer(3));
    let begins: Vec<_> = of_third.map(|(_, times)| times[0]).collect();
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
    assert!(extract(&inputs(&logs)).is_ok_and(|text| text.contains("servers = 3")));
    assert_ne!(audit_of(&logs).exit(), Exit::Held);
}

#[test]
fn a_kill_is_extracted_at_the_last_sign_of_life_whatever_the_clocks_say() {
    let mut logs = logs();
    let opened = |store| Fact::Opened { store: StoreId(store), last_log: None, term: 0 };
    // Facts are three seconds apart. The third server writes four, is heard of once more, and comes back with another
    // disk.
    let mut later = logs[2].entries.split_off(7);
    logs[2].entries.truncate(4);
    (logs[2].entries[0].account.fact, later[0].account.fact) = (opened(1), opened(2));
    let (header, server) = (Digest([0; 32]), peer(3));
    logs[0].entries[4].account.fact =
        Fact::PartialApplied { round: Round(5), index: 49, header, aggregate: header, server };
    let settings = [("ZIPNET_ROUND_PERIOD".into(), 700), ("\n[canary]".into(), 1)].into();
    logs.push(whole(Header { process: "0a".repeat(8), settings, ..logs[2].header.clone() }, later));
    let text = extract(&inputs(&logs)).unwrap();
    assert!(text.starts_with(&format!("# server-1 is {server}")), "{text}");
    for step in [
        r#"[{ wait = { for = "12000ms" } }, { stop = { node = "server-1", signal = "KILL" } }]"#,
        r#"[{ wait = { for = "9000ms" } }, { start = { node = "server-1", state = "empty", "#,
        r#"env = { ZIPNET_ROUND_PERIOD = "700ms" }"#,
        r#"[{ wait = { for = "6000ms" } }]"#,
    ] {
        assert!(text.contains(step), "{step}: {text}");
    }
    assert_eq!(text.matches("stop = ").count(), 1, "a log that just ends is no stop");
    logs[0].entries[9].at += 24 * HOUR;
    assert!(extract(&inputs(&logs)).unwrap_err().contains("less than a day"));
    assert!(extract(&[]).unwrap_err().contains("a server log is required"));
}

#[test]
fn the_work_of_its_successor_keeps_no_aggregator_alive() {
    let (successor, peer, role, digest) = (peer(5), peer(4), Role::Aggregator, Digest([0; 32]));
    for (aggregator, is_killed) in [(peer, false), (successor, true)] {
        let mut logs = logs();
        let own = Header { role, ..signing(4) };
        let entries = vec![entry(&own, logs[0].entries[0].at, 0, Fact::GoesOn)];
        logs.truncate(1);
        logs.push(whole(own, entries));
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
        assert_eq!(extract(&inputs(&logs)).unwrap().contains("KILL"), is_killed);
    }
}

#[test]
fn processes_of_a_node_follow_each_other() {
    let mut logs = logs();
    let later = logs[0].entries.split_off(5);
    let header = Header { process: "0a".repeat(8), ..logs[0].header.clone() };
    let exiting = Fact::Exiting { code: ExitCode::Stopped, reason: String::new() };
    let last = logs[0].entries.last().unwrap().clone();
    let end = entry(&logs[0].header, last.at, last.account.seq + 1, exiting);
    logs[0].entries.push(end);
    let entries = later.into_iter().zip(0..).map(|(it, seq)| entry(&header, it.at, seq, it.account.fact));
    let entries = entries.collect();
    logs.push(whole(header, entries));
    let audit = audit_of(&logs);
    assert_eq!(audit.exit(), Exit::Held, "{audit:?}");
    assert_eq!(audit.nodes.iter().map(|node| node.processes).max(), Some(2));
}

#[test]
fn the_auditor_says_what_is_expected() {
    let inputs = inputs(&logs());
    let exit = |servers: &[u8], min_participants| {
        let servers = servers.iter().map(|server| peer(*server)).collect();
        Audit::of(&inputs, Vec::new(), &Expected { servers, min_participants, ..Expected::default() }, None)
            .unwrap()
            .exit()
    };
    assert_eq!(
        [exit(&[1, 2, 3], 3), exit(&[1, 4], 3), exit(&[], 4)],
        [Exit::Held, Exit::Violated, Exit::Violated]
    );
}

#[test]
fn a_server_is_judged_by_what_the_others_logged() {
    let (round, header, server) = (Round(5), Digest([105; 32]), peer(3));
    let applied = |aggregate| Fact::PartialApplied { round, index: 49, header, aggregate, server };
    for (name, other) in
        [("disclaimers", Fact::Disclaimed { round, header }), ("keystream-once", applied(header))]
    {
        let mut logs = logs();
        (logs[0].entries[9].account.fact, logs[2].entries[9].account.fact) =
            (applied(Digest([7; 32])), other);
        assert!(matches!(check(&audit_of(&logs), name), Judgement::Violated { .. }), "{name}");
    }
}

#[test]
fn a_lie_about_a_round_that_was_forgotten_is_not_verified() {
    let log = |server: u8, lie: Option<u64>| {
        let (header, hash) =
            (signing(server), |number: u64| Digest(*blake3::hash(&number.to_le_bytes()).as_bytes()));
        let facts = (1..=3 * WINDOW).flat_map(|round| {
            let Fact::RoundFinalized { mut end } = finalized(round, 1) else { unreachable!() };
            (end.header, end.record, end.previous) = (hash(!round), hash(round), hash(round - 1));
            end.previous.0 = if round == 1 { [0; 32] } else { end.previous.0 };
            let RoundEnd { log, index, header, .. } = end;
            let (servers, aggregator) = (Vec::new(), peer(9));
            let (clients, min_participants, round) = (3, 2, Round(round));
            let opened = Fact::RoundOpened {
                log,
                round,
                index,
                header,
                servers,
                clients,
                min_participants,
                aggregator,
            };
            end.partials.clone_from(&end.servers);
            let applied = end.servers.iter().map(|server| Fact::PartialApplied {
                round,
                index,
                header,
                aggregate: header,
                server: *server,
            });
            let applied: Vec<_> = applied.collect();
            [vec![opened], applied, vec![Fact::RoundFinalized { end }]].concat()
        });
        let facts = facts.chain(lie.map(|round| finalized(round, 55)));
        let entries = facts.zip(0..).map(|(fact, seq)| entry(&header, seq * 1_000, seq, fact)).collect();
        whole(header, entries)
    };
    let honest = inputs(&[log(1, None), log(2, None)]);
    let audit = |lie| {
        let all = [honest.clone(), inputs(&[log(3, lie)])].concat();
        Audit::of(&all, Vec::new(), &Expected::default(), None).unwrap()
    };
    assert_eq!([None, Some(3 * WINDOW - 9)].map(|lie| audit(lie).exit()), [Exit::Held, Exit::Violated]);
    assert!(matches!(check(&audit(Some(7)), "completeness"), Judgement::CannotTell { .. }));
}

#[test]
fn a_log_that_ends_long_before_the_last_round_of_its_server_is_incomplete() {
    let mut logs = logs();
    logs[2].entries.truncate(1);
    assert_eq!(audit_of(&logs).exit(), Exit::Held, "the last seconds of a log may be missing");
    logs[..2].iter_mut().for_each(|log| log.entries[9].at += HOUR);
    assert_eq!(audit_of(&logs).exit(), Exit::Inconclusive);
}

#[test]
fn logs_without_a_finalized_round_confirm_nothing() {
    let mut logs = logs();
    logs.iter_mut().flat_map(|log| &mut log.entries).for_each(|it| it.account.fact = Fact::Departing);
    assert_eq!(audit_of(&logs).exit(), Exit::Inconclusive);
    let expected = Expected { servers: [peer(1)].into(), ..Expected::default() };
    assert_eq!(Audit::of(&inputs(&logs), Vec::new(), &expected, None).unwrap().exit(), Exit::Inconclusive);
}

/// The logs of the servers, of an aggregator that folds a sum of a relay every three seconds, and of that relay.
fn relayed_logs() -> Vec<Log> {
    let log = |node, fact: &dyn Fn(Round) -> Fact| {
        let header = Header { role: Role::Aggregator, ..signing(node) };
        let entries = (1..=10).map(|round| entry(&header, round * 3_000_000, round - 1, fact(Round(round))));
        whole(header.clone(), entries.collect())
    };
    let aggregator = log(4, &|round| Fact::SumFolded { relay: peer(5), round, participants: 3 });
    let relay = log(5, &|round| Fact::SumForwarded { round, participants: 3 });
    [logs(), vec![aggregator, relay]].concat()
}

#[test]
fn the_log_of_a_relay_must_have_the_sums_that_were_folded() {
    let with_sums = |count| {
        let mut logs = relayed_logs();
        logs[4].entries.truncate(count);
        audit_of(&logs).exit()
    };
    assert_eq!([10, 8].map(with_sums), [Exit::Held; 2], "the last seconds of a log may be missing");
    assert_eq!([4, 1, 0].map(with_sums), [Exit::Inconclusive; 3]);

    let without = inputs(&relayed_logs()[..4]);
    let audit = |relay_logs| {
        Audit::of(&without, Vec::new(), &Expected { relay_logs, ..Expected::default() }, None).unwrap()
    };
    assert_eq!([audit(true).exit(), audit(false).exit()], [Exit::Inconclusive, Exit::Held]);
    assert_eq!(audit(false).not_audited, [format!("the log of relay {}", peer(5).short())]);
    assert!(audit(false).coverage.to_string().starts_with("3 of 3 servers, 0 of 1 relays, "));
}

#[test]
fn an_extracted_scenario_has_the_relay_and_the_standby() {
    let mut logs = relayed_logs();
    let (log, round, header) = (LogId([9; 32]), Round(1), Digest([0; 32]));
    for (place, aggregator) in [(1, peer(6)), (5, peer(4))] {
        let (servers, clients, min_participants) = (Vec::new(), 2, 2);
        logs[0].entries[place].account.fact = Fact::RoundOpened {
            log,
            round,
            index: 9,
            header,
            servers,
            clients,
            min_participants,
            aggregator,
        };
    }
    let text = extract(&inputs(&logs)).unwrap();
    let name = |node| {
        let line = text.lines().find(|line| line.ends_with(&format!(" is {}", peer(node)))).unwrap();
        line.split(' ').nth(1).unwrap()
    };
    assert!(text.contains(&format!("relays = [\"{}\"]", name(5))), "{text}");
    assert!(text.contains(&format!("ZIPNET_AGGREGATOR = \"{},{}\"", name(6), name(4))), "{text}");
}

/// An auditor's files can be lost, copied, mixed up, cut or damaged on their way. Only their nodes can sign other ones.
#[test]
fn no_change_to_the_files_turns_a_violation_into_a_pass() {
    let mut logs = logs();
    logs[1].entries[4].account.fact = finalized(5, 55);
    let original: Vec<Vec<u8>> =
        inputs(&logs).iter().map(|it| it.bytes.as_deref().unwrap().to_vec()).collect();
    for seed in 0..200_u64 {
        let mut draws = blake3::Hasher::new().update(&seed.to_le_bytes()).finalize_xof();
        let mut below = |bound: usize| {
            let mut bytes = [0; 4];
            draws.fill(&mut bytes);
            u32::from_le_bytes(bytes) as usize % bound
        };
        let mut files = original.clone();
        let (one, other) = (below(3), below(3));
        let (at, from) = (below(files[one].len()), below(files[other].len()));
        match seed % 5 {
            0 => drop(files.remove(one)),
            1 => files[one] = original[other].clone(),
            2 => files[one].truncate(at),
            3 => files[one] = [&original[one][..at], &original[other][from..]].concat(),
            _ => files[one][at] ^= 1 << below(8),
        }
        let input = |bytes: Vec<u8>| Input { path: "a.audit".into(), bytes: Some(bytes.into()) };
        let inputs: Vec<_> = files.into_iter().map(input).collect();
        let audit = Audit::of(&inputs, Vec::new(), &Expected::default(), None);
        assert!(audit.is_err() || audit.is_ok_and(|it| it.exit() != Exit::Held), "seed {seed}");
    }
}
