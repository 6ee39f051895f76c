//! Evidence of a failure stays a failure, whatever it is merged with and however it is changed.

use serde_json::{Value, json};
use zipnet_sim_world::random::Random;

use super::{assert_merge, edit, leaves, print_lines};
use crate::folder::{Folder, HEALTHY};
use crate::support::{has, json_lines};

const FAILED: [i32; 6] = [1, 3, 4, 6, 65, 78];

const TOO_SLOW: &str = r#"
[[threshold]]
id = "fast"
say = "A round takes at most 10 ms."
metric = "zipnet_round_duration_seconds"
stat = "max"
max = "10ms"
"#;

/// The lines of a sweep.
fn sweep(folder: &Folder, arguments: &str, code: i32) -> Vec<Value> {
    let command = format!("run {arguments} --jobs 1 --check-determinism 0 --format json");
    json_lines(&folder.exits(&command, code).out)
}

fn folder(name: &str) -> Folder {
    let folder = Folder::new(name, &["do.wait = { for = \"1s\" }"]);
    folder.write("slow.toml", folder.read("a.toml") + TOO_SLOW);
    folder
}

#[test]
fn merging_never_improves_a_result() {
    let (folder, mut random) = (folder("merged-modes"), Random::new(12));
    // Each sweep is a list of shards.
    let sweeps = [
        (vec![sweep(&folder, "slow.toml --seeds 1", 1)], 1),
        (
            ["1/2", "2/2"]
                .map(|it| sweep(&folder, &format!("slow.toml --seeds 1..2 --shard {it}"), 1))
                .into(),
            1,
        ),
        (vec![sweep(&folder, "slow.toml --seeds 1 --strike", 0)], 0),
        (vec![sweep(&folder, "a.toml --seeds 1", 0)], 0),
        (vec![sweep(&folder, "a.toml --seeds 1 --swarm", 0)], 0),
        (vec![sweep(&folder, "a.toml --seed 5 --unlink", 3)], 3),
    ];
    for _ in 0..30 {
        let chosen: Vec<_> = sweeps.iter().filter(|_| random.permille(400)).collect();
        let mut files: Vec<_> = chosen.iter().flat_map(|(shards, _)| shards.clone()).collect();
        random.shuffle(&mut files);
        let codes: Vec<_> = chosen.iter().map(|(_, code)| *code).collect();
        if let Some(worst) = [1, 3, 0].into_iter().find(|code| codes.contains(code)) {
            assert_merge(&folder, &files, &[worst], &format!("sweeps that end with {codes:?}"));
        }
    }
}

#[test]
fn a_killed_sweep_hides_no_failure() {
    let folder = Folder::new("merged-unfinished", &["check.leaders = { exactly = 0 }"]);
    let failed = sweep(&folder, "a.toml --seeds 1", 1);
    has(&assert_merge(&folder, &[failed.clone(), Vec::new()], &[1], "an empty file"), "did not finish");
    assert_merge(&folder, &[failed[..1].to_vec()], &[1], "only the failed run");
}

#[test]
fn what_never_happened_in_one_sweep_is_not_made_up_for_by_another() {
    let folder = Folder::new("merged-seeds", &[]);
    let fault = "[[fault]]\nid = \"reset\"\nsay = \"A link breaks.\"\ndo.reset = { target = \"client-1\", mean_gap = \"10s\" }\n";
    folder.write("a.toml", [HEALTHY, fault].concat());
    let mut by_code = std::collections::BTreeMap::new();
    for seed in 0..20 {
        let said =
            folder.run(&format!("run a.toml --seeds {seed}..{seed} --check-determinism 0 --format json"));
        by_code.insert(said.code, json_lines(&said.out));
        if by_code.len() == 2 {
            break;
        }
    }
    let said =
        assert_merge(&folder, &[by_code[&0].clone(), by_code[&3].clone()], &[3], "a fault in one sweep");
    has(&said, "the fault fired in none of 1 seeds");
}

#[test]
fn shards_must_have_one_build_and_one_mode() {
    let folder = folder("mixed-shards");
    let shard = |flags: &str| sweep(&folder, &format!("a.toml --seeds 2 --shard {flags}"), 0);
    let (first, second) = (shard("1/2"), shard("2/2"));
    let build = first[0]["build"].as_str().unwrap();
    let other_build = json_lines(&print_lines(&second).replace(build, "0123456789abcdef"));
    // The plans of 07d5a64b name neither.
    let old = |lines: &[Value]| {
        let mut lines = lines.to_vec();
        let plan = &mut lines.last_mut().unwrap()["plan"];
        *plan = json!({ "scenarios": plan["scenarios"], "seeds": plan["seeds"] });
        lines
    };
    assert_merge(&folder, &[old(&first), old(&second)], &[0], "unchanged");
    for (other, difference) in [
        (other_build, "0123456789abcdef"),
        (shard("2/2 --strike"), "--strike"),
        (shard("2/2 --control"), "--control"),
    ] {
        for pair in [[first.clone(), other.clone()], [old(&first), old(&other)]] {
            let said = assert_merge(&folder, &pair, &[3], difference);
            has(said.split_once("incomplete: ").unwrap().1, difference);
        }
    }
}

#[test]
fn no_change_turns_failed_shards_into_a_pass() {
    let (folder, mut random) = (folder("changed-failures"), Random::new(13));
    let shards = |arguments: &str, code| {
        ["1/2", "2/2"].map(|share| sweep(&folder, &format!("{arguments} --seeds 2 --shard {share}"), code))
    };
    let passing = shards("a.toml", 0).concat();
    // Only the first shard has a round that is too slow, and only its line of the scenario says so.
    let mut one_slow = shards("slow.toml", 1);
    one_slow[1][0]["thresholds"]["fast"] = json!([1]);
    one_slow[1][1]["thresholds"][0]["value"] = json!(1);
    one_slow[1][1]["findings"] = json!([]);
    (one_slow[1][2]["exit"], one_slow[1][2]["failed"]) = (json!(0), json!(0));
    let mut hidden = one_slow.clone();
    hidden[0][0]["thresholds"]["fast"] = json!([1]);
    assert_merge(&folder, &hidden, &[3], "the slow sample edited");

    for failing in [one_slow, shards("a.toml --defect chain-records", 1)] {
        assert_merge(&folder, &failing, &[1], "unchanged");
        for case in 0..60 {
            let mut copy = failing.clone();
            let lines = &mut copy[random.index(2)];
            let at = random.index(lines.len());
            match case % 6 {
                0 => drop(lines.remove(at)),
                1 => lines.insert(random.index(3), lines[at].clone()),
                2 => lines[at] = random.pick(&passing).unwrap().clone(),
                _ => {
                    let pointer = random.pick(&leaves(&lines[at], "")).unwrap().clone();
                    edit(&mut lines[at], &pointer);
                }
            }
            assert_merge(&folder, &copy, &FAILED, &format!("case {case}"));
        }
    }
}

#[test]
fn no_removed_duplicated_or_impossible_entry_makes_a_changed_rate_pass() {
    let folder = Folder::new("changed-baselines", &[]);
    sweep(&folder, "a.toml --seeds 5 --save-baseline b.jsonl", 0);
    let right = json_lines(&folder.read("b.jsonl")).remove(0);
    let with = |changes: &[(&str, Value)]| {
        let mut entry = right.clone();
        entry["rates"]["sent append"]["mean"] = json!(100_000);
        changes.iter().for_each(|(pointer, value)| *entry.pointer_mut(pointer).unwrap() = value.clone());
        entry
    };
    for (entries, code) in [
        (vec![with(&[])], 1),
        (vec![with(&[("/title", json!("Another scenario"))])], 3),
        (vec![with(&[]), right.clone()], 78),
        (vec![with(&[("/runs", json!(0))])], 78),
        (vec![with(&[("/rates/sent append/deviation", json!(1e9))])], 78),
    ] {
        folder.write("b.jsonl", print_lines(&entries));
        folder.exits("run a.toml --seeds 5 --check-determinism 0 --baseline b.jsonl", code);
    }
}

#[test]
fn a_failure_of_the_whole_sweep_is_in_every_output_of_a_merge() {
    let folder = Folder::new("merged-whole", &[]);
    let mut shards =
        ["1/2", "2/2"].map(|it| sweep(&folder, &format!("a.toml --recommended --seeds 2 --shard {it}"), 0));
    assert_merge(&folder, &shards, &[0], "unchanged");
    has(&folder.exits("merge 0.jsonl --junit out.xml", 3).out, " nodes, --recommended, build");
    has(&folder.read("out.xml"), "shard 2/2 is missing");

    let finding = json!({ "verdict": "violated", "property": "baseline", "sentence": "", "line": 0, "detail": "fewer-landed" });
    let last = shards[1].last_mut().unwrap();
    (last["findings"], last["exit"], last["failed"]) = (json!([finding]), json!(1), json!(1));
    has(&assert_merge(&folder, &shards, &[1], "a finding of one shard"), "fewer-landed");
    folder.exits("merge 0.jsonl 1.jsonl --junit out.xml --report out.html --results out.jsonl", 1);
    ["out.xml", "out.html", "out.jsonl"].iter().for_each(|file| has(&folder.read(file), "fewer-landed"));
}
