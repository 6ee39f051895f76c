//! Changes the variables of nodes.

use zipnet_facts::variable::{BOOTSTRAP, MAX_ABSENT};
use zipnet_scenarios_format::env::Env;
use zipnet_scenarios_format::node::Nodes;

use crate::failure::StepResult;
use crate::run::Run;
use crate::select::{self, Purpose};
use crate::site::Site;
use crate::site::cast::NodeId;
use crate::vacuity::Effect;

pub(super) async fn set_env<S: Site>(run: &mut Run<'_, S>, nodes: &Nodes, env: &Env) -> StepResult<Effect> {
    let mut effects = Vec::new();
    for node in select::nodes(run, nodes, Purpose::Configure).await? {
        effects.push(run.effect_of().variables(node, env));
        write(run, node, env);
        if env.get(MAX_ABSENT).is_some() {
            reload_max_absent(run, node);
        }
    }
    Ok(Effect::any(effects))
}

fn reload_max_absent<S: Site>(run: &mut Run<'_, S>, node: NodeId) {
    let cast = run.cluster.cast();
    let Ok(most) = cast.settings(node)[MAX_ABSENT].parse() else { return };
    if cast.reloads(node, MAX_ABSENT) && run.site().allow_absent(node, most) {
        run.cluster.cast_mut().note_reload(node, MAX_ABSENT);
    }
}

/// Sets variables that the node keeps.
pub(super) fn write<S: Site>(run: &mut Run<'_, S>, node: NodeId, env: &Env) {
    apply(run, node, env);
    let cluster = &run.cluster;
    for &name in env.0.keys() {
        run.machines.peer_lists_mut().write(cluster.cast(), node, name, |other| cluster.is_up(other));
    }
}

pub(super) fn apply<S: Site>(run: &mut Run<'_, S>, node: NodeId, env: &Env) {
    // The variable replaces the peers that a `start` gave the node.
    if env.get(BOOTSTRAP).is_some() {
        run.machines.take_bootstrap(node);
    }
    for (name, setting) in &env.0 {
        run.cluster.cast_mut().set_variable(node, name, setting.text());
    }
}
