//! Carries out what the engine does to the machines, and answers its questions.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;

use serde::Deserialize;
use zipnet_core::machine::RequestId;
use zipnet_core::types::id::PeerId;
use zipnet_core::types::time::Time;
use zipnet_facts::Fact;
use zipnet_node::config::ClientList;
use zipnet_node::status::Status;
use zipnet_reports::Counts;
use zipnet_reports::properties::Seen;
use zipnet_scenarios_format::node::Role;
use zipnet_scenarios_format::verbs::Always;
use zipnet_scenarios_format::words::{self, Apply, Deviation, DiskFate, Word as _};
use zipnet_sim_engine::site::cast::{Cast, Hint, NodeId};
use zipnet_sim_engine::site::wires::Paths;
use zipnet_sim_engine::site::{
    Ended, Foreseen, Heard, Judged, Later, NodeFault, Order, Outcome, PlatformChange, Refusal, Retired, Site,
    Started, Stop, Submission, Upgrade, round_params,
};

use super::admin::{self, Answer};
use super::build::Build;
use super::machines::{Machines, broken};
use crate::stopwatch::sleep;

/// The timeout of a retirement request: the server waits until its links to dead servers time out.
const RETIRE_PATIENCE: Duration = Duration::from_secs(20);

impl Site for Machines<'_> {
    const LOOK: Duration = Duration::from_millis(50);
    const HIDES_CASES: bool = true;
    const LINGERS: Duration = Duration::ZERO;
    // A node reads the file every second, and takes it once two reads agree. The rest is for a busy machine.
    const LIST_RELOAD: Option<Duration> = Some(Duration::from_secs(5));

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
        self.start_process(node, hint)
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

    fn suspend(&mut self, _: NodeId) -> Result<(), Refusal> {
        Err(self.uncontrolled("a suspension".to_owned()))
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
        let release = self.binaries.new_release().filter(|(new, _)| {
            is_patch
                || self.binaries.rehearses_release() && !upgrade.is_original && new.can_stand_for(upgrade)
        });
        if is_patch && release.is_none() {
            self.leave_out(Upgrade::IMITATED.to_owned());
        }

        let machine = self.get_mut(node);
        machine.params = params;
        (machine.build, machine.new_release) =
            release.map_or((build, None), |(build, folder)| (build, Some(folder)));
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

    fn allow_clients(&mut self, node: NodeId, list: ClientList) -> Result<(), Stop> {
        let written = self.put_file(node, zipnet_facts::variable::ALLOWED_CLIENTS, &list.to_string());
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
        let is_unused = self.binaries.new_release().is_some() && !self.has_run_new_release;
        let unused = is_unused.then(|| "the upgrade (no node ran the new binaries)".to_owned());
        self.left_out.iter().cloned().chain(unused).collect()
    }

    fn has_untested_release(&self) -> bool {
        self.binaries.rehearses_release() && !self.has_run_new_release
    }

    fn cannot_tell(&self, always: &Always) -> Option<&'static str> {
        match always {
            Always::Validity {} if self.broadcasts.rounds_read() > 0 => None,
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
        let mut checked = self.properties.cases();
        checked.insert(Always::Validity {}.verb().to_owned(), self.broadcasts.rounds_read());
        Outcome {
            live: true,
            upgrade: self.binaries.upgrade().filter(|_| self.has_run_new_release),
            checked,
            events: self.lines,
            ..Outcome::default()
        }
    }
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
