//! Runs a scenario on real processes: real binaries on loopback instead of a simulation.
//!
//! Nodes are observed as an operator observes them: through their logs, their admin responses and their exit status.
//! Time is real, so a seed reproduces a run's random choices but not its events. Simulation-only actions are skipped and
//! reported; a step that needs one ends the run.
//!
//! - `build`: the binaries
//! - `process`, `tail`, `admin`, `line`: one process, its log, and its admin API
//! - `guest`: nodes in mock TDX guests
//! - `proxy`: the network between all machines
//! - `reader`: the process that reads a deployment's broadcasts
//! - `broadcast`, `log_leaks`, `key_scan`: what must hold beside the properties

use core::pin::pin;
use core::sync::atomic::{AtomicBool, Ordering};
use core::task::{Context, Poll, Waker};
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use serde::Deserialize;
use zipnet_core::layout::params::RoundParams;
use zipnet_core::machine::{Outcome as Fate, RequestId};
use zipnet_core::types::id::PeerId;
use zipnet_core::types::time::Time;
use zipnet_facts::{Fact, VARIABLES};
use zipnet_node::config::{Config, read_files};
use zipnet_node::status::Status;
use zipnet_reports::properties::{Seen, Start, Subject, Violation, Watch};
use zipnet_reports::{Counts, RunResult, Verdict};
use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::node::Role;
use zipnet_scenarios_format::verbs::{Always, FaultDo};
use zipnet_scenarios_format::words::{self, Apply, Deviation, DiskFate, Word as _};
use zipnet_sim_engine as engine;
use zipnet_sim_engine::site::cast::{self, Cast, Hint, NodeId, instance_of, list_text};
use zipnet_sim_engine::site::wires::{self, Paths};
use zipnet_sim_engine::site::{
    Breach, Ended, Foreseen, Heard, Judged, Later, NodeFault, Order, Outcome, PlatformChange, Refusal,
    Retired, Site, Started, Stop, Submission, Told, Upgrade, named, round_params,
};
use zipnet_sim_world::chance::Chance;
use zipnet_sim_world::random::Random;

use crate::stopwatch::{Stopwatch, sleep};

mod admin;
mod broadcast;
mod build;
mod guest;
mod hardening;
mod key_scan;
mod line;
mod log_leaks;
pub(crate) mod process;
mod proxy;
mod reader;
mod tail;

pub(crate) use build::{Binaries, build_command};

use admin::Answer;
use broadcast::Broadcasts;
use build::Build;
use guest::Guests;
use key_scan::KeyScan;
use line::Line;
use log_leaks::LogLeakCheck;
use process::Process;
use proxy::NetworkProxy;
use reader::Reader;
use tail::Tail;

/// The timeout of a status request.
const PATIENCE: Duration = Duration::from_secs(1);

/// The timeout of a retirement request: the server waits until its links to dead servers time out.
const RETIRE_PATIENCE: Duration = Duration::from_secs(20);

/// A flag that asks the run to stop.
#[derive(Debug, Default)]
pub(crate) struct Interrupt(AtomicBool);

impl Interrupt {
    /// Asks the run to stop.
    pub(crate) fn raise(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    fn is_raised(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

/// Runs a scenario with a seed. Returns `None` if the run was interrupted.
///
/// The nodes' output goes into `logs`, or else into a folder that is kept only if the run does not pass. The result
/// lacks what only the caller knows: the file name, the command that reproduces the run, and measured times.
///
/// # Errors
/// If this machine cannot run it.
pub(crate) fn run(
    scenario: &Scenario,
    seed: u64,
    binaries: &Binaries,
    logs: Option<&Path>,
    interrupt: &Interrupt,
) -> Result<Option<RunResult>, String> {
    let resolved = engine::resolve(scenario, seed);
    let home = std::env::temp_dir().join(format!("zipnet-live-{}", std::process::id()));
    let own_logs = home.join("logs");
    let (state, kept) = (home.join("state"), logs.unwrap_or(&own_logs));
    // Remove the logs of an earlier run that used this folder.
    drop(fs::remove_dir_all(kept));
    for folder in [&state, kept] {
        fs::create_dir_all(folder).map_err(|reason| format!("make {}: {reason}", folder.display()))?;
    }
    let origin = Random::new(seed);
    let machines = Machines::new(resolved.scenario(), &origin, binaries, &state, kept, interrupt)
        .map_err(|reason| format!("make a network on loopback: {reason}"))?;
    let chance = Chance::new(seed, scenario.choices.as_deref());
    let result = at_once(engine::carry_out(resolved.scenario(), machines, &chance));
    let held = matches!(&result, Ok(Some(result)) if result.verdict == Verdict::Held);
    let over = matches!(&result, Ok(None));
    // Leftover files are harmless.
    drop(fs::remove_dir_all(if held || over || logs.is_some() { &home } else { &state }));
    result.map(|result| result.map(|result| RunResult { seed, ..result }))
}

/// Runs a future that is never pending: everything here waits by blocking.
fn at_once<F: Future>(future: F) -> F::Output {
    match pin!(future).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(output) => output,
        Poll::Pending => unreachable!("whoever waits for processes sleeps"),
    }
}

/// A machine and what is installed on it.
#[derive(Debug)]
struct Machine {
    /// The build that is installed.
    build: Build,
    /// The round parameters that its settings select.
    params: RoundParams,
    /// The folder of the installed binaries, if a patch upgrade has replaced them.
    patched: Option<PathBuf>,
    /// Its state folder.
    state: PathBuf,
    stdout: PathBuf,
    log: Tail,
    process: Option<Process>,
    /// The sequence number of its latest process, among all processes of the run.
    number: u64,
    /// How the latest process ended, if it ended by itself.
    exit: Option<Ended>,
    /// A graceful shutdown was requested.
    told_to_stop: bool,
    subject: Subject,
    /// Its collected disk contents, if a check will scan them.
    key_scan: Option<KeyScan>,
}

/// All machines.
#[derive(Debug)]
struct Machines<'a> {
    interrupt: &'a Interrupt,
    watch: Stopwatch,
    cast: Cast,
    machines: Vec<Machine>,
    /// What they run on, if any runs in a TDX guest.
    guests: Option<Guests>,
    binaries: Binaries,
    logs: PathBuf,
    /// The network between them.
    proxy: NetworkProxy,
    /// By deployment.
    readers: Vec<Reader>,
    properties: Watch,
    broadcasts: Broadcasts,
    log_leaks: LogLeakCheck,
    /// Events that were collected and not yet passed to the engine.
    heard: Vec<Heard>,
    /// Lines that were printed.
    lines: u64,
    left_out: Vec<String>,
    /// Processes started.
    starts: u64,
    /// Processes that were killed in place of a power failure.
    crashes: u64,
}

impl<'a> Machines<'a> {
    /// Every node of a scenario, none of them running. State goes below `state`, what they print into `logs`.
    ///
    /// # Errors
    /// If their network cannot be set up.
    fn new(
        scenario: &Scenario,
        random: &Random,
        binaries: &Binaries,
        state: &Path,
        logs: &Path,
        interrupt: &'a Interrupt,
    ) -> io::Result<Self> {
        let cast = Cast::new(scenario, random.fork("secrets"));
        // Readers take the network indices after all nodes.
        let proxy =
            NetworkProxy::start(cast.len() + scenario.deployments.len(), wires::model(scenario), random)?;
        let mut readers = Vec::new();
        for (home, deployment) in scenario.deployments.iter().enumerate() {
            let name = if home == 0 { "reader".to_owned() } else { format!("{}-reader", deployment.name) };
            let (folder, env) = (binaries.folder(), build::settings(round_params(deployment)));
            let (instance, listens) = (instance_of(deployment), proxy.listens(cast.len() + home));
            readers.push(Reader::new(&name, &instance, folder, env, listens, state, logs));
        }
        let machine = |(node, member): (NodeId, &cast::Member)| Machine {
            build: binaries.own(),
            params: round_params(cast.deployment(node)),
            patched: None,
            state: state.join(&member.name),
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
                .collect(),
            starts: 0,
            crashes: 0,
        })
    }

    fn get(&self, node: NodeId) -> &Machine {
        self.machines.get(node).expect("machines are never taken away")
    }

    fn get_mut(&mut self, node: NodeId) -> &mut Machine {
        self.machines.get_mut(node).expect("machines are never taken away")
    }

    /// Records that a simulation-only action was skipped.
    fn leave_out(&mut self, what: String) {
        if !self.left_out.contains(&what) {
            self.left_out.push(what);
        }
    }

    /// Refuses a required action that only a simulation supports.
    fn uncontrolled(&mut self, what: String) -> Refusal {
        let refusal = Refusal(format!("{what} is not controlled with --live"));
        self.leave_out(what);
        refusal
    }

    /// The folder with the binaries that are installed on a node.
    fn binaries_of(&mut self, node: NodeId) -> Result<PathBuf, Refusal> {
        let Machine { build, patched, .. } = self.get(node);
        match patched.as_deref().or_else(|| self.binaries.of(*build)) {
            Some(folder) => Ok(folder.to_owned()),
            None => Err(self.uncontrolled(format!("another build of the binaries ({build})"))),
        }
    }

    /// Submits a payload to a client and returns its request ID.
    fn hand_over(&mut self, node: NodeId, message: &Submission) -> Result<RequestId, String> {
        if message.deadline.is_some() {
            self.leave_out("the deadline of a message".to_owned());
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
    fn ask(&self, node: NodeId, path: &str, payload: Option<&[u8]>) -> Option<Answer> {
        let machine = self.get(node);
        machine.process.as_ref().filter(|process| !process.paused)?;
        admin::ask(&machine.state, path, payload, PATIENCE).ok()
    }

    /// Processes a node's new log lines. Set `all` if it will print nothing more.
    fn read(&mut self, node: NodeId, all: bool) -> Result<(), Stop> {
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
                Some(line) => Told::Line { event: Some(line.event), text: line.message, fact: line.fact },
                None => Told::Line { event: None, text, fact: None },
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
                    drop(self.properties.see(now, &machine.subject, Seen::Admits { images, clients }));
                }
            }
            self.heard.push(Heard::Told { node, at: now, told });
        }
        Ok(())
    }

    /// Passes an event at a node to the property checkers.
    fn show(&mut self, node: NodeId, seen: Seen<'_>) -> Result<(), Stop> {
        let (now, machine) = (self.now(), self.machines.get(node));
        let subject = &machine.expect("machines are never taken away").subject;
        self.properties.see(now, subject, seen).map_err(|violation| breach(violation, subject))
    }

    /// Takes in what the readers have printed.
    fn read_broadcasts(&mut self) -> Result<(), Stop> {
        let now = self.now();
        for home in 0..self.readers.len() {
            let serving = [Role::Server, Role::Aggregator].into_iter();
            let mut nodes: Vec<_> = serving.flat_map(|role| self.cast.of_role(home, role)).collect();
            nodes.retain(|node| self.get(*node).process.is_some() && !self.cast.is_relay(*node));
            let peers = self.cast.printed(&nodes, &|node| self.proxy.advertises(node).to_string());
            let Some(reader) = self.readers.get_mut(home) else { continue };
            let lines = reader.look(now, &peers).map_err(|reason| broken("run a reader", &reason))?;
            for line in lines {
                self.broadcasts.read(home, &line).map_err(Stop::Breach)?;
            }
        }
        Ok(())
    }

    /// Collects the disk contents of a node that has exited, if a check will scan them.
    fn collect_disk(&mut self, node: NodeId) -> Result<(), Stop> {
        let peer = self.cast.peer(node);
        let machine = self.get_mut(node);
        let taken = machine.key_scan.as_mut().map(|key_scan| key_scan.take(&machine.state, peer));
        taken.transpose().map(drop).map_err(|reason| broken("read a state folder", &reason))
    }

    /// Whether no other deployment has the name of this one's instance.
    fn is_unique(&self, home: usize) -> bool {
        let all = self.cast.deployments();
        let own = all.get(home).map(instance_of);
        all.iter().filter(|other| Some(instance_of(other)) == own).count() == 1
    }
}

impl Site for Machines<'_> {
    const LOOK: Duration = Duration::from_millis(50);
    const LINGERS: Duration = Duration::ZERO;

    fn cast(&self) -> &Cast {
        &self.cast
    }

    fn cast_mut(&mut self) -> &mut Cast {
        &mut self.cast
    }

    fn now(&self) -> Time {
        Time::default().after(self.watch.elapsed())
    }

    async fn sleep(&mut self, wait: Duration) {
        sleep(wait);
    }

    fn hear(&mut self) -> Result<Vec<Heard>, Stop> {
        if self.interrupt.is_raised() {
            return Err(Stop::Interrupted);
        }
        let mut over = BTreeMap::new();
        for (node, machine) in self.machines.iter_mut().enumerate() {
            let Some(process) = &mut machine.process else { continue };
            let Some(how) = process.ended().map_err(|reason| broken("wait for a node", &reason))? else {
                continue;
            };
            machine.process = None;
            machine.exit = Some(Ended { code: how.code(), how: how.to_string() });
            over.insert(node, how);
        }
        for node in 0..self.machines.len() {
            self.read(node, over.contains_key(&node))?;
        }
        self.read_broadcasts()?;
        for (node, how) in over {
            self.show(node, how.code().map_or(Seen::Killed, |code| Seen::Exited { code }))?;
            self.collect_disk(node)?;
            self.heard.push(Heard::Ended { node, asked: self.get(node).told_to_stop });
        }
        Ok(core::mem::take(&mut self.heard))
    }

    fn conclude(&mut self) -> Result<(), Stop> {
        for home in 0..self.cast.deployments().len() {
            if self.is_unique(home) {
                self.broadcasts.judge(home).map_err(Stop::Breach)?;
            }
        }
        Ok(())
    }

    fn is_awaited(&mut self) -> bool {
        self.broadcasts.is_awaited()
    }

    fn events(&self) -> u64 {
        self.lines
    }

    fn note(&self, _: &str) {}

    fn plant(&mut self, defect: &str) -> Result<(), Refusal> {
        Err(self.uncontrolled(format!("the defect {defect}")))
    }

    fn is_up(&self, node: NodeId) -> bool {
        self.get(node).process.is_some()
    }

    fn exit(&self, node: NodeId) -> Option<&Ended> {
        self.get(node).exit.as_ref()
    }

    fn start(&mut self, node: NodeId, hint: &Hint) -> Result<Started, Refusal> {
        let folder = self.binaries_of(node)?;
        let role = self.cast.get(node).role;
        let is_guest = self.guests.as_ref().is_some_and(|guests| guests.has(node));
        let name = if is_guest { guest::BINARY.to_owned() } else { build::binary(role) };
        let binary = folder.join(&name);
        if !binary.is_file() {
            if is_guest {
                self.leave_out("a TDX guest".to_owned());
            }
            let place = folder.display();
            return Err(Refusal(format!(
                "there is no {name} in {place}; build it with `{}`",
                build_command()
            )));
        }
        if self.cast.reads(node) {
            return Err(self.uncontrolled("a reader among the nodes".to_owned()));
        }
        let mut env = self.cast.variables(node, hint, &|node| self.proxy.advertises(node).to_string());
        self.cast.images.boot(node, &mut env);
        env.insert("ZIPNET_LISTEN".to_owned(), self.proxy.listens(node).to_string());
        env.insert("ZIPNET_ADVERTISE".to_owned(), self.proxy.advertises(node).to_string());
        env.insert("ZIPNET_STATE_DIR".to_owned(), self.get(node).state.display().to_string());
        env.insert("ZIPNET_FORMAT".to_owned(), "json".to_owned());
        if role != Role::Client {
            env.insert("ZIPNET_AUDIT_LOG".to_owned(), self.logs.join("audit").display().to_string());
        }
        // The property checkers need log lines of this level.
        env.insert("RUST_LOG".to_owned(), "trace".to_owned());
        env.retain(|_, value| !value.is_empty());
        let params = self.get(node).params;
        env.extend(build::settings(params));
        let node_build = self.get(node).build.node(params);
        for (variable, text) in
            self.cast.files(node, &env, params, &|node| self.proxy.advertises(node).to_string())
        {
            let path = self.put_file(node, variable, &text);
            let path =
                path.map_err(|reason| Refusal(format!("failed to write the file of {variable}: {reason}")))?;
            env.insert(variable.to_owned(), path.display().to_string());
        }
        let (mut image, mut arguments) = (None, Vec::new());
        if let Some(guests) = self.guests.as_mut().filter(|_| is_guest) {
            let gates_clients = env.get("ZIPNET_GATED_CLIENTS").is_some_and(|said| said == "true");
            let begun = guests.begin(node, gates_clients);
            image = begun.map_err(|reason| Refusal(format!("failed to set up a guest: {reason}")))?;
            env.extend(guests.variables(node));
            arguments.extend(guests.arguments(node, role));
        }
        if let Some(message) = env.get("ZIPNET_MESSAGE") {
            self.broadcasts.give(message.as_bytes());
        }
        let confidential = VARIABLES.iter().filter(|variable| variable.holds.is_confidential());
        for secret in confidential.filter_map(|variable| env.get(variable.name)) {
            self.log_leaks.keep_secret(secret);
        }
        self.cast.begins(node, &env);
        self.starts += 1;
        let (peer, number) = (self.cast.peer(node), self.starts);
        // The process itself reports invalid variables.
        let mut read = env.clone();
        read_files(&mut read, |path| fs::read_to_string(path).map_err(|reason| reason.to_string())).ok();
        let config = node_build.and_then(|build| Config::from_env(role, &read, build).ok());
        let config = config.map(|(config, _)| config);
        let group = config.as_ref().and_then(Config::group);
        let server_floor = config.as_ref().and_then(Config::server_floor);
        self.move_server_list(node, &mut env)
            .map_err(|reason| Refusal(format!("failed to write the server allow-list: {reason}")))?;
        let machine = self.get_mut(node);
        machine.exit = None;
        machine.told_to_stop = false;
        machine.number = number;
        machine.subject.peer = peer;
        let arguments: Vec<_> = arguments.iter().map(String::as_str).collect();
        let process = fs::create_dir_all(&machine.state)
            .and_then(|()| Process::start(&binary, &arguments, &env, &machine.stdout, machine.log.path()));
        machine.process = Some(
            process.map_err(|reason| Refusal(format!("failed to start {}: {reason}", binary.display())))?,
        );
        // A start cannot violate a property.
        let reads = self.cast().reads(node);
        drop(self.show(node, Seen::Started(Start { group, reads, server_floor, ..Start::default() })));
        if self.guests.is_some() {
            drop(self.show(node, Seen::Runs { image: image.as_deref() }));
        }
        if env.get(zipnet_facts::variable::GATED_READERS).is_some_and(|said| said == "false") {
            drop(self.show(node, Seen::ExemptsReaders));
        }
        Ok(Started { group, liar: false })
    }

    fn terminate(&mut self, node: NodeId) {
        let machine = self.get_mut(node);
        machine.told_to_stop = true;
        if let Some(process) = &mut machine.process {
            process.terminate();
        }
    }

    fn kill(&mut self, node: NodeId) -> Result<(), Stop> {
        let machine = self.get_mut(node);
        machine.process = None;
        machine.exit = None;
        self.read(node, true)?;
        // The kill may have lost log lines that were not written yet.
        self.show(node, Seen::Fact(&Fact::LinesLost { count: 0 }))?;
        self.show(node, Seen::Killed)?;
        self.collect_disk(node)
    }

    fn arm(&mut self, _: NodeId, _: u64) -> bool {
        false
    }

    fn operations(&self, _: NodeId) -> Option<u64> {
        None
    }

    fn disarm(&mut self, _: NodeId) {}

    fn is_frozen(&self, _: NodeId) -> bool {
        false
    }

    /// A power failure is approximated by killing the process.
    fn crash(&mut self, node: NodeId, disk: DiskFate) -> Result<(), Stop> {
        if disk != DiskFate::KeepAll {
            self.leave_out("the effect of a power failure on a disk".to_owned());
        }
        self.crashes += 1;
        self.kill(node)
    }

    fn pause(&mut self, node: NodeId) {
        if let Some(process) = &mut self.get_mut(node).process {
            process.pause();
        }
    }

    fn resume(&mut self, node: NodeId) {
        if let Some(process) = &mut self.get_mut(node).process {
            process.resume();
        }
    }

    /// A slow disk is skipped too, but counts as injected, so that later random choices match those of a simulation.
    fn afflict(&mut self, _: NodeId, node_fault: NodeFault) -> bool {
        matches!(node_fault, NodeFault::SlowDisk(_))
    }

    fn cure(&mut self, _: NodeId, _: NodeFault) {}

    fn reset(&mut self, _: NodeId) -> bool {
        false
    }

    fn damage(&mut self, _: NodeId, _: words::Damage, _: u64) -> Result<(), Refusal> {
        Err(self.uncontrolled("a disk".to_owned()))
    }

    fn change_disk(&mut self, _: NodeId, _: words::Disk) -> Result<(), Refusal> {
        Err(self.uncontrolled("a disk".to_owned()))
    }

    fn set_clock(&mut self, _: NodeId, _: i64) -> bool {
        false
    }

    fn empty_disk(&mut self, node: NodeId) -> Result<(), Stop> {
        match fs::remove_dir_all(&self.get(node).state) {
            Err(reason) if reason.kind() != io::ErrorKind::NotFound => {
                return Err(broken("wipe a state folder", &reason));
            }
            Ok(()) | Err(_) => {}
        }
        self.show(node, Seen::DiskLost)
    }

    fn install(&mut self, node: NodeId, upgrade: &Upgrade) -> Result<(), Refusal> {
        if upgrade.apply == Apply::Drifted {
            let what = "a build that changes the state differently from what it declares";
            return Err(self.uncontrolled(what.to_owned()));
        }
        let deployment = self.cast.deployment(node);
        if upgrade.params(deployment.params).layout != deployment.params.layout {
            return Err(self.uncontrolled("a change of the layout".to_owned()));
        }
        let params = upgrade.params(deployment.params).round().map_err(Refusal)?;
        let first = self.binaries.own();
        let build = Build {
            wire_version: upgrade.wire_version.unwrap_or(first.wire_version),
            machine_version: upgrade.machine_version.unwrap_or(first.machine_version),
        };
        let is_patch = build == first && params == round_params(deployment) && !upgrade.is_original;
        let patch = self.binaries.patch().filter(|_| is_patch);
        let machine = self.get_mut(node);
        machine.params = params;
        (machine.build, machine.patched) =
            patch.map_or((build, None), |(build, folder)| (build, Some(folder)));
        self.binaries_of(node).map(drop)
    }

    async fn platform(&mut self, nodes: &[NodeId], change: &PlatformChange) -> Result<(), Refusal> {
        if matches!(change, PlatformChange::SkipDays(_)) {
            return Err(self.uncontrolled("the clock".to_owned()));
        }
        let now = self.now();
        self.guests.as_mut().map_or(Ok(()), |guests| guests.change(nodes, change, now))
    }

    fn deviate(&mut self, _: NodeId, _: Deviation) -> Result<bool, Refusal> {
        Err(self.uncontrolled("a Byzantine node".to_owned()))
    }

    fn waive(&mut self, property: &str) {
        self.properties.waive(property);
    }

    fn wire(&mut self, paths: Paths) {
        self.proxy.set(paths);
    }

    fn keep_history(&mut self, node: NodeId) {
        self.get_mut(node).key_scan.get_or_insert_default();
    }

    fn payload_bytes(&self, node: NodeId) -> usize {
        self.get(node).params.payload_bytes()
    }

    async fn publish(&mut self, node: NodeId, message: Submission) -> Result<RequestId, String> {
        self.hand_over(node, &message)
    }

    fn chat(&mut self, node: NodeId, message: Submission) {
        drop(self.hand_over(node, &message));
    }

    async fn order(&mut self, server: NodeId, order: &Order) -> Result<(), String> {
        match self.ask(server, &order.path(), Some(&[])) {
            Some(Answer { status: 200, .. }) => Ok(()),
            Some(Answer { status, body }) => Err(format!("{status} {}", body.trim())),
            None => Err("it does not answer".to_owned()),
        }
    }

    fn publish_statement(&mut self, operator: NodeId, servers: &[NodeId]) -> Later<Result<(), String>> {
        let proxy = &self.proxy;
        let statement =
            self.cast.sign_statement(operator, servers, &|node| proxy.advertises(node).to_string());
        let command = self.publish_command(operator, &statement);
        beside(
            move || command?.output(),
            |output| match output {
                Some(Ok(output)) if output.status.success() => Ok(()),
                Some(Ok(output)) => Err(String::from_utf8_lossy(&output.stderr).trim().to_owned()),
                Some(Err(reason)) => Err(format!("failed to run zipnet descriptor publish: {reason}")),
                None => Err("failed to run zipnet descriptor publish".to_owned()),
            },
        )
    }

    fn equivocate(&mut self, _: NodeId, _: &[NodeId], _: &[NodeId]) -> Result<(), Refusal> {
        Err(self.uncontrolled("two statements with one number".to_owned()))
    }

    fn allow_clients(&mut self, node: NodeId, clients: BTreeSet<PeerId>) -> Result<(), Stop> {
        let written = self.put_file(node, zipnet_facts::variable::ALLOWED_CLIENTS, &list_text(&clients));
        written.map(drop).map_err(|reason| broken("write an allow-list", &reason))
    }

    fn allow_servers(&mut self, node: NodeId, servers: BTreeSet<PeerId>) -> Result<(), Stop> {
        let list = Vec::from_iter(servers.iter().map(PeerId::to_string)).join(",");
        self.put_server_list(node, &list).map_err(|reason| broken("write an allow-list", &reason))?;
        self.show(node, Seen::AllowsServers(&servers))
    }

    async fn retire(&mut self, asked: NodeId, dead: Option<PeerId>) -> Later<Retired> {
        let path = dead.map_or_else(|| "/retire?force=true".to_owned(), |dead| format!("/retire/{dead}"));
        let (name, state) = (self.cast.name(asked).to_owned(), self.get(asked).state.clone());
        beside(
            move || admin::ask(&state, &path, Some(&[]), RETIRE_PATIENCE),
            move |answer| {
                let Some(Ok(Answer { status, body })) = answer else {
                    return Retired::NotAsked(format!("{name} does not answer"));
                };
                let refusal = match status {
                    200 => return Retired::Agreed,
                    409 => serde_json::from_str::<Refused>(&body).ok(),
                    _ => None,
                };
                refusal.map_or_else(
                    || Retired::Refused {
                        reason: None,
                        text: format!("it answers {status}: {}", body.trim()),
                    },
                    |refusal| Retired::Refused { reason: refusal.reason, text: refusal.refused },
                )
            },
        )
    }

    async fn status(&self, node: NodeId) -> Option<Status> {
        let answer = self.ask(node, "/status", None).filter(|answer| answer.status == 200)?;
        serde_json::from_str(&answer.body).ok()
    }

    /// Queries readiness as a probe does.
    async fn readiness(&self, node: NodeId) -> Result<(bool, String), String> {
        let answer = self.ask(node, "/readyz?verbose", None).ok_or("does not answer")?;
        let why = answer.body.trim().replace('\n', "; ");
        match answer.status {
            200 => Ok((true, why)),
            503 => Ok((false, why)),
            other => Err(format!("answers {other} to the readiness check")),
        }
    }

    async fn plan(&self, node: NodeId, step: words::Plan, server: PeerId) -> Result<Foreseen, String> {
        let path = format!("/plan/{}/{server}", step.name());
        let answer = self.ask(node, &path, None).ok_or("does not answer")?;
        serde_json::from_str(&answer.body)
            .map_err(|error| format!("does not return a valid prediction: {error}"))
    }

    async fn group(&self, node: NodeId) -> Option<String> {
        if self.cast.get(node).role != Role::Server {
            return None;
        }
        self.status(node).await?.group
    }

    fn metric(&self, node: NodeId, name: &str) -> Option<u64> {
        let answer = self.ask(node, "/metrics", None).filter(|answer| answer.status == 200)?;
        Some(admin::metric(&answer.body, name))
    }

    fn left_on_disk(&self, node: NodeId) -> Result<Option<String>, String> {
        let unreadable = |reason: io::Error| format!("has a state folder that cannot be read: {reason}");
        match self.get(node).state.read_dir() {
            Ok(mut left) => match left.next() {
                None => Ok(None),
                Some(Ok(file)) => Ok(Some(file.path().display().to_string())),
                Some(Err(reason)) => Err(unreadable(reason)),
            },
            Err(reason) if reason.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(reason) => Err(unreadable(reason)),
        }
    }

    /// Scans the disk contents that were collected each time a process of the node ended.
    fn scan_for_keys(&self, node: NodeId) -> Later<Judged> {
        let key_scan = self.get(node).key_scan.clone().unwrap_or_default();
        if !key_scan.has_keys() {
            let why = "no log on its disk shows which round keys it announced";
            return Later::Now(Judged::Unseen(why.to_owned()));
        }
        let name = self.cast.name(node).to_owned();
        beside(
            move || key_scan.search(),
            move |found| match found {
                Some(None) => Judged::Holds,
                Some(Some(key)) => Judged::Fails {
                    node: Some(node),
                    how: format!("{name} had the private half of the round key {key:?} on its disk"),
                },
                None => Judged::Unseen("the search failed".to_owned()),
            },
        )
    }

    fn writes_were_lost(&self) -> bool {
        false
    }

    fn left_out(&self) -> Vec<String> {
        self.left_out.clone()
    }

    fn cannot_tell(&self, always: &Always) -> Option<&'static str> {
        match always {
            Always::Validity {} if self.broadcasts.are_read() => None,
            Always::Validity {} => Some("no broadcast was read"),
            _ => self.properties.cannot_tell(always.verb()),
        }
    }

    fn more(&self) -> Option<String> {
        Some(format!("logs of all nodes: {}", self.logs.display()))
    }

    fn counted(&self) -> (Counts, BTreeMap<String, u64>) {
        let carried = self.proxy.carried();
        let counts = Counts {
            messages: carried.passed,
            drops: carried.dropped,
            duplicates: carried.repeated,
            crashes: self.crashes,
            starts: self.starts,
            ..Counts::default()
        };
        (counts, BTreeMap::new())
    }

    fn outcome(&self) -> Outcome {
        Outcome { live: true, checked: self.properties.cases(), events: self.lines, ..Outcome::default() }
    }
}

/// A client's response when it accepts a message.
#[derive(Deserialize)]
struct Accepted {
    request: u64,
}

/// A server's response when it refuses a retirement.
#[derive(Deserialize)]
struct Refused {
    refused: String,
    reason: Option<String>,
}

/// Runs a slow operation on a background thread. `read` gets `None` if the operation panicked.
fn beside<T: Send + 'static, U>(
    act: impl FnOnce() -> T + Send + 'static,
    read: impl FnOnce(Option<T>) -> U + 'static,
) -> Later<U> {
    #[expect(
        clippy::disallowed_methods,
        reason = "what takes its time with real processes is no part of a simulation"
    )]
    let mut acting = Some((std::thread::spawn(act), read));
    Later::Soon(Box::new(move || {
        let (acting, read) = acting.take_if(|(acting, _)| acting.is_finished())?;
        Some(read(acting.join().ok()))
    }))
}

/// Stops the run because a property is violated at a node.
fn breach(violation: Violation, subject: &Subject) -> Stop {
    Stop::Breach(Box::new(Breach::of(violation, &subject.name)))
}

/// Stops the run because of an I/O error on the host.
fn broken(what: &str, reason: &io::Error) -> Stop {
    Stop::Broken(format!("{what}: {reason}"))
}
