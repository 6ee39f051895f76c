//! Restarts of every kind after a change at run time, which must outlast them.

use zipnet_scenarios_format::node::Role;

use super::{Committee, SERVERS_MIN, name, names};

impl Committee {
    /// Follows some changes with a restart of nodes that have taken them. Returns whether it did.
    pub(super) fn perhaps_restart(&mut self, nodes: &[(Role, u32)]) -> bool {
        let restarts =
            !self.is_hurried && self.random.permille(500) && nodes.iter().any(|node| self.up[node]);
        if restarts {
            self.restart_one_of(nodes);
        }
        restarts
    }

    /// One of these nodes, or sometimes each of them, is stopped, is killed or loses power, and starts again.
    pub(super) fn restart_one_of(&mut self, nodes: &[(Role, u32)]) {
        let mut nodes = Vec::from_iter(nodes.iter().copied().filter(|node| self.up[node]));
        self.random.shuffle(&mut nodes);
        if self.random.permille(700) {
            nodes.truncate(1);
        }
        let (list, down) = (names(&nodes), self.random.range(100, 5_000));
        let (how, end) = match self.random.below(3) {
            0 => ("a graceful stop", format!("stop = {{ node = {list} }}")),
            1 => ("SIGKILL", format!("stop = {{ node = {list}, signal = \"KILL\" }}")),
            _ => ("a power failure", format!("crash = {{ node = {list}, disk = \"{}\" }}", self.disk())),
        };
        let wait = format!("wait = {{ for = \"{down}ms\" }}");
        let acts = [end, wait].into_iter().chain(nodes.iter().map(|node| self.starts(*node, "")));
        let acts = Vec::from_iter(acts.map(|act| format!("{{ {act} }}"))).join(", ");
        let who = Vec::from_iter(nodes.into_iter().map(name)).join(", ");
        self.pausing("after-change", &format!("Restart {who} after {how}."), &acts);
    }

    /// A server with a new disk starts a log of its own by mistake. When it meets the committee, it gives that log up and
    /// restarts within its process.
    pub(super) fn restart_within_process(&mut self) {
        let servers = self.servers();
        let Some(&node) = self.random.pick(&servers).filter(|_| servers.len() >= SERVERS_MIN) else {
            return self.act();
        };
        self.settle();
        self.forgive(node);
        let name = name(node);
        self.step(
            "stray",
            &format!("{name} loses its disk. It is cut off, and runs for a moment without a bootstrap peer."),
            &format!(
                "do = [\n  {{ crash = {{ node = \"{name}\" }} }},\n  {{ partition = {{ node = \"{name}\" }} }},\n  \
                 {{ start = {{ node = \"{name}\", state = \"empty\", bootstrap = \"none\" }} }},\n  \
                 {{ wait = {{ for = \"3s\" }} }},\n  {{ stop = {{ node = \"{name}\" }} }},\n]"
            ),
        );
        let start = format!("{{ {} }}", self.starts(node, ""));
        self.reconfigure_in_isolation(
            &[node],
            "start",
            &format!("Start {name} with bootstrap peers."),
            &start,
        );
    }

    /// Starts servers that are down, and changes their settings before they reach any peer. They start with allow-lists
    /// that would stop the instance, so a server that goes back to its initial settings is noticed.
    pub(super) fn reconfigure_in_isolation(
        &mut self,
        servers: &[(Role, u32)],
        id: &str,
        say: &str,
        start: &str,
    ) {
        let mut acts = Vec::new();
        for server in servers {
            acts.push(format!("{{ partition = {{ node = \"{}\" }} }}", name(*server)));
            acts.extend(self.shorten_lists(*server));
        }
        self.step(id, say, &format!("do = [{}, {start}, {{ wait = {{ for = \"1s\" }} }}]", acts.join(", ")));
        if let Some((clients, servers)) = self.update_allow_lists().zip(self.update_server_lists()) {
            self.step("reconfigure", "Complete the allow-lists.", &format!("do = [{clients}, {servers}]"));
        }
        let server = *self.random.pick(servers).expect("there is a server");
        self.is_hurried = true;
        _ = self.pardon() || self.refuse_on(server);
        self.is_hurried = false;
        self.heal();
    }
}
