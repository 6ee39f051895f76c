//! Runs scenarios through the binary, and checks their verdicts, the detection of defects, and determinism.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use serde_json::Value;

use crate::small::{ONE_MORE_ROUND, RARE_CRASH, SMALL, property, run, said, scenario, verdict};
use crate::support::{Said, scratch, simulator};

#[test]
fn a_branch_has_the_past_of_its_run_and_another_future() {
    let path = scenario("branch", "");
    let events = |branch: &[&str]| {
        let one = ["one", "--scenario", &path, "--seed", "1", "--window", "0..3000"];
        let result: Value = serde_json::from_str(&Said::of(simulator().args(one).args(branch)).out).unwrap();
        result["window"].as_array().unwrap().clone()
    };
    let run = events(&[]);
    assert_eq!(run.len(), 3_000);
    for number in ["1000:1:60000", "1000:2:60000"] {
        let branch = events(&["--branch", number]);
        assert_eq!(branch, events(&["--branch", number]), "it repeats itself");
        let parted = run.iter().zip(&branch).position(|(one, other)| one != other).expect("another future");
        assert!((1_000..1_500).contains(&parted), "they part at {parted}");
    }
}

#[test]
fn rounds_are_finalized_and_counted() {
    let (code, lines) = run(&[&scenario("finalized", ""), "--seeds", "2"]);
    assert_eq!(code, 0);
    assert_eq!(lines.len(), 2);
    for line in &lines {
        assert_eq!(verdict(line), "held");
        for count in ["elections", "syncs", "messages", "starts", "rounds_opened"] {
            assert!(line["counts"][count].as_u64().unwrap() > 0, "{count}");
        }
        assert!(line["counts"]["rounds_finalized"].as_u64().unwrap() >= 3);
        assert_eq!(line["counts"]["starts"], 8);
    }
    assert_ne!(lines[0]["chain"], lines[1]["chain"], "two seeds do two things");
}

/// Runs [`SMALL`] with its servers in guests that measure the aggregator, and with one more step.
fn in_guests(test: &str, step: &str) -> Value {
    let guests = "image = \"v1\"\nmeasured = [\"ZIPNET_AGGREGATOR\"]\n[topology.server_env]";
    let text = SMALL.replace("[topology.server_env]", guests).replace("count = 3", "count = 1");
    let path = scratch(test).join("guests.toml");
    std::fs::write(&path, format!("{text}[[step]]\nid = \"host\"\nsay = \"A host acts.\"\n{step}")).unwrap();
    run(&[&path.display().to_string(), "--seed", "0"]).1.remove(0)
}

#[test]
fn a_guest_ignores_the_hosts_value_of_a_measured_setting() {
    let step = r#"
do = [
  { set-env = { node = "server-1", env = { ZIPNET_MIN_PARTICIPANTS = "1" } } },
  { restart = { node = "server-1", signal = "KILL" } },
]
until.log-event = { node = "server-1", event = "round-finalized", since = "start", within = "90s" }
check.metric = { node = "server-1", name = "zipnet_min_participants", equals = 2 }
[strict]
leaves = ["ignored-setting", "differing-settings", "weaker-setting"]
"#;
    let line = in_guests("guest-setting", step);
    assert_eq!(verdict(&line), "held", "{line}");
    let ignored = line["not_controlled"][0].as_str().unwrap();
    assert!(ignored.contains("ZIPNET_MIN_PARTICIPANTS of server-1 is measured with image v1"), "{ignored}");
    assert_eq!(line["counts"]["crashes"], 1, "KILL cuts the power");
}

#[test]
fn a_guest_refuses_to_approve_if_its_aggregator_is_measured() {
    let line =
        in_guests("guest-approve", r#"do.approve = { node = "server-1", aggregator = "aggregator-1" }"#);
    let detail = line["failure"]["detail"].as_str().unwrap();
    assert!(detail.contains("ZIPNET_AGGREGATOR is measured with image v1"), "{detail}");
}

#[test]
fn a_guest_with_a_new_binary_needs_a_new_manifest() {
    let step = r#"
do = [{ upgrade = { node = "server-1" } }, { restart = { node = "server-1" } }]
until.refused = { node = "server-1", reason = "measurement-unknown" }
[strict]
ends_stalled = "No manifest admits the new image."
leaves = ["differing-binaries", "manifest-mismatch"]
"#;
    let line = in_guests("guest-binary", step);
    assert_eq!(verdict(&line), "held", "{line}");
}

#[test]
fn a_run_is_a_function_of_scenario_and_seed() {
    let path = scenario("repeat", "");
    let (code, alone) = run(&[&path, "--seed", "1", "--check-determinism", "1"]);
    assert_eq!(code, 0);
    let (_, sweep) = run(&[&path, "--seeds", "2", "--jobs", "2"]);
    let again = sweep.iter().find(|line| line["seed"] == 1).unwrap();
    assert_eq!(alone[0]["chain"], again["chain"]);
    assert_eq!(alone[0]["events"], again["events"]);
}

#[test]
fn what_depends_on_more_than_the_seed_is_noticed() {
    let path = scenario("disturbed", "");
    for defect in ["wall-clock-read", "map-iteration"] {
        let (code, _) = run(&[&path, "--seed", "0", "--defect", defect, "--check-determinism", "1"]);
        assert_eq!(code, 5, "{defect}");
    }
}

#[test]
fn a_fault_fires_as_often_as_it_may_in_each_step() {
    let more = r#"
[[step]]
id = "again"
say = "Done for three servers in turn."
for_each = "server"
do.wait = { for = "10s" }
[[fault]]
id = "restless"
say = "A client is frozen again and again."
during = ["again"]
do.pause = { target = "client-1", mean_gap = "100ms", lasts = "100ms" }
[[fault]]
id = "twice"
say = "Another one is frozen twice in each turn."
during = ["again"]
times = 2
do.pause = { target = "client-2", mean_gap = "100ms", lasts = "100ms" }
"#;
    let (code, lines) = run(&[&scenario("times", more), "--seed", "0"]);
    assert_eq!((code, verdict(&lines[0])), (0, "held"));
    let faults = &lines[0]["faults"];
    assert_eq!(faults["twice"], 6);
    assert!(faults["restless"].as_u64().unwrap() > 30, "{faults}");
}

#[test]
fn a_wait_that_does_not_end_is_not_converged() {
    let path = scenario(
        "waits",
        "[[step]]\nid = \"never\"\nsay = \"Nobody ends.\"\nuntil.exited = { node = \"server-1\", code = 0, within = \"3s\" }\n",
    );
    let (code, lines) = run(&[&path, "--seed", "0"]);
    assert_eq!((code, verdict(&lines[0]), property(&lines[0])), (6, "not-converged", "never"));
    assert_eq!(lines[0]["failure"]["line"], 25);
}

#[test]
fn a_wait_for_what_is_so_already_is_inconclusive() {
    let step = |act: &str, until: &str| {
        format!("[[step]]\nid = \"vain\"\nsay = \"Three vote.\"\n{act}until.{until}\n")
    };
    let voters = "voters = { count = 3 }";
    let wait = "do.wait = { for = \"1s\" }\n";
    let table = [
        // The action changes nothing.
        (step(wait, voters), 3),
        // A step that only waits may assert the current state.
        (step("", voters), 0),
        // The action invalidates the awaited condition.
        (step("do.restart = { node = \"server:all\" }\n", "leader = { within = \"60s\" }"), 0),
        // The condition did not hold before the action.
        (step(wait, "rounds-finalized = { count = 1, within = \"60s\" }"), 0),
    ];
    for (place, (more, expected)) in table.into_iter().enumerate() {
        let path = scenario(&format!("vain-{place}"), &more);
        let (code, lines) = run(&[&path, "--seed", "0"]);
        assert_eq!(code, expected, "{more}");
        if expected == 3 {
            assert_eq!((verdict(&lines[0]), property(&lines[0])), ("inconclusive", "vain"));
            let detail = lines[0]["failure"]["detail"].as_str().unwrap();
            assert!(detail.starts_with("not judged: voters was already true before the `do`"), "{detail}");
        }
    }
}

#[test]
fn a_vote_of_a_lost_disk_is_no_voter() {
    let lost = "[[step]]\nid = \"lost\"\nsay = \"A disk is lost.\"\n\
                do = [{ crash = { node = \"server-3\", disk = \"lose-all\" } }, { wipe = { node = \"server-3\" } }]\n\
                check.voters = { exactly = 3 }\n";
    let (code, lines) = run(&[&scenario("lost-disk", lost), "--seed", "0"]);
    assert_eq!((code, verdict(&lines[0]), property(&lines[0])), (1, "violated", "lost"));
    let detail = lines[0]["failure"]["detail"].as_str().unwrap();
    assert!(detail.contains("the vote of server-3 belongs to a lost disk"), "{detail}");
}

#[test]
fn a_check_that_does_not_hold_is_a_violation() {
    let path =
        scenario("checks", "[[step]]\nid = \"two\"\nsay = \"Two lead.\"\ncheck.leaders = { exactly = 2 }\n");
    let (code, lines) = run(&[&path, "--seed", "0"]);
    assert_eq!((code, verdict(&lines[0]), property(&lines[0])), (1, "violated", "two"));
    assert_eq!(lines[0]["failure"]["sentence"], "Two lead.");
}

#[test]
fn a_process_that_ends_unasked_is_a_violation() {
    let path = scenario(
        "exits",
        "[[step]]\nid = \"typo\"\nsay = \"A secret is mistyped.\"\ndo = [{ stop = { node = \"server-3\" } }, \
         { start = { node = \"server-3\", env = { ZIPNET_COMMITTEE_SECRET = \"secret:other\" } } }, \
         { wait = { for = \"20s\" } }]\n",
    );
    let (code, lines) = run(&[&path, "--seed", "0"]);
    assert_eq!((code, verdict(&lines[0]), property(&lines[0])), (1, "violated", "unexpected-exit"));
    assert_eq!(lines[0]["failure"]["node"], "server-3");
}

#[test]
fn a_limit_makes_a_run_inconclusive() {
    let path = scenario("limits", "");
    let text = std::fs::read_to_string(&path).unwrap();
    std::fs::write(&path, text.replace("[topology]\n", "[limits]\nmax_events = 500\n\n[topology]\n"))
        .unwrap();
    let (code, lines) = run(&[&path, "--seed", "0"]);
    assert_eq!((code, verdict(&lines[0]), property(&lines[0])), (3, "inconclusive", "max_events"));
}

#[test]
fn a_defect_is_found_under_the_name_of_its_property() {
    let path = scenario("defect", "");
    let (code, lines) = run(&[&path, "--seed", "0", "--defect", "chain-records"]);
    assert_eq!((code, verdict(&lines[0]), property(&lines[0])), (1, "violated", "chain"));
    let (code, _) = run(&[&path, "--seed", "0", "--defect", "no-such-thing"]);
    assert_eq!(code, 78);
}

#[test]
fn what_a_server_refuses_lasts_as_long_as_its_disk() {
    let refuse = "[[step]]\nid = \"refuse\"\nsay = \"A client is refused.\"\ndo.refuse = { node = \"server-3\", client \
                  = \"client-4\" }\nuntil.registered = { clients = 3, within = \"60s\" }\n";
    let again = |wipe: &str| {
        format!(
            "[[step]]\nid = \"again\"\nsay = \"The server is started anew.\"\n\
             do = [{{ stop = {{ node = \"server-3\" }} }}, {wipe} {{ start = {{ node = \"server-3\" }} }}]\n"
        )
    };
    let kept = "until.rounds-finalized = { count = 20, within = \"150s\" }\n\
                check.registry = { servers = 3, clients = 3 }\n\
                [strict]\nleaves = ['refused-client']\ncauses = ['barred', 'connect-timeout', 'maybe-unlisted']\n";
    let lost = "until.registered = { servers = 3, clients = 4, within = \"240s\" }\n";
    let wipe = "{ wipe = { node = \"server-3\" } },";
    for (name, steps) in
        [("kept", format!("{}{kept}", again(""))), ("lost", format!("{}{lost}", again(wipe)))]
    {
        let path = scenario(&format!("state-{name}"), &format!("{refuse}{steps}"));
        let (code, lines) = run(&[&path, "--seed", "0"]);
        assert_eq!(code, 0, "{name}: {}", lines[0]["failure"]);
    }
}

/// Clients still look for the first aggregator, at an address where the third one answers.
#[test]
fn a_new_node_at_the_address_of_a_former_one_stays_linked() {
    let more = r#"
[[step]]
id = "there"
say = "The aggregator is replaced."
do = [
  { crash = { node = "aggregator-1" } },
  { wipe = { node = "aggregator-1" } },
  { start = { node = "aggregator-2", bootstrap = "server-1" } },
  { approve = { node = "server:all", aggregator = "aggregator-2" } },
]
until.rounds-finalized = { count = 2, within = "120s" }

[[step]]
id = "back"
say = "It is replaced again, by a new one on the first machine."
do = [
  { crash = { node = "aggregator-2" } },
  { wipe = { node = "aggregator-2" } },
  { start = { node = "aggregator-1", identity = "fresh", state = "empty", bootstrap = "server-1" } },
  { approve = { node = "server:all", aggregator = "aggregator-1" } },
]
until.rounds-finalized = { count = 2, within = "120s" }

[[step]]
id = "forgotten"
say = "The last connections with the former one end."
do.wait = { for = "20s" }

[[step]]
id = "calm"
say = "Nothing happens."
do.wait = { for = "60s" }

[strict]
causes = ["another-aggregator"]
"#;
    let path = scenario("anew", more);
    let two = std::fs::read_to_string(&path).unwrap();
    let two = two.replace("aggregators = 1", "aggregators = 2\ndown = [\"aggregator-2\"]");
    std::fs::write(&path, two).unwrap();
    let out = scratch("anew").join("out");
    let (code, lines) = run(&[&path, "--seed", "1", "--out", out.to_str().unwrap()]);
    assert_eq!(code, 0, "{lines:?}");
    let events = std::fs::read_to_string(out.join("anew/small/1/events.log")).unwrap();
    let (_, back) = events.split_once("note step back").unwrap();
    let (linked, unlinked) = (r#"{"event":"linked""#, r#"{"event":"unlinked""#);
    assert!(back.contains(linked) && back.contains(unlinked), "the former one is gone");
    let (_, calm) = back.split_once("note step calm").unwrap();
    assert!(!calm.contains(linked), "somebody links anew, although nothing happens");
}

#[test]
fn a_run_of_a_swarm_is_repeated_by_its_command_its_trace_and_its_resolved_scenario() {
    let (file, out) = (scenario("swarm", ""), scratch("swarm").display().to_string());
    let planted = ["--seed", "2", "--defect", "chain-records"];
    let (_, first) = run(&[&[&file, "--swarm", "--traces", &out, "--out", &out], &planted[..]].concat());
    assert!(first[0]["failure"]["reproduce"].as_str().unwrap().contains(" --swarm "), "{first:?}");
    assert_eq!(said(&["replay", &format!("{out}/swarm-small-seed-2.trace")]).0, 0);
    let (_, again) = run(&[&[&*format!("{out}/swarm/small/2/scenario.toml")], &planted[..]].concat());
    assert_eq!(again[0]["chain"], first[0]["chain"]);
}

#[test]
fn pads_that_follow_from_the_identity_are_guessed() {
    let (_, lines) = run(&[&scenario("guessed", ""), "--seed", "1", "--defect", "key-drawn"]);
    assert!(lines[0]["failure"]["detail"].as_str().unwrap().contains("without its round key"), "{lines:?}");
}

#[test]
fn a_run_that_goes_on_after_its_procedure_ends_within_its_limit() {
    let file = scratch("lingers").join("short.toml").display().to_string();
    std::fs::write(
        &file,
        format!("choices = [\"run end #0 lingers=1\"]{SMALL}[limits]\ntime_limit = \"40s\""),
    )
    .unwrap();
    let (code, lines) = run(&[&file, "--seed", "0"]);
    assert!(code == 0 && lines[0]["lingered_s"].as_f64() > Some(1.0), "{lines:?}");
}

#[test]
fn idle_time_has_a_part_of_the_counts_and_none_of_the_envelopes() {
    let (code, lines) = run(&[&scenario("idle", ""), "--seed", "0"]);
    assert_eq!(code, 0);
    let line = &lines[0];
    let count = |name: &str| line["counts"][name].as_u64().unwrap_or_default();
    assert!(count("idle_ms") >= 1_000 && count("idle_timers") > 0, "{line}");
    for name in ["timers", "writes", "syncs", "messages"] {
        assert!(count(&format!("idle_{name}")) < count(name), "{name}: {line}");
    }
    assert!(line["sent"]["envelope"].is_u64() && line["idle_sent"]["envelope"].is_null(), "{line}");
}

#[test]
fn what_is_read_is_not_written_over() {
    let file = scenario("kept", "");
    let traces = scratch("kept").display().to_string();
    run(&[&file, "--seed", "0", "--defect", "chain-records", "--traces", &traces]);
    let (trace, beside) =
        (format!("{traces}/kept-small-seed-0.trace"), format!("{traces}/kept-small-seed-0.toml"));
    for (command, input, out) in [
        ("shrink", &trace, &beside),
        ("explain", &trace, &trace),
        ("replay", &trace, &trace),
        ("crash", &file, &file),
    ] {
        let (code, text) = said(&[command, input, "--out", out]);
        assert!(code == 78 && text.contains("would be overwritten"), "{command}: {text}");
    }
}

#[test]
fn a_write_that_is_not_synced_shows_at_a_crash_point() {
    let (file, out) =
        (scenario("crash", ONE_MORE_ROUND), scratch("crash").join("crashed.toml").display().to_string());
    let (code, text) = said(&["crash", &file, "--step", "more", "--defect", "append-synced", "--out", &out]);
    assert!(code == 1 && text.contains("The scenario fails if server-"), "{text}");
    let (_, again) = run(&[&out, "--seed", "0", "--defect", "append-synced"]);
    assert_eq!(again[0]["failure"]["property"], "durability");
    let (_, sound) = run(&[&out, "--seed", "0"]);
    assert_eq!(verdict(&sound[0]), "held");
    assert_eq!(said(&["crash", &file, "--step", "none"]).0, 78);
}

#[test]
fn runs_branch_where_something_rare_has_happened() {
    assert_eq!(said(&["branch", &scenario("no-branch", "")]).0, 4);
    let file = scenario("branches", RARE_CRASH);
    let (code, text) = said(&["branch", &file, "--branches", "4"]);
    assert!(code == 0 && text.contains("4 of 4 runs held from there, 4 of them distinct"), "{text}");
}
