//! The checks of the servers' group and log IDs.

use std::collections::BTreeSet;

use litemap::LiteMap;
use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::node::Role;
use zipnet_scenarios_format::verbs::Check;

use super::result::{CheckResult, check_each};
use crate::cluster::Cluster;
use crate::site::cast::NodeId;
use crate::site::{Judged, Site};

/// The ID of each node that has reported one.
type Ids = LiteMap<NodeId, String>;

/// By step: the IDs at its end.
#[derive(Default)]
pub(super) struct EarlierIds {
    groups: LiteMap<String, Ids>,
    /// Only for the steps that a `log-id` check names.
    logs: LiteMap<String, Ids>,
}

impl EarlierIds {
    pub(super) async fn remember<S: Site>(&mut self, cluster: &Cluster<S>, scenario: &Scenario, step: &str) {
        let nodes = Vec::from_iter(0..cluster.cast().len());
        self.groups.insert(step.to_owned(), groups(cluster, &nodes).await);

        // Asking for a status is an event, so it is done only where the answer is needed.
        let mut checks = scenario.steps.iter().flat_map(|later| &later.checks);
        if checks.any(|check| matches!(&check.verb, Check::LogId { since, .. } if since.0 == step)) {
            self.logs.insert(step.to_owned(), logs(cluster, &nodes).await);
        }
    }

    pub(super) async fn check_group<S: Site>(
        &self,
        cluster: &Cluster<S>,
        nodes: &[NodeId],
        step: &str,
        changed: bool,
    ) -> Judged {
        let current = groups(cluster, nodes).await;
        compare(cluster, nodes, "group", &current, self.groups.get(step), changed)
    }

    pub(super) async fn check_log<S: Site>(
        &self,
        cluster: &Cluster<S>,
        nodes: &[NodeId],
        step: &str,
        changed: bool,
    ) -> Judged {
        let current = logs(cluster, nodes).await;
        compare(cluster, nodes, "log", &current, self.logs.get(step), changed)
    }
}

pub(super) async fn same_log<S: Site>(cluster: &Cluster<S>, nodes: &[NodeId]) -> CheckResult {
    let mut logs = BTreeSet::new();
    for node in nodes {
        logs.insert(cluster.site().status(*node).await.map(|status| (status.group, status.log)));
    }

    let are_reported = logs.iter().all(|log| matches!(log, Some((Some(_), Some(_)))));
    match logs.len() {
        1 if are_reported => Ok(()),
        1 => Err("they do not report their log".to_owned()),
        count => Err(format!("they have {count} logs: {logs:?}")),
    }
}

async fn groups<S: Site>(cluster: &Cluster<S>, nodes: &[NodeId]) -> Ids {
    let mut ids = Ids::new();
    for &node in nodes {
        if let Some(group) = cluster.site().group(node).await {
            ids.insert(node, group);
        }
    }
    ids
}

async fn logs<S: Site>(cluster: &Cluster<S>, nodes: &[NodeId]) -> Ids {
    let mut ids = Ids::new();
    for &node in nodes {
        if cluster.cast().get(node).role == Role::Server
            && cluster.is_up(node)
            && let Some(log) = cluster.site().status(node).await.and_then(|status| status.log)
        {
            ids.insert(node, log);
        }
    }
    ids
}

/// Compares each server's ID with its earlier one, or else with that of another server of its instance.
fn compare<S: Site>(
    cluster: &Cluster<S>,
    nodes: &[NodeId],
    kind: &str,
    current: &Ids,
    earlier: Option<&Ids>,
    must_differ: bool,
) -> Judged {
    let cast = cluster.cast();
    let mut nodes = nodes.to_vec();
    nodes.sort_unstable();

    check_each(cluster, &nodes, |node| {
        let mut sources = core::iter::once(node).chain(cast.of_role(cast.get(node).home, Role::Server));
        let before = sources.find_map(|source| earlier?.get(&source));
        let before = before.ok_or_else(|| format!("no {kind} was reported at the end of that step"))?;
        let now = current.get(&node).ok_or_else(|| format!("does not report its {kind}"))?;

        match (before == now, must_differ) {
            (true, false) | (false, true) => Ok(()),
            (true, true) => Err(format!("has the same {kind} id")),
            (false, false) => Err(format!("has a different {kind} id")),
        }
    })
}
