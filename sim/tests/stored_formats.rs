//! Files that earlier releases wrote open in this build, with all their content. See `fixtures/README.md`.

use std::fs;
use std::io::{self, Write as _};
use std::path::Path;

use flate2::read::GzDecoder;
use serde_json::Value;
use zipnet_reports_format::trace::{Trace, Writer};

use crate::folder::Folder;
use crate::support::{Said, has, has_all, json_lines, json_runs, root};

/// The files that a release wrote.
fn fixtures(release: &str) -> Folder {
    Folder::at(root().join("sim/tests/fixtures").join(release))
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

/// The stored scenarios that leave something undeclared, of which their releases only warned, and what that is.
const UNFINISHED: [(&str, &str); 8] = [
    ("04-remove-server", "outdated-list"),
    ("12-server-floor", "differing-settings"),
    ("20-add-a-relay", "no-relay"),
    ("short-coded", "stopped-node"),
    ("operator-statements", "missing-edit"),
    ("short-readers", "faulty-web-server"),
    ("changed-descriptor", "weaker-setting"),
    ("pending-member", "clients-pending"),
];

#[test]
fn scenarios_of_every_release_run_and_mean_the_same() {
    for (release, count) in [
        ("d345382", 3),
        ("8f9bb1c", 3),
        ("07d5a64b", 3),
        ("3998179a", 2),
        ("9ac9bf62", 2),
        ("4881d415", 3),
        ("5214ca64", 3),
        ("scenario-2", 2),
    ] {
        let out = Folder::empty(&format!("stored-formats-{release}")).0;
        let mut run =
            fixtures(release).command("run scenarios --seed 0 --check-determinism 0 --format json --out");
        let runs = json_runs(&Said::of(run.arg(&out)).out);
        assert_eq!(runs.len(), count);
        for run in runs {
            let file = Path::new(run["scenario"].as_str().unwrap());
            if let Some((_, kind)) = UNFINISHED.iter().find(|(name, _)| file.file_stem().unwrap() == *name) {
                assert_eq!(run["failure"]["property"], "nothing-left-behind", "{release}: {run}");
                has(run["failure"]["detail"].as_str().unwrap(), &format!("{kind}: "));
            } else {
                assert_eq!(run["verdict"], "held", "{release}: {run}");
            }

            // The resolved scenario spells out every default. Its tuning is drawn, not read from the file.
            let actual =
                fs::read_to_string(out.join(file.with_extension("")).join("0/scenario.toml")).unwrap();
            let expected = fixtures(release).0.join("expected").join(file.file_name().unwrap());
            let expected = fs::read_to_string(expected).unwrap();
            let tables = expected.split("\n\n").filter(|table| !table.starts_with("[tuning]"));
            let mut actual = actual.lines();
            // `complete = true` asked for checks that every file now gets.
            for line in tables.flat_map(str::lines).filter(|line| *line != "complete = true") {
                assert!(actual.any(|actual| actual == line), "{release}/{}: lost `{line}`", file.display());
            }
        }
    }
}

#[test]
fn a_trace_has_all_its_events_and_its_result() {
    for (release, name, scenario, end) in [
        ("8f9bb1c", "cold-start", "scenarios/01-cold-start.toml", "held after 45.100 s and 15220 events"),
        ("07d5a64b", "short-coded", "scenarios/short-coded.toml", "held after 15.100 s and 4746 events"),
        ("3998179a", "short-coded", "scenarios/short-coded.toml", "held after 16.000 s and 3817 events"),
        ("9ac9bf62", "short-coded", "scenarios/short-coded.toml", "held after 19.400 s and 4458 events"),
        ("4881d415", "short-coded", "scenarios/short-coded.toml", "held after 19.300 s and 4425 events"),
        (
            "5214ca64",
            "short-deployed",
            "scenarios/short-deployed.toml",
            "held after 42.700 s and 10768 events",
        ),
    ] {
        let folder = fixtures(release);
        let shown = folder.exits(&format!("show {name}.trace"), 0).out;
        assert!(shown.contains(&format!("{scenario} seed 0")), "{shown}");
        assert!(shown.contains(end), "{shown}");

        let expected = fs::File::open(folder.0.join(format!("expected/{name}.ndjson.gz"))).unwrap();
        let expected = json_lines(&io::read_to_string(GzDecoder::new(expected)).unwrap());
        let exported = json_lines(&folder.exits(&format!("export {name}.trace --to ndjson"), 0).out);
        assert_contains(&exported.into(), &expected.into(), "events");

        let trace = Trace::read(fs::File::open(folder.0.join(format!("{name}.trace"))).unwrap()).unwrap();
        let scenario = folder.read(scenario);
        assert_eq!((&trace.header.text, &trace.damage), (&scenario, &None));
        let shard = folder.read("shard-1.jsonl");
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
}

#[test]
fn a_trace_with_typed_events_has_all_of_them_and_its_result() {
    let shown = fixtures(".").exits("show trace-2.trace", 0).out;
    assert!(shown.contains("held after 45.200 s and 15343 events"), "{shown}");
    let exported = json_lines(&fixtures(".").exits("export trace-2.trace --to ndjson", 0).out);
    let finalized: Vec<_> = exported.iter().filter(|line| line["name"] == "round-finalized").collect();
    assert_eq!((finalized.len(), &finalized[0]["event"]), (42, &2845.into()));
    assert_eq!(finalized[0]["fields"]["index"], 25);
}

#[test]
fn the_trace_of_a_release_is_replayed_with_its_choices() {
    let replay = |release, trace: &str| fixtures(release).exits(&format!("replay {trace}.trace"), 5).out;
    let said = replay("07d5a64b", "failing");
    has_all(
        &said,
        &["--rev 07d5a64b20c8", "with the choices and the tuning of the trace", "\nthe same failure: "],
    );
    let said = replay("8f9bb1c", "cold-start");
    has_all(&said, &["--rev 8f9bb1c67dc2", "\nno failure\n"]);
    has(
        &fixtures("07d5a64b").exits("replay failing.trace --inspect server-1", 5).err,
        "does not repeat the trace",
    );

    let (folder, file) =
        (Folder::empty("stored-formats-replay"), fixtures("07d5a64b").0.join("failing.trace"));
    let Trace { header, events, result, .. } = Trace::read(fs::File::open(file).unwrap()).unwrap();
    let mut result = result.unwrap();
    result.failure.as_mut().unwrap().property = "agreement".to_owned();
    let mut writer = Writer::new(fs::File::create(folder.0.join("a.trace")).unwrap(), &header).unwrap();
    writer.write_all(events.as_bytes()).unwrap();
    writer.finish(&result).unwrap();
    has(&folder.exits("replay a.trace --out b.trace", 5).out, "\nanother failure: ");
    has(&folder.exits("replay b.trace", 0).out, "the same run");
}

#[test]
fn baselines_with_titles_and_with_activity_read_back() {
    for text in [
        "baseline-2.jsonl",
        "baseline-3.jsonl",
        "9ac9bf62/baseline.jsonl",
        "4881d415/baseline.jsonl",
        "5214ca64/baseline.jsonl",
    ]
    .map(|name| fixtures(".").read(name))
    {
        assert_eq!(zipnet_reports_format::baseline::Baselines::read(&text).unwrap().to_text(), text);
    }
}

#[test]
fn result_lines_are_merged_to_the_same_totals() {
    for release in ["8f9bb1c", "07d5a64b", "3998179a", "9ac9bf62", "4881d415", "5214ca64"] {
        let read = |name: &str| fixtures(release).read(name);
        let merged = fixtures(release).exits("merge shard-1.jsonl shard-2.jsonl --format json", 0).out;
        let mut expected = json_lines(&read("expected/merged.jsonl"));
        for line in &mut expected {
            // These describe the process that merges.
            line.as_object_mut()
                .unwrap()
                .retain(|name, _| !["build", "command", "wall_s"].contains(&name.as_str()));
        }
        assert_contains(&json_lines(&merged).into(), &expected.into(), "merged");

        for line in read("shard-1.jsonl").lines().filter(|line| line.starts_with(r#"{"kind":"run""#)) {
            let rewritten =
                zipnet_reports_format::RunResult::from_line(&format!("{line}\n")).unwrap().to_line();
            assert_contains(&json_lines(&rewritten).into(), &json_lines(line).into(), "run");
        }
    }
}

#[test]
fn former_prefixes_are_merged_but_not_run() {
    let release = fixtures("5214ca64");
    let merged = json_lines(&release.exits("merge prefixes/results.jsonl --format json", 0).out);
    let path = "strict:metered:scenarios/short-deployed.toml";
    assert_eq!(merged[0]["scenario"], path);
    has(&release.exits(&format!("run {path}"), 78).err, "this prefix is gone");
}

/// The lines of the results in a folder, after they were read and written again without a loss.
fn rewritten(folder: &str) -> Value {
    let text = fixtures(folder).read("results.jsonl");
    let rewrite = |line| zipnet_reports_format::Line::read(line).expect("a stored line reads").to_text();
    let lines = Value::from(json_lines(&String::from_iter(text.lines().map(rewrite))));
    assert_contains(&lines, &json_lines(&text).into(), "lines");
    lines
}

#[test]
fn the_results_of_two_releases_read_back() {
    let lines = rewritten("two-releases");
    let (previous, sweep) = (&lines[0]["previous_release"], &lines[2]);
    has(&previous["commit"].to_string(), "9ac9bf62");
    has(&previous["waived"].to_string(), "blame: ");
    assert_eq!(sweep["build"]["previous_release"], previous["commit"]);
    assert_eq!(sweep["scope"]["unchecked"]["previous_unjudged"], previous["unjudged"]);
}

#[test]
fn the_results_of_mutated_steps_read_back() {
    let lines = rewritten("5214ca64/mutants");
    let steps = lines[1]["mutation"].as_array().unwrap();
    let needs = Vec::from_iter(steps.iter().map(|step| step["need"].as_str().unwrap()));
    assert_eq!(needs, ["assertion", "precaution", "needed"]);
}

#[test]
fn the_optional_fields_of_results_read_back() {
    let lines = rewritten("optional-fields");
    let [run, .., scenario, sweep] = lines.as_array().unwrap().as_slice() else { panic!("{lines}") };
    assert_eq!(run["strict"], true);
    assert!(run["thresholds"]["stalls:lowest"].is_array(), "{run}");
    has(&run["waived"].to_string(), "anonymity");
    assert_eq!(sweep["scope"]["unchecked"]["off"], run["waived"]);
    has(&sweep["scope"]["unchecked"]["without_case"].to_string(), "durability");
    let item = &scenario["without_effect"][0];
    assert_eq!((&item["id"], &item["precautionary"]), (&"precaution".into(), &true.into()));
    assert!(item["why_not"].is_string() && run["items"].as_array().unwrap().contains(item), "{run}");
}

#[test]
fn a_baseline_keeps_every_rate_when_another_scenario_is_added() {
    // Lines are sorted by scenario.
    for (release, line) in
        [("8f9bb1c", 0), ("07d5a64b", 1), ("3998179a", 1), ("9ac9bf62", 1), ("4881d415", 1), ("5214ca64", 1)]
    {
        let (saved, before) =
            (Folder::empty("stored-formats-baseline"), fixtures(release).read("baseline.jsonl"));
        saved.write("baseline.jsonl", &before);
        let mut run =
            fixtures("8f9bb1c").command("run scenarios/01-two-firsts.toml --seeds 5 --check-determinism 0");
        Said::of(run.arg("--save-baseline").arg(saved.0.join("baseline.jsonl"))).exits(0);
        let after = json_lines(&saved.read("baseline.jsonl"));
        assert_eq!(after.len(), 2);
        assert_eq!(after[line], json_lines(&before)[0]);
    }
}

#[test]
fn a_sweep_is_compared_with_a_baseline_of_format_2() {
    // This build's rates may differ from the stored ones, but not as much as this one.
    let mut entry = json_lines(&fixtures("3998179a").read("baseline.jsonl")).remove(0);
    entry["rates"]["bytes sent"] = serde_json::json!({ "mean": 12.5, "deviation": 0.5 });
    let folder = Folder::empty("stored-formats-compared");
    folder.write("baseline.jsonl", format!("{entry}\n"));
    let mut run = fixtures("3998179a")
        .command("run scenarios/short-coded.toml --seeds 6 --check-determinism 0 --format json --baseline");
    let said = Said::of(run.arg(folder.0.join("baseline.jsonl"))).exits(1);
    has_all(&said.out, &["bytes sent: ", "before 12.5"]);
    has_all(&said.err, &["warning: only rates are compared for 1 scenario"]);
}

#[test]
fn a_sweep_is_compared_with_the_activity_in_a_baseline_of_format_3() {
    // The aggregator starts once in every run of any build.
    let mut entry = json_lines(&fixtures("9ac9bf62").read("baseline.jsonl")).remove(0);
    entry["activity"]["per_run"]["aggregator logged booting"] = serde_json::json!([9, 9]);
    let folder = Folder::empty("stored-formats-activity");
    folder.write("baseline.jsonl", format!("{entry}\n"));
    let mut run = fixtures("9ac9bf62")
        .command("run scenarios/short-coded.toml --seeds 5 --check-determinism 0 --format json --baseline");
    let said = Said::of(run.arg(folder.0.join("baseline.jsonl"))).exits(1);
    has(&said.out, "aggregator logged booting: 1, before 9");
}

#[test]
fn a_sweep_repeats_and_keeps_the_failures_of_saved_results() {
    for (release, scenario) in [
        ("3998179a", "scenarios/short-coded.toml"),
        ("9ac9bf62", "scenarios/short-coded.toml"),
        ("4881d415", "scenarios/short-coded.toml"),
        ("5214ca64", "scenarios/short-deployed.toml"),
    ] {
        let (stored, folder) = (fixtures(release), Folder::empty("stored-formats-results"));
        for name in ["results.jsonl", scenario] {
            folder.write(name, stored.read(name));
        }
        let memory = "--previous results.jsonl --results results.jsonl --check-determinism 0";
        folder.exits(&format!("run {scenario} --defect chain-records --seed 9 {memory}"), 1);

        let clusters = |of: &Folder| json_lines(&of.read("results.jsonl")).pop().unwrap()["clusters"].take();
        let mut expected = clusters(&stored);
        let runs = expected[0]["runs"].as_array_mut().unwrap();
        runs.push(serde_json::json!({ "seed": 9 }));
        assert_eq!(runs.len(), 3);
        assert_contains(&clusters(&folder), &expected, "clusters");
    }
}

#[test]
fn the_log_of_a_stored_server_gives_the_records_that_a_reader_saved() {
    let folder = Folder::empty("stored-formats-conform");
    folder.unpack_server(&["log.redb", "machine.redb", "node.redb"]);
    let printed = folder.exits("conform . --records records.jsonl", 0).out;
    assert!(printed.starts_with("65 commands of "), "{printed}");
    assert!(printed.contains("make 3 records; a reader saw 3 of them, 0 differ"), "{printed}");
}
