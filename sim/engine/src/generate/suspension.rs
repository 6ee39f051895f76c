//! A machine is suspended, and wakes with the messages and keys that it had.

use zipnet_scenarios_format::node::Role;

use super::aggregators::list;
use super::{Committee, names};

/// Longer than a round key may be used with the shortest tuning.
const LONG_MS: u64 = 250_000;

impl Committee {
    /// May follow an action.
    pub(super) fn perhaps_suspend(&mut self) {
        if self.random.permille(80) {
            let nodes = self.running();
            self.suspend_one_of(&nodes);
        }
    }

    pub(super) fn suspend_one_of(&mut self, nodes: &[(Role, u32)]) {
        let node = self.random.pick(nodes).copied();
        self.suspend(node.as_slice());
    }

    /// Suspends these running nodes together, and sometimes a second time.
    pub(super) fn suspend(&mut self, nodes: &[(Role, u32)]) {
        if nodes.is_empty() {
            return;
        }
        let is_virtual = self.random.permille(400);
        self.suspend_once(nodes, is_virtual);

        if self.random.permille(250) {
            let millis = self.random.range(1, 12_000);
            self.stay_awake(millis);
            self.suspend_once(nodes, is_virtual);
        }

        // A state may have been reached before the suspension. It is evidence for the next step only if it lasts.
        self.stay_awake(1_000);
    }

    fn stay_awake(&mut self, millis: u64) {
        let act = format!("do.wait = {{ for = \"{millis}ms\" }}");
        self.step("awake", "The machines are awake for a while.", &act);
    }

    fn suspend_once(&mut self, nodes: &[(Role, u32)], is_virtual: bool) {
        let millis = if self.random.permille(50) { LONG_MS } else { self.random.range(100, 20_000) };
        let act = format!(
            "do.suspend = {{ node = {}, for = \"{millis}ms\", virtual_machine = {is_virtual} }}",
            names(nodes)
        );
        self.step("suspend", &format!("Suspend {}.", list(nodes)), &act);
    }
}
