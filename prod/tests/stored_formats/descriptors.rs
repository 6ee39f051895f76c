//! Descriptors and operator statements, in their own files and in a state folder.

use std::fs;

use serde_json::Value;

use super::{assert_contains, entries, fixture, json, json_lines, output, text};
use crate::support::zipnet;

fn shown(path: &str) -> Value {
    json(&output("zipnet", &["descriptor", "show", path, "--format=json"]))
}

#[test]
fn descriptors_keep_every_field_and_their_fingerprint() {
    let statements = entries(fixture("07d5a64b/statements"));
    for version in [1, 2] {
        let name = format!("07d5a64b/descriptor-{version}.json");
        let (path, stored) = (fixture(&name), json(&text(&name)));
        assert_eq!(stored["format"], format!("zipnet descriptor {version}"));
        let expected = json(&text(&format!("07d5a64b/expected/descriptor-{version}.json")));
        assert_contains(&shown(&path), &expected);

        let mut verify =
            vec!["descriptor", "verify", &path, "--fingerprint", expected["fingerprint"].as_str().unwrap()];
        verify.extend(statements.iter().map(|path| path.to_str().unwrap()));
        assert_eq!(output("zipnet", &verify).matches(": valid statement ").count(), 3);
        // Equality, because the release refuses a descriptor with another field.
        assert_eq!(json(&output("zipnet", &["descriptor", "create", "--refresh", &path])), stored);
    }
}

#[test]
fn version_3_keeps_its_fingerprint_and_guards_its_send_delay() {
    let path = fixture("descriptor-3.json");
    assert_contains(&shown(&path), &json(&text("descriptor-3.json")));
    assert_eq!(
        shown(&path)["fingerprint"],
        "3350b91df1bf52e1b23a1e6b369cf787e7a97bb0f7aefa5c1549ebef32d78899"
    );
    for (delay, code) in [("2", 1), ("10", 0)] {
        let edited = zipnet(&["descriptor", "create", "--refresh", &path, "--send-delay", delay]);
        edited.assert_code(code).assert_stderr(&format!("ZIPNET_SEND_DELAY: 3 -> {delay}"));
    }
}

#[test]
fn version_4_keeps_its_period_audience_and_fingerprint() {
    for (folder, fingerprint) in [
        ("deployment-3", "1feb1f5a1bfb398f0580bcf86f889440d4fed67d3ca9bd82640fb4cb4b5ea4b2"),
        ("deployment-3-private", "648f41237ee15567b06359713cf960b1409d2612062e1fc58ed1193f9a46be6d"),
    ] {
        let path = format!("{folder}/descriptor.json");
        let shown = shown(&fixture(&path));
        assert_contains(&shown, &json(&text(&path)));
        assert_eq!(shown["fingerprint"], fingerprint);
    }
}

#[test]
fn statements_keep_every_field() {
    for name in ["alice-1.json", "bob-1.json", "bob-2.json"] {
        let expected = json(&text(&format!("07d5a64b/expected/{name}")));
        assert_contains(&shown(&fixture(&format!("07d5a64b/statements/{name}"))), &expected);
    }
}

#[test]
fn a_state_folder_has_the_newest_statement_of_each_operator() {
    let scratch = tempfile::tempdir().unwrap();
    let file = scratch.path().join("statement").display().to_string();
    for layout in ["slots", "coded"] {
        let path = |name: &str| format!("07d5a64b/{layout}/{name}");
        let stored = text(&path("statements"));
        for line in stored.lines() {
            fs::write(&file, line).unwrap();
            let descriptor = fixture(&path("deployment/descriptor.json"));
            let fingerprint = shown(&descriptor)["fingerprint"].as_str().unwrap().to_owned();
            output("zipnet", &["descriptor", "verify", &descriptor, &file, "--fingerprint", &fingerprint]);
            assert_contains(&shown(&file), &json(line));
        }
        let newest = ["statement-2.json", "deployment/offline/operator-2.key.last"]
            .map(|name| json(&text(&path(name))));
        let stored = json_lines(&stored);
        assert!(stored.len() == 2 && newest.iter().all(|statement| stored.contains(statement)), "{stored:?}");
    }
}
