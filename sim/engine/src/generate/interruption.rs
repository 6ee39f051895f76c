//! Restarts, suspensions and full disks in the middle of another action.

use zipnet_scenarios_format::node::Role;

use super::{Committee, name};

/// How often a change is interrupted, at each point where it can be.
const PERMILLE: u32 = 250;

impl Committee {
    /// Appends an action and the wait for its result, sometimes with a fault between them.
    pub(super) fn act_and_wait(&mut self, id: &str, say: &str, act: &str, until: &str) {
        if !self.random.permille(PERMILLE) {
            return self.step(id, say, &format!("{act}\n{until}"));
        }
        self.step(id, say, act);
        self.interrupt();
        self.step("result", "The interrupted action has its result.", until);
    }

    /// May come between two steps of a change, unless another action already overlaps it.
    pub(super) fn perhaps_interrupt(&mut self) {
        if !self.is_hurried && self.random.permille(PERMILLE) {
            self.interrupt();
        }
    }

    /// Appends a fault on nodes of a random role. The same nodes are up afterwards.
    pub(super) fn interrupt(&mut self) {
        let roles = [Role::Server, Role::Server, Role::Aggregator, Role::Client];
        let role = *self.random.pick(&roles).expect("there are some");
        let mut nodes = self.running();
        nodes.retain(|node| node.0 == role && !self.readers.contains(node));
        self.interrupt_among(&nodes);
    }

    /// The same on some of these running nodes, which have one role.
    pub(super) fn interrupt_among(&mut self, nodes: &[(Role, u32)]) {
        let Some(&node) = self.random.pick(nodes) else { return };

        // Most changes take only a few round trips.
        let longest_ms = if self.random.permille(600) { 300 } else { 3_000 };
        let millis = self.random.range(1, longest_ms);
        self.step(
            "interrupt",
            "A fault follows in a moment.",
            &format!("do.wait = {{ for = \"{millis}ms\" }}"),
        );

        match (self.random.below(3), node.0) {
            (0, _) => self.restart_one_of(nodes),
            // The model does not know which client has a waiting message.
            (_, Role::Client) => self.suspend(nodes),
            (1, _) => self.suspend(&[node]),
            _ => self.fill_disk_and_restart(node),
        }
    }

    /// The operator restarts the node after making room. Only a server may have exited by then.
    fn fill_disk_and_restart(&mut self, node: (Role, u32)) {
        let start = self.start_each(&[node]);
        let name = name(node);
        let seconds = self.random.range(2, 12);
        let may_exit = node.0 == Role::Server;
        let acts = [
            format!("{{ disk = {{ node = \"{name}\", state = \"full\", may_exit = {may_exit} }} }}"),
            format!("{{ wait = {{ for = \"{seconds}s\" }} }}"),
            format!("{{ stop = {{ node = \"{name}\", signal = \"KILL\" }} }}"),
            format!("{{ disk = {{ node = \"{name}\", state = \"sound\" }} }}"),
            start,
        ];
        let say = format!("The disk of {name} is full for {seconds} s. Make room, and restart it.");
        self.step("full-disk", &say, &format!("do = [{}]", acts.join(", ")));
    }

    /// Appends an action, during which the disk of a member may be full. The member must keep running.
    pub(super) fn perhaps_with_full_disk(&mut self, action: impl FnOnce(&mut Self)) {
        let member = if self.random.permille(100) { self.a_member() } else { None };
        let Some(name) = member.map(name) else { return action(self) };

        let disk = |state| format!("do.disk = {{ node = \"{name}\", state = \"{state}\" }}");
        self.step("full-disk", &format!("The disk of {name} is full."), &disk("full"));
        action(self);
        self.step("room", &format!("The disk of {name} has room again."), &disk("sound"));
    }
}
