//! Starts nodes.

use core::time::Duration;

use zipnet_facts::variable::BOOTSTRAP;
use zipnet_scenarios_format::env::Env;
use zipnet_scenarios_format::node::{Nodes, Which};
use zipnet_scenarios_format::scenario::{Bootstrap, Identity};
use zipnet_scenarios_format::value::Span;
use zipnet_scenarios_format::words::{Signal, State};

use super::{disks, planned_stops, settings, stop};
use crate::failure::StepResult;
use crate::run::Run;
use crate::select::{self, Purpose};
use crate::site::Site;
use crate::site::cast::{Hint, NodeId};
use crate::vacuity::Effect;

pub(super) async fn start<S: Site>(
    run: &mut Run<'_, S>,
    references: &Nodes,
    identity: &Identity,
    state: State,
    env: &Env,
    bootstrap: &Bootstrap,
) -> StepResult<Effect> {
    let nodes = select::nodes(run, references, Purpose::Start).await?;
    let bootstrap = match bootstrap {
        Bootstrap::Default => Hint::Default,
        Bootstrap::None => Hint::Nobody,
        Bootstrap::Nodes(peers) => Hint::Nodes(select::nodes(run, peers, Purpose::Observe).await?),
    };
    run.progress.add_acted_on(&nodes);
    for node in &nodes {
        run.take_from_faults(*node)?;
    }

    let is_for_all = references.0.iter().all(|reference| reference.which == Which::All);
    let is_same_node = *identity == Identity::Same && state == State::Keep && bootstrap == Hint::Default;
    let has_arguments = !is_same_node || !env.0.is_empty();
    let effect = match run.effect_of().start(&nodes, has_arguments) {
        Effect::Had if is_same_node => run.effect_of().rotation(&nodes, env),
        effect if is_for_all && !has_arguments => effect.precautionary(),
        effect => effect,
    };

    for node in nodes {
        if run.cluster.is_up(node) {
            continue;
        }
        set_identity(run, node, identity).await?;
        match state {
            State::Keep => {}
            State::Empty => _ = disks::wipe_node(run, node)?,
            State::Format1 => disks::migrate_all(run)?,
        }
        // These variables replace those of an earlier `set-env`.
        _ = run.effect_of().variables(node, env);
        settings::write(run, node, env);
        run.processes().start(node, &bootstrap)?;
        planned_stops::note_start(run, node);
    }
    Ok(effect)
}

/// Runs nodes for a while with variables that they do not keep.
pub(super) async fn try_start<S: Site>(
    run: &mut Run<'_, S>,
    nodes: &Nodes,
    env: &Env,
    duration: Duration,
    signal: Signal,
    within: Span,
) -> StepResult<Effect> {
    let nodes = select::nodes(run, nodes, Purpose::Start).await?;
    let effect = run.effect_of().start(&nodes, !env.0.is_empty());
    let bootstraps = Vec::from_iter(nodes.iter().map(|node| run.machines.of(*node).bootstrap.clone()));

    run.progress.exits_mut().begin_trial(&nodes);
    for &node in &nodes {
        run.take_from_faults(node)?;
        run.cluster.cast_mut().begin_trial(node);
        settings::apply(run, node, env);
        if env.get(BOOTSTRAP).is_some() {
            run.processes().start(node, &Hint::Default)?;
        } else {
            run.processes().start_again(node)?;
        }
    }

    run.wait(duration).await?;
    stop::stop_nodes(run, &nodes, signal, within).await?;

    run.progress.exits_mut().end_trial();
    for (node, bootstrap) in nodes.into_iter().zip(bootstraps) {
        run.cluster.cast_mut().end_trial(node);
        if let Some(bootstrap) = bootstrap {
            run.machines.set_bootstrap(node, bootstrap);
        }
    }
    Ok(effect)
}

async fn set_identity<S: Site>(run: &mut Run<'_, S>, node: NodeId, identity: &Identity) -> StepResult {
    match identity {
        Identity::Same => {}
        Identity::Fresh => run.cluster.cast_mut().renew_identity(node),
        Identity::Of(other) => {
            let other = select::node(run, other, Purpose::Observe).await?;
            run.cluster.cast_mut().copy_identity(node, other);
        }
    }
    Ok(())
}
