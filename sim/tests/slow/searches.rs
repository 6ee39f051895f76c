//! Checks of the simulator that take many runs, or long ones.

use serde_json::Value;

use crate::small::{ONE_MORE_ROUND, RARE_CRASH, property, run, said, scenario, verdict};
use crate::support::{is_full_search, read_scenario, scratch, shipped, shipped_text};

#[test]
fn what_a_leader_without_a_vote_does_to_the_log_costs_nobody_his_anonymity() {
    let judged_by_anonymity = |name: &str| {
        let text = shipped_text(name);
        let (head, _) = text.split_once("[[expect]]").unwrap();
        head.replacen("prose =", "judged_by = [\"anonymity\"]\nprose =", 1)
    };
    let alone = |name: &str, defect: &str, seeds: &str| {
        let path = scratch("alone").join(name.rsplit('/').next().unwrap());
        std::fs::write(&path, judged_by_anonymity(name)).unwrap();
        run(&[&path.display().to_string(), "--seeds", seeds, "--defect", defect, "--check-determinism", "0"])
            .1
    };
    let (sound_seeds, failing_seeds) = if is_full_search() { ("50", "5") } else { ("2", "2") };
    // By itself it ends at `one-leader`, as its canary shows.
    for line in alone("canaries/known-leader.toml", "known-leader", sound_seeds) {
        assert_ne!(verdict(&line), "violated", "{line}");
        assert!(line["counts"]["rounds_finalized"].as_u64().unwrap() > 0, "{line}");
    }
    for (name, defect) in [
        ("canaries/pad-ends.toml", "pad-ends"),
        ("canaries/promise-kept.toml", "promise-kept"),
        ("misuse/13-participant-taken-back.toml", "promise-kept"),
    ] {
        let found = alone(name, defect, failing_seeds);
        let by_algebra = |line: &Value| verdict(line) == "violated" && property(line) == "anonymity";
        assert!(found.iter().any(by_algebra), "{defect}: {found:?}");
    }
}

#[test]
fn every_kind_of_leak_tells_two_runs_apart() {
    let file = scenario("leaks", "");
    for (leak, shown) in [
        ("retry", "envelope"),
        ("receipt", "records-wanted"),
        ("size", "records-wanted"),
        ("field", "Round(32769)"),
        ("order", "records-wanted"),
        ("timing", ""),
        ("log-line", "1 under way"),
        ("metric", "zipnet_"),
    ] {
        let (_, lines) = run(&[&file, "--seed", "1", "--unlink", "--defect", &format!("leak-{leak}")]);
        assert_eq!(property(&lines[0]), "unlinkable", "{leak}: {lines:?}");
        assert!(lines[0]["failure"]["detail"].as_str().unwrap().contains(shown), "{leak}: {lines:?}");
    }
}

#[test]
fn the_models_object_to_a_broken_rule() {
    for (file, defect, words) in [
        (
            "canaries/complete-roster",
            "complete-roster",
            "applies submit-partial and reports a finalized round",
        ),
        ("canaries/keys-renewed", "keys-renewed", "tries to wipe its round key without a reason"),
        ("canaries/deadline-restarts", "deadline-restarts", "tries to open a round without a reason"),
        ("canaries/vote-synced", "vote-synced", "has not stored its vote"),
        ("canaries/slot-read", "slot-read", "landed without a reason"),
        ("faults/staged-rounds", "roster-signed", "seals, although part of the roster has not signed"),
        ("faults/staged-rounds", "client-floor", "seals, although"),
    ] {
        let mut scenario = read_scenario(&shipped(&format!("{file}.toml")));
        (scenario.canary, scenario.expects) = (None, Vec::new());
        scenario.judged_by = Some([zipnet_scenarios::words::Property::Model].into());
        let path = scratch("model").join("judged.toml");
        std::fs::write(&path, scenario.to_toml()).unwrap();
        let (_, text) = said(&["run", path.to_str().unwrap(), "--seeds", "2", "--defect", defect]);
        let unwrapped = text.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(unwrapped.contains(words), "{defect}: {text}");
    }
}

#[test]
fn the_trace_of_a_long_run_has_its_end_and_a_replay_brings_back_the_rest() {
    let file = scenario(
        "long",
        "[[step]]\nid = \"wait\"\nsay = \"Too long.\"\ndo.wait = { for = \"9m\" }\n[limits]\nmax_events = 70000\n",
    );
    let traces = scratch("long").display().to_string();
    run(&[&file, "--seed", "0", "--traces", &traces]);
    let (short, whole) = (format!("{traces}/long-small-seed-0.trace"), format!("{traces}/whole.trace"));
    let (_, shown) = said(&["show", &short]);
    assert!(shown.contains("lacks most events before") && shown.contains(" server-1 "), "{shown}");
    assert_eq!(said(&["replay", &short, "--until", "1s"]).0, 4);
    assert_eq!(said(&["query", &short, "--event", "LogStarted"]).0, 3);
    assert_eq!(said(&["replay", &short, "--out", &whole]).0, 0);
    let events = |trace| said(&["show", trace, "--events"]).1.lines().count();
    assert!(events(&short) < 66_000 && events(&whole) > 70_000);
    assert_eq!(said(&["diff", &short, &whole]).0, 0);
}

#[test]
fn a_sound_run_holds_at_every_crash_point() {
    // The sample is the writes that open a round, instead of those of a whole round.
    let opening = r#"
[[step]]
id = "idle"
say = "The round ends."
do.wait = { for = "1s" }
[[step]]
id = "more"
say = "The next round opens."
until.log-event = { node = "server:all", event = "round-opened", within = "60s" }
"#;
    let file = scenario("crash-sample", if is_full_search() { ONE_MORE_ROUND } else { opening });
    let (code, text) = said(&["crash", &file, "--step", "more"]);
    assert!(code == 0 && text.contains("were visited (100 %)"), "{text}");
}

#[test]
fn a_branch_finds_a_failure_that_its_command_repeats() {
    let file = scenario("failing-branch", RARE_CRASH);
    // The run itself holds, and one of its branches does not.
    let (code, text) = said(&["branch", &file, "--defect", "append-synced"]);
    let again: Vec<_> = text.lines().last().unwrap().split_whitespace().skip(1).collect();
    assert!(code == 1 && again.contains(&"--branches"), "{text}");
    assert_eq!(said(&again), (code, text.clone()));
}
