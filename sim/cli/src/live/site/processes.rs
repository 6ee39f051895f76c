//! Starts and stops the nodes, and carries out their operators' and publishers' requests.

use core::time::Duration;
use std::collections::BTreeSet;
use std::{fs, io};

use serde::Deserialize;
use zipnet_core::machine::RequestId;
use zipnet_core::server::MaxAbsent;
use zipnet_core::types::id::PeerId;
use zipnet_facts::Fact;
use zipnet_link::config::ClientList;
use zipnet_properties::{Fault, Seen, Setting};
use zipnet_scenarios_format::words::Apply;
use zipnet_sim_engine::site::cast::{Hint, NodeId};
use zipnet_sim_engine::site::{
    Ended, Later, Order, PlatformChange, Processes, Refusal, Retired, Site, Started, Stop, Submission,
    Upgrade, round_params,
};

use super::beside;
use crate::live::admin::{self, Answer};
use crate::live::build::Build;
use crate::live::machines::{Machines, broken};

/// The timeout of a retirement request: the server waits until its links to dead servers time out.
const RETIRE_PATIENCE: Duration = Duration::from_secs(20);

impl Processes for Machines<'_> {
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

    fn empty_disk(&mut self, node: NodeId) -> Result<(), Stop> {
        match fs::remove_dir_all(&self.get(node).state) {
            Err(reason) if reason.kind() != io::ErrorKind::NotFound => {
                return Err(broken("wipe a state folder", &reason));
            }
            Ok(()) | Err(_) => {}
        }
        self.show(node, Seen::Fault(Fault::DiskLost))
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

    async fn change_platform(&mut self, nodes: &[NodeId], change: &PlatformChange) -> Result<(), Refusal> {
        if matches!(change, PlatformChange::SkipDays(_)) {
            return Err(self.uncontrolled("the clock".to_owned()));
        }
        let now = self.now();
        self.guests.as_mut().map_or(Ok(()), |guests| guests.change(nodes, change, now))
    }

    fn payload_bytes(&self, node: NodeId) -> usize {
        self.get(node).params.payload_bytes()
    }

    async fn publish(&mut self, node: NodeId, message: Submission) -> Result<RequestId, String> {
        self.hand_over(node, &message)
    }

    fn submit(&mut self, node: NodeId, message: Submission) {
        drop(self.hand_over(node, &message));
    }

    async fn send_command(&mut self, server: NodeId, order: &Order) -> Result<(), String> {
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

    fn allow_clients(&mut self, node: NodeId, list: ClientList) -> Result<(), Stop> {
        if self.cast.is_operated() {
            return Ok(());
        }
        let written = self.put_file(node, zipnet_facts::variable::ALLOWED_CLIENTS, &list.to_string());
        written.map(drop).map_err(|reason| broken("write an allow-list", &reason))
    }

    fn allow_servers(&mut self, node: NodeId, servers: BTreeSet<PeerId>) -> Result<(), Stop> {
        let list = Vec::from_iter(servers.iter().map(PeerId::to_string)).join(",");
        if !self.cast.is_operated() {
            self.put_server_list(node, &list).map_err(|reason| broken("write an allow-list", &reason))?;
        }
        self.show(node, Seen::Setting(Setting::AllowedServers(&servers)))
    }

    fn allow_absent(&mut self, server: NodeId, most: MaxAbsent) -> bool {
        let answer = self.ask(server, "/max-absent", Some(most.to_string().as_bytes()));
        answer.is_some_and(|answer| answer.status == 200)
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
}

/// A server's response when it refuses a retirement.
#[derive(Deserialize)]
struct Refused {
    refused: String,
    reason: Option<String>,
}
