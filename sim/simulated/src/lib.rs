//! The machines of a simulation, handled as an operator handles them.
//!
//! Processes are started with the documented variables, stopped with signals, and end with exit codes. Their events go
//! to a `Collector`, which checks them immediately.
//!
//! - `start`: a new process and its settings
//! - `collector`: the nodes' events
//! - `monitoring`: the operators' periodic queries
//! - `ledger`: the verdicts of coded rounds, and the fate of messages
//! - `platforms`: attestation evidence and its verification
//! - `paths`: network partitions and degraded paths
//! - `node_faults`: faults that degrade a running node
//! - `late_signatures`: a server whose signatures of records are delayed
//! - `impostor`: what can be guessed without the memory of a client
//! - `inspector`, `remains`: what a server acknowledges as durable, and what is on its disk
//! - `traffic`: control frames, in runs with forgeries
//! - `key_scan`: round keys that can be recovered from a disk
//! - `submissions`: the messages of workloads
//! - `answers`: what clients tell the steps that publish, which a silent run replays
//! - `expanding`: compact records, for adversaries
//! - `readers`, `archive`: the applications of readers, and an archive's folder and web server
//! - `migration`: a start from state format 1
//! - `checkpoints`: what members send to the witnesses of their audit logs
#![forbid(unsafe_code)]

use core::ops::Range;
use core::time::Duration;
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::BufWriter;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use futures_channel::oneshot;
use futures_util::future::{Either, join_all, select};
use openraft_rt::AsyncRuntime;
use zipnet_core::checks::Check;
use zipnet_core::committee::{self, MACHINE_VERSION};
use zipnet_core::machine::RequestId;
use zipnet_core::types::id::{Digest, LogId, PeerId, Round};
use zipnet_core::types::time::Time;
use zipnet_core::wire::WIRE_VERSION;
use zipnet_node::config::Build;
use zipnet_node::node::{Exit, Handle};
use zipnet_node::server::plan::{Plan, Step};
use zipnet_node::status::{self, Status};
use zipnet_node::tuning::Tuning;
use zipnet_node::world::Address;
use zipnet_properties::Seen;
use zipnet_reports_format::{Checkpoint, Counts, RunResult};
use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::node::Role;
use zipnet_scenarios_format::scenario::{Deployment, Resolved};
use zipnet_scenarios_format::value::Span;
use zipnet_scenarios_format::verbs::{Always, Do, FaultDo};
use zipnet_scenarios_format::words::{self, Apply, Deviation, DiskFate, Metric, Word as _};
use zipnet_sim_adversary::{self as adversary, Liar, Overheard, PublicRoundData, Ring, Shown};
use zipnet_sim_engine as engine;
use zipnet_sim_engine::site::cast::{Cast, Hint, NodeId, instance_of};
use zipnet_sim_engine::site::platforms::Platforms;
use zipnet_sim_engine::site::tuning;
use zipnet_sim_engine::site::wires::{self, Paths};
use zipnet_sim_engine::site::{
    Ended, Foreseen, Heard, Judged, Later, NodeFault, Order, Outcome, PlatformChange, Refusal, Retired, Site,
    Started, Stop, Submission, Told, Upgrade, named, round_params,
};
use zipnet_sim_node::defect::{Defect, Defects, Planted};
use zipnet_sim_world::chain::{Log, NodeIndex, Recorder, View};
use zipnet_sim_world::chance::Chance;
use zipnet_sim_world::disk::{Crash, DiskImage, Trouble};
use zipnet_sim_world::network::NetworkConfig;
use zipnet_sim_world::random::{Branch, Random, enter_branch};
use zipnet_sim_world::runtime::{SimRuntime, now};
use zipnet_sim_world::{
    Host, Process, Simulation, WALL_CLOCK_START, decodings, heap, loops, panics, simulate,
};

mod answers;
mod archive;
mod checkpoints;
mod collector;
mod expanding;
mod impostor;
mod inspector;
mod key_scan;
mod late_signatures;
mod ledger;
mod migration;
mod monitoring;
mod node_faults;
mod paths;
mod platforms;
mod readers;
mod remains;
mod start;
mod submissions;
mod traffic;
mod verification;

use answers::Answers;
use archive::Archive;
use collector::Collector;
use late_signatures::LateSignatures;
use ledger::Ledger;
use readers::{Counters, Progress, Sizes};
use remains::Remains;
use submissions::Submissions;

/// The timeout of a status request.
const VIEW_WAIT: Duration = Duration::from_secs(1);

/// How long the tool waits for a server.
const TOOL_WAIT: Duration = Duration::from_secs(60);

/// The time after which all links to a crashed server have timed out, as for a real one.
const DEAD_AFTER: Duration = Duration::from_secs(14);

/// The options of a run besides its scenario and seed. Only `defect`, `branch`, `until` and `endless_poll` change what
/// happens.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// The defect to plant, by name; none in an ordinary run.
    pub defect: Option<String>,
    /// The events to return as text.
    pub window: Option<Range<u64>>,
    /// If set, records only what an outside observer sees, with or without the clients' messages.
    pub outside: Option<Speech>,
    /// Where to write every event as text.
    pub event_log: Option<PathBuf>,
    /// The point from which randomness is reseeded.
    pub branch: Option<Branch>,
    /// The event after which every node is asked for its status.
    pub until: Option<u64>,
    /// Whether the result lists the choices of the run.
    pub choices: bool,
    /// The poll of a node that did not return in an earlier process: see [`loops`]. The run fails there.
    pub endless_poll: Option<u64>,
}

/// Whether clients write what a scenario has them write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Speech {
    /// They do.
    All,
    /// They send cover traffic instead.
    Nobody,
}

/// Runs a scenario with a seed.
///
/// The result lacks what only the caller knows: the file name, the command that reproduces the run, and measured times.
///
/// # Errors
/// If the requested defect does not exist, or the event log cannot be written.
pub fn run(scenario: &Scenario, seed: u64, options: &Options) -> Result<RunResult, String> {
    let mut acts = scenario.steps.iter().flat_map(|step| &step.acts);
    let borrows_answers =
        options.outside == Some(Speech::Nobody) && acts.any(|act| matches!(act.verb, Do::Publish { .. }));
    if !borrows_answers && !borrows_messages(scenario, options) {
        return run_once(scenario, seed, options, None);
    }
    let writes = Options { outside: Some(Speech::All), window: None, event_log: None, ..options.clone() };
    let answers = Answers::default();
    let run = |options| run_once(scenario, seed, options, Some(answers.clone()));
    let (written, results) = decodings::starting_with(Vec::new(), || run(&writes));
    written?;
    decodings::starting_with(results, || run(options)).0
}

/// Whether the run's records hold messages that its clients do not write: see [`decodings`].
fn borrows_messages(scenario: &Scenario, options: &Options) -> bool {
    options.outside == Some(Speech::Nobody)
        && scenario.deployments.iter().any(|deployment| deployment.params.layout == words::Layout::Coded)
}

/// A silent run replays the `answers`, and any other run records them.
fn run_once(
    scenario: &Scenario,
    seed: u64,
    options: &Options,
    answers: Option<Answers>,
) -> Result<RunResult, String> {
    let defect = match &options.defect {
        None => None,
        Some(name) => Some(Defect::named(name).ok_or_else(|| {
            let known: Vec<_> = Defect::names().collect();
            format!("plant the defect {name}: expected one of {}", known.join(", "))
        })?),
    };
    // An earlier run on this thread may have ended in another branch.
    enter_branch(0);
    let resolved = resolve(scenario, seed);
    let mut scenario = Cow::Borrowed(resolved.scenario());
    if let Some(ends) = options.branch.and_then(|branch| Span::from_millis(branch.ends)) {
        let limit = &mut scenario.to_mut().limits.time_limit;
        *limit = ends.min(*limit);
    }
    let scenario = &*scenario;
    let log = match (&options.event_log, &options.window) {
        (Some(path), _) => {
            let file = File::create(path).map_err(|reason| format!("write {}: {reason}", path.display()))?;
            Log::To(Box::new(BufWriter::new(file)))
        }
        (None, Some(window)) => Log::Window(window.clone()),
        (None, None) => Log::Off,
    };
    let disturbance = defect.map(|(defect, _)| disturbance(defect)).unwrap_or_default();
    let recorder = match defect {
        Some((Defect::Tampered(tamper), _)) => Recorder::with_tamper(log, tamper),
        Some(_) | None if options.outside.is_some() => Recorder::with_view(log, View::Outside),
        Some(_) | None => Recorder::new(log),
    };
    if let Some(branch) = options.branch {
        recorder.branch(branch);
    }
    if let Some(event) = options.until {
        recorder.stop_at(event);
    }
    let collector = Collector::new(recorder.clone(), named(scenario));
    if borrows_messages(scenario, options) {
        // Both properties compare records with envelopes, and were already checked in the run in which clients write.
        collector.waive(words::Property::Validity.name());
        collector.waive(words::Property::Model.name());
    }
    let sink = collector.clone();
    let compact_records = scenario.network.compact_records;
    let config = NetworkConfig { model: wires::model(scenario), compact_records, ..NetworkConfig::default() };
    let chance = Chance::new(seed, scenario.choices.as_deref());
    if options.choices {
        chance.record();
    }
    if scenario.thresholds.iter().any(|threshold| threshold.metric.is_of_delivery()) {
        collector.ledger(Ledger::follow_messages);
    }
    let (witness, loop_witness, limit) =
        (collector.clone(), collector.clone(), scenario.limits.compute_limit);
    let run = || {
        simulate(
            chance.clone(),
            config,
            recorder.clone(),
            Arc::new(move |node, now, event| sink.observe(node, now, event)),
            async |simulation| {
                disturbance.iter().for_each(|word| simulation.note(word));
                let mut machines = Machines::new(simulation, collector, scenario);
                if let Some((defect, marker)) = defect {
                    machines.plant(scenario, defect, marker);
                }
                machines.silent = options.outside == Some(Speech::Nobody);
                machines.answers = answers;
                engine::carry_out(scenario, machines, &chance).await
            },
        )
    };
    let run = || loops::witnessed(options.endless_poll, move |kind| loop_witness.loops(kind, limit), run);
    let ended = panics::witnessed(move |said| witness.panicked(&said), run);
    recorder.finish().map_err(|reason| format!("write the event log: {reason}"))?;
    let mut result = ended?.expect("nobody interrupts a simulation");
    result.seed = seed;
    result.window = if options.window.is_some() { recorder.lines() } else { Vec::new() };
    Ok(result)
}

/// Resolves every choice that the seed makes before the run, including the nodes' tuning.
pub fn resolve(scenario: &Scenario, seed: u64) -> Resolved {
    // Mix in the title, so that the same seed gives each scenario of a suite a different tuning.
    engine::resolve(scenario, seed)
        .tuned(|| tuning::draw(&mut Random::new(seed).fork("tuning").fork(&scenario.title)))
}

/// The defects of the simulator itself: text that depends on more than scenario and seed. Within a simulation, the clock
/// and hash maps are the runtime's and are deterministic, so these use sources outside it.
fn disturbance(defect: Defect) -> Vec<String> {
    match defect {
        Defect::WallClock => {
            #[expect(
                clippy::disallowed_methods,
                clippy::disallowed_types,
                reason = "the defect that is planted"
            )]
            let read = std::time::SystemTime::now();
            vec![format!("{read:?}")]
        }
        Defect::MapOrder => {
            #[expect(clippy::disallowed_types, reason = "the defect that is planted")]
            let map: std::collections::HashMap<usize, ()> = (0..16).map(|number| (number, ())).collect();
            map.into_keys().map(|number| number.to_string()).collect()
        }
        Defect::Without(_)
        | Defect::Historic(_)
        | Defect::Leaks(_)
        | Defect::Tampered(_)
        | Defect::Loops(_) => Vec::new(),
    }
}

/// A machine and what is installed on it.
#[derive(Debug)]
struct Machine {
    host: Host,
    build: Build,
    /// The committee of its latest process, if that was a server.
    committee: Option<committee::Config>,
    /// The binary applies commands differently from what its signature declares.
    drifted: bool,
    handle: Option<Handle>,
    process: Option<Process<Exit>>,
    /// How the latest process ended, if it ended by itself.
    exit: Option<Ended>,
    /// The clients that its operator refuses.
    refused: BTreeSet<PeerId>,
    /// A graceful shutdown was requested.
    told_to_stop: bool,
    liar: Liar,
    late: LateSignatures,
    archive: Option<Archive>,
    counters: Counters,
    /// How far it has read, if it is a reader.
    progress: Arc<Mutex<Progress>>,
}

/// All machines.
#[derive(Debug)]
struct Machines {
    simulation: Simulation,
    collector: Collector,
    cast: Cast,
    tuning: Tuning,
    sizes: Sizes,
    machines: Vec<Machine>,
    /// What they run on, if they run in TDX guests.
    platforms: Option<Platforms>,
    planted: Planted,
    /// When gauges were last compared with what servers hold.
    gauged_at: Time,
    /// The node that was queried last.
    queried: NodeId,
    /// The paths last applied to the network.
    paths: Paths,
    /// The nodes that count as faulty because of these paths.
    struck: BTreeSet<NodeId>,
    last_request: u64,
    submissions: Submissions,
    /// Clients send only cover traffic.
    silent: bool,
    /// How many messages were withheld for that reason.
    held_back: u64,
    /// Set for a silent run and the run that it follows.
    answers: Option<Answers>,
    compact_records: bool,
    is_hardened: bool,
    /// The secret of every identity that has run.
    secrets: BTreeMap<PeerId, String>,
    /// Each node's status at the requested event.
    statuses: BTreeMap<String, String>,
    /// Processes started.
    starts: u64,
    /// Machines that lost their power.
    crashes: u64,
}

impl Machines {
    /// Every node of a scenario, none of them running.
    fn new(simulation: Simulation, collector: Collector, scenario: &Scenario) -> Self {
        let cast = Cast::new(scenario, simulation.random("secrets"));
        let acts = scenario.steps.iter().flat_map(|step| &step.acts);
        let deviations = acts.filter_map(|act| match &act.verb {
            Do::Lie { deviation, .. } => Some(*deviation),
            _ => None,
        });
        let deviations: Vec<_> = deviations.collect();
        let listens = deviations.iter().copied().any(adversary::concerns_log);
        let overheard: Vec<_> = cast
            .deployments()
            .iter()
            .map(|_| if listens { Overheard::listening() } else { Overheard::default() })
            .collect();
        let remembers = scenario.faults.iter().any(|fault| matches!(fault.act, FaultDo::Repeat { .. }));
        // Shared among unregistered peers.
        let public_data = PublicRoundData::default();
        let ring = Ring::default();
        let borrows = |one: &Deviation| matches!(one, Deviation::ReplayEvidence | Deviation::ReflectEvidence);
        let replays = deviations.iter().any(borrows);
        let shown = if replays { Shown::noted() } else { Shown::default() };
        let (mut machines, sizes) = (Vec::new(), Sizes::of(scenario.tuning.as_ref()));
        // With the title, the same seed is not thorough in all scenarios of a suite, or in none.
        let looks = simulation.random("looks").fork(&scenario.title);
        // On such a network every node delays the others, even without a fault.
        let slow = wires::model(scenario);
        let slow = slow.bandwidth.is_some() || slow.latency.median() > Duration::from_millis(300);
        for (node, member) in cast.all() {
            let mut host =
                simulation.host(&member.name, Address(format!("{}:7000", member.name)), member.peer);
            let heard = overheard.get(member.home).cloned().unwrap_or_default();
            let follower = collector.clone();
            host.set_follower(Arc::new(move |step| follower.look(node, now(), Seen::Step(step))));
            collector.enrol(cast.subject(node), Remains::new(host.platter().clone(), looks.clone()));
            if slow {
                collector.hindered(node, simulation.now(), "a slow network", false);
            }
            let counters = Counters::new(simulation.recorder().clone(), host.index());
            let archive = || Archive::new(sizes, counters.clone(), &simulation.random("hosting"), node);
            machines.push(Machine {
                host,
                build: build_of(cast.deployment(node)),
                committee: None,
                drifted: false,
                handle: None,
                process: None,
                exit: None,
                refused: BTreeSet::new(),
                told_to_stop: false,
                liar: Liar::new(heard, public_data.clone(), shown.clone(), ring.clone(), remembers),
                late: LateSignatures::default(),
                archive: cast.is_archive(node).then(archive),
                counters,
                progress: Arc::default(),
            });
        }
        collector.look(0, simulation.now(), paths::delays(&wires::model(scenario)));
        if simulation.recorder().view() == View::Outside {
            machines.iter().for_each(|machine| machine.liar.spare_broadcasts());
        }
        Self {
            platforms: Platforms::new(scenario, &cast, &simulation.random("platforms"), WALL_CLOCK_START),
            simulation,
            collector,
            cast,
            tuning: scenario.tuning.as_ref().map(tuning::of).unwrap_or_default(),
            sizes,
            machines,
            planted: Planted::default(),
            gauged_at: Time::default(),
            queried: 0,
            paths: Paths::default(),
            struck: BTreeSet::new(),
            last_request: 0,
            submissions: Submissions::default(),
            silent: false,
            held_back: 0,
            answers: None,
            compact_records: scenario.network.compact_records,
            is_hardened: scenario.hardened,
            secrets: BTreeMap::new(),
            statuses: BTreeMap::new(),
            starts: 0,
            crashes: 0,
        }
    }

    /// Injects a defect at the nodes that the scenario names.
    fn plant(&mut self, scenario: &Scenario, defect: Defect, marker: &str) {
        if matches!(defect, Defect::Tampered(_)) {
            // The simulated network itself changes or reorders a message.
            self.collector.waive(words::Property::Links.name());
            // A note in the event chain would itself change the chain.
            return;
        }
        self.simulation.note(marker);
        // The model check catches most defects at once, but they are injected to see which property detects the harm.
        let model = words::Property::Model;
        let expects_model = scenario.canary.as_ref().is_some_and(|canary| canary.property == model);
        if !expects_model && !scenario.judged_by.iter().flatten().any(|named| *named == model) {
            self.collector.waive(model.name());
        }
        let name = Defect::name(marker);
        let canary = scenario.canary.as_ref().map(|canary| (canary.defect, &canary.nodes));
        let control = scenario.control.as_ref().map(|control| (control.guard, &control.nodes));
        let here = [canary, control].into_iter().flatten().find(|(guard, _)| guard.name() == name);
        let nodes = here.and_then(|(_, nodes)| nodes.as_ref()).map(|nodes| {
            let meant = nodes.0.iter().flat_map(|reference| self.cast.matching(reference));
            meant.map(|node| self.index(node)).collect()
        });
        self.planted = Planted { defect: Some(defect), nodes };
    }

    fn get(&self, node: NodeId) -> &Machine {
        self.machines.get(node).expect("machines are never taken away")
    }

    fn get_mut(&mut self, node: NodeId) -> &mut Machine {
        self.machines.get_mut(node).expect("machines are never taken away")
    }

    /// The node's index on the network.
    fn index(&self, node: NodeId) -> NodeIndex {
        self.get(node).host.index()
    }

    /// Where a node listens.
    fn address(&self, node: NodeId) -> String {
        self.get(node).host.address().to_string()
    }

    /// A fresh request ID.
    fn next_request(&mut self) -> RequestId {
        self.last_request += 1;
        RequestId(self.last_request)
    }

    /// Enters a message that a client is given into the ledger.
    fn offer(&self, node: NodeId, request: RequestId, payload: &[u8]) {
        let machine = self.get(node);
        self.collector.ledger(|ledger| {
            ledger.offer(node, request, &machine.build.params, payload);
            if machine.told_to_stop {
                ledger.interrupt(node);
            }
        });
    }

    /// Ends the wait for a message at its deadline, as the library does. A silent run only wakes the client then.
    fn expire_after(&self, node: NodeId, handle: &Handle, request: RequestId, deadline: Option<Duration>) {
        let Some(deadline) = deadline else { return };
        let (handle, collector, silent) = (handle.clone(), self.collector.clone(), self.silent);
        madsim::task::spawn(async move {
            SimRuntime::sleep(deadline).await;
            if silent {
                wake(&handle);
            } else {
                collector.look(node, now(), Seen::Expires(request));
                handle.expire(request);
            }
        });
    }

    /// Which rules a node enforces.
    fn checks(&self, node: NodeId) -> Defects {
        let machine = self.get(node);
        let planted = self.planted.on(machine.host.index()).with_switch(machine.liar.switch());
        let planted = planted.announcing(machine.liar.announced()).opening_with(machine.liar.openings());
        // The simplest way to diverge is to build a record that no other server builds from the same log.
        if machine.drifted { planted.without(Check::ChainRecords) } else { planted }
    }

    fn cut_off(&mut self, node: NodeId, disk: Crash) {
        let now = self.simulation.now();
        let machine = self.get_mut(node);
        machine.host.resume();
        machine.host.kill(disk);
        machine.archive.iter().for_each(|archive| archive.crash(disk));
        machine.handle = None;
        machine.process = None;
        machine.exit = None;
        self.collector.killed(node, now);
        self.collector.ledger(|ledger| ledger.interrupt(node));
    }

    /// A node's view of its state. None if it does not respond.
    async fn view(&self, node: NodeId, patience: Duration) -> Option<status::View> {
        let handle = self.get(node).handle.clone()?;
        SimRuntime::timeout(patience, handle.view()).await.ok()?
    }
}

impl Site for Machines {
    const LOOK: Duration = Duration::from_millis(100);
    const LINGERS: Duration = Duration::from_secs(120);

    fn cast(&self) -> &Cast {
        &self.cast
    }

    fn cast_mut(&mut self) -> &mut Cast {
        &mut self.cast
    }

    fn now(&self) -> Time {
        self.simulation.now()
    }

    async fn sleep(&mut self, wait: Duration) {
        self.monitor();
        let broken = std::pin::pin!(self.collector.broken());
        let sleep = std::pin::pin!(SimRuntime::sleep(wait));
        let recorder = self.simulation.recorder().clone();
        let reached = std::pin::pin!(recorder.reached());
        if let Either::Left(_) = select(reached, select(broken, sleep)).await {
            let statuses = self.cast.all().map(async |(node, member)| {
                let status = self.status(node).await.map(|status| status.to_string());
                (member.name.clone(), status.unwrap_or_else(|| "does not answer".to_owned()))
            });
            self.statuses = join_all(statuses).await.into_iter().collect();
        }
    }

    fn hear(&mut self) -> Result<Vec<Heard>, Stop> {
        let mut told = self.collector.take().map_err(Stop::Breach)?;
        match &self.answers {
            Some(answers) if self.silent => told.extend(answers.replay_outcomes(self.now())),
            Some(answers) => answers.record_outcomes(self.now(), &told),
            None => {}
        }
        let mut heard: Vec<_> = told
            .into_iter()
            .map(|(node, at, fact)| Heard::Told { node, at, told: Told::Fact(fact) })
            .collect();
        for (node, machine) in self.machines.iter_mut().enumerate() {
            let Some(Exit { code, reason }) = machine.process.as_ref().and_then(Process::take) else {
                continue;
            };
            let code = code.number();
            machine.process = None;
            machine.handle = None;
            machine.exit = Some(Ended { code: Some(code), how: format!("code {code}: {reason}") });
            heard.push(Heard::Ended { node, asked: machine.told_to_stop });
        }
        Ok(heard)
    }

    fn conclude(&mut self) -> Result<(), Stop> {
        Ok(())
    }

    fn is_awaited(&mut self) -> bool {
        false
    }

    fn events(&self) -> u64 {
        self.simulation.recorder().events()
    }

    fn note(&self, text: &str) {
        self.simulation.note(text);
    }

    /// The defect was already injected before the run began.
    fn plant(&mut self, _: &str) -> Result<(), Refusal> {
        Ok(())
    }

    fn is_up(&self, node: NodeId) -> bool {
        self.get(node).process.is_some()
    }

    fn exit(&self, node: NodeId) -> Option<&Ended> {
        self.get(node).exit.as_ref()
    }

    fn start(&mut self, node: NodeId, hint: &Hint) -> Result<Started, Refusal> {
        Ok(self.start_process(node, hint))
    }

    fn terminate(&mut self, node: NodeId) {
        self.collector.ledger(|ledger| ledger.interrupt(node));
        let machine = self.get_mut(node);
        machine.told_to_stop = true;
        if let Some(handle) = &machine.handle {
            handle.stop();
        }
    }

    fn kill(&mut self, node: NodeId) -> Result<(), Stop> {
        self.cut_off(node, Crash::KeepAll);
        Ok(())
    }

    fn arm(&mut self, node: NodeId, operations: u64) -> bool {
        self.get(node).host.platter().arm(operations);
        true
    }

    fn operations(&self, node: NodeId) -> Option<u64> {
        let counts = self.get(node).host.platter().counts();
        Some(counts.writes + counts.syncs)
    }

    fn disarm(&mut self, node: NodeId) {
        self.get(node).host.platter().disarm();
    }

    fn is_frozen(&self, node: NodeId) -> bool {
        self.get(node).host.is_frozen()
    }

    fn crash(&mut self, node: NodeId, disk: DiskFate) -> Result<(), Stop> {
        self.crashes += 1;
        let crash = match disk {
            DiskFate::Torn => Crash::Torn,
            DiskFate::Prefix => Crash::Prefix,
            DiskFate::LoseAll => Crash::LoseAll,
            DiskFate::KeepAll => Crash::KeepAll,
        };
        self.cut_off(node, crash);
        Ok(())
    }

    fn pause(&mut self, node: NodeId) {
        self.collector.paused(node, self.simulation.now(), false);
        self.get_mut(node).host.pause();
    }

    fn resume(&mut self, node: NodeId) {
        self.collector.paused(node, self.simulation.now(), true);
        self.get_mut(node).host.resume();
    }

    fn afflict(&mut self, node: NodeId, node_fault: NodeFault) -> bool {
        self.ail(node, node_fault, true);
        true
    }

    fn cure(&mut self, node: NodeId, node_fault: NodeFault) {
        self.ail(node, node_fault, false);
    }

    fn reset(&mut self, node: NodeId) -> bool {
        self.break_connections(node);
        true
    }

    fn damage(&mut self, node: NodeId, how: words::Damage, pages: u64) -> Result<(), Refusal> {
        self.get(node).host.platter().damage(how, pages);
        Ok(())
    }

    fn change_disk(&mut self, node: NodeId, state: words::Disk) -> Result<(), Refusal> {
        self.collector.hindered(node, self.simulation.now(), "a bad disk", state == words::Disk::Sound);
        self.get(node).host.platter().lie_about_syncs(state == words::Disk::Forgetful);
        self.get(node).host.platter().set_trouble(match state {
            words::Disk::Sound | words::Disk::Forgetful => None,
            words::Disk::Dead => Some(Trouble::Dead),
            words::Disk::Full => Some(Trouble::Full),
            words::Disk::Failing => Some(Trouble::Failing),
        });
        Ok(())
    }

    fn set_clock(&mut self, node: NodeId, seconds: i64) -> bool {
        self.collector.hindered(node, self.simulation.now(), "another time", true);
        self.get(node).host.clock().jump(seconds);
        true
    }

    fn empty_disk(&mut self, node: NodeId) -> Result<(), Stop> {
        self.collector.hindered(node, self.simulation.now(), "a bad disk", true);
        let machine = self.get_mut(node);
        machine.refused.clear();
        machine.archive.iter().for_each(Archive::clear);
        machine.host.platter().replace();
        self.collector.disk_lost(node, self.simulation.now());
        Ok(())
    }

    fn migrate(&mut self, node: NodeId) -> Result<(), Refusal> {
        let machine = self.get(node);
        migration::migrate(machine.host.platter(), machine.committee.clone(), &self.secrets)
            .map_err(|error| Refusal(format!("the state cannot be migrated: {error}")))?;
        self.collector.disk_lost(node, self.simulation.now());
        Ok(())
    }

    fn serve(&mut self, node: NodeId, hosting: words::Hosting) -> Result<(), Refusal> {
        self.archive(node).map(|archive| archive.serve(hosting))
    }

    fn corrupt(&mut self, node: NodeId, what: words::Corruption) -> Result<bool, Refusal> {
        self.corrupt_files(node, what)
    }

    fn delay_signatures(&mut self, node: NodeId, records: u64, lasts: Duration) -> Result<(), Refusal> {
        self.sign_late(node, records, lasts);
        Ok(())
    }

    fn verify_archive(&self, node: NodeId, pins: &[NodeId]) -> Result<u64, String> {
        let (archive, machine) = (self.archive(node).map_err(|_| "is not an archive")?, self.get(node));
        let pins = pins.iter().map(|server| self.cast.peer(*server)).collect();
        verification::verify(archive, &instance_of(self.cast.deployment(node)), machine.build.params, pins)
    }

    fn positions(&self, node: NodeId) -> Result<Vec<(LogId, Round, Digest)>, Refusal> {
        self.saved_positions(node)
    }

    fn caught_up(&self, node: NodeId) -> Result<u64, String> {
        self.gaps_if_caught_up(node)
    }

    fn install(&mut self, node: NodeId, upgrade: &Upgrade) -> Result<(), Refusal> {
        let small = |number: u64| u32::try_from(number).unwrap_or(u32::MAX);
        let mut build = build_of(self.cast.deployment(node));
        if let Some(version) = upgrade.wire_version {
            build.wire_version = u8::try_from(version).unwrap_or(u8::MAX);
        }
        build.machine_version = upgrade.machine_version.map_or(build.machine_version, small);
        build.params = upgrade
            .params(self.cast.deployment(node).params)
            .round()
            .map_err(|_| Refusal("the binary would have invalid round parameters".to_owned()))?;
        let machine = self.get_mut(node);
        machine.build = build;
        machine.drifted = upgrade.apply == Apply::Drifted;
        Ok(())
    }

    async fn platform(&mut self, nodes: &[NodeId], change: &PlatformChange) -> Result<(), Refusal> {
        self.change_platforms(nodes, change).await
    }

    /// A key is copied from the first honest node of its role that is not itself.
    fn deviate(&mut self, node: NodeId, deviation: Deviation) -> Result<bool, Refusal> {
        let member = self.cast.get(node);
        let mut others = self.cast.of_role(member.home, member.role).filter(|other| *other != node);
        let other = others.find(|other| !self.get(*other).liar.is_lying());
        let random = self.simulation.random(&format!("lies {node}"));
        self.get(node).liar.deviate(deviation, other.map(|other| &self.get(other).liar), &random);
        let lies = self.get(node).liar.is_lying();
        self.collector.lies(node, self.simulation.now(), lies);
        Ok(lies)
    }

    fn waive(&mut self, property: &str) {
        self.collector.waive(property);
    }

    fn wire(&mut self, paths: Paths) {
        self.rewire(paths);
    }

    fn keep_history(&mut self, node: NodeId) {
        self.get(node).host.platter().keep_history();
    }

    fn payload_bytes(&self, node: NodeId) -> usize {
        self.get(node).build.params.payload_bytes()
    }

    async fn publish(&mut self, node: NodeId, message: Submission) -> Result<RequestId, String> {
        let Some(handle) = self.get(node).handle.clone() else {
            return Err("take a message, because it is down".to_owned());
        };
        let request = self.next_request();
        let refusal = if self.silent {
            // A query wakes the client and then the engine, as a submission would.
            drop(SimRuntime::timeout(VIEW_WAIT, handle.clients(String::new())).await);
            self.held_back += 1;
            self.answers.as_ref().and_then(Answers::replay_refusal)
        } else {
            self.offer(node, request, &message.payload);
            let answer = SimRuntime::timeout(VIEW_WAIT, handle.submit(request, message.payload)).await;
            // A frozen client accepts it when it resumes.
            let refusal = answer.ok().flatten().and_then(Result::err).map(|error| error.to_string());
            if let Some(answers) = &self.answers {
                answers.record_refusal(refusal.clone());
            }
            refusal
        };
        if let Some(error) = refusal {
            return Err(format!("take the message: {error}"));
        }
        self.expire_after(node, &handle, request, message.deadline);
        Ok(request)
    }

    fn chat(&mut self, node: NodeId, Submission { payload, deadline }: Submission) {
        let Some(handle) = self.get(node).handle.clone() else { return };
        let request = self.next_request();
        self.expire_after(node, &handle, request, deadline);
        if self.silent {
            wake(&handle);
            self.held_back += 1;
        } else {
            self.offer(node, request, &payload);
            self.submissions.submit(handle, request, payload);
        }
    }

    /// A server's refused clients persist, as they would in its file, even while it is down.
    async fn order(&mut self, server: NodeId, order: &Order) -> Result<(), String> {
        let machine = self.get_mut(server);
        match *order {
            Order::Approve(aggregator) => {
                let handle = machine.handle.as_ref().ok_or("it is down")?;
                handle.approve(aggregator);
            }
            Order::Refuse { client, withdraw } => {
                if withdraw {
                    machine.refused.remove(&client);
                } else {
                    machine.refused.insert(client);
                }
                if let Some(handle) = &machine.handle {
                    handle.refuse(machine.refused.clone());
                }
            }
            Order::Transfer(to) => {
                let handle = machine.handle.clone().ok_or("it is down")?;
                self.collector.look(server, self.now(), Seen::HandsOver);
                let answer = SimRuntime::timeout(VIEW_WAIT, handle.transfer_leadership(to)).await;
                answer
                    .ok()
                    .flatten()
                    .ok_or("it does not answer")?
                    .map_err(|why| format!("failed to {why}"))?;
            }
        }
        Ok(())
    }

    /// The command links with the aggregators and one server. The others get the statement from these.
    fn publish_statement(&mut self, operator: NodeId, servers: &[NodeId]) -> Later<Result<(), String>> {
        let machines = &self.machines;
        let statement =
            self.cast.sign_statement(operator, servers, &|node| machines[node].host.address().to_string());
        self.collector.look(operator, self.now(), Seen::Declared(&statement));
        let running = |role| {
            self.cast
                .of_role(self.cast.get(operator).home, role)
                .filter_map(|node| self.get(node).handle.clone())
        };
        let handles: Vec<_> = running(Role::Server).take(1).chain(running(Role::Aggregator)).collect();
        let (tell, mut told) = oneshot::channel();
        madsim::task::spawn(async move {
            let offers = handles
                .iter()
                .map(|it| SimRuntime::timeout(TOOL_WAIT, it.offer_statement(statement.clone())));
            let is_taken = join_all(offers).await.iter().any(|answer| matches!(answer, Ok(Some(Ok(_)))));
            drop(tell.send(is_taken.then_some(()).ok_or_else(|| "no node took the statement".to_owned())));
        });
        Later::Soon(Box::new(move || told.try_recv().ok().flatten()))
    }

    fn allow_clients(&mut self, node: NodeId, clients: BTreeSet<PeerId>) -> Result<(), Stop> {
        if let Some(handle) = &self.get(node).handle {
            handle.allow_clients(clients);
        }
        Ok(())
    }

    fn allow_servers(&mut self, node: NodeId, servers: BTreeSet<PeerId>) -> Result<(), Stop> {
        if let Some(handle) = &self.get(node).handle {
            self.collector.look(node, self.simulation.now(), Seen::AllowsServers(&servers));
            handle.allow_servers(servers);
        }
        Ok(())
    }

    async fn retire(&mut self, asked: NodeId, dead: Option<PeerId>) -> Later<Retired> {
        let silent = Retired::NotAsked(format!("{} does not answer", self.cast.name(asked)));
        let Some(handle) = self.get(asked).handle.clone() else { return Later::Now(silent) };
        let checks = self.checks(asked);
        let (tell, mut told) = oneshot::channel();
        madsim::task::spawn(async move {
            let answer = handle.retire(dead, SimRuntime::sleep(DEAD_AFTER), &checks);
            let answer = SimRuntime::timeout(TOOL_WAIT, answer).await.ok().flatten();
            drop(tell.send(match answer {
                Some(Ok(_)) => Retired::Agreed,
                Some(Err(refusal)) => Retired::Refused {
                    reason: Some(refusal.why.name().to_owned()),
                    text: refusal.to_string(),
                },
                None => silent,
            }));
        });
        Later::Soon(Box::new(move || told.try_recv().ok().flatten()))
    }

    async fn status(&self, node: NodeId) -> Option<Status> {
        self.view(node, VIEW_WAIT).await.as_ref().map(Status::of)
    }

    async fn readiness(&self, node: NodeId) -> Result<(bool, String), String> {
        let status = self.status(node).await.ok_or("does not answer")?;
        let readiness = status.readiness();
        Ok((readiness.is_ok(), readiness.err().unwrap_or_default().join("; ")))
    }

    async fn plan(&self, node: NodeId, step: words::Plan, server: PeerId) -> Result<Foreseen, String> {
        let step = match step {
            words::Plan::Stop => Step::Stop(server),
            words::Plan::ReplaceDisk => Step::ReplaceDisk(server),
            words::Plan::Remove => Step::Remove(server),
            words::Plan::Add => Step::Add,
        };
        let view = self.view(node, VIEW_WAIT).await.ok_or("does not answer")?;
        let plan = Plan::of(&view, step);
        let rounds = serde_json::to_value(plan.rounds).ok().and_then(|said| said.as_str().map(str::to_owned));
        let consequences = plan.consequences.iter().map(ToString::to_string).collect();
        Ok(Foreseen { rounds: rounds.unwrap_or_default(), consequences })
    }

    async fn group(&self, node: NodeId) -> Option<String> {
        self.collector.group(node).map(|group| group.to_string())
    }

    fn metric(&self, node: NodeId, name: &str) -> Option<u64> {
        if let Some(count) = self.get(node).counters.get(name) {
            return self.cast.reads(node).then_some(count * 1_000);
        }
        let now = self.simulation.now();
        self.collector.metrics(node, |metrics| {
            if name == Metric::RoundStalled.name() {
                u64::try_from(metrics.stalled(now).as_millis()).unwrap_or(u64::MAX)
            } else {
                metrics.total(name).saturating_mul(1_000)
            }
        })
    }

    fn left_on_disk(&self, node: NodeId) -> Result<Option<String>, String> {
        let left = self.get(node).host.platter().names();
        Ok(Some(left.join(", ")).filter(|_| !left.is_empty()))
    }

    fn scan_for_keys(&self, node: NodeId) -> Later<Judged> {
        let host = &self.get(node).host;
        let found = key_scan::scan(host, &self.collector.announced(host.peer()));
        Later::Now(match found {
            Ok(()) => Judged::Holds,
            Err(how) => Judged::Fails { node: Some(node), how: format!("{} {how}", self.cast.name(node)) },
        })
    }

    fn writes_were_lost(&self) -> bool {
        self.machines.iter().any(|machine| machine.host.platter().counts().lost > 0)
    }

    fn left_out(&self) -> Vec<String> {
        Vec::new()
    }

    fn cannot_tell(&self, always: &Always) -> Option<&'static str> {
        // Without messages there are fewer cases to check, which must not distinguish the two runs.
        self.collector.cannot_tell(always.verb()).filter(|_| !self.silent)
    }

    fn more(&self) -> Option<String> {
        None
    }

    fn counted(&self) -> (Counts, BTreeMap<String, u64>) {
        let network = self.simulation.network().counts();
        let disks = || self.machines.iter().map(|machine| machine.host.platter());
        let counts = Counts {
            timers: self.simulation.recorder().timers(),
            writes: disks().map(|disk| disk.counts().writes).sum(),
            syncs: disks().map(|disk| disk.counts().syncs).sum(),
            written_bytes: disks().map(|disk| disk.counts().bytes).sum(),
            kept_bytes: disks().map(DiskImage::kept_bytes).sum(),
            sent_bytes: network.sent_bytes,
            dials: network.connected + network.unreachable,
            messages: network.delivered,
            drops: network.dropped,
            duplicates: network.duplicated,
            crashes: self.crashes,
            starts: self.starts,
            ..Counts::default()
        };
        (counts, self.simulation.network().sent())
    }

    /// Measures the memory of a process as the amount that ending it frees.
    async fn weigh(&mut self, counts: &mut Counts) {
        let settle = || SimRuntime::sleep(Duration::from_millis(1));
        self.machines.iter().for_each(|machine| machine.host.pause());
        self.machines.iter().for_each(|machine| machine.host.unplug());
        settle().await;
        let Counts { server_kib, aggregator_kib, client_kib, .. } = counts;
        for (role, kib) in
            [(Role::Server, server_kib), (Role::Aggregator, aggregator_kib), (Role::Client, client_kib)]
        {
            let end = async {
                self.cast.of_role(0, role).for_each(|node| self.get(node).host.end_tasks());
                settle().await;
            };
            *kib = heap::freed_kib(end).await;
        }
    }

    /// A run that is compared with a silent one repeats a run whose end has been checked.
    fn begin_ending(&mut self) -> bool {
        self.collector.ledger(Ledger::settle);
        self.simulation.recorder().view() == View::Whole
    }

    fn is_repeat(&self, header: &Digest) -> bool {
        self.collector.ledger(|ledger| ledger.is_repeat(header))
    }

    fn outcome(&self) -> Outcome {
        let recorder = self.simulation.recorder();
        recorder.seal();
        let hex = |chain: [u8; 32]| blake3::Hash::from_bytes(chain).to_hex().to_string();
        let checkpoints = recorder.checkpoints().into_iter().map(|checkpoint| Checkpoint {
            events: checkpoint.events,
            at_ns: checkpoint.time.0,
            chain: hex(checkpoint.chain),
        });
        Outcome {
            live: false,
            chain: hex(recorder.chain()),
            events: recorder.events(),
            checkpoints: checkpoints.collect(),
            crowds: self.collector.crowds().into_iter().collect(),
            verdicts: self.collector.ledger(|ledger| ledger.verdicts()),
            delivery: self.collector.ledger(|ledger| ledger.delivery()),
            checked: self.collector.cases(),
            held_back: self.held_back,
            statuses: self.statuses.clone(),
        }
    }
}

/// Wakes a client as a submission or a deadline would. Clients ignore this command.
fn wake(client: &Handle) {
    client.refuse(BTreeSet::new());
}

/// What the binaries of a deployment are built as.
fn build_of(deployment: &Deployment) -> Build {
    Build { params: round_params(deployment), wire_version: WIRE_VERSION, machine_version: MACHINE_VERSION }
}
