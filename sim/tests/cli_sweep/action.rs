//! The shell steps of the GitHub action, run as a runner would. Artefacts are copied, and nothing is compiled.

use std::collections::BTreeMap;
use std::fs;
use std::process::Command;

use serde_json::Value;

use super::COLD_START;
use crate::folder::{Folder, HEALTHY};
use crate::support::{SIM, Said, has, has_all, root};

#[test]
fn shards_pass_only_together() {
    let shard = |name, share| job(name, &[("seeds", "5"), ("scenarios", "a.toml\n"), ("shard", share)], &[]);
    let (first, second) = (shard("first", "1/2"), shard("second", "2/2"));
    assert_eq!((first.code, second.code), (0, 0));
    assert_eq!(first.values["steps.prepare.outputs.artifact"], "scenarios.shard-1-of-2");
    assert!(!first.folder.0.join("summary").exists());

    let whole = job("whole", &[("merge", "true")], &[&first, &second]);
    assert_eq!(whole.code, 0);
    assert!(whole.folder.read("summary").contains("every expectation held"));
    let statement = whole.statement();
    assert_eq!(statement["predicate"]["result"], "PASSED");
    assert_eq!(statement["predicate"]["configuration"][0]["annotations"]["seeds"], 5);
    let binary = blake3::hash(&fs::read(SIM).unwrap()).to_hex();
    assert_eq!(statement["subject"].as_array().unwrap().last().unwrap()["digest"]["blake3"], binary.as_str());

    let half = job("half", &[("merge", "true")], &[&first]);
    assert_eq!(half.code, 3);
    assert_eq!(half.statement()["predicate"]["result"], "FAILED");
    assert!(!half.folder.read("out/scenarios/report.html").contains("Every expectation held"));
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
    assert!(merged.folder.read("out/scenarios/report.html").contains("What led to it"));
    let junit = merged.folder.read("out/scenarios/junit.xml");
    has_all(&junit, &["name=\"build\"", "name=\"command\" value=\"zipnet-sim run "]);
    has(&junit, "[[ATTACHMENT|out/scenarios/traces/runbooks-01-cold-start-seed-0.trace]]");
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
        assert!(job.code == 78 && !job.folder.0.join("ran").exists(), "{input:?}");
    }
}

/// A job that has ended.
struct Job {
    folder: Folder,
    code: i32,
    /// The values of workflow expressions.
    values: BTreeMap<String, String>,
}

impl Job {
    fn statement(&self) -> Value {
        serde_json::from_str(&self.folder.read("out/scenarios/statement.json")).unwrap()
    }
}

/// Reads the action by its indentation, and runs its steps until one fails.
fn job(name: &str, inputs: &[(&str, &str)], earlier: &[&Job]) -> Job {
    let action = root().join(".github/actions/scenarios");
    let text = fs::read_to_string(action.join("action.yml")).unwrap();
    let (head, steps) = text.split_once("\n  steps:").unwrap();
    let folder = Folder::with_scenarios(&format!("action {name}"));
    folder.write("a.toml", HEALTHY);
    let mut job = Job { folder, code: 0, values: BTreeMap::new() };

    let head: Vec<_> = head.lines().map(str::trim).collect();
    let defaults = head.windows(3).filter_map(|lines| {
        Some((lines[0].strip_suffix(':')?, lines[2].strip_prefix("default: ")?.trim_matches('"')))
    });
    let inputs = defaults.chain([("binary", SIM)]).chain(inputs.iter().copied());
    job.values.extend(inputs.map(|(name, value)| (format!("inputs.{name}"), value.to_owned())));

    for step in steps.split("\n    - ") {
        if step.contains("uses: actions/download-artifact") {
            let results =
                |job: &Job| job.folder.0.join(&job.values["steps.prepare.outputs.folder"]).join(".");
            for other in earlier {
                Said::of(Command::new("cp").arg("-r").args([results(other), results(&job)])).exits(0);
            }
        }
        let Some((keys, script)) = step.split_once("run: |\n") else { continue };
        let id = keys.lines().next().unwrap().strip_prefix("id: ").unwrap();
        let variables = keys.lines().filter_map(|line| line.trim().strip_suffix(" }}")?.split_once(": ${{ "));
        job.folder.write("output", "");
        let output = Command::new("bash")
            .args(["--noprofile", "--norc", "-eo", "pipefail", "-c", script])
            .current_dir(&job.folder.0)
            .envs(variables.map(|(name, expression)| (name, &job.values[expression])))
            .env("GITHUB_ACTION_PATH", &action)
            .env("GITHUB_OUTPUT", job.folder.0.join("output"))
            .env("GITHUB_STEP_SUMMARY", job.folder.0.join("summary"))
            .output()
            .unwrap();
        for (name, value) in job.folder.read("output").lines().filter_map(|line| line.split_once('=')) {
            job.values.insert(format!("steps.{id}.outputs.{name}"), value.to_owned());
        }
        job.code = output.status.code().unwrap();
        if job.code != 0 {
            break;
        }
    }
    job
}
