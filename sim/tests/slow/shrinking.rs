//! `shrink` and `explain`, each of which repeats a failed run dozens of times.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use crate::folder::{CHAIN, COLD_START, Folder, RUN, UNRELATED};
use crate::support::{assert_says, first_lines, has, has_all, is_full_search, shipped_text};

#[test]
fn a_run_that_fails_is_shrunk_to_what_it_needs() {
    let folder = Folder::with_scenarios("shrunk");
    let said = folder.exits(&format!("shrink {COLD_START} --seed 0 --defect chain-records"), 0).all();
    has(&said, CHAIN);

    let (text, whole) = (folder.read("01-cold-start-shrunk.toml"), folder.read(COLD_START));
    assert!(text.contains("choices = []") && folder.0.join("01-cold-start-shrunk.trace").exists(), "{text}");
    assert!(text.contains("servers = 3") && !text.contains("[[expect]]"), "{text}");
    assert!(text.matches("until").count() < whole.matches("until").count() / 2, "{text}");
    let command = said.lines().last().unwrap();
    assert!(command.starts_with("zipnet-sim run 01-cold-start-shrunk.toml --seed "), "{command}");
    folder.exits(command.trim_start_matches("zipnet-sim "), 1);

    let said = folder.exits(&format!("shrink {COLD_START} --seed 0"), 4).all();
    has(&said, "passes with seed 0, so there is no failure to investigate");
}

/// Fails in one of four runs. With this title, no run up to the first failure goes on after the last step.
const FAILS_BY_CHANCE: &str = r#"schema = 1
title = "Rounds are finalized"
prose = "One of four clients is restarted, and it must not be the first."

[topology]
servers = 3
aggregators = 1
clients = 4

[[step]]
id = "boot"
say = "The nodes boot."
do.wait = { for = "100ms" }

[[step]]
id = "restart"
say = "A client other than the first is restarted."
do = [{ restart = { node = "client:any", signal = "KILL", down = "10ms" } }, { wait = { for = "100ms" } }]
check.no-log-event = { node = "client-1", event = "booting" }
"#;

#[test]
fn the_event_that_decided_a_run_is_found() {
    let folder = Folder::empty("decided");
    let assert_found = |input: &str| {
        let sweep = folder.run(&format!("run {input} --seeds 40 --fail-fast --check-determinism 0")).out;
        let (_, failed) = sweep.split_once(" seed ").expect("some seed fails");
        let seed = failed.split_whitespace().next().unwrap();
        let said = folder.run(&format!("explain {input} --seed {seed} --futures 4 --wall-budget 1h")).out;
        has_all(&said, &["\n>", " of 4 runs fail before, "]);
        assert!(!said.contains("The wall budget ran out"), "{said}");
    };
    folder.write("luck.toml", FAILS_BY_CHANCE);
    assert_found("luck.toml");
    if !is_full_search() {
        return;
    }

    // A duplicated envelope breaks a property here, and whether one is duplicated depends on the seed.
    let text = shipped_text("canaries/fold-once.toml");
    let (text, _) = text.split_once("[canary]").unwrap();
    let changes = [("permille = 200", "permille = 0"), ("mean_gap = \"200ms\"", "mean_gap = \"30s\"")];
    let text = changes.into_iter().fold(text.to_owned(), |text, (from, to)| {
        has(&text, from);
        text.replace(from, to)
    });
    folder.write("fold.toml", text);
    assert_found("fold.toml --defect fold-once");
}

#[test]
fn shrink_keeps_a_mistyped_instance_name() {
    let steps = [
        UNRELATED,
        r#"do.stop = { node = "server-3" }"#,
        r#"do.start = { node = "server-3", env = { ZIPNET_INSTANCE = "acme.mainet" } }
until.rounds-finalized = { count = 2, node = "server-3", within = "20s" }"#,
    ];
    let folder = Folder::new("instance", &steps);
    assert_mistake_is_kept(&folder, "ZIPNET_INSTANCE", "acme.mainet");
}

#[test]
fn shrink_keeps_a_participant_floor_that_is_too_high() {
    let steps = [
        UNRELATED,
        r#"do.set-env = { node = "server:all", env = { ZIPNET_MIN_PARTICIPANTS = "20" } }"#,
        r#"do.restart = { node = "server:all" }
until.rounds-finalized = { count = 2, within = "20s" }"#,
    ];
    let folder = Folder::new("floor", &steps);
    assert_mistake_is_kept(&folder, "ZIPNET_MIN_PARTICIPANTS", "20");
}

#[test]
fn an_aggregator_with_a_new_identity_is_the_first_cause_and_a_listed_mistake() {
    let steps = [
        r#"do.stop = { node = "aggregator-1" }"#,
        r#"do.start = { node = "aggregator-1", identity = "fresh" }
until.rounds-finalized = { count = 3, within = "60s" }"#,
    ];
    let folder = Folder::new("identity", &steps);
    let said = folder.exits(RUN, 6).out;
    assert_says(&said, "aggregator-away on server-1, server-2, server-3: aggregator-1 (old identity) is");
    assert!(said.find("not-approved on").unwrap() < said.find("aggregator-away on").unwrap(), "{said}");
    let said = folder.exits("shrink a.toml --seed 0 --jobs 1 --out shrunk.toml", 0).out;
    assert_says(&said, "the identity of `start aggregator-1");
}

#[test]
fn shrink_keeps_the_retirement_that_makes_a_pin_stale() {
    let steps = [
        r#"do.set-env = { node = "client:all", env = { ZIPNET_SERVERS = "server-3" } }"#,
        r#"do.restart = { node = "client:all" }"#,
        r#"do = [{ retire = { node = "server-3" } }, { stop = { node = "server-3" } }]"#,
        r#"until.rounds-finalized = { count = 3, within = "30s" }"#,
    ];
    let folder = Folder::new("pin", &steps);
    assert_mistake_is_kept(&folder, "ZIPNET_SERVERS", "server-3");
    assert_says(&folder.read("shrunk.toml"), "retire");
}

#[test]
fn shrink_keeps_the_restart_that_applies_a_setting() {
    let steps = [
        r#"do.set-env = { node = "client-1", env = { ZIPNET_SERVERS = "server-1" } }"#,
        r#"do.set-env = { node = "client-1", env = { ZIPNET_SERVERS = "server-2" } }"#,
        r#"do = [{ restart = { node = "client-1" } }, { crash = { node = "client-2" } }]
until.voters = { count = 2, within = "5s" }"#,
    ];
    let folder = Folder::new("applied", &steps);
    folder.exits("shrink a.toml --seed 0 --jobs 1 --out shrunk.toml", 0);
    let shrunk = folder.read("shrunk.toml");
    assert!(shrunk.contains("restart") && shrunk.contains("crash"), "{shrunk}");
}

#[test]
fn shrink_keeps_a_stop_of_the_wrong_server_unless_told_to_remove_actions() {
    let steps = [
        r#"do = [{ restart = { node = "client-1" } }, { stop = { node = "server-2" } }]"#,
        r#"until.exited = { node = "server-3", code = 0, within = "10s" }"#,
        r#"do.wipe = { node = "server-3" }"#,
    ];
    let folder = Folder::new("wrong-server", &steps);
    folder.exits("shrink a.toml --seed 0 --jobs 1 --out kept.toml", 0);
    let kept = folder.read("kept.toml");
    assert!(["server-2", "restart", "wipe"].iter().all(|action| kept.contains(action)), "{kept}");
    folder.exits("shrink a.toml --seed 0 --jobs 1 --out least.toml --remove-actions", 0);
    let least = folder.read("least.toml");
    assert!(!least.contains("restart") && !least.contains("wipe"), "{least}");
}

#[test]
fn shrink_keeps_the_message_whose_outcome_is_awaited() {
    let step = r#"do.publish = { node = "client-1", payload = "hello" }
until.outcome = { node = "client-1", equals = "unknown", within = "20s" }"#;
    let folder = Folder::new("outcome", &[step]);
    folder.exits("shrink a.toml --seed 0 --jobs 1 --out shrunk.toml", 0);
    assert_says(&folder.read("shrunk.toml"), "hello");
}

/// The failure names the mistake, `shrink` keeps and lists it, and the failure of the shrunk scenario names it again.
fn assert_mistake_is_kept(folder: &Folder, variable: &str, value: &str) {
    let setting = format!("{variable} = \"{value}\"");
    assert_says(&first_lines(&folder.exits(RUN, 6).out), &setting);
    let said = folder.exits("shrink a.toml --seed 0 --jobs 1 --out shrunk.toml", 0).out;
    let (_, mistakes) = said.split_once("Likely mistakes").expect(&said);
    assert_says(mistakes.split_once("What remains:").unwrap().0, &format!("{variable}={value}"));
    let shrunk = folder.read("shrunk.toml");
    assert_says(&shrunk, &setting);
    assert!(!shrunk.contains("publish"), "the unrelated step is still there:\n{shrunk}");
    let again = said.lines().last().unwrap().strip_prefix("zipnet-sim ").unwrap();
    assert_says(&first_lines(&folder.exits(again, 6).out), &setting);
}
