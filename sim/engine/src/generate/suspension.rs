//! A machine is suspended, and wakes with the messages and keys that it had.

use zipnet_scenarios_format::node::Role;

use super::{Committee, name};

/// Longer than a round key may be used with the shortest tuning.
const LONG_MS: u64 = 250_000;

impl Committee {
    /// May follow the action that has `left` actions after it.
    pub(super) fn perhaps_suspend(&mut self, left: u64) {
        let mut random = self.random.fork(&format!("suspension {left}"));
        if !random.permille(150) {
            return;
        }
        let only_clients = random.permille(500);
        let running = self.up.iter().filter(|(_, is_up)| **is_up).map(|(node, _)| *node);
        let nodes = Vec::from_iter(running.filter(|(role, _)| !only_clients || *role == Role::Client));
        let Some(name) = random.pick(&nodes).copied().map(name) else { return };
        let millis = if random.permille(100) { LONG_MS } else { random.range(100, 20_000) };
        let is_virtual = random.permille(400);
        let act = format!(
            "do.suspend = {{ node = \"{name}\", for = \"{millis}ms\", virtual_machine = {is_virtual} }}"
        );
        self.step("suspend", &format!("The machine of {name} is suspended."), &act);
    }
}
