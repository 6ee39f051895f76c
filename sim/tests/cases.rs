//! A sweep says what it has not checked, and an assertion that is false does not pass.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::fs;

use serde_json::Value;

use crate::support::{Said, has_all, scratch, simulator};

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
    let (out, annotations) = sweep("nothing", &text, &["--strike"], 3);
    has_all(
        &out,
        &["inconclusive: fair: `always.blame`", "inconclusive: flags: `--strike`", "no `always` turns"],
    );
    has_all(&out, &["properties off: admitted-images, anonymity,", "properties without a case: blame"]);
    assert_eq!(annotations["properties_without_case"][0], "blame");
    assert_eq!(annotations["properties_off"][1], "anonymity");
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
