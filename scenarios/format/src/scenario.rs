//! The data model of a scenario file, and [`Scenario::resolve`], which draws the values that are fixed for a run.

use zipnet_facts::Variable;

use crate::body::Argument as _;
use crate::choice::Choice;
use crate::env::Env;
use crate::node::{NodeRef, Nodes, Role, Which};
use crate::tuning::Tuning;
use crate::value::{Draw, Int, Share, Span};
use crate::verbs::{Always, Check, Condition, Do, FaultDo, Sometimes, Verbs as _, WorkloadDo};
use crate::words::{Guard, Layout, Metric, Property, Stat};

pub use crate::argument::{Bootstrap, FaultId, Identity, Image, Latency, StepId};
use crate::command::Script;
pub use crate::end::{DeclaredLeftover, End};
pub use crate::floors::{Floors, MinOperators, MinParticipants, MinServers};
pub use crate::omission::{LeavesKind, Omission};
pub use crate::params::Params;
pub use crate::reader::Place;
pub use crate::recommended::{Profile, Recommended};

/// An upper bound above any realistic bandwidth.
pub(crate) const BANDWIDTH_KIB_MAX: u64 = 1_000_000_000;

/// The limit on generated actions, which keeps a procedure readable.
pub(crate) const ACTIONS_MAX: u64 = 200;

/// A procedure, the faults and workloads that run during it, and the expected results.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scenario {
    /// The version of the format, which decides the defaults.
    pub schema: Schema,
    /// One line for lists.
    pub title: String,
    /// For the reader: what this is about and why it must hold.
    pub prose: String,
    /// Labels to select by, such as `runbook` and `smoke`.
    pub tags: Vec<String>,
    /// The page that describes the procedure, such as `procedures/add-a-server`.
    pub runbook: Option<String>,
    /// The properties to check, or `None` for all. Selecting one helps when another would end the run first.
    pub judged_by: Option<Vec<Property>>,
    /// Seeds that every sweep runs in addition to its own, because they once exposed a bug.
    pub seeds: Vec<u64>,
    /// The pinned random decisions; all others take their defaults. If `None`, the seed decides.
    pub choices: Option<Vec<Choice>>,
    /// The limits that end a run if nothing else does.
    pub limits: Limits,
    /// The deployments; the first one is that of `[topology]`, and its name is empty.
    pub deployments: Vec<Deployment>,
    /// The mistake that `[mutant]` has made in the steps, in words.
    pub mistake: Option<String>,
    /// Whether every deployment has a descriptor, floors, named aggregators and allow-lists.
    pub hardened: bool,
    /// If set, the scenario is hardened, and nodes also get the values that `zipnet deployment create` writes. See
    /// [`Self::deployed`].
    pub recommended: Option<Recommended>,
    /// How many initial servers each of the first operators of the main deployment has. Every other one has its own operator.
    pub operators: Vec<u64>,
    /// The floors in the original descriptor of the main deployment.
    pub floors: Floors,
    /// Whether allow-lists begin with only the nodes that start, and never have spare identities.
    pub exact_lists: bool,
    /// The layout of `[override]`. All deployments have it, and no seed draws another.
    pub layout: Option<Layout>,
    /// The latency, loss and bandwidth of links.
    pub network: Network,
    /// Overrides of the nodes' internal constants. If `None`, the seed decides.
    pub tuning: Option<Tuning>,
    /// The actions to generate after the written steps, if any.
    pub generated: Option<Generated>,
    /// The background traffic of clients.
    pub workloads: Vec<Workload>,
    /// The faults to inject during the procedure.
    pub faults: Vec<Fault>,
    /// Whether a run without those gets mild ones.
    pub mild_faults: bool,
    /// The procedure, in order.
    pub steps: Vec<Step>,
    /// The expected results.
    pub expects: Vec<Expect>,
    /// Bounds on statistics over all runs.
    pub thresholds: Vec<Threshold>,
    /// The one defect that this scenario must find.
    pub canary: Option<Canary>,
    /// The rule without which this scenario must fail.
    pub control: Option<Control>,
    /// What the final checks accept.
    pub end: End,
}

/// A version of the format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Schema {
    /// An open instance by default, whose steps follow each other at once.
    One = 1,
    /// A deployment by default. Pauses are bounded, the operator takes time, and faults come unasked.
    Two = 2,
}

const _: () = assert!(Schema::Two as u32 == zipnet_facts::formats::SCENARIO.version);

impl Schema {
    /// The name of the table that has a scenario's [`End`].
    #[must_use]
    pub const fn end_table(self) -> &'static str {
        match self {
            Self::One => "strict",
            Self::Two => "end",
        }
    }
}

/// The limits that end a run if nothing else does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The maximum simulated time. Beyond it, the run is inconclusive.
    pub time_limit: Span,
    /// The maximum number of events. Beyond it, the run is inconclusive.
    pub max_events: u64,
    /// The CPU time for which a simulated node may compute without waiting. Beyond it, `no-busy-loop` is violated.
    pub compute_limit: Span,
}

/// The nodes and configuration of one zipnet instance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Deployment {
    /// The prefix of its nodes' names; empty for the main deployment.
    pub name: String,
    /// How many servers there are, up or down.
    pub servers: u32,
    /// How many aggregators.
    pub aggregators: u32,
    /// How many clients.
    pub clients: u32,
    /// Which of them are not started at the beginning.
    pub down: Vec<NodeRef>,
    /// Which of the clients only read: they are in no registry and send no envelopes.
    pub readers: Vec<NodeRef>,
    /// Further readers, which save their positions like `zipnet tail --resume`.
    pub resuming: Vec<NodeRef>,
    /// Further readers, which store the records for all others like `zipnet archive`.
    pub archives: Vec<NodeRef>,
    /// Which of the aggregators are relays of the others.
    pub relays: Vec<NodeRef>,
    /// The attestation setup, if any nodes run in TDX guests.
    pub gated: Option<Gated>,
    /// How many voters a log's first round waits for.
    pub first_voters: u32,
    /// The round parameters of the installed binaries.
    pub params: Params,
    /// Variables of every node that reads them.
    pub env: Env,
    /// Variables of the servers, on top of `env`.
    pub server_env: Env,
    /// Variables of the aggregators, on top of `env`.
    pub aggregator_env: Env,
    /// Variables of the clients, on top of `env`.
    pub client_env: Env,
}

/// The attestation setup of a deployment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Gated {
    /// The image that the guests boot initially, and that the first release manifest admits.
    pub image: Image,
    /// The nodes that run in TDX guests and verify their peers against the manifest.
    pub guests: Vec<NodeRef>,
    /// The variables that their images measure in addition to those of the default images.
    pub measured: Vec<&'static str>,
}

impl Deployment {
    /// How many nodes of a role there are, up or down.
    #[must_use]
    pub const fn count(&self, role: Role) -> u32 {
        match role {
            Role::Server => self.servers,
            Role::Aggregator => self.aggregators,
            Role::Client => self.clients,
        }
    }

    /// The variables that a node of a role starts with.
    #[must_use]
    pub fn env_of(&self, role: Role) -> Env {
        let own = match role {
            Role::Server => &self.server_env,
            Role::Aggregator => &self.aggregator_env,
            Role::Client => &self.client_env,
        };
        let mut env = Env::default();
        for (name, setting) in self.env.0.iter().chain(&own.0) {
            let reads = Variable::named(name).is_some_and(|variable| variable.roles.contains(&role));
            if reads {
                env.0.insert(name, setting.clone());
            }
        }
        env
    }

    /// Whether the node with this number is started at the beginning.
    #[must_use]
    pub fn starts(&self, role: Role, number: u32) -> bool {
        !names(&self.down, role, number)
    }

    /// The numbers of the servers that start at the beginning or, if none does, of those that its first round waits for.
    pub(crate) fn initial_servers(&self) -> impl Iterator<Item = u32> {
        let is_cold = !(1..=self.servers).any(|number| self.starts(Role::Server, number));
        (1..=self.servers).filter(move |number| {
            if is_cold { *number <= self.first_voters } else { self.starts(Role::Server, *number) }
        })
    }

    /// Whether the client with this number only reads.
    #[must_use]
    pub fn reads(&self, role: Role, number: u32) -> bool {
        names(&self.readers, role, number) || self.resumes(role, number) || self.is_archive(role, number)
    }

    /// Whether the client with this number is a reader that saves its position.
    #[must_use]
    pub fn resumes(&self, role: Role, number: u32) -> bool {
        names(&self.resuming, role, number)
    }

    /// Whether the client with this number is an archive.
    #[must_use]
    pub fn is_archive(&self, role: Role, number: u32) -> bool {
        names(&self.archives, role, number)
    }

    /// Whether the aggregator with this number is a relay.
    #[must_use]
    pub fn is_relay(&self, role: Role, number: u32) -> bool {
        names(&self.relays, role, number)
    }

    /// The image that the node with this number boots at first, if it runs in a TDX guest.
    #[must_use]
    pub fn image(&self, role: Role, number: u32) -> Option<&Image> {
        self.gated.as_ref().filter(|gated| names(&gated.guests, role, number)).map(|gated| &gated.image)
    }
}

/// Whether the node with this number is among these.
fn names(nodes: &[NodeRef], role: Role, number: u32) -> bool {
    nodes
        .iter()
        .any(|node| node.role == role && (node.which == Which::All || node.which == Which::Number(number)))
}

/// Operator actions that are generated from the seed. They follow the steps of the file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Generated {
    /// The position in the file.
    pub place: Place,
    /// The number of actions.
    pub actions: Draw<Int<1, ACTIONS_MAX>>,
    /// Whether the seed also adds nodes and settings to the topology, and lets nodes be dishonest.
    pub features: bool,
}

/// The behavior of links when no fault is active.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Network {
    /// How long a message takes.
    pub latency: Latency,
    /// How many messages are lost.
    pub loss: Share,
    /// How many arrive twice.
    pub duplicate: Share,
    /// How many are overtaken by later ones.
    pub reorder: Share,
    /// The bandwidth from one node to another in KiB per second, or 0 for unlimited. Excess data is queued.
    pub bandwidth_kib: Draw<Int<0, BANDWIDTH_KIB_MAX>>,
    /// Whether clients and readers ask for compact records and abridged messages, as they do on real links.
    pub compact_records: bool,
    /// Whether clients and readers have only one route, which delivers everything in one order, as through a proxy.
    pub ordered: bool,
}

/// Background traffic of clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Workload {
    /// Its name in this file.
    pub id: String,
    /// A description for the reader.
    pub say: String,
    /// The position in the file.
    pub place: Place,
    /// The steps during which it runs. If empty, it always runs.
    pub during: Vec<StepId>,
    /// What the clients do.
    pub act: WorkloadDo,
}

/// A fault that is injected repeatedly.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fault {
    /// Its name in this file.
    pub id: String,
    /// A description for the reader.
    pub say: String,
    /// The position in the file.
    pub place: Place,
    /// The steps during which it may fire. If empty, it may fire at any time.
    pub during: Vec<StepId>,
    /// How many nodes it may affect at once.
    pub at_once: u64,
    /// The maximum number of injections in each execution of a step, or `None` for no limit.
    pub times: Option<u64>,
    /// What each injection does.
    pub act: FaultDo,
}

/// A verb with its position in the file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Placed<V> {
    /// The position in the file.
    pub place: Place,
    /// The verb with its arguments.
    pub verb: V,
}

/// A condition that a step waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Until {
    /// The position in the file.
    pub place: Place,
    /// The condition to wait for.
    pub condition: Condition,
    /// The timeout.
    pub within: Span,
}

/// The nodes that a step is repeated for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ForEach {
    /// Every node of a role of the main deployment that is up when the group begins, by number.
    Role(Role),
    /// These nodes, in this order; all of one role.
    Nodes(Vec<NodeRef>),
}

/// A step of the procedure: do, wait, check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// Its name in this file.
    pub id: String,
    /// The instruction for the operator.
    pub say: String,
    /// The position in the file.
    pub place: Place,
    /// The step, and the steps that name it in `with`, run to completion for each of these nodes in turn.
    pub for_each: Option<ForEach>,
    /// The step whose `for_each` loop this step belongs to.
    pub with: Option<StepId>,
    /// If set, the step is skipped unless [`Scenario::hardened`] has this value.
    pub hardened: Option<bool>,
    /// Whether its actions, loop and checks need not have an effect, as in every generated step.
    pub may_do_nothing: bool,
    /// Why the step belongs to the procedure, although no run may notice its omission.
    pub precaution: Option<String>,
    /// The longest gap between rounds that it may cause, in place of the bound that follows from the round deadline.
    pub max_pause: Option<Span>,
    /// The nodes that its `for_each`, and `:all` in its actions, leave out.
    pub except: Vec<NodeRef>,
    /// The commands that its page shows for what it does with verbs. They are not run.
    pub by_hand: Option<String>,
    /// Whether its procedure's page shows it. By default, it does if the step has commands.
    pub page: Option<bool>,
    /// The actions, in order.
    pub acts: Vec<Placed<Do>>,
    /// The conditions to wait for afterwards, in order, each with its own timeout.
    pub untils: Vec<Until>,
    /// What must be true at the end.
    pub checks: Vec<Placed<Check>>,
}

/// An expected result of the scenario.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Expect {
    /// Its name in this file.
    pub id: String,
    /// The sentence that a failure prints.
    pub say: String,
    /// The position in the file.
    pub place: Place,
    /// What is expected, and when.
    pub what: Expectation,
}

/// The kinds of expectation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Expectation {
    /// At every event of every run.
    Always(Always),
    /// In every run, within a bound.
    Eventually {
        /// The condition that must become true.
        condition: Condition,
        /// The timeout.
        within: Span,
        /// The step at whose end the timeout starts, or `None` for the last step.
        after: Option<StepId>,
    },
    /// In at least one run of a sweep.
    Sometimes {
        /// The situation that must occur.
        situation: Sometimes,
        /// The step during which it must occur, or `None` for any time.
        during: Option<StepId>,
    },
}

/// A bound of a [`Threshold`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Amount {
    /// For a metric that counts.
    Count(u64),
    /// For a metric that is a length of time.
    Time(Span),
}

/// A bound on a statistic over all runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Threshold {
    /// Its name in this file.
    pub id: String,
    /// The sentence that a failure prints.
    pub say: String,
    /// The position in the file.
    pub place: Place,
    /// What is measured: the greatest value that any server had in a run.
    pub metric: Metric,
    /// The statistic that is computed over the runs.
    pub stat: Stat,
    /// The inclusive lower bound.
    pub min: Option<Amount>,
    /// The inclusive upper bound.
    pub max: Option<Amount>,
}

/// The one defect that a scenario must find.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Canary {
    /// The rule that is not enforced.
    pub defect: Guard,
    /// The nodes that lack the rule, or `None` for all.
    pub nodes: Option<Nodes>,
    /// The property that must be reported as violated.
    pub property: Property,
    /// How many seeds it took to find the defect, as a median, when that was last measured.
    pub median_seeds: Option<u64>,
}

/// The rule without which a scenario must fail.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Control {
    /// The rule that is not enforced.
    pub guard: Guard,
    /// The nodes that lack the rule, or `None` for all.
    pub nodes: Option<Nodes>,
}

/// A scenario in which all values that are fixed for a run have been drawn.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Resolved(Scenario);

impl Resolved {
    /// The scenario, with literals in place of what was drawn.
    #[must_use]
    pub const fn scenario(&self) -> &Scenario {
        &self.0
    }

    /// Sets the tuning, unless the scenario has its own.
    #[must_use]
    pub fn tuned(mut self, tuning: impl FnOnce() -> Tuning) -> Self {
        self.0.tuning.get_or_insert_with(tuning);
        self
    }
}

impl Scenario {
    /// Makes every step declare a pause of any length, for a run whose faults the file has not planned for.
    pub fn allow_any_pause(&mut self) {
        if self.schema == Schema::Two {
            self.steps.iter_mut().for_each(|step| step.max_pause = Some(Span::MAX));
        }
    }

    /// Whether a step runs in the scenario's configuration.
    #[must_use]
    pub fn executes(&self, step: &Step) -> bool {
        step.hardened.is_none_or(|hardened| hardened == self.hardened)
    }

    /// The commands of all steps.
    pub fn scripts(&self) -> impl Iterator<Item = (Place, &Script)> {
        self.steps.iter().flat_map(|step| &step.acts).filter_map(|action| match &action.verb {
            Do::Run { commands, .. } => Some((action.place, commands)),
            _ => None,
        })
    }

    /// Whether the operators' commands found the deployment, and its nodes start from the files that those write.
    #[must_use]
    pub fn is_operated(&self) -> bool {
        self.scripts().any(|(_, script)| script.uses_files())
    }

    /// Whether such commands run before the first step, because the topology has running servers.
    #[must_use]
    pub fn is_founded_by_commands(&self) -> bool {
        self.is_operated() && (1..=self.main().servers).any(|number| self.main().starts(Role::Server, number))
    }

    /// The deployment of `[topology]`.
    #[must_use]
    pub fn main(&self) -> &Deployment {
        self.deployments.first().expect("a scenario is read with its topology")
    }

    /// The numbers of the initial servers of each operator of a deployment, in the hardened configuration.
    #[must_use]
    pub fn servers_by_operator(&self, deployment: &Deployment) -> Vec<Vec<u32>> {
        let counts = self.operators.iter().filter(|_| deployment.name.is_empty());
        let counts = counts.map(|count| usize::try_from(*count).unwrap_or(usize::MAX));
        let mut servers = deployment.initial_servers();
        let groups =
            counts.chain(core::iter::repeat(1)).map(|count| Vec::from_iter(servers.by_ref().take(count)));
        groups.take_while(|group| !group.is_empty()).collect()
    }

    /// The ids of everything that has one. No two are equal.
    pub fn ids(&self) -> impl Iterator<Item = &str> {
        let workloads = self.workloads.iter().map(|workload| &workload.id);
        let faults = self.faults.iter().map(|fault| &fault.id);
        let steps = self.steps.iter().map(|step| &step.id);
        let expects = self.expects.iter().map(|expect| &expect.id);
        let thresholds = self.thresholds.iter().map(|threshold| &threshold.id);
        workloads.chain(faults).chain(steps).chain(expects).chain(thresholds).map(String::as_str)
    }

    /// The deployment that a reference names.
    #[must_use]
    pub fn deployment(&self, node: &NodeRef) -> &Deployment {
        let name = node.instance.as_deref().unwrap_or("");
        self.deployments
            .iter()
            .find(|deployment| deployment.name == name)
            .expect("references are checked when a scenario is read")
    }

    /// The step with this id.
    #[must_use]
    pub fn step(&self, id: &StepId) -> &Step {
        self.steps.iter().find(|step| step.id == id.0).expect("ids are checked when a scenario is read")
    }

    /// Draws the values that are fixed for a run. `draw(n)` returns a number below `n`.
    ///
    /// Draws follow the order of this model's fields, with steps and lists in file order and variables by name. A
    /// literal draws nothing. Values that are drawn at every occurrence ([`crate::value::Spread`]) are left unchanged.
    #[must_use]
    pub fn resolve(&self, draw: &mut dyn FnMut(u64) -> u64) -> Resolved {
        let mut resolved = self.clone();
        for deployment in &mut resolved.deployments {
            deployment.env = deployment.env.resolve(draw);
            deployment.server_env = deployment.server_env.resolve(draw);
            deployment.aggregator_env = deployment.aggregator_env.resolve(draw);
            deployment.client_env = deployment.client_env.resolve(draw);
        }
        let network = &mut resolved.network;
        network.latency = network.latency.resolve(draw);
        network.loss = network.loss.resolve(draw);
        network.duplicate = network.duplicate.resolve(draw);
        network.reorder = network.reorder.resolve(draw);
        network.bandwidth_kib = network.bandwidth_kib.resolve(draw);
        if let Some(generated) = &mut resolved.generated {
            generated.actions = generated.actions.resolve(draw);
        }
        for workload in &mut resolved.workloads {
            workload.act = workload.act.resolve(draw);
        }
        for fault in &mut resolved.faults {
            fault.act = fault.act.resolve(draw);
        }
        for step in &mut resolved.steps {
            for act in &mut step.acts {
                act.verb = act.verb.resolve(draw);
            }
            for until in &mut step.untils {
                until.condition = until.condition.resolve(draw);
            }
            for check in &mut step.checks {
                check.verb = check.verb.resolve(draw);
            }
        }
        for expect in &mut resolved.expects {
            match &mut expect.what {
                Expectation::Always(property) => *property = property.resolve(draw),
                Expectation::Eventually { condition, .. } => *condition = condition.resolve(draw),
                Expectation::Sometimes { situation, .. } => *situation = situation.resolve(draw),
            }
        }
        Resolved(resolved)
    }
}
