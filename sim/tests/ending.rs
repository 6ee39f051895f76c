//! A run passes only on evidence that follows its actions, and says what its procedure has left behind.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::fs;

use zipnet_scenarios_format::scenario::Schema;

use crate::folder::Folder;
use crate::support::{
    Said, has, has_all, json_runs, read_scenario, scratch, shipped, shipped_text, simulator,
};

const HEAD: &str = r#"
schema = 1
title = "A procedure ends"
prose = "The test supplies its last step."
choices = []
[tuning]
[topology]
servers = 3
aggregators = 1
clients = 3
[topology.server_env]
ZIPNET_MIN_PARTICIPANTS = "2"
[[step]]
id = "rounds"
say = "Rounds are finalized."
until.rounds-finalized = { count = 1 }
[[step]]
id = "last"
say = "The last step."
"#;

const STOP_AGGREGATOR: &str = "do.stop = { node = 'aggregator-1' }\n";

const MECHANISM: &str = "[strict]\nmechanism = 'It tests the cadence.'\n";

/// Runs the scenario with this last step and these flags.
fn run(name: &str, step: &str, flags: &[&str]) -> Said {
    let path = scratch("ending").join(name).with_extension("toml");
    fs::write(&path, format!("{HEAD}{step}")).unwrap();
    let mut said =
        Said::of(simulator().arg("run").arg(path).args(["--seed=0", "--check-determinism=0"]).args(flags));
    // Where lines wrap depends on the path.
    if !flags.contains(&"--format=json") {
        said.out = Vec::from_iter(said.out.split_whitespace()).join(" ");
    }
    said
}

#[test]
fn rounds_before_the_last_action_do_not_count() {
    let late = "do = [{ wait = { for = '15s' } }, { stop = { node = 'aggregator-1' } }]\n";
    let catching_up = "do = [{ partition = { node = 'client-3' } }, { wait = { for = '15s' } }, \
                       { stop = { node = 'aggregator-1' } }, { heal = {} }]\n";
    for (name, acts, until) in [
        ("rounds", late, "rounds-finalized = { count = 3"),
        ("lines", late, "log-event = { node = 'server-1', event = 'round-finalized', count = 3"),
        ("records", catching_up, "log-event = { node = 'client-1', event = 'record-seen', count = 3"),
    ] {
        let said = run(name, &format!("{acts}until.{until}, within = '10s' }}\n"), &[]).exits(6);
        has(&said.out, "timed out after 10s");
    }
}

#[test]
fn an_event_that_an_earlier_action_caused_does_not_count() {
    let step = "do = [{ restart = { node = 'client-1' } }, { wait = { for = '5s' } }, \
                { restart = { node = 'client-2' } }]\n\
                until.log-event = { node = 'client-1', event = 'booting', within = '5s' }\n";
    has(&run("early", step, &[]).exits(6).out, "wait for it in a step of its own");
}

#[test]
fn an_outcome_from_before_the_last_action_proves_nothing() {
    let step = "do = [{ publish = { node = 'client-1', payload = 'x' } }, { wait = { for = '10s' } }, \
                { restart = { node = 'aggregator-1' } }]\n\
                until.outcome = { node = 'client-1', equals = 'landed' }\n";
    has(&run("outcome", step, &[]).exits(3).out, "the outcome came before");
}

#[test]
fn old_evidence_proves_nothing_in_the_next_step_or_on_a_selected_node() {
    const NEXT: &str = "[[step]]\nid = 'next'\nsay = 'The next step.'\n";
    let crash = "do.crash = { node = 'client-3' }\n";
    let landed = "until.outcome = { node = 'client-1', equals = 'landed' }\n";
    let publish = format!("do.publish = {{ node = 'client-1', payload = 'x' }}\n{landed}");
    let restart = NEXT.replace("next", "restart") + "do.restart = { node = 'aggregator-1' }\n";
    let other = NEXT.replace("next", "other") + "do.publish = { node = 'client-2', payload = 'y' }\n";
    for (name, steps) in [
        ("next-outcome", format!("{publish}{restart}{NEXT}{landed}")),
        ("other-outcome", format!("{publish}{other}{NEXT}{landed}")),
        ("next-state", format!("{crash}{NEXT}until.readiness = {{ node = 'server:all', ready = true }}\n")),
        ("selected", format!("{crash}until.readiness = {{ node = 'server:follower', ready = true }}\n")),
    ] {
        run(name, &format!("{steps}[strict]\nleaves = ['stopped-node']\n"), &[]).exits(3);
    }
}

#[test]
fn a_run_without_an_executed_step_is_inconclusive() {
    let path = scratch("ending").join("skipped.toml");
    fs::write(&path, HEAD.replace("say = ", "hardened = true\nsay = ") + STOP_AGGREGATOR).unwrap();
    has(&Said::of(simulator().arg("run").arg(path).arg("--seed=0")).exits(3).out, "every step is skipped");
}

#[test]
fn an_unfinished_upgrade_is_left_behind() {
    let upgrade = |node| {
        format!("do = [{{ upgrade = {{ node = '{node}' }} }}, {{ restart = {{ node = '{node}' }} }}]\n")
    };
    let said = run("half", &upgrade("server-2"), &[]).exits(6).out;
    has_all(
        &said,
        &[
            "differing-binaries: the binary differs: the upgrade on server-2;",
            "declare it: [strict] leaves = [ { kind = \"differing-binaries\", node = \"server-2\" }, ]",
            "half.toml:17",
        ],
    );
    run("whole", &upgrade("server:all"), &[]).exits(0);
}

#[test]
fn a_stopped_server_keeps_its_vote() {
    let step = "do = [{ publish-statement = { operator = 'server-3' } }, { stop = { node = 'server-3' } }]\n\
                until.rounds-finalized = { count = 9, within = '1s' }\n[recommended]\nreplace = true\n";
    let said = run("vote", step, &[]).exits(6).out;
    has_all(&said, &["server-3 was never retired and still has a vote", "nodes, [recommended], build"]);
}

#[test]
fn an_old_rehearsal_may_do_nothing() {
    let path = scratch("ending").join("rehearsal.toml");
    let rest =
        "do.start = { node = 'server-1' }\n[strict]\nleaves = ['unusual-duration', 'differing-settings']\n";
    for (tag, is_exempt) in [("rehearsal", true), ("other", false)] {
        fs::write(&path, format!("tags = ['{tag}']{HEAD}{rest}")).unwrap();
        let scenario = read_scenario(&path);
        assert_eq!(scenario.steps[1].may_do_nothing, is_exempt);
        assert_eq!(scenario.to_toml().contains("outdated-list"), is_exempt);
    }
}

#[test]
fn an_empty_list_should_be_omitted() {
    has(&run("empty", &format!("{STOP_AGGREGATOR}[strict]\nleaves = []\n"), &[]).err, "omit");
}

#[test]
fn half_done_changes_are_named() {
    let step = "do = [{ stop = { node = 'client-3' } }, \
                { allow-clients = { node = 'aggregator-1', clients = ['client-1', 'client-2'] } }, \
                { set-descriptor = { node = 'server-2', min_servers = 3 } }, \
                { set-descriptor = { node = 'server-3', operators = ['server-2', 'server-3'] } }, \
                { set-env = { node = 'client-1', env = { ZIPNET_CADENCE = '2' } } }]\n[hardened]\n";
    let mistakes = [
        "client allow-list differs: client-1..2 on aggregator-1;",
        "the descriptor's min_servers differs: 3 on server-2;",
        "the descriptor's list of operators differs: server-2..3 on server-3;",
        "not restarted after set-descriptor: server-2",
        "ZIPNET_CADENCE differs: 2 on client-1;",
        "a procedure is unfinished",
    ];
    has_all(&run("half-done", step, &[]).exits(6).out, &mistakes);
}

/// Runs these steps, one on each line, with two aggregators and a fourth client that is down. Returns the failure, if any.
fn failure_of(name: &str, steps: &str, tables: &str) -> String {
    let path = scratch("ending").join(name).with_extension("toml");
    let head =
        HEAD.replace("aggregators = 1\nclients = 3", "aggregators = 2\nclients = 4\ndown = 'client-4'");
    let actions = Vec::from_iter(steps.trim().lines().map(|action| format!("{{ {action} }}"))).join(", ");
    fs::write(&path, format!("{head}do = [{actions}]\n{tables}\n")).unwrap();

    let flags = ["--seed=0", "--check-determinism=0", "--format=json"];
    let said = Said::of(simulator().arg("run").arg(path).args(flags));
    let detail = json_runs(&said.out)[0]["failure"]["detail"].as_str().unwrap_or_default().to_owned();
    said.exits(if detail.is_empty() { 0 } else { 6 });
    detail
}

#[test]
fn an_edit_that_no_step_makes_is_named() {
    let renew = "stop = { node = 'aggregator-1' }\nstart = { node = 'aggregator-1', identity = 'fresh' }";
    let list = "set-env = { node = 'server:all', env = { ZIPNET_AGGREGATOR = 'aggregator-1,aggregator-2' } }";
    let move_first = "wait = { for = '20s' }\nstop = { node = 'server-1' }\nchange-address = { node = 'server-1' }\nstart = { node = 'server-1' }";
    let bootstrap = "set-env = { node = ['server:all', 'aggregator:all', 'client:all'], env = { ZIPNET_BOOTSTRAP = 'server-1' } }";
    let admit = "allow-clients = { node = ['server:all', 'aggregator:all'], clients = 'client:all' }";
    let join = "start = { node = 'client-4' }";
    for (name, tables, [before, edit, after], expected) in [
        (
            "identity",
            "[hardened]",
            [renew, list, "restart = { node = 'server:all' }"],
            "ZIPNET_AGGREGATOR on server-1, server-2, server-3 needs the new identity of aggregator-1",
        ),
        (
            "address",
            "[strict]\ncauses = ['not-approved']",
            [move_first, bootstrap, join],
            "ZIPNET_BOOTSTRAP on server-2, server-3, aggregator-1 and",
        ),
        (
            "statement",
            "[hardened]",
            [
                move_first,
                "publish-statement = { operator = 'server-1', servers = 'server-1' }",
                "wait = { for = '1s' }",
            ],
            "no statement has the new address of server-1",
        ),
        (
            "newcomer",
            "[hardened]",
            ["wait = { for = '1s' }", admit, join],
            "had client-4 before any step admitted it",
        ),
    ] {
        has(&failure_of(name, &format!("{before}\n{after}"), tables), expected);
        assert_eq!(failure_of(name, &format!("{before}\n{edit}\n{after}"), tables), "", "{name}");
    }

    let too_late = format!("{renew}\nrestart = {{ node = 'server:all' }}\n{list}");
    has(&failure_of("too-late", &too_late, "[hardened]"), "needs the new identity of aggregator-1");
}

#[test]
fn the_end_is_compared_with_the_start() {
    let steps = "
set-env = { node = 'server:all', env = { ZIPNET_KEY_LIFETIME = '12h' } }
set-env = { node = 'client:all', env = { ZIPNET_CADENCE = '2' } }
set-descriptor = { node = ['server:all', 'aggregator:all', 'client:all'], min_operators = 1 }
allow-clients = { node = ['server:all', 'aggregator:all'], clients = 'client:all', pending = 'client-4' }
restart = { node = ['server:all', 'aggregator:all', 'client-1', 'client-2', 'client-3'] }
wait = { for = '10s' }
stop = { node = 'aggregator-2' }";
    let failure = failure_of("weaker", steps, "[hardened]");
    has_all(
        &failure,
        &[
            "ZIPNET_CADENCE on client-1, client-2, client-3 was unset at the start, and is 2",
            "min_operators on server-1, server-2, server-3 and 4 more was 2 at the start, and is 1",
            "clients-pending",
            "nor taken off the lists: aggregator-2",
        ],
    );
    assert!(!failure.contains("ZIPNET_KEY_LIFETIME on"), "{failure}");

    let declared = "[hardened]\n[strict]\nleaves = ['weaker-setting', 'clients-pending', 'stopped-node']";
    assert_eq!(failure_of("weaker", steps, declared), "");

    let one = declared.replace("'weaker-setting'", "{ kind = 'weaker-setting', setting = 'min_operators' }");
    let failure = failure_of("weaker", steps, &one);
    has(&failure, "{ kind = \"weaker-setting\", setting = \"ZIPNET_CADENCE\" }");
    assert!(!failure.contains("min_operators on"), "{failure}");
}

#[test]
fn roles_must_end_with_the_same_descriptor() {
    let change = |nodes: &str| {
        let steps = format!(
            "set-descriptor = {{ node = {nodes}, min_operators = 3 }}\nrestart = {{ node = {nodes} }}"
        );
        failure_of("descriptors", &steps, "[hardened]")
    };
    has(&change("['server:all', 'aggregator:all']"), "min_operators differs: 2 on client-1");
    assert_eq!(change("['server:all', 'aggregator:all', 'client:all']"), "");
}

#[test]
fn a_missing_clean_up_is_named() {
    let retire =
        "{ retire = { node = 'server-3' } }, { wait = { for = '15s' } }, { stop = { node = 'server-3' } }";
    let boot = "{ admit = { images = ['v1', 'v2'] } }, { upgrade = { node = 'server:all', image = 'v2' } }, \
                { restart = { node = 'server:all' } }";
    let rotate = "{ set-env = { node = 'server:all', env = { ZIPNET_COMMITTEE_SECRET = 'secret:new' } } }, \
                  { restart = { node = 'server:all' } }, { wait = { for = '60s' } }";
    for (kind, topology, table, change, clean_up) in [
        ("not-wiped", "", "[strict]\nleaves = ['few-voters']", retire, "{ wipe = { node = 'server-3' } }"),
        ("unused-image", "image = 'v1'", "", boot, "{ admit = { images = ['v2'] } }"),
        (
            "log-not-ended",
            "archives = 'client-3'",
            "[hardened]",
            rotate,
            "{ end-logs = { from = 'client-3' } }",
        ),
    ] {
        let head = HEAD.replace("clients = 3", &format!("clients = 3\n{topology}"));
        let output = |actions: &str, code| {
            let here = Folder::temporary();
            here.write("a.toml", format!("{head}do = [{actions}]\n{table}\n"));
            here.exits("run a.toml --seed 0 --check-determinism 0", code).out
        };
        has(&output(change, 6), &format!("{kind}: "));
        output(&format!("{change}, {clean_up}"), 0);
    }
}

#[test]
fn only_a_test_of_one_mechanism_may_omit_something() {
    let step = "do = [{ set-env = { node = 'client:all', env = { ZIPNET_CADENCE = '2' } } }, \
                { restart = { node = 'client:all' } }]\n";
    has(&run("omission", step, &[]).exits(6).out, "weaker-setting: ZIPNET_CADENCE");
    has(&run("omission", &format!("{step}{MECHANISM}"), &[]).exits(0).out, "It tests the cadence.");
}

#[test]
fn a_test_of_one_mechanism_must_keep_its_rounds_and_its_log() {
    has(&run("dead", &format!("{STOP_AGGREGATOR}{MECHANISM}"), &[]).exits(6).out, "delivered no new message");

    let wipe =
        "do = [{ stop = { node = 'server:all' } }, { start = { node = 'server:all', state = 'empty' } }]\n";
    has(&run("lost-log", &format!("{wipe}{MECHANISM}"), &[]).exits(6).out, "leaves = [\"lost-log\"]");
    run("lost-log", &format!("{wipe}[strict]\nleaves = ['lost-log']\n"), &[]).exits(0);
}

#[test]
fn a_procedure_may_remove_a_member_but_not_forget_one() {
    let head = HEAD.replace("clients = 3", "clients = 4\ndown = 'client-4'");
    let exits = |clients: &str, then: &str, code| {
        let list =
            format!("allow-clients = {{ node = ['server:all', 'aggregator:all'], clients = [{clients}] }}");
        let here = Folder::temporary();
        here.write("a.toml", format!("{head}do = [{{ {list} }}, {then}]\n[hardened]\nexact_lists = true"));
        here.exits("run a.toml --seed 0 --check-determinism 0", code).out
    };

    exits("'client-1', 'client-2'", "{ wait = { for = '5s' } }", 0);
    exits("'client-1', 'client-2'", "{ stop = { node = 'client-3' } }", 0);
    has(
        &exits("'client-1', 'client-2', 'client-4'", "{ start = { node = 'client-4' } }", 6),
        "barred: client-3",
    );
}

#[test]
fn a_damaged_disk_needs_a_step_that_wipes_it() {
    let damage =
        "{ stop = { node = 'server-3' } }, { damage = { node = 'server-3', how = 'bit-rot', pages = 50 } }";
    let start = "{ start = { node = 'server-3' } }, { wait = { for = '30s' } }]\n";

    has(&run("damaged", &format!("do = [{damage}, {start}"), &[]).exits(6).out, "no step set it aside");
    let wiped =
        run("damaged", &format!("do = [{damage}, {{ wipe = {{ node = 'server-3' }} }}, {start}"), &[]);
    assert!(!wiped.exits(0).out.contains("warning"));
}

#[test]
fn every_runbook_is_a_procedure_of_schema_2() {
    for path in zipnet_scenarios_format::list(&shipped("runbooks")).unwrap() {
        let scenario = read_scenario(&path);
        assert_eq!(scenario.schema, Schema::Two, "{}", path.display());
        assert_eq!(scenario.end.mechanism, None, "{}", path.display());
    }
}

#[test]
fn a_retired_bootstrap_peer_must_be_replaced() {
    let step = "do = [{ set-env = { node = 'client:all', env = { ZIPNET_BOOTSTRAP = 'server-3' } } }, \
                { retire = { node = 'server-3' } }, { stop = { node = 'server-3' } }, \
                { set-env = { node = 'client-1', env = { ZIPNET_BOOTSTRAP = 'server-1' } } }]\n";
    let said = run("bootstrap", step, &[]).exits(6).out;
    has(&said, "ZIPNET_BOOTSTRAP on client-2, client-3 still names the retired server-3");
    assert!(!said.contains("not-restarted"), "{said}");
}

#[test]
fn a_declaration_covers_only_its_nodes_and_must_occur() {
    let declaring = |nodes| {
        let leaves =
            format!("{{ kind = 'stopped-node', node = {nodes} }}, {{ kind = 'old-vote', optional = true }}");
        run("named", &format!("do.stop = {{ node = 'client-3' }}\n[strict]\nleaves = [{leaves}]\n"), &[])
    };
    has(&declaring("'server:all'").exits(6).out, "(not declared for client-3)");
    has(&declaring("'client:any'").err, "a node's name");
    let said = declaring("['client-2', 'client-3']").exits(0).out;
    has(&said, "`stopped-node on client-2` in leaves");
    assert_eq!(said.matches("warning:").count(), 1, "{said}");
}

#[test]
fn lost_messages_and_the_cause_of_any_client_are_left_behind() {
    let step = "do = [{ set-env = { node = 'client-9', env = { ZIPNET_MIN_PARTICIPANTS = '50' } } }, \
                { restart = { node = 'client-9' } }, { wait = { for = '12s' } }]\n\
                [[workload]]\nid = 'w'\nsay = 'Messages expire.'\ndo.publish = { permille = 1000, deadline = '1ms' }\n";
    let path = scratch("ending").join("lost.toml");
    fs::write(&path, HEAD.replace("clients = 3", "clients = 9").replace("choices = []\n", "") + step)
        .unwrap();
    let said = Said::of(simulator().arg("run").arg(path).arg("--seed=0")).exits(6);
    has_all(&said.out, &["none landed", "`expired-messages`", "cover-only: client-9"]);
}

#[test]
fn expired_messages_do_not_excuse_those_that_were_sent() {
    let declared = "[strict]\nleaves = [{ kind = 'expired-messages', optional = true }]\n";
    for (topology, deadline, code) in [("", ", deadline = '1ms'", 0), ("params = { num_slots = 1 }\n", "", 6)]
    {
        let path = scratch("ending").join(format!("expired-{code}.toml"));
        let workload = format!(
            "[[workload]]\nid = 'w'\nsay = 'All write.'\ndo.publish = {{ permille = 1000{deadline} }}\n"
        );
        let head =
            HEAD.replace("clients = 3\n", &format!("clients = 3\n{topology}")).replace("choices = []\n", "");
        fs::write(&path, format!("{head}until.rounds-finalized = {{ count = 10 }}\n{workload}{declared}"))
            .unwrap();
        let said = Said::of(simulator().arg("run").arg(path).arg("--seed=0")).exits(code);
        assert_eq!(said.out.contains("lost-messages"), code != 0, "{}", said.out);
    }
}

#[test]
fn no_other_output_replaces_a_baseline() {
    let (path, text) = (scratch("ending").join("baseline.jsonl"), shipped_text("baseline.jsonl"));
    fs::write(&path, &text).unwrap();
    for flag in ["--results", "--junit"] {
        has(
            &run("kept", STOP_AGGREGATOR, &[flag, path.to_str().unwrap()]).exits(78).err,
            "would be overwritten",
        );
    }
    assert_eq!(fs::read_to_string(path).unwrap(), text);
}

#[test]
fn a_lowered_floor_is_reported_and_a_cancelled_change_is_not() {
    let set = |value| {
        format!("{{ set-env = {{ node = 'server:all', env = {{ ZIPNET_MIN_PARTICIPANTS = '{value}' }} }} }}")
    };
    let lowered = format!("do = [{}, {{ restart = {{ node = 'server:all' }} }}]\n", set(""));
    has(&run("lowered", &lowered, &[]).exits(6).out, "no-anonymity: ");
    run("cancelled", &format!("do = [{}, {}]\n", set("3"), set("2")), &[]).exits(0);
}

#[test]
fn an_instance_that_ends_stalled_fails() {
    let failed = run("stalled", STOP_AGGREGATOR, &[]).exits(6);
    has_all(
        &failed.out,
        &[
            "the instance delivered no new message in the 2m after the procedure",
            "stopped and not started again: aggregator-1",
            "ends_stalled = \"the reason\"",
        ],
    );
}

#[test]
fn a_declared_stall_excuses_no_leftover() {
    let declared = format!("{STOP_AGGREGATOR}[strict]\nends_stalled = 'It is shut down.'\n");
    has(&run("declared", &declared, &[]).exits(6).out, "stopped-node: ");
    run("declared", &format!("{declared}leaves = ['stopped-node']\n"), &[]).exits(0);
}

#[test]
fn the_printed_entries_declare_what_was_left_behind() {
    let step = "do = [{ set-env = { node = 'server:all', env = { ZIPNET_ROUND_DEADLINE = '9s' } } }, \
                { partition = { node = 'client-3' } }, { wait = { for = '20s' } }]\n";
    let runs = json_runs(&run("left", step, &["--format=json"]).exits(6).out);
    let detail = runs[0]["failure"]["detail"].as_str().unwrap();
    has_all(
        detail,
        &["not restarted after set-env: server-1, server-2, server-3", "partition: ", "causes = ["],
    );

    let (_, advice) = detail.split_once("declare it:\n").unwrap();
    let entries = advice.lines().take_while(|line| !line.contains(" s  "));
    run("all-declared", &format!("{step}{}", Vec::from_iter(entries).join("\n")), &[]).exits(0);
}

#[test]
fn the_final_checks_count_toward_no_limit_and_no_rate() {
    let step = "do.wait = { for = '1s' }\n[limits]\ntime_limit = '20s'\n[strict]\n";
    let of = |name, step: &str| json_runs(&run(name, step, &["--format=json"]).exits(0).out).remove(0);
    let (checked, unchecked) = (of("checked", step), of("unchecked", &format!("{step}ends_stalled = 'No.'")));
    assert!(checked["events"].as_u64() > unchecked["events"].as_u64());
    for count in ["messages", "messages_landed", "rounds_finalized", "syncs"] {
        assert_eq!(checked["counts"][count], unchecked["counts"][count], "{count}");
    }
    let stalled = format!("{STOP_AGGREGATOR}[limits]\ntime_limit = '30s'\n");
    has(&run("limited", &stalled, &[]).exits(6).out, "delivered no new message");
}

#[test]
fn the_final_message_may_wait_behind_messages_that_all_collide() {
    // These take 50 rounds, and the final check would otherwise give up after 40.
    let backlog = "{ publish = { node = 'client:all', payload = 'queued' } }, ".repeat(50);
    run("crowded", &format!("do = [{backlog}]\n[topology.params]\nnum_slots = 1\n"), &[]).exits(0);
}

#[test]
fn the_final_messages_do_not_collide_forever() {
    run("one-slot", "do.wait = { for = '1s' }\n[topology.params]\nnum_slots = 1\n", &[]).exits(0);
}

#[test]
fn a_check_without_nodes_is_about_those_of_its_step_and_needs_one() {
    for check in ["exit-code = { equals = 77 }", "announced-departure = {}"] {
        has(&run("nobody", &format!("check.{check}\n"), &[]).exits(1).out, "there is no node to check");
    }
    let refused = "do = [{ stop = { node = 'server-3' } }, \
                   { start = { node = 'server-3', state = 'empty', env = { ZIPNET_COMMITTEE_SECRET = 'secret:wrong' } } }, \
                   { wait = { for = '90s' } }]\ncheck.exit-code = { equals = 77 }\n";
    let runs = json_runs(&run("expected-exit", refused, &["--format=json"]).out);
    assert_eq!(runs[0]["steps"][1]["outcome"], "done");
}

#[test]
fn a_wipe_replaces_a_faulty_disk() {
    let step = "do = [{ disk = { node = 'client-3', state = 'full' } }, { wait = { for = '1s' } }, \
                { stop = { node = 'client-3' } }, { wipe = { node = 'client-3' } }, { start = { node = 'client-3' } }]\n";
    let out = run("wiped", step, &[]).exits(0).out;
    assert!(!out.contains("faulty-disk"), "{out}");
}

#[test]
fn a_full_disk_excuses_an_exit_only_on_request() {
    for (may_exit, code) in [(true, 6), (false, 1)] {
        let step = format!(
            "do = [{{ disk = {{ node = 'server-3', state = 'full', may_exit = {may_exit} }} }}, \
             {{ restart = {{ node = 'server-3' }} }}, {{ wait = {{ for = '30s' }} }}]\n"
        );
        has(&run("may-exit", &step, &[]).exits(code).out, "it is still full");
    }
}

#[test]
fn messages_expire_at_a_suspension_and_by_the_deadline_of_join() {
    let short = "[recommended]\nsend_as_join.within = '1s'";
    for (flags, table, arguments, verb, outcome) in [
        (&[][..], "[recommended]", "", "pause", "landed"),
        (&[], "", "", "suspend", "dropped"),
        (&["--recommended"], "", ", expires_at_suspension = false", "suspend", "dropped"),
        (&[], short, "", "pause", "dropped"),
        (&[], short, ", deadline = '1h'", "pause", "landed"),
    ] {
        let step = format!(
            "do = [{{ publish = {{ node = 'client-1', payload = 'hello'{arguments} }} }}, \
             {{ {verb} = {{ node = 'client-1', for = '3s' }} }}]\n\
             until.outcome = {{ node = 'client-1', equals = '{outcome}', within = '3m' }}\n{table}\n"
        );
        run("send-as-join", &step, flags).exits(0);
    }
}
