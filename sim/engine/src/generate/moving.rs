//! A server or the aggregator comes back at another address.

use zipnet_scenarios_format::node::Role;

use super::{Committee, ROUNDS_CONTINUE, name};

impl Committee {
    /// May follow the action that has `left` actions after it. A procedure has at most one move, so that the addresses in
    /// its descriptor still lead to the instance.
    pub(super) fn perhaps_move(&mut self, left: u64) {
        let mut random = self.random.fork("move");
        if random.below(12) != left {
            return;
        }
        // A relay has the addresses of its aggregators in its settings, and a client those of its relays.
        let can_move = |(role, _): &(Role, u32)| match role {
            Role::Server => true,
            Role::Aggregator => self.relays.is_empty(),
            Role::Client => false,
        };
        let nodes = Vec::from_iter(self.up.keys().copied().filter(can_move));
        let node = *random.pick(&nodes).expect("there is a server");
        let (name, down) = (name(node), random.range(100, 70_000));
        let end = if random.permille(500) { "stop" } else { "crash" };
        self.settle();
        let acts = format!(
            "{{ {end} = {{ node = \"{name}\" }} }}, {{ wait = {{ for = \"{down}ms\" }} }}, \
             {{ change-address = {{ node = \"{name}\" }} }}, {{ {} }}",
            self.starts(node, "")
        );
        let say = format!("{name} comes back at another address: rounds continue.");
        self.step("move", &say, &format!("do = [{acts}]\n{ROUNDS_CONTINUE}"));
    }
}
