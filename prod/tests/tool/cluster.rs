//! The commands that list all nodes, locally and through endpoints, and that move leadership and membership.

use std::net::TcpStream;

use nix::sys::signal::Signal;

use crate::support::{
    Instance, Node, Process, exchange, reserved_address, until, until_fits, variables, zipnet,
};

fn with_metrics(node: &mut Node) {
    node.set("ZIPNET_METRICS", reserved_address().to_string());
}

fn endpoint(node: &Node) -> &str {
    &node.variables["ZIPNET_METRICS"]
}

#[test]
fn any_server_shows_all_nodes_and_their_health() {
    let mut instance = Instance::start(3, with_metrics);
    for asked in [&instance.servers[1], &instance.aggregator] {
        let nodes = until("all answers", || {
            let listed =
                zipnet(&["nodes", "--endpoint", &format!("http://{}/", endpoint(asked)), "--format", "json"]);
            let nodes = listed.json()["nodes"].as_array()?.clone();
            (nodes.len() == 4 && nodes.iter().all(|node| node["uptime_s"].is_u64())).then_some(nodes)
        });
        for node in instance.servers_and_aggregator() {
            let row = nodes.iter().find(|row| row["peer"] == node.id()).unwrap();
            assert_eq!(format!("{}@{}", node.id(), row["address"].as_str().unwrap()), node.peer);
            assert!(row["build"].as_str().unwrap().starts_with(env!("CARGO_PKG_VERSION")));
            assert_eq!([row["log_index"].is_u64(), row["lag"].is_u64()], [node.role == "server"; 2], "{row}");
        }
    }
    let nodes = || instance.servers[0].tool(&["nodes"]).stdout;
    let table = until_fits("a row for each node", nodes, |table| table.lines().count() == 5);
    assert!(table.lines().all(|line| line.len() <= 80), "{table}");
    let members = || instance.aggregator.tool(&["members"]).stdout;
    until_fits("a row for each server", members, |table| table.lines().count() == 4);
    assert!(instance.aggregator.tool(&["status"]).stdout.contains("(a round needs 2)"));
    let page = exchange(&mut TcpStream::connect(endpoint(&instance.servers[0])).unwrap(), "/").unwrap();
    assert!(page.0 == 200 && page.1.contains("<h2>Nodes</h2>"), "{page:?}");

    let all = instance.servers.iter().map(endpoint).collect::<Vec<_>>().join(",");
    until("all are healthy", || (zipnet(&["health", "--endpoint", &all]).code == 0).then_some(()));

    // A client that pins a stranger declines, and rounds go on without it.
    instance.clients[0].process_mut().kill();
    instance.clients[0].set("ZIPNET_SERVERS", "ab".repeat(32));
    instance.clients[0].start();
    for (node, note) in
        [(&instance.aggregator, "reason pin-missing"), (&instance.servers[0], "clients-missing")]
    {
        until(note, || node.data("/status")["notes"].to_string().contains(note).then_some(()));
    }
    until_fits("an unhealthy client", || instance.clients[0].tool(&["health"]), |health| health.code == 1);

    // Its output is a pipe here, and errors go to standard error.
    let watched = endpoint(&instance.servers[2]).to_owned();
    let mut watch =
        Process::of("zipnet", &["status", "--watch", "200ms", "--endpoint", &watched], &variables([]));
    instance.servers[2].process_mut().kill();
    zipnet(&["health", "--endpoint", &all])
        .assert_code(1)
        .assert_stdout(&format!("{watched} is unhealthy: no node answers"));
    until("it keeps asking", || (watch.lines().len() >= 2).then_some(()));
    watch.signal(Signal::SIGINT);
    assert_eq!(watch.code(), 0);
}

#[test]
fn leadership_is_handed_over_and_a_server_leaves_with_one_command() {
    let mut instance = Instance::start(2, with_metrics);
    instance.wait_linked();
    let leader = instance.leader();
    let (next, other) = ((leader + 1) % 3, (leader + 2) % 3);
    instance.servers[next]
        .tool(&["transfer-leadership"])
        .assert_code(1)
        .assert_stderr("run this command on the leader");
    let moved = instance.servers[leader].tool(&["transfer-leadership", &instance.servers[next].id()[..8]]);
    assert_eq!((moved.code, instance.leader()), (0, next), "{}", moved.stderr);

    let left =
        instance.servers[next].tool(&["leave", "--wait", "--confirm-at", endpoint(&instance.servers[other])]);
    let steps: Vec<_> = left.stderr.lines().filter_map(|line| line.split([':', ' ']).next()).collect();
    assert!(
        left.code == 0 && steps.ends_with(&["announced", "stopped", "removed", "next"]),
        "{}",
        left.stderr
    );
    assert_eq!(instance.servers[next].process_mut().code(), 0);
    instance.servers[other].wait_rounds(2);
}

#[test]
fn a_server_that_restarts_alone_has_no_leader() {
    let mut instance = Instance::start(2, |_| {});
    instance.nodes_mut().for_each(|node| node.process_mut().kill());

    // Each one remembers the leader, and one of them was it.
    for server in &mut instance.servers {
        server.start();
        until("it answers", || server.page("/status"));
        server.tool(&["wait", "leader", "--within=300ms"]).assert_code(1);
        server.process_mut().kill();
    }

    instance.servers.iter_mut().for_each(Node::start);
    instance.servers[0].tool(&["wait", "leader"]).assert_code(0);
}

#[test]
fn libraries_log_only_where_the_filter_names_them() {
    let mut instance = Instance::new(0, |_| {});
    for (server, filter) in instance.servers.iter_mut().zip(["info,openraft=debug", "debug"]) {
        server.set("RUST_LOG", filter);
        server.start();
        server.process().wait_event("leader");
        let has_lines =
            server.process().lines().iter().any(|line| line.raw.contains("\"target\":\"openraft"));
        assert_eq!(has_lines, filter.contains("openraft"), "{filter}");
    }
}
