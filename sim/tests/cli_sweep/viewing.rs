//! Tests the tools that inspect runs: the HTML report, `export`, `query` and `explore`.

use std::fs::{self, File};
use std::io::Write as _;
use std::sync::LazyLock;

use zipnet_reports::events::Events;
use zipnet_reports::timeline::spans;
use zipnet_reports_format::trace::{Trace, Writer};

use super::sweep;
use crate::folder::Folder;
use crate::support::{Said, has, has_all, json_lines, on_terminal};

const FAILING: &str = "traces/runbooks-01-cold-start-seed-0.trace";

/// A folder with the traces of two runs that fail and one that holds, and what the failing sweep printed.
static SWEPT: LazyLock<(Folder, String)> = LazyLock::new(|| {
    let folder = Folder::with_scenarios("viewing");
    folder.exits("run scenarios/canaries/append-synced.toml --seed 0 --traces traces --trace-all", 0);
    let said = folder.run(&sweep("--seeds 2 --defect chain-records --traces traces --report page.html"));
    (folder, said.out)
});

#[test]
fn a_failing_sweep_ends_with_its_clusters_and_its_page_draws_them() {
    let (folder, said) = &*SWEPT;
    has(said, "2 failing runs, 1 cluster\n     2  violated: chain (server) with the defect chain-records");
    let parts =
        ["What led to it", "r2 finalized", "class=\"message cause", "Anonymity of rounds", "2 of 2 runs"];
    has_all(&folder.read("page.html"), &parts);
    let page = folder.read("page.html");
    let (link, _) = page.split_once("\">Open its trace").unwrap();
    has(&folder.read(link.rsplit('"').next().unwrap()), "id=\"viewer\"");
}

#[test]
fn the_timeline_understands_the_events_of_this_build() {
    let trace = read("traces/canaries-append-synced-seed-0.trace");
    let labels: Vec<_> = spans(&Events::read(&trace.events)).into_iter().map(|span| span.label).collect();
    has_all(&labels.join("\n"), &["baseline", "r1 finalized", "crashed", "cut links", "in use"]);
}

#[test]
fn every_event_is_exported_and_every_delivery_names_its_sending() {
    let export = |flags| folder().exits(&format!("export {FAILING} --to ndjson {flags}"), 0).all();
    let events = json_lines(&export(""));
    assert_eq!(events.len(), read(FAILING).events.lines().count());
    let deliveries: Vec<_> = events.iter().filter(|event| event["kind"] == "delivered").collect();
    assert!(deliveries.len() > 100);
    for delivery in deliveries {
        let sending = &events[usize::try_from(delivery["message"]["sent"].as_u64().unwrap()).unwrap()];
        assert_eq!(
            (&sending["message"]["to"], &sending["message"]["delivered"]),
            (&delivery["node"], &delivery["event"])
        );
    }
    assert_eq!(export("--from 5 --until 7").lines().count(), 3);
}

#[test]
fn a_query_tells_failing_runs_from_those_that_hold() {
    let mut query = folder().command("query traces --event RoundFinalized --within 1s");
    let said = Said::of(query.args(["--before", "note violated"])).exits(0).all();
    has(&said, "2 traces of 3, 2 of 2 that fail, 0 of 1 that hold\n2 failing runs, 1 cluster");
    let inverted = Said::of(query.args(["--invert", "--format", "json"])).out;
    assert_eq!(json_lines(&inverted)[0]["verdict"], "held");
    folder().exits("query traces --event no-such-thing", 4);
}

#[test]
fn what_cannot_be_done_is_said() {
    for (arguments, part) in [
        ("export TRACE --to html --until 99999999", "there is no event 99999999"),
        ("export TRACE --to shiviz --from 2 --until 1", "a later event"),
        ("export TRACE --to shiviz --out /dev/full", "failed to write"),
        ("query page.html", "not a trace"),
        ("query traces --event (", "open group"),
        ("query traces --after kill", "--event"),
        ("explore TRACE", "needs a terminal"),
    ] {
        has(&folder().exits(&arguments.replace("TRACE", FAILING), 78).all(), part);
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
    let mut writer = Writer::new(File::create(folder().0.join("hostile")).unwrap(), &header).unwrap();
    write!(writer, "{0} {0} {evil} note kill #\n{events}0 0  {evil} #\n{0} 0 - fault cut #\n", u64::MAX)
        .unwrap();
    writeln!(writer, "0 0 n0 effect {} #00", serde_json::json!({ "event": "warning", "text": evil }))
        .unwrap();
    writer.finish(&result).unwrap();
    folder().exits("export hostile --to perfetto --out hostile.pftrace", 0);
    for arguments in [
        "export --to html",
        "export --to shiviz",
        "export --to ndjson",
        "query --event script",
        "query --format json",
    ] {
        let said = folder().exits(&format!("{arguments} hostile"), 0).all();
        assert!(said.contains("script") && !said.contains(['\x1b', '\u{9b}']), "{arguments}");
        let is_for_a_browser = arguments.ends_with("html") || arguments.ends_with("shiviz");
        assert!(!(is_for_a_browser && said.contains("<script>")), "{arguments}");
    }
}

#[test]
fn a_damaged_trace_is_used_and_proves_nothing() {
    let bytes = [fs::read(folder().0.join(FAILING)).unwrap(), b"torn".to_vec()].concat();
    folder().write("damaged", bytes);
    has(&folder().exits("export damaged --to html", 3).all(), "The last events");
    folder().exits("query damaged --event no-such-thing", 3);
}

#[test]
fn the_explorer_shows_the_state_that_a_replay_does_and_gives_the_terminal_back() {
    let explore = format!("explore {FAILING}");
    let screens = on_terminal(&folder().0, "stty rows 200 cols 300", &explore, ":2000\nsq").exits(0).out;
    assert!(screens.ends_with("\x1b[?1049l"), "the last line is {:?}", screens.rsplit("\x1b[2K").next());
    let replayed = folder().exits(&format!("replay {FAILING} --until 2000"), 0).all();
    assert!(replayed.split_once("after event").unwrap().1.lines().all(|line| line.len() <= 80), "{replayed}");
    let (_, status) = replayed.split_once("\nserver-1\n").expect(&replayed);
    has_all(&screens, &status.lines().take(5).map(str::trim).collect::<Vec<_>>());
}

#[test]
fn an_invalid_scenario_is_annotated_at_its_line() {
    let folder = Folder::empty("annotated");
    folder.write("wrong.toml", "schema = 1\ntitle = \n");
    let said = Said::of(folder.command("run wrong.toml").env("GITHUB_ACTIONS", "true"));
    has_all(&said.err, &["::error file=", "wrong.toml,line=2::"]);
}

fn folder() -> &'static Folder {
    &SWEPT.0
}

fn read(file: &str) -> Trace {
    Trace::read(File::open(folder().0.join(file)).unwrap()).unwrap()
}
