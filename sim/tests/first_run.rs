//! Tests the first experience of a user: built-in scenarios, `init`, the output of a sweep, help, durations and output
//! folders. Every test works in an empty folder outside the checkout.
#![expect(clippy::unwrap_used, reason = "a test that cannot go on stops")]

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};

use regex_lite::Regex;

use crate::folder::Folder;
use crate::support::{Said, has, json_lines, json_runs, on_terminal, shipped};

#[test]
fn builtin_scenarios_are_selected_by_suite_or_name() {
    let here = Folder::temporary();
    let count = |suite: &str| zipnet_scenarios_format::list(&shipped(suite)).unwrap().len();
    for (arguments, expected) in [
        ("list --builtin", count("runbooks")),
        ("check --builtin misuse --builtin canaries", count("misuse") + count("canaries")),
        ("list --builtin faults", count("faults") + count("canaries")),
        ("check --builtin cold-start --builtin 01-cold-start --builtin runbooks/01-cold-start", 1),
    ] {
        assert_eq!(here.exits(arguments, 0).out.lines().count(), expected, "{arguments}");
    }
    assert!(here.exits("list --builtin", 0).out.starts_with("runbooks/01-cold-start"));
    has(&here.exits("run --builtin cold-strat", 78).err, "did you mean:\n    runbooks/01-cold-start\n");
    has(&here.exits("run --builtin crossed", 78).err, "matches several built-in scenarios");
    has(&here.exits("run --builtin --tag none", 4).err, "in --builtin runbooks has the tag none");
    has(&here.exits("crash --builtin misuse", 78).err, "expected one scenario, found a suite");
    has(&here.exits("run scenarios/runbooks", 78).err, "use `--builtin runbooks`");
    has(&here.exits("run", 78).err, "--builtin");
    has(&here.exits("check missing.toml", 78).err, "zipnet-sim list --builtin");
}

#[test]
fn a_canary_runs_without_its_defect_for_every_seed() {
    let run = "run no-defect:builtin:canaries/pad-ends.toml --seeds 2 --check-determinism 0 --format json";
    let runs = json_runs(&Folder::temporary().exits(run, 0).out);
    assert_eq!(runs.len(), 2);
    assert!(runs.iter().all(|run| run["defect"].is_null() && run["verdict"] == "held"), "{runs:?}");
}

#[test]
fn a_builtin_run_is_the_run_of_its_file() {
    let here = Folder::temporary();
    here.write("copy.toml", include_str!("../../scenarios/runbooks/01-cold-start.toml"));
    let said =
        here.exits("run copy.toml --builtin cold-start --seed 3 --check-determinism 0 --format json", 0);
    let runs = json_runs(&said.out);
    assert_eq!(runs.len(), 2);
    assert_eq!((&runs[0]["chain"], &runs[0]["text"]), (&runs[1]["chain"], &runs[1]["text"]));
    assert!(runs.iter().any(|run| run["scenario"] == "builtin:runbooks/01-cold-start.toml"));
}

#[test]
fn a_builtin_failure_is_repeated_by_its_printed_commands() {
    let here = Folder::temporary();
    let said = here.exits("run --builtin cold-start --seeds 4 --defect chain-records --traces t/new", 1);
    matches(&said.out, r"(?m)^   FAIL \[.{6}\] runbooks/01-cold-start  4 of 4 failed$");
    has(&said.out, "failed seeds: 0, 1, 2, 3\n");
    said.fits();
    let printed = |start: &str| {
        let mut commands = said.out.lines().filter_map(|line| line.trim().strip_prefix("zipnet-sim "));
        commands.find(|command| command.starts_with(start)).unwrap()
    };
    has(&here.exits(printed("run --builtin runbooks/01-cold-start --seed "), 1).out, "chain at event");
    here.exits(printed("show "), 0);
    let trace = "t/new/runbooks-01-cold-start-seed-0.trace";
    let replayed = here.exits(&format!("replay {trace} --out r/new/again.trace"), 0);
    has(&replayed.out, "the same run");
    replayed.fits();
    here.exits(
        "shrink --builtin cold-start --seed 0 --defect chain-records --wall-budget 1ms --out s/new/a.toml",
        0,
    );
    here.exits(&format!("export {trace} --to html --out e/new/a.html"), 0);
    assert_written(&here, &["r/new/again.trace", "s/new/a.toml", "s/new/a.trace", "e/new/a.html"]);

    // Times in a trace.
    here.exits(&format!("replay {trace} --until 500ms"), 0);
    has(&here.exits(&format!("replay {trace} --until 1m30s"), 4).err, "before 90.000 s");
    here.exits(&format!("query {trace} --event RoundFinalized --before violated --within 2.5s"), 0);
    let nanos = |flags: &str| -> Vec<u64> {
        let events = json_lines(&here.exits(&format!("export {trace} --to ndjson{flags}"), 0).out);
        events.iter().map(|event| event["nanos"].as_u64().unwrap()).collect()
    };
    let mut between = nanos("");
    between.retain(|nanos| (500..=12_500).contains(&(nanos / 1_000_000)));
    assert!(!between.is_empty());
    assert_eq!(nanos(" --from 500ms --until 12.5s"), between);
    has(&here.exits(&format!("export {trace} --to ndjson --until 1m30s"), 78).err, "before 90.000 s");
    has(&here.exits(&format!("export {trace} --to html --out {trace}"), 78).err, "would be overwritten");
}

#[test]
fn builtin_shards_are_merged_into_new_folders() {
    let here = Folder::temporary();
    for shard in [1, 2] {
        let said =
            here.exits(&format!("run --builtin all-return --seeds 2 --shard {shard}/2 --format json"), 0);
        here.write(&format!("{shard}.jsonl"), said.out);
    }
    let said =
        here.exits("merge 1.jsonl 2.jsonl --junit a/b/j.xml --report c/r.html --statement d/s.json", 0);
    matches(&said.out, r"(?m)^   PASS \[.{6}\] regressions/all-return  2 passed$");
    said.fits();
    assert_written(&here, &["a/b/j.xml", "c/r.html", "d/s.json"]);

    let early = here.exits("merge 1.jsonl 2.jsonl --report 1.jsonl/r.html", 78);
    has(&early.err, "failed to write 1.jsonl/r.html: 1.jsonl is a file, not a folder");
    assert_eq!(early.out, "");

    // A disk that fills up later.
    let mut late = here.command("merge 1.jsonl 2.jsonl --junit /dev/full --report r.html --format json");
    let late = Said::of(late.env("GITHUB_STEP_SUMMARY", "g/summary.md")).exits(1);
    has(&late.err, "error: failed to write /dev/full");
    for text in [&late.out, &late.err, &here.read("g/summary.md"), &here.read("r.html")] {
        has(text, "results could not be written");
        assert!(!text.contains("was violated"), "{text}");
    }
    assert_eq!(late.err.lines().last(), Some("2 passed, 0 failed"));
}

#[test]
fn every_output_is_checked_before_anything_runs() {
    let here = Folder::temporary();
    here.write("file", "");
    let sweep = ["--junit", "--report", "--statement", "--out", "--traces", "--save-baseline"];
    let sweep = sweep.map(|flag| format!("run --builtin {flag}"));
    let others = ["crash", "branch", "shrink --seed 0", "explain --seed 0"];
    let others = others.map(|command| format!("{command} --builtin server-offline --out"));
    for command in sweep.iter().chain(&others) {
        let said = here.exits(&format!("{command} file/below"), 78);
        has(&said.err, "error: failed to write file/below");
        assert_eq!(said.out, "", "{command}");
    }
    here.exits("doctor --out new/folder", 0).fits();
    assert_eq!(fs::read_dir(here.0.join("new/folder")).unwrap().count(), 0);
}

#[test]
fn a_green_sweep_has_a_line_for_each_scenario_and_counters_on_request() {
    let here = Folder::temporary();
    let saved = here.exits(
        "run --builtin invented-committee --seeds 5 --jobs 2 --save-baseline b/base.jsonl --junit j/j.xml",
        0,
    );
    matches(
        &saved.out,
        r"^Running 1 scenario, 2 runs at a time
   PASS \[.{6}\] faults/invented-committee  5 passed

(What a pass does not cover:
(  .+
)+)?--verbose, --report and --statement list all that a pass does not cover.

Summary \[.{6}\] 1 scenario: 1 passed
 {17}5 runs: 5 passed
 {17}\d+ events in all
 {17}\S+ simulated, \S+ of CPU time
 {17}longest pause between rounds: \S+ s, after step \S+ \(seed\s+\d\)
 {17}smallest anonymity set: \d+ clients?
 {17}every expectation held
5 passed, 0 failed
$",
    );
    assert_written(&here, &["b/base.jsonl", "j/j.xml"]);
    let verbose = here.exits(
        "run --builtin invented-committee --seeds 5 --baseline b/base.jsonl --verbose --color always",
        0,
    );
    has(&verbose.out, "rounds finalized ");
    has(&verbose.out, "per idle second");
    has(&verbose.out, "had nothing to check");
    has(&verbose.out, "a message that has waited can hide among fewer");
    matches(&verbose.out, r"seeds 0..4, \d+ rounds, up to \d+ nodes, --baseline, build\s+[0-9a-f]{16}");
    has(&verbose.out, "\x1b[32m\x1b[1m   PASS\x1b[0m");
    verbose.fits();

    let hunts = "run --builtin floor-of-one --builtin canaries/chain-records --control --seed 0 --check-determinism 0";
    let hunted = here.exits(hunts, 0);
    matches(
        &hunted.out,
        r"misuse/11-floor-of-one  2 passed\n   PASS \[.{6}\] canaries/chain-records  2 passed\n",
    );
    has(&hunted.out, "2 of 2 planted defects found");
    hunted.fits();
}

#[test]
fn a_terminal_gets_a_bar_that_fits_and_colour_unless_that_is_turned_off() {
    let here = Folder::temporary();
    let run = |no_color: &str, arguments: &str| {
        on_terminal(&here.0, &format!("stty rows 24 cols 50; export NO_COLOR={no_color}"), arguments, "")
    };
    let screen = run("", "run --builtin all-return --seeds 2 --jobs 1").exits(0).out;
    matches(&screen, r"\[[=> ]+\] 1/2 runs, ETA \d");
    has(&screen, "\x1b[32m");
    for line in console::strip_ansi_codes(&screen).split(['\r', '\n']) {
        assert!(line.chars().count() <= 50, "{line:?}");
    }
    let short = "run --builtin all-return --wall-budget 300ms";
    for plain in [run("1", short).all(), run("", &format!("{short} --color never")).all()] {
        has(&plain, "Running [");
        assert!(!Regex::new(r"\x1b\[[0-9;]*m").unwrap().is_match(&plain), "{plain:?}");
    }
}

#[test]
fn progress_is_printed_now_and_then_without_a_terminal() {
    let here = Folder::temporary();
    let mut sweep = here.command("run --builtin all-return --seeds 100000 --jobs 1 --wall-budget 1m");
    let mut sweep = sweep.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    let mut line = String::new();
    BufReader::new(sweep.stderr.take().unwrap()).read_line(&mut line).unwrap();
    sweep.kill().unwrap();
    sweep.wait().unwrap();
    matches(&line, r"^Running \[.{6}\] \d+/100000 runs(, ETA \S+)?\n$");
}

#[test]
fn init_writes_a_scenario_that_passes_and_never_overwrites() {
    let here = Folder::temporary();
    let said = here.exits("init new/project", 0);
    said.fits();
    let project = Folder::at(here.0.join("new/project"));
    let next: Vec<_> = said.out.lines().filter_map(|line| line.strip_prefix("    zipnet-sim ")).collect();
    assert_eq!(next, ["check scenarios", "run scenarios --seeds 5"]);
    next.iter().for_each(|command| project.exits(command, 0).fits());
    project.exits("run scenarios --layout slots --seed 0", 0);

    let (scenario, workflow) = ("scenarios/restart-a-server.toml", ".github/workflows/zipnet-scenarios.yml");
    let spellings = format!("list scenarios ./{scenario} ../project/{scenario}");
    assert_eq!(project.exits(&spellings, 0).out.lines().count(), 1);

    // The failure that a comment suggests.
    let failing = project.read(scenario).replace("\"1m30s\"", "\"1s\"");
    project.write(scenario, &failing);
    project.exits("run scenarios --seed 0", 6).fits();

    let text = project.read(workflow);
    has(&text, r#"RUSTFLAGS="--cfg madsim" cargo install --locked --git "$ZIPNET_GIT_URL" zipnet-sim"#);
    has(&text, &format!("RUSTUP_TOOLCHAIN: \"{}\"", env!("CARGO_PKG_RUST_VERSION")));
    let first_step = text.split("run: |\n").nth(1).unwrap().split("\n\n").next().unwrap();
    let unset = Said::of(Command::new("bash").args(["-ec", first_step]).env("ZIPNET_GIT_URL", "")).exits(1);
    has(&unset.out, "::error::Write the git URL of zipnet into this workflow");
    // Pull requests from forks get no repository variables.
    here.exits("init other --git https://example.org/zipnet.git", 0).fits();
    has(
        &here.read(&format!("other/{workflow}")),
        "vars.ZIPNET_GIT_URL || 'https://example.org/zipnet.git' }}",
    );
    for url in ["https://user:token@example.org/z", "https://example.org/'", "zipnet"] {
        here.exits(&format!("init third --git {url}"), 78);
    }

    fs::remove_file(project.0.join(workflow)).unwrap();
    has(&project.exits("init .", 78).err, "already exists; nothing was written");
    assert_eq!(project.read(scenario), failing);
    assert!(!project.0.join(workflow).exists());
}

#[test]
fn durations_in_variables_reach_nodes_however_they_are_written() {
    let here = Folder::temporary();
    here.exits("init .", 0);
    let starter = here.read("scenarios/restart-a-server.toml");
    let chain = |period: &str, deadline: &str| {
        let text = starter.replace("PERIOD = \"2s", period).replace("DEADLINE = \"10s", deadline);
        here.write("a.toml", text);
        json_lines(&here.exits("run a.toml --seed 0 --check-determinism 0 --format json", 0).out)[0]["chain"]
            .clone()
    };
    assert_eq!(
        chain("PERIOD = \"2.5s", "DEADLINE = \"0m10s"),
        chain("PERIOD = \"2500ms", "DEADLINE = \"10s")
    );
}

#[test]
fn help_is_grouped_and_wrapped() {
    let here = Folder::temporary();
    let help = here.exits("--help", 0);
    has(&help.out, "Run scenarios:\n  run  ");
    assert!(help.out.lines().all(|line| line.len() <= 80) && !help.out.contains('\x1b'), "{}", help.out);
    let commands = Regex::new(r"(?m)^  ([a-z]+)  ").unwrap();
    let commands: Vec<_> = commands.captures_iter(&help.out).map(|found| found[1].to_owned()).collect();
    assert!(commands.len() > 15, "{commands:?}");
    for command in commands {
        Said::of(here.command(&format!("help {command}")).env("COLUMNS", "300")).exits(0).fits();
    }
    let run = here.exits("run -h", 0);
    run.fits();
    assert!(run.out.split("\n\n").all(|group| group.matches("\n      --").count() <= 9), "{}", run.out);
    assert!(run.out.contains("--report") && !run.out.contains("--defect"), "{}", run.out);
    has(&here.exits("run --help", 0).out, "--defect");
    let short = here.exits("-h", 0).out;
    assert!(short.contains("\n  explain ") && !short.contains("\n  shrink "), "{short}");
    has(&here.exits("--color always --help", 0).out, "\x1b[");
    has(&here.exits("run --color=always --help", 0).out, "\x1b[");
}

#[test]
fn a_negative_number_is_a_wrong_value_and_not_a_flag() {
    let here = Folder::temporary();
    for (arguments, expected) in [
        ("run x --seed -1", "expected a whole number from 0 to"),
        ("shrink x --seed -1", "expected a whole number from 0 to"),
        ("run x --seeds -1..3", "expected a count such as 20"),
        ("run x --wall-budget -5s", "expected a duration such as"),
        ("run x --jobs -1", "is not in 1.."),
    ] {
        let said = here.exits(arguments, 78);
        has(&said.err, expected);
        assert!(!said.err.contains("'-- -"), "{}", said.err);
    }
}

#[track_caller]
fn assert_written(folder: &Folder, files: &[&str]) {
    for file in files {
        assert!(folder.0.join(file).metadata().is_ok_and(|file| file.len() > 0), "{file} was not written");
    }
}

#[track_caller]
fn matches(text: &str, pattern: &str) {
    assert!(Regex::new(pattern).unwrap().is_match(text), "{pattern} does not match:\n{text}");
}
