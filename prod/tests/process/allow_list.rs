//! Reloading `ZIPNET_ALLOWED_CLIENTS` and `ZIPNET_ALLOWED_SERVERS`.

use std::fs;

use crate::support::{Instance, Node, run, until};

fn wait_for_participation(client: &Node) {
    let count = || client.data("/status")["finalized_count"].as_u64();
    let before = until("the client answers", count);
    until("the client takes part in two more rounds", || (count()? >= before + 2).then_some(()));
}

#[test]
fn a_reload_admits_and_removes_a_client_and_a_bad_file_keeps_the_list() {
    let mut instance = Instance::new(3, |_| {});
    let file = instance.folder().join("allowed-clients");
    let ids: Vec<_> = instance.clients.iter().map(Node::printed_id).collect();
    for node in instance.nodes_mut().filter(|node| node.role != "client") {
        node.set("ZIPNET_ALLOWED_CLIENTS", file.display().to_string());
    }

    // A client ignores the variable, even if the file does not exist.
    instance.clients[0].set("ZIPNET_ALLOWED_CLIENTS", format!("{}.missing", file.display()));

    fs::write(&file, "# staff\nhunter2\n").unwrap();
    for arguments in [&[][..], &["check"]] {
        let ended = run("server", arguments, &instance.servers[0].variables);
        ended.assert_code(78).assert_stderr("ZIPNET_ALLOWED_CLIENTS").assert_stderr("2:");
        assert!(!ended.stderr.contains("hunter2"), "{}", ended.stderr);
    }

    fs::write(&file, ids[..2].join("\r\n")).unwrap();
    instance.start_all();
    let (server, newcomer) = (&instance.servers[0], &instance.clients[2]);
    let is_turned_away = || {
        let causes = newcomer.data("/status")["causes"].to_string();
        (causes.contains("may not be on the allow-list") && causes.contains(&ids[2])).then_some(())
    };
    until("the unlisted client learns why", is_turned_away);
    newcomer.process().wait_event("client-barred");
    assert_eq!(server.data("/status")["clients"], 2);

    fs::write(&file, ids.join("\n")).unwrap();
    wait_for_participation(newcomer);

    fs::write(&file, format!("{}\n{}", ids[0], &ids[1][..20])).unwrap();
    let warning = "line 2: expected one peer id";
    for node in instance.servers_and_aggregator() {
        node.process().wait_text(warning);
    }
    wait_for_participation(newcomer);
    assert_eq!(server.process().lines().iter().filter(|line| line.message.contains(warning)).count(), 1);

    fs::write(&file, ids[..2].join("\n")).unwrap();
    until("the removed client learns why", is_turned_away);
    until("it is expired", || (server.data("/status")["clients"] == 2).then_some(()));
    instance.wait_rounds(2);
}

#[test]
fn the_metrics_follow_the_operators_list_of_servers() {
    let mut instance = Instance::new(0, |_| {});
    let file = instance.folder().join("allowed-servers");
    let ids: Vec<_> = instance.servers.iter().map(Node::printed_id).collect();
    fs::write(&file, ids.join("\n")).unwrap();

    let server = &mut instance.servers[0];
    server.set("ZIPNET_ALLOWED_SERVERS", file.display().to_string());
    server.start();
    let is_listed = |id: &str| server.metric("zipnet_server_listed", &format!("peer_id=\"{id}\"")) == 1;
    assert!(ids.iter().all(|id| is_listed(id)));

    fs::write(&file, ids[..2].join("\n")).unwrap();
    until("the removed server is no longer shown", || (!is_listed(&ids[2])).then_some(()));
    assert!(is_listed(&ids[1]));
}
