//! A wrong setting is predicted by `check`, and costs nothing once it is corrected.

use std::collections::BTreeMap;
use std::net::{TcpListener, UdpSocket};
use std::path::Path;

use crate::support::{
    COMMITTEE_SECRET, Ended, Instance, Node, patient, reserved_address, run, until, until_fits,
};

fn check(node: &Node, name: &str, value: &str) -> Ended {
    let mut variables = node.variables.clone();
    variables.insert(name.to_owned(), value.to_owned());
    run(node.role, &["check"], &variables)
}

fn restart(server: &mut Node, name: &str, value: &str) {
    server.process_mut().kill();
    server.set(name, value);
    server.start();
}

fn contents(folder: &Path) -> BTreeMap<String, Vec<u8>> {
    let files = std::fs::read_dir(folder).expect("the folder exists").flatten();
    files
        .map(|file| (format!("{:?}", file.file_name()), std::fs::read(file.path()).unwrap_or_default()))
        .collect()
}

#[test]
fn a_majority_takes_its_log_back_after_a_wrong_secret_and_after_new_log() {
    let mut instance = Instance::start(2, |_| {});
    let log = instance.servers[0].data("/status")["log"].clone();
    let typo = "5a".repeat(32);
    assert!(
        check(&instance.servers[0], "ZIPNET_AGGREGATOR", &typo).stderr.contains("would not sign any round")
    );
    for (name, wrong, right) in
        [("ZIPNET_COMMITTEE_SECRET", &*typo, COMMITTEE_SECRET), ("ZIPNET_NEW_LOG", "true", "")]
    {
        for server in &mut instance.servers[1..] {
            restart(server, name, wrong);
            if name == "ZIPNET_NEW_LOG" {
                until("a reminder", || {
                    server.data("/status")["notes"].to_string().contains("new-log-set").then_some(())
                });
            }
        }
        for server in &mut instance.servers[1..] {
            restart(server, name, right);
            server.process().wait_text("restored the log");
        }
        instance.wait_rounds(2);
        assert!(instance.servers.iter().all(|server| server.data("/status")["log"] == log), "{name}");
        // The note lasts until the two servers link again, and rounds need only the links to the leader.
        instance.wait_linked();
        until_fits(
            "the note to go",
            || instance.servers[0].data("/status")["notes"].clone(),
            |notes| notes.is_array() && !notes.to_string().contains("a different log"),
        );
    }
}

#[test]
fn a_lost_majority_is_named_on_every_server() {
    let mut instance = Instance::start(2, |_| {});
    instance.servers[1..].iter_mut().for_each(|server| server.process_mut().kill());
    for server in &mut instance.servers[1..] {
        std::fs::remove_dir_all(&server.folder).unwrap();
        server.start();
    }
    for server in &instance.servers {
        let status = until("the cause", || {
            Some(server.data("/status").to_string()).filter(|it| it.contains("the majority is lost"))
        });
        assert!(
            status.contains("ZIPNET_NEW_LOG") && !status.contains("do not replace another disk"),
            "{status}"
        );
    }
}

#[test]
fn a_node_whose_tcp_port_is_taken_warns_and_runs() {
    let mut server = Instance::new(0, |_| {}).servers.remove(0);
    let address = reserved_address();
    let _taken = TcpListener::bind(address).unwrap();
    server.set("ZIPNET_LISTEN", address.to_string());
    check(&server, "RUST_LOG", "info").assert_code(0).assert_stderr("members without UDP");
    assert!(!check(&server, "ZIPNET_TCP", "false").stderr.contains("members without UDP"));

    server.start();
    server.process().wait_text("members without UDP cannot reach this node");
    server.process().wait_event("leader");
}

#[test]
fn check_predicts_the_start_beside_a_running_node_and_changes_nothing() {
    let mut server = Instance::new(0, |_| {}).servers.remove(0);
    let (udp, tcp) = (UdpSocket::bind("127.0.0.1:0").unwrap(), TcpListener::bind("127.0.0.1:0").unwrap());
    let (udp_taken, tcp_taken) =
        (udp.local_addr().unwrap().to_string(), tcp.local_addr().unwrap().to_string());
    let scratch = tempfile::tempdir().unwrap();
    server.folder = scratch.path().join("state");
    server.set("ZIPNET_STATE_DIR", server.folder.display().to_string());
    assert_eq!(check(&server, "RUST_LOG", "info").code, 0);
    assert!(!server.folder.exists());

    server.set("ZIPNET_METRICS", reserved_address().to_string());
    server.start();
    server.process().wait_event("leader");
    let (other, below_a_file) = ("5a".repeat(32), server.folder.join("lock/x").display().to_string());
    let own_address = server.peer.split_once('@').unwrap().1.to_owned();
    let table = [
        ("ZIPNET_LISTEN", own_address.as_str(), 0, "a node is running"),
        ("ZIPNET_LISTEN", &udp_taken, 1, "failed to listen on"),
        ("ZIPNET_METRICS", &tcp_taken, 1, "failed to listen on ZIPNET_METRICS"),
        ("ZIPNET_SECRET", &other, 65, "belongs to another peer"),
        ("ZIPNET_COMMITTEE_SECRET", &other, 0, "starting would set its log aside"),
        ("ZIPNET_INSTANCE", "acme.tests  # production", 0, "put comments on their own lines"),
        ("ZIPNET_AUDIT_LOG", &below_a_file, 0, "cannot be written"),
        ("ZIPNET_STATE_DIR", &below_a_file, 1, "failed to use the state folder"),
        ("ZIPNET_ALLOWED_SERVERS", ",,", 78, "at least one peer id"),
        ("ZIPNET_ALLOWED_SERVERS", &format!("{other},,{other}"), 0, "has an empty entry"),
        ("RUST_LOG", "zipnet=loud", 78, "is invalid"),
    ];
    for (name, value, code, text) in table {
        let checked = check(&server, name, value);
        assert!(
            checked.code == code && checked.stderr.contains(text),
            "{name}={value}: {} {}",
            checked.code,
            checked.stderr
        );
    }

    server.stop();
    let before = contents(&server.folder);
    assert_eq!(check(&server, "ZIPNET_COMMITTEE_SECRET", &other).code, 0);
    assert!(contents(&server.folder) == before);

    server.start();
    std::fs::rename(&server.folder, scratch.path().join("elsewhere")).unwrap();
    server.process().wait_text("was deleted or replaced");
}

/// Restarts a node with the coded layout, which its bootstrap peer refuses, and then with the right one.
fn mistype_the_layout(node: &mut Node) {
    node.process_mut().kill();
    node.set("ZIPNET_LAYOUT", "coded");
    node.begin();
    node.process_mut().assert_exits(77);
    let refusal = node.process().wait_event("refused-by-peer").message;
    assert!(refusal.contains("reason=parameters"), "{refusal}");
    let exit = node.process().wait_event("exiting").message;
    assert!(exit.contains("ZIPNET_LAYOUT is coded here and slots on the peer"), "{exit}");
    restart(node, "ZIPNET_LAYOUT", "");
}

#[test]
fn a_wrong_layout_is_refused_by_name_and_costs_no_state() {
    let mut instance = Instance::start(2, |_| {});
    let log = instance.servers[0].data("/status")["log"].clone();
    let resumes = |instance: &Instance, before: u64| {
        instance.wait_rounds(2);
        for server in &instance.servers {
            assert!(server.data("/status")["log"] == log && server.round() > before, "{}", server.name);
        }
    };
    check(&instance.servers[1], "ZIPNET_LAYOUT", "coded")
        .assert_code(0)
        .assert_stderr("would set its log aside");

    let before = instance.servers[0].round();
    mistype_the_layout(&mut instance.servers[1]);
    instance.servers[1].process().wait_text("restored the log");
    instance.servers[0].process().wait_text("ZIPNET_LAYOUT is slots here and coded on the peer");
    mistype_the_layout(&mut instance.aggregator);
    mistype_the_layout(&mut instance.clients[0]);
    resumes(&instance, before);

    // With the same mistake on all servers, they start another log, which no other node joins.
    let before = instance.servers[0].round();
    for layout in ["coded", "slots"] {
        instance.servers.iter_mut().for_each(|server| server.process_mut().kill());
        for server in &mut instance.servers {
            restart(server, "ZIPNET_LAYOUT", layout);
        }
        until("a log", || {
            let current = instance.servers[0].data("/status")["log"].clone();
            (current.is_string() && (current == log) == (layout == "slots")).then_some(())
        });
    }
    // The aggregator and the clients were refused meanwhile, and may have exited.
    for node in [&mut instance.aggregator].into_iter().chain(&mut instance.clients) {
        restart(node, "ZIPNET_LAYOUT", "");
    }
    resumes(&instance, before);
}

#[test]
fn metrics_at_the_port_of_the_links_are_not_served() {
    let instance = Instance::start(2, |node| {
        let address = reserved_address().to_string();
        node.set("ZIPNET_LISTEN", &address);
        node.set("ZIPNET_METRICS", address);
    });
    let node = &instance.servers[0];
    node.process().wait_text("the metrics are off");

    let mut stream = std::net::TcpStream::connect(&node.variables["ZIPNET_LISTEN"]).unwrap();
    assert_eq!(crate::support::exchange(&mut stream, "/status"), None);
}

#[test]
fn the_same_layout_on_all_nodes_is_accepted_and_shows_in_the_metrics() {
    let instance = Instance::start(2, |node| {
        patient(node);
        node.set("ZIPNET_LAYOUT", "coded");
    });
    instance.clients[0].tool(&["publish", "hello"]).assert_code(0);
    let metric = |name| instance.servers[0].metric(name, "");
    // A client can have the record before this server has.
    let totals = || ["zipnet_coded_messages_total", "zipnet_coded_message_bytes_total"].map(metric);
    until_fits("the message in the metrics", totals, |totals| *totals == [1, 5]);
    assert_eq!(
        [metric("zipnet_coded_vector_bytes"), metric("zipnet_coded_series_incomplete_total")],
        [16_384, 0]
    );
}
