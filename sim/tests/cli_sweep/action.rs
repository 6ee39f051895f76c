//! The shell steps of the GitHub action, run as a runner would. Artefacts are copied, and nothing is compiled.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use super::{COLD_START, folder};

#[test]
fn shards_pass_only_together() {
    let shard = |name, share| {
        job(name, &[("seeds", "5"), ("scenarios", "scenarios/faults/cut-link.toml\n"), ("shard", share)], &[])
    };
    let (first, second) = (shard("first", "1/2"), shard("second", "2/2"));
    assert_eq!((first.code, second.code), (0, 0));
    assert_eq!(first.values["steps.prepare.outputs.artifact"], "scenarios.shard-1-of-2");
    assert!(!first.folder.join("summary").exists());

    let whole = job("whole", &[("merge", "true")], &[&first, &second]);
    assert_eq!(whole.code, 0);
    assert!(whole.read("summary").contains("every expectation held"));
    let statement = whole.statement();
    assert_eq!(statement["predicate"]["result"], "PASSED");
    assert_eq!(statement["predicate"]["configuration"][0]["annotations"]["seeds"], 5);
    let binary = blake3::hash(&fs::read(env!("CARGO_BIN_EXE_zipnet-sim")).unwrap()).to_hex();
    assert_eq!(statement["subject"].as_array().unwrap().last().unwrap()["digest"]["blake3"], binary.as_str());

    let half = job("half", &[("merge", "true")], &[&first]);
    assert_eq!(half.code, 3);
    assert_eq!(half.statement()["predicate"]["result"], "FAILED");
    assert!(!half.read("out/scenarios/report.html").contains("Every expectation held"));
    assert_eq!(job("none", &[("merge", "true")], &[]).code, 78);
}

#[test]
fn a_failure_in_a_shard_reaches_the_merged_results_with_its_trace() {
    let inputs = [
        ("scenarios", COLD_START),
        ("seeds", "1"),
        ("arguments", "--defect chain-records"),
        ("shard", "1/1"),
    ];
    let shard = job("failing", &inputs, &[]);
    let merged = job("failed", &[("merge", "true")], &[&shard]);
    assert_eq!((shard.code, merged.code), (1, 1));
    assert_eq!(merged.statement()["predicate"]["failedTests"][0], COLD_START);
    assert!(merged.read("out/scenarios/report.html").contains("What led to it"));
    let junit = merged.read("out/scenarios/junit.xml");
    for part in [
        "[[ATTACHMENT|out/scenarios/traces/runbooks-01-cold-start-seed-0.trace]]",
        "name=\"build\"",
        "name=\"command\" value=\"zipnet-sim run ",
    ] {
        assert!(junit.contains(part), "{part} is missing in {junit}");
    }
}

#[test]
fn only_a_shard_may_be_inconclusive() {
    let inputs = [
        ("scenarios", COLD_START),
        ("seeds", "100000"),
        ("arguments", "--wall-budget 1s --jobs 1"),
        ("shard", "1/2"),
    ];
    assert_eq!((job("short-shard", &inputs, &[]).code, job("short", &inputs[..3], &[]).code), (0, 3));
}

#[test]
fn wrong_inputs_are_refused_and_never_run() {
    for input in [("name", "../x"), ("shard", "one"), ("merge", "yes"), ("scenarios", "$(touch ran)")] {
        let job = job("wrong", &[input], &[]);
        assert!(job.code == 78 && !job.folder.join("ran").exists(), "{input:?}");
    }
}

/// A job that has ended.
struct Job {
    folder: PathBuf,
    code: i32,
    /// What expressions stand for.
    values: BTreeMap<String, String>,
}

impl Job {
    fn read(&self, file: &str) -> String {
        fs::read_to_string(self.folder.join(file)).unwrap()
    }

    fn statement(&self) -> Value {
        serde_json::from_str(&self.read("out/scenarios/statement.json")).unwrap()
    }
}

/// Reads the action by its indentation, and runs its steps until one fails.
fn job(name: &str, inputs: &[(&str, &str)], earlier: &[&Job]) -> Job {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let action = root.join(".github/actions/scenarios");
    let text = fs::read_to_string(action.join("action.yml")).unwrap();
    let (head, steps) = text.split_once("\n  steps:").unwrap();
    let mut job = Job { folder: folder(&format!("action {name}")), code: 0, values: BTreeMap::new() };
    symlink(root.join("scenarios"), job.folder.join("scenarios")).unwrap();

    let head: Vec<_> = head.lines().map(str::trim).collect();
    let defaults = head.windows(3).filter_map(|lines| {
        Some((lines[0].strip_suffix(':')?, lines[2].strip_prefix("default: ")?.trim_matches('"')))
    });
    let inputs = defaults.chain([("binary", env!("CARGO_BIN_EXE_zipnet-sim"))]).chain(inputs.iter().copied());
    job.values.extend(inputs.map(|(name, value)| (format!("inputs.{name}"), value.to_owned())));

    for step in steps.split("\n    - ") {
        if step.contains("uses: actions/download-artifact") {
            let results = |job: &Job| job.folder.join(&job.values["steps.prepare.outputs.folder"]).join(".");
            for other in earlier {
                assert!(
                    Command::new("cp")
                        .arg("-r")
                        .args([results(other), results(&job)])
                        .status()
                        .unwrap()
                        .success()
                );
            }
        }
        let Some((keys, script)) = step.split_once("run: |\n") else { continue };
        let id = keys.lines().next().unwrap().strip_prefix("id: ").unwrap();
        let variables = keys.lines().filter_map(|line| line.trim().strip_suffix(" }}")?.split_once(": ${{ "));
        fs::write(job.folder.join("output"), "").unwrap();
        let output = Command::new("bash")
            .args(["--noprofile", "--norc", "-eo", "pipefail", "-c", script])
            .current_dir(&job.folder)
            .envs(variables.map(|(name, expression)| (name, &job.values[expression])))
            .env("GITHUB_ACTION_PATH", &action)
            .env("GITHUB_OUTPUT", job.folder.join("output"))
            .env("GITHUB_STEP_SUMMARY", job.folder.join("summary"))
            .output()
            .unwrap();
        for (name, value) in job.read("output").lines().filter_map(|line| line.split_once('=')) {
            job.values.insert(format!("steps.{id}.outputs.{name}"), value.to_owned());
        }
        job.code = output.status.code().unwrap();
        if job.code != 0 {
            break;
        }
    }
    job
}
