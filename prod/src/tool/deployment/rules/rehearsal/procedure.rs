//! The steps of the scenario. Rounds must be finalized after each one, because an operator may stop there.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use zipnet_core::signatures::descriptor::Statement;
use zipnet_core::types::id::Role;
use zipnet_facts::variable::{
    ANNOUNCE_INTERVAL, BOOTSTRAP, CADENCE, ROUND_DEADLINE, ROUND_PERIOD, SEND_DELAY,
};

use super::State;
use super::setup::Setup;
use super::toml::{list, on, quoted, span, verb};
use super::topology::{Simulated, Topology};
use crate::tool::deployment::rules::description::Description;
use crate::tool::deployment::rules::node::Kind;
use crate::tool::deployment::rules::plan::{Effect, Step};
use crate::tool::deployment::rules::words::names;

pub(super) struct Procedure<'a> {
    topology: &'a Topology,
    pub(super) pace: Pace,
    installed: BTreeMap<&'a Simulated, Setup<'a>>,
    /// The nodes that have been started and not removed.
    in_service: BTreeSet<&'a Simulated>,
    /// Those that the current change has started, and that need no update.
    added: Vec<&'a Simulated>,
    phase: Phase,
    /// How many statements have been published.
    statements: usize,
    /// The steps after which too few clients can take part.
    paused: Vec<String>,
    pub(super) ids: Vec<String>,
    pub(super) text: String,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    Changing,
    /// All nodes are stopped.
    Maintenance,
    /// The change is complete, so no pause is expected.
    Verifying,
}

/// The longest round period and deadline of any server.
#[derive(Clone, Copy)]
pub(super) struct Pace {
    pub(super) period: Duration,
    pub(super) deadline: Duration,
}

impl Pace {
    /// The time for a step: an election or a reconnection, an abandoned round for the step and each fault, and five rounds.
    fn patience(self) -> Duration {
        Duration::from_secs(30) + self.deadline * 3 + self.period * 5
    }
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
            pace: Pace { period: longest(ROUND_PERIOD), deadline: longest(ROUND_DEADLINE) },
            installed: topology.nodes.iter().map(|node| (node, initial[&node.kind.role()].clone())).collect(),
            in_service: topology.nodes.iter().filter(|node| node.is_in(&before.description)).collect(),
            added: Vec::new(),
            phase: Phase::Changing,
            statements: 0,
            paused: Vec::new(),
            ids: Vec::new(),
            text: String::new(),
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
    }

    /// Carries out the planner's steps toward a state.
    pub(super) fn change(&mut self, state: &State, steps: &[Step]) {
        self.added.clear();
        let topology = self.topology;
        let archive = |url: &str| topology.select(|node| node.kind == Kind::Archive && node.label == url);
        for step in steps {
            match step {
                Step::StopAll => {
                    self.phase = Phase::Maintenance;
                    let stop =
                        |role| on("stop", self.in_service.iter().filter(|node| node.kind.role() == role));
                    let actions = [Role::Client, Role::Aggregator, Role::Server].map(stop);
                    self.step("stop-all", "Stop every node.", &actions, &[]);
                }
                Step::StartAll => {
                    self.phase = Phase::Changing;
                    let say = "Start every node. The servers begin a new log.";
                    self.step("start-all", say, &[on("start", &self.in_service)], &[self.voters()]);
                }
                Step::Update { kind, effect } => self.update(state, *kind, *effect),
                Step::Start(kind, peers) => self.start(state, *kind, &topology.find(peers.iter().copied())),
                Step::Stop(kind, peers) => self.stop(*kind, &topology.find(peers.iter().copied())),
                Step::StartArchive(url) => self.start(state, Kind::Archive, &archive(url)),
                Step::StopArchive(url) => self.stop(Kind::Archive, &archive(url)),
                Step::Publish(operator) => {
                    self.publish("publish", &state.description, state.description.planned.get(operator));
                }
                Step::Retire(peer) => topology.find([*peer]).into_iter().for_each(|node| self.retire(node)),
                Step::Approve(peer) => {
                    for node in topology.find([*peer]) {
                        let approve =
                            verb("approve", &format!("node = \"server:all\", aggregator = \"{node}\""));
                        self.step("approve", &format!("Approve {node} on every server."), &[approve], &[]);
                    }
                }
                // These affect no node. The simulator signs a history with every statement, and a
                // removal is a change of its own.
                Step::Share | Step::Announce | Step::SignHistory | Step::Remove(_) => {}
            }
        }
    }

    /// Fails the leader and every aggregator, and then sends a message.
    pub(super) fn end(&mut self) {
        self.phase = Phase::Verifying;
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
            self.write("standby", "It comes back as a standby.", &[on("start", [last])], &[]);
        } else {
            let actions = [on("crash", &aggregators), outage, on("start", &aggregators)];
            self.step("aggregator-outage", "The only aggregator loses power, and comes back.", &actions, &[]);
        }

        let Some(client) = self.serving(&[Kind::Client]).pop() else { return };
        let setup = &self.installed[client];
        // A random delay exceeds 15 times its mean in fewer than one of a million runs.
        let rounds = (15 * setup.number(SEND_DELAY) + 1).saturating_mul(setup.number(CADENCE).max(1));
        let within = span(self.pace.patience() + self.pace.period * rounds);
        let mut until =
            vec![verb("outcome", &format!("node = \"{client}\", equals = \"landed\", within = {within}"))];
        for archive in self.serving(&[Kind::Archive]) {
            until.push(verb("caught-up", &format!("node = \"{archive}\", within = {within}")));
        }
        // One byte fits into every layout.
        let publish = verb("publish", &format!("node = \"{client}\", payload = \"!\""));
        self.write("message", "A message lands.", &[publish], &until);
    }

    /// A note about the steps in which no round is required.
    pub(super) fn pauses(&self) -> Vec<String> {
        let steps = self.paused.join(", ");
        let note = format!(
            "rounds pause after these steps, because fewer clients can take part than the floor: {steps}"
        );
        Vec::from_iter((!steps.is_empty()).then_some(note))
    }

    fn update(&mut self, state: &State, kind: Kind, effect: Effect) {
        let mut nodes = self.serving(&[kind]);
        nodes.retain(|node| node.is_in(&state.description) && !self.added.contains(node));
        if effect != Effect::Restart {
            let starting = if self.phase == Phase::Maintenance { nodes.as_slice() } else { &[] };
            let actions = self.install(state, &nodes, starting);
            let say = format!("Install the change on every {}, without a restart.", kind.name());
            return self.step(&format!("update-{}", kind.name()), &say, &actions, &[]);
        }
        if kind == Kind::Aggregator {
            nodes.reverse();
        }
        let at_once = if matches!(kind, Kind::Server | Kind::Aggregator) { 1 } else { usize::MAX };
        for nodes in nodes.chunks(at_once) {
            let actions = [self.install(state, nodes, nodes), vec![on("restart", nodes)]].concat();
            let say = format!("Install the change on {}, with a restart.", named(nodes));
            self.step(&format!("restart-{}", kind.name()), &say, &actions, &[]);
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
        if self.phase == Phase::Maintenance {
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
            if !starting.contains(node) {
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

    /// Writes a step that also waits for rounds, if there can be any.
    fn step(&mut self, id: &str, say: &str, actions: &[String], until: &[String]) {
        if self.phase == Phase::Maintenance {
            self.write(id, say, actions, until);
        } else if self.phase == Phase::Changing && self.lacks_participants() {
            let wait = verb("wait", &format!("for = {}", span(self.pace.deadline + self.pace.period)));
            self.write(id, &format!("{say} Rounds pause."), &[actions, &[wait]].concat(), until);
            self.paused.extend(self.ids.last().cloned());
        } else {
            // Two rounds may have begun before every node has learned of the step.
            let rounds =
                verb("rounds-finalized", &format!("count = 3, within = {}", span(self.pace.patience())));
            self.write(id, say, actions, &[until, &[rounds]].concat());
        }
    }

    fn write(&mut self, id: &str, say: &str, actions: &[String], until: &[String]) {
        if actions.is_empty() && until.is_empty() {
            return;
        }
        let (id, gap) = (format!("{}-{id}", self.ids.len()), if self.ids.is_empty() { "" } else { "\n" });
        self.text += &format!("{gap}[[step]]\nid = \"{id}\"\nsay = {}\n", quoted(say));
        // The simulator models only part of a deployment, and may already have a value that the change sets.
        if !actions.is_empty() && self.phase != Phase::Verifying {
            self.text += "may_do_nothing = true\n";
        }
        for (key, verbs) in [("do", actions), ("until", until)] {
            if !verbs.is_empty() {
                self.text += &format!("{key} = [\n  {},\n]\n", verbs.join(",\n  "));
            }
        }
        self.ids.push(id);
    }

    /// Whether a server requires more clients than are running and on every list.
    fn lacks_participants(&self) -> bool {
        let lists =
            Vec::from_iter(self.in_service.iter().filter_map(|node| self.installed[node].clients.as_ref()));
        let present =
            self.in_service.iter().filter(|node| lists.iter().all(|list| list.contains(*node))).count();
        self.serving(&[Kind::Server])
            .iter()
            .any(|server| self.installed[server].participant_floor() > present)
    }

    fn voters(&self) -> String {
        let (count, within) = (self.serving(&[Kind::Server]).len(), span(self.pace.patience()));
        verb("voters", &format!("count = {count}, within = {within}"))
    }

    fn serving(&self, kinds: &[Kind]) -> Vec<&'a Simulated> {
        self.in_service.iter().copied().filter(|node| kinds.contains(&node.kind)).collect()
    }
}

fn named(nodes: &[&Simulated]) -> String {
    names(&Vec::from_iter(nodes.iter().map(ToString::to_string)))
}
