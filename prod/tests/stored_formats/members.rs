//! What an instance with client settings stored: the aggregator's history, a conversation and a pending member.

use std::fs;

use serde_json::Value;

use super::folders::Folders;
use super::{assert_contains, entries, fixture, json, json_lines, text, unpack};
use crate::support::{Instance, Node, until_fits};

const STORED: &str = "4881d415/members";
const EXPECTED: &str = "4881d415/expected/members";

#[test]
fn every_node_keeps_its_identity_and_settings() {
    Folders::unpack(STORED).assert_nodes(EXPECTED, 5);
}

#[test]
fn a_descriptor_keeps_its_client_settings_and_fingerprint() {
    let folders = Folders::unpack(STORED);
    let shown = folders.zipnet("descriptor show descriptor.json --format json").json();
    assert_contains(&shown, &json(&expected("descriptor.json")));

    // Equality, because the release refuses a descriptor with another field.
    let refreshed = folders.zipnet("descriptor create --refresh descriptor.json").json();
    assert_eq!(refreshed, json(&stored("descriptor.json")));
}

#[test]
fn a_description_keeps_its_content_in_a_merge() {
    let folders = Folders::unpack(STORED);
    let fingerprint = expected("next-fingerprint");
    let former = former_descriptor();
    for owner in ["bob", "dave"] {
        let apply = format!("deployment apply {owner} alice/deployment.toml --fingerprint {fingerprint}");
        folders.zipnet(&apply).assert_code(0);
        for file in ["deployment.toml", "descriptor.json", &former] {
            assert_eq!(folders.read(&format!("{owner}/{file}")), stored(&format!("alice/{file}")));
        }
    }
}

#[test]
fn an_installed_server_keeps_its_pending_member() {
    let folders = Folders::unpack(STORED);
    folders.zipnet("deployment install alice/server").assert_code(0).assert_stdout("is up to date");

    let list = "machine/etc/zipnet-public/acme/allowed-clients";
    let removed = format!("{}\n", folders.requester("requests/erin.request"));
    folders.zipnet("deployment remove alice erin").assert_code(0);
    assert_eq!(folders.read(list), stored(list).replace(&removed, ""));
    let pending = format!("#zipnet:pending {}", folders.requester("requests/grace.request"));
    assert!(folders.read(list).contains(&pending));
}

#[test]
fn the_former_descriptor_confirms_the_whole_history() {
    let folders = Folders::unpack(STORED);
    let source = format!("state/aggregator/history --descriptor alice/{}", former_descriptor());
    let read = folders.zipnet(&format!("tail --offline --format json --archive {source}"));
    assert_contains(&json_lines(&read.assert_code(0).stdout).into(), &records().into());

    let summary = format!("{} confirmed, 0 provisional", records().len());
    folders.zipnet(&format!("archive {source} --verify")).assert_code(0).assert_stdout(&summary);
}

/// The servers have no state, so they start a second log, and only the aggregator has the first.
#[test]
fn an_aggregator_extends_and_serves_its_history() {
    let instance = Instance::start(2, restore);
    let server = &instance.servers[0];
    server.wait_archived(&instance.aggregator.folder.join("history"), server.round());

    let folders = Folders::unpack(STORED);
    let records = records();
    let [log, start] = ["log", "previous"].map(|field| records[0][field].as_str().unwrap());
    fs::write(folders.path("position"), format!("{log}:r0:{start}\n")).unwrap();
    let read = folders.zipnet(&format!(
        "tail --descriptor descriptor.json --listen 127.0.0.1:0 --bootstrap {} --archive zipnet:history \
         --resume position --count {} --within 2m --format json",
        instance.aggregator.peer,
        records.len()
    ));
    assert_contains(&json_lines(&read.assert_code(0).stdout).into(), &records.into());
}

#[test]
fn a_members_service_starts_with_the_whole_conversation() {
    let folders = Folders::unpack(STORED);
    let unit = stored("join.service").replace("/home", folders.path(".").to_str().unwrap());
    let command = unit.lines().find_map(|line| line.strip_prefix("ExecStart=:")).unwrap();
    let words: Vec<_> = command.trim_matches('"').split("\" \"").collect();
    let units = folders.path("home/.config/systemd/user");
    let name = format!("zipnet-join-{:.10}.service", folders.requester("frank/member.request"));
    fs::create_dir_all(&units).unwrap();
    fs::write(units.join(name), &unit).unwrap();

    // The command writes the file anew from what it has loaded, with a line for each entry.
    let before = stored("frank/conversation");
    let mut joined = folders.start(&words[1..]);
    until_fits("a rewritten file", || folders.read("frank/conversation"), |it| !it.starts_with(&before));
    joined.stop();

    let before = conversation(&before);
    assert_eq!(before["entries"].as_array().unwrap().len(), 5);
    assert_contains(&conversation(&folders.read("frank/conversation")), &before);
    for path in ["frank/secret", "frank/member.request", "frank/descriptor.json"] {
        assert_eq!(folders.read(path), stored(path), "{path}");
    }
}

/// All entries in a conversation's file, and its last positions.
pub(super) fn conversation(file: &str) -> Value {
    let (_header, updates) = file.split_once('\n').unwrap();
    let updates = json_lines(updates);
    let entries: Vec<_> = updates.iter().filter_map(|it| it["entries"].as_array()).flatten().collect();
    serde_json::json!({ "entries": entries, "positions": updates.last().unwrap()["positions"] })
}

/// Gives a node the descriptor and its secret, and the aggregator its state too.
fn restore(node: &mut Node) {
    let folder = match node.name.as_str() {
        "server-1" => "alice/server",
        "server-2" => &successor(),
        "server-3" => "carol/server",
        "aggregator-1" => "alice/aggregator",
        "client-1" => "dave/client",
        _ => "erin/client",
    };
    node.set("ZIPNET_INSTANCE", "acme.fixtures");
    node.set("ZIPNET_DESCRIPTOR", fixture(&format!("{STORED}/descriptor.json")));
    node.set("ZIPNET_SECRET", stored(&format!("{folder}/secret")).trim());

    if node.role == "server" {
        node.set("ZIPNET_COMMITTEE_SECRET", stored(&format!("{folder}/committee-secret")).trim());
    } else if node.role == "aggregator" {
        node.set("ZIPNET_HISTORY_DAYS", "7");
        unpack(fixture(&format!("{STORED}/state/aggregator")), &node.folder);
    }
}

/// The folder of the server that the rotation added.
fn successor() -> String {
    let files = entries(fixture(&format!("{EXPECTED}/bob")));
    format!("bob/{}", files[0].file_stem().unwrap().display())
}

/// The name under which a folder keeps the descriptor from before the operators changed.
fn former_descriptor() -> String {
    let shown = json(&expected("descriptor.json"));
    format!("descriptor-{:.10}.json", shown["fingerprint"].as_str().unwrap())
}

/// That release printed a text with a line break in hexadecimal.
fn records() -> Vec<Value> {
    let text = "before the rotation,\nin \"two\" lines \u{2764}";
    let (then, now) =
        (format!("\"hex\":\"{}\"", hex::encode(text)), format!("\"text\":{}", Value::from(text)));
    json_lines(&expected("records.jsonl").replace(&then, &now))
}

fn stored(path: &str) -> String {
    text(&format!("{STORED}/{path}"))
}

fn expected(path: &str) -> String {
    text(&format!("{EXPECTED}/{path}"))
}
