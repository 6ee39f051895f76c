//! A sweep says what it has not checked, and an assertion that is false does not pass.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::fs;

use serde_json::Value;

use crate::folder::Folder;
use crate::support::{Said, has, has_all, scratch, simulator};

const ONE_STEP: &str = r#"
schema = 1
title = "A small deployment"
prose = "The test supplies the rest."
choices = []
[tuning]
[strict]
[topology]
servers = 3
aggregators = 1
clients = 2
params = { num_slots = 4, slot_bytes = 64 }
[[step]]
id = "rounds"
say = "Rounds are finalized."
until.rounds-finalized = { count = 3 }
"#;

/// Sweeps one seed. Returns the output without its line breaks, and the annotations of the statement.
fn sweep(name: &str, text: &str, flags: &[&str], code: i32) -> (String, Value) {
    let folder = scratch(&format!("cases-{name}"));
    fs::write(folder.join("case.toml"), text).unwrap();
    let usual = ["run", "case.toml", "--seeds=1", "--check-determinism=0", "--statement=statement.json"];
    let said = Said::of(simulator().current_dir(&folder).args(usual).args(flags)).exits(code);
    let mut statement: Value =
        serde_json::from_slice(&fs::read(folder.join("statement.json")).unwrap()).unwrap();
    (
        Vec::from_iter(said.out.split_whitespace()).join(" "),
        statement["predicate"]["configuration"][0]["annotations"].take(),
    )
}

#[test]
fn what_checked_nothing_is_named() {
    let expect = "[[expect]]\nid = 'fair'\nsay = 'Blame is fair.'\nalways.blame = {}";
    let text = format!("judged_by = ['agreement', 'blame', 'no-mixed-groups']{ONE_STEP}{expect}");
    let (out, annotations) = sweep("nothing", &text, &["--strike", "--verbose"], 3);
    has_all(
        &out,
        &["inconclusive: fair: `always.blame`", "inconclusive: flags: `--strike`", "no `always` turns"],
    );
    has_all(&out, &["turned off: access, admitted-images, anonymity,", "had nothing to check: blame"]);
    assert_eq!(annotations["properties_without_case"][0], "blame");
    assert_eq!(annotations["properties_off"][2], "anonymity");
}

/// The kind and the subject of each entry in a scenario's list, except for properties without a case.
fn not_covered(annotations: &Value) -> Vec<String> {
    let entries = annotations["not_covered"].as_array().into_iter().flatten();
    let waived = entries.filter(|entry| entry["kind"] != "property-without-case");
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    waived.map(|entry| format!("{}: {}", text(&entry["kind"]), text(&entry["subject"]))).collect()
}

#[test]
fn summary_report_and_statement_list_what_is_waived_also_after_a_merge() {
    let waiving = ONE_STEP
        .replace("[strict]", "[strict]\nleaves = ['stopped-node']\ncauses = ['no-server']")
        .replace("clients = 2", "clients = 2\nclient_env = { ZIPNET_SEND_DELAY = '0' }")
        + "may_do_nothing = true\n[recommended]\nkeep = ['ZIPNET_SEND_DELAY', 'ZIPNET_MIN_SERVERS']";
    let here = Folder::temporary();
    here.write("clean.toml", ONE_STEP);
    here.write("lax.toml", ONE_STEP.replace("[strict]", "[strict]\nmechanism = 'It tests rounds.'"));
    here.write("waiving.toml", waiving);

    let outputs = |command: &str| {
        let out = here
            .exits(&format!("{command} --verbose --report report.html --statement statement.json"), 0)
            .out;
        let (_, list) = out.split_once("What a pass does not cover:").unwrap();
        let (list, _) = list.split_once("\n\n").unwrap();
        let mut statement: Value = serde_json::from_str(&here.read("statement.json")).unwrap();
        (list.to_owned(), statement["predicate"].take())
    };
    let (list, predicate) = outputs("run . --seeds 1 --check-determinism 0 --results saved.jsonl");
    assert_eq!(outputs("merge saved.jsonl"), (list.clone(), predicate.clone()));

    assert_eq!(predicate["result"], "PASSED");
    assert_eq!(predicate["warnedTests"], serde_json::json!(["./lax.toml", "./waiving.toml"]));
    let annotations = |index: usize| &predicate["configuration"][index]["annotations"];
    assert_eq!(not_covered(annotations(1)), ["mechanism: It tests rounds."]);
    let expected = [
        "weaker-setting: ZIPNET_SEND_DELAY=0",
        "may-do-nothing: rounds",
        "declared-leftover: stopped-node",
        "declared-cause: no-server",
        "warning: ",
    ];
    assert_eq!(not_covered(annotations(2)), expected);

    let report = here.read("report.html");
    for entry in (0..3).flat_map(|index| annotations(index)["not_covered"].as_array().unwrap()) {
        for text in [&entry["summary"], &entry["subject"]].into_iter().filter_map(Value::as_str) {
            has(&list, text);
            has(&report, text);
        }
    }
}

#[test]
fn a_pass_without_an_operator_depends_on_min_operators() {
    let resignation = |floor: u32| {
        let strict =
            format!("[hardened]\nmin_operators = {floor}\n[strict]\nends_stalled = 'It is removed later.'");
        let step = "do = [{ publish-statement = { operator = 'server-3' } }, { wait = { for = '10s' } }]";
        let text = ONE_STEP.replace("[strict]", &strict);
        sweep("resignation", &format!("{text}[[step]]\nid = 'resign'\nsay = 'It resigns.'\n{step}"), &[], 0)
    };

    let (out, annotations) = resignation(2);
    has(&out, "The pass depends on `min_operators`");
    let stalled = "ends-stalled: It is removed later.";
    assert_eq!(not_covered(&annotations), [stalled, "min-operators: the operator of server-3"]);
    assert_eq!(not_covered(&resignation(3).1), [stalled]);
}

#[test]
fn a_fast_link_with_slight_loss_excuses_no_client() {
    let rest = "[network]\nbandwidth_kib = 125000\nloss = { permille = 1 }\nlatency = { median = '250ms', p99 = '260ms' }";
    sweep("link", &format!("judged_by = ['participation']{ONE_STEP}{rest}"), &[], 0);
}

#[test]
fn thresholds_see_low_values_and_other_roles() {
    let thresholds = [
        ("low", "mosaik_groups_leader_is_local", "min = 1"),
        ("role", "zipnet_aggregates_forwarded_total", "max = 0"),
        ("high", "mosaik_groups_leader_is_local", "min = 0\nmax = 0"),
        ("initial", "zipnet_round_participants", "min = 1"),
        ("counter", "zipnet_rounds_finalized_total", "min = 3"),
    ];
    let tables = thresholds.map(|(id, metric, bounds)| {
        format!(
            "[[threshold]]\nid = '{id}'\nsay = 'It holds.'\nmetric = '{metric}'\nstat = 'min'\n{bounds}\n"
        )
    });
    let (out, _) = sweep("thresholds", &format!("{ONE_STEP}{}", tables.concat()), &[], 1);
    has_all(&out, &["violated: low", "violated: role", "violated: high", "3 checks failed"]);
}
