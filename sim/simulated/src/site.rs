//! Carries out what the engine does to the machines, and answers its questions.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use futures_channel::oneshot;
use futures_util::future::{Either, join_all, select};
use openraft_rt::AsyncRuntime;
use zipnet_core::machine::RequestId;
use zipnet_core::types::id::{Digest, LogId, PeerId, Round};
use zipnet_core::types::time::Time;
use zipnet_node::config::ClientList;
use zipnet_node::node::Exit;
use zipnet_node::server::plan::{Plan, Step};
use zipnet_node::status::Status;
use zipnet_node::world::Address;
use zipnet_properties::Seen;
use zipnet_properties::access::Access;
use zipnet_reports_format::{Checkpoint, Counts};
use zipnet_scenarios_format::node::Role;
use zipnet_scenarios_format::verbs::Always;
use zipnet_scenarios_format::words::{self, Apply, Deviation, DiskFate, Metric, Word as _};
use zipnet_sim_engine::site::cast::{Cast, Hint, NodeId, instance_of};
use zipnet_sim_engine::site::wires::Paths;
use zipnet_sim_engine::site::{
    Ended, Foreseen, Heard, Judged, Later, LinePlace, NodeFault, Order, Outcome, PlatformChange, Refusal,
    Retired, Site, Started, Stop, Submission, Told, Upgrade,
};
use zipnet_sim_world::chain::View;
use zipnet_sim_world::disk::{Crash, DiskImage, Trouble};
use zipnet_sim_world::runtime::SimRuntime;
use zipnet_sim_world::util::lock;
use zipnet_sim_world::{Process, heap};

use crate::answers::Answers;
use crate::archive::Archive;
use crate::ledger::Ledger;
use crate::machines::{Machines, VIEW_WAIT, build_of};
use crate::{key_scan, migration, verification};

/// How long the tool waits for a server.
const TOOL_WAIT: Duration = Duration::from_secs(60);

/// The time after which all links to a crashed server have timed out, as for a real one.
const DEAD_AFTER: Duration = Duration::from_secs(14);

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
        self.report_delays();
        for (client, receipt) in self.submissions.receipts() {
            self.collector.look(client, self.simulation.now(), receipt);
        }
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
        self.show_archives();
        self.show_histories();
        self.collector.take().map(drop).map_err(Stop::Breach)
    }

    fn is_awaited(&mut self) -> bool {
        false
    }

    fn events(&self) -> u64 {
        self.simulation.recorder().events()
    }

    fn first_line_since(&self, at: Time) -> Option<LinePlace> {
        self.collector.first_line_since(at)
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

    fn first_quote_within(&self, node: NodeId) -> Duration {
        self.get(node).quoted_by.since(self.simulation.now())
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

    fn suspend(&mut self, node: NodeId) -> Result<(), Refusal> {
        self.collector.paused(node, self.now(), false);
        self.get(node).host.suspend();
        Ok(())
    }

    fn hide_suspension(&mut self, node: NodeId) {
        if let Some(slept) = self.get(node).host.processor().hide_suspension(self.now()) {
            self.collector.look(node, self.now(), Seen::ClocksStood { slept });
        }
    }

    fn resume(&mut self, node: NodeId) {
        if let Some(slept) = self.get(node).host.processor().suspended_for(self.now()) {
            self.collector.look(node, self.now(), Seen::Wakes { slept });
        }
        self.collector.paused(node, self.simulation.now(), true);
        self.get_mut(node).host.resume();
        self.read_status(node);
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
        if state == words::Disk::Full {
            self.get_mut(node).unsaved_intervals = crate::monitoring::UNSAVED_INTERVALS;
        }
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
        self.move_wall_clock(node, seconds);
        true
    }

    fn empty_disk(&mut self, node: NodeId) -> Result<(), Stop> {
        self.collector.hindered(node, self.simulation.now(), "a bad disk", true);
        let machine = self.get_mut(node);
        machine.refused.clear();
        machine.archive.iter().chain(&machine.history).for_each(Archive::clear);
        lock(&machine.progress).forget();
        machine.host.platter().replace();
        self.collector.disk_lost(node, self.simulation.now());
        Ok(())
    }

    fn migrate(&mut self, node: NodeId) -> Result<(), Refusal> {
        // The release of that format kept no conversation.
        if self.is_member(node) {
            lock(&self.get(node).progress).forget();
        }
        let machine = self.get(node);
        migration::migrate(machine.host.platter(), machine.committee.clone(), &self.secrets)
            .map_err(|error| Refusal(format!("the state cannot be migrated: {error}")))?;
        self.collector.disk_lost(node, self.simulation.now());
        Ok(())
    }

    fn change_address(&mut self, node: NodeId) -> Result<(), Refusal> {
        let address = format!("{}-moved-{}:7000", self.cast.name(node), self.get(node).host.incarnation());
        self.get_mut(node).host.set_address(Address(address));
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

    fn has_withheld(&self, node: NodeId) -> bool {
        self.get(node).late.has_withheld()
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
        let is_imitated =
            self.collector.installed(|it| it.upgrade(node, upgrade.is_original)).unwrap_or(true);
        self.has_imitated_upgrade |= is_imitated && build.params == self.get(node).build.params
            || upgrade.wire_version.or(upgrade.machine_version).is_some();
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
        self.send_unprompted(node, deviation);
        if deviation == Deviation::LeakIdentityKey {
            self.collector.look(node, self.simulation.now(), Seen::LeaksKey);
        }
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
        let (request, call) = self.submit(node, message).ok_or("take a message, because it is down")?;
        let answer = SimRuntime::timeout(VIEW_WAIT, call).await;
        let refusal = if self.silent {
            self.answers.as_ref().and_then(Answers::replay_refusal)
        } else {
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
        Ok(request)
    }

    /// A publisher runs on its client's machine, and is suspended with it.
    fn chat(&mut self, node: NodeId, message: Submission) {
        if self.get(node).host.processor().suspended_for(self.now()).is_none()
            && let Some((request, call)) = self.submit(node, message)
        {
            self.submissions.follow(node, request, call);
        }
    }

    /// A server's refused clients persist, as they would in its file, even while it is down.
    async fn order(&mut self, server: NodeId, order: &Order) -> Result<(), String> {
        let machine = self.get_mut(server);
        match *order {
            Order::Approve(aggregator) => {
                let handle = machine.handle.as_ref().ok_or("it is down")?;
                handle.approve(aggregator);
                self.collector.look(server, self.now(), Seen::Approves(aggregator));
            }
            Order::Refuse { client, withdraw } => {
                if withdraw {
                    machine.refused.remove(&client);
                } else {
                    machine.refused.insert(client);
                }
                if let Some(handle) = &machine.handle {
                    handle.refuse(machine.refused.clone());
                    if machine.previous.is_some() {
                        self.collector.look(server, self.now(), Seen::Refuses);
                    }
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

    /// The command links with the aggregators and one server that answers. The others get the statement from these.
    fn publish_statement(&mut self, operator: NodeId, servers: &[NodeId]) -> Later<Result<(), String>> {
        let machines = &self.machines;
        let statement =
            self.cast.sign_statement(operator, servers, &|node| machines[node].host.address().to_string());
        self.collector.look(operator, self.now(), Seen::Declared(&statement));
        self.publish_history(operator, &statement);
        let collector = &self.collector;
        let running = |role| {
            self.cast
                .of_role(self.cast.get(operator).home, role)
                .filter(move |node| role != Role::Server || !collector.is_paused(*node))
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

    fn equivocate(&mut self, operator: NodeId, servers: &[NodeId], except: &[NodeId]) -> Result<(), Refusal> {
        let machines = &self.machines;
        let statements = self
            .cast
            .sign_two_statements(operator, servers, &|node| machines[node].host.address().to_string());
        statements.iter().for_each(|it| self.collector.look(operator, self.now(), Seen::Declared(it)));
        self.publish_history(operator, &statements[0]);
        for (node, _) in self.cast.all().filter(|(_, member)| member.home == self.cast.get(operator).home) {
            let Some(handle) = self.get(node).handle.clone() else { continue };
            let statement = statements[usize::from(except.contains(&node))].clone();
            madsim::task::spawn(async move { _ = handle.offer_statement(statement).await });
        }
        Ok(())
    }

    fn allow_clients(&mut self, node: NodeId, list: ClientList) -> Result<(), Stop> {
        self.apply_description(node, list.admitted());
        let Some(handle) = self.get(node).handle.clone() else { return Ok(()) };
        let listed = &list.admitted() | &list.readers;
        self.collector.look(node, self.simulation.now(), Seen::AllowsClients(&list.counted));
        self.collector.look(node, self.simulation.now(), Seen::Access(Access::Lists(&listed)));
        handle.list_clients(list);

        // Requests are handled in order, so the answer shows that the node has the list.
        let collector = self.collector.clone();
        madsim::task::spawn(async move {
            if handle.offers().await.is_some() {
                collector.look(node, zipnet_sim_world::runtime::now(), Seen::Access(Access::HasReloaded));
            }
        });
        Ok(())
    }

    fn allow_servers(&mut self, node: NodeId, servers: BTreeSet<PeerId>) -> Result<(), Stop> {
        self.descriptions.record_servers(node, servers.clone());
        if let Some(handle) = &self.get(node).handle {
            self.collector.look(node, self.simulation.now(), Seen::AllowsServers(&servers));
            handle.allow_servers(servers);
        }
        Ok(())
    }

    async fn retire(&mut self, asked: NodeId, dead: Option<PeerId>) -> Later<Retired> {
        let silent = Retired::NotAsked(format!("{} does not answer", self.cast.name(asked)));
        let Some(handle) = self.get(asked).handle.clone() else { return Later::Now(silent) };
        let (checks, previous) = (self.checks(asked), self.get(asked).previous.clone());
        let (tell, mut told) = oneshot::channel();
        let answer = async move {
            let pause = SimRuntime::sleep(DEAD_AFTER);
            if let Some(previous) = previous {
                return previous.retire(dead, Box::pin(pause)).await;
            }
            Some(match handle.retire(dead, pause, &checks).await? {
                Ok(_) => Retired::Agreed,
                Err(refusal) => Retired::Refused {
                    reason: Some(refusal.why.name().to_owned()),
                    text: refusal.to_string(),
                },
            })
        };
        madsim::task::spawn(async move {
            let answer = SimRuntime::timeout(TOOL_WAIT, answer).await.ok().flatten();
            drop(tell.send(answer.unwrap_or(silent)));
        });
        Later::Soon(Box::new(move || told.try_recv().ok().flatten()))
    }

    async fn status(&self, node: NodeId) -> Option<Status> {
        if let Some(previous) = &self.get(node).previous {
            return SimRuntime::timeout(VIEW_WAIT, previous.status()).await.ok()?;
        }
        self.view(node, VIEW_WAIT).await.as_ref().map(Status::of)
    }

    async fn find_forbidden_offer(&self, honest: &[NodeId]) -> Option<String> {
        self.forbidden_offer(honest).await
    }

    async fn find_wrong_offer_note(&self, honest: &[NodeId]) -> Option<String> {
        self.wrong_offer_note(honest).await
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
        if let Some(previous) = &self.get(node).previous {
            let foreseen = SimRuntime::timeout(VIEW_WAIT, previous.plan(step)).await;
            return Ok(foreseen.ok().flatten().ok_or("does not answer")?);
        }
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
            return (self.cast.reads(node) || self.is_member(node)).then_some(count * 1_000);
        }
        if let Some(previous) = &self.get(node).previous {
            return Some(previous.metric(name));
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
        Ok((!left.is_empty()).then(|| left.join(", ")))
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
        self.lost_writes() > 0
    }

    fn lost_writes(&self) -> u64 {
        self.machines.iter().map(|machine| machine.host.platter().counts().lost).sum()
    }

    fn left_out(&self) -> Vec<String> {
        let imitated = self.has_imitated_upgrade.then(|| Upgrade::IMITATED.to_owned());
        imitated.into_iter().chain(self.collector.installed(|it| it.reasons()).unwrap_or_default()).collect()
    }

    fn cannot_tell(&self, always: &Always) -> Option<&'static str> {
        self.collector.cannot_tell(always.verb())
    }

    fn more(&self) -> Option<String> {
        self.name_previous_nodes()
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

    fn activity(&self) -> BTreeMap<String, u64> {
        self.activity_so_far()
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
            upgrade: None,
            previous_release: self.previous_release(),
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
