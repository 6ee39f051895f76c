//! The coded layout on real processes, with the commands of `docs/publishing.md`.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::{fs, thread};

use nix::sys::signal::Signal;
use serde_json::{Value, json};

use crate::support::{
    Ended, Instance, NAME, Node, PATIENCE, Process, cpu_turn, patient, until, variables, zipnet,
};

/// Only one message of this size fits into a round.
const LARGE: usize = 10_240;

/// `zipnet local`. It stops its nodes after a failure too, which a killed process could not.
struct Local(Process);

impl Drop for Local {
    fn drop(&mut self) {
        if self.0.ended_within(std::time::Duration::ZERO).is_none() {
            self.0.signal(Signal::SIGTERM);
            self.0.ended_within(PATIENCE);
        }
    }
}

#[test]
fn thirty_two_writers_land_in_one_round() {
    let _turn = cpu_turn();
    let folder = tempfile::tempdir().unwrap();
    let keep = folder.path().to_str().unwrap();
    let arguments = ["local", "--layout", "coded", "--clients", "32", "--period", "3s", "--keep", keep];
    let arguments = [&arguments[..], &["--send-delay", "0"]].concat();
    let local = Local(Process::of("zipnet", &arguments, &variables([])));
    local.0.wait_text("every node is up");
    let round = until("32 clients report the same round", || {
        let mut writers: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        for line in local.0.lines().iter().filter(|line| line.raw.contains("client: message ")) {
            assert!(!line.raw.contains("message collided"), "{}", line.raw);
            if line.raw.contains("message landed") {
                let client = line.raw.split(' ').next().unwrap().to_owned();
                writers.entry(line.field("round").unwrap().to_owned()).or_default().insert(client);
            }
        }
        writers.into_iter().find(|(_, clients)| clients.len() == 32).map(|(round, _)| round)
    });

    let descriptor = format!("{keep}/descriptor.json");
    let receipts = format!("{keep}/receipts");
    let tail = ["tail", "--descriptor", &descriptor, "--from", &round, "--count", "1", "--format", "json"];
    let read = zipnet(&[&tail[..], &["--receipts", &receipts]].concat());
    let record = read.assert_code(0).json();
    let authors =
        slots(&record).map(|slot| slot["text"].as_str().unwrap().rsplit(' ').next().unwrap().to_owned());
    assert_eq!(BTreeSet::from_iter(authors), (1..=32).map(|number| format!("client-{number}")).collect());
    assert_eq!(status(&record), json!(["delivered", false, false]));

    let receipt = fs::read_dir(&receipts).unwrap().next().unwrap().unwrap().path();
    let verify = ["receipt", "verify", receipt.to_str().unwrap(), "--descriptor", &descriptor];
    zipnet(&verify).assert_code(0).assert_stdout("client-");
    zipnet(&[&verify[..], &["--servers", &"11".repeat(32)]].concat())
        .assert_code(1)
        .assert_stderr("has not signed");
    assert_eq!(zipnet(&["receipt", "keys", "--descriptor", &descriptor]).stdout.lines().count(), 3);
}

#[test]
fn large_binary_messages_land_with_and_without_repeats_and_pass_an_audit() {
    let mut run = Run::start();
    let alone = run.publish(0);
    assert_eq!(status(&run.record(&alone["round"])), json!(["delivered", false, false]));
    run.check_delivery(0, &alone);

    // The commands may straddle the start of a round.
    let repeated = until("messages that meet in one round", || {
        let published = thread::scope(|scope| {
            let run = &run;
            [0, 1, 2].map(|client| scope.spawn(move || run.publish(client))).map(|it| it.join().unwrap())
        });
        published.iter().enumerate().for_each(|(client, published)| run.check_delivery(client, published));
        published.into_iter().find(|published| run.record(&published["round"])["repeat"] == true)
    });
    assert!(run.records().iter().any(|record| status(record) == json!(["full", false, true])));

    let client = &run.instance.clients[0];
    client.tool(&["publish", &"x".repeat(LARGE + 1)]).assert_code(1).assert_stderr("at most 10240 bytes");
    let server = &run.instance.servers[0];
    for node in [server, &run.instance.aggregator, client] {
        node.tool(&["rounds"]).assert_code(0).assert_stdout("  verdict\n").assert_stdout("  delivered");
        let listed = node.data("/records").as_array().unwrap().last().unwrap().clone();
        assert_eq!(status(&listed), status(&run.record(&listed["round"])));
    }
    run.instance.with_rounds_paused(|| {
        let newest = format!("r{}", server.round());
        server.tool(&["parts", &newest]).assert_code(0).assert_stdout("zipnet parts 1");
    });

    run.check_archive(&repeated["round"]);
    run.check_audit();
}

/// A coded instance with audit logs, a reader and an archiver.
struct Run {
    instance: Instance,
    pins: String,
    tail: Process,
    archiver: Process,
}

impl Run {
    fn start() -> Self {
        let instance = Instance::start(3, |node| {
            node.set("ZIPNET_LAYOUT", "coded");
            node.set("ZIPNET_MAX_MESSAGE_BYTES", LARGE.to_string());
            patient(node);
            match node.role {
                "server" => node.set("ZIPNET_MIN_PARTICIPANTS", "3"),
                "aggregator" => {}
                _ => return,
            }
            node.set("ZIPNET_AUDIT_LOG", node.folder.with_file_name("audit").display().to_string());
        });
        let pins = instance.servers.iter().map(Node::id).collect::<Vec<_>>().join(",");
        let start = |command: &[&str]| {
            Process::of("zipnet", &[command, &reader_flags(&instance, &pins)].concat(), &variables([]))
        };
        let [files, archive] =
            ["files", "archive"].map(|name| instance.folder().join(name).display().to_string());
        let tail = start(&["tail", "--format", "json", "--save", &files, "--receipts", &files]);
        let archiver = start(&["archive", &archive]);
        tail.wait_for(0, "a record", |line| line.raw.contains("\"verdict\""));
        until("the archive has a record", || {
            (fs::read_to_string(format!("{archive}/index")).ok()?.split_whitespace().count() == 8)
                .then_some(())
        });
        Self { instance, pins, tail, archiver }
    }

    fn path(&self, name: &str) -> String {
        self.instance.folder().join(name).display().to_string()
    }

    fn publish(&self, client: usize) -> Value {
        let file = self.path(&format!("message-{client}"));
        fs::write(&file, message(client)).unwrap();
        let ended = self.instance.clients[client].tool(&["publish", "--file", &file, "--format", "json"]);
        let published = ended.assert_code(0).json();
        assert_eq!(json!([published["outcome"], published["participants"]]), json!(["landed", 3]));
        published
    }

    /// What the reader has printed.
    fn records(&self) -> Vec<Value> {
        self.tail.lines().iter().filter_map(|line| serde_json::from_str(&line.raw).ok()).collect()
    }

    fn record(&self, round: &Value) -> Value {
        until("a confirmed record", || {
            self.records().into_iter().find(|record| record["round"] == *round && record["confirmed"] == true)
        })
    }

    /// The reported round has the message: in JSON, in a file and in a valid receipt.
    fn check_delivery(&self, client: usize, published: &Value) {
        let (record, digits) = (self.record(&published["round"]), hex::encode(message(client)));
        assert_eq!(record["slots"], json!([{ "slot": 0, "hex": digits }]));
        let name = format!("{}-r{}-0", &record["log"].as_str().unwrap()[..10], record["round"]);
        let file = PathBuf::from(self.path("files")).join(name);
        assert_eq!(fs::read(file.with_extension("bin")).unwrap(), message(client));
        let receipt = file.with_extension("tlog-proof");
        let verified = zipnet(&["receipt", "verify", receipt.to_str().unwrap(), "--servers", &self.pins]);
        verified.assert_code(0).assert_stdout(&format!("    0x{digits}\n"));
    }

    /// The archive supplies a record that no node has any more. Stops the aggregator.
    fn check_archive(&mut self, round: &Value) {
        // The servers keep only eight records.
        self.instance.wait_rounds(10);
        let expected = self.record(round);
        self.instance.servers[0]
            .wait_archived(&self.instance.folder().join("archive"), round.as_u64().unwrap());
        self.tail.stop();
        self.instance.aggregator.stop();
        let (round, archive) = (round.to_string(), self.path("archive"));
        let command = ["tail", "--format", "json", "--from", &round, "--count", "1", "--archive", &archive];
        let read = zipnet(&[&command[..], &reader_flags(&self.instance, &self.pins)].concat());
        assert_eq!(read.assert_code(0).json(), expected);
        self.archiver.stop();
    }

    fn check_audit(&mut self) {
        self.instance.servers.iter_mut().for_each(Node::stop);
        let lines: String = self.records().iter().map(|record| format!("{record}\n")).collect();
        let scenario = self.path("incident.toml");
        self.audit(&lines, &["--extract", &scenario]).assert_code(0).assert_stdout("verified     broadcasts");
        let text = fs::read_to_string(&scenario).unwrap();
        assert!(
            text.contains(r#"params = { layout = "coded", row_bytes = 32, max_message_bytes = 10240 }"#),
            "{text}"
        );
        zipnet_scenarios_format::read("incident", &text)
            .unwrap_or_else(|mistakes| panic!("{mistakes:?}\n{text}"));

        // Trailing zeros are part of what the servers sign.
        let digits = hex::encode(message(0));
        let shortened = lines.replace(&digits, digits.strip_suffix("00").unwrap());
        self.audit(&shortened, &[]).assert_code(1).assert_stdout("signed different messages");
        let relabelled = lines.replace(r#""verdict":"full""#, r#""verdict":"garbled""#);
        self.audit(&relabelled, &[]).assert_code(1).assert_stdout("a different verdict");
    }

    fn audit(&self, broadcasts: &str, flags: &[&str]) -> Ended {
        let (logs, file) = (self.path("audit"), self.path("broadcasts.jsonl"));
        fs::write(&file, broadcasts).unwrap();
        zipnet(&[&["audit", &logs, "--servers", &self.pins, "--broadcasts", &file], flags].concat())
    }
}

fn reader_flags<'a>(instance: &'a Instance, pins: &'a str) -> Vec<&'a str> {
    let peers = ["--instance", NAME, "--bootstrap", &instance.servers[0].peer, "--servers", pins];
    [peers, ["--listen", "127.0.0.1:0", "--layout", "coded", "--max-message-bytes", "10240"]].concat()
}

/// Every byte value, followed by zeros.
fn message(client: usize) -> Vec<u8> {
    let mut bytes: Vec<u8> = (0..=u8::MAX).cycle().skip(client).take(LARGE - 100).collect();
    bytes.resize(LARGE, 0);
    bytes
}

fn slots(record: &Value) -> impl Iterator<Item = &Value> {
    record["slots"].as_array().unwrap().iter()
}

fn status(record: &Value) -> Value {
    json!([record["verdict"], record["repeat"], record["continues"]])
}
