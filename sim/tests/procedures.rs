//! A file of schema 2 with only a topology and steps passes if its procedure is right, and fails for a harmful mistake.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::folder::Folder;
use crate::support::{has, has_all, json_runs};

const THREE: &str = "[topology]\nservers = 3\naggregators = 1\nclients = 5";
/// The operator of `server-3` also has `server-4`.
const FOUR: &str =
    "[topology]\nservers = 4\naggregators = 1\nclients = 2\n[deployment]\noperators = [1, 1, 2]";

const ROUNDS: &str = "until.rounds-finalized = { count = 1 }";
const STOP_ALL: &str = "do.stop = { node = 'server:all' }";
const START_ALL: &str = "do.start = { node = 'server:all' }\nuntil.rounds-finalized = { count = 1 }";

/// A folder with `a.toml`, which has these tables and steps. The steps are called `step-1` and so on.
fn procedure(tables: &str, steps: &[&str]) -> Folder {
    let mut text = format!("schema = 2\ntitle = 'A procedure'\nprose = 'The test says which.'\n{tables}\n");
    for (number, step) in (1_u32..).zip(steps) {
        text.push_str(&format!("[[step]]\nid = 'step-{number}'\nsay = 'Go on.'\n{step}\n"));
    }
    let folder = Folder::temporary();
    folder.write("a.toml", text);
    folder
}

fn output(folder: &Folder, seeds: u32, code: i32) -> String {
    let said = folder.exits(&format!("run a.toml --seeds {seeds} --check-determinism 0"), code);
    said.fits();
    said.out
}

fn results(folder: &Folder, seeds: u32) -> Vec<Value> {
    let command = format!("run a.toml --seeds {seeds} --check-determinism 0 --format json");
    let mut runs = json_runs(&folder.run(&command).out);
    runs.sort_by_key(|run| run["seed"].as_u64());
    runs
}

#[test]
fn the_steps_find_a_deployment_that_is_ready() {
    output(&procedure(THREE, &["check.readiness = { node = 'server:all', ready = true }"]), 1, 0);
}

#[test]
fn the_seed_chooses_the_first_leader() {
    let leads = "check.metric = { node = 'server-1', name = 'mosaik_groups_leader_is_local', equals = 1 }";
    let runs = results(&procedure(THREE, &[leads]), 6);
    let verdicts = BTreeSet::from_iter(runs.iter().map(|run| run["verdict"].as_str().unwrap()));
    assert_eq!(verdicts, ["held", "violated"].into());
}

#[test]
fn a_deployment_starts_no_new_log_by_itself() {
    let start = "do.start = { node = 'server:all', state = 'empty' }\nuntil.leader = { within = '1m' }";
    let stop = format!("{STOP_ALL}\nmax_pause = '5m'");
    has(&output(&procedure(THREE, &[&stop, start]), 2, 6), "timed out");
}

#[test]
fn a_founder_starts_a_log_only_once_every_other_server_has_shown_that_it_has_none() {
    let stop = format!("{STOP_ALL}\nmax_pause = '5m'");
    let start = |others: &str| {
        format!(
            "do = [{{ start = {{ node = 'server-1', state = 'empty', env = {{ ZIPNET_FOUNDER = 'true' }} }} }}, \
             {{ start = {{ node = {others}, state = 'empty' }} }}]\nuntil.leader = {{ within = '1m' }}"
        )
    };
    has(&output(&procedure(THREE, &[&stop, &start("'server-2'")]), 2, 6), "timed out");
    let tables = format!("{THREE}\n[end]\nleaves = ['lost-log']");
    output(&procedure(&tables, &[&stop, &start("['server-2', 'server-3']"), ROUNDS]), 4, 0);
}

#[test]
fn clients_require_every_operator_unless_the_file_says_otherwise() {
    let steps = [
        "do.publish-statement = { operator = 'server-3' }",
        "until.rounds-finalized = { count = 3, within = '1m' }",
    ];
    has(&output(&procedure(THREE, &steps), 1, 6), "timed out");
    output(&procedure(&format!("{THREE}\n[deployment]\nmin_operators = 2"), &steps), 1, 0);
}

#[test]
fn a_long_pause_fails_unless_its_step_declares_it() {
    let outage = "do.restart = { node = 'aggregator-1', down = '1m' }";
    let said = output(&procedure(THREE, &[outage, ROUNDS]), 1, 1);
    has_all(&said, &["s after the step step-1, and 45 s are allowed", "max_pause = \"3m\""]);

    let declared = procedure(THREE, &[&format!("{outage}\nmax_pause = '3m'"), ROUNDS]);
    let run = results(&declared, 1).remove(0);
    assert_eq!(run["verdict"], "held");
    assert!((60.0..90.0).contains(&run["steps"][0]["pause_s"].as_f64().unwrap()), "{}", run["steps"]);
}

#[test]
fn a_declaration_covers_only_its_own_pause() {
    let declared = format!("do.restart = {{ node = 'aggregator-1' }}\nmax_pause = '5m'\n{ROUNDS}");
    let outage = "do.restart = { node = 'aggregator-1', down = '1m' }";
    has(&output(&procedure(THREE, &[&declared, outage, ROUNDS]), 1, 1), "after the step step-2");
}

#[test]
fn a_step_can_set_a_stricter_limit() {
    let outage = "do.restart = { node = 'aggregator-1', down = '20s' }\nmax_pause = '15s'";
    has(&output(&procedure(THREE, &[outage, ROUNDS]), 1, 1), "and 15 s are allowed");
}

#[test]
fn a_pause_that_ends_during_the_final_checks_counts() {
    let outage = "do.restart = { node = 'aggregator-1', down = '1m' }";
    has(&output(&procedure(THREE, &[outage]), 1, 1), "45 s are allowed");
}

#[test]
fn a_planned_stop_keeps_the_majority() {
    has(&output(&procedure(THREE, &[STOP_ALL, START_ALL]), 1, 1), "leaves 0 of 3 voters");
    output(&procedure(THREE, &[&format!("{STOP_ALL}\nmax_pause = '2m'"), START_ALL]), 1, 0);

    let one_by_one = ["do.crash = { node = 'server-1' }", "do.stop = { node = 'server-2' }", START_ALL];
    has(&output(&procedure(THREE, &one_by_one), 1, 1), "leaves 1 of 3 voters");
}

#[test]
fn a_rolling_restart_waits_for_each_server() {
    let restart = "for_each = 'server'\ndo.restart = { node = 'server:each' }";
    let booted = format!("{restart}\nuntil.log-event = {{ node = 'server:each', event = 'spawning' }}");
    for hasty in [restart, &booted] {
        has(
            &output(&procedure(THREE, &[hasty, ROUNDS]), 1, 1),
            "is stopped before any step has waited until server-",
        );
    }

    let sleeping =
        "for_each = 'server'\ndo = [{ restart = { node = 'server:each' } }, { wait = { for = '20s' } }]";
    output(&procedure(THREE, &[sleeping]), 1, 0);
    output(&procedure(THREE, &[&format!("{restart}\n{ROUNDS}")]), 2, 0);
}

#[test]
fn a_server_with_a_new_disk_is_back_only_when_it_votes() {
    let replace = |server: &str| {
        format!(
            "do = [{{ stop = {{ node = '{server}' }} }}, {{ wipe = {{ node = '{server}' }} }}, \
             {{ start = {{ node = '{server}' }} }}]\nuntil.leader = {{}}"
        )
    };
    let runs = results(&procedure(THREE, &[&replace("server-2"), &replace("server-3")]), 4);
    assert!(runs.iter().all(|run| run["verdict"] == "violated"), "{runs:?}");
}

#[test]
fn rounds_in_which_nobody_may_write_are_a_pause() {
    let raise = |nodes: &str| {
        format!(
            "do = [{{ set-descriptor = {{ node = {nodes}, min_participants = 5 }} }}, \
             {{ restart = {{ node = {nodes} }} }}]\nuntil.rounds-finalized = {{ count = 7 }}"
        )
    };
    let members = raise("'client:all'");
    let servers = format!("for_each = 'server'\n{}", raise("'server:each'").replace('7', "1"));
    let aggregator = raise("'aggregator-1'");

    output(&procedure(THREE, &[&servers, &aggregator, &members]), 2, 0);
    has(&output(&procedure(THREE, &[&members, &servers, &aggregator]), 1, 1), "nobody could write");
}

#[test]
fn a_list_that_counts_a_newcomer_removes_nobody_unnoticed() {
    let list = |clients: &str| {
        format!("do.allow-clients = {{ node = ['server:all', 'aggregator:all'], {clients} }}\n{ROUNDS}")
    };
    let steps = [
        "do.start = { node = 'client-5' }",
        &list("clients = 'client:all', pending = 'client-5'"),
        &list("clients = ['client-1', 'client-2', 'client-3', 'client-5']"),
    ];
    has(&output(&procedure(&format!("{THREE}\ndown = ['client-5']"), &steps), 1, 6), "client-4");
}

#[test]
fn a_period_that_no_deployment_allows_is_a_slip() {
    let set = "do.set-env = { node = 'server:all', env = { ZIPNET_ROUND_PERIOD = '75s' } }";
    let restart = format!("for_each = 'server'\ndo.restart = {{ node = 'server:each' }}\n{ROUNDS}");
    has(&output(&procedure(THREE, &[set, &restart]), 1, 6), "a deployment allows at most 30 s");
}

#[test]
fn the_next_step_does_not_hide_a_wrong_order() {
    let statement = "do.publish-statement = { operator = 'server-3', servers = 'server-3' }";
    let leave = "do = [{ retire = { node = 'server-4' } }, { wait = { for = '15s' } }, { stop = { node = 'server-4' } }]";
    let clean_up = "do = [{ wipe = { node = 'server-4' } }, \
                    { allow-servers = { node = 'server:all', servers = ['server-1', 'server-2', 'server-3'] } }]";

    output(&procedure(FOUR, &[statement, leave, clean_up]), 3, 0);
    has(&output(&procedure(FOUR, &[leave, statement, clean_up]), 1, 1), "45 s are allowed");
}

#[test]
fn odd_seeds_get_mild_faults_unless_the_file_turns_them_off() {
    let has_any = |run: &Value| run.get("mild_faults").is_some();
    let runs = results(&procedure(THREE, &[ROUNDS, ROUNDS, ROUNDS]), 6);
    assert_eq!(Vec::from_iter(runs.iter().map(has_any)), [false, true, false, true, false, true]);
    assert!(runs.iter().all(|run| run["verdict"] == "held"));

    let kinds = BTreeSet::from_iter(
        runs.iter().filter_map(|run| run["mild_faults"].as_object()).flat_map(|it| it.keys()),
    );
    assert_eq!(Vec::from_iter(kinds), ["lossy-link", "member-crash", "new-leader"]);

    let without = results(&procedure(&format!("mild_faults = false\n{THREE}"), &[ROUNDS]), 2);
    assert!(!without.iter().any(has_any));
}

#[test]
fn no_member_crashes_if_the_floor_needs_all() {
    let small = THREE.replace("clients = 5", "clients = 2");
    for run in results(&procedure(&small, &[ROUNDS, ROUNDS, ROUNDS]), 6) {
        assert!(run["mild_faults"]["member-crash"].is_null(), "{}", run["mild_faults"]);
    }
}

#[test]
fn a_run_with_delays_and_mild_faults_replays_from_its_choices() {
    let folder =
        procedure(THREE, &[ROUNDS, &format!("do.restart = {{ node = 'server:follower' }}\n{ROUNDS}")]);
    let run = |flags: &str| {
        json_runs(&folder.exits(&format!("run a.toml --seed 1 --format json {flags}"), 0).out).remove(0)
    };
    let drawn = run("--traces traces --trace-all");

    let trace = std::fs::read_dir(folder.0.join("traces")).unwrap().next().unwrap().unwrap().path();
    let choices = folder.exits(&format!("show {} --choices", trace.display()), 0).out;
    has_all(&choices, &["fault mild #0 kind=", "run operator #0"]);
    folder.write(
        "a.toml",
        format!("choices = {:?}\n{}", Vec::from_iter(choices.lines()), folder.read("a.toml")),
    );
    assert_eq!(run("")["chain"], drawn["chain"]);
}

#[test]
fn the_keys_of_one_schema_are_refused_in_the_other() {
    for (tables, step, advice) in [
        ("[strict]", ROUNDS, "`[end]`"),
        ("[recommended]", ROUNDS, "`[deployment]` or nothing"),
        ("[end]\ncomplete = true", ROUNDS, "omissions always fail"),
        ("", "hardened = true\nuntil.leader = {}", "`open = true`"),
        ("", "check.rounds-went-on = { since = 'step-1', gap = '9s' }", "`max_pause`"),
    ] {
        has(&procedure(&format!("{THREE}\n{tables}"), &[step]).exits("check a.toml", 65).err, advice);
    }

    let folder = procedure(THREE, &["max_pause = '1m'\nuntil.leader = {}"]);
    folder.write("a.toml", folder.read("a.toml").replace("schema = 2", "schema = 1"));
    has(&folder.exits("check a.toml", 65).err, "`schema = 2` for this key");
}
