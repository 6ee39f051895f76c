//! Files that earlier releases wrote open in this build, with all their content. See `fixtures/README.md`.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use flate2::read::GzDecoder;
use serde_json::Value;
use zipnet::InclusionProof;

use crate::support::{Instance, Node, run, until};

mod changed;
mod deployments;
mod descriptors;
mod folders;
mod independent;
mod interface;
mod members;
mod offers;
mod savings;

fn fixture(path: &str) -> String {
    format!("{}/tests/fixtures/{path}", env!("CARGO_MANIFEST_DIR"))
}

fn text(path: &str) -> String {
    fs::read_to_string(fixture(path)).unwrap()
}

fn json(text: &str) -> Value {
    serde_json::from_str(text).unwrap()
}

fn json_lines(text: &str) -> Vec<Value> {
    text.lines().map(json).collect()
}

fn entries(folder: impl AsRef<Path>) -> Vec<PathBuf> {
    let mut paths: Vec<_> = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    paths
}

/// Runs a binary, expects exit code 0, and returns its standard output.
fn output(name: &str, arguments: &[&str]) -> String {
    let ended = run(name, arguments, &crate::support::for_tests());
    assert_eq!(ended.code, 0, "{arguments:?}: {}{}", ended.stdout, ended.stderr);
    ended.stdout
}

/// Whether everything in `expected` is in `actual`, whose objects may have more fields.
fn contains(actual: &Value, expected: &Value) -> bool {
    match (actual, expected) {
        (Value::Object(_), Value::Object(fields)) => {
            fields.iter().all(|(name, field)| contains(&actual[name], field))
        }
        (Value::Array(actual), Value::Array(expected)) => {
            actual.len() == expected.len()
                && actual.iter().zip(expected).all(|(one, other)| contains(one, other))
        }
        _ => actual == expected,
    }
}

#[track_caller]
fn assert_contains(actual: &Value, expected: &Value) {
    assert!(contains(actual, expected), "expected {expected:#}\nfound {actual:#}");
}

/// The peer id in a stored state folder.
fn stored_id(node: &str) -> String {
    text(&format!("8f9bb1c/state/{node}/address")).split('@').next().unwrap().to_owned()
}

fn stored_servers() -> String {
    ["server-1", "server-2", "server-3"].map(stored_id).join(",")
}

/// Copies a stored folder, and decompresses its gzipped files.
fn unpack(from: impl AsRef<Path>, to: &Path) {
    fs::create_dir(to).unwrap();
    for path in entries(from) {
        let name = path.file_name().unwrap().to_str().unwrap();
        if path.is_dir() {
            unpack(path.as_path(), &to.join(name));
            continue;
        }
        match name.strip_suffix(".gz") {
            Some(name) => {
                let mut packed = GzDecoder::new(File::open(&path).unwrap());
                io::copy(&mut packed, &mut File::create(to.join(name)).unwrap()).unwrap()
            }
            None => fs::copy(&path, to.join(name)).unwrap(),
        };
    }
}

/// Gives a node its stored folder and the secrets that it was made with.
fn restore(node: &mut Node) {
    unpack(fixture(&format!("8f9bb1c/state/{}", node.name)), &node.folder);
    node.set("ZIPNET_INSTANCE", "acme.fixtures");
    node.set("ZIPNET_SECRET", format!("the fixture secret of {}", node.name));
    if let Some(secret) = node.variables.get_mut("ZIPNET_COMMITTEE_SECRET") {
        "the fixture secret of the committee".clone_into(secret);
    }
}

fn ask(node: &Node, command: &str) -> Value {
    json(&output("zipnet", &[command, "--format", "json", "--state-dir", node.folder.to_str().unwrap()]))
}

#[test]
fn an_instance_continues_from_its_state_folders() {
    let mut instance = Instance::new(2, restore);
    let mut peers = Vec::new();
    let mut start = |node: &mut Node| {
        node.set("ZIPNET_BOOTSTRAP", peers.join(","));
        node.start();
        assert_eq!(node.id(), stored_id(&node.name));
        if node.role == "server" {
            peers.push(node.peer.clone());
        }
    };
    // Without clients no round is finalized, so the servers have only what they have stored.
    instance.servers.iter_mut().for_each(&mut start);
    let records = json_lines(&text("8f9bb1c/records.jsonl"));
    let last = records.last().unwrap();
    for server in &instance.servers {
        // The first round is only in the snapshot, and the others are only in the log after it.
        let rounds = json(&text("8f9bb1c/expected/rounds.json"));
        until("the stored rounds", || contains(&ask(server, "rounds"), &rounds).then_some(()));
        let (status, expected) = (ask(server, "status"), json(&text("8f9bb1c/expected/status.json")));
        for field in ["group", "log", "aggregator", "clients"] {
            assert_eq!(status[field], expected[field], "{field}");
        }
    }
    assert_contains(&ask(&instance.servers[0], "refuse"), &json(&text("8f9bb1c/expected/refuse.json")));

    start(&mut instance.aggregator);
    let tail = |instance: &Instance, from: u64, count: usize| {
        let reader = instance.folder().join("reader");
        let arguments = [
            "tail",
            "--instance=acme.fixtures",
            "--listen=127.0.0.1:0",
            "--format=json",
            "--within=60s",
            &format!("--bootstrap={}", instance.servers[0].peer),
            &format!("--servers={}", stored_servers()),
            &format!("--state-dir={}", reader.display()),
            &format!("--from={from}"),
            &format!("--count={count}"),
        ];
        json_lines(&output("zipnet", &arguments))
    };
    assert_contains(&tail(&instance, 1, records.len()).into(), &records.clone().into());

    for client in &mut instance.clients {
        // Without pins, a round can be finalized before the last server has registered again.
        client.set("ZIPNET_SERVERS", stored_servers());
        start(client);
    }
    instance.wait_rounds(1);
    let next = &tail(&instance, last["round"].as_u64().unwrap() + 1, 1)[0];
    assert_eq!([&next["log"], &next["previous"]], [&last["log"], &last["digest"]]);
    assert_eq!(next["participants"], 2);
    // An aggregator logs this event when a roster has a server that it does not trust yet.
    let aggregator = instance.aggregator.process();
    assert!(aggregator.lines().iter().all(|line| line.event != "servers-believed"), "{}", aggregator.tail());

    let members = |members: Value| -> Vec<_> {
        let fields = |member: &Value| ["peer", "standing", "vote"].map(|field| member[field].clone());
        members.as_array().unwrap().iter().map(fields).collect()
    };
    let expected = members(json(&text("8f9bb1c/expected/members.json")));
    assert_eq!(members(ask(&instance.servers[0], "members")), expected);
    let mut retired = instance.servers[0].sibling("server-4");
    restore(&mut retired);
    retired.begin();
    retired.process_mut().assert_exits(77);

    for node in instance.nodes_mut() {
        let set_aside = |path: &PathBuf| path.file_name().unwrap().to_str().unwrap().starts_with("set-aside");
        assert_eq!(entries(&node.folder).into_iter().find(set_aside), None);
    }
}

#[test]
fn state_folders_give_the_backups_that_they_gave() {
    let scratch = tempfile::tempdir().unwrap();
    for node in ["server-1", "aggregator-1", "client-1"] {
        let folder = scratch.path().join(node);
        unpack(fixture(&format!("8f9bb1c/state/{node}")), &folder);
        // Equality, because older releases refuse a backup with another field.
        let backup = output("zipnet", &["backup", "--state-dir", folder.to_str().unwrap()]);
        assert_eq!(json(&backup), json(&text(&format!("8f9bb1c/backups/{node}.json"))));
    }
}

#[test]
fn backups_restore_the_port_and_every_peer() {
    let backups = [entries(fixture("d345382/backups")), entries(fixture("8f9bb1c/backups"))].concat();
    assert_eq!(backups.len(), 4);
    for path in backups {
        let scratch = tempfile::tempdir().unwrap();
        let folder = scratch.path().join("state");
        output(
            "zipnet",
            &["restore", "--from", path.to_str().unwrap(), "--state-dir", folder.to_str().unwrap()],
        );
        let backup = json(&fs::read_to_string(path).unwrap());
        let read = |name: &str| fs::read_to_string(folder.join(name)).unwrap();
        assert_eq!(json(&read("port")), backup["port"]);
        assert_eq!(read("peers").lines().collect::<Value>(), backup["peers"]);
    }
}

#[test]
fn audit_logs_have_every_fact_signature_and_witness() {
    let (logs, records) = (fixture("8f9bb1c/audit"), fixture("8f9bb1c/records.jsonl"));
    let (report, expected) =
        (output("zipnet", &["audit", &logs, "--broadcasts", &records]), text("8f9bb1c/expected/audit.txt"));
    // The first paragraph counts the facts of each node, and those that others witnessed.
    let nodes = |report: &str| report.split("\n\n").next().unwrap().to_owned();
    assert_eq!(nodes(&report), nodes(&expected));
    let verified = |report: &str| -> Vec<_> {
        let names =
            report.lines().filter_map(|line| line.strip_prefix("verified")?.split_whitespace().next());
        names.map(str::to_owned).collect()
    };
    assert!(verified(&expected).len() >= 15);
    for check in verified(&expected) {
        assert!(verified(&report).contains(&check), "{check} is not verified:\n{report}");
    }
}

#[test]
fn receipts_prove_their_messages() {
    let mut printed = String::new();
    for path in entries(fixture("8f9bb1c/receipts")) {
        printed +=
            &output("zipnet", &["receipt", "verify", path.to_str().unwrap(), "--servers", &stored_servers()]);
        let receipt = fs::read_to_string(path).unwrap();
        assert_eq!(receipt.parse::<InclusionProof>().unwrap().to_string(), receipt);
    }
    assert_eq!(printed, text("8f9bb1c/expected/receipts.txt"));
}

#[test]
fn evidence_proves_both_signatures() {
    let printed = output("zipnet", &["evidence", "verify", &fixture("8f9bb1c/evidence.json")]);
    let file = json(&text("8f9bb1c/evidence.json"));
    let mut values = vec![format!("r{}", file["round"]), file["server"].to_string(), file["log"].to_string()];
    for signed in file["signed"].as_array().unwrap() {
        let messages = &signed["messages"];
        values.push(format!("{}, messages {} {}", signed["record"], messages["size"], messages["root"]));
    }
    for value in values {
        assert!(printed.contains(&value.replace('"', "")), "{value} is not in {printed}");
    }
}

#[test]
fn a_manifest_admits_the_same_and_is_signed_the_same() {
    for (release, folder) in [("8f9bb1c", "manifest"), ("07d5a64b", "manifest-2")] {
        let [unsigned, signed, secret] = ["unsigned.json", "signed.json", "secret"]
            .map(|name| fixture(&format!("{release}/{folder}/{name}")));
        let (at, expected) =
            ("--at=2026-06-01T00:00:00Z", json(&text(&format!("{release}/expected/{folder}.json"))));
        assert_contains(
            &json(&output("zipnet-tdx", &["manifest", "show", &signed, at, "--format=json"])),
            &expected,
        );
        output(
            "zipnet-tdx",
            &["manifest", "check", &signed, at, "--key", expected["signed_by"].as_str().unwrap()],
        );
        let signed_again = output("zipnet-tdx", &["manifest", "sign", &unsigned, "--secret-file", &secret]);
        assert_eq!(json(&signed_again), json(&text(&format!("{release}/{folder}/signed.json"))));
    }
}

#[test]
fn a_manifest_of_format_2_keeps_its_pins_and_its_signature() {
    let (signed, secret) = (fixture("manifest-2.json"), fixture("8f9bb1c/manifest/secret"));
    let shown = json(&output("zipnet-tdx", &["manifest", "show", &signed, "--format=json"]));
    assert_eq!(shown["signature_holds"], true);
    assert_eq!(shown["grace_until"], "2026-06-01T00:00:00Z");
    assert_eq!(shown["releases"][0]["release"]["rtmr0"][1], "a7".repeat(48));
    let signed_again = output("zipnet-tdx", &["manifest", "sign", &signed, "--secret-file", &secret]);
    assert_eq!(json(&signed_again), json(&text("manifest-2.json")));
}
