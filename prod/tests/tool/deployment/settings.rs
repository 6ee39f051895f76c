//! Settings that were edited by hand: which are reported, and which a new node inherits.

use super::{ADDRESSES, Folder};

fn append(folder: &Folder, nodes: &str, settings: &str) {
    for node in nodes.split(' ') {
        folder.edit(&format!("{node}/node.env"), |text| format!("{text}{}\n", settings.replace(' ', "\n")));
    }
}

/// A deployment whose descriptor leaves the clients' settings to them, as before 0.1.3.
fn without_client_settings(clients: u32) -> Folder {
    let folder = Folder::init(&format!("{ADDRESSES} --clients {clients}"));
    folder.edit("deployment.toml", |text| text.replace("client_settings = { cadence = \"1\" }", ""));
    folder.ok("deployment apply ./ --force");
    folder
}

#[test]
fn a_deviation_is_reported_and_not_inherited() {
    let folder = Folder::init(&format!("{ADDRESSES} --clients 3"));
    let edits =
        "ZIPNET_MIN_SERVERS=1 RUST_LOG=debug ZIPNET_CADENCE=7 ZIPNET_SEND_DELAY=9 ZIPNET_MIN_PARTICIPANTS=3";
    append(&folder, "client-1", edits);
    append(&folder, "server-1", "ZIPNET_MIN_SERVERS=1");
    let checked = folder.run("deployment check ./");
    checked.assert_code(1).assert_stdout("server-1: ZIPNET_MIN_SERVERS is 1");
    for edit in edits.split(' ') {
        checked.assert_stdout(&format!("client-1: {}", edit.replace('=', " is ")));
    }
    folder.ok("deployment add ./ client");
    assert_eq!(folder.settings("client-4"), folder.settings("client-2"));
    folder.ok("deployment add ./ server d.example:1");
    assert!(!folder.settings("server-4").contains_key("MIN_SERVERS"));

    folder.ok("deployment rotate ./ client-1");
    let successor = folder.read("client-5/node.env");
    assert_eq!(
        Vec::from_iter(edits.split(' ').filter(|edit| successor.contains(edit))),
        ["ZIPNET_MIN_SERVERS=1", "RUST_LOG=debug"]
    );
}

#[test]
fn a_new_member_gets_the_value_of_the_group() {
    let folder = without_client_settings(3);
    append(&folder, "client-2", "ZIPNET_CADENCE=2");
    append(&folder, "client-3", "ZIPNET_CADENCE=02");
    folder.ok("deployment add ./ client").assert_stdout("client-1: ZIPNET_CADENCE is unset");
    assert_eq!(folder.settings("client-4")["CADENCE"], "2");
    folder.ok("deployment apply ./ --overwrite --force");
    folder.run("deployment check ./").assert_code(3);
}

#[test]
fn a_single_folder_does_not_stand_for_the_group() {
    let folder = without_client_settings(2);
    let plain = folder.settings("client-2");
    std::fs::remove_dir_all(folder.file("client-2")).unwrap();
    append(&folder, "client-1", "ZIPNET_CADENCE=7 RUST_LOG=debug");
    folder.run("deployment check ./").assert_code(3).assert_stdout("does not record ZIPNET_CADENCE=7");
    folder.ok("deployment add ./ client");
    assert_eq!(folder.settings("client-3"), plain);
}

#[test]
fn a_rehearsal_notes_the_edits_of_an_archive() {
    let folder = Folder::init(&format!("{ADDRESSES} --clients 3 --public --archive http://127.0.0.1:1/a"));
    let is_noted = || {
        folder.ok("deployment add ./ archive http://127.0.0.1:1/b --dry-run --scenario ./change.toml");
        folder.read("change.toml").contains("the edits in an archive's folder")
    };
    assert!(!is_noted());
    append(&folder, "archive-1", "ZIPNET_MIN_SERVERS=9");
    assert!(is_noted());
}

#[test]
fn a_misplaced_field_of_the_descriptor_warns() {
    let folder = Folder::init(&format!("{ADDRESSES} --clients 3"));
    folder.edit("descriptor.json", |text| text.replace("\"row_bytes", "\"min_servers\": 3, \"row_bytes"));
    folder.edit("deployment.toml", |text| text.replace("row_bytes", "min_operators = 1, row_bytes"));
    folder.ok("descriptor show ./descriptor.json").assert_stderr("`min_servers` inside `parameters`");
    folder
        .run("deployment check ./")
        .assert_code(3)
        .assert_stdout("`min_servers`")
        .assert_stdout("`min_operators`");
}
