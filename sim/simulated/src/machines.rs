//! The state of the machines, and how they are set up for a scenario.

use core::time::Duration;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::{Arc, Mutex};

use openraft_rt::AsyncRuntime;
use zipnet_core::checks::Check;
use zipnet_core::committee::{self, MACHINE_VERSION};
use zipnet_core::types::id::{PeerId, Role};
use zipnet_core::types::time::Time;
use zipnet_core::wire::WIRE_VERSION;
use zipnet_link::config::Build;
use zipnet_link::config::tuning::Tuning;
use zipnet_link::connection::transport::Address;
use zipnet_link::control::{Exit, Handle};
use zipnet_link::status;
use zipnet_properties::Seen;
use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::scenario::Deployment;
use zipnet_scenarios_format::verbs::{Do, FaultDo};
use zipnet_scenarios_format::words::{self, Deviation, Word as _};
use zipnet_sim_adversary::{self as adversary, Liar, Overheard, PublicRoundData, Ring, Shown};
use zipnet_sim_engine::site::cast::{Cast, NodeId};
use zipnet_sim_engine::site::platforms::Platforms;
use zipnet_sim_engine::site::wires::{self, Paths};
use zipnet_sim_engine::site::{Ended, round_params, tuning};
use zipnet_sim_node::defect::{Defect, Defects, Planted};
use zipnet_sim_world::chain::{NodeIndex, View};
use zipnet_sim_world::disk::Crash;
use zipnet_sim_world::runtime::{SimRuntime, now};
use zipnet_sim_world::{Host, Process, Simulation, WALL_CLOCK_START};

use crate::activity::Activity;
use crate::answers::Answers;
use crate::archive::Archive;
use crate::collector::Collector;
use crate::descriptions::Descriptions;
use crate::late_signatures::LateSignatures;
use crate::paths;
use crate::previous::{self, Release};
use crate::readers::{Counters, Progress, Sizes};
use crate::remains::Remains;
use crate::shells::{Admin, Shell};
use crate::submissions::Submissions;

/// The timeout of a status request.
pub(crate) const VIEW_WAIT: Duration = Duration::from_secs(1);

/// A machine and what is installed on it.
#[derive(Debug)]
pub(crate) struct Machine {
    pub(crate) host: Host,
    pub(crate) build: Build,
    /// The committee of its latest process, if that was a server.
    pub(crate) committee: Option<committee::Config>,
    /// The binary applies commands differently from what its signature declares.
    pub(crate) drifted: bool,
    pub(crate) handle: Option<Handle>,
    pub(crate) process: Option<Process<Exit>>,
    /// Its latest process, if that was of the previous release.
    pub(crate) previous: Option<Arc<dyn previous::Process>>,
    /// How the latest process ended, if it ended by itself.
    pub(crate) exit: Option<Ended>,
    /// The clients that its operator refuses.
    pub(crate) refused: Rc<RefCell<BTreeSet<PeerId>>>,
    /// How commands reach its latest process.
    pub(crate) admin: Option<Admin>,
    /// A graceful shutdown was requested.
    pub(crate) told_to_stop: bool,
    /// When the platform has answered the latest process's first request for a quote, at the latest.
    pub(crate) quoted_by: Time,
    pub(crate) liar: Liar,
    pub(crate) late: LateSignatures,
    /// After a full disk: for how many more monitoring intervals without a fault its statements may be unsaved.
    pub(crate) unsaved_intervals: u8,
    pub(crate) archive: Option<Archive>,
    /// The folder in which an aggregator keeps its history.
    pub(crate) history: Option<Archive>,
    pub(crate) counters: Counters,
    /// How far it has read, if it is a reader.
    pub(crate) progress: Arc<Mutex<Progress>>,
}

/// All machines.
#[derive(Debug)]
pub(crate) struct Machines {
    pub(crate) simulation: Simulation,
    pub(crate) collector: Collector,
    pub(crate) cast: Cast,
    pub(crate) tuning: Tuning,
    pub(crate) sizes: Sizes,
    pub(crate) descriptions: Descriptions,
    pub(crate) shell: Shell,
    pub(crate) machines: Vec<Machine>,
    /// What they run on, if they run in TDX guests.
    pub(crate) platforms: Option<Platforms>,
    pub(crate) planted: Planted,
    /// When gauges were last compared with what servers hold.
    pub(crate) gauged_at: Time,
    /// The node that was queried last.
    pub(crate) queried: NodeId,
    /// The paths last applied to the network.
    pub(crate) paths: Paths,
    /// The nodes that count as faulty because of these paths.
    pub(crate) struck: BTreeSet<NodeId>,
    /// The nodes that count as faulty because a link of theirs is backed up, and until when.
    pub(crate) backed_up: BTreeMap<NodeId, Time>,
    pub(crate) last_request: u64,
    pub(crate) submissions: Submissions,
    /// Whether an `upgrade` has stood for another release, and not only for other round parameters.
    pub(crate) has_imitated_upgrade: bool,
    /// Set if nodes may run the previous release.
    pub(crate) release: Option<&'static dyn Release>,
    /// Clients send only cover traffic.
    pub(crate) silent: bool,
    /// How many messages were withheld for that reason.
    pub(crate) held_back: u64,
    /// Set for a silent run and the run that it follows.
    pub(crate) answers: Option<Answers>,
    pub(crate) compact_records: bool,
    /// Whether the links of clients and readers behave as over TCP.
    pub(crate) orders_clients: bool,
    pub(crate) is_hardened: bool,
    /// Whether any step runs a command.
    pub(crate) has_commands: bool,
    /// The secret of every identity that has run.
    pub(crate) secrets: BTreeMap<PeerId, String>,
    /// Each node's status at the requested event.
    pub(crate) statuses: BTreeMap<String, String>,
    /// Processes started.
    pub(crate) starts: u64,
    /// Machines that lost their power.
    pub(crate) crashes: u64,
}

impl Machines {
    /// Every node of a scenario, none of them running.
    pub(crate) fn new(simulation: Simulation, collector: Collector, scenario: &Scenario) -> Self {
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
        let recorded = adversary::Recorded::for_deviations(&deviations);
        let (mut machines, sizes) = (Vec::new(), Sizes::of(scenario.tuning.as_ref()));
        // With the title, the same seed is not thorough in all scenarios of a suite, or in none.
        let looks = simulation.random("looks").fork(&scenario.title);
        // On such a network every node delays the others, even without a fault.
        let slow = wires::model(scenario).latency.median() > Duration::from_millis(300);
        collector.activity(|activity| *activity = Activity::new(&cast, &wires::model(scenario).latency));
        for (node, member) in cast.all() {
            let mut host = simulation.host(&member.name, Address(first_address(&cast, node)), member.peer);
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
                previous: None,
                exit: None,
                refused: Rc::default(),
                admin: None,
                told_to_stop: false,
                quoted_by: Time::default(),
                liar: Liar::new(heard, public_data.clone(), shown.clone(), ring.clone(), remembers)
                    .sharing(recorded.clone()),
                late: LateSignatures::default(),
                unsaved_intervals: 0,
                archive: cast.is_archive(node).then(archive),
                history: (cast.get(node).role == Role::Aggregator).then(|| Archive::plain(sizes)),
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
            descriptions: Descriptions::default(),
            shell: Shell::default(),
            machines,
            planted: Planted::default(),
            gauged_at: Time::default(),
            queried: 0,
            paths: Paths::default(),
            struck: BTreeSet::new(),
            backed_up: BTreeMap::new(),
            last_request: 0,
            submissions: Submissions::default(),
            silent: false,
            held_back: 0,
            has_imitated_upgrade: false,
            release: None,
            answers: None,
            compact_records: scenario.network.compact_records,
            orders_clients: scenario.network.ordered,
            is_hardened: scenario.hardened,
            has_commands: scenario.scripts().next().is_some(),
            secrets: BTreeMap::new(),
            statuses: BTreeMap::new(),
            starts: 0,
            crashes: 0,
        }
    }

    /// Injects a defect at the nodes that the scenario names.
    pub(crate) fn plant(&mut self, scenario: &Scenario, defect: Defect, marker: &str) {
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

    pub(crate) fn get(&self, node: NodeId) -> &Machine {
        self.machines.get(node).expect("machines are never taken away")
    }

    pub(crate) fn get_mut(&mut self, node: NodeId) -> &mut Machine {
        self.machines.get_mut(node).expect("machines are never taken away")
    }

    /// The node's index on the network.
    pub(crate) fn index(&self, node: NodeId) -> NodeIndex {
        self.get(node).host.index()
    }

    /// Where a node listens.
    pub(crate) fn address(&self, node: NodeId) -> String {
        self.get(node).host.address().to_string()
    }

    /// Which rules a node enforces.
    pub(crate) fn checks(&self, node: NodeId) -> Defects {
        let machine = self.get(node);
        let planted = self.planted.on(machine.host.index()).with_switch(machine.liar.switch());
        let planted = planted.announcing(machine.liar.announced()).opening_with(machine.liar.openings());
        // The simplest way to diverge is to build a record that no other server builds from the same log.
        if machine.drifted { planted.without(Check::ChainRecords) } else { planted }
    }

    pub(crate) fn cut_off(&mut self, node: NodeId, disk: Crash) {
        let now = self.simulation.now();
        let machine = self.get_mut(node);
        machine.host.resume();
        machine.host.kill(disk);
        machine.archive.iter().chain(&machine.history).for_each(|archive| archive.crash(disk));
        machine.handle = None;
        machine.process = None;
        machine.exit = None;
        self.collector.killed(node, now);
        self.collector.ledger(|ledger| ledger.interrupt(node));
    }

    /// A node's view of its state. None if it does not respond.
    pub(crate) async fn view(&self, node: NodeId, patience: Duration) -> Option<status::View> {
        let handle = self.get(node).handle.clone()?;
        let view = SimRuntime::timeout(patience, handle.view()).await.ok()??;
        self.collector.shows(node, self.simulation.now(), &view);
        Some(view)
    }
}

/// Where a node listens unless a step has moved it.
pub(crate) fn first_address(cast: &Cast, node: NodeId) -> String {
    format!("{}:7000", cast.name(node))
}

/// What the binaries of a deployment are built as.
pub(crate) fn build_of(deployment: &Deployment) -> Build {
    Build { params: round_params(deployment), wire_version: WIRE_VERSION, machine_version: MACHINE_VERSION }
}
