//! Checks that defects are linked only into the simulator, and simulated platforms into nothing that ships.

#![expect(clippy::unwrap_used, reason = "a test may stop at the first surprise")]

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

use zipnet_sim_node::defect::markers;

/// The names and paths of the workspace's executables and libraries. This uses the same build as the tests, so nothing
/// is compiled again.
fn artifacts() -> Vec<(String, PathBuf)> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    let mut cargo = Command::new(env!("CARGO"));
    // The variables that cargo sets for this test would make the build scripts of dependencies run again.
    for (name, _) in std::env::vars_os() {
        let text = name.to_string_lossy();
        if text.starts_with("CARGO_PKG_") || text.starts_with("CARGO_MANIFEST_") || text == "OUT_DIR" {
            cargo.env_remove(name);
        }
    }
    let output = cargo
        .args(["test", "--no-run", "--locked", "--workspace", "--message-format=json"])
        .current_dir(root)
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let mut artifacts = Vec::new();
    for line in String::from_utf8(output.stdout).unwrap().lines() {
        let message: serde_json::Value = serde_json::from_str(line).unwrap();
        let ours = message["manifest_path"].as_str().is_some_and(|path| Path::new(path).starts_with(root));
        let tests = message["profile"]["test"] == true;
        if message["reason"] != "compiler-artifact" || !ours || tests {
            continue;
        }
        let name = message["target"]["name"].as_str().unwrap().to_owned();
        for file in message["filenames"].as_array().unwrap() {
            artifacts.push((name.clone(), PathBuf::from(file.as_str().unwrap())));
        }
    }
    artifacts
}

/// A line for each occurrence of a marker. The files are too large for a search in unoptimized code.
fn search(file: &Path, markers: &[&str]) -> String {
    let mut grep = Command::new("grep");
    let output =
        grep.env("LC_ALL", "C").args(["-aoF", "-e", &markers.join("\n")]).arg(file).output().unwrap();
    assert!(matches!(output.status.code(), Some(0 | 1)), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn what_only_simulations_may_hold_is_in_nothing_that_ships() {
    let artifacts = artifacts();
    let markers: Vec<_> = markers().chain([zipnet_tdx_mock::MARKER]).collect();
    let mut platforms = 0;
    let simulator = |name: &str| name == "zipnet-sim" || name.starts_with("zipnet_sim");
    let mut found = 0;
    for (name, path) in &artifacts {
        let printed = search(path, &markers);
        let held: BTreeSet<_> = printed.lines().collect();
        let holds_platform = held.contains(zipnet_tdx_mock::MARKER);
        let of_defects: Vec<_> = held.iter().filter(|marker| **marker != zipnet_tdx_mock::MARKER).collect();
        assert!(of_defects.is_empty() || simulator(name), "{of_defects:?} stand in {}", path.display());
        let simulates_platforms = simulator(name)
            || ["zipnet_tdx_mock", "zipnet-sim-guest", "zipnet_fuzz_targets"].contains(&name.as_str());
        assert!(!holds_platform || simulates_platforms, "a simulated platform stands in {}", path.display());
        platforms += usize::from(holds_platform);
        if name == "zipnet-sim" {
            found += 1;
            assert_eq!(held.len(), markers.len(), "the search does not find all in {}", path.display());
        }
    }
    assert_eq!(found, 1, "the workspace has one simulator");
    assert!(platforms > 0, "the search does not find the simulated platform where it is");
    for library in ["zipnet_core", "zipnet_link", "zipnet_node", "zipnet-server", "zipnet-tdx"] {
        assert!(artifacts.iter().any(|(name, _)| name == library), "{library} was searched");
    }
}
