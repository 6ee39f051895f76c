//! The state of the machines, and the reading of their output.

use core::time::Duration;
use std::io;
use std::path::{Path, PathBuf};

use serde::Deserialize;
use zipnet_core::layout::params::RoundParams;
use zipnet_core::machine::{Outcome as Fate, RequestId};
use zipnet_facts::Fact;
use zipnet_properties::{Seen, Setting, Subject, Violation, Watch};
use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::node::Role;
use zipnet_scenarios_format::verbs::FaultDo;
use zipnet_sim_engine::site::cast::{self, Cast, NodeId, instance_of};
use zipnet_sim_engine::site::{
    Breach, Ended, NodeEvent, NodeReport, Refusal, Site as _, Stop, Submission, named, round_params, wires,
};
use zipnet_sim_world::random::Random;

use super::admin::{self, Answer};
use super::broadcast::Broadcasts;
use super::build::{self, Binaries, Build};
use super::guest::Guests;
use super::key_scan::KeyScan;
use super::line::Line;
use super::log_leaks::{self, LogLeakCheck};
use super::process::Process;
use super::proxy::NetworkProxy;
use super::reader::Reader;
use super::run::Interrupt;
use super::site::shells::Shell;
use super::tail::Tail;
use crate::stopwatch::Stopwatch;

/// The timeout of a status request.
const PATIENCE: Duration = Duration::from_secs(1);

/// A machine and what is installed on it.
#[derive(Debug)]
pub(super) struct Machine {
    /// The build that is installed.
    pub(super) build: Build,
    /// The round parameters that its settings select.
    pub(super) params: RoundParams,
    /// The folder of the installed binaries, if an `upgrade` has installed the new ones.
    pub(super) new_release: Option<PathBuf>,
    /// Its state folder.
    pub(super) state: PathBuf,
    pub(super) stdout: PathBuf,
    pub(super) log: Tail,
    pub(super) process: Option<Process>,
    /// The sequence number of its latest process, among all processes of the run.
    pub(super) number: u64,
    /// How the latest process ended, if it ended by itself.
    pub(super) exit: Option<Ended>,
    /// A graceful shutdown was requested.
    pub(super) told_to_stop: bool,
    pub(super) subject: Subject,
    /// Its collected disk contents, if a check will scan them.
    pub(super) key_scan: Option<KeyScan>,
}

/// All machines.
#[derive(Debug)]
pub(super) struct Machines<'a> {
    pub(super) interrupt: &'a Interrupt,
    pub(super) watch: Stopwatch,
    pub(super) cast: Cast,
    pub(super) machines: Vec<Machine>,
    /// What they run on, if any runs in a TDX guest.
    pub(super) guests: Option<Guests>,
    pub(super) binaries: Binaries,
    pub(super) logs: PathBuf,
    pub(super) shell: Shell,
    /// The network between them.
    pub(super) proxy: NetworkProxy,
    /// By deployment.
    pub(super) readers: Vec<Reader>,
    pub(super) properties: Watch,
    pub(super) broadcasts: Broadcasts,
    pub(super) log_leaks: LogLeakCheck,
    /// Events that were collected and not yet passed to the engine.
    pub(super) heard: Vec<NodeEvent>,
    /// Lines that were printed.
    pub(super) lines: u64,
    pub(super) left_out: Vec<String>,
    /// Whether a process has been started from the new binaries.
    pub(super) has_run_new_release: bool,
    /// Processes started.
    pub(super) starts: u64,
    /// Processes that were killed in place of a power failure.
    pub(super) crashes: u64,
}

impl<'a> Machines<'a> {
    /// Every node of a scenario, none of them running. State goes below `state`, what they print into `logs`.
    ///
    /// # Errors
    /// If their network cannot be set up.
    pub(super) fn new(
        scenario: &Scenario,
        random: &Random,
        binaries: &Binaries,
        state: &Path,
        logs: &Path,
        interrupt: &'a Interrupt,
    ) -> io::Result<Self> {
        let mut cast = Cast::new(scenario, random.fork("secrets"));
        if binaries.rehearses_release() {
            cast.keep_old_descriptors();
        }
        // Readers take the network indices after all nodes.
        let proxy =
            NetworkProxy::start(cast.len() + scenario.deployments.len(), wires::model(scenario), random)?;
        let mut readers = Vec::new();
        for (home, deployment) in scenario.deployments.iter().enumerate() {
            let name = if home == 0 { "reader".to_owned() } else { format!("{}-reader", deployment.name) };
            let (folder, env) = (binaries.folder(), build::settings(round_params(deployment)));
            let (instance, listens) = (instance_of(deployment), proxy.listens(cast.len() + home));
            let mut reader = Reader::new(&name, &instance, folder, env, listens, state, logs);
            if let Some(secret) = cast.reader_secret(home) {
                reader.give_key(&secret)?;
            }
            readers.push(reader);
        }
        let shell = Shell::new(state)?;
        let machine = |(node, member): (NodeId, &cast::Member)| Machine {
            build: binaries.own(),
            params: round_params(cast.deployment(node)),
            new_release: None,
            state: shell.layout().state(&cast, node),
            stdout: logs.join(format!("{}.out", member.name)),
            log: Tail::new(logs.join(format!("{}.log", member.name))),
            process: None,
            number: 0,
            exit: None,
            told_to_stop: false,
            subject: cast.subject(node),
            key_scan: None,
        };
        let is_uncontrolled = |act: &FaultDo| {
            !matches!(
                act,
                FaultDo::Crash { at_operation: None, .. }
                    | FaultDo::Partition { .. }
                    | FaultDo::Slow { .. }
                    | FaultDo::Lossy { .. }
                    | FaultDo::Narrow { .. }
                    | FaultDo::Pause { .. }
            )
        };
        let uncontrolled = scenario.faults.iter().filter(|fault| is_uncontrolled(&fault.act));
        Ok(Self {
            interrupt,
            watch: Stopwatch::start(),
            machines: cast.all().map(machine).collect(),
            guests: Guests::new(scenario, &cast, random, &state.join("guests")),
            cast,
            binaries: binaries.clone(),
            logs: logs.to_owned(),
            shell,
            proxy,
            readers,
            properties: Watch::new(named(scenario)),
            broadcasts: Broadcasts::new(scenario.deployments.iter().map(|it| it.params.layout).collect()),
            log_leaks: LogLeakCheck::default(),
            heard: Vec::new(),
            lines: 0,
            left_out: uncontrolled
                .map(|fault| format!("the fault {} ({})", fault.id, fault.act.verb()))
                .chain(scenario.tuning.as_ref().map(|_| "the tuning of nodes".to_owned()))
                .chain(scenario.network.ordered.then(|| "the ordered links of clients".to_owned()))
                .collect(),
            has_run_new_release: false,
            starts: 0,
            crashes: 0,
        })
    }

    pub(super) fn get(&self, node: NodeId) -> &Machine {
        self.machines.get(node).expect("machines are never taken away")
    }

    pub(super) fn get_mut(&mut self, node: NodeId) -> &mut Machine {
        self.machines.get_mut(node).expect("machines are never taken away")
    }

    /// Records that a simulation-only action was skipped.
    pub(super) fn leave_out(&mut self, what: String) {
        if !self.left_out.contains(&what) {
            self.left_out.push(what);
        }
    }

    /// Refuses a required action that only a simulation supports.
    pub(super) fn uncontrolled(&mut self, what: String) -> Refusal {
        let refusal = Refusal(format!("{what} is not controlled with --live"));
        self.leave_out(what);
        refusal
    }

    /// The folder with the binaries that are installed on a node.
    pub(super) fn binaries_of(&mut self, node: NodeId) -> Result<PathBuf, Refusal> {
        let Machine { build, new_release, .. } = self.get(node);
        match new_release.as_deref().or_else(|| self.binaries.of(*build)) {
            Some(folder) => Ok(folder.to_owned()),
            None => Err(self.uncontrolled(format!("another build of the binaries ({build})"))),
        }
    }

    /// Submits a payload to a client and returns its request ID.
    pub(super) fn hand_over(&mut self, node: NodeId, message: &Submission) -> Result<RequestId, String> {
        if message.deadline.is_some() {
            self.leave_out("the deadline of a message".to_owned());
        }
        if message.withdraw_after.is_some() {
            self.leave_out("the withdrawal of a message".to_owned());
        }
        let payload = message.payload.as_slice();
        self.log_leaks.keep_private(payload);
        self.broadcasts.give(payload);
        match self.ask(node, "/publish", Some(payload)) {
            Some(Answer { status: 202, body }) => {
                let accepted: Accepted = serde_json::from_str(&body).map_err(|reason| {
                    format!("return a valid reply to the message: {reason}: {}", body.trim())
                })?;
                let request = RequestId(accepted.request);
                self.broadcasts.requested(self.get(node).number, request, payload);
                Ok(request)
            }
            Some(Answer { status, body }) => Err(format!("take the message: {status} {}", body.trim())),
            None => Err("answer".to_owned()),
        }
    }

    /// Sends a query or command to the process on a node. None if it is down, frozen, or does not respond.
    pub(super) fn ask(&self, node: NodeId, path: &str, payload: Option<&[u8]>) -> Option<Answer> {
        let machine = self.get(node);
        machine.process.as_ref().filter(|process| !process.paused)?;
        admin::ask(&machine.state, path, payload, PATIENCE).ok()
    }

    /// Processes a node's new log lines. Set `all` if it will print nothing more.
    pub(super) fn read(&mut self, node: NodeId, all: bool) -> Result<(), Stop> {
        let now = self.now();
        let home = self.cast.get(node).home;
        let machine = self.machines.get_mut(node).expect("machines are never taken away");
        let lines = machine.log.lines(all).map_err(|reason| broken("read a node's log", &reason))?;
        for text in lines {
            self.lines += 1;
            if let Some(what) = self.log_leaks.breach(&text) {
                let node = machine.subject.name.clone();
                return Err(Stop::Breach(Box::new(Breach {
                    property: log_leaks::PROPERTY,
                    sentence: log_leaks::SENTENCE,
                    detail: format!("{node} printed {what} into its log"),
                    node,
                    place: None,
                    rule: String::new(),
                    events: Vec::new(),
                })));
            }
            let told = match Line::parse(&text) {
                Some(line) => {
                    NodeReport::Line { event: Some(line.event), text: line.message, fact: line.fact }
                }
                None => NodeReport::Line { event: None, text, fact: None },
            };
            if let Some(fact) = told.fact() {
                match fact {
                    Fact::Up { .. } => {
                        if let Some(process) = &machine.process {
                            let record = self.logs.join(format!("{}.binaries", machine.subject.name));
                            let recorded = process.record_executable(&record);
                            recorded.map_err(|reason| broken("record a node's binary", &reason))?;
                        }
                    }
                    Fact::Published { request, outcome: Fate::Landed, round } => {
                        let name = &machine.subject.name;
                        self.broadcasts.told(machine.number, *request, home, name, *round);
                    }
                    Fact::RoundFinalized { end } | Fact::RoundApplied { end } => {
                        self.broadcasts.finished(home, end.log, end.round);
                    }
                    _ => {}
                }
                let seen = self.properties.see(now, &machine.subject, Seen::Fact(fact));
                seen.map_err(|violation| breach(violation, &machine.subject))?;
                if let Fact::JudgingBy { manifest, .. } = fact
                    && let Some((images, clients)) =
                        self.guests.as_ref().and_then(|guests| guests.admitted(node, *manifest))
                {
                    // This event alone cannot violate a property.
                    drop(self.properties.see(
                        now,
                        &machine.subject,
                        Seen::Setting(Setting::Manifest { images, clients }),
                    ));
                }
            }
            self.heard.push(NodeEvent::Reported { node, at: now, told });
        }
        Ok(())
    }

    /// Passes an event at a node to the property checkers.
    pub(super) fn show(&mut self, node: NodeId, seen: Seen<'_>) -> Result<(), Stop> {
        let (now, machine) = (self.now(), self.machines.get(node));
        let subject = &machine.expect("machines are never taken away").subject;
        self.properties.see(now, subject, seen).map_err(|violation| breach(violation, subject))
    }

    /// Takes in what the readers have printed.
    pub(super) fn read_broadcasts(&mut self) -> Result<(), Stop> {
        let now = self.now();
        for home in 0..self.readers.len() {
            let serving = [Role::Server, Role::Aggregator].into_iter();
            let mut nodes: Vec<_> = serving.flat_map(|role| self.cast.of_role(home, role)).collect();
            nodes.retain(|node| self.get(*node).process.is_some() && !self.cast.is_relay(*node));
            let peers = self.cast.printed(&nodes, &|node| self.proxy.advertises(node).to_string());
            let Some(reader) = self.readers.get_mut(home) else { continue };
            // Commands choose the round parameters.
            if let Some(descriptor) =
                nodes.iter().find_map(|node| self.cast.installed(*node)?.descriptor.as_ref())
            {
                reader.follow(build::settings(descriptor.params));
            }
            let lines = reader.look(now, &peers).map_err(|reason| broken("run a reader", &reason))?;
            for line in lines {
                self.broadcasts.read(home, &line).map_err(Stop::Breach)?;
            }
        }
        Ok(())
    }

    /// Collects the disk contents of a node that has exited, if a check will scan them.
    pub(super) fn collect_disk(&mut self, node: NodeId) -> Result<(), Stop> {
        let peer = self.cast.peer(node);
        let machine = self.get_mut(node);
        let taken = machine.key_scan.as_mut().map(|key_scan| key_scan.take(&machine.state, peer));
        taken.transpose().map(drop).map_err(|reason| broken("read a state folder", &reason))
    }

    /// Whether no other deployment has the name of this one's instance.
    pub(super) fn is_unique(&self, home: usize) -> bool {
        let all = self.cast.deployments();
        let own = all.get(home).map(instance_of);
        all.iter().filter(|other| Some(instance_of(other)) == own).count() == 1
    }
}

/// A client's response when it accepts a message.
#[derive(Deserialize)]
struct Accepted {
    request: u64,
}

/// Stops the run because a property is violated at a node.
fn breach(violation: Violation, subject: &Subject) -> Stop {
    Stop::Breach(Box::new(Breach::of(violation, &subject.name)))
}

/// Stops the run because of an I/O error on the host.
pub(super) fn broken(what: &str, reason: &io::Error) -> Stop {
    Stop::Broken(format!("{what}: {reason}"))
}
