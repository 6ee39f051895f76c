//! Fails a planned stop that costs the majority, or that does not wait for the previous server.
//!
//! Both rules look at what the steps have done, and not at the timing of one seed. Neither applies in schema 1, or if a
//! step declares a pause.

use zipnet_scenarios_format::node::Role;
use zipnet_scenarios_format::scenario::Schema;

use crate::cluster::Cluster;
use crate::failure::StepResult;
use crate::pauses;
use crate::run::Run;
use crate::site::Site;
use crate::site::cast::NodeId;

/// Called when a step has started a node.
pub(super) fn note_start<S: Site>(run: &mut Run<'_, S>, node: NodeId) {
    let member = run.cluster.cast().get(node);
    if member.role == Role::Server && run.cluster.has_had_round(member.home) {
        run.machines.await_server(node);
    }
}

/// Called at the end of a `wait` or an `until`. It has waited for those servers that are back by now.
pub(crate) fn note_wait<S: Site>(run: &mut Run<'_, S>) {
    run.machines.retain_awaited_servers(|server| !is_back(&run.cluster, server));
}

/// Called before a step stops these nodes gracefully.
pub(super) fn check<S: Site>(run: &Run<'_, S>, nodes: &[NodeId]) -> StepResult {
    let Some(step) = run.progress.step() else { return Ok(()) };
    if run.scenario().schema == Schema::One {
        return Ok(());
    }

    let cluster = &run.cluster;
    for home in 0..cluster.cast().deployments().len() {
        let mut servers = cluster.running_servers(home);
        servers.retain(|server| nodes.contains(server));
        if servers.is_empty() || run.pauses.is_declared(cluster.cast(), home) {
            continue;
        }

        if let Some(reason) =
            lost_majority(cluster, home, &servers).or_else(|| missing_wait(run, home, &servers))
        {
            let advice = pauses::advice(step, pauses::bound(cluster.cast()));
            return Err(run.failures().violated(servers.first().copied(), reason + &advice));
        }
    }
    Ok(())
}

/// A voter that only a fault has stopped counts as running.
fn lost_majority<S: Site>(cluster: &Cluster<S>, home: usize, stopped: &[NodeId]) -> Option<String> {
    let cast = cluster.cast();
    let mut servers = cluster.leader(home).into_iter().chain(cluster.running_servers(home));
    let members = servers.find_map(|server| cluster.node(server).members())?;

    let without_disk = Vec::from_iter(cluster.lost_votes(members));
    let mut voters = Vec::from_iter(members.voters.iter().filter_map(|(peer, _)| cast.node_of(peer)));
    voters.retain(|voter| !cast.is_kept_down(*voter) && !without_disk.contains(voter));

    let all = members.voters.len();
    let left = voters.iter().filter(|voter| !stopped.contains(voter)).count();
    let is_lost = voters.len() > all / 2 && left <= all / 2;
    is_lost.then(|| {
        format!("stopping {} leaves {left} of {all} voters, which is no majority", cast.names(stopped))
    })
}

fn missing_wait<S: Site>(run: &Run<'_, S>, home: usize, stopped: &[NodeId]) -> Option<String> {
    let running = run.cluster.running_servers(home);
    let mut awaited = run.machines.awaited_servers();
    let previous = awaited.find(|server| running.contains(server) && !stopped.contains(server))?;
    Some(format!(
        "{} is stopped before any step has waited until {} is back; wait with `until.rounds-finalized` first",
        run.cluster.cast().names(stopped),
        run.cluster.name(previous)
    ))
}

/// Whether a server has seen a round since its start, or else knows a leader that counts its vote.
fn is_back<S: Site>(cluster: &Cluster<S>, server: NodeId) -> bool {
    let observed = cluster.node(server);
    let has_round = observed.log().count_since_start("round-finalized") > 0;

    let leader = observed.known_leader().and_then(|leader| cluster.cast().node_of(&leader));
    let members = leader.and_then(|leader| cluster.node(leader).members());
    let has_vote = members.is_some_and(|members| cluster.lost_votes(members).all(|lost| lost != server));
    cluster.is_up(server) && (has_round || has_vote)
}
