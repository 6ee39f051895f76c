//! What a metered instance stored: the nodes' offers, a history beside its key, and a member's choices.

use std::fs::{self, File};
use std::io::Read as _;
use std::net::TcpListener;
use std::os::unix::fs::MetadataExt as _;

use zipnet_link::connection::offer::Offer;

use super::folders::Folders;
use super::members::conversation;
use super::{assert_contains, json, json_lines, text};
use crate::support::{reserved_address, until, until_fits};

const STORED: &str = "5214ca64/offers";
const EXPECTED: &str = "5214ca64/expected/offers";
const STORED_PROXY: &str = "127.88.0.1:4106";

#[test]
fn every_node_keeps_its_identity_and_settings() {
    Folders::unpack(STORED).assert_nodes(EXPECTED, 5);
}

#[test]
fn an_offer_has_its_operators_whole_description() {
    for (path, owner) in [
        ("alice/server/offer.toml", "alice"),
        ("machine/etc/zipnet-public/acme/offer.toml", "alice"),
        ("carol/server/offer.toml", "carol"),
    ] {
        let offer = Offer::parse(&stored(path)).unwrap();
        assert_eq!(offer.text(), stored(path), "{path}");
        assert_eq!(offer.description, Some(stored(&format!("{owner}/deployment.toml"))), "{path}");
    }
}

#[test]
fn the_upgrade_only_moves_the_metrics() {
    let folders = Folders::unpack(STORED);
    folders.zipnet("deployment install alice/server").assert_code(0).assert_stdout("is up to date");

    for (owner, node) in [("alice", "server"), ("bob", "server-id-b2dddc7600"), ("carol", "server")] {
        let file = format!("{owner}/{node}/node.env");
        folders.zipnet(&format!("deployment check {owner}")).assert_code(1).assert_stdout("ZIPNET_METRICS");
        let applied = folders.zipnet(&format!("deployment apply {owner}"));
        assert_eq!(applied.assert_code(0).stdout.contains("Installing"), owner == "alice");

        let before = stored(&file);
        let metrics = before.lines().find(|line| line.starts_with("ZIPNET_METRICS=")).unwrap();
        assert_eq!(folders.read(&file), before.replace(metrics, &metrics.replace(":4", ":14")));
    }
    folders.zipnet("deployment check dave").assert_code(3).assert_stdout("No file changes");
    let checked = folders.zipnet("deployment check bob");
    checked.assert_code(1).assert_stdout("No file changes").assert_stdout("Anybody can read this instance");

    let installed = folders.read("machine/etc/zipnet/acme.env");
    assert!(
        installed.lines().any(|line| line.starts_with("ZIPNET_METRICS=") && line.contains(":14")),
        "{installed}"
    );
}

/// Operators of two releases would otherwise wait for each other, although they have applied the same change.
#[test]
fn a_merge_leads_to_the_revision_that_the_release_offers() {
    let folders = Folders::unpack(STORED);
    folders.zipnet("deployment apply carol alice/deployment.toml --force").assert_code(0);

    for file in ["deployment.toml", "descriptor.json", "server/allowed-clients"] {
        assert_eq!(folders.read(&format!("carol/{file}")), stored(&format!("alice/{file}")), "{file}");
    }
    let revision = |text: String| Offer::parse(&text).unwrap().revision;
    assert_eq!(
        revision(folders.read("carol/server/offer.toml")),
        revision(stored("alice/server/offer.toml"))
    );
}

#[test]
fn one_operator_cannot_choose_for_the_others_to_stay_public() {
    let folders = Folders::unpack(STORED);
    folders.zipnet("deployment set alice --public").assert_code(0);

    let apply = "deployment apply carol alice/deployment.toml";
    folders.zipnet(apply).assert_code(1).assert_stderr("anybody can go on reading");
    folders.zipnet(&format!("{apply} --force")).assert_code(0);
    assert!(!folders.zipnet("deployment check carol").stdout.contains("Anybody can read"));
}

#[test]
fn the_history_beside_a_key_keeps_its_terms() {
    let shown = Folders::unpack(STORED).zipnet("descriptor show keys/bob.key.history --format json").json();
    assert_contains(&shown, &json(&text(&format!("{EXPECTED}/history.json"))));
}

#[test]
fn a_member_starts_with_the_whole_conversation_and_its_choices() {
    let folders = Folders::unpack(STORED);
    let _proxy = replace_proxy(&folders);
    let before = stored("frank/conversation");

    // The command replaces the file with what it has loaded. While the old one is open, its inode is not reused.
    let path = folders.path("frank/conversation");
    let old_file = File::open(&path).unwrap();
    let old_inode = old_file.metadata().unwrap().ino();
    let mut joined = folders.join("frank/descriptor.json", "frank");
    until_fits("a replaced file", || path.metadata().unwrap().ino(), |inode| *inode != old_inode);
    joined.wait_text("Open this page");
    joined.stop();

    let after = folders.read("frank/conversation");
    assert_eq!(conversation(&before)["entries"].as_array().unwrap().len(), 5);
    assert_contains(&conversation(&after), &conversation(&before));
    assert_eq!(trusted_servers(&after), trusted_servers(&before));

    assert!(!joined.tail().contains("warning"), "{}", joined.tail());
    for file in ["secret", "member.request", "descriptor.json", "keep", "confirmed-fingerprint"] {
        let path = format!("frank/{file}");
        assert_eq!(folders.read(&path), stored(&path), "{path}");
    }
}

#[test]
fn a_member_connects_through_its_stored_proxy() {
    const SOCKS_VERSION: u8 = 5;

    let folders = Folders::unpack(STORED);
    let proxy = replace_proxy(&folders);
    proxy.set_nonblocking(true).unwrap();
    let _joined = folders.join("frank/descriptor.json", "frank");

    let (mut connection, _) = until("a connection to the proxy", || proxy.accept().ok());
    let mut first_byte = [0];
    connection.read_exact(&mut first_byte).unwrap();
    assert_eq!(first_byte, [SOCKS_VERSION]);
}

#[test]
fn the_stored_lists_lead_to_every_membership() {
    let folders = Folders::unpack(STORED);
    let root = folders.path("").canonicalize().unwrap();
    for list in ["home/.local/state/zipnet-state-roots", "home/state/zipnet/acme.fixtures/member-folders"] {
        fs::write(folders.path(list), stored(list).replace("/fixture", root.to_str().unwrap())).unwrap();
    }

    let refused = folders.zipnet("join");
    refused.assert_stderr("several memberships");
    for folder in ["frank", "home/state/zipnet/acme.other/member"] {
        refused.assert_stderr(&format!("--state-dir {}", root.join(folder).display()));
    }
}

/// Gives the member's stored proxy an address of this test.
fn replace_proxy(folders: &Folders) -> TcpListener {
    let address = reserved_address();
    let url = stored("frank/proxy").replace(STORED_PROXY, &address.to_string());
    fs::write(folders.path("frank/proxy"), url).unwrap();
    TcpListener::bind(address).unwrap()
}

/// The servers that a conversation's file names last.
fn trusted_servers(file: &str) -> serde_json::Value {
    let (_header, updates) = file.split_once('\n').unwrap();
    let last = json_lines(updates).into_iter().rfind(|update| update["trusted"].is_object());
    last.unwrap()["trusted"].take()
}

fn stored(path: &str) -> String {
    text(&format!("{STORED}/{path}"))
}
