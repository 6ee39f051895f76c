//! Begins rows of the table at random times, and ends them. Only a row that could lose the majority waits for anything.

use core::fmt::Write as _;
use std::collections::BTreeSet;

use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::node::Role;
use zipnet_sim_world::random::Random;

use super::commands;
use super::instance::{Instance, Kind, Node};
use super::row::{Begin, Hold, Needs, Row};
use super::table::{ABBREVIATIONS, ROWS, fill_fault};
use super::template::{self, log_uniform};

/// The milliseconds from one row to the next. Most changes take only a few round trips, so many gaps are short.
const GAP_MS: (u64, u64) = (20, 12_000);

/// How often a row begins on several nodes of a role at once.
const SEVERAL_PERMILLE: u32 = 150;

const STATEMENT_VERBS: [&str; 2] = ["publish-statement", "end-logs"];

/// The text of the steps and faults.
pub(super) struct Script {
    pub(super) text: String,
    pub(super) loses_log: bool,
}

pub(super) struct Procedure {
    pub(super) instance: Instance,
    pub(super) random: Random,
    pub(super) loses_log: bool,
    /// The milliseconds that the steps so far wait. Actions take some time too, which does not count.
    now: u64,
    ongoing: Vec<Ongoing>,
    steps: Vec<Step>,
    /// The tables of the faults that have ended.
    faults: String,
    /// The ids that the scenario already uses.
    taken: BTreeSet<String>,
}

/// A row that has begun, and has not ended.
struct Ongoing {
    row: Row,
    node: Node,
    other: Option<Node>,
    first_step: usize,
    ends_at: u64,
}

struct Step {
    id: String,
    say: String,
    actions: Vec<String>,
    /// Its `until` and `check`.
    conditions: String,
}

impl Procedure {
    /// A seed enables only half of the rows, because one fault often undoes the state that another is building up
    /// (swarm testing, Groce et al., ISSTA 2012).
    pub(super) fn generate(instance: Instance, scenario: &Scenario, count: u64, random: Random) -> Script {
        let mut procedure = Self {
            instance,
            random,
            loses_log: false,
            now: 0,
            ongoing: Vec::new(),
            steps: Vec::new(),
            faults: String::new(),
            taken: scenario.ids().map(str::to_owned).collect(),
        };
        let mut lots = Vec::new();
        let is_operated = procedure.instance.is_operated;
        if is_operated {
            commands::begin(&mut procedure);
        }
        for row in ROWS.iter().filter(|row| row.fits(is_operated)) {
            if procedure.random.permille(500) {
                lots.extend((0..row.weight).map(|_| row));
            }
        }

        for _ in 0..count {
            procedure.random.shuffle(&mut lots);
            if let Some(&row) = lots.iter().find(|row| procedure.try_row(row).is_some()) {
                lots.retain(|other| other.name != row.name || row.holds != Hold::Once);
            }
            let gap = log_uniform(&mut procedure.random, GAP_MS.0, GAP_MS.1);
            procedure.run_until(procedure.now + gap);
        }
        while let Some(last) = procedure.ongoing.iter().map(|it| it.ends_at).max() {
            procedure.run_until(last);
        }
        if is_operated {
            commands::end(&mut procedure);
        }
        procedure.await_health();
        procedure.into_script()
    }

    /// Begins a row on a random node, or sometimes on several. `None` if it applies to none now.
    fn try_row(&mut self, row: &Row) -> Option<()> {
        if !row.given.iter().all(|given| self.instance.has(*given)) {
            return None;
        }
        let nodes = self.candidates(row);
        let roles = BTreeSet::from_iter(nodes.iter().map(|node| node.role));
        let role = *self.random.pick(&Vec::from_iter(roles))?;
        let mut nodes = Vec::from_iter(nodes.into_iter().filter(|node| node.role == role));
        self.random.shuffle(&mut nodes);

        let is_alone = row.costs_a_vote || matches!(row.holds, Hold::Shared(_) | Hold::Once);
        let count = match row.begins {
            Begin::Change(change) | Begin::Commands(change) => return change(self, nodes[0]),
            _ if is_alone || !self.random.permille(SEVERAL_PERMILLE) => 1,
            _ => 1 + self.random.index(2 * nodes.len()),
        };
        if row.costs_a_vote {
            self.await_majority()?;
        }
        nodes.into_iter().take(count).map(|node| self.begin(*row, node)).fold(None, Option::or)
    }

    fn candidates(&self, row: &Row) -> Vec<Node> {
        let is_free = |node: &Node| {
            !self.ongoing.iter().any(|it| match row.holds {
                Hold::Shared(_) if it.row.holds == row.holds => true,
                Hold::Part(_) if it.row.holds == row.holds => it.node == *node,
                _ => it.node == *node && (it.row.holds == Hold::Process || it.row.name == row.name),
            })
        };
        self.of_kinds(row.on).into_iter().filter(is_free).collect()
    }

    fn of_kinds(&self, kinds: &[Kind]) -> Vec<Node> {
        kinds.iter().flat_map(|kind| self.instance.all(*kind)).collect()
    }

    /// Begins a row that is no change. `None` if its actions name no nodes.
    pub(super) fn begin(&mut self, row: Row, node: Node) -> Option<()> {
        let others = Vec::from_iter(self.of_kinds(row.with).into_iter().filter(|other| *other != node));
        let other = self.random.pick(&others).copied();
        let actions = match row.begins {
            Begin::Actions(template) => self.expand(template, node, other),
            Begin::Fault(_) | Begin::Change(_) | Begin::Commands(_) => Vec::new(),
        };
        if actions.is_empty() && matches!(row.begins, Begin::Actions(template) if !template.is_empty()) {
            return None;
        }

        if row.ends.is_some() {
            // Rounds stop while a server is away, and most rows need rounds to meet each other.
            let usual = if node.role == Role::Server { (200, 15_000) } else { (500, 45_000) };
            let (least, most) = row.lasts.unwrap_or(usual);
            let ends_at = self.now + log_uniform(&mut self.random, least, most);
            self.ongoing.push(Ongoing { row, node, other, first_step: self.steps.len(), ends_at });
        }
        self.push_step(row.name, format!("{node}: {}.", row.name), actions, String::new());
        Some(())
    }

    /// Appends a step with these actions.
    pub(super) fn act(&mut self, name: &str, node: Node, template: &str) {
        let actions = self.expand(template, node, None);
        self.push_step(name, format!("{node}: {name}."), actions, String::new());
    }

    /// Appends a step in which each of these machines runs these lines.
    pub(super) fn run(&mut self, name: &str, machines: &[Node], lines: &[&str]) {
        let Some(nodes) = template::argument(machines) else { return };
        let commands = String::from_iter(lines.iter().map(|line| format!("$ {line}\n")));
        let action = format!("run = {{ node = {nodes}, commands = {commands:?} }}");
        self.push_step(name, format!("{}: {name}.", machines[0]), vec![action], String::new());
    }

    /// Appends a step with this `until` or `check`.
    pub(super) fn expect(&mut self, name: &str, say: &str, conditions: String) {
        self.push_step(name, say.to_owned(), Vec::new(), conditions);
    }

    fn expand(&mut self, template: &str, node: Node, other: Option<Node>) -> Vec<String> {
        // Some node must take a statement.
        if STATEMENT_VERBS.iter().any(|verb| template.contains(verb))
            && self.instance.all(Kind::Server).into_iter().all(|server| is_down(&self.ongoing, server))
        {
            self.release_servers();
        }

        let template = template.replace("FIRST_MAX_ABSENT", &self.instance.max_absent());
        let template = ABBREVIATIONS.iter().fold(template, |text, (short, long)| {
            template::draw(&text, &mut self.random).replace(short, long)
        });
        // An installed node has its bootstrap peers.
        let template = if self.instance.is_operated {
            template.replace(", bootstrap = $other_servers", "")
        } else {
            template
        };
        let subsets = self.random.fork(&format!("subsets {}", self.steps.len()));
        let nodes = |placeholder: &str| {
            if let Some(all) = placeholder.strip_prefix("some_") {
                let mut random = subsets.fork(all);
                let mut some = self.instance.named(all, node);
                some.retain(|_| random.permille(500));
                return some;
            }
            match placeholder.strip_prefix("running_") {
                Some(all) => self
                    .instance
                    .named(all, node)
                    .into_iter()
                    .filter(|it| !is_down(&self.ongoing, *it))
                    .collect(),
                None if placeholder == "other" => Vec::from_iter(other),
                None => self.instance.named(placeholder, node),
            }
        };
        template::expand(&template, &mut self.random, &nodes)
    }

    /// Lets time pass, and ends the rows that are due.
    fn run_until(&mut self, time: u64) {
        while let Some(due) = self.ongoing.iter().map(|it| it.ends_at).min().filter(|due| *due <= time) {
            self.wait_until(due);
            self.end_where(|it| it.ends_at <= due);
        }
        self.wait_until(time);
    }

    fn wait_until(&mut self, time: u64) {
        let millis = time.saturating_sub(self.now);
        self.now += millis;
        if let Some(step) = self.steps.last_mut().filter(|step| step.conditions.is_empty() && millis > 0) {
            step.actions.push(format!("wait = {{ for = '{millis}ms' }}"));
        }
    }

    fn end_where(&mut self, is_chosen: impl Fn(&Ongoing) -> bool) {
        while let Some(index) = self.ongoing.iter().position(&is_chosen) {
            let ongoing = self.ongoing.remove(index);
            self.end(&ongoing);
        }
    }

    fn end(&mut self, ongoing: &Ongoing) {
        let Ongoing { row, node, other, first_step, .. } = *ongoing;
        let ending = row.ends.expect("only such a row goes on");
        match ending.needs {
            Needs::Nothing => {}
            Needs::Process => self.end_where(|it| it.stops(node)),
            Needs::Servers => self.release_servers(),
        }

        if let Begin::Fault(fault) = row.begins {
            // A fault without a duration of its own recurs once in each step.
            let times = if fault.contains("LASTS") { "" } else { "times = 1\n" };
            let fault = fill_fault(fault, &node.to_string(), "'1ms'", "'1h'", &mut self.random);
            let during = Vec::from_iter(self.steps[first_step..].iter().map(|step| &step.id));
            let Step { id, say, .. } = &self.steps[first_step];
            writeln!(self.faults, "\n[[fault]]\nid = '{id}-fault'\nsay = '{say}'").expect("it is a string");
            writeln!(self.faults, "during = {during:?}\n{times}do.{fault}").expect("it is a string");
        }
        let actions = self.expand(ending.actions, node, other);
        let say = format!("{node}: the end of {}.", row.name);
        self.push_step(&format!("end-{}", row.name), say, actions, String::new());
    }

    /// Ends everything that concerns one of these nodes.
    pub(super) fn release(&mut self, nodes: &[Node]) {
        self.end_where(|it| nodes.contains(&it.node) || it.other.is_some_and(|other| nodes.contains(&other)));
    }

    /// Ends everything on a server, also on one that is leaving, and every partition.
    pub(super) fn release_servers(&mut self) {
        self.end_where(|it| it.node.role == Role::Server || it.row.holds == Hold::Shared("partition"));
    }

    /// Waits until every server has a vote. `None` if the committee cannot spare one.
    pub(super) fn await_majority(&mut self) -> Option<()> {
        (self.instance.all(Kind::Server).len() >= 3).then(|| self.await_votes())
    }

    pub(super) fn await_votes(&mut self) {
        self.release_servers();
        // What the servers have reported before is no evidence.
        self.wait_until(self.now + 500);
        let servers = self.instance.all(Kind::Server);
        let includes = template::argument(&servers).expect("an instance has servers");
        let conditions = format!(
            "until = [\n{{ leader = {{ within = '5m' }} }},\n\
             {{ voters = {{ count = {0}, includes = {includes}, within = '5m' }} }},\n\
             {{ registered = {{ servers = {0}, within = '5m' }} }},\n]",
            servers.len()
        );
        self.push_step(
            "votes",
            "Every server has a vote, and is registered.".to_owned(),
            Vec::new(),
            conditions,
        );
    }

    /// The last steps.
    fn await_health(&mut self) {
        self.await_votes();
        let servers = self.instance.all(Kind::Server);
        // No statement tells these clients of a removal, and their settings may name only that server.
        if self.instance.has_lost_an_unstated_server() {
            let actions = "stop = { node = $clients, within = '2m' }; start = { node = $clients, bootstrap = $servers }";
            self.act("update-clients", servers[0], actions);
        }

        let clients = self.instance.all(Kind::Client).len();
        let conditions = format!(
            "until = [\n{{ rounds-finalized = {{ count = 12, within = '5m' }} }},\n\
             {{ registered = {{ clients = {clients}, within = '5m' }} }},\n]\ncheck.same-log = {{}}"
        );
        self.push_step(
            "whole",
            "Rounds continue, and every client is registered.".to_owned(),
            Vec::new(),
            conditions,
        );

        if let Some(readers) = template::argument(&self.instance.named("readers", servers[0])) {
            let conditions = format!("until.caught-up = {{ node = {readers}, within = '10m' }}");
            self.push_step("caught-up", "Every reader catches up.".to_owned(), Vec::new(), conditions);
        }
    }

    fn push_step(&mut self, name: &str, say: String, actions: Vec<String>, conditions: String) {
        let mut id = format!("{name}-{}", self.steps.len() + 1);
        while self.taken.contains(&id) {
            id += "-1";
        }
        self.steps.push(Step { id, say, actions, conditions });
    }

    fn into_script(self) -> Script {
        let mut text = self.faults;
        for Step { id, say, mut actions, conditions } in self.steps {
            writeln!(text, "\n[[step]]\nid = '{id}'\nsay = '{say}'\n{conditions}").expect("it is a string");
            if conditions.is_empty() {
                // A step needs an action, and a fault needs time to be injected.
                actions.extend(actions.is_empty().then(|| "wait = { for = '10ms' }".to_owned()));
                writeln!(text, "do = [{{ {} }}]", actions.join(" }, { ")).expect("it is a string");
            }
        }
        Script { text, loses_log: self.loses_log }
    }
}

impl Ongoing {
    fn stops(&self, node: Node) -> bool {
        self.node == node && self.row.holds == Hold::Process
    }
}

fn is_down(ongoing: &[Ongoing], node: Node) -> bool {
    ongoing.iter().any(|it| it.stops(node))
}
