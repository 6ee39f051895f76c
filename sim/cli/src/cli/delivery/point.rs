//! One point of the delivery curve: its scenario and its measured result.

use serde_json::{Value, json};
use zipnet_core::layout::params::RoundParams;
use zipnet_reports_format::RunResult;
use zipnet_reports_format::delivery::{Delivery, Verdicts};
use zipnet_scenarios_format::words::{Layout, Word as _};

/// The length of every message: the most that a slot holds.
pub(super) const MESSAGE_BYTES: u64 = 240;

/// The default vectors of both layouts have this size.
const VECTOR_BYTES: u64 = RoundParams::DEFAULT.vector_bytes() as u64;

const PERIOD_MS: u64 = 3_000;

/// The longest load, in round periods. A scenario ends within a simulated day.
pub(super) const ROUNDS_MAX: u64 = 20_000;

/// Under churn, each client crashes once in this time on average, and is restarted once.
const SESSION_MS: u64 = 1_000_000;

/// How long a restart takes. A crashed client is down for 5 to 20 seconds.
const RESTART_MS: u64 = 5_000;

/// The share of clients that churn leaves running, in permille. These make up for the others' messages.
const RUNNING: u64 = 1_000 - 1_000 * (RESTART_MS + 12_500) / SESSION_MS;

/// The load in percent when each of these clients sends in every round.
pub(super) const fn load_max(clients: u64) -> u64 {
    100 * clients * MESSAGE_BYTES / VECTOR_BYTES
}

/// Adds some rounds, because arrivals are random and rounds start a little late.
pub(super) const fn with_margin(rounds: u64) -> u64 {
    rounds + rounds / 12 + 2
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Point {
    pub(super) layout: Layout,
    pub(super) churn: bool,
    /// The mean payload bytes offered in a first round, in percent of the vector.
    pub(super) load: u64,
    pub(super) clients: u64,
}

impl Point {
    pub(super) fn name(self) -> String {
        format!("{}{}-{}", self.layout, if self.churn { "-churn" } else { "" }, self.load)
    }

    /// The probability that a running client gets a message in a first round.
    fn permille(self) -> u64 {
        let running = if self.churn { RUNNING } else { 1_000 };
        (10_000 * self.load * VECTOR_BYTES).div_ceil(self.clients * running * MESSAGE_BYTES).min(1_000)
    }

    /// How many round periods it takes to offer this many messages.
    pub(super) const fn rounds_for(self, messages: u64) -> u64 {
        with_margin((100 * messages * MESSAGE_BYTES).div_ceil(self.load * VECTOR_BYTES))
    }

    /// The scenario in which the load lasts for this many round periods.
    pub(super) fn scenario(self, rounds: u64) -> String {
        let Self { layout, clients, .. } = self;
        let (millis, gap) = (rounds * PERIOD_MS, SESSION_MS / clients);
        let wait = |millis: u64| format!("  {{ wait = {{ for = \"{millis}ms\" }} }},\n");
        let (mut acts, mut fault) = (wait(millis), String::new());
        if self.churn {
            let restarts = (millis / gap).max(1);
            let pause = wait((millis / restarts).saturating_sub(RESTART_MS).max(1));
            let restart =
                format!("  {{ restart = {{ node = \"client:any\", down = \"{RESTART_MS}ms\" }} }},\n");
            acts = (0..restarts).flat_map(|_| [pause.as_str(), restart.as_str()]).collect();
            fault = format!(
                r#"
[[fault]]
id = "churn"
say = "Clients crash and come back."
during = ["load"]
at_once = 64
do.crash = {{ target = "client:any", mean_gap = "{gap}ms", down = {{ min = "5s", max = "20s" }} }}
"#
            );
        }
        format!(
            r#"schema = 1
title = "Delivery of {name}"
prose = "Clients publish at random, and every message is followed to its fate."

[limits]
time_limit = "24h"
max_events = 1000000000

[topology]
servers = 3
aggregators = 1
clients = {clients}
params = {{ layout = "{layout}" }}
server_env.ZIPNET_ROUND_PERIOD = "{PERIOD_MS}ms"

[tuning]

[[workload]]
id = "messages"
say = "Each running client gets a message with the same probability."
during = ["load"]
do.publish = {{ permille = {permille}, payload_bytes = {MESSAGE_BYTES} }}
{fault}
[[step]]
id = "start"
say = "Every client is registered, and rounds are finalized."
until = [
  {{ registered = {{ servers = 3, clients = {clients}, within = "2m" }} }},
  {{ rounds-finalized = {{ count = 2 }} }},
]

[[step]]
id = "load"
say = "The load is offered."
do = [
{acts}]

[[step]]
id = "drain"
say = "Clients send what they have queued."
do.wait = {{ for = "2m" }}

[[threshold]]
id = "enough-messages"
say = "Messages were offered."
metric = "delivery_messages"
stat = "min"
min = 1
"#,
            name = self.name(),
            permille = self.permille(),
        )
    }
}

#[derive(Clone, Debug)]
pub(super) struct Measured {
    pub(super) point: Point,
    /// How many round periods the load was to last.
    pub(super) rounds: u64,
    /// How long it lasted.
    pub(super) millis: u64,
    pub(super) delivery: Delivery,
    pub(super) verdicts: Verdicts,
}

impl Measured {
    /// `None` if the run did not follow its messages through the load.
    pub(super) fn of(point: Point, rounds: u64, result: &RunResult) -> Option<Self> {
        let load = result.steps.iter().find(|step| step.id == "load")?;
        let millis = load.ended_s?.millis().saturating_sub(load.started_s.millis());
        Some(Self { point, rounds, millis, delivery: result.delivery?, verdicts: result.verdicts.clone() })
    }

    /// The measured load in percent, by first round.
    pub(super) fn load_per_round(&self) -> f64 {
        self.load(self.delivery.first_rounds.max(1) as f64)
    }

    /// The same by round period. It is lower if first rounds are late, because messages arrive with them.
    pub(super) fn load_per_period(&self) -> f64 {
        self.load(self.millis.max(1) as f64 / PERIOD_MS as f64)
    }

    fn load(&self, vectors: f64) -> f64 {
        100.0 * self.delivery.offered_bytes as f64 / (vectors * VECTOR_BYTES as f64)
    }

    /// The delivery rate, rounded down to a hundredth of a percent.
    pub(super) fn percent(&self) -> f64 {
        (self.delivery.per_million().unwrap_or(0) / 100) as f64 / 100.0
    }

    /// Finalized repeats for each first round under load. `None` with slots.
    pub(super) fn repeats_per_series(&self) -> Option<f64> {
        let repeats: u64 = self.verdicts.repeats.values().sum();
        (!self.verdicts.is_empty()).then(|| repeats as f64 / self.delivery.first_rounds.max(1) as f64)
    }

    pub(super) fn json(&self, seed: u64) -> Value {
        json!({
            "layout": self.point.layout.name(),
            "churn": self.point.churn,
            "clients": self.point.clients,
            "seed": seed,
            "load": self.point.load,
            "load_per_round": self.load_per_round(),
            "load_per_period": self.load_per_period(),
            "landed_percent": self.percent(),
            "repeats_per_series": self.repeats_per_series(),
            "delivery": self.delivery,
            "verdicts": self.verdicts,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_nightly_scenarios_have_the_loads_and_faults_of_the_command() {
        for (text, churn, load, permille) in [
            (include_str!("../../../../../.ci/delivery/coded-80.toml"), false, 80, 547),
            (include_str!("../../../../../.ci/delivery/coded-churn-50.toml"), true, 50, 348),
        ] {
            let point = Point { layout: Layout::Coded, churn, load, clients: 100 };
            assert_eq!(point.permille(), permille);
            let [file, made] = [text, &point.scenario(point.rounds_for(10_000))].map(|text| {
                let read = zipnet_scenarios_format::read("delivery", text);
                let scenario = read.unwrap_or_else(|wrong| panic!("{}", wrong[0]));
                let faults: Vec<_> = scenario.faults.iter().map(|it| (it.act.clone(), it.at_once)).collect();
                (scenario.main().clone(), scenario.workloads[0].act.clone(), faults)
            });
            assert_eq!(file, made);
        }
    }
}
