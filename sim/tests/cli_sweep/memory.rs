//! A sweep remembers the failures of earlier ones.

use std::io::{BufRead as _, BufReader};
use std::process::Stdio;

use serde_json::json;

use crate::folder::{Folder, HEALTHY};
use crate::support::{has, has_all, json_lines};

const MEMORY: &str = "--previous results.jsonl --results results.jsonl --jobs 1 --check-determinism 0";
const FAILS: &str = "check.leaders = { exactly = 0 }";
const HOLDS: &str = "check.leaders = { exactly = 1 }";

#[test]
fn a_cluster_is_new_then_ongoing_then_resolved() {
    let folder = Folder::new("memory", &[FAILS]);
    folder.write("0.toml", HEALTHY);
    has(&folder.exits(&format!("run a.toml {MEMORY}"), 78).err, "failed to read results.jsonl");
    folder.write("results.jsonl", "");
    let sweep = |arguments: &str, code, trend: &str| {
        let said = folder.exits(&format!("run {arguments} {MEMORY} --report page.html"), code).out;
        has(&said, &format!("[{trend}] violated: step-1"));
        has(&folder.read("page.html"), &format!("class=\"trend {trend}\""));
        let lines = json_lines(&folder.read("results.jsonl"));
        assert_eq!(lines.last().unwrap()["clusters"][0]["trend"], trend);
        let runs = lines.into_iter().filter(|line| line["kind"] == "run");
        runs.map(|run| format!("{} {}", run["scenario"].as_str().unwrap(), run["seed"])).collect::<Vec<_>>()
    };
    sweep("a.toml --seed 70", 1, "new");
    assert_eq!(sweep("0.toml ./a.toml --seed 1", 1, "ongoing"), ["./a.toml 70", "0.toml 1", "./a.toml 1"]);
    assert_eq!(sweep("0.toml --seed 2", 0, "untested"), ["0.toml 2"]);
    folder.steps(&[HOLDS]);
    assert_eq!(sweep("a.toml --seed 3", 0, "resolved"), ["a.toml 1", "a.toml 70", "a.toml 3"]);
    assert!(!folder.exits(&format!("run a.toml --seed 3 {MEMORY}"), 0).out.contains("resolved"));
}

#[test]
fn merged_results_and_those_of_earlier_releases_are_remembered() {
    let folder = Folder::new("memory-merged", &[FAILS]);
    folder.exits("run a.toml --seed 9 --results first.jsonl", 1);
    folder.exits("merge first.jsonl --results merged.jsonl", 1);
    let mut old = json_lines(&folder.read("first.jsonl"));
    old[2]["clusters"] = json!([]);
    folder.write("old.jsonl", old.iter().map(|line| format!("{line}\n")).collect::<String>());

    // From another folder, the file is not found, but has not been removed either.
    folder.write("east/a.toml", folder.read("a.toml"));
    folder.write("west/b.toml", HEALTHY);
    folder.exits("run east --seed 0 --results east.jsonl", 1);
    let from_west =
        || Folder::at(folder.0.join("west")).exits("run b.toml --seed 0 --previous ../east.jsonl", 0);
    has_all(
        &from_west().all(),
        &["[untested]", "east/a.toml does not exist, so its earlier failures are kept"],
    );
    std::fs::create_dir(folder.0.join("west/east")).unwrap();
    has(&from_west().err, "east/a.toml does not exist, so its earlier failures are forgotten");

    folder.steps(&[HOLDS]);
    for previous in ["merged.jsonl", "old.jsonl"] {
        for shard in [1, 2] {
            let flags = format!("--shard {shard}/2 --previous {previous} --results {shard}.jsonl");
            folder.exits(&format!("run a.toml --seeds 2 --check-determinism 0 {flags}"), 0);
        }
        let said = folder.exits(&format!("merge 1.jsonl 2.jsonl --previous {previous} --verbose"), 0).out;
        has_all(&said, &["[resolved] violated: step-1", "seeds 0..1, 9, ", "3 passed, 0 failed"]);
    }
}

#[test]
fn a_check_over_all_seeds_has_a_trend() {
    let folder = Folder::new("memory-checks", &[]);
    let limit = |max: &str| {
        let threshold =
            "id = \"fast\"\nsay = \"Rounds are fast.\"\nmetric = \"zipnet_round_duration_seconds\"";
        let text = format!("{HEALTHY}[[threshold]]\n{threshold}\nstat = \"max\"\nmax = \"{max}\"\n");
        folder.write("a.toml", text);
    };
    let sweep = |seeds: &str, code| folder.exits(&format!("run a.toml {seeds} {MEMORY}"), code).out;
    folder.write("results.jsonl", "");
    limit("1ms");
    has(&sweep("--seeds 1", 1), "[new] violated: fast, over all seeds");
    has_all(&sweep("--seed 0", 0), &["[untested] violated: fast", "searches skip: fast"]);
    has(&sweep("--seeds 1", 1), "[ongoing] violated: fast");
    limit("1m");
    has(&sweep("--seeds 1", 0), "[resolved] violated: fast");
}

#[test]
fn failures_survive_a_concurrent_sweep_and_a_renamed_folder() {
    let folder = Folder::new("memory-shared", &[FAILS]);
    folder.write("old/b.toml", folder.read("a.toml"));
    folder.write("results.jsonl", "");
    // The first sweep has read the file when it prints its first line, and cannot save it while the folder is locked.
    let lock = std::fs::File::open(&folder.0).unwrap();
    lock.lock().unwrap();
    let mut first =
        folder.command(&format!("run a.toml --seed 1 {MEMORY}")).stdout(Stdio::piped()).spawn().unwrap();
    let mut output = BufReader::new(first.stdout.take().unwrap()).lines();
    has(&output.next().unwrap().unwrap(), "Running");
    folder.exits("run old --seed 70 --check-determinism 0 --results other.jsonl", 1);
    folder.write("results.jsonl", folder.read("other.jsonl"));
    lock.unlock().unwrap();
    output.for_each(drop);
    assert_eq!(first.wait().unwrap().code(), Some(1));
    let remembered = |file: &str| json_lines(&folder.read(file)).pop().unwrap()["clusters"][0]["runs"].take();
    let run = |scenario: &str, seed: u64| json!({ "scenario": scenario, "seed": seed });
    assert_eq!(remembered("results.jsonl"), json!([run("a.toml", 1), run("old/b.toml", 70)]));

    std::fs::rename(folder.0.join("old"), folder.0.join("new")).unwrap();
    folder.exits("run new --seed 70 --previous other.jsonl --results other.jsonl", 1);
    assert_eq!(remembered("other.jsonl"), json!([run("new/b.toml", 70)]));
}
