//! Aggregators, relays and clients on a disk without any free space.

use std::fs::{self, File};
use std::io::Write as _;
use std::path::Path;

use zipnet_link::config::descriptor::parse_statement;

use super::Mount;
use crate::support::{Instance, NAME, Node, assert_lands, long_fold, until, zipnet};

const SMALL: &str = "size=8m,nr_inodes=64";

#[test]
fn rounds_go_on_after_a_restart_without_free_blocks() {
    let mut instance = Instance::new(2, long_fold);
    let mut relay = instance.aggregator.sibling("relay-1");
    let nodes = [&instance.aggregator, &relay, &instance.clients[0]];
    let Some(_mounts) =
        nodes.iter().map(|node| Mount::tmpfs(&node.folder, SMALL)).collect::<Option<Vec<_>>>()
    else {
        return;
    };
    instance.aggregator.set("ZIPNET_HISTORY_DAYS", "7");
    instance.start_all();
    relay.set("ZIPNET_RELAY_OF", &instance.aggregator.peer);
    relay.start();

    // Each of these settings makes a start write another file.
    let descriptor = describe(&instance);
    let audit_log = instance.aggregator.folder.join("audit");
    instance.aggregator.set("ZIPNET_AUDIT_LOG", audit_log.to_str().unwrap());
    instance.aggregator.set("ZIPNET_RELAYS", relay.id());
    fs::write(instance.clients[0].folder.join("port"), "").unwrap();
    for node in [&mut instance.aggregator, &mut relay, &mut instance.clients[0]] {
        node.stop();
        fill_blocks(&node.folder);
        node.set("ZIPNET_DESCRIPTOR", &descriptor);
        node.start();
        node.process().wait_text("failed to save the file address");
        node.process().wait_text("failed to save the descriptor's statements");
    }

    instance.wait_rounds(3);
    assert_lands(&instance.clients[0].folder, "on a full disk");
    instance.clients[0].process().wait_text("failed to save the file port");
    instance.aggregator.process().wait_text("failed to write the audit log");
    assert_has_read_its_state(&instance.aggregator);
    relay.stop();

    // A new statement takes effect at once, and is saved when there is room.
    let [key, second] = ["key", "second"].map(|name| instance.folder().join(name).display().to_string());
    instance.servers[0].stop();
    instance.servers[0].set("ZIPNET_DESCRIPTOR", &descriptor);
    instance.servers[0].start();
    zipnet(&["descriptor", "sign", "--key", &key, "--to", &second]).assert_code(0);
    zipnet(&["descriptor", "publish", &second, "--descriptor", &descriptor, "--force"]).assert_code(0);
    let client = &instance.clients[0];
    client.process().wait_text("failed to save a new operator statement");

    fs::remove_file(client.folder.join("ballast")).unwrap();
    let stored =
        until("the statement is saved", || fs::read_to_string(client.folder.join("statements")).ok());
    assert_eq!(parse_statement(&stored).unwrap().declares.sequence, 2);
}

#[test]
fn rounds_go_on_after_a_restart_without_free_inodes() {
    let mut instance = Instance::new(2, long_fold);
    let Some(_mount) = Mount::tmpfs(&instance.aggregator.folder, SMALL) else { return };
    instance.start_all();

    instance.aggregator.stop();
    let mut number = 0;
    while File::create(instance.aggregator.folder.join(format!("ballast-{number}"))).is_ok() {
        number += 1;
    }
    instance.aggregator.start();

    instance.aggregator.process().wait_text("failed to open the admin socket");
    instance.wait_rounds(3);
}

fn fill_blocks(folder: &Path) {
    let mut ballast = File::create(folder.join("ballast")).unwrap();
    while ballast.write_all(&[7; 4096]).is_ok() {}
}

/// Writes a descriptor of the instance, and returns its path.
fn describe(instance: &Instance) -> String {
    let [key, statement, descriptor] =
        ["key", "statement", "descriptor"].map(|name| instance.folder().join(name).display().to_string());
    let servers = Vec::from_iter(instance.servers.iter().map(|server| server.peer.as_str())).join(",");
    zipnet(&["descriptor", "keygen", "--to", &key]).assert_code(0);
    zipnet(&[
        "descriptor",
        "sign",
        "--key",
        &key,
        "--instance",
        NAME,
        "--servers",
        &servers,
        "--to",
        &statement,
    ])
    .assert_code(0);
    zipnet(&["descriptor", "create", &statement, "--public", "--round-period", "300ms", "--to", &descriptor])
        .assert_code(0);
    descriptor
}

fn assert_has_read_its_state(node: &Node) {
    let lines = node.process().lines();
    let failure = lines.iter().find(|line| line.message.contains("failed to read"));
    assert_eq!(failure.map(|line| &line.message), None);
}
