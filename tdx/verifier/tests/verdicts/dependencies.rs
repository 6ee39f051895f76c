//! Checks the dependency graph: the verifier's version and features, and that no shipped package links the mock.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

const MOCK: &str = "zipnet-tdx-mock";

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").canonicalize().unwrap()
}

/// The output of `cargo metadata` for the workspace and all its dependencies.
fn metadata() -> Value {
    let output = Command::new(env!("CARGO"))
        .args(["metadata", "--locked", "--all-features", "--format-version", "1"])
        .current_dir(root())
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    serde_json::from_slice(&output.stdout).unwrap()
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().unwrap().iter()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}

#[test]
fn nothing_can_override_what_intel_says() {
    let metadata = metadata();
    let verifier: Vec<_> = list(&metadata["packages"]).filter(|one| one["name"] == "dcap-qvl").collect();
    assert_eq!(verifier.len(), 1, "one version of it is in the workspace");
    // The verifier matches on its error messages, so the exact version is pinned.
    assert_eq!(verifier[0]["version"], "0.7.1");
    let known = verifier[0]["features"].as_object().unwrap();
    assert!(known.contains_key("danger-allow-tcb-override"), "the feature has another name: {known:?}");
    let nodes = list(&metadata["resolve"]["nodes"]);
    let node = nodes.filter(|node| node["id"] == verifier[0]["id"]).collect::<Vec<_>>();
    let on: BTreeSet<_> = list(&node[0]["features"]).map(text).collect();
    assert!(on.iter().all(|feature| !feature.contains("danger")), "{on:?}");
    assert_eq!(on, BTreeSet::from(["_anycrypto", "default-x509", "ring"]));
    let rules = include_str!("../../../../deny.toml");
    assert!(rules.contains("features = [{ crate = \"dcap-qvl\", deny = [\"danger-allow-tcb-override\"] }]"));
}

#[test]
fn nothing_that_ships_is_built_with_the_simulated_platform() {
    let metadata = metadata();
    let members: BTreeSet<_> = list(&metadata["workspace_members"]).map(text).collect();
    let packages: BTreeMap<&str, &Value> =
        list(&metadata["packages"]).map(|one| (text(&one["id"]), one)).collect();
    let nodes: BTreeMap<&str, &Value> =
        list(&metadata["resolve"]["nodes"]).map(|one| (text(&one["id"]), one)).collect();
    // The packages that are linked into a package: its transitive dependencies, without dev-dependencies.
    let linked = |from: &str| {
        let (mut reached, mut next) = (BTreeSet::new(), vec![from.to_owned()]);
        while let Some(id) = next.pop() {
            for dependency in list(&nodes[id.as_str()]["deps"]) {
                let for_tests = |kind: &Value| kind["kind"] == "dev";
                if !list(&dependency["dep_kinds"]).all(for_tests)
                    && reached.insert(text(&dependency["pkg"]).to_owned())
                {
                    next.push(text(&dependency["pkg"]).to_owned());
                }
            }
        }
        reached
    };
    let name = |id: &str| text(&packages[id]["name"]).to_owned();
    let folder = |id: &str| {
        let manifest = Path::new(text(&packages[id]["manifest_path"])).parent().unwrap();
        manifest.strip_prefix(root()).unwrap().to_owned()
    };
    let mut shipped = BTreeSet::new();
    for member in &members {
        let holds = linked(member).iter().any(|id| name(id) == MOCK);
        let ships =
            !["sim", "fuzz"].iter().any(|one| folder(member).starts_with(one)) && name(member) != MOCK;
        assert!(!(ships && holds), "{} is built with {MOCK}", name(member));
        shipped.extend(ships.then(|| name(member)));
    }
    for expected in ["zipnet-prod", "zipnet", "zipnet-node", "zipnet-tdx", "zipnet-world"] {
        assert!(shipped.contains(expected), "{expected} was looked at: {shipped:?}");
    }
    // Two crates make HTTP requests: the command line for collateral, and the transport for archives. The library
    // links only the second, and the verifier neither.
    let fetches =
        |member: &&&str| list(&nodes[**member]["deps"]).any(|one| name(text(&one["pkg"])) == "ureq");
    let fetching: BTreeSet<_> = members.iter().filter(fetches).map(|member| name(member)).collect();
    assert_eq!(fetching, ["zipnet-prod", "zipnet-transport"].map(String::from).into());
    for (package, absent) in [("zipnet", "zipnet-prod"), ("zipnet-tdx", "ureq")] {
        let member = members.iter().find(|member| name(member) == package).unwrap();
        assert!(linked(member).iter().all(|id| name(id) != absent), "{package} links {absent}");
    }
    // As a positive control, the search must find the mock among the verifier's dev-dependencies.
    let verifier = members.iter().find(|member| name(member) == "zipnet-tdx").unwrap();
    let tests = list(&nodes[*verifier]["deps"]).map(|one| name(text(&one["pkg"])));
    assert!(tests.collect::<BTreeSet<_>>().contains(MOCK));
}
