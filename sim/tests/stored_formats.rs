//! Files that earlier releases wrote open in this build, with all their content. See `fixtures/README.md`.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::fs;
use std::io::{self, Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::process::Command;

use flate2::read::GzDecoder;
use serde_json::Value;
use zipnet_reports::trace::{Trace, Writer};

fn fixtures(release: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures").join(release)
}

fn scratch(name: &str) -> PathBuf {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("stored-formats-{name}"));
    drop(fs::remove_dir_all(&folder));
    fs::create_dir_all(&folder).unwrap();
    folder
}

/// Runs the simulator in the fixtures of a release, expects exit code 0, and returns its standard output.
fn zipnet_sim(release: &str, arguments: &[&str]) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_zipnet-sim"));
    let output = command.args(arguments).current_dir(fixtures(release)).env_remove("GITHUB_ACTIONS").output();
    let output = output.unwrap();
    let stdout = String::from_utf8(output.stdout).unwrap();
    assert!(output.status.success(), "{arguments:?}: {stdout}{}", String::from_utf8_lossy(&output.stderr));
    stdout
}

fn json_lines(text: &str) -> Vec<Value> {
    text.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

/// Everything in `expected` is in `actual`, whose objects may have more fields.
fn assert_contains(actual: &Value, expected: &Value, path: &str) {
    match (actual, expected) {
        (Value::Object(_), Value::Object(fields)) => {
            for (name, field) in fields {
                assert_contains(&actual[name], field, &format!("{path}/{name}"));
            }
        }
        (Value::Array(actual), Value::Array(expected)) => {
            assert_eq!(actual.len(), expected.len(), "{path}");
            for (index, (actual, expected)) in actual.iter().zip(expected).enumerate() {
                assert_contains(actual, expected, &format!("{path}/{index}"));
            }
        }
        _ => assert_eq!(actual, expected, "{path}"),
    }
}

#[test]
fn scenarios_of_every_release_run_and_mean_the_same() {
    for release in ["d345382", "8f9bb1c"] {
        let out = scratch(release);
        let arguments = ["run", "scenarios", "--seed", "0", "--check-determinism", "0", "--format", "json"];
        let lines = zipnet_sim(release, &[&arguments[..], &["--out", out.to_str().unwrap()]].concat());
        let runs: Vec<_> = json_lines(&lines).into_iter().filter(|line| line["kind"] == "run").collect();
        assert_eq!(runs.len(), 3);
        for run in runs {
            assert_eq!(run["verdict"], "held");
            let file = Path::new(run["scenario"].as_str().unwrap());
            // The resolved scenario spells out every default. Its tuning is drawn, not read from the file.
            let actual =
                fs::read_to_string(out.join(file.with_extension("")).join("0/scenario.toml")).unwrap();
            let expected = fixtures(release).join("expected").join(file.file_name().unwrap());
            let expected = fs::read_to_string(expected).unwrap();
            let tables = expected.split("\n\n").filter(|table| !table.starts_with("[tuning]"));
            let mut actual = actual.lines();
            for line in tables.flat_map(str::lines) {
                assert!(actual.any(|actual| actual == line), "{release}/{}: lost `{line}`", file.display());
            }
        }
    }
}

#[test]
fn a_trace_has_all_its_events_and_its_result() {
    let shown = zipnet_sim("8f9bb1c", &["show", "cold-start.trace"]);
    assert!(shown.contains("scenarios/01-cold-start.toml seed 0"), "{shown}");
    assert!(shown.contains("held after 45.100 s and 15220 events"), "{shown}");

    let expected = fs::File::open(fixtures("8f9bb1c").join("expected/cold-start.ndjson.gz")).unwrap();
    let expected = json_lines(&io::read_to_string(GzDecoder::new(expected)).unwrap());
    let exported = json_lines(&zipnet_sim("8f9bb1c", &["export", "cold-start.trace", "--to", "ndjson"]));
    assert_contains(&exported.into(), &expected.into(), "events");

    let trace = Trace::read(fs::File::open(fixtures("8f9bb1c").join("cold-start.trace")).unwrap()).unwrap();
    let scenario = fs::read_to_string(fixtures("8f9bb1c").join("scenarios/01-cold-start.toml")).unwrap();
    assert_eq!((&trace.header.text, &trace.damage), (&scenario, &None));
    let shard = fs::read_to_string(fixtures("8f9bb1c").join("shard-1.jsonl")).unwrap();
    let result: Value = serde_json::from_str(&trace.result.as_ref().unwrap().to_line()).unwrap();
    for field in ["chain", "counts", "steps", "verdict"] {
        assert_contains(&result[field], &json_lines(&shard)[0][field], field);
    }

    let mut rewritten = Vec::new();
    let mut writer = Writer::new(&mut rewritten, &trace.header).unwrap();
    writer.write_all(trace.events.as_bytes()).unwrap();
    writer.finish(trace.result.as_ref().unwrap()).unwrap();
    assert_eq!(Trace::read(rewritten.as_slice()).unwrap(), trace);
}

#[test]
fn a_trace_with_typed_events_has_all_of_them_and_its_result() {
    let shown = zipnet_sim(".", &["show", "trace-2.trace"]);
    assert!(shown.contains("held after 45.200 s and 15343 events"), "{shown}");
    let exported = json_lines(&zipnet_sim(".", &["export", "trace-2.trace", "--to", "ndjson"]));
    let finalized: Vec<_> = exported.iter().filter(|line| line["name"] == "round-finalized").collect();
    assert_eq!((finalized.len(), &finalized[0]["event"]), (42, &2845.into()));
    assert_eq!(finalized[0]["fields"]["index"], 25);
}

#[test]
fn result_lines_are_merged_to_the_same_totals() {
    let read = |name: &str| fs::read_to_string(fixtures("8f9bb1c").join(name)).unwrap();
    let merged = zipnet_sim("8f9bb1c", &["merge", "shard-1.jsonl", "shard-2.jsonl", "--format", "json"]);
    let mut expected = json_lines(&read("expected/merged.jsonl"));
    for line in &mut expected {
        // These describe the process that merges.
        line.as_object_mut().unwrap().retain(|name, _| name != "build" && name != "wall_s");
    }
    assert_contains(&json_lines(&merged).into(), &expected.into(), "merged");

    for line in read("shard-1.jsonl").lines().filter(|line| line.starts_with(r#"{"kind":"run""#)) {
        let rewritten = zipnet_reports::RunResult::from_line(&format!("{line}\n")).unwrap().to_line();
        assert_contains(&json_lines(&rewritten).into(), &json_lines(line).into(), "run");
    }
}

#[test]
fn a_baseline_keeps_every_rate_when_another_scenario_is_added() {
    let saved = scratch("baseline").join("baseline.jsonl");
    let before = fs::read_to_string(fixtures("8f9bb1c").join("baseline.jsonl")).unwrap();
    fs::write(&saved, &before).unwrap();
    let arguments = ["run", "scenarios/01-two-firsts.toml", "--seeds", "5", "--check-determinism", "0"];
    zipnet_sim("8f9bb1c", &[&arguments[..], &["--save-baseline", saved.to_str().unwrap()]].concat());
    let after = json_lines(&fs::read_to_string(&saved).unwrap());
    assert_eq!(after.len(), 2);
    assert_eq!(after[0], json_lines(&before)[0]);
}

#[test]
fn the_log_of_a_stored_server_gives_the_records_that_a_reader_saved() {
    let nodes = Path::new(env!("CARGO_MANIFEST_DIR")).join("../prod/tests/fixtures/8f9bb1c");
    let folder = scratch("conform");
    for name in ["log.redb", "machine.redb", "node.redb"] {
        let packed = fs::File::open(nodes.join(format!("state/server-1/{name}.gz"))).unwrap();
        let mut bytes = Vec::new();
        GzDecoder::new(packed).read_to_end(&mut bytes).unwrap();
        fs::write(folder.join(name), bytes).unwrap();
    }
    let records = nodes.join("records.jsonl");
    let arguments = ["conform", folder.to_str().unwrap(), "--records", records.to_str().unwrap()];
    let printed = zipnet_sim("8f9bb1c", &arguments);
    assert!(printed.starts_with("65 commands of "), "{printed}");
    assert!(printed.contains("make 3 records; a reader saw 3 of them, 0 differ"), "{printed}");
}
