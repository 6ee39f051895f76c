//! Questions about the current state of the cluster that both conditions and checks ask. An error says what was seen instead.

use zipnet_link::status::{Diagnostic, Status};
use zipnet_scenarios_format::node::Role;
use zipnet_scenarios_format::value::Int;
use zipnet_scenarios_format::words::{Cause, Metric, Reason, Word as _};
use zipnet_sim_world::util::count;

use crate::cluster::{Cluster, MAIN};
use crate::observed::Mark;
use crate::site::Site;
use crate::site::cast::NodeId;

/// The value of a metric in a scenario.
type MetricValue = Int<0, 1_000_000_000>;

/// The number of voters in the committed membership, as applied by the leader of the main deployment.
pub(crate) fn voters<S: Site>(
    cluster: &Cluster<S>,
    includes: &[NodeId],
    excludes: &[NodeId],
) -> Result<u64, String> {
    let leader = cluster.leader(MAIN).ok_or("there is no leader")?;
    let members = cluster.node(leader).members().ok_or("the leader has not applied a membership")?;
    if members.is_joint {
        return Err("a change of voters is in progress".to_owned());
    }
    if let Some(owner) = cluster.lost_votes(members).next() {
        return Err(format!("the vote of {} belongs to a lost disk", cluster.name(owner)));
    }

    let has_vote = |node: NodeId| members.has_voter(cluster.cast().peer(node));
    if let Some(missing) = includes.iter().find(|node| !has_vote(**node)) {
        return Err(format!("{} has no vote", cluster.name(*missing)));
    }
    if let Some(remaining) = excludes.iter().find(|node| has_vote(**node)) {
        return Err(format!("{} has a vote", cluster.name(*remaining)));
    }
    Ok(count(members.voters.len()))
}

/// Checks that the registries of every running server of the main deployment hold this many nodes.
pub(crate) fn registries<S: Site>(
    cluster: &Cluster<S>,
    servers: Option<Int<0, 64>>,
    clients: Option<Int<0, 10_000>>,
) -> Result<(), String> {
    let sizes = [
        ("zipnet_server_registry_size", servers.map(Int::get)),
        ("zipnet_client_registry_size", clients.map(Int::get)),
    ];
    let running = cluster.running_servers(MAIN);
    if running.is_empty() {
        return Err("no server is up".to_owned());
    }

    for server in running {
        let name = cluster.name(server);
        for (metric, expected) in sizes {
            let Some(expected) = expected else { continue };
            let thousandths = cluster
                .site()
                .metric(server, metric)
                .ok_or_else(|| format!("{name} does not export {metric}"))?;
            let size = thousandths / 1_000;
            if size != expected {
                return Err(format!("{metric} of {name} is {size}, expected {expected}"));
            }
        }
    }
    Ok(())
}

/// Checks that each of these nodes is ready, or that none is.
pub(crate) async fn readiness<S: Site>(
    cluster: &Cluster<S>,
    nodes: &[NodeId],
    expected: bool,
) -> Result<(), String> {
    for node in nodes {
        let name = cluster.name(*node);
        let (is_ready, reason) =
            cluster.site().readiness(*node).await.map_err(|answer| format!("{name} {answer}"))?;
        if is_ready != expected {
            return Err(format!("{name} is {}: {reason}", if is_ready { "ready" } else { "not ready" }));
        }
    }
    Ok(())
}

/// Checks that a node's status reports this cause, and that the cause names the given node, if any.
pub(crate) async fn cause<S: Site>(
    cluster: &Cluster<S>,
    node: NodeId,
    cause: Cause,
    names: Option<NodeId>,
) -> Result<(), String> {
    let name = cluster.name(node);
    let status = cluster.site().status(node).await.ok_or_else(|| format!("{name} does not answer"))?;
    let named = names.map(|named| cluster.cast().peer(named).to_string());
    if reports(&status, cause, named.as_deref()) {
        return Ok(());
    }
    Err(format!(
        "{name} reports the causes [{}] and the notes [{}]",
        joined(&status.causes),
        joined(&status.notes)
    ))
}

/// Whether a node was refused for this reason since a mark.
pub(crate) fn is_refused<S: Site>(cluster: &Cluster<S>, node: NodeId, reason: Reason, mark: &Mark) -> bool {
    cluster.observed().is_refused_since(cluster.cast().peer(node), mark, |name| match reason {
        Reason::RosterTooSmall => name == "roster-too-small" || name == "pin-missing",
        Reason::TooFewParticipants => name == "too-few-participants" || name == "below-floor",
        _ => name == reason.name(),
    })
}

/// Checks a metric, summed over its labels; lengths of time are in whole seconds. The error follows the node's name.
pub(crate) fn metric<S: Site>(
    cluster: &Cluster<S>,
    node: NodeId,
    metric: Metric,
    equals: Option<MetricValue>,
    at_least: Option<MetricValue>,
) -> Result<(), String> {
    let value = match metric {
        _ if !reporting_roles(metric).contains(&cluster.cast().get(node).role) => None,
        Metric::RoundDuration => cluster.node(node).longest_round().map(|longest| longest.as_secs()),
        _ => cluster.site().metric(node, metric.name()).map(|thousandths| thousandths / 1_000),
    };
    let value = value.ok_or_else(|| format!("does not export {metric}"))?;

    let differs = equals.is_some_and(|equals| equals.get() != value);
    let is_too_low = at_least.is_some_and(|least| value < least.get());
    if differs || is_too_low {
        return Err(format!("has {metric} at {value}"));
    }
    Ok(())
}

/// The roles that report a metric.
pub(crate) const fn reporting_roles(metric: Metric) -> &'static [Role] {
    match metric {
        Metric::Anonymity | Metric::DeliveryMessages | Metric::DeliveryPpm => &[],
        Metric::Bonds | Metric::RoundStallCause | Metric::EvidenceEnding | Metric::Rejected => {
            &[Role::Server, Role::Aggregator, Role::Client]
        }
        Metric::ClientRegistrySize | Metric::RoundEnvelopesMissing => &[Role::Server, Role::Aggregator],
        Metric::LeaderIsLocal
        | Metric::CommittedIndex
        | Metric::RoundsFinalized
        | Metric::RoundsOpened
        | Metric::RoundsAbandoned
        | Metric::PartialsSubmitted
        | Metric::ClientsRefused
        | Metric::ServerRegistrySize
        | Metric::RoundParticipants
        | Metric::MinParticipants
        | Metric::RosterServers
        | Metric::RosterServersLive
        | Metric::RoundDuration
        | Metric::RoundStalled
        | Metric::RoundsSpoiled
        | Metric::RoundsSaturated => &[Role::Server],
        Metric::AggregatesForwarded
        | Metric::EnvelopesFolded
        | Metric::RelayedEnvelopes
        | Metric::ClientsLeftOut => &[Role::Aggregator],
        Metric::EnvelopesSealed
        | Metric::ReaderProvisional
        | Metric::ReaderLateConfirmations
        | Metric::ReaderOverflows
        | Metric::ReaderWrongPositions
        | Metric::ReaderHistoryFiles
        | Metric::ReaderFailedWrites
        | Metric::ArchiveTornStarts
        | Metric::ArchiveProvisionalStarts
        | Metric::ArchiveFilesSealed
        | Metric::ArchiveFilesDeleted
        | Metric::ArchiveDamagedCopies
        | Metric::ArchiveBadAnswers => &[Role::Client],
    }
}

/// Whether a status reports this cause, and names the given peer with it.
fn reports(status: &Status, cause: Cause, named: Option<&str>) -> bool {
    if cause == Cause::NoLeader && status.leader.is_some() {
        return false;
    }
    status.causes.iter().chain(&status.notes).any(|diagnostic| {
        let has_peer = named.is_none_or(|named| diagnostic.peers.iter().any(|peer| peer == named));
        has_peer && cause.names().contains(&&*diagnostic.name)
    })
}

fn joined(diagnostics: &[Diagnostic]) -> String {
    Vec::from_iter(diagnostics.iter().map(|diagnostic| diagnostic.text.as_str())).join("; ")
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::fs;
    use std::path::Path;

    use zipnet_link::status;
    use zipnet_scenarios_format::verbs::Condition;
    use zipnet_scenarios_format::{list, read};

    use super::*;

    #[test]
    fn every_cause_of_a_node_can_be_asked_for() {
        for &name in status::Cause::NAMES {
            assert!(Cause::ALL.iter().any(|(_, word, _)| *word == name), "no scenario can ask for {name}");
        }
    }

    #[test]
    fn whatever_a_scenario_asks_for_a_node_can_say() {
        let others = ["vote-still-counts", "rounds-spoiled", "clients-absent", "members-missing"];
        let notes = [&crate::failure::STALL_NOTES[..], &others].concat();
        for (cause, word, _) in Cause::ALL {
            for name in cause.names() {
                assert!(status::Cause::NAMES.contains(&name) || notes.contains(&name), "{word}: {name}");
            }
        }
    }

    #[test]
    fn a_cause_matches_by_name_and_peer() {
        let about = |name: &'static str, peers: &[&str]| Diagnostic {
            name: name.into(),
            peers: peers.iter().map(|peer| (*peer).to_owned()).collect(),
            text: String::new(),
        };
        let status = Status {
            causes: vec![about("no-quorum", &["aa"])],
            notes: vec![about("vote-still-counts", &["bb"])],
            ..Status::default()
        };
        assert!(
            reports(&status, Cause::NoQuorum, Some("aa")) && !reports(&status, Cause::NoQuorum, Some("bb"))
        );
        assert!(
            reports(&status, Cause::VoteStillCounts, Some("bb")) && !reports(&status, Cause::Election, None)
        );
        assert!(reports(&status, Cause::NoLeader, None));
        let led = Status { leader: Some("cc".to_owned()), ..status };
        assert!(reports(&led, Cause::NoQuorum, None) && !reports(&led, Cause::NoLeader, None));
    }

    #[test]
    fn every_cause_of_a_node_is_brought_about_by_a_scenario() {
        let files = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../scenarios");
        // Only the real transport has proxies.
        let mut waited_for = BTreeSet::from(["proxy-failed"]);
        for path in list(&files).unwrap() {
            let text = fs::read_to_string(&path).unwrap();
            let scenario = read(&path.display().to_string(), &text).unwrap();
            for until in scenario.steps.iter().flat_map(|step| &step.untils) {
                if let Condition::Status { cause, .. } = &until.condition {
                    waited_for.insert(cause.name());
                }
            }
        }
        let missing: Vec<_> =
            status::Cause::NAMES.iter().copied().filter(|name| !waited_for.contains(name)).collect();
        assert!(missing.is_empty(), "no scenario brings about {missing:?}");
    }
}
