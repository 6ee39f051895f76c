//! Baselines of several scenarios, each of which needs a sweep of its own.

use crate::folder::{Folder, HEALTHY};
use crate::support::{assert_says, has, json_lines};

const FIVE: &str = "--seeds 5 --check-determinism 0";

#[test]
fn a_baseline_entry_belongs_to_its_file() {
    let folder = Folder::empty("identity-baseline");
    let fast = HEALTHY.replace("\"2\"\n", "\"2\"\nZIPNET_ROUND_PERIOD = \"1s\"\n");
    folder.write("east/scenarios/smoke.toml", HEALTHY);
    folder.write("west/scenarios/smoke.toml", &fast);
    folder.write("base.new", "another file");
    let both = format!("run east/scenarios west/scenarios {FIVE} --save-baseline base.jsonl");
    has(&folder.exits(&both, 78).err, "they have the same name and title");

    folder.write("west/scenarios/smoke.toml", fast.replace("A small instance", "A fast instance"));
    for side in ["east", "west"] {
        folder.exits(&format!("run {side}/scenarios {FIVE} --save-baseline base.jsonl"), 0);
    }
    assert_eq!(json_lines(&folder.read("base.jsonl")).len(), 2);
    assert_eq!(folder.read("base.new"), "another file");
    let west = Folder::at(folder.0.join("west/scenarios"));
    west.exits(&format!("run smoke.toml {FIVE} --baseline ../../base.jsonl"), 0);

    // This setting changes no rate. It only removes one warning from each server's start.
    let named = west.read("smoke.toml").replace("\"1s\"\n", "\"1s\"\nZIPNET_AGGREGATOR = \"aggregator-1\"\n");
    west.write("smoke.toml", named);
    let said = west.exits(&format!("run smoke.toml {FIVE} --baseline ../../base.jsonl"), 1);
    assert_says(&said.out, "server logged warning ZIPNET_AGGREGATOR is not set the first: 0, before 3");
}
