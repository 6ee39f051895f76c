//! Upgrades from release d345382: real processes on state folders that its binaries wrote.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::BTreeSet;
use std::fs;
use std::process::Command;

use serde_json::Value;

use crate::support::{Instance, Node, run, until};

const DATABASES: [&str; 3] = ["node.redb", "log.redb", "machine.redb"];

/// An instance on the folders of a fixture, before its first start.
struct Upgraded {
    instance: Instance,
    retired: Node,
    facts: Value,
}

impl Upgraded {
    fn new(fixture: &str) -> Self {
        let mut instance = Instance::new(2, |_| {});
        let archive =
            format!("{}/world/tests/fixtures/state-format-1/{fixture}.tar.xz", env!("CARGO_MANIFEST_DIR"));
        let unpacked = Command::new("tar").args(["-xJf", &archive, "-C"]).arg(instance.folder()).status();
        assert!(unpacked.unwrap().success());
        let facts: Value =
            serde_json::from_slice(&fs::read(instance.folder().join("facts.json")).unwrap()).unwrap();
        let mut retired = instance.servers[0].sibling("server-4");
        for node in instance.nodes_mut().chain([&mut retired]) {
            node.set("ZIPNET_SECRET", facts["secrets"][&node.name].as_str().unwrap());
            if node.role == "server" {
                node.set("ZIPNET_COMMITTEE_SECRET", facts["committee_secret"].as_str().unwrap());
            }
            // Other processes may have these ports by now.
            for name in ["port", "peers"] {
                drop(fs::remove_file(node.folder.join(name)));
            }
        }
        Self { instance, retired, facts }
    }

    fn peer(&self, name: &str) -> &str {
        self.facts["peers"][name].as_str().unwrap()
    }

    /// Starts these servers, the first without a bootstrap peer. Returns how to reach it.
    fn start_servers(&mut self, order: &[usize]) -> String {
        let mut first = String::new();
        for number in order {
            join(&mut self.instance.servers[*number], &first);
            first = self.instance.servers[order[0]].peer.clone();
        }
        first
    }

    fn start_aggregator_and_clients(&mut self, bootstrap: &str) {
        self.instance.nodes_mut().skip(3).for_each(|node| join(node, bootstrap));
    }

    /// Asserts that a server has rounds in a new log, with the members from before.
    fn assert_is_back(&self, server: &Node) {
        server.wait_rounds(1);
        let status = server.data("/status");
        assert!(status["log"].is_string() && status["log"] != self.facts["rounds"][0]["log"], "{status}");
        assert_eq!(status["aggregator"], self.peer("aggregator-1")[..10], "{status}");
        let members = status["servers"].as_array().unwrap();
        let retired = members.iter().find(|member| member["peer"] == self.peer("server-4"));
        assert_eq!(retired.unwrap_or_else(|| panic!("{status}"))["standing"], "retired");
    }

    fn assert_identities(&mut self) {
        for node in self.instance.nodes_mut() {
            assert_eq!(self.facts["peers"][&node.name], node.id(), "{}", node.name);
        }
    }

    /// Asserts that `zipnet rounds --legacy` prints the rounds that the old server listed, and their messages.
    fn assert_old_records(&self, expected: &[&str]) {
        let server = &self.instance.servers[0];
        let printed = server.tool(&["rounds", "--legacy", "--format", "json"]);
        let printed: Vec<Value> = serde_json::from_str(&printed.stdout).expect(&printed.stderr);
        let listed = self.facts["rounds"].as_array().unwrap();
        assert_eq!(printed.len(), listed.len());
        for (printed, listed) in printed.iter().zip(listed) {
            for field in ["log", "round", "digest", "previous", "participants", "servers"] {
                assert_eq!(printed[field], listed[field], "{field}");
            }
            assert_eq!((&printed["signers"], &printed["verified"]), (&listed["servers"], &false.into()));
        }
        let text = server.tool(&["rounds", "--legacy"]);
        let messages: Vec<_> = text.stdout.lines().filter_map(|line| line.strip_prefix("    ")).collect();
        assert_eq!(messages, expected);
        text.assert_stderr("unverified");
    }
}

fn join(node: &mut Node, bootstrap: &str) {
    node.set("ZIPNET_BOOTSTRAP", bootstrap);
    node.start();
}

/// Starts a server that must be refused, and returns what it printed.
fn refused(node: &mut Node, bootstrap: &str) -> String {
    node.set("ZIPNET_BOOTSTRAP", bootstrap);
    let ended = run("server", &[], &node.variables);
    ended.assert_code(77);
    ended.stderr
}

fn databases(node: &Node, below: &str) -> [Vec<u8>; 3] {
    DATABASES.map(|name| fs::read(node.folder.join(below).join(name)).unwrap())
}

fn wait_for_voters(server: &Node, expected: &[&str]) {
    let expected: BTreeSet<_> = expected.iter().map(ToString::to_string).collect();
    until("the voters", || (BTreeSet::from_iter(server.voters()) == expected).then_some(()));
}

#[test]
fn an_instance_without_a_snapshot_comes_back_and_a_late_server_joins() {
    let mut upgraded = Upgraded::new("hex-young");
    let before = databases(&upgraded.instance.servers[0], "");
    run("server", &["check"], &upgraded.instance.servers[0].variables)
        .assert_code(0)
        .assert_stderr("the next start migrates it");
    upgraded.assert_old_records(&["first message", "second message"]);
    assert!(databases(&upgraded.instance.servers[0], "") == before, "neither command changes a database");

    // The server with the shortest log comes first, and so does an aggregator that was never approved.
    let first = upgraded.start_servers(&[2, 1]);
    let mut stranger = upgraded.instance.aggregator.sibling("aggregator-2");
    join(&mut stranger, &first);
    let is_refused = |server: &Node| server.metric("zipnet_rejected_total", "not-aggregator") > 0;
    until("a refusal", || is_refused(&upgraded.instance.servers[2]).then_some(()));
    drop(stranger);
    upgraded.start_aggregator_and_clients(&first);
    upgraded.assert_is_back(&upgraded.instance.servers[2]);

    // The first server of the old instance has no bootstrap peer, and must not start a log of its own.
    let voters = ["server-1", "server-2", "server-3"].map(|name| upgraded.peer(name).to_owned());
    let voters = voters.each_ref().map(String::as_str);
    wait_for_voters(&upgraded.instance.servers[2], &voters[1..]);
    fs::write(upgraded.instance.servers[0].folder.join("peers"), format!("{first}\n")).unwrap();
    join(&mut upgraded.instance.servers[0], "");
    let late = &upgraded.instance.servers[0];
    upgraded.assert_is_back(late);
    wait_for_voters(late, &voters);
    assert_eq!(late.data("/status")["log"], upgraded.instance.servers[2].data("/status")["log"]);
    assert!(databases(late, "format-1") == before);
    upgraded.assert_identities();
    upgraded.assert_old_records(&["first message", "second message"]);

    // A server that was added after the migration refuses the retired one too, even with an empty folder.
    assert!(refused(&mut upgraded.retired, &first).contains("retired"));
    let mut added = upgraded.instance.servers[2].sibling("server-5");
    added.start();
    upgraded.assert_is_back(&added);
    fs::remove_dir_all(&upgraded.retired.folder).unwrap();
    assert!(refused(&mut upgraded.retired, &added.peer).contains("retired"));

    let wiped = &mut upgraded.instance.servers[0];
    wiped.process_mut().kill();
    assert_eq!(wiped.tool(&["wipe", "--yes"]).code, 0);
    assert!(!wiped.folder.exists());
}

#[test]
fn an_instance_with_a_snapshot_and_text_secrets_comes_back() {
    let mut upgraded = Upgraded::new("text-snapshot");
    let id = run("server", &["keys", "id"], &upgraded.instance.servers[0].variables);
    assert_eq!(id.stdout.trim(), upgraded.peer("server-1"));
    let first = upgraded.start_servers(&[0, 1, 2]);
    upgraded.start_aggregator_and_clients(&first);
    upgraded.instance.servers.iter().for_each(|server| upgraded.assert_is_back(server));
    upgraded.assert_identities();
    upgraded.assert_old_records(&["first message"]);
    // It was dead when it was retired, so only the others know.
    assert!(refused(&mut upgraded.retired, &first).contains("retired"));

    // Later starts keep the derivation and the log.
    let log = upgraded.instance.servers[1].data("/status")["log"].clone();
    upgraded.instance.servers[1].start();
    upgraded.assert_is_back(&upgraded.instance.servers[1]);
    assert_eq!(upgraded.instance.servers[1].data("/status")["log"], log);

    // A server that has lost its disk is told which settings it needs.
    let backup = upgraded.instance.folder().join("server-3.backup.json");
    let lost = &mut upgraded.instance.servers[2];
    lost.process_mut().kill();
    fs::remove_dir_all(&lost.folder).unwrap();
    assert!(refused(lost, &first).contains("ZIPNET_COMMITTEE_SECRET_DERIVATION=legacy"));
    let without_settings = lost.variables.clone();
    lost.set("ZIPNET_SECRET_DERIVATION", "legacy");
    lost.set("ZIPNET_COMMITTEE_SECRET_DERIVATION", "legacy");
    lost.start();
    upgraded.assert_is_back(&upgraded.instance.servers[2]);
    upgraded.assert_identities();

    // With a backup of the old release, it needs none.
    let lost = &mut upgraded.instance.servers[2];
    assert_eq!(lost.tool(&["wait", "vote"]).code, 0);
    lost.process_mut().kill();
    fs::remove_dir_all(&lost.folder).unwrap();
    assert_eq!(lost.tool(&["restore", "--from", backup.to_str().unwrap()]).code, 0);
    for name in ["port", "peers"] {
        fs::remove_file(lost.folder.join(name)).unwrap();
    }
    lost.variables = without_settings;
    lost.start();
    upgraded.assert_is_back(&upgraded.instance.servers[2]);
    upgraded.assert_identities();
}

#[test]
fn a_new_log_that_the_operator_forces_keeps_the_retired_servers() {
    let mut upgraded = Upgraded::new("hex-young");
    upgraded.instance.servers[0].set("ZIPNET_NEW_LOG", "true");
    let first = upgraded.start_servers(&[0]);
    let has_log = |server: &Node| server.data("/status")["log"].is_string();
    until("a log", || has_log(&upgraded.instance.servers[0]).then_some(()));
    upgraded.instance.servers[1..].iter_mut().for_each(|server| join(server, &first));
    upgraded.start_aggregator_and_clients(&first);
    upgraded.instance.servers.iter().for_each(|server| upgraded.assert_is_back(server));
}
