//! Stops some or all nodes, gracefully or not and in random order, and restarts them in another order. The deployment
//! must come up, whatever bootstrap peers its nodes were given.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::Path;

use zipnet_sim_world::random::Random;

use super::parallel::in_parallel;
use crate::support::{Said, is_full_search, scratch, simulator};

const SEEDS: u64 = 100;

/// A randomly generated case.
struct Case {
    scenario: String,
    /// The first server is gone for good.
    first_gone: bool,
    /// The first server died unannounced, and is declared dead after the others have restarted.
    unannounced: bool,
    /// Everything was stopped, and the committee secret changed.
    rotated: bool,
    /// Every server of the committee was down at once.
    all_down: bool,
    killed: bool,
}

/// The items in random order.
fn shuffled<T>(random: &mut Random, mut all: Vec<T>) -> Vec<T> {
    let mut order = Vec::new();
    while !all.is_empty() {
        order.push(all.remove(random.index(all.len())));
    }
    order
}

/// A deployment of three or four servers, an aggregator and five clients, and what happens to it.
fn case(seed: u64) -> Case {
    let mut random = Random::new(seed).fork("cold start");
    let servers = 3 + random.index(2);
    let first_gone = random.below(2) == 0;
    let rotated = random.below(3) == 0;
    let unannounced = first_gone && !rotated && random.below(2) == 0;
    let everywhere = random.below(2) == 0;
    let mut text = format!(
        r#"schema = 1
title = "Cold start {seed}"
prose = "Drawn."
[topology]
servers = {servers}
aggregators = 1
clients = 5
[topology.server_env]
ZIPNET_MIN_PARTICIPANTS = "2"
ZIPNET_COMMITTEE_SECRET = "secret:committee"
[network]
latency = {{ median = "20ms", p99 = "150ms" }}
loss = {{ min_permille = 0, max_permille = 10 }}
[[workload]]
id = "chatter"
say = "Half of the clients publish in every round."
do.publish = {{ permille = 500, payload_bytes = {{ min = 1, max = 200 }} }}
[[step]]
id = "before"
say = "Rounds are finalized; bootstraps are set for the next start."
do = [
"#
    );
    let set = |nodes: &str, value: &str| {
        format!("  {{ set-env = {{ node = {nodes}, env = {{ ZIPNET_BOOTSTRAP = \"{value}\" }} }} }},\n")
    };
    if everywhere {
        text += &set("[\"server:all\", \"aggregator:all\", \"client:all\"]", "server:all");
    } else {
        text += &set("\"server-1\"", "server-2");
        text += &set("[\"aggregator:all\", \"client:all\"]", "server-1");
    }
    text += "]\nuntil.rounds-finalized = { count = 2, within = \"60s\" }\n";
    let mut present: Vec<String> = (1..=servers).map(|number| format!("server-{number}")).collect();
    let left = servers - 1;
    if unannounced {
        text += r#"[[step]]
id = "gone"
say = "The first server dies with its disk, and nobody is told."
do = [
  { stop = { node = "server-1", signal = "KILL" } },
  { wipe = { node = "server-1" } },
]
"#;
        present.remove(0);
    } else if first_gone {
        write!(
            text,
            r#"[[step]]
id = "gone"
say = "The first server is retired and never comes back."
do = [
  {{ retire = {{ node = "server-1" }} }},
  {{ wait = {{ for = "15s" }} }},
  {{ stop = {{ node = "server-1" }} }},
  {{ wipe = {{ node = "server-1" }} }},
]
until = [
  {{ voters = {{ count = {left}, excludes = "server-1", within = "60s" }} }},
  {{ rounds-finalized = {{ count = 1, within = "60s" }} }},
]
"#
        )
        .unwrap();
        present.remove(0);
    }
    let committee: BTreeSet<String> = present.iter().cloned().collect();
    present.push("aggregator-1".to_owned());
    present.extend((1..=5).map(|number| format!("client-{number}")));
    // Some of them, or all; a rotation begins with all.
    let all = rotated || random.below(2) == 0;
    let drawn = shuffled(&mut random, present.clone());
    let count = if all { drawn.len() } else { 1 + random.index(drawn.len()) };
    let stopped: Vec<String> = drawn.into_iter().take(count).collect();
    let mut killed = false;
    text += "[[step]]\nid = \"down\"\nsay = \"They are stopped, one after the other.\"\ndo = [\n";
    for node in &stopped {
        let kill = random.below(2) == 0;
        killed |= kill;
        let signal = if kill { "KILL" } else { "TERM" };
        writeln!(text, "  {{ stop = {{ node = \"{node}\", signal = \"{signal}\", within = \"10s\" }} }},")
            .unwrap();
    }
    if rotated {
        text += "  { set-env = { node = \"server:all\", env = { ZIPNET_COMMITTEE_SECRET = \"secret:committee-2\" } } },\n";
    }
    text += "]\n[[step]]\nid = \"up\"\nsay = \"They are started in another order.\"\ndo = [\n";
    for node in shuffled(&mut random, stopped.clone()) {
        writeln!(text, "  {{ wait = {{ for = \"{}ms\" }} }},", random.below(2_000)).unwrap();
        writeln!(text, "  {{ start = {{ node = \"{node}\" }} }},").unwrap();
    }
    if unannounced {
        write!(
            text,
            r#"]
until.leader = {{ within = "30s" }}
[[step]]
id = "declared"
say = "It is declared dead."
do.retire = {{ node = "server-1", dead = true }}
until.voters = {{ count = {left}, excludes = "server-1", within = "60s" }}
[[step]]
id = "again"
say = "Clients that were linked with it are told by a restart that it is not coming back."
do = [
  {{ restart = {{ node = "client:all" }} }},
"#
        )
        .unwrap();
    }
    // Two deadlines of a round.
    text += "]\nuntil.rounds-finalized = { count = 1, within = \"30s\" }\ncheck = [{ same-log = {} }, { leaders = { exactly = 1 } }]\n";
    text += "[[expect]]\nid = \"one-leader\"\nsay = \"There is one leader in each term.\"\nalways.one-leader = {}\n";
    text += "[strict]\nmechanism = 'It tests the start.'\nleaves = [{ kind = 'outdated-list', optional = true }]\n";
    let down: BTreeSet<String> = stopped.into_iter().collect();
    Case { scenario: text, first_gone, unannounced, rotated, all_down: committee.is_subset(&down), killed }
}

/// The failure of a case, if it fails.
fn failure(folder: &Path, seed: u64) -> Option<String> {
    let path = folder.join(format!("seed-{seed}.toml"));
    std::fs::write(&path, case(seed).scenario).unwrap();
    let said = Said::of(simulator().arg("run").arg(path).args(["--seed", &seed.to_string()]));
    (said.code != 0).then_some(said.out)
}

#[test]
fn a_deployment_comes_up_whatever_was_stopped_and_in_whatever_order_it_is_started() {
    let cases: Vec<Case> = (0..SEEDS).map(case).collect();
    let seeds_of = |what: fn(&Case) -> bool| -> Vec<u64> {
        (0..SEEDS).zip(&cases).filter(|(_, case)| what(case)).map(|(seed, _)| seed).collect()
    };
    // The sample is the first case of each kind.
    let mut seeds: BTreeSet<u64> = if is_full_search() { (0..SEEDS).collect() } else { BTreeSet::new() };
    for drawn in [
        seeds_of(|case| case.all_down && !case.rotated && !case.first_gone),
        seeds_of(|case| case.all_down && !case.rotated && case.first_gone),
        seeds_of(|case| case.rotated && !case.first_gone),
        seeds_of(|case| case.rotated && case.first_gone),
        seeds_of(|case| case.unannounced && case.all_down),
        seeds_of(|case| case.unannounced && !case.all_down),
        seeds_of(|case| !case.all_down),
        seeds_of(|case| case.killed),
    ] {
        assert!(drawn.len() >= 5, "too few of some kind are drawn: {drawn:?}");
        seeds.insert(drawn[0]);
    }
    let folder = scratch("cold-start");
    let failures: Vec<_> =
        in_parallel(seeds.iter(), |seed| failure(&folder, *seed)).into_iter().flatten().collect();
    assert!(failures.is_empty(), "{} of {}:\n{}", failures.len(), seeds.len(), failures.join("\n"));
}
