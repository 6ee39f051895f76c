//! `build-info`, and `zipnet compat` across releases.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};

use crate::support::{binary, run};

const ROLL: &str = "may serve one instance: roll one node at a time\n";

fn build_info(name: &str) -> Value {
    run(name, &["build-info", "--format", "json"], &BTreeMap::new()).json()
}

fn fixture(release: &str, file: &str) -> String {
    format!("{}/tests/fixtures/{release}/{file}", env!("CARGO_MANIFEST_DIR"))
}

/// The exit code, and standard output followed by standard error.
fn compat(folder: &Path, old: &str, new: &str) -> (i32, String) {
    let output =
        Command::new(binary("zipnet")).args(["compat", old, new]).current_dir(folder).output().unwrap();
    (output.status.code().unwrap(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

#[test]
fn build_info_keeps_its_fields_and_names_the_formats() {
    let released: Value =
        serde_json::from_slice(&fs::read(fixture("8f9bb1c", "build-info.json")).unwrap()).unwrap();
    for name in ["server", "aggregator", "client", "zipnet"] {
        let info = build_info(name);
        for (field, value) in released.as_object().unwrap().iter().filter(|(field, _)| *field != "version") {
            assert_eq!(info[field], *value, "{name}: {field}");
        }
        let human = run(name, &["build-info"], &BTreeMap::new()).stdout;
        for format in [zipnet_facts::formats::NETWORK, zipnet_facts::formats::STORED].concat() {
            assert_eq!(info["formats"][format.name], format.version, "{name}: {}", format.name);
            assert!(human.contains(&format!("\n  {format}\n")), "{human}");
        }
    }
}

#[test]
fn build_info_names_the_commit() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    let head = || {
        let output = Command::new("git").args(["rev-parse", "HEAD"]).current_dir(root).output().unwrap();
        String::from_utf8(output.stdout).unwrap()
    };
    let expected =
        option_env!("SOURCE_COMMIT").map(str::to_owned).or_else(|| root.join(".git").exists().then(head));
    let expected = expected.as_deref().map(str::trim).filter(|commit| !commit.is_empty());
    assert_eq!(build_info("server")["commit"].as_str(), expected);
}

#[test]
fn the_build_info_of_releases_that_name_no_formats_promises_no_rolling_upgrade() {
    let saved = ["d345382", "8f9bb1c"].map(|release| fixture(release, "build-info.json"));
    for (old, new) in [(&*saved[0], binary("server")), (binary("server"), &saved[1]), (&saved[0], &saved[1])]
    {
        let (code, text) = compat(Path::new("."), old, new);
        assert!(code == 1 && text.contains("link format: not reported") && !text.contains("roll"), "{text}");
        assert!(text.lines().all(|line| line.len() <= 80), "{text}");
    }
}

#[test]
fn each_format_of_a_later_build_has_its_consequence() {
    let folder = tempfile::tempdir().unwrap();
    for (name, oldest, expected_code, expected) in [
        ("frame", 9, 1, "frame format: 1 and 9\nnodes of the two builds refuse each other: stop all nodes"),
        ("consensus", 9, 1, "boundary crossed: consensus format: 1 and 9\n"),
        ("state", 2, 0, "state folders are migrated from format 2 to 9 on first start"),
        ("state", 3, 1, "boundary crossed: state format: 2 and 9; NEW cannot open format 2"),
        ("secrets", 9, 1, "text secrets give other peer ids"),
        ("backup", 1, 0, "backup format: 1 and 9; NEW reads both"),
        ("backup", 9, 0, "backup format: 1 and 9; NEW cannot read format 1"),
        ("unheard_of", 1, 1, "run `zipnet compat` from the newer build"),
    ] {
        let mut old = build_info("zipnet");
        old["formats"]["unheard_of"] = json!(1);
        let mut new = old.clone();
        (new["formats"][name], new["oldest_formats"][name]) = (json!(9), json!(oldest));
        fs::write(folder.path().join("old"), old.to_string()).unwrap();
        fs::write(folder.path().join("new"), new.to_string()).unwrap();
        let (code, text) = compat(folder.path(), "old", "new");
        assert!(code == expected_code && text.contains(expected), "{name}: {text}");
        assert_eq!(text.contains(ROLL), code == 0, "{name}: {text}");
    }
}

#[test]
fn an_unreported_format_promises_no_rolling_upgrade() {
    let folder = tempfile::tempdir().unwrap();
    for name in ["link", "frame", "gossip", "consensus", "state", "secrets"] {
        let mut info = build_info("zipnet");
        info["formats"].as_object_mut().unwrap().remove(name);
        fs::write(folder.path().join("saved"), info.to_string()).unwrap();
        for (old, new) in [("saved", binary("server")), (binary("server"), "saved")] {
            let (code, text) = compat(folder.path(), old, new);
            assert!(code == 1 && text.contains(&format!("{name} format: not reported")), "{text}");
        }
    }
}

#[test]
fn build_info_is_read_as_editors_and_shells_save_it() {
    let folder = tempfile::tempdir().unwrap();
    let pretty = format!("\n  {:#}\n", build_info("server")).replace('\n', "\r\n");
    let marked = format!("\u{feff}{pretty}");
    let little: Vec<_> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let big: Vec<_> = marked.encode_utf16().flat_map(u16::to_be_bytes).collect();
    for content in [pretty.as_bytes(), marked.as_bytes(), &little, &big] {
        fs::write(folder.path().join("saved"), content).unwrap();
        let (code, text) = compat(folder.path(), "saved", binary("server"));
        assert!(code == 0 && text.contains(ROLL), "{text}");
    }
    let human = run("server", &["build-info"], &BTreeMap::new()).stdout;
    for content in [human.as_str(), "", "{}", &pretty[..40]] {
        fs::write(folder.path().join("saved"), content).unwrap();
        let (code, text) = compat(folder.path(), "saved", binary("server"));
        assert!(code == 1 && text.ends_with("the output of its `build-info --format json`\n"), "{text}");
    }
}
