//! Serializes a scenario as TOML that can be read back.

use core::fmt;

use crate::argument::{StepId, quoted};
use crate::body::Argument;
use crate::command::Command;
use crate::env::{Env, write_setting};
use crate::node::Nodes;
use crate::page::prompt;
use crate::scenario::{
    Amount, Deployment, Expectation, ForEach, Profile, Recommended, Resolved, Scenario, Schema, Step,
};
use crate::verbs::{Do, Verbs};
use crate::words::Word as _;

/// A verb and its arguments, as TOML.
type Call = (&'static str, Vec<(String, String)>);

/// Lines of `key = value`, and tables.
struct Page(String);

impl Page {
    fn line(&mut self, line: &str) {
        self.0.push_str(line);
        self.0.push('\n');
    }

    fn table(&mut self, head: &str) {
        self.line("");
        self.line(head);
    }

    /// Begins a table of a list whose entries have `id` and `say`.
    fn entry(&mut self, head: &str, id: &str, say: &str) {
        self.table(head);
        self.key("id", Some(quoted(id)));
        self.key("say", Some(quoted(say)));
    }

    fn key(&mut self, key: &str, value: Option<String>) {
        if let Some(value) = value {
            self.line(&format!("{key} = {value}"));
        }
    }

    /// `do.verb = { … }` for one, `do = [{ verb = { … } }, …]` for several.
    fn calls(&mut self, key: &str, calls: &[Call]) {
        match calls {
            [] => {}
            [(verb, arguments)] => self.line(&format!("{key}.{verb} = {}", inline(arguments))),
            calls => {
                self.line(&format!("{key} = ["));
                for (verb, arguments) in calls {
                    self.line(&format!("  {{ {verb} = {} }},", inline(arguments)));
                }
                self.line("]");
            }
        }
    }
}

fn inline(arguments: &[(String, String)]) -> String {
    if arguments.is_empty() {
        return "{}".to_owned();
    }
    let pairs: Vec<_> = arguments.iter().map(|(name, value)| format!("{name} = {value}")).collect();
    format!("{{ {} }}", pairs.join(", "))
}

/// On one line and without its defaults, like `start server-3 env={ ZIPNET_INSTANCE = "acme" }`.
impl fmt::Display for Do {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Self::Run { node, commands } = self {
            let lines = Vec::from_iter(commands.0.iter().map(Command::on_one_line));
            return write!(f, "{}$ {}", prompt(node), lines.join("; "));
        }
        let (verb, arguments) = self.write();
        let known = Self::table().into_iter().find(|known| known.name == verb);
        let rows = known.map(|known| known.arguments).unwrap_or_default();
        f.write_str(verb)?;
        for (name, value) in arguments {
            let default = rows.iter().find(|row| row.name == name).and_then(|row| row.default);
            if name == "node" {
                write!(f, " {}", value.replace(['"', '[', ']'], ""))?;
            } else if value != "{}" && default.is_none_or(|default| default.replace('\'', "\"") != value) {
                write!(f, " {name}={value}")?;
            }
        }
        Ok(())
    }
}

impl Resolved {
    /// The scenario as a file that can be read again.
    #[must_use]
    pub fn to_toml(&self) -> String {
        self.scenario().to_toml()
    }
}

impl Scenario {
    /// The scenario as a file that can be read again. Comments and the order of keys are not kept.
    #[must_use]
    pub fn to_toml(&self) -> String {
        written(self)
    }
}

/// Serializes the whole scenario, including default values.
fn written(scenario: &Scenario) -> String {
    let mut page = Page(String::new());
    page.line(&format!("schema = {}", scenario.schema as u8));
    page.key("title", scenario.title.write());
    page.key("prose", scenario.prose.write());
    if !scenario.tags.is_empty() {
        page.key("tags", scenario.tags.write());
    }
    page.key("runbook", scenario.runbook.write());
    page.key("judged_by", scenario.judged_by.write());
    page.key("seeds", (!scenario.seeds.is_empty()).then(|| format!("{:?}", scenario.seeds)));
    if scenario.schema == Schema::Two {
        page.key("open", (!scenario.hardened).write());
        page.key("mild_faults", scenario.mild_faults.write());
    }
    if let Some(choices) = &scenario.choices {
        let lines: String =
            choices.iter().map(|choice| format!("\n  {},", quoted(&choice.to_string()))).collect();
        page.line(&format!("choices = [{lines}{}]", if choices.is_empty() { "" } else { "\n" }));
    }

    page.table("[limits]");
    page.key("time_limit", scenario.limits.time_limit.write());
    page.key("max_events", Some(scenario.limits.max_events.to_string()));
    page.key("compute_limit", scenario.limits.compute_limit.write());

    for deployment in &scenario.deployments {
        write_deployment(&mut page, deployment);
    }

    write_setup(&mut page, scenario);

    page.table("[network]");
    page.key("latency", scenario.network.latency.write());
    page.key("loss", scenario.network.loss.write());
    page.key("duplicate", scenario.network.duplicate.write());
    page.key("reorder", scenario.network.reorder.write());
    page.key("bandwidth_kib", scenario.network.bandwidth_kib.write());
    page.key("compact_records", scenario.network.compact_records.write());
    // Otherwise the digests of earlier scenarios would change.
    if scenario.network.ordered {
        page.key("ordered", scenario.network.ordered.write());
    }

    if let Some(tuning) = &scenario.tuning {
        page.table("[tuning]");
        for (name, value) in &tuning.0 {
            page.line(&format!("{name} = {value}"));
        }
    }

    if let Some(generated) = &scenario.generated {
        page.table("[generated]");
        page.key("actions", generated.actions.write());
        page.key("features", generated.features.write());
    }

    for workload in &scenario.workloads {
        page.entry("[[workload]]", &workload.id, &workload.say);
        during(&mut page, &workload.during);
        page.calls("do", &[workload.act.write()]);
    }
    for fault in &scenario.faults {
        page.entry("[[fault]]", &fault.id, &fault.say);
        during(&mut page, &fault.during);
        page.key("at_once", Some(fault.at_once.to_string()));
        page.key("times", fault.times.map(|times| times.to_string()));
        page.calls("do", &[fault.act.write()]);
    }
    for step in &scenario.steps {
        write_step(&mut page, step);
    }
    for expect in &scenario.expects {
        page.entry("[[expect]]", &expect.id, &expect.say);
        match &expect.what {
            Expectation::Always(property) => page.calls("always", &[property.write()]),
            Expectation::Eventually { condition, within, after } => {
                let common = [("within", within.write()), ("after", after.write())];
                page.calls("eventually", &[call(condition, &common)]);
            }
            Expectation::Sometimes { situation, during } => {
                page.calls("sometimes", &[call(situation, &[("during", during.write())])]);
            }
        }
    }
    for threshold in &scenario.thresholds {
        page.entry("[[threshold]]", &threshold.id, &threshold.say);
        page.key("metric", threshold.metric.write());
        page.key("stat", threshold.stat.write());
        page.key("min", threshold.min.and_then(amount));
        page.key("max", threshold.max.and_then(amount));
    }
    if let Some(canary) = &scenario.canary {
        page.table("[canary]");
        page.line(&format!("defect = \"{}\"", canary.defect.name()));
        page.key("nodes", canary.nodes.write());
        page.line(&format!("property = \"{}\"", canary.property.name()));
        page.key("median_seeds", canary.median_seeds.map(|seeds| seeds.to_string()));
    }
    if let Some(control) = &scenario.control {
        page.table("[control]");
        page.line(&format!("guard = \"{}\"", control.guard.name()));
        page.key("nodes", control.nodes.write());
    }
    let end = &scenario.end;
    page.table(&format!("[{}]", scenario.schema.end_table()));
    page.key("mechanism", end.mechanism.write());
    page.key("ends_stalled", end.ends_stalled.write());
    page.key("leaves", unless_empty(&end.leaves));
    page.key("causes", unless_empty(&end.causes));
    page.0
}

fn write_setup(page: &mut Page, scenario: &Scenario) {
    let is_schema_1 = scenario.schema == Schema::One;
    if scenario.hardened {
        page.table(if is_schema_1 { "[hardened]" } else { "[deployment]" });
        page.key("operators", (!scenario.operators.is_empty()).then(|| format!("{:?}", scenario.operators)));
        page.key("min_operators", scenario.floors.operators.write());
        page.key("min_servers", scenario.floors.servers.write());
        page.key("min_participants", scenario.floors.participants.write());
        page.key("exact_lists", scenario.exact_lists.then(|| "true".to_owned()));
    }

    match &scenario.recommended {
        Some(recommended) if is_schema_1 => write_recommended(page, recommended),
        Some(recommended) => page.key("keep", kept(recommended)),
        None => {}
    }

    if scenario.layout.is_some() {
        page.table("[override]");
        page.key("layout", scenario.layout.write());
    }
    if scenario.is_as_created() && (is_schema_1 || scenario.replaces_any()) {
        page.table("[override.deployed]");
    }
}

fn write_recommended(page: &mut Page, recommended: &Recommended) {
    page.table("[recommended]");
    page.key("keep", kept(recommended));
    page.key("replace", true.write());
    page.key("send_as_join", recommended.send_as_join.write().map(|time| format!("{{ within = {time} }}")));
    page.key("metered", (recommended.profile == Profile::Metered).then(|| "{}".to_owned()));
}

fn kept(recommended: &Recommended) -> Option<String> {
    unless_empty(&Vec::from_iter(recommended.keep.iter().map(ToString::to_string)))
}

/// A list may be missing, but not empty.
fn unless_empty<A: Argument>(list: &[A]) -> Option<String> {
    if list.is_empty() { None } else { list.to_vec().write() }
}

fn during(page: &mut Page, steps: &[StepId]) {
    page.key("during", unless_empty(steps));
}

/// A verb with its arguments, followed by those that every verb of its place has.
fn call(verb: &impl Verbs, common: &[(&str, Option<String>)]) -> Call {
    let (name, mut arguments) = verb.write();
    arguments.extend(common.iter().filter_map(|(key, value)| Some(((*key).to_owned(), value.clone()?))));
    (name, arguments)
}

fn amount(amount: Amount) -> Option<String> {
    match amount {
        Amount::Count(count) => Some(count.to_string()),
        Amount::Time(span) => span.write(),
    }
}

fn write_deployment(page: &mut Page, deployment: &Deployment) {
    if deployment.name.is_empty() {
        page.table("[topology]");
    } else {
        page.table("[[instance]]");
        page.line(&format!("name = {}", quoted(&deployment.name)));
    }
    page.line(&format!("servers = {}", deployment.servers));
    page.line(&format!("aggregators = {}", deployment.aggregators));
    page.line(&format!("clients = {}", deployment.clients));
    let Deployment { down, relays, readers, resuming, archives, .. } = deployment;
    let groups = [
        ("down", down),
        ("relays", relays),
        ("readers", readers),
        ("resuming", resuming),
        ("archives", archives),
    ];
    for (key, nodes) in groups.into_iter().filter(|(_, nodes)| !nodes.is_empty()) {
        page.key(key, Nodes(nodes.clone()).write());
    }
    if let Some(gated) = &deployment.gated {
        page.key("image", gated.image.write());
        page.key("guests", Nodes(gated.guests.clone()).write());
        if !gated.measured.is_empty() {
            page.key("measured", Vec::from_iter(gated.measured.iter().map(ToString::to_string)).write());
        }
    }
    page.line(&format!("first_voters = {}", deployment.first_voters));
    page.key("params", Some(deployment.params.write()));
    write_env(page, "env", &deployment.env);
    write_env(page, "server_env", &deployment.server_env);
    write_env(page, "aggregator_env", &deployment.aggregator_env);
    write_env(page, "client_env", &deployment.client_env);
}

fn write_env(page: &mut Page, key: &str, env: &Env) {
    for (name, setting) in &env.0 {
        page.line(&format!("{key}.{name} = {}", write_setting(setting)));
    }
}

fn write_step(page: &mut Page, step: &Step) {
    page.entry("[[step]]", &step.id, &step.say);
    match &step.for_each {
        None => {}
        Some(ForEach::Role(role)) => page.line(&format!("for_each = \"{role}\"")),
        Some(ForEach::Nodes(nodes)) => page.key("for_each", nodes.write()),
    }
    page.key("with", step.with.write());
    page.key("hardened", step.hardened.write());
    page.key("may_do_nothing", step.may_do_nothing.then_some(true).write());
    page.key("precaution", step.precaution.write());
    page.key("by_hand", step.by_hand.write());
    page.key("page", step.page.write());
    page.key("max_pause", step.max_pause.write());
    if !step.except.is_empty() {
        page.key("except", Nodes(step.except.clone()).write());
    }
    let acts: Vec<_> = step.acts.iter().map(|act| act.verb.write()).collect();
    page.calls("do", &acts);
    let untils = step.untils.iter().map(|until| call(&until.condition, &[("within", until.within.write())]));
    page.calls("until", &Vec::from_iter(untils));
    let checks: Vec<_> = step.checks.iter().map(|check| check.verb.write()).collect();
    page.calls("check", &checks);
}
