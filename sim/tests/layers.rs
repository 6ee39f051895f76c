//! Which crates may depend on which, and which state the tasks of a node may share.

use std::collections::BTreeSet;

use crate::support::{cargo, root};

/// The names in the output of `cargo tree`, without dev-dependencies.
fn tree(arguments: &[&str]) -> BTreeSet<String> {
    let output = cargo(&[&["tree", "--locked", "--edges=normal,build", "--prefix=none"], arguments].concat());
    output.lines().filter_map(|line| line.split(' ').next()).map(str::to_owned).collect()
}

#[test]
fn the_core_depends_on_nothing_above_it() {
    let metadata = cargo(&["metadata", "--no-deps", "--locked", "--format-version=1"]);
    let metadata: serde_json::Value = serde_json::from_str(&metadata).unwrap();
    let core = root().join("core");
    let is_in_core = |path: &str| std::path::Path::new(path).starts_with(&core);
    let mut checked = 0;
    for package in metadata["packages"].as_array().unwrap() {
        if is_in_core(package["manifest_path"].as_str().unwrap()) {
            for path in
                package["dependencies"].as_array().unwrap().iter().filter_map(|it| it["path"].as_str())
            {
                assert!(is_in_core(path), "{} depends on {path}", package["name"]);
                checked += 1;
            }
        }
    }
    assert!(checked > 4, "only {checked} dependencies were found");
}

#[test]
fn the_library_depends_on_no_consensus_database_or_gossip() {
    let names = tree(&["--package=zipnet"]);
    assert!(names.contains("quinn"), "{names:?}");
    assert!(!["openraft", "redb", "foca"].iter().any(|name| names.contains(*name)), "{names:?}");
}

#[test]
fn nodes_use_only_the_formats_of_reports() {
    let names = tree(&["--package=zipnet-process"]);
    assert!(names.contains("zipnet-reports-format"), "{names:?}");
    assert!(!names.contains("zipnet-reports") && !names.contains("zipnet-properties"), "{names:?}");
}

#[test]
fn a_commit_or_a_scenario_edit_recompiles_only_the_top_of_the_simulator() {
    for embedding in ["zipnet-scenarios", "zipnet-build"] {
        let dependents = tree(&["--package=zipnet-sim", "--invert", embedding]);
        assert_eq!(dependents, [embedding, "zipnet-sim"].map(str::to_owned).into());
    }
}

/// The node would call their unoptimized copies of generic functions; see docs/internals/building.md.
#[test]
fn the_simulated_node_depends_on_no_unoptimized_crate() {
    // The second package selects the features that a real build has.
    let packages = ["--package=zipnet-sim-node", "--package=zipnet-sim"];
    let flags = ["tree", "--locked", "--edges=normal,no-proc-macro", "--prefix=none", "--no-dedupe"];
    let trees = cargo(&[&flags[..], &packages].concat());
    let node = trees.split("\n\n").find(|tree| tree.starts_with("zipnet-sim-node ")).unwrap();

    let manifest = std::fs::read_to_string(root().join("Cargo.toml")).unwrap();
    let unoptimized: Vec<_> =
        manifest.lines().filter_map(|line| Some(line.split_once(" = { opt-level = 0")?.0)).collect();
    assert!(unoptimized.contains(&"zipnet-sim-cli"), "{unoptimized:?}");
    for package in unoptimized {
        // Only a name with a version is quoted.
        let prefix = match package.trim_matches('"').split_once('@') {
            Some((name, version)) => format!("{name} v{version}."),
            None => format!("{package} v"),
        };
        assert!(!node.lines().any(|line| line.starts_with(&prefix)), "the node depends on {package}");
    }
}

/// The wrapper knows the dev profile by cargo's folders, which a new cargo may change.
#[test]
#[cfg(debug_assertions)]
fn test_binaries_are_compiled_without_optimization() {
    let binary = std::env::current_exe().unwrap();
    let mut wrapper = std::process::Command::new(root().join(".cargo/rustc"));
    let output = wrapper
        .args(["echo", "--test", "--edition=2024", "--out-dir"])
        .arg(binary.parent().unwrap())
        .output()
        .unwrap();
    assert!(String::from_utf8(output.stdout).unwrap().contains("opt-level=0"));
}

#[test]
fn all_state_that_tasks_share_is_documented() {
    let page = std::fs::read_to_string(root().join("docs/internals/architecture.md")).unwrap();
    let shared =
        r"(?m)^(?: *(?:pub\S* (?:\S+\) )?)?(\w+): |\S* ?struct (\w+)).*(?:Mutex<|Lock<|Atomic[A-Z]\w+[>,)])";
    let (shared, core) = (regex_lite::Regex::new(shared).unwrap(), root().join("core"));
    let (mut paths, mut found) =
        (Vec::from(["link", "node", "reader"].map(|name| core.join(name).join("src"))), 0);
    while let Some(path) = paths.pop() {
        if ["tests", "sample", "memory", "interleavings"]
            .iter()
            .any(|name| path.file_stem().unwrap() == *name)
        {
            continue;
        } else if let Ok(entries) = path.read_dir() {
            paths.extend(entries.map(|entry| entry.unwrap().path()));
            continue;
        }
        let (text, file) =
            (std::fs::read_to_string(&path).unwrap(), path.strip_prefix(&core).unwrap().display());
        for field in shared.captures_iter(text.split("\nmod tests {").next().unwrap()) {
            let name = field.get(1).or(field.get(2)).unwrap().as_str();
            let is_listed =
                |row: &str| row.contains(&format!("`{file}`")) && row.contains(&format!("`{name}`"));
            assert!(
                page.lines().any(is_listed),
                "docs/internals/architecture.md does not list `{name}` of {file}"
            );
            found += 1;
        }
    }
    assert!(found > 20, "only {found} fields were found");
}
