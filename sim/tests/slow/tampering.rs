//! Exit code 0 means that everything expected was present, recomputed and equal.
//!
//! Each test gives a verifying command a valid input, which must pass, and then changed copies with correct hashes, which must
//! not. Changes are drawn from fixed seeds. What a command cannot know, such as measured times, is left unchanged.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::fs::{self, File};
use std::io::Write as _;

use flate2::Compression;
use flate2::write::ZlibEncoder;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use zipnet_reports_format::RunResult;
use zipnet_reports_format::trace::{Header, Trace, Writer};
use zipnet_sim_world::random::Random;

use crate::folder::{Folder, HEALTHY};
use crate::support::json_lines;

mod failures;

/// The JSON pointers of all numbers, strings and booleans below `at`.
fn leaves(value: &Value, at: &str) -> Vec<String> {
    let keys: Vec<String> = match value.pointer(at).unwrap() {
        Value::Object(fields) => fields.keys().map(|key| key.replace('~', "~0").replace('/', "~1")).collect(),
        Value::Array(items) => (0..items.len()).map(|index| index.to_string()).collect(),
        Value::Null => Vec::new(),
        Value::Bool(_) | Value::Number(_) | Value::String(_) => return vec![at.to_owned()],
    };
    keys.iter().flat_map(|key| leaves(value, &format!("{at}/{key}"))).collect()
}

/// Replaces a leaf by another value of its type. Hexadecimal digits stay hexadecimal, and verdicts stay verdicts.
fn edit(value: &mut Value, pointer: &str) {
    let leaf = value.pointer_mut(pointer).unwrap();
    *leaf = match &*leaf {
        Value::Bool(flag) => json!(!*flag),
        Value::Number(number) => match number.as_u64() {
            Some(count) => json!(count + 1),
            None => json!(number.as_f64().unwrap().floor() + 1.0),
        },
        Value::String(text) => match text.as_str() {
            "held" => json!("violated"),
            "violated" => json!("held"),
            "done" => json!("failed"),
            "failed" | "unfinished" => json!("done"),
            _ => {
                let first = if text.starts_with('0') { '1' } else { '0' };
                Value::String([first].into_iter().chain(text.chars().skip(1)).collect())
            }
        },
        Value::Null | Value::Array(_) | Value::Object(_) => panic!("{pointer} is not a leaf"),
    };
}

fn print_lines(lines: &[Value]) -> String {
    lines.iter().map(|line| line.to_string() + "\n").collect()
}

/// The content of a trace, in a form that is easy to change.
#[derive(Clone)]
struct Content {
    header: Header,
    /// With their line ends.
    events: Vec<String>,
    result: Value,
}

/// A description of a change, and the changed file.
type Changed = (String, Vec<u8>);

/// Changes a list of events at an index.
type EventChange = fn(&mut Vec<String>, usize);

impl Content {
    /// Makes a run that violates a property, and keeps its trace as `original.trace`.
    fn of_failing_run(folder: &Folder) -> Self {
        folder.exits_in("run a.toml --seed 0 --defect chain-records --traces .", &[1], "the original run");
        let original = folder.0.join("original.trace");
        fs::rename(folder.0.join("a-seed-0.trace"), &original).unwrap();
        let trace = Trace::read(File::open(original).unwrap()).unwrap();
        Self {
            header: trace.header,
            events: trace.events.split_inclusive('\n').map(str::to_owned).collect(),
            result: serde_json::from_str(&trace.result.unwrap().to_line()).unwrap(),
        }
    }

    fn written(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        let mut writer = Writer::new(&mut bytes, &self.header).unwrap();
        writer.write_all(self.events.concat().as_bytes()).unwrap();
        writer.finish(&RunResult::from_line(&format!("{}\n", self.result)).unwrap()).unwrap();
        bytes
    }

    fn changed(&self, case: &str, change: impl FnOnce(&mut Self)) -> Changed {
        let mut copy = self.clone();
        change(&mut copy);
        (case.to_owned(), copy.written())
    }

    /// One change of each kind, at a random event.
    fn changed_events(&self, random: &mut Random) -> Vec<Changed> {
        let kinds: [(&str, EventChange); 6] = [
            ("dropped", |events, at| drop(events.remove(at))),
            ("dropped with all later ones", |events, at| events.truncate(at)),
            ("duplicated", |events, at| events.insert(at, events[at].clone())),
            ("swapped with the next one", |events, at| events.swap(at, at + 1)),
            ("at another time", |events, at| events[at] = events[at].replacen(' ', " 1", 1)),
            ("with another detail", |events, at| events[at] = events[at].replacen('#', "more #", 1)),
        ];
        let change = |(kind, change): (&str, EventChange)| {
            let at = random.index(self.events.len() - 1);
            self.changed(&format!("event {at} {kind}"), |copy| change(&mut copy.events, at))
        };
        kinds.into_iter().map(change).collect()
    }

    /// One random leaf of each field of the result and of its failure, apart from the fields in `except`.
    fn result_fields(&self, random: &mut Random, except: &[&str]) -> Vec<String> {
        let fields = ["", "/failure"].into_iter().flat_map(|parent| {
            let names = self.result.pointer(parent).unwrap().as_object().unwrap().keys();
            names.map(move |name| format!("{parent}/{name}"))
        });
        let always = ["/kind", "/schema", "/cpu_s", "/wall_s", "/failure"];
        let fields = fields.filter(|field| !always.iter().chain(except).any(|name| *name == field.as_str()));
        fields.filter_map(|field| random.pick(&leaves(&self.result, &field)).cloned()).collect()
    }

    fn changed_result(&self, pointer: &str) -> Changed {
        self.changed(&format!("{pointer} of the result edited"), |copy| edit(&mut copy.result, pointer))
    }

    /// The texts of six blocks: the header, four parts of the events, and the result.
    fn blocks(&self) -> Vec<String> {
        let mut blocks = vec![serde_json::to_string(&self.header).unwrap() + "\n"];
        blocks.extend(self.events.chunks(self.events.len().div_ceil(4)).map(|part| part.concat()));
        blocks.push(format!("{}\n", self.result));
        blocks
    }
}

/// A trace with a block for each text. The real writer would put all events of a short run into one block.
fn packed(blocks: &[String]) -> Vec<u8> {
    let mut bytes = b"zipnet trace 2\n".to_vec();
    let mut chain: [u8; 32] = Sha256::digest(&bytes).into();
    for text in blocks {
        let mut stream = ZlibEncoder::new(Vec::new(), Compression::fast());
        stream.write_all(text.as_bytes()).unwrap();
        let stream = stream.finish().unwrap();
        chain = Sha256::new().chain_update(chain).chain_update(&stream).finalize().into();
        bytes.extend(u32::try_from(stream.len()).unwrap().to_le_bytes());
        bytes.extend(stream);
        bytes.extend(chain);
    }
    bytes
}

const REPLAY: &str = "replay copy.trace";
const DIFFS: [&str; 2] = ["diff original.trace copy.trace", "diff copy.trace original.trace"];

/// Gives each changed trace to each command.
#[track_caller]
fn assert_traces(folder: &Folder, traces: Vec<Changed>, commands: &[&str], codes: &[i32]) {
    assert!(!traces.is_empty());
    for (case, bytes) in traces {
        folder.write("copy.trace", bytes);
        for command in commands {
            folder.exits_in(command, codes, &case);
        }
    }
}

#[test]
fn replay_and_diff_confirm_an_unchanged_trace_and_say_what_they_compared() {
    let folder = Folder::new("tampering-unchanged", &[]);
    let content = Content::of_failing_run(&folder);
    let covered = format!("events 0 to {}", content.events.len() - 1);
    for bytes in [content.written(), packed(&content.blocks())] {
        folder.write("copy.trace", bytes);
        for command in [REPLAY, DIFFS[0]] {
            let said = folder.exits_in(command, &[0], "unchanged").out;
            let said = said.split_whitespace().collect::<Vec<_>>().join(" ");
            assert!(said.contains("compared the result, ") && said.ends_with(&covered), "{said}");
        }
    }
}

#[test]
fn replay_and_diff_notice_a_changed_event() {
    let (folder, mut random) = (Folder::new("tampering-events", &[]), Random::new(1));
    let content = Content::of_failing_run(&folder);
    assert_traces(&folder, content.changed_events(&mut random), &[REPLAY], &[5]);
    for _ in 0..2 {
        assert_traces(&folder, content.changed_events(&mut random), &DIFFS, &[5]);
    }
}

#[test]
fn replay_notices_a_changed_result() {
    let (folder, mut random) = (Folder::new("tampering-replayed-result", &[]), Random::new(2));
    let content = Content::of_failing_run(&folder);
    // Each case costs a run, so most fields are only sampled.
    let mut pointers = content.result_fields(&mut random, &[]);
    random.shuffle(&mut pointers);
    pointers.truncate(6);
    pointers.extend(["/verdict", "/build", "/failure/property", "/failure/detail"].map(str::to_owned));
    let traces = pointers.iter().map(|pointer| content.changed_result(pointer)).collect();
    assert_traces(&folder, traces, &[REPLAY], &[5]);
}

#[test]
fn diff_notices_a_change_in_any_field_of_the_result() {
    let (folder, mut random) = (Folder::new("tampering-compared-result", &[]), Random::new(3));
    let content = Content::of_failing_run(&folder);
    // Two builds, or two files with other names and comments, can give the same run.
    let except = ["/build", "/scenario", "/text", "/failure/file", "/failure/line", "/failure/reproduce"];
    let pointers = content.result_fields(&mut random, &except);
    assert!(pointers.len() >= 20, "{pointers:?}");
    let traces = pointers.iter().map(|pointer| content.changed_result(pointer)).collect();
    assert_traces(&folder, traces, &DIFFS[..1], &[5]);
}

#[test]
fn replay_notices_a_changed_header() {
    let (folder, mut random) = (Folder::new("tampering-header", &[]), Random::new(4));
    let content = Content::of_failing_run(&folder);
    let traces = vec![
        content.changed("another seed", |copy| copy.header.seed = random.range(1, 1_000)),
        content.changed("no defect", |copy| copy.header.defect = None),
        content.changed("another file name", |copy| copy.header.scenario.insert(0, 'b')),
        content.changed("another text", |copy| copy.header.text.push_str("# A comment.\n")),
        content.changed("another build", |copy| copy.header.build.binary = "0".repeat(64)),
        content.changed("the first event declared missing", |copy| copy.header.whole_from = 1),
    ];
    assert_traces(&folder, traces, &[REPLAY], &[5]);
}

#[test]
fn a_status_is_printed_only_if_the_trace_is_repeated_up_to_its_event() {
    let (folder, mut random) = (Folder::new("tampering-inspected", &[]), Random::new(11));
    let content = Content::of_failing_run(&folder);
    let mut traces = content.changed_events(&mut random);
    traces.push(content.changed("another seed", |copy| copy.header.seed = 1));
    let until = format!("{REPLAY} --until {}", content.events.len() - 1);
    assert_traces(&folder, traces, &[&until], &[5]);

    let late = || vec![content.changed("a late event dropped", |copy| drop(copy.events.remove(900)))];
    assert_traces(&folder, late(), &["replay copy.trace --until 800 --inspect server-1"], &[0]);
    assert_traces(&folder, late(), &["replay copy.trace --inspect server-1"], &[5]);
    let cut = vec![("cut".to_owned(), packed(&content.blocks()[..2]))];
    assert_traces(&folder, cut, &[&until], &[3]);
}

#[test]
fn replay_and_diff_notice_a_dropped_or_moved_block() {
    let (folder, mut random) = (Folder::new("tampering-blocks", &[]), Random::new(5));
    let blocks = Content::of_failing_run(&folder).blocks();
    let changed = |case: &str, change: &dyn Fn(&mut Vec<String>)| {
        let mut copy = blocks.clone();
        change(&mut copy);
        vec![(case.to_owned(), packed(&copy))]
    };
    let (at, commands) = (1 + random.index(3), [REPLAY, DIFFS[0], DIFFS[1]]);
    assert_traces(&folder, changed("no header", &|it| drop(it.remove(0))), &commands, &[78]);
    assert_traces(&folder, changed("no result", &|it| drop(it.pop())), &commands, &[3]);
    assert_traces(&folder, changed("events dropped", &|it| drop(it.remove(at))), &commands, &[5]);
    assert_traces(&folder, changed("events swapped", &|it| it.swap(at, at + 1)), &commands, &[5]);
}

#[test]
fn a_cut_or_damaged_trace_is_inconclusive() {
    let (folder, mut random) = (Folder::new("tampering-cut", &[]), Random::new(6));
    let content = Content::of_failing_run(&folder);
    let bytes = content.written();
    let mut traces = vec![("the last byte cut".to_owned(), bytes[..bytes.len() - 1].to_vec())];
    for _ in 0..2 {
        // The header is within the first tenth.
        let at = bytes.len() / 10 + random.index(bytes.len() * 8 / 10);
        let mut flipped = bytes.clone();
        flipped[at] ^= 1;
        traces.push((format!("cut at byte {at}"), bytes[..at].to_vec()));
        traces.push((format!("byte {at} flipped"), flipped));
    }
    assert_traces(&folder, traces, &[REPLAY, DIFFS[0], "diff copy.trace copy.trace"], &[3]);
}

/// The lines of both shards of a sweep of four seeds: two runs, the scenario and the sweep in each.
fn two_shards(folder: &Folder, arguments: &str, code: i32) -> [Vec<Value>; 2] {
    [1, 2].map(|index| {
        let command =
            format!("run {arguments} --shard {index}/2 --jobs 1 --check-determinism 0 --format json");
        let lines = json_lines(&folder.exits_in(&command, &[code], "a shard").out);
        let kinds: Vec<_> = lines.iter().map(|line| line["kind"].as_str().unwrap()).collect();
        assert_eq!(kinds, ["run", "run", "scenario", "sweep"]);
        lines
    })
}

/// Merges a file for each list of lines.
#[track_caller]
fn assert_merge(folder: &Folder, shards: &[Vec<Value>], codes: &[i32], case: &str) -> String {
    let mut command = "merge".to_owned();
    for (index, lines) in shards.iter().enumerate() {
        let name = format!("{index}.jsonl");
        folder.write(&name, print_lines(lines));
        command = format!("{command} {name}");
    }
    folder.exits_in(&command, codes, case).out
}

#[test]
fn merge_needs_each_shard_of_each_plan_once() {
    let folder = Folder::new("tampering-shards", &[]);
    folder.write("b.toml", HEALTHY);
    let [one, two] = two_shards(&folder, "a.toml --seeds 4", 0);
    let said = assert_merge(&folder, &[two.clone(), one.clone()], &[0], "unchanged");
    assert!(said.contains("2 of 2 shards"), "{said}");
    for (index, shard) in [&one, &two].into_iter().enumerate() {
        let said = assert_merge(&folder, core::slice::from_ref(shard), &[3], "one shard");
        assert!(said.contains(&format!("shard {}/2 is missing", 2 - index)), "{said}");
        assert_merge(&folder, &[shard.clone(), shard.clone()], &[78], "a shard in place of the other");
        assert_merge(&folder, &[one.clone(), two.clone(), shard.clone()], &[78], "a duplicate");
    }
    for other in ["a.toml --seeds 4..7", "b.toml --seeds 4"] {
        let [three, four] = two_shards(&folder, other, 0);
        assert_merge(&folder, &[one.clone(), four.clone()], &[3], "halves of two plans");
        let all = [one.clone(), two.clone(), three, four];
        assert_merge(&folder, &all, &[0], "two whole plans");
        for dropped in 0..all.len() {
            let mut rest = all.to_vec();
            rest.remove(dropped);
            assert_merge(&folder, &rest, &[3], &format!("shard {dropped} of two plans dropped"));
        }
    }
}

#[test]
fn merge_notices_a_dropped_line_and_a_cut_file() {
    let (folder, mut random) = (Folder::new("tampering-lines", &[]), Random::new(7));
    let shards = two_shards(&folder, "a.toml --seeds 4", 0);
    for shard in 0..2 {
        for line in 0..4 {
            let mut copy = shards.clone();
            copy[shard].remove(line);
            assert_merge(&folder, &copy, &[3], &format!("line {line} of shard {shard} dropped"));
        }
        // Only the plan still shows that the run is missing.
        let mut copy = shards.clone();
        let lines = &mut copy[shard];
        let dropped = lines.remove(random.index(2));
        lines[1]["counts"] = lines[0]["counts"].clone();
        for field in ["simulated_s", "cpu_s"] {
            lines[1][field] = lines[0][field].clone();
            lines[2][field] = lines[0][field].clone();
        }
        for (line, field) in [(1, "seeds"), (1, "runs"), (1, "held"), (2, "runs"), (2, "passed")] {
            lines[line][field] = json!(1);
        }
        let repeated = u64::from(lines[0]["repeated"] == true);
        lines[1]["repeated"] = json!(repeated);
        lines[2]["repeated"] = json!(repeated);
        let said = assert_merge(&folder, &copy, &[3], "a run dropped and the totals corrected");
        assert!(said.contains(&format!("no shard has seed {} of a.toml", dropped["seed"])), "{said}");
    }
    assert_merge(&folder, &shards, &[0], "unchanged");
    let text = print_lines(&shards[1]);
    for _ in 0..20 {
        // A file that only lacks its last line end is complete.
        let at = random.index(text.len() - 1);
        folder.write("1.jsonl", &text.as_bytes()[..at]);
        folder.exits_in("merge 0.jsonl 1.jsonl", &[3], &format!("cut at byte {at}"));
    }
}

#[test]
fn merge_notices_an_edited_count_or_verdict() {
    let (folder, mut random) = (Folder::new("tampering-counts", &[]), Random::new(8));
    let shards = two_shards(&folder, "a.toml --seeds 4", 0);
    assert_merge(&folder, &shards, &[0], "unchanged");
    let of_run = ["/verdict", "/seed", "/scenario", "/text", "/build", "/counts"].as_slice();
    let of_scenario = ["/scenario", "/runs", "/held", "/counts"].as_slice();
    let of_sweep =
        ["/scenarios", "/runs", "/passed", "/failed", "/exit", "/shard", "/plan", "/build/binary"].as_slice();
    for (line, fields) in [of_run, of_run, of_scenario, of_sweep].into_iter().enumerate() {
        for field in fields {
            for (shard, lines) in shards.iter().enumerate() {
                let pointer = random.pick(&leaves(&lines[line], field)).unwrap().clone();
                let mut copy = shards.clone();
                edit(&mut copy[shard][line], &pointer);
                let case = format!("{pointer} in line {line} of shard {shard} edited");
                assert_merge(&folder, &copy, &[1, 3, 78], &case);
            }
        }
    }
}

#[test]
fn merge_does_not_pass_failed_runs_that_were_marked_as_held() {
    let folder = Folder::new("tampering-verdicts", &[]);
    folder.write("a.toml", format!("{HEALTHY}check.leaders = {{ exactly = 0 }}\n"));
    let mut shards = two_shards(&folder, "a.toml --seeds 4", 1);
    assert_merge(&folder, &shards, &[1], "unchanged");
    for run in shards.iter_mut().flat_map(|lines| &mut lines[..2]) {
        run["verdict"] = json!("held");
    }
    assert_merge(&folder, &shards, &[1, 3], "verdicts edited");
    for run in shards.iter_mut().flat_map(|lines| &mut lines[..2]) {
        run.as_object_mut().unwrap().remove("failure").unwrap();
    }
    assert_merge(&folder, &shards, &[1, 3], "verdicts edited and failures removed");
    for lines in &mut shards {
        (lines[2]["held"], lines[3]["passed"]) = (json!(2), json!(2));
    }
    assert_merge(&folder, &shards, &[1, 3], "the totals edited too");
}

/// Unpacks the state of a real server into the folder, and returns the three records that a reader saved. The first two have
/// a message.
fn stored_server(folder: &Folder) -> Vec<Value> {
    folder.unpack_server(&["log.redb", "machine.redb"]);
    let records = json_lines(&folder.read("records.jsonl"));
    let said = assert_conform(folder, &records, &[0], "unchanged");
    assert!(said.contains("compared 3 of 3 records with their messages, rounds r1 to r127"), "{said}");
    records
}

const CONFORM: &str = "conform . --records records.jsonl";

#[track_caller]
fn assert_conform(folder: &Folder, records: &[Value], codes: &[i32], case: &str) -> String {
    folder.write("records.jsonl", print_lines(records));
    folder.exits_in(CONFORM, codes, case).out
}

#[test]
fn conform_notices_an_edited_field() {
    let (folder, mut random) = (Folder::new("tampering-fields", &[]), Random::new(9));
    let records = stored_server(&folder);
    for _ in 0..2 {
        let line = random.index(2);
        // A record that says `confirmed: false` claims less, and is still true.
        for pointer in leaves(&records[line], "").into_iter().filter(|pointer| pointer != "/confirmed") {
            let mut copy = records.clone();
            edit(&mut copy[line], &pointer);
            assert_conform(&folder, &copy, &[5], &format!("{pointer} of record {line} edited"));
        }
    }
}

#[test]
fn conform_notices_dropped_added_and_swapped_messages_and_rounds() {
    let (folder, mut random) = (Folder::new("tampering-messages", &[]), Random::new(10));
    let records = stored_server(&folder);
    let differs = |case: &str, change: &dyn Fn(&mut Vec<Value>)| {
        let mut copy = records.clone();
        change(&mut copy);
        assert_conform(&folder, &copy, &[5], case);
    };
    for line in 0..2 {
        differs("a message dropped", &|copy| copy[line]["slots"] = json!([]));
    }
    for line in 0..3 {
        let message = json!({ "slot": random.below(64), "text": "added" });
        differs("a message added", &|copy| copy[line]["slots"].as_array_mut().unwrap().push(message.clone()));
    }
    for field in ["slots", "round", "digest", "checkpoint"] {
        let one = random.index(3);
        let other = (one + 1) % 3;
        differs(&format!("{field} of records {one} and {other} swapped"), &|copy| {
            copy[one][field] = records[other][field].clone();
            copy[other][field] = records[one][field].clone();
        });
    }
    // A reader may start late or stop early, so only a gap shows that a round was dropped.
    differs("a round dropped", &|copy| drop(copy.remove(1)));
    assert_conform(&folder, &[], &[4], "all rounds dropped");

    let text = print_lines(&records);
    let last = text.trim_end().rfind('\n').unwrap() + 1;
    let at = last + 1 + random.index(text.len() - last - 2);
    folder.write("records.jsonl", &text.as_bytes()[..at]);
    folder.exits_in(CONFORM, &[65], &format!("cut at byte {at}"));
}

#[test]
fn conform_accepts_only_the_order_of_a_reader() {
    let folder = Folder::new("tampering-order", &[]);
    let records = stored_server(&folder);
    for (order, code) in [(&[2, 1, 0][..], 5), (&[0, 2, 1], 5), (&[1, 0, 1, 2], 5), (&[0, 1, 0, 1, 2], 0)] {
        let lines = Vec::from_iter(order.iter().map(|place: &usize| records[*place].clone()));
        assert_conform(&folder, &lines, &[code], &format!("{order:?}"));
    }
}

#[test]
fn conform_accepts_a_new_field_unless_it_resembles_a_standard_one() {
    let folder = Folder::new("tampering-names", &[]);
    let records = stored_server(&folder);
    for (object, name, code) in [
        ("", "Slots", 5),
        ("", "\u{17f}lots", 5),
        ("", "chec\u{212a}_point", 5),
        ("", "gap", 5),
        ("/slots/0", "TEXT", 5),
        ("", "received_at", 0),
    ] {
        let mut copy = records.clone();
        copy[0].pointer_mut(object).unwrap()[name] = json!([{ "slot": 0, "text": "forged" }]);
        assert_conform(&folder, &copy, &[code], name);
    }
}

#[test]
fn conform_skips_no_line() {
    let folder = Folder::new("tampering-gaps", &[]);
    let records = stored_server(&folder);
    let gap = json!({ "gap": { "log": records[0]["log"], "from": 128, "oldest": 130 } });
    let said = assert_conform(&folder, &[&records[..], core::slice::from_ref(&gap)].concat(), &[3], "a gap");
    assert!(said.contains("the reader missed the records from r128 until r130"), "{said}");

    let mut forged = records[2].clone();
    forged["slots"] = json!([{ "slot": 0, "text": "forged" }]);
    for disguise in [&Value::Null, &gap["gap"]] {
        let line = format!("{{\"gap\":{disguise},{}", &forged.to_string()[1..]);
        folder.write("records.jsonl", print_lines(&records[..2]) + &line);
        folder.exits_in(CONFORM, &[5], "a record that begins as a gap does");
    }
}
