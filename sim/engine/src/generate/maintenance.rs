//! Leadership transfers and the migration from state format 1, which may follow any other action.

use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::node::Role;
use zipnet_sim_world::random::Random;

use super::{Committee, ROUNDS_CONTINUE, names};

/// Decides when they happen.
#[derive(Clone, Debug)]
pub(super) struct Maintenance {
    random: Random,
    may_migrate: bool,
}

impl Maintenance {
    /// The release of format 1 had no guests.
    pub(super) fn new(scenario: &Scenario, random: Random) -> Self {
        let may_migrate = matches!(&scenario.deployments[..], [main] if main.gated.is_none());
        Self { random, may_migrate }
    }
}

impl Committee {
    pub(super) fn maintain(&mut self) {
        let Some(Maintenance { random, may_migrate }) = &mut self.features.maintenance else { return };
        if *may_migrate && random.permille(300) {
            *may_migrate = false;
            self.migrate();
        } else if random.permille(60) {
            self.transfer();
        }
    }

    pub(super) fn transfer(&mut self) {
        self.prepare();
        let say = "The leader hands over to another server: rounds continue.";
        self.change("transfer", say, "do.transfer-leadership = {}", ROUNDS_CONTINUE);
    }

    fn migrate(&mut self) {
        self.settle();
        let mut nodes: Vec<_> = self.up.keys().copied().collect();
        self.random.shuffle(&mut nodes);
        let stop = format!("stop = {{ node = {}, signal = \"{}\" }}", names(&nodes), self.signal());
        let starts = nodes.iter().map(|node| self.starts(*node, ", state = \"format-1\""));
        let acts: Vec<_> = [stop].into_iter().chain(starts).map(|act| format!("{{ {act} }}")).collect();
        if self.operators.is_some() || self.random.permille(500) {
            // The server that founds the next log restarts within its process, once it has reached the others.
            let servers = Vec::from_iter(nodes.into_iter().filter(|(role, _)| *role == Role::Server));
            let (stop, starts) = acts.split_at(1);
            self.step("stop-all", "Stop all nodes.", &format!("do = [{}]", stop[0]));
            self.reconfigure_in_isolation(
                &servers,
                "migrate",
                "Start them from state format 1.",
                &starts.join(", "),
            );
            // The release of format 1 had no descriptors, so its state has no statements.
            self.republish();
        } else {
            self.pausing("migrate", "Stop all nodes, and start them from state format 1.", &acts.join(", "));
        }
    }
}
