//! Changes the paths between nodes, their addresses, and the web servers of archives.

use std::collections::BTreeSet;

use zipnet_scenarios_format::node::Nodes;
use zipnet_scenarios_format::words::{Hosting, Word as _};

use super::stop::require_down;
use crate::failure::StepResult;
use crate::run::Run;
use crate::select::{self, Purpose};
use crate::site::Site;
use crate::vacuity::{Effect, Trigger};

pub(super) async fn partition<S: Site>(
    run: &mut Run<'_, S>,
    nodes: &Nodes,
    from: Option<&Nodes>,
    one_way: bool,
) -> StepResult<Effect> {
    let nodes = select::nodes(run, nodes, Purpose::Configure).await?;
    for node in &nodes {
        run.cluster.record_coverage("partition", *node);
    }
    let from = match from {
        Some(from) => Some(select::nodes(run, from, Purpose::Configure).await?),
        None => None,
    };

    let already_cut = BTreeSet::from_iter(run.faults.partitions());
    run.faults.partition(run.cluster.site_mut(), &nodes, from.as_deref(), one_way);

    let newly_cut = run.faults.partitions().filter(|path| !already_cut.contains(path));
    let mut effects = vec![Effect::Missing("no link between its two sides was left to cut".to_owned())];
    effects.extend(newly_cut.map(|(from, to)| Effect::awaiting(Trigger::Link(to), from, "links")));
    Ok(Effect::any(effects))
}

pub(super) fn heal<S: Site>(run: &mut Run<'_, S>) -> Effect {
    let senders = BTreeSet::from_iter(run.faults.partitions().map(|(from, _)| from));
    for sender in &senders {
        run.effect_of().supersede(*sender, "links");
    }
    run.faults.heal(run.cluster.site_mut());
    Effect::had_if(!senders.is_empty(), "no step had left a partition").precautionary()
}

pub(super) async fn change_address<S: Site>(run: &mut Run<'_, S>, nodes: &Nodes) -> StepResult<Effect> {
    let mut effects = Vec::new();
    for node in select::nodes(run, nodes, Purpose::Configure).await? {
        require_down(run, node, "change its address")?;
        effects.push(run.effect_of().address(node));
        run.site().change_address(node).map_err(|refusal| run.failures().unsupported(refusal))?;
        run.machines.peer_lists_mut().record_move(node);
    }
    Ok(Effect::any(effects))
}

pub(super) async fn serve<S: Site>(
    run: &mut Run<'_, S>,
    nodes: &Nodes,
    state: Hosting,
) -> StepResult<Effect> {
    let mut effects = Vec::new();
    for node in select::nodes(run, nodes, Purpose::Configure).await? {
        effects.push(run.effect_of().state(node, "web server", [state.name(), Hosting::Sound.name()], None));
        run.site().change_hosting(node, state).map_err(|refusal| run.failures().unsupported(refusal))?;
        run.machines.set_hosting(node, state);
    }
    Ok(Effect::any(effects))
}
