//! Changes the statements, descriptors and allow-lists of a hardened deployment.

use std::time::Duration;

use zipnet_scenarios_format::node::{NodeRef, Nodes, Role};
use zipnet_scenarios_format::scenario::Floors;

use crate::failure::StepResult;
use crate::leftovers;
use crate::run::Run;
use crate::select::{self, Purpose};
use crate::site::cast::NodeId;
use crate::site::{Refusal, Site};
use crate::vacuity::Effect;

/// With `except`, the operator equivocates: those nodes get another statement with the same number.
pub(super) async fn publish_statement<S: Site>(
    run: &mut Run<'_, S>,
    operator: &NodeRef,
    servers: Option<&Nodes>,
    except: Option<&Nodes>,
    aggregators: Option<&Nodes>,
) -> StepResult<Effect> {
    require_hardened(run)?;
    let operator = select::node(run, operator, Purpose::Configure).await?;
    require_operator(run, operator)?;
    let servers = select::optional_nodes(run, servers, Purpose::Configure).await?;
    if let Some(aggregators) = aggregators {
        let aggregators = select::nodes(run, aggregators, Purpose::Configure).await?;
        run.cluster.cast_mut().name_aggregators(operator, &aggregators);
    }

    if let Some(except) = except {
        let except = select::nodes(run, except, Purpose::Configure).await?;
        run.site()
            .equivocate(operator, &servers, &except)
            .map_err(|refusal| run.failures().unsupported(refusal))?;
        return Ok(Effect::Had);
    }

    let effect =
        if aggregators.is_some() { Effect::Had } else { run.effect_of().statement(operator, &servers) };
    publish(run, operator, &servers).await?;
    Ok(effect)
}

pub(super) async fn set_descriptor<S: Site>(
    run: &mut Run<'_, S>,
    nodes: &Nodes,
    floors: Floors,
    operators: Option<&Nodes>,
) -> StepResult<Effect> {
    require_hardened(run)?;
    let operators = select::optional_nodes(run, operators, Purpose::Configure).await?;

    let mut effects = Vec::new();
    for node in select::nodes(run, nodes, Purpose::Configure).await? {
        let changed = run.cluster.cast_mut().set_descriptor(node, floors, &operators);
        let is_new = changed.map_err(|refusal| run.failures().unsupported(refusal))?;
        effects.push(run.effect_of().descriptor(node, is_new));
        run.machines.give_descriptor(node);
    }
    Ok(Effect::any(effects))
}

/// The operators, or all of them, declare that each earlier log ends where a reader has reached.
pub(super) async fn end_logs<S: Site>(
    run: &mut Run<'_, S>,
    reader: &NodeRef,
    operators: Option<&Nodes>,
) -> StepResult<Effect> {
    require_hardened(run)?;
    let named = select::optional_nodes(run, operators, Purpose::Configure).await?;
    for operator in &named {
        require_operator(run, *operator)?;
    }

    let reader = select::node(run, reader, Purpose::Configure).await?;
    let mut ends =
        run.cluster.site().positions(reader).map_err(|refusal| run.failures().unsupported(refusal))?;
    // The last log is the live one.
    ends.pop();

    for (operator, servers) in run.cluster.cast_mut().end_logs(reader, &ends) {
        if operators.is_none() || named.contains(&operator) {
            publish(run, operator, &servers).await?;
        }
    }
    Ok(Effect::had_if(!ends.is_empty(), format!("{} knew of only one log", run.cluster.name(reader))))
}

pub(super) async fn allow_clients<S: Site>(
    run: &mut Run<'_, S>,
    nodes: &Nodes,
    clients: Option<&Nodes>,
    pending: Option<&Nodes>,
    accepted: Option<&Nodes>,
) -> StepResult<Effect> {
    require_hardened(run)?;
    let clients = select::optional_nodes(run, clients, Purpose::Configure).await?;
    let pending = select::optional_nodes(run, pending, Purpose::Configure).await?;
    let accepted = select::optional_nodes(run, accepted, Purpose::Configure).await?;

    let mut effects = Vec::new();
    let nodes = select::nodes(run, nodes, Purpose::Configure).await?;
    for &node in &nodes {
        let old = run.cluster.cast().client_list(node).unwrap_or_default();
        let list = run.cluster.cast_mut().allow_clients(node, &clients, &pending, &accepted);
        run.machines.write_client_list(node, &old, &list);

        effects.push(run.effect_of().allow_list(node, Role::Client, &old.admitted(), &list.admitted()));
        for (old, new) in [(&old.pending, &list.pending), (&old.accepted, &list.accepted)] {
            effects.extend((old != new).then(|| run.effect_of().allow_list(node, Role::Client, old, new)));
        }
        run.site().allow_clients(node, list).map_err(|stop| run.failures().site_stopped(stop))?;
    }
    wait_for_reload(run, &nodes).await?;
    Ok(Effect::any(effects))
}

pub(super) async fn allow_servers<S: Site>(
    run: &mut Run<'_, S>,
    nodes: &Nodes,
    servers: &Nodes,
) -> StepResult<Effect> {
    require_hardened(run)?;
    let servers = select::nodes(run, servers, Purpose::Configure).await?;

    let mut effects = Vec::new();
    let nodes = select::nodes(run, nodes, Purpose::Configure).await?;
    for &node in &nodes {
        let before = run.cluster.cast().allow_list(node, Role::Server).unwrap_or_default();
        let mut admitted = leftovers::preset_newcomers(run.cluster.cast(), &run.machines, node, Role::Server);
        admitted
            .retain(|server| run.cluster.node(node).has_ever_seen_voter(run.cluster.cast().peer(*server)));
        run.machines.write_server_list(node, admitted);

        let list = run.cluster.cast_mut().allow_servers(node, &servers);
        effects.push(run.effect_of().allow_list(node, Role::Server, &before, &list));
        run.site().allow_servers(node, list).map_err(|stop| run.failures().site_stopped(stop))?;
    }
    wait_for_reload(run, &nodes).await?;
    Ok(Effect::any(effects))
}

/// A node on a busy machine can stand still for seconds, so each one must answer between the polls of its file.
async fn wait_for_reload<S: Site>(run: &mut Run<'_, S>, nodes: &[NodeId]) -> StepResult {
    let Some(delay) = S::LIST_RELOAD else { return Ok(()) };
    for _ in 0..delay.as_secs() {
        run.wait(Duration::from_secs(1)).await?;
        for &node in nodes {
            run.site().status(node).await;
        }
    }
    Ok(())
}

async fn publish<S: Site>(run: &mut Run<'_, S>, operator: NodeId, servers: &[NodeId]) -> StepResult {
    run.resignations.record_statement(operator, servers, run.cluster.now());
    run.machines.peer_lists_mut().record_statement(servers);

    let answer = run.site().publish_statement(operator, servers);
    let published = run.wait_for(answer).await?;
    published.map_err(|reason| run.failures().not_converged(None, reason))
}

fn require_hardened<S: Site>(run: &Run<'_, S>) -> StepResult {
    if run.cluster.cast().is_hardened() {
        return Ok(());
    }
    let reason = "it needs a deployment, and this instance is open";
    Err(run.failures().unsupported(Refusal(reason.to_owned())))
}

/// Ends the run unless an operator is named after this node.
fn require_operator<S: Site>(run: &Run<'_, S>, node: NodeId) -> StepResult {
    if run.cluster.cast().has_operator(node) {
        return Ok(());
    }
    let reason =
        format!("{} is not the first server of an operator in the descriptor", run.cluster.name(node));
    Err(run.failures().unsupported(Refusal(reason)))
}
