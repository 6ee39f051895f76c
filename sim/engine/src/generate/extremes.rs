//! A node signs extreme numbers, and a server then needs a snapshot of the resulting state.

use zipnet_scenarios_format::Scenario;

use super::{Committee, SERVERS_MIN, names};
use crate::site::tuning;

impl Committee {
    /// Appends this attack, and makes snapshots frequent.
    pub(super) fn sign_extremes(&mut self, scenario: &mut Scenario, seed: u64) {
        if self.servers().len() < SERVERS_MIN {
            return;
        }
        let values = scenario.tuning.get_or_insert_with(|| tuning::of_seed(seed, &scenario.title));
        values.0.extend([("snapshot_every", 40), ("keep_after_snapshot", 0)]);
        let nodes = match self.random.below(3) {
            0 => vec![self.a_client()],
            1 => self.aggregators(),
            _ => Vec::from_iter(self.random.pick(&self.servers()).copied()),
        };
        let nodes = names(&nodes);
        // A node announces a bundle at each start.
        let restart_as = |deviation: &str| {
            format!(
                "{{ lie = {{ node = {nodes}, deviation = \"{deviation}\" }} }}, \
                 {{ restart = {{ node = {nodes}, signal = \"KILL\" }} }}"
            )
        };
        self.step(
            "extremes",
            &format!("Byzantine for 15 s: {}, with sign-extremes.", nodes.replace(['"', '[', ']'], "")),
            &format!(
                "do = [{}, {{ wait = {{ for = \"15s\" }} }}, {}]",
                restart_as("sign-extremes"),
                restart_as("honest")
            ),
        );
        self.step(
            "compact",
            "The leader takes a snapshot, which a server with an empty disk will need.",
            "until.log-event = { node = \"server:leader\", event = \"snapshot-taken\", within = \"240s\" }",
        );
        self.replace_disk();
        self.settle();
    }
}
