//! What the binaries of a release said about themselves still holds.

use std::collections::BTreeSet;

use serde_json::Value;

use super::{fixture, json, output, text};
use crate::support::binary;

/// The releases whose `build-info` names their formats.
const WITH_FORMATS: [&str; 5] = ["07d5a64b", "3998179a", "9ac9bf62", "4881d415", "5214ca64"];

#[test]
fn the_server_keeps_its_commands_and_flags() {
    let help = output("server", &["--help"]);
    for release in ["8f9bb1c", "07d5a64b", "3998179a", "9ac9bf62", "4881d415", "5214ca64"] {
        let released = text(&format!("{release}/help.txt"));
        let (released, current) = (commands_and_flags(&released), commands_and_flags(&help));
        assert!(released.contains("build-info") && released.contains("--new-log"), "{released:?}");
        let lost: Vec<_> = released.difference(&current).collect();
        assert!(lost.is_empty(), "{release}: lost {lost:?}");
    }
}

#[test]
fn build_info_keeps_its_fields_and_every_released_format_is_read() {
    let names = ["server", "aggregator", "client", "zipnet"];
    for (release, name) in WITH_FORMATS.into_iter().flat_map(|release| names.map(|name| (release, name))) {
        let released = json(&text(&format!("{release}/build-info.json")));
        let info = json(&output(name, &["build-info", "--format=json"]));
        for (field, value) in released.as_object().unwrap() {
            match field.as_str() {
                "version" => assert_eq!(info[field], env!("CARGO_PKG_VERSION")),
                // A build may have no commit, and formats are compared below.
                "commit" | "formats" | "oldest_formats" => {}
                _ => assert_eq!(info[field], *value, "{name}: {field}"),
            }
        }
        for (format, version) in released["formats"].as_object().unwrap() {
            let oldest = |info: &Value| {
                info["oldest_formats"][format].as_u64().or(info["formats"][format].as_u64()).unwrap()
            };
            // Links store nothing.
            assert!(format == "link" || oldest(&info) <= oldest(&released), "{name}: {format}");
            assert!(info["formats"][format].as_u64() >= version.as_u64(), "{name}: {format}");
        }
    }
}

#[test]
fn saved_build_info_asks_for_a_restart_in_both_directions() {
    let saved = WITH_FORMATS.map(|release| fixture(&format!("{release}/build-info.json")));
    let server = binary("server");
    for [old, new] in saved.iter().flat_map(|saved| [[saved.as_str(), server], [server, saved.as_str()]]) {
        let answer = crate::support::zipnet(&["compat", old, new]);
        answer.assert_code(1).assert_stdout("boundary crossed: link format").assert_stdout("stop all nodes");
        assert_eq!(answer.stdout.matches("boundary").count(), 1, "{}", answer.stdout);
    }
}

/// The commands and long flags that a help text lists. Their descriptions are indented further.
fn commands_and_flags(help: &str) -> BTreeSet<&str> {
    let entries = help.lines().filter(|line| line.starts_with("  ") && !line.starts_with("       "));
    entries
        .filter_map(|line| line.split([' ', '[']).find(|word| !word.is_empty() && !word.ends_with(',')))
        .collect()
}
