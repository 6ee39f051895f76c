//! The matrix of properties and defects has no empty row or column, and `docs/internals/mutation-matrix.md` shows it.

use std::collections::BTreeSet;

use zipnet_scenarios::Scenario;
use zipnet_scenarios::words::{Guard, Word as _};

use crate::support::{read_scenario, root, shipped};

#[test]
fn every_property_finds_a_defect_and_every_defect_is_found() {
    let canaries: Vec<_> = folder("canaries").filter_map(|scenario| scenario.canary).collect();
    let mut rows = Vec::new();
    for property in zipnet_reports::properties::all() {
        let (mut defects, mut seeds) = (Vec::new(), Vec::new());
        for canary in canaries.iter().filter(|canary| canary.property.name() == property.name()) {
            let defect = canary.defect.name();
            assert!(canary.median_seeds.is_some(), "the canary of {defect} lacks `median_seeds`");
            defects.push(format!("`{defect}`"));
            seeds.extend(canary.median_seeds.map(|seeds| seeds.to_string()));
        }
        assert!(!defects.is_empty(), "{} has no canary", property.name());
        rows.push(format!("| `{}` | {} | {} |", property.name(), defects.join(", "), seeds.join(", ")));
    }

    let controls: BTreeSet<_> =
        folder("misuse").filter_map(|scenario| Some(scenario.control?.guard)).collect();
    let mut others = Vec::new();
    for (guard, name, _) in Guard::ALL {
        // Detecting missing cover traffic takes two runs: see `nobody_sees_from_outside_whether_a_client_writes`.
        if *guard != Guard::CoverSent && canaries.iter().all(|canary| canary.defect != *guard) {
            assert!(controls.contains(guard), "{name} has neither a canary nor a control");
            others.push(format!("`{name}`"));
        }
    }
    rows.push(format!("| any failure of a misuse, with `--control` | {} | |", others.join(", ")));

    let page = std::fs::read_to_string(root().join("docs/internals/mutation-matrix.md")).unwrap();
    let table = format!("|---|---|---|\n{}\n", rows.join("\n"));
    assert!(page.contains(&table), "the matrix in docs/internals/mutation-matrix.md should be:\n{table}");
}

fn folder(name: &str) -> impl Iterator<Item = Scenario> {
    zipnet_scenarios::list(&shipped(name)).unwrap().into_iter().map(|path| read_scenario(&path))
}
