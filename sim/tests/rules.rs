//! Every test, property, scenario and defect that `docs/internals/rules.md` names exists.

use std::collections::BTreeSet;
use std::path::Path;

use zipnet_properties as properties;
use zipnet_sim_node::defect::markers;

use crate::support::root;

/// All sources below a folder, as one text for each.
fn sources(folder: &Path, out: &mut Vec<String>) {
    let entries = std::fs::read_dir(folder).expect("the folder can be read");
    for path in entries.map(|entry| entry.expect("an entry can be read").path()) {
        if path.is_dir() && path.file_name().is_none_or(|name| name != "target") {
            sources(&path, out);
        } else if path.extension().is_some_and(|kind| kind == "rs") {
            out.push(std::fs::read_to_string(&path).expect("a source is text"));
        }
    }
}

/// Everything between backticks.
fn quoted(text: &str) -> impl Iterator<Item = &str> {
    text.split('`').skip(1).step_by(2)
}

/// The rows of the page's tables, without headings: a rule, its checks, and its planted defects.
fn table(page: &str) -> Vec<(&str, &str, &str)> {
    let rows = page.lines().filter_map(|line| {
        let mut cells = line.strip_prefix("| ")?.split('|').map(str::trim);
        Some((cells.next()?, cells.next()?, cells.next()?))
    });
    rows.filter(|(rule, checks, _)| !rule.starts_with("**") && *checks != "checked by").collect()
}

#[test]
fn every_rule_names_its_checks_and_they_exist() {
    let read =
        |path: &str| std::fs::read_to_string(root().join(path)).expect("the page is part of the source");
    let page = read("docs/internals/rules.md");
    let mut texts = Vec::new();
    ["core", "sim", "prod", "reports", "fuzz"]
        .iter()
        .for_each(|folder| sources(&root().join(folder), &mut texts));
    let declarations = texts.iter().flat_map(|text| text.split("fn ").skip(1));
    let functions: BTreeSet<_> = declarations.filter_map(|rest| Some(rest.split_once('(')?.0)).collect();
    let is_test = |name: &str| functions.contains(name);
    let is_property = |name: &str| properties::sentence(name).is_some();
    let is_scenario = |name: &str| root().join("scenarios").join(name).with_extension("toml").exists();
    let benches = read("core/protocol/benches/primitives.rs");
    let is_bench = |name: &str| name.contains(' ') && benches.contains(&format!("{name}\""));
    let is_file = |name: &str| root().join(name).is_file();
    let exists = |name: &str| {
        is_test(name) || is_property(name) || is_scenario(name) || is_bench(name) || is_file(name)
    };
    let is_defect = |name: &str| markers().any(|marker| marker.ends_with(&format!(":{name}")));
    let rows = table(&page);
    assert!(rows.len() > 60, "the table is there");
    let mut named = BTreeSet::new();
    for (rule, checked_by, planted) in rows {
        let names: Vec<_> = quoted(checked_by).collect();
        assert!(!names.is_empty(), "the rule has no check: {rule}");
        for name in &names {
            assert!(exists(name), "{name} does not exist: {rule}");
        }
        for name in quoted(planted) {
            assert!(is_defect(name), "{name} is not a defect: {rule}");
        }
        named.extend(names);
    }
    // Prose may name tests as well, here and in the threat model.
    let threat_model = read("docs/concepts/threat-model.md");
    let is_name = |word: &&str| {
        let plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_';
        word.matches('_').count() > 2 && word.chars().all(plain)
    };
    for name in quoted(&page).chain(quoted(&threat_model)).filter(is_name) {
        assert!(is_test(name), "the test {name} does not exist");
    }
    assert!(named.len() > 150, "the names were found");
    assert!(!exists("a_test_that_nobody_has_written") && !exists("misuse/99-none") && !exists("no-property"));
}
