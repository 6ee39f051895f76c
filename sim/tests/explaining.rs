//! Failures name their cause, a run that checked nothing does not pass, and input files are read however they were saved.

use std::collections::BTreeSet;
use std::fs::{self, File};

use regex_lite::Regex;

use crate::folder::{Folder, HEALTHY, RUN, UNRELATED};
use crate::support::{assert_says, first_lines};

#[test]
fn a_failure_names_what_the_procedure_left_undone() {
    let steps = [
        r#"do = [{ partition = { node = "server-1" } }, { heal = {} }, { partition = { node = "server-2" } }]"#,
        r#"do = [{ stop = { node = "client:all" } }, { start = { node = "client-1" } }]"#,
        r#"do.set-env = { node = ["server-1", "server-3"], env = { ZIPNET_MIN_PARTICIPANTS = "1" } }"#,
        r#"do.restart = { node = "server-1" }
until.rounds-finalized = { count = 2, within = "20s" }"#,
    ];
    let said = Folder::new("undone", &steps).exits(RUN, 6).out;
    assert_says(&said, "partition server-2 (never healed)");
    assert_eq!(said.matches("never healed").count(), 1, "{said}");
    assert!(said.contains("stopped and not started again: client-2\n"), "{said}");
    assert!(said.contains("not restarted after set-env: server-3\n"), "{said}");
}

#[test]
fn a_failure_names_a_shared_identity_and_a_setting_that_differs() {
    let steps = [
        r#"do.stop = { node = "server-3" }"#,
        r#"do.start = { node = "server-3", identity = "server-2", env = { ZIPNET_ROUND_PERIOD = "4s" } }
check.leaders = { exactly = 3 }"#,
    ];
    let said = first_lines(&Folder::new("inconsistent", &steps).exits(RUN, 1).out);
    assert_says(&said, "server-2, server-3 have the same identity");
    assert_says(&said, "ZIPNET_ROUND_PERIOD differs: 4s on server-3; the default on server-1, server-2");
}

#[test]
fn a_timeout_marks_the_node_whose_list_differs() {
    let step = r#"do = [
  { allow-clients = { node = "server-2", clients = ["client-1"] } },
  { wait = { for = "10s" } },
]
until.rounds-finalized = { count = 3, within = "20s" }"#;
    let said = first_lines(&Folder::new("lists", &[&format!("{step}\n[hardened]")]).exits(RUN, 6).out);
    assert_says(&said, "* client allow-list client-1 (lacks client-2) server-2");
    assert_says(&said, "client allow-list client-1..2 server-1, server-3,");
    assert!(!said.contains("pins"), "{said}");
    let rows = said.lines().skip_while(|line| !line.contains("nodes use")).take(4);
    assert!(rows.map(str::len).max().is_some_and(|widest| widest <= 80), "{said}");
}

#[test]
fn a_timeout_names_what_was_not_booted_or_fetched_and_a_time_in_the_wrong_unit() {
    let step = r#"do = [
  { platform = { node = "server-2", state = "sound" } },
  { skip-days = { count = 2 } },
  { fetch-collateral = { node = ["server:all", "client:all"] } },
  { set-env = { node = "aggregator-1", env = { ZIPNET_FOLD_DEADLINE = "4ms" } } },
]
until.voters = { count = 2, within = "5s" }"#;
    let folder = Folder::new("unbooted", &[step]);
    folder.write("a.toml", folder.read("a.toml").replace("clients = 2", "clients = 2\nimage = \"v1\""));
    let said = first_lines(&folder.exits(RUN, 6).out);
    assert_says(&said, "not restarted after platform: server-2");
    assert_says(&said, "* collateral 2 days old");
    assert_says(&said, "ZIPNET_FOLD_DEADLINE is 4ms on aggregator-1, far from a node's default");
}

#[test]
fn a_failure_names_an_archive_that_was_away() {
    let step = r#"do = [{ restart = { node = "client-3", down = "9s" } }, { serve = { node = "client-3", state = "down" } }]
check.leaders = { exactly = 0 }"#;
    let folder = Folder::new("unarchived", &[step]);
    folder.write(
        "a.toml",
        folder.read("a.toml").replace("clients = 2", "clients = 3\narchives = [\"client-3\"]"),
    );
    let said = first_lines(&folder.exits(RUN, 1).out);
    assert_says(&said, "no archive (client-3) was running from ");
    assert_says(&said, "the web server of the archive client-3 is still down");
}

#[test]
fn the_settings_of_a_relay_and_a_reader_are_no_difference() {
    let step = r#"do.crash = { node = "server-3" }
until.rounds-finalized = { count = 2, within = "20s" }"#;
    let folder = Folder::new("relayed", &[step]);
    let topology = "aggregators = 2\nrelays = [\"aggregator-2\"]\nclients = 3\nreaders = [\"client-3\"]";
    folder.write("a.toml", folder.read("a.toml").replace("aggregators = 1\nclients = 2", topology));
    let said = folder.exits(RUN, 6).out;
    assert!(!said.contains("what the running nodes use") && !said.contains("differs"), "{said}");
    assert_says(&said, "retire it with zipnet retire --dead if it is permanently down");
}

#[test]
fn a_failure_names_partial_approvals_and_remaining_refusals() {
    let steps = [
        r#"do.approve = { node = "server-1", aggregator = "aggregator-1" }"#,
        r#"do.refuse = { node = "server:all", client = "client-1" }"#,
        r#"do.refuse = { node = "server:all", client = "client-2", withdraw = true }
until.rounds-finalized = { count = 5, within = "20s" }"#,
    ];
    let said = first_lines(&Folder::new("orders", &steps).exits(RUN, 6).out);
    assert_says(&said, "aggregator-1 was approved on server-1, but not on server-2, server-3");
    assert_says(&said, "client-1 is still refused by server-1, server-2, server-3");
    assert_says(&said, "(no effect: client-2 was not refused)");
}

#[test]
fn a_failure_names_a_retired_server_that_runs_and_an_outdated_aggregator_setting() {
    let steps = [
        r#"do.set-env = { node = "server-1", env = { ZIPNET_AGGREGATOR = "aggregator-1" } }"#,
        r#"do.approve = { node = "server:all", aggregator = "aggregator-2" }"#,
        r#"do.retire = { node = "server-3" }
until.voters = { count = 2, within = "20s" }"#,
    ];
    let folder = Folder::new("retired", &steps);
    folder.write("a.toml", folder.read("a.toml").replace("aggregators = 1", "aggregators = 2"));
    let said = first_lines(&folder.exits(RUN, 6).out);
    assert_says(&said, "retired but never stopped: server-3");
    assert_says(
        &said,
        "ZIPNET_AGGREGATOR on server-1 still names aggregator-1, not the approved aggregator-2",
    );
}

#[test]
fn a_failure_names_the_reason_for_rejected_evidence() {
    let step = r#"do = [{ skip-days = { count = 45 } }, { restart = { node = "server-2" } }]
until.rounds-finalized = { count = 2, node = "server-2", within = "20s" }"#;
    let folder = Folder::new("collateral", &[step]);
    folder
        .write("a.toml", folder.read("a.toml").replace("aggregators = 1", "aggregators = 1\nimage = \"v1\""));
    assert_says(&first_lines(&folder.exits(RUN, 6).out), "its evidence is rejected: collateral-expired");
}

#[test]
fn a_failure_names_a_deadline_that_no_round_can_meet() {
    let step = r#"do = [
  { set-env = { node = "server:all", env = { ZIPNET_ROUND_DEADLINE = "2ms" } } },
  { restart = { node = "server:all" } },
]
until.rounds-finalized = { count = 2, within = "15s" }"#;
    let said = first_lines(&Folder::new("deadline", &[step]).exits(RUN, 6).out);
    assert_says(&said, "ZIPNET_ROUND_DEADLINE is only 2ms on server-1, server-2, server-3");
}

#[test]
fn a_disk_that_is_replaced_too_early_is_named() {
    let step = |node: &str| {
        format!(
            r#"do = [{{ stop = {{ node = "{node}" }} }}, {{ start = {{ node = "{node}", state = "empty" }} }}]"#
        )
    };
    let wait = r#"until.rounds-finalized = { count = 2, within = "20s" }"#;
    let folder = Folder::new("early", &[&step("server-2"), &step("server-3"), wait]);
    let said = first_lines(&folder.exits(RUN, 6).out);
    assert_says(&said, r#"start server-3 state="empty" (before server-2 had regained its vote)"#);
}

#[test]
fn shrink_keeps_a_repair_of_the_wrong_disk() {
    let steps = [
        r#"do = [{ stop = { node = "server-2" } }, { disk = { node = "server-2", state = "dead" } }]"#,
        r#"do.disk = { node = "server-3", state = "sound" }"#,
        r#"do.start = { node = "server-2" }
until.rounds-finalized = { count = 2, within = "20s" }"#,
    ];
    let folder = Folder::new("repair", &steps);
    let said = first_lines(&folder.exits(&format!("{RUN} --traces ."), 1).out);
    assert_says(&folder.exits("show a-seed-0.trace", 0).out, "server-2 exited here");
    assert_says(&said, "the disk of server-2 was never repaired");
    assert_says(&said, r#"disk server-3 state="sound" (no effect: the disk of server-3"#);
    folder.exits("shrink a.toml --seed 0 --jobs 1 --out shrunk.toml", 0);
    assert_says(&folder.read("shrunk.toml"), r#"state = "sound""#);
}

#[test]
fn an_unexpected_exit_points_to_its_step() {
    let step = r#"do.start = { node = "server-3", env = { ZIPNET_COMMITTEE_SECRET = "secret:other" } }
until.rounds-finalized = { count = 2, within = "20s" }"#;
    let folder = Folder::new("exit", &[r#"do.stop = { node = "server-3" }"#, step]);
    let text = folder.read("a.toml");
    let line = text[..text.rfind("[[step]]").unwrap()].lines().count() + 1;
    assert_says(&folder.exits(RUN, 1).out, &format!("a.toml:{line} "));
}

#[test]
fn unlink_is_inconclusive_unless_it_compared_a_run() {
    let folder = Folder::new("unlink", &[]);
    let command = format!("{RUN} --unlink");
    let said = folder.exits(&command, 3).out;
    assert_says(&said, "--unlink compared no run");
    assert_says(&said, "it needs a workload");

    let workload = r#"
[[workload]]
id = "chatter"
say = "Half of the clients publish."
do.publish = { permille = 500, payload_bytes = { min = 16, max = 40 } }
"#;
    folder.write("a.toml", [HEALTHY, workload].concat());
    assert_says(&folder.exits(&command, 0).out, "1 run repeated to check unlinkability");
}

#[test]
fn check_reports_every_mistake_in_one_pass() {
    let text = r#"schema = 1
title = "Many mistakes"
prose = "Each marked line has one."
colour = "red" # wrong

[topology]
servers = 3
aggregators = 1
clients = 3
[topology.env]
ZIPNET_ROUND_PERIODE = "2s" # wrong

[[step]]
id = "first"
say = "One."
do.stop = { node = "server-9" } # wrong
until.log-event = { node = "server-1", event = "unheard-of", within = "5s" } # wrong
chek.leaders = { exactly = 1 } # wrong

[[step]]
id = "first" # wrong
say = "Two."
do = [
  { backup = { node = "server-1" } }, # wrong
  { wait = { for = "5 parsecs" } }, # wrong
  { leaders = { exactly = 1 } }, # wrong
]
until = [
  { voters = { within = "5s" } }, # wrong
  { metric = { node = "server-1", name = "zipnet_server_registry_size", within = "5s" } }, # wrong
]
check.leaders = { exactly = "one" } # wrong

[[fault]]
id = "crashes"
say = "A client crashes."
during = ["third"] # wrong
do.crash = { target = "client-7", mean_gap = "4s", down = "1s" } # wrong
"#;
    let folder = Folder::new("check", &[]);
    folder.write("a.toml", text);
    let said = folder.exits("check a.toml", 65).err;
    let place = Regex::new(r"--> a\.toml:(\d+):").unwrap();
    let reported: BTreeSet<u32> = place.captures_iter(&said).map(|found| found[1].parse().unwrap()).collect();
    let marked = (1_u32..).zip(text.lines()).filter(|(_, line)| line.ends_with("# wrong"));
    assert_eq!(reported, marked.map(|(number, _)| number).collect::<BTreeSet<_>>(), "{said}");
    assert_says(&said, "`leaders`, which is a verb of");
}

#[test]
fn a_long_pause_of_the_leader_causes_an_election_and_a_short_one_does_not() {
    let step = |time: &str| {
        format!(
            r#"do.pause = {{ node = "server:leader", for = "{time}" }}
until = [
  {{ log-event = {{ node = "server:all", event = "leader", within = "20s" }} }},
  {{ rounds-finalized = {{ count = 2, node = "server:all", within = "60s" }} }},
]"#
        )
    };
    let folder = Folder::new("pause", &[step("20s").as_str()]);
    folder.exits(RUN, 0);
    folder.steps(&[step("10ms").as_str()]);
    assert_says(&folder.exits(RUN, 6).out, "timed out after 20s waiting for the log event leader");
}

#[test]
fn a_step_waits_for_a_metric() {
    let step = |count: u32| {
        format!(
            r#"until.metric = {{ node = "server:all", name = "zipnet_rounds_finalized_total", at_least = {count}, within = "20s" }}"#
        )
    };
    let reached =
        r#"check.metric = { node = "server:all", name = "zipnet_rounds_finalized_total", at_least = 4 }"#;
    let folder = Folder::new("metric", &[reached]);
    folder.exits(RUN, 1);
    folder.steps(&[step(4).as_str(), reached]);
    folder.exits(RUN, 0);
    folder.steps(&[step(1_000).as_str()]);
    assert_says(
        &folder.exits(RUN, 6).out,
        "timed out after 20s waiting for a value of zipnet_rounds_finalized_total",
    );
}

#[test]
fn a_step_waits_for_readiness_and_for_its_end() {
    let stop = r#"do.stop = { node = ["server-2", "server-3"], signal = "KILL" }
until.readiness = { node = "server-1", ready = false, within = "60s" }"#;
    let start = r#"do.start = { node = ["server-2", "server-3"] }
until.readiness = { node = "server:all", ready = true, within = "60s" }"#;
    let folder = Folder::new("readiness", &[stop, start]);
    folder.exits(RUN, 0);
    folder.steps(&[stop, r#"until.readiness = { node = "server-1", ready = true, within = "10s" }"#]);
    assert_says(&folder.exits(RUN, 6).out, "waiting for readiness: server-1 is not ready");
    folder.steps(&[r#"until.readiness = { node = "server-1", ready = false, within = "10s" }"#]);
    assert_says(&folder.exits(RUN, 6).out, "waiting for the end of readiness: server-1 is ready");
}

#[test]
fn a_step_that_only_waits_for_what_was_already_true_is_inconclusive() {
    let vacuous = r#"do.restart = { node = "client-1" }
until.leader = { within = "20s" }"#;
    let folder = Folder::new("vacuous", &[vacuous]);
    assert_says(&folder.exits(RUN, 3).out, "waiting for it proves nothing");

    // The run goes on, so that a later failure is still found.
    folder.steps(&[vacuous, "check.leaders = { exactly = 0 }"]);
    folder.exits(RUN, 1);

    let guarded = r#"do.restart = { node = "client-1" }
until = [{ leader = { within = "20s" } }, { rounds-finalized = { count = 2, within = "60s" } }]"#;
    folder.steps(&[guarded]);
    folder.exits(RUN, 0);
}

#[test]
fn a_truncated_trace_is_read_up_to_the_cut() {
    let folder = Folder::new("truncated", &[]);
    folder.exits(&format!("{RUN} --traces . --trace-all"), 0);
    let whole = folder.exits("show a-seed-0.trace --events", 0).out;
    let bytes = fs::read(folder.0.join("a-seed-0.trace")).unwrap();
    for (length, percent) in [(bytes.len() / 2, 30), (bytes.len() - 1, 100)] {
        folder.write("cut.trace", &bytes[..length]);
        let said = folder.exits("show cut.trace --events", 3);
        assert_says(&said.err, "the trace is cut short");
        let (shown, all) = (said.out.lines().count(), whole.lines().count());
        assert!(100 * shown >= percent * all, "{shown} of {all} events in {length} bytes");
        assert!(whole.starts_with(&said.out), "other events in {length} bytes");
    }
}

#[test]
fn results_and_baselines_may_have_a_byte_order_mark_crlf_and_blank_lines() {
    let folder = Folder::new("saved", &[]);
    let resaved = |text: &str| format!("\u{feff}{}", text.replace('\n', "\r\n\r\n"));
    let sweep = "run a.toml --seeds 5 --jobs 1 --check-determinism 0";
    let results = folder.exits(&format!("{sweep} --format json --save-baseline baseline.jsonl"), 0).out;
    folder.write("results.jsonl", resaved(&results));
    assert_says(&folder.exits("merge results.jsonl", 0).out, "5 passed, 0 failed");

    // A changed rate shows that the file is used, and not only accepted.
    let mut baseline: serde_json::Value = serde_json::from_str(&folder.read("baseline.jsonl")).unwrap();
    baseline["rates"]["sent append"]["mean"] = serde_json::json!(1_000_000);
    folder.write("baseline.jsonl", resaved(&format!("{baseline}\n")));
    let said = folder.exits(&format!("{sweep} --baseline baseline.jsonl"), 1).out;
    assert_says(&said, "a minute, before 1000000.0");
    let said = folder.exits(&format!("{sweep} --save-baseline baseline.jsonl"), 0).err;
    assert_says(&said, "changed: a: sent append: ");
}

#[test]
fn an_oversized_scenario_file_is_refused_with_the_limit() {
    let folder = Folder::new("oversized", &[]);
    File::create(folder.0.join("a.toml")).unwrap().set_len((32 << 20) + 1).unwrap();
    for command in ["check a.toml", RUN] {
        assert_says(&folder.exits(command, 65).err, "larger than the limit of 32 MiB");
    }
}

#[test]
fn event_lines_have_the_names_of_the_scenario_and_no_debug_text() {
    let restart = r#"do.restart = { node = "server:leader" }
until.rounds-finalized = { count = 2, within = "60s" }"#;
    let folder = Folder::new("events", &[UNRELATED, restart]);
    folder.exits(&format!("{RUN} --traces . --trace-all"), 0);
    let events = folder.exits("show a-seed-0.trace --events", 0).out;
    let nodes: BTreeSet<_> = events.lines().map(|line| line.split(' ').nth(2).unwrap()).collect();
    let expected = ["-", "aggregator-1", "client-1", "client-2", "server-1", "server-2", "server-3"];
    assert_eq!(nodes, BTreeSet::from(expected));
    assert!(events.contains(" effect round-finalized: "));

    let shown = folder.exits("show a-seed-0.trace", 0).out;
    let found = folder.exits("query a-seed-0.trace --event round-finalized", 0).out;
    // A struct, a tuple struct, `None`, raw JSON, or the number of a machine.
    let debug = Regex::new(r#"\b[A-Z]\w+( \{|\()|\bNone\b|\{"|\bn\d+\b"#).unwrap();
    let mut lines = [&events, &shown, &found].into_iter().flat_map(|text| text.lines());
    assert_eq!(lines.find(|line| debug.is_match(line)), None);
}

#[test]
fn a_stall_that_has_ended_is_explained_from_its_beginning() {
    let step = r#"do = [
  { stop = { node = "aggregator-1" } },
  { wait = { for = "30s" } },
  { start = { node = "aggregator-1" } },
]
until.rounds-finalized = { count = 2, within = "40s" }"#;
    let later = r#"do.restart = { node = "client-1" }
check.rounds-went-on = { since = "step-1", gap = "20s" }"#;
    let folder = Folder::new("past-stall", &[step, later]);
    let said = folder.exits(&format!("{RUN} --traces traces"), 1).out;
    for words in
        ["the pause begins", "stop aggregator-1", "aggregator-away on", "the next round is finalized"]
    {
        assert_says(&said, words);
    }
    assert!(!said.contains("restart client-1"), "{said}");

    let trace = fs::read_dir(folder.0.join("traces")).unwrap().next().unwrap().unwrap().file_name();
    let shown = folder.run(&format!("show traces/{}", trace.display())).out;
    let beginning = Regex::new(r"(event \d+), [0-9]\.\d+ s, \S+: the failure begins here").unwrap();
    let event = &beginning.captures(&said).unwrap_or_else(|| panic!("{said}"))[1];
    assert_says(&shown, &format!("{event}: The failure begins here."));
}

#[test]
fn a_check_that_looks_back_lists_the_actions_before_what_it_has_found() {
    for check in [
        "no-round-finalized = {}",
        r#"no-log-event = { node = "client-1", event = "booting", since = "step" }"#,
        r#"log-order = { node = "client-1", events = ["booting", "spawning"] }"#,
    ] {
        let step = format!(
            "do = [{{ restart = {{ node = 'client-1' }} }}, {{ wait = {{ for = '20s' }} }}, \
             {{ restart = {{ node = 'client-2' }} }}]\ncheck.{check}"
        );
        let said = Folder::new("looks-back", &[&step]).exits(RUN, 1).out;
        assert_says(&said, "restart client-1");
        assert_says(&said, "the failure begins here");
        assert!(!said.contains("restart client-2"), "{said}");
    }
}
