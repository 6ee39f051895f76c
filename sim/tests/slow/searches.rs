//! Checks of the simulator that take many runs, or long ones.

use serde_json::Value;

use crate::folder::Folder;
use crate::small::{ONE_MORE_ROUND, RARE_CRASH, property, run, said, scenario, verdict};
use crate::support::{
    Said, has, is_full_search, json_lines, json_runs, read_scenario, scratch, shipped, shipped_text,
    simulator,
};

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
    // These canaries violate only other properties. A false promise reveals nothing, because no message is sealed twice.
    for defect in ["known-leader", "promise-kept"] {
        for line in alone(&format!("canaries/{defect}.toml"), defect, sound_seeds) {
            assert_ne!(verdict(&line), "violated", "{line}");
            assert!(line["counts"]["rounds_finalized"].as_u64().unwrap() > 0, "{line}");
        }
    }
    for (name, defect) in
        [("canaries/pad-ends.toml", "pad-ends"), ("misuse/13-participant-taken-back.toml", "promise-kept")]
    {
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
        scenario.judged_by = Some([zipnet_scenarios_format::words::Property::Model].into());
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

#[test]
fn a_node_in_an_endless_loop_is_named_and_its_trace_replays() {
    let (canary, traces) = (shipped("canaries/loops-end.toml"), tempfile::tempdir().unwrap());
    let mut sweep = simulator();
    sweep.arg("run").arg(canary).args(["--seed=0", "--defect=loops-end", "--format=json", "--traces"]);
    let failure = &json_runs(&Said::of(sweep.arg(traces.path())).exits(1).out)[0]["failure"];
    assert_eq!((&failure["property"], &failure["node"]), (&"no-busy-loop".into(), &"server-2".into()));
    assert_eq!(failure["events"][0]["node"], "server-2");
    let files = Vec::from_iter(std::fs::read_dir(traces.path()).unwrap().map(|file| file.unwrap().path()));
    assert_eq!(files.len(), 1, "{files:?}");
    has(&Said::of(simulator().arg("replay").arg(&files[0])).all(), "no-busy-loop");
}

#[test]
fn a_scenario_that_lists_the_choices_of_a_run_has_the_same_run() {
    let folder = scratch("choices");
    let soak = shipped_text("faults/soak.toml").replacen("time_limit = \"20m\"", "time_limit = \"40s\"", 1);
    let (file, traces) = (folder.join("soak.toml").display().to_string(), folder.display().to_string());
    let made = |choices: Option<&[&str]>, more: &[&str]| {
        let listed = choices.map(|choices| format!("choices = {choices:?}\n")).unwrap_or_default();
        std::fs::write(&file, listed + &soak).unwrap();
        run(&[&[&file, "--seed", "3"], more].concat()).1.remove(0)
    };
    let drawn = made(None, &["--traces", &traces]);
    let (_, choices) = said(&["show", &format!("{traces}/choices-soak-seed-3.trace"), "--choices"]);
    for concern in ["fault", "workload", "power", "link", "disk"] {
        assert!(choices.contains(&format!("\n{concern} ")), "{concern}");
    }
    assert_eq!(made(Some(&choices.lines().collect::<Vec<_>>()), &[])["chain"], drawn["chain"]);

    let plain = made(Some(&["disk nobody #0 takes=1", "power server-1 #0 remains=1"]), &[]);
    assert!(plain["faults"].as_object().unwrap().values().all(|times| times == 0), "{plain}");
    assert_eq!(
        plain["not_controlled"][0],
        "the choice `disk nobody #0 takes=1` and 1 more, which the run never reached"
    );
}

#[test]
fn delivery_accounts_for_every_message() {
    let command = "delivery --clients 4 --loads 5 --jobs 2 --messages 20 --format json";
    let points = json_lines(&Folder::empty("delivery-json").exits(command, 0).out);
    let kinds: Vec<_> = points.iter().map(|it| (it["layout"].as_str(), it["churn"] == true)).collect();
    let (slots, coded) = (Some("slots"), Some("coded"));
    assert_eq!(kinds, [(slots, false), (slots, true), (coded, false), (coded, true)]);
    for point in &points {
        let count = |name: &str| point["delivery"][name].as_u64().unwrap();
        let reported = ["landed", "lost", "unknown", "dropped", "pending"].map(count);
        let interrupted = ["interrupted_landed", "interrupted_lost", "interrupted_queued"].map(count);
        assert_eq!(reported.iter().chain(&interrupted).sum::<u64>(), count("offered"), "{point}");
        assert!(count("landed") >= 10 && count("offered") >= 20, "{point}");
        assert!((3.0..6.0).contains(&point["load_per_round"].as_f64().unwrap()), "{point}");
    }
    assert_eq!(points[2]["landed_percent"], 100.0, "without faults, the code loses nothing");
}

#[test]
fn an_observer_cannot_tell_whether_a_client_writes() {
    let (code, lines) = run(&[&scenario("unlinkable", ""), "--seeds", "3", "--unlink"]);
    assert_eq!(code, 0, "{lines:?}");
    assert!(lines.iter().all(|line| line["unlinked"] == true), "{lines:?}");
    let silent = ["--seeds", "3", "--unlink", "--defect", "cover-sent"];
    // `participation` would find the defect first.
    let path = scenario("no-cover", "");
    let text = std::fs::read_to_string(&path).unwrap();
    std::fs::write(&path, format!("judged_by = [\"agreement\"]\n{text}")).unwrap();
    let (_, lines) = run(&[&[&*path], &silent[..]].concat());
    for line in &lines {
        assert_eq!((verdict(line), property(line)), ("violated", "unlinkable"), "{line}");
        let shown = line["failure"]["detail"].as_str().unwrap();
        assert!(shown.contains("    writes  ") && shown.contains("    silent  "), "{shown}");
    }
}
