//! Standby aggregators and relays: how a seed adds them, and what operators do with them.

use zipnet_scenarios_format::env::Setting;
use zipnet_scenarios_format::node::{NodeRef, Role, Which};
use zipnet_scenarios_format::scenario::Deployment;

use super::{Committee, ROUNDS_CONTINUE, name, names};

/// Adds an aggregator that runs from the start, and lists it on the servers after the others that do.
pub(super) fn add_standby(main: &mut Deployment) {
    main.aggregators += 1;
    let is_listed =
        |number: &u32| main.starts(Role::Aggregator, *number) && !main.is_relay(Role::Aggregator, *number);
    let listed: Vec<_> =
        (1..=main.aggregators).filter(is_listed).map(|number| (Role::Aggregator, number)).collect();
    main.server_env.0.insert("ZIPNET_AGGREGATOR", Setting::Fixed(list(&listed)));
}

/// Adds a relay, which every aggregator and client lists.
pub(super) fn add_relay(main: &mut Deployment) {
    main.aggregators += 1;
    main.relays.push(NodeRef::new(Role::Aggregator, Which::Number(main.aggregators)));
}

impl Committee {
    /// The aggregator in use and its standbys. The model does not know which is which.
    pub(super) fn aggregators(&self) -> Vec<(Role, u32)> {
        self.up
            .keys()
            .copied()
            .filter(|node| node.0 == Role::Aggregator && !self.relays.contains(node))
            .collect()
    }

    pub(super) fn an_aggregator(&mut self) -> Option<(Role, u32)> {
        let mut present = self.aggregators();
        present.retain(|node| !self.absent.contains(node));
        match present[..] {
            [only] => Some(only),
            ref several => self.random.pick(several).copied(),
        }
    }

    pub(super) fn replace_aggregator(&mut self) -> bool {
        let Some(node) = self.a_spare(Role::Aggregator) else { return false };
        let Some(old) = self.an_aggregator() else { return false };
        self.settle();
        self.leave(old);
        let start = self.commission(node, None);
        let (old, new, servers, listed) =
            (name(old), name(node), names(&self.servers()), list(&self.aggregators()));
        let mut acts = vec![
            format!("{{ crash = {{ node = \"{old}\" }} }}"),
            format!("{{ wipe = {{ node = \"{old}\" }} }}"),
            start,
            format!("{{ approve = {{ node = {servers}, aggregator = \"{new}\" }} }}"),
            format!(
                "{{ set-env = {{ node = \"server:all\", env = {{ ZIPNET_AGGREGATOR = \"{listed}\" }} }} }}"
            ),
        ];
        // A relay reads the id of its aggregator when it starts.
        if !self.relays.is_empty() {
            acts.push(format!("{{ restart = {{ node = {} }} }}", names(&self.relays)));
        }
        self.step(
            "replace",
            &format!(
                "{old} is lost. Start {new}, approve it, and name it to the servers for their next start."
            ),
            &format!("do = [\n  {},\n]\n{ROUNDS_CONTINUE}", acts.join(",\n  ")),
        );
        // Approving an aggregator that a server does not list suspends its failovers until it restarts. Once the
        // restarted servers have failed over, the others decline every round, so nothing waits for rounds in between.
        if self.aggregators().len() > 1 {
            for server in self.servers() {
                self.restart(server);
            }
            self.settle();
        }
        true
    }

    /// One of several aggregators fails, and no operator acts.
    pub(super) fn fail_over(&mut self) {
        self.settle();
        let node = self.an_aggregator().expect("there is a standby");
        self.up.insert(node, false);
        let (name, disk) = (name(node), self.disk());
        self.act_and_wait(
            "failover",
            &format!("{name} loses power: rounds continue with another aggregator."),
            &format!("do.crash = {{ node = \"{name}\", disk = \"{disk}\" }}"),
            ROUNDS_CONTINUE,
        );
    }

    /// The operators approve one of the listed aggregators.
    pub(super) fn switch(&mut self) {
        self.prepare();
        let name = name(self.an_aggregator().expect("there is a standby"));
        let approvals = self.staggered(&self.servers(), |_, servers| {
            format!("{{ approve = {{ node = {}, aggregator = \"{name}\" }} }}", names(servers))
        });
        let say = format!("Approve {name}: it folds the next rounds.");
        let act = format!("do = [{approvals}]");
        if self.is_hurried {
            return self.step("switch", &say, &act);
        }

        // A fault can lose an approval or cause a failover, so the operators approve again after one.
        if self.random.permille(250) {
            self.step("switch", &format!("Approve {name}."), &act);
            self.interrupt();
            self.settle();
        }
        let until = format!(
            "until.log-event = {{ node = \"{name}\", event = \"aggregate-forwarded\", count = 2, within = \"180s\" }}"
        );
        self.step("switch", &say, &format!("{act}\n{until}"));
        self.perhaps_restart(&[self.servers(), self.aggregators()].concat());
    }

    /// An aggregator or a client gets another list of relays, which may be empty.
    pub(super) fn list_relays(&mut self) {
        self.settle();
        let nodes = if self.random.permille(500) { self.aggregators() } else { self.clients() };
        let node = name(*self.random.pick(&nodes).expect("each role has a node"));
        let mut relays = self.relays.clone();
        relays.retain(|_| self.random.permille(500));
        let (count, relays) = (relays.len(), list(&relays));
        self.pausing(
            "relays",
            &format!("List {count} of the relays on {node}, and restart it."),
            &format!(
                "{{ set-env = {{ node = \"{node}\", env = {{ ZIPNET_RELAYS = \"{relays}\" }} }} }}, \
                 {{ restart = {{ node = \"{node}\" }} }}"
            ),
        );
    }

    /// A relay fails, and no operator acts.
    pub(super) fn lose_relay(&mut self) {
        self.settle();
        let node = *self.random.pick(&self.relays).expect("there is a relay");
        self.up.insert(node, false);
        let name = name(node);
        self.act_and_wait(
            "fallback",
            &format!("The relay {name} loses power: its clients take another path, and rounds continue."),
            &format!("do.crash = {{ node = \"{name}\" }}"),
            ROUNDS_CONTINUE,
        );
    }
}

/// Nodes as the value of a variable.
pub(super) fn list(nodes: &[(Role, u32)]) -> String {
    nodes.iter().copied().map(name).collect::<Vec<_>>().join(",")
}
