//! Tests the output, files and exit codes of sweeps, with real runs.
#![expect(clippy::unwrap_used, reason = "a test that cannot go on stops")]

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::process::{Child, Command, Stdio};

use zipnet_reports_format::trace::{Header, Trace, Writer};
use zipnet_reports_format::{Line, RunResult, Verdict};

use crate::folder::{CHAIN, COLD_START, Folder, HEALTHY};
use crate::support::{Said, has, has_all, is_full_search, root, shipped_text, without_progress};

mod action;
mod brevity;
mod identity;
mod kubernetes;
mod memory;
mod selection;
mod viewing;

/// The arguments of a sweep of [`COLD_START`].
fn sweep(flags: &str) -> String {
    format!("run {COLD_START} {flags}")
}

/// A folder with [`HEALTHY`] as `a.toml`, for tests that need runs of any kind.
fn healthy(name: &str) -> Folder {
    Folder::new(&format!("sweep-{name}"), &[])
}

/// The results of a sweep that passes, ordered by seed.
fn passing(folder: &Folder, arguments: &str) -> Vec<RunResult> {
    let mut results = lines(&folder.exits(&format!("run {arguments} --format json"), 0).out);
    results.sort_by_key(|result| result.seed);
    results
}

/// Starts the simulator with both outputs piped.
fn spawn(folder: &Folder, arguments: &str) -> Child {
    folder.command(arguments).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
}

fn finish(child: Child) -> Said {
    child.wait_with_output().unwrap().into()
}

/// Parses the results of runs, and asserts that every line is complete.
fn lines(text: &str) -> Vec<RunResult> {
    let lines = text.split_inclusive('\n').map(|line| {
        assert!(line.ends_with('\n'), "{line}");
        Line::read(line).unwrap()
    });
    let runs = lines.filter_map(|line| if let Line::Run(run) = line { Some(*run) } else { None });
    runs.collect()
}

#[test]
fn a_run_is_the_same_alone_in_a_sweep_and_with_any_number_of_jobs() {
    let here = healthy("jobs");
    let one_by_one = passing(&here, "a.toml --seeds 3 --jobs 1");
    let together = passing(&here, "a.toml --seeds 3 --jobs 3");
    let alone = passing(&here, "a.toml --seed 2");
    assert_eq!(one_by_one.len(), 3);
    let identity =
        |result: &RunResult| (result.seed, result.chain.clone(), result.events, result.simulated_s);
    let identities = |results: &[RunResult]| results.iter().map(identity).collect::<Vec<_>>();
    assert_eq!(identities(&one_by_one), identities(&together));
    assert_eq!(identities(&one_by_one[2..]), identities(&alone));
    let chains: BTreeSet<_> = one_by_one.iter().map(|result| &result.chain).collect();
    assert_eq!(chains.len(), 3, "each seed gives an order of events of its own");
    for result in &one_by_one {
        assert_eq!(result.verdict, Verdict::Held);
        assert!(result.counts.elections > 0 && result.counts.syncs > 0 && result.counts.messages > 0);
    }
}

#[test]
fn an_event_budget_ends_at_the_same_seed_with_any_number_of_jobs_and_says_so() {
    let here = healthy("event-budget");
    let runs = passing(&here, "a.toml --seeds 2 --check-determinism 0");
    let (budget, events) = (runs[0].events + 1, runs[0].events + runs[1].events);
    for jobs in [1, 4] {
        let flags = format!("--event-budget {budget} --check-determinism 0 --jobs {jobs} --junit junit.xml");
        let said = here.exits(&format!("run a.toml --seeds 9 --verbose {flags}"), 0).out;
        has_all(&said, &["seeds 0..1,", &format!(" {events} events in all\n"), "left out: 7 runs"]);
        has(&here.read("junit.xml"), "the event budget left out 7 runs");
    }
}

#[test]
fn a_sweep_for_people_ends_with_its_tally() {
    let Said { out: text, err, .. } = healthy("tally").exits("run a.toml --seeds 2 --check-determinism 1", 0);
    let line = text.lines().nth(1).unwrap();
    assert!(line.starts_with("   PASS [") && line.ends_with("] a  2 passed"), "{text}");
    has(
        &healthy("tally").exits("run a.toml --seeds 2 --check-determinism 1 -v", 0).out,
        "2 runs repeated to check determinism",
    );
    assert_eq!(text.lines().last(), Some("2 passed, 0 failed"));
    assert!(!text.contains('\x1b'), "no colour off a terminal");
    assert_eq!(without_progress(&err), "", "no progress bar off a terminal");
}

#[test]
fn the_artefacts_of_a_run_are_written() {
    let folder = Folder::with_scenarios("artefacts");
    let results = passing(&folder, &format!("{COLD_START} --seed 1 --out out --junit junit.xml"));
    let own = "out/runbooks/01-cold-start/1";
    let result = RunResult::from_line(&folder.read(&format!("{own}/result.json"))).unwrap();
    assert_eq!((&result.chain, result.seed), (&results[0].chain, 1));
    assert!(!result.checkpoints.is_empty());
    let events = folder.read(&format!("{own}/events.log"));
    assert_eq!(u64::try_from(events.lines().count()).unwrap(), result.events);
    has(&folder.read("junit.xml"), &result.chain);

    // The resolved scenario is itself a valid scenario.
    folder.exits(&format!("check {own}/scenario.toml"), 0);
}

#[test]
fn a_run_that_fails_travels_as_a_file_and_is_made_again_from_it() {
    let folder = Folder::with_scenarios("traces");
    let said = folder.exits(&sweep("--seeds 2 --defect chain-records --traces out"), 1).out;
    let file = "out/runbooks-01-cold-start-seed-0.trace";
    has(&said, &format!("zipnet-sim show {file}"));
    assert_eq!(fs::read_dir(folder.0.join("out")).unwrap().count(), 2, "nothing but a file for each run");
    // `--trace-all` also keeps the traces of passing runs.
    folder.exits(&sweep("--seeds 1 --traces held --trace-all"), 0);
    let held = "held/runbooks-01-cold-start-seed-0.trace";

    // The remaining commands must work without the scenario file.
    fs::remove_file(folder.0.join("scenarios")).unwrap();
    let shown = folder.exits(&format!("show {file}"), 0).out;
    has(&shown, CHAIN);
    let (_, story) = shown.split_once("the causal chain:").expect("it happened at a node");
    let (story, _) = story.split_once("the last log lines").expect("they follow");
    has_all(story, &[" delivered ", "server-1"]);
    has(&folder.exits(&format!("replay {file}"), 0).out, "the same run: ");
    let until = |event: &str, code| folder.exits(&format!("replay {file} --until {event}"), code).out;
    has_all(&until("2000", 0), &["after event 2000:\n\naggregator-1\ninstance ", "\nserver-1\ninstance "]);
    // The event number that users copy from the output.
    let (_, event) = shown.split_once("chain at event ").unwrap();
    until(event.split(',').next().unwrap(), 0);
    until("1000000", 4);

    has(&folder.exits(&format!("diff {held} {held}"), 0).out, "the same events");
    let parted = folder.exits(&format!("diff {held} out/runbooks-01-cold-start-seed-1.trace"), 5).out;
    has_all(&parted, &["first difference at event ", "    first   ", "    second  "]);

    // The choices of another seed do not apply.
    let trace = Trace::read(File::open(folder.0.join(file)).unwrap()).unwrap();
    let header = Header { seed: 7, ..trace.header };
    let mut writer = Writer::new(File::create(folder.0.join("other.trace")).unwrap(), &header).unwrap();
    writer.write_all(trace.events.as_bytes()).unwrap();
    writer.finish(&trace.result.unwrap()).unwrap();
    let parted = folder.exits("replay other.trace", 5).out;
    has_all(
        &parted,
        &["first difference at event ", "    trace   ", "    now     ", "choices applied (0 %)"],
    );
    folder.write("other.trace", "no trace");
    folder.exits("replay other.trace", 78);
}

#[test]
fn a_failure_is_explained() {
    let (here, explain) = (Folder::empty("explained"), "explain a.toml --seed 0 --futures 2");
    let clients = r#"down = ["client:all"]
[topology.server_env]
ZIPNET_MIN_PARTICIPANTS = "2"

[[step]]
id = "clients"
say = "The clients start."
do = [{ start = { node = "client:all", bootstrap = "server:any" } }, { wait = { for = "10s" } }]

[strict]
ends_stalled = "The run also passes without the clients."
"#;
    here.write(
        "a.toml",
        HEALTHY.replace("[topology.server_env]\nZIPNET_MIN_PARTICIPANTS = \"2\"\n", clients),
    );
    let said = here.exits(&format!("{explain} --defect chain-records --wall-budget 1h"), 0).all();
    has_all(&said, &[CHAIN, "the causal chain:", "\n       0     0.000 s  ## 2"]);
    has(&said, "without the planted defect:\n ");
    has(&said, "without `start client:all bootstrap=\"server:any\"` in step clients");
    has(&said, "Chance has little to do with it");
    let hurried = here.run(&format!("{explain} --defect chain-records --wall-budget 1ms")).out;
    assert!(!hurried.contains("The nearest passing run is"), "{hurried}");
    here.exits_in(explain, &[4], "it holds");
}

#[test]
fn shards_are_judged_as_one_sweep() {
    let folder = Folder::empty("shards");
    let fault = r#"
[[fault]]
id = "reset"
say = "A connection breaks."
times = 1
do.reset = { target = "client-1", mean_gap = "1s" }
"#;
    folder.write("a.toml", [HEALTHY, fault].concat());
    let merge = |files, code| folder.exits(&format!("merge --format json --report page.html {files}"), code);
    for shard in ["1/2", "2/2"] {
        let said = folder.run(&format!("run a.toml --seeds 5 --shard {shard} --format json"));
        folder.write(&shard.replace('/', "of"), said.out);
    }
    let text = merge("1of2 2of2", 0).out;
    let lines: Vec<Line> = text.lines().map(|line| Line::read(line).unwrap()).collect();
    let [Line::Scenario(scenario), Line::Sweep(sweep)] = &lines[..] else { panic!("{text}") };
    assert_eq!((scenario.seeds, scenario.held, sweep.runs, sweep.passed), (5, 5, 5, 5));
    assert!(scenario.faults.iter().all(|fault| fault.runs > 0), "{:?}", scenario.faults);
    has(&folder.read("page.html"), "Every expectation held");

    has(&merge("1of2", 3).err, "shard 2/2 is missing");
    has(&merge("1of2 1of2", 78).err, "appears twice");
    let first = folder.read("1of2");
    folder.write("cut", first.lines().next().unwrap());
    has(&merge("cut", 3).err, "did not finish");
    folder.write("other", first.replace("\"text\":\"", "\"text\":\"0"));
    has(&merge("other", 78).err, "differs from the scenario");
}

#[test]
fn results_that_can_not_be_printed_are_an_error_and_a_closed_pipe_is_none() {
    let here = healthy("unprinted");
    let (human, json) = ("run a.toml --seed 0 --format human", "run a.toml --seed 0 --format json");
    for arguments in [human, json, "list --builtin", "schema", "--help"] {
        let full = File::options().write(true).open("/dev/full").unwrap();
        let said = Said::of(here.command(arguments).stdout(full)).exits(1);
        has(&said.err, "error: failed to print: No space left on device");
    }
    let mut sweep = spawn(&here, "run a.toml --seeds 2 --format json");
    drop(sweep.stdout.take());
    finish(sweep).exits(0);
}

#[test]
fn what_can_not_be_written_is_said_before_the_sweep_or_costs_no_verdict() {
    let folder = healthy("unwritten");
    folder.write("no-folder", "");
    assert_eq!(
        folder.exits("run a.toml --seed 0 --junit no-folder/junit.xml", 78).out,
        "",
        "nothing was run"
    );

    // Put a file where the output folder should be.
    folder.write("out/a", "");
    let full = folder.0.join("full/a/0");
    fs::create_dir_all(&full).unwrap();
    std::os::unix::fs::symlink("/dev/full", full.join("events.log")).unwrap();
    for out in ["out", "full"] {
        let Said { out, err, .. } =
            folder.exits(&format!("run a.toml --seed 0 --format json --out {out}"), 1);
        assert!(err.contains("error: failed to ") && !err.contains("a bug in the simulator"), "{err}");
        assert!(err.contains("results could not be written") && !err.contains("violated"), "{err}");
        assert_eq!(lines(&out).iter().map(|result| result.verdict).collect::<Vec<_>>(), [Verdict::Held]);
    }
}

#[test]
fn every_run_is_of_the_text_that_was_read_first() {
    let folder = healthy("saved-meanwhile");
    let mut sweep = spawn(&folder, "run a.toml --seeds 6 --jobs 1 --check-determinism 1 --format json");
    let first = first_lines(&mut sweep, 1);
    folder.write("a.toml", "no scenario any more");
    let results = lines(&(first + &finish(sweep).exits(0).out));
    assert_eq!(results.len(), 6);
    assert!(results.iter().all(|result| result.verdict == Verdict::Held && result.repeated));
}

#[test]
fn a_run_that_ends_while_a_node_is_paused_has_its_verdict() {
    let folder = Folder::empty("paused");
    let paused = r#"
[[step]]
id = "wait"
say = "The time limit passes."
do.wait = { for = "1m" }
[[fault]]
id = "frozen"
say = "A server is frozen for longer than the run lasts."
during = ["wait"]
do.pause = { target = "server:any", mean_gap = "100ms", lasts = "1m" }
[limits]
time_limit = "15s"
"#;
    folder.write("a.toml", [HEALTHY, paused].concat());
    let said = folder.exits("run a.toml --seeds 2 --check-determinism 0 --format json", 3);
    let pauses: Vec<_> = lines(&said.out).iter().map(|result| result.faults["frozen"]).collect();
    assert_eq!(pauses, [1, 1], "{}", said.err);
    if !is_full_search() {
        return;
    }

    let soak = shipped_text("faults/soak.toml");
    let short = soak.replacen("time_limit = \"20m\"", "time_limit = \"100s\"", 1);
    assert_ne!(short, soak);
    folder.write("short.toml", short);
    let said = folder.exits("run short.toml --seeds 12 --check-determinism 0 --format json", 3);
    assert_eq!(lines(&said.out).len(), 12, "{}", said.err);
}

#[test]
fn killing_a_sweep_leaves_whole_lines_for_what_was_finished() {
    let mut sweep = spawn(&healthy("killed"), "run a.toml --seeds 100000 --format json --jobs 2");
    let mut text = first_lines(&mut sweep, 3);
    sweep.kill().unwrap();
    sweep.wait().unwrap();
    sweep.stdout.take().unwrap().read_to_string(&mut text).unwrap();
    assert!(lines(&text).len() >= 3);
}

#[test]
fn an_interrupted_sweep_is_inconclusive_and_says_so() {
    let mut sweep = spawn(&healthy("interrupted"), "run a.toml --seeds 100000 --format json --jobs 2");
    first_lines(&mut sweep, 1);
    Said::of(Command::new("kill").args(["-TERM", &sweep.id().to_string()])).exits(0);
    has(&finish(sweep).exits(3).err, "stopped early: the sweep was interrupted");
}

#[test]
fn a_signal_that_reaches_a_run_first_is_an_interrupt() {
    let folder = Folder::new("sweep-signalled", &["do.wait = { for = \"9m\" }"]);
    let mut sweep = spawn(&folder, "run a.toml --seeds 100000 --jobs 1");
    while sweep.try_wait().unwrap().is_none() {
        let tasks = fs::read_dir(format!("/proc/{}/task", sweep.id())).unwrap();
        let children = tasks.filter_map(|task| fs::read_to_string(task.ok()?.path().join("children")).ok());
        Said::of(Command::new("kill").arg("-TERM").args(children.collect::<String>().split_whitespace()));
    }
    has(&finish(sweep).exits(3).out, "stopped early: the sweep was interrupted");
}

#[test]
fn a_used_up_budget_is_inconclusive() {
    let said = Folder::at(root()).exits(&sweep("--seeds 100000 --wall-budget 1s"), 3);
    has(&said.out, "the wall budget was used up");
}

#[test]
fn a_planted_source_of_chance_makes_a_repeated_run_diverge() {
    let here = healthy("diverged");
    for defect in ["wall-clock-read", "map-iteration"] {
        let arguments = format!("run a.toml --seeds 2 --check-determinism 1 --defect {defect}");
        let text = here.exits(&arguments, 5).out;
        has(&text, "determinism at event");
        assert!(text.contains("repeat  "), "both sides are shown: {text}");
    }
}

#[test]
fn twenty_seeds_are_twenty_different_orders_of_events() {
    let results = passing(&healthy("twenty"), "a.toml --seeds 20 --check-determinism 0");
    let chains: BTreeSet<_> = results.iter().map(|result| &result.chain).collect();
    assert_eq!((results.len(), chains.len()), (20, 20));
}

#[test]
fn a_planted_defect_changes_the_chain() {
    let here = healthy("planted");
    let ordinary = passing(&here, "a.toml --seed 0");
    for defect in ["flipped-byte", "swapped-deliveries", "extra-sync"] {
        let said = here.run(&format!("run a.toml --seed 0 --format json --defect {defect}"));
        let results = lines(&said.out);
        assert_eq!(results.len(), 1, "{defect}: {}", said.err);
        assert_ne!(results[0].chain, ordinary[0].chain, "{defect}");
    }
}

/// Reads lines as soon as they arrive, without consuming any further output.
fn first_lines(sweep: &mut Child, count: usize) -> String {
    let mut reader = BufReader::with_capacity(1, sweep.stdout.take().unwrap());
    let mut text = String::new();
    for _ in 0..count {
        reader.read_line(&mut text).unwrap();
    }
    sweep.stdout = Some(reader.into_inner());
    text
}
