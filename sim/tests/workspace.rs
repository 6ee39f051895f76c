//! How the workspace builds: a missing compiler flag, test files, and the features of dependencies.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::Value;

use crate::support::{Said, cargo, root};

#[test]
fn without_the_compiler_flag_the_build_fails_at_once_with_the_install_command() {
    let target = Path::new(env!("CARGO_TARGET_TMPDIR")).join("without-flag");
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["build", "--locked", "--color=never", "--package=zipnet-sim", "--target-dir"]).arg(target);
    let Said { code, err: said, .. } = Said::of(cargo.env("CARGO_ENCODED_RUSTFLAGS", "").current_dir(root()));
    assert_ne!(code, 0, "{said}");
    let mut compiled = said.lines().filter_map(|line| line.trim().strip_prefix("Compiling "));
    assert!(compiled.all(|name| name.starts_with("zipnet-")), "a dependency was compiled first: {said}");

    let readme = fs::read_to_string(root().join("README.md")).unwrap();
    let command = readme.lines().map(str::trim).find(|line| line.starts_with("RUSTFLAGS=")).unwrap();
    assert!(said.contains(command), "`{command}` is not in: {said}");
}

#[test]
fn every_test_file_is_compiled() {
    let metadata: Value =
        serde_json::from_str(&cargo(&["metadata", "--no-deps", "--format-version=1"])).unwrap();
    let mut checked = 0;
    for package in metadata["packages"].as_array().unwrap() {
        let tests = Path::new(package["manifest_path"].as_str().unwrap()).with_file_name("tests");
        for (root, folder) in [("main.rs", "."), ("slow.rs", "slow")] {
            let Ok(text) = fs::read_to_string(tests.join(root)) else { continue };
            for path in
                fs::read_dir(tests.join(folder)).into_iter().flatten().map(|entry| entry.unwrap().path())
            {
                let name = path.file_name().unwrap().to_str().unwrap();
                if let Some(module) =
                    name.strip_suffix(".rs").filter(|module| !["main", "slow"].contains(module))
                {
                    let is_declared = text.lines().any(|line| line.trim() == format!("mod {module};"));
                    assert!(is_declared, "{root} lacks {}", path.display());
                    checked += 1;
                }
            }
        }
    }
    assert!(checked > 30, "only {checked} files were found");
}

/// Otherwise `cargo test` after `cargo run` compiles the changed crate again, and all that depend on it.
#[test]
fn dev_dependencies_do_not_change_the_features_of_other_dependencies() {
    let crates = |edges: &str| -> BTreeSet<String> {
        let format = "--format={p} [{f}]";
        let tree = cargo(&["tree", "--locked", "--workspace", "--prefix=none", format, "--edges", edges]);
        tree.lines().map(|line| line.trim_end_matches(" (*)").to_owned()).collect()
    };
    let (built, tested) = (crates("normal,build"), crates("normal,build,dev"));
    // proptest needs its Unicode tables. The simulator does not link it.
    let changed: Vec<_> =
        built.difference(&tested).filter(|line| !line.starts_with("regex-syntax ")).collect();
    assert!(changed.is_empty(), "tests enable more features of {changed:#?}");
}
