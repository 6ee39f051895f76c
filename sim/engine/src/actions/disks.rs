//! Wipes, fills, damages and migrates the disks of machines.

use zipnet_facts::ExitCode;
use zipnet_scenarios_format::node::{Nodes, Role};
use zipnet_scenarios_format::words::{Corruption, Damage, Disk, Word as _};

use super::stop::require_down;
use crate::cluster::{Cluster, MAIN};
use crate::failure::StepResult;
use crate::run::Run;
use crate::select::{self, Purpose};
use crate::site::cast::NodeId;
use crate::site::{Refusal, Site};
use crate::vacuity::{Effect, Trigger};

pub(super) async fn wipe<S: Site>(run: &mut Run<'_, S>, nodes: &Nodes) -> StepResult<Effect> {
    let mut effects = Vec::new();
    for node in select::nodes(run, nodes, Purpose::Configure).await? {
        require_down(run, node, "be wiped")?;
        effects.push(wipe_node(run, node)?);
    }
    Ok(Effect::any(effects))
}

pub(super) async fn set_state<S: Site>(
    run: &mut Run<'_, S>,
    nodes: &Nodes,
    state: Disk,
    may_exit: bool,
) -> StepResult<Effect> {
    let mut effects = Vec::new();
    for node in select::nodes(run, nodes, Purpose::Configure).await? {
        run.site().change_disk(node, state).map_err(|refusal| run.failures().unsupported(refusal))?;
        run.machines.set_disk(node, state);
        if may_exit {
            run.progress.exits_mut().allow(node, ExitCode::Failed);
        }
        effects.push(run.effect_of().state(
            node,
            "disk",
            [state.name(), Disk::Sound.name()],
            Some(Trigger::Running),
        ));
    }
    Ok(Effect::any(effects))
}

pub(super) async fn damage<S: Site>(
    run: &mut Run<'_, S>,
    nodes: &Nodes,
    how: Damage,
    pages: u64,
) -> StepResult<Effect> {
    let mut effects = Vec::new();
    for node in select::nodes(run, nodes, Purpose::Configure).await? {
        run.site().damage(node, how, pages).map_err(|refusal| run.failures().unsupported(refusal))?;
        run.machines.record_damage(node);
        effects.push(if run.machines.of(node).has_state {
            Effect::awaiting(Trigger::Running, node, "database")
        } else {
            Effect::Missing(format!("the disk of {} was empty", run.cluster.name(node)))
        });
    }
    Ok(Effect::any(effects))
}

pub(super) async fn corrupt<S: Site>(
    run: &mut Run<'_, S>,
    nodes: &Nodes,
    what: Corruption,
) -> StepResult<Effect> {
    let mut effects = Vec::new();
    for node in select::nodes(run, nodes, Purpose::Configure).await? {
        let is_damaged =
            run.site().corrupt(node, what).map_err(|refusal| run.failures().unsupported(refusal))?;
        effects.push(Effect::had_if(is_damaged, format!("{} had stored too little", run.cluster.name(node))));
    }
    Ok(Effect::any(effects))
}

pub(super) fn wipe_node<S: Site>(run: &mut Run<'_, S>, node: NodeId) -> StepResult<Effect> {
    if run.cluster.cast().get(node).role == Role::Server
        && let Some(other) = other_lost_vote(&run.cluster, node)
    {
        run.timeline.remark(&format!("before {} had regained its vote", run.cluster.name(other)));
    }

    let effect = run.effect_of().wipe(node);
    run.processes().wipe(node)?;
    Ok(effect)
}

/// The release of format 1 cannot link with later ones, so all nodes are upgraded together, and only once.
pub(super) fn migrate_all<S: Site>(run: &mut Run<'_, S>) -> StepResult {
    if run.machines.is_migrated() {
        return Ok(());
    }
    run.machines.record_migration();
    run.cluster.observed_mut().record_migration();
    run.processes().drain_events()?;

    let nodes = 0..run.cluster.cast().len();
    if let Some(running) = nodes.clone().find(|node| run.cluster.is_up(*node)) {
        let reason =
            format!("a migration needs all nodes stopped, but {} is running", run.cluster.name(running));
        return Err(run.failures().unsupported(Refusal(reason)));
    }
    for node in nodes {
        run.site().migrate(node).map_err(|refusal| run.failures().unsupported(refusal))?;
        run.cluster.observed_mut().record_disk_loss(node);
    }
    Ok(())
}

/// A server other than this one whose vote still belongs to a lost disk.
fn other_lost_vote<S: Site>(cluster: &Cluster<S>, server: NodeId) -> Option<NodeId> {
    let members =
        cluster.running_servers(MAIN).into_iter().find_map(|running| cluster.node(running).members())?;
    cluster.lost_votes(members).find(|other| *other != server)
}
