//! What the nodes and readers of an instance stored across a server's rotation and a change of layout.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use serde_json::Value;

use super::{assert_contains, fixture, json_lines, output, text, unpack};
use crate::support::{Ended, Instance, Node, Process, until_fits, zipnet};

fn stored(path: &str) -> String {
    fixture(&format!("3998179a/changed/{path}"))
}

fn read(path: impl AsRef<Path>) -> String {
    fs::read_to_string(path).unwrap()
}

/// The records of both logs. Those from before the rotation are provisional under the newest statements.
fn records() -> Vec<Value> {
    json_lines(&text("3998179a/expected/changed/records.jsonl"))
}

/// Runs a command of `zipnet` with the instance's descriptor.
fn with_descriptor(arguments: &[&str]) -> Ended {
    zipnet(&[arguments, &["--descriptor", &stored("descriptor.json")]].concat())
}

#[test]
fn an_archive_has_both_logs_in_their_order_and_layout_even_without_its_index() {
    let scratch = tempfile::tempdir().unwrap();
    let folder = scratch.path().join("archive");
    unpack(stored("archive"), &folder);
    let archive = folder.to_str().unwrap();
    assert_eq!(output("zipnet", &["archive", archive, "--list"]), text("3998179a/expected/changed/logs.txt"));
    let printed =
        with_descriptor(&["tail", "--offline", "--provisional", "--format=json", "--archive", archive]);
    assert_contains(&json_lines(&printed.assert_code(0).stdout).into(), &records().into());
    with_descriptor(&["archive", archive, "--verify"]).assert_code(0);

    fs::remove_file(folder.join("index")).unwrap();
    with_descriptor(&["archive", archive, "--reindex"]).assert_code(0);
    assert_eq!(read(folder.join("index")), read(stored("archive/index")));
}

#[test]
fn nodes_and_their_archive_continue_a_log_that_a_variable_started() {
    let mut instance = Instance::start(2, |node| {
        identify(node);
        unpack(stored(&format!("state/{}", node.name)), &node.folder);
        if node.name == "server-1" {
            // Only its `kept-logs` says that it has started its log already.
            node.set("ZIPNET_NEW_LOG", "true");
        }
    });
    let [folder, state] = ["archive", "archive-state"].map(|name| instance.folder().join(name));
    unpack(stored("archive"), &folder);
    unpack(stored("state/archive"), &state);
    let (archive, descriptor, records) = (folder.to_str().unwrap(), stored("descriptor.json"), records());
    let arguments = [
        "archive",
        archive,
        "--listen=127.0.0.1:0",
        &format!("--descriptor={descriptor}"),
        &format!("--bootstrap={}", instance.servers[0].peer),
        &format!("--state-dir={}", state.display()),
    ];
    let mut writer = Process::of("zipnet", &arguments, &BTreeMap::new());
    let last = records.last().unwrap();
    assert_eq!(instance.servers[0].data("/status")["log"], last["log"]);
    let before = text("3998179a/expected/changed/logs.txt");
    until_fits(
        "a further record",
        || output("zipnet", &["archive", archive, "--list"]),
        |ends| *ends != before,
    );
    writer.kill();
    // The nodes may have dropped some rounds before the archive connected, and such a gap gives exit code 1.
    let read = json_lines(
        &with_descriptor(&["tail", "--offline", "--provisional", "--format=json", "--archive", archive])
            .stdout,
    );
    assert_contains(&read[..records.len()].into(), &records[..].into());
    let newest = read.last().unwrap();
    assert!(newest["log"] == last["log"] && newest["round"].as_u64() > last["round"].as_u64(), "{newest}");

    // The first log was set aside, and returns with its layout. The other servers would refuse that, which ends a node.
    instance.servers.iter_mut().for_each(Node::stop);
    let first = &mut instance.servers[0];
    first.variables.retain(|name, _| !["ZIPNET_DESCRIPTOR", "ZIPNET_NEW_LOG"].contains(&name.as_str()));
    first.set("ZIPNET_NUM_SLOTS", "8");
    first.set("ZIPNET_SLOT_BYTES", "64");
    first.start();
    until_fits("the first log", || first.data("/status"), |status| status["log"] == records[0]["log"]);
}

/// The nodes have no state, and so start a third log.
#[test]
fn a_reader_keeps_its_earlier_positions_and_statements() {
    let instance = Instance::start(2, identify);
    let [state, position, earlier] =
        ["tail", "position", "position.logs"].map(|it| instance.folder().join(it));
    unpack(stored("state/tail"), &state);
    for name in ["position", "position.logs", "position.lock"] {
        fs::copy(stored(name), instance.folder().join(name)).unwrap();
    }
    let tail = |count: usize, wait: &str| {
        with_descriptor(&[
            "tail",
            "--listen=127.0.0.1:0",
            "--format=json",
            "--provisional",
            &format!("--bootstrap={}", instance.servers[0].peer),
            &format!("--state-dir={}", state.display()),
            &format!("--archive={}", stored("archive")),
            &format!("--resume={}", position.display()),
            &format!("--count={count}"),
            &format!("--archive-wait={wait}"),
        ])
    };
    // Nothing says where the second log ends, so the reader reports a gap before it moves on.
    tail(3, "1s").assert_stderr("has replaced log");
    assert_eq!(read(&earlier), text("3998179a/expected/changed/logs.txt"));

    // The statement from before the rotation is kept, but only a history confirms the first records.
    assert_eq!(read(state.join("statements")), read(stored("state/tail/statements")));
    let records = records();
    assert_eq!(records[0]["confirmed"], false);
    let [log, start] = ["log", "previous"].map(|field| records[0][field].as_str().unwrap());
    fs::write(&position, format!("{log}:r0:{start}\n")).unwrap();
    let again = json_lines(&tail(records.len() - 2, "10m").assert_code(0).stdout);
    assert_contains(&again[..10].into(), &records[..10].into());
}

#[test]
fn a_history_confirms_the_rounds_before_the_rotation_and_no_later_list_extends_it() {
    let scratch = tempfile::tempdir().unwrap();
    let [archive, previous, until] =
        ["archive", "previous", "until"].map(|it| scratch.path().join(it).display().to_string());
    unpack(stored("archive"), Path::new(&archive));
    fs::write(&previous, read(stored("state/tail/statements")).lines().last().unwrap()).unwrap();
    // Signing writes a file beside the key.
    unpack(stored("deployment/offline"), &scratch.path().join("offline"));
    let key = scratch.path().join("offline/operator-1.key").display().to_string();
    let log = records()[0]["log"].as_str().unwrap().to_owned();
    let sign = |rounds: &str| {
        fs::write(&until, rounds).unwrap();
        zipnet(&[
            "descriptor",
            "history",
            "--key",
            &key,
            "--previous",
            &previous,
            "--until",
            &until,
            "--to",
            &archive,
        ])
    };
    let verify = || with_descriptor(&["archive", &archive, "--verify"]);
    verify().assert_code(0).assert_stderr("an archive needs history/290932b810");

    sign("\n").assert_code(1).assert_stderr("is empty");
    sign("r2\n").assert_code(1).assert_stderr("line 1 of");
    sign(&format!("{log}:1\n{log}:2")).assert_code(1).assert_stderr("both r1 and r2");
    let path = sign(&format!("\u{feff}{log}:r2\r\n\r\n")).assert_code(0).stdout.trim().to_owned();
    sign(&output("zipnet", &["archive", &archive, "--list"]))
        .assert_code(1)
        .assert_stderr("already ends at r2");
    assert_eq!(read(&path), text("history-1.json"));
    assert!(verify().assert_code(0).stdout.contains("18 confirmed, 0 provisional"));

    fs::copy(stored("descriptor.json"), &previous).unwrap();
    sign(&format!("{log}:9")).assert_code(1).assert_stderr("no statement has replaced");

    fs::write(&path, read(&path).replace("\": 2", "\": 9")).unwrap();
    verify().assert_code(1).assert_stderr("it was changed after it was signed");
}

/// Gives a node the descriptor and its secrets.
fn identify(node: &mut Node) {
    if node.name == "server-3" {
        "server-4".clone_into(&mut node.name);
    }
    node.set("ZIPNET_INSTANCE", "acme.fixtures");
    node.set("ZIPNET_DESCRIPTOR", stored("descriptor.json"));
    for (variable, file) in [("ZIPNET_SECRET", "secret"), ("ZIPNET_COMMITTEE_SECRET", "committee-secret")] {
        if let Some(secret) = node.variables.get_mut(variable) {
            read(stored(&format!("deployment/{}/{file}", node.name))).trim().clone_into(secret);
        }
    }
}
