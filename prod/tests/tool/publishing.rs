//! Publishing and reading as `docs/publishing.md` describes them.

mod privacy;

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

use serde_json::Value;
use zipnet::Position;

use crate::support::{
    Ended, Instance, NAME, Node, Process, long_fold, patient, run, until, variables, zipnet,
};

/// An instance whose clients pin its servers and have a participant floor.
fn pinned(clients: usize, tune: fn(&mut Node)) -> Instance {
    let mut instance = Instance::new(clients, tune);
    let pins = instance.servers.iter().map(Node::printed_id).collect::<Vec<_>>().join(",");
    for client in &mut instance.clients {
        client.variables.extend(variables([
            ("ZIPNET_SERVERS", &pins),
            ("ZIPNET_MIN_PARTICIPANTS", "2"),
            ("RUST_LOG", "info"),
        ]));
    }
    instance.aggregator.set("RUST_LOG", "debug");
    instance.start_all();
    for client in &instance.clients {
        until("a client has seen three rounds", || {
            (client.data("/status")["rounds_in_a_row"].as_u64()? >= 3).then_some(())
        });
    }
    instance
}

fn tail(instance: &Instance, more: &[&str]) -> Ended {
    with_tail_arguments(instance, more, zipnet)
}

fn with_tail_arguments<T>(instance: &Instance, more: &[&str], run: impl FnOnce(&[&str]) -> T) -> T {
    let pins = &instance.clients[0].variables["ZIPNET_SERVERS"];
    let state = instance.folder().join("reader").display().to_string();
    let common = ["tail", "--instance", NAME, "--bootstrap", &instance.servers[0].peer, "--servers", pins];
    run(&[&common[..], &["--state-dir", &state, "--format", "json"], more].concat())
}

fn records(read: &Ended) -> Vec<Value> {
    read.stdout.lines().map(|line| serde_json::from_str(line).expect("each line is JSON")).collect()
}

#[test]
fn beside_three_cover_clients_nothing_changes_but_the_message() {
    let instance = pinned(4, patient);
    let (writer, silent, aggregator) = (&instance.clients[0], &instance.clients[1], &instance.aggregator);
    let (first, lines_before) = (instance.servers[0].round() + 1, aggregator.process().lines().len());
    instance.wait_rounds(3);
    let published = writer.tool(&["publish", "thanks \u{2764}\u{fe0f}", "--format", "json"]);
    assert_eq!((published.code, published.stderr.as_str()), (0, ""));
    let published = published.json();
    assert_eq!((&published["outcome"], &published["participants"]), (&"landed".into(), &4.into()));
    instance.wait_rounds(3);

    let count = published["round"].as_u64().unwrap() - first + 3;
    let read = records(&tail(&instance, &["--from", &first.to_string(), "--count", &count.to_string()]));
    assert!(read.iter().all(|record| record["participants"] == 4 && record["collisions"] == 0), "{read:?}");
    let written: Vec<_> = read.iter().filter(|record| record["slots"] != Value::Array(Vec::new())).collect();
    let [record] = written[..] else { panic!("{written:?}") };
    assert_eq!(
        (&record["round"], &record["slots"][0]["text"]),
        (&published["round"], &"thanks \u{2764}\u{fe0f}".into())
    );

    // Only the message's round is printed and counted, and the position also advances over the rounds after it.
    let [position, receipts] = ["position", "receipts"].map(|name| instance.folder().join(name));
    let (file, folder) = (position.display().to_string(), receipts.display().to_string());
    let quiet = ["--skip-empty", "--time", "--resume", &file, "--receipts", &folder];
    let saved = || std::fs::read_to_string(&position).unwrap().parse::<Position>().unwrap().parts().1.0;
    let start = SystemTime::now() - Duration::from_secs(1);
    let mut shown = records(
        tail(&instance, &[&quiet[..], &["--from", &first.to_string(), "--count", "1"]].concat())
            .assert_code(0),
    );
    let received = shown[0].as_object_mut().unwrap().remove("received").unwrap();
    let received = humantime::parse_rfc3339(received.as_str().unwrap()).unwrap();
    assert!((start..SystemTime::now()).contains(&received), "{received:?}");
    assert_eq!(shown, std::slice::from_ref(record));
    assert_eq!((&record["round"], std::fs::read_dir(&receipts).unwrap().count()), (&saved().into(), 1));
    let last = saved();
    let mut waiting =
        with_tail_arguments(&instance, &quiet, |arguments| Process::of("zipnet", arguments, &variables([])));
    until("the position passes two empty rounds", || (saved() >= last + 2).then_some(()));
    waiting.kill();

    // The aggregator's most detailed log names no client, and has the same count in every round.
    for line in &aggregator.process().lines()[lines_before..] {
        assert!(instance.clients.iter().all(|client| !line.raw.contains(client.id())), "{}", line.raw);
        assert!(
            line.event != "aggregate-forwarded" || line.field("participants") == Some("4"),
            "{}",
            line.raw
        );
    }
    let series = |client: &Node| -> BTreeSet<String> {
        let (_, text) = client.page("/metrics").unwrap();
        let own =
            text.lines().filter(|line| line.starts_with("zipnet_") && !line.starts_with("zipnet_rejected"));
        own.map(|line| line.rsplit_once(' ').unwrap().0.to_owned()).collect()
    };
    assert_eq!(series(writer), series(silent));
    assert!(aggregator.metric("zipnet_envelopes_folded_total", "") >= 4 * count);
    assert!(aggregator.metric("zipnet_aggregates_forwarded_total", "") >= count);
    assert!(silent.metric("zipnet_envelopes_sealed_total", "") >= count);
    assert_eq!(writer.data("/records")[0]["servers"].as_array().map(Vec::len), Some(3));
}

#[test]
fn a_message_waits_below_the_clients_floor_until_its_deadline_and_is_never_sent_then() {
    let mut instance = pinned(2, long_fold);
    instance.clients[0].process_mut().kill();
    instance.clients[0].set("ZIPNET_MIN_PARTICIPANTS", "3");
    instance.clients[0].start();
    let client = &instance.clients[0];
    client.process().wait_text("sends only cover traffic");
    let published = client.tool(&["publish", "secret", "--within", "2s"]);
    assert_eq!((published.code, published.stdout.as_str()), (1, "dropped\n"), "{}", published.stderr);
    published.assert_stderr("the servers guarantee only 2");
    instance.wait_rounds(2);

    let refused = client.tool(&["publish", &"x".repeat(241)]);
    refused.assert_code(1).assert_stderr("error: a message has at most 240 bytes; ");
    let file = instance.folder().join("message").display().to_string();
    std::fs::write(&file, b"binary\0").unwrap();
    client
        .tool(&["publish", "--file", &file, "--within", "1ms"])
        .assert_code(1)
        .assert_stderr("ends in a zero byte");
    instance.servers[0].tool(&["publish", "hello"]).assert_code(1).assert_stderr("is not a client");
}

#[test]
fn one_shot_use_needs_the_switch_in_the_environment() {
    let mut instance = Instance::new(1, |_| {});
    let mut client = instance.clients.remove(0);
    let file = instance.folder().join("node.env");
    run("client", &["--stdin", "--within", "1s"], &client.variables).assert_code(0);

    client.variables.remove("DANGER_ZIPNET_TEST");
    run("client", &["--stdin"], &client.variables).assert_code(78).assert_stderr("identifies the author");
    std::fs::write(&file, "DANGER_ZIPNET_TEST=true\nZIPNET_MESSAGE=hello\n").unwrap();
    run("client", &["--config", file.to_str().unwrap(), "check"], &client.variables)
        .assert_code(78)
        .assert_stderr("identifies the author");
}

#[test]
fn a_list_without_pins_is_refused() {
    for pins in [",", ",,", " , "] {
        let checked =
            run("client", &["check"], &variables([("ZIPNET_INSTANCE", NAME), ("ZIPNET_SERVERS", pins)]));
        checked.assert_code(78).assert_stderr("at least one peer id");
    }
}

#[test]
fn a_reader_that_gets_no_round_says_so() {
    let mut instance = Instance::new(0, |_| {});
    let server = &mut instance.servers[0];
    server.start();

    let state = server.folder.with_file_name("reader").display().to_string();
    let flags =
        ["--instance", NAME, "--bootstrap", &server.peer, "--servers", server.id(), "--state-dir", &state];
    // On a busy machine, the time can end before the reader has linked, which is an error.
    until("the reader has linked in time", || {
        let read = zipnet(&[&["tail", "--within=2s"], &flags[..]].concat());
        (read.code == 3).then_some(read)
    })
    .assert_stderr("no round has arrived");
}

#[test]
fn a_reader_resumes_without_a_gap_and_follows_a_new_log_from_its_start() {
    let mut instance = pinned(2, long_fold);
    let file = instance.folder().join("position").display().to_string();
    let before = records(&tail(&instance, &["--resume", &file, "--count", "2"]));
    let resumed = tail(&instance, &["--resume", &file, "--count", "2"]);
    assert_eq!(
        (&records(&resumed)[0]["previous"], resumed.stderr.as_str()),
        (&before.last().unwrap()["digest"], "")
    );

    instance.nodes_mut().for_each(|node| node.process_mut().kill());
    for server in &mut instance.servers {
        server.set("ZIPNET_COMMITTEE_SECRET", "5a".repeat(32));
    }
    instance.start_all();
    let moved = tail(&instance, &["--resume", &file, "--count", "1"]);
    moved.assert_stderr("has replaced log");
    assert_ne!(records(&moved)[0]["log"], before[0]["log"]);
    assert_eq!(records(&moved)[0]["previous"], "0".repeat(64));
    let start = |arguments: &[&str]| Process::of("zipnet", arguments, &crate::support::for_tests());
    with_tail_arguments(&instance, &["--from", "r9000"], start)
        .stop_after("waiting for r9000")
        .assert_stderr("waiting for r9000, but log");
}

#[test]
fn a_reader_names_the_peer_that_answers_in_place_of_its_bootstrap_peer() {
    let mut instance = Instance::new(0, |_| {});
    instance.servers[0].start();
    let (_, address) = instance.servers[0].peer.split_once('@').unwrap();
    let wrong = format!("{}@{address}", "ab".repeat(32));
    let state = instance.folder().join("lost").display().to_string();
    let arguments = ["tail", "--instance", NAME, "--bootstrap", &wrong, "--state-dir", &state];
    Process::of("zipnet", &arguments, &crate::support::for_tests())
        .wait_text(&format!("another peer, {}, answers", &instance.servers[0].id()[..10]));
}
