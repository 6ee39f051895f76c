//! The stall causes that the running nodes report, or that nodes logged earlier.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::types::time::Time;
use zipnet_facts::{Refusal, variable};
use zipnet_reports_format::words::printable;
use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::node::Role;
use zipnet_scenarios_format::scenario::Deployment;

use crate::cluster::{Cluster, MAIN};
use crate::observed::ObservedState;
use crate::site::Site;
use crate::site::cast::{Cast, NodeId};

/// Causes that usually follow from another one. They are listed last.
const SYMPTOMS: [&str; 14] = [
    "aggregator-away",
    "aggregator-unreachable",
    "another-aggregator",
    "connect-timeout",
    "evidence-refused",
    "no-aggregator",
    "no-aggregator-known",
    "no-quorum",
    "no-server",
    "no-usable-relay",
    "nobody-linked",
    "not-enrolled",
    "not-registered",
    "too-few-envelopes",
];

/// A node reports these in any stall of which it knows no cause, for example after a restart.
const MISSING_EVIDENCE: [&str; 2] = ["awaiting-inclusion", "awaiting-round"];

/// How the name of a refused connection begins. These causes are the most specific, and are listed first.
const REFUSED: &str = "refused-";

/// Causes that only point to another node, or that hold while rounds go on.
const UNSPECIFIC: [&str; 4] = ["no-anonymity", "no-broadcast", "no-header", "no-rounds"];

/// Notes of a status that can explain a stall.
pub(crate) const STALL_NOTES: [&str; 4] =
    ["clients-decline", "another-aggregator", "list-missing", "relay-not-linked"];

/// By the name of each cause.
pub(crate) type StallCauses = BTreeMap<String, ReportedCause>;

pub(crate) struct ReportedCause {
    /// The nodes that report it.
    pub(crate) nodes: Vec<NodeId>,
    /// How the first of them puts it.
    pub(crate) text: String,
}

/// What the running nodes say in their statuses.
#[derive(Default)]
pub(super) struct StatusReports {
    pub(super) causes: StallCauses,
    /// The peer id of each node's aggregator.
    pub(super) aggregators: BTreeMap<NodeId, String>,
}

/// The causes in the statuses of honest nodes. A refused connection is left out, because it may be long past, and so is a
/// floor of one that the topology has chosen.
pub(crate) async fn lasting_cause_candidates<S: Site>(
    cluster: &Cluster<S>,
    scenario: &Scenario,
) -> StallCauses {
    let has_floor =
        |deployment: &Deployment| match deployment.env_of(Role::Server).get(variable::MIN_PARTICIPANTS) {
            Some(floor) => !["", "1"].contains(&floor),
            None => scenario.hardened,
        };
    let ignored: &[&str] =
        if cluster.cast().deployments().iter().all(has_floor) { &[] } else { &["no-anonymity"] };

    let mut causes = ask_nodes(cluster, ignored).await.causes;
    causes.retain(|name, cause| {
        cause.nodes.retain(|node| !cluster.node(*node).is_byzantine());
        !cause.nodes.is_empty() && !name.starts_with(REFUSED)
    });
    causes
}

pub(super) async fn specific_reports<S: Site>(cluster: &Cluster<S>) -> StatusReports {
    ask_nodes(cluster, &UNSPECIFIC).await
}

/// The specific causes that the main deployment's nodes logged between two moments.
pub(super) fn logged_between(observed: &ObservedState, from: Time, to: Time) -> StallCauses {
    let mut reports = StatusReports::default();
    for logged in observed.stall_causes() {
        let name = &*logged.stall.cause;
        let is_meant = (from..=to).contains(&logged.at) && observed.node(logged.node).home() == MAIN;
        if is_meant && !UNSPECIFIC.contains(&name) {
            reports.add(logged.node, name, logged.stall.text.clone());
        }
    }
    reports.causes
}

/// The causes that tell one failure from another.
pub(super) fn distinctive(causes: &StallCauses) -> BTreeSet<String> {
    causes.keys().filter(|name| !MISSING_EVIDENCE.contains(&name.as_str())).cloned().collect()
}

/// A line for each cause, the most specific first.
pub(super) fn ranked(cast: &Cast, causes: StallCauses) -> Vec<String> {
    let mut causes = Vec::from_iter(causes);
    causes.sort_by_key(|(name, _)| (!name.starts_with(REFUSED), SYMPTOMS.contains(&name.as_str())));
    causes
        .into_iter()
        .map(|(name, cause)| {
            format!("{name} on {}: {}", cast.names(&cause.nodes), printable(&cast.with_names(&cause.text)))
        })
        .collect()
}

async fn ask_nodes<S: Site>(cluster: &Cluster<S>, ignored: &[&str]) -> StatusReports {
    let mut reports = StatusReports::default();
    for node in (0..cluster.cast().len()).filter(|node| cluster.is_up(*node)) {
        match cluster.site().status(node).await {
            None => reports.add(node, "no-answer", "the node does not answer".to_owned()),
            Some(status) => {
                reports.aggregators.extend(status.aggregator.map(|peer| (node, peer)));
                let causes = status.causes.into_iter().filter(|cause| !ignored.contains(&&*cause.name));
                let notes = status.notes.into_iter().filter(|note| STALL_NOTES.contains(&&*note.name));
                for diagnostic in causes.chain(notes) {
                    reports.add(node, &diagnostic.name, diagnostic.text);
                }
            }
        }
        reports.add_missing_links(cluster.observed(), node);
    }
    reports
}

impl StatusReports {
    fn add(&mut self, node: NodeId, name: &str, text: String) {
        let cause = self.causes.entry(name.to_owned()).or_insert(ReportedCause { nodes: Vec::new(), text });
        if !cause.nodes.contains(&node) {
            cause.nodes.push(node);
        }
    }

    fn add_missing_links(&mut self, observed: &ObservedState, node: NodeId) {
        for (peer, refusal) in observed.refusals().missing_links(node) {
            let reason = match observed.refusals().rejected_evidence(&peer) {
                Some(flaw) if refusal == Refusal::Attestation => format!("its evidence is rejected: {flaw}"),
                _ => refusal.to_string(),
            };
            let text = format!("no link with {}: {reason}", peer.short());
            self.add(node, &format!("{REFUSED}{}", refusal.name()), text);
        }
    }
}
