//! Asks the nodes, and inspects their disks.

use openraft_rt::AsyncRuntime;
use zipnet_core::types::id::{Digest, LogId, PeerId, Round};
use zipnet_link::status::Status;
use zipnet_node::server::plan::{Plan, Step};
use zipnet_scenarios_format::words::{self, Metric, Word as _};
use zipnet_sim_engine::site::cast::{NodeId, instance_of};
use zipnet_sim_engine::site::{Foreseen, Judged, Later, Queries, Refusal};
use zipnet_sim_world::runtime::SimRuntime;

use crate::machines::{Machines, VIEW_WAIT};
use crate::{key_scan, verification};

impl Queries for Machines {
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

    fn keep_history(&mut self, node: NodeId) {
        self.get(node).host.platter().keep_history();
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
}
