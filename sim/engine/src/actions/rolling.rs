//! Warns of a rolling restart that does not wait for each server.

use zipnet_scenarios_format::node::Role;

use crate::cluster::Cluster;
use crate::run::Run;
use crate::site::Site;
use crate::site::cast::NodeId;

/// Called when an `until` is met. Any condition counts, because some changes allow no round until they are complete.
pub(crate) fn note_wait<S: Site>(run: &mut Run<'_, S>) {
    if run.machines.restarting().is_some_and(|server| run.cluster.is_up(server)) {
        run.machines.set_restarting(None);
    }
}

/// Called before a step stops these nodes. Stopping several servers at once is deliberate, and no rolling restart.
pub(super) fn check_order<S: Site>(run: &mut Run<'_, S>, nodes: &[NodeId]) {
    let cluster = &run.cluster;
    let cast = cluster.cast();
    let mut servers = nodes.iter().copied().filter(|node| cast.get(*node).role == Role::Server);
    let Some(server) = servers.next() else { return };

    // Generated steps overlap restarts on purpose. They all have the line of `[generated]`.
    let line = run.progress.step_line();
    let is_generated = run.scenario().steps.iter().filter(|step| step.place.line == line).count() > 1;
    if servers.next().is_some() || is_generated {
        run.machines.set_restarting(None);
        return;
    }
    if !cluster.is_up(server) || cluster.observed().is_retired(server) {
        return;
    }

    let previous = run.machines.restarting();
    run.machines.set_restarting(Some(server));
    let Some(previous) = previous else { return };
    if previous != server
        && cast.get(previous).home == cast.get(server).home
        && is_rejoining(cluster, previous)
    {
        let text = format!(
            "the step {} (line {line}) stops {} before the restarted {} is back in the committee; wait with \
             `until.rounds-finalized` first",
            run.progress.step_id().unwrap_or_default(),
            cast.name(server),
            cast.name(previous)
        );
        run.caveats.warn("early-restart", text);
    }
}

/// Whether a server runs, but has seen neither a leader nor a round since its start.
fn is_rejoining<S: Site>(cluster: &Cluster<S>, server: NodeId) -> bool {
    let observed = cluster.node(server);
    cluster.is_up(server)
        && observed.log().count_since_start("round-finalized") == 0
        && observed.known_leader().is_none()
}
