//! `zipnet bench` with a few clients. No assertion depends on speed.

use serde_json::Value;

use crate::support::{Ended, zipnet};

fn bench(arguments: &str) -> Ended {
    zipnet(&Vec::from_iter(["bench"].into_iter().chain(arguments.split(' '))))
}

fn is_positive(value: &Value) -> bool {
    value.as_f64().is_some_and(|number| number > 0.0)
}

#[test]
fn load_reports_full_rounds_landed_messages_and_the_cost_of_each_process() {
    let ended = bench(
        "load --clients 60 --servers 2 --period 200ms --warm-up 0 --rounds 3 --writers 1 --format json",
    );
    ended.assert_code(0);
    let cost = ended.json();
    assert_eq!((&cost["rounds_full"], &cost["participants_min"]), (&3.into(), &60.into()), "{cost}");
    assert!(is_positive(&cost["messages"]["landed"]), "{cost}");
    let cpu = cost["cpu_us_per_client_round"].as_object().unwrap();
    assert_eq!(
        Vec::from_iter(cpu.keys()),
        ["aggregator-1", "bare-quinn", "generator", "server-1", "server-2"]
    );
    assert!(cpu.values().all(is_positive), "{cost}");
    for field in
        ["client_cpu_us_per_round", "ratio_to_bare_quinn", "aggregator_kib_per_client", "round_ms_max"]
    {
        assert!(is_positive(&cost[field]), "{field}: {cost}");
    }
    let per_round = cost["activity"]["per_round"].as_object().unwrap();
    assert_eq!(Vec::from_iter(per_round.keys()), ["aggregator-1", "client-1", "server-1", "server-2"]);
    assert!(per_round.values().all(|rates| is_positive(&rates["cpu_us"])), "{cost}");
    assert!(is_positive(&per_round["server-1"]["wakeups"]), "{cost}");
    assert!(cost["counts"]["leader"].as_str().is_some_and(|name| name.starts_with("server-")), "{cost}");
    let counts = &cost["counts"]["per_round"];
    for counter in ["syncs", "timers set"] {
        assert!(is_positive(&counts["server-1"][counter]), "{counter}: {cost}");
    }
    assert!(is_positive(&counts["client-1"]["sent envelope"]), "{cost}");
}

#[test]
fn load_with_relays_has_full_rounds_and_the_cost_of_each_relay() {
    let ended = bench(
        "load --clients 12 --servers 1 --relays 2 --period 200ms --warm-up 0 --rounds 3 --writers 1 --format json",
    );
    ended.assert_code(0);
    let cost = ended.json();
    assert_eq!(cost["rounds_full"], 3, "{cost}");
    assert!(
        ["relay-1", "relay-2"].iter().all(|it| is_positive(&cost["cpu_us_per_client_round"][it])),
        "{cost}"
    );
}

#[test]
fn synthetic_clients_take_part_in_every_round_while_they_change_their_keys() {
    let ended = bench(
        "load --clients 3 --servers 2 --synthetic-clients 1500 --synthetic-relays 2 --key-lifetime 2m --period 500ms \
         --warm-up 0 --rounds 8 --writers 1 --format json",
    );
    ended.assert_code(0);
    let cost = ended.json();
    assert_eq!((&cost["rounds_full"], &cost["participants_min"]), (&8.into(), &1503.into()), "{cost}");
    assert!(is_positive(&cost["messages"]["landed"]), "{cost}");
    assert!(
        ["records_checked", "client_key_changes"].iter().all(|it| is_positive(&cost["synthetic"][it])),
        "{cost}"
    );
    assert!(cost["client_bytes_sent_per_round"].as_f64() > Some(8192.0), "{cost}");
}

#[test]
fn a_sweep_measures_each_shape_once_and_draws_three_charts() {
    let folder = tempfile::tempdir().unwrap();
    let out = folder.path().join("cost.svg");
    let ended = bench(&format!(
        "sweep --clients 4 --servers 1 --client-counts 4 --server-counts 1 --slot-counts 64,8 --period 200ms \
         --warm-up 0 --rounds 1 --out {}",
        out.display()
    ));
    ended.assert_code(0);
    let headings = ended.stdout.lines().filter_map(|line| line.strip_prefix("4 clients, 1 servers, "));
    assert_eq!(
        Vec::from_iter(headings),
        ["16384-byte vectors, 3 writers per round", "2048-byte vectors, 3 writers per round"]
    );
    let svg = std::fs::read_to_string(out).unwrap();
    // Four curves, with one, one and two points, and a marker in each legend.
    assert_eq!((svg.matches("Cost by ").count(), svg.matches("</circle>").count()), (3, 16 + 12), "{svg}");
}

#[test]
fn live_keeps_its_fields() {
    // The exit code is ignored, because a process may still grow in so short a run.
    let summary = bench("live --servers 1 --clients 3 --for 1s --publish 1000 --format json").json();
    assert_eq!(
        Vec::from_iter(summary.as_object().unwrap().keys().map(String::as_str)).join(" "),
        "clients failures measured_s messages participants_min period_ms processes round_ms_max round_ms_p50 \
         round_ms_p99 rounds_abandoned rounds_finalized servers"
    );
    assert!(summary["messages"]["pending"].is_null(), "{summary}");
}

#[test]
fn a_short_live_run_restarts_every_server_and_says_what_it_has_not_checked() {
    let ended = bench("live --clients 3 --period 200ms --for 1ms --rolling-restart");

    ended.assert_stderr("restarting server-3").assert_stderr("server-3 was not checked for leaks");
    assert!(!ended.stdout.contains("\nserver-3"), "{}", ended.stdout);
}

#[test]
fn invalid_options_are_refused() {
    for (arguments, code, text) in [
        ("load --clients 1", 78, "--clients"),
        ("load --synthetic-relays 2", 78, "--synthetic-clients"),
        ("load --writers 101%", 78, "a share from 0% to 100%"),
        ("load --slot-bytes 20", 1, "the benchmark sends 32 bytes"),
        ("load --servers 257", 1, "at most 256 servers"),
        ("load --period 0s", 1, "at least 1ms"),
        ("sweep --layout coded --out unused.svg", 1, "requires --layout slots"),
    ] {
        let ended = bench(arguments);
        ended.assert_code(code);
        ended.assert_stderr(text);
    }
}
