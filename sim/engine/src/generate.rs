//! Generates random operator procedures from a seed (model-based testing).
//!
//! `Committee` is the model: it tracks membership and which nodes are up, and so what is allowed and what must hold.
//! Some actions are always allowed: a process may be stopped, killed, started or cut off at any time, also all of them
//! together. Those that change the committee need a healthy one, so whatever is down is started before, and rounds go on. In
//! the end all nodes are up, every vote counts, and rounds go on.
//!
//! `overlap` starts an action before the previous one has settled, and `restarts` follows a change with a restart.
//! `moment` places an action within a round, `sets` draws new lists and the nodes that act, and `recovery` follows a change
//! of the committee with a failure. `interruption` puts a fault into the middle of a change, and `absence` keeps clients
//! away during one. `throttling` makes a client change its route.
//!
//! Steps are generated as scenario text, so that they read like a written procedure and are validated like one.

use core::fmt::Write as _;
use std::borrow::Cow;
use std::collections::BTreeSet;

use litemap::LiteMap;
use zipnet_facts::variable::REQUIRE_COUNTERSIGNATURES;
use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::node::{NodeRef, Nodes, Role, Which};
use zipnet_scenarios_format::scenario::{DeclaredLeftover, End, Place, Schema, Step};
use zipnet_scenarios_format::words::Leftover;
use zipnet_sim_world::random::Random;

use crate::swarm;

mod absence;
mod aggregators;
mod attacks;
mod extremes;
mod features;
mod hardened;
mod history;
mod interruption;
mod layout;
mod maintenance;
mod mistakes;
mod moment;
mod moving;
mod overlap;
mod readers;
mod recommended;
mod recovery;
mod restarts;
mod sets;
mod suspension;
mod throttling;

use features::Features;
use hardened::Operators;
use recommended::Floor;

/// The minimum committee size after an action: with two servers, one outage halts progress.
const SERVERS_MIN: usize = 3;

/// The least number of clients that an action leaves.
const CLIENTS_MIN: usize = 2;

const ROUNDS_CONTINUE: &str = "until.rounds-finalized = { count = 2, within = \"180s\" }";

/// The scenario with its generated steps.
#[must_use]
pub fn whole(scenario: &Scenario, seed: u64) -> Cow<'_, Scenario> {
    match &scenario.generated {
        None => Cow::Borrowed(scenario),
        Some(generated) if generated.swarm => Cow::Owned(swarmed(scenario, seed)),
        Some(_) => Cow::Owned(layout::drawn(with_steps(scenario, seed).into_owned(), seed)),
    }
}

/// The scenario with its generated steps, and with faults that are drawn from the seed. So are the node counts of a
/// generated procedure.
pub fn swarmed(scenario: &Scenario, seed: u64) -> Scenario {
    let whole = with_steps(&swarm::resized(scenario, seed), seed).into_owned();
    swarm::stormy(&layout::drawn(whole, seed), seed)
}

fn with_steps(scenario: &Scenario, seed: u64) -> Cow<'_, Scenario> {
    let Some(generated) = &scenario.generated else { return Cow::Borrowed(scenario) };
    let mut random = Random::new(seed).fork("generated");
    let actions = generated.actions.0.draw(&mut |bound| random.below(bound)).get();
    let mut whole = without_operator(scenario);
    if generated.recommended {
        recommended::draw(&mut whole, random.fork("recommended"));
    }
    let turns =
        if generated.attacks { attacks::draw(&mut whole, random.fork("attacks")) } else { Vec::new() };
    let features = if generated.features { Features::draw(&mut whole, &random) } else { Features::default() };
    if history::may_shrink_files(scenario) {
        history::draw_file_size(&mut whole, random.fork("history"));
    }
    let mut committee = Committee { features, turns, ..Committee::new(&whole, random) };
    if generated.attacks && committee.random.permille(100) {
        committee.step(
            "renew",
            "Every node renews its key while all are honest.",
            "do.wait = { for = \"2m\" }",
        );
    }
    for left in (0..actions).rev() {
        // The last action is always a mistake, so that every procedure has one.
        if generated.mistakes && (left == 0 || committee.random.permille(400)) {
            committee.mistake();
        } else {
            committee.perhaps_with_full_disk(|committee| committee.draw_action(generated.features));
        }
        committee.attack(left);
        committee.maintain();
        committee.perhaps_move(left);
        committee.perhaps_suspend();
        committee.perhaps_fill_store(left);
        committee.disturb_readers(left == 0);
    }
    committee.perhaps_readmit();
    committee.pardon();
    committee.settle();
    // The attack needs frequent snapshots, so it is left out if the file sets their interval.
    let is_tuned = scenario.tuning.as_ref().is_some_and(|values| values.0.contains_key("snapshot_every"));
    if !is_tuned
        && (generated.attacks && committee.random.permille(400)
            || generated.features && committee.random.permille(120))
    {
        committee.sign_extremes(&mut whole, seed);
    }
    committee.await_readers();
    if generated.attacks {
        committee.perhaps_roll_back(&mut whole);
    }
    // Storms replace all faults, and an attack may leave rounds stalled.
    let throttle = if generated.swarm || generated.attacks {
        None
    } else {
        committee.perhaps_throttle(Random::new(seed).fork("throttle"), generated.place)
    };
    whole.generated = None;
    declare_leftovers(&mut whole.end);
    let steps = committee.into_steps(&whole, generated.place);
    if steps.iter().any(|step| step.id.starts_with(recovery::NEW_LOG)) {
        whole.end.allow(Leftover::LostLog);
    }
    whole.steps.extend(steps);
    whole.faults.extend(throttle);
    Cow::Owned(whole)
}

/// Generated actions overlap and stop rounds on purpose, and the seed may choose settings that only schema 1 can state.
fn without_operator(scenario: &Scenario) -> Scenario {
    let mut whole = Scenario { schema: Schema::One, mild_faults: false, ..scenario.clone() };
    whole.exact_lists |= scenario.schema == Schema::Two && scenario.hardened && has_spare_client(scenario);
    whole.steps.iter_mut().for_each(|step| step.max_pause = None);
    whole
}

fn has_spare_client(scenario: &Scenario) -> bool {
    let main = scenario.main();
    (1..=main.clients).any(|number| !main.starts(Role::Client, number))
}

/// What is left depends on the actions drawn. They give nodes unequal and outdated lists on purpose, make only the edits
/// that nodes need in a simulation, and may end with a weaker setting or without a standby.
fn declare_leftovers(end: &mut End) {
    end.mechanism.get_or_insert_with(|| "Generated steps test the nodes, and are no procedure.".to_owned());
    end.leaves.iter_mut().filter(|entry| entry.is_plain()).for_each(|entry| entry.optional = true);

    // `End::allow` would skip a kind that the file declares for only some nodes.
    let lists = [Leftover::DifferingLists, Leftover::OutdatedList].map(DeclaredLeftover::optional);
    let aggregators = DeclaredLeftover {
        node: Some(Nodes(vec![NodeRef::new(Role::Aggregator, Which::All)])),
        ..DeclaredLeftover::optional(Leftover::StoppedNode)
    };
    for entry in lists.into_iter().chain([aggregators]) {
        if !end.leaves.contains(&entry) {
            end.leaves.push(entry);
        }
    }
}

/// The operator actions that the model allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Action {
    /// Let time pass.
    Wait,
    /// End a process, and start it at once.
    Restart,
    /// End a process, gracefully or not.
    Stop,
    /// A machine loses its power.
    Crash,
    /// All servers lose their power together.
    CrashAll,
    /// Start a node that is down.
    Start,
    /// Partition a node from the network.
    CutOff,
    /// Heal all partitions.
    Heal,
    /// Add a server.
    Add,
    /// Remove a server that announces its own leave.
    Remove,
    /// Lose a server permanently, and declare it dead.
    Lose,
    /// Lose a disk, and start its server with an empty one.
    ReplaceDisk,
    /// Switch to another aggregator.
    ReplaceAggregator,
    /// Refuse a client on a server.
    Refuse,
    /// Withdraw the refusal of a client.
    Pardon,
    /// Cut the link between a server and the aggregator.
    Sever,
    /// A client leaves permanently.
    Quit,
    /// A client joins.
    Join,
    /// Change the committee secret.
    Rotate,
}

impl Action {
    /// All actions. One that is listed twice is chosen twice as often.
    const ALL: [Self; 26] = [
        Self::Wait,
        Self::Restart,
        Self::Restart,
        Self::Stop,
        Self::Stop,
        Self::Crash,
        Self::Crash,
        Self::CrashAll,
        Self::Start,
        Self::Start,
        Self::Start,
        Self::CutOff,
        Self::CutOff,
        Self::Heal,
        Self::Add,
        Self::Remove,
        Self::Lose,
        Self::ReplaceDisk,
        Self::ReplaceAggregator,
        Self::Refuse,
        Self::Pardon,
        Self::Pardon,
        Self::Sever,
        Self::Quit,
        Self::Join,
        Self::Rotate,
    ];
}

/// The operator's model of the deployment.
struct Committee {
    random: Random,
    features: Features,
    /// The attacks that are still to come.
    turns: Vec<attacks::Turn>,
    floor: Floor,
    /// How many servers a new log needs.
    first_voters: usize,
    /// Whether clients require countersignatures, which only a link from each server to the aggregator carries.
    needs_countersignatures: bool,
    /// The numbers of the nodes that belong to the instance, by role, and whether each is up.
    up: LiteMap<(Role, u32), bool>,
    /// The nodes that can be added.
    spare: BTreeSet<(Role, u32)>,
    /// The servers that were added. In the hardened configuration, the lists of servers have one new identity of each.
    added: BTreeSet<(Role, u32)>,
    /// The aggregators of `up` that are relays.
    relays: Vec<(Role, u32)>,
    /// Set in the hardened configuration.
    operators: Option<Operators>,
    /// The client that is refused, and by which server.
    refused: Option<((Role, u32), (Role, u32))>,
    /// The clients that only read, and among them those that save positions and the archives.
    readers: Vec<(Role, u32)>,
    resuming: Vec<(Role, u32)>,
    archives: Vec<(Role, u32)>,
    /// A reader that is down, and stays so while the others are started.
    away: Option<(Role, u32)>,
    /// The clients and aggregators of `up` that do the same.
    absent: Vec<(Role, u32)>,
    /// Whether the aggregators keep a history.
    has_history: bool,
    /// A node is partitioned.
    is_cut: bool,
    /// Nothing has happened since all nodes were up and rounds went on.
    is_settled: bool,
    /// The committee when it was last settled.
    settled_servers: Vec<(Role, u32)>,
    /// Actions neither wait for a settled committee, nor for their own effect.
    is_hurried: bool,
    /// The steps so far, as TOML.
    text: String,
    steps: usize,
    /// The id of the last step.
    last_step: String,
    /// The ids that the scenario already uses.
    taken: BTreeSet<String>,
}

impl Committee {
    fn new(scenario: &Scenario, random: Random) -> Self {
        let main = scenario.main();
        let all =
            Role::ALL.into_iter().flat_map(|role| (1..=main.count(role)).map(move |number| (role, number)));
        let (members, spare): (Vec<_>, Vec<_>) = all.partition(|(role, number)| main.starts(*role, *number));
        let is_relay = |(role, number): &(Role, u32)| main.is_relay(*role, *number);
        let reads = |(role, number): &(Role, u32)| main.reads(*role, *number);
        Self {
            random,
            features: Features::default(),
            turns: Vec::new(),
            floor: Floor::new(scenario),
            first_voters: main.first_voters as usize,
            needs_countersignatures: main.env_of(Role::Client).get(REQUIRE_COUNTERSIGNATURES).is_some(),
            relays: members.iter().copied().filter(is_relay).collect(),
            readers: members.iter().copied().filter(reads).collect(),
            resuming: members.iter().copied().filter(|(role, number)| main.resumes(*role, *number)).collect(),
            archives: members
                .iter()
                .copied()
                .filter(|(role, number)| main.is_archive(*role, *number))
                .collect(),
            operators: scenario.hardened.then(|| Operators::new(scenario)),
            up: members.into_iter().map(|node| (node, true)).collect(),
            spare: spare.into_iter().filter(|node| !is_relay(node) && !reads(node)).collect(),
            added: BTreeSet::new(),
            refused: None,
            away: None,
            absent: Vec::new(),
            has_history: history::is_kept(scenario),
            is_cut: false,
            is_settled: false,
            settled_servers: Vec::new(),
            is_hurried: false,
            text: String::new(),
            steps: 0,
            last_step: String::new(),
            taken: scenario.ids().map(str::to_owned).collect(),
        }
    }

    /// Appends a random action, or several that belong together.
    fn draw_action(&mut self, has_features: bool) {
        if self.random.permille(230) && self.act_during_absence() {
            return;
        }
        if self.random.permille(80) {
            self.act_during_stall();
        } else if self.random.permille(110) {
            self.change_and_recover();
        } else if self.random.permille(170) {
            self.act_on_set();
        } else if self.random.permille(200) {
            self.overlap();
        } else if self.random.permille(120) {
            self.restart_within_process();
        } else if !(has_features && self.random.permille(400) && self.use_feature()) {
            self.act();
        }
    }

    /// Appends a random action that is allowed.
    fn act(&mut self) {
        loop {
            let action = *self.random.pick(&Action::ALL).expect("there are some");
            if self.carry_out(action) {
                return;
            }
        }
    }

    /// Appends this action if it is currently possible, and returns whether it was.
    fn carry_out(&mut self, action: Action) -> bool {
        match action {
            Action::Wait => {
                let seconds = self.random.range(1, 60);
                self.step("wait", "Time passes.", &format!("do.wait = {{ for = \"{seconds}s\" }}"));
                true
            }
            Action::Restart => self.one_that_is(true).is_some_and(|node| self.restart(node)),
            Action::Stop => self.one_that_is(true).is_some_and(|node| self.stop(node)),
            Action::Crash => self.one_that_is(true).is_some_and(|node| self.crash(node)),
            Action::CrashAll => self.crash_all(),
            Action::Start => self.one_that_is(false).is_some_and(|node| self.start(node)),
            Action::CutOff => self.one_that_is(true).is_some_and(|node| self.cut_off(node)),
            Action::Heal => self.is_cut && self.heal(),
            Action::Add => self.add(),
            Action::Remove => self.remove(),
            Action::Lose => self.lose(),
            Action::ReplaceDisk => self.replace_disk(),
            Action::ReplaceAggregator => self.replace_aggregator(),
            Action::Refuse => self.refuse(),
            Action::Pardon => self.pardon(),
            Action::Sever => self.sever(),
            Action::Rotate => self.rotate(),
            Action::Quit => self.quit(),
            Action::Join => self.a_spare(Role::Client).is_some_and(|node| self.join(node)),
        }
    }

    fn restart(&mut self, node: (Role, u32)) -> bool {
        let (name, signal) = (name(node), self.signal());
        let down = self.random.range(100, 10_000);
        self.pausing(
            "restart",
            &format!("Restart {name} with {signal}."),
            &format!("{{ restart = {{ node = \"{name}\", signal = \"{signal}\", down = \"{down}ms\" }} }}"),
        );
        true
    }

    fn stop(&mut self, node: (Role, u32)) -> bool {
        let (name, signal) = (name(node), self.signal());
        self.up.insert(node, false);
        self.pausing(
            "stop",
            &format!("Stop {name} with {signal}."),
            &format!("{{ stop = {{ node = \"{name}\", signal = \"{signal}\" }} }}"),
        );
        true
    }

    fn crash(&mut self, node: (Role, u32)) -> bool {
        let (name, disk) = (name(node), self.disk());
        self.up.insert(node, false);
        let say = format!("{name} loses power.");
        self.pausing("crash", &say, &format!("{{ crash = {{ node = \"{name}\", disk = \"{disk}\" }} }}"));
        true
    }

    fn crash_all(&mut self) -> bool {
        let servers: Vec<_> = self.servers().into_iter().filter(|node| self.up[node]).collect();
        if servers.is_empty() {
            return false;
        }
        let disk = self.disk();
        for node in &servers {
            self.up.insert(*node, false);
        }
        self.pausing(
            "blackout",
            "All servers lose power.",
            &format!("{{ crash = {{ node = {}, disk = \"{disk}\" }} }}", names(&servers)),
        );
        true
    }

    fn start(&mut self, node: (Role, u32)) -> bool {
        let act = format!("{{ {} }}", self.starts(node, ""));
        self.up.insert(node, true);
        self.pausing("start", &format!("Start {}.", name(node)), &act);
        true
    }

    fn cut_off(&mut self, node: (Role, u32)) -> bool {
        let (name, one_way) = (name(node), self.random.permille(300));
        self.is_cut = true;
        let say =
            if one_way { format!("Messages from {name} are lost.") } else { format!("{name} is cut off.") };
        let act = format!("{{ partition = {{ node = \"{name}\", one_way = {one_way} }} }}");
        self.pausing("cut", &say, &act);
        true
    }

    fn heal(&mut self) -> bool {
        self.is_cut = false;
        self.pausing("heal", "The network is repaired.", "{ heal = {} }");
        true
    }

    fn add(&mut self) -> bool {
        let Some(node) = self.a_spare(Role::Server) else { return false };
        self.prepare();
        let servers = self.servers();
        // The others are still a majority, before and after.
        let has_spare_vote = servers.len() >= SERVERS_MIN && !self.is_hurried;
        if let Some(away) = self.random.pick(&servers).filter(|_| has_spare_vote && self.random.permille(300))
        {
            self.crash(*away);
        }
        let (name, voters) = (name(node), servers.len() + 1);
        let start = self.commission(node, None);
        let say = format!("Add {name}.");
        if self.random.permille(500) {
            // The next action runs while the server is still joining.
            self.pausing("add", &say, &start);
        } else {
            let until =
                format!("until.voters = {{ count = {voters}, includes = \"{name}\", within = \"120s\" }}");
            self.change("add", &say, &format!("do = [{start}]"), &until);
        }
        self.added.insert(node);
        self.perhaps_interrupt();
        self.name_in_statement(node);
        self.perhaps_restart(&servers);
        true
    }

    fn remove(&mut self) -> bool {
        self.one_too_many().is_some_and(|node| self.retire(node))
    }

    fn retire(&mut self, node: (Role, u32)) -> bool {
        self.prepare();
        self.drop_from_statement(node);
        self.perhaps_interrupt();
        self.leave(node);
        let name = name(node);
        self.step(
            "announce",
            &format!("Announce that {name} leaves for good, one gossip cycle ahead."),
            &format!("do = [{{ retire = {{ node = \"{name}\" }} }}, {{ wait = {{ for = \"15s\" }} }}]"),
        );
        let voters = self.servers().len();
        self.change(
            "remove",
            &format!("Stop {name}: rounds continue without it."),
            &format!("do.stop = {{ node = \"{name}\" }}"),
            ROUNDS_CONTINUE,
        );
        if !self.is_hurried {
            self.step(
                "removed",
                &format!("{name} has no vote any more."),
                &format!("until.voters = {{ count = {voters}, excludes = \"{name}\", within = \"120s\" }}"),
            );
        }
        self.perhaps_restart(&self.servers());
        true
    }

    fn lose(&mut self) -> bool {
        self.one_too_many().is_some_and(|node| self.bury(node))
    }

    fn bury(&mut self, node: (Role, u32)) -> bool {
        self.prepare();
        self.leave(node);
        let name = name(node);
        self.step(
            "lose",
            &format!("The machine of {name} is lost."),
            &format!(
                "do = [{{ crash = {{ node = \"{name}\" }} }}, {{ wipe = {{ node = \"{name}\" }} }}, {{ wait = {{ for = \"30s\" }} }}]"
            ),
        );
        self.drop_from_statement(node);
        self.perhaps_interrupt();
        let voters = self.servers().len();
        self.change(
            "bury",
            &format!("Declare {name} dead: it loses its vote, and rounds continue."),
            &format!("do.retire = {{ node = \"{name}\", dead = true }}"),
            &format!(
                "until = [\n  {{ voters = {{ count = {voters}, excludes = \"{name}\", within = \"120s\" }} }},\n  \
                 {{ rounds-finalized = {{ count = 2, within = \"180s\" }} }},\n]"
            ),
        );
        self.perhaps_restart(&self.servers());
        true
    }

    fn replace_disk(&mut self) -> bool {
        let servers = self.servers();
        let Some(node) = self.random.pick(&servers).copied() else { return false };
        if servers.len() < SERVERS_MIN {
            return false;
        }
        self.prepare();
        self.forgive(node);
        let name = name(node);
        self.step(
            "lose-disk",
            &format!("{name} loses its disk."),
            &format!("do = [{{ crash = {{ node = \"{name}\" }} }}, {{ wipe = {{ node = \"{name}\" }} }}]"),
        );
        let start = self.starts(node, ", state = \"empty\"");
        let voters = servers.len();
        self.change(
            "new-disk",
            &format!("Start {name} with an empty disk, and wait until its vote has moved there."),
            &format!("do.{start}"),
            &format!("until.voters = {{ count = {voters}, includes = \"{name}\", within = \"180s\" }}"),
        );
        true
    }

    fn refuse(&mut self) -> bool {
        self.random.pick(&self.servers()).copied().is_some_and(|server| self.refuse_on(server))
    }

    fn refuse_on(&mut self, node: (Role, u32)) -> bool {
        let clients = self.clients();
        let Some(&client) = self.random.pick(&clients) else { return false };
        if self.refused.is_some() || clients.len() <= self.floor.fixed {
            return false;
        }
        self.prepare();
        self.refused = Some((client, node));
        let left = clients.len() - 1;
        self.change(
            "refuse",
            &format!("{} refuses {}, which is out of the registry.", name(node), name(client)),
            &format!("do = [{}]", refusal(&[node], client, false)),
            &format!("until.registered = {{ clients = {left}, within = \"120s\" }}"),
        );
        self.perhaps_share_refusal(client, node);
        self.perhaps_restart(&[node]);
        true
    }

    fn pardon(&mut self) -> bool {
        let Some((client, node)) = self.refused else { return false };
        self.prepare();
        if self.refused.take().is_none() {
            return true;
        }
        let clients = self.clients().len();
        self.await_refusal(clients - 1);
        self.change(
            "pardon",
            &format!("{} stops refusing {}, so it comes back some rounds later.", name(node), name(client)),
            &format!("do = [{}]", refusal(&[node], client, true)),
            &format!("until.registered = {{ clients = {clients}, within = \"300s\" }}"),
        );
        self.perhaps_restart(&[node]);
        true
    }

    /// A refused client is registered for a moment whenever its bar has run out. A step that waits for its return must
    /// not begin then.
    fn await_refusal(&mut self, registered: usize) {
        if self.is_hurried {
            return;
        }
        if core::mem::take(&mut self.is_settled) {
            self.await_moment();
        }
        let until = format!("until.registered = {{ clients = {registered}, within = \"120s\" }}");
        self.step("barred", "The refused client is out of the registry.", &until);
    }

    fn sever(&mut self) -> bool {
        let servers = self.servers();
        let Some(server) = self.random.pick(&servers).copied() else { return false };
        let Some(aggregator) = self.an_aggregator() else { return false };
        self.settle();
        let (server, aggregator) = (name(server), name(aggregator));
        let (cut, text) = (
            format!("{{ node = \"{server}\", from = \"{aggregator}\" }}"),
            format!("{server} and {aggregator} cannot reach each other"),
        );
        if self.needs_countersignatures {
            self.pausing("sever", &format!("{text}."), &format!("{{ partition = {cut} }}"));
        } else {
            let body =
                format!("do.partition = {cut}\nuntil.rounds-finalized = {{ count = 3, within = \"180s\" }}");
            self.step("sever", &format!("{text}: rounds continue."), &body);
        }
        self.is_cut = true;
        true
    }

    fn rotate(&mut self) -> bool {
        self.prepare();
        let (servers, label) = (names(&self.servers()), self.steps);
        self.up.iter_mut().for_each(|((role, _), is_up)| *is_up &= *role != Role::Server);
        let secret = format!(
            "{{ node = \"server:all\", env = {{ ZIPNET_COMMITTEE_SECRET = \"secret:committee-{label}\" }} }}"
        );
        self.pausing(
            "rotate",
            "Stop all servers, and give them a new committee secret.",
            &format!("{{ stop = {{ node = {servers} }} }}, {{ set-env = {secret} }}"),
        );
        self.settle();
        self.end_logs();
        true
    }

    fn quit(&mut self) -> bool {
        let clients = self.clients();
        let node = self
            .random
            .pick(&clients)
            .copied()
            .filter(|node| self.up[node] && clients.len() > self.floor.fixed);
        let Some(node) = node else { return false };
        self.leave(node);
        let (name, signal) = (name(node), self.signal());
        if let Some(lists) = self.update_allow_lists().filter(|_| self.floor.max_absent.is_some()) {
            self.step("unlist", &format!("Take {name} off the allow-lists."), &format!("do = [{lists}]"));
        }
        self.pausing(
            "quit",
            &format!("{name} leaves permanently."),
            &format!("{{ stop = {{ node = \"{name}\", signal = \"{signal}\" }} }}"),
        );
        true
    }

    fn join(&mut self, node: (Role, u32)) -> bool {
        self.prepare();
        if self.operators.is_some() && self.is_client(node) && self.random.permille(700) {
            self.admit(node);
            return true;
        }
        let start = self.commission(node, None);
        self.pausing("join", &format!("{} is new.", name(node)), &start);
        true
    }

    /// A server's refusal of a client is lost with the server or its disk.
    fn forgive(&mut self, server: (Role, u32)) {
        self.refused.take_if(|(_, by)| *by == server);
    }

    /// Starts all but the absent nodes, withdraws a refusal that the floor does not allow, and waits until rounds go on.
    fn start_all(&mut self) {
        let down: Vec<_> =
            self.up.keys().copied().filter(|node| !self.up[node] && !self.absent.contains(node)).collect();
        let mut acts = if self.is_cut { vec!["{ heal = {} }".to_owned()] } else { Vec::new() };
        if !down.is_empty() {
            acts.push(self.staggered(&down, Self::start_each));
        }
        if self.refusal_stalls(self.clients().len()) {
            acts.extend(self.refused.take().map(|(client, server)| refusal(&[server], client, true)));
        }
        for node in down {
            self.up.insert(node, true);
        }
        self.is_cut = false;
        let acts =
            if acts.is_empty() { String::new() } else { format!("do = [\n  {},\n]", acts.join(",\n  ")) };
        let rounds = "until.rounds-finalized = { count = 2, within = \"240s\" }";
        let say = if self.absent.is_empty() {
            "Start every node that is down: rounds continue."
        } else {
            "Start every node that is not away: rounds continue."
        };
        if acts.is_empty() {
            self.step("all-up", say, rounds);
        } else {
            self.act_and_wait("all-up", say, &acts, rounds);
        }
    }

    /// Starts all nodes, and waits until the committee is complete and rounds go on.
    fn settle(&mut self) {
        if self.is_settled {
            return;
        }
        self.start_all();
        let servers = self.servers().len();
        // The model does not know when an absent client leaves the registry.
        let clients = if self.absent.is_empty() {
            format!(", clients = {}", self.clients().len())
        } else {
            String::new()
        };
        // A client whose refusal was withdrawn without waiting stays barred for some rounds.
        self.step(
            "whole",
            "Every server has a vote, and every node is registered.",
            &format!(
                "until = [\n  {{ voters = {{ count = {servers}, within = \"120s\" }} }},\n  \
                 {{ registered = {{ servers = {servers}{clients}, within = \"300s\" }} }},\n]\ncheck.same-log = {{}}"
            ),
        );
        self.is_settled = true;
        self.settled_servers = self.servers();
    }

    /// Appends a step, usually followed by a random pause.
    fn pausing(&mut self, id: &str, say: &str, act: &str) {
        let pause = if self.random.permille(300) { 0 } else { self.random.range(0, 30_000) };
        let pause = if self.is_hurried || self.random.permille(400) { pause / 20 } else { pause };
        let acts = if pause == 0 {
            format!("do = [{act}]")
        } else {
            format!("do = [{act}, {{ wait = {{ for = \"{pause}ms\" }} }}]")
        };
        self.step(id, say, &acts);
    }

    fn step(&mut self, id: &str, say: &str, body: &str) {
        if core::mem::take(&mut self.is_settled) && body.starts_with("do") {
            self.await_moment();
        }
        let id = loop {
            self.steps += 1;
            let id = format!("{id}-{}", self.steps);
            if !self.taken.contains(&id) {
                break id;
            }
        };
        writeln!(self.text, "\n[[step]]\nid = \"{id}\"\nsay = \"{say}\"\n{body}")
            .expect("writing to a text does not fail");
        self.last_step = id;
    }

    /// The verb that starts a node, with the other servers as bootstrap peers.
    fn starts(&self, node: (Role, u32), more: &str) -> String {
        let others: Vec<_> = self.servers().into_iter().filter(|other| *other != node).collect();
        format!("start = {{ node = \"{}\"{more}, bootstrap = {} }}", name(node), names(&others))
    }

    /// The actions that start these nodes.
    fn start_each(&self, nodes: &[(Role, u32)]) -> String {
        Vec::from_iter(nodes.iter().map(|node| format!("{{ {} }}", self.starts(*node, "")))).join(", ")
    }

    /// Makes a spare node a member, and returns the actions that start it with a new identity. The change that lists a
    /// new server takes `unlisted` off the lists.
    fn commission(&mut self, node: (Role, u32), unlisted: Option<(Role, u32)>) -> String {
        self.up.insert(node, true);
        self.spare.remove(&node);
        let start = format!("{{ {} }}", self.starts(node, ", identity = \"fresh\", state = \"empty\""));
        let mut actions = Vec::from_iter([start].into_iter().chain(self.update_allow_lists()));
        if let Some(mut lists) = self.update_server_lists().filter(|_| node.0 == Role::Server) {
            if let Some(old) = unlisted {
                lists = self.exchange_in_server_lists(old, node);
            }
            // A server that starts before it is listed is refused, and tries again.
            let is_late = self.random.permille(300);
            actions.insert(usize::from(is_late), lists);
        }
        actions.join(", ")
    }

    fn leave(&mut self, node: (Role, u32)) {
        self.up.remove(&node);
        if self.operators.is_none() || !self.added.contains(&node) {
            self.spare.insert(node);
        }
        self.forgive(node);
    }

    /// The clients that no server refuses.
    fn clients(&self) -> Vec<(Role, u32)> {
        let is_refused = |node: &(Role, u32)| self.refused.is_some_and(|(client, _)| client == *node);
        self.up.keys().copied().filter(|node| self.is_client(*node) && !is_refused(node)).collect()
    }

    /// Whether a node takes part in rounds as a client, which a reader does not.
    fn is_client(&self, node: (Role, u32)) -> bool {
        node.0 == Role::Client && !self.readers.contains(&node)
    }

    /// The nodes that are up.
    fn running(&self) -> Vec<(Role, u32)> {
        self.up.keys().copied().filter(|node| self.up[node]).collect()
    }

    /// The committee.
    fn servers(&self) -> Vec<(Role, u32)> {
        self.up.keys().copied().filter(|(role, _)| *role == Role::Server).collect()
    }

    /// A random server that the committee can spare.
    fn one_too_many(&mut self) -> Option<(Role, u32)> {
        let servers = self.servers();
        if servers.len() <= SERVERS_MIN {
            return None;
        }
        let server = *self.random.pick(&servers)?;
        let is_pinned = self.features.pins.contains(&server);
        (!is_pinned && self.operators.as_ref().is_none_or(|operators| operators.can_spare(server)))
            .then_some(server)
    }

    /// A random node that is up, or down. Servers are chosen more often.
    fn one_that_is(&mut self, up: bool) -> Option<(Role, u32)> {
        let mut nodes: Vec<_> = self.up.iter().filter(|(_, is)| **is == up).map(|(node, _)| *node).collect();
        if self.random.permille(600) && nodes.iter().any(|(role, _)| *role == Role::Server) {
            nodes.retain(|(role, _)| *role == Role::Server);
        }
        self.random.pick(&nodes).copied()
    }

    fn a_spare(&mut self, role: Role) -> Option<(Role, u32)> {
        let spare: Vec<_> = self.spare.iter().copied().filter(|(other, _)| *other == role).collect();
        self.random.pick(&spare).copied()
    }

    fn signal(&mut self) -> &'static str {
        if self.random.permille(700) { "TERM" } else { "KILL" }
    }

    fn disk(&mut self) -> &'static str {
        self.random.pick(&["torn", "prefix", "lose-all", "keep-all"]).expect("there are some")
    }

    /// Parses the generated steps. Their position is `place`, so failures point to the table that requested them.
    fn into_steps(self, scenario: &Scenario, place: Place) -> Vec<Step> {
        let written = scenario.steps.len();
        let text = format!("{}{}", scenario.to_toml(), self.text);
        let whole = zipnet_scenarios_format::read_recorded("generated", &text).unwrap_or_else(|wrong| {
            panic!("an invalid procedure was generated: {}\n{text}", wrong[0]);
        });
        whole
            .steps
            .into_iter()
            .skip(written)
            .map(|step| Step { place, may_do_nothing: true, ..step })
            .collect()
    }
}

/// The action by which servers refuse a client, or withdraw their refusals.
fn refusal(servers: &[(Role, u32)], client: (Role, u32), withdraw: bool) -> String {
    let (servers, client) = (names(servers), name(client));
    format!("{{ refuse = {{ node = {servers}, client = \"{client}\", withdraw = {withdraw} }} }}")
}

fn name((role, number): (Role, u32)) -> String {
    format!("{role}-{number}")
}

fn names(nodes: &[(Role, u32)]) -> String {
    let names: Vec<String> = nodes.iter().map(|node| format!("\"{}\"", name(*node))).collect();
    format!("[{}]", names.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Every node that can be added, and every floor as low as the model assumes.
    fn any_order() -> Scenario {
        let file = "faults/any-order.toml";
        let text = std::fs::read_to_string(format!("{}/../../scenarios/{file}", env!("CARGO_MANIFEST_DIR")));
        zipnet_scenarios_format::read(file, &text.unwrap()).unwrap_or_else(|wrong| panic!("{}", wrong[0]))
    }

    #[test]
    fn every_seed_makes_another_procedure_and_always_the_same_one() {
        let scenario = any_order();
        let written: BTreeSet<String> = (0..300).map(|seed| whole(&scenario, seed).to_toml()).collect();
        assert_eq!(written.len(), 300);
        assert_eq!(whole(&scenario, 7), whole(&scenario, 7));
        assert_eq!(whole(&whole(&scenario, 7), 7), whole(&scenario, 7), "it is whole already");
    }

    #[test]
    fn steps_of_the_file_keep_their_ids() {
        let mut scenario = any_order();
        let baseline = scenario.steps[0].clone();
        let id = |number: usize| format!("all-up-{number}");
        scenario.steps.extend((0..30).map(|number| Step { id: id(number), ..baseline.clone() }));
        let whole = whole(&scenario, 1);
        let ids: BTreeSet<&str> = whole.ids().collect();
        assert_eq!(ids.len(), whole.ids().count());
    }

    #[test]
    fn a_leftover_is_declared_once_for_all_nodes() {
        let text = include_str!("../../../scenarios/faults/any-order.toml").replace(
            "leaves = [",
            "leaves = ['outdated-list', { kind = 'differing-lists', node = 'server-1' }, ",
        );
        let scenario = zipnet_scenarios_format::read("leftovers", &text).unwrap();
        let declared = whole(&scenario, 0).end.leaves.clone();

        for kind in [Leftover::OutdatedList, Leftover::DifferingLists] {
            assert_eq!(declared.iter().filter(|it| **it == DeclaredLeftover::optional(kind)).count(), 1);
        }
    }

    #[test]
    fn everything_that_is_allowed_is_done() {
        let scenario = any_order();
        let ids: BTreeSet<String> = (0..300)
            .flat_map(|seed| whole(&scenario, seed).into_owned().steps)
            .map(|step| step.id.trim_end_matches(|c: char| c.is_ascii_digit() || c == '-').to_owned())
            .collect();
        let kinds = [
            "wait",
            "restart",
            "stop",
            "crash",
            "blackout",
            "start",
            "cut",
            "heal",
            "add",
            "remove",
            "bury",
            "new-disk",
            "replace",
            "refuse",
            "pardon",
            "sever",
            "quit",
            "join",
            "admit",
            "rotate",
            "meanwhile",
            "after-change",
            "stray",
            "move",
            "leave",
            "stall",
            "full-disk",
        ];
        for kind in kinds {
            assert!(ids.contains(kind), "{kind} is in none: {ids:?}");
        }
    }

    #[test]
    fn a_swarm_makes_scenarios_of_every_size_and_with_every_fault() {
        let runbooks = zipnet_scenarios_format::list(
            concat!(env!("CARGO_MANIFEST_DIR"), "/../../scenarios/runbooks").as_ref(),
        );
        let read = |text: String| {
            zipnet_scenarios_format::read("swarm", &text)
                .unwrap_or_else(|wrong| panic!("{}\n{text}", wrong[0]))
        };
        let runbooks =
            runbooks.unwrap().into_iter().map(|path| (read(std::fs::read_to_string(path).unwrap()), 10));
        let (mut servers, mut clients, mut verbs) = (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
        for (scenario, seeds) in runbooks.chain([(any_order(), 400)]) {
            for made in (0..seeds).map(|seed| read(swarmed(&scenario, seed).to_toml())) {
                servers.extend([made.main().first_voters, made.main().servers]);
                clients.insert(made.main().clients);
                verbs.extend(made.faults.iter().map(|fault| fault.act.verb()));
            }
        }
        assert_eq!(servers, (2..=9).collect());
        assert_eq!((clients.first(), clients.last(), verbs.len()), (Some(&1), Some(&200), 15));
    }
}
