//! What the operators and members do. As many members are absent as the floors allow, and one operator is late.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;

use zipnet_core::signatures::descriptor::Statement;
use zipnet_core::types::id::Role;
use zipnet_facts::variable::{
    ANNOUNCE_INTERVAL, BOOTSTRAP, CADENCE, ROUND_DEADLINE, ROUND_PERIOD, SEND_DELAY,
};

use super::State;
use super::script::{Pace, Script, Task};
use super::setup::Setup;
use super::toml::{list, on, span, verb};
use super::topology::{Simulated, Topology};
use crate::deployment::rules::description::Description;
use crate::deployment::rules::node::Kind;
use crate::deployment::rules::plan::pauses::{Cause, Pause};
use crate::deployment::rules::plan::{Effect, Step};
use crate::words::names;

pub(super) struct Procedure<'a> {
    topology: &'a Topology,
    pub(super) script: Script,
    installed: BTreeMap<&'a Simulated, Setup<'a>>,
    /// The nodes that have been started and not removed.
    in_service: BTreeSet<&'a Simulated>,
    /// Those that the current change has started, and that need no update.
    added: Vec<&'a Simulated>,
    /// The members among them that are offline.
    pub(super) absent: Vec<&'a Simulated>,
    is_all_stopped: bool,
    /// How many statements have been published.
    statements: usize,
    /// The index of the planner's step that is being carried out.
    planned: Option<usize>,
    /// What the script has not been given yet.
    tasks: Vec<Task>,
}

impl<'a> Procedure<'a> {
    pub(super) fn new(topology: &'a Topology, before: &State, after: &State) -> Self {
        let servers = topology.select(|node| node.kind == Kind::Server);
        let setups =
            servers.iter().flat_map(|node| [before, after].map(|state| Setup::new(topology, state, node)));
        let setups = Vec::from_iter(setups);
        let longest = |name| setups.iter().filter_map(|it| it.time(name)).max().unwrap_or_default();
        let initial = BTreeMap::from(Role::ALL.map(|role| (role, Setup::initial(topology, before, role))));
        Self {
            topology,
            script: Script::new(Pace { period: longest(ROUND_PERIOD), deadline: longest(ROUND_DEADLINE) }),
            installed: topology.nodes.iter().map(|node| (node, initial[&node.kind.role()].clone())).collect(),
            in_service: topology.nodes.iter().filter(|node| node.is_in(&before.description)).collect(),
            added: Vec::new(),
            absent: Vec::new(),
            is_all_stopped: false,
            statements: 0,
            planned: Some(0),
            tasks: Vec::new(),
        }
    }

    /// Starts the deployment as it is before the change.
    pub(super) fn begin(&mut self, before: &State, after: &State, steps: &[Step]) {
        let (nodes, old) = (self.serving(&Kind::ALL), &before.description);
        let mut actions = vec![verb("stop", &format!("node = {}, signal = \"KILL\"", list(&nodes)))];
        // The first server starts the log, and so gets no bootstrap peers yet.
        actions.extend(self.install(before, &nodes, &nodes[1..]));
        actions.push(on("start", &nodes));
        self.step("baseline", "The deployment runs with its present settings.", &actions, &[self.voters()]);

        for (operator, servers) in &self.topology.operators {
            // An unpublished statement counts as published, unless this change publishes or cancels it.
            let planned = old.planned.get(operator);
            let is_open = steps.contains(&Step::Publish(*operator))
                || planned != after.description.planned.get(operator);
            let servers = BTreeSet::from_iter(servers.iter().copied());
            let published = old.descriptor.operators.get(operator);
            let current =
                published.filter(|it| is_open && it.declares.servers.is_subset(&servers)).or(planned);
            self.publish("baseline-statement", old, current.filter(|it| it.declares.servers != servers));
        }
        self.absent = self.dispensable(&after.description, steps);
        let say = "As many members go offline as the floors allow.";
        let stop = verb("stop", &format!("node = {}, signal = \"KILL\"", list(&self.absent)));
        self.step("absence", say, (!self.absent.is_empty()).then_some(stop).as_slice(), &[]);
        self.script.extend(take(&mut self.tasks), &[]);
    }

    /// Carries out the planner's steps toward a state. The others update their nodes without waiting for the late
    /// operator, and members come and go. Every other step waits.
    pub(super) fn change(&mut self, state: &State, steps: &[Step], pauses: &[Pause]) {
        self.added.clear();
        let mut late = Vec::new();
        for (index, step) in steps.iter().enumerate().filter(|(_, step)| **step != Step::Share) {
            self.planned = Some(index);
            self.lose_servers(steps);
            if !matches!(
                step,
                Step::Update { .. } | Step::Start(Kind::Client, _) | Step::Stop(Kind::Client, _)
            ) {
                self.tasks.append(&mut late);
            }
            self.carry_out(state, step);
            if let Step::Update { kind, effect } = step {
                let done = self.tasks.len();
                self.update(state, *kind, *effect, true);
                late.extend(self.tasks.drain(done..));
            }
        }
        self.tasks.append(&mut late);
        self.script.extend(take(&mut self.tasks), pauses);
        if pauses.iter().any(|pause| pause.cause == Cause::Absences) {
            self.end_absence();
        }
    }

    fn carry_out(&mut self, state: &State, step: &Step) {
        let topology = self.topology;
        let archive = |url: &str| topology.select(|node| node.kind == Kind::Archive && node.label == url);
        match step {
            Step::StopAll => {
                self.is_all_stopped = true;
                let nodes = self.online(&self.serving(&Kind::ALL));
                let stop = |role| on("stop", nodes.iter().filter(|node| node.kind.role() == role));
                let actions = [Role::Client, Role::Aggregator, Role::Server].map(stop);
                self.step("stop-all", "Stop every node.", &actions, &[]);
            }
            Step::StartAll => {
                self.is_all_stopped = false;
                let start = on("start", self.online(&self.serving(&Kind::ALL)));
                self.step(
                    "start-all",
                    "Start every node. The servers begin a new log.",
                    &[start],
                    &[self.voters()],
                );
            }
            Step::Update { kind, effect } => self.update(state, *kind, *effect, false),
            Step::Start(kind, peers) => self.start(state, *kind, &topology.find(peers.iter().copied())),
            Step::Stop(kind, peers) => self.stop(*kind, &topology.find(peers.iter().copied())),
            Step::StartArchive(url) => self.start(state, Kind::Archive, &archive(url)),
            Step::StopArchive(url) => self.stop(Kind::Archive, &archive(url)),
            Step::Move(peer) => {
                let nodes = topology.find([*peer]);
                let mut actions = self.install(state, &nodes, &nodes);
                actions.extend(["stop", "change-address", "start"].map(|name| on(name, &nodes)));
                self.step("move", &format!("Move {} to another address.", named(&nodes)), &actions, &[]);
                for setup in self.installed.values_mut() {
                    nodes.iter().for_each(|node| setup.outdate_address(node));
                }
            }
            // A simulated statement has the present addresses.
            Step::Publish(operator) | Step::Sign(operator) => {
                self.publish("publish", &state.description, state.description.planned.get(operator));
            }
            Step::Retire(peer) => topology.find([*peer]).into_iter().for_each(|node| self.retire(node)),
            Step::DeclareDead(peer) => {
                for node in topology.find([*peer]) {
                    let retire = verb("retire", &format!("node = \"{node}\", dead = true"));
                    self.step("declare-dead", &format!("Declare {node} dead."), &[retire], &[]);
                }
            }
            Step::Approve(peer) => {
                for node in topology.find([*peer]) {
                    let approve = verb("approve", &format!("node = \"server:all\", aggregator = \"{node}\""));
                    self.step("approve", &format!("Approve {node} on every server."), &[approve], &[]);
                }
            }
            // These affect no node. The simulator signs a history with every statement, and the last two are changes
            // of their own.
            Step::Share | Step::Announce | Step::SignHistory | Step::Remove(_) | Step::Count(_) => {}
        }
    }

    /// Brings the absent members back, fails the leader and every aggregator, and then sends a message.
    pub(super) fn end(&mut self) {
        self.end_absence();
        let outage = verb("wait", "for = \"5s\"");
        let actions = [on("crash", ["server:leader"]), outage.clone(), on("start", ["server:target"])];
        self.step("leader-failover", "The leader loses power, and comes back.", &actions, &[self.voters()]);

        let aggregators = self.serving(&[Kind::Aggregator]);
        if let [others @ .., last] = aggregators.as_slice()
            && !others.is_empty()
        {
            let say = format!("All aggregators but {last} lose power.");
            self.step("aggregator-failover", &say, &[on("crash", others)], &[]);
            let say = format!("They come back, and {last} loses power.");
            self.step("aggregator-failback", &say, &[on("start", others), outage, on("crash", [last])], &[]);
            self.step("standby", "It comes back as a standby.", &[on("start", [last])], &[]);
        } else {
            let actions = [on("crash", &aggregators), outage, on("start", &aggregators)];
            self.step("aggregator-outage", "The only aggregator loses power, and comes back.", &actions, &[]);
        }

        self.send_message();
        self.script.extend(take(&mut self.tasks), &[]);
    }

    fn send_message(&mut self) {
        let Some(client) = self.serving(&[Kind::Client]).pop() else { return };
        let (setup, pace) = (&self.installed[client], self.script.pace);
        // A random delay exceeds 15 times its mean in fewer than one of a million runs.
        let rounds = (15 * setup.number(SEND_DELAY) + 1).saturating_mul(setup.number(CADENCE).max(1));
        let within = span(pace.patience() + pace.period * rounds);
        let mut until =
            vec![verb("outcome", &format!("node = \"{client}\", equals = \"landed\", within = {within}"))];
        for archive in self.serving(&[Kind::Archive]) {
            until.push(verb("caught-up", &format!("node = \"{archive}\", within = {within}")));
        }
        // One byte fits into every layout.
        let publish = verb("publish", &format!("node = \"{client}\", payload = \"!\""));
        self.step("message", "A message lands.", &[publish], &until);
    }

    /// As many members as every server can do without. The change affects none of them, which is the worst case.
    fn dispensable(&self, after: &Description, steps: &[Step]) -> Vec<&'a Simulated> {
        let mut members = self.serving(&[Kind::Client]);
        for setup in self.in_service.iter().map(|node| &self.installed[node]) {
            members.retain(|member| setup.counts(member));
        }
        let floors = self
            .serving(&[Kind::Server])
            .into_iter()
            .map(|server| self.installed[server].participant_floor());
        let spare = members.len().saturating_sub(floors.max().unwrap_or_default().max(1));
        members.retain(|member| {
            member.is_in(after) && member.peer.is_some_and(|peer| !steps.contains(&Step::Remove(peer)))
        });
        members.split_off(members.len().saturating_sub(spare))
    }

    fn end_absence(&mut self) {
        self.planned = None;
        let absent = take(&mut self.absent);
        let start = (!absent.is_empty()).then(|| on("start", absent));
        self.step("return", "The absent members come back.", start.as_slice(), &[]);
        self.script.extend(take(&mut self.tasks), &[]);
    }

    /// The servers of an operator that is dropped are dead before any other step.
    fn lose_servers(&mut self, steps: &[Step]) {
        for server in self.serving(&[Kind::Server]) {
            if server.peer.is_some_and(|peer| steps.contains(&Step::DeclareDead(peer))) {
                self.in_service.remove(server);
                let actions = ["crash", "wipe"].map(|name| on(name, [server]));
                self.step("vanish", &format!("The operator of {server} vanishes with it."), &actions, &[]);
            }
        }
    }

    /// Updates either the late operator's nodes of a kind, or the others. An absent member gets only the files.
    fn update(&mut self, state: &State, kind: Kind, effect: Effect, is_late: bool) {
        let mut nodes = self.serving(&[kind]);
        nodes.retain(|node| node.is_in(&state.description) && !self.added.contains(node));
        nodes.retain(|node| is_late == (node.is_late && !self.is_all_stopped));
        let prefix = if is_late { "late-" } else { "" };
        if effect != Effect::Restart {
            let starting = if self.is_all_stopped { nodes.as_slice() } else { &[] };
            let actions = self.install(state, &nodes, starting);
            let say = format!("Install the change on {}, without a restart.", named(&nodes));
            return self.step(&format!("{prefix}update-{}", kind.name()), &say, &actions, &[]);
        }
        if kind == Kind::Aggregator {
            nodes.reverse();
        }
        let at_once = if matches!(kind, Kind::Server | Kind::Aggregator) { 1 } else { usize::MAX };
        for nodes in nodes.chunks(at_once) {
            let (mut actions, online) = (self.install(state, nodes, nodes), self.online(nodes));
            actions.extend((!online.is_empty()).then(|| on("restart", online)));
            let say = format!("Install the change on {}, with a restart.", named(nodes));
            self.step(&format!("{prefix}restart-{}", kind.name()), &say, &actions, &[]);
        }
    }

    fn start(&mut self, state: &State, kind: Kind, nodes: &[&'a Simulated]) {
        self.in_service.extend(nodes);
        self.added.extend(nodes);
        let (actions, mut until) =
            ([self.install(state, nodes, nodes), vec![on("start", nodes)]].concat(), Vec::new());
        if kind == Kind::Server {
            until.push(self.voters());
        }
        self.step(&format!("start-{}", kind.name()), &format!("Start {}.", named(nodes)), &actions, &until);
    }

    fn stop(&mut self, kind: Kind, nodes: &[&'a Simulated]) {
        self.in_service.retain(|node| !nodes.contains(node));
        if self.is_all_stopped {
            return;
        }
        self.step(
            &format!("stop-{}", kind.name()),
            &format!("Stop {}.", named(nodes)),
            &[on("stop", nodes)],
            &[],
        );
    }

    fn retire(&mut self, server: &Simulated) {
        self.in_service.retain(|node| *node != server);
        let [retire, stop, wipe] =
            ["retire", "stop", "wipe"].map(|name| verb(name, &format!("node = \"{server}\"")));
        // `zipnet leave` stops the server one gossip cycle after its announcement.
        let cycle = span(self.installed[server].time(ANNOUNCE_INTERVAL).unwrap_or_default());
        let actions = [retire, verb("wait", &format!("for = {cycle}")), stop, wipe];
        self.step("retire", &format!("Retire {server}, and wipe it."), &actions, &[self.voters()]);
    }

    fn publish(&mut self, id: &str, description: &Description, statement: Option<&Statement>) {
        let Some(Statement { operator, declares, .. }) = statement else { return };
        let Some(first) = self.topology.first_server(*operator) else { return };
        let aggregators = description.of_kind(Kind::Aggregator).map(|node| node.peer);
        let mut arguments = vec![format!("operator = \"{first}\"")];
        for (key, mut nodes) in [
            ("servers", self.topology.find(declares.servers.iter().copied())),
            ("aggregators", self.topology.find(aggregators.filter(|it| declares.addresses.contains_key(it)))),
        ] {
            nodes.sort();
            arguments.extend((!nodes.is_empty()).then(|| format!("{key} = {}", list(nodes))));
        }
        self.statements += 1;
        let say = format!("The operator of {first} publishes its statement.");
        self.step(id, &say, &[verb("publish-statement", &arguments.join(", "))], &[]);
    }

    /// The actions that give nodes their part of a state. Bootstrap peers matter only to those that are `starting`.
    fn install(&mut self, state: &State, nodes: &[&'a Simulated], starting: &[&Simulated]) -> Vec<String> {
        let mut actions = BTreeMap::<_, Vec<_>>::new();
        for node in nodes {
            let (old, mut new) = (&self.installed[node], Setup::new(self.topology, state, node));
            new.statements = self.statements;
            if !starting.contains(node) && !old.is_outdated(BOOTSTRAP) {
                new.env.remove(BOOTSTRAP);
                new.env.extend(old.env.get(BOOTSTRAP).map(|peers| (BOOTSTRAP, peers.clone())));
            }
            new.actions(old).into_iter().for_each(|action| actions.entry(action).or_default().push(node));
            self.installed.insert(node, new);
        }
        actions
            .into_iter()
            .map(|((name, rest), nodes)| verb(name, &format!("node = {}{rest}", list(nodes))))
            .collect()
    }

    /// Adds a task, unless it has no action.
    fn step(&mut self, id: &str, say: &str, actions: &[String], until: &[String]) {
        if !actions.is_empty() {
            let (id, say, actions, until) = (id.to_owned(), say.to_owned(), actions.to_vec(), until.to_vec());
            self.tasks.push(Task { planned: self.planned, id, say, actions, until });
        }
    }

    fn online(&self, nodes: &[&'a Simulated]) -> Vec<&'a Simulated> {
        nodes.iter().copied().filter(|node| !self.absent.contains(node)).collect()
    }

    fn voters(&self) -> String {
        let (count, within) = (self.serving(&[Kind::Server]).len(), span(self.script.pace.patience()));
        verb("voters", &format!("count = {count}, within = {within}"))
    }

    fn serving(&self, kinds: &[Kind]) -> Vec<&'a Simulated> {
        self.in_service.iter().copied().filter(|node| kinds.contains(&node.kind)).collect()
    }
}

pub(super) fn named(nodes: &[&Simulated]) -> String {
    names(&Vec::from_iter(nodes.iter().map(ToString::to_string)))
}
