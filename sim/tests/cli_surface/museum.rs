//! Every property detects a planted defect, and every planted defect is detected.

use std::collections::BTreeSet;

use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::words::{Guard, Word as _};

use crate::support::{read_scenario, shipped};

#[test]
fn every_property_finds_a_defect_and_every_defect_is_found() {
    let canaries: Vec<_> = folder("canaries").filter_map(|scenario| scenario.canary).collect();
    for canary in &canaries {
        assert!(canary.median_seeds.is_some(), "the canary of {} lacks `median_seeds`", canary.defect.name());
    }
    for property in zipnet_properties::all() {
        let name = property.name();
        assert!(canaries.iter().any(|canary| canary.property.name() == name), "{name} has no canary");
    }

    let controls: BTreeSet<_> = folder("misuse")
        .chain(folder("faults"))
        .filter_map(|scenario| Some(scenario.control?.guard))
        .collect();
    for (guard, name, _) in Guard::ALL.iter().filter(|(guard, ..)| *guard != Guard::FewLeftOut) {
        // Detecting missing cover traffic takes two runs: see `an_observer_cannot_tell_whether_a_client_writes`.
        if *guard != Guard::CoverSent && canaries.iter().all(|canary| canary.defect != *guard) {
            assert!(controls.contains(guard), "{name} has neither a canary nor a control");
        }
    }
}

fn folder(name: &str) -> impl Iterator<Item = Scenario> {
    zipnet_scenarios_format::list(&shipped(name)).unwrap().into_iter().map(|path| read_scenario(&path))
}
