//! Relays on real processes.

use serde_json::json;

use crate::support::{Instance, until};

#[test]
fn the_aggregator_lists_a_relay_with_its_build_and_link() {
    let mut instance = Instance::start(2, |_| {});
    let aggregator = &mut instance.aggregator;
    let mut relay = aggregator.sibling("relay-1");
    relay.set("ZIPNET_RELAY_OF", &aggregator.peer);
    relay.start();
    aggregator.stop();
    aggregator.set("ZIPNET_RELAYS", relay.id());
    aggregator.start();

    let row = |role: &str| {
        let table = aggregator.tool(&["nodes", "--format", "json"]).assert_code(0).json();
        table["nodes"].as_array()?.iter().find(|row| row["role"] == role).cloned()
    };
    let listed = until("the relay answers", || {
        row("relay").filter(|row| row["uptime_s"].is_u64() && row["linked"] == true)
    });
    assert_eq!(
        json!([listed["peer"], listed["build"]]),
        json!([relay.id(), row("aggregator").expect("its own row")["build"]])
    );
    relay.stop();
    until("the relay has no link", || row("relay").filter(|row| row["linked"] == false));
}
