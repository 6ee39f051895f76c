//! The commands that found the simulated copy, and those that take its description from one state to another.

use std::collections::BTreeSet;

use zipnet_core::types::id::PeerId;

use super::State;
use super::machines::Machines;
use super::settings::{MIN_OPERATORS, Settings, flags};
use super::topology::{Operator, Simulated, Topology, entries};
use crate::deployment::rules::description::Description;
use crate::deployment::rules::node::Kind;
use crate::deployment::rules::plan::operators::turnover;

/// Describes the deployment as it is before the change, with the servers that its operators begin with.
pub(super) fn found<'a>(machines: &mut Machines<'a>, topology: &'a Topology, before: &State, after: &State) {
    let description = &before.description;
    let (archives, nodes): (Vec<_>, Vec<_>) =
        topology.founders(description).into_iter().partition(|node| node.kind == Kind::Archive);
    machines.request(&nodes, "");
    for operator in topology.operators.iter().filter(|operator| operator.is_founder) {
        sign_first_statement(machines, topology, description, operator);
    }

    let is_pending = |node: &&Simulated| node.peer.is_some_and(|peer| description.pending.contains(&peer));
    let (pending, counted): (Vec<_>, Vec<_>) =
        nodes.iter().copied().filter(|node| node.kind != Kind::Server).partition(is_pending);
    let settings = Settings { topology, state: before };
    let audience = if description.descriptor.is_private { "" } else { " --public" };
    let mut commands = vec![
        format!("create $dir operator*.request {}{audience}", requests(&counted)),
        format!("set $dir{}{} --force", flags(&settings.parameters()), flags(&settings.shared())),
    ];
    if !pending.is_empty() {
        commands.push(format!("add $dir client --bot --request {} --force", requests(&pending)));
    }
    commands.extend(
        description.beyond(&after.description, Kind::Reader).iter().map(|_| "add $dir reader".into()),
    );

    let first = nodes[0];
    for command in commands {
        machines.run(&[first], &format!("zipnet deployment {command}"));
    }
    machines.run(&[first], "cp $dir/{member-names,server/committee-secret} .");
    machines.share(first);
    archives.into_iter().for_each(|archive| machines.add_archive(archive));
}

fn sign_first_statement(
    machines: &mut Machines<'_>,
    topology: &Topology,
    description: &Description,
    operator: &Operator,
) {
    let servers = topology.find(operator.servers.iter().copied());
    let aggregators = description.of_kind(Kind::Aggregator).map(|node| node.peer);
    let hinted = topology.find(aggregators.filter(|peer| has_hint(description, operator, *peer)));
    let hints = if hinted.is_empty() { String::new() } else { format!(" --hints {}", entries(&hinted)) };

    let name = &operator.name;
    machines.run(&servers[..1], &format!("zipnet descriptor keygen --to {name}.key"));
    machines.run(
        &servers[..1],
        &format!(
            "zipnet descriptor sign --key {name}.key --instance $name --servers {}{hints} --to {name}.request",
            entries(&servers)
        ),
    );
}

/// One change of the description.
pub(super) struct Edits<'a, 'b> {
    pub(super) machines: &'b mut Machines<'a>,
    pub(super) topology: &'a Topology,
    pub(super) before: &'b State,
    pub(super) after: &'b State,
}

impl<'a> Edits<'a, '_> {
    /// Makes all of it, except for what happens on the machine of a new archive or of a node that moves.
    pub(super) fn make(&mut self) {
        let old = &self.before.description;
        let new = &self.after.description;
        for operator in &self.topology.operators {
            if old.planned.get(&operator.key).is_some() && new.planned.get(&operator.key).is_some() {
                self.change_servers(operator, &old.planned.servers_of(&operator.key));
                self.remove_replaced_servers(operator);
            }
        }
        self.count_members();
        self.change_members();
        for kind in [Kind::Aggregator, Kind::Relay] {
            self.change_nodes(kind);
        }
        self.change_readers();
        self.change_settings();
        self.change_operators();
    }

    /// Signs the statements that take an operator from these servers to its planned ones.
    pub(super) fn change_servers(&mut self, operator: &Operator, from: &BTreeSet<PeerId>) {
        let description = &self.after.description;
        let to = description.planned.servers_of(&operator.key);
        let author = self.topology.machine_of(operator, description);
        let key = operator.key_flag();
        if *from != to && to == BTreeSet::from_iter(operator.servers.iter().copied()) {
            return self.machines.edit(author, &format!("cancel $dir{key}"));
        }

        let mut dropped = from - &to;
        for server in self.topology.find(&to - from) {
            let replaced = replaced_by(description, server).filter(|old| dropped.remove(old));
            self.add(author, server, replaced, &key);
        }
        for server in self.topology.find(dropped) {
            self.machines.edit(author, &format!("remove $dir {}{key}", server.id()));
        }
    }

    fn remove_replaced_servers(&mut self, operator: &Operator) {
        let old = &self.before.description;
        let new = &self.after.description;
        let replaced = operator.servers.iter().copied().filter(|server| !old.pins().contains(server));
        let removed = replaced.filter(|server| old.node(*server).is_some() && new.node(*server).is_none());
        for server in self.topology.find(removed) {
            let arguments = format!("remove $dir {}{}", server.id(), operator.key_flag());
            self.machines.edit(self.topology.machine_of(operator, new), &arguments);
        }
    }

    /// No description passes this on, so each operator does it for its own server.
    fn count_members(&mut self) {
        let old = &self.before.description;
        let new = &self.after.description;
        let members = self.topology.find(&new.counted() & &old.pending);
        if !members.is_empty() {
            let servers =
                self.topology.select(|it| it.kind == Kind::Server && it.is_in(old) && it.is_in(new));
            self.machines.run(&servers, &format!("zipnet deployment count $dir {} --force", ids(&members)));
        }
    }

    fn change_members(&mut self) {
        let old = &self.before.description;
        let new = &self.after.description;
        let author = self.author();
        let added = self.topology.find(new.beyond(old, Kind::Client));
        let removed = self.topology.find(old.beyond(new, Kind::Client));
        let is_rotation = added.len() == 1 && removed.len() == 1;
        if is_rotation {
            return self.add(author, added[0], removed[0].peer, "");
        }

        self.machines.request(&added, "");
        let is_bot = |node: &&Simulated| node.peer.is_some_and(|peer| self.after.bots.contains(&peer));
        let (bots, people): (Vec<_>, Vec<_>) = added.into_iter().partition(is_bot);
        for (start, names) in [
            ("add $dir client --request", requests(&people)),
            ("add $dir client --bot --request", requests(&bots)),
            ("remove $dir", ids(&removed)),
        ] {
            if !names.is_empty() {
                self.machines.edit(author, &format!("{start} {names}"));
            }
        }
    }

    fn change_nodes(&mut self, kind: Kind) {
        let old = &self.before.description;
        let new = &self.after.description;
        for node in self.topology.find(new.beyond(old, kind)) {
            let (author, key) = self.signer(new, node);
            self.add(author, node, replaced_by(new, node), &key);
        }
        for node in self.topology.find(old.beyond(new, kind)) {
            let (author, key) = self.signer(old, node);
            self.machines.edit(author, &format!("remove $dir {}{key}", node.id()));
        }
    }

    fn change_readers(&mut self) {
        let old = &self.before.description;
        let new = &self.after.description;
        let author = self.author();
        for number in 1..=old.beyond(new, Kind::Reader).len() {
            self.machines.edit(author, &format!("remove $dir reader-{number}"));
        }
        for _ in new.beyond(old, Kind::Reader) {
            self.machines.edit(author, "add $dir reader");
        }
        for archive in self.topology.select(|it| it.kind == Kind::Archive && it.is_in(old) && !it.is_in(new))
        {
            self.machines.edit(author, &format!("remove $dir {}", archive.url()));
        }
    }

    fn change_settings(&mut self) {
        let [old, new] = [self.before, self.after].map(|state| Settings { topology: self.topology, state });
        let [former, present] = [self.before, self.after].map(|state| &state.description.descriptor);
        let unchanged = old.shared();
        let mut changed = new.shared();
        changed.retain(|name, value| unchanged.get(name) != Some(value));
        // This floor follows the operators.
        if turnover(former, present).is_some() {
            changed.remove(MIN_OPERATORS);
        }
        if former.params != present.params {
            changed.extend(new.parameters());
        }

        let audience = match (former.is_private, present.is_private) {
            (false, true) => " --private",
            (true, false) => " --public",
            _ => "",
        };
        let flags = flags(&changed) + audience;
        if !flags.is_empty() {
            self.machines.edit(self.author(), &format!("set $dir{flags}"));
        }
    }

    fn change_operators(&mut self) {
        let topology = self.topology;
        let new = &self.after.description;
        let author = self.author();
        let first_server = |operator: &Operator| topology.find(operator.servers.iter().copied())[0];
        let mut leaving = topology.operators.iter().filter(|it| new.planned.get(&it.key).is_none());

        let mut changes = Vec::new();
        for operator in topology.operators.iter().filter(|it| !it.is_founder) {
            let server = first_server(operator);
            self.machines.request(&[server], &operator.key_flag());
            changes.push(match leaving.next() {
                Some(old) => format!("rotate $dir {} --request {}", first_server(old).id(), server.request()),
                None => format!("add $dir server --request {}", server.request()),
            });
        }
        changes.extend(leaving.map(|operator| format!("remove $dir {}", first_server(operator).id())));

        for change in changes {
            self.machines.update(&[author]);
            self.machines
                .run(&[author], &format!("! zipnet deployment {change}\n…fingerprint: <fingerprint>"));
            self.machines.edit(author, &format!("{change} --fingerprint $fingerprint"));
        }
    }

    fn add(&mut self, author: &'a Simulated, node: &Simulated, replaced: Option<PeerId>, key: &str) {
        let start = match self.topology.find(replaced).pop() {
            Some(old) => format!("rotate $dir {}", old.id()),
            None if node.kind == Kind::Aggregator => "add $dir standby".to_owned(),
            None => format!("add $dir {}", node.kind.name()),
        };
        self.machines.request(&[node], "");
        self.machines.edit(author, &format!("{start} --request {}{key}", node.request()));
    }

    /// The machine and the flag of the operator who signs a statement because this node's address comes or goes.
    fn signer(&self, description: &Description, node: &Simulated) -> (&'a Simulated, String) {
        let old = &self.before.description;
        let new = &self.after.description;
        let signs = |operator: &&Operator| {
            old.planned.get(&operator.key) != new.planned.get(&operator.key)
                && node.peer.is_some_and(|peer| has_hint(description, operator, peer))
        };
        match self.topology.operators.iter().filter(|operator| operator.is_founder).find(signs) {
            Some(operator) => (self.topology.machine_of(operator, new), operator.key_flag()),
            None => (self.author(), String::new()),
        }
    }

    /// A server that stays, and preferably one whose folder is here.
    fn author(&self) -> &'a Simulated {
        let servers =
            self.topology.select(|it| it.kind == Kind::Server && it.is_in(&self.before.description));
        let is_local = |node: &Simulated| node.peer.is_some_and(|peer| self.before.local.contains_key(&peer));
        let best = servers.into_iter().min_by_key(|it| (!it.is_in(&self.after.description), !is_local(it)));
        best.expect("a rehearsal needs a server")
    }
}

fn replaced_by(description: &Description, node: &Simulated) -> Option<PeerId> {
    description.node(node.peer?)?.replaces
}

fn has_hint(description: &Description, operator: &Operator, peer: PeerId) -> bool {
    description.planned.get(&operator.key).is_some_and(|it| it.declares.addresses.contains_key(&peer))
}

fn ids(nodes: &[&Simulated]) -> String {
    Vec::from_iter(nodes.iter().map(|node| node.id())).join(" ")
}

fn requests(nodes: &[&Simulated]) -> String {
    Vec::from_iter(nodes.iter().map(|node| node.request())).join(" ")
}
