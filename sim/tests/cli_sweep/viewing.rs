//! Looking into real runs: the page, `export`, `query` and `explore`.

use std::fs::{self, File};
use std::io::{Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::LazyLock;

use serde_json::Value;
use zipnet_reports::events::Events;
use zipnet_reports::timeline::spans;
use zipnet_reports::trace::{Trace, Writer};

use super::{COLD_START, command, folder, run};

const FAILING: &str = "traces/runbooks-01-cold-start-seed-0.trace";

/// A folder with the traces of two runs that fail and one that holds, and what the failing sweep printed.
static SWEPT: LazyLock<(PathBuf, String)> = LazyLock::new(|| {
    let folder = folder("viewing");
    let [traces, page] = ["traces", "page.html"].map(|name| folder.join(name).display().to_string());
    assert!(
        run(&["scenarios/canaries/append-synced.toml", "--seed", "0", "--traces", &traces, "--trace-all"])
            .status
            .success()
    );
    let output = run(&[
        COLD_START,
        "--seeds",
        "2",
        "--defect",
        "chain-records",
        "--traces",
        &traces,
        "--report",
        &page,
    ]);
    (folder, String::from_utf8(output.stdout).unwrap())
});

#[test]
fn a_failing_sweep_ends_with_its_clusters_and_its_page_draws_them() {
    let (folder, said) = &*SWEPT;
    has(said, &["2 failing runs, 1 cluster\n     2  violated: chain (server) with the defect chain-records"]);
    let page = fs::read_to_string(folder.join("page.html")).unwrap();
    has(
        &page,
        &["What led to it", "r1 finalized", "class=\"message cause", "Anonymity of rounds", "2 of 2 runs"],
    );
}

#[test]
fn the_timeline_understands_the_events_of_this_build() {
    let trace = read("traces/canaries-append-synced-seed-0.trace");
    let labels: Vec<_> = spans(&Events::read(&trace.events)).into_iter().map(|span| span.label).collect();
    has(&labels.join("\n"), &["baseline", "r1 finalized", "crashed", "cut links"]);
}

#[test]
fn every_event_is_exported_and_every_delivery_names_its_sending() {
    let (code, text) = sim(&["export", FAILING, "--to", "ndjson"]);
    let events: Vec<Value> = text.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_eq!((code, events.len()), (0, read(FAILING).events.lines().count()));
    let deliveries: Vec<_> = events.iter().filter(|event| event["kind"] == "delivered").collect();
    assert!(deliveries.len() > 100);
    for delivery in deliveries {
        let sending = &events[usize::try_from(delivery["message"]["sent"].as_u64().unwrap()).unwrap()];
        assert_eq!(
            (&sending["message"]["to"], &sending["message"]["delivered"]),
            (&delivery["node"], &delivery["event"])
        );
    }
    assert_eq!(
        sim(&["export", FAILING, "--to", "ndjson", "--from", "5", "--until", "7"]).1.lines().count(),
        3
    );
}

#[test]
fn a_query_tells_failing_runs_from_those_that_hold() {
    let question =
        ["query", "traces", "--event", "RoundFinalized", "--before", "note violated", "--within", "1s"];
    let (code, said) = sim(&question);
    assert_eq!(code, 0, "{said}");
    has(&said, &["2 traces of 3, 2 of 2 that fail, 0 of 1 that hold\n2 failing runs, 1 cluster"]);
    let (_, said) = sim(&[&question[..], &["--invert", "--format", "json"]].concat());
    let line: Value = serde_json::from_str(said.lines().next().unwrap()).unwrap();
    assert_eq!(line["verdict"], "held");
    assert_eq!(sim(&["query", "traces", "--event", "no such thing"]).0, 4);
}

#[test]
fn what_cannot_be_done_is_said() {
    for (arguments, part) in [
        (&["export", FAILING, "--to", "html", "--until", "99999999"][..], "there is no event 99999999"),
        (&["export", FAILING, "--to", "shiviz", "--from", "2", "--until", "1"], "a later event"),
        (&["export", FAILING, "--to", "shiviz", "--out", "/dev/full"], "failed to write"),
        (&["query", "page.html"], "not a trace"),
        (&["query", "traces", "--event", "("], "open group"),
        (&["query", "traces", "--after", "kill"], "--event"),
        (&["explore", FAILING], "needs a terminal"),
    ] {
        let (code, said) = sim(arguments);
        assert!(code == 78 && said.contains(part), "{arguments:?}: {code} {said}");
    }
}

#[test]
fn a_hostile_trace_is_only_ever_text() {
    let evil = "\"><script>\x1b[2J\u{9b}";
    let Trace { mut header, events, result, .. } = read(FAILING);
    let mut result = result.unwrap();
    let failure = result.failure.as_mut().unwrap();
    for text in [
        &mut header.scenario,
        &mut header.text,
        &mut failure.property,
        &mut failure.detail,
        &mut failure.reproduce,
    ] {
        text.push_str(evil);
    }
    let events = ["client-", "step ", "Round(", " Consensus "]
        .iter()
        .fold(events, |events, word| events.replace(word, &format!("{word}{evil}")));
    let mut writer = Writer::new(File::create(SWEPT.0.join("hostile")).unwrap(), &header).unwrap();
    write!(writer, "{0} {0} {evil} note kill #\n{events}0 0  {evil} #\n{0} 0 - fault cut #\n", u64::MAX)
        .unwrap();
    writer.finish(&result).unwrap();
    assert_eq!(sim(&["export", "hostile", "--to", "perfetto", "--out", "hostile.pftrace"]).0, 0);
    for arguments in [
        "export --to html",
        "export --to shiviz",
        "export --to ndjson",
        "query --event script",
        "query --format json",
    ] {
        let (code, said) = sim(&arguments.split(' ').chain(["hostile"]).collect::<Vec<_>>());
        assert!(code == 0 && said.contains("script") && !said.contains(['\x1b', '\u{9b}']), "{arguments}");
        let is_for_a_browser = arguments.ends_with("html") || arguments.ends_with("shiviz");
        assert!(!(is_for_a_browser && said.contains("<script")), "{arguments}");
    }
}

#[test]
fn a_damaged_trace_is_used_and_proves_nothing() {
    let bytes = [fs::read(SWEPT.0.join(FAILING)).unwrap(), b"torn".to_vec()].concat();
    fs::write(SWEPT.0.join("damaged"), bytes).unwrap();
    let (code, said) = sim(&["export", "damaged", "--to", "html"]);
    assert!(code == 3 && said.contains("The last events"), "{code}");
    assert_eq!(sim(&["query", "damaged", "--event", "no such thing"]).0, 3);
}

#[test]
fn the_explorer_shows_the_state_that_a_replay_does_and_gives_the_terminal_back() {
    let on_terminal = "import pty, signal, sys; signal.alarm(120); sys.exit(pty.spawn(sys.argv[1:]) != 0)";
    let mut explorer = Command::new("python3")
        .args(["-c", on_terminal, "sh", "-c", "stty rows 200 cols 300; exec \"$0\" explore \"$1\""])
        .args([Path::new(env!("CARGO_BIN_EXE_zipnet-sim")), &SWEPT.0.join(FAILING)])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    explorer.stdin.as_mut().unwrap().write_all(b":2000\nsq").unwrap();
    let mut screens = String::new();
    explorer.stdout.take().unwrap().read_to_string(&mut screens).unwrap();
    assert!(explorer.wait().unwrap().success() && screens.ends_with("\x1b[?1049l"));
    let (_, replayed) = sim(&["replay", FAILING, "--until", "2000"]);
    let (_, status) = replayed.split_once("\nserver-1\n").unwrap();
    has(&screens, &status.lines().take(5).collect::<Vec<_>>());
}

#[test]
fn an_invalid_scenario_is_annotated_at_its_line() {
    let file = folder("annotated").join("wrong.toml");
    fs::write(&file, "schema = 1\ntitle = \n").unwrap();
    let output = command(&[file.to_str().unwrap()]).env("GITHUB_ACTIONS", "true").output().unwrap();
    has(str::from_utf8(&output.stderr).unwrap(), &["::error file=", "wrong.toml,line=2::"]);
}

/// The exit code, and standard output followed by standard error.
fn sim(arguments: &[&str]) -> (i32, String) {
    let output = Command::new(env!("CARGO_BIN_EXE_zipnet-sim"))
        .current_dir(&SWEPT.0)
        .args(arguments)
        .output()
        .unwrap();
    (output.status.code().unwrap(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

fn read(file: &str) -> Trace {
    Trace::read(File::open(SWEPT.0.join(file)).unwrap()).unwrap()
}

fn has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part} is missing in {text:?}");
    }
}
