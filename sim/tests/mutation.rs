//! `run --mutate` tells needed steps from those whose omission nothing notices.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use serde_json::Value;

use crate::folder::Folder;
use crate::support::{assert_says, has, json_lines};

const SCENARIO: &str = r#"schema = 1
title = "Two clients arrive"
prose = "Only the first step that restarts a client says why."
[topology]
servers = 3
aggregators = 1
clients = 2
down = "client:all"
params = { num_slots = 4, slot_bytes = 64 }
server_env = { ZIPNET_MIN_PARTICIPANTS = "2" }
[strict]
ends_stalled = "Only the steps matter."

[[step]]
id = "start"
say = "Start the clients."
do.start = { node = "client:all" }

[[step]]
id = "verify"
say = "Rounds begin."
until.rounds-finalized = { count = 1, within = "12s" }

[[step]]
id = "restart"
say = "Restart a client, and only check that it has started."
do.restart = { node = "client-1" }
until.log-event = { node = "client-1", event = "booting", within = "2s" }
"#;

const RUN: &str = "run a.toml --mutate --seeds 1 --check-determinism 0";

fn steps_in(results: &str) -> Vec<Value> {
    let scenario = json_lines(results).into_iter().find(|line| line["kind"] == "scenario").unwrap();
    let mut steps = scenario["mutation"].as_array().unwrap().clone();
    for mutant in steps.iter_mut().flat_map(|step| step["mutants"].as_array_mut().unwrap()) {
        mutant["cpu_s"] = Value::Null;
    }
    steps
}

#[test]
fn an_unnoticed_omission_is_reported_everywhere_and_also_by_shards() {
    let here = Folder::temporary();
    here.write("a.toml", SCENARIO);
    let said = here.exits(&format!("{RUN} --results all --report report --statement statement"), 3);
    assert_says(&said.out, "step start: needed skipped: `verify` fails: ");
    assert_says(&said.out, "step verify: assertion skipped: nothing notices");
    assert_says(&said.out, "step restart: unverified skipped: nothing notices");
    assert_says(&said.out, "3 steps: 1 needed, 1 unverified, 1 assertion");
    said.fits();
    has(&here.read("report"), "With one mistake at a time");
    let statement: Value = serde_json::from_str(&here.read("statement")).unwrap();
    assert_eq!(statement["predicate"]["configuration"][0]["annotations"]["steps"]["restart"], "unverified");

    let steps = steps_in(&here.read("all"));
    let without_client = &steps[0]["mutants"][1];
    assert_eq!(without_client["mistake"], "client-2 left out");
    let command = without_client["reproduce"].as_str().unwrap().strip_prefix("zipnet-sim ").unwrap();
    let words = without_client["detail"].as_str().unwrap().strip_prefix("`verify` fails: ").unwrap();
    assert_says(&here.exits(command, 6).out, words);

    // The second shard has no seed, but half of the mutants.
    has(&here.exits(&format!("{RUN} --shard 1/2 --results one"), 0).out, "this sweep did not try");
    here.exits(&format!("{RUN} --shard 2/2 --results two"), 0);
    here.exits("merge one two --results merged", 3);
    assert_eq!(steps_in(&here.read("merged")), steps);
}

/// The omission of `start` is noticed at once. Without the shorter period, the rounds take longer than `limit` allows.
fn slow_without_a_setting(limit: &str) -> String {
    format!(
        r#"schema = 1
title = "A client starts, and the period changes"
prose = "No check needs the shorter period."
limits = {{ {limit} }}
[topology]
servers = 1
first_voters = 1
aggregators = 1
clients = 2
down = "client-2"
params = {{ num_slots = 4, slot_bytes = 64 }}
server_env = {{ ZIPNET_ROUND_PERIOD = "30s" }}

[[step]]
id = "prepare"
say = "Start the second client, and shorten the period."
do = [
  {{ start = {{ node = "client-2" }} }},
  {{ set-env = {{ node = "server-1", env = {{ ZIPNET_ROUND_PERIOD = "3s" }} }} }},
  {{ restart = {{ node = "server-1" }} }},
]

[[step]]
id = "goes-on"
say = "Both clients take part."
until = [{{ registered = {{ clients = 2, within = "20s" }} }}, {{ rounds-finalized = {{ count = 8, within = "15m" }} }}]
"#
    )
}

#[test]
fn a_mutant_that_reaches_a_limit_leaves_its_step_undecided() {
    let here = Folder::temporary();
    here.write("a.toml", slow_without_a_setting("time_limit = '2m'"));
    let remedy = "Raise `time_limit` in `[limits]`.";
    let assert_undecided = |command: &str| {
        let said = here.exits(&format!("{command} --report report --junit junit"), 3);
        assert_says(&said.out, "step prepare: undecided");
        assert_says(&said.out, "without `do.set-env`: no verdict: `time_limit` is reached");
        said.fits();
        for text in [said.out, here.read("report"), here.read("junit")] {
            assert_says(&text, remedy);
        }
    };
    assert_undecided(&format!("{RUN} --results all"));
    assert_undecided("merge all");

    // Each shard has one of the two slow mutants.
    here.exits(&format!("{RUN} --shard 1/2 --results one"), 3);
    here.exits(&format!("{RUN} --shard 2/2 --results two"), 3);
    assert_undecided("merge one two");

    // Release 0.1.4 set such a mutant aside.
    for file in ["one", "two"] {
        let text = here.read(file).replace(r#""outcome":"undecided""#, r#""outcome":"invalid""#);
        here.write(file, text.replace("` is reached: ", "` cannot be judged: "));
    }
    let merged = here.exits("merge one two", 3).out;
    assert_says(&merged, "step prepare: undecided");
    assert_says(&merged, remedy);
}

#[test]
fn a_passing_mutant_names_its_mistake() {
    let here = Folder::temporary();
    here.write("a.toml", SCENARIO);
    let said = here.exits("run mutant-5:a.toml --seed 0 --check-determinism 0", 0);
    assert_says(&said.out, "this mistake was made in it: step restart: skipped");
}

#[test]
fn the_first_scenario_of_a_project_has_no_unverified_step() {
    let here = Folder::temporary();
    here.exits("init .", 0);
    has(
        &here.exits("run scenarios --mutate --seeds 2 --mutant-seeds 1", 0).out,
        "4 steps: 1 needed, 3 assertions",
    );
}

#[test]
fn a_failing_procedure_is_not_mutated() {
    let here = Folder::temporary();
    here.write("a.toml", SCENARIO.replace("12s", "1ms"));
    let said = here.exits(RUN, 6);
    assert!(!said.out.contains("needed"), "{}", said.out);
}
