//! What the operators and members do. As many members are absent as the floors allow, and one operator is late.

use std::collections::BTreeSet;
use std::mem::take;

use zipnet_core::types::id::{PeerId, Role};
use zipnet_facts::variable::{CADENCE, ROUND_DEADLINE, ROUND_PERIOD, SEND_DELAY};

use super::State;
use super::edits::{self, Edits};
use super::machines::Machines;
use super::script::{Pace, Script, Task};
use super::settings::Settings;
use super::toml::{list, on, span, verb};
use super::topology::{Simulated, Topology};
use crate::deployment::rules::description::Description;
use crate::deployment::rules::node::Kind;
use crate::deployment::rules::plan::pauses::{Cause, pauses};
use crate::deployment::rules::plan::{Effect, Step, order};
use crate::words::names;

pub(super) struct Procedure<'a> {
    topology: &'a Topology,
    pub(super) script: Script,
    machines: Machines<'a>,
    /// The nodes that have been started and not removed.
    in_service: BTreeSet<&'a Simulated>,
    /// Those that the current change has started, and that need no update.
    added: Vec<&'a Simulated>,
    /// The members among them that are offline.
    pub(super) absent: Vec<&'a Simulated>,
    is_all_stopped: bool,
    /// The index of the planner's step that is being carried out.
    planned: Option<usize>,
    /// What the script has not been given yet.
    tasks: Vec<Task>,
}

/// A change with the planner's steps.
#[derive(Clone, Copy)]
pub(super) struct Change<'b> {
    pub(super) before: &'b State,
    pub(super) after: &'b State,
    pub(super) steps: &'b [Step],
}

impl<'a> Procedure<'a> {
    pub(super) fn new(topology: &'a Topology, before: &State, after: &State) -> Self {
        let servers = topology.select(|node| node.kind == Kind::Server);
        let longest = |name| {
            let times =
                |state| servers.iter().filter_map(move |it| Settings { topology, state }.time(it, name));
            times(before).chain(times(after)).max().unwrap_or_default()
        };
        let period = longest(ROUND_PERIOD);
        Self {
            topology,
            script: Script::new(Pace { period, deadline: longest(ROUND_DEADLINE).max(period) }),
            machines: Machines::default(),
            in_service: BTreeSet::new(),
            added: Vec::new(),
            absent: Vec::new(),
            is_all_stopped: false,
            planned: None,
            tasks: Vec::new(),
        }
    }

    /// Starts the deployment as it is before the change.
    pub(super) fn begin(&mut self, before: &State, after: &State) {
        let (topology, founders) = (self.topology, self.topology.founders(&before.description));
        edits::found(&mut self.machines, topology, before, after);
        self.machines.start(Settings { topology, state: before }, &founders);
        self.in_service.extend(founders);
        self.step(
            "baseline",
            "Found a copy of the deployment, with its present settings.",
            &[],
            &[self.voters()],
        );

        self.repeat_earlier_changes(before);
        self.absent = self.dispensable(before, &after.description);
        let say = "As many members go offline as the floors allow.";
        let stop = verb("stop", &format!("node = {}, signal = \"KILL\"", list(&self.absent)));
        self.step("absence", say, (!self.absent.is_empty()).then_some(stop).as_slice(), &[]);
        self.script.extend(take(&mut self.tasks), &[]);
    }

    /// Brings the founding servers to those of the description.
    fn repeat_earlier_changes(&mut self, state: &State) {
        let (topology, description) = (self.topology, &state.description);
        for operator in topology.operators.iter().filter(|operator| operator.is_founder) {
            let from = operator.servers.iter().copied().collect();
            Edits { machines: &mut self.machines, topology, before: state, after: state }
                .change_servers(operator, &from);
            let added = topology.find(&description.planned.servers_of(&operator.key) - &from);
            if !added.is_empty() {
                self.machines.update(&self.serving(&[Kind::Server]));
                self.machines.start(Settings { topology, state }, &added);
                self.in_service.extend(added);
            }
            self.step("baseline", "Repeat an earlier change to the servers.", &[], &[self.voters()]);

            let extra = topology.find(operator.servers.iter().copied().filter(|it| topology.is_extra(*it)));
            if !extra.is_empty() {
                self.publish(description, operator.key);
                extra.into_iter().for_each(|server| self.retire(server));
            }
        }
        self.machines.update(&self.serving(&[Kind::Server, Kind::Aggregator, Kind::Relay]));
        self.step("baseline", "The other folders get the earlier changes.", &[], &[]);
    }

    /// Makes a change unless the description `is_edited` already, and carries out its steps.
    ///
    /// The others update their nodes without waiting for the late operator,
    /// and members come and go. Every other step waits.
    pub(super) fn change(&mut self, change: Change<'_>, is_edited: bool) {
        let Change { before, after, steps } = change;
        self.added.clear();
        // The author's command updates its own server.
        let own_update =
            steps.iter().position(|step| matches!(step, Step::Update { kind: Kind::Server, .. }));
        self.planned = own_update.filter(|_| !steps.contains(&Step::StopAll)).or(Some(0));
        self.lose_servers(steps);
        if !is_edited {
            Edits { machines: &mut self.machines, topology: self.topology, before, after }.make();
            self.step("change", "An operator makes the change, and hands it over.", &[], &[]);
        }

        let mut late = Vec::new();
        for (index, step) in steps.iter().enumerate() {
            self.planned = Some(index);
            if !matches!(
                step,
                Step::Update { .. } | Step::Start(Kind::Client, _) | Step::Stop(Kind::Client, _)
            ) {
                self.tasks.append(&mut late);
            }
            self.carry_out(change, step);
            if let Step::Update { kind, effect } = step {
                let done = self.tasks.len();
                self.update(change, *kind, *effect, true);
                late.extend(self.tasks.drain(done..));
            }
        }
        self.tasks.append(&mut late);

        let pauses = pauses(&before.description, &after.description, steps);
        self.script.extend(take(&mut self.tasks), &pauses);
        if pauses.iter().any(|pause| pause.cause == Cause::Absences) {
            self.end_absence(after);
        }
    }

    fn carry_out(&mut self, change: Change<'_>, step: &Step) {
        let (topology, state) = (self.topology, change.after);
        let archive = |url: &str| topology.select(|node| node.kind == Kind::Archive && node.label == url);
        match step {
            Step::StopAll => self.stop_all(),
            Step::StartAll => self.start_all(state),
            Step::Update { kind, effect } => self.update(change, *kind, *effect, false),
            Step::Start(kind, peers) => self.start(state, *kind, &topology.find(peers.iter().copied())),
            Step::Stop(kind, peers) => self.stop(*kind, &topology.find(peers.iter().copied())),
            Step::StartArchive(url) => self.start(state, Kind::Archive, &archive(url)),
            Step::StopArchive(url) => self.stop(Kind::Archive, &archive(url)),
            Step::Move(peer) => topology.find([*peer]).into_iter().for_each(|node| self.relocate(node)),
            Step::Publish(operator) | Step::Sign(operator) => self.publish(&state.description, *operator),
            Step::Retire(peer) => topology.find([*peer]).into_iter().for_each(|node| self.retire(node)),
            Step::DeclareDead(peer) => self.order("declare-dead", "zipnet retire --dead", *peer),
            Step::Approve(peer) => self.order("approve", "zipnet approve", *peer),
            Step::Announce if !change.steps.contains(&Step::StartAll) => self.invite(state),
            // An edit is handed over at once, and `apply` asks who counts. A removal is a change of its own.
            Step::Share | Step::Announce | Step::SignHistory | Step::Remove(_) | Step::Count(_) => {}
        }
    }

    /// Fails the leader and every aggregator, and then sends a message.
    pub(super) fn end(&mut self, state: &State) {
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

        self.send_message(state);
        self.script.extend(take(&mut self.tasks), &[]);
    }

    /// Brings the absent members back, and checks the folders.
    pub(super) fn settle(&mut self, state: &State) {
        self.end_absence(state);
        let mut nodes = self.serving(&[Kind::Server, Kind::Aggregator, Kind::Relay]);
        self.machines.apply(&nodes, "");
        // The command fails for an edit that contradicts the description, as it does in the real folder.
        nodes.retain(|node| Settings { topology: self.topology, state }.edits(node).is_empty());
        self.machines.run(&nodes, "zipnet deployment check $dir");
        self.step("check", "Every folder gets the last description, and agrees with its node.", &[], &[]);
        self.script.extend(take(&mut self.tasks), &[]);
    }

    fn send_message(&mut self, state: &State) {
        let Some(client) = self.serving(&[Kind::Client]).pop() else { return };
        let (settings, pace) = (Settings { topology: self.topology, state }, self.script.pace);
        // A random delay exceeds 15 times its mean in fewer than one of a million runs.
        let rounds = 15 * settings.number(client, SEND_DELAY) + 1;
        let within = span(
            pace.patience() + pace.period * rounds.saturating_mul(settings.number(client, CADENCE).max(1)),
        );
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
    fn dispensable(&self, state: &State, after: &Description) -> Vec<&'a Simulated> {
        let settings = Settings { topology: self.topology, state };
        let mut members = self.topology.find(state.description.counted());
        members.sort();
        let floors =
            self.serving(&[Kind::Server]).into_iter().map(|it| settings.participant_floor(it, members.len()));
        let spare = members.len().saturating_sub(floors.max().unwrap_or_default().max(1));
        members.retain(|member| member.is_in(after));
        members.split_off(members.len().saturating_sub(spare))
    }

    fn end_absence(&mut self, state: &State) {
        self.planned = None;
        let absent = take(&mut self.absent);
        self.resume(state, &absent);
        self.step("return", "The absent members come back, and get the change.", &[], &[]);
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

    /// Updates either the late operator's nodes of a kind, or the others.
    fn update(&mut self, change: Change<'_>, kind: Kind, effect: Effect, is_late: bool) {
        let mut nodes = self.online(&[kind]);
        nodes.retain(|node| node.is_in(&change.after.description) && !self.added.contains(node));
        nodes.retain(|node| !node.joins && is_late == (node.is_late && !self.is_all_stopped));
        if kind == Kind::Aggregator {
            nodes.reverse();
        }
        let restarts = effect == Effect::Restart;
        let at_once = if restarts && kind <= Kind::Aggregator { 1 } else { usize::MAX };
        let (prefix, whose) = if is_late { ("late-", "The late operator's") } else { ("", "The") };
        let id = format!("{prefix}update-{}", kind.name());
        for nodes in nodes.chunks(at_once) {
            self.install(change, nodes);
            if restarts && !order::restarts_at_once(change.steps, &change.after.description, kind) {
                self.machines.run(nodes, "systemctl restart $unit");
            }
            self.step(&id, &format!("{whose} {}s get the change.", kind.name()), &[], &[]);
        }
        if restarts && kind == Kind::Client && !is_late && !change.steps.contains(&Step::Announce) {
            self.invite(change.after);
        }
    }

    fn install(&mut self, Change { before, after, .. }: Change<'_>, nodes: &[&'a Simulated]) {
        let is_edited = |state, node| !Settings { topology: self.topology, state }.edits(node).is_empty();
        let (overwritten, others): (Vec<_>, Vec<_>) =
            nodes.iter().copied().partition(|node| is_edited(before, node) && !is_edited(after, node));
        self.machines.apply(&overwritten, " --overwrite");
        if self.is_all_stopped {
            // The author's command has installed nothing, because its node still ran.
            self.machines.apply(&others, "");
        } else {
            self.machines.update(&others);
        }
    }

    /// The members who run `zipnet join` start it again.
    fn invite(&mut self, state: &State) {
        let mut members = self.online(&[Kind::Client]);
        members.retain(|member| {
            member.joins && member.is_in(&state.description) && !self.added.contains(member)
        });
        self.machines.join(Settings { topology: self.topology, state }, &members);
        self.step("members", "The members restart their programs with the change.", &[], &[]);
    }

    fn stop_all(&mut self) {
        self.is_all_stopped = true;
        let nodes = self.online(&Kind::ALL);
        for role in [Role::Client, Role::Aggregator, Role::Server] {
            self.machines.stop(&Vec::from_iter(nodes.iter().copied().filter(|it| it.kind.role() == role)));
        }
        self.step("stop-all", "Stop every node.", &[], &[]);
    }

    fn start_all(&mut self, state: &State) {
        self.is_all_stopped = false;
        self.resume(state, &self.online(&Kind::ALL));
        self.step("start-all", "Start every node. The servers begin a new log.", &[], &[self.voters()]);
    }

    /// Starts stopped nodes with the newest description.
    fn resume(&mut self, state: &State, nodes: &[&'a Simulated]) {
        let (joining, others): (Vec<_>, Vec<_>) = nodes.iter().copied().partition(|node| node.joins);
        self.machines.update(&others);
        self.machines.run(&others, "systemctl start $unit");
        self.machines.join(Settings { topology: self.topology, state }, &joining);
    }

    fn start(&mut self, state: &State, kind: Kind, nodes: &[&'a Simulated]) {
        self.in_service.extend(nodes);
        self.added.extend(nodes);
        if kind == Kind::Archive {
            nodes.iter().for_each(|archive| self.machines.add_archive(archive));
        }
        self.machines.start(Settings { topology: self.topology, state }, nodes);
        let until = (kind == Kind::Server).then(|| self.voters());
        self.step(
            &format!("start-{}", kind.name()),
            &format!("Start {}.", named(nodes)),
            &[],
            until.as_slice(),
        );
    }

    fn stop(&mut self, kind: Kind, nodes: &[&'a Simulated]) {
        self.in_service.retain(|node| !nodes.contains(node));
        if self.is_all_stopped {
            return;
        }
        if kind.role() == Role::Client {
            self.machines.stop(nodes);
        } else {
            self.machines.update(nodes);
            self.machines.run(nodes, &format!("zipnet deployment retire $dir {}", kind.name()));
        }
        self.step(&format!("stop-{}", kind.name()), &format!("Stop {}.", named(nodes)), &[], &[]);
    }

    fn relocate(&mut self, node: &'a Simulated) {
        self.machines.edit(node, &format!("move $dir {} $HOSTNAME:443 --start", node.id()));
        let actions = ["stop", "change-address"].map(|name| on(name, [node]));
        self.step("move", &format!("Move {node} to another address."), &actions, &[]);
    }

    fn retire(&mut self, server: &'a Simulated) {
        self.in_service.remove(server);
        self.machines.update(&[server]);
        self.machines.run(&[server], "zipnet deployment retire $dir server");
        self.step("retire", &format!("Retire {server}."), &[], &[self.voters()]);
    }

    fn publish(&mut self, description: &Description, key: PeerId) {
        let Some(operator) = self.topology.operators.iter().find(|operator| operator.key == key) else {
            return;
        };
        let author = self.topology.machine_of(operator, description);
        self.machines.update(&[author]);
        // With --force, the command would not wait until the servers that it names take part.
        self.machines.run(&[author], &format!("zipnet deployment publish $dir{}", operator.key_flag()));
        self.machines.share(author);
        self.step("publish", &format!("The operator of {author} publishes its statement."), &[], &[]);
    }

    /// Runs a command with a node's id on every server.
    fn order(&mut self, id: &str, command: &str, peer: PeerId) {
        let Some(node) = self.topology.find([peer]).pop() else { return };
        let servers = self.serving(&[Kind::Server]);
        self.machines.run(&servers, "zipnet wait leader");
        self.machines.run(&servers, &format!("{command} {}", node.id()));
        self.step(id, &format!("Tell every server about {node}."), &[], &[]);
    }

    /// Adds a task with these actions and the commands since the last one, unless there are none.
    fn step(&mut self, id: &str, say: &str, actions: &[String], until: &[String]) {
        let lines = self.machines.take_lines();
        if !(actions.is_empty() && lines.is_empty()) {
            let (id, say, actions, until) = (id.to_owned(), say.to_owned(), actions.to_vec(), until.to_vec());
            let needs_all_servers = self.serving(&[Kind::Server]).len() < 3;
            self.tasks.push(Task {
                planned: self.planned,
                needs_all_servers,
                id,
                say,
                actions,
                lines,
                until,
            });
        }
    }

    fn voters(&self) -> String {
        let (count, within) = (self.serving(&[Kind::Server]).len(), span(self.script.pace.patience()));
        verb("voters", &format!("count = {count}, within = {within}"))
    }

    fn serving(&self, kinds: &[Kind]) -> Vec<&'a Simulated> {
        self.in_service.iter().copied().filter(|node| kinds.contains(&node.kind)).collect()
    }

    fn online(&self, kinds: &[Kind]) -> Vec<&'a Simulated> {
        self.serving(kinds).into_iter().filter(|node| !self.absent.contains(node)).collect()
    }
}

fn named(nodes: &[&Simulated]) -> String {
    names(&Vec::from_iter(nodes.iter().map(ToString::to_string)))
}
