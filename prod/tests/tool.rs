//! The program `zipnet` and a node's pages, against a running committee. The submodules cover further subcommands.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod archive;
mod audit;
mod bench;
mod cluster;
mod compat;
mod deployment;
mod descriptor;
mod home;
mod memberships;
mod mock_node;
mod pasted;
mod proxy;
mod publishing;
mod saved;

use std::collections::BTreeMap;
use std::fs;
use std::io::{BufRead as _, BufReader, Read as _};
use std::net::{SocketAddr, TcpStream};
use std::process::Stdio;
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;
use tempfile::TempDir;

use crate::support::{
    Ended, Instance, NAME, Node, Process, binary, command, concurrently, exchange, patient, reserved_address,
    run, send_signal, until, until_fits, variables, zipnet,
};

/// Runs the tool for a node, and returns its JSON output.
fn data(node: &Node, arguments: &[&str]) -> Value {
    let asked = node.tool(&[arguments, &["--format", "json"]].concat());
    assert_eq!((asked.code, asked.stderr.as_str()), (0, ""), "{arguments:?}");
    asked.json()
}

/// Asserts that the command failed with this text in its error.
fn refused(ended: &Ended, sentence: &str) {
    ended.assert_code(1);
    assert!(ended.stderr.starts_with("error: ") && ended.stderr.contains(sentence), "{}", ended.stderr);
}

#[test]
fn a_committee_is_watched_with_the_tool() {
    let metrics = reserved_address();
    let instance = Instance::start(2, |node| {
        patient(node);
        if node.name == "server-1" {
            node.set("ZIPNET_METRICS", metrics.to_string());
        }
    });
    instance.wait_linked();
    let server = &instance.servers[0];
    watch(server, &instance);
    tail(server, &instance);
    pages(metrics, server);

    // Several nodes of the instance run here, so the command must select one.
    let several = variables([("XDG_STATE_HOME", &instance.folder().join("none").display().to_string())]);
    refused(
        &run("zipnet", &["status", "--instance", NAME], &several),
        "no node of acme.tests runs with its state in",
    );
    refused(&zipnet(&["status"]), "select a node with");
    zipnet(&["wait", "rounds", "--within", "long"]).assert_code(78);
    assert_eq!(zipnet(&["statsu"]).code, 2);
}

#[test]
fn a_committee_is_changed_with_the_tool() {
    let mut instance = Instance::start(2, |node| {
        // Servers leave for good until one is left, and clients are to go on.
        if node.role == "client" {
            node.set("ZIPNET_MIN_SERVERS", "1");
        }
    });
    instance.wait_linked();
    stop_and_wipe(&mut instance);
    retire(&mut instance);
}

/// `zipnet tail` prints the broadcasts, and reports failed checks.
fn tail(server: &Node, instance: &Instance) {
    let home = instance.folder().join("readers");
    let environment = variables([("XDG_STATE_HOME", &home.display().to_string())]);
    let tail = |arguments: &[&str]| {
        let ours = ["tail", "--instance", NAME, "--bootstrap", &server.peer];
        run("zipnet", &[&ours, arguments].concat(), &environment)
    };
    let ids: Vec<_> = instance.servers.iter().map(Node::id).collect();
    let pins = ids.join(",");
    let read = tail(&["--servers", &pins, "--count", "2", "--within", "60s", "--format", "json"]);
    assert_eq!((read.code, read.stderr.as_str()), (0, ""), "{}", read.stdout);
    let records: Vec<Value> = read.stdout.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let distinct: std::collections::BTreeSet<_> =
        records.iter().map(|record| record["round"].as_u64()).collect();
    assert_eq!(distinct.len(), 2, "{}", read.stdout);
    for record in &records {
        let servers: Vec<_> =
            record["servers"].as_array().unwrap().iter().filter_map(Value::as_str).collect();
        assert!(ids.iter().all(|id| servers.contains(id)), "{record}");
        assert_eq!((&record["participants"], &record["collisions"]), (&2.into(), &0.into()), "{record}");
    }
    instance.with_rounds_paused(|| {
        let from = server.round().to_string();
        let again = tail(&["--servers", &pins, "--from", &from, "--count", "1", "--within", "60s"]);
        assert!(
            again.code == 0 && again.stdout.starts_with(&format!("r{from}  2 participants  ")),
            "{}",
            again.stdout
        );
    });

    let wrong_pin = ["--servers", instance.aggregator.id(), "--count", "1"];
    let timed_out = tail(&[&wrong_pin[..], &["--within", "1s"]].concat());
    assert_eq!((timed_out.code, timed_out.stdout.as_str()), (1, ""), "{}", timed_out.stderr);
    let arguments = [&["tail", "--instance", NAME, "--bootstrap", &server.peer][..], &wrong_pin].concat();
    let strange = Process::of("zipnet", &arguments, &environment).stop_after("change --servers");
    assert_eq!((strange.code, strange.stdout.as_str()), (1, ""), "{}", strange.stderr);
    strange.assert_stderr(" was refused: pin-missing\n");
    assert_eq!(strange.stderr.matches("change --servers").count(), 1, "{}", strange.stderr);
    let mistyped = tail(&["--min-servers", "0"]);
    assert_eq!((mistyped.code, mistyped.stdout.as_str()), (78, ""), "{}", mistyped.stderr);
    assert!(!home.exists(), "a reader with an ephemeral identity needs no folder");

    let begin = |bootstrap: &str, pins: &str, stdout: std::io::PipeWriter| {
        command("zipnet", &environment)
            .args(["tail", "--instance", NAME, "--bootstrap", bootstrap, "--servers", pins])
            .stdout(stdout)
            .stderr(Stdio::null())
            .spawn()
            .unwrap()
    };
    // It exits even though its output pipe is full.
    let (reader, writer) = crate::support::full_pipe();
    let mut stuck = begin(&server.peer, &pins, writer);
    until("it handles signals", || handles_sigterm(stuck.id()).then_some(()));
    assert_eq!(server.tool(&["wait", "rounds", "--count", "3"]).code, 0);
    send_signal(&stuck, Signal::SIGTERM);
    assert_eq!(until("the stuck one ends", || stuck.try_wait().unwrap()).code(), Some(0));
    drop(reader);
    // It notices a closed pipe even with nothing to print, because no node answers or no trusted server does.
    let nowhere = format!("{}@{}", server.id(), reserved_address());
    for bootstrap in [&nowhere, &server.peer] {
        let (reader, writer) = std::io::pipe().unwrap();
        let mut unread = begin(bootstrap, instance.aggregator.id(), writer);
        drop(reader);
        let ended = until("the one without a reader ends", || unread.try_wait().unwrap());
        // The connect timeout would end it too, but with an error.
        assert!(ended.success() || *bootstrap != nowhere, "{ended}");
    }
}

#[test]
fn a_reader_that_is_stopped_while_connecting_fails_if_it_was_to_read_particular_rounds() {
    let scratch = tempfile::tempdir().unwrap();
    let environment = variables([("HOME", &scratch.path().display().to_string())]);
    let (server, folder) = ("ab".repeat(32), scratch.path().join("archive").display().to_string());
    let nowhere = format!("{server}@{}", reserved_address());
    for verb in [&["tail"][..], &["archive", &folder]] {
        for (start, code) in [(&[][..], 0), (&["--from", "7"], 1)] {
            let child = command("zipnet", &environment)
                .args(
                    [verb, start, &["--instance", NAME, "--bootstrap", &nowhere, "--servers", &server]]
                        .concat(),
                )
                .stdout(Stdio::piped())
                .stderr(Stdio::piped())
                .spawn()
                .unwrap();
            until("it handles signals", || handles_sigterm(child.id()).then_some(()));
            send_signal(&child, Signal::SIGTERM);
            let output = child.wait_with_output().unwrap();
            let stderr = String::from_utf8_lossy(&output.stderr);
            assert_eq!(output.status.code(), Some(code), "{verb:?} {start:?}: {stderr}");
            assert_eq!(
                stderr.contains("stopped while connecting"),
                code == 1,
                "{verb:?} {start:?}: {stderr}"
            );
        }
    }
}

fn handles_sigterm(process: u32) -> bool {
    let status = fs::read_to_string(format!("/proc/{process}/status")).unwrap();
    let caught = status.lines().find_map(|line| line.strip_prefix("SigCgt:")).unwrap();
    u64::from_str_radix(caught.trim(), 16).unwrap() & (1 << (Signal::SIGTERM as u32 - 1)) != 0
}

fn watch(server: &Node, instance: &Instance) {
    server.tool(&["wait", "ready"]).assert_code(0);
    let before = server.round();
    assert_eq!(server.tool(&["wait", "rounds", "--count", "2"]).code, 0);
    assert!(server.round() >= before + 2);
    assert_eq!(server.tool(&["wait", "leader", "--within", "30s"]).code, 0);
    let (asked, none) = (std::time::Instant::now(), instance.folder().join("none").display().to_string());
    let none = variables([("XDG_STATE_HOME", &none)]);
    let unborn = run("zipnet", &["wait", "ready", "--instance", NAME, "--within", "600ms"], &none);
    refused(&unborn, "timed out after 600 ms waiting for ready: no node of acme.tests runs");
    assert!(asked.elapsed() >= Duration::from_millis(600), "it may still be starting");
    let timed_out = server.tool(&["wait", "rounds", "--count", "100000", "--within", "300ms"]);
    refused(&timed_out, "timed out after 300 ms waiting for rounds: ");

    // A stalled leader causes an election, during which a server has no leader and is not ready.
    let status = until_fits("readiness", || data(server, &["status"]), |status| status["ready"] == true);
    assert_eq!(status["instance"], NAME);
    assert_eq!(status["peer"], server.id());
    assert_eq!(status["role"], "server");
    assert_eq!(status["causes"], serde_json::json!([]));
    assert_eq!((&status["clients"], &status["min_participants"]), (&2.into(), &2.into()));
    assert!(
        status["leader"].is_string() && status["group"].is_string() && status["log"].is_string(),
        "{status}"
    );
    assert!(status["finalized_round"].as_u64() >= Some(before), "{status}");
    assert_eq!(status["aggregator"].as_str().map(|peer| &peer[..10]), Some(&instance.aggregator.id()[..10]));
    server.tool(&["status"]).assert_code(0).assert_stdout(NAME);

    let has_one_leader = |members: &Value| {
        members.as_array().unwrap().iter().filter(|member| member["leader"] == true).count() == 1
    };
    let members = until_fits("one leader", || data(server, &["members"]), has_one_leader);
    let members = members.as_array().unwrap();
    assert_eq!(members.len(), 3);
    for member in members {
        assert!(instance.servers.iter().any(|server| member["peer"] == server.id()), "{member}");
        assert_eq!((&member["vote"], &member["standing"]), (&"voter".into(), &"registered".into()));
        assert_eq!((&member["linked"], &member["in_roster"]), (&true.into(), &true.into()));
    }
    until_fits(
        "one leader in the table",
        || server.tool(&["members"]),
        |table| table.stdout.lines().filter(|line| line.ends_with("leads")).count() == 1,
    );

    let rounds = data(server, &["rounds"]);
    let rounds = rounds.as_array().unwrap();
    assert!(!rounds.is_empty());
    instance.with_rounds_paused(|| {
        let rounds = data(server, &["rounds"]);
        let newest = rounds.as_array().unwrap().last().unwrap();
        let parts = server.tool(&["parts", &format!("r{}", newest["round"])]).assert_code(0).json();
        assert_eq!((&parts["format"], &parts["digest"]), (&"zipnet parts 1".into(), &newest["digest"]));
        assert!(parts["entries"].as_array().is_some_and(|entries| entries.len() > 3), "{parts}");
    });
    refused(&server.tool(&["parts", "r100000"]), "this node does not hold the parts of that round");
    for round in rounds {
        assert_eq!(round["servers"].as_array().map(Vec::len), Some(3), "{round}");
        assert!(round["round"].is_u64() && round["digest"].is_string() && round["confirmed"].is_boolean());
        assert_eq!(round["participants"], 2);
    }
    assert!(server.tool(&["rounds"]).stdout.contains("confirmed"));

    // A client and the aggregator answer as well.
    assert_eq!(data(&instance.aggregator, &["status"])["role"], "aggregator");
    assert_eq!(instance.clients[0].tool(&["wait", "ready"]).code, 0);
    assert_eq!(data(&instance.clients[0], &["status"])["role"], "client");

    // No step is safe while a busy machine delays the other servers' answers.
    let plan = |arguments: &[&str]| {
        until_fits("a safe step", || server.tool(&[&["plan"], arguments].concat()), |plan| plan.code == 0)
    };
    let aggregator = plan(&["stop", &instance.aggregator.id()[..8], "--format=json"]).json();
    assert_eq!((&aggregator["safe"], &aggregator["rounds"]), (&true.into(), &"pause".into()), "{aggregator}");
    let stop = plan(&["stop", "--format=json"]).json();
    assert_eq!((&stop["safe"], &stop["may_leave"]), (&true.into(), &0.into()));
    assert!(stop["consequences"][0].as_str().unwrap().contains("2 of 3 votes remain"), "{stop}");
    assert_eq!(plan(&["add", "--format=json"]).json()["may_leave"], 1);
    assert_eq!(server.tool(&["wait", "vote"]).code, 0);
    plan(&["replace-disk", &instance.servers[2].id()[..6]]).assert_stdout("until zipnet wait vote");
    plan(&["remove", &instance.servers[2].id()[..6]]).assert_stdout("two servers remain");
    refused(
        &server.tool(&["plan", "remove", "zz"]),
        "no server of the committee has a peer id that begins with zz",
    );
}

/// The pages at `ZIPNET_METRICS`.
fn pages(address: SocketAddr, server: &Node) {
    let get = |path: &str| {
        let mut stream = TcpStream::connect(address).unwrap();
        exchange(&mut stream, path).unwrap_or_else(|| panic!("{path} is no page"))
    };
    assert_eq!(get("/livez"), (200, "ok\n".to_owned()));
    // A server is not ready during an election.
    until_fits("readiness", || get("/readyz"), |(code, text)| *code == 200 && text == "ready\n");
    let (_, text) = until_fits("readiness", || get("/readyz?verbose"), |(code, _)| *code == 200);
    assert!(text.starts_with("ready\n") && !text.contains("cause: "), "{text}");
    let (code, text) = get("/status");
    let status: Value = serde_json::from_str(&text).unwrap();
    assert_eq!((code, &status["peer"]), (200, &server.id().into()));
    let (code, text) = get("/metrics");
    assert_eq!(code, 200);
    for name in [
        "process_start_time_seconds",
        "process_resident_memory_bytes",
        "mosaik_groups_leader_is_local",
        "mosaik_groups_bonds",
        "mosaik_groups_committed_index",
        "zipnet_rounds_finalized_total",
        "zipnet_rounds_opened_total",
        "zipnet_partials_submitted_total",
        "zipnet_client_registry_size",
        "zipnet_server_registry_size",
        "zipnet_round_participants",
        "zipnet_min_participants",
        "zipnet_roster_servers",
        "zipnet_roster_servers_live",
        "zipnet_round_duration_seconds_bucket",
        "zipnet_round_stalled_seconds",
        "zipnet_build_info",
    ] {
        let line = text.lines().find(|line| line.starts_with(name));
        let line = line.unwrap_or_else(|| panic!("{name} is missing: {text}"));
        // Process metrics have Prometheus's standard names, and no labels.
        let is_ours = !name.starts_with("process_");
        assert_eq!(line.contains("instance_name=\"acme.tests\""), is_ours, "{line}");
    }
    assert_eq!(get("/nothing").0, 404);
    // Control requests are not served over the network.
    let mut stream = TcpStream::connect(address).unwrap();
    std::io::Write::write_all(
        &mut stream,
        b"POST /stop HTTP/1.1\r\nhost: zipnet\r\ncontent-length: 0\r\nconnection: close\r\n\r\n",
    )
    .unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    assert!(answer.starts_with("HTTP/1.1 404"), "{answer}");
}

fn stop_and_wipe(instance: &mut Instance) {
    let folder = instance.clients[1].folder.clone();
    let path = folder.display().to_string();
    let wipe = |more: &[&str]| zipnet(&[&["wipe", "--state-dir", &path], more].concat());
    refused(&wipe(&["--yes"]), "another process holds it; stop that one first");
    assert!(folder.exists());

    assert_eq!(instance.clients[1].tool(&["stop"]).code, 0);
    assert_eq!(instance.clients[1].process_mut().code(), 0);
    refused(&instance.clients[1].tool(&["stop"]), "no node answers in ");
    let timed_out = instance.clients[1].tool(&["wait", "ready", "--within", "200ms"]);
    refused(&timed_out, "timed out after 200 ms waiting for ready: no node answers in ");

    // Given a symbolic link, the command wipes its target.
    let link = folder.with_file_name("link");
    std::os::unix::fs::symlink(&folder, &link).unwrap();
    let path = link.display().to_string();
    let wipe = |more: &[&str]| zipnet(&[&["wipe", "--state-dir", &path], more].concat());
    wipe(&[]).assert_code(1).assert_stderr("Run again with --yes");
    assert!(folder.exists());
    wipe(&["--yes"]).assert_code(0);
    assert!(!folder.exists());
    refused(&wipe(&["--yes"]), "there is no such folder");
    fs::remove_file(&link).unwrap();
    let other = tempfile::tempdir().unwrap();
    fs::write(other.path().join("lock"), "of another program").unwrap();
    fs::write(other.path().join("thesis.txt"), "mine").unwrap();
    let path = other.path().display().to_string();
    refused(&zipnet(&["wipe", "--yes", "--state-dir", &path]), "it is not a node's state folder");
    assert!(other.path().join("thesis.txt").exists());
    instance.clients[1].start();
    instance.wait_rounds(1);
}

fn retire(instance: &mut Instance) {
    let ids: Vec<_> = instance.servers.iter().map(|server| server.id().to_owned()).collect();
    let others = instance.servers[0].tool(&["retire", &ids[1]]);
    refused(&others, "a server must announce its own retirement");
    let living = instance.servers[0].tool(&["retire", "--dead", &ids[1][..8]]);
    refused(&living, "it is still reachable; retire it without --dead instead");
    let stranger = instance.servers[0].tool(&["retire", "--dead", &"ab".repeat(32)]);
    refused(&stranger, "it has no vote in this committee");

    // With one server dead, another may not leave.
    instance.servers[2].process_mut().kill();
    until("the link to break", || {
        let members = instance.servers[0].data("/status");
        let gone = |member: &Value| member["peer"] == ids[2].as_str() && member["linked"] == false;
        members["servers"].as_array()?.iter().any(gone).then_some(())
    });
    refused(&instance.servers[0].tool(&["retire"]), "the majority would be lost");
    instance.servers[0].tool(&["plan", "remove"]).assert_code(1).assert_stdout("the majority would be lost");
    instance.servers[0].tool(&["plan", "replace-disk"]).assert_code(1).assert_stdout("would lose the log");
    instance.servers[0]
        .tool(&["plan", "stop"])
        .assert_code(1)
        .assert_stdout("the committee stops until it is back");
    // Status names who is awaited, in words.
    let awaited = until("a cause", || {
        let (code, text) = instance.servers[0].page("/readyz?verbose")?;
        (code == 503 && text.contains(&ids[2][..10])).then_some(text)
    });
    assert!(awaited.contains("cause: "), "{awaited}");

    // Once it is retired as dead, it loses its vote, and rounds continue with two servers.
    instance.servers[0]
        .tool(&["retire", "--dead", &ids[2][..8]])
        .assert_code(0)
        .assert_stderr("advice: two servers remain");
    // A report from one server would suffice only after ten minutes.
    until("the other server to be told", || {
        (instance.servers[1].tool(&["retire", "--dead", &ids[2][..8]]).code == 0).then_some(())
    });
    for server in &instance.servers[..2] {
        let retired = server.process().wait_event("server-retired");
        assert_eq!((retired.field("server"), retired.field("forced")), (Some(&ids[2][..10]), Some("true")));
        server.wait_rounds(2);
        let members = until("two voters", || {
            let members = server.data("/status")["servers"].clone();
            let voters = members.as_array()?.iter().filter(|member| member["vote"] == "voter").count();
            (voters == 2).then_some(members)
        });
        let standing = members.as_array().unwrap().iter().find(|member| member["peer"] == ids[2].as_str());
        assert_eq!(standing.map(|member| &member["standing"]), Some(&"retired".into()));
    }
    // Its identity is barred.
    instance.servers[2].begin();
    let process = instance.servers[2].process_mut();
    process.assert_exits(77);
    process.wait_text("give the server a fresh ZIPNET_SECRET and add it again");

    // With two servers, no majority could remove one of them.
    refused(&instance.servers[1].tool(&["retire"]), "the majority would be lost");
    let mut added = instance.servers[0].sibling("server-4");
    added.start();
    added.wait_rounds(1);
    until("three voters", || (instance.servers[1].voters().len() == 3).then_some(()));
    // The new voter may have linked only with the leader so far.
    until_fits("a safe removal", || instance.servers[1].tool(&["plan", "remove"]), |plan| plan.code == 0);

    // A graceful exit: the server announces its retirement, and then stops.
    instance.servers[1]
        .tool(&["retire"])
        .assert_code(0)
        .assert_stderr("advice: two servers remain")
        .assert_stderr("announced: stop the server one gossip cycle");
    let told = |line: &crate::support::Line| {
        ["server-leaving", "server-retired"].contains(&&*line.event)
            && line.field("server") == Some(&ids[1][..10])
    };
    instance.servers[0].process().wait_for(0, "the leave", told);
    assert_eq!(instance.servers[1].tool(&["stop"]).code, 0);
    instance.servers[1].process_mut().assert_exits(0);
    // A retired server refuses to start again.
    instance.servers[1].begin();
    let process = instance.servers[1].process_mut();
    process.assert_exits(77);
    process.wait_text("this server announced its retirement");
    for server in [&instance.servers[0], &added] {
        server.wait_rounds(2);
        until("its vote to go", || {
            let members = server.data("/status")["servers"].clone();
            let votes = |member: &&Value| member["vote"] == "voter" && member["peer"] == ids[1].as_str();
            members.as_array()?.iter().find(votes).is_none().then_some(())
        });
    }
}

#[test]
fn the_vote_of_a_lost_disk_is_not_taken_for_that_of_the_new_one() {
    let mut instance = Instance::start(2, |_| {});
    for server in &mut instance.servers[1..] {
        server.process_mut().kill();
    }
    fs::remove_dir_all(&instance.servers[2].folder).unwrap();
    instance.servers[2].start();
    // One vote of three is no majority, so the old disk's vote cannot move to the new disk.
    instance.servers[2].tool(&["wait", "vote", "--within", "3s"]).assert_code(1);
    instance.servers[1].start();
    instance.servers[2].tool(&["wait", "vote", "--within", "60s"]).assert_code(0);
}

#[test]
fn two_binaries_are_compared() {
    let server = binary("server");
    zipnet(&["compat", server, binary("client")])
        .assert_code(0)
        .assert_stdout("may serve one instance: roll one node at a time");
    let scratch = tempfile::tempdir().unwrap();
    let saved = scratch.path().join("old.json");
    let mut about = run("server", &["build-info", "--format", "json"], &BTreeMap::new()).json();
    about["wire_version"] = 99.into();
    about["params"]["slot_bytes"] = 512.into();
    fs::write(&saved, about.to_string()).unwrap();
    zipnet(&["compat", &saved.display().to_string(), server])
        .assert_code(1)
        .assert_stdout("boundary crossed: wire format: 99 and ")
        .assert_stdout("boundary crossed: round parameters: ");
    refused(&zipnet(&["compat", "/no/such/binary", server]), "/no/such/binary");
    refused(&zipnet(&["compat", "/bin/false", server]), "/bin/false");
}

/// A folder for temporary files that a local network gets. Whatever the network leaves running is killed with it.
struct Scratch(TempDir);

impl Scratch {
    fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    fn environment(&self) -> BTreeMap<String, String> {
        variables([("TMPDIR", &self.0.path().display().to_string())])
    }

    /// Processes that have the folder in their environment or command line: number and command line of each.
    fn processes(&self) -> Vec<(i32, String)> {
        let (folder, here) = (self.0.path().display().to_string(), std::process::id());
        let mut found = Vec::new();
        for entry in fs::read_dir("/proc").unwrap().filter_map(Result::ok) {
            let Ok(id) = entry.file_name().to_string_lossy().parse::<i32>() else { continue };
            let read = |file: &str| fs::read(entry.path().join(file)).unwrap_or_default();
            let all = [read("environ"), read("cmdline")].concat();
            if id.unsigned_abs() != here && String::from_utf8_lossy(&all).contains(&folder) {
                found.push((id, String::from_utf8_lossy(&read("cmdline")).into_owned()));
            }
        }
        found
    }

    fn assert_nothing_is_left(&self) {
        until("every process to be gone", || self.processes().is_empty().then_some(()));
        let left: Vec<_> =
            fs::read_dir(self.0.path()).unwrap().filter_map(Result::ok).map(|entry| entry.path()).collect();
        assert!(left.is_empty(), "{left:?}");
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        for (id, _) in self.processes() {
            let _gone_before = kill(Pid::from_raw(id), Signal::SIGKILL);
        }
    }
}

#[test]
fn a_local_network_runs_and_leaves_nothing() {
    let scratch = Scratch::new();
    let environment = scratch.environment();
    // With one slot, any two messages of a round would collide.
    let arguments = ["local", "--rounds", "3", "--clients", "2", "--period", "400ms", "--num-slots", "1"];
    let ran = run("zipnet", &arguments, &environment);
    ran.assert_code(0);
    let broadcast = ran.stdout.lines().filter(|line| line.ends_with(" participants  confirmed")).count();
    assert_eq!(broadcast, 3, "{}", ran.stdout);
    // The first round that is shown has one message, which nothing can collide with.
    let shown: Vec<_> = ran.stdout.lines().filter(|line| line.starts_with(['r', ' '])).collect();
    assert_eq!(shown[1], "    hello number 1 of client-1", "{}", ran.stdout);
    assert!(shown[2].starts_with('r'), "{}", ran.stdout);
    ran.assert_stderr("stopping every node gracefully");
    let descriptor = ran.stderr.lines().find_map(|line| line.strip_prefix("descriptor: ")).unwrap();
    assert!(descriptor.ends_with("/descriptor.json"), "{descriptor}");
    ran.assert_stderr(&format!("zipnet tail --proxy none --descriptor '{descriptor}'"));
    scratch.assert_nothing_is_left();
}

#[test]
fn a_local_network_refuses_the_folder_of_an_earlier_run_and_leaves_it_whole() {
    let scratch = Scratch::new();
    let folder = scratch.0.path().join("demo");
    let keep = format!("--keep={}", folder.display());
    let arguments = ["local", "--rounds=1", "--servers=1", "--clients=2", "--period=400ms", &keep];
    run("zipnet", &arguments, &scratch.environment()).assert_code(0);
    let descriptor = fs::read(folder.join("descriptor.json")).unwrap();

    let again = run("zipnet", &arguments, &scratch.environment());

    again.assert_code(1).assert_stderr("holds an earlier run");
    assert_eq!(fs::read(folder.join("descriptor.json")).unwrap(), descriptor);
}

#[test]
fn a_local_node_that_exits_at_its_start_is_not_reported_as_slow() {
    let scratch = Scratch::new();
    for role in ["server", "aggregator", "client"] {
        let binary = scratch.0.path().join(format!("zipnet-{role}"));
        std::os::unix::fs::symlink("/usr/bin/false", binary).unwrap();
    }
    let binaries = format!("--bin-dir={}", scratch.0.path().display());

    let ran = run("zipnet", &["local", &binaries], &scratch.environment());

    ran.assert_code(1).assert_stderr("server-1 exited while it was starting");
}

#[test]
fn a_local_network_without_demo_messages_shows_its_empty_rounds() {
    // The slots of the second case are too small for a demo message.
    concurrently(["--silent", "--slot-bytes=32"], |flag| {
        let scratch = Scratch::new();
        let arguments = ["local", "--rounds=2", "--servers=1", "--clients=2", "--period=400ms", flag];
        let ran = run("zipnet", &arguments, &scratch.environment());
        let rounds = ran.assert_code(0).stdout.matches("  2 participants  confirmed\n").count();
        assert!(rounds == 2 && !ran.stdout.contains("hello"), "{flag}: {}", ran.stdout);
    });
}

#[test]
fn a_local_network_that_is_interrupted_leaves_nothing() {
    // While the first node starts, while others do, and in the middle of rounds.
    concurrently(["", "server-2", "client-1", "participants  confirmed"], |moment| {
        let scratch = Scratch::new();
        let environment = scratch.environment();
        let mut local =
            Process::of("zipnet", &["local", "--clients", "2", "--period", "400ms"], &environment);
        if moment.is_empty() {
            until("the first node", || (scratch.processes().len() > 1).then_some(()));
        } else {
            local.wait_text(moment);
        }
        local.signal(Signal::SIGINT);
        assert_eq!(local.code(), 0, "at {moment:?}{}", local.tail());
        scratch.assert_nothing_is_left();
    });
}

#[test]
fn a_local_network_ends_with_its_terminal_and_with_its_reader() {
    concurrently(["terminal", "reader"], |how| {
        let scratch = Scratch::new();
        let mut local = command("zipnet", &scratch.environment())
            .args(["local", "--servers", "1", "--clients", "2", "--period", "500ms"])
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let mut lines = BufReader::new(local.stdout.take().unwrap());
        lines.read_line(&mut String::new()).unwrap();
        if how == "terminal" {
            send_signal(&local, Signal::SIGHUP);
            std::io::copy(&mut lines, &mut std::io::sink()).unwrap();
        }
        drop(lines);
        let ended = until("the network to end", || local.try_wait().unwrap());
        assert_eq!(ended.code(), Some(0), "{how}");
        scratch.assert_nothing_is_left();
    });
}

#[test]
fn a_node_is_found_by_who_it_says_it_is() {
    let scratch = tempfile::tempdir().unwrap();
    let home = scratch.path().display().to_string();
    let begin = |instance: &str, secret: &str| {
        let environment = variables([
            ("HOME", &*home),
            ("ZIPNET_INSTANCE", instance),
            ("ZIPNET_SECRET", &crate::support::secret_of(secret)),
            ("ZIPNET_LISTEN", "127.0.0.1:0"),
        ]);
        let node = Process::of("client", &["--format", "json"], &environment);
        node.wait_event("up");
        node
    };
    let tool = |arguments: &[&str]| run("zipnet", arguments, &variables([("HOME", &home)]));
    let mut colon = begin("acme:prod", "one");
    let instances = scratch.path().join(".local/state/zipnet");
    refused(&tool(&["stop", "--instance", "acme/prod"]), "no node of acme/prod runs");
    refused(&tool(&["stop", "--instance", "acme_prod"]), "no node of acme_prod runs");
    let folder = fs::read_dir(instances.join("acme%3Aprod")).unwrap().next().unwrap().unwrap().path();
    let path = folder.display().to_string();
    refused(
        &tool(&["stop", "--state-dir", &path, "--instance", "acme/prod"]),
        "belongs to instance acme:prod, not to",
    );
    // The folder is linked into the place of another instance.
    std::os::unix::fs::symlink(instances.join("acme%3Aprod"), instances.join("acme%2Fprod")).unwrap();
    refused(&tool(&["stop", "--instance", "acme/prod"]), "belongs to instance acme:prod, not to acme/prod");
    assert!(colon.ended_within(Duration::from_millis(200)).is_none());

    let mut other = begin("acme:prod", "two");
    refused(&tool(&["status", "--instance", "acme:prod"]), "choose one with --state-dir");
    other.kill();
    until("one that was killed does not run", || {
        (tool(&["status", "--instance", "acme:prod"]).code == 0).then_some(())
    });
    assert_eq!(tool(&["stop", "--instance", "acme:prod"]).code, 0);
    assert_eq!(colon.code(), 0);
}

#[test]
fn a_client_is_refused_by_the_operator_of_one_server() {
    let mut instance = Instance::start(3, |_| {});
    let client = instance.clients[2].id().to_owned();
    let registered = |server: &Node, count: u64| {
        until("the registry", || (server.data("/status")["clients"] == count).then_some(()));
    };
    registered(&instance.servers[0], 3);
    instance.clients[2].process().wait_event("enrolled");
    let server = &instance.servers[0];
    assert_eq!(data(server, &["refuse"]), serde_json::json!({ "clients": [], "most": 16 }));
    refused(&server.tool(&["refuse", "client-3"]), "client-3 is not a peer id");
    refused(&server.tool(&["refuse", "00ff00ff00ff00ff"]), "give all 64 digits");
    refused(&instance.aggregator.tool(&["refuse", &client]), "only a server can refuse clients");

    // By the beginning of its id, as the aggregator's log prints it.
    server
        .tool(&["refuse", &client[..10]])
        .assert_code(0)
        .assert_stderr(&format!("refused: {client} is removed from the registry"));
    for other in &instance.servers {
        let line = other.process().wait_event("client-refused");
        assert_eq!(line.field("client"), Some(&client[..10]), "{}", line.raw);
        assert!(line.message.ends_with(&format!("by server={}", &server.id()[..10])), "{}", line.raw);
        // The client is refused again whenever its ban expires.
        let counts = || {
            let logged = other.process().lines().into_iter().filter(|line| line.event == "client-refused");
            (other.metric("zipnet_clients_refused_total", &server.id()[..10]), logged.count() as u64)
        };
        until_fits("a count for each refusal", counts, |(counted, logged)| counted == logged);
        registered(other, 2);
    }
    instance.clients[2].process().wait_event("client-barred");
    // A header from before the removal still lists the client, and clears this cause until the next refusal.
    until_fits(
        "the refusal in the client's status",
        || instance.clients[2].tool(&["status"]),
        |status| status.stdout.contains("not ready: refused: this client is not on the allow-list"),
    );
    instance.wait_rounds(2);
    server.tool(&["refuse", &client]).assert_code(0).assert_stderr("was on the list");
    let listed = serde_json::json!([{ "client": client, "refused": true, "registered": false }]);
    until_fits("the refusal in the list", || data(server, &["refuse"]), |list| list["clients"] == listed);
    let line = format!("{client}  refused\n");
    until_fits("the refusal in the table", || server.tool(&["refuse"]), |it| it.stdout.contains(&line));
    let (other, line) = (&instance.servers[1], format!("\nrefused       1 by {}\n", &server.id()[..10]));
    until_fits("the count in the table", || other.tool(&["status"]), |it| it.stdout.contains(&line));
    until_fits("the count in the status", || data(other, &["status"]), |it| it["refusals"][server.id()] == 1);

    // The file is the source of truth: it outlives the process, and the operator may edit it.
    let file = server.folder.join("refused-clients");
    let text = fs::read_to_string(&file).unwrap();
    assert_eq!(text, format!("{client}\n"));
    let path = file.display().to_string();
    // A server that read the file while it is being written would withdraw the refusal.
    let draft = file.with_extension("draft");
    fs::write(&draft, format!("# mine\n{text}rubbish\n")).unwrap();
    fs::rename(draft, &file).unwrap();
    let wrong = format!("failed to read {path}: line 3: `rubbish` is not a peer id of 64 hexadecimal digits");
    server.process().wait_text(&wrong);
    refused(&server.tool(&["refuse", &"ab".repeat(32)]), &wrong);
    assert_eq!(fs::read_to_string(&file).unwrap(), format!("# mine\n{text}rubbish\n"));
    let server = &mut instance.servers[0];
    assert_eq!(server.tool(&["stop"]).code, 0);
    assert_eq!(server.process_mut().code(), 0);
    server.begin();
    assert_eq!(server.process_mut().code(), 78);
    server.process().wait_text(&wrong);
    fs::write(&file, format!("# mine\n{text}")).unwrap();
    server.start();
    // Twice the 16 rounds for which a refused client is barred.
    for _ in 0..4 {
        instance.wait_rounds(8);
    }
    // After the ban expires, the client is refused again when it returns, and takes part in no round.
    registered(&instance.servers[1], 2);
    for round in data(&instance.servers[1], &["rounds"]).as_array().unwrap() {
        assert_eq!(round["participants"], 2, "{round}");
    }

    // When its line is deleted by hand, the client rejoins.
    fs::write(&file, "# mine\n").unwrap();
    for server in &instance.servers {
        server.process().wait_event("refusal-withdrawn");
        registered(server, 3);
    }
    let enrolled = |line: &crate::support::Line| line.event == "enrolled";
    let client = instance.clients[2].process();
    let (first, _) = client.wait_for(0, "its first registration", enrolled);
    client.wait_for(first + 1, "its second registration", enrolled);
    instance.servers[0]
        .tool(&["refuse", "--withdraw", &"ab".repeat(32)])
        .assert_code(0)
        .assert_stderr("was not on the list");
}

#[test]
fn another_aggregator_is_approved_by_its_id() {
    let instance = Instance::start(2, |_| {});
    let server = &instance.servers[0];
    refused(&server.tool(&["approve", "aggregator-2"]), "aggregator-2 is not a full peer id");
    refused(&instance.aggregator.tool(&["approve", &"ab".repeat(32)]), "only a server can do that");
    server
        .tool(&["approve", instance.aggregator.id()])
        .assert_code(0)
        .assert_stderr("it is already the committee's aggregator");
    let other = server.tool(&["approve", &"ab".repeat(32)]);
    other.assert_code(0);
    for text in [
        "approved: it becomes the committee's aggregator",
        "is not linked with it yet",
        "set ZIPNET_AGGREGATOR",
    ] {
        other.assert_stderr(text);
    }
    instance.wait_rounds(2);
}

#[test]
fn a_reader_makes_receipts_that_are_verified_offline() {
    let instance = Instance::start(2, |node| {
        patient(node);
        if node.name == "client-1" {
            node.set("ZIPNET_MESSAGE", "hello");
        }
    });
    let (folder, state) = (instance.folder().join("receipts"), instance.folder().join("reader"));
    let (peer, round) = (&instance.aggregator.peer, instance.clients[0].assert_own_message_lands());
    let from = ["tail", "--instance", NAME, "--bootstrap", peer, "--from", &round, "--count", "4"];
    let to = ["--receipts", folder.to_str().unwrap(), "--state-dir", state.to_str().unwrap()];
    zipnet(&[&from[..], &to].concat()).assert_code(0);
    let file = fs::read_dir(&folder).unwrap().next().expect("the message has landed").unwrap().path();
    let verify = |servers: &str| zipnet(&["receipt", "verify", file.to_str().unwrap(), "--servers", servers]);
    let servers = instance.servers.iter().map(Node::id).collect::<Vec<_>>().join(",");
    let good = verify(&servers);
    assert!(good.code == 0 && good.stdout.ends_with(":\n    hello\n"), "{}{}", good.stdout, good.stderr);
    refused(&verify(&format!("{servers},{}", instance.aggregator.id())), "has not signed");
    assert_eq!(verify("").code, 78);
    let text = fs::read_to_string(&file).unwrap();
    for (text, sentence) in [
        (text.replace("extra ", "extra AAAA"), "is not included in the checkpoint"),
        (text.replace("index", "place"), "expected an index"),
        (text.repeat(2_000), "larger than the limit of 1 MiB"),
    ] {
        fs::write(&file, text).unwrap();
        refused(&verify(&servers), sentence);
    }
}
