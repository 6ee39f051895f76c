//! What independent operators and their members stored: descriptions, requests, histories and installed nodes.

use std::fs;
use std::path::Path;

use super::folders::Folders;
use super::{assert_contains, entries, fixture, json, json_lines, text};
use crate::support::until_fits;

const STORED: &str = "9ac9bf62/independent";

#[test]
fn every_node_keeps_its_identity_and_settings() {
    let folders = Folders::unpack(STORED);
    folders.assert_nodes("9ac9bf62/expected/independent", 5);
}

#[test]
fn a_pending_request_is_admitted_and_every_description_keeps_its_content() {
    let folders = Folders::unpack(STORED);
    folders
        .zipnet("deployment request heidi client --instance acme.fixtures")
        .assert_stdout(&member("heidi"));
    folders.zipnet("deployment add alice client --request requests/heidi.request").assert_code(0);
    folders.zipnet("deployment count alice heidi").assert_code(0);
    let entry = format!("  \"{}\",\n", member("heidi"));
    for owner in ["alice", "bob", "carol", "dave"] {
        folders.zipnet(&format!("deployment apply {owner} alice/deployment.toml")).assert_code(0);
        let [description, descriptor] =
            ["deployment.toml", "descriptor.json"].map(|it| format!("{owner}/{it}"));
        if ["bob", "carol"].contains(&owner) {
            assert!(folders.read(&description).contains("pending"), "another operator has added it");
            folders.zipnet(&format!("deployment count {owner} {}", member("heidi"))).assert_code(0);
        }
        let written = folders.read(&description);
        let (before, after) = written.split_once(&entry).unwrap();
        assert_eq!([before, after].concat(), stored(&description));
        assert_eq!(folders.read(&descriptor), stored(&descriptor));
    }
    let fingerprint = expected("fingerprint");
    folders
        .zipnet(&format!("deployment apply heidi alice/deployment.toml --fingerprint {fingerprint}"))
        .assert_code(0);
    folders
        .run("heidi/client", "client", "keys id --config node.env")
        .assert_code(0)
        .assert_stdout(&member("heidi"));

    // Only `member-names` has this name.
    folders.zipnet("deployment remove alice erin").assert_code(0);
    let listed = folders.read("alice/server/allowed-clients");
    for (name, is_listed) in
        [("dave", true), ("erin", false), ("frank", true), ("grace", false), ("heidi", true)]
    {
        assert_eq!(listed.contains(&member(name)), is_listed, "{name}");
    }
}

#[test]
fn the_founding_requests_give_the_same_descriptor() {
    let folders = Folders::unpack(STORED);
    let requests = ["alice", "bob", "carol", "aggregator", "dave", "erin", "grace"];
    let requests = requests.map(|name| format!("requests/{name}.request")).join(" ");
    let flags = "--min-operators 2 --min-participants 2 --max-absent 2 --num-slots 8 --slot-bytes 64";
    folders.zipnet(&format!("deployment create founder {requests} {flags} --public")).assert_code(0);
    // A new descriptor also has client settings, and so a later format.
    let mut founded = json(&folders.read("founder/descriptor.json"));
    let mut expected = json(&stored("outdated-server/descriptor.json"));
    expected["client_settings"] = founded["client_settings"].clone();
    founded["format"] = expected["format"].clone();
    assert_eq!(founded, expected);
}

#[test]
fn histories_confirm_the_earlier_rounds_and_are_signed_the_same() {
    let folders = Folders::unpack(STORED);
    let read =
        folders.zipnet("tail --offline --descriptor alice/descriptor.json --archive archive --format json");
    let confirmed = json_lines(&read.assert_code(0).stdout);
    assert!(confirmed.iter().all(|record| record["confirmed"] == true));
    assert_contains(&confirmed.into(), &json_lines(&expected("records.jsonl")).into());
    folders.zipnet("archive archive --verify --descriptor alice/descriptor.json").assert_code(0);

    fs::remove_dir_all(folders.path("archive/history")).unwrap();
    folders
        .zipnet("archive archive --verify --descriptor alice/descriptor.json")
        .assert_stderr("needs history/");
    for operator in ["bob", "carol"] {
        let term = format!("--previous outdated-server/descriptor.json --until keys/{operator}.until");
        let signed =
            folders.zipnet(&format!("descriptor history --key keys/{operator}.key {term} --to archive"));
        let path = signed.assert_code(0).stdout.trim();
        assert_eq!(folders.read(path), stored(path));
    }
}

#[test]
fn installed_nodes_keep_their_files_and_their_pending_restart() {
    let folders = Folders::unpack(STORED);
    folders
        .zipnet("deployment install alice/server")
        .assert_code(0)
        .assert_stdout("an earlier update needs a restart");
    folders
        .zipnet("deployment install dave/client")
        .assert_code(0)
        .assert_stdout("zipnet-client@dave is up to date");
    for folder in ["zipnet", "zipnet-public/acme", "zipnet-public/dave"] {
        for file in entries(fixture(&format!("{STORED}/machine/etc/{folder}"))) {
            let path = format!("machine/etc/{folder}/{}", name(&file));
            if path.ends_with(".history") {
                assert_contains(&json(&folders.read(&path)), &json(&stored(&path)));
            } else {
                assert_eq!(folders.read(&path), stored(&path), "{path}");
            }
        }
    }
}

#[test]
fn an_installed_node_refuses_an_older_folder_and_takes_an_update() {
    let folders = Folders::unpack(STORED);
    folders
        .zipnet("deployment install outdated-server")
        .assert_code(1)
        .assert_stderr("this folder is older")
        .assert_stderr(&format!("admits client {:.10} again", member("grace")));
    folders.zipnet("deployment add alice client --request requests/heidi.request").assert_code(0);
    assert!(folders.read("machine/etc/zipnet-public/acme/allowed-clients").contains(&member("heidi")));
}

#[test]
fn a_member_joins_again_with_its_identity_and_its_newer_pins() {
    let folders = Folders::unpack(STORED);
    fs::copy(fixture("07d5a64b/slots/deployment/descriptor.json"), folders.path("other.json")).unwrap();
    // The descriptor is from before the rotations. A client rewrites this file from the statements that it has
    // loaded, which removes the empty line.
    let statements = stored("frank/client/statements");
    fs::write(folders.path("frank/client/statements"), format!("{statements}\n")).unwrap();

    folders.join("other.json", "frank").wait_text("another fingerprint");
    let mut joined = folders.join("frank/descriptor.json", "frank");
    until_fits("the stored statements", || folders.read("frank/client/statements"), |it| *it == statements);
    joined.stop();
    assert_eq!(folders.requester("frank/member.request"), member("frank"));
    for path in ["frank/secret", "frank/descriptor.json"] {
        assert_eq!(folders.read(path), stored(path), "{path}");
    }
}

#[test]
fn a_member_joins_with_the_secret_of_its_request() {
    let folders = Folders::unpack(STORED);
    let fingerprint = expected("fingerprint");
    let first =
        format!("join alice/descriptor.json --state-dir heidi/client --fingerprint {}", fingerprint.trim());
    folders.zipnet(&format!("{first} --request-to copy")).assert_code(0);
    folders.join("alice/descriptor.json", "heidi/client").stop_after("http://127.0.0.1").assert_code(0);
    assert_eq!(folders.requester("heidi/client/member.request"), member("heidi"));
}

#[test]
fn a_member_gets_a_second_identity_only_on_purpose() {
    let folders = Folders::unpack(STORED);
    let join = |flags: &str| folders.zipnet(&format!("join --instance acme.fixtures {flags}"));
    folders.zipnet("join dave/descriptor.json --request-to copy").assert_code(1).assert_stderr("dave/client");
    join("--state-dir heidi").assert_code(1).assert_stderr("heidi/client");
    folders.zipnet("deployment request heidi client --instance acme.fixtures").assert_code(0);
    join("").assert_code(1).assert_stderr("heidi/client");
    for flags in ["--state-dir heidi/client", ""] {
        join(flags).assert_code(0).assert_stdout(&member("heidi"));
    }
    join("--request-to heidi/client/secret").assert_code(1).assert_stderr("choose another name");
    join("--state-dir second").assert_code(0).assert_stderr("further identity");
    join("").assert_code(1).assert_stderr("heidi/client").assert_stderr("second");
}

#[test]
fn a_member_sees_other_operators_and_consents_with_their_fingerprint() {
    let folders = Folders::unpack(STORED);
    fs::copy(fixture("07d5a64b/slots/deployment/descriptor.json"), folders.path("other.json")).unwrap();
    let shown = folders.zipnet("descriptor show other.json --format json").json();
    let (join, fingerprint) =
        ("join other.json --state-dir frank --request-to copy", shown["fingerprint"].as_str().unwrap());
    folders.zipnet(join).assert_code(2).assert_stderr("anyone can make a descriptor");
    folders.list_membership("frank");
    let refused = folders.zipnet(join);
    for (verb, descriptor) in [("leaves", &json(&stored("frank/descriptor.json"))), ("enters", &shown)] {
        let key = descriptor["statements"][0]["operator"].as_str().unwrap();
        refused.assert_code(1).assert_stdout(&format!("{verb}:\n  key         {key}"));
    }
    assert!(!refused.stdout.contains(fingerprint) && !refused.stderr.contains(fingerprint));
    folders.zipnet(&format!("{join} --fingerprint {fingerprint}")).assert_code(0);
    assert_eq!(folders.requester("copy"), member("frank"));
    let earlier = format!("frank/descriptor-{:.10}.json", expected("fingerprint"));
    assert_eq!(folders.read(&earlier), stored("frank/descriptor.json"));
}

#[test]
fn a_deployment_folder_is_upgraded_by_its_first_change() {
    let folders = Folders::unpack(STORED);
    let names = stored("alice/member-names");
    fs::write(folders.path("alice/member-names"), names.replace("# frank", "# frank.request")).unwrap();

    folders.zipnet("deployment remove alice frank --dry-run").assert_code(0);
    assert!(!folders.path("alice/.version").exists());

    folders.zipnet("deployment remove alice frank").assert_code(0);
    assert_eq!(folders.read("alice/member-names"), names);
    assert_eq!(
        folders.read("alice/.version"),
        fs::read_to_string(fixture("folder-versions/deployment")).unwrap()
    );
}

#[test]
fn a_members_folder_is_upgraded_by_its_first_change() {
    let folders = Folders::unpack(STORED);
    folders.list_membership("frank");
    folders.zipnet("join frank/descriptor.json --state-dir frank --request-to copy --keep 3d").assert_code(0);
    assert_eq!(
        folders.read("frank/.version"),
        fs::read_to_string(fixture("folder-versions/member")).unwrap()
    );
    assert_eq!(folders.requester("copy"), member("frank"));
}

#[test]
fn the_folders_of_a_later_release_are_left_alone() {
    let folders = Folders::unpack(STORED);
    folders.list_membership("frank");
    for (folder, command) in [
        ("alice", "deployment remove alice frank"),
        ("frank", "join frank/descriptor.json --state-dir frank --keep 0s"),
    ] {
        fs::write(folders.path(&format!("{folder}/.version")), "\u{feff}zipnet folder 3\r\n").unwrap();
        folders.zipnet(command).assert_code(1).assert_stderr("a later release has written this folder");
    }
    assert_eq!(folders.read("alice/deployment.toml"), stored("alice/deployment.toml"));
    assert!(!folders.path("frank/keep").exists());
}

#[test]
fn a_renamed_request_corrects_a_members_name() {
    let folders = Folders::unpack(STORED);
    for (file, note) in [("erin.request", "has the same name"), ("desk7.request.txt", "is named desk7 ")] {
        fs::write(folders.path(file), stored("requests/heidi.request")).unwrap();
        folders
            .zipnet(&format!("deployment add alice client --request {file}"))
            .assert_code(0)
            .assert_stdout(note);
    }
    let names = format!("{}{} # desk7\n", stored("alice/member-names"), member("heidi"));
    assert_eq!(folders.read("alice/member-names"), names);
}

#[test]
fn a_stored_own_key_outlasts_the_signed_request() {
    let folders = Folders::unpack(STORED);
    for folder in ["bob/server", "bob/statements"] {
        fs::remove_dir_all(folders.path(folder)).unwrap();
    }
    folders.zipnet("deployment check bob").assert_stdout("own-key");
    fs::copy(fixture("own-key"), folders.path("bob/own-key")).unwrap();
    let only_change =
        "'bob':\n  server-id-fa312b0e6d: ZIPNET_METRICS 127.88.0.1:4105 -> 127.88.0.1:14105\n\n";
    assert!(!folders.zipnet("deployment check bob").assert_stdout(only_change).stdout.contains("own-key"));
}

#[test]
fn a_stored_list_of_member_folders_leads_to_the_identity() {
    let folders = Folders::unpack(STORED);
    let list = "home/.local/state/zipnet/acme.fixtures/member-folders";
    let root = folders.path(".").canonicalize().unwrap();
    let listed = text("member-folders").replace("/home/frank", root.to_str().unwrap());
    fs::create_dir_all(folders.path(list).parent().unwrap()).unwrap();
    fs::write(folders.path(list), &listed).unwrap();
    let join = |flags: &str| folders.zipnet(&format!("join --instance acme.fixtures {flags}"));
    join("").assert_code(1).assert_stderr("/frank\n").assert_stderr("/usb stick/member' (not found)");

    join("--state-dir frank").assert_code(0).assert_stdout(&member("frank"));
    join("--state-dir second").assert_code(0).assert_stderr("further identity");
    assert_eq!(folders.read(list), format!("{listed}{}/second\n", root.display()));
}

#[test]
fn stored_extents_reveal_lost_records() {
    let folders = Folders::unpack(STORED);
    let verify = || folders.zipnet("archive archive --verify --descriptor alice/descriptor.json");
    fs::copy(fixture("extents"), folders.path("archive/extents")).unwrap();
    verify().assert_code(0);
    let log = text("extents").split_whitespace().nth(3).unwrap().to_owned();
    let path = folders.path(&format!("archive/{log}/00000000.partial"));
    let records = fs::read(&path).unwrap();
    fs::write(path, &records[..records.len() / 2]).unwrap();
    verify().assert_code(1).assert_stderr("has lost");
}

/// The peer id in a member's request.
fn member(name: &str) -> String {
    stored(&format!("requests/{name}.request")).lines().last().unwrap().to_owned()
}

fn stored(path: &str) -> String {
    text(&format!("{STORED}/{path}"))
}

fn expected(path: &str) -> String {
    text(&format!("9ac9bf62/expected/independent/{path}"))
}

fn name(path: &Path) -> &str {
    path.file_name().unwrap().to_str().unwrap()
}
