//! The alert rules, dashboards and units in `deploy` name only metrics, variables and procedures that exist.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde_json::Value;
use zipnet_core::committee::Abandonment;
use zipnet_core::types::id::Role;
use zipnet_facts::{ExitCode, Refusal};
use zipnet_process::flags;

const METRICS: &str = concat!(
    include_str!("../../core/node/src/metrics/server.txt"),
    include_str!("../../core/node/src/metrics/aggregator.txt"),
    include_str!("../../core/node/src/metrics/client.txt")
);
const ARCHIVE_SOURCE: &str = include_str!("../process/src/observation/archive.rs");
const RULES: &str = concat!(
    include_str!("../deploy/prometheus/zipnet.rules.yml"),
    include_str!("../deploy/prometheus/agreed-hour.rules.yml")
);
const RULES_TEST: &str = include_str!("../deploy/prometheus/zipnet.rules.test.yml");
const DASHBOARD: &str = include_str!("../deploy/grafana/zipnet.json");

/// The names of all metrics, including the series of histograms.
fn emitted() -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for line in METRICS.lines() {
        let name = match line.strip_prefix("# TYPE ") {
            Some(rest) => rest.split(' ').next(),
            None if line.starts_with('#') => None,
            None => line.split('{').next(),
        };
        names.extend(name.map(str::to_owned));
    }
    names
}

/// Every word that looks like the name of one of our metrics or recorded numbers.
fn named(text: &str) -> BTreeSet<&str> {
    let of_a_name = |c: char| c.is_ascii_alphanumeric() || c == '_' || c == ':';
    text.split(|c| !of_a_name(c))
        .filter(|word| ["zipnet_", "mosaik_", "zipnet:"].iter().any(|prefix| word.starts_with(prefix)))
        // The prefix of a pattern is not a name.
        .filter(|word| !word.ends_with(':'))
        .collect()
}

fn after<'a>(text: &'a str, key: &'a str) -> impl Iterator<Item = &'a str> {
    text.lines().filter_map(move |line| line.trim_start().strip_prefix(key)).map(str::trim)
}

fn without_comments(text: &str) -> String {
    text.lines().filter(|line| !line.trim_start().starts_with('#')).collect::<Vec<_>>().join("\n")
}

fn expressions() -> Vec<String> {
    let dashboard: Value = serde_json::from_str(DASHBOARD).expect("the dashboard is JSON");
    let panels = dashboard["panels"].as_array().expect("a list");
    let targets = panels.iter().filter_map(|panel| panel["targets"].as_array()).flatten();
    targets
        .map(|target| target["expr"].as_str().expect("each target asks for something").to_owned())
        .collect()
}

#[test]
fn rules_and_dashboard_ask_for_metrics_that_exist() {
    let emitted = emitted();
    let recorded: BTreeSet<_> = after(RULES, "- record: ").collect();
    let mut asked = 0;
    for text in [without_comments(RULES), without_comments(RULES_TEST), expressions().join("\n")] {
        for name in named(&text) {
            let is_of_archive = ARCHIVE_SOURCE.contains(&format!("\"{name}\""));
            assert!(emitted.contains(name) || is_of_archive || recorded.contains(name), "{name}");
            asked += 1;
        }
    }
    assert!(asked > 30, "only {asked} names were found");
    let dashboard = expressions().join("\n");
    for name in &emitted {
        assert!(dashboard.contains(name.as_str()), "the dashboard does not show {name}");
    }
    assert!(named(&dashboard).iter().all(|name| !name.starts_with("zipnet:")), "it works without the rules");
}

#[test]
fn rules_ask_for_labels_and_reasons_that_exist() {
    let text = without_comments(RULES) + &expressions().join("\n");
    let known = |name: &str| {
        METRICS.contains(&format!("{{{name}="))
            || METRICS.contains(&format!(",{name}="))
            || ["job", "instance", "__name__"].contains(&name)
    };
    for selector in
        text.split(" (").flat_map(|part| part.split('{').skip(1)).filter_map(|part| part.split('}').next())
    {
        for (label, _) in selector.split(',').filter_map(|part| part.split_once('=')) {
            let label = label.trim_end_matches(['!', '~']);
            assert!(known(label) || ["alertname", "alertstate"].contains(&label), "{label} in {selector}");
        }
    }
    for reasons in text.split("reason=").skip(1) {
        let reasons = reasons.trim_start_matches(['~', '"']).split('"').next().unwrap_or_default();
        for reason in reasons.split('|') {
            let refusals = Refusal::ALL.iter().map(|refusal| refusal.name());
            let abandonments = Abandonment::ALL.iter().map(|abandonment| abandonment.name());
            // The last is a reason for a missing envelope.
            let mut known = refusals.chain(abandonments).chain(["absent"]);
            assert!(known.any(|known| known == reason), "{reason}");
        }
    }
}

#[test]
fn alerts_say_what_to_do_and_are_tested() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("inside the workspace");
    let alerts: Vec<_> = RULES.split("- alert: ").skip(1).collect();
    assert!(alerts.len() > 10);
    for alert in alerts {
        let name = alert.lines().next().unwrap_or_default();
        for key in ["severity: ", "summary: ", "action: "] {
            assert_eq!(after(alert, key).count(), 1, "{name} has no {key}");
        }
        let runbook = after(alert, "runbook: ").next().unwrap_or_default();
        assert!(root.join(runbook).is_file(), "{name} names {runbook}");
        assert!(RULES_TEST.contains(name), "{name} has no test");
    }
}

#[test]
fn the_dashboard_can_be_imported() {
    let dashboard: Value = serde_json::from_str(DASHBOARD).expect("the dashboard is JSON");
    let variables = dashboard["templating"]["list"].as_array().expect("a list");
    let names: Vec<_> = variables.iter().filter_map(|variable| variable["name"].as_str()).collect();
    assert_eq!(names, ["datasource", "instance_name"]);
    let panels = dashboard["panels"].as_array().expect("a list");
    let ids: BTreeSet<_> = panels.iter().filter_map(|panel| panel["id"].as_u64()).collect();
    assert_eq!(ids.len(), panels.len());
    assert_eq!(panels[0]["title"], "Health");
    for panel in panels.iter().filter(|panel| panel["type"] != "row") {
        assert_eq!(panel["datasource"]["uid"], "${datasource}", "{}", panel["title"]);
    }
    for expression in expressions() {
        assert!(expression.contains("$instance_name"), "{expression} mixes instances");
    }
}

#[test]
fn examples_list_every_variable_of_their_role() {
    for (role, example) in [
        (Role::Server, include_str!("../deploy/env/server.env")),
        (Role::Aggregator, include_str!("../deploy/env/aggregator.env")),
        (Role::Client, include_str!("../deploy/env/client.env")),
    ] {
        let is_name = |name: &str| name.chars().all(|c| c.is_ascii_uppercase() || c == '_');
        let listed: BTreeSet<_> = example
            .lines()
            .filter_map(|line| line.trim_start_matches('#').split_once('='))
            .map(|(name, _)| name)
            .filter(|name| is_name(name))
            .collect();
        let read: BTreeSet<_> = flags::variables(role).map(|variable| variable.name).collect();
        assert_eq!(listed, read);
    }
}

#[test]
fn units_do_not_start_a_node_again_where_that_does_not_help() {
    let lasting = ExitCode::ALL.iter().filter(|code| !matches!(code, ExitCode::Stopped | ExitCode::Failed));
    let lasting: Vec<_> = lasting.map(ToString::to_string).collect();
    let line = format!("\nRestartPreventExitStatus={}\n", lasting.join(" "));
    for unit in [
        include_str!("../deploy/systemd/zipnet-server@.service"),
        include_str!("../deploy/systemd/zipnet-aggregator@.service"),
        include_str!("../deploy/systemd/zipnet-client@.service"),
    ] {
        assert!(unit.contains(&line), "{line} is not in {unit}");
    }
}

#[test]
fn the_collateral_timer_is_packaged_and_its_service_is_hardened_like_a_node() {
    let service = include_str!("../deploy/systemd/zipnet-collateral@.service");
    let node = include_str!("../deploy/systemd/zipnet-client@.service");
    let prefixes = ["Protect", "Private", "SystemCall", "Capability", "NoNewPrivileges"];
    let hardening = node.lines().filter(|line| prefixes.iter().any(|prefix| line.starts_with(prefix)));
    let hardening: Vec<_> = hardening.collect();
    assert!(hardening.len() > 15, "{hardening:?}");
    for line in hardening {
        assert!(service.lines().any(|own| own == line), "{line}");
    }
    assert!(include_str!("../deploy/systemd/zipnet-collateral@.timer").contains("\nOnCalendar=daily\n"));
    assert!(include_str!("../Cargo.toml").contains("deploy/systemd/*.timer"));
    assert!(include_str!("../deploy/debian/prerm").contains("'zipnet-collateral@*.timer'"));
}

#[test]
fn what_ships_is_what_the_benches_measure() {
    let workspace = include_str!("../../Cargo.toml");
    let profile = |name: &str| -> BTreeSet<String> {
        let (_, section) =
            workspace.split_once(&format!("[profile.{name}]\n")).expect("the profile is there");
        let settings = section.lines().take_while(|line| !line.starts_with('['));
        settings
            .filter(|line| line.contains('=') && !line.starts_with("inherits"))
            .map(str::to_owned)
            .collect()
    };
    assert_eq!(profile("dist"), profile("bench"));
    assert!(profile("dist").contains("lto = \"thin\"") && profile("dist").contains("codegen-units = 1"));
    let package = include_str!("../deploy/package");
    assert!(package.contains("cargo build --profile dist ") && package.contains("\nprofile=dist\n"));
}

#[test]
fn what_the_package_lists_exists() {
    let folder = PathBuf::from(env!("CARGO_MANIFEST_DIR"));
    let manifest = include_str!("../Cargo.toml");
    let assets: Vec<_> = after(manifest, "[\"").filter_map(|line| line.split('"').next()).collect();
    assert!(assets.len() > 10, "{assets:?}");
    for asset in assets.iter().filter(|asset| !asset.contains("target/")) {
        let path = folder.join(asset.split('*').next().unwrap());
        assert!(path.exists(), "{asset}");
    }
    for example in ["server.env", "aggregator.env", "client.env"] {
        assert!(folder.join("deploy/env").join(example).is_file());
    }
}
