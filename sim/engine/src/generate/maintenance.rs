//! Leadership transfers and the migration from state format 1, which may follow any other action.

use zipnet_scenarios_format::Scenario;
use zipnet_sim_world::random::Random;

use super::{Committee, ROUNDS_CONTINUE, names};

/// Decides when they happen.
#[derive(Clone, Debug)]
pub(super) struct Maintenance {
    random: Random,
    may_migrate: bool,
}

impl Maintenance {
    /// The release of format 1 had neither descriptors nor guests.
    pub(super) fn new(scenario: &Scenario, random: Random) -> Self {
        let may_migrate =
            !scenario.hardened && matches!(&scenario.deployments[..], [main] if main.gated.is_none());
        Self { random, may_migrate }
    }
}

impl Committee {
    pub(super) fn maintain(&mut self) {
        let Some(Maintenance { random, may_migrate }) = &mut self.features.maintenance else { return };
        if *may_migrate && random.permille(200) {
            *may_migrate = false;
            self.migrate();
        } else if random.permille(60) {
            self.settle();
            let body = format!("do.transfer-leadership = {{}}\n{ROUNDS_CONTINUE}");
            self.step("transfer", "The leader hands over to another server: rounds continue.", &body);
        }
    }

    fn migrate(&mut self) {
        self.settle();
        let mut nodes: Vec<_> = self.up.keys().copied().collect();
        self.random.shuffle(&mut nodes);
        let stop = format!("stop = {{ node = {}, signal = \"{}\" }}", names(&nodes), self.signal());
        let starts = nodes.iter().map(|node| self.starts(*node, ", state = \"format-1\""));
        let acts: Vec<_> = [stop].into_iter().chain(starts).map(|act| format!("{{ {act} }}")).collect();
        self.pausing("migrate", "Stop all nodes, and start them from state format 1.", &acts.join(", "));
    }
}
