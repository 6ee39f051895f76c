//! The folders of `zipnet init`, and the archives and positions that their readers stored.

use std::collections::BTreeMap;
use std::fs;

use serde_json::Value;
use tempfile::TempDir;

use super::{assert_contains, entries, fixture, json, json_lines, output, text};
use crate::support::{Instance, Node, command, run, variables};

const LAYOUTS: [&str; 2] = ["slots", "coded"];

#[test]
fn every_node_keeps_its_identity_and_settings_and_could_start() {
    let initial = "server-1 server-2 server-3 aggregator-1 client-1 client-2";
    let changed = "server-1 server-2 server-4 server-5 aggregator-1 relay-1 client-1 client-2 client-3";
    for (release, name, nodes) in
        [("07d5a64b", "slots", initial), ("07d5a64b", "coded", initial), ("3998179a", "changed", changed)]
    {
        for node in nodes.split(' ') {
            let folder = copy(&format!("{release}/{name}/deployment/{node}"));
            let role = node.split('-').next().unwrap().replace("relay", "aggregator");
            let ask = |arguments: &[&str], environment: &BTreeMap<String, String>| {
                let mut command = command(&role, environment);
                command.args(arguments).args(["--config", "node.env"]).current_dir(&folder);
                let ended = command.output().unwrap();
                assert!(ended.status.success(), "{name}/{node}: {ended:?}");
                String::from_utf8(ended.stdout).unwrap()
            };
            let expected = |extension: &str| text(&format!("{release}/expected/{name}/{node}.{extension}"));
            assert_eq!(ask(&["keys", "id"], &BTreeMap::new()), expected("id"));
            let shown = ask(&["config", "show"], &BTreeMap::new());
            for setting in expected("env").lines() {
                assert!(shown.lines().any(|line| line == setting), "{name}/{node}: lost {setting}");
            }
            // The stored ports may be in use.
            let ports = variables([("ZIPNET_LISTEN", "127.0.0.1:0"), ("ZIPNET_METRICS", "127.0.0.1:0")]);
            let checked = ask(&["check"], &ports);
            assert!(checked.starts_with(&format!("ok: {}@", expected("id").trim())), "{checked}");
        }
    }
}

#[test]
fn a_description_and_a_request_of_format_1_are_read_whole() {
    let (folder, request) = (copy("deployment-1"), "deployment-1/member.request");
    let path = folder.path().display().to_string();
    output("zipnet", &["deployment", "add", &path, "client", "--request", &fixture(request)]);
    let entry = format!("  \"{}\",\n", text(request).lines().last().unwrap());
    let written = fs::read_to_string(folder.path().join("deployment.toml")).unwrap();
    let [before, between, after] = Vec::from_iter(written.split(&entry))[..] else { panic!("{written}") };
    let without = [before, between, after].concat().replace("\npending = [\n]\n", "");
    assert_eq!(without, text("deployment-1/deployment.toml").replace("schema = 1", "schema = 2"));
    let schema = json(&output("zipnet", &["deployment", "schema"]));
    for key in schema["required"].as_array().unwrap().iter().map(|key| key.as_str().unwrap()) {
        assert!(written.contains(&format!("\n{key} = ")) || written.contains(&format!("[{key}]")), "{key}");
    }
}

#[test]
fn an_offer_of_format_1_is_read_whole() {
    let offer = zipnet_link::connection::offer::Offer::parse(&text("offer-1.toml")).unwrap();
    assert_eq!(offer.text(), text("offer-1.toml"));
    assert_eq!(offer.description, Some(text("deployment-2/deployment.toml")));
}

#[test]
fn an_offer_of_format_2_is_read_whole() {
    let offer = zipnet_link::connection::offer::Offer::parse(&text("offer-2.toml")).unwrap();
    assert_eq!(offer.text(), text("offer-2.toml"));
    assert!(offer.description.as_ref().unwrap().starts_with(&text("deployment-2/deployment.toml")));
    assert_eq!(Vec::from_iter(offer.names().members.into_values()), ["Zoë Adler"]);
    assert_eq!(offer.names().bots.len(), 1);
}

#[test]
fn descriptions_of_formats_2_and_3_are_read_whole() {
    for stored in ["deployment-2", "deployment-3", "deployment-3-private"] {
        let folder = copy(stored);
        output("zipnet", &["deployment", "apply", &folder.path().display().to_string()]);
        for name in ["deployment.toml", "descriptor.json"] {
            assert_eq!(
                fs::read_to_string(folder.path().join(name)).unwrap(),
                text(&format!("{stored}/{name}"))
            );
        }
    }
}

#[test]
fn an_operator_key_signs_the_same_next_statement() {
    let ended_log = format!("{}:r9:{}", "44".repeat(32), "55".repeat(32));
    for layout in LAYOUTS {
        let folder = copy(&format!("07d5a64b/{layout}/deployment/offline"));
        let key = folder.path().join("operator-1.key").display().to_string();
        let signed = output("zipnet", &["descriptor", "sign", "--key", &key, "--ended-log", &ended_log]);
        assert_eq!(json(&signed), json(&text(&format!("07d5a64b/{layout}/statement-2.json"))));
    }
}

#[test]
fn a_reader_resumes_from_a_position_and_an_archive_of_slots() {
    assert_reader_resumes("slots");
}

#[test]
fn a_reader_resumes_from_a_position_and_a_coded_archive() {
    assert_reader_resumes("coded");
}

/// The nodes keep their secrets and start another log, so the stored records can come only from the archive.
fn assert_reader_resumes(layout: &str) {
    let stored = |name: &str| text(&format!("07d5a64b/{layout}/{name}"));
    let mut settings = variables([("ZIPNET_INSTANCE", "acme.fixtures")]);
    for (name, value) in json(&stored("deployment/descriptor.json"))["parameters"].as_object().unwrap() {
        settings.insert(format!("ZIPNET_{}", name.to_uppercase()), value.to_string().replace('"', ""));
    }
    let instance = Instance::start(2, |node| {
        let secret = stored(&format!("deployment/{}/secret", node.name));
        node.set("ZIPNET_SECRET", secret.trim());
        node.variables.extend(settings.clone());
    });
    let pins = instance.servers.iter().map(Node::id).collect::<Vec<_>>().join(",");
    let position = instance.folder().join("position");

    let records = json_lines(&text(&format!("07d5a64b/expected/{layout}/records.jsonl")));
    let position_of = |round: &Value, digest: &Value| {
        format!("{}:r{round}:{}\n", records[0]["log"].as_str().unwrap(), digest.as_str().unwrap())
    };
    let last = records.last().unwrap();
    // The release saved its position after the first record.
    for (start, expected) in [
        (stored("position"), &records[1..]),
        (position_of(&Value::from(0), &records[0]["previous"]), &records[..]),
    ] {
        fs::write(&position, start).unwrap();
        let arguments = [
            "tail",
            "--listen=127.0.0.1:0",
            "--format=json",
            &format!("--bootstrap={}", instance.servers[0].peer),
            &format!("--servers={pins}"),
            &format!("--archive={}", fixture(&format!("07d5a64b/{layout}/archive"))),
            &format!("--resume={}", position.display()),
            &format!("--count={}", expected.len()),
        ];
        let read = run("zipnet", &arguments, &settings);
        assert_contains(&json_lines(&read.assert_code(0).stdout).into(), &expected.to_vec().into());
        assert_eq!(fs::read_to_string(&position).unwrap(), position_of(&last["round"], &last["digest"]));
    }
}

/// A writable copy of a folder of a deployment.
fn copy(name: &str) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    for path in entries(fixture(name)).into_iter().filter(|path| path.is_file()) {
        fs::write(folder.path().join(path.file_name().unwrap()), fs::read(&path).unwrap()).unwrap();
    }
    folder
}
