//! Starts and stops the nodes, and carries out their operators' and publishers' requests.

use core::time::Duration;
use std::collections::BTreeSet;

use futures_channel::oneshot;
use futures_util::future::join_all;
use openraft_rt::AsyncRuntime;
use zipnet_core::machine::RequestId;
use zipnet_core::server::MaxAbsent;
use zipnet_core::types::id::PeerId;
use zipnet_link::admin::orders::DEAD_AFTER;
use zipnet_link::config::ClientList;
use zipnet_link::connection::transport::Address;
use zipnet_properties::access::Access;
use zipnet_properties::{Request, Seen, Setting};
use zipnet_scenarios_format::node::Role;
use zipnet_scenarios_format::words::Apply;
use zipnet_sim_engine::site::cast::{Hint, NodeId};
use zipnet_sim_engine::site::{
    Ended, Later, Order, PlatformChange, Processes, Refusal, Retired, Site, Started, Stop, Submission,
    Upgrade,
};
use zipnet_sim_world::disk::Crash;
use zipnet_sim_world::runtime::SimRuntime;
use zipnet_sim_world::util::lock;

use crate::answers::Answers;
use crate::archive::Archive;
use crate::machines::{Machines, VIEW_WAIT, build_of};
use crate::migration;

/// How long the tool waits for a server.
const TOOL_WAIT: Duration = Duration::from_secs(60);

impl Processes for Machines {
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

    fn empty_disk(&mut self, node: NodeId) -> Result<(), Stop> {
        self.collector.hindered(node, self.simulation.now(), "a bad disk", true);
        let machine = self.get_mut(node);
        machine.refused.borrow_mut().clear();
        machine.archive.iter().chain(&machine.history).for_each(Archive::clear);
        lock(&machine.progress).forget();
        machine.host.platter().replace();
        self.show_state(node, false);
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

    async fn change_platform(&mut self, nodes: &[NodeId], change: &PlatformChange) -> Result<(), Refusal> {
        self.change_platforms(nodes, change).await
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
    fn submit(&mut self, node: NodeId, message: Submission) {
        if self.get(node).host.processor().suspended_for(self.now()).is_none()
            && let Some((request, call)) = self.submit(node, message)
        {
            self.submissions.follow(node, request, call);
        }
    }

    /// A server's refused clients persist, as they would in its file, even while it is down.
    async fn send_command(&mut self, server: NodeId, order: &Order) -> Result<(), String> {
        let machine = self.get_mut(server);
        match *order {
            Order::Approve(aggregator) => {
                let handle = machine.handle.as_ref().ok_or("it is down")?;
                handle.approve(aggregator);
                self.collector.look(server, self.now(), Seen::Request(Request::Approve(aggregator)));
            }
            Order::Refuse { client, withdraw } => {
                if withdraw {
                    machine.refused.borrow_mut().remove(&client);
                } else {
                    machine.refused.borrow_mut().insert(client);
                }
                if let Some(handle) = &machine.handle {
                    handle.refuse(machine.refused.borrow().clone());
                    if machine.previous.is_some() {
                        self.collector.look(server, self.now(), Seen::Request(Request::Refuse));
                    }
                }
            }
            Order::Transfer(to) => {
                let handle = machine.handle.clone().ok_or("it is down")?;
                self.collector.look(server, self.now(), Seen::Request(Request::TransferLeadership));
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
        self.collector.look(operator, self.now(), Seen::Request(Request::Statement(&statement)));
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

    fn allow_clients(&mut self, node: NodeId, list: ClientList) -> Result<(), Stop> {
        if !self.cast.is_operated() {
            self.apply_description(node, list.admitted());
        }
        let Some(handle) = self.get(node).handle.clone() else { return Ok(()) };
        let listed = &list.admitted() | &list.readers;
        self.collector.look(
            node,
            self.simulation.now(),
            Seen::Setting(Setting::AllowedClients(&list.counted)),
        );
        self.collector.look(
            node,
            self.simulation.now(),
            Seen::Setting(Setting::AcceptedClients(&list.accepted)),
        );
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
            self.collector.look(
                node,
                self.simulation.now(),
                Seen::Setting(Setting::AllowedServers(&servers)),
            );
            handle.allow_servers(servers);
        }
        Ok(())
    }

    fn allow_absent(&mut self, server: NodeId, most: MaxAbsent) -> bool {
        let Some(handle) = &self.get(server).handle else { return false };
        if self.collector.installed(|it| it.runs_previous(server)).unwrap_or(false) {
            return false;
        }
        self.collector.look(server, self.simulation.now(), Seen::Setting(Setting::MaxAbsent(most)));
        handle.allow_absent(most);
        true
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
}
