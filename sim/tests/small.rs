//! A small scenario with messages, and sweeps whose results are read as JSON.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use serde_json::Value;

use crate::support::{Said, json_runs, scratch, simulator};

/// The title takes part in deciding which runs go on for two minutes after the last step. With this one, seeds 0 to 6 do not.
pub(crate) const SMALL: &str = r#"
schema = 1
title = "Three servers, an aggregator and four clients finalize rounds"
prose = "The smallest deployment."

[topology]
servers = 3
aggregators = 1
clients = 4
[topology.server_env]
ZIPNET_MIN_PARTICIPANTS = "2"

[[workload]]
id = "chatter"
say = "Everybody publishes."
do.publish = { permille = 1000 }

[[step]]
id = "rounds"
say = "Rounds are finalized."
until.rounds-finalized = { count = 3, within = "60s" }
"#;

/// The step `more`, to append to [`SMALL`].
pub(crate) const ONE_MORE_ROUND: &str = "[[step]]\nid = \"more\"\nsay = \"One more.\"\nuntil.rounds-finalized = { count = 1, within = \"60s\" }\n";

/// A point at which runs can branch, and a later crash that few of them have.
pub(crate) const RARE_CRASH: &str = r#"
[[fault]]
id = "reset"
say = "Connections break."
times = 1
do.reset = { target = "client-1", mean_gap = "1s" }

[[fault]]
id = "crash"
say = "Rarely, a server loses its power."
do.crash = { target = "server-1", mean_gap = "60s", down = "1s", disk = "lose-all" }
during = ["more"]

[[step]]
id = "more"
say = "Some more."
until.rounds-finalized = { count = 3, within = "90s" }

[[expect]]
id = "broken"
say = "A connection breaks."
sometimes.fault-fired = { fault = "reset" }
"#;

/// Writes a scenario and returns its path.
pub(crate) fn scenario(test: &str, more: &str) -> String {
    let path = scratch(test).join("small.toml");
    std::fs::write(&path, format!("{SMALL}{more}")).unwrap();
    path.display().to_string()
}

/// The exit code and the result lines of a sweep.
pub(crate) fn run(arguments: &[&str]) -> (i32, Vec<Value>) {
    let said = Said::of(simulator().args(["run", "--format", "json"]).args(arguments));
    (said.code, json_runs(&said.out))
}

/// The exit code of a command, and what it prints.
pub(crate) fn said(arguments: &[&str]) -> (i32, String) {
    let said = Said::of(simulator().args(arguments));
    (said.code, said.all())
}

pub(crate) fn verdict(line: &Value) -> &str {
    line["verdict"].as_str().unwrap()
}

pub(crate) fn property(line: &Value) -> &str {
    line["failure"]["property"].as_str().unwrap()
}
